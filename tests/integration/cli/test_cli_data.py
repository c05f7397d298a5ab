"""The commands for services whose data is on one node, with a real control API and simulated agents."""

from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Binding, BindingUser, Cluster, Node, Volume, binding_id
from covey.model.states import NodeState, VolumeState
from manager.store.draft import Draft
from tests.support.commands.cli_command import SHORT_MONITOR, covey, listed
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.runs.leftovers import prefix
from tests.support.waiting import wait_until

W1 = "w1".ljust(25, "0")
STACK = """
services: {db: {image: db, volumes: ["data:/data"]}}
volumes: {data: {external: true, name: pgdta}, unused: {external: true}}
"""


@pytest.fixture
def cluster() -> Iterator[FakeCluster]:
    """A cluster whose node w1 is down, and has the data of `db.1`."""

    def prepare(draft: Draft) -> None:
        draft.put(replace(next(iter(draft.all(Cluster))), feature_level=FEATURE_LEVEL))
        node = draft.get(Node, W1)
        draft.put(replace(node, status=replace(node.status, state=NodeState.DOWN)))
        for name in ("pgdata", "empty"):
            volume = Volume(name, name=name, home=W1, home_name="w1", state=VolumeState.READY)
            draft.put(replace(volume, is_written=name == "pgdata"))
        users = tuple(BindingUser(each, "/data") for each in ("db", "gone"))
        draft.put(Binding(binding_id("", "pgdata"), name="pgdata", volume_id="pgdata", users=users))

    with TemporaryDirectory(prefix=f"{prefix()}-data-") as folder, FakeCluster(Path(folder)) as made:
        made.change(prepare)
        yield made


def create_db(cluster: FakeCluster) -> None:
    covey(
        cluster,
        "service",
        "create",
        "-d",
        "--name=db",
        *SHORT_MONITOR,
        "--mount=source=pgdata,target=/data",
        "db:1",
    )


@pytest.mark.parametrize("flag", ["--quiet", "--detach"])
def test_starting_empty_says_where_the_data_is(cluster: FakeCluster, flag: str) -> None:
    create_db(cluster)
    assert "nor SERVICE.SLOT" in covey(cluster, "service", "start", "--empty", "db.x", code=1)[1]
    wait_until(
        "the task to wait", lambda: "waits for its data" in str(listed(cluster, "service", "ps", "db"))
    )
    said = covey(cluster, "service", "start", "--empty", flag, "db.1")[1]
    assert ("pgdata" in said, said.count("(covey restore db --from w1)")) == (True, flag == "--quiet")
    assert (
        "no task of service db is waiting" in covey(cluster, "service", "start", "--empty", "db", code=1)[1]
    )


def test_a_note_of_the_status_is_no_failure(cluster: FakeCluster) -> None:
    cluster.status.notes.append("tasks with volumes fail over")
    assert covey(cluster, "cluster", "status")[0].endswith("\nNote: tasks with volumes fail over\n")


def test_removing_a_node_names_its_data_and_who_loses_it(cluster: FakeCluster) -> None:
    create_db(cluster)
    risk = "service db has its data in volume pgdata on node w1, and will wait"
    assert risk in covey(cluster, "node", "rm", "w1", code=1)[1]
    out, said = covey(cluster, "node", "rm", "--accept-risk", "w1")
    assert (out, risk in said) == ("w1\n", True)
    assert "the cluster no longer tracks the volumes of w1, whose files stay on that host: pgdata" in said


@pytest.mark.parametrize("flag", ["--plan", "--detach"])
def test_a_deploy_refuses_an_external_volume_that_no_node_has(
    cluster: FakeCluster, tmp_path: Path, flag: str
) -> None:
    (tmp_path / "stack.yml").write_text(STACK)
    said = covey(cluster, "stack", "deploy", flag, "-c", str(tmp_path / "stack.yml"), "shop", code=1)[1]
    assert ("pgdta" in said, "unused" in said) == (True, False)


def test_a_backup_label_on_a_volume_gets_a_warning(cluster: FakeCluster) -> None:
    # These simulated agents cannot create volumes; the warning comes first.
    said = covey(cluster, "volume", "create", "--node=w1", "--label=covey.backup=@daily", "v", code=3)[1]
    assert "label covey.backup has no effect on volumes" in said


def test_an_accepted_risk_is_a_note(cluster: FakeCluster) -> None:
    create_db(cluster)
    update, risk = (
        ("service", "update", "-d", "--mount-add=source=new,target=/data", "db"),
        "service db will have",
    )
    assert f"Warning: {risk}" in covey(cluster, *update, "--accept-risk", "--plan")[1]
    said = covey(cluster, *update, "--accept-risk")[1]
    assert (f"Note: accepted: {risk}" in said, "Warning" in said) == (True, False)


def test_accepting_that_data_was_left_says_so(cluster: FakeCluster) -> None:
    create_db(cluster)
    wait_until(
        "the task to wait", lambda: "waits for its data" in str(listed(cluster, "service", "ps", "db"))
    )
    covey(cluster, "service", "start", "--empty", "--quiet", "db")
    accept, note = ("service", "update", "-d", "--accept-risk", "db"), "db goes on without its earlier data"
    assert note in covey(cluster, *accept)[1]
    assert note not in covey(cluster, *accept)[1]
