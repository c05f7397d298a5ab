"""Three managers: elections, the death of a manager, and changes of the group."""

import asyncio
import os
import re
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import aclosing

import pytest

from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.views import Reachability
from covey.model.states import NodeRole, NodeState
from devcluster import members, nodes, queries
from devcluster.fabric import Fabric
from devcluster.paths import address_of
from devcluster.slow_links import SlowLink
from tests.support.clusters import traces
from tests.support.clusters.managers import MANAGERS, SeveralManagers, several_managers
from tests.support.faults.ledger import Writer, numbers
from tests.support.faults.links import slowed
from tests.support.runs.campaign import in_campaign

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

PORT = 8080


@pytest.fixture(scope="module")
def module_cluster() -> Iterator[SeveralManagers]:
    with several_managers("g") as dev:
        yield dev


@pytest.fixture
def dev(module_cluster: SeveralManagers) -> Iterator[SeveralManagers]:
    def is_whole() -> bool:
        managers = module_cluster.status(module_cluster.leader())["managers"]
        return {each["reachability"] for each in managers} == {"reachable"}

    module_cluster.until("the leader to reach all managers", is_whole)  # or a single cut ends its quorum
    yield module_cluster
    module_cluster.reset()


def create_web(dev: SeveralManagers, replicas: int = 4) -> None:
    dev.create(
        "web", "--replicas", str(replicas), "--publish", f"{PORT}:80", f"{dev.web}:1"
    )  # fmt: skip


def test_node_ls_and_status_show_the_leader_and_unreachable_managers(dev: SeveralManagers) -> None:
    leader = dev.leader()
    dev.until("all to vote and answer", lambda: _all_answer(dev))
    for node in MANAGERS:
        dev.until(f"{node} to have no advice", lambda node=node: not dev.status(node)["advice"])
        shown = dev.covey("node", "ls", node=node)
        assert [line for line in shown.splitlines() if " Leader " in line and f" {leader} " in line], shown
        assert shown.count(" Reachable ") == 2, shown
        assert dev.status(node)["has_quorum"]
    nodes.power_loss(dev.paths, dev.followers()[0])
    dev.until("a manager to be missed", lambda: " Unreachable " in dev.covey("node", "ls", node=leader))
    assert dev.status(leader)["has_quorum"]
    assert dev.status(leader)["advice"]


def test_a_far_manager_gets_more_time_and_the_status_shows_its_round_trip(dev: SeveralManagers) -> None:
    far = dev.followers()[0]

    def is_shown() -> bool:
        shown = re.findall(r"Reachable +\d+ +(\d+)ms", dev.covey("cluster", "status"))
        timeouts_ms = [each.election_timeout_ms for each in dev.managers().values()]
        return any(int(ms) >= 145 for ms in shown) and any(ms >= 1_450 for ms in timeouts_ms)

    with slowed(dev.paths, [far], SlowLink(delay_ms=75)):
        dev.until("the round trip to be shown", is_shown)


def test_a_worker_is_promoted_and_demoted_while_its_containers_run_on(dev: SeveralManagers) -> None:
    create_web(dev)
    before = dev.processes("web")
    assert "w1 is now a manager" in dev.covey("node", "promote", "w1", timeout_s=120)
    dev.until_these_vote({*MANAGERS, "w1"})
    assert queries.services(dev.paths, "w1") == {"web"}
    assert dev.covey("node", "ls", "-q", node="w1") == dev.covey("node", "ls", "-q", node="m1")
    assert "w1 is already a manager" in dev.covey("node", "promote", "w1")
    assert "w1 is now a worker" in dev.covey("node", "demote", "w1", node="m2", timeout_s=120)
    dev.until_these_vote(set(MANAGERS))
    dev.until("the end of w1's manager", lambda: not members.processes_of_module(dev.paths, "w1", "manager"))
    dev.until("w1 to forget", lambda: not (dev.paths.state("w1") / "manager").exists())
    assert "not a manager" in dev.refused("node", "ls", node="w1")
    assert dev.processes("web") == before


@pytest.mark.campaign
def test_a_leader_that_demotes_itself_hands_over(dev: SeveralManagers) -> None:
    leader = dev.leader()
    assert f"{leader} is now a worker" in dev.covey("node", "demote", leader, node=leader, timeout_s=120)
    assert dev.leader() != leader
    dev.until_these_vote(set(MANAGERS) - {leader})
    dev.covey("node", "promote", leader, timeout_s=120)
    dev.until_these_vote(set(MANAGERS))


@pytest.mark.parametrize(
    "how", ["power loss", in_campaign("stalled"), in_campaign("kill -9"), in_campaign("its link")]
)
def test_a_leaders_death_disturbs_no_container_and_loses_no_write(dev: SeveralManagers, how: str) -> None:
    create_web(dev)
    leader = dev.leader()
    other = dev.followers()[0]
    before = {id: process for id, process in dev.processes("web").items() if _node_of(dev, id) != leader}
    with Writer(Host(dev.paths.socket(other)), f"{dev.web}:1", seed=1, replicas_max=0) as writer:
        _until_acknowledged(dev, writer, 5)
        began = time.monotonic()
        _inject(dev, leader, how)
        _until_acknowledged(dev, writer, writer.ledger.acknowledged + 3)
        print(f"{how}: three writes more after {time.monotonic() - began:.2f} s")
        dev.until(
            "a new leader", lambda: queries.leader(dev.paths, other) not in ("", leader) or how == "kill -9"
        )
    assert not writer.ledger.differences(numbers(Host(dev.paths.socket(other))))
    there = traces.all_containers(dev.paths, dev.config.nodes)
    assert {id: there.get(id) for id in before} == before, "the same processes"
    for node in ("w1", other):
        dev.until(f"the port of {node}", lambda node=node: dev.answers(node, PORT))  # type: ignore[misc]
    dev.power_on()
    dev.until("all to vote and answer", lambda: _all_answer(dev))
    dev.until("four tasks", lambda: len(dev.running("web")) == 4)
    there = traces.all_containers(dev.paths, dev.config.nodes)
    assert {id: there.get(id) for id in before} == before, "and no task was started anew"


def _node_of(dev: SeveralManagers, task_id: str) -> str:
    return next(task.node for task in dev.tasks("web") if task.id == task_id)


def _inject(dev: SeveralManagers, node: str, how: str) -> None:
    match how:
        case "kill -9":
            dev.kill_manager(node)
        case "power loss":
            nodes.power_loss(dev.paths, node)
        case "its link":
            Fabric(dev.paths).cut(node)
        case _:
            nodes.pause(dev.paths, node)


def _until_acknowledged(dev: SeveralManagers, writer: Writer, number: int) -> None:
    dev.until(f"{number} writes", lambda: writer.ledger.acknowledged >= number)


def _all_answer(dev: SeveralManagers) -> bool:
    told = dev.managers()
    return set(told) == set(MANAGERS) and all(
        each.voter and each.reachability is Reachability.REACHABLE for each in told.values()
    )


@pytest.mark.campaign
def test_no_status_is_lost_without_a_leader(dev: SeveralManagers) -> None:
    create_web(dev)
    victim = next(task for task in dev.running("web") if task.node == "w1")
    process = dev.processes("web")[victim.id]
    for node in MANAGERS:
        nodes.pause(dev.paths, node, "manager")
    os.kill(process.pid, signal.SIGKILL)
    time.sleep(4)  # longer than the heartbeat timeout
    for node in MANAGERS:
        nodes.resume(dev.paths, node)

    def reported() -> bool:
        return any(task.id == victim.id and "exit code 137" in task.error for task in dev.tasks("web"))

    dev.until("the end's report", reported)
    dev.until("another task", lambda: len(dev.running("web")) == 4)


@pytest.mark.campaign
def test_nodes_stay_ready_during_elections(dev: SeveralManagers) -> None:
    create_web(dev)
    before = dev.processes("web")
    for _ in range(4):
        leader = dev.leader()
        dev.kill_manager(leader)
        dev.until("a leader that writes", dev.writes)
        states = {row["description"]["hostname"]: row["status"]["state"] for row in dev.rows("node", "ls")}  # type: ignore[index]
        assert NodeState.DOWN.name.lower() not in states.values(), states
    dev.until("the nodes", lambda: queries.ready(dev.paths) == set(dev.config.nodes))
    assert dev.processes("web") == before


@pytest.mark.campaign
def test_a_quorum_that_comes_back_needs_no_help(dev: SeveralManagers) -> None:
    create_web(dev)
    before = dev.processes("web")
    lost = dev.followers()
    for node in lost:
        nodes.power_loss(dev.paths, node)
    survivor = next(node for node in MANAGERS if node not in lost)
    dev.until("the loss to be noticed", lambda: not dev.status(survivor)["has_quorum"])
    for node in lost:
        nodes.boot(dev.paths, node)
    dev.until("a write", dev.writes)
    dev.until("all nodes", lambda: queries.ready(dev.paths) == set(dev.config.nodes))
    dev.until("all tasks", lambda: len(dev.running("web")) == 4)
    kept = {id for id, process in before.items() if process.lives}
    assert kept <= {task.id for task in dev.running("web")}, "what had lived on was kept"


@pytest.mark.campaign
def test_a_manager_that_lost_its_disk_comes_back_as_another_member(dev: SeveralManagers) -> None:
    victim = dev.followers()[0]
    before = dev.managers()[victim].raft_id
    nodes.power_loss(dev.paths, victim)
    dev.wipe(victim, "manager")
    assert dev.writes()
    dev.power_on()
    dev.until("it to vote again", lambda: _all_answer(dev) and dev.managers()[victim].raft_id != before)
    assert "probe" in queries.services(dev.paths, victim)


@pytest.mark.campaign
def test_a_manager_leaves_and_the_group_shrinks_first(dev: SeveralManagers) -> None:
    victim = dev.followers()[0]
    token = dev.covey("join-token", "-q", "manager").strip()
    assert "left the cluster" in dev.covey("leave", node=victim, timeout_s=120)
    rest = set(MANAGERS) - {victim}
    dev.until_these_vote(rest)
    assert not (dev.paths.state(victim) / "manager").exists()
    assert dev.writes()
    dev.until(
        "the node to be down",
        lambda: {row["status"]["state"] for row in dev.rows("node", "inspect", victim)} == {"down"},  # type: ignore[index]
    )
    dev.covey("node", "rm", victim)
    said = dev.covey(
        "join", "--token", token, "--advertise-addr", address_of(victim), address_of(min(rest)),
        node=victim, timeout_s=120,
    )  # fmt: skip
    assert "joined a cluster as a manager" in said
    dev.until_these_vote(set(MANAGERS))


@pytest.mark.campaign
def test_a_managers_address_is_changed(dev: SeveralManagers) -> None:
    victim = dev.followers()[0]
    old, new = address_of(victim), "10.77.1.99"
    dev.set_address(victim, new)
    try:
        said = dev.covey("node", "set-address", "--advertise-addr", new, node=victim, timeout_s=120)
        assert new in said
        dev.set_address(victim, new, old)
        dev.until("the others to know", lambda: _all_answer(dev) and _address(dev, victim) == f"{new}:2377")
        leader = dev.leader()
        third = next(node for node in MANAGERS if node not in (victim, leader))
        nodes.power_loss(dev.paths, third)
        dev.until("a write with the one that moved", dev.writes)
        dev.until("agents to know", lambda: f"{new}:2377" in dev.covey("info", node="w1"))
    finally:
        dev.set_address(victim, old)
        dev.covey("node", "set-address", "--advertise-addr", old, node=victim, timeout_s=120)
        dev.set_address(victim, old, new)
        # Connections from an address that is gone break only after a while.
        dev.until("writes through it", lambda: dev.writes(victim))


def _address(dev: SeveralManagers, node: str) -> str:
    return dev.managers()[node].address


@pytest.mark.campaign
def test_every_manager_takes_every_command(dev: SeveralManagers) -> None:
    for number, node in enumerate(MANAGERS):
        says = ("sh", "-c", f"echo hello from {number}; exec idle")
        dev.create(f"web{number}", dev.tools, *says, node=node)
    for node in MANAGERS:
        assert queries.services(dev.paths, node) == {"web0", "web1", "web2"}
        assert "web0.1" in dev.covey("service", "ps", "web0", node=node)
        dev.until(
            "what it wrote",
            lambda node=node: "hello from 0" in dev.covey("service", "logs", "web0", node=node),
        )  # type: ignore[misc]
    assert dev.roles() == {"w1": NodeRole.WORKER, **dict.fromkeys(MANAGERS, NodeRole.MANAGER)}


@pytest.mark.campaign
def test_readers_of_the_feed_miss_nothing_while_leaders_die(dev: SeveralManagers) -> None:
    """Two readers, on managers that do not lead, see the same changes in the same order."""
    leader, (one, other) = dev.leader(), dev.followers()
    reading = set[str]()

    async def read(node: str) -> list[tuple[int, str]]:
        found: list[tuple[int, str]] = []
        async with (
            connect(Host(dev.paths.socket(node))) as cluster,
            aclosing(cluster.watch_changes()) as changes,
        ):
            async for change in changes:
                reading.add(node)  # the first response comes at once
                assert not change.missed
                for each in change.changes:
                    if each.before is None and each.after is not None and each.after.service is not None:
                        assert change.version is not None
                        found.append((change.version.index, each.after.service.name))
                if found and found[-1][1] == "last":
                    return found
        raise AssertionError("the feed has ended")

    with ThreadPoolExecutor(2) as pool:
        readers = [pool.submit(asyncio.run, read(node)) for node in (one, other)]
        dev.until("both to read", lambda: reading == {one, other})
        names = [f"s{number}" for number in range(8)] + ["last"]
        for number, name in enumerate(names):
            if number == 3:
                dev.kill_manager(leader)
            create = ("service", "create", "-d", "--name", name, "--replicas", "0", f"{dev.web}:1")
            dev.covey(*create, node=one)
        first, second = (reader.result(120) for reader in readers)
    assert first == second
    assert [name for _, name in first] == names


def _until_problem(dev: SeveralManagers, asked: str, words: str) -> str:
    """The status of a manager, once it has these words."""
    return dev.until(words, lambda: text if words in (text := str(dev.status(asked))) else "")


def test_a_worker_that_is_cut_from_the_leader_alone_is_relayed(dev: SeveralManagers) -> None:
    dev.create(
        "web",
        "--constraint",
        "node.hostname==w1",
        "--stop-signal",
        "KILL",
        dev.tools,
        "sh",
        "-c",
        "echo here; sleep 999",
    )
    before, leader = dev.times_down("w1"), dev.leader()
    Fabric(dev.paths).block("w1", leader)
    _until_problem(dev, leader, f"w1 to {leader}: it cannot reach the leader")
    assert "inside" in dev.covey("exec", "web", "echo", "inside", node=leader)
    assert "here" in dev.covey("service", "logs", "web", node=leader)
    Fabric(dev.paths).unblock()
    dev.until("the direct way", lambda: "leader-unreachable" not in str(dev.status(leader)))
    assert dev.times_down("w1") == before


@pytest.mark.campaign
def test_a_relayed_node_outlives_its_relay_and_is_down_when_it_dies(dev: SeveralManagers) -> None:
    before, leader, (relay, other) = dev.times_down("w1"), dev.leader(), dev.followers()
    Fabric(dev.paths).block("w1", leader)
    if f"{address_of(other)}:2377 relays" in _until_problem(dev, leader, "relays its session"):
        relay, other = other, relay
    Fabric(dev.paths).cut(relay)
    nodes.power_loss(dev.paths, relay)
    _until_problem(dev, leader, f"{address_of(other)}:2377 relays")
    assert dev.times_down("w1") == before
    Fabric(dev.paths).cut("w1")
    _until_problem(dev, leader, "Node w1 is down")
    dev.until("the line in the log", lambda: dev.times_down("w1") == before + 1)


@pytest.mark.campaign
def test_all_managers_name_the_broken_path_between_a_follower_and_the_leader(dev: SeveralManagers) -> None:
    leader, (follower, _) = dev.leader(), dev.followers()
    Fabric(dev.paths).block(leader, follower)
    for asked in MANAGERS:
        status = _until_problem(dev, asked, f"Manager {follower} is cut off from the leader")
        assert "'has_quorum': True" in status
        assert not [words for words in ("electing", "is down", "Start it again") if words in status]
