"""A runtime in memory, for tests of the code that uses one.

A `FakeHost` is the machine, and outlives its `FakeRuntime`. To simulate an agent restart, create a second runtime on
the same host; to simulate a reboot, call `FakeHost.reboot`. A `Behaviour` says what a command does. It is looked up by
the whole argv, then by its first word; an unknown command fails as if the image lacked it.
"""

import asyncio
import os
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from signal import SIGKILL

from msgspec import Struct, field
from msgspec.structs import replace

from agent.audit_result import AuditResult
from agent.runtime.runtime import (
    Command,
    CommandNotStarted,
    CommandSession,
    Container,
    ContainerFacts,
    ContainerState,
    DetachedCommand,
    ExecResult,
    Exit,
    MountedPath,
    ObservedContainer,
)
from agent.volumes.node_volumes import volume_names
from covey import limits
from covey.errors import AlreadyExists, FailedPrecondition, InvalidArgument, NotFound, Unavailable
from covey.io.waiting import result_of
from covey.model.diagnosis.audit import Finding
from tests.fakes.fake_volumes import EmptyTrash, FakeVolume, FakeVolumes


class Behaviour(Struct, frozen=True):
    """What a command does: exit at once with `exit_code`, or run until it gets a signal of `on_signal`.

    It writes `log` first. Signals that are not listed do nothing, except SIGKILL: the first process of a pid namespace
    ignores signals that it does not handle. With `echoes`, it writes what it reads, and exits with 0 at the end.
    """

    exit_code: int | None = None
    on_signal: Mapping[int, int] = {}
    log: str = ""
    echoes: bool = False


COMMANDS: dict[str, Behaviour] = {
    "sleep": Behaviour(),
    "true": Behaviour(exit_code=0),
    "false": Behaviour(exit_code=1),
    "cat": Behaviour(echoes=True),
}


class FakeContainer(Struct):
    """One container of a `FakeHost`."""

    spec: Container
    pid: int
    state: ContainerState = ContainerState.CREATED
    exit: Exit | None = None
    signals: list[int] = []
    execs: list[tuple[str, ...]] = []  # the commands running in it
    paused: bool = False
    ended: asyncio.Event = field(default_factory=asyncio.Event)
    monitor_ended: asyncio.Event = field(default_factory=asyncio.Event)


class FakeHost:
    """The host: its containers, the commands that its images have, and the bind sources that are missing."""

    def __init__(self, commands: Mapping[str, Behaviour] | None = None) -> None:
        self.commands: dict[str, Behaviour] = {**COMMANDS, **(commands or {})}
        self.default_behaviour: Behaviour | None = None
        self.missing_sources: set[str] = set()
        self.containers: dict[str, FakeContainer] = {}
        self.removed: list[str] = []
        self.garbage: list[Finding] = []
        self.files = dict[str, Path]()  # the root directories of containers, where a test needs them
        self.volumes: dict[str, FakeVolume] = {}
        self.next_pid = 1000

    def behaviour(self, args: Sequence[str]) -> Behaviour:
        """What running `args` does; `InvalidArgument` if no such command is known."""
        found = self.commands.get(" ".join(args)) or self.commands.get(args[0] if args else "")
        found = found or self.default_behaviour
        if found is None:
            name = args[0] if args else ""
            raise InvalidArgument(f"command {name!r}: executable file not found in the image's PATH")
        return found

    def end(self, container_id: str, code: int | None, *, oom_killed: bool = False, reason: str = "") -> None:
        """End a container's process with `code`, whether an agent is running or not."""
        container = self.containers[container_id]
        if container.state is not ContainerState.EXITED:
            container.spec = replace(container.spec, files=(), secret_variables=())
            container.state = ContainerState.EXITED
            container.exit = Exit(code, oom_killed, reason)
            container.ended.set()

    def reboot(self) -> None:
        """Reboot the host: all containers end, and their exit codes are lost."""
        for container_id in self.containers:
            self.end(container_id, None, reason="the host restarted while it ran")


class FakeCommand:
    """Implements `CommandSession`."""

    pid = 999

    def __init__(self, behaviour: Behaviour, command: Command, container: FakeContainer) -> None:
        self.size = command.terminal
        self._behaviour = behaviour
        self._container = container
        self._written: asyncio.Queue[bytes] = asyncio.Queue()
        self._code: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        self._written.put_nowait(behaviour.log.encode())
        if behaviour.exit_code is not None:
            self._end(behaviour.exit_code)
        elif behaviour.echoes and not command.interactive:
            self._end(0)

    def _end(self, code: int) -> None:
        if not self._code.done():
            self._code.set_result(code)
            self._written.put_nowait(b"")

    async def output(self) -> AsyncGenerator[tuple[bytes, bool], None]:
        """Yield the behaviour's log, and then what it echoes."""
        if log := self._written.get_nowait():
            yield log, False
        ending = asyncio.create_task(self.wait())
        try:
            while data := await self._written.get():
                yield data, False
        finally:
            ending.cancel()

    async def write(self, data: bytes) -> None:
        """Echo the data, if that is what the command does."""
        if self._behaviour.echoes and data:
            self._written.put_nowait(data)

    def end_input(self) -> None:
        """End a command that only echoes."""
        if self._behaviour.echoes:
            self._end(0)

    def resize(self, rows: int, columns: int) -> None:
        """Note the size."""
        self.size = rows, columns

    def signal(self, number: int) -> None:
        """End with the code that the behaviour has for this signal, or as a process that does not handle it."""
        self._end(self._behaviour.on_signal.get(number, 128 + number))

    async def wait(self) -> ExecResult:
        """Wait for its end, or that of the container."""
        ended = asyncio.create_task(self._container.ended.wait())
        ended.add_done_callback(lambda _: self._end(128 + SIGKILL))
        try:
            return ExecResult(await result_of(self._code))
        finally:
            ended.cancel()


class NoKeptFiles:
    """The `KeptFiles` of a host whose containers have no files. Tests of those use the real runtime."""

    def __init__(self) -> None:
        self.containers = {}

    async def adopt(self, container_ids, owner) -> None:
        """There is nothing to keep."""


class FakeRuntime:
    """Implements `Runtime` on a `FakeHost`."""

    def __init__(self, host: FakeHost | None = None, logs: Path = Path("/nonexistent")) -> None:
        self.host = host if host is not None else FakeHost()
        self.volumes = FakeVolumes(self.host.volumes)
        self.kept = NoKeptFiles()
        self.trash = EmptyTrash()
        self._logs = logs
        self._waiting: set[asyncio.Task[Exit]] = set()

    async def open(self) -> None:
        """Do nothing: the host has all the state."""

    async def close(self) -> None:
        """Cancel pending waits."""
        for each in self._waiting:
            each.cancel()

    async def create(self, container: Container) -> int:
        """Check what a real runtime checks, and add the container."""
        await asyncio.sleep(0)
        host = self.host
        if container.id in host.containers:
            raise AlreadyExists(f"container {container.id} already exists; remove it first")
        for mount in container.mounts:
            if mount.source in host.missing_sources:
                raise InvalidArgument(
                    f"mount {mount.target}: bind source {mount.source} does not exist on this node; create it"
                )
        host.behaviour(container.args)
        self.volumes.use(container)
        host.next_pid += 1
        host.containers[container.id] = FakeContainer(container, host.next_pid)
        return host.next_pid

    async def start(self, container_id: str) -> int:
        """Run it, or let it end at once if that is what its command does."""
        await asyncio.sleep(0)
        container = self._get(container_id)
        if container.state is not ContainerState.CREATED:
            raise FailedPrecondition(f"container {container_id} is {container.state}: it cannot be started")
        container.state = ContainerState.RUNNING
        code = self.host.behaviour(container.spec.args).exit_code
        if code is not None:
            self.host.end(container_id, code)
        return container.pid

    async def signal(self, container_id: str, signal: int) -> None:
        """Do what the command's `Behaviour` says of `signal`."""
        await asyncio.sleep(0)
        container = self._get(container_id)
        container.signals.append(signal)
        answer = self.host.behaviour(container.spec.args).on_signal
        if signal == SIGKILL:
            self.host.end(container_id, 128 + SIGKILL)
        elif signal in answer and container.state is ContainerState.RUNNING:
            self.host.end(container_id, answer[signal])

    async def wait(self, container_id: str) -> Exit:
        """Wait for the container's end."""
        container = self._get(container_id)
        task = asyncio.create_task(self._ended(container))
        self._waiting.add(task)
        try:
            return await task
        finally:
            task.cancel()
            self._waiting.discard(task)

    async def update(self, container_id: str, limits, files) -> None:
        """Note the limits."""
        container = self._get(container_id)
        container.spec = replace(container.spec, resources=limits or container.spec.resources)

    async def outlives_monitor(self, container_id: str) -> bool:
        """Wait for the end of the container or of its monitor."""
        container = self._get(container_id)
        waits = [asyncio.create_task(each.wait()) for each in (container.ended, container.monitor_ended)]
        try:
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for each in waits:
                each.cancel()
        return not container.ended.is_set()

    async def exec(self, container_id: str, argv: Sequence[str], timeout_s: float) -> ExecResult:
        """Do what the command's `Behaviour` says, or say that there is no such command. `cat` shows a secret."""
        await asyncio.sleep(0)
        container = self._ready_for_commands(container_id)
        for file in container.spec.files:
            if tuple(argv) == ("cat", file.target):
                return ExecResult(0, file.data.decode())
        try:
            behaviour = self.host.behaviour(argv)
        except InvalidArgument as error:
            return ExecResult(None, reason=str(error))
        output = behaviour.log.encode()[-limits.exec_output_bytes_max :].decode(errors="replace")
        if behaviour.exit_code is not None:
            return ExecResult(behaviour.exit_code, output)
        container.execs.append(tuple(argv))
        try:
            async with asyncio.timeout(timeout_s):
                await container.ended.wait()
        except TimeoutError:
            return ExecResult(None, output, f"it took longer than {timeout_s:g} s")
        finally:
            container.execs.remove(tuple(argv))
        raise FailedPrecondition(f"container {container_id} exited meanwhile")

    @contextmanager
    def open_files(self, container_id: str) -> Iterator[int]:
        """Open the directory that `FakeHost.files` has for it."""
        self._get(container_id)
        if container_id not in self.host.files:
            raise Unavailable(f"the test has given container {container_id} no files")
        root = os.open(self.host.files[container_id], os.O_PATH | os.O_DIRECTORY)
        try:
            yield root
        finally:
            os.close(root)

    @asynccontextmanager
    async def open_command(self, container_id: str, command: Command) -> AsyncIterator[CommandSession]:
        """Do what the command's `Behaviour` says."""
        container = self._ready_for_commands(container_id)
        session = FakeCommand(self._behaviour(command), command, container)
        container.execs.append(command.args)
        try:
            yield session
        finally:
            container.execs.remove(command.args)

    @asynccontextmanager
    async def attach(self, container_id: str) -> AsyncIterator[CommandSession]:
        """Do what the `Behaviour` of the container's command says, without waiting for its start."""
        container = self._get(container_id)
        if container.state is ContainerState.EXITED:
            raise FailedPrecondition(f"container {container_id} has exited")
        command = Command(args=container.spec.args, interactive=container.spec.spec.open_stdin)
        yield FakeCommand(self._behaviour(command), command, container)

    async def detach_command(self, container_id: str, command: Command) -> DetachedCommand:
        """Do what the command's `Behaviour` says. It ends with the container."""
        container = self._ready_for_commands(container_id)
        session = FakeCommand(self._behaviour(command), command, container)
        container.execs.append(command.args)
        end = asyncio.create_task(session.wait())
        end.add_done_callback(lambda _: container.execs.remove(command.args))
        return DetachedCommand(session.pid, end)

    async def processes(self, container_id: str) -> frozenset[int]:
        """List only the container's first process."""
        return frozenset({self._ready_for_commands(container_id).pid})

    def _behaviour(self, command: Command) -> Behaviour:
        try:
            return self.host.behaviour(command.args)
        except InvalidArgument as error:
            raise CommandNotStarted(127, str(error)) from error

    def _ready_for_commands(self, container_id: str) -> FakeContainer:
        container = self._get(container_id)
        if container.state is not ContainerState.RUNNING:
            raise FailedPrecondition(
                f"container {container_id} is {container.state}: cannot run a command in it"
            )
        if container.paused:
            raise Unavailable(f"container {container_id} is paused: cannot run a command in it now")
        return container

    async def remove(self, container_id: str) -> None:
        """Remove it. Callers of `wait` learn that it was killed."""
        await asyncio.sleep(0)
        if container_id in self.host.containers:
            self.host.end(container_id, 128 + SIGKILL)
            del self.host.containers[container_id]
            self.host.removed.append(container_id)

    async def preview_removal(self, container_ids: Sequence[str]) -> tuple[()]:
        """These containers have no files."""
        return ()

    async def list(self, ids: Iterable[str] | None = None) -> Sequence[ObservedContainer]:
        """All containers of the host, or those of `ids`."""
        every = self.host.containers
        found = [(id, every[id]) for id in sorted(every if ids is None else every.keys() & ids)]
        return [
            ObservedContainer(
                i,
                c.state,
                c.pid,
                c.exit,
                c.spec.stop_signal,
                began=0 if c.exit else c.pid,
                volumes=volume_names(c.spec.mounts),
            )
            for i, c in found
        ]

    async def describe(
        self, container_ids: Sequence[str], *, sizes: bool = False
    ) -> Mapping[str, ContainerFacts]:
        """What the containers were created with. Sizes are always 1 and 2 bytes."""
        found = {id: self.host.containers[id].spec for id in container_ids if id in self.host.containers}
        return {
            id: ContainerFacts(
                args=spec.args,
                env=spec.env,
                cwd=spec.cwd,
                hostname=spec.hostname,
                mounts=tuple(MountedPath(each.target, each.source) for each in spec.mounts),
                labels=spec.labels,
                image_id=spec.image_id,
                exposed_ports=spec.exposed_ports,
                entrypoint=spec.entrypoint,
                log_origin=spec.log_origin,
                written_bytes=1 if sizes else 0,
                total_bytes=2 if sizes else 0,
            )
            for id, spec in found.items()
        }

    async def audit(self, is_known: Callable[[str], bool]) -> AuditResult:
        """Report the findings in `FakeHost.garbage`, except those about known ids."""
        left = [each for each in self.host.garbage if not is_known(each.place)]
        return AuditResult(len(self.host.containers), tuple(left))

    async def remove_garbage(self, is_known: Callable[[str], bool]) -> None:
        """Remove these findings from `FakeHost.garbage`."""
        self.host.garbage = [each for each in self.host.garbage if is_known(each.place)]

    def remarks(self) -> tuple[str, ...]:
        """None."""
        return ()

    def log_path(self, container_id: str) -> Path:
        """Where the log would be."""
        return self._logs / container_id / "log"

    def _get(self, container_id: str) -> FakeContainer:
        container = self.host.containers.get(container_id)
        if container is None:
            raise NotFound(f"container {container_id} does not exist on this node")
        return container

    @staticmethod
    async def _ended(container: FakeContainer) -> Exit:
        await container.ended.wait()
        assert container.exit is not None, "an ended container has an exit"
        return container.exit
