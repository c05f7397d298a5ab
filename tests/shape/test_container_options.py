"""Each field of a container's spec can be set wherever containers are described, or is listed here as an exception.

Stack files are covered by `tests/unit/compose/test_compose_coverage.py`.
"""

import json
from collections.abc import Callable
from typing import Any

import click
import pytest
from msgspec.structs import replace

from cli.app import covey
from cli.compose.grants import needed_grants
from cli.compose.stack import PASS_THROUGH, ComposeService
from cli.docker_words import FLAGS
from covey import docker_json
from covey.client.node_containers import ContainerHealth, NodeContainer
from covey.docker_json.parse import decode
from covey.docker_json.parse.one_offs import DockerContainerCreate, one_off_spec
from covey.docker_json.parse.services import new_service
from covey.model import specs as model
from covey.model.containers.node_access import needs_of
from covey.model.objects import Revision, Task
from covey.model.states import HealthState, MountKind, PullPolicy
from covey.option import DeclaredField, fields_of, leaves

FIELDS = {field.name: field for field in fields_of(model.ContainerSpec)}
_SAMPLES_BY_TYPE: dict[type, Any] = {
    str: "a",
    bool: True,
    int: 77,
    PullPolicy: PullPolicy.NEVER,
    model.Mount: model.Mount(MountKind.VOLUME, "data", "/data"),
    model.Ulimit: model.Ulimit("nproc", 1, 2),
    model.DnsConfig: model.DnsConfig(("10.0.0.53",), ("example.com",), ("rotate",)),
    model.RegistryAuth: model.RegistryAuth("a", "b"),
    model.HealthCheck: model.HealthCheck(("CMD", "a"), 1, 2, 3, 4, 5),
    model.FileReference: model.FileReference("id", "a", target="/a"),
    model.LogConfig: model.LogConfig("local", {"max-size": "1m"}),
    model.Device: model.Device("/dev/a", "/dev/b", "r"),
    model.DeviceRate: model.DeviceRate("/dev/a", 9),
}
_SAMPLES: dict[str, Any] = {
    "image": "other:1",
    "image_digest": f"sha256:{'a' * 64}",
    "env": ("A=b",),
    "hosts": ("db:10.0.0.9",),
    "stop_grace_ns": 3 * 10**9,
    "capability_add": ("NET_ADMIN",),
    "capability_drop": ("MKNOD",),
    "seccomp_profile": '{"defaultAction":"SCMP_ACT_ALLOW","syscalls":[]}',
    "apparmor_profile": "unconfined",
    "pid_mode": "host",
    "ipc_mode": "host",
    "userns_mode": "private",
}


def container_with(field: DeclaredField) -> model.ContainerSpec:
    """Return a container in which this field has another value than its default."""
    one = _SAMPLES_BY_TYPE[field.element]
    value = _SAMPLES.get(field.name, {None: one, tuple: (one,), dict: {"a": one}}[field.container])
    assert value != field.default, f"add a sample for {field.name}"
    # `StdinOnce` means nothing alone
    plain = model.ContainerSpec(image="web:1", open_stdin=field.name == "stdin_once")
    return replace(plain, **{field.name: value})


# --- commands --------------------------------------------------------------------------------------

_NO_FLAG = {
    "image_digest",  # managers set these
    "image_from_cluster",
    "open_stdin",  # `covey run -i`
    "stdin_once",
}
_OTHER_FLAGS = {
    "registry_auth": ["with-registry-auth"],
    **{name: ["security-opt"] for name in ("seccomp_unconfined", "seccomp_profile", "apparmor_profile")},
}


def flags_of(words: str) -> set[str]:
    command: Any = covey
    for word in words.split():
        command = command.get_command(click.Context(command), word)
    names = (each.name.replace("_", "-") for each in command.params)
    return {form for name in names for form in (name, name.removesuffix("-add"))}


@pytest.mark.parametrize(
    ("command", "without"),
    [
        ("service create", _NO_FLAG),
        ("service update", _NO_FLAG),
        ("run", _NO_FLAG | {"image", "args", "stop_grace_ns"}),  # its arguments, and --stop-timeout
    ],
)
def test_a_command_has_a_flag_for_each_field(command: str, without: set[str]) -> None:
    flags = flags_of(command)
    missing = {
        name
        for name, field in FIELDS.items()
        if not flags.issuperset(_OTHER_FLAGS.get(name) or (each.label for each in leaves([field])))
    }
    assert missing == without


@pytest.mark.parametrize(("command", "group"), [("service create", "service"), ("run", "run")])
def test_no_flag_of_a_field_is_listed_as_one_that_covey_lacks(command: str, group: str) -> None:
    labels = flags_of(command) & {each.label for each in leaves(list(FIELDS.values()))}
    assert not {f"--{label}" for label in labels} & FLAGS[group].keys()


# --- Docker's API ----------------------------------------------------------------------------------


def through_a_service(container: model.ContainerSpec) -> model.ContainerSpec:
    """Return what a client creates that sends what `docker service inspect` shows."""
    shown = docker_json.service_spec(model.ServiceSpec("web", task=model.TaskSpec(container)))
    return new_service(decode(docker_json.encode(shown), docker_json.DockerServiceSpec), {}).task.container


def through_a_container(container: model.ContainerSpec) -> model.ContainerSpec:
    """Return what a client runs that sends what `docker inspect` shows."""
    running = NodeContainer(
        id="t1",
        task=Task("t1"),
        revision=Revision(spec=model.ServiceSpec("web", task=model.TaskSpec(container))),
        argv=(*container.command, *container.args),
        entrypoint=container.command,
        env=container.env,
        labels=container.labels,
        user=container.user,
        workdir=container.workdir,
        hostname=container.hostname,
        health=container.health and ContainerHealth(HealthState.HEALTHY, check=container.health),
    )
    shown = json.loads(docker_json.encode(docker_json.inspected_container(running)))
    body = json.dumps({**shown["Config"], "HostConfig": shown["HostConfig"]}).encode()
    found = one_off_spec(decode(body, DockerContainerCreate), "web").task.container
    return replace(found, labels={key: text for key, text in found.labels.items() if "swarm" not in key})


_NOT_IN_JSON = {"registry_auth", "pull", "image_from_cluster"}
_NOT_OF_DOCKERS_SERVICES = {  # `docker service update` keeps their values
    *(
        "shm_bytes",
        "open_stdin",
        "stdin_once",
        "devices",
        "privileged",
        "pid_mode",
        "ipc_mode",
        "userns_mode",
        "blkio_weight",
    ),
    *("device_read_bps", "device_write_bps", "device_read_iops", "device_write_iops"),
}
_NOT_OF_DOCKERS_CONTAINERS = {"secrets", "configs"}


@pytest.mark.parametrize(
    ("through", "without"),
    [(through_a_service, _NOT_OF_DOCKERS_SERVICES), (through_a_container, _NOT_OF_DOCKERS_CONTAINERS)],
)
def test_dockers_api_shows_and_takes_each_field(
    through: Callable[[model.ContainerSpec], model.ContainerSpec], without: set[str]
) -> None:
    sent = {name: container_with(field) for name, field in FIELDS.items()}
    lost = {name for name, each in sent.items() if getattr(through(each), name) != getattr(each, name)}
    assert lost == without | _NOT_IN_JSON


# --- access to nodes -------------------------------------------------------------------------------


@pytest.mark.parametrize("key", PASS_THROUGH)
def test_a_key_needs_a_grant_if_nodes_must_allow_it(key: str) -> None:
    field = FIELDS[PASS_THROUGH[key][1].field]
    container = container_with(field)
    assert needed_grants(ComposeService(**{key: getattr(container, field.name)})) == needs_of(container)
