"""What `stack rollback` takes back, and what it leaves."""

import pytest
from msgspec.structs import replace

from cli.show.stack_rollbacks import mixed_releases_text
from covey.client.views import ServiceDetail
from covey.errors import FailedPrecondition, NotFound, ResourceExhausted
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Cluster, Release, Service, StoredFile, UpdateStatus
from covey.model.problem import ProblemSeverity
from covey.model.services.autoscaling import with_replicas
from covey.model.specs import EndpointSpec, Schedule, ServiceMode, ServiceSpec
from covey.model.states import ServiceModeKind, UpdateState
from covey.wire.codec import from_message
from manager.control.files.changes import update_file
from manager.control.services.changes import roll_back_service
from manager.control.services.details import service_detail
from manager.control.stacks.rollback import roll_back_stack
from manager.store.draft import Draft
from tests.sim.operations.stack import image_of, with_container
from tests.support.planners import scenario
from tests.support.planners.cluster_objects import change
from tests.support.planners.problems import problems_of
from tests.support.stacks.release_scenarios import (
    JOB,
    ONE_SHOT,
    complete,
    deployed,
    failed,
    running,
    update_app,
)
from tests.support.stacks.stack_store import StackStore, secret, service, stack


@pytest.fixture
def world() -> StackStore:
    made = StackStore()
    change(made.tables, replace(made.tables.get(Cluster, "c"), feature_level=FEATURE_LEVEL))
    return made


def roll_back(world: StackStore) -> str:
    """Roll back, check that a second call changes nothing, and return the notes and warnings."""
    done = roll_back_stack(draft := Draft(world.tables), "shop", world.rng, 1)
    if transaction := draft.transaction():
        world.tables.commit(transaction)
    roll_back_stack(again := Draft(world.tables), "shop", world.rng, 1)
    assert not again.transaction()
    return "\n".join([*done.notes, *done.warnings])


def images(world: StackStore, *names: str) -> list[str]:
    return [image_of(world.spec(name)) for name in names]


def test_only_the_last_deploy_that_changed_something_goes_back(world: StackStore) -> None:
    for web, api in ("11", "22", "32", "32"):
        world.deploy(stack(service("web", f"web:{web}"), service("api", f"api:{api}")))
    assert roll_back(world) == ""
    assert images(world, "web", "api") == ["web:2", "api:2"]


def test_it_refuses_without_a_record() -> None:
    older = StackStore()
    with pytest.raises(NotFound, match="there is no stack 'shop'"):
        roll_back(older)
    for image in ("web:1", "web:2"):
        older.deploy(stack(service("web", image)))
    draft = Draft(older.tables)  # as release 0.2.0 has stored them
    for each in older.tables.all(Release):
        draft.delete(Release, each.id)
    for one in older.tables.all(Service):
        draft.put(replace(one, last_deploy=None))
    older.tables.commit(draft.transaction())
    with pytest.raises(FailedPrecondition, match="covey service rollback"):
        roll_back(older)


def test_what_is_skipped_is_named(world: StackStore) -> None:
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


@pytest.mark.parametrize(("continues", "image"), [(False, "web:2"), (True, "web:1")])
def test_pruning_is_a_deploy_unless_it_continues_one(world: StackStore, continues: bool, image: str) -> None:
    world.deploy(stack(service("web"), service("old")))
    world.deploy(stack(service("web", "web:2")))
    world.deploy(stack(service("web", "web:2"), prune=True, continues=continues))
    assert "shop_old: pruned" in roll_back(world)
    assert images(world, "web") == [image]


def test_replicas_go_back_unless_somebody_has_scaled(world: StackStore) -> None:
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
def test_secrets(world: StackStore, later: bytes, revoke: bool, version: int, text: str) -> None:
    for number in "12":
        world.deploy(stack(service("web", f"web:{number}", ("shop_key",)), files=(secret(number.encode()),)))
    (file,), draft = world.tables.all(StoredFile), Draft(world.tables)
    update_file(draft, file.id, file.meta.version, file.spec, later, world.rng, 1, revoke=revoke)
    if transaction := draft.transaction():
        world.tables.commit(transaction)
    assert text in roll_back(world)
    container = world.spec("web").task.container
    assert (container.image, container.secrets[0].version) == ("web:1", version)


def test_a_service_that_was_only_updated_by_hand_is_not_advised_to_be_removed(world: StackStore) -> None:
    world.deploy(stack(service("web")))
    world.update("web", with_container(world.spec("web"), image="web:2"))
    assert "`covey service rollback shop_web`" in (said := roll_back(world))
    assert "service rm" not in said


def test_stricter_limits_stay(world: StackStore) -> None:
    world.deploy(stack(service("web")))
    world.deploy(stack(replace(service("web"), endpoint=EndpointSpec(allow_from=("192.0.2.0/24",)))))
    assert "keeps its allow list" in roll_back(world)
    assert world.spec("web").endpoint.allow_from == ("192.0.2.0/24",)


def test_ports_are_swapped_back_but_not_taken_from_a_service_that_stays(world: StackStore) -> None:
    for first, second in ((81, 82), (82, 81)):
        world.deploy(stack(service("a", port=first), service("b", port=second)))
    roll_back(world)
    assert world.spec("a").endpoint.ports[0].published_port == 81
    world.deploy(stack(service("a", port=81), service("c")))
    world.deploy(stack(service("a"), service("c")))
    world.update("c", replace(world.spec("c"), endpoint=service("c", port=81).endpoint))
    with pytest.raises(ResourceExhausted, match="service shop_a: port 81/tcp is taken by service shop_c"):
        roll_back(world)


# --- with tasks ---


def take_back(world: scenario.World) -> str:
    notes = roll_back_stack(Draft(world.tables), "stack", world.rng, world.now_ns()).notes
    world.write(lambda draft: roll_back_stack(draft, "stack", world.rng, world.now_ns()))
    world.run(4)
    return "\n".join(notes)


def take_app_back(world: scenario.World) -> None:
    version, now_ns = world.service("svc-app").meta.version, world.now_ns()
    world.write(lambda draft: roll_back_service(draft, "svc-app", version, 0, world.rng, now_ns=now_ns))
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
    assert mixed(world).startswith("To recover, go back")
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


@pytest.mark.parametrize("job", [JOB, ONE_SHOT])
@pytest.mark.parametrize("rolls_back", [False, True])
@pytest.mark.parametrize("outage", ["down a\ndown b\nrun 1s\nup a", "stop app\nrun 1s\nstart app"])
def test_the_old_release_starts_without_waiting_for_a_failed_migration(
    job: str, rolls_back: bool, outage: str
) -> None:
    world = failed(job, "start-deadline=300s")
    if rolls_back:
        take_back(world)
    world.play(f"{outage}\nrun 10s")
    assert (running(world), world.service("svc-app").awaited) == (["app:1"], ())


@pytest.mark.parametrize("job", [JOB, ONE_SHOT])
@pytest.mark.parametrize("back", [take_back, take_app_back])
def test_the_same_deploy_after_a_rollback_waits_for_its_migration_again(job: str, back) -> None:
    world = failed(job)
    for _ in range(2):
        back(world)
        assert "migrate runs again" in world.play("deploy\nrun 3s")[0]
        assert running(world) == ["app:1"]
        assert world.service("svc-app").hold


def released(releases: str, app: str = "action=rollback") -> scenario.World:
    """Deploy version 1, and then pairs of versions for the app and the worker. Versions x and y crash."""
    world = scenario.World()
    world.play("nodes a\nbreak app:x\nbreak app:y\nbreak w:x")
    world.play(
        f"deploy app image=app:1 monitor=1s {app}; worker image=w:1 monitor=1s action=rollback\nrun 1s"
    )
    for first, second in releases.split():
        world.play(f"deploy app image=app:{first}; worker image=w:{second}\nrun 4s")
    return world


@pytest.mark.parametrize("app", ["action=rollback", "action=pause", "canary=1"])
@pytest.mark.parametrize("releases", ["x2 y3", "x2 y2", "x2 x3", "x2 33", "x2 3x", "x2 yx 44", "x2 y3 " * 7])
def test_failed_deploys_are_undone_with_the_next_one(releases: str, app: str) -> None:
    world = released(releases, app)
    assert "before the last one, which did not complete" in take_back(world)
    assert (running(world), running(world, "worker"), mixed(world)) == (["app:1"], ["w:1"], "")


@pytest.mark.parametrize(
    ("releases", "back"), [("x2 33 44", "33"), ("x2 12 33", "12"), ("x2 13 14", "13"), ("x2 11", "11")]
)
def test_it_goes_no_further_than_the_last_complete_release(releases: str, back: str) -> None:
    world = released(releases)
    assert not take_back(world)
    assert running(world) + running(world, "worker") == [f"app:{back[0]}", f"w:{back[1]}"]


@pytest.mark.parametrize(
    ("release", "by_hand", "app"), [("x2", "2", "action=rollback"), ("22", "x", "action=pause")]
)
def test_a_release_is_complete_if_it_was_fixed_or_only_broken_by_hand(
    release: str, by_hand: str, app: str
) -> None:
    world = released(release, app)
    update_app(world, f"image=app:{by_hand}")
    world.play("deploy app image=app:3; worker image=w:3\nrun 4s")
    take_back(world)
    assert running(world) + running(world, "worker") == ["app:2", "w:2"]


def test_a_service_that_returned_to_a_failed_deploy_is_named() -> None:
    assert "(on an earlier failed deploy: worker; not updated: app)" in mixed(released("x2 yx"))


def test_a_service_that_did_not_wait_for_a_failed_migration_skips_its_release() -> None:
    world = deployed()
    world.play("break m:2\ndeploy worker image=w:1\nrun 2s")
    for tag in "23":
        world.play(f"deploy app image=app:{tag}; migrate image=m:{tag}; worker image=w:{tag}\nrun 4s")
    take_back(world)
    assert running(world) + running(world, "worker") == ["app:1", "w:1"]


@pytest.mark.parametrize("fix", ["y", "3"])
@pytest.mark.parametrize("after", ["4s", "200s"])
def test_a_deploy_has_failed_if_its_new_service_never_came_up(fix: str, after: str) -> None:
    world = released("")
    world.play(f"deploy worker image=w:2; new image=app:x monitor=1s\nrun {after}")
    assert "(updated: worker; not ready: new)" in mixed(world)
    world.play(f"deploy worker image=w:3; new image=app:{fix}\nrun 4s")
    assert "Skipped new: the deploy created it" in take_back(world)
    assert (running(world, "worker"), mixed(world)) == (["w:1"], "")


@pytest.mark.parametrize("then", ["", "run 900s\nbreak n:2\nfail new.1\nrun 2s"])
def test_a_deploy_is_complete_if_its_new_service_served(then: str) -> None:
    world = released("")
    world.play(f"deploy worker image=w:2; new image=n:2\nrun 4s\n{then}")
    world.play("deploy worker image=w:3; new image=n:3\nrun 4s")
    take_back(world)
    assert running(world, "worker") == ["w:2"]


def test_a_failed_job_that_nothing_waits_for_is_named() -> None:
    world = released("")
    world.play(f"deploy migrate image=m:1 {JOB}; worker image=w:2\nrun 4s")
    complete(world)
    assert not mixed(world)
    world.play("break m:2\ndeploy migrate image=m:2; worker image=w:3\nrun 4s")
    assert "(updated: worker; not ready: migrate)" in mixed(world)


@pytest.mark.parametrize("job", [JOB, ONE_SHOT])
def test_a_failed_migration_is_only_a_warning_and_is_not_to_be_rolled_back(job: str) -> None:
    world = failed(job)
    (problem,) = (each for each in problems_of(world) if each.service == "migrate")
    assert problem.severity is ProblemSeverity.WARNING
    assert "service rollback" not in problem.remedy + problem.detail
    take_back(world)
    assert not [each for each in problems_of(world) if each.service == "migrate"]


def pause(world: StackStore, name: str) -> None:
    found = next(each for each in world.tables.all(Service) if each.name == f"shop_{name}")
    change(world.tables, replace(found, update_status=UpdateStatus(UpdateState.PAUSED)))


def test_a_deploy_in_several_parts_joins_a_failed_one(world: StackStore) -> None:
    for tag in "123":
        whole = stack(*(service(name, f"a:{tag}") for name in "abc"))
        for index, spec in enumerate(whole.services):
            world.deploy(replace(whole, services=(spec,), continues=index > 0))
        if tag == "2":
            pause(world, "b")
    roll_back(world)
    assert images(world, *"abc") == ["a:1"] * 3


def test_a_failed_fix_of_one_service_still_reports_mixed_releases() -> None:
    assert "(updated: worker; not updated: app)" in mixed(released("x2 y2"))


def test_a_secret_that_was_updated_after_a_failed_deploy_stays(world: StackStore) -> None:
    def deploy(tag: int, key: bytes) -> None:
        world.deploy(
            stack(service("web", f"a:{tag}", ("shop_key",)), service("api", f"a:{tag}"), files=(secret(key),))
        )

    deploy(1, b"old")
    deploy(2, b"old")
    pause(world, "api")
    (file,), draft = world.tables.all(StoredFile), Draft(world.tables)
    update_file(draft, file.id, file.meta.version, file.spec, b"new", world.rng, 1)
    world.tables.commit(draft.transaction())
    deploy(3, b"new")
    assert "uses version 2 of secret shop_key" in roll_back(world)
    assert images(world, "web", "api") == ["a:1", "a:1"]


@pytest.mark.parametrize(("then", "image"), [("", "app:2"), ("run 2s\nstop app\nrun 1s\nstart app", "app:1")])
def test_a_server_that_exited_once_is_not_taken_for_a_migration(then: str, image: str) -> None:
    world = released("", ONE_SHOT)
    world.play(f"fail app.1 complete\nrun 1s\n{then}\nrun 2s\ndeploy app image=app:2\nrun 4s")
    assert ("covey service rollback --to 1 app" in take_back(world)) == (not then)
    assert running(world) == [image]


def test_a_command_that_has_run_once_does_not_run_again() -> None:
    world = released("", ONE_SHOT)
    world.play("fail app.1 complete\nrun 1s\ndeploy app image=app:2\nrun 4s\nfail app.1 complete\nrun 4s")
    assert "Skipped app: it is a job" in take_back(world)
    assert running(world) == []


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
        update_app(world, force=True)
    take_back(world)
    assert running(world) == ["app:1"]


def test_a_service_that_has_crashed_since_an_earlier_release_is_no_reason_to_roll_back() -> None:
    world = scenario.World()
    world.play("nodes a\nbreak x:1\ndeploy app image=app:1 monitor=1s\nrun 3s")
    world.play("deploy app image=app:2; exporter image=x:1 restart-delay=0s\nrun 20s")
    assert "not ready: exporter" in mixed(world)
    world.play("deploy app image=app:3\nrun 3s")
    assert not mixed(world)


@pytest.mark.parametrize(("key", "version"), [(b"old", 2), (b"third", 1), (b"new", 2)])
def test_a_secret_that_was_set_by_hand_stays_only_while_it_is_used(
    world: StackStore, key: bytes, version: int
) -> None:
    def deploy(tag: int, key: bytes) -> None:
        world.deploy(stack(service("web", f"a:{tag}", ("shop_key",)), files=(secret(key),)))

    deploy(1, b"old")
    deploy(2, b"old")
    (file,), draft = world.tables.all(StoredFile), Draft(world.tables)
    update_file(draft, file.id, file.meta.version, file.spec, b"new", world.rng, 1)
    world.tables.commit(draft.transaction())
    deploy(3, key)
    roll_back_stack(draft := Draft(world.tables), "shop", world.rng, 1, to=1)
    world.tables.commit(draft.transaction())
    assert world.spec("web").task.container.secrets[0].version == version
