"""A container in Docker's JSON: `ContainerSpec` of a service, and `Config` and `HostConfig` of a single one."""

from typing import Any

from msgspec import field
from msgspec.structs import replace

from covey import limits
from covey.model.project_data import as_given
from covey.model.specs import ContainerSpec, FileReference, HealthCheck, Mount, TmpfsOptions, file_target
from covey.model.states import MountKind
from covey.model.templates.secret_variables import docker_target, variables_of

from .common import DockerDriver, DockerPart, always
from .container_networks import DockerPortBinding
from .devices import DockerDevice, DockerDeviceRate, DockerDeviceRequest
from .plain_fields import to_docker

UNCONFINED = "unconfined"
EXEC = ("exec",)  # an option of a tmpfs
_SHM_BYTES = 64 * 1024 * 1024


class DockerBindOptions(DockerPart, frozen=True):
    """Options of a bind mount."""

    Propagation: str = ""
    NonRecursive: bool = False


class DockerVolumeOptions(DockerPart, frozen=True):
    """Options of a volume."""

    NoCopy: bool = False
    Labels: dict[str, str] = field(default_factory=dict)
    Subpath: str = ""
    DriverConfig: DockerDriver | None = None


class DockerTmpfsOptions(DockerPart, frozen=True):
    """Options of a tmpfs mount."""

    SizeBytes: int = 0
    Mode: int = 0
    Options: tuple[tuple[str, ...], ...] = ()


class DockerMount(DockerPart, frozen=True):
    """A mount."""

    Type: str = ""
    Source: str = ""
    Target: str = ""
    ReadOnly: bool = False
    BindOptions: DockerBindOptions | None = None
    VolumeOptions: DockerVolumeOptions | None = None
    TmpfsOptions: DockerTmpfsOptions | None = None


class DockerContainerBindOptions(DockerBindOptions, frozen=True):
    """Options of a single container's bind mount."""

    CreateMountpoint: bool = False


class DockerContainerMount(DockerMount, frozen=True):
    """A mount of a single container. `Consistency` has no effect on Linux."""

    BindOptions: DockerContainerBindOptions | None = None  # pyright: ignore[reportIncompatibleVariableOverride]
    Consistency: str = ""


class DockerHealthCheck(DockerPart, frozen=True):
    """A health check."""

    Test: tuple[str, ...] = ()
    Interval: int = 0
    Timeout: int = 0
    StartPeriod: int = 0
    StartInterval: int = 0
    Retries: int = 0


class DockerFileTarget(DockerPart, frozen=True):
    """Where a container sees a secret or config."""

    Name: str = always("")
    UID: str = always("0")
    GID: str = always("0")
    Mode: int = always(0o444)


class DockerSecretReference(DockerPart, frozen=True):
    """A secret of a service."""

    File: DockerFileTarget | None = always(None)
    SecretID: str = always("")
    SecretName: str = always("")


class DockerConfigReference(DockerPart, frozen=True):
    """A config of a service."""

    File: DockerFileTarget | None = None
    ConfigID: str = always("")
    ConfigName: str = always("")


class DockerSeccomp(DockerPart, frozen=True):
    """The seccomp profile; `Profile` is sent as base64."""

    Mode: str = ""
    Profile: bytes = b""


class DockerAppArmor(DockerPart, frozen=True):
    """Whether the container has an AppArmor profile."""

    Mode: str = ""


class DockerPrivileges(DockerPart, frozen=True):
    """Security options. Covey has neither of the first two."""

    CredentialSpec: dict[str, Any] | None = always(None)
    SELinuxContext: dict[str, Any] | None = always(None)
    Seccomp: DockerSeccomp | None = None
    AppArmor: DockerAppArmor | None = None
    NoNewPrivileges: bool = always(False)


class DockerUlimit(DockerPart, frozen=True):
    """A resource limit of the container's processes."""

    Name: str = always("")
    Hard: int = always(0)
    Soft: int = always(0)


class DockerDns(DockerPart, frozen=True):
    """DNS settings."""

    Nameservers: tuple[str, ...] = ()
    Search: tuple[str, ...] = ()
    Options: tuple[str, ...] = ()


class DockerContainerSpec(DockerPart, frozen=True):
    """What runs in the container of each task."""

    Image: str = ""
    Labels: dict[str, str] = field(default_factory=dict)
    Command: tuple[str, ...] = ()
    Args: tuple[str, ...] = ()
    Hostname: str = ""
    Env: tuple[str, ...] = ()
    Dir: str = ""
    User: str = ""
    Groups: tuple[str, ...] = ()
    Privileges: DockerPrivileges | None = None
    Init: bool | None = None
    StopSignal: str = ""
    TTY: bool = False
    OpenStdin: bool = False
    ReadOnly: bool = False
    Mounts: tuple[DockerMount, ...] = ()
    StopGracePeriod: int | None = None
    Healthcheck: DockerHealthCheck | None = None
    Hosts: tuple[str, ...] = ()
    DNSConfig: DockerDns | None = None
    Secrets: tuple[DockerSecretReference, ...] = ()
    Configs: tuple[DockerConfigReference, ...] = ()
    Isolation: str = ""
    Sysctls: dict[str, str] = field(default_factory=dict)
    CapabilityAdd: tuple[str, ...] = ()
    CapabilityDrop: tuple[str, ...] = ()
    Ulimits: tuple[DockerUlimit, ...] = ()
    OomScoreAdj: int = 0


class DockerLogConfig(DockerPart, frozen=True):
    """How the output is kept."""

    Type: str = always("json-file")
    Config: dict[str, str] = always({})


class DockerContainerRestarts(DockerPart, frozen=True):
    """When a one-off task is restarted. Other containers never are, as their services replace them."""

    Name: str = always("")
    MaximumRetryCount: int = always(0)


class DockerHostConfig(DockerPart, frozen=True):
    """What a container may do on its host."""

    Binds: tuple[str, ...] | None = always(None)
    ContainerIDFile: str = always("")
    LogConfig: DockerLogConfig = always(DockerLogConfig())
    NetworkMode: str = always("default")
    PortBindings: dict[str, tuple[DockerPortBinding, ...] | None] = always({})
    RestartPolicy: DockerContainerRestarts = always(DockerContainerRestarts())
    AutoRemove: bool = always(False)
    VolumeDriver: str = always("")
    VolumesFrom: None = always(None)
    ConsoleSize: tuple[int, int] = always((0, 0))
    CapAdd: tuple[str, ...] | None = always(None)
    CapDrop: tuple[str, ...] | None = always(None)
    CgroupnsMode: str = always("private")
    Dns: tuple[str, ...] | None = always(None)
    DnsOptions: tuple[str, ...] | None = always(None)
    DnsSearch: tuple[str, ...] | None = always(None)
    ExtraHosts: tuple[str, ...] | None = always(None)
    GroupAdd: tuple[str, ...] | None = always(None)
    IpcMode: str = always("private")
    Cgroup: str = always("")
    Links: None = always(None)
    OomScoreAdj: int = always(0)
    PidMode: str = always("")
    Privileged: bool = always(False)
    PublishAllPorts: bool = always(False)
    ReadonlyRootfs: bool = always(False)
    SecurityOpt: tuple[str, ...] | None = always(None)
    Tmpfs: dict[str, str] = field(default_factory=dict)
    UTSMode: str = always("")
    UsernsMode: str = always("")
    ShmSize: int = always(_SHM_BYTES)
    Sysctls: dict[str, str] = field(default_factory=dict)
    Runtime: str = always("")
    Isolation: str = always("default")
    CpuShares: int = always(0)
    Memory: int = always(0)
    NanoCpus: int = always(0)
    CgroupParent: str = always("")
    BlkioWeight: int = always(0)
    BlkioDeviceReadBps: tuple[DockerDeviceRate, ...] = ()
    BlkioDeviceWriteBps: tuple[DockerDeviceRate, ...] = ()
    BlkioDeviceReadIOps: tuple[DockerDeviceRate, ...] = ()
    BlkioDeviceWriteIOps: tuple[DockerDeviceRate, ...] = ()
    CpuPeriod: int = always(0)
    CpuQuota: int = always(0)
    CpusetCpus: str = always("")
    CpusetMems: str = always("")
    MemoryReservation: int = always(0)
    MemorySwap: int = always(0)
    MemorySwappiness: int | None = always(None)
    OomKillDisable: bool = always(False)
    PidsLimit: int | None = always(None)
    Ulimits: tuple[DockerUlimit, ...] = always(())
    Devices: tuple[DockerDevice, ...] | None = always(None)
    DeviceRequests: tuple[DockerDeviceRequest, ...] | None = None
    Mounts: tuple[DockerMount, ...] = ()
    MaskedPaths: None = always(None)
    ReadonlyPaths: None = always(None)
    Init: bool | None = None


class DockerContainerConfig(DockerPart, frozen=True):
    """What runs in a container."""

    Hostname: str = always("")
    Domainname: str = always("")
    User: str = always("")
    AttachStdin: bool = always(False)
    AttachStdout: bool = always(False)
    AttachStderr: bool = always(False)
    ExposedPorts: dict[str, dict[str, str]] = field(default_factory=dict)
    Tty: bool = always(False)
    OpenStdin: bool = always(False)
    StdinOnce: bool = always(False)
    Env: tuple[str, ...] = always(())
    Cmd: tuple[str, ...] | None = always(None)
    Healthcheck: DockerHealthCheck | None = None
    Image: str = always("")
    Volumes: dict[str, dict[str, str]] | None = always(None)
    WorkingDir: str = always("")
    Entrypoint: tuple[str, ...] | None = always(None)
    NetworkDisabled: bool = False
    OnBuild: None = always(None)
    Labels: dict[str, str] = always({})
    StopSignal: str = ""
    StopTimeout: int | None = None


def container_spec(spec: ContainerSpec, defaults: bool) -> DockerContainerSpec:
    """Translate a container. With `defaults`, values are also there if nobody chose them."""
    dns = spec.dns
    return DockerContainerSpec(
        **to_docker(spec, DockerContainerSpec),
        Image=image(spec),
        Privileges=_privileges(spec),
        Init=spec.init,
        Mounts=tuple(map(_mount, as_given(spec.mounts))),
        StopGracePeriod=spec.stop_grace_ns
        if defaults or spec.stop_grace_ns != limits.stop_grace_ns
        else None,
        Healthcheck=_health(spec.health) if spec.health else None,
        Hosts=tuple(_host(entry) for entry in spec.hosts),
        DNSConfig=DockerDns(dns.nameservers, dns.search, dns.options) if dns else DockerDns(),
        Secrets=tuple(
            DockerSecretReference(_secret_file(each, spec), each.file, each.name or each.file)
            for each in spec.secrets
        ),
        Configs=tuple(
            DockerConfigReference(_file(each), each.file, each.name or each.file) for each in spec.configs
        ),
        Isolation="default",
        CapabilityAdd=_capabilities(spec.capability_add),
        CapabilityDrop=_capabilities(spec.capability_drop),
        Ulimits=tuple(DockerUlimit(each.name, each.hard, each.soft) for each in spec.ulimits),
    )


def image(spec: ContainerSpec) -> str:
    """Return the image with its digest, as `docker service inspect` shows it."""
    pinned = spec.image_digest and "@" not in spec.image
    return f"{spec.image}@{spec.image_digest}" if pinned else spec.image


def _capabilities(names: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(name if name == "ALL" or name.startswith("CAP_") else f"CAP_{name}" for name in names)


def _privileges(spec: ContainerSpec) -> DockerPrivileges | None:
    seccomp = apparmor = None
    if spec.seccomp_unconfined:
        seccomp = DockerSeccomp(UNCONFINED)
    elif spec.seccomp_profile:
        seccomp = DockerSeccomp("custom", spec.seccomp_profile.encode())
    if spec.apparmor_profile == UNCONFINED:
        apparmor = DockerAppArmor("disabled")
    found = DockerPrivileges(Seccomp=seccomp, AppArmor=apparmor, NoNewPrivileges=spec.no_new_privileges)
    return None if found == DockerPrivileges() else found


def _mount(mount: Mount) -> DockerMount:
    bind = volume = tmpfs = None
    if mount.kind is MountKind.BIND and (mount.propagation or mount.not_recursive):
        bind = DockerBindOptions(mount.propagation, mount.not_recursive)
    if mount.kind is MountKind.VOLUME:
        driver = None
        if mount.volume_driver or mount.volume_options:
            driver = DockerDriver(mount.volume_driver, mount.volume_options)
        volume = DockerVolumeOptions(mount.no_copy, mount.labels, mount.subpath, driver)
        volume = None if volume == DockerVolumeOptions() else volume
    if mount.kind is MountKind.TMPFS and mount.tmpfs and mount.tmpfs != TmpfsOptions():
        mode = 0 if mount.tmpfs.mode == TmpfsOptions().mode else mount.tmpfs.mode
        tmpfs = DockerTmpfsOptions(mount.tmpfs.size_bytes, mode, (EXEC,) if mount.tmpfs.executable else ())
    kind = mount.kind.name.lower()
    return DockerMount(kind, mount.source, mount.target, mount.read_only, bind, volume, tmpfs)


def _health(check: HealthCheck) -> DockerHealthCheck:
    return DockerHealthCheck(
        Test=check.test,
        Interval=check.interval_ns,
        Timeout=check.timeout_ns,
        StartPeriod=check.start_period_ns,
        StartInterval=check.start_interval_ns,
        Retries=check.retries,
    )


def _host(entry: str) -> str:
    """Turn `db:10.0.0.7` into `10.0.0.7 db`, as in /etc/hosts."""
    name, _, address = entry.partition(":")
    return f"{address} {name}"


def _file(reference: FileReference) -> DockerFileTarget:
    return DockerFileTarget(docker_target(reference), str(reference.uid), str(reference.gid), reference.mode)


def _secret_file(secret: FileReference, spec: ContainerSpec) -> DockerFileTarget:
    """A variable looks like a file. A real one with the same name has its whole path, so updates tell them apart."""
    if not secret.env and docker_target(secret) in map(docker_target, variables_of(spec)):
        secret = replace(secret, target=file_target("secret", secret))
    return _file(secret)
