"""A disk that fills: when it is reported, and what the condition says."""

import os
from pathlib import Path

import pytest

from agent.disk_space import DiskFill, DiskSurvey, DiskUser
from agent.disk_watcher import DiskWatcher
from covey import limits

GB = 10**9


class Disk:
    """The watcher of a state directory on a disk of 100 GB."""

    def __init__(self, state: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        for name in ("agent", "containers", "images", "volumes"):
            (state / name).mkdir()
        self.watcher, self.used = DiskWatcher(state, state, lambda: ""), 0
        monkeypatch.setattr(os, "statvfs", self._statvfs)

    def _statvfs(self, path: Path) -> os.statvfs_result:
        os.stat(path)
        free = 100 * GB - self.used
        return os.statvfs_result((1, 1, 100 * GB, free, free, 100, 100, 100, 0, 255))

    def at(self, percent: float) -> list[str]:
        self.used = int(percent * GB)
        self.watcher.check(sync=False)
        return [
            f"{each.kind}{each.effect}: {each.cause}; {each.remedy}" for each in self.watcher.conditions()
        ]


def test_it_begins_at_90_percent_ends_at_85_and_its_text_stands_still_between(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk = Disk(tmp_path, monkeypatch)
    assert disk.at(86) == disk.at(89) == []
    (first,) = disk.at(90)
    assert first.startswith(f"disk-nearly-full: the disk of {tmp_path}/agent is 90 % full, with 10GB free; ")
    assert "covey" not in first.partition(";")[2]
    assert [disk.at(each) for each in (89, 91, 86, 99)] == [[first]] * 4
    assert disk.at(85) == disk.at(89) == []


def test_it_names_the_largest_on_its_own_disk_and_only_commands_that_free_something(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk = Disk(tmp_path, monkeypatch)
    disk.at(92)
    users = [
        DiskUser("images", tmp_path / "images", 9 * GB, "prune", 4096),
        DiskUser("volume db", tmp_path / "volumes", 70 * GB),
        DiskUser("volume elsewhere", Path("/proc"), 500 * GB, "wrong disk", 500 * GB),
        DiskUser("logs of web", tmp_path / "containers", 2 * GB),
        DiskUser("logs of web", tmp_path / "containers", 3 * GB),
        DiskUser("the trash", tmp_path / "volumes", GB, "empty", GB),
    ]
    disk.watcher.note_users(users)
    (text,) = disk.at(92)
    assert text.partition("free. ")[2] == (
        "Largest: volume db 70GB, images 9GB, other files 7GB, logs of web 5GB, the trash 1GB; "
        "`empty` frees 1GB; delete data that you do not need, or enlarge the disk. This ends at 85 %"
    )
    assert disk.at(80) == []
    assert "Largest" not in disk.at(95)[0], "what was measured is of the last time"


def test_long_names_are_left_out_whole() -> None:
    users = [DiskUser(f"volume {letter * 64}", Path(), 10 * GB) for letter in "abcde"]
    text = DiskSurvey(DiskFill(50 * GB, GB), users).with_largest("cause")
    assert len(text) <= limits.node_condition_chars_max
    assert text.endswith("c 10GB")


def test_the_blocks_of_root_count_as_df_counts_them() -> None:
    assert [DiskFill(855, 95).percent, DiskFill(856, 94).percent, DiskFill().percent] == [90, 91, 0]
