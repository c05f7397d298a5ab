"""What managers do about database servers: who stops first, who may run on a file server, and what is listed."""

import pytest
from msgspec.structs import replace

from covey.model.objects import MountInspection, Task
from covey.model.reasons import TaskReason
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import MountKind, TaskState
from tests.support.planners.data_cluster import DataCluster, mount, with_mounts
from tests.support.planners.problems import problems_of, summary
from tests.support.planners.scenario import FRESH, spec_with

FOLDER = Mount(MountKind.BIND, "/srv/db", "/db")
USUAL = replace(FOLDER, target="/var/lib/postgresql/data")
NFS = mount("data", volume_options={"type": "nfs", "device": ":/data"})


def db(words: str, *mounts: Mount) -> ServiceSpec:
    return with_mounts(spec_with(replace(FRESH, name="db"), ["order=start-first", *words.split()]), *mounts)


def report(cluster: DataCluster, task: Task, inspection: MountInspection) -> None:
    status = replace(task.status, database="PostgreSQL", inspection=inspection)
    cluster.write(lambda draft: draft.put(replace(task, status=status)))


@pytest.mark.parametrize(
    ("before", "after", "most"),
    [
        (db("image=a", USUAL), db("image=b", USUAL), 1),
        (db("image=postgres:16", NFS), db("image=postgres:17", NFS), 1),
        (db("image=postgres:16", FOLDER), db("image=own", FOLDER), 1),
        (db("image=a", USUAL), db("image=a", replace(FOLDER, source="/srv/link")), 1),
        (db("image=a", FOLDER), db("image=a", USUAL), 1),
        (db("image=a", FOLDER), db("image=b", FOLDER), 2),
        (db("image=redis:7"), db("image=redis:8"), 2),
        (db("image=redis:7"), db("image=redis:7", FOLDER), 2),
    ],
)
def test_the_old_task_stops_first_if_either_is_a_server(
    before: ServiceSpec, after: ServiceSpec, most: int
) -> None:
    cluster = DataCluster()
    cluster.inspections["svc-db"] = MountInspection(unreadable_targets=(FOLDER.target,))
    id = cluster.create(before)
    cluster.run(1)
    cluster.update(id, lambda _: after)
    counts = []
    for _ in range(40):
        cluster.run(0)
        counts.append(
            sum(TaskState.STARTING <= t.status.state <= TaskState.RUNNING for t in cluster.tasks(id))
        )
    cluster.wait(10)
    assert max(counts) == most
    assert not cluster.service(id).update_status.state.unfinished


@pytest.mark.parametrize(("runs_server", "reason"), [(True, TaskReason.AWAITS_SERVER), (False, "")])
def test_a_server_that_was_found_on_a_file_server_gets_no_second_one(runs_server: bool, reason: str) -> None:
    cluster = DataCluster()
    id = cluster.create(db("", NFS))
    cluster.run(1)
    report(cluster, cluster.live(id)[0], MountInspection((NFS.target,), runs_server=runs_server))
    cluster.scale(id, 2)
    cluster.run(2)
    assert [each.status.reason for each in cluster.live(id)] == ["", reason]


def test_two_servers_on_the_same_files_are_one_problem() -> None:
    cluster = DataCluster()
    ids = [
        cluster.create(replace(db("constraint=node.id==a", FOLDER), name=name)) for name in ("db", "postgres")
    ]
    cluster.run(1)
    first, second = (cluster.live(id)[0] for id in ids)
    report(cluster, first, MountInspection(other_server=f"postgres.1.{second.id}"))
    report(cluster, second, MountInspection(other_server=f"db.1.{first.id}"))
    assert summary(cluster) == [f"shared-files:db.1.{first.id} servers-share-files critical"]
    assert f"tasks db.1.{first.id} and postgres.1.{second.id} on node" in problems_of(cluster)[0].cause
