"""The data check reports second copies, second servers on the same files, and other data directories."""

import pytest
from msgspec.structs import replace

from covey.model.risks import RiskKind
from covey.model.specs import ServiceMode
from covey.model.states import Availability, NodeState, ServiceModeKind
from covey.model.volumes import FOLDERS_LABEL
from tests.support.planners.data_changes import (
    NO_FILES,
    OTHER,
    folder,
    inspected,
    kinds,
    nfs,
    on,
    problems,
    service,
    started,
    updated,
    volume,
)
from tests.support.planners.data_cluster import DataCluster, with_mounts
from tests.support.planners.scenario import spec_with

PG = "/var/lib/postgresql/data"


def with_settings(spec, env=(), args=()):
    return replace(spec, task=replace(spec.task, container=replace(spec.task.container, env=env, args=args)))


@pytest.mark.parametrize(
    ("image", "mount", "before", "after", "expected"),
    [
        ("postgres", volume(target=PG), {}, {"env": (f"PGDATA={PG}/pgdata",)}, [OTHER]),
        ("postgres", folder(target=PG), {"env": (f"PGDATA={PG}/pgdata",)}, {}, [OTHER]),
        ("postgres", volume(target=PG), {}, {"env": ("PGDATA=/unmounted",)}, [OTHER]),
        ("mariadb", volume(), {"args": ("--datadir=/data/a",)}, {"args": ("--datadir", "/data/b")}, [OTHER]),
        ("postgres", volume(target=PG), {}, {"env": (f"PGDATA={PG}/",)}, []),
        (
            "postgres",
            volume(target="/var/lib/postgresql"),
            {},
            {"env": ("PGDATA=/var/lib/postgresql/18/docker",)},
            [],
        ),
        (
            "postgres",
            volume(target=PG),
            {"args": ("sleep", "9")},
            {"env": ("PGDATA=/b",), "args": ("sleep", "9")},
            [],
        ),
        ("web", volume(), {"args": ("--dir", "/data/a")}, {"args": ("--dir", "/data/b")}, []),
    ],
)
def test_another_data_directory(image, mount, before, after, expected) -> None:
    cluster = started(with_settings(service(f"image={image}", mount), **before))
    assert updated(cluster, lambda spec: with_settings(spec, **after)) == expected
    assert updated(cluster, lambda spec: spec_with(spec, [f"image={image}:next"])) == []


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        (service("image=postgres"), [RiskKind.SECOND_COPY]),
        (service("image=postgres", folder()), [RiskKind.SECOND_COPY]),
        (service(sharing="exclusive"), [RiskKind.SECOND_COPY]),
        (service("image=postgres", nfs()), [RiskKind.SHARED_FILES]),
        (service("image=postgres", nfs(), sharing="separate"), [RiskKind.SHARED_FILES]),
        (service("image=postgres", sharing="separate"), []),
        (service("image=postgres", volume("d-{{.Task.Slot}}")), []),
        (service("image=postgres constraint=node.id==a"), []),
        (service(), [RiskKind.SPLIT_VOLUME]),
    ],
)
def test_a_second_replica_of_a_database(spec, expected) -> None:
    cluster = started(spec)
    assert kinds(cluster, lambda: cluster.scale("svc-db", 2)) == expected
    is_split = RiskKind.SECOND_COPY in expected
    assert ["the database in" in each for each in problems(cluster)] == [is_split] * (
        is_split or spec == service()
    )
    assert (
        updated(
            cluster,
            lambda spec: spec_with(
                spec, ["image=postgres:18" if "postgres" in spec.task.container.image else "image=next"]
            ),
        )
        == []
    )
    left = [RiskKind.LEFT_COPY] * (bool(expected) and spec.task.container.mounts == (volume(),))
    assert kinds(cluster, lambda: cluster.scale("svc-db", 1)) == left
    assert ["no task mounts" in each for each in problems(cluster)] == [True] * len(left)


@pytest.mark.parametrize(
    ("mount", "risk"),
    [(volume(), RiskKind.SECOND_COPY), (folder(), RiskKind.SECOND_COPY), (nfs(), RiskKind.SHARED_FILES)],
)
@pytest.mark.parametrize("mounts_other", [False, True])
def test_undoing_an_update_that_has_replaced_no_server_adds_none(mount, risk, mounts_other) -> None:
    spec = service("image=postgres replicas=2", mount)
    cluster = started(spec)
    tasks = cluster.running("svc-db")
    stuck = service(
        "image=postgres replicas=2 constraint=node.id==none", nfs("b", ":/b") if mounts_other else mount
    )
    updated(cluster, lambda _: stuck)
    assert [each.id for each in cluster.running("svc-db")] == [each.id for each in tasks]
    assert updated(cluster, lambda _: spec) == []
    updated(cluster, lambda _: stuck)
    assert risk in updated(cluster, lambda _: spec_with(spec, ["replicas=3"]))


def test_undoing_an_update_adds_no_server_beside_another_service() -> None:
    spec = service("image=postgres", nfs())
    cluster = started(replace(spec, name="other"), started(spec))
    updated(cluster, lambda _: service("image=postgres constraint=node.id==none", nfs("b", ":/b")))
    assert cluster.running("svc-db")
    assert updated(cluster, lambda _: spec) == []


def test_copies_that_were_declared_are_a_problem_and_no_risk_once_the_declaration_goes() -> None:
    cluster = started(service("image=postgres replicas=2", sharing="separate"))
    assert updated(cluster, lambda _: service("image=postgres replicas=2")) == []
    assert ["the database in" in each for each in problems(cluster)] == [True]


@pytest.mark.parametrize(("image", "args"), [("web", ()), ("postgres", ("sleep", "9"))])
def test_a_running_task_that_becomes_a_second_server_is_reported(image, args) -> None:
    cluster = started(service("image=postgres", nfs(), name="other"))
    started(with_settings(service(f"image={image}", nfs()), args=args), cluster)
    assert updated(cluster, lambda _: service("image=postgres", nfs())) == [RiskKind.SHARED_FILES]


def test_another_service_on_the_files_of_a_database() -> None:
    cluster = started(service("image=postgres"))
    assert kinds(cluster, lambda: cluster.create(service("image=postgres", name="here"))) == []
    away = service("image=postgres constraint=node.id==b", name="away")
    assert kinds(cluster, lambda: cluster.create(away)) == [RiskKind.SECOND_COPY]
    assert "separate copies on nodes a, b" in "".join(problems(cluster))


def test_two_services_on_a_file_server_unless_one_is_stopped() -> None:
    cluster = started(service("image=postgres", nfs()))
    assert kinds(cluster, lambda: cluster.create(service("", nfs(), name="backup"))) == []
    cluster.stop("svc-db")
    cluster.wait(20)
    assert kinds(cluster, lambda: cluster.create(service("image=postgres", nfs("alias"), name="new"))) == []
    assert kinds(cluster, lambda: cluster.stop("svc-db", stopped=False)) == [RiskKind.SHARED_FILES]


def test_split_uploads_are_a_problem_until_they_are_declared() -> None:
    cluster = started(service("replicas=3", volume(), volume("logs", "/logs")))
    started(service("", volume(read_only=True), name="nginx"), cluster)
    problem, of_logs = problems(cluster)
    assert "volume logs of db has separate copies" in of_logs
    assert "volume data of db, nginx has separate copies" in problem
    assert "covey service update --volume-sharing separate db" in problem
    updated(cluster, lambda _: service("replicas=3", volume(), volume("logs", "/logs"), sharing="separate"))
    assert problems(cluster) == []


def test_what_a_node_has_seen_of_one_mount_says_nothing_of_the_next() -> None:
    cluster = started(service("image=postgres", folder()))
    inspected(cluster, shared_targets=("/data",), unreadable_targets=("/data",))
    changed = updated(cluster, lambda spec: spec_with(with_mounts(spec, volume()), ["replicas=2"]))
    assert changed == [NO_FILES, RiskKind.SECOND_COPY]


@pytest.mark.parametrize(
    ("args", "expected"),
    [
        (("sh", "-c", "pg_basebackup; sleep 1d"), []),
        (("sh", "-c", "exec /usr/bin/postgres"), [RiskKind.SHARED_FILES]),
        (("-c", "max_connections=9"), [RiskKind.SHARED_FILES]),
    ],
)
def test_a_tool_with_the_image_of_a_server_may_share_its_file_server(args, expected) -> None:
    cluster, other = started(service("image=postgres", nfs())), service("image=postgres", nfs(), name="other")
    other = replace(other, task=replace(other.task, container=replace(other.task.container, args=args)))
    assert kinds(cluster, lambda: cluster.create(other)) == expected


@pytest.mark.parametrize("prunes", [False, True])
def test_a_renamed_database_goes_to_its_folder(prunes: bool) -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", "image=postgres", folder())
    if prunes:
        cluster.remove(id)
    assert kinds(cluster, lambda: cluster.create(service("image=postgres", folder(), name="new"))) == []
    assert cluster.where("svc-new") == ["c"]


def test_a_database_that_cannot_go_to_its_folder_is_a_second_copy() -> None:
    cluster = started(service("image=postgres", folder()))
    other = service("image=postgres constraint=node.id==b", folder(), name="new")
    assert kinds(cluster, lambda: cluster.create(other)) == [RiskKind.SECOND_COPY]
    assert updated(cluster, lambda spec: spec_with(spec, ["image=postgres:2"])) == []
    assert updated(cluster, lambda spec: spec_with(spec, ["image=postgres:2"]), "svc-new") == []


@pytest.mark.parametrize(
    ("state", "availability"),
    [
        (NodeState.DOWN, Availability.ACTIVE),
        (NodeState.READY, Availability.DRAIN),
        (NodeState.READY, Availability.PAUSE),
    ],
)
@pytest.mark.parametrize("is_pinned", [False, True])
def test_a_renamed_database_whose_node_takes_no_task_is_a_second_copy(state, availability, is_pinned) -> None:
    spec = service("image=postgres", folder(), labels={FOLDERS_LABEL: "/data"})
    cluster = started(spec)
    cluster.set_node("a", state, availability=availability)
    cluster.wait(20)
    risks = cluster.risks_of(
        lambda: cluster.create(replace(on("a")(spec) if is_pinned else spec, name="new"))
    )
    cluster.wait(20)
    assert cluster.where("svc-new") == ([] if is_pinned else ["b"])
    assert ["first make that node available" in each.text for each in risks] == ([] if is_pinned else [True])


def test_two_databases_that_wait_for_their_folder_get_no_second_copy() -> None:
    spec = service("image=postgres", folder(), labels={FOLDERS_LABEL: "/data"})
    cluster = started(replace(spec, name="new"), started(spec))
    assert kinds(cluster, lambda: cluster.set_node("a", availability=Availability.DRAIN)) == []
    assert cluster.where("svc-new") == []


def test_a_database_that_is_confined_to_a_copy_on_which_it_runs_gets_no_new_one() -> None:
    cluster = started(service("image=postgres"))
    kinds(cluster, lambda: cluster.remove("svc-db"))
    everywhere = replace(service("image=postgres"), mode=ServiceMode(ServiceModeKind.GLOBAL))
    assert kinds(cluster, lambda: cluster.create(everywhere, "again")) == [RiskKind.SECOND_COPY]
    assert updated(cluster, on("b"), "again") == []


def test_the_copy_that_scaling_down_has_left_is_a_second_one_for_another_service() -> None:
    cluster = started(service("image=postgres replicas=2"))
    kept, left = cluster.where("svc-db")
    kinds(cluster, lambda: cluster.scale("svc-db", 1))
    (risk,) = cluster.risks_of(lambda: cluster.create(on(left)(service("image=postgres", name="other"))))
    assert f"its constraints exclude node {kept}, which has the database" in risk.text


def test_a_server_that_changes_to_the_files_of_another_is_told_of_both_risks() -> None:
    cluster = started(
        service("image=postgres", nfs("theirs"), name="other"), started(service("image=postgres"))
    )
    assert updated(cluster, lambda _: service("image=postgres", nfs("theirs"))) == [
        OTHER,
        RiskKind.SHARED_FILES,
    ]


def with_stuck_update(mount):
    """Return a cluster whose database still runs on c with this mount, although its spec has another one by now."""
    cluster = DataCluster()
    cluster.deploy_on_c("db", "image=postgres", mount)
    updated(cluster, lambda _: service("image=postgres constraint=node.id==none", volume("next")))
    assert cluster.where("svc-db") == ["c"]
    return cluster


def test_a_database_goes_to_the_folder_that_another_has_yet_to_leave() -> None:
    cluster = with_stuck_update(folder())
    assert kinds(cluster, lambda: cluster.create(service("image=postgres", folder(), name="new"))) == []
    assert cluster.where("svc-new") == ["c"]


@pytest.mark.parametrize(
    ("mount", "risk"),
    [(volume(), RiskKind.SECOND_COPY), (folder(), RiskKind.SECOND_COPY), (nfs(), RiskKind.SHARED_FILES)],
)
def test_a_server_counts_with_the_files_that_it_has_yet_to_leave(mount, risk) -> None:
    cluster, new = (
        with_stuck_update(mount),
        service("image=postgres constraint=node.id==b", mount, name="new"),
    )
    assert kinds(cluster, lambda: cluster.create(new)) == [risk]


def test_a_server_that_has_left_a_file_server_does_not_count_there() -> None:
    cluster = started(service("image=postgres", nfs()))
    updated(cluster, lambda _: service("image=postgres", volume("next")))
    assert kinds(cluster, lambda: cluster.create(service("image=postgres", nfs(), name="new"))) == []


@pytest.mark.parametrize(
    ("node", "source", "expected"),
    [
        ("b", "d-{{.Task.Slot}}", [RiskKind.SECOND_COPY]),
        ("c", "d-{{.Task.Slot}}", []),
        ("b", "{{.Service.Name}}-{{.Task.Slot}}", []),
    ],
)
def test_a_new_server_that_cannot_reach_the_volume_of_its_slot(node, source, expected) -> None:
    cluster = DataCluster()
    cluster.deploy_on_c("db", "image=postgres", volume(source))
    new = service(f"image=postgres constraint=node.id=={node}", volume(source), name="new")
    assert kinds(cluster, lambda: cluster.create(new)) == expected
