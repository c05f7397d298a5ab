"""Tests which image a service gets whose registry does not answer."""

import pytest
from msgspec.structs import replace

from covey.images.registry import ResolvedImage
from covey.model.images.reference import parse
from covey.model.objects import Node, NodeStatus, Revision, Task, TaskStatus
from covey.model.specs import ContainerSpec, Placement, Platform, ServiceSpec, TaskSpec
from covey.model.states import NodeState, TaskState
from manager.control.services.last_image import last_image
from manager.store.tables import Tables
from tests.support.planners.cluster_objects import change, task, two_nodes_one_service

OLD, NEW = (f"sha256:{digit * 64}" for digit in "12")
AMD64 = (Platform("linux", "amd64"),)


def revision(id: str, image: str, digest: str) -> Revision:
    container = ContainerSpec(image=image, image_digest=digest)
    task_spec = TaskSpec(container, placement=Placement(platforms=AMD64))
    return Revision(id=id, service_id="web", spec=ServiceSpec(task=task_spec))


@pytest.fixture
def tables() -> Tables:
    """A cluster whose newest digest of `demo/web:1` runs on node `n1`."""
    tables = two_nodes_one_service()
    change(tables, revision("old", "demo/web:1", OLD))
    change(tables, revision("new", "docker.io/demo/web:1", NEW))
    change(tables, revision("old, scaled", "demo/web:1", OLD), revision("tag", "demo/web:1", ""))
    for id in ("old", "new"):
        change(tables, replace(task(id, "n1", TaskState.RUNNING), revision_id=id))
    return tables


def test_it_is_what_the_tag_stood_for_last(tables: Tables) -> None:
    assert last_image(tables, parse("demo/web:1")) == ResolvedImage(NEW, AMD64)
    assert last_image(tables, parse("demo/web:2")) is None
    assert last_image(tables, parse("registry.example/demo/web:1")) is None


@pytest.mark.parametrize(
    ("status", "has_image"),
    [
        (TaskStatus(state=TaskState.PREPARING), False),
        (TaskStatus(state=TaskState.REJECTED), False),
        (TaskStatus(state=TaskState.SHUTDOWN), False),  # perhaps before it was pulled
        (TaskStatus(state=TaskState.STARTING), True),
        (TaskStatus(state=TaskState.SHUTDOWN, exit_code=143), True),
        (TaskStatus(state=TaskState.COMPLETE, exit_code=0), True),
    ],
)
def test_a_node_must_have_it(tables: Tables, status: TaskStatus, has_image: bool) -> None:
    running = tables.get(Task, "new")
    assert running is not None
    change(tables, replace(running, status=status))
    assert (last_image(tables, parse("demo/web:1")) is not None) is has_image


def test_the_node_must_be_ready(tables: Tables) -> None:
    node = tables.get(Node, "n1")
    assert node is not None
    change(tables, replace(node, status=NodeStatus(state=NodeState.DOWN)))
    assert last_image(tables, parse("demo/web:1")) is None
