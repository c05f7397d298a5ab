"""Invalid services, each with the message that refuses it; and a check that every field has a test."""

import math
import typing
from collections.abc import Iterator
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument
from covey.model.specs import (
    ContainerSpec,
    Dependency,
    EndpointSpec,
    GenericResource,
    HealthCheck,
    HttpRoute,
    Mount,
    NetworkAttachmentSpec,
    NodeSpec,
    Placement,
    Platform,
    PortConfig,
    RegistryAuth,
    ResourceRequirements,
    Resources,
    ServiceMode,
    ServiceSpec,
    SpreadPreference,
    UpdateConfig,
)
from covey.model.states import (
    Affinity,
    DependencyCondition,
    EndpointMode,
    FailureAction,
    MeshMode,
    MountKind,
    PublishMode,
    ServiceModeKind,
    UpdateOrder,
)
from covey.validation import validate
from tests.support.planners.bad_values import BAD, put
from tests.support.planners.valid_service import VALID, container, of_mode, ports, task

M = ServiceModeKind
START_FIRST = UpdateConfig(order=UpdateOrder.START_FIRST)
HOST_PORT = PortConfig(target_port=80, published_port=8080, publish_mode=PublishMode.HOST)


def health(*test: str, **fields: int) -> ServiceSpec:
    return container(health=HealthCheck(test=test, **fields))


def reserved(*generic: GenericResource) -> ServiceSpec:
    return task(resources=ResourceRequirements(reservations=Resources(generic=generic)))


def asking(*constraints: str) -> ServiceSpec:
    return task(placement=Placement(constraints=constraints))


def job(**changes: Any) -> ServiceSpec:
    return replace(of_mode(M.REPLICATED_JOB, total_completions=3, max_concurrent=2), **changes)


UNSOUND = {
    # modes and jobs
    "replicas: 5 does not apply to mode global, which runs one task on each node; remove it": of_mode(
        M.GLOBAL, replicas=5
    ),
    "replicas: 5 does not apply to mode replicated-job; use total-completions and max-concurrent": of_mode(
        M.REPLICATED_JOB, replicas=5
    ),
    "replicas: 2 does not apply to mode global-job, which runs one task on each node; remove it": of_mode(
        M.GLOBAL_JOB, replicas=2
    ),
    "max-concurrent: 4 is more than the 3 tasks that must complete; use 3 or less": of_mode(
        M.REPLICATED_JOB, total_completions=3, max_concurrent=4
    ),
    "total-completions: -1 is out of range; use 0 to 100000": of_mode(M.REPLICATED_JOB, total_completions=-1),
    "max-concurrent: -2 is out of range; use 0 to 100000": of_mode(M.REPLICATED_JOB, max_concurrent=-2),
    "max-concurrent: 2 only applies to mode replicated-job, not to replicated; remove it": of_mode(
        M.REPLICATED, max_concurrent=2
    ),
    "total-completions: 2 only applies to mode replicated-job, not to global-job; remove it": of_mode(
        M.GLOBAL_JOB, total_completions=2
    ),
    "update-order: 'start-first' does not apply to a replicated-job, which an update restarts as a whole;": job(
        update=START_FIRST
    ),
    "update-parallelism: 2 does not apply to a global-job, which an update restarts as a whole; remove it": replace(
        of_mode(M.GLOBAL_JOB), update=UpdateConfig(parallelism=2)
    ),
    "update-delay: 1 does not apply to a replicated-job, which an update restarts as a whole; remove it": job(
        update=UpdateConfig(delay_ns=1)
    ),
    "update-failure-action: 'rollback' does not apply to a replicated-job, which an update restarts as a whole;": job(
        update=UpdateConfig(failure_action=FailureAction.ROLLBACK)
    ),
    "rollback-max-failure-ratio: 0.5 does not apply to a replicated-job, which an update restarts as a whole;": job(
        rollback=UpdateConfig(max_failure_ratio=0.5)
    ),
    "replicas-max-per-node: 1 does not apply to global services, which run one task on each node; remove it": replace(
        task(placement=Placement(max_replicas_per_node=1)), mode=ServiceMode(kind=M.GLOBAL)
    ),
    # rollouts
    "update-delay: -1 is negative; use 0 or more (0 means no delay)": replace(
        VALID, update=UpdateConfig(delay_ns=-1)
    ),
    "rollback-monitor: -1 is negative": replace(VALID, rollback=UpdateConfig(monitor_ns=-1)),
    "update-start-deadline: -1 is negative; use 0 or more (0 means no deadline)": replace(
        VALID, update=UpdateConfig(start_deadline_ns=-1)
    ),
    "update-max-failure-ratio: 1.1 is out of range; use 0 to 1 (0.1 tolerates one failure in ten)": replace(
        VALID, update=UpdateConfig(max_failure_ratio=1.1)
    ),
    "update-max-failure-ratio: nan is out of range; use 0 to 1 (0.1 tolerates one failure in ten)": replace(
        VALID, update=UpdateConfig(max_failure_ratio=math.nan)
    ),
    "rollback-failure-action: 'rollback' is not possible, as a rollback cannot be rolled back; use pause": replace(
        VALID, rollback=UpdateConfig(failure_action=FailureAction.ROLLBACK)
    ),
    "update-order: 'start-first' does not work for a global service with the host-mode port 8080, as a": replace(
        of_mode(M.GLOBAL), endpoint=EndpointSpec(ports=(HOST_PORT,)), update=START_FIRST
    ),
    "rollback-order: 'start-first' does not work for a global service with the host-mode port 80, as a": replace(
        of_mode(M.GLOBAL),
        endpoint=EndpointSpec(ports=(replace(HOST_PORT, published_port=0),)),
        rollback=START_FIRST,
    ),
    "drain-time: -1 is negative; use 0 or more (0 stops tasks without waiting for their connections)": replace(
        VALID, endpoint=EndpointSpec(drain_ns=-1)
    ),
    # health
    "health-interval: '999us999ns' is below the minimum of 1ms; use 0 for the image's value or Docker's": health(
        interval_ns=999_999
    ),
    "health-timeout: '1ns' is below the minimum of 1ms; use 0 for the image's value or Docker's default": health(
        timeout_ns=1
    ),
    "health-start-period: '-1 ns' is below the minimum of 1ms; use 0 for the image's value or Docker's default": health(
        start_period_ns=-1
    ),
    "health-start-interval: '5ns' is below the minimum of 1ms; use 0 for the image's value or Docker's default": health(
        start_interval_ns=5
    ),
    "health-retries: -1 is negative; use 0 or more (0 means the image's value, or 3)": health(retries=-1),
    "health-cmd: 'curl' is not a type of health check; start with NONE, CMD or CMD-SHELL": health(
        "curl", "-f"
    ),
    "health-cmd: 'CMD' has the wrong number of words; use NONE alone, CMD and a program with arguments, or": health(
        "CMD"
    ),
    "health-cmd: 'CMD-SHELL' has the wrong number of words; use NONE alone, CMD and a program with arguments, or": health(
        "CMD-SHELL", "a", "b"
    ),
    "health-cmd: 'NONE' has the wrong number of words; use NONE alone, CMD and a program with arguments, or": health(
        "NONE", "x"
    ),
    "health-cmd: ' ' is an empty command; give a command, or use --no-healthcheck": health("CMD-SHELL", " "),
    "health-cmd: 'a\\x00b' contains a zero byte; remove it": health("CMD", "a\0b"),
    "no-healthcheck: 'NONE' cannot be combined with other settings of the health check; remove those": health(
        "NONE", retries=3
    ),
    # resources
    "generic-resource: 'gpu=0' is out of range; use 1 to 1000000, or leave it out": reserved(
        GenericResource("gpu")
    ),
    "generic-resource: 'gpu=-3' is out of range; use 1 to 1000000, or leave it out": reserved(
        GenericResource("gpu", count=-3)
    ),
    "generic-resource: 'g pu' is not a kind of resource; use up to 63 letters": reserved(
        GenericResource("g pu", count=1)
    ),
    "generic-resource: '' is not a kind": reserved(GenericResource(count=1)),
    "generic-resource: 'gpu=UUID-1' names a single resource, but only a number can be reserved; use gpu=1": reserved(
        GenericResource("gpu", "UUID-1", 1)
    ),
    "generic-resource: 'gpu' is reserved twice; reserve the total number once": reserved(
        *[GenericResource("gpu", count=n) for n in (1, 2)]
    ),
    "limit-generic-resource: 'gpu=1' can only be reserved, not limited; use --generic-resource gpu=2": task(
        resources=ResourceRequirements(limits=Resources(generic=(GenericResource("gpu", count=1),)))
    ),
    "reserve-pids: 5 cannot be reserved; use limit-pids": task(
        resources=ResourceRequirements(reservations=Resources(pids=5))
    ),
    "limit-pids: -1 is negative; use 0 or more (0 means no limit)": task(
        resources=ResourceRequirements(limits=Resources(pids=-1))
    ),
    "reserve-cpu: -1.0 is below the minimum of 0.001 CPUs; use that or more, or leave it out": task(
        resources=ResourceRequirements(reservations=Resources(nano_cpus=-(10**9)))
    ),
    "limit-memory: 4194303 bytes are below the minimum of 4 MiB; use that or more, or leave it out": task(
        resources=ResourceRequirements(limits=Resources(memory_bytes=(4 << 20) - 1))
    ),
    "reserve-memory: 8388608 is more than the limit of 4194304 bytes; reserve less": task(
        resources=ResourceRequirements(Resources(memory_bytes=4 << 20), Resources(memory_bytes=8 << 20))
    ),
    # the container
    "hostname: 'web-{{.Task.Slt}}' names .Task.Slt, which does not exist; valid fields: .Service.ID": container(
        hostname="web-{{.Task.Slt}}"
    ),
    "env A: the value has an unclosed": container(env=("A={{.Task.Slot",)),
    "mount source: '{{env \"HOME\"}}' calls 'env', which is not a function here": container(
        mounts=(Mount(kind=MountKind.VOLUME, source='{{env "HOME"}}', target="/d"),)
    ),
    "mount target: '{{.Service.Name}}' becomes 'web', which is not an absolute path": container(
        mounts=(Mount(kind=MountKind.VOLUME, target="{{.Service.Name}}"),)
    ),
    "user: 'a b' is not a valid user; write NAME or UID, optionally with :GROUP": container(user="a b"),
    "group: 'a:b' is not a valid group; write a name or a number": container(groups=("a:b",)),
    "registry-auth: '' has neither user name nor password; log in to the registry again": container(
        registry_auth=RegistryAuth()
    ),
    "mount: '/d' has volume-nocopy, which only works for volumes; use type=volume, or remove it": container(
        mounts=(Mount(source="/srv", target="/d", no_copy=True),)
    ),
    **{
        says: container(mounts=(Mount(MountKind.VOLUME, "data", "/d", volume_options=options),))
        for says, options in {
            "volume-opt: 'type, o' needs device, too; write it like type=nfs, device=:/export": {
                "type": "nfs",
                "o": "addr=10.1.0.9",
            },
            "volume-opt: 'device=data' is not an absolute path on the node": {
                "type": "none",
                "device": "data",
                "o": "bind",
            },
            "volume-opt: 'type=none' needs o=bind, too": {"type": "none", "device": "/srv", "o": "rw"},
            "volume-opt: 'size' is not a volume option; use type, device and o": {"size": "1g"},
        }.items()
    },
    "the seccomp profile has the action 'ALLOW'; use one of SCMP_ACT_ALLOW": container(
        seccomp_profile='{"defaultAction": "ALLOW", "syscalls": []}'
    ),
    "the seccomp profile '[1]' cannot be used: Expected `object`": container(seccomp_profile="[1]"),
    "mount: '/d' is the target of two mounts; use another target for one of them": container(
        mounts=(Mount(source="/a", target="/d"), Mount(source="/b", target="/d/"))
    ),
    "mount: '/d/e' is the target of two mounts; use another target for one of them": container(
        mounts=(Mount(source="/a", target="/d//e"), Mount(source="/b", target="/d/./e/"))
    ),
    "mount target: '/.' is not an absolute path inside the container; write it like /data": container(
        mounts=(Mount(source="/a", target="/."),)
    ),
    "mount target: '/d/../..' contains ..; use a path without it": container(
        mounts=(Mount(source="/a", target="/d/../.."),)
    ),
    f"hostname: '{{{{.Service.Name}}}}-{{{{.Task.Slot}}}}' becomes '{'w' * 60}-1000', which is not a host name": replace(
        container(hostname="{{.Service.Name}}-{{.Task.Slot}}"), name="w" * 60, mode=ServiceMode(replicas=1000)
    ),
    **{
        f"network alias: '{alias}' is not a DNS name; use up to 253 characters: words of letters, digits, - and _": task(
            networks=(NetworkAttachmentSpec("n1", (alias,)),)
        )
        for alias in (
            "",
            "a..b",
            "web.example.com.",
            "*.example.com",
            "_http._tcp.web",
            "w" * 64,
            "a." * 127 + "b",
        )
    },
    # placement and the rest
    "publish: '80/tcp' is published twice; use another port for one of them, or a different address for each": ports(
        PortConfig(target_port=80, published_port=80),
        PortConfig(target_port=81, published_port=80, publish_mode=PublishMode.HOST),
    ),
    "constraint: 'node.role == worker' contradicts 'node.role == manager': no node can meet both; remove one": asking(
        "node.role==manager", "node.role==worker"
    ),
    "constraint: 'node.labels.a != B' contradicts 'node.labels.a == b'": asking(
        "node.labels.a!=B", "node.labels.a==b"
    ),
    "constraint: 'node.platform.arch == arm64' contradicts 'node.platform.arch == x86_64'": asking(
        "node.platform.arch==x86_64", "node.platform.arch==arm64"
    ),
    "constraint: 'node.ip == 10.2.0.0/16' contradicts 'node.ip == 10.1.0.0/16'": asking(
        "node.ip==10.1.0.0/16", "node.ip==10.2.0.0/16"
    ),
    "constraint: 'node.ip != 10.0.0.0/8' contradicts 'node.ip == 10.1.0.0/16'": asking(
        "node.ip!=10.0.0.0/8", "node.ip==10.1.0.0/16"
    ),
    "constraint: 'node.role != manager, node.role != worker' excludes every node; remove one of them": asking(
        "node.role!=worker", "node.role!=manager"
    ),
    "placement-pref: 'node.labels.rack' is given twice": task(
        placement=Placement(preferences=(SpreadPreference("node.labels.rack"),) * 2)
    ),
    "placement-pref: 'node.labels.a==b' is not node.labels.NAME or engine.labels.NAME; write": task(
        placement=Placement(preferences=(SpreadPreference("node.labels.a==b"),))
    ),
    "replicas-max-per-node: -1 is negative": task(placement=Placement(max_replicas_per_node=-1)),
    "data-wait: '-1s' is not a time to wait; use 0s or more, or forever": task(
        placement=Placement(data_wait_ns=-(10**9))
    ),
    "platform: '/' is not a platform; write one like linux/amd64": task(
        placement=Placement(platforms=(Platform(),))
    ),
    "platform: 'linux/x 86' is not": task(placement=Placement(platforms=(Platform("linux", "x 86"),))),
    "publish name: 'a b' is not a valid name; use up to 63 letters, digits, - and _, starting and ending with a": ports(
        PortConfig(name="a b", target_port=80)
    ),
    "publish mesh: 'local' does not work with mode=host, which does not use the routing mesh; remove one of": ports(
        replace(HOST_PORT, mesh=MeshMode.LOCAL)
    ),
    "publish health-port: 70000 is not a port": ports(
        PortConfig(target_port=80, mesh=MeshMode.LOCAL, health_port=70000)
    ),
    "publish health-port: 8090 only works with mesh=local, as otherwise every node answers; add mesh=local, or": ports(
        PortConfig(target_port=80, health_port=8090)
    ),
    "publish: '8090/tcp' is published twice": ports(
        PortConfig(target_port=80, mesh=MeshMode.LOCAL, health_port=8090),
        PortConfig(target_port=81, published_port=8090),
    ),
    "publish: 2377 is used by Covey for the managers; use another port": ports(
        PortConfig(target_port=80, mesh=MeshMode.LOCAL, health_port=2377)
    ),
    "published-address: 'one' is not an IP address; use one of your nodes, like 192.0.2.1": ports(
        replace(HOST_PORT, published_address="one")
    ),
    "published-address: 'fd00:0::1' is not in the canonical form of addresses; write fd00::1": ports(
        replace(HOST_PORT, published_address="fd00:0::1")
    ),
    "published-address: 'fe80::1' cannot be the address of a node; use one of your nodes, like 192.0.2.1": ports(
        replace(HOST_PORT, published_address="fe80::1")
    ),
    "published-address: '::' means all addresses, which is the default; remove it": ports(
        replace(HOST_PORT, published_address="::")
    ),
    "published-address: '0.0.0.0' means all addresses, which is the default; remove it": ports(
        replace(HOST_PORT, published_address="0.0.0.0")
    ),
    "published-address: '224.0.0.1' cannot be the address of a node; use one of your nodes, like 192.0.2.1": ports(
        replace(HOST_PORT, published_address="224.0.0.1")
    ),
    "publish: '8080/tcp' is published twice; use another port for one of them, or a different address for each": ports(
        HOST_PORT, replace(HOST_PORT, target_port=81, published_address="192.0.2.1")
    ),
    "affinity: 'client' does not work with endpoint-mode dnsrr, where clients choose the task; use": replace(
        VALID, endpoint=EndpointSpec(mode=EndpointMode.DNSRR, affinity=Affinity.CLIENT)
    ),
    "force: -1 is negative": task(force_update=-1),
    "depends-on: 'db' is given twice; give it once, with the stricter condition": replace(
        VALID, depends_on=(Dependency("db"), Dependency("db", DependencyCondition.SERVICE_HEALTHY))
    ),
}


@pytest.mark.parametrize("sentence", UNSOUND)
def test_invalid_services_are_refused_with_field_value_and_remedy(sentence: str) -> None:
    with pytest.raises(InvalidArgument) as refusal:
        validate.check_service(UNSOUND[sentence])
    assert sentence in str(refusal.value)


@pytest.mark.parametrize(
    "valid",
    [
        VALID,
        job(),
        of_mode(M.REPLICATED_JOB),
        of_mode(M.REPLICATED_JOB, max_concurrent=7),
        of_mode(M.REPLICATED_JOB, replicas=0, total_completions=3),
        of_mode(M.GLOBAL_JOB),
        of_mode(M.GLOBAL, replicas=0),
        replace(VALID, update=START_FIRST, endpoint=EndpointSpec(ports=(HOST_PORT,))),
        replace(VALID, update=UpdateConfig(parallelism=0, max_failure_ratio=1.0, start_deadline_ns=0)),
        health(),
        health("NONE"),
        health("CMD", "check", ""),
        health(interval_ns=limits.health_check_ns_min, start_period_ns=10**9),
        container(registry_auth=RegistryAuth("alice", "")),
        container(registry_auth=RegistryAuth("", "token")),
        container(hostname="{{.Node.Labels.name}}"),
        task(networks=(NetworkAttachmentSpec("n1", ("db_1", "web.example.com", "a." * 126 + "b")),)),
        ports(*[replace(HOST_PORT, published_address=each) for each in ("127.0.0.1", "192.0.2.1")]),
        replace(VALID, endpoint=EndpointSpec(affinity=Affinity.CLIENT)),
        asking("node.labels.a==b", "node.labels.a == B", "node.labels.a!=c", "node.labels.b==c"),
        asking("node.platform.arch==x86_64", "node.platform.arch==amd64"),
        asking("node.ip==10.1.0.0/16", "node.ip==10.1.2.0/24", "node.ip!=10.1.2.3", "node.ip!=fd00::/8"),
        task(
            placement=Placement(
                preferences=(SpreadPreference("Node.Labels.a"), SpreadPreference("engine.labels.a"))
            )
        ),
    ],
)
def test_valid_services_are_accepted(valid: ServiceSpec) -> None:
    validate.check_service(valid)


def test_a_huge_service_is_refused_before_other_checks() -> None:
    mounts = tuple(Mount(source=f"/{'x' * 50}{n}", target=f"/{n}") for n in range(100_000))
    with pytest.raises(InvalidArgument, match="; move data into the image or a volume"):
        validate.check_service(container(mounts=mounts, env=("=",)))


def test_a_negative_drain_deadline_is_refused() -> None:
    with pytest.raises(InvalidArgument, match="drain-deadline: -1 is negative; use 0 or more"):
        validate.check_node(NodeSpec(drain_deadline_ns=-1))
    validate.check_node(NodeSpec(drain_deadline_ns=0))


def test_constraints_with_many_spaces_are_parsed_fast() -> None:
    spaced = "node.id == a" + " " * 200_000 + "="
    with pytest.raises(InvalidArgument):
        validate.check_service(task(placement=Placement(constraints=(spaced,))))


# --- every field -----------------------------------------------------------------------------------

"""For each field a value that no service may have by itself; None where the type holds none."""


def leaves(kind: type[msgspec.Struct], prefix: str = "") -> Iterator[str]:
    """Name every field of a struct and of those within; `[]` is for the elements of a tuple."""
    for name, annotation in typing.get_type_hints(kind).items():
        arguments = [a for a in typing.get_args(annotation) if a not in (type(None), Ellipsis)]
        inner = annotation if isinstance(annotation, type) else (arguments or [annotation])[0]
        mark = "[]" if typing.get_origin(annotation) is tuple else ""
        if isinstance(inner, type) and issubclass(inner, msgspec.Struct):
            yield from leaves(inner, f"{prefix}{name}{mark}.")
        else:
            yield f"{prefix}{name}"


def test_every_field_of_a_service_is_listed_here() -> None:
    assert sorted(leaves(ServiceSpec)) == sorted(BAD)


@pytest.mark.parametrize("path", [path for path, value in BAD.items() if value is not None])
def test_a_bad_value_in_any_field_is_refused(path: str) -> None:
    bare = ServiceSpec(name="web", task=replace(VALID.task, container=ContainerSpec(image="web:1")))
    bare = replace(bare, backup_command="dump")  # so that backups have something to save
    if path.startswith("error_limit."):  # it needs a route to watch
        bare = replace(bare, endpoint=replace(bare.endpoint, routes=(HttpRoute("shop.test"),)))
    validate.check_service(bare)
    with pytest.raises(InvalidArgument):
        validate.check_service(put(bare, path, BAD[path]))


@pytest.mark.parametrize("field", ["command", "args"])
def test_an_argument_with_which_no_program_starts_is_refused(field: str) -> None:
    longest = "x" * (limits.variable_bytes_max - 1)
    validate.check_service(container(**{field: (longest,)}))
    with pytest.raises(InvalidArgument, match="has more than 131071 bytes; put it into a config"):
        validate.check_service(container(**{field: (longest + "x",)}))
