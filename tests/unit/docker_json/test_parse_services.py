"""Services as Docker's clients write them. What any of them keeps, tests/properties/test_docker_updates.py checks."""

import json
from typing import Any

import pytest
from msgspec.structs import replace

from covey import docker_json
from covey.docker_json import DockerServiceSpec
from covey.docker_json.parse import decode
from covey.docker_json.parse.no_effect import of_service
from covey.docker_json.parse.services import new_service, updated_service
from covey.errors import InvalidArgument
from covey.model.specs import (
    ContainerSpec,
    EndpointSpec,
    NetworkAttachmentSpec,
    PortConfig,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import MountKind, Protocol, ServiceModeKind

JOB = b'{"Mode": {"ReplicatedJob": {"MaxConcurrent": 5, "TotalCompletions": 2}}}'
CONTAINER = '{"TaskTemplate": {"ContainerSpec": {"Image": "nginx", "OpenStdin": true, "TTY": %s}}}'


def parsed(body: dict[str, Any]) -> DockerServiceSpec:
    return decode(json.dumps(body).encode(), DockerServiceSpec)


def container(**fields: Any) -> dict[str, Any]:
    return {"Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": "nginx:1", **fields}}}


def test_names_in_any_case_and_null_are_read_as_go_does() -> None:
    body = {
        "name": "web",
        "labels": {"Tier": "1"},
        "TaskTemplate": {
            "containerspec": {"image": "nginx:1", "Hosts": ["10.0.0.7 db cache"], "Mounts": None}
        },
        "Mode": {"global": {}},
        "UpdateConfig": None,
        "networks": [{"target": "front"}],
    }
    wanted = ServiceSpec(
        name="web",
        labels={"Tier": "1"},
        task=TaskSpec(
            container=ContainerSpec(image="nginx:1", hosts=("db:10.0.0.7", "cache:10.0.0.7")),
            networks=(NetworkAttachmentSpec("n1"),),
        ),
        mode=ServiceMode(ServiceModeKind.GLOBAL),
    )
    assert new_service(parsed(body), {"front": "n1"}) == wanted


def test_scaling_keeps_what_docker_cannot_say() -> None:
    port = PortConfig(target_port=80, published_port=8080, published_address="127.0.0.1")
    current = ServiceSpec(name="web", endpoint=EndpointSpec(ports=(port,), drain_ns=1))
    sent = json.loads(docker_json.encode(docker_json.service_spec(current)))
    sent["Mode"] = {"Replicated": {"Replicas": 5}}
    sent["EndpointSpec"]["Ports"][0]["TargetPort"] = 81
    moved = replace(current.endpoint, ports=(replace(port, target_port=81),))
    assert updated_service(current, parsed(sent), {}) == replace(
        current, mode=ServiceMode(replicas=5), endpoint=moved
    )


def test_a_new_tag_has_no_old_digest() -> None:
    old = ContainerSpec(image="nginx:1", image_digest="sha256:1")
    for image, wanted in (
        ("nginx:2", ("nginx:2", "")),
        ("nginx:2@sha256:2", ("nginx:2", "sha256:2")),
        ("nginx:1@sha256:1", ("nginx:1", "sha256:1")),
        ("nginx@sha256:3", ("nginx@sha256:3", "")),
    ):
        current = ServiceSpec(name="web", task=TaskSpec(container=old))
        found = updated_service(current, parsed(container(Image=image)), {}).task.container
        assert (found.image, found.image_digest) == wanted


@pytest.mark.parametrize(
    ("body", "why"),
    [
        (container(Isolation="hyperv"), "this is for Windows"),
        (container(Privileges={"CredentialSpec": {"File": "x"}}), "this is for Windows"),
        (container(Privileges={"SELinuxContext": {"Type": "x"}}), "SELinux"),
        (container(Mounts=[{"Type": "npipe", "Target": "/x"}]), "mount /x: type 'npipe' is not supported"),
        (container(Hosts=["10.0.0.7"]), "'10.0.0.7' is not ADDRESS NAME"),
        (
            container(Secrets=[{"SecretName": "s", "File": {"Name": "s", "UID": "root"}}]),
            "must be two numbers",
        ),
        ({"Mode": {"Global": {}, "Replicated": {}}}, "several modes"),
        ({"UpdateConfig": {"Order": "any"}}, "UpdateConfig.Order 'any' is not stop-first, start-first"),
        ({"TaskTemplate": {"Runtime": "plugin"}}, "Runtime 'plugin'"),
    ],
)
def test_what_covey_does_not_have_is_refused(body: dict[str, Any], why: str) -> None:
    with pytest.raises(InvalidArgument, match=why):
        new_service(parsed(body), {})


def test_a_job_never_runs_more_tasks_than_it_needs() -> None:
    assert new_service(decode(JOB, DockerServiceSpec), {}).mode.max_concurrent == 2


def test_an_open_input_does_nothing_and_is_only_missed_without_a_terminal() -> None:
    """Stack files often have `stdin_open: true` together with `tty: true`."""
    with_terminal, without = (
        decode((CONTAINER % terminal).encode(), DockerServiceSpec) for terminal in ("true", "false")
    )
    assert new_service(with_terminal, {}).task.container.tty
    assert not list(of_service(docker_json.encode(with_terminal)))
    assert "services have no stdin; use TTY" in of_service(docker_json.encode(without))[0]


def test_what_docker_completes_or_takes_in_any_case() -> None:
    body = container(Mounts=[{"Source": "/a", "Target": "/a"}, {"Type": "Volume", "Target": "/b"}])
    spec = new_service(parsed(body | {"EndpointSpec": {"Ports": [{"Protocol": "UDP"}]}}), {})
    assert [each.kind for each in spec.task.container.mounts] == [MountKind.BIND, MountKind.VOLUME]
    assert spec.endpoint.ports[0].protocol is Protocol.UDP


def test_an_empty_line_of_hosts_is_refused() -> None:
    with pytest.raises(InvalidArgument, match="Hosts '' is not ADDRESS NAME"):
        new_service(parsed(container(Hosts=[""])), {})


def test_options_of_a_tmpfs() -> None:
    def executable(*options: list[str]) -> bool:
        mount = {"Type": "tmpfs", "Target": "/t", "TmpfsOptions": {"Options": options}}
        tmpfs = new_service(parsed(container(Mounts=[mount])), {}).task.container.mounts[0].tmpfs
        assert tmpfs is not None
        return tmpfs.executable

    assert executable(["exec"])
    assert not executable()
    assert not executable(["exec"], ["noexec"])
    with pytest.raises(InvalidArgument, match="'uid=5' is not supported; use exec or noexec"):
        executable(["uid", "5"])
