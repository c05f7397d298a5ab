"""The anonymous volume of a database server gets a name, and keeps it."""

import pytest
from msgspec.structs import replace

from covey.derived.database_volumes import unnamed_data
from covey.docker_json.services import service_spec
from covey.model.project_data import is_kept_name, kept_volumes
from covey.model.specs import Mount
from covey.model.stacks import StackMaker
from covey.model.states import MountKind
from tests.support.planners.data_changes import folder, volume
from tests.support.planners.data_cluster import with_mounts
from tests.support.planners.scenario import spec_with
from tests.support.stacks.stack_store import StoreWithDatabase, service

HOME, PG, MYSQL = "/var/lib/postgresql", "/var/lib/postgresql/data", "/var/lib/mysql"
BITNAMI = ("/bitnami/postgresql", "/docker-entrypoint-initdb.d")


@pytest.mark.parametrize(
    ("image", "mounts", "declared", "expected"),
    [
        ("postgres:17", [], [PG], [PG]),
        ("postgres:17", [], [], [PG]),
        ("postgres:18", [], [], [HOME]),
        ("postgres", [], [PG], [PG]),
        ("postgres", [], [HOME], [HOME]),
        ("pgvector/pgvector:0.8.1-pg18", [], [], [HOME]),
        ("postgres:17", [volume("", PG)], [], [PG]),
        ("postgres:17", [volume(target=HOME)], [PG], [PG]),
        ("postgres:17", [volume(target=HOME)], [], []),
        ("postgres:17", [volume(target=PG)], [PG], []),
        ("postgres:18", [volume(target=HOME)], [HOME], []),
        ("postgres:17", [Mount(MountKind.TMPFS, "", PG)], [PG], []),
        ("mysql", [folder("/srv/conf", "/etc/mysql/conf.d")], [], [MYSQL]),
        ("mysql", [folder("/srv/dumps", "/dumps")], [MYSQL], [MYSQL]),
        ("mongo", [volume(target="/data/db")], ["/data/db", "/data/configdb"], []),
        ("bitnami/postgresql:17", [], BITNAMI, [BITNAMI[0]]),
        ("bitnami/postgresql:17", [volume(target=BITNAMI[0])], BITNAMI, []),
        ("redis", [], ["/data"], []),
        ("valkey/valkey", [], ["/data"], []),
        ("web", [], ["/data"], []),
    ],
)
def test_only_the_volume_with_the_database_needs_a_name(image, mounts, declared, expected) -> None:
    assert unnamed_data(with_mounts(service("db", image), *mounts), declared) == expected


@pytest.mark.parametrize("maker", StackMaker)
@pytest.mark.parametrize("declared", [(PG,), None], ids=["read", "unreadable"])
def test_it_keeps_its_name_through_deploys(maker: StackMaker, declared) -> None:
    store = StoreWithDatabase()
    store.up(service("db", "postgres:17"), declared, maker)
    kept = store.kept
    assert list(kept) == [PG]
    assert not store.up(service("db", "postgres:17"), declared, maker).parts[-1].replaces_tasks
    done = store.up(service("db", "postgres:17.2"), None, maker)
    assert (store.kept, done.warnings) == (kept, ())
    name = kept[PG].replace("{{.Service.ID}}", "x" * 25).replace("{{.Task.Slot}}", "1")
    assert (is_kept_name("shop_db", name), is_kept_name("shop_db", "shop_db-data")) == (
        maker is StackMaker.COMPOSE,
        False,
    )
    store.up(with_mounts(service("db", "postgres:17.2"), volume(target=PG)), declared, maker)
    assert store.kept == {}


def test_no_task_is_replaced_only_to_name_its_volume() -> None:
    store, spec = StoreWithDatabase(), service("db", "postgres:17")
    store.up(service("db"), (), StackMaker.STACK)
    store.update("db", spec_with(store.spec("db"), ["image=postgres:17"]))
    assert (
        not store.up(replace(spec, mode=replace(spec.mode, replicas=2)), (PG,), StackMaker.STACK)
        .parts[-1]
        .replaces_tasks
    )
    assert store.kept == {}
    store.up(service("db", "postgres:17.2"), (PG,), StackMaker.STACK)
    assert list(store.kept) == [PG]


def test_rabbitmq_without_a_mount_also_keeps_its_host_name() -> None:
    store = StoreWithDatabase()
    store.up(service("db", "rabbitmq:4"), ("/var/lib/rabbitmq",), StackMaker.STACK)
    store.up(service("db", "rabbitmq:4.1"), ("/var/lib/rabbitmq",), StackMaker.STACK)
    assert list(store.kept) == ["/var/lib/rabbitmq"]
    assert store.spec("db").task.container.hostname == "shop-db-{{.Task.Slot}}"


@pytest.mark.parametrize("mounts", [(), (volume("", PG),)])
def test_dockers_clients_read_back_the_mounts_that_they_sent(mounts) -> None:
    store, sent = StoreWithDatabase(), with_mounts(service("db", "postgres:17"), *mounts)
    store.up(sent, (PG,), StackMaker.STACK)
    assert list(kept_volumes(store.spec("db"))) == [PG]
    shown, given = (service_spec(each).TaskTemplate.ContainerSpec for each in (store.spec("db"), sent))
    assert shown.Mounts == given.Mounts
