"""Knows which containers have a volume now, and freezes them for a moment.

This is no pause: nobody is told, and starts and commands wait for its end. A child process thaws the containers when the
time is up or the agent dies. If that is killed too, the next agent does it (`Bundle.temporary_pause`).
"""

import asyncio
import itertools
import subprocess
from collections import Counter
from collections.abc import AsyncIterator, Callable, Collection, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path

from agent.runtime.oci import cgroups
from agent.runtime.oci.bundle import RecordedPhase
from agent.runtime.oci.container_handle import ContainerHandle
from agent.runtime.oci.host_info import HostInfo
from covey import limits
from covey.errors import Unavailable
from covey.io.piped_process import PipedProcess
from covey.io.process import require_program
from covey.io.waiting import Poll

from .container_facts import read_facts

_CHECK_S = 0.002
_THAW_LATER = 'timeout "$1" cat; shift; while [ $# -gt 0 ]; do echo "$2" >"$1"; shift 2; done'


class VolumeHolders:
    """See `Holders`."""

    def __init__(self, handles: Mapping[str, ContainerHandle], host: HostInfo) -> None:
        self._handles, self._host = handles, host
        self._freezes = dict[asyncio.Event, Callable[[ContainerHandle], bool]]()  # each with whom it concerns
        self._entered = Counter[str]()  # by container: the commands that are being started
        self.starting = Counter[str]()

    async def is_held(self, name: str, data: Path) -> bool:
        """See `Holders.is_held`."""
        living = [each for each in self._handles.values() if each.pidfd >= 0]
        if self.starting[name] or any(name in (each.record.volumes or ()) for each in living):
            return True

        def is_bound() -> bool:
            facts, real = read_facts([each.bundle for each in living]).values(), data.resolve()
            return any(Path(m.source).resolve().is_relative_to(real) for each in facts for m in each.mounts)

        return await asyncio.to_thread(is_bound)

    async def wait_thawed(self, handle: ContainerHandle) -> None:
        """Wait until `frozen` no longer concerns a container."""
        while over := next((end for end, concerns in self._freezes.items() if concerns(handle)), None):
            await over.wait()

    @asynccontextmanager
    async def entering(self, container_id: str) -> AsyncIterator[None]:
        """Start a command in this block. OCI runtimes refuse a frozen container, so no freeze begins meanwhile."""
        if (handle := self._handles.get(container_id)) is not None:
            await self.wait_thawed(handle)
        self._entered[container_id] += 1
        try:
            yield
        finally:
            self._entered -= Counter([container_id])

    @asynccontextmanager
    async def frozen(self, names: Collection[str], least: int, most_s: float) -> AsyncIterator[None]:
        """See `Holders.frozen`."""

        def concerns(handle: ContainerHandle) -> bool:
            return handle.pidfd >= 0 and len({*names} & {*(handle.record.volumes or ())}) >= least

        def in_phase(phase: RecordedPhase) -> list[ContainerHandle]:
            return [each for each in self._handles.values() if concerns(each) and each.record.phase is phase]

        over, poll = asyncio.Event(), Poll(_CHECK_S, limits.one_off_pause_s)
        self._freezes[over] = concerns
        try:
            while in_phase(RecordedPhase.STARTING) or any(
                self._entered[each.record.id] for each in in_phase(RecordedPhase.RUNNING)
            ):
                if not await poll.again():
                    raise Unavailable(
                        "a task of the volumes, or a command in it, is just starting; try again"
                    )
            async with self._freezing(in_phase(RecordedPhase.RUNNING), most_s):
                yield
        finally:
            del self._freezes[over]
            over.set()

    @asynccontextmanager
    async def _freezing(self, handles: Sequence[ContainerHandle], most_s: float) -> AsyncIterator[None]:
        if not handles:
            yield
            return
        running = [each for each in handles if not each.is_paused]
        switches = [cgroups.freeze_switch(self._host.trees, _cgroup(each), frozen=False) for each in running]
        argv = [require_program("sh", "dash"), "-c", _THAW_LATER, "thaw", f"{most_s:g}"]
        argv += [str(word) for each in switches for word in each]
        poll = Poll(_CHECK_S, min(most_s, limits.one_off_pause_s))  # it ends before the guard thaws
        guard = PipedProcess(argv, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        try:
            for each in running:
                each.bundle.temporary_pause.touch()
            await self._freeze(handles, poll)
            yield
            if (id := self._not_frozen(handles)) is not None:
                raise Unavailable(
                    f"task {id} may be frozen for only {most_s:g} s; check the load of the disk"
                )
        finally:
            for each in handles:
                self._set_frozen(each, frozen=each.is_paused)
            await guard.end(limits.volume_unmount_timeout_s)

    async def _freeze(self, handles: Sequence[ContainerHandle], poll: Poll) -> None:
        for attempt in itertools.count():
            if not (handles := [each for each in handles if not self._push_freeze(each, attempt)]):
                return
            await poll.pause()
            if poll.expired and (id := self._not_frozen(handles)) is not None:
                raise Unavailable(f"task {id} cannot be frozen: it may be waiting for a disk")

    def _push_freeze(self, handle: ContainerHandle, attempt: int) -> bool:
        with suppress(FileNotFoundError):  # it has just ended
            return handle.has_ended or cgroups.push_freeze(self._host.trees, _cgroup(handle), attempt)
        return True

    def _not_frozen(self, handles: Sequence[ContainerHandle]) -> str | None:
        thawed = (each for each in handles if not cgroups.is_frozen(self._host.trees, _cgroup(each)))
        return next((each.record.id for each in thawed if not each.has_ended), None)

    def _set_frozen(self, handle: ContainerHandle, *, frozen: bool) -> None:
        with suppress(FileNotFoundError):  # it has just ended
            cgroups.set_frozen(self._host.trees, _cgroup(handle), frozen=frozen)


def _cgroup(handle: ContainerHandle) -> str:
    return cgroups.location(handle.record.cgroup)
