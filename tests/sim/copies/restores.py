"""Runs the leader's own code for `covey restore` and `covey backup restore`, on the simulated nodes and destination."""

import shlex
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable, Iterator, Sequence
from contextlib import aclosing, asynccontextmanager, contextmanager, nullcontext
from functools import partial
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from covey import errors
from covey.backups.destination import Repository
from covey.backups.selection import choose_backups
from covey.model.assignments import ReportedVolume
from covey.model.backups import SeriesEntry
from covey.model.objects import VolumeMark
from covey.model.volume_moves import PlannedMove
from covey.v1 import backups_pb2 as pb
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.codec import from_message
from covey.wire.method import Caller, Role
from manager.backups.known_series import live_series, with_losses, without_earlier_series
from manager.backups.restore_plan import plan_restore
from manager.backups.runner import (
    node_files,
    restore_undo,
    restorer,
    service_restore_server,
    service_restorer,
)
from manager.backups.runner.restore_stops import open_restores
from manager.standbys.passes import read_standbys
from manager.standbys.sets import node_fault
from manager.store.draft import Draft
from tests.fakes.fake_volume_disk import Rows
from tests.sim.copies.storage import Disk
from tests.sim.standbys.coroutines import sleep
from tests.sim.standbys.switches import promote

if TYPE_CHECKING:
    from tests.sim.copies.world import CopiesWorld

_POLL_MS_MAX = 60_000
_LOAD_MS = 500


class _Poll:
    """`covey.io.waiting.Poll` on virtual time."""

    def __init__(self, world: "CopiesWorld", period_s: float, timeout_s: float) -> None:
        self._clock, self._period_ms = world.clock, period_s * 1000
        self._until_ms = world.clock.now_ms + min(timeout_s * 1000, _POLL_MS_MAX)

    async def again(self) -> bool:
        await sleep(self._clock, self._period_ms)
        return self._clock.now_ms < self._until_ms


@contextmanager
def on_virtual_time(world: "CopiesWorld") -> Iterator[None]:
    """Give restores this world's clock. A dump's lease is left out: it only informs people."""
    clock = SimpleNamespace(time_ns=lambda: world.leading.now_ns())
    with pytest.MonkeyPatch.context() as patch:
        for module in (restorer, restore_undo, service_restorer, service_restore_server):
            patch.setattr(module, "Poll", partial(_Poll, world))
            patch.setattr(module, "time", clock)
        patch.setattr(node_files, "Poll", partial(_Poll, world))
        for module in (restorer, node_files):
            patch.setattr(module, "asyncio", SimpleNamespace(timeout=nullcontext))
        patch.setattr(service_restorer, "loading_dump", lambda *_: nullcontext())
        yield


class _Store:
    """The leader's state, as restores read and change it."""

    def __init__(self, world: "CopiesWorld") -> None:
        self._world, self._leader = world, world.leading

    def __getattr__(self, name: str) -> Any:
        return getattr(self._leader.view, name)

    async def update(self, write: Callable[[Draft], object]) -> object:
        results = list[object]()
        with self._world.rows.choosing():
            await self._leader.update(lambda draft: results.append(write(draft)))
        return results[-1]


class _Access:
    """Stands for `DestinationAccess` and its catalog."""

    def __init__(self, world: "CopiesWorld") -> None:
        self._destination, self.restores = world.destination, set[str]()

    def catalog(self) -> "_Access":
        return self

    async def series(self) -> list[SeriesEntry]:
        return list(self._destination.entries.values())

    async def listed(self, names: Iterable[str], *, beside: bool) -> list[SeriesEntry]:
        return [self._destination.listed(each) for each in self._destination.names() if each in names]

    async def repository(self, series: SeriesEntry, number: int) -> Repository:
        return Repository(series.name)

    def restoring(self, id: str) -> nullcontext[None]:
        return nullcontext()

    @asynccontextmanager
    async def holding(self, names: Sequence[str]) -> AsyncIterator[None]:
        self._destination.restoring = list(names)
        for name in names:
            self._destination.hold(name)
        try:
            yield
        finally:
            self._destination.restoring = []

    reading = holding


class Files(node_files.NodeFiles):
    """The calls of restores to nodes."""

    def __init__(self, world: "CopiesWorld") -> None:
        super().__init__(self._call, None)
        self._world = world

    async def _call(self, request: NodeCallRequest) -> AsyncGenerator[NodeCallResponse, None]:
        if request.task_id:
            await sleep(self._world.clock, _LOAD_MS)
            self._world.seen["restored dump"] += 1
            yield NodeCallResponse()
        else:
            yield await self._world.leading.on_node(request.node_id, partial(self._answer, request))

    def _answer(self, request: NodeCallRequest, disk: Disk) -> NodeCallResponse:
        response = NodeCallResponse()
        match request.WhichOneof("kind"):
            case "list_volumes":
                names = [request.list_volumes.name] if request.list_volumes.name else disk.volumes
                response.volumes.volumes.extend(map(disk.described, names))
            case "list_trash":
                for each in disk.trash:
                    response.trash.entries.add(id=each.id)
            case "load_backup":
                self._load(disk, request.load_backup)
            case "restore_trash":
                take_from_trash(self._world, disk, request.restore_trash.id)
            case other:
                assert other in ("check_backup", "create_volume"), other
        return response

    def _load(self, disk: Disk, load: pb.LoadBackup) -> None:
        """Nobody reads a database before its dump is loaded, so its volume gets the writes at once."""
        made = self._world.destination.made[load.repository.address]
        rows = next(each.rows for each in made if each.id == load.snapshot_id)
        make_writable(self._world, disk, load.volume, rows)
        disk.replace_files(load.volume, rows, from_message(load.mark, VolumeMark))
        if load.only_empty:  # a real node has no such fingerprint once the dump is loaded
            disk.volumes[load.volume].saved = None
            self._world.rows.loaded.add((disk.node, rows))
        self._world.seen["restored backup"] += not load.only_empty

    async def send(self, name: str, from_node_id: str, to_node_id: str) -> NodeCallResponse:
        def read(disk: Disk) -> Rows:
            disk.described(name)
            return disk.rows_of(name)

        def write(disk: Disk) -> None:
            make_writable(self._world, disk, name, rows)
            disk.replace_files(name, rows)

        rows = await self._world.leading.on_node(from_node_id, read)
        await self._world.leading.on_node(to_node_id, write)
        return NodeCallResponse()


def make_writable(world: "CopiesWorld", disk: Disk, name: str, rows: Rows) -> None:
    """A volume is about to get these files in place of its own."""
    if disk.in_use(name):
        raise errors.FailedPrecondition(
            f"volume {name} is in use; stop its services first: covey service stop"
        )
    disk.make_way(name)
    world.rows.released |= disk.rows_of(name) - rows


def take_from_trash(world: "CopiesWorld", disk: Disk, id: str) -> None:
    if (entry := next((each for each in disk.trash if each.id == id), None)) is None:
        raise errors.NotFound(f"there is no entry {id}")
    make_writable(world, disk, name := entry.name, entry.rows)
    if name in disk.volumes or disk.told.in_use(name) or entry.cause.endswith("restore"):
        disk.replace_files(name, entry.rows, cause="trash-restore", entry=entry)
        world.clock.after(300, partial(disk.drop, entry))  # an agent reports it until the restore has ended
    else:
        disk.restore_entry(entry)
    world.seen["restored entry"] += 1
    world.rows.note_resumed(name, world.rows.newest_ms(entry.rows))


class Standbys:
    """Does what `manager/standbys/switches.py` does."""

    def __init__(self, world: "CopiesWorld") -> None:
        self._world, self._leader = world, world.leading
        self.statuses = self._leader.statuses

    async def read_times(self, moves: Sequence[PlannedMove]) -> dict[str, int]:
        leader, equal_at = self._leader, dict[str, int]()
        for move in (each for each in moves if not node_fault(leader.view, each.to_node_id)):
            each, job = leader.chores.find(move.from_node_id, move.volumes[0])
            try:
                async with leader.holding(each.names):
                    await read_standbys(leader, job)
            except errors.Unavailable:
                continue  # the plan says so
            statuses = (e for e in leader.statuses() if e.source_node_id == move.from_node_id)
            equal_at |= {e.volume: e.equal_at_ns for e in statuses if e.volume in each.names}
        await leader.chores.plan()
        return equal_at

    async def promote(self, move: PlannedMove) -> tuple[ReportedVolume, ...]:
        self._world.seen["switch after a loss"] += 1
        return await promote(self._leader, move)


async def restore(world: "CopiesWorld", command: str) -> None:
    """Run a `covey restore` as it is printed. The operator accepts a risk. A failure is undone, as the leader does."""
    _, _, name, *words = shlex.split(command)
    options = list(zip(words[::2], words[1::2], strict=True))
    request = pb.RestoreServiceRequest(name=name, copies=[value for key, value in options if key == "--from"])
    request.node, request.into = (dict(options).get(each, "") for each in ("--node", "--into"))
    store, files = _Store(world), Files(world)
    server = service_restore_server.ServiceRestoreServer(
        store, _Access(world), files, Standbys(world), world.rng
    )
    try:
        async with aclosing(server.restore(request, Caller(Role.OPERATOR, accepts_risk=True))) as answers:
            async for each in answers:
                if each.plan.refusal:
                    raise errors.FailedPrecondition(each.plan.refusal)
                world.print(*each.plan.warnings, each.progress.warning)
    except errors.CoveyError:
        for id in open_restores(world.leading.view):
            await restore_undo.RestoreUndo(store, files, id).run()
        raise
    world.seen["covey restore"] += 1


async def restore_backups(world: "CopiesWorld", names: Sequence[str], node: str = "", *, force: bool) -> None:
    """Run `covey backup restore`."""
    view, access = world.leading.view, _Access(world)
    found = with_losses(live_series(view), await access.listed(world.destination.names(), beside=True), names)
    chosen = choose_backups(without_earlier_series(view, found, names), names)
    plan = plan_restore(view, chosen, node, "", force=force)
    steps = restorer.Restorer(_Store(world), access, Files(world).call_node, plan, force=force).run("")
    async with access.holding([each.series.name for each in chosen]):
        async for step in steps:
            world.print(step.note, step.warning)
