"""How a follower handles its leader's messages (figure 2, AppendEntries, receiver)."""

from covey import errors

from .member_state import MemberState
from .messages import AppendEntries, AppendReply, HeartbeatReply, InstallSnapshot, RaftHeartbeat


def handle_append(state: MemberState, message: AppendEntries) -> None:
    """Append the entries if our log agrees with the leader's up to them; else reject them, with a hint where it may."""
    log = state.log
    previous, entries = message.previous_index, message.entries
    through = previous + len(entries)
    if previous < log.commit:
        # An old message, or a leader that does not know us yet: what is committed agrees (section 5.4).
        entries = entries[log.commit - previous :]
        through = max(through, log.commit)
    elif log.term_at(previous) != message.previous_term:
        reject(state, message)
        return
    new = entries[log.first_new(entries) :]
    if new:
        state.replace_from(new)
    log.commit_to(min(message.commit, through))
    reply = AppendReply(sender=state.id, to=message.sender, term=state.term, index=through)
    if through <= log.durable:
        state.reply(reply)
    else:
        state.outbox.send_after_write(reply)


def reject(state: MemberState, message: AppendEntries) -> None:
    """Reject entries. The hint skips a conflicting term at a time, since none of its entries can agree (section 5.3)."""
    index, term = state.log.last_with_term(message.previous_index, message.previous_term)
    reply = AppendReply(
        sender=state.id,
        to=message.sender,
        term=state.term,
        index=message.previous_index,
        rejected=True,
        hint_index=index,
        hint_term=term,
    )
    state.reply(reply)


def handle_heartbeat(state: MemberState, message: RaftHeartbeat) -> None:
    """Take over the commit index, and answer. The answer says nothing about the log, so it waits for no snapshot."""
    state.log.commit_to(message.commit)
    reply = HeartbeatReply(sender=state.id, to=message.sender, term=state.term, read=message.read)
    (state.outbox.send if state.is_vote_persisted else state.outbox.send_after_write)(reply)


def handle_snapshot(state: MemberState, message: InstallSnapshot) -> None:
    """Replace our log by the leader's snapshot (figure 13, 6 to 8), unless we have as much."""
    mark, log = message.mark, state.log
    if mark.index > log.commit:
        if log.term_at(mark.index) == mark.term:
            # We have the snapshot's last entry, so all before it too: keep what follows (figure 13, 6).
            log.commit_to(mark.index)
        else:
            state.restore(mark)
    state.outbox.send_after_write(
        AppendReply(sender=state.id, to=message.sender, term=state.term, index=log.commit)
    )


def check_committed_entries(
    state: MemberState, message: AppendEntries | RaftHeartbeat | InstallSnapshot
) -> None:
    """Check that the message does not contradict a committed entry; raises `PeerFault`.

    A correct leader has every committed entry (leader completeness). One that contradicts them has lost its log, runs
    on a copy of another's, or belongs to another cluster.
    """
    log = state.log
    claimed: list[tuple[int, int]] = []  # index and term of entries that the leader says it has
    if isinstance(message, InstallSnapshot):
        claimed.append((message.mark.index, message.mark.term))
    elif isinstance(message, AppendEntries) and message.previous_index <= log.commit:
        claimed.append((message.previous_index, message.previous_term))
        if overlap := min(log.commit - message.previous_index, len(message.entries)):
            last = message.entries[overlap - 1]
            claimed.append((last.index, last.term))
    for index, term in claimed:
        known = log.term_at(index) if index <= log.commit else None
        if known is not None and known != term:
            raise errors.PeerFault(
                f"member {message.sender} contradicts entry {index}, which is committed: term {term}, not {known};"
                " it has another cluster's log or an old copy; remove it, and let it join again"
            )
