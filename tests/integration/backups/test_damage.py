"""The leader's own attempts and checks with the real restic, while files of the destination are lost or damaged."""

import asyncio
import os
import shutil
import threading
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from pathlib import Path
from random import Random
from typing import Any, cast

import pytest
from msgspec.structs import replace

from covey import limits
from covey.backups.io.catalog import Catalog
from covey.backups.io.restic import Restic
from covey.backups.selection import choose_backups
from covey.errors import FailedPrecondition
from covey.feature_level import FEATURE_LEVEL
from covey.io.waiting import cancel_and_wait
from covey.model.objects import BackupSeries, BackupSettings, Cluster
from covey.model.specs import ClusterSpec, StoredFileSpec
from covey.parse.backup import backup_policy
from covey.v1.backups_pb2 import RunBackupsRequest, SetBackupDestinationRequest
from covey.wire.method import Caller, Role
from manager.backups.known_series import live_series, with_losses
from manager.backups.runner.cluster_series import ClusterData
from manager.backups.runner.series_server import SeriesServer
from manager.control.files.changes import create_file
from manager.store.draft import Draft
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog
from tests.support.data.backups import PASSWORD
from tests.support.data.rest_server import Handler, RestServer
from tests.support.waiting import until

pytestmark = [pytest.mark.anyio, pytest.mark.programs, pytest.mark.campaign, pytest.mark.timeout(900)]


class Leader:
    """Saves `data` as the cluster's state. While it `fails`, the producer does so after it has given all."""

    def __init__(self, store: Store, storage: RestServer) -> None:
        self.store, self.storage, self.data, self.fails = store, storage, os.urandom(2 << 20), False
        self.server = SeriesServer(store, cast("Any", None), cast("Any", None), Random(2), cast("Any", None))
        self.server._own.data = lambda _: ClusterData("state", self._pieces)

    async def _pieces(self) -> AsyncGenerator[bytes, None]:
        yield self.data
        if self.fails:
            raise FailedPrecondition("the producer has failed")

    @property
    def series(self) -> BackupSeries:
        return next(iter(self.store.all(BackupSeries)))

    @property
    def folder(self) -> Path:
        return self.storage.root / self.series.id

    async def run(self) -> BackupSeries:
        """Do as `covey backup run`."""
        (asked,) = (await self.server._run(RunBackupsRequest(cluster=True), Caller(Role.LOCAL))).series
        await until(lambda: self.series.finished >= asked.wanted and not self.server.access.attempts, 600)
        return self.series

    async def set_policy(self, text: str) -> None:
        spec = ClusterSpec(backup=backup_policy(text))
        await self.store.update(lambda draft: draft.put(replace(draft.get(Cluster, "c"), spec=spec)))

    async def restored(self) -> bytes:
        """Read the newest backup, as a leader does that has not seen the series before."""
        catalog, names = Catalog(self.storage.destination), [self.series.id]
        ((series, backup),) = choose_backups(
            with_losses(live_series(self.store), await catalog.listed(names), names), names
        )
        restic = Restic(await catalog.repository(series, backup.repository))
        return b"".join([piece async for piece in restic.read(backup.id, "state")])


@pytest.fixture
async def leader(tmp_path: Path) -> AsyncIterator[Leader]:
    def fill(draft: Draft) -> None:
        data = f"RESTIC_REPOSITORY={storage.destination.address}\nRESTIC_PASSWORD={PASSWORD}\n".encode()
        settings = BackupSettings(
            create_file(draft, StoredFileSpec(name="backups"), data, Random(1), 0).id,
            storage.destination.shown,
        )
        spec = ClusterSpec(backup=backup_policy("@yearly keep-last=2"))
        draft.put(Cluster(id="c", feature_level=FEATURE_LEVEL, spec=spec, backups=settings))

    with RestServer(("127.0.0.1", 0), Handler) as storage:
        storage.root = tmp_path
        threading.Thread(target=storage.serve_forever, daemon=True).start()
        store = await Store.start(FakeLog())
        await store.update(fill)
        await Catalog(storage.destination).open(create=True)
        made = Leader(store, storage)
        running = asyncio.create_task(made.server.make_backups())
        try:
            yield made
        finally:
            await cancel_and_wait(running)
            await store.close()
            storage.shutdown()


def largest(folder: Path) -> Path:
    return max((each for each in folder.rglob("*") if each.is_file()), key=lambda each: each.stat().st_size)


def garble(file: Path) -> None:
    file.write_bytes(b"garbage" + file.read_bytes()[7:])


def size_of(folder: Path) -> int:
    return sum(each.stat().st_size for each in folder.rglob("*") if each.is_file())


@pytest.mark.parametrize(
    ("damage", "hides_newest"),
    [
        pytest.param(lambda folder: largest(folder / "data").unlink(), False, id="data is lost"),
        pytest.param(lambda folder: garble(largest(folder / "index")), False, id="an index is damaged"),
        pytest.param(lambda folder: garble(largest(folder / "snapshots")), True, id="a snapshot is damaged"),
        pytest.param(lambda folder: largest(folder / "snapshots").unlink(), True, id="a snapshot is lost"),
        pytest.param(lambda folder: (folder / "config").unlink(), True, id="the config is lost"),
        pytest.param(lambda folder: os.truncate(folder / "config", 5), True, id="the config is cut"),
    ],
)
async def test_after_damage_the_next_backup_is_whole(
    leader: Leader, damage: Callable[[Path], None], hides_newest: bool
) -> None:
    assert (await leader.run()).damage is None
    damage(leader.folder)
    if hides_newest:
        with pytest.raises(FailedPrecondition, match="may be lost"):
            await leader.restored()
    series = await leader.run()
    print(series.damage.text)
    assert (series.failures, series.error, await leader.restored()) == (0, "", leader.data)
    (listed,) = await Catalog(leader.storage.destination).listed([])
    assert len(listed.backups) == (1 if hides_newest else 2), "none was added to the damaged repository"


async def test_the_weekly_check_finds_changed_data_and_the_damaged_repository_empties_in_time(
    leader: Leader,
) -> None:
    first = await leader.run()
    garble(largest(leader.folder / "data"))
    await leader.store.update(lambda draft: draft.put(replace(leader.series, checked_ns=0, read_ns=0)))
    await until(lambda: leader.series.good_id != first.good_id, 600)
    assert (leader.series.damage.backup_id, await leader.restored()) == (first.good_id, leader.data)
    await leader.set_policy("@yearly keep-last=1")
    assert ((await leader.run()).error, size_of(leader.folder / "data")) == ("", 0)


async def test_a_server_that_fails_during_a_check_is_no_damage(
    leader: Leader, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "backup_series_check_timeout_s", 10.0)
    await leader.run()
    leader.storage.refuses = "/data/"
    series = await leader.run()
    assert (series.damage, series.failures, "503" in series.check_error) == (None, 0, True)


@pytest.mark.parametrize("all_of_it", [True, False], ids=["the catalog is lost", "its key is damaged"])
async def test_a_series_enters_the_catalog_again(leader: Leader, all_of_it: bool) -> None:
    await leader.run()
    catalog = leader.storage.root / "catalog"
    if all_of_it:
        shutil.rmtree(catalog)
        assert "covey backup destination" in (await leader.run()).error
        request = SetBackupDestinationRequest(secret="backups")
        _ = [step async for step in leader.server._set_destination(request, Caller(Role.LOCAL))]
    else:
        garble(largest(catalog / "data"))
        assert await Catalog(leader.storage.destination).renew_lost_keys()
    assert (leader.series.damage, await leader.restored()) == (None, leader.data)


async def test_a_failed_attempt_leaves_nothing_and_a_shrinking_keeps_the_last_large_backup(
    leader: Leader,
) -> None:
    await leader.set_policy("@yearly keep-last=1")
    large, before = (await leader.run()).good_id, size_of(leader.folder / "data")
    leader.data, leader.fails = os.urandom(80 << 20), True
    assert ((await leader.run()).failures, size_of(leader.folder / "data")) == (1, before)
    leader.data, leader.fails = b"little", False
    series = await leader.run()
    (listed,) = await Catalog(leader.storage.destination).listed([])
    assert ([each.id for each in listed.backups], series.shrinking.backup_id) == (
        [large, series.good_id],
        large,
    )


async def test_the_schedule_saves_unchanged_data_once_and_a_run_by_hand_again(leader: Leader) -> None:
    leader.server._own.data = lambda _: ClusterData("state", leader._pieces, "content=same")
    first = await leader.run()
    await leader.store.update(lambda draft: draft.put(replace(leader.series, owed_ns=1)))
    await until(lambda: leader.series.finished > first.finished, 600)
    assert leader.series.good_id == first.good_id != (await leader.run()).good_id


async def test_storage_that_deletes_nothing_is_a_problem_only_if_backups_are_to_go(leader: Leader) -> None:
    leader.storage.is_append_only = True
    await leader.set_policy("@yearly")
    assert (await leader.run()).error == ""
    await leader.set_policy("@yearly keep-last=1")
    series = await leader.run()
    assert (series.failures, series.error.startswith("old backups could not be removed")) == (0, True)
