"""Refuses messages that no correct member would send, before they change anything."""

from collections.abc import Callable
from typing import Any

import msgspec

from covey import errors

from .entry import EntryKind
from .member_state import MemberState
from .membership import decode_membership
from .messages import (
    AnyMessage,
    AppendEntries,
    AppendReply,
    HeartbeatReply,
    InstallSnapshot,
    RaftHeartbeat,
    ReadReply,
    RequestVote,
)
from .ready import RaftRole


def check_message(message: AnyMessage, state: MemberState) -> None:
    """Raise `PeerFault` if a message contradicts itself or our own log."""
    if message.sender <= 0 or message.term < 0:
        raise _fault(message, f"has sender {message.sender} and term {message.term}")
    if message.sender == state.id:
        raise _fault(
            message, "comes from a member with our own id: two managers run on copies of the same state"
        )
    check = _CHECKS.get(type(message))
    if check is not None:
        check(message, state)


def _check_append(message: AppendEntries, _: MemberState) -> None:
    index, term = message.previous_index, message.previous_term
    if index < 0 or term < 0 or message.commit < 0 or (index == 0) != (term == 0):
        raise _fault(message, f"follows entry {index} of term {term}, commits {message.commit}")
    for entry in message.entries:
        index += 1
        if entry.index != index or entry.term < term:
            raise _fault(
                message, f"has entry {entry.index} of term {entry.term} where {index} follows, term {term}"
            )
        term = entry.term
        if entry.kind is EntryKind.MEMBERSHIP:
            try:
                decode_membership(entry.data)
            except msgspec.MsgspecError as error:
                raise _fault(message, f"has no membership in entry {entry.index}: {error}") from error
    if term > message.term:
        raise _fault(message, f"has an entry of term {term}, after its own {message.term}")


def _check_append_reply(message: AppendReply, state: MemberState) -> None:
    if message.index < 0 or message.hint_index < 0 or message.hint_term < 0:
        raise _fault(message, "has a negative number")
    # A member that no longer leads may have lost entries in a crash, which it had sent before they were on its disk.
    leads = state.role is RaftRole.LEADER and message.term == state.term
    if leads and message.index > state.log.last_index:
        raise _fault(message, f"refers to entry {message.index}; the last is {state.log.last_index}")


def _check_heartbeat(message: RaftHeartbeat, state: MemberState) -> None:
    if message.commit < 0 or message.read < 0:
        raise _fault(message, "has a negative number")
    if message.term >= state.term and message.commit > state.log.last_index:
        raise _fault(
            message,
            f"says that we have entry {message.commit}, but our log ends at {state.log.last_index}: it was"
            " lost or replaced by an old copy; remove this manager, and let it join again",
        )


def _check_heartbeat_reply(message: HeartbeatReply, _: MemberState) -> None:
    if message.read < 0:
        raise _fault(message, "has a negative number")


def _check_vote(message: RequestVote, _: MemberState) -> None:
    if min(message.last_index, message.last_term) < 0 or message.last_term >= message.term:
        raise _fault(message, f"is a candidate in term {message.term} with a log of term {message.last_term}")


def _check_install(message: InstallSnapshot, _: MemberState) -> None:
    if message.mark.index <= 0 or not 0 <= message.mark.term <= message.term:
        raise _fault(message, f"has a snapshot of entry {message.mark.index}, term {message.mark.term}")


def _check_read_reply(message: ReadReply, _: MemberState) -> None:
    if message.index is not None and message.index < 0:
        raise _fault(message, "has a negative number")


_CHECKS: dict[type, Callable[[Any, MemberState], None]] = {
    AppendEntries: _check_append,
    AppendReply: _check_append_reply,
    RaftHeartbeat: _check_heartbeat,
    HeartbeatReply: _check_heartbeat_reply,
    RequestVote: _check_vote,
    InstallSnapshot: _check_install,
    ReadReply: _check_read_reply,
}


def _fault(message: AnyMessage, what: str) -> errors.PeerFault:
    return errors.PeerFault(f"{type(message).__name__} from member {message.sender}: it {what}")
