"""A change says so if it ends backups, or if they leave out a volume that only the image declares."""

from random import Random

import pytest
from msgspec.structs import replace

from covey.images.registry import ResolvedImage
from covey.model.objects import BackupSettings, Cluster, Service, Volume
from covey.model.specs import ServiceSpec
from covey.model.stacks import StackMaker
from covey.parse.backup import backup_policy
from covey.v1 import control_pb2 as pb
from covey.v1 import specs_pb2
from covey.wire.codec import to_message
from covey.wire.method import Caller, Role
from manager.control.services.service_server import ServiceServer
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog
from tests.support.planners.cluster_objects import change
from tests.support.planners.data_cluster import mount, with_mounts
from tests.support.stacks.stack_store import StoreWithDatabase, service

PLAIN = with_mounts(service("db"), mount("files"))
SAVED = replace(PLAIN, backup=backup_policy("@daily keep-last=1"))
THERE = BackupSettings("secret", "s3:there")


def deployed(project: StoreWithDatabase, spec: ServiceSpec, maker: StackMaker = StackMaker.STACK) -> str:
    return "\n".join(project.up(spec, ("/data",), maker).warnings)


@pytest.fixture
def project() -> StoreWithDatabase:
    made = StoreWithDatabase()
    (cluster,) = made.tables.all(Cluster)
    change(made.tables, replace(cluster, volumes_migrated=True, backups=THERE))
    return made


def test_a_deploy_names_the_volumes_of_the_image_once(project: StoreWithDatabase) -> None:
    deployed(project, PLAIN)
    assert "its backups do not include /data" in deployed(project, SAVED)
    assert deployed(project, SAVED) == ""


def test_a_deploy_that_sets_a_schedule_says_how_to_make_the_first_backup(project: StoreWithDatabase) -> None:
    assert project.up(PLAIN, ()).notes == ()
    (note,) = project.up(SAVED, ()).notes
    assert note.endswith(f"covey backup run {SAVED.name}")
    assert project.up(replace(SAVED, backup=backup_policy("@hourly keep-last=1")), ()).notes == ()


def test_a_project_saves_the_volumes_of_its_image(project: StoreWithDatabase) -> None:
    assert deployed(project, SAVED, StackMaker.COMPOSE) == ""


def test_a_deploy_says_that_there_is_no_destination() -> None:
    assert "covey backup destination" in deployed(StoreWithDatabase(), SAVED)


def test_dumps_of_data_that_goes_with_its_task_are_warned_of(project: StoreWithDatabase) -> None:
    dumped = replace(SAVED, backup_command="dump")
    assert "without the files in /data; if its data" in deployed(project, dumped)
    assert deployed(project, with_mounts(dumped, replace(mount("files"), target="/data"))) == ""
    external = replace(with_mounts(dumped), backup=backup_policy("@daily keep-last=1 data=external"))
    assert "data=external" not in deployed(project, external)
    assert "its dumps begin a new series" in deployed(project, with_mounts(dumped))


def test_a_volume_that_was_created_for_a_file_server_is_named_beside_a_local_one(
    project: StoreWithDatabase,
) -> None:
    change(project.tables, Volume("v", name="nfs", home="w1", is_remote=True))
    remote = replace(mount("nfs"), target="/data")
    (warning,) = deployed(project, with_mounts(SAVED, mount("files"), remote)).splitlines()
    assert "do not include /data on w1, where volume nfs is on a file server" in warning
    assert "add data=external" in deployed(
        project, with_mounts(replace(SAVED, backup_command="dump"), remote)
    )


@pytest.mark.anyio
async def test_an_update_names_the_volumes_of_the_image_and_a_rollback_the_backups_that_it_keeps() -> None:
    async def resolve(*_: object) -> ResolvedImage:
        return ResolvedImage("sha256:" + "a" * 64)

    async def declared(_: ServiceSpec) -> tuple[str, ...]:
        return "/data", mount("files").target

    store, caller = await Store.start(FakeLog()), Caller(Role.LOCAL)
    await store.update(lambda draft: draft.put(Cluster(id="c", backups=THERE, feature_level=4)))
    server = ServiceServer(store, Random(1), resolve, "", image_volumes=declared)
    plain, saved = (
        to_message(replace(each, labels={}, task=replace(each.task, networks=())), specs_pb2.ServiceSpec)
        for each in (PLAIN, SAVED)
    )
    id = (await server._create_service(pb.CreateServiceRequest(spec=plain), caller)).service_id

    def version() -> int:
        return next(iter(store.all(Service))).meta.version

    update = pb.UpdateServiceRequest(service_id=id, version=version(), spec=saved, resolve_image=True)
    (warning,) = (await server._update_service(update, caller)).warnings
    assert "its backups do not include /data, where" in warning
    back = pb.RollBackServiceRequest(service_id=id, version=version())
    (warning,) = (await server._roll_back_service(back, caller)).warnings
    assert warning.startswith("service shop_db keeps its backup schedule")
    await store.close()


def with_container(spec: ServiceSpec, **fields: object) -> ServiceSpec:
    return replace(spec, task=replace(spec.task, container=replace(spec.task.container, **fields)))


def test_the_config_volume_of_mongodb_is_noted_once_unless_it_is_used(project: StoreWithDatabase) -> None:
    def said(spec: ServiceSpec) -> tuple[str, str]:
        done = project.up(spec, ("/data/configdb", "/data/db"), StackMaker.STACK)
        return "".join(done.warnings), "".join(done.notes)

    mongo = with_mounts(SAVED, replace(mount("files"), target="/data/db"))
    warnings, notes = said(mongo)
    assert (warnings, "/data/configdb are not kept" in notes) == ("", True)
    assert said(with_container(mongo, image="mongo:9")) == ("", "")
    assert "without the files in /data/configdb" in said(with_container(mongo, args=("--configsvr",)))[0]


def test_that_mariadb_saves_no_accounts_is_noted_when_it_begins(project: StoreWithDatabase) -> None:
    known = with_mounts(
        replace(SAVED, backup_database="mariadb"), replace(mount("files"), target="/var/lib/mysql")
    )
    random = with_container(known, env=("MARIADB_RANDOM_ROOT_PASSWORD=yes",))
    specs = (known, random, with_container(random, image="mariadb:12"))
    assert ["no accounts" in "".join(project.up(each, ()).notes) for each in specs] == [False, True, False]
