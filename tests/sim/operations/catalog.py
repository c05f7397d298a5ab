"""What `manager/backups/runner/attempts.py` has around it: the leader's store, the catalog, restic and a node's answer.

They decide nothing. Each step takes a moment, so a leader can fail between any two of them.
"""

from collections.abc import Callable, Collection
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, Self

from msgspec.structs import replace

from covey.backups.destination import Repository
from covey.backups.io.catalog import SeriesContents
from covey.model.backups import Backup, SeriesEntry
from covey.v1.node_calls_pb2 import NodeCallResponse
from manager.backups.runner.destination_access import DestinationAccess
from manager.store.draft import Draft
from tests.sim.manager import Manager
from tests.sim.standbys.coroutines import Suspension

if TYPE_CHECKING:
    from tests.sim.operations.destination import Destination

ADDRESS = "s3:there"


class LeaderStore:
    """A manager's tables, with `Store.update`."""

    def __init__(self, leader: Manager) -> None:
        self._leader = leader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._leader.tables, name)

    async def update(self, change: Callable[[Draft], object]) -> object:
        results = list[object]()
        await Suspension(
            lambda resume: self._leader.update(lambda draft: results.append(change(draft)), resume)
        )
        return results[-1]


class Catalog:
    """The series of a `Destination`. A repository's address is the name of its series."""

    destination = SimpleNamespace(shown=ADDRESS)

    def __init__(self, storage: "Destination") -> None:
        self._storage = storage

    async def entry(self, name: str) -> SeriesEntry | None:
        return self._storage.entries.get(name)

    async def begin(self, series: SeriesEntry, *, has_backups: bool = False) -> SeriesEntry:
        return self._storage.entries.setdefault(series.name, series)

    async def move_to_new_repository(self, series: SeriesEntry) -> SeriesEntry:
        moved = replace(series, damaged_repositories=series.damaged_repositories + 1)
        self._storage.entries[series.name] = moved
        return moved

    async def repository(self, series: SeriesEntry) -> Repository:
        return Repository(series.name)

    async def contents(self, series: SeriesEntry) -> SeriesContents:
        return await self._storage.step(lambda: self._contents(series.name))

    def _contents(self, name: str) -> SeriesContents:
        snapshots: Any = list(self._storage.series[name])
        return SeriesContents(self._storage.listed(name), snapshots, "")

    async def commit(self, series: SeriesEntry, made: Backup) -> tuple[Backup, SeriesContents]:
        await self._storage.step(lambda: self._storage.tag(series.name, made))
        contents = await self.contents(series)
        return next(each for each in contents.series.backups if each.id == made.id), contents

    async def forget(
        self, contents: SeriesContents, backups: Collection[Backup], *, prune: bool = False
    ) -> None:
        await self._storage.step(
            lambda: self._storage.forget(contents.series.name, {each.id for each in backups})
        )


class Restic:
    """Finds no damage."""

    def __init__(self, repository: Repository) -> None:
        pass

    async def check(self, read_bytes: int) -> None:
        pass


class Access(DestinationAccess):
    def __init__(self, store: Any, catalog: Any) -> None:
        super().__init__(store)
        self._catalog = catalog

    def catalog(self) -> Any:
        return self._catalog


class NodeAnswer:
    """The responses to a call. An asynchronous generator could not be closed while it waits."""

    def __init__(self, answer: Suspension) -> None:
        self._answer: Suspension | None = answer

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> NodeCallResponse:
        answer, self._answer = self._answer, None
        if answer is None:
            raise StopAsyncIteration
        return await answer

    async def aclose(self) -> None:
        pass
