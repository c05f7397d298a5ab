"""The commands for services whose data is on one node, with a real control API and simulated agents."""

from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Cluster, Meta, Node, VolumeClaim, VolumeLocation, location_id
from covey.model.states import NodeState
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
        for name, claims in (("pgdata", (VolumeClaim("db", 1), VolumeClaim("gone", 1))), ("empty", ())):
            location = VolumeLocation(location_id(W1, name), name=name, node_id=W1, reported=True)
            draft.put(replace(location, claims=claims, used=bool(claims)))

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
    assert "Data wait: not set" in covey(cluster, "cluster", "update")[0]
    assert "Data wait: auto (forever with one" in covey(cluster, "cluster", "update", "--data-wait=auto")[0]
    create_db(cluster)
    assert "nor SERVICE.SLOT" in covey(cluster, "service", "start", "--empty", "db.x", code=1)[1]
    wait_until(
        "the task to wait", lambda: "waits for its data" in str(listed(cluster, "service", "ps", "db"))
    )
    said = covey(cluster, "service", "start", "--empty", flag, "db.1")[1]
    assert said.count("to switch back: covey volume use pgdata --node w1") == 1
    assert (
        "no task of service db is waiting" in covey(cluster, "service", "start", "--empty", "db", code=1)[1]
    )


def test_a_note_of_the_status_is_no_failure(cluster: FakeCluster) -> None:
    cluster.status.notes.append("tasks with volumes fail over")
    assert covey(cluster, "cluster", "status")[0].endswith("\nNote: tasks with volumes fail over\n")


def test_removing_a_node_names_its_data_and_who_loses_it(cluster: FakeCluster) -> None:
    create_db(cluster)
    out, warnings = covey(cluster, "node", "rm", "w1")
    assert out == "w1\n"
    assert warnings.splitlines() == [
        "Warning: task db.1 will start on node m1 with an empty volume at /data, and leave its data in volume pgdata on "
        "node w1; to keep the data, start w1 again instead of removing it, which loses nothing; there is no "
        "scheduled backup",
        "Warning: the cluster no longer tracks the volumes of w1, whose files stay on that host: pgdata",
    ]


@pytest.mark.parametrize("flag", ["--plan", "--detach"])
def test_a_deploy_warns_of_an_external_volume_that_no_node_has(
    cluster: FakeCluster, tmp_path: Path, flag: str
) -> None:
    (tmp_path / "stack.yml").write_text(STACK)
    warnings = covey(cluster, "stack", "deploy", flag, "-c", str(tmp_path / "stack.yml"), "shop")[1]
    assert [line for line in warnings.splitlines() if "external" in line] == [
        "Warning: volume pgdta is external, but no node has it, so tasks get an empty one; did you mean pgdata?"
    ]


def test_a_backup_label_on_a_volume_gets_a_warning(cluster: FakeCluster) -> None:
    # These simulated agents cannot create volumes; the warning comes first.
    said = covey(cluster, "volume", "create", "--node=w1", "--label=covey.backup=@daily", "v", code=3)[1]
    assert "label covey.backup has no effect on volumes" in said


def test_the_copy_of_a_host_that_has_joined_again_is_not_called_old(cluster: FakeCluster) -> None:
    new = "again".ljust(25, "0")

    def join_again(draft: Draft) -> None:
        old = draft.get(Node, W1)
        draft.put(replace(old, id=new, meta=Meta(), status=replace(old.status, state=NodeState.READY)))
        draft.put(
            VolumeLocation(location_id(new, "pgdata"), name="pgdata", node_id=new, reported=True, used=True)
        )

    cluster.change(join_again)
    said = covey(cluster, "volume", "use", "-d", "pgdata", "--node", new)[0]
    assert "is now the active copy" in said
    assert "volume rm" not in said  # by the host's name, that would remove the data


def test_an_accepted_risk_is_a_note(cluster: FakeCluster) -> None:
    create_db(cluster)
    update, risk = (
        ("service", "update", "-d", "--mount-add=source=new,target=/data", "db"),
        "task db.1 will have",
    )
    assert f"Warning: {risk}" in covey(cluster, *update, "--accept-risk", "--plan")[1]
    said = covey(cluster, *update, "--accept-risk")[1]
    assert (f"Note: accepted: {risk}" in said, "Warning" in said) == (True, False)


def test_accepting_that_data_was_left_says_so(cluster: FakeCluster) -> None:
    create_db(cluster)
    covey(cluster, "service", "update", "-d", "--mount-add=source=new,target=/data", "db")
    accept, note = ("service", "update", "-d", "--accept-risk", "db"), "db goes on without its earlier data"
    assert note in covey(cluster, *accept)[1]
    assert note not in covey(cluster, *accept)[1]
