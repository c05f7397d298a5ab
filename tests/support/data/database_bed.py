"""Databases in real containers, and the agent's dumps of them, without a cluster and without restic."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, cast

from agent.calls.dumps import load_dump, make_dump
from agent.calls.node_parts import NodeParts
from agent.calls.received_call import ReceivedCall
from agent.runtime.runtime import Command
from agent.tasks.events import AssignmentsReceived
from covey.model.specs import Mount
from covey.model.states import MountKind
from covey.v1.backups_pb2 import LoadBackup, LoadedDump, SaveBackup, SavedBackup
from covey.v1.node_calls_pb2 import NodeCallRequest
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.task_host import TaskHost, full, revision, task
from tests.support.data.sample_databases import SampleDatabase
from tests.support.waiting import wait_until_async

_TASK = "t1"
_PIECE_BYTES = 64 * 1024


class DatabaseBed:
    """One task, whose data directory is `data`."""

    def __init__(self, bed: ContainerBed, sample: SampleDatabase) -> None:
        self.bed, self.sample, self.data = bed, sample, Path()
        image = sample.image()
        for layer in image.layers[1:]:
            bed.add_layer(*layer)
        self._config: Any = image.config
        self._settings = dict[str, Any]()
        host, none = TaskHost(), cast("Any", None)
        host.step(AssignmentsReceived(full(task(_TASK), revisions=(revision(),))))
        self._node = NodeParts(bed.runtime, none, none, host.tasks, none)

    def play(self, steps: Callable[[], Awaitable[None]]) -> None:
        async def main() -> None:
            await self.bed.runtime.open()
            try:
                await steps()
            finally:
                await self.bed.runtime.remove(_TASK)
                await self.bed.runtime.close()

        asyncio.run(main())

    async def start_empty(self, *args: str, env: dict[str, str] | None = None, **settings: Any) -> None:
        """Replace the task by one without data, and wait for nothing. An empty value in `env` removes a variable."""
        self.data = self.bed.directory / f"data{len(list(self.bed.directory.glob('data*')))}"
        self.data.mkdir()
        variables = {**self.sample.env, **(env or {})}
        self._args = (*self._config["Entrypoint"], *(args or self.sample.args or self._config["Cmd"]))
        self._settings = {
            "env": (*self._config["Env"], *(f"{name}={value}" for name, value in variables.items() if value)),
            "cwd": self._config["WorkingDir"],
            "mounts": (
                Mount(MountKind.BIND, str(self.data), self.sample.data),
                *settings.pop("more_mounts", ()),
            ),
            **settings,
        }
        await self._start()

    async def _start(self) -> None:
        await self.bed.runtime.remove(_TASK)
        await self.bed.runtime.create(self.bed.container(_TASK, *self._args, **self._settings))
        await self.bed.runtime.start(_TASK)

    async def kill_and_start(self) -> None:
        await self._start()
        await self.until_healthy()

    async def run(self, script: str) -> tuple[int | None, str]:
        async with self.bed.runtime.open_command(_TASK, Command(args=("sh", "-c", script))) as session:
            output = b"".join([data async for data, _ in session.output()])
            return (await session.wait()).code, output.decode()

    async def shell(self, script: str) -> str:
        code, output = await self.run(script)
        assert code == 0, output
        return output

    async def ask(self, statements: str) -> str:
        return await self.shell(self.sample.asking(statements))

    async def is_healthy(self) -> bool:
        return (await self.run(self.sample.health))[0] == 0

    async def until(self, condition: Callable[[], Awaitable[bool]]) -> None:
        """Wait for a condition, but not for a container that has ended."""

        def log() -> str:
            return self.bed.runtime.log_path(_TASK).read_text()[-3000:]

        async def check() -> bool:
            (container,) = await self.bed.runtime.list()
            assert container.exit is None, log()
            return await condition()

        held: bool = await wait_until_async("the database", check, 120, log)
        assert held

    async def until_healthy(self) -> None:
        await self.until(self.is_healthy)

    async def ticks(self) -> int:
        count, highest = [*map(int, (await self.ask(self.sample.ticks)).split()), 0][:2]
        assert count == highest, "the ticks are those of one moment"
        return count

    @asynccontextmanager
    async def running(self, script: str) -> AsyncIterator[None]:
        """Run a client for the time of the block."""
        async with self.bed.runtime.open_command(_TASK, Command(args=("sh", "-c", script))):
            yield

    def pieces(self, setting: str = "", *, is_chosen: bool = False) -> AsyncGenerator[bytes, None]:
        request = SaveBackup(database=setting or self.sample.setting, is_chosen=is_chosen)
        self.saved = SavedBackup()
        return make_dump(self._node, _call(NodeCallRequest(task_id=_TASK, save_backup=request)), self.saved)

    async def dump(self, setting: str = "", *, is_chosen: bool = False) -> bytes:
        return b"".join([each async for each in self.pieces(setting, is_chosen=is_chosen)])

    async def load(self, dump: bytes, setting: str = "", *, keep_passwords: bool = False) -> list[str]:
        """Load a dump, and return the failures and warnings."""
        loaded = await self.loaded(dump, setting, keep_passwords=keep_passwords)
        return [*loaded.failures, *loaded.warnings]

    async def loaded(
        self,
        dump: bytes,
        setting: str = "",
        restored: tuple[str, ...] = (),
        command: str = "",
        *,
        keep_passwords: bool = False,
    ) -> LoadedDump:
        async def pieces() -> AsyncGenerator[bytes, None]:
            for at in range(0, len(dump), _PIECE_BYTES):
                yield dump[at : at + _PIECE_BYTES]

        database = "" if command else setting or self.sample.setting
        request = LoadBackup(
            database=database, command=command, restored_paths=restored, keep_passwords=keep_passwords
        )
        return await load_dump(
            self._node, _call(NodeCallRequest(task_id=_TASK, load_backup=request)), pieces()
        )

    async def leftovers(self) -> list[str]:
        return (await self.shell(f"find /tmp {self.sample.data} -name '*covey*'")).split()


def _call(request: NodeCallRequest) -> ReceivedCall:
    return ReceivedCall(request, cast("Any", None))


async def filled(db: DatabaseBed) -> str:
    """Give a starting database its rows, and return them."""
    await db.until_healthy()
    await db.ask(db.sample.fill)
    return await db.ask(db.sample.rows)
