"""Filters of containers, and the events of a node among those of the cluster."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from covey.client.node_containers import (
    ContainerHealth,
    ContainerStage,
    MountInContainer,
    NodeContainer,
)
from covey.docker_json import DockerInfo
from covey.docker_json.images import with_matching_names
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.objects import Endpoint, Network, Revision, Task
from covey.model.specs import ContainerSpec, EndpointSpec, NetworkSpec, PortConfig, ServiceSpec, TaskSpec
from covey.model.states import HealthState, PublishMode
from covey.v1.containers_pb2 import ContainerDetails, ContainerEvent
from covey.v1.images_pb2 import Image
from gateway.docker_api.errors import WrongState
from gateway.docker_api.event_order import EventSource, in_order
from gateway.docker_api.events import KINDS, DockerActor, DockerEvent, asks_for, node_event
from gateway.docker_api.local import with_containers
from gateway.docker_api.local.container_filters import select
from gateway.docker_api.local.exec import check_runs
from gateway.docker_api.local.images import check_platform
from gateway.docker_api.local.volumes import check_unused


def container(id: str, service: str, created: int, **fields: object) -> NodeContainer:
    port = PortConfig(target_port=80, published_port=8080, publish_mode=PublishMode.HOST)
    task = TaskSpec(container=ContainerSpec(image="nginx:1@sha256:" + "0" * 64))
    spec = ServiceSpec(name=service, task=task, endpoint=EndpointSpec(ports=(port,)))
    task_of = Task(id, service_id=service, slot=1)
    return NodeContainer(id, task_of, Revision("r", spec=spec), created_ns=created, **fields)  # type: ignore[arg-type]


ALL = (
    container("t1", "web", 1, phase=ContainerStage.EXITED, exit_code=1),
    container(
        "t2",
        "web",
        2,
        phase=ContainerStage.RUNNING,
        labels={"a": "b"},
        image_id="abcdef",
        health=ContainerHealth(HealthState.HEALTHY),
        networks=(Network("n1", spec=NetworkSpec("front")),),
        endpoints=(Endpoint("e1", network_id="n1"),),
        mounts=(MountInContainer("volume", "data", "/v", "/data"),),
        exposed_ports=("53/udp",),
    ),
    container("u3", "db", 3, phase=ContainerStage.RUNNING),
    container("u4", "db", 4),
)


@pytest.mark.parametrize(
    ("filters", "ids"),
    [
        ({}, "u3 t2"),
        ({"status": ["created", "exited"]}, "u4 t1"),
        ({"status": ["exited"], "exited": ["1"]}, "t1"),
        ({"id": ["t2", "u3"]}, "u3 t2"),
        ({"id": ["2"]}, ""),
        ({"id": ["t"]}, ""),
        ({"id": [""]}, ""),
        ({"name": ["/web.1"]}, "t2"),
        ({"name": ["^db"]}, "u3"),
        ({"label": ["a=b", "com.docker.swarm.service.name=web"]}, "t2"),
        ({"name": ["^(.?){60}.{60}x"]}, ""),  # backtracking would take hours
        ({"health": ["none"]}, "u3"),
        ({"network": ["front"]}, "t2"),
        ({"volume": ["/data"]}, "t2"),
        ({"ancestor": ["nginx"]}, "u3 t2"),
        ({"ancestor": ["nginx:1"]}, "u3 t2"),
        ({"ancestor": ["abcdef"]}, "t2"),
        ({"expose": ["50-60/udp"]}, "t2"),
        ({"publish": ["80"]}, "u3 t2"),
        ({"publish": ["53/udp"]}, ""),
        ({"since": ["t2"]}, "u3"),
        ({"before": ["db.1.u3"]}, "t2"),
        ({"is-task": ["false"]}, ""),
    ],
)
def test_filters(filters: dict[str, list[str]], ids: str) -> None:
    assert [each.id for each in select(ALL, filters, all=False, limit=0)] == ids.split()


def test_all_and_the_last_ones() -> None:
    assert len(select(ALL, {}, all=True, limit=0)) == 4
    assert [each.id for each in select(ALL, {}, all=False, limit=1)] == ["u4"]


@pytest.mark.parametrize(
    ("filters", "error"),
    [
        ({"status": ["x"]}, InvalidArgument),
        ({"health": ["x"]}, InvalidArgument),
        ({"exited": ["x"]}, InvalidArgument),
        ({"publish": ["x"]}, InvalidArgument),
        ({"since": ["x"]}, NotFound),
    ],
)
def test_filters_that_cannot_be_meant(filters: dict[str, list[str]], error: type[Exception]) -> None:
    with pytest.raises(error, match="x"):
        select(ALL, filters, all=True, limit=0)


def test_events_of_containers() -> None:
    attributes = {"name": "web.1.t1", "image": "nginx:1", "team": "blue"}
    seen = ContainerEvent(
        kind="container", action="health_status: healthy", id="t1", attributes=attributes, at_ns=5 * 10**9
    )
    event = node_event(seen, {})
    assert event is not None
    assert (event.scope, event.time, event.status, event.image) == ("local", 5, seen.action, "nginx:1")
    for key, value, wanted in (
        ("event", "health_status", True),
        ("event", "die", False),
        ("container", "web", True),
        ("container", "db", False),
        ("image", "nginx", True),
        ("label", "team=blue", True),
        ("label", "team=red", False),
        ("type", "service", False),
        ("service", "web", False),
    ):
        assert (node_event(seen, {key: [value]}) is not None) is wanted, (key, value)


def test_past_events_are_in_order_and_new_ones_come_as_they_happen() -> None:
    def event(at: int) -> DockerEvent:
        return DockerEvent("container", "start", DockerActor(str(at), {}), "local", 0, at)

    async def source(*times: int | None) -> EventSource:
        for at in times:
            yield event(at) if at is not None else None
        await asyncio.Event().wait()

    async def times(sources: list[EventSource], number: int, *, past: bool) -> list[int | None]:
        found: AsyncIterator[DockerEvent | None] = in_order(sources, past=past)
        return [each.time_ns if each else None for each in [await anext(found) for _ in range(number)]]

    async def story() -> None:
        past = [source(1, 4, None, 9), source(2, 3, None, None)]
        assert await times(past, 6, past=True) == [1, 2, 3, 4, None, 9]
        assert await times([source(), source(5)], 2, past=False) == [None, 5], "the first source says nothing"

    asyncio.run(story())


def test_only_sources_that_can_matter_are_asked() -> None:
    assert asks_for({}, "swarm", KINDS)
    assert asks_for({"type": ["node", "container"]}, "swarm", KINDS)
    assert not asks_for({"type": ["container"]}, "swarm", KINDS)
    assert not asks_for({"scope": ["local"]}, "swarm", KINDS)


def test_paused_and_restarting_containers_are_listed_as_such() -> None:
    paused = container("p", "a", 2, phase=ContainerStage.RUNNING, paused=True)
    restarting = container("r", "b", 1, phase=ContainerStage.EXITED, restarting=True)
    both = [paused, restarting]
    assert select(both, {}, all=False, limit=0) == both
    assert select(both, {"status": ["running", "exited"]}, all=False, limit=0) == []
    assert select(both, {"status": ["restarting"]}, all=False, limit=0) == [restarting]


def test_they_run_no_commands_and_do_not_count_as_running() -> None:
    paused = ContainerDetails(phase="CONTAINER_PHASE_RUNNING", paused=True)
    restarting = ContainerDetails(phase="CONTAINER_PHASE_EXITED", restarting=True)
    for each, word in ((paused, "is paused"), (restarting, "is restarting")):
        with pytest.raises(WrongState, match=word):
            check_runs(each)
    info = with_containers(DockerInfo(), [paused, restarting])
    assert (info.ContainersRunning, info.ContainersPaused, info.ContainersStopped) == (0, 1, 1)


def test_a_stopped_single_container_keeps_its_volume() -> None:
    stopped = ContainerDetails(phase="CONTAINER_PHASE_EXITED")
    stopped.mounts.add(name="data")
    check_unused("data", [stopped])
    stopped.revision.spec.one_off.SetInParent()
    with pytest.raises(FailedPrecondition, match="volume is in use"):
        check_unused("data", [stopped])


def test_events_of_tasks_are_not_dockers() -> None:
    assert node_event(ContainerEvent(kind="task", action="prepare"), {}) is None


def test_images_are_listed_only_by_the_names_that_match() -> None:
    image = Image(tags=["docker.io/library/app:old", "docker.io/library/app:live"])
    assert with_matching_names(image, ["app:old"]).tags == image.tags[:1]
    assert with_matching_names(image, ["app"]) == image


def test_another_platform_is_refused() -> None:
    check_platform("linux")
    with pytest.raises(InvalidArgument, match="leave out --platform"):
        check_platform("linux/mips")
