"""Asks the other managers to let this one join, or to take note of its new address."""

# shell: asks other managers, again and again, to be let in

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import TypeVar

import msgspec
from msgspec import Struct

from covey import limits
from covey.errors import AlreadyExists, CoveyError, Unavailable
from covey.identity import NodeIdentity
from covey.statemachine.backoff import Backoff
from covey.v1 import raft_pb2
from covey.wire.channel import connect_control
from covey.wire.services import RaftService
from covey.wire.tls import LoadIdentity
from manager.group.roles.raft_group import RaftGroup
from manager.raft.entry import NOBODY, RaftMembership
from manager.raft.interfaces import Removed

JOIN_BACKOFF_MS_MIN = 200
JOIN_BACKOFF_MS_MAX = 5_000

R = TypeVar("R")
log = logging.getLogger(__name__)


class JoiningManager(Struct, frozen=True):
    """What a manager says of itself when it asks to join."""

    cluster_id: str
    raft_id: int
    address: str


async def join(
    managers: Callable[[], Sequence[str]],
    identity: LoadIdentity,
    own: JoiningManager,
    set_reason: Callable[[str], None] = lambda _: None,
) -> RaftMembership:
    """Ask the managers one after the other, again and again, until one lets this manager join.

    This manager must be serving: the leader dials back. Why it may not join is logged whenever that changes, and given to
    `set_reason`; a manager that is refused today may join tomorrow. Raises `Removed` if it never can, under its Raft id.
    """
    backoff_ms, told = Backoff(JOIN_BACKOFF_MS_MIN, JOIN_BACKOFF_MS_MAX), ""
    while True:
        membership, reason = await _ask_in_turn(
            managers(), lambda address: ask_to_join(address, identity(), own)
        )
        if membership is not None:
            return membership
        reason = reason or "this node knows no other manager"
        if reason != told:
            told = reason
            log.warning("cannot join the other managers yet: %s", reason)
            set_reason(reason)
        await asyncio.sleep(backoff_ms.take() / 1000)


async def announce_address(
    group: RaftGroup,
    own: JoiningManager,
    managers: Callable[[], Sequence[str]],
    ask: Callable[[str], Awaitable[object]],
) -> None:
    """See to it that the group knows this member at its present address; returns once it does.

    It does if this member hears a leader, and the membership has this address. Otherwise the managers are asked to let
    this one join (`ask`, one by its address), as a new one would ask. That is harmless for a member. One that was removed
    while it was away may learn it in no other way: if the others have the smaller ids, it is for them to dial, and they
    do not dial it any more. Raises `Removed`.
    """
    await asyncio.sleep(limits.member_silent_ms_max / 1000 if _is_known(group, own) else 0)
    backoff_ms, told = Backoff(JOIN_BACKOFF_MS_MIN, JOIN_BACKOFF_MS_MAX), ""
    while not (_is_known(group, own) and group.status().soft_state.leader != NOBODY):
        members = [member.address for member in group.membership.members if member.id != own.raft_id]
        _, reason = await _ask_in_turn(dict.fromkeys((own.address, *members, *managers())), ask)
        if reason != told:
            told = reason
            log.info("announced the address %s to the other managers: %s", own.address, told or "accepted")
        await asyncio.sleep(backoff_ms.take() / 1000)


def _is_known(group: RaftGroup, own: JoiningManager) -> bool:
    known = group.membership.get(own.raft_id)
    return known is not None and known.address == own.address


async def _ask_in_turn(addresses: Iterable[str], ask: Callable[[str], Awaitable[R]]) -> tuple[R | None, str]:
    """Ask one manager after the other; give the first answer, or why there is none. Raises `Removed`."""
    reasons: list[str] = []
    for address in addresses:
        try:
            return await ask(address), ""
        except Removed:
            raise
        except CoveyError as error:
            reasons.append(f"{address}: {error}")
    return None, "; ".join(reasons)


async def ask_to_join(address: str, identity: NodeIdentity, own: JoiningManager) -> RaftMembership:
    """Ask one manager; it forwards to the leader. Raises the errors of the wire, and `Removed`."""
    request = raft_pb2.JoinRaftRequest(cluster_id=own.cluster_id, raft_id=own.raft_id, address=own.address)
    async with connect_control(address, identity) as channel:
        try:
            response = await channel.call(RaftService.join_raft, request, limits.join_timeout_s)
        except AlreadyExists as error:  # the id was removed: see manager.group.roles.admission
            raise Removed(str(error)) from error
    try:
        return msgspec.msgpack.decode(response.membership, type=RaftMembership)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise Unavailable(
            f"{address} sent an answer that cannot be read ({error}); do both managers run the same version?"
        ) from error
