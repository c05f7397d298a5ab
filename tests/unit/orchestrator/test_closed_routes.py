"""An update goes no further than a new task whose routed port is closed."""

import pytest
from msgspec.structs import replace

from covey.model.objects import Node, PortScan, Revision, Task, TaskStatus
from covey.model.specs import EndpointSpec, HttpRoute, PortConfig
from covey.model.states import HealthState, TaskState, UpdateState
from manager.control.services.changes import update_service
from manager.control.services.notes import closed_route_notes
from tests.support.planners.scenario import FRESH, World, spec_with

ROUTED = EndpointSpec(routes=(HttpRoute("app.test", target_port=80),))
PUBLISHED = EndpointSpec(ports=(PortConfig(target_port=80, published_port=8080),))


class Listening(World):
    """Tasks of the image `app:deaf` listen only on loopback."""

    endpoint = ROUTED
    health = HealthState.NONE

    def _status(self, task: Task, node: Node, state: TaskState) -> TaskStatus:
        scan = PortScan((), "127.0.0.1:80") if "deaf" in self._image(task) else PortScan((80,), "80")
        return replace(super()._status(task, node, state), ports=scan, health=self.health)

    def _image(self, task: Task) -> str:
        return self.tables.get(Revision, task.revision_id).spec.task.container.image

    def images(self) -> list[str]:
        return sorted(map(self._image, self.running("svc-app")))

    def begin(self, words: str, image: str = "app:1") -> None:
        self.play("nodes a b")
        spec = spec_with(replace(FRESH, name="app"), f"image={image} start-deadline=20s {words}".split())
        self.create(replace(spec, endpoint=self.endpoint))
        self.run(2)

    def change(self, image: str, seconds: float) -> UpdateState:
        spec = replace(spec_with(self.revision("svc-app").spec, [f"image={image}"]), endpoint=self.endpoint)
        version = self.service("svc-app").meta.version
        self.write(lambda draft: update_service(draft, "svc-app", version, spec, self.rng))
        self.run(seconds)
        return self.service("svc-app").update_status.state


@pytest.mark.parametrize(
    ("words", "left"),
    [
        ("replicas=3", ["app:1", "app:1", "app:deaf"]),
        ("replicas=1", ["app:deaf"]),
        ("replicas=1 order=start-first", ["app:1"]),
        ("replicas=2 canary=1,promote=2s", ["app:1", "app:1", "app:deaf"]),
    ],
)
def test_the_update_pauses_and_keeps_the_other_tasks(words: str, left: list[str]) -> None:
    world = Listening()
    world.begin(words)
    assert world.change("app:deaf", 25) is UpdateState.PAUSED
    assert "listens only on 127.0.0.1:80" in world.service("svc-app").update_status.message
    assert world.images() == left


def test_continuing_waits_for_the_same_task_again() -> None:
    world = Listening()
    world.begin("replicas=2")
    world.change("app:deaf", 25)
    world.play("resume app\nrun 25s")
    assert world.service("svc-app").update_status.state is UpdateState.PAUSED
    assert world.images() == ["app:1", "app:deaf"]
    assert "routed port 80 is closed" in closed_route_notes(world.tables, world.service("svc-app"))[0]


def test_a_port_that_opens_late_lets_the_update_go_on() -> None:
    world = Listening()
    world.begin("replicas=1 order=start-first")
    assert world.change("app:deaf", 10) is UpdateState.UPDATING
    for task in world.running("svc-app"):
        opened = replace(task, status=replace(task.status, ports=PortScan((80,), "80")))
        world.write(lambda draft, opened=opened: draft.put(opened))
    world.run(8)
    assert world.service("svc-app").update_status.state is UpdateState.COMPLETED
    assert world.images() == ["app:deaf"]


def test_an_update_begins_with_the_task_whose_port_is_closed() -> None:
    world = Listening()
    world.begin("replicas=2")
    first, last = sorted(world.running("svc-app"), key=lambda task: task.slot)
    world.write(lambda draft: draft.put(replace(last, status=replace(last.status, ports=PortScan()))))
    assert world.change("app:deaf", 25) is UpdateState.PAUSED
    assert first.id in {task.id for task in world.running("svc-app")}


def test_a_slot_in_which_nothing_runs_comes_even_before_that() -> None:
    """The port may only be unconfirmed, as when the update brings the route."""
    world = Listening()
    world.begin("replicas=2")
    first, last = sorted(world.running("svc-app"), key=lambda task: task.slot)
    world.holds = lambda task, state: task.id == last.id and state is TaskState.RUNNING
    world.write(lambda draft: draft.put(replace(first, status=replace(first.status, ports=PortScan()))))
    world.write(lambda draft: draft.put(replace(last, status=replace(last.status, state=TaskState.STARTING))))
    world.change("app:deaf", 5)
    assert first.id in {task.id for task in world.running("svc-app")}


def test_a_rollback_waits_for_no_port() -> None:
    world = Listening()
    world.begin("replicas=2", "app:deaf")
    assert world.change("app:2", 10) is UpdateState.COMPLETED
    world.play("rollback app\nrun 10s")
    assert world.service("svc-app").update_status.state is UpdateState.ROLLBACK_COMPLETED


def test_the_owner_of_a_sidecar_waits_for_no_port() -> None:
    world = Listening()
    world.begin("replicas=1")
    world.play("create side network-of=app\nrun 2s")
    assert world.change("app:deaf", 10) is UpdateState.COMPLETED


@pytest.mark.parametrize(("replicas", "kept"), [(1, 0), (3, 2)])
def test_updates_stop_at_a_published_port_that_was_open_before(replicas: int, kept: int) -> None:
    world = Listening()
    world.endpoint = PUBLISHED
    world.begin(f"replicas={replicas}")
    for image in ("app:deaf", "app:deaf2"):
        assert world.change(image, 25) is UpdateState.PAUSED
        assert "published target port 80 is closed" in world.service("svc-app").update_status.message
        assert world.images() == ["app:1"] * kept + [image]


@pytest.mark.parametrize(
    ("first", "health"), [("app:deaf", HealthState.NONE), ("app:1", HealthState.HEALTHY)]
)
def test_a_published_port_that_was_never_open_or_has_a_check_stops_nothing(
    first: str, health: HealthState
) -> None:
    world = Listening()
    world.endpoint, world.health = PUBLISHED, health
    world.begin("replicas=2", first)
    assert world.change("app:deaf2", 15) is UpdateState.COMPLETED
