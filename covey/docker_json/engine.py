"""A node as Docker's engine: `GET /info` and `GET /version`."""

from collections.abc import Iterable

from msgspec import field

from covey.client.views import ClusterStatus
from covey.model.objects import Cluster, Node, Task
from covey.model.states import TaskState

from .common import DockerGenericResource, DockerPart, always, date, generic
from .nodes import PLUGINS, machine
from .swarm import DockerSwarmInfo, swarm_info

API_NEWEST, API_OLDEST = "1.50", "1.24"


class DockerComponent(DockerPart, frozen=True):
    """A program, with details that only people read."""

    Name: str = always("")
    Version: str = always("")
    Details: dict[str, str] = field(default_factory=dict)


class DockerProduct(DockerPart, frozen=True):
    """The name of the product."""

    Name: str = always("")


class DockerEngineVersion(DockerPart, frozen=True):
    """The response of `GET /version`."""

    Platform: DockerProduct = always(DockerProduct())
    Components: tuple[DockerComponent, ...] = ()
    Version: str = always("")
    ApiVersion: str = always("")
    MinAPIVersion: str = ""
    GitCommit: str = always("")
    GoVersion: str = always("")
    Os: str = always("")
    Arch: str = always("")
    KernelVersion: str = ""


class DockerPluginNames(DockerPart, frozen=True):
    """The names of the drivers of a node."""

    Volume: tuple[str, ...] = always(())
    Network: tuple[str, ...] = always(())
    Authorization: tuple[str, ...] | None = always(None)
    Log: tuple[str, ...] = always(())


class DockerCommit(DockerPart, frozen=True):
    """The version of a program that the engine uses."""

    ID: str = always("")


class DockerInfo(DockerPart, frozen=True):
    """The response of `GET /info`. Docker's client warns of each feature of the kernel that is not true here."""

    ID: str = always("")
    Containers: int = always(0)
    ContainersRunning: int = always(0)
    ContainersPaused: int = always(0)
    ContainersStopped: int = always(0)
    Images: int = always(0)
    Driver: str = always("")
    DriverStatus: tuple[tuple[str, str], ...] | None = always(None)
    Plugins: DockerPluginNames = always(DockerPluginNames())
    MemoryLimit: bool = always(True)
    SwapLimit: bool = always(True)
    CpuCfsPeriod: bool = always(True)
    CpuCfsQuota: bool = always(True)
    CPUShares: bool = always(True)
    CPUSet: bool = always(True)
    PidsLimit: bool = always(True)
    IPv4Forwarding: bool = always(True)
    BridgeNfIptables: bool = always(True)
    BridgeNfIp6tables: bool = always(True)
    Debug: bool = always(False)
    NFd: int = always(0)
    OomKillDisable: bool = always(True)
    NGoroutines: int = always(0)
    SystemTime: str = always("")
    LoggingDriver: str = always("")
    CgroupDriver: str = always("")
    CgroupVersion: str = ""
    NEventsListener: int = always(0)
    KernelVersion: str = always("")
    OperatingSystem: str = always("")
    OSVersion: str = always("")
    OSType: str = always("")
    Architecture: str = always("")
    IndexServerAddress: str = always("https://index.docker.io/v1/")  # old clients warn if there is none
    RegistryConfig: None = always(None)
    NCPU: int = always(0)
    MemTotal: int = always(0)
    GenericResources: tuple[DockerGenericResource, ...] | None = always(None)
    DockerRootDir: str = always("")
    HttpProxy: str = always("")
    HttpsProxy: str = always("")
    NoProxy: str = always("")
    Name: str = always("")
    Labels: tuple[str, ...] = always(())
    ExperimentalBuild: bool = always(False)
    ServerVersion: str = always("")
    Runtimes: dict[str, str] = always({})
    DefaultRuntime: str = always("")
    Swarm: DockerSwarmInfo = always(DockerSwarmInfo())
    LiveRestoreEnabled: bool = always(False)
    Isolation: str = always("")
    InitBinary: str = always("")
    ContainerdCommit: DockerCommit = always(DockerCommit())
    RuncCommit: DockerCommit = always(DockerCommit())
    InitCommit: DockerCommit = always(DockerCommit())
    SecurityOptions: tuple[str, ...] = always(())
    CDISpecDirs: tuple[str, ...] = always(())
    Warnings: tuple[str, ...] | None = always(None)


def version(node: Node, kernel: str = "") -> DockerEngineVersion:
    """Translate the version of a node. `kernel` is that of its host."""
    release, platform = node.description.engine_version, node.description.platform
    details = {
        "ApiVersion": API_NEWEST,
        "Arch": platform.architecture,
        "BuildTime": "",
        "Experimental": "false",
        "GitCommit": "",
        "GoVersion": "",
        "KernelVersion": kernel,
        "MinAPIVersion": API_OLDEST,
        "Os": platform.os,
    }
    return DockerEngineVersion(
        Platform=DockerProduct("Covey"),
        Components=(DockerComponent("Engine", release, details),),
        Version=release,
        ApiVersion=API_NEWEST,
        MinAPIVersion=API_OLDEST,
        Os=platform.os,
        Arch=platform.architecture,
        KernelVersion=kernel,
    )


def info(
    node: Node,
    cluster: Cluster,
    nodes: int,
    status: ClusterStatus,
    tasks: Iterable[Task] = (),
    *,
    now_ns: int = 0,
    kernel: str = "",
    system: str = "",
    log_driver: str = "",
    state_dir: str = "",
) -> DockerInfo:
    """Translate a node of a cluster of that many `nodes`. `tasks` are its own; the rest is about its host.

    `kernel` is the version of the kernel, and `system` the name of the operating system.
    """
    about = node.description
    states = [task.status.state for task in tasks]
    running = states.count(TaskState.RUNNING)
    ended = sum(state.terminal for state in states)
    return DockerInfo(
        ID=node.id,
        Containers=running + ended,
        ContainersRunning=running,
        ContainersStopped=ended,
        Driver="overlay",
        Plugins=DockerPluginNames(
            Volume=_plugins("Volume"), Network=_plugins("Network"), Log=_plugins("Log")
        ),
        SystemTime=date(now_ns),
        LoggingDriver=log_driver or "json-file",
        KernelVersion=kernel,
        OperatingSystem=system,
        OSType=about.platform.os,
        Architecture=machine(about.platform.architecture),
        NCPU=about.resources.nano_cpus // 1_000_000_000,
        MemTotal=about.resources.memory_bytes,
        GenericResources=generic(about.resources.generic) or None,
        DockerRootDir=state_dir,
        Name=about.hostname,
        Labels=tuple(f"{key}={value}" for key, value in about.engine_labels.items()),
        ServerVersion=about.engine_version,
        Swarm=swarm_info(node, cluster, nodes, status),
        SecurityOptions=("name=seccomp,profile=builtin",),
        Warnings=tuple(f"WARNING: {advice}" for advice in status.advice) or None,
    )


def _plugins(kind: str) -> tuple[str, ...]:
    return tuple(plugin.Name for plugin in PLUGINS if plugin.Type == kind)
