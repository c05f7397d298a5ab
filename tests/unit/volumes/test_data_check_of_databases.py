"""The check reports other data directories, second servers on the same files, and databases without a named volume."""

import pytest
from msgspec.structs import replace

from covey.model.objects import MountInspection
from covey.model.project_data import kept_volume_name, with_kept_volumes
from covey.model.risks import RiskKind
from covey.model.specs import Canary
from covey.model.stacks import NAMESPACE_LABEL, StackMaker, with_maker
from covey.model.states import Availability
from manager.control.services.changes import create_service, remove_service
from manager.control.services.database_volumes import with_database_volumes
from manager.data_check.check import check_change
from manager.store.draft import Draft
from tests.support.planners.data_changes import (
    OFF_HOME,
    OTHER,
    folder,
    inspecting,
    kinds,
    nfs,
    on,
    risks,
    service,
    started,
    updated,
    volume,
)
from tests.support.planners.data_cluster import DataCluster, with_mounts
from tests.support.planners.scenario import spec_with

HOME, PG = "/var/lib/postgresql", "/var/lib/postgresql/data"
SECOND, UNNAMED = [RiskKind.SECOND_SERVER], [RiskKind.ANONYMOUS_DATA]


def server(words: str, *mounts, **fields):
    """`words` are the image, then variables, then arguments."""
    image, *rest = words.split()
    env, args = tuple(e for e in rest if e[0].isupper()), tuple(e for e in rest if not e[0].isupper())
    spec = with_mounts(service(f"image={image}", **fields), *mounts)
    return replace(spec, task=replace(spec.task, container=replace(spec.task.container, env=env, args=args)))


def named(spec, *targets):
    return with_kept_volumes(
        spec, {each: kept_volume_name(spec.name, each, "1", is_project=False) for each in targets}
    )


@pytest.mark.parametrize(
    ("mount", "before", "after", "is_risk"),
    [
        (volume(target=PG), "postgres", f"postgres PGDATA={PG}/pgdata", True),
        (folder(target=PG), f"postgres PGDATA={PG}/pgdata", "postgres", True),
        (volume(target=PG), "postgres", "postgres PGDATA=/unmounted", True),
        (volume(), "mariadb --datadir=/data/a", "mariadb --datadir /data/b", True),
        (volume(target=HOME), "postgres:18", f"postgres:18 PGDATA={HOME}/pgdata", True),
        (volume(target=HOME), f"postgres:18 PGDATA={HOME}/pgdata", "postgres:18", True),
        (volume(target=HOME), "postgres:18", "postgres:18 PGDATA=/unmounted", True),
        (volume(target=HOME), "postgres", "postgres PGDATA=/unmounted", True),
        (volume(target=PG), "postgres", "postgres:18", True),
        (volume(target=HOME), "postgres:18", f"postgres:18 PGDATA={HOME}/18/docker", False),
        (volume(target=HOME), "postgres", f"postgres PGDATA={HOME}/18/docker", False),
        (volume(target=HOME), "postgres", "postgres:18.1-alpine", False),
        (volume(target=PG), "postgres:17", "postgres:17.2", False),
        (volume(target=PG), "postgres", f"postgres PGDATA={PG}/", False),
        (volume(target="/bitnami/postgresql"), "bitnami/postgresql:17", "bitnami/postgresql:18", False),
        (volume(target=PG), "postgres sleep 9", "postgres PGDATA=/b sleep 9", False),
        (volume(), "web --dir /data/a", "web --dir /data/b", False),
    ],
)
def test_another_data_directory(mount, before, after, is_risk) -> None:
    cluster = started(server(before, mount))
    assert updated(cluster, lambda _: server(after, mount)) == [RiskKind.OTHER_DIRECTORY] * is_risk
    assert updated(cluster, lambda spec: spec_with(spec, ["cpus=0.1"])) == []


def test_the_way_back_from_a_major_version_that_did_not_start_is_no_risk() -> None:
    cluster = DataCluster()
    cluster.databases["svc-db"], cluster.inspections["svc-db"] = "PostgreSQL", MountInspection((PG,))
    started(before := server("postgres:17", volume(target=PG)), cluster)
    updated(cluster, lambda _: named(server("postgres:18", volume(target=PG)), HOME))
    assert updated(cluster, lambda _: before) == []


@pytest.mark.parametrize("sharing", ["", "separate"])
def test_a_second_replica_on_a_file_server(sharing: str) -> None:
    cluster = started(server("postgres", nfs(), sharing=sharing))
    assert kinds(cluster, lambda: cluster.scale("svc-db", 2)) == SECOND
    assert updated(cluster, lambda spec: spec_with(spec, ["image=postgres:next"])) == []
    assert kinds(cluster, lambda: cluster.scale("svc-db", 1)) == []


@pytest.mark.parametrize("words", ["web", "postgres sleep 9"])
def test_a_running_task_that_becomes_a_second_server_is_reported(words: str) -> None:
    cluster = started(server(words, nfs()), started(server("postgres", nfs(), name="other")))
    assert updated(cluster, lambda _: server("postgres", nfs())) == SECOND


def test_two_services_on_a_file_server_unless_one_is_stopped() -> None:
    cluster = started(server("postgres", nfs()))
    assert kinds(cluster, lambda: cluster.create(service("", nfs(), name="backup"))) == []
    cluster.stop("svc-db")
    cluster.wait(20)
    assert kinds(cluster, lambda: cluster.create(server("postgres", nfs("alias"), name="new"))) == []
    assert kinds(cluster, lambda: cluster.stop("svc-db", stopped=False)) == SECOND


@pytest.mark.parametrize(
    ("words", "expected"),
    [("sh -c pg_basebackup", []), ("sh -c /usr/bin/postgres", SECOND), ("-c max_connections=9", SECOND)],
)
def test_a_tool_with_the_image_of_a_server_may_share_its_file_server(words, expected) -> None:
    cluster = started(server("postgres", nfs()))
    assert (
        kinds(cluster, lambda: cluster.create(server(f"postgres {words}", nfs(), name="other"))) == expected
    )


@pytest.mark.parametrize("is_stuck", [False, True])
def test_a_server_counts_until_it_has_left_the_file_server(is_stuck: bool) -> None:
    cluster = started(spec := server("postgres", nfs()))
    updated(cluster, lambda _: on("none" if is_stuck else "a")(server("postgres", volume("next"))))
    assert kinds(cluster, lambda: cluster.create(replace(spec, name="new"))) == SECOND * is_stuck
    if is_stuck:
        assert updated(cluster, lambda _: spec) == [], "undoing the update adds no server"


def test_a_server_that_changes_to_the_files_of_another_is_told_of_both_risks() -> None:
    cluster = started(server("postgres", nfs("theirs"), name="other"), started(server("postgres", volume())))
    assert updated(cluster, lambda _: server("postgres", nfs("theirs"))) == [OTHER, *SECOND]


def test_what_a_node_has_seen_of_one_mount_says_nothing_of_the_next() -> None:
    cluster = started(
        server("postgres", folder()), inspecting(shared_targets=("/data",), unreadable_targets=("/data",))
    )
    changed = updated(cluster, lambda spec: spec_with(with_mounts(spec, volume()), ["replicas=2"]))
    assert changed == [OTHER, RiskKind.CANNOT_SHARE]


@pytest.mark.parametrize("mount", [volume(), volume("d-{{.Task.Slot}}")])
def test_another_server_that_cannot_reach_the_database(mount) -> None:
    cluster = started(server("postgres", mount))
    assert kinds(cluster, lambda: cluster.create(server("postgres", mount, name="here"))) == []
    assert kinds(cluster, lambda: cluster.create(on("b")(server("postgres", mount, name="away")))) == [
        OFF_HOME
    ]


@pytest.mark.parametrize(
    ("before", "change", "expected"),
    [
        (server("postgres:17"), lambda spec: named(spec_with(spec, ["image=postgres:17.2"]), PG), UNNAMED),
        (server("postgres:17"), lambda spec: with_mounts(spec, volume(target=PG)), UNNAMED),
        (server("postgres:17"), on("b"), UNNAMED),
        (server("postgres:17", volume("", PG)), lambda spec: spec_with(spec, ["cpus=0.1"]), UNNAMED),
        (server("postgres:17", volume(target=HOME)), lambda spec: named(spec, PG), UNNAMED),
        (server("postgres:17"), on("a"), []),
        (server("postgres:17"), lambda spec: replace(spec, labels={"a": "b"}), []),
        (server("postgres:17 sleep 9"), lambda spec: named(spec, PG), []),
        (server("redis"), lambda spec: spec_with(spec, ["image=redis:8"]), []),
    ],
)
def test_replacing_a_task_whose_volume_has_no_name(before, change, expected) -> None:
    assert updated(started(before), change) == expected


@pytest.mark.parametrize("is_named", [False, True])
def test_so_is_its_drain(is_named: bool) -> None:
    cluster = started(named(server("mysql"), *["/var/lib/mysql"] * is_named))
    assert kinds(cluster, lambda: cluster.set_node("b", availability=Availability.DRAIN)) == []
    found = kinds(cluster, lambda: cluster.set_node("a", availability=Availability.DRAIN))
    assert (found, cluster.where("svc-db")) == (([], []) if is_named else (UNNAMED, ["c"]))


def test_the_commands_for_rabbitmq_keep_its_host_name() -> None:
    cluster = started(server("rabbitmq"))
    (task,) = cluster.running("svc-db")
    (risk,) = risks(cluster, lambda: cluster.update("svc-db", on("b")))
    assert f"target=/var/lib/rabbitmq --hostname {task.id[:12]} db && covey service start db`" in risk.text


@pytest.mark.parametrize("outer", [HOME, "/backups"])
def test_a_database_that_is_created_again_gets_its_anonymous_volume(outer) -> None:
    spec = named(server("postgres:17", volume(target=outer)), PG)
    cluster = DataCluster()
    cluster.create(spec, "first")
    cluster.run(3)
    (had,) = (each.volume_ids for each in cluster.running("first"))
    cluster.remove("first")
    cluster.wait(20)
    assert kinds(cluster, lambda: cluster.create(spec, "second")) == []
    assert [each.volume_ids for each in cluster.running("second")] == [had]


def test_an_anonymous_volume_whose_source_a_client_has_edited_is_another_volume() -> None:
    spec = server("postgres:17", volume("", PG))
    spec = replace(spec, labels=with_maker({NAMESPACE_LABEL: "shop"}, StackMaker.COMPOSE))
    spec = with_kept_volumes(spec, {PG: kept_volume_name("db", PG, "1")})
    (mount,) = spec.task.container.mounts
    assert updated(started(spec), lambda old: with_mounts(old, replace(mount, source="rows"))) == [OTHER]


def test_a_database_with_canaries_is_not_replaced_without_its_files() -> None:
    spec = with_mounts(service("image=postgres:17", canary=Canary(1)))
    cluster = started(spec)
    (risk,) = risks(cluster, lambda: cluster.change("svc-db", "image=postgres:17.2"))
    assert risk.kind is RiskKind.ANONYMOUS_DATA
    assert "--update-canary 0" in risk.text


@pytest.mark.parametrize(("image", "is_risk"), [("postgres:17", True), ("mysql", False)])
def test_a_renamed_database_does_not_begin_empty(image: str, is_risk: bool) -> None:
    def named(name: str, image: str):
        return with_database_volumes(
            DataCluster().tables, with_mounts(service(f"image={image}", name=name)), None, ()
        )

    def rename(draft) -> None:
        remove_service(draft, "svc-db")
        create_service(draft, named("pg", image), cluster.rng)

    cluster = started(named("db", "postgres:17"))
    create_service(draft := Draft(cluster.tables), named("pg", image), cluster.rng)
    assert len(check_change(draft, accepted=True, removed_later={"db"})) == is_risk
    found = risks(cluster, lambda: cluster.write(rename))
    assert [(each.kind, each.service) for each in found] == [(RiskKind.ANONYMOUS_DATA, "pg")] * is_risk
