"""What `covey run` makes of its options, and of how a task ended."""

import shlex

import pytest

from cli.app import run_command
from cli.commands.container.run import run, spec_of
from covey.client.views import ServiceDetail
from covey.model.objects import Revision, Service, Task, TaskStatus
from covey.model.one_offs import as_one_off, exit_code_of, why_ended
from covey.model.specs import (
    ContainerSpec,
    Device,
    EndpointSpec,
    FileReference,
    HealthCheck,
    Mount,
    NetworkAttachmentSpec,
    PortConfig,
    ServiceSpec,
    TaskSpec,
)
from covey.model.stacks import NAMESPACE_LABEL
from covey.model.states import MountKind, TaskState
from covey.validation.validate import check_service

WEB = ServiceSpec(
    name="shop_web",
    labels={NAMESPACE_LABEL: "shop", "traefik.enable": "true"},
    task=TaskSpec(
        container=ContainerSpec(
            image="web:1",
            image_digest=f"sha256:{'a' * 64}",
            args=("serve",),
            env=("A=1", "B=2"),
            labels={"traefik.enable": "true"},
            mounts=(Mount(MountKind.VOLUME, "data", "/data"),),
            secrets=(FileReference("id", "password", 2),),
            health=HealthCheck(("CMD", "check")),
        ),
        networks=(NetworkAttachmentSpec("net", ("web",)),),
    ),
    endpoint=EndpointSpec(ports=(PortConfig(target_port=80, published_port=80),)),
)


def spec_for(typed: str, like: ServiceSpec | None = None) -> ServiceSpec:
    model = like and ServiceDetail(Service(name=like.name), Revision(spec=like))
    spec = as_one_off(spec_of(run.make_context("run", shlex.split(typed)).params, model))
    check_service(spec)
    return spec


def test_dockers_flags_set_the_fields_of_a_service() -> None:
    spec = spec_for(
        "-it --rm=true -m 64m --cpus=0.5 -v data:/d:ro --tmpfs /run -l a=b --add-host db:10.0.0.1 -h box --net n "
        "--network-alias x --stop-timeout 3 --group-add wheel reg.example/tools:1 sh -c 'ls -l' --rm"
    )
    container, limits = spec.task.container, spec.task.resources.limits
    assert spec.name.startswith("tools-")
    assert (limits.memory_bytes, limits.nano_cpus, container.stop_grace_ns) == (
        64 << 20,
        5 * 10**8,
        3 * 10**9,
    )
    assert [(each.target, each.read_only) for each in container.mounts] == [("/d", True), ("/run", False)]
    assert (spec.labels, container.labels, container.hostname) == ({}, {"a": "b"}, "box")
    assert (container.hosts, container.groups) == (("db:10.0.0.1",), ("wheel",))
    assert spec.task.networks == (NetworkAttachmentSpec("n", ("x",)),)
    assert container.args == ("sh", "-c", "ls -l", "--rm")


def test_a_task_like_a_service_has_nothing_that_brings_requests() -> None:
    spec = spec_for("--like shop_web -e B=3 migrate", WEB)
    container, model = spec.task.container, WEB.task.container
    assert (container.image_digest, container.secrets) == (model.image_digest, model.secrets)
    assert (container.env, container.args) == (("A=1", "B=3"), ("migrate",))
    assert spec.task.networks == (NetworkAttachmentSpec("net"),)
    assert spec.labels == {NAMESPACE_LABEL: "shop"}
    assert (spec.endpoint.ports, container.labels, container.mounts) == ((), {}, ())
    assert container.health == HealthCheck(("NONE",))


def test_a_task_like_a_service_does_not_answer_to_its_host_name() -> None:
    named = ServiceSpec("db", task=TaskSpec(ContainerSpec(image="db:1", hostname="db")))
    assert spec_for("--like db pg_dump", named).task.container.hostname == ""
    assert spec_for("--like db --hostname dump pg_dump", named).task.container.hostname == "dump"


TRUSTED = ServiceSpec(
    name="probe",
    task=TaskSpec(
        container=ContainerSpec(
            image="a:1", privileged=True, pid_mode="host", ipc_mode="host", devices=(Device("/dev/fuse"),)
        ),
        networks=(NetworkAttachmentSpec("host"),),
    ),
)


@pytest.mark.parametrize(
    ("typed", "taken"),
    [
        ("", "--privileged, --pid host, --ipc host, --device /dev/fuse, --network host"),
        ("--no-privileged --pid private --ipc private", "--device /dev/fuse, --network host"),
        ("--privileged --pid host --network host --device /dev/kvm", "--ipc host, --device /dev/fuse"),
    ],
)
def test_access_to_the_node_that_comes_from_the_service_is_named(
    typed: str, taken: str, capsys: pytest.CaptureFixture[str]
) -> None:
    container = spec_for(f"--like probe {typed}", TRUSTED).task.container
    assert (container.privileged, container.devices[0]) == (
        "--no-privileged" not in typed,
        Device("/dev/fuse"),
    )
    assert capsys.readouterr() == ("", f"Warning: the container inherits host access from probe: {taken}\n")


def test_a_service_without_access_to_its_node_gives_no_warning(capsys: pytest.CaptureFixture[str]) -> None:
    spec_for("--like shop_web --privileged", WEB)
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize(
    ("typed", "entrypoint", "args"),
    [("", (), ("serve",)), ("--entrypoint sh", ("sh",), ()), ("--entrypoint '' ls /", ("ls", "/"), ())],
)
def test_the_command_replaces_that_of_the_service(
    typed: str, entrypoint: tuple[str, ...], args: tuple[str, ...]
) -> None:
    container = spec_for(f"--like shop_web {typed}", WEB).task.container
    assert (container.command, container.args) == (entrypoint, args)


@pytest.mark.parametrize(
    ("typed", "says"),
    [
        ("", "the image is missing"),
        ("--gpus all img", "--gpus: use --generic-resource gpu=1"),
        ("--pid=container:db img", "works only together with --network container:db"),
        ("--cpu-rt-period 1 img", "--cpu-rt-period"),
        ("--restart sometimes img", "'sometimes' is not a restart policy"),
        ("--network-alias x img", "add --network"),
        ("--entrypoint '' img", "add a command"),
        ("-v a:/d --tmpfs /d img", "/d is mounted twice"),
        ("img", "/nonexistent"),
    ],
)
def test_errors_of_covey_itself_are_125(typed: str, says: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run_command(["-H", "unix:///nonexistent/covey.sock", "run", *shlex.split(typed)]) == 125
    assert says in " ".join(capsys.readouterr().err.split())


@pytest.mark.parametrize(
    ("err", "exit_code", "code", "says_why"),
    [
        ("exit code 3", 3, 3, False),
        ("exit code 137 (signal 9): it ran out of memory", 137, 137, True),
        ('container x cannot be created: exec: "a": executable file not found in $PATH', None, 127, True),
        ("container x cannot be created: /a needs the interpreter '/b', which is not there", None, 127, True),
        ('container x cannot be created: exec: "/etc": permission denied', None, 126, True),
        ("container x cannot be created: chdir to cwd: no such file or directory", None, 125, True),
        ("image executable:1: not found", None, 125, True),
    ],
)
def test_exit_codes_are_dockers(err: str, exit_code: int | None, code: int, says_why: bool) -> None:
    task = Task(status=TaskStatus(TaskState.FAILED, err=err, exit_code=exit_code))
    assert (exit_code_of(task), why_ended(task)) == (code, err if says_why else "")
