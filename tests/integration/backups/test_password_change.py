"""`covey backup password` with the real restic: interrupted after a series or before the secret, and run again."""

from contextlib import aclosing
from pathlib import Path
from random import Random
from typing import Any, cast

import pytest

from covey.backups.io.catalog import Catalog
from covey.errors import FailedPrecondition, Unavailable
from covey.model.backups import SeriesEntry
from covey.model.objects import BackupSettings, BackupSource, Cluster
from covey.model.specs import StoredFileSpec
from covey.v1.backups_pb2 import ChangeBackupPasswordRequest
from covey.wire.method import Caller, Role
from manager.backups.runner.destination_access import DestinationAccess
from manager.backups.runner.series_server import SeriesServer
from manager.control.files.changes import create_file
from manager.store.draft import Draft
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog
from tests.support.data.backups import PASSWORD, plain_restic

pytestmark = [pytest.mark.anyio, pytest.mark.programs, pytest.mark.campaign, pytest.mark.timeout(600)]
NEW = "the-next-password-of-the-owner"
SERIES = [SeriesEntry(f"{name}.1.dump.1", BackupSource(name, "1")) for name in ("a", "b")]


async def test_the_secret_changes_last_and_another_run_completes_the_change(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fill(draft: Draft) -> None:
        data = f"RESTIC_REPOSITORY={tmp_path}\nRESTIC_PASSWORD={PASSWORD}\n".encode()
        secret = create_file(draft, StoredFileSpec(name="backups"), data, Random(1), 0)
        draft.put(Cluster(id="c", feature_level=4, backups=BackupSettings(secret.id, str(tmp_path))))

    def of_secret() -> Catalog:
        return DestinationAccess(store).catalog()

    async def change(password: str, until: str = "never") -> None:
        """Each run has another leader."""
        nothing = cast("Any", None)
        server = SeriesServer(store, nothing, nothing, Random(2), nothing)
        steps = server._change_password(ChangeBackupPasswordRequest(password=password), Caller(Role.LOCAL))
        async with aclosing(cast("Any", steps)):
            async for step in steps:
                if until in step.note:
                    return

    async def no_majority(*_: object) -> None:
        raise Unavailable("no majority")

    def opened_by(password: str) -> list[bool]:
        names = (*(each.name for each in SERIES), "catalog")
        return [
            plain_restic(tmp_path / each, "snapshots", password=password).returncode == 0 for each in names
        ]

    store = await Store.start(FakeLog())
    await store.update(fill)
    await of_secret().open(create=True)
    for each in SERIES:
        await of_secret().begin(each)

    await change(NEW, until="series 2 of 2")
    assert opened_by(NEW) == [True, False, False]
    assert await of_secret().listed([]) == SERIES, "the old secret still reaches all"

    with monkeypatch.context() as patch:
        patch.setattr(store, "update", no_majority)
        with pytest.raises(Unavailable, match="no majority"):
            await change(NEW)
    with pytest.raises(FailedPrecondition, match="complete an interrupted change"):
        await of_secret().series()

    await change(NEW)
    assert of_secret().destination.password == NEW
    assert (opened_by(NEW), opened_by(PASSWORD)) == ([True] * 3, [False] * 3)
    await store.close()
