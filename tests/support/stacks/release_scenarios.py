"""Scenarios with a stack that is deployed, updated and rolled back."""

from covey.model.objects import Release, Revision
from covey.model.states import TaskState
from manager.control.services import changes
from manager.control.stacks.rollback import RolledBackStack, roll_back_stack
from manager.releases.records import record_image_changes
from manager.releases.stacks import services_of, stack_history
from manager.store.draft import Draft
from tests.support.planners.scenario import World, spec_with

JOB = "mode=replicated-job restart=none"
ONE_SHOT = "restart=none"


def deployed(job: str = JOB, app: str = "") -> World:
    """Make a cluster on which version 1 of a migration has completed, and version 1 of its app runs."""
    world = World()
    world.play("nodes a b")
    world.play(
        f"deploy app image=app:1 depends=migrate:completed start-deadline=2s {app}; migrate image=m:1 {job}"
    )
    world.run(0.5)
    complete(world)
    assert set(running(world)) == {"app:1"}
    return world


def failed(job: str = JOB, app: str = "") -> World:
    """Go on from `deployed`: version 2 of both is deployed, and the migration has failed."""
    world = deployed(job, app)
    world.play("break m:2\ndeploy app image=app:2; migrate image=m:2\nrun 3s")
    return world


def complete(world: World) -> None:
    for task in world.running("svc-migrate"):
        world.report(task, TaskState.COMPLETE)
    world.run(1)


def running(world: World, name: str = "app") -> list[str]:
    revisions = (world.tables.get(Revision, task.revision_id) for task in world.running(f"svc-{name}"))
    return sorted(each.spec.task.container.image for each in revisions if each)


def update_app(world: World, *words: str, force: bool = False) -> None:
    """Update the app alone, as the control API does."""
    version, spec = world.service("svc-app").meta.version, spec_with(world.revision("svc-app").spec, [*words])
    world.write(lambda draft: changes.update_service(draft, "svc-app", version, spec, world.rng, force=force))
    world.run(2)


def started(app: str = "") -> World:
    """Make a cluster with release 1 of an app and a worker. The image `app:bad` crashes."""
    world = World()
    world.play("nodes a\nbreak app:bad")
    world.play(f"deploy app image=app:1 monitor=1s {app}; worker image=w:1 monitor=1s\nrun 3s")
    return world


def history(world: World) -> list[Release]:
    return stack_history(world.tables, "stack", services_of(world.tables, "stack"))


def roll_back(world: World, **options: int) -> RolledBackStack:
    done = list[RolledBackStack]()
    world.write(
        lambda draft: done.append(
            roll_back_stack(draft, "stack", world.rng, world.now_ns(), "anna", **options)
        )
    )
    world.run(3)
    return done[0]


def update(world: World, name: str, *words: str) -> None:
    """Update one service, as the control API does for a pipeline or a Docker client."""
    service, spec = world.service(f"svc-{name}"), spec_with(world.revision(f"svc-{name}").spec, [*words])

    def write(draft: Draft) -> None:
        changes.update_service(draft, service.id, service.meta.version, spec, world.rng, author="ci")
        record_image_changes(draft, world.now_ns())

    world.write(write)
    world.run(3)
