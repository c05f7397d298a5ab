"""Docker's clients read back what they sent, however Covey stores it."""

import json
from typing import Any

import pytest
from msgspec.structs import replace

from covey import docker_json
from covey.docker_json import DockerServiceSpec
from covey.docker_json.parse import decode
from covey.docker_json.parse.services import new_service
from covey.model.objects import Revision

SECOND = 1_000_000_000
RULES = {"Parallelism": 1, "FailureAction": "pause", "MaxFailureRatio": 0, "Order": "stop-first"}
TMPFS = {"Type": "tmpfs", "Target": "/t"}


def spec(container: dict[str, Any], task: dict[str, Any], service: dict[str, Any]) -> dict[str, Any]:
    """A spec with nothing but these fields, and those that Docker always has."""
    return {
        "Name": "web",
        "Labels": {},
        "TaskTemplate": {
            "ContainerSpec": {"Image": "nginx:1", "Isolation": "default", **container},
            "ForceUpdate": 0,
            "Runtime": "container",
            **task,
        },
        "Mode": {"Replicated": {"Replicas": 1}},
        "EndpointSpec": {"Mode": "vip"},
        **service,
    }


def stored(body: dict[str, Any]) -> Revision:
    sent = decode(json.dumps(body).encode(), DockerServiceSpec)
    parsed = new_service(sent, {})
    return Revision(spec=parsed, docker_wording=docker_json.wording_of(sent, parsed))


def shown(revision: Revision, defaults: bool = False) -> Any:
    return json.loads(docker_json.encode(docker_json.revision_spec(revision, defaults)))


@pytest.mark.parametrize(
    "body",
    [
        spec({}, {}, {}),
        spec({"StopGracePeriod": 10 * SECOND, "Init": False, "DNSConfig": {}, "Healthcheck": {}}, {}, {}),
        spec({"CapabilityAdd": ["NET_ADMIN", "cap_chown"], "CapabilityDrop": ["all"]}, {}, {}),
        spec({"Hosts": ["10.0.0.7 db cache"], "OpenStdin": True}, {}, {}),
        spec(
            {"Mounts": [TMPFS, TMPFS | {"TmpfsOptions": {"Mode": 0o1777, "Options": [["noexec"]]}}]}, {}, {}
        ),
        spec({"Mounts": [{"Type": "volume", "Target": "/v", "VolumeOptions": {}}]}, {}, {}),
        spec({}, {"RestartPolicy": {"Condition": "any", "MaxAttempts": 0}}, {}),
        spec(
            {},
            {"RestartPolicy": {"Condition": "any", "MaxAttempts": 0, "Delay": 5 * SECOND, "Window": 0}},
            {},
        ),
        spec({}, {"Resources": {"Limits": {"MemoryBytes": 2**30}}, "Placement": {}, "LogDriver": {}}, {}),
        spec({}, {}, {"UpdateConfig": RULES, "RollbackConfig": RULES | {"Monitor": 5 * SECOND}}),
    ],
)
def test_what_was_sent_is_given_back(body: dict[str, Any]) -> None:
    assert shown(stored(body)) == body


def test_what_docker_completes_is_completed() -> None:
    sent = {"Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": "nginx:1"}}}
    assert shown(stored(sent | {"UpdateConfig": {"Parallelism": 1}})) == spec({}, {}, {"UpdateConfig": RULES})


def test_defaults_are_inserted_on_request() -> None:
    found = shown(stored(spec({"CapabilityAdd": ["NET_ADMIN"]}, {}, {"UpdateConfig": RULES})), defaults=True)
    assert found["UpdateConfig"] == found["RollbackConfig"] == RULES | {"Monitor": 5 * SECOND}
    assert found["TaskTemplate"]["ContainerSpec"]["CapabilityAdd"] == ["NET_ADMIN"]


def test_a_wording_hides_nothing_that_covey_changes_later() -> None:
    before = stored(spec({"CapabilityAdd": ["NET_ADMIN"], "CapabilityDrop": ["MKNOD"]}, {}, {}))
    changes: dict[str, Any] = {"image": "nginx:2", "image_digest": "sha256:2", "capability_add": ("CHOWN",)}
    container = replace(before.spec.task.container, stop_grace_ns=1, **changes)
    after = replace(before, spec=replace(before.spec, task=replace(before.spec.task, container=container)))
    changed = {"Image": "nginx:2@sha256:2", "CapabilityAdd": ["CAP_CHOWN"], "StopGracePeriod": 1}
    assert shown(after) == spec(changed | {"CapabilityDrop": ["MKNOD"]}, {}, {})


def test_a_wording_has_no_environment() -> None:
    assert "hunter2" not in stored(spec({"Env": ["PASSWORD=hunter2"]}, {}, {})).docker_wording
