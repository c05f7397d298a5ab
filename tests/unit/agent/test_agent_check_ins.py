"""A real session and the leader's real deadlines, with a network between them that repeats packets as TCP does."""

import heapq
import itertools
from collections.abc import Callable
from functools import partial
from random import Random

import pytest

from agent.session import events
from agent.session.manager_session import ManagerSession, SessionPhase
from agent.session.messages import Alive, IncomingMessage, Pace, Piece, Redirect, Register, SessionStarted
from covey import limits
from covey.model.objects import NodeDescription
from covey.statemachine import Tick
from manager.dispatcher.liveness import Liveness, NodeHeard

STEP_MS = 25
THREE, FIVE = ("m1", "m2", "m3"), ("m1", "m2", "m3", "m4", "m5")


class World:
    """`cut` are the managers that the agent cannot reach. No close of a connection ever arrives."""

    def __init__(self, managers: tuple[str, ...] = THREE, round_trip_ms: int = 0, cut: str = "") -> None:
        self.session = ManagerSession(NodeDescription(), managers, Random(1))
        self.managers, self.round_trip_ms, self.cut = managers, round_trip_ms, set(cut.split())
        self.liveness, self.leader, self.held = Liveness(), "m1", ""
        self.now_ms = self.downs = 0
        self.check_ins = list[str]()
        self._stuck = set[int]()  # streams that wait for a repeated packet
        self._due, self._order = list[tuple[int, int, Callable[[], None]]](), itertools.count()
        self.run(10_000)
        assert self.session.phase is SessionPhase.OPEN

    def run(self, for_ms: int) -> None:
        for _ in range(0, for_ms, STEP_MS):
            self.now_ms += STEP_MS
            if self.now_ms % 500 == 0:  # as seldom as in an idle leader
                self.downs += len(self.liveness.step(Tick(self.now_ms)))
            self.feed(Tick(self.now_ms))
            while self._due and self._due[0][0] <= self.now_ms:
                heapq.heappop(self._due)[2]()

    def hear(self, message: IncomingMessage) -> None:
        self.feed(events.MessageReceived(self.session.number, message))

    def feed(self, event: events.Event | Tick) -> None:
        for effect in self.session.step(event):
            match effect:
                case events.OpenStream(number, to):
                    self._send(to, 1_000, 3, partial(self.feed, events.StreamOpened(number)))
                case events.CheckIn(to, session_id):
                    self.check_ins.append(to)
                    self._send(
                        to, 1_000, 4 if to == self.leader else 8, partial(self._checked_in, to, session_id)
                    )
                case events.SendToManager(number, message) if number not in self._stuck:
                    self._stuck.add(number)
                    self._send(
                        self.session.address,
                        200 + self.round_trip_ms,
                        1,
                        partial(self._answer, number, message),
                    )

    def _send(self, to: str, repeat_ms: int, round_trips: int, then: Callable[[], None]) -> None:
        after_ms = round_trips * self.round_trip_ms
        if to in self.cut:
            after_ms, then = repeat_ms, partial(self._send, to, 2 * repeat_ms, round_trips, then)
        if repeat_ms <= 4_000:
            heapq.heappush(self._due, (self.now_ms + after_ms, next(self._order), then))

    def _checked_in(self, to: str, session_id: str) -> None:
        if session_id and session_id == self.held:
            self.liveness.step(NodeHeard("w1"))
        self.feed(events.LeaderReached(to, self.leader, f"id of {self.leader}"))

    def _answer(self, number: int, message: object) -> None:
        self._stuck.discard(number)
        if number != self.session.number:
            return
        if self.session.address != self.leader and not self.session.check_ins.relay:
            self.hear(Redirect(self.leader, self.managers))
            return
        self.held = str(number)
        self.liveness.step(NodeHeard("w1"))
        self.hear(SessionStarted(self.held) if isinstance(message, Register) else Alive())

    def way(self) -> str:
        assert (self.session.phase, self.downs) == (SessionPhase.OPEN, 0)
        return self.session.address


@pytest.mark.parametrize("managers", [("m1",), THREE])
@pytest.mark.parametrize("round_trip_ms", [0, 150])
def test_no_outage_of_two_seconds_marks_a_node_down(managers: tuple[str, ...], round_trip_ms: int) -> None:
    world = World(managers, round_trip_ms)
    for _ in range(40):  # at each moment between two heartbeats
        world.cut = set(managers)
        world.run(2_000)
        world.cut = set()
        world.run(4_000 + STEP_MS)
        assert world.way() == "m1"
    world.cut = set(managers)
    world.run(5_000)
    assert world.downs == 1


@pytest.mark.parametrize("round_trip_ms", [0, 150])
def test_a_session_is_relayed_while_any_manager_is_left_and_then_returns(round_trip_ms: int) -> None:
    world = World(FIVE, round_trip_ms)
    for _ in range(4):
        world.cut.add(world.way())
        world.run(8_000)
        assert world.way() not in world.cut
        (condition,) = world.session.check_ins.conditions()
        assert condition.peer_id == "id of m1"
        assert f"the leader at m1, so the manager at {world.way()} relays" in condition.cause
    world.cut = set()
    world.run(limits.relay_return_ms + 2_000)
    assert (world.way(), world.session.check_ins.conditions()) == ("m1", ())


def test_an_agent_that_has_never_reached_the_leader_finds_a_relay() -> None:
    assert World(cut="m1 m2").way() == "m3"


def test_the_next_leader_is_found_by_the_first_check_in() -> None:
    world = World()
    world.cut, world.leader = {"m1"}, "m2"
    world.run(1_600)
    assert world.way() == "m2"


def test_a_leader_that_has_ended_a_session_is_not_avoided_once_it_answers() -> None:
    world = World()
    world.feed(events.StreamClosed(world.session.number, "a new epoch"))
    world.run(300)
    assert world.way() == "m1"


def test_pieces_of_a_large_message_keep_the_session() -> None:
    world = World()
    world.cut = set(THREE)  # the answers to heartbeats wait behind it
    for _ in range(20):
        world.hear(Piece(b"x"))
        world.run(1_000)
    assert (world.session.phase, world.check_ins) == (SessionPhase.OPEN, [])


def test_agents_of_a_large_cluster_check_in_once_a_period_and_with_the_leader_last() -> None:
    world = World()
    world.hear(Pace(1_000, 500))
    world.cut = set(THREE)
    world.run(4_900)
    assert world.check_ins == ["m2", "m3", "m1"]


def test_a_shorter_period_holds_from_the_next_heartbeat() -> None:
    world = World()
    world.hear(Pace(60_000))
    world.run(1_500)
    world.hear(Pace(1_000))
    world.run(10_000)
    assert (world.way(), world.check_ins) == ("m1", [])


def test_a_slow_leader_has_more_time_before_its_session_is_left_and_for_the_next() -> None:
    world = World()
    number, world.cut = world.session.number, set(THREE)
    world.run(3_000)
    world.feed(events.LeaderReached("m2", "m1", took_ms=2_000))
    world.cut = {"m1"}
    world.run(5_000)
    assert (world.way(), world.session.number) == ("m1", number)
    world.feed(events.LeaderReached("m1", "m1", took_ms=5_000))
    world.run(4_500)
    assert (world.session.address, world.session.number) == ("m1", number + 1)
