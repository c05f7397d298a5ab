"""The session finds the leader, and passes the node's role on to coveyd."""

from random import Random

import pytest

from agent.session.events import (
    ApplyMembership,
    CloseStream,
    Effect,
    MembershipApplied,
    MessageReceived,
    OpenStream,
    SaveSession,
    SendToManager,
    StreamClosed,
    StreamOpened,
)
from agent.session.manager_selector import (
    LEADERLESS_PAUSE_MS_MAX,
    LEADERLESS_PAUSE_MS_MIN,
    LEADERLESS_PAUSES_SHORT,
    REDIRECTS_IN_A_ROW_MAX,
)
from agent.session.manager_session import (
    CHECKING_IN_MS,
    MANAGER_GRACE_PERIODS,
    NEVER,
    REGISTER_TIMEOUT_MS,
    ManagerSession,
    SessionPhase,
)
from agent.session.membership_sync import FOLLOW_RETRY_MS_MAX, FOLLOW_RETRY_MS_MIN
from agent.session.messages import (
    Alive,
    IncomingMessage,
    NodeMembership,
    Redirect,
    Register,
    SessionStarted,
)
from covey import limits
from covey.model.objects import ClusterVersion, NodeDescription, NodeTrust
from covey.model.states import NodeRole
from covey.statemachine import Tick

A, B, C = "10.0.0.1:2377", "10.0.0.2:2377", "10.0.0.3:2377"
ALL = (A, B, C)
PERIOD_MS = 1000


def new(seed: int = 1, managers: tuple[str, ...] = ALL) -> ManagerSession:
    known = NodeMembership(NodeRole.WORKER, managers)
    return ManagerSession(NodeDescription(), managers, Random(seed), NEVER, known=known)


def dialled(effects: list[Effect]) -> list[str]:
    return [effect.address for effect in effects if isinstance(effect, OpenStream)]


def next_dial(session: ManagerSession) -> str:
    (address,) = dialled(list(session.step(Tick(max(session.now_ms, session.dial_at_ms)))))
    session.step(StreamOpened(session.number))
    return address


def hear(session: ManagerSession, message: IncomingMessage) -> list[Effect]:
    return list(session.step(MessageReceived(session.number, message)))


def opened(session: ManagerSession) -> ManagerSession:
    """A session with the next manager."""
    if session.phase is SessionPhase.DISCONNECTED:
        next_dial(session)
    hear(session, SessionStarted("s", PERIOD_MS, ClusterVersion(1, 1)))
    return session


@pytest.mark.parametrize("seed", range(20))
def test_a_redirect_to_the_leader_is_followed_at_once(seed: int) -> None:
    session = new(seed)
    first = next_dial(session)
    leader = next(address for address in ALL if address != first)
    effects = hear(session, Redirect(leader, ALL))
    assert [type(effect) for effect in effects] == [CloseStream, OpenStream]
    assert dialled(effects) == [leader]
    assert session.failures == 0
    assert list(session.step(StreamOpened(session.number))) == [
        SendToManager(
            session.number, Register(NodeDescription(), NEVER, takes_batches=True, takes_pieces=True)
        )
    ]


def test_managers_that_redirect_to_each_other_are_asked_with_pauses() -> None:
    session = new()
    at = next_dial(session)
    for _ in range(REDIRECTS_IN_A_ROW_MAX):
        other = B if at != B else C
        assert dialled(hear(session, Redirect(other, ALL))) == [other]
        session.step(StreamOpened(session.number))
        at = other
    assert dialled(hear(session, Redirect(A if at != A else B, ALL))) == []
    pause_ms = session.dial_at_ms - session.now_ms
    assert LEADERLESS_PAUSE_MS_MIN <= pause_ms <= LEADERLESS_PAUSE_MS_MAX


@pytest.mark.parametrize("seed", range(10))
def test_a_leader_that_just_failed_is_avoided_though_others_name_it(seed: int) -> None:
    session = opened(new(seed))
    dead = session.address
    session.step(StreamClosed(session.number, "it died"))
    began_ms = session.now_ms
    asked = []
    while session.now_ms < began_ms + 1000:  # an election takes about so long
        asked.append(next_dial(session))
        effects = hear(session, Redirect(dead if len(asked) < 3 else "", ALL))
        assert dialled(effects) == []
    assert dead not in asked
    assert set(asked) == set(ALL) - {dead}
    leader = next_dial(session)
    assert leader != dead
    opened(session)
    assert session.phase is SessionPhase.OPEN
    assert session.now_ms - began_ms <= 1000 + 2 * LEADERLESS_PAUSE_MS_MAX


def test_pauses_grow_while_there_is_no_leader() -> None:
    session, pauses = new(), []
    for _ in range(60):
        next_dial(session)
        hear(session, Redirect("", ALL))
        pauses.append(session.dial_at_ms - session.now_ms)
    assert max(pauses[:LEADERLESS_PAUSES_SHORT]) <= LEADERLESS_PAUSE_MS_MAX
    assert limits.search_pause_ms_max / 4 <= min(pauses[-10:])
    assert max(pauses) <= limits.search_pause_ms_max
    assert len(set(pauses)) > 40, "many agents do not come at once"


def test_a_successful_session_resets_the_pauses() -> None:
    session = new()
    for _ in range(30):
        next_dial(session)
        hear(session, Redirect("", ALL))
    opened(session)
    hear(session, Redirect("", ALL))
    assert session.dial_at_ms - session.now_ms <= LEADERLESS_PAUSE_MS_MAX


def test_managers_named_in_a_redirect_are_saved() -> None:
    session = new(managers=(A,))
    next_dial(session)
    effects = hear(session, Redirect("", (A, B)))
    assert SaveSession(NEVER, (A, B)) in effects
    assert next_dial(session) == B


def test_a_leader_outside_the_list_of_managers_is_used_too() -> None:
    session = new(managers=(A,))
    next_dial(session)
    assert dialled(hear(session, Redirect(C, ()))) == [C]


def test_a_redirect_within_an_open_session_is_followed() -> None:
    session = opened(new())
    other = next(address for address in ALL if address != session.address)
    assert dialled(hear(session, Redirect(other, ALL))) == [other]
    session.step(StreamOpened(session.number))
    opened(session)
    assert session.address == other


# --- silence -----------------------------------------------------------------------------------------


def beat(session: ManagerSession) -> list[Effect]:
    assert session.wake_ms is not None
    return list(session.step(Tick(max(session.now_ms, session.wake_ms))))


def test_a_manager_that_answers_heartbeats_is_kept() -> None:
    session = opened(new())
    for _ in range(20):
        beat(session)
        hear(session, Alive())
    assert session.phase is SessionPhase.OPEN


def test_a_manager_that_stops_answering_is_replaced() -> None:
    session = opened(new())
    silent = session.address
    beat(session)
    hear(session, Alive())
    heard_ms = session.now_ms
    while session.phase is SessionPhase.OPEN:
        beat(session)
    assert session.now_ms - heard_ms == MANAGER_GRACE_PERIODS * PERIOD_MS + CHECKING_IN_MS
    assert next_dial(session) != silent


def test_a_manager_that_never_answers_heartbeats_is_replaced_too() -> None:
    session = opened(new())
    while session.phase is SessionPhase.OPEN:
        beat(session)
        assert session.now_ms < 10_000
    assert session.now_ms == MANAGER_GRACE_PERIODS * PERIOD_MS + CHECKING_IN_MS


def test_a_delay_of_this_agent_is_not_counted_against_the_manager() -> None:
    session = opened(new())
    beat(session)
    hear(session, Alive())
    session.step(Tick(session.now_ms + 60_000))  # the process was stopped for a minute
    assert session.phase is SessionPhase.OPEN
    hear(session, Alive())
    for _ in range(3):
        beat(session)
        hear(session, Alive())
    assert session.phase is SessionPhase.OPEN


def test_the_answer_timeout_is_shorter_with_several_managers() -> None:
    session, waited = new(), []
    for _ in range(30):
        next_dial(session)
        waited.append(session.deadline_ms - session.now_ms)
        session.step(Tick(session.deadline_ms))
    assert waited[:3] == [limits.manager_answer_ms] * 3
    assert waited[-1] == REGISTER_TIMEOUT_MS, "all may be busy: more time, in the end"


def test_all_managers_are_tried_before_the_pause_grows() -> None:
    session, asked = new(), []
    for _ in range(3):
        asked.append(next_dial(session))
        session.step(StreamClosed(session.number, "refused"))
    assert set(asked) == set(ALL)
    assert session.now_ms < 3 * limits.reconnect_backoff_ms_min
    pauses = []
    for _ in range(60):
        next_dial(session)
        session.step(StreamClosed(session.number, "refused"))
        pauses.append(session.dial_at_ms - session.now_ms)
    assert limits.search_pause_ms_max / 2 <= pauses[-1] <= limits.search_pause_ms_max


@pytest.mark.parametrize("seed", range(10))
def test_a_manager_that_answers_is_preferred_to_failed_ones(seed: int) -> None:
    session, asked = new(seed), list[str]()
    while session.now_ms < 60_000:
        asked.append(next_dial(session))
        if asked[-1] == B:
            hear(session, Redirect("", ALL))
        else:
            session.step(Tick(session.deadline_ms))
    assert asked.count(B) > len(asked) - asked.count(B)
    away = longest = 0
    for address in asked[10:]:
        away = 0 if address == B else away + 1
        longest = max(longest, away)
    assert longest <= 2, "it is soon back with the one that may lead next"


# --- what the node is to be ----------------------------------------------------------------------------


def test_a_change_of_role_or_of_managers_is_passed_on_to_coveyd_once() -> None:
    session = opened(new())
    assert hear(session, NodeMembership(NodeRole.WORKER, ALL)) == []
    promoted = NodeMembership(NodeRole.MANAGER, ALL)
    assert hear(session, promoted) == [ApplyMembership(promoted)]
    assert hear(session, promoted) == [], "while coveyd is at it"
    assert list(session.step(MembershipApplied(ok=True))) == []
    assert hear(session, promoted) == []


def test_roots_are_reported_as_trusted_only_once_coveyd_has_them() -> None:
    session = opened(new())
    first, second = (NodeMembership(NodeRole.WORKER, ALL, NodeTrust(step, ("root",))) for step in "12")
    assert hear(session, first) == [ApplyMembership(first)]
    assert list(session.step(MembershipApplied(ok=False))) == []
    assert hear(session, first) == [ApplyMembership(first)]
    hear(session, second)
    assert list(session.step(MembershipApplied(ok=True))) == [
        ApplyMembership(second),
        SendToManager(session.number, session.description),
    ]
    assert session.description.trust == first.trust


def test_the_order_of_managers_makes_no_difference() -> None:
    session = opened(new())
    assert not [
        e for e in hear(session, NodeMembership(NodeRole.WORKER, (C, B, A))) if isinstance(e, ApplyMembership)
    ]


def test_a_change_while_coveyd_is_busy_is_passed_on_next() -> None:
    session = opened(new())
    promoted, demoted = NodeMembership(NodeRole.MANAGER, ALL), NodeMembership(NodeRole.WORKER, ALL)
    hear(session, promoted)
    assert hear(session, demoted) == []
    assert list(session.step(MembershipApplied(ok=True))) == [ApplyMembership(demoted)]


def test_coveyd_is_asked_again_until_it_has_applied_the_change() -> None:
    session = opened(new())
    promoted = NodeMembership(NodeRole.MANAGER, ALL)
    hear(session, promoted)
    pauses = []
    for _ in range(10):
        session.step(MembershipApplied(ok=False))
        due_ms = session.membership_sync.due_ms
        assert due_ms is not None
        pauses.append(due_ms - session.now_ms)
        told = list[ApplyMembership]()
        while not told:
            told = [effect for effect in beat(session) if isinstance(effect, ApplyMembership)]
            hear(session, Alive())
        assert told == [ApplyMembership(promoted)]
        assert session.now_ms == due_ms
    assert pauses[0] == FOLLOW_RETRY_MS_MIN
    assert pauses[-1] == FOLLOW_RETRY_MS_MAX


def test_coveyd_is_asked_also_without_a_session() -> None:
    session = opened(new())
    promoted = NodeMembership(NodeRole.MANAGER, ALL)
    hear(session, promoted)
    session.step(MembershipApplied(ok=False))
    session.step(StreamClosed(session.number, "cut"))
    due_ms = session.membership_sync.due_ms
    assert due_ms is not None
    assert session.wake_ms is not None
    assert session.wake_ms <= due_ms
    assert ApplyMembership(promoted) in session.step(Tick(due_ms))
