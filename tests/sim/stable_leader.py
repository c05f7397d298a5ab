"""Checks that a healthy majority ends up with a leader that stays, however slow its links and disks are.

In the profile "slow", the faults end, but links and disks stay as they are, and a minority may lose power. Then:

* Some leader stays for a whole minute, and commits changes meanwhile.
* A large entry causes no election, and is sent to no member twice.
* A minute after links and disks have become quick, all timers are at their shortest.
"""

from typing import TYPE_CHECKING

from covey import limits
from covey.model.objects import Node, NodeDescription
from manager.store.transaction import Commit
from tests.sim.checkers import InvariantViolation
from tests.sim.client import Client

if TYPE_CHECKING:
    from tests.sim.world import World

ELECTED_WITHIN_MS = 120_000
STAYS_MS = 60_000
CALM_MS = 60_000
LARGE_BYTES = 300_000
_STEP_MS = 2_000


def check_leader_stays(world: "World") -> None:
    """Run until a leader has stayed, and has stored a large entry."""
    client = Client(world, "patient")
    began_ms = since_ms = world.clock.now_ms
    term, outcomes = 0, list[Commit | Exception]()
    while world.clock.now_ms - since_ms < STAYS_MS:
        client.write()
        client.read()
        _write(world, 1, outcomes)
        if not term or _term(world) != term:
            term, since_ms, outcomes = _term(world), world.clock.now_ms, []
        if since_ms - began_ms > ELECTED_WITHIN_MS:
            raise InvariantViolation(f"no leader stays, {ELECTED_WITHIN_MS // 1000} s after the last fault")
    if not any(isinstance(each, Commit) for each in outcomes):
        raise InvariantViolation(f"the leader of term {term} stays, but commits nothing")
    world.network.bytes_sent.clear()
    _write(world, LARGE_BYTES, large := [])
    for _ in range(STAYS_MS // _STEP_MS):
        if not large:
            _write(world, 1, [])
    if _term(world) != term or not large or not isinstance(large[0], Commit):
        raise InvariantViolation(f"a large entry was not stored in term {term}")
    if max(world.network.bytes_sent.values()) > 2 * LARGE_BYTES:
        raise InvariantViolation("a large entry was sent twice")


def check_timers_return(world: "World") -> None:
    """Run for a minute on quick links and disks."""
    world.clock.run(world.clock.now_ms + CALM_MS)
    ids = [manager.id for manager in world.managers.values()]
    for manager in world.managers.values():
        assert manager.core is not None
        pace = manager.core.pace
        if (
            pace.majority_ticks(ids, writes=1) > 1
            or max(map(pace.silence_ticks, ids)) > limits.raft_election_ticks
        ):
            raise InvariantViolation(f"the timers of {manager.name} are still long after a minute of calm")


def _term(world: "World") -> int:
    leader = world.leader()
    return leader.core.soft_state.term if leader is not None and leader.core is not None else 0


def _write(world: "World", size: int, outcomes: list[Commit | Exception]) -> None:
    """Propose a change if there is a leader, and let some time pass."""
    if (leader := world.leader()) is not None:
        node = Node(id=world.new_name("filler"), description=NodeDescription(hostname="x" * size))
        leader.update(lambda draft: draft.put(node), outcomes.append)
    world.clock.run(world.clock.now_ms + _STEP_MS)
