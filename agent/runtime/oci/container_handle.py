"""What the runtime keeps in memory of one container."""

# shell: waits until a container is unmounted

import asyncio
import os

from agent.runtime.runtime import Container, ContainerFacts, ContainerState, Exit, ObservedContainer

from .bundle import Bundle, ContainerRecord, RecordedPhase
from .garbage import Rootfs
from .host_info import process_start


class ContainerHandle:
    """A container's record, a pidfd of its first process (-1 once it has ended), and the task that waits for its exit.

    `unmounting` is the task that unmounts its file system after its end. `unstarted` is what to create again if it ends
    before its start; None if it has been started, or a previous agent created it. `owner_id` is that of
    the one-off task whose files it has, if any.
    """

    def __init__(
        self, bundle: Bundle, record: ContainerRecord, pidfd: int, unstarted: Container | None
    ) -> None:
        self.bundle = bundle
        self.record = record
        self.pidfd = pidfd
        self.unstarted = unstarted
        self.owner_id = bundle.kept.readlink().name if bundle.kept.is_symlink() else ""
        self.is_paused = False
        self.final: ObservedContainer | None = None  # once it has exited, its state never changes
        self.final_facts: ContainerFacts | None = (
            None  # and neither do these, once they have its start and end
        )
        self.exit: asyncio.Task[Exit] | None = None
        self.unmounting: asyncio.Task[None] | None = None

    def observed(self) -> ObservedContainer:
        """The container's state now."""
        record, ended = self.record, self.exit
        volumes = record.volumes or ()
        if ended is not None and ended.done():
            self.final = ObservedContainer(
                record.id,
                ContainerState.EXITED,
                record.pid,
                ended.result(),
                record.stop_signal,
                volumes=volumes,
            )
            return self.final
        started = record.phase in (RecordedPhase.STARTING, RecordedPhase.RUNNING)
        state = ContainerState.RUNNING if started else ContainerState.CREATED
        return ObservedContainer(
            record.id, state, record.pid, None, record.stop_signal, record.pid_start, volumes, self.is_paused
        )

    @property
    def rootfs(self) -> Rootfs:
        """Whether its file system should be mounted."""
        if self.unmounting is not None and self.unmounting.done():
            return Rootfs.UNMOUNTED
        return Rootfs.MOUNTED if self.pidfd >= 0 else Rootfs.CHANGING

    @property
    def has_ended(self) -> bool:
        """Whether its first process has ended. Its exit may not be known yet."""
        return self.pidfd < 0 or process_start(self.record.pid) != self.record.pid_start

    async def wait_unmounted(self) -> None:
        """Wait until a container that has ended is unmounted."""
        if self.exit is not None:
            await asyncio.wait([self.exit])
        if self.unmounting is not None:
            await asyncio.wait([self.unmounting])

    def close_pidfd(self) -> None:
        """Close the pidfd, if it is open."""
        if self.pidfd >= 0:
            os.close(self.pidfd)
            self.pidfd = -1
