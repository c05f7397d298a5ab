"""A cluster of three managers moves to etcd by the commands of the how-to, while a client writes."""

import itertools
import shlex
import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from covey.errors import Unavailable
from covey.model.states import NodeState
from devcluster import cluster, nodes, queries
from devcluster.paths import address_of
from tests.support.clusters import traces
from tests.support.clusters.managers_on_etcd import ENDPOINT, ManagersOnEtcd, first_host
from tests.support.commands.pages import BLOCK, ROOT

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(900)]

PAGE = ROOT / "docs/how-to/keep-state-in-etcd.md"


@contextmanager
def writing(dev: ManagersOnEtcd) -> Iterator[set[str]]:
    """Create configs through m1 and m2 all the time; gives the names of those that were acknowledged."""
    acknowledged, done = set[str](), threading.Event()

    def write(node: str) -> None:
        for number in itertools.takewhile(lambda _: not done.wait(0.2), itertools.count()):
            with suppress(Unavailable):
                cluster.covey(dev.paths, node, "config", "create", f"{node}-{number}", __file__)
                acknowledged.add(f"{node}-{number}")

    threads = [threading.Thread(target=write, args=(node,)) for node in ("m1", "m2")]
    for thread in threads:
        thread.start()
    try:
        yield acknowledged
    finally:
        done.set()
        for thread in threads:
            thread.join()


def type_in(dev: ManagersOnEtcd, node: str, lines: str) -> None:
    for line in lines.splitlines():
        if line == "systemctl stop coveyd":
            dev.kill(node, "node", signal.SIGTERM)
            dev.until("coveyd to end", lambda: not nodes.coveyd_runs(dev.paths, node))
        elif line == "systemctl start coveyd":
            nodes.boot(dev.paths, node)
        else:
            dev.covey(*shlex.split(line)[1:], node=node, timeout_s=120)


def test_a_cluster_moves_to_etcd_and_loses_nothing(tmp_path: Path) -> None:
    page = PAGE.read_text().replace("10.0.0.5:2379", ENDPOINT).replace("10.0.0.1", address_of("m1"))
    blocks = BLOCK.finditer(page.replace("/root", str(tmp_path)))
    steps = (block["text"] for block in blocks if Path(__file__).name in block["info"])
    two_managers, freeze, back_up, start_again, restore, add_managers = steps
    with first_host("mv", managers=3) as dev:
        cluster.up(dev.paths, dev.config, lambda _step: None)
        dev.until_these_vote({"m1", "m2", "m3"})
        dev.create("web", "--mode", "global", f"{dev.web}:1")
        others = ["m2", "m3", "w1"]
        before, old_id = traces.all_containers(dev.paths, others), str(dev.status("m1")["answered_by"])
        with writing(dev) as acknowledged:
            type_in(dev, "m1", two_managers)
            assert dev.leader() == "m1"
            count = len(acknowledged)
            dev.until("writes", lambda: len(acknowledged) > count + 2)
            type_in(dev, "m2", freeze)
            dev.until("no quorum", lambda: not dev.status("m1")["has_quorum"])
            type_in(dev, "m1", back_up)
            type_in(dev, "m2", start_again)
            assert not dev.until("m2 to answer", lambda: dev.status("m2"))["has_quorum"]
            assert "does not answer" in dev.refused(*shlex.split(restore)[1:], node="m1")
            dev.start_etcd()
            type_in(dev, "m1", restore)
            dev.until("m2 to delete its log", lambda: not (dev.paths.state("m2") / "manager").exists())
            dev.until("the nodes", lambda: queries.answering(dev.paths) >= {"m1", *others})
            dev.until(
                "old m1 down", lambda: dev.call(lambda c: c.get_node(old_id)).status.state is NodeState.DOWN
            )
            type_in(dev, "m1", add_managers.replace("OLD-ID-OF-M1", old_id))
        for node in ("m1", "m2"):
            assert dev.until("a status", lambda node=node: dev.status(node))["store"] == "etcd"
            assert acknowledged <= set(dev.covey("config", "ls", "--format", "{{.Name}}", node=node).split())
            assert not (dev.paths.state(node) / "manager" / "log.db").exists()
        assert traces.all_containers(dev.paths, others) == before
        dev.until_audit_is_clean()
