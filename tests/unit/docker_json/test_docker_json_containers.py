"""Containers in Docker's JSON: the forms that its clients read."""

import json
from typing import Any

import pytest
from msgspec.structs import replace

from covey import docker_json
from covey.client.node_containers import (
    ContainerHealth,
    ContainerStage,
    HealthResult,
    MountInContainer,
    NodeContainer,
)
from covey.docker_json.node_containers import human_duration
from covey.model.objects import Endpoint, Network, Revision, Subnet, Task
from covey.model.specs import (
    ContainerSpec,
    EndpointSpec,
    NetworkAttachmentSpec,
    NetworkSpec,
    PortConfig,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import HealthState, PublishMode

SECOND = 1_000_000_000
NOW = 1_798_056_573 * SECOND
SPEC = ServiceSpec(
    name="web",
    task=TaskSpec(
        container=ContainerSpec(image="nginx:1"),
        networks=(NetworkAttachmentSpec("n1", aliases=("www",)),),
    ),
    endpoint=EndpointSpec(
        ports=(
            PortConfig(target_port=80, published_port=8080, publish_mode=PublishMode.HOST),
            PortConfig(target_port=81, published_port=8081),
        )
    ),
)
WEB = NodeContainer(
    id="t1",
    task=Task("t1", service_id="s1", slot=1, node_id="m1"),
    revision=Revision("r1", spec=SPEC),
    phase=ContainerStage.RUNNING,
    pid=7,
    created_ns=NOW - 200 * SECOND,
    started_ns=NOW - 190 * SECOND,
    argv=("/start", "sh", "-c", "echo hi"),
    entrypoint=("/start",),
    image_id="abc",
    endpoints=(Endpoint("e1", network_id="n1", number=0x0A000102, addresses=("10.0.1.2", "fd00::2")),),
    networks=(
        Network("n1", spec=NetworkSpec("front"), subnets=(Subnet("10.0.1.0/24"), Subnet("fd00::/64"))),
    ),
    labels={"a": "b"},
    mounts=(MountInContainer("volume", "data", "/v/data", "/data"),),
    exposed_ports=("80/tcp", "443/tcp"),
    hostname="t1",
)
SICK = ContainerHealth(HealthState.UNHEALTHY, 3, (HealthResult(NOW, NOW + SECOND, None, "too slow"),))


def shown(thing: object) -> Any:
    return json.loads(docker_json.encode(thing))


def test_a_listed_container() -> None:
    found = shown(docker_json.listed_container(WEB, NOW))
    assert found["Names"] == ["/web.1.t1"]
    assert found["Command"] == "/start sh -c 'echo hi'"
    assert found["Status"] == "Up 3 minutes"
    assert found["Labels"]["com.docker.swarm.service.name"] == "web"
    assert found["Labels"]["a"] == "b"
    assert found["Ports"] == [
        {"IP": "0.0.0.0", "PrivatePort": 80, "PublicPort": 8080, "Type": "tcp"},
        {"IP": "::", "PrivatePort": 80, "PublicPort": 8080, "Type": "tcp"},
        {"PrivatePort": 443, "Type": "tcp"},
    ]
    assert found["Mounts"][0] == {
        "Type": "volume",
        "Name": "data",
        "Source": "/v/data",
        "Destination": "/data",
        "Driver": "local",
        "Mode": "z",
        "RW": True,
        "Propagation": "",
    }


def test_a_range_of_exposed_ports_is_shown_as_single_ports() -> None:
    container = replace(WEB, exposed_ports=("80-81/tcp", "53/UDP", "8080:90/tcp", "http/tcp", "1-99999"))
    found, wanted = (
        shown(docker_json.inspected_container(container)),
        ["80/tcp", "81/tcp", "53/udp", "90/tcp"],
    )
    assert list(found["Config"]["ExposedPorts"]) == list(found["NetworkSettings"]["Ports"]) == wanted
    listed = shown(docker_json.listed_container(container, NOW))["Ports"]
    assert {each["PrivatePort"] for each in listed} == {80, 81, 53, 90}


def test_an_inspected_container() -> None:
    found = shown(docker_json.inspected_container(replace(WEB, health=SICK)))
    front = found["NetworkSettings"]["Networks"]["front"]
    assert (front["IPAddress"], front["IPPrefixLen"]) == ("10.0.1.2", 24)
    assert (front["GlobalIPv6Address"], front["GlobalIPv6PrefixLen"]) == ("fd00::2", 64)
    assert front["MacAddress"] == "02:42:0a:00:01:02"
    assert front["Aliases"] == ["www", "t1"]
    assert (found["Config"]["Entrypoint"], found["Config"]["Cmd"]) == (["/start"], ["sh", "-c", "echo hi"])
    assert found["Image"] == "sha256:abc"
    assert found["State"]["FinishedAt"] == "0001-01-01T00:00:00Z"
    assert found["State"]["Health"]["Status"] == "unhealthy"
    assert found["State"]["Health"]["Log"][0]["ExitCode"] == -1
    assert found["HostConfig"]["PortBindings"] == {"80/tcp": [{"HostIp": "", "HostPort": "8080"}]}
    assert found["NetworkSettings"]["Ports"]["443/tcp"] is None


@pytest.mark.parametrize(
    ("container", "status"),
    [
        (replace(WEB, phase=ContainerStage.CREATED), "Created"),
        (replace(WEB, health=SICK), "Up 3 minutes (unhealthy)"),
        (replace(WEB, health=ContainerHealth(HealthState.STARTING)), "Up 3 minutes (health: starting)"),
        (
            replace(WEB, phase=ContainerStage.EXITED, exit_code=7, finished_ns=NOW - 5 * SECOND),
            "Exited (7) 5 seconds ago",
        ),
        (
            replace(WEB, phase=ContainerStage.EXITED, finished_ns=NOW),
            "Exited (255) Less than a second ago",
        ),
    ],
)
def test_the_words_of_docker_ps(container: NodeContainer, status: str) -> None:
    assert docker_json.container_status(container, NOW) == status


@pytest.mark.parametrize(
    ("seconds", "words"),
    [
        (-1, "Less than a second"),
        (1, "1 second"),
        (59, "59 seconds"),
        (119, "About a minute"),
        (3_599, "59 minutes"),
        (5_399, "About an hour"),
        (5_400, "2 hours"),
        (47 * 3_600, "47 hours"),
        (3 * 86_400, "3 days"),
        (21 * 86_400, "3 weeks"),
        (90 * 86_400, "3 months"),
        (800 * 86_400, "2 years"),
    ],
)
def test_durations_in_dockers_words(seconds: int, words: str) -> None:
    assert human_duration(seconds * SECOND) == words
