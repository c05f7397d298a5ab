"""Specs: what people ask for. Covey stores them as they are, and changes nothing but autoscaled replicas.

Durations are in nanoseconds, sizes in bytes, CPUs in billionths of a CPU. The defaults are those of Docker
Swarm, so that the same request means the same. An `Option` declares a field's feature level, label and bounds.
"""

from collections.abc import Iterable
from typing import Annotated

from msgspec import Struct

from covey import limits
from covey.model.quantity import duration_text
from covey.model.states import (
    Affinity,
    Availability,
    DependencyCondition,
    EndpointMode,
    FailureAction,
    FileKind,
    MeshMode,
    MountKind,
    NodeRole,
    Overlap,
    Protocol,
    PublishMode,
    PullPolicy,
    RestartCondition,
    ServiceModeKind,
    UnhealthyAction,
    UpdateOrder,
)
from covey.option import Bounds, Option, between, not_negative

_SECOND_NS = 1_000_000_000
_ROOT_CERTIFICATE_H = limits.root_certificate_days * 24

FOREVER_NS = 2**63 - 1
"""The duration of a wait without end."""

_NO_PREFIX = Option(label="")
_NO_LIMIT = not_negative("0 means no limit")
_NO_RULE = not_negative("0 means no such rule")
_NO_TARGET = not_negative("0 means no target")
_DATA_WAIT = Bounds(0, FOREVER_NS, "is not a time to wait; use 0s or more, or forever", shown=duration_text)
_LINGER = Bounds(0, limits.linger_ns_max, "is out of range; use 0s to 1h, or auto", shown=duration_text)
_ERROR_WATCH = Bounds(
    limits.error_watch_ns_min,
    limits.error_watch_ns_max,
    "is out of range; use 30s to 1h",
    shown=duration_text,
)
_STANDBY = Bounds(
    limits.standby_interval_ns_min,
    limits.standby_interval_ns_max,
    "is out of range; use 1s to 1h",
    or_zero=True,
    shown=duration_text,
)
_FILE_MODE = Bounds(0, 0o7777, "is not a file mode; write one like 1770", shown=oct)
_HEALTH_DURATION = Option(
    unset_at_zero=True,
    bounds=Bounds(
        limits.health_check_ns_min,
        None,
        "is below the minimum of 1ms; use 0 for the image's value or Docker's default",
        or_zero=True,
        shown=lambda ns: duration_text(ns) if ns > 0 else f"{ns} ns",
    ),
)
_CPUS = Bounds(
    limits.nano_cpus_min,
    None,
    "is below the minimum of 0.001 CPUs; use that or more, or leave it out",
    or_zero=True,
    shown=lambda nano_cpus: nano_cpus / 1e9,
)
_MEMORY = Bounds(
    limits.memory_bytes_min,
    None,
    f"bytes are below the minimum of {limits.memory_bytes_min >> 20} MiB; use that or more, or leave it out",
    or_zero=True,
)
_BLKIO_WEIGHT = Bounds(10, 1000, "is out of range; use 10 to 1000, or 0 for the default", or_zero=True)
_TARGET_PORT = Bounds(1, 65535, "is not a container port; use 1 to 65535")
_PUBLISHED_PORT = Bounds(0, 65535, "is not a port; use 1 to 65535, or leave it out to have one chosen")
_PROXY_PORT = Bounds(1, 65535, "is not a port; use 1 to 65535")
_HEALTH_PORT = Bounds(0, 65535, "is not a port; use 1 to 65535, or leave it out")
_TASK_HISTORY = Bounds(
    -1,
    limits.task_history_max,
    f"is out of range; use 0 to {limits.task_history_max}, or -1 to keep all tasks",
)
_HEARTBEAT = Bounds(
    limits.heartbeat_period_ms_min,
    limits.heartbeat_period_ms_max,
    f"is out of range; use {limits.heartbeat_period_ms_min / 1000:g}s to {limits.heartbeat_period_ms_max / 1000:g}s",
    shown=lambda ms: duration_text(ms * 1_000_000),
)


def _up_to_root_certificate(least_s: int, least: str) -> Bounds:
    """Return the bounds of a duration that cannot be longer than the root certificate is valid."""
    problem = f"is out of range; use {least} to {_ROOT_CERTIFICATE_H}h"
    return Bounds(least_s * _SECOND_NS, _ROOT_CERTIFICATE_H * 3600 * _SECOND_NS, problem, shown=duration_text)


_CERTIFICATE_EXPIRY = _up_to_root_certificate(3600, "1h")
_NOTIFY_AFTER = Bounds(
    10 * 10**9, 3_600 * 10**9, "is out of range; use 10s to 1h", shown=lambda ns: f"{ns / 1e9:g}s"
)
_REBALANCE = Bounds(
    10**9,
    86_400 * 10**9,
    "is out of range; use 1s to 24h, or 0 to turn it off",
    or_zero=True,
    shown=lambda ns: f"{ns / 1e9:g}s",
)
_TUNNEL_ROTATION = _up_to_root_certificate(limits.tunnel_rotation_s_min, f"{limits.tunnel_rotation_s_min}s")


class Spec(Struct, frozen=True, gc=False, omit_defaults=True, forbid_unknown_fields=True):
    """The base class of all specs: frozen, comparable, and small on disk."""


class TmpfsOptions(Spec, frozen=True):
    """Options of a tmpfs mount. `size_bytes` 0 means no limit; `mode` is the permission mode.

    Programs in it can be run only if it is `executable`.
    """

    size_bytes: Annotated[int, Option(bounds=not_negative("0 means the default"))] = 0
    mode: Annotated[int, Option(bounds=_FILE_MODE)] = 0o1777
    executable: Annotated[bool, Option(since=3, in_stack_files=False)] = False


class Mount(Spec, frozen=True):
    """A directory or file that is mounted into the container. A volume with an empty `source` is anonymous.

    `volume_driver` and `volume_options` are used when the node creates the volume, and `subpath` is the directory in it
    that is mounted. `not_recursive`: mounts below the source of a bind mount are left out.
    """

    kind: MountKind = MountKind.BIND
    source: str = ""
    target: str = ""
    read_only: bool = False
    propagation: str = ""
    no_copy: bool = False
    labels: dict[str, str] = {}
    tmpfs: Annotated[TmpfsOptions | None, Option(label="tmpfs")] = None
    volume_driver: Annotated[str, Option(since=2)] = ""
    volume_options: Annotated[dict[str, str], Option(since=2)] = {}
    subpath: Annotated[str, Option(since=2)] = ""
    not_recursive: Annotated[bool, Option(since=2)] = False


class Ulimit(Spec, frozen=True):
    """A resource limit for the container's processes, named as in setrlimit, without `RLIMIT_`."""

    name: str = ""
    soft: int = 0
    hard: int = 0


class Device(Spec, frozen=True):
    """A device of the node, or a directory of them, that the container sees at `target`; empty means at `source`.

    `permissions` are some of `r`, `w` and `m` (mknod); empty means all. `source` can also be a CDI name, such as
    `nvidia.com/gpu=0`. Then the node's CDI file says the rest.
    """

    source: str = ""
    target: str = ""
    permissions: str = ""

    @property
    def key(self) -> str:
        """What no two devices of a container share: the path in the container, or the CDI name."""
        return self.target or self.source


class DeviceRate(Spec, frozen=True):
    """A limit for a disk of the node: bytes or operations per second."""

    path: str = ""
    rate: int = 0


class DnsConfig(Spec, frozen=True):
    """DNS settings of the container. Empty lists mean the settings of the node."""

    nameservers: Annotated[tuple[str, ...], Option(label="dns")] = ()
    search: tuple[str, ...] = ()
    options: Annotated[tuple[str, ...], Option(label="dns-option")] = ()


OAUTH_USER = "<token>"  # as credential helpers mark it: the password is an identity token


class RegistryAuth(Spec, frozen=True):
    """Credentials for pulling the image. They are never logged or shown.

    With the user name `OAUTH_USER`, `password` is an identity token (OAuth 2), not a password.
    """

    username: str = ""
    password: str = ""

    def __repr__(self) -> str:
        """Leave out the password, because specs are printed in errors and logs."""
        return f"RegistryAuth(username={self.username!r}, password={'...' if self.password else ''!r})"


class HealthCheck(Spec, frozen=True):
    """The health check of a container, as in Docker. Fields that are not set (zero) have the value from the image.

    `test` is `("NONE",)` for no check, `("CMD", program, argument, ...)` or `("CMD-SHELL", command)`; if empty,
    the test of the image is used. After `retries` failures in a row, the container is unhealthy. During
    `start_period_ns`, failures do not count until a check has passed, and checks run every `start_interval_ns`.
    """

    test: Annotated[tuple[str, ...], Option(label="health-cmd")] = ()
    interval_ns: Annotated[int, _HEALTH_DURATION] = 0
    timeout_ns: Annotated[int, _HEALTH_DURATION] = 0
    start_period_ns: Annotated[int, _HEALTH_DURATION] = 0
    start_interval_ns: Annotated[int, _HEALTH_DURATION] = 0
    retries: Annotated[
        int, Option(unset_at_zero=True, bounds=not_negative("0 means the image's value, or 3"))
    ] = 0


class FileReference(Spec, frozen=True):
    """A secret or config that the container sees as a file, or a secret that is its environment variable `env`.

    `file` is its id (the control API also accepts names), and `version` the version that the tasks get; 0 means the
    newest one when the service is created or updated. `name` is that of the secret or config. A relative `target` is
    below `/run/secrets` for a secret, and below `/` for a config; empty means `name`. A variable has no file, and
    its `target` is only the name that Docker's clients see (`covey.model.templates.secret_variables`).
    """

    file: str = ""
    name: str = ""
    version: int = 0
    target: str = ""
    uid: int = 0
    gid: int = 0
    mode: int = 0o444
    env: Annotated[str, Option(since=4)] = ""


def file_target(noun: str, reference: FileReference) -> str:
    """Return the path at which a container sees a `secret` or `config`."""
    directory = "/run/secrets/" if noun == "secret" else "/"
    target = reference.target or reference.name or reference.file
    return target if target.startswith("/") else directory + target


FORWARDING_DRIVERS = ("journald", "syslog", "fluentd", "gelf")
"""The log drivers that also send the output to a collector (`covey.model.logs.log_drivers`)."""


class LogConfig(Spec, frozen=True):
    """How the output of the container is stored, and where it is sent. An empty `driver` means that of its node."""

    driver: Annotated[str, Option(members_since=tuple((each, 3) for each in FORWARDING_DRIVERS))] = ""
    options: Annotated[dict[str, str], Option(label="log-opt")] = {}


class ContainerSpec(Spec, frozen=True):
    """What runs in the container of each task.

    `image` is what the user wrote. `image_digest` is the digest (`sha256:...`) of that image when the service
    was created or updated, empty if the registry did not answer. `command` replaces the entrypoint of the image
    and `args` its command, as in `docker service create`; one empty word removes the entrypoint.
    With `tty`, all output is stdout.
    `shm_bytes` is the size of /dev/shm, 0 the default of 64 MiB. With `host` as `pid_mode` or `ipc_mode`, it shares the
    processes or the shared memory of its node.
    `seccomp_profile` is the text of a profile (JSON), and `apparmor_profile` the name of one that the node has, or
    `unconfined`; if empty, the default profile is used. Managers set `image_from_cluster` if the cluster keeps the image.
    """

    image: str = ""
    image_digest: str = ""
    command: Annotated[tuple[str, ...], Option(label="entrypoint", docker="Command")] = ()
    args: Annotated[tuple[str, ...], Option(docker="Args")] = ()
    env: Annotated[tuple[str, ...], Option(docker="Env")] = ()
    labels: Annotated[dict[str, str], Option(label="container-label", docker="Labels")] = {}
    user: Annotated[str, Option(docker="User")] = ""
    groups: Annotated[tuple[str, ...], Option(label="group", docker="Groups GroupAdd")] = ()
    workdir: Annotated[str, Option(docker="Dir WorkingDir")] = ""
    hostname: Annotated[str, Option(docker="Hostname")] = ""
    stop_signal: Annotated[str, Option(docker="StopSignal")] = ""
    stop_grace_ns: Annotated[
        int, Option(label="stop-grace-period", bounds=not_negative("0 kills the task at once"))
    ] = limits.stop_grace_ns
    mounts: Annotated[tuple[Mount, ...], Option(label="mount")] = ()
    read_only: Annotated[bool, Option(docker="ReadOnly ReadonlyRootfs")] = False
    init: bool = False
    capability_add: Annotated[tuple[str, ...], Option(label="cap-add")] = ()
    capability_drop: Annotated[tuple[str, ...], Option(label="cap-drop")] = ()
    seccomp_unconfined: bool = False
    no_new_privileges: bool = False
    sysctls: Annotated[dict[str, str], Option(label="sysctl", docker="Sysctls")] = {}
    ulimits: Annotated[tuple[Ulimit, ...], Option(label="ulimit")] = ()
    oom_score_adj: Annotated[int, Option(bounds=between(-1000, 1000), docker="OomScoreAdj")] = 0
    hosts: Annotated[tuple[str, ...], Option(label="host")] = ()
    dns: DnsConfig | None = None
    registry_auth: Annotated[RegistryAuth | None, Option(label="with-registry-auth")] = None
    health: HealthCheck | None = None
    secrets: Annotated[tuple[FileReference, ...], Option(since=2, label="secret")] = ()
    configs: Annotated[tuple[FileReference, ...], Option(since=2, label="config")] = ()
    tty: Annotated[bool, Option(since=2, docker="TTY Tty")] = False
    log: Annotated[LogConfig | None, Option(since=2)] = None
    shm_bytes: Annotated[
        int,
        Option(
            since=2,
            label="shm-size",
            docker="ShmSize",
            unset_at_zero=True,
            bounds=not_negative("0 means 64m"),
        ),
    ] = 0
    seccomp_profile: Annotated[str, Option(since=2)] = ""
    apparmor_profile: Annotated[str, Option(since=2)] = ""
    pull: Annotated[PullPolicy, Option(since=2)] = PullPolicy.MISSING
    image_from_cluster: Annotated[bool, Option(since=3, label="image-from-cluster")] = False
    open_stdin: Annotated[bool, Option(since=3)] = False
    stdin_once: Annotated[bool, Option(since=3, in_stack_files=False)] = False  # closed after one caller
    devices: Annotated[tuple[Device, ...], Option(since=3, label="device")] = ()
    privileged: Annotated[bool, Option(since=3, docker="Privileged")] = False
    pid_mode: Annotated[str, Option(since=3, label="pid", docker="PidMode")] = ""
    ipc_mode: Annotated[str, Option(since=3, label="ipc", docker="IpcMode")] = ""
    blkio_weight: Annotated[
        int, Option(since=3, unset_at_zero=True, bounds=_BLKIO_WEIGHT, docker="BlkioWeight")
    ] = 0
    device_read_bps: Annotated[tuple[DeviceRate, ...], Option(since=3)] = ()
    device_write_bps: Annotated[tuple[DeviceRate, ...], Option(since=3)] = ()
    device_read_iops: Annotated[tuple[DeviceRate, ...], Option(since=3)] = ()
    device_write_iops: Annotated[tuple[DeviceRate, ...], Option(since=3)] = ()
    userns_mode: Annotated[str, Option(since=7, label="userns", docker="UsernsMode")] = ""
    """With `private`, it runs in a user namespace."""


class GenericResource(Spec, frozen=True):
    """A number of a kind of generic resource (`value` is empty), or a single one by its name (`count` is 1).

    A node can have `ssd=3`, or `gpu=UUID-1` and `gpu=UUID-2`. A reservation is always a number.
    """

    kind: str = ""
    value: str = ""
    count: int = 0


class Resources(Spec, frozen=True):
    """Amounts of resources. 0 means no reservation, or no limit.

    The last three are only for the limits of one-off tasks. `swap_bytes` adds to `memory_bytes`; -1 is unlimited.
    """

    nano_cpus: Annotated[int, Option(unset_at_zero=True, bounds=_CPUS)] = 0
    memory_bytes: Annotated[int, Option(unset_at_zero=True, bounds=_MEMORY)] = 0
    pids: Annotated[int, Option(unset_at_zero=True, bounds=_NO_LIMIT)] = 0
    generic: Annotated[tuple[GenericResource, ...], Option(label="generic-resource")] = ()
    cpu_shares: Annotated[int, Option(since=6, unset_at_zero=True)] = 0
    cpuset_cpus: Annotated[str, Option(since=6)] = ""
    swap_bytes: Annotated[int, Option(since=6, unset_at_zero=True)] = 0


class ResourceRequirements(Spec, frozen=True):
    """The limits for a task, and what the scheduler reserves for it."""

    limits: Annotated[Resources, Option(label="limit")] = Resources()
    reservations: Annotated[Resources, Option(label="reserve")] = Resources()


class RestartPolicy(Spec, frozen=True):
    """When a task that has ended is restarted. `max_attempts` 0 means no limit."""

    condition: RestartCondition = RestartCondition.ANY
    delay_ns: Annotated[int, Option(bounds=not_negative("0 restarts at once"))] = limits.restart_delay_ns
    max_attempts: Annotated[int, Option(bounds=_NO_LIMIT)] = 0
    window_ns: Annotated[int, Option(bounds=not_negative("0 counts all attempts"))] = 0


class Platform(Spec, frozen=True):
    """An operating system and architecture, as OCI writes them (`linux`, `amd64`)."""

    os: str = ""
    architecture: str = ""


class SpreadPreference(Spec, frozen=True):
    """Spread tasks evenly over the values of a label: `node.labels.zone` or `engine.labels.zone`."""

    spread: str = ""


class PlacementRules(Spec, frozen=True):
    """Which nodes tasks prefer: those without the services `away`, with the ones `near`, and with `pack` the fullest."""

    pack: bool = False
    near: tuple[str, ...] = ()
    away: tuple[str, ...] = ()


class Placement(Spec, frozen=True):
    """Where tasks may run, and where they should. `max_replicas_per_node` 0 means no limit.

    `data_wait_ns` is how long a task waits for the node that has its volume; None means the cluster's setting.
    `volume_sharing` is `shared`, `separate`, `exclusive` or empty (`covey.model.volume_sharing`).
    """

    constraints: Annotated[tuple[str, ...], Option(label="constraint")] = ()
    preferences: Annotated[tuple[SpreadPreference, ...], Option(label="placement-pref")] = ()
    max_replicas_per_node: Annotated[
        int, Option(label="replicas-max-per-node", unset_at_zero=True, bounds=_NO_LIMIT)
    ] = 0
    platforms: Annotated[tuple[Platform, ...], Option(label="platform")] = ()
    data_wait_ns: Annotated[int | None, Option(since=3, managers_only=True, bounds=_DATA_WAIT)] = None
    rules: Annotated[PlacementRules | None, Option(since=3, managers_only=True, label="place")] = None
    volume_sharing: Annotated[str, Option(since=6, members_since=(("exclusive", 7),), managers_only=True)] = (
        ""
    )


class NetworkAttachmentSpec(Spec, frozen=True):
    """A network that the tasks are connected to. `target` is its id (the control API also accepts names).

    The addresses are fixed ones (`covey.model.networks.fixed_addresses`). The highest `gw_priority` gets the default
    route.
    """

    target: str = ""
    aliases: tuple[str, ...] = ()
    ipv4_address: Annotated[str, Option(since=5, label="ip")] = ""
    ipv6_address: Annotated[str, Option(since=5, label="ip6")] = ""
    gw_priority: Annotated[int, Option(since=5, label="gw-priority")] = 0


class TaskSpec(Spec, frozen=True):
    """The tasks of a service. Increasing `force_update` replaces all of them."""

    container: Annotated[ContainerSpec, _NO_PREFIX] = ContainerSpec()
    resources: Annotated[ResourceRequirements, _NO_PREFIX] = ResourceRequirements()
    restart: RestartPolicy = RestartPolicy()
    placement: Annotated[Placement, _NO_PREFIX] = Placement()
    networks: Annotated[tuple[NetworkAttachmentSpec, ...], Option(label="network")] = ()
    force_update: Annotated[
        int, Option(label="force", in_stack_files=False, bounds=not_negative("it counts forced updates"))
    ] = 0
    network_of: Annotated[str, Option(since=5)] = ""
    """The service in whose network the task runs; of a one-off task, the container (`covey.model.placement.sidecars`)."""
    unhealthy_action: Annotated[UnhealthyAction, Option(since=6)] = UnhealthyAction.STOP


class ServiceMode(Spec, frozen=True):
    """The number of tasks: `replicas` for a replicated service, the other two for a replicated job.

    Such a job is done when `total_completions` tasks have succeeded. At most `max_concurrent` of them run at
    the same time; 0 means all.
    """

    kind: Annotated[ServiceModeKind, Option(label="mode")] = ServiceModeKind.REPLICATED
    replicas: int = 1
    total_completions: Annotated[int, Option(label="replicas", unset_at_zero=True)] = 0
    max_concurrent: Annotated[int, Option(unset_at_zero=True)] = 0


class UpdateConfig(Spec, frozen=True):
    """How tasks are replaced in an update or a rollback. `parallelism` 0 means all at the same time.

    A new task that is not running within `start_deadline_ns` has failed; 0 means no limit.
    """

    parallelism: Annotated[int, Option(bounds=not_negative("0 updates all tasks at once"))] = 1
    delay_ns: Annotated[int, Option(bounds=not_negative("0 means no delay"))] = 0
    failure_action: FailureAction = FailureAction.PAUSE
    monitor_ns: Annotated[
        int, Option(bounds=not_negative("0 watches new tasks only a little longer than the delay"))
    ] = limits.update_monitor_ns
    max_failure_ratio: Annotated[float, Option(bounds=between(0, 1, "0.1 tolerates one failure in ten"))] = (
        0.0
    )
    order: UpdateOrder = UpdateOrder.STOP_FIRST
    start_deadline_ns: Annotated[
        int, Option(in_stack_files=False, bounds=not_negative("0 means no deadline"))
    ] = limits.update_start_deadline_ns


class PortConfig(Spec, frozen=True):
    """A published port. With `published_port` 0, a free one is chosen.

    `published_address` is the only address of the host on which the port is open; if empty, it is open on all.
    `mesh` is how it works in ingress mode. With mesh LOCAL, load balancers can ask `health_port` of each node
    by HTTP whether the node serves the port; 0 means no such port.
    """

    name: str = ""
    protocol: Protocol = Protocol.TCP
    target_port: Annotated[int, Option(label="publish", bounds=_TARGET_PORT)] = 0
    published_port: Annotated[int, Option(label="publish", bounds=_PUBLISHED_PORT)] = 0
    publish_mode: PublishMode = PublishMode.INGRESS
    published_address: str = ""
    mesh: Annotated[MeshMode, Option(in_stack_files=False)] = MeshMode.PRESERVE
    health_port: Annotated[int, Option(in_stack_files=False, bounds=_HEALTH_PORT)] = 0

    def opened(self) -> "tuple[PortConfig, ...]":
        """Return the ports that this opens on nodes: itself, and its health port on every node and address."""
        if not self.health_port:
            return (self,)
        return (self, PortConfig(published_port=self.health_port))

    def meets(self, other: "PortConfig") -> bool:
        """Return whether both use the same port number on the same address of a host. No address means all."""
        apart = self.published_address and other.published_address
        return (self.protocol, self.published_port) == (other.protocol, other.published_port) and not (
            apart and self.published_address != other.published_address
        )

    def excludes(self, other: "PortConfig") -> bool:
        """Return whether two services cannot have these ports. In host mode they can, on different nodes."""
        return self.meets(other) and PublishMode.INGRESS in (self.publish_mode, other.publish_mode)


def published_twice(ports: Iterable[PortConfig]) -> PortConfig | None:
    """Return a port that uses the same number on the same address as an earlier one, if there is one."""
    seen: dict[tuple[Protocol, int], set[str]] = {}
    for port in ports:
        taken, address = seen.setdefault((port.protocol, port.published_port), set()), port.published_address
        if port.published_port and taken and (not address or address in taken or "" in taken):
            return port
        taken.add(address)
    return None


def _route_option(name: str, since: int = 4) -> Option:
    return Option(since=since, label=f"the route option {name}")


class HttpRoute(Spec, frozen=True):
    """Sends the HTTP requests for a host name, on any node, to `target_port` of the service's tasks.

    `host` is in lower case and ASCII, without a final dot. `path` is empty for all paths, or a prefix of whole segments
    without a final slash: `/api`. Requests by HTTP are redirected to HTTPS, unless the route is `plain_http` only.
    A host like `*.example.com` is for all names with one word in place of the `*`.

    With `sticky_cookie`, a cookie of that name keeps a client at its task. With `redirect_host`, requests are redirected
    there, and reach no task. `hsts_ns` is the `max-age` of `Strict-Transport-Security`. With `strip_prefix`, tasks get
    the path without `path`. `timeout_ns` is how long a task may be silent; 0 for the default. With `no_acme`, no
    certificate is ordered for the host. `protocol` is what tasks speak: `h2c`, `https`, or empty for plain HTTP/1.1.
    """

    host: str = ""
    path: str = ""
    target_port: Annotated[int, Option(label="route", bounds=_TARGET_PORT)] = 80
    plain_http: bool = False
    sticky_cookie: Annotated[str, _route_option("sticky")] = ""
    redirect_host: Annotated[str, _route_option("redirect")] = ""
    hsts_ns: Annotated[int | None, _route_option("hsts")] = None
    strip_prefix: Annotated[bool, _route_option("strip-prefix")] = False
    timeout_ns: Annotated[int, _route_option("timeout")] = 0
    no_acme: Annotated[bool, _route_option("acme")] = False
    protocol: Annotated[str, _route_option("protocol", since=5)] = ""


class EndpointSpec(Spec, frozen=True):
    """How a service can be reached.

    A task that will stop gets no new connections. Its open connections may continue for up to `drain_ns`, then
    it is told to stop; 0 means at once. Before that it serves at its own address for `linger_ns`; with None, the
    service's labels decide (`covey.model.updates.lingering`).
    """

    mode: Annotated[EndpointMode, Option(label="endpoint-mode")] = EndpointMode.VIP
    ports: Annotated[tuple[PortConfig, ...], Option(label="publish")] = ()
    drain_ns: Annotated[
        int,
        Option(
            label="drain-time",
            bounds=not_negative("0 stops tasks without waiting for their connections"),
        ),
    ] = limits.drain_ns
    affinity: Annotated[Affinity, Option(in_stack_files=False)] = Affinity.NONE
    linger_ns: Annotated[int | None, Option(since=3, managers_only=True, bounds=_LINGER)] = None
    routes: Annotated[tuple[HttpRoute, ...], Option(since=3, managers_only=True, label="route")] = ()
    allow_from: Annotated[tuple[str, ...], Option(since=4)] = ()
    """The subnets whose clients reach its ports and routes; with none, everybody does (`covey.model.routing.access`).

    The revisions that agents get have the list in force here, for ports in host mode, in the form of `ServiceRow`.
    """
    route_login: Annotated[str, Option(since=4)] = ""
    """The name of the secret whose newest version has the users and passwords for its routes."""
    route_deny: Annotated[tuple[str, ...], Option(since=9, managers_only=True)] = ()
    """The clients that its routes refuse, each as `[PATH=]SUBNET` (`covey.model.routing.client_rules`)."""
    route_rate_limit: Annotated[tuple[str, ...], Option(since=9, managers_only=True)] = ()
    """How many requests its routes take from one client, each as `[PATH=]NUMBER/UNIT`."""


class Dependency(Spec, frozen=True):
    """Another service that must be up before the tasks of this one start for the first time, and after a power loss.
    If one deploy changes both, it is updated first.

    `service` is its full name in the cluster: service `db` of stack `shop` is `shop_db`. Managers look for the name
    whenever tasks wait for it, so services can be created in any order.
    """

    service: str = ""
    condition: DependencyCondition = DependencyCondition.SERVICE_STARTED


class Autoscale(Spec, frozen=True):
    """Lets the leader choose the number of replicas, so that each task uses about as much as the targets say.

    A target of 0 is none. `covey.model.services.autoscaling` says what the percentages are of. The service shrinks once
    it has needed fewer for `window_ns`. A task counts as starting until it has run for `warmup_ns`.
    """

    min_replicas: Annotated[int, Option(label="autoscale min", bounds=between(1, limits.replicas_max))] = 1
    max_replicas: Annotated[int, Option(label="autoscale max", bounds=between(1, limits.replicas_max))] = 1
    nano_cpus: Annotated[int, Option(label="autoscale cpu", bounds=_CPUS)] = 0
    cpu_percent: Annotated[int, Option(label="autoscale cpu %", bounds=_NO_TARGET)] = 0
    memory_bytes: Annotated[int, Option(label="autoscale memory", bounds=_NO_TARGET)] = 0
    memory_percent: Annotated[int, Option(label="autoscale memory %", bounds=_NO_TARGET)] = 0
    connections: Annotated[int, Option(label="autoscale connections", bounds=_NO_TARGET)] = 0
    window_ns: Annotated[
        int, Option(label="autoscale window", bounds=not_negative("0 scales down at once"))
    ] = limits.autoscale_window_ns
    warmup_ns: Annotated[int, Option(label="autoscale warmup", bounds=not_negative("0 means no warm-up"))] = (
        limits.autoscale_warmup_ns
    )


class Canary(Spec, frozen=True):
    """Lets an update start `count` new tasks beside the old ones (0: one for each replica), and wait.

    With a `preview` name, they get traffic only by that. With `promote_ns`, the update goes on by itself once they have
    been healthy for so long.
    """

    count: Annotated[int, Option(label="update-canary", bounds=not_negative("0 means all"))] = 0
    preview: str = ""
    promote_ns: Annotated[int, Option(bounds=not_negative("0 waits for `covey service promote`"))] = 0


class ErrorLimit(Spec, frozen=True):
    """Rolls back an update, or a release of the stack, after which the service's routes keep answering more than
    `percent` of the requests with a status of 500 or more. They are watched for `watch_ns`.
    """

    percent: Annotated[float, Option(label="update-max-errors", bounds=between(0, 100, "5 means 5%"))] = 0.0
    watch_ns: Annotated[int, Option(label="update-max-errors watch", bounds=_ERROR_WATCH)] = (
        limits.error_watch_ns
    )


class Schedule(Spec, frozen=True):
    """When a job runs: `cron` as in a crontab, perhaps with seconds first, in a time zone (empty: UTC)."""

    cron: str = ""
    zone: str = ""
    overlap: Overlap = Overlap.SKIP
    suspended: Annotated[bool, Option(in_stack_files=False)] = False


class Retention(Spec, frozen=True):
    """How many backups of a series stay: the `last` ones, and the last of so many hours, days and so on. All 0: all."""

    last: Annotated[int, Option(label="backup keep-last", bounds=_NO_RULE)] = 0
    hourly: Annotated[int, Option(label="backup keep-hourly", bounds=_NO_RULE)] = 0
    daily: Annotated[int, Option(label="backup keep-daily", bounds=_NO_RULE)] = 0
    weekly: Annotated[int, Option(label="backup keep-weekly", bounds=_NO_RULE)] = 0
    monthly: Annotated[int, Option(label="backup keep-monthly", bounds=_NO_RULE)] = 0
    yearly: Annotated[int, Option(label="backup keep-yearly", bounds=_NO_RULE)] = 0


class BackupPolicy(Spec, frozen=True):
    """When the data of a service is saved, how many backups stay, and how long an attempt may take.

    `external_data` says that what is dumped outlives the task, although that has no named local volume.
    `dump_covers` has the targets of the volumes that a dump stands for; the others are saved as files.
    """

    cron: str = ""
    zone: str = ""
    keep: Retention = Retention()
    time_limit_ns: Annotated[
        int, Option(label="backup time-limit", bounds=not_negative("0 means the default"))
    ] = 0
    external_data: bool = False
    dump_covers: Annotated[tuple[str, ...], Option(since=5, label="backup dump-covers")] = ()
    no_shrink_guard: Annotated[bool, Option(since=5, label="backup shrink-guard")] = False
    no_data_check: Annotated[bool, Option(since=5, label="backup check-data")] = False

    @property
    def schedule(self) -> Schedule:
        """Its times, as those of a job."""
        return Schedule(self.cron, self.zone)


class JoinedTask(Spec, frozen=True):
    """The task whose network a one-off task has joined first. Later runs join the task in its `place` (`place_name`)."""

    service_id: str = ""
    place: str = ""
    task_id: str = ""


class OneOff(Spec, frozen=True):
    """Makes a service a one-off task (`covey.model.one_offs`). With `auto_remove`, it is removed when it has ended.

    `as_docker`: Docker's API has made it, and Docker's rules hold where they differ from those of `covey run`.
    `made_sources` are the sources of its bind mounts that the node creates if they are missing.
    """

    auto_remove: bool = False
    as_docker: Annotated[bool, Option(since=5)] = False
    made_sources: Annotated[tuple[str, ...], Option(since=5)] = ()
    joined: Annotated[JoinedTask | None, Option(since=5)] = None  # the managers set it


class ServiceSpec(Spec, frozen=True):
    """Everything that a user sets for a service. `name` and the kind of mode can never change."""

    name: str = ""
    labels: Annotated[dict[str, str], Option(label="label")] = {}
    task: Annotated[TaskSpec, _NO_PREFIX] = TaskSpec()
    mode: Annotated[ServiceMode, _NO_PREFIX] = ServiceMode()
    update: UpdateConfig = UpdateConfig()
    rollback: UpdateConfig = UpdateConfig()
    endpoint: Annotated[EndpointSpec, _NO_PREFIX] = EndpointSpec()
    depends_on: Annotated[tuple[Dependency, ...], Option(since=2, managers_only=True)] = ()
    grants: Annotated[tuple[str, ...], Option(since=3, label="allow", managers_only=True)] = ()
    """What the service has by `covey stack deploy --allow`. Later deploys of its stack find the grants here."""
    one_off: Annotated[OneOff | None, Option(since=3, in_stack_files=False)] = None
    autoscale: Annotated[Autoscale | None, Option(since=3, managers_only=True)] = None
    schedule: Annotated[Schedule | None, Option(since=3, managers_only=True)] = None
    canary: Annotated[Canary | None, Option(since=3, managers_only=True, label="update-canary")] = None
    time_limit_ns: Annotated[
        int, Option(since=4, managers_only=True, unset_at_zero=True, bounds=not_negative("0 means no limit"))
    ] = 0
    """How long a run of a job may take."""
    backup: Annotated[BackupPolicy | None, Option(since=4, managers_only=True)] = None
    backup_command: Annotated[str, Option(since=4, managers_only=True)] = ""
    """Its output in the running task is saved in place of the volumes."""
    backup_database: Annotated[str, Option(since=5, members_since=(("mongodb", 8),), managers_only=True)] = ""
    """The kind of database that is dumped: see `covey.backups.databases`."""
    error_limit: Annotated[
        ErrorLimit | None, Option(since=7, managers_only=True, label="update-max-errors")
    ] = None
    standby_ns: Annotated[int, Option(since=7, unset_at_zero=True, bounds=_STANDBY)] = 0
    """How often its volumes are sent to their standby (`covey.model.standbys`); 0: they have none."""
    no_backup: Annotated[
        bool, Option(since=9, managers_only=True, in_stack_files=False, label="--backup none")
    ] = False
    """The flag has declined the cluster's default schedule. Stack files and Docker's clients do that with a label."""


def files_of(spec: ServiceSpec) -> tuple[FileReference, ...]:
    """Return the secrets and configs of a service."""
    return (*spec.task.container.secrets, *spec.task.container.configs)


class StoredFileSpec(Spec, frozen=True):
    """What people set for a secret or config. If it is `templated`, each task gets its data with templates filled in."""

    kind: FileKind = FileKind.SECRET
    name: str = ""
    labels: dict[str, str] = {}
    templated: bool = False


class NodeSpec(Spec, frozen=True):
    """What people set for a node.

    When a node is drained, each of its tasks stops once its replacement is ready. Tasks that are left after
    `drain_deadline_ns` are stopped anyway; 0 means all at once.

    With `routes_denied`, the node gets no keys of routes, and serves none. An update allows them with False; None keeps
    it as it is.

    `dns_address` is what the node is published with in DNS: addresses with commas between them, or `none`. An update
    returns to the node's public addresses with `auto`; None keeps it as it is.
    """

    labels: dict[str, str] = {}
    role: NodeRole = NodeRole.WORKER
    availability: Availability = Availability.ACTIVE
    drain_deadline_ns: Annotated[int, Option(bounds=not_negative("0 stops all tasks at once"))] = (
        limits.drain_deadline_ns
    )
    routes_denied: Annotated[bool | None, Option(since=4, label="--routes")] = None
    dns_address: Annotated[str | None, Option(since=8, label="--dns-address", managers_only=True)] = None


class IpamConfig(Spec, frozen=True):
    """One subnet of a network. Covey chooses the fields that are empty.

    `reserved` are addresses that are not assigned, by name (`router` to `10.1.0.9`).
    """

    subnet: str = ""
    ip_range: str = ""
    gateway: str = ""
    reserved: dict[str, str] = {}


class NetworkSpec(Spec, frozen=True):
    """What people set for a network. `options` are options of the driver, such as `mtu`.

    `attachable` has no effect. It is kept for compatibility with Docker, where single containers can join
    networks.

    `ipv4` and `ipv6` say which addresses the endpoints get. A `config_only` network only has settings, which
    another network copies by naming it in `config_from`.
    """

    name: str = ""
    labels: dict[str, str] = {}
    driver: Annotated[str, Option(members_since=(("ipvlan", 3),))] = "overlay"
    attachable: bool = False
    internal: bool = False
    ingress: bool = False
    ipam: tuple[IpamConfig, ...] = ()
    options: dict[str, str] = {}
    ipv4: bool = True
    ipv6: bool = False
    config_only: bool = False
    config_from: str = ""


class DataWait(Spec, frozen=True):
    """How long tasks wait for the homes of their volumes: `others_ns` for `separate` replicas, else `single_ns`."""

    single_ns: Annotated[int, Option(label="data-wait", bounds=_DATA_WAIT)] = FOREVER_NS
    others_ns: Annotated[int, Option(label="data-wait", bounds=_DATA_WAIT)] = limits.data_wait_ns


class DockerSettings(Spec, frozen=True):
    """Settings of Docker's clusters that have no effect here. They are kept for the clients that read them back.

    `raft` has numbers by Docker's names, such as `SnapshotInterval`.
    """

    labels: Annotated[dict[str, str], Option(label="label")] = {}
    raft: dict[str, int] = {}


class ProxyProtocol(Spec, frozen=True):
    """The subnets of load balancers that begin each connection to a route with the PROXY protocol."""

    subnets: Annotated[tuple[str, ...], Option(label="route-proxy-protocol")] = ()


class RouteSettings(Spec, frozen=True):
    """The ports on which the nodes serve routes, and the subnets of load balancers whose forwarded headers count."""

    http_port: Annotated[int, Option(label="route-http-port", bounds=_PROXY_PORT)] = 80
    https_port: Annotated[int, Option(label="route-https-port", bounds=_PROXY_PORT)] = 443
    trusted_proxies: Annotated[tuple[str, ...], Option(label="route-trusted-proxies")] = ()
    # An update without it keeps it.
    proxy_protocol: Annotated[ProxyProtocol | None, Option(since=4, label="route-proxy-protocol")] = None


class ClusterSpec(Spec, frozen=True):
    """Settings of the whole cluster. Address pools and the VXLAN port cannot be changed after `covey init`.

    Without `address_pools_ipv6`, a pool of unique local addresses is derived from the id of the cluster.

    A cluster has no `data_wait` until somebody sets it. That means `DataWait()`.

    With `autolock`, managers need the unlock key to start. An update turns it off with False; None keeps it as it is.
    An update without `docker` or `routes` keeps these, too.

    `rebalance_after_ns` is how long a node must have been well before tasks move to it. An update turns that off with 0.

    With `closed_ingress`, a task reaches another on the ingress network only where everybody may. Clusters that earlier
    releases created have None, until the leader closes them. An update with None keeps it as it is.

    With `new_node_routes_denied`, hosts that join as workers get `NodeSpec.routes_denied`. An update with None keeps it.

    `notify_secret` names the secret with the receivers of notifications; an update turns them off with "". A problem is
    sent once it has lasted for `notify_after_ns`. An update with None keeps either.
    """

    address_pools: tuple[str, ...] = (limits.address_pool_default,)
    subnet_prefix_length: int = limits.subnet_prefix_length
    vxlan_port: int = limits.vxlan_port
    task_history_per_slot: Annotated[int, Option(label="task-history-limit", bounds=_TASK_HISTORY)] = (
        limits.task_history_per_slot
    )
    heartbeat_period_ms: Annotated[int, Option(label="dispatcher-heartbeat", bounds=_HEARTBEAT)] = (
        limits.heartbeat_period_ms
    )
    node_certificate_ns: Annotated[int, Option(label="cert-expiry", bounds=_CERTIFICATE_EXPIRY)] = (
        limits.node_certificate_days * 86_400 * 1_000_000_000
    )
    tunnel_rotation_ns: Annotated[int, Option(bounds=_TUNNEL_ROTATION)] = (
        limits.tunnel_rotation_s * 1_000_000_000
    )
    address_pools_ipv6: tuple[str, ...] = ()
    data_wait: Annotated[DataWait | None, Option(since=3)] = None
    autolock: Annotated[bool | None, Option(since=3)] = None
    docker: Annotated[DockerSettings | None, Option(since=3, label="labels of the cluster")] = None
    rebalance_after_ns: Annotated[int | None, Option(since=3, label="rebalance-after", bounds=_REBALANCE)] = (
        None
    )
    routes: Annotated[RouteSettings | None, Option(since=3, label="settings of routes")] = None
    closed_ingress: Annotated[bool | None, Option(since=4, label="--ingress")] = None
    new_node_routes_denied: Annotated[bool | None, Option(since=4, label="--new-node-routes")] = None
    notify_secret: Annotated[str | None, Option(since=4, label="--notify")] = None
    notify_after_ns: Annotated[int | None, Option(since=4, label="notify-after", bounds=_NOTIFY_AFTER)] = None
    backup: Annotated[BackupPolicy | None, Option(since=4, label="--backup")] = None
    """When the cluster saves its state and images. Without times: never. None: by default, and an update keeps it."""
    encrypt_networks: Annotated[bool | None, Option(since=5, label="--encrypt-networks")] = None
    """Whether every overlay network is encrypted. None: nobody has chosen. An update cannot change it."""
    refuse_risky_changes: Annotated[bool | None, Option(since=7, label="--risky-changes")] = None
    """Only with False is a change with a risk made that nobody has accepted. An update with None keeps it."""
    strict_confinement: Annotated[bool | None, Option(since=7, label="--confinement")] = None
    """Whether new tasks and build steps are refused what Docker refuses. Clusters of earlier releases have None."""
    over_vpn: Annotated[bool | None, Option(since=9, label="overlay networks that stay in a VPN")] = None
    """Whether the nodes' own VPN encrypts the overlay networks, and they may use nothing else. An update keeps it."""
    volume_backup: Annotated[BackupPolicy | None, Option(since=9, label="--volume-backup")] = None
    """The schedule of services without one. Without times: never. None: nobody has chosen, and an update keeps it."""
    image_checks: Annotated[bool | None, Option(since=9, label="--image-checks")] = None
    """Only with False does the leader not ask registries for newer images. An update with None keeps it."""
