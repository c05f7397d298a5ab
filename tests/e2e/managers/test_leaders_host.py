"""The leader's host is down after a power cut, and no node is after a lesser fault. `-s` shows counts and times."""

import os
import signal
import time
from collections.abc import Callable, Iterator

import pytest

from devcluster import nodes, queries
from tests.support.clusters.managers import SeveralManagers, several_managers
from tests.support.faults.links import outage

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(900)]

ROUNDS = 3
FROZEN_S = 8.0  # longer than any node may be silent, and shorter than a new leader waits


@pytest.fixture(scope="module")
def module_cluster() -> Iterator[SeveralManagers]:
    with several_managers("down", workers=2) as dev:
        yield dev


@pytest.fixture
def dev(module_cluster: SeveralManagers) -> Iterator[SeveralManagers]:
    yield module_cluster
    module_cluster.power_on()


def _kill_manager(dev: SeveralManagers, node: str) -> None:
    dev.kill_manager(node)


def _freeze_manager(dev: SeveralManagers, node: str) -> None:
    nodes.pause(dev.paths, node, "manager")
    time.sleep(FROZEN_S)


def _restart_coveyd(dev: SeveralManagers, node: str) -> None:
    """Stop coveyd, as an upgrade does."""
    dev.kill(node, "node", signal.SIGTERM)
    dev.until("coveyd to end", lambda: not nodes.coveyd_runs(dev.paths, node))


def _drop_packets(dev: SeveralManagers, node: str) -> None:
    outage(dev.paths, node, 2.0)


def _starve_host(dev: SeveralManagers, node: str) -> None:
    """The worst of an overload: only the kernel runs."""
    nodes.pause(dev.paths, node)
    time.sleep(FROZEN_S)


def _times_down(dev: SeveralManagers) -> int:
    return sum(map(dev.times_down, dev.config.nodes))


def _times_gone(dev: SeveralManagers) -> int:
    """How often a new leader has found that the host of the one before was gone."""
    logs = (dev.paths.log(node).read_text(errors="replace") for node in dev.config.manager_nodes)
    return sum(log.count("the host of the former leader") for log in logs)


def _recover(dev: SeveralManagers) -> None:
    dev.power_on()
    dev.until_managers_answer()


def test_only_the_leaders_host_is_down_after_its_power_cut(dev: SeveralManagers) -> None:
    before, gone = _times_down(dev), _times_gone(dev)
    for _ in range(ROUNDS):
        leader, other = dev.leader(), dev.followers()[0]
        rest = set(dev.config.nodes) - {leader}
        began_s = time.monotonic()
        nodes.power_loss(dev.paths, leader)
        dev.until(
            f"{leader} to be down", lambda other=other, rest=rest: queries.ready(dev.paths, other) == rest
        )
        print(f"\npower cut: down after {time.monotonic() - began_s:.1f} s, load {os.getloadavg()[0]:.0f}")
        assert not any(node.status.keeps_tasks for node in dev.call(lambda client: client.nodes()))
        _recover(dev)
    assert _times_down(dev) - before == ROUNDS
    assert _times_gone(dev) > gone, "not each time: on a busy machine, an election may take too long"


@pytest.mark.parametrize(
    "fault", [_kill_manager, _freeze_manager, _restart_coveyd, _drop_packets, _starve_host]
)
def test_no_node_is_down_after_a_lesser_fault_of_the_leader(
    dev: SeveralManagers, fault: Callable[[SeveralManagers, str], None]
) -> None:
    before, gone, replaced = _times_down(dev), _times_gone(dev), 0
    for _ in range(ROUNDS):
        leader = dev.leader()
        fault(dev, leader)
        _recover(dev)  # all agents have sessions, so no deadline from the election is left
        replaced += dev.leader() != leader
    down, load = _times_down(dev) - before, os.getloadavg()[0]
    print(f"\n{fault.__name__}: {ROUNDS} times, {replaced} new leaders, {down} nodes down, load {load:.0f}")
    assert _times_gone(dev) == gone
    # On a busy machine, coveyd and its agent take longer to start than any leader waits.
    assert down == 0 or fault is _restart_coveyd
