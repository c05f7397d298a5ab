"""The interface of container runtimes: `Container`, `Runtime`, and what they return."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from enum import IntEnum, StrEnum
from pathlib import Path
from typing import NamedTuple, Protocol

from msgspec import Struct, field

from agent.audit_result import AuditResult
from agent.volumes.node_trash import Disposal, NodeTrash
from agent.volumes.node_volumes import NodeVolumes, VolumeUser
from covey.errors import InvalidArgument
from covey.model.logs.log_limits import LogLimits
from covey.model.logs.log_origin import LogOrigin
from covey.model.specs import ContainerSpec, Device, Resources

from .capabilities import DEFAULT_CAPABILITIES

HOST_NETNS = "host"
"""Used instead of a path: the container shares the node's network namespace."""


class ContainerFile(Struct, frozen=True, gc=False):
    """A secret or config as the container sees it. The runtime keeps `data` in memory, and never writes it to a disk."""

    target: str
    data: bytes
    uid: int = 0
    gid: int = 0
    mode: int = 0o444

    def __repr__(self) -> str:
        """Leave out the data, because containers are printed in errors and logs."""
        return f"ContainerFile(target={self.target!r}, {len(self.data)} bytes)"


class SecretVariable(Struct, frozen=True, gc=False):
    """A secret as a variable of the container and its commands. The runtime keeps `value` only in memory."""

    name: str
    value: str

    def __repr__(self) -> str:
        """Leave out the value, because containers are printed in errors and logs."""
        return f"SecretVariable({self.name!r})"


class Owner(Struct, frozen=True, gc=False):
    """The one-off task whose files a container borrows, by the id of its service. One that `is_temporary` has `--rm`."""

    id: str
    is_temporary: bool = False


class Container(VolumeUser, frozen=True, kw_only=True):
    """Everything that a runtime needs to run one container.

    - `spec`: that of the service, with its templates filled in. Options that reach the runtime as they are (`tty`,
      `ulimits`, `shm_bytes`, ...) are read from it. The other fields are what the agent made of spec, image and node;
      where both have a name, such as `env`, the field here counts.
    - `layers`: directories, the topmost first, as overlayfs wants its `lowerdir`.
    - `args`: the whole command line.
    - `user`: as images write it (`name`, `uid`, `name:group`, `uid:gid`, or empty for root). Names are looked up in the
      image's passwd and group files.
    - `capabilities`: the final set (`agent.runtime.capabilities.resolve_capabilities`).
    - `devices`: those of the spec, and those that are reserved for the task. The node allows them.
    - `netns`: the path of the network namespace to join, `HOST_NETNS`, or empty for a new one without interfaces.
    - `resolv_conf`, `hosts`: the contents of these files; empty leaves the image's own.
    - `fallback_hosts`: on the node's network, `hosts` is followed by the node's own file, and then by this.
    - `network_files_of`: the container whose two files it has instead. `pidns`: the path of a PID namespace to join.
    - `stop_signal`: saved for the next agent (`ObservedContainer.stop_signal`).
    - `mounts`: an anonymous volume (kind volume, no source) is removed with the container.
    - `files`, `secret_variables`: secrets and configs. They are gone once the container has ended.
    - `labels`, `image_id`, `exposed_ports`, and `entrypoint`, which is how `args` begin: only for `Runtime.describe`.
    - `log_origin`: set if its log is sent to a collector; saved for the next agent (`ContainerFacts.log_origin`).
    - `service`: the name of its service or one-off task, by which users find its files in the trash.
    - `owner`: set if its files and log outlive it (`KeptFiles`).
    - `made_sources`: sources of bind mounts that are created as directories if they are missing.
    - `volume_ids`: those of its task. It is not created unless the node has these volumes (`told_volumes.py`).
    - `starts_empty`: a manager of 0.8.0 lets volumes whose files have vanished be created anew.
    - `has_standby`: the volumes to which it can write become subvolumes, if they are on Btrfs.
    - `strict_confinement`: the default profiles of seccomp and AppArmor refuse what Docker's refuse.
    """

    spec: ContainerSpec = ContainerSpec()
    layers: tuple[str, ...]
    args: tuple[str, ...]
    env: tuple[str, ...] = ()
    cwd: str = "/"
    user: str = ""
    hostname: str = ""
    resources: Resources = Resources()
    capabilities: tuple[str, ...] = DEFAULT_CAPABILITIES
    devices: tuple[Device, ...] = ()
    netns: str = ""
    resolv_conf: str = ""
    hosts: str = ""
    fallback_hosts: str = ""
    network_files_of: str = ""
    pidns: str = ""
    labels: dict[str, str] = field(default_factory=dict[str, str])
    stop_signal: str = ""
    log: LogLimits = LogLimits()
    log_origin: LogOrigin | None = None
    files: tuple[ContainerFile, ...] = ()
    secret_variables: tuple[SecretVariable, ...] = ()
    image_id: str = ""
    exposed_ports: tuple[str, ...] = ()
    entrypoint: tuple[str, ...] = ()
    owner: Owner | None = None
    made_sources: tuple[str, ...] = ()
    strict_confinement: bool = False


class Exit(Struct, frozen=True, gc=False):
    """How a container ended.

    A process killed by signal N has code 128+N. `code` None means that nobody saw the exit code; `reason` says why.
    `oom_kills` counts its processes that were killed for memory, also if it exited with code 0.
    """

    code: int | None
    oom_killed: bool = False
    reason: str = ""
    oom_kills: int = 0


class ContainerState(StrEnum):
    """The state of a container."""

    CREATED = "created"
    RUNNING = "running"
    EXITED = "exited"


class ObservedContainer(Struct, frozen=True, gc=False):
    """A container as it is on the host. `exit` is set if, and only if, `state` is EXITED.

    `pid` is valid only together with `began`, the start time of the process (clock ticks since boot), as the kernel
    reuses pids. `volumes` are the names of those that it uses.
    """

    id: str
    state: ContainerState
    pid: int = 0
    exit: Exit | None = None
    stop_signal: str = ""
    began: int = 0
    volumes: tuple[str, ...] = ()
    paused: bool = False


class MountedPath(Struct, frozen=True, gc=False):
    """A mount as it is in the container. `source` is a path on the host; that of a tmpfs is `tmpfs`."""

    target: str
    source: str


class ContainerFacts(Struct, frozen=True):
    """What people see of a container, from its files on disk. All of it outlives the agent.

    Times are UTC in nanoseconds; 0 means that it has not come to that, or that nobody saw when. `mounts` has those that
    every container has, too. `labels` and the fields after it are those of `Container`; an older release did not keep
    them. `written_bytes` are in its own layer, and `total_bytes` with its image; they are only measured if asked for.
    `layers` are the directories of its image.
    """

    created_ns: int = 0
    started_ns: int = 0
    finished_ns: int = 0
    args: tuple[str, ...] = ()
    env: tuple[str, ...] = ()
    cwd: str = ""
    uid: int = 0
    gid: int = 0
    hostname: str = ""
    mounts: tuple[MountedPath, ...] = ()
    labels: dict[str, str] = {}
    image_id: str = ""
    exposed_ports: tuple[str, ...] = ()
    entrypoint: tuple[str, ...] = ()
    written_bytes: int = 0
    total_bytes: int = 0
    log_origin: LogOrigin | None = None
    layers: tuple[str, ...] = ()


class ExecResult(Struct, frozen=True, gc=False):
    """How a command in a running container ended.

    `code` None means that it did not exit by itself, or was never started. `reason` says why, as far as it is known: it
    took too long, there is no such program, the container has no memory left. `output` is the beginning of what it
    wrote to stdout and stderr, at most the last `limits.exec_output_bytes_max` bytes.
    """

    code: int | None
    output: str = ""
    reason: str = ""


class Command(Struct, frozen=True, kw_only=True):
    """A command to run in a running container. Empty fields are as for the container's own command.

    - `env`: added to the container's environment. An entry without `=` removes a variable.
    - `user`: as in `Container`. `groups` are further groups for it.
    - `terminal`: the rows and columns of its terminal. None: it has pipes.
    - `interactive`: it reads what `CommandSession.write` sends. Else its stdin is empty.
    - `keeps_background`: what it has started in the background goes on after its session.
    """

    args: tuple[str, ...]
    env: tuple[str, ...] = ()
    user: str = ""
    groups: tuple[str, ...] = ()
    cwd: str = ""
    terminal: tuple[int, int] | None = None
    interactive: bool = False
    keeps_background: bool = False

    def __repr__(self) -> str:
        """Leave out what was typed, because it may have secrets."""
        return f"Command({len(self.args)} arguments)"


class CommandNotStarted(InvalidArgument):
    """A command cannot be run in its container. `code` is the exit code that shells have for this: 126 or 127."""

    def __init__(self, code: int, reason: str) -> None:
        super().__init__(reason)
        self.code = code


class CommandSession(Protocol):
    """A command that runs in a container, with its streams."""

    @property
    def pid(self) -> int:
        """The command's pid on the host."""
        ...

    def output(self) -> AsyncGenerator[tuple[bytes, bool], None]:
        """Yield what it writes, and whether that is stderr. Ends when nothing more can come.

        If this is read slowly, the command waits. With a terminal, nothing is stderr.
        """
        ...

    async def write(self, data: bytes) -> None:
        """Send input. Waits while the command does not read. Does nothing once it cannot read any more."""
        ...

    def end_input(self) -> None:
        """Close its stdin. A terminal stays open."""
        ...

    def resize(self, rows: int, columns: int) -> None:
        """Change the size of its terminal, if it has one."""
        ...

    def signal(self, number: int) -> None:
        """Send a signal to the command and what it runs in the foreground, as a terminal does."""
        ...

    async def wait(self) -> ExecResult:
        """Wait until the command has ended, and all that it wrote was read. The result has no output."""
        ...


class DetachedCommand(NamedTuple):
    """A command that runs without a caller: its pid on the host, and how it ends."""

    pid: int
    end: "asyncio.Future[ExecResult]"


class ChangeKind(IntEnum):
    """How a path differs from the image, by the numbers of Docker's API."""

    CHANGED = 0
    ADDED = 1
    DELETED = 2


class FileChange(NamedTuple):
    """A path that a container has changed."""

    path: str
    kind: ChangeKind


class ContainerRun(Struct, frozen=True, gc=False):
    """The container that was started last, and how it has ended. Until then, `finished_ns` is of the one before."""

    container_id: str
    started_ns: int
    finished_ns: int = 0
    exit: Exit | None = None


class KeptContainer(Struct, frozen=True):
    """A one-off task that has files on this node. `anonymous` are those of its `volumes` that the node has named.

    `epoch` is the cluster's when the managers last assigned it to this node; 0 if that is not known.
    """

    owner: Owner
    created_ns: int
    volumes: tuple[str, ...] = ()
    anonymous: tuple[str, ...] = ()
    last_run: ContainerRun | None = None
    name: str = ""
    epoch: int = 0


class KeptFiles(Protocol):
    """The writable layers and logs of one-off tasks. They begin with the first container of an owner, and last until
    `discard`. An owner has at most one container that has not ended.
    """

    epoch: int
    """The cluster's present epoch, which new owners get. Set by the agent."""

    @property
    def containers(self) -> Mapping[str, KeptContainer]:
        """All that have files here, by the id of their owner."""
        ...

    async def adopt(self, container_ids: Sequence[str], owner: Owner) -> None:
        """Give an owner the containers that an earlier release has made for it. It keeps the files of the last one."""
        ...

    async def describe(
        self, owner_ids: Sequence[str], *, sizes: bool = False
    ) -> Mapping[str, ContainerFacts]:
        """As `Runtime.describe`, with the time of the first creation, and those of the last run. Raises `NotFound`."""
        ...

    def logs(self, owner_id: str) -> Mapping[str, Path]:
        """The logs of its runs by container id, the oldest first. Each is as `Runtime.log_path` says."""
        ...

    def exclusive(self, owner_id: str) -> AbstractAsyncContextManager[None]:
        """Let no container and no other writer get the files during the block. Raises `Unavailable` after a wait."""
        ...

    def open_files(self, owner_id: str, *, writable: bool = False) -> AbstractContextManager[int]:
        """As `Runtime.open_files`, whether it has a container or not. Write only within `exclusive`."""
        ...

    def writable_layer(self, owner_id: str) -> Path:
        """As `Runtime.writable_layer`."""
        ...

    async def changes(self, owner_id: str) -> Sequence[FileChange]:
        """As `Runtime.changes`."""
        ...

    async def note_assigned(self, owner_id: str, name: str, epoch: int) -> None:
        """Save an owner's name, and the epoch in which the managers have assigned it."""
        ...

    async def preview_removal(self, owner_id: str, *, volumes: bool) -> Sequence[Disposal]:
        """Say what `discard` would do with an owner's files; with `volumes`, also with its anonymous volumes."""
        ...

    async def discard(self, owner_id: str, gone: Callable[[str], None]) -> None:
        """Move the layer and the logs to the trash, unless the owner is temporary or has changed no file. Volumes stay.

        If it was last assigned in another epoch, a restored cluster may only have forgotten it: then the entry is pinned.
        Calls `gone` as the owner leaves `containers`, since deleting can be slow. Does nothing while it has a container.
        """
        ...


class Runtime(Protocol):
    """Runs containers on this host. Methods may be called concurrently for different containers.

    They raise a kind of `Refused` for an error in the request, `NotFound` for an unknown id, and `Unavailable` for what
    the host cannot do for now.
    """

    @property
    def volumes(self) -> NodeVolumes:
        """The volumes that containers can use."""
        ...

    @property
    def kept(self) -> KeptFiles:
        """The files of one-off tasks."""
        ...

    @property
    def trash(self) -> NodeTrash:
        """The data that was removed or replaced."""
        ...

    async def open(self) -> None:
        """Take over the containers of the previous agent, those that ended meanwhile included."""
        ...

    async def close(self) -> None:
        """Stop watching the containers. They keep running; pending `wait` calls are cancelled."""
        ...

    async def create(self, container: Container) -> int:
        """Prepare everything but do not run the command yet: mounts, cgroups, namespaces. Returns the pid on the host.

        After a failure nothing is left behind. Raises `AlreadyExists` if there is a container with this id.
        """
        ...

    async def start(self, container_id: str) -> int:
        """Run the created container's command. Returns the pid on the host.

        It is another one than `create` returned if the container had ended before its start, and was created again.
        """
        ...

    async def signal(self, container_id: str, signal: int) -> None:
        """Send `signal` to the container's first process, which ends a pause. Does nothing if it has ended."""
        ...

    async def set_paused(self, container_id: str, *, paused: bool, temporary: bool = False) -> None:
        """Freeze the processes of a running container, or resume them. The next agent ends a `temporary` pause."""
        ...

    async def update(self, container_id: str, limits: Resources | None, files: Mapping[str, str]) -> None:
        """Give a container that has not ended other limits, and other texts for `hosts` and `resolv.conf`."""
        ...

    def writable_layer(self, container_id: str) -> Path:
        """The directory with the files that the container has written."""
        ...

    async def changes(self, container_id: str) -> Sequence[FileChange]:
        """How the container's files differ from its image, ordered by path. Volumes and other mounts do not count."""
        ...

    async def wait(self, container_id: str) -> Exit:
        """Wait until the container ends, however long that takes. Any number of callers may wait."""
        ...

    async def outlives_monitor(self, container_id: str) -> bool:
        """Wait until the container or its monitor has ended; True if the container runs on.

        The monitor is the process that writes its log and records its exit code. No other one can take its place.
        """
        ...

    async def exec(self, container_id: str, argv: Sequence[str], timeout_s: float) -> ExecResult:
        """Run a command in the running container, with the container's user and environment.

        The command may take `timeout_s` from its start. When this returns or raises (also when it is cancelled), no
        process of the command is left, not even one in the background. If the agent is killed meanwhile, the next one
        ends them in `open`.

        Raises `FailedPrecondition` if the container is not running, or ends meanwhile; `Unavailable` if the command
        could not be started (a paused container, a full disk).
        """
        ...

    def open_files(self, container_id: str) -> AbstractContextManager[int]:
        """Open the container's root directory, with all that is mounted in it, for the time of the block.

        Entering the block may wait for a file server, so do it in a thread. The files of a container that has ended can
        only be read, and its secrets and configs are gone. While one runs in a user namespace, their owners are shifted
        (`covey.io.user_namespaces.id_shift`).
        """
        ...

    def open_command(
        self, container_id: str, command: Command
    ) -> AbstractAsyncContextManager[CommandSession]:
        """Run a command in the running container, with its streams, for as long as the block lasts.

        After the block, no process of the command is left, as with `exec`, but for those of `keeps_background`. Raises
        the errors of `exec`, and `CommandNotStarted`.
        """
        ...

    def attach(self, container_id: str) -> AbstractAsyncContextManager[CommandSession]:
        """Connect to the streams of the container's own command for the time of the block, also before its start.

        The container goes on afterwards; but with `stdin_once`, its stdin is closed. Raises `FailedPrecondition` if it
        has ended.
        """
        ...

    async def detach_command(self, container_id: str, command: Command) -> DetachedCommand:
        """Start a command that goes on without us, until it or the container ends. It has no streams and no terminal.

        Raises the same errors as `open_command`. How it ends is only known if this agent lives that long.
        """
        ...

    async def processes(self, container_id: str) -> frozenset[int]:
        """The pids on the host of all processes in the container. Raises `FailedPrecondition` if it does not run."""
        ...

    async def remove(self, container_id: str) -> None:
        """Kill the container if it runs, and remove every trace of it, but for what its owner keeps.

        Its anonymous volumes go to the trash. Does nothing if there is no such container.
        """
        ...

    async def preview_removal(self, container_ids: Sequence[str]) -> Sequence[Disposal]:
        """Say what `remove` would do with the anonymous volumes of these containers."""
        ...

    async def list(self, ids: Iterable[str] | None = None) -> Sequence[ObservedContainer]:
        """All containers of this runtime, or those of `ids` that it has, ordered by id."""
        ...

    async def describe(
        self, container_ids: Sequence[str], *, sizes: bool = False
    ) -> Mapping[str, ContainerFacts]:
        """What is on disk about these containers, by id. Those that are gone are left out."""
        ...

    async def audit(self, is_known: Callable[[str], bool]) -> AuditResult:
        """Report what is left of containers that are gone, and what running ones lack.

        `is_known` tells whether an id belongs to a task: what belongs to one is not garbage.
        """
        ...

    async def remove_garbage(self, is_known: Callable[[str], bool]) -> None:
        """Remove the garbage that `audit` finds, unless a process uses it."""
        ...

    def remarks(self) -> tuple[str, ...]:
        """What this host cannot do for containers, for people."""
        ...

    def log_path(self, container_id: str) -> Path:
        """The file with its output (format: `agent.logs.lines`). Older files end in `.1`, `.2`, and so on.

        `.1` may be another name of the current file.
        """
        ...
