"""A manager that boots from an old disk, and hosts whose disk was cloned, mended by the commands of the how-to."""

import json
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import msgspec
import pytest

from covey.model.objects import Node
from covey.model.states import NodeRole, NodeState
from devcluster import nodes, queries
from devcluster.paths import address_of
from tests.support.clusters import traces
from tests.support.clusters.expiry import boot
from tests.support.clusters.managers import SeveralManagers, several_managers
from tests.support.commands.pages import BLOCK, ROOT

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(900)]

PAGE = ROOT / "docs/how-to/recover.md"
ACCEPT, LEAVE = (
    shlex.split(block["text"])[1:]
    for block in BLOCK.finditer(PAGE.read_text())
    if Path(__file__).name in block["info"]
)


@pytest.fixture
def dev() -> Iterator[SeveralManagers]:
    with several_managers("dk", managers=1, workers=2) as made:
        yield made


def node_of(dev: SeveralManagers, name: str) -> Node:
    return dev.call(lambda client: client.get_node(name))


def test_a_manager_with_an_old_disk_stops_nothing(dev: SeveralManagers, tmp_path: Path) -> None:
    def containers() -> object:
        return traces.all_containers(dev.paths, ["w1", "w2"])

    def until_refused() -> None:
        dev.until(
            "the status to say so", lambda: "m1, w1, w2 have seen newer" in dev.covey("cluster", "status")
        )

    on_workers = ("--mode", "global", "--constraint", "node.role==worker", f"{dev.web}:1")
    dev.create("old", *on_workers)
    kept, state = dev.processes("old"), dev.paths.state("m1") / "manager"
    nodes.power_loss(dev.paths, "m1")
    shutil.copytree(state, tmp_path / "old")
    boot(dev, "m1")
    dev.until_agents_answer()
    dev.create("new", "--mode", "global", f"{dev.web}:1")
    before = containers()
    nodes.power_loss(dev.paths, "m1")
    shutil.rmtree(state)
    shutil.copytree(tmp_path / "old", state)
    boot(dev, "m1")
    dev.until_managers_answer()
    dev.until(
        "all to be ahead", lambda: all(each.status.lost_after for each in dev.call(lambda c: c.nodes()))
    )
    until_refused()
    for _ in range(20):  # the log grows past what the agents have seen
        assert dev.writes()
    nodes.power_loss(dev.paths, "m1")
    boot(dev, "m1")
    dev.until_managers_answer()
    said = dev.paths.log("m1").read_text().count("the managers have lost changes")
    dev.until("more attempts", lambda: dev.paths.log("m1").read_text().count("have lost changes") >= said + 6)
    until_refused()
    assert containers() == before
    listing = subprocess.run(
        [Path(sys.executable).with_name("covey"), "-H", f"unix://{dev.paths.socket('m1')}", "service", "ls"],
        capture_output=True,
        text=True,
        timeout=60,
        check=True,
    )
    assert "Warning: the managers have lost their latest changes" in listing.stderr

    assert "w1, w2" in dev.covey(*ACCEPT)
    dev.until("only the known tasks to run", lambda: containers() == kept)
    dev.until_agents_answer()
    assert "have lost" not in dev.covey("cluster", "status")
    assert "no loss to accept" in dev.refused(*ACCEPT)


def copy_disk(dev: SeveralManagers, original: str, host: str) -> None:
    """Boot a host with the state of another, but with its own data address: the agent needs that."""
    source, target = dev.paths.state(original), dev.paths.state(host)
    nodes.power_loss(dev.paths, host)
    for part in ("identity", "agent"):
        dev.wipe(host, part)
    for part in ("identity", "agent", "manager"):
        if (source / part).exists():
            shutil.copytree(source / part, target / part)
    record = json.loads((source / "node.json").read_text())
    (target / "node.json").write_text(json.dumps(record | {"data_address": address_of(host)}))
    boot(dev, host)


def test_the_clone_of_one_of_three_managers_leaves_without_demoting_it() -> None:
    with several_managers("dk") as dev:
        copy_disk(dev, dev.followers()[0], "w1")
        dev.until("the clone to say so", lambda: "is refused" in dev.covey("info", node="w1"))
        dev.covey(*LEAVE, node="w1")
        dev.until("a write", dev.writes)
        assert (
            sum(node.spec.role is NodeRole.MANAGER for node in dev.call(lambda client: client.nodes())) == 3
        )
        dev.until_managers_answer()


@pytest.mark.parametrize("original", ["w1", "m1"])
def test_a_clone_is_refused_and_leaves_without_harm(dev: SeveralManagers, original: str) -> None:
    dev.create("web", "--constraint", f"node.hostname=={original}", f"{dev.web}:1")
    before = dev.processes("web")
    copy_disk(dev, original, "w2")
    both = f"the one at {address_of(original)} is the node, and the one at {address_of('w2')} is refused"
    dev.until("the clone to say so", lambda: both in dev.covey("info", node="w2"))
    dev.until("the managers to say so", lambda: both in dev.covey("cluster", "status"))
    assert both in dev.paths.log("w2").read_text()
    assert address_of("w2") in dev.covey("node", "inspect", "--pretty", original)

    status = node_of(dev, original).status
    dev.covey(*LEAVE, node="w2")
    token = dev.covey("join-token", "-q", "worker").strip()
    dev.covey("join", "--token", token, address_of("m1"), node="w2")
    dev.until("the new node to connect", lambda: "w2" in queries.answering(dev.paths))
    assert "Problem" not in dev.covey("info", node="w2")
    assert msgspec.structs.replace(node_of(dev, original).status, clones=status.clones) == status
    assert status.state is NodeState.READY
    assert dev.processes("web") == before
