"""What `covey backup run` makes of a series that ends while it waits."""

import asyncio
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from cli.commands.backup import _wait_for_attempts
from covey.model.backups import IMAGES, STATE
from covey.model.objects import BackupSeries

SAVED = BackupSeries(id="cluster.state.1", source=STATE, wanted=1, finished=1, good_id="abc")
ASKED = BackupSeries(id="cluster.images.1", source=IMAGES, wanted=1)


@pytest.mark.parametrize(
    ("present", "failed", "said"),
    [
        ([SAVED], 0, "last image was removed"),
        ([], 1, "its backups were disabled"),
        ([replace(ASKED, wanted=0)], 1, "its backups were disabled"),
    ],
    ids=["the last image is removed", "backups are turned off", "and on again"],
)
def test_images_that_are_gone_need_no_backup(
    present: list[BackupSeries], failed: int, said: str, capsys: pytest.CaptureFixture[str]
) -> None:
    async def series() -> list[BackupSeries]:
        return present

    assert asyncio.run(_wait_for_attempts(SimpleNamespace(series=series), [ASKED])) == failed
    assert said in capsys.readouterr().err
