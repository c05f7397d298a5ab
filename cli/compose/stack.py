"""The typed stack: what stack files say, in one form for each thing.

Structs and fields are named as in the files, in their long form: a port is always a `ComposePort`, whether the file has
`8080:80` or a map. What was said elsewhere is in its place: variables are filled in, the lines of `env_file` are in
`environment`, `tmpfs` is a volume, reserved `devices` are generic resources. `write_stack` prints a stack so that
reading it gives an equal one.
"""

from collections.abc import Sequence
from typing import Annotated, Any, get_args, get_origin, get_type_hints

from msgspec import Struct, field

from covey.parse.labelled_options import (
    ALLOW_FROM,
    AUTOSCALE,
    BACKUP,
    BACKUP_COMMAND,
    BACKUP_DATABASE,
    CANARY,
    DATA_WAIT,
    DRAIN_TIME,
    LINGER,
    MAX_ERRORS,
    PLACE,
    ROUTE,
    ROUTE_DENY,
    ROUTE_LOGIN,
    ROUTE_RATE_LIMIT,
    SCHEDULE,
    STANDBY,
    TIME_LIMIT,
    UNHEALTHY_ACTION,
    VOLUME_SHARING,
    LabelledOption,
)

SERVICE_MODE = "service:"
DEFAULT_NETWORK = "default"


class Nanoseconds(int):
    """Nanoseconds, printed like `1m30s`."""


class Bytes(int):
    """Bytes, printed like `64m`."""


class FileMode(int):
    """Permissions, printed like `0440`."""


class PassThrough(Struct, frozen=True):
    """Marks a key of a service whose value goes unchanged into `field` of the `ContainerSpec`.

    That is all the code such a key needs: its type chooses its reader, unless `read_service` has a special one.
    """

    field: str


class ComposePart(Struct, frozen=True, omit_defaults=True):
    """The base class of all parts of a stack."""


class ComposePort(ComposePart, frozen=True):
    """A published port. `published` 0 lets the cluster choose one."""

    target: int = 0
    published: int = 0
    protocol: str = "tcp"
    mode: str = "ingress"
    host_ip: str = ""
    name: str = ""


class ComposeBindOptions(ComposePart, frozen=True):
    """Options of a bind mount."""

    propagation: str = ""
    recursive: str = ""


class ComposeVolumeOptions(ComposePart, frozen=True):
    """Options of a volume for one service."""

    nocopy: bool = False
    subpath: str = ""


class ComposeTmpfsOptions(ComposePart, frozen=True):
    """Options of a tmpfs. Its size is a number in the file, or Docker refuses it."""

    size: int = 0
    mode: FileMode | None = None


class ComposeServiceVolume(ComposePart, frozen=True):
    """A mount: a volume of the stack, a path on the node, or a tmpfs."""

    type: str = "volume"
    source: str = ""
    target: str = ""
    read_only: bool = False
    bind: ComposeBindOptions | None = None
    volume: ComposeVolumeOptions | None = None
    tmpfs: ComposeTmpfsOptions | None = None


class ComposeServiceFile(ComposePart, frozen=True):
    """A secret or config of the stack as a service sees it: as a file, or a secret as the variable `env`."""

    source: str = ""
    target: str = ""
    uid: str = ""
    gid: str = ""
    mode: FileMode | None = None
    env: str = field(default="", name="x-env")


class ComposeServiceNetwork(ComposePart, frozen=True):
    """A network of the stack as a service uses it."""

    aliases: tuple[str, ...] = ()
    ipv4_address: str = ""
    ipv6_address: str = ""
    gw_priority: int = 0


class ComposeDependency(ComposePart, frozen=True):
    """What a service waits for in one that it depends on. No condition is as good as `service_started`.

    One that is not `required` may be missing.
    """

    condition: str = ""
    required: bool = True


STARTED = ComposeDependency("service_started")
"""What a name in the list `depends_on` stands for."""


class ComposeHealthCheck(ComposePart, frozen=True):
    """The health check. What is None comes from the image."""

    test: tuple[str, ...] = ()
    interval: Nanoseconds | None = None
    timeout: Nanoseconds | None = None
    start_period: Nanoseconds | None = None
    start_interval: Nanoseconds | None = None
    retries: int | None = None
    disable: bool = False


class ComposeLogging(ComposePart, frozen=True):
    """How the output of containers is kept."""

    driver: str = ""
    options: dict[str, str] = {}


class ComposeUlimit(ComposePart, frozen=True):
    """A resource limit. -1 means unlimited."""

    soft: int = 0
    hard: int = 0


class ComposeDeviceRate(ComposePart, frozen=True):
    """A limit for a disk: bytes or operations per second."""

    path: str = ""
    rate: int = 0


class ComposeBlkio(ComposePart, frozen=True):
    """Limits on disk I/O."""

    weight: int = 0
    device_read_bps: tuple[ComposeDeviceRate, ...] = ()
    device_write_bps: tuple[ComposeDeviceRate, ...] = ()
    device_read_iops: tuple[ComposeDeviceRate, ...] = ()
    device_write_iops: tuple[ComposeDeviceRate, ...] = ()


class ComposeUpdateConfig(ComposePart, frozen=True):
    """How tasks are replaced."""

    parallelism: int | None = None
    delay: Nanoseconds = Nanoseconds(0)
    failure_action: str = ""
    monitor: Nanoseconds = Nanoseconds(0)
    max_failure_ratio: float = 0.0
    order: str = ""


class ComposeRestartPolicy(ComposePart, frozen=True):
    """When tasks are restarted."""

    condition: str = ""
    delay: Nanoseconds | None = None
    max_attempts: int | None = None
    window: Nanoseconds | None = None


class ComposePreference(ComposePart, frozen=True):
    """A label over whose values tasks are spread."""

    spread: str = ""


class ComposePlacement(ComposePart, frozen=True):
    """Where tasks may run."""

    constraints: tuple[str, ...] = ()
    preferences: tuple[ComposePreference, ...] = ()
    max_replicas_per_node: int = 0


class ComposeDiscreteResource(ComposePart, frozen=True):
    """A number of generic resources of one kind."""

    kind: str = ""
    value: int = 0


class ComposeGenericResource(ComposePart, frozen=True):
    """A generic resource, in the form of stack files."""

    discrete_resource_spec: ComposeDiscreteResource = ComposeDiscreteResource()


class ComposeAmounts(ComposePart, frozen=True):
    """Limits or reservations. 0 means none."""

    cpus: str = ""
    memory: Bytes = Bytes(0)
    pids: int = 0
    generic_resources: tuple[ComposeGenericResource, ...] = ()


class ComposeResources(ComposePart, frozen=True):
    """What a task may use, and what is reserved for it."""

    limits: ComposeAmounts = ComposeAmounts()
    reservations: ComposeAmounts = ComposeAmounts()


class ComposeDeploy(ComposePart, frozen=True):
    """How a service runs in the cluster."""

    mode: str = ""
    replicas: int | None = None
    labels: dict[str, str] = {}
    endpoint_mode: str = ""
    update_config: ComposeUpdateConfig | None = None
    rollback_config: ComposeUpdateConfig | None = None
    resources: ComposeResources = ComposeResources()
    restart_policy: ComposeRestartPolicy | None = None
    placement: ComposePlacement = ComposePlacement()


class ComposeBuild(ComposePart, frozen=True):
    """How an image is built. `context` is an absolute path or an address; `dockerfile` is relative to it."""

    context: str = ""
    dockerfile: str = ""
    dockerfile_inline: str = ""
    args: dict[str, str] = {}
    target: str = ""
    labels: dict[str, str] = {}
    tags: tuple[str, ...] = ()
    no_cache: bool = False
    pull: bool = False
    network: str = ""
    platforms: tuple[str, ...] = ()
    secrets: tuple[ComposeServiceFile, ...] = ()
    ssh: tuple[str, ...] = ()
    extra_hosts: tuple[str, ...] = ()
    additional_contexts: dict[str, str] = {}
    shm_size: Bytes = Bytes(0)


class ComposeWatchCommand(ComposePart, frozen=True):
    """What `sync+exec` runs in each task."""

    command: tuple[str, ...] = ()
    user: str = ""
    working_dir: str = ""
    environment: dict[str, str] = {}


class ComposeWatchRule(ComposePart, frozen=True):
    """What to do when files change at the absolute `path`. The patterns of `ignore` and `include` begin there."""

    path: str = ""
    action: str = ""
    target: str = ""
    ignore: tuple[str, ...] = ()
    include: tuple[str, ...] = ()
    initial_sync: bool = False
    exec: ComposeWatchCommand | None = None

    @property
    def syncs(self) -> bool:
        """Whether files are copied to `target`."""
        return self.action.startswith("sync")


class ComposeDevelop(ComposePart, frozen=True):
    """The rules of `covey compose watch`."""

    watch: tuple[ComposeWatchRule, ...] = ()


class ComposeService(ComposePart, frozen=True):
    """A service. In `environment`, None stands for a variable of the image that is removed.

    An `entrypoint` of one empty word stands for none, not even the image's.
    """

    image: str = ""
    command: Annotated[tuple[str, ...], PassThrough("args")] = ()
    entrypoint: Annotated[tuple[str, ...], PassThrough("command")] = ()
    environment: dict[str, str | None] = {}
    labels: dict[str, str] = {}
    hostname: Annotated[str, PassThrough("hostname")] = ""
    user: Annotated[str, PassThrough("user")] = ""
    group_add: Annotated[tuple[str, ...], PassThrough("groups")] = ()
    working_dir: Annotated[str, PassThrough("workdir")] = ""
    ports: tuple[ComposePort, ...] = ()
    volumes: tuple[ComposeServiceVolume, ...] = ()
    networks: dict[str, ComposeServiceNetwork] = {}
    network_mode: str = ""
    container_name: str = ""
    secrets: tuple[ComposeServiceFile, ...] = ()
    configs: tuple[ComposeServiceFile, ...] = ()
    depends_on: dict[str, ComposeDependency] = {}
    deploy: ComposeDeploy = ComposeDeploy()
    healthcheck: ComposeHealthCheck | None = None
    logging: ComposeLogging | None = None
    restart: str = ""
    stop_grace_period: Nanoseconds | None = None
    stop_signal: Annotated[str, PassThrough("stop_signal")] = ""
    tty: Annotated[bool, PassThrough("tty")] = False
    read_only: Annotated[bool, PassThrough("read_only")] = False
    init: bool | None = None
    cap_add: tuple[str, ...] = ()
    cap_drop: tuple[str, ...] = ()
    security_opt: tuple[str, ...] = ()
    sysctls: Annotated[dict[str, str], PassThrough("sysctls")] = {}
    ulimits: dict[str, ComposeUlimit] = {}
    shm_size: Annotated[Bytes, PassThrough("shm_bytes")] = Bytes(0)
    pull_policy: str = ""
    platform: str = ""
    """The default of `build.platforms`."""
    oom_score_adj: Annotated[int, PassThrough("oom_score_adj")] = 0
    dns: tuple[str, ...] = ()
    dns_search: tuple[str, ...] = ()
    dns_opt: tuple[str, ...] = ()
    extra_hosts: Annotated[tuple[str, ...], PassThrough("hosts")] = ()
    profiles: tuple[str, ...] = ()
    links: tuple[str, ...] = ()
    stdin_open: bool = False
    data_wait: str = field(default="", name=DATA_WAIT.key)
    linger: str = field(default="", name=LINGER.key)
    autoscale: str = field(default="", name=AUTOSCALE.key)
    schedule: str = field(default="", name=SCHEDULE.key)
    canary: str = field(default="", name=CANARY.key)
    place: str = field(default="", name=PLACE.key)
    build: ComposeBuild | None = None
    develop: ComposeDevelop | None = None
    route: str = field(default="", name=ROUTE.key)
    devices: tuple[str, ...] = ()
    privileged: Annotated[bool, PassThrough("privileged")] = False
    pid: Annotated[str, PassThrough("pid_mode")] = ""
    ipc: Annotated[str, PassThrough("ipc_mode")] = ""
    userns_mode: Annotated[str, PassThrough("userns_mode")] = ""
    blkio_config: ComposeBlkio = ComposeBlkio()
    time_limit: str = field(default="", name=TIME_LIMIT.key)
    allow_from: str = field(default="", name=ALLOW_FROM.key)
    route_login: str = field(default="", name=ROUTE_LOGIN.key)
    backup: str = field(default="", name=BACKUP.key)
    backup_command: str = field(default="", name=BACKUP_COMMAND.key)
    backup_database: str = field(default="", name=BACKUP_DATABASE.key)
    drain_time: str = field(default="", name=DRAIN_TIME.key)
    volume_sharing: str = field(default="", name=VOLUME_SHARING.key)
    unhealthy_action: str = field(default="", name=UNHEALTHY_ACTION.key)
    max_errors: str = field(default="", name=MAX_ERRORS.key)
    standby: str = field(default="", name=STANDBY.key)
    route_deny: str = field(default="", name=ROUTE_DENY.key)
    route_rate_limit: str = field(default="", name=ROUTE_RATE_LIMIT.key)

    @property
    def owner(self) -> str:
        """The service that its `network_mode` names, if any."""
        return (
            self.network_mode.removeprefix(SERVICE_MODE) if self.network_mode.startswith(SERVICE_MODE) else ""
        )

    @property
    def dependencies(self) -> dict[str, ComposeDependency]:
        """Its `depends_on`, and its owner."""
        return ({self.owner: STARTED} if self.owner else {}) | self.depends_on

    @property
    def asked_restarts(self) -> tuple[str, int]:
        """Its `restart` as the condition and the `max_attempts` of a restart policy."""
        word, _, times = self.restart.partition(":")
        return {"no": "none", "on-failure": "on-failure"}.get(word, "any"), int(times or 0)

    def labelled_options(self) -> dict[LabelledOption, str]:
        """Return what the keys of the options that also have labels say; empty for those that are left out."""
        return {
            DATA_WAIT: self.data_wait,
            DRAIN_TIME: self.drain_time,
            LINGER: self.linger,
            AUTOSCALE: self.autoscale,
            SCHEDULE: self.schedule,
            CANARY: self.canary,
            MAX_ERRORS: self.max_errors,
            PLACE: self.place,
            VOLUME_SHARING: self.volume_sharing,
            ROUTE: self.route,
            TIME_LIMIT: self.time_limit,
            UNHEALTHY_ACTION: self.unhealthy_action,
            BACKUP: self.backup,
            BACKUP_COMMAND: self.backup_command,
            BACKUP_DATABASE: self.backup_database,
            ALLOW_FROM: self.allow_from,
            ROUTE_LOGIN: self.route_login,
            ROUTE_DENY: self.route_deny,
            ROUTE_RATE_LIMIT: self.route_rate_limit,
            STANDBY: self.standby,
        }


PASS_THROUGH: dict[str, tuple[Any, PassThrough]] = {
    key: get_args(hint)
    for key, hint in get_type_hints(ComposeService, include_extras=True).items()
    if get_origin(hint) is Annotated
}
"""The type and the target of each pass-through key."""


class ComposeSubnet(ComposePart, frozen=True):
    """One subnet of a network."""

    subnet: str = ""
    ip_range: str = ""
    gateway: str = ""
    aux_addresses: dict[str, str] = {}


class ComposeIpam(ComposePart, frozen=True):
    """The subnets of a network."""

    config: tuple[ComposeSubnet, ...] = ()


class ComposeNetwork(ComposePart, frozen=True):
    """A network. If it is `external`, it exists already, under `name`."""

    name: str = ""
    driver: str = ""
    driver_opts: dict[str, str] = {}
    ipam: ComposeIpam = ComposeIpam()
    external: bool = False
    internal: bool = False
    attachable: bool = False
    enable_ipv4: bool = True
    enable_ipv6: bool = False
    labels: dict[str, str] = {}


class ComposeVolume(ComposePart, frozen=True):
    """A volume. If it is `external`, it has no options, and `name` as it is."""

    name: str = ""
    driver: str = ""
    driver_opts: dict[str, str] = {}
    external: bool = False
    labels: dict[str, str] = {}


class ComposeFile(ComposePart, frozen=True):
    """A secret or config. Its data is in `file`, in `content`, or in the variable `environment`."""

    name: str = ""
    file: str = ""
    content: str | None = None
    environment: str = ""
    external: bool = False
    labels: dict[str, str] = {}
    template_driver: str = ""


class Stack(ComposePart, frozen=True):
    """A stack. `name` is what the files suggest; the command line may have another one."""

    name: str = ""
    services: dict[str, ComposeService] = {}
    networks: dict[str, ComposeNetwork] = {}
    volumes: dict[str, ComposeVolume] = {}
    secrets: dict[str, ComposeFile] = {}
    configs: dict[str, ComposeFile] = {}

    def with_dependencies(self, keys: Sequence[str]) -> list[str]:
        """Return these services and all that they depend on; without any, all services."""
        found = list(dict.fromkeys(keys or self.services))
        for key in found:  # which grows
            found += [
                each
                for each in self.services[key].dependencies
                if each in self.services and each not in found
            ]
        return found
