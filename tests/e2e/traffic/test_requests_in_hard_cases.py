"""Requests during updates in hard cases: servers that do not stop gracefully, no tasks left, daemons that die.

`docs/how-to/update-and-roll-back.md#what-clients-can-rely-on` says what is promised in each case.
"""

import time
from pathlib import Path

import pytest

from devcluster import nodes, queries
from devcluster.paths import address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.managers import several_managers
from tests.support.traffic.load import Load
from tests.support.traffic.service_under_load import PORT, ServiceUnderLoad

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

PAUSE_MS = 60
ORDERS = ("stop-first", "start-first")
REPLICAS = 10
VICTIM = "w1"  # the node whose daemons are killed
ON_VICTIM = f"a container on {VICTIM}"


@pytest.mark.parametrize("number", ["SIGKILL", "SIGWINCH"])
@pytest.mark.campaign
@pytest.mark.alone
def test_servers_that_do_not_stop_gracefully_lose_no_request(dev: DevCluster, number: str) -> None:
    """One exits at once on the stop signal; the other ignores it, and is killed after the grace period."""
    service = ServiceUnderLoad(dev, REPLICAS)
    service.begin("--stop-signal", number, "--stop-grace-period", "1s")

    with service.load(PAUSE_MS) as load:
        for order in ORDERS:
            with load.phase(f"update, {order}, {number}"):
                service.roll(order, lambda: None)
        with load.phase(f"scale to 4 and back, {number}"):
            service.covey("service", "scale", "web=4")
            service.covey("service", "scale", f"web={REPLICAS}")
    service.lose_nothing(load)


@pytest.mark.campaign
@pytest.mark.alone
def test_without_tasks_new_connections_are_refused_at_once(dev: DevCluster) -> None:
    """Open connections get all their answers while the service is scaled to 0 and back."""
    service = ServiceUnderLoad(dev, REPLICAS)
    service.begin()
    with service.load(PAUSE_MS) as load:
        time.sleep(1)
        with load.phase("scale to 0 and back"):
            service.covey("service", "scale", "web=0")
            time.sleep(2)
            service.covey("service", "scale", f"web={REPLICAS}")
            service.until_ports_answer()
            time.sleep(1)
        with load.phase("again"):
            time.sleep(3)
    print(f"\n{load.table()}")
    assert not load.failures(["start", "again", "after again"])
    lost = [each for _, each in load.failures()]
    assert lost, "there were requests while no task ran"
    assert not [each for each in lost if each.doing not in ("resolve", "connect")], lost
    slow = [each for each in lost if each.age_ms > 1_000]
    assert not slow, f"{len(slow)} of {len(lost)} waited: {slow[:5]}"


@pytest.mark.parametrize("order", ORDERS)
@pytest.mark.campaign
@pytest.mark.alone
def test_the_death_of_coveyd_loses_no_request(dev: DevCluster, order: str) -> None:
    """Its agent goes on without. The next coveyd starts another, and another DNS server: for a moment, none answers."""
    service = ServiceUnderLoad(dev, REPLICAS)
    service.begin()

    def die() -> None:
        dev.kill(VICTIM, "node")
        time.sleep(3)
        nodes.boot(dev.paths, VICTIM)

    with service.load(PAUSE_MS) as load, load.phase(f"update, {order}, without coveyd"):
        service.roll(order, die)
    service.lose_nothing(load, but=lambda source, each: (source, each.doing) == (ON_VICTIM, "resolve"))


@pytest.mark.parametrize("order", ORDERS)
@pytest.mark.campaign
@pytest.mark.alone
def test_the_death_of_an_agent_loses_no_request(dev: DevCluster, order: str) -> None:
    """Its coveyd starts another at once, which confirms the network tables in time."""
    service = ServiceUnderLoad(dev, REPLICAS)
    service.begin()

    with service.load(PAUSE_MS) as load, load.phase(f"update, {order}, agent killed"):
        service.roll(order, lambda: dev.kill(VICTIM, "agent"))
    service.lose_nothing(load)


@pytest.mark.campaign
@pytest.mark.alone
def test_a_node_without_an_agent_loses_only_its_own_new_connections(dev: DevCluster) -> None:
    """It still sends to tasks that have stopped. Open connections continue, and other nodes lose nothing."""
    service = ServiceUnderLoad(dev, REPLICAS)
    service.begin()
    died_s = 0.0

    def die() -> None:
        nonlocal died_s
        died_s = time.time()
        for module in ("node", "agent", "agent.dns"):  # coveyd first, or it would start others
            dev.kill(VICTIM, module)
        time.sleep(8)  # more than `withdrawal_wait_ms`
        nodes.boot(dev.paths, VICTIM)
        nodes.wait_for_answer(dev.paths, VICTIM)

    with service.load(PAUSE_MS) as load:
        with load.phase("update, a node without coveyd and agent"):
            service.roll("start-first", die)
            service.until_ports_answer()
            time.sleep(1)
        with load.phase("again"):
            time.sleep(3)
    here = {ON_VICTIM, f"{address_of(VICTIM)}:{PORT}"}
    service.lose_nothing(load, but=lambda source, each: not here.isdisjoint((source, each.target)))
    assert not load.failures(["again", "after again"])
    broken = [each for _, each in load.failures() if each.number > 1 and each.opened_s < died_s]
    assert not broken, f"connections that were open before broke: {broken}"


@pytest.mark.campaign
@pytest.mark.alone
def test_the_death_of_the_leader_loses_no_request(tmp_path: Path) -> None:
    """While the leader dies, tasks are replaced by updates, by a new version of a secret and by a rollback."""
    key = tmp_path / "key"

    def versions() -> set[str]:
        files = (dev.paths.run(task.node) / "files" / task.id / "0" for task in dev.running("web"))
        return {file.read_text() for file in files}

    def update() -> Load:
        before, after = key.read_text(), f"{time.monotonic_ns()}"
        with service.load(PAUSE_MS) as load:
            for order in ORDERS:
                term = queries.status(dev.paths).term
                with load.phase(f"update, {order}, the leader dies"):
                    service.roll(order, lambda: dev.kill_manager(dev.leader()))
                assert queries.status(dev.paths).term > term, "there was an election"
            assert versions() == {before}
            key.write_text(after)
            for words, version in (
                (("secret", "update", "--detach", "key", str(key)), after),
                (("service", "rollback", "--detach", "web"), before),
            ):
                with load.phase(f"{' '.join(words[:2])}, the leader dies"):
                    service.replace_tasks(words, lambda: dev.kill_manager(dev.leader()))
                assert versions() == {version}
        return load

    with several_managers("nrl", managers=3, workers=0) as dev:
        key.write_text("the first version")
        dev.covey("secret", "create", "key", str(key))
        service = ServiceUnderLoad(dev, REPLICAS)
        service.begin("--secret", "key")
        service.lose_nothing(update())
