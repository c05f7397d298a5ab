"""Implements `Runtime` with conmon and an OCI runtime: creates, starts, watches, takes over and removes containers."""

# shell: runs conmon and the OCI runtime, and waits for containers

import asyncio
import logging
import os
import signal as signals
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager, asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

import msgspec

from agent.audit_result import AuditResult
from agent.mounts import unmount
from agent.runtime.runtime import (
    Command,
    CommandNotStarted,
    CommandSession,
    Container,
    ContainerFacts,
    DetachedCommand,
    ExecResult,
    Exit,
    FileChange,
    ObservedContainer,
)
from agent.volumes.io.bind_sources import BindSources, require_mounted
from agent.volumes.io.trash import Trash
from agent.volumes.io.volume_mounts import VolumeMounts
from agent.volumes.node_trash import Disposal, TrashPolicy
from agent.volumes.node_volumes import volume_names
from agent.volumes.snapshot_volumes import SnapshotVolumes
from agent.volumes.standbys import Standbys
from agent.volumes.volume_records import VolumeRecords
from agent.volumes.volumes import Volumes
from covey import limits
from covey.errors import CoveyError, FailedPrecondition, NotFound, Unavailable
from covey.io.call_errors import shielded
from covey.io.cleanup import clean_up, logged_cleanup
from covey.io.syscalls import pidfd_send_signal
from covey.io.waiting import cancel_and_wait, outlast, result_of
from covey.model.specs import Resources
from covey.trash.folders import TRASH

from . import cgroups
from .bundle import Bundle, ContainerRecord, RecordedPhase
from .container_handle import ContainerHandle
from .docker_socket import GatewaySockets
from .garbage import ContainerPaths, LiveContainer, Rootfs, audit_garbage, find_garbage
from .host_info import HostInfo, probe_host
from .idmapped_mounts import remove_staged, unmount_staged
from .io.attach_socket import attached
from .io.conmon import conmon_argv, explain, launch, not_created, record_created, reopen_log, start_by_fifo
from .io.container_exit import container_exit, open_process, outlives_conmon
from .io.container_facts import describe_containers, read_notes, volumes_of
from .io.container_files import files_of_ended, files_of_running
from .io.executor import Executor
from .io.kept_store import KeptStore
from .io.layer_changes import layer_changes
from .io.live_changes import freeze, set_limits, thaw
from .io.log_rotation import rotate_logs
from .io.programs import OciPrograms
from .io.shutdown_order import ShutdownOrder
from .io.task_volumes import ended_volumes
from .io.trace_remover import TraceRemover
from .io.volume_holders import VolumeHolders
from .memory_files import MemoryFiles
from .preparation import Preparation, check_id
from .runtime_errors import has_ended_before_start
from .secret_variables import withdraw_values

CONTAINER_STARTS_AT_ONCE = 4  # more would wait for each other, because of the kernel's mount and cgroup locks

_R = TypeVar("_R")
_log = logging.getLogger(__name__)
_KILLED = 128 + signals.SIGKILL
_EXIT_NOTICE_S = 0.1
_START_TRIES = 4


class _Status(msgspec.Struct):
    """The part of `runc state`'s output that is needed."""

    status: str


class OciRuntime:
    """Implements `Runtime` with conmon and runc or crun.

    `state_dir` has what must outlive the agent, `run_dir` the OCI runtime's own state, which ends with a reboot. All
    cgroups are made below `cgroup_parent`. Containers that ask for Docker's socket get those of `gateway`. Only one
    object at a time may use a `state_dir`.
    """

    def __init__(
        self,
        state_dir: Path,
        run_dir: Path,
        cgroup_parent: str,
        host: HostInfo | None = None,
        gateway: GatewaySockets | None = None,
        cdi_dirs: Sequence[str] = (),
        trash_policy: TrashPolicy | None = None,
    ) -> None:
        self._host = host or probe_host()
        self._containers_dir = state_dir / "containers"
        self._runtime_root = run_dir / "runtime"
        self._volumes_dir = state_dir / "volumes"
        self._cgroup_parent = cgroup_parent
        self._volume_mounts = VolumeMounts(run_dir / "volumes")
        self._bind_sources = BindSources()
        self._shutdown_order = ShutdownOrder(run_dir)
        self._memory_files = MemoryFiles(run_dir / "files")
        volumes = Volumes(self._volumes_dir)
        self.trash = Trash(state_dir, trash_policy)
        self.trash.volumes_of_ended = partial(ended_volumes, self._containers_dir)
        records = VolumeRecords(volumes, self._volumes_dir)
        self._handles: dict[str, ContainerHandle] = {}
        self._holders = VolumeHolders(self._handles, self._host)
        self.volumes = SnapshotVolumes(volumes, records, self._volume_mounts, self.trash, self._holders)
        self.standbys = Standbys(self.volumes, self.trash)
        self._preparation = Preparation(
            self._host,
            volumes,
            self._volume_mounts,
            self._memory_files,
            cgroup_parent,
            gateway or GatewaySockets(),
            cdi_dirs,
        )
        self._slots = asyncio.Semaphore(CONTAINER_STARTS_AT_ONCE)
        self._log_keeper: asyncio.Task[None] | None = None
        self._conmon_moves = False
        self._under_way: set[asyncio.Task[Any]] = set()
        by_systemd = self._preparation.by_systemd
        self._programs = OciPrograms(self._host.layout, self._runtime_root, by_systemd=by_systemd)
        self._executor = Executor(
            self._host, self._programs, self._run_to_completion, self._place_conmon, self._holders.entering
        )
        parts = (self._programs, self._memory_files, self._volume_mounts)
        self._traces = TraceRemover(
            self._host, self._runtime_root, *parts, state_dir / "leftovers", self.trash
        )
        self.kept = KeptStore(state_dir / "kept", self._handles, self.volumes, self.trash)

    @property
    def host(self) -> HostInfo:
        """The facts about this host."""
        return self._host

    async def open(self) -> None:
        """Make the directories, and take over the previous agent's containers."""
        for folder in (self._containers_dir, self._runtime_root):
            folder.mkdir(parents=True, exist_ok=True, mode=0o711)
        # A new conmon inherits our cgroup. It is moved only if ours is outside the node's.
        inside = any(cgroups.is_below(path, self._cgroup_parent) for path in cgroups.own_cgroups())
        self._conmon_moves = not inside and not self._preparation.by_systemd
        await self._log_host()
        await asyncio.to_thread(clean_up, self._traces.leftovers)
        await self.trash.open()
        await self.kept.open()
        directories = sorted(
            each for each in self._containers_dir.iterdir() if each.is_dir() and each.name != TRASH
        )
        with logged_cleanup("the secrets of removed containers"):
            self._memory_files.remove_all_but(each.name for each in directories)
        for directory in directories:
            await self._take_over(Bundle(directory))
        with logged_cleanup("the mounts of removed containers"):
            await asyncio.to_thread(self._volume_mounts.release_others, self._handles)
        await self.volumes.open({name for _, record in self._running() for name in record.volumes or ()})
        await self.standbys.open()
        await self._shutdown_order.update()
        self._log_keeper = asyncio.create_task(rotate_logs(self._running, reopen_log))

    async def _log_host(self) -> None:
        """Log what containers run with. Raises `Unavailable`, which names the package, if a program is missing."""
        runtime, conmon = await self._programs.runtime(), self._programs.conmon()
        driver = "systemd" if self._preparation.by_systemd else "cgroupfs"
        _log.info("runtime %s, cgroups %s by %s, %s", runtime[0], self._host.layout, driver, conmon)
        for problem in self.remarks():
            _log.warning("%s", problem)
        if "memory" in self._host.limits and "swap" not in self._host.limits:
            _log.warning(
                "memory limits of containers do not include swap; to change that, boot with swapaccount=1"
            )

    async def close(self) -> None:
        """Finish what is under way, then let go of the containers. They and their conmons keep running."""
        await self._executor.close()
        await self.standbys.write_times()
        await self.trash.close()
        while self._under_way:
            await asyncio.wait(self._under_way)
        tasks = [self._log_keeper, *(handle.exit for handle in self._handles.values())]
        await cancel_and_wait(*(task for task in tasks if task is not None and not task.done()))
        for handle in self._handles.values():
            handle.close_pidfd()
        self._handles.clear()

    async def create(self, container: Container) -> int:
        """See `Runtime.create`. Takes about 50 ms, most of it the runtime's own."""
        making = self._run_to_completion(self._create(container, self._bundle(container.id)))
        try:
            return await result_of(making)
        except asyncio.CancelledError:
            # A thread or an OCI runtime that is under way cannot be cancelled: let it finish, then undo it.
            await outlast(making)
            if not making.cancelled() and making.exception() is None:
                await self.remove(container.id)
            raise

    async def _create(self, container: Container, bundle: Bundle) -> int:
        async with self.volumes.starting(container), self.kept.lending(container) as kept:
            return await self._create_with(container, bundle, kept)

    async def _create_with(self, container: Container, bundle: Bundle, kept: Bundle | None) -> int:
        if container.mounts and not bundle.directory.exists():  # one that exists is refused below
            await asyncio.to_thread(require_mounted, container.mounts)
            await self._bind_sources.wait_answering(container.mounts)
            if volume_names(container.mounts):
                container = await self.volumes.use(container)
            await self.volumes.note_use(container)
            await self._shutdown_order.update()
            await self._volume_mounts.mount(container)
        async with self._slots:
            with_ids = bool(container.spec.userns_mode) and await self._programs.needs_id_mappings()
            record = await asyncio.to_thread(self._prepare, container, bundle, kept, with_ids=with_ids)
            try:
                await self.volumes.note_directories(container)
                await self.kept.note_prepared(container, bundle, record.volumes or ())
                runtime = await self._programs.runtime()
                argv = conmon_argv(
                    self._programs.conmon(),
                    runtime,
                    bundle,
                    record,
                    by_systemd=self._preparation.by_systemd,
                    tty=container.spec.tty,
                    open_stdin=container.spec.open_stdin,
                    stdin_once=container.spec.stdin_once,
                )
                pid = await launch(argv, bundle.directory, self._place_conmon)
                if container.spec.userns_mode:
                    await asyncio.to_thread(unmount_staged, bundle)
                if container.secret_variables or container.spec.userns_mode:
                    await asyncio.to_thread(withdraw_values, bundle, self._runtime_root / bundle.id)
                record = await asyncio.to_thread(record_created, bundle, record, container, pid)
            except (CoveyError, OSError) as error:
                failure = await asyncio.to_thread(not_created, bundle.directory, error)
                await self._traces.remove(bundle)
                raise failure from None
        self._watch(bundle, record, container)
        return pid

    async def start(self, container_id: str) -> int:
        """See `Runtime.start`. runc 1.3.0 to 1.3.4 and 1.4.0 can lose a container before its start."""
        return await shielded("the start of a container", self._run_to_completion(self._start(container_id)))

    async def _start(self, container_id: str) -> int:
        for _ in range(_START_TRIES):
            handle = self._get(container_id)
            error = await self._try_start(handle)
            if not error:
                handle.unstarted = None
                return handle.record.pid
            unstarted = handle.unstarted
            if unstarted is None or not has_ended_before_start(error):
                raise explain(container_id, error)
            _log.warning("container %s exited before it started; creating it again", container_id)
            await self._remove(container_id)
            await self._create(unstarted, handle.bundle)
        raise Unavailable(
            f"container {container_id} exited {_START_TRIES} times before it started; check "
            "`runc --version`: 1.3.0 to 1.3.4 and 1.4.0 have this bug"
        )

    async def _try_start(self, handle: ContainerHandle) -> str:
        """Run the container's command; returns why it does not run, or nothing."""
        container_id = handle.record.id
        if handle.record.phase is not RecordedPhase.CREATED:
            raise FailedPrecondition(
                f"container {container_id} is {handle.record.phase}: it cannot be started"
            )
        async with self._slots:
            await self._holders.wait_thawed(handle)
            self._record_phase(handle, RecordedPhase.STARTING)
            await self.kept.note_started(handle)
            fifo = None if handle.record.has_hooks else await self._programs.start_fifo(container_id)
            if fifo is not None:
                error = await start_by_fifo(fifo, handle.pidfd)
            else:
                done = await self._programs.run("start", container_id)
                error = (done.stderr_tail or f"exit code {done.code}") if done.code else ""
            self._record_phase(handle, RecordedPhase.CREATED if error else RecordedPhase.RUNNING)
        return error

    async def signal(self, container_id: str, signal: int) -> None:
        """See `Runtime.signal`. It uses a pidfd: no process is started, and no other process can be hit."""
        handle = self._get(container_id)
        if handle.pidfd >= 0:
            with suppress(ProcessLookupError):
                pidfd_send_signal(handle.pidfd, signal)
            thaw(handle, self._host)

    async def set_paused(self, container_id: str, *, paused: bool, temporary: bool = False) -> None:
        """See `Runtime.set_paused`."""
        if paused:
            await freeze(self._get(container_id), self._host, temporary=temporary)
        else:
            thaw(self._get(container_id), self._host)

    async def update(self, container_id: str, limits: Resources | None, files: Mapping[str, str]) -> None:
        """See `Runtime.update`. The files are written in place, as they are mounted."""
        handle = self._get(container_id)
        for name, text in files.items():
            await asyncio.to_thread(handle.bundle.file(name).write_text, text)
        if limits is not None:
            await set_limits(handle, limits, self._host, self._programs)

    def writable_layer(self, container_id: str) -> Path:
        """See `Runtime.writable_layer`."""
        return self._get(container_id).bundle.upper

    async def changes(self, container_id: str) -> Sequence[FileChange]:
        """See `Runtime.changes`."""
        bundle = self._get(container_id).bundle
        return await asyncio.to_thread(lambda: layer_changes(bundle.upper, read_notes(bundle).layers))

    async def wait(self, container_id: str) -> Exit:
        """See `Runtime.wait`."""
        handle = self._get(container_id)
        assert handle.exit is not None, "every known container is watched"
        return await result_of(handle.exit)

    async def outlives_monitor(self, container_id: str) -> bool:
        """See `Runtime.outlives_monitor`."""
        return await outlives_conmon(self._get(container_id))

    async def exec(self, container_id: str, argv: Sequence[str], timeout_s: float) -> ExecResult:
        """See `Runtime.exec`. Takes about 30 ms more than the command."""
        handle = await self._ready_for_commands(container_id)
        cgroup = cgroups.location(handle.record.cgroup)
        try:
            result = await self._executor.run(handle.bundle, cgroup, argv, timeout_s)
        except Unavailable:
            await self._check_running(handle)
            raise
        if result.code in (None, _KILLED) or handle.has_ended:
            await self._check_running(handle)
        return result

    def open_files(self, container_id: str) -> AbstractContextManager[int]:
        """See `Runtime.open_files`."""
        handle = self._get(container_id)
        return files_of_running(handle.record.pid) if handle.pidfd >= 0 else files_of_ended(handle.bundle)

    @asynccontextmanager
    async def open_command(self, container_id: str, command: Command) -> AsyncIterator[CommandSession]:
        """See `Runtime.open_command`."""
        handle = await self._ready_for_commands(container_id)
        cgroup = cgroups.location(handle.record.cgroup)
        try:
            async with self._executor.open(handle.bundle, cgroup, command, handle.record.pid) as session:
                yield session
        except (CommandNotStarted, Unavailable):
            await self._check_running(handle)
            raise

    def attach(self, container_id: str) -> AbstractAsyncContextManager[CommandSession]:
        """See `Runtime.attach`."""
        return attached(self._get(container_id))

    async def detach_command(self, container_id: str, command: Command) -> DetachedCommand:
        """See `Runtime.detach_command`."""
        handle = await self._ready_for_commands(container_id)
        cgroup = cgroups.location(handle.record.cgroup)
        try:
            return await self._executor.detach(handle.bundle, cgroup, command, handle.record.pid)
        except (CommandNotStarted, Unavailable):
            await self._check_running(handle)
            raise

    async def processes(self, container_id: str) -> frozenset[int]:
        """See `Runtime.processes`."""
        handle = self._get(container_id)
        if handle.has_ended:
            raise FailedPrecondition(f"container {container_id} is not running: it has no processes")
        return frozenset(cgroups.processes(self._host.trees, cgroups.location(handle.record.cgroup)))

    async def _ready_for_commands(self, container_id: str) -> ContainerHandle:
        """Return a container in which a command can run now. Raises `FailedPrecondition` if it does not run."""
        handle = self._get(container_id)
        if handle.record.phase is not RecordedPhase.RUNNING or handle.has_ended:
            raise FailedPrecondition(f"container {container_id} is not running: cannot run a command in it")
        if handle.is_paused:
            raise FailedPrecondition(f"container {container_id} is paused; unpause it first")
        # The command gets the same profile, so it must be loaded.
        await asyncio.to_thread(self._preparation.apparmor.profile)
        return handle

    async def _check_running(self, handle: ContainerHandle) -> None:
        """Raise `FailedPrecondition` if a command has failed because its container was just ending."""
        assert handle.exit is not None, "every known container is watched"
        await asyncio.wait([handle.exit], timeout=_EXIT_NOTICE_S)
        if handle.has_ended:
            raise FailedPrecondition(f"container {handle.record.id} exited meanwhile")

    async def remove(self, container_id: str) -> None:
        """See `Runtime.remove`. It works from any state that a crash may leave."""
        if handle := self._handles.get(container_id):
            handle.unstarted = None  # a start that is under way must not create it again
        await result_of(self._run_to_completion(self._remove(container_id)))

    async def _remove(self, container_id: str) -> None:
        bundle = self._bundle(container_id)
        handle = self._handles.get(container_id)
        if handle is None and not bundle.directory.exists():
            return
        if handle is not None and handle.exit is not None:
            await self.signal(container_id, signals.SIGKILL)
            await asyncio.wait([handle.exit], timeout=limits.container_create_timeout_s)
        if handle is not None and handle.unmounting is not None:
            await asyncio.wait([handle.unmounting])  # it removes some of the same files
            await self.kept.take_from_donor(handle)
        async with self._slots:
            await self._traces.remove(bundle)
        if handle is not None and handle.unmounting is not None:
            await asyncio.wait([handle.unmounting])  # or it could unmount the next container with this id
        if handle is not None:
            if handle.exit is not None:
                handle.exit.cancel()
            handle.close_pidfd()
        self._handles.pop(container_id, None)

    async def preview_removal(self, container_ids: Sequence[str]) -> Sequence[Disposal]:
        """See `Runtime.preview_removal`."""
        return await asyncio.to_thread(self._traces.preview, [self._bundle(each) for each in container_ids])

    async def list(self, ids: Iterable[str] | None = None) -> Sequence[ObservedContainer]:
        """See `Runtime.list`."""
        handles = self._handles
        found = sorted(handles if ids is None else handles.keys() & ids)
        return [handles[id].final or handles[id].observed() for id in found]

    async def describe(
        self, container_ids: Sequence[str], *, sizes: bool = False
    ) -> Mapping[str, ContainerFacts]:
        """See `Runtime.describe`."""
        return await describe_containers(container_ids, self._handles, self._bundle, sizes=sizes)

    def remarks(self) -> tuple[str, ...]:
        """See `Runtime.remarks`."""
        problem = self._preparation.apparmor.problem
        return (*self._host.missing_limits(), *((problem,) if problem else ()))

    def log_path(self, container_id: str) -> Path:
        """See `Runtime.log_path`."""
        return self._bundle(container_id).log

    def _run_to_completion(self, work: Coroutine[Any, Any, _R]) -> "asyncio.Task[_R]":
        """Run `work` in a task of its own, so that cancelling the caller does not stop it halfway."""
        task = asyncio.create_task(work)
        self._under_way.add(task)
        task.add_done_callback(self._under_way.discard)
        return task

    def _bundle(self, container_id: str) -> Bundle:
        """The container's directory. The id becomes part of a path, so it is checked each time."""
        check_id(container_id)
        return Bundle(self._containers_dir / container_id)

    def _get(self, container_id: str) -> ContainerHandle:
        handle = self._handles.get(container_id)
        if handle is None:
            raise NotFound(f"container {container_id} does not exist on this node")
        return handle

    def _prepare(
        self, container: Container, bundle: Bundle, kept: Bundle | None = None, *, with_ids: bool = False
    ) -> ContainerRecord:
        """Make what the container needs on disk, or nothing of it. It blocks: call it in a thread."""
        existed = bundle.directory.exists()
        try:
            return self._preparation.prepare(container, bundle, kept, with_ids=with_ids)
        except BaseException:
            if not existed:
                remove_staged(bundle)
                self._volume_mounts.release(container.id)
                self._memory_files.remove(bundle.id)
                unmount(bundle.rootfs)
                clean_up(bundle.directory)
            raise

    def _place_conmon(self, pid: int) -> None:
        if self._conmon_moves:
            cgroups.join(self._host.trees, f"{self._cgroup_parent.rstrip('/')}/conmon", pid)

    def _record_phase(self, handle: ContainerHandle, phase: RecordedPhase) -> None:
        handle.record = msgspec.structs.replace(handle.record, phase=phase)
        handle.bundle.write_record(handle.record)

    def _watch(self, bundle: Bundle, record: ContainerRecord, unstarted: Container | None = None) -> None:
        """Add the container to `_handles`, and wait for its end in the background."""
        same_boot = record.boot_id == self._host.boot_id
        pidfd = open_process(record.pid, record.pid_start, same_boot)
        handle = ContainerHandle(bundle, record, pidfd, unstarted)
        watched = os.dup(pidfd) if pidfd >= 0 else -1
        handle.exit = asyncio.create_task(container_exit(bundle, record, watched, self._host))
        handle.exit.add_done_callback(lambda done: self._ended(handle, done))
        self._handles[record.id] = handle

    def _ended(self, handle: ContainerHandle, exit: "asyncio.Task[Exit]") -> None:
        handle.close_pidfd()
        if not exit.cancelled():
            handle.unmounting = self._run_to_completion(self._unmount(handle))

    async def _unmount(self, handle: ContainerHandle) -> None:
        """Unmount an ended container, and remove its secrets and configs.

        Only its log and the files that it wrote are still needed, not the image's layers.
        """
        bundle = handle.bundle
        try:
            await asyncio.to_thread(self._memory_files.remove, bundle.id)
            await asyncio.to_thread(unmount, bundle.rootfs)
            await asyncio.to_thread(self._volume_mounts.release, bundle.id)
            await self.kept.note_ended(handle)
        except (CoveyError, OSError) as error:
            _log.warning("could not unmount or keep the files of exited container %s: %s", bundle.id, error)

    async def _take_over(self, bundle: Bundle) -> None:
        """Take over a container of the previous agent.

        If its start was interrupted, ask the OCI runtime for its state.
        """
        record = bundle.read_record() or ContainerRecord(bundle.id, RecordedPhase.CREATING, "", "")
        if record.phase is RecordedPhase.STARTING:
            done = await self._programs.run("state", bundle.id)
            created = done.code == 0 and msgspec.json.decode(done.stdout, type=_Status).status == "created"
            record = msgspec.structs.replace(
                record, phase=RecordedPhase.CREATED if created else RecordedPhase.RUNNING
            )
            bundle.write_record(record)
        if record.volumes is None:
            record = msgspec.structs.replace(record, volumes=volumes_of(bundle, self._volumes_dir))
        self._watch(bundle, record)
        handle = self._handles[record.id]
        assert handle.exit is not None
        cgroup = cgroups.location(record.cgroup)
        handle.is_paused = handle.pidfd >= 0 and cgroups.is_frozen(self._host.trees, cgroup)
        try:
            if bundle.temporary_pause.exists():
                thaw(handle, self._host)
            if not handle.is_paused:
                await self._executor.sweep(bundle, cgroup)
        except (Unavailable, OSError) as error:  # tried again before the next command
            _log.warning("container %s: %s", bundle.id, error)
        if handle.pidfd < 0:  # it has ended: have its exit ready for the first `list`
            await asyncio.wait([handle.exit])

    async def audit(self, is_known: Callable[[str], bool]) -> AuditResult:
        """See `Runtime.audit`."""
        return await asyncio.to_thread(audit_garbage, self._paths, self._live_containers(), is_known)

    async def remove_garbage(self, is_known: Callable[[str], bool]) -> None:
        """See `Runtime.remove_garbage`."""
        found = await asyncio.to_thread(find_garbage, self._paths, self._live_containers(), is_known)
        await _run_all(
            [
                *(partial(self._remove_unknown, id, is_known) for id in sorted(found.unknown)),
                *(partial(self._unmount_ended, id) for id in sorted(found.still_mounted)),
                partial(self._remove_cgroups, found.empty_cgroups, is_known),
                *(partial(self._executor.sweep, *each) for each in self._exec_locations()),
            ]
        )

    async def _remove_unknown(self, id: str, is_known: Callable[[str], bool]) -> None:
        async with self._slots:
            if id not in self._handles and not is_known(id):  # it may have been created meanwhile
                await result_of(self._run_to_completion(self._traces.remove(self._bundle(id))))

    async def _unmount_ended(self, id: str) -> None:
        handle = self._handles.get(id)
        # Checked again: there may be a new container with this id meanwhile.
        if handle is not None and handle.rootfs is Rootfs.UNMOUNTED:
            handle.unmounting = self._run_to_completion(self._unmount(handle))
            await result_of(handle.unmounting)

    async def _remove_cgroups(self, paths: frozenset[str], is_known: Callable[[str], bool]) -> None:
        # Looked for again: a container may have been created in one of them meanwhile.
        again = await asyncio.to_thread(find_garbage, self._paths, self._live_containers(), is_known)
        for path in sorted(paths & again.empty_cgroups):
            await asyncio.to_thread(cgroups.remove, self._host.trees, path)

    def _exec_locations(self) -> Sequence[tuple[Bundle, str]]:
        return [(bundle, cgroups.location(record.cgroup)) for bundle, record in self._running()]

    def _running(self) -> Sequence[tuple[Bundle, ContainerRecord]]:
        return [(handle.bundle, handle.record) for handle in self._handles.values() if handle.pidfd >= 0]

    @property
    def _paths(self) -> ContainerPaths:
        parent = cgroups.parent_of(self._preparation.cgroup("id"))
        executor = self._executor
        return ContainerPaths(
            self._containers_dir,
            self._runtime_root,
            self._memory_files.root,
            parent,
            self._host.trees,
            executor.tree,
            executor.PREFIX,
        )

    def _live_containers(self) -> dict[str, LiveContainer]:
        live = {}
        for id, handle in self._handles.items():
            cgroup = cgroups.location(handle.record.cgroup)
            live[id] = LiveContainer(cgroup, handle.rootfs, *self._executor.exec_cgroups(cgroup))
        return live


async def _run_all(steps: Iterable[Callable[[], Coroutine[None, None, None]]]) -> None:
    """Take all steps, also after one has failed. Raises `Unavailable` at the end, with what went wrong."""
    errors: list[str] = []
    for step in steps:
        try:
            await step()
        except (CoveyError, OSError) as error:
            errors.append(str(error) or repr(error))
    if errors:
        raise Unavailable("; ".join(errors))
