"""After a change of the destination's address, backups are due there, and nothing of the old one counts."""

from collections.abc import AsyncGenerator, Callable
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace

from covey.backups.destination import Repository
from covey.backups.io.catalog import SeriesContents
from covey.errors import Corrupt
from covey.model.backups import Backup, SeriesEntry
from covey.v1.backups_pb2 import SavedBackup
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from manager.backups.destination import settings_of
from manager.backups.runner import attempts
from manager.backups.runner.destination_access import DestinationAccess
from manager.store.draft import Draft
from tests.support.planners.backup_clusters import MINUTE_S, BackupCluster

OLD, NEW = "s3:there", "s3:elsewhere"


class MovingDestination(BackupCluster):
    """It has a series with one backup at `OLD`. The address becomes `NEW` during the step `moves_in` of an attempt."""

    def __init__(self, moves_in: str = "", schedule: str = "* * * * * keep-last=1") -> None:
        super().__init__()
        self.back_up(self.deploy(), schedule)
        (first,) = self.begun(24 * 60 * MINUTE_S)
        self.finish(first)
        self.moves_in, self.new = moves_in, AsyncMock(destination=Repository(NEW))
        (known,), made = self.series(), Backup("bb", self.now_ns() + 1)
        entry = SeriesEntry(known.id, known.source, backups=(Backup(known.good_id, known.good_at_ns),))
        contents = SeriesContents(entry, [Mock()], "")
        after = SeriesContents(replace(entry, backups=(*entry.backups, made)), [Mock()], "")
        answers = {"entry": entry, "begin": entry, "move_to_new_repository": entry, "contents": contents}
        steps = answers | {"repository": Repository(OLD), "commit": (made, after), "forget": None}
        self.old = Mock(destination=Repository(OLD), **{e: self.answer(e, steps[e]) for e in steps})

    def move(self) -> None:
        self.set_cluster(backups=replace(settings_of(self.tables), address=NEW))

    def answer(self, step: str, result: object) -> AsyncMock:
        def answered(*_: object, **__: object) -> object:
            if step == self.moves_in:
                self.move()
            if isinstance(result, Exception):
                raise result
            return result

        return AsyncMock(side_effect=answered)

    def attempts(self) -> attempts.Attempts:
        async def update(change: Callable[[Draft], object]) -> object:
            return self.call(change)

        async def call_node(_: NodeCallRequest) -> AsyncGenerator[NodeCallResponse, None]:
            await self.answer("write", None)()
            yield NodeCallResponse(saved_backup=SavedBackup(snapshot_id="bb"))

        store: Any = Mock(wraps=self.tables, update=update)
        access: Any = DestinationAccess(store)
        access.catalog = lambda: self.new if settings_of(self.tables).address == NEW else self.old
        return attempts.Attempts(store, access, call_node, Mock())


def test_a_backup_is_due_at_a_new_address_at_once() -> None:
    cluster = MovingDestination(schedule="@daily")
    assert not cluster.begun()
    cluster.move()
    assert [each.series.good_id for each in cluster.begun()] == [""]


@pytest.mark.anyio
@pytest.mark.parametrize("step", ["entry", "contents", "repository", "write", "commit", "forget"])
async def test_an_attempt_keeps_to_its_destination_and_is_made_again_at_the_new_one(step: str) -> None:
    cluster = MovingDestination(step)
    (attempt,) = cluster.begun(MINUTE_S)
    await cluster.attempts().back_up(attempt)
    cluster.running_attempts.clear()
    (again,) = cluster.begun()
    assert (settings_of(cluster.tables).address, cluster.new.mock_calls) == (NEW, [])
    assert (again.series.good_id, again.series.damage) == ("", None)
    assert again.series.finished == attempt.series.finished


@pytest.mark.anyio
@pytest.mark.parametrize("found", [None, Corrupt("a pack is gone")])
@pytest.mark.parametrize("step", ["before", "begin", "check"])
async def test_what_a_check_finds_is_not_stored_against_a_new_destination(
    step: str, found: Exception | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = MovingDestination(step)
    monkeypatch.setattr(attempts, "Restic", lambda _: Mock(check=cluster.answer("check", found)))
    due = cluster.planner.begin_check(cluster.tables, (), cluster.now_ms, cluster.now_ns())
    assert due is not None
    await cluster.answer("before", None)()
    await cluster.attempts().check(*due)
    assert (cluster.series(), cluster.new.mock_calls) == ([due[0]], [])
