"""The node of a leader whose host is gone is down early, and no other node is."""

import asyncio
import errno
import socket
from collections.abc import Iterator

import pytest
from msgspec.structs import replace

from covey.model.address import join_host_port
from covey.model.objects import Node
from covey.model.states import NodeState
from covey.statemachine import Tick
from manager.dispatcher.events import CheckedIn, LeaderLost, SessionClosed
from manager.dispatcher.liveness import Liveness, MarkDown, NodeExpected, NodeHeard
from manager.group.log_backend.lost_leader import is_gone
from tests.support.planners.cluster_objects import change
from tests.support.planners.dispatchers import DispatcherHarness, DispatchingLeader, with_dispatcher
from tests.support.store.raft_group import Group
from tests.support.waiting import wait_until_async

WAIT_S = 0.1


@pytest.fixture(autouse=True)
def _quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("manager.group.log_backend.lost_leader.PROBE_PERIOD_S", WAIT_S / 10)


@pytest.fixture
def port() -> Iterator[socket.socket]:
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield bound


@pytest.fixture
def silent_port(port: socket.socket) -> Iterator[socket.socket]:
    """The kernel drops attempts to connect while the port's queue is full."""
    port.listen(0)
    with socket.create_connection(port.getsockname(), timeout=60):
        yield port


def gone(port: socket.socket, *silent_s: float | None) -> bool:
    return asyncio.run(is_gone(join_host_port(*port.getsockname()), iter(silent_s).__next__, WAIT_S))


@pytest.mark.parametrize("later_s", [None, 4.0])
def test_a_host_that_answers_nothing_is_gone(silent_port: socket.socket, later_s: float | None) -> None:
    assert gone(silent_port, 1.0, later_s)


@pytest.mark.parametrize(
    "silent_s", [(None, None), (0.05, None), (1.0, 0.05)], ids=["closed", "handed over", "heard again"]
)
def test_a_host_that_raft_has_heard_is_not_gone(
    silent_port: socket.socket, silent_s: tuple[float | None, ...]
) -> None:
    assert not gone(silent_port, *silent_s)


def test_the_host_of_a_frozen_manager_is_not_gone(port: socket.socket) -> None:
    port.listen()
    assert not gone(port, 1.0, None)


def test_a_host_that_refuses_is_not_gone(port: socket.socket) -> None:
    assert not gone(port, 1.0, None)


def test_a_host_is_not_gone_if_its_outage_ends_meanwhile(silent_port: socket.socket) -> None:
    async def run() -> bool:
        asyncio.get_running_loop().call_later(WAIT_S / 3, silent_port.listen, 100)
        return await is_gone(join_host_port(*silent_port.getsockname()), lambda: 4.0, WAIT_S)

    assert not asyncio.run(run())


@pytest.mark.parametrize(
    ("number", "is_proof"), [(errno.EHOSTUNREACH, True), (errno.EMFILE, False), (errno.ENETUNREACH, False)]
)
def test_a_problem_of_this_host_proves_nothing(
    monkeypatch: pytest.MonkeyPatch, number: int, is_proof: bool
) -> None:
    async def fail(host: str, port: int) -> None:
        assert (host, port) == ("::1", 2377)
        raise OSError(number, "cannot connect")

    monkeypatch.setattr(asyncio, "open_connection", fail)
    assert asyncio.run(is_gone("[::1]:2377", lambda: 4.0, WAIT_S)) is is_proof


def test_raft_remembers_who_led_before() -> None:
    async def run() -> None:
        group = Group()
        first = await group.form(3)
        await wait_until_async(
            "all to vote", lambda: all(len(m.membership.voters) == 3 for m in group.members.values())
        )
        assert first.former_leader is None
        await group.kill(1)
        assert (await group.leader()).former_leader == first.own
        await group.stop()

    asyncio.run(run())


def new_leader() -> DispatchingLeader:
    """A leader that has expected the ready nodes n1 and n2 for three seconds."""
    leader = DispatchingLeader()
    ready = (replace(n, status=replace(n.status, state=NodeState.READY)) for n in leader.tables.all(Node))
    change(leader.tables, *ready)
    leader.elect()
    leader.wait(3)
    return leader


def test_only_the_lost_leader_is_down_early_and_it_can_return() -> None:
    leader = new_leader()
    leader.step(LeaderLost("n1"))
    leader.wait(1)
    assert leader.sessions.ready.ids == {"n2"}
    assert leader.register("s")
    leader.wait(20)
    assert leader.sessions.ready.ids == {"n1"}


@pytest.mark.parametrize("sign", ["check-in", "closed session"])
def test_an_agent_that_has_reached_the_leader_keeps_its_time(sign: str) -> None:
    leader = new_leader()
    if sign == "check-in":
        leader.step(CheckedIn("n1", "a session with the former leader"))
    else:
        leader.register("s")
        leader.step(SessionClosed("s"))
    leader.step(LeaderLost("n1"))
    leader.wait(11)
    assert leader.status.state is NodeState.READY
    leader.wait(5)
    assert leader.status.state is NodeState.DOWN


def test_a_lost_leader_that_is_not_up_is_not_marked_down() -> None:
    liveness = Liveness()
    liveness.step(LeaderLost("a"))
    assert liveness.step(Tick(1_000)) == []


def test_a_lost_leader_does_not_wait_for_the_other_nodes_of_a_large_cluster() -> None:
    liveness = Liveness()
    for number in range(100):
        liveness.step(NodeExpected(f"n{number}"))
    liveness.step(NodeHeard("n1"))
    liveness.step(LeaderLost("n0"))
    assert liveness.step(Tick(1_000)) == [MarkDown("n0")]


def test_the_dispatcher_waits_three_periods_for_the_host_and_commits_that_it_is_down() -> None:
    async def lost_leader(wait_s: float) -> str:
        assert wait_s == 3
        return "n1"

    async def scenario(harness: DispatcherHarness) -> None:
        ready = harness.dispatcher.core.ready
        assert ready.ids == {"n1", "n2"}
        await harness.dispatcher.look_for(lost_leader)
        await wait_until_async("only n1 to be down", lambda: ready.ids == {"n2"})

    with_dispatcher(scenario)
