"""What becomes of requests where something else is wrong, too: servers without manners, nobody left, lost minders.

What is promised in which case stands in `docs/explanation/updates-and-drains.md`. With COVEY_E2E_LONG=1 each is seen in
all its forms.
"""

import os
import signal
import time
from pathlib import Path

import pytest

from devcluster import members, nodes, queries
from devcluster.paths import address_of
from tests.support.dev_cluster import DevCluster
from tests.support.load import Load
from tests.support.managers import several_managers
from tests.support.service_under_load import PORT, ServiceUnderLoad

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

PAUSE_MS = 60
ORDERS = ("stop-first", "start-first")
LONG = os.environ.get("COVEY_E2E_LONG") == "1"
REPLICAS = 10 if LONG else 6
_MINDER = "w1"


@pytest.mark.parametrize("number", ["SIGKILL", "SIGWINCH"] if LONG else ["SIGKILL"])
def test_servers_without_manners(dev: DevCluster, number: str) -> None:
    """One is gone at once when it is asked to end, the other never heard of it and is killed after its grace."""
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


def test_scaled_to_nothing_and_back(dev: DevCluster) -> None:
    """Who is connected gets all answers; who connects while there is nobody hears so at once."""
    service = ServiceUnderLoad(dev, REPLICAS)
    service.begin()
    with service.load(PAUSE_MS) as load:
        time.sleep(1)
        with load.phase("scale to 0 and back"):
            service.covey("service", "scale", "web=0")
            time.sleep(2)
            service.covey("service", "scale", f"web={REPLICAS}")
            service.answer()
            time.sleep(1)
        with load.phase("again"):
            time.sleep(3)
    print(f"\n{load.table()}")
    assert not load.failures(["start", "again", "after again"])
    lost = [each for _, each in load.failures()]
    assert lost, "somebody asked while there was nobody"
    assert not [each for each in lost if each.doing not in ("resolve", "connect")], lost
    slow = [each for each in lost if each.age_ms > 1_000]
    assert not slow, f"{len(slow)} of {len(lost)} waited: {slow[:5]}"


@pytest.mark.parametrize("order", ORDERS if LONG else ORDERS[:1])
def test_a_node_whose_coveyd_dies_meanwhile(dev: DevCluster, order: str) -> None:
    """Its agent goes on without. The next coveyd starts another, and another DNS server: for a moment, none answers."""
    service = ServiceUnderLoad(dev, REPLICAS)
    service.begin()

    def die() -> None:
        killed(dev, "node")
        time.sleep(3)
        nodes.boot(dev.paths, _MINDER)

    with service.load(PAUSE_MS) as load, load.phase(f"update, {order}, without coveyd"):
        service.roll(order, die)
    service.lose_nothing(load, but=(f"a container on {_MINDER}", "resolve"))


@pytest.mark.parametrize("order", ORDERS if LONG else ORDERS[1:])
def test_a_node_whose_agent_dies_meanwhile(dev: DevCluster, order: str) -> None:
    """Its coveyd starts another at once, which tells in time what the node follows."""
    service = ServiceUnderLoad(dev, REPLICAS)
    service.begin()

    with service.load(PAUSE_MS) as load, load.phase(f"update, {order}, agent killed"):
        service.roll(order, lambda: killed(dev, "agent"))
    service.lose_nothing(load)


def test_a_node_that_nobody_minds_for_long(dev: DevCluster) -> None:
    """It still sends to tasks that are gone elsewhere; what is connected goes on, and nobody else loses anything."""
    service = ServiceUnderLoad(dev, REPLICAS)
    service.begin()
    died_s = 0.0

    def die() -> None:
        nonlocal died_s
        died_s = time.time()
        killed(dev, "node", "agent", "agent.dns")
        time.sleep(8)  # more than `withdrawal_wait_ms`
        nodes.boot(dev.paths, _MINDER)
        nodes.wait_for_answer(dev.paths, _MINDER)

    with service.load(PAUSE_MS) as load:
        with load.phase("update, a node without coveyd and agent"):
            service.roll("start-first", die)
            service.answer()
            time.sleep(1)
        with load.phase("again"):
            time.sleep(3)
    print(f"\n{load.table()}")
    assert not load.failures(["again", "after again"])
    here = {f"a container on {_MINDER}", f"{address_of(_MINDER)}:{PORT}"}
    elsewhere = [(source, each) for source, each in load.failures() if not {source, each.target} & here]
    assert not elsewhere, elsewhere
    broken = [each for _, each in load.failures() if each.number > 1 and each.opened_s < died_s]
    assert not broken, f"connections that were open before broke: {broken}"


def killed(dev: DevCluster, *modules: str) -> None:
    """Kill these processes of the node's as a crash would, coveyd first, lest it start others."""
    for module in modules:
        for pid in members.processes_of_module(dev.paths, _MINDER, module):
            os.kill(pid, signal.SIGKILL)


def test_another_manager_leads_meanwhile(tmp_path: Path) -> None:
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
