"""Switches to a standby on real Btrfs: a planned one loses nothing, and one after a loss no more than it has said."""

import json
import re
import time
from datetime import UTC, datetime

import pytest

from covey.wording.text import date
from devcluster import nodes
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands.outputs import output_of
from tests.support.data.row_writer import WRITER, rows, rows_file, until_writing
from tests.support.data.standbys import until_sent
from tests.support.docker_api.docker_command import shown
from tests.support.faults.injected_bug import metric
from tests.support.monitoring.dashboard import run_dashboard

pytestmark = [pytest.mark.root, pytest.mark.timeout(900), pytest.mark.usefixtures("quick_commands")]


@pytest.fixture
def dev(btrfs_dev: DevCluster) -> DevCluster:
    """The service db writes to two volumes on w1, and has its standby on w2."""
    btrfs_dev.covey("node", "update", "--availability", "pause", "w2")
    btrfs_dev.create(
        *("db", "--standby", "1s", "--constraint", "node.role==worker", "--env", "NODE={{.Node.Hostname}}"),
        *("--mount", "source=rows,target=/rows", "--mount", "source=files,target=/files"),
        *(btrfs_dev.tools, "sh", "-c", WRITER),
    )
    btrfs_dev.covey("node", "update", "--availability", "active", "w2")
    until_writing(btrfs_dev, "w1")
    until_sent(btrfs_dev)
    return btrfs_dev


def last_rows(found: list[list[str]]) -> list[str]:
    return [each[1] for each in found if each[3:] == ["last"]]


def test_a_service_goes_to_its_standby_by_a_move_and_after_a_loss(dev: DevCluster) -> None:
    said = output_of(dev, "volume", "move", "rows", "--to", "w2")
    assert ("switching to the standby on w2" in said, "copying" in said) == (True, False)
    assert last_rows(until_writing(dev, "w2")) == ["w1"]
    until_sent(dev)  # the store has the time of this first pass, and only the leader that of the next
    sent_at = date(min(each.equal_at_ns for each in until_sent(dev)))
    copies = json.loads(dev.covey("volume", "inspect", "--format", "{{json .Copies}}", "rows"))
    moments = {(each["Kind"], each["Place"]): each["Moment"] for each in copies}
    assert moments["current", "w2"] == "now"
    assert "unknown" != moments["standby", "w1"] >= sent_at
    assert "is not down" in output_of(dev, "service", "recover", "db", code=1)

    nodes.pause(dev.paths, "w2")
    written = rows(dev, "w2")
    nodes.power_loss(dev.paths, "w2")
    dev.until("the advice", lambda: "db (standby on w1)" in dev.covey("cluster", "status"))
    (lost,) = json.loads(dev.covey("volume", "inspect", "rows"))
    ways = {each["kind"]: (each["place"], each["obstacle"], each["command"]) for each in lost["copies"]}
    assert ways["current"] == ("w2", "node w2 is down", "")
    assert ways["standby"] == ("w1", "", "covey node recover w2")
    said = output_of(dev, "node", "recover", "w2")
    (moment,) = re.findall(r"gives up what was written after (.*) UTC", said)
    reported_s = datetime.fromisoformat(moment).replace(tzinfo=UTC).timestamp()
    promised = [each for each in written if int(each[2]) < reported_s]
    assert until_writing(dev, "w1")[: len(promised)] == promised != []
    assert (dev.paths.volumes("w1") / "files/data/photo").exists()

    warning = "db: another copy may have writes that it lacks"
    assert warning not in dev.covey("cluster", "status")
    dev.power_on()
    dev.until("the unsent writes", lambda: warning in dev.covey("cluster", "status"))
    until_sent(dev)
    listed = dev.call(lambda client: client.list_known_copies(["rows"]))
    assert [(each.kind, each.mark and each.mark.generation) for each in listed if not each.is_covered] == [
        ("current", None),
        ("trash", 0),
    ]
    assert (listed[1].kind, listed[1].mark.generation) == ("standby", 1)
    output_of(dev, "trash", "rm", *set(re.findall(r"covey trash rm (\w+)", dev.covey("cluster", "status"))))
    dev.until("no warning", lambda: warning not in dev.covey("cluster", "status"))


@pytest.mark.campaign
def test_unsent_writes_can_be_restored_when_the_node_returns(dev: DevCluster) -> None:
    nodes.pause(dev.paths, "w1", "agent")
    (rows_file(dev, "w1").parent / "unsent").write_text("only here")
    nodes.power_loss(dev.paths, "w1")
    dev.until("the advice", lambda: "db (standby on w2)" in dev.covey("cluster", "status"))
    assert "only cut off" in output_of(dev, "service", "recover", "--plan", "db")
    assert not rows(dev, "w2")
    output_of(dev, "service", "recover", "db")
    until_writing(dev, "w2")
    dev.power_on()
    until_sent(dev)
    (entry,) = (e for e in dev.rows("trash", "ls") if (e["node"], e["name"]) == ("w1", "rows"))
    output_of(dev, "trash", "restore", "--into", "rescued", str(entry["id"]))
    assert (rows_file(dev, "w1", "rescued").parent / "unsent").read_text() == "only here"
    dev.covey("trash", "rm", str(entry["id"]))  # the pinned entry has stayed
    output_of(dev, "volume", "move", "rows", "--to", "w1")
    assert last_rows(until_writing(dev, "w1")) == ["w2"]


@pytest.mark.campaign
def test_moves_back_and_forth_need_no_pause_and_a_drain_takes_the_standby(dev: DevCluster) -> None:
    for node in ("w2", "w1", "w2", "w1"):
        output_of(dev, "volume", "move", "files", "--to", node)
        until_writing(dev, node)
    dev.covey("service", "update", "--constraint-rm", "node.role==worker", "db")
    said = output_of(dev, "node", "update", "--availability", "drain", "--move-volumes", "w1")
    assert ("switching to the standby on w2" in said, "copying" in said) == (True, False)
    assert last_rows(until_writing(dev, "w2"))[:4] == ["w1", "w2", "w1", "w2"]
    m1 = dev.call(lambda client: client.get_node("m1")).id
    assert {each.node_id for each in until_sent(dev)} == {m1}


@pytest.mark.campaign
def test_a_volume_that_has_vanished_comes_back_from_its_standby(dev: DevCluster) -> None:
    output_of(dev, "service", "stop", "db")
    until_sent(dev)
    written = rows(dev, "w1")
    folder = rows_file(dev, "w1").parent
    folder.rename(dev.paths.volumes("w1") / f".gone-{time.time_ns()}")
    output_of(dev, "service", "start", "--detach", "db")
    dev.until("the wait", lambda: "vanished" in dev.covey("service", "ps", "--no-trunc", "db"))
    assert "has lost a volume" in output_of(dev, "service", "recover", "db")
    assert until_writing(dev, "w2")[: len(written)] == written


@pytest.mark.campaign
def test_a_label_asks_for_a_standby_and_people_see_it(btrfs_dev: DevCluster) -> None:
    dev = btrfs_dev
    options = (
        "--detach --no-resolve-image --name=db --label=covey.standby=1s --mount=source=rows,target=/rows"
    )
    shown(dev.paths.docker_socket("m1"), "service", "create", *options.split(), dev.tools, "idle")
    (standby,) = until_sent(dev)
    (node,) = re.findall(r"(\w+), .* behind", output_of(dev, "volume", "ls"))
    assert dev.call(lambda client: client.get_node(node)).id == standby.node_id
    with run_dashboard(dev.paths.socket("m1")) as dashboard:
        assert re.search(rf"nodes/{standby.node_id}.* behind", dashboard.request("volumes")[1])
    assert metric(dev.paths.run("m1") / "metrics/manager.sock", r"covey_standby_up_to_date\S+") == 1
