"""Fault injection for any implementation of `Runtime`, to test how callers handle errors."""

import asyncio
from collections import defaultdict, deque
from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager, asynccontextmanager
from pathlib import Path

from agent.audit_result import AuditResult
from agent.runtime.runtime import (
    Command,
    CommandSession,
    Container,
    ContainerFacts,
    DetachedCommand,
    ExecResult,
    Exit,
    ObservedContainer,
    Runtime,
)
from agent.volumes.node_volumes import NodeVolumes


class FaultyRuntime:
    """Passes every call to `inner`, unless a fault was planned for it.

    `fail(call, error)` makes the next call of that name raise; several such faults queue up. With `after=True` the call
    does its work first, and then raises, as if the answer was lost. `hang(call)` makes calls of that name wait until
    `release(call)`.
    """

    def __init__(self, inner: Runtime) -> None:
        self.inner = inner
        self.calls: list[tuple[str, str]] = []
        self._faults: dict[str, deque[tuple[Exception, bool]]] = defaultdict(deque)
        self._gates: dict[str, asyncio.Event] = {}

    def fail(self, call: str, error: Exception, *, after: bool = False) -> None:
        """Plan for the next `call` to raise `error`."""
        self._faults[call].append((error, after))

    def hang(self, call: str) -> None:
        """Make calls named `call` wait from now on."""
        self._gates[call] = asyncio.Event()

    def release(self, call: str) -> None:
        """Undo `hang`; waiting calls continue."""
        self._gates.pop(call).set()

    async def _before(self, call: str, container_id: str) -> Exception | None:
        """Record the call, and hang or raise as planned. Returns the error to raise after the call, if any."""
        self.calls.append((call, container_id))
        if gate := self._gates.get(call):
            await gate.wait()
        if not self._faults[call]:
            return None
        error, after = self._faults[call].popleft()
        if not after:
            raise error
        return error

    @property
    def volumes(self) -> NodeVolumes:
        """See `Runtime.volumes`."""
        return self.inner.volumes

    @property
    def kept(self):
        """Those of the inner runtime."""
        return self.inner.kept

    @property
    def trash(self):
        """That of the inner runtime."""
        return self.inner.trash

    async def preview_removal(self, container_ids):
        """Ask the inner runtime."""
        return await self.inner.preview_removal(container_ids)

    async def update(self, container_id: str, limits, files) -> None:
        """As the inner runtime, unless told to fail."""
        await self._before("update", container_id)
        await self.inner.update(container_id, limits, files)

    async def open(self) -> None:
        """See `Runtime.open`."""
        error = await self._before("open", "")
        await self.inner.open()
        if error:
            raise error

    async def close(self) -> None:
        """Never fails."""
        await self.inner.close()

    async def create(self, container: Container) -> int:
        """See `Runtime.create`."""
        error = await self._before("create", container.id)
        pid = await self.inner.create(container)
        if error:
            raise error
        return pid

    async def start(self, container_id: str) -> int:
        """See `Runtime.start`."""
        error = await self._before("start", container_id)
        pid = await self.inner.start(container_id)
        if error:
            raise error
        return pid

    async def signal(self, container_id: str, signal: int) -> None:
        """See `Runtime.signal`."""
        error = await self._before("signal", container_id)
        await self.inner.signal(container_id, signal)
        if error:
            raise error

    async def wait(self, container_id: str) -> Exit:
        """See `Runtime.wait`."""
        error = await self._before("wait", container_id)
        end = await self.inner.wait(container_id)
        if error:
            raise error
        return end

    async def outlives_monitor(self, container_id: str) -> bool:
        """See `Runtime.outlives_monitor`."""
        return await self.inner.outlives_monitor(container_id)

    async def exec(self, container_id: str, argv: Sequence[str], timeout_s: float) -> ExecResult:
        """See `Runtime.exec`."""
        error = await self._before("exec", container_id)
        result = await self.inner.exec(container_id, argv, timeout_s)
        if error:
            raise error
        return result

    def open_files(self, container_id: str) -> AbstractContextManager[int]:
        """See `Runtime.open_files`. It has no faults."""
        return self.inner.open_files(container_id)

    @asynccontextmanager
    async def open_command(self, container_id: str, command: Command) -> AsyncIterator[CommandSession]:
        """See `Runtime.open_command`."""
        error = await self._before("open_command", container_id)
        async with self.inner.open_command(container_id, command) as session:
            yield session
        if error:
            raise error

    def attach(self, container_id: str) -> AbstractAsyncContextManager[CommandSession]:
        """See `Runtime.attach`. It has no faults."""
        return self.inner.attach(container_id)

    async def detach_command(self, container_id: str, command: Command) -> DetachedCommand:
        """See `Runtime.detach_command`."""
        error = await self._before("detach_command", container_id)
        found = await self.inner.detach_command(container_id, command)
        if error:
            raise error
        return found

    async def processes(self, container_id: str) -> frozenset[int]:
        """See `Runtime.processes`."""
        error = await self._before("processes", container_id)
        found = await self.inner.processes(container_id)
        if error:
            raise error
        return found

    async def remove(self, container_id: str) -> None:
        """See `Runtime.remove`."""
        error = await self._before("remove", container_id)
        await self.inner.remove(container_id)
        if error:
            raise error

    async def list(self, ids: Iterable[str] | None = None) -> Sequence[ObservedContainer]:
        """See `Runtime.list`."""
        error = await self._before("list", "")
        found = await self.inner.list(ids)
        if error:
            raise error
        return found

    async def describe(
        self, container_ids: Sequence[str], *, sizes: bool = False
    ) -> Mapping[str, ContainerFacts]:
        """See `Runtime.describe`."""
        error = await self._before("describe", "")
        found = await self.inner.describe(container_ids, sizes=sizes)
        if error:
            raise error
        return found

    async def audit(self, is_known: Callable[[str], bool]) -> AuditResult:
        """See `Runtime.audit`."""
        error = await self._before("audit", "")
        found = await self.inner.audit(is_known)
        if error:
            raise error
        return found

    async def remove_garbage(self, is_known: Callable[[str], bool]) -> None:
        """See `Runtime.remove_garbage`."""
        error = await self._before("remove_garbage", "")
        await self.inner.remove_garbage(is_known)
        if error:
            raise error

    def remarks(self) -> tuple[str, ...]:
        """See `Runtime.remarks`."""
        return self.inner.remarks()

    def log_path(self, container_id: str) -> Path:
        """See `Runtime.log_path`."""
        return self.inner.log_path(container_id)
