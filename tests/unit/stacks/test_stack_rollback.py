"""What `stack rollback` takes back, and what it leaves."""

import pytest
from msgspec.structs import replace

from covey.cli.show.stack_rollbacks import mixed_releases_text
from covey.client.views import ServiceDetail
from covey.errors import FailedPrecondition, NotFound, ResourceExhausted
from covey.feature_level import FEATURE_LEVEL
from covey.model.autoscaling import with_replicas
from covey.model.objects import Cluster, Service, StoredFile
from covey.model.specs import EndpointSpec, Mount, Schedule, ServiceMode, ServiceSpec
from covey.model.states import MountKind, ServiceModeKind
from covey.wire.codec import from_message
from manager.control.files.changes import update_file
from manager.control.services.details import service_detail
from manager.control.stacks.rollback import roll_back_stack
from manager.store.draft import Draft
from tests.sim.operations.stack import image_of, with_container
from tests.support.planners import scenario
from tests.support.planners.cluster_objects import change
from tests.unit.stacks.test_deploy_order import JOB, ONE_SHOT, deployed, failed, running, update
from tests.unit.stacks.test_deploy_stack import World, secret, service, stack


@pytest.fixture
def world() -> World:
    made = World()
    change(made.tables, replace(made.tables.get(Cluster, "c"), feature_level=FEATURE_LEVEL))
    return made


def roll_back(world: World) -> str:
    """Roll back, check that a second call changes nothing, and return the notes and warnings."""
    done = roll_back_stack(draft := Draft(world.tables), "shop", world.rng, 1)
    if transaction := draft.transaction():
        world.tables.commit(transaction)
    roll_back_stack(again := Draft(world.tables), "shop", world.rng, 1)
    assert not again.transaction()
    return "\n".join([*done.notes, *done.warnings])


def images(world: World, *names: str) -> list[str]:
    return [image_of(world.spec(name)) for name in names]


def test_only_the_last_deploy_that_changed_something_goes_back(world: World) -> None:
    for web, api in ("11", "22", "32", "32"):
        world.deploy(stack(service("web", f"web:{web}"), service("api", f"api:{api}")))
    assert roll_back(world) == ""
    assert images(world, "web", "api") == ["web:2", "api:2"]


def test_it_refuses_without_a_record() -> None:
    older = World()
    with pytest.raises(NotFound, match="there is no stack 'shop'"):
        roll_back(older)
    for image in ("web:1", "web:2"):
        older.deploy(stack(service("web", image)))
    with pytest.raises(FailedPrecondition, match="covey service rollback"):
        roll_back(older)


def test_what_is_skipped_is_named(world: World) -> None:
    def release(image: str) -> list[ServiceSpec]:
        job = ServiceMode(ServiceModeKind.REPLICATED_JOB)
        return [
            service("web", image),
            service("fixed", image),
            replace(service("migrate", image), mode=job),
            replace(service("report", image), mode=job, schedule=Schedule("0 * * * *")),
        ]

    world.deploy(stack(*release("a:1"), service("old")))
    world.deploy(stack(*release("a:2"), service("new", "a:2"), prune=True))
    world.update("fixed", with_container(world.spec("fixed"), image="a:fix"))
    said = roll_back(world)
    assert images(world, "web", "report", "migrate", "new", "fixed") == ["a:1", "a:1", "a:2", "a:2", "a:fix"]
    for text in ("fixed: it was changed", "migrate: it is a job", "new: the deploy created", "old: pruned"):
        assert f"Skipped shop_{text}" in said


@pytest.mark.parametrize(
    "db",
    [
        service("db", "registry.example:5000/library/postgres:16"),
        replace(service("db"), backup_database="redis"),
        with_container(service("db"), mounts=(Mount(MountKind.VOLUME, "data", "/var/lib/mysql"),)),
    ],
)
def test_a_database_goes_back_only_if_its_image_stays(world: World, db: ServiceSpec) -> None:
    world.deploy(stack(old := with_container(db, image_digest="sha256:1")))
    world.deploy(stack(with_container(old, hostname="other")))
    assert (roll_back(world), world.spec("db").task.container.hostname) == ("", "")
    world.deploy(stack(with_container(db, image_digest="sha256:2")))
    assert "Skipped shop_db: it is a database" in roll_back(world)
    assert world.spec("db").task.container.image_digest == "sha256:2"


@pytest.mark.parametrize(("continues", "image"), [(False, "web:2"), (True, "web:1")])
def test_pruning_is_a_deploy_unless_it_continues_one(world: World, continues: bool, image: str) -> None:
    world.deploy(stack(service("web"), service("old")))
    world.deploy(stack(service("web", "web:2")))
    world.deploy(stack(service("web", "web:2"), prune=True, continues=continues))
    assert "shop_old: pruned" in roll_back(world)
    assert images(world, "web") == [image]


def test_replicas_go_back_unless_somebody_has_scaled(world: World) -> None:
    for number in (1, 2):
        world.deploy(stack(*(with_replicas(service(name, f"a:{number}"), number) for name in "ab")))
    world.update("b", with_replicas(world.spec("b"), 5))
    roll_back(world)
    assert [world.spec(name).mode.replicas for name in "ab"] == [1, 5]
    assert images(world, "a", "b") == ["a:1", "a:1"]


@pytest.mark.parametrize(
    ("later", "revoke", "version", "text"),
    [
        (b"2", False, 1, "goes back to version 1 of secret shop_key"),
        (b"2", True, 2, "the earlier one was revoked"),
        (b"3", True, 3, "updated after the deploy"),
        (b"3", False, 3, "updated after the deploy"),
    ],
)
def test_secrets(world: World, later: bytes, revoke: bool, version: int, text: str) -> None:
    for number in "12":
        world.deploy(stack(service("web", f"web:{number}", ("shop_key",)), files=(secret(number.encode()),)))
    (file,), draft = world.tables.all(StoredFile), Draft(world.tables)
    update_file(draft, file.id, file.meta.version, file.spec, later, world.rng, 1, revoke=revoke)
    if transaction := draft.transaction():
        world.tables.commit(transaction)
    assert text in roll_back(world)
    container = world.spec("web").task.container
    assert (container.image, container.secrets[0].version) == ("web:1", version)


def test_stricter_limits_stay(world: World) -> None:
    world.deploy(stack(service("web")))
    world.deploy(stack(replace(service("web"), endpoint=EndpointSpec(allow_from=("192.0.2.0/24",)))))
    assert "keeps the newer limits" in roll_back(world)
    assert world.spec("web").endpoint.allow_from == ("192.0.2.0/24",)


def test_ports_are_swapped_back_but_not_taken_from_a_new_service(world: World) -> None:
    for first, second in ((81, 82), (82, 81)):
        world.deploy(stack(service("a", port=first), service("b", port=second)))
    roll_back(world)
    assert world.spec("a").endpoint.ports[0].published_port == 81
    world.deploy(stack(service("a"), service("c", port=81)))
    with pytest.raises(ResourceExhausted, match="service shop_a: port 81/tcp is taken by service shop_c"):
        roll_back(world)


# --- with tasks ---


def take_back(world: scenario.World) -> None:
    world.write(lambda draft: roll_back_stack(draft, "stack", world.rng, world.now_ns()))
    world.run(2)


def mixed(world: scenario.World) -> str:
    details = (service_detail(world.tables, each) for each in world.tables.all(Service))
    return mixed_releases_text("stack", [from_message(each, ServiceDetail) for each in details])


@pytest.mark.parametrize("job", [JOB, ONE_SHOT])
@pytest.mark.parametrize(
    "then", ["", "deploy", "deploy migrate image=m:3", "deploy app image=app:3; migrate image=m:3"]
)
def test_after_a_failed_migration_the_app_goes_back_and_no_migration_runs(job: str, then: str) -> None:
    world = failed(job)
    assert not mixed(world)
    world.play(f"{then}\nrun 3s")
    migration = world.revision("svc-migrate")
    take_back(world)
    assert (running(world), world.service("svc-app").hold) == (["app:1"], None)
    assert world.revision("svc-migrate") == migration


@pytest.mark.parametrize("tries", [1, 2])
def test_a_release_that_half_failed_is_named_and_taken_back(tries: int) -> None:
    world = scenario.World()
    world.play(
        "nodes a\ndeploy app image=app:1 action=rollback; worker image=w:1 monitor=1s\nrun 1s\nbreak app:2"
    )
    world.play("deploy app image=app:2; worker image=w:2\nrun 4s\n" * tries)
    assert "(updated: worker; not updated: app)" in mixed(world)
    assert "`covey stack rollback stack`" in mixed(world)
    take_back(world)
    assert (running(world), running(world, "worker"), mixed(world)) == (["app:1"], ["w:1"], "")


def test_it_ends_a_trial_of_canaries() -> None:
    world = deployed(app="canary=1")
    world.play("deploy app image=app:2\nrun 2s\ndeploy app image=app:3 replicas=2\nrun 2s")
    assert running(world) == ["app:1", "app:3"]
    take_back(world)
    assert (running(world), world.service("svc-app").trial) == (["app:1"], None)


def test_its_target_outlives_the_history_limit() -> None:
    world = deployed()
    world.play("deploy app image=app:2\nrun 2s")
    for _ in range(12):
        update(world, force=True)
    take_back(world)
    assert running(world) == ["app:1"]
