"""What a running member keeps account of: proposals, what waits to be sent, and who may talk to it."""

import asyncio

import pytest
from hypothesis import given
from hypothesis import strategies as st

from covey import errors
from manager.raft import messages
from manager.raft.entry import Member, RaftEntry
from manager.raft.handshake import FORMAT, PeerDirectory, PeerHello
from manager.raft.loop.proposals import ProposalOutcome, Proposals
from manager.raft.messages import AnyMessage, AppendEntries, AppendReply, RaftHeartbeat, encode
from manager.raft.peer_stream import PeerStream
from manager.raft.send_queue import RAFT_FRAME_BYTES_MAX, RAFT_OUTBOX_BYTES_MAX, RaftSendQueue

# --- proposals ---


def entries(first: int, *terms: int) -> list[RaftEntry]:
    return [RaftEntry(first + n, term) for n, term in enumerate(terms)]


def test_what_is_committed_in_its_term_is_kept() -> None:
    table: Proposals[str] = Proposals()
    table.add(2, range(5, 7), "a")
    table.add(2, range(7, 8), "b")
    assert list(table.committed(entries(5, 2))) == []
    assert list(table.committed(entries(6, 2, 2))) == [
        ("a", ProposalOutcome.COMMITTED),
        ("b", ProposalOutcome.COMMITTED),
    ]
    assert not len(table)


def test_what_another_leader_overwrote_is_dropped() -> None:
    table: Proposals[str] = Proposals()
    table.add(2, range(5, 7), "a")
    assert list(table.committed(entries(5, 3, 3))) == [("a", ProposalOutcome.REPLACED)]


def test_of_what_is_there_in_part_nobody_can_say_that_it_is_not() -> None:
    table: Proposals[str] = Proposals()
    table.add(2, range(5, 8), "a")
    table.add(2, range(8, 11), "b")
    assert list(table.committed(entries(5, 2, 3, 3))) == [("a", ProposalOutcome.PARTIAL)]
    assert list(table.committed(entries(8, 3))) == []
    assert list(table.committed(entries(9, 3, 3))) == [("b", ProposalOutcome.PARTIAL)]


def test_a_snapshot_tells_nothing() -> None:
    table: Proposals[str] = Proposals()
    table.add(2, range(5, 6), "a")
    assert list(table.take_all()) == [("a", ProposalOutcome.UNKNOWN)]
    assert not len(table)


def test_doubt_ends() -> None:
    table: Proposals[str] = Proposals()
    table.add(2, range(5, 6), "a")
    assert list(table.expired(10**9)) == []
    table.set_deadline(100)
    table.set_deadline(200)
    assert list(table.expired(99)) == []
    assert list(table.expired(100)) == [("a", ProposalOutcome.UNKNOWN)]
    table.add(3, range(6, 7), "b")
    table.set_deadline(300)
    table.clear_deadline()
    assert list(table.expired(10**9)) == []


@given(st.lists(st.tuples(st.integers(1, 4), st.integers(1, 5)), max_size=20), st.data())
def test_every_proposal_is_decided_once(batches: list[tuple[int, int]], data: st.DataObject) -> None:
    """A log is committed in pieces of any size: each proposal hears its outcome when its last entry goes by."""
    table: Proposals[int] = Proposals()
    place, own_term = 1, 1
    ends: dict[int, tuple[int, int]] = {}
    for number, (term_step, size) in enumerate(batches):
        own_term += term_step - 1
        table.add(own_term, range(place, place + size), number)
        place += size
        ends[number] = (place - 1, own_term)
    log = entries(
        1, *sorted(data.draw(st.lists(st.integers(1, own_term + 1), min_size=place - 1, max_size=place - 1)))
    )
    heard: dict[int, ProposalOutcome] = {}
    at = 0
    while at < len(log):
        step = data.draw(st.integers(1, 6))
        for number, outcome in table.committed(log[at : at + step]):
            assert number not in heard
            assert ends[number][0] <= log[min(at + step, len(log)) - 1].index
            heard[number] = outcome
        at += step
    for number, (end, term) in ends.items():
        assert (heard[number] is ProposalOutcome.COMMITTED) == (log[end - 1].term == term)


# --- what waits to be sent ---


def beat(commit: int = 0) -> RaftHeartbeat:
    return RaftHeartbeat(sender=1, to=2, term=1, commit=commit)


def append(size: int) -> AppendEntries:
    return AppendEntries(
        sender=1,
        to=2,
        term=1,
        previous_index=0,
        previous_term=0,
        commit=0,
        entries=(RaftEntry(1, 1, data=bytes(size)),),
    )


def test_a_heartbeat_overtakes_what_is_large() -> None:
    sending = RaftSendQueue()
    assert sending.take() is None
    sending.put([append(RAFT_FRAME_BYTES_MAX), append(10), beat()])
    first = sending.take()
    assert first is not None
    assert messages.decode(first) == [beat()]
    second = sending.take()
    assert second is not None
    assert messages.decode(second) == [append(RAFT_FRAME_BYTES_MAX)]
    third = sending.take()
    assert third is not None
    assert messages.decode(third) == [append(10)]
    assert sending.take() is None
    assert not sending.has_pending


def test_what_is_too_much_is_dropped_and_room_comes_back() -> None:
    sending = RaftSendQueue()
    sending.put([append(RAFT_OUTBOX_BYTES_MAX)] * 2)
    assert sending.dropped == 1
    assert sending.take() is not None
    sending.put([append(RAFT_OUTBOX_BYTES_MAX)])
    assert sending.dropped == 1


@given(st.lists(st.one_of(st.integers(0, 3_000_000).map(append), st.integers(0, 9).map(beat)), max_size=12))
def test_all_that_is_taken_arrives_once_in_frames_that_fit(
    batch: list[AppendEntries | RaftHeartbeat],
) -> None:
    sending = RaftSendQueue()
    sending.put(batch)
    arrived: list[messages.AnyMessage] = []
    while (data := sending.take()) is not None:
        several = messages.decode(data)
        assert len(data) <= RAFT_FRAME_BYTES_MAX or len(several) == 1
        arrived += several
    assert len(arrived) == len(batch) - sending.dropped
    for kind in (AppendEntries, RaftHeartbeat):  # each kind in its order
        sent = [message for message in batch if isinstance(message, kind)]
        got = [message for message in arrived if isinstance(message, kind)]
        assert got == sent[: len(got)] or sending.dropped


def test_a_session_sends_keepalives_only_when_it_is_idle() -> None:
    session = PeerStream(2, 1, now=0.0)
    assert session.take(1.0) is None
    session.send_keepalive()
    assert session.take(2.0) == b""
    assert session.take(3.0) is None
    session.send_keepalive()
    session.send([beat()])
    assert session.take(4.0)
    assert session.take(5.0) is None
    assert session.last_sent_s == 4.0


def test_what_says_little_new_waits_for_other_messages() -> None:
    notice = AppendEntries(sender=1, to=2, term=3, previous_index=7, previous_term=3, commit=7)
    taken = AppendReply(sender=1, to=2, term=3, index=7)

    async def run() -> None:
        stream = PeerStream(2, 1, now=0.0)

        def is_sent(message: AnyMessage) -> bool:
            stream.wakeup.clear()
            stream.send([message])
            return stream.wakeup.is_set()

        assert not is_sent(notice)
        assert is_sent(taken)
        assert stream.take(1.0) == encode([taken, notice])
        assert not is_sent(taken), "the leader knows that"
        assert is_sent(AppendReply(sender=1, to=2, term=3, index=8))
        assert stream.take(2.0)
        assert not is_sent(notice)
        async with asyncio.timeout(30):
            await stream.wakeup.wait()
        assert stream.take(3.0) == encode([notice])

    asyncio.run(run())


# --- who may talk ---


KNOWN = PeerDirectory(
    "c1", Member(1, "n1", "a1:1"), {2: Member(2, "n2", "a2:1"), 3: Member(3, "", "a3:1")}, {9}
)


def test_members_are_let_in() -> None:
    KNOWN.check(PeerHello("c1", 2, 1, "n2"))
    KNOWN.check(PeerHello("c1", 3, 1, "whoever"))  # a member whose node nobody knows yet


@pytest.mark.parametrize(
    ("met", "kind", "sentence"),
    [
        (PeerHello("c2", 2, 1, "n2"), errors.FailedPrecondition, "and the caller to c2"),
        (PeerHello("c1", 2, 1, "n2", FORMAT - 1), errors.FailedPrecondition, "upgrade your manager"),
        (PeerHello("c1", 2, 1, "n2", FORMAT + 1), errors.FailedPrecondition, "upgrade a1:1"),
        (PeerHello("c1", 1, 1, "n1"), errors.FailedPrecondition, "two managers run with member id 1"),
        (PeerHello("c1", 2, 7, "n2"), errors.FailedPrecondition, "lost its log and joined again"),
        (PeerHello("c1", 4, 1, "n4"), errors.Unavailable, "member 4 is not known here"),
        (PeerHello("c1", 2, 1, "n3"), errors.PermissionDenied, "member 2 is node n2"),
    ],
)
def test_others_are_told_why_not(met: PeerHello, kind: type[errors.CoveyError], sentence: str) -> None:
    with pytest.raises(kind, match=sentence):
        KNOWN.check(met)
