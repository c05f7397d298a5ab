"""Clusters that were off until their certificates had expired, mended by the commands of the how-to."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from covey.model.states import NodeRole
from devcluster.paths import address_of
from tests.support.clusters.expiry import boot, issue, off_for_100_days, root_of
from tests.support.clusters.managers import SeveralManagers, several_managers
from tests.support.clusters.rejoining import INFO, ids_and_labels, join_command, until_ready
from tests.support.docker_api.docker_command import docker

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(900)]


def has_started(dev: SeveralManagers, node: str) -> bool:
    """Until then, coveyd refuses operations."""
    return not json.loads(dev.covey(*INFO, "--format", "json", node=node))[0]["node"]["under_way"]


@pytest.fixture
def one() -> Iterator[SeveralManagers]:
    with several_managers("ex", managers=1, workers=2) as made:
        yield made


@pytest.fixture
def three() -> Iterator[SeveralManagers]:
    with several_managers("ex", managers=3, workers=0) as made:
        yield made


def create_db_on_w1(dev: SeveralManagers) -> None:
    dev.covey("node", "update", "--label-add", "disk=ssd", "w1")
    dev.create("db", "--constraint", "node.labels.disk==ssd", "--mount", "src=data,dst=/data", f"{dev.web}:1")


def test_a_cluster_with_one_manager_returns(one: SeveralManagers, tmp_path: Path) -> None:
    dev, root = one, root_of(one, tmp_path)
    create_db_on_w1(dev)
    before = ids_and_labels(dev)
    off_for_100_days(dev, root, "m1", "w1", "w2")
    boot(dev, "m1", "w1", "w2")
    until_ready(dev, "m1")
    assert "Problem" not in dev.covey(*INFO, node="m1")
    assert "Problem: the certificate of this node expired on 20" in dev.covey(*INFO, node="w1")
    said = "ended: the certificate of this node expired on 20"
    dev.until("the log to say why", lambda: said in dev.paths.log("w1").read_text())

    assert "rejoined its cluster as a worker" in dev.covey(*join_command(dev), node="w1")
    token = dev.covey("join-token", "-q", "manager").strip()
    done = docker(dev.paths.docker_socket("w2"), "swarm", "join", "--token", token, address_of("m1"))
    assert "as a worker" in done.stdout, done.stderr
    until_ready(dev, "m1", "w1", "w2")
    dev.until_ready("db")
    assert ids_and_labels(dev) == before
    assert dev.spread("db") == {"w1": 1}
    assert "already node" in dev.refused(*join_command(dev), node="w1")
    for node in dev.config.nodes:
        log = dev.paths.log(node).read_text()
        assert "Socket closed" not in log
        assert not [line for line in log.splitlines() if "SSL" in line and "Handshake failed" not in line]


def test_certificates_from_the_future_are_replaced_while_containers_run(
    one: SeveralManagers, tmp_path: Path
) -> None:
    dev, root = one, root_of(one, tmp_path)
    create_db_on_w1(dev)
    containers = dev.processes("db")
    for node in ("m1", "w1"):
        issue(dev, root, node, 75)
    assert "check the clock" in dev.covey(*INFO, node="w1")
    dev.until("the manager to renew", lambda: "Problem" not in dev.covey(*INFO, node="m1"))
    dev.covey(*join_command(dev), node="w1")
    until_ready(dev, "m1", "w1", "w2")
    assert dev.processes("db") == containers


def test_an_expired_node_that_was_removed_must_leave_before_it_joins(
    one: SeveralManagers, tmp_path: Path
) -> None:
    dev, root = one, root_of(one, tmp_path)
    off_for_100_days(dev, root, "w2")
    dev.covey("node", "rm", "--force", "w2")
    boot(dev, "w2")
    assert "was removed from this cluster" in dev.refused(*join_command(dev), node="w2")
    dev.covey("leave", "--force", node="w2")
    dev.covey(*join_command(dev), node="w2")
    until_ready(dev, "m1", "w1", "w2")


def test_workers_follow_a_manager_that_moved(one: SeveralManagers) -> None:
    dev, before = one, ids_and_labels(one)
    moved = address_of("m1").rpartition(".")[0] + ".201"
    dev.set_address("m1", moved, remove=address_of("m1"))
    dev.covey("node", "set-address", "--advertise-addr", moved, node="m1")
    for node in ("w1", "w2"):
        assert "rejoined" in dev.covey(*join_command(dev), node=node)
        assert f"Managers: {moved}:2377\n" in dev.covey(*INFO, node=node)
    until_ready(dev, "m1", "w1", "w2")
    assert ids_and_labels(dev) == before


def test_several_managers_return_and_a_demoted_one_gains_nothing(
    three: SeveralManagers, tmp_path: Path
) -> None:
    dev, root = three, root_of(three, tmp_path)
    off_for_100_days(dev, root, "m3")
    dev.until("a change", dev.writes)
    dev.covey("node", "demote", "m3", timeout_s=120)
    dev.until_these_vote({"m1", "m2"})
    off_for_100_days(dev, root, "m1", "m2")
    boot(dev, "m1", "m2")
    until_ready(dev, "m1", "m2")
    boot(dev, "m3")
    dev.until("m3 to be a worker", lambda: "Role: worker" in dev.covey(*INFO, node="m3"))
    until_ready(dev, "m1", "m2", "m3")
    assert dev.roles()["m3"] is NodeRole.WORKER
    assert dev.voters() == {"m1", "m2"}

    off_for_100_days(dev, root, "m1", "m2")
    boot(dev, "m1")
    dev.until("coveyd to have started", lambda: has_started(dev, "m1"))
    moved = address_of("m1").rpartition(".")[0] + ".201"
    dev.set_address("m1", moved, remove=address_of("m1"))
    dev.covey("init", "--force-new-cluster", "--advertise-addr", moved, node="m1", timeout_s=120)
    boot(dev, "m2")
    dev.until("m2 to renew", lambda: "Problem" not in dev.covey(*INFO, node="m2"))
    for node in ("m2", "m3"):
        assert "rejoined its cluster as a worker" in dev.covey(*join_command(dev), node=node)
    until_ready(dev, "m1", "m2", "m3")
    assert "already node" in dev.refused(*join_command(dev), node="m1")
