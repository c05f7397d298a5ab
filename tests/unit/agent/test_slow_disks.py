"""When a disk counts as slow, and that this moves no task."""

import os
from pathlib import Path

import pytest

from agent import disk_watcher
from agent.disk_watcher import HANGING_SYNC_MS, DiskWatcher
from covey.model.nodes.conditions import for_planners
from covey.model.objects import NodeDescription


class Disk:
    """A watcher of a real directory, whose syncs take as long as the test says."""

    def __init__(self, state: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        (state / "agent").mkdir()
        self.watcher = DiskWatcher(state, state, lambda: "")
        self.now_ms = self.sync_ms = 0
        self.meanwhile = list[str]()
        monkeypatch.setattr(disk_watcher, "now_ms", lambda: self.now_ms)
        monkeypatch.setattr(os, "fsync", self._sync)

    def _sync(self, _file: int) -> None:
        self.now_ms += self.sync_ms
        self.meanwhile = [each.kind for each in self.watcher.conditions()]

    def after(self, *syncs_ms: int) -> str:
        """Return for each sync whether the disk is slow then: `-` or `S`."""
        seen = ""
        for self.sync_ms in syncs_ms:
            self.watcher.check()
            self.watcher.check(sync=False)
            seen += "S" if self.watcher.conditions() else "-"
        return seen


def test_a_disk_is_slow_only_while_that_lasts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    disk = Disk(tmp_path, monkeypatch)
    assert disk.after(3_000, 3_000, 5, 3_000, 3_000, 3_000) == "-----S"
    first = disk.watcher.conditions()
    assert (first[0].kind, first[0].effect) == ("disk-slow", "")
    assert f"{tmp_path}/agent" in first[0].cause
    assert for_planners(NodeDescription(conditions=first)) == for_planners(NodeDescription())
    assert disk.after(5, 5, 4_000) == "SSS"
    assert disk.watcher.conditions() == first, "each change would be a write to the log"
    assert disk.after(5, 5, 5, 5, 5) == "SSSS-"


def test_a_sync_that_hangs_counts_before_it_ends(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    disk = Disk(tmp_path, monkeypatch)
    assert disk.after(HANGING_SYNC_MS) == "S"
    assert disk.meanwhile == ["disk-slow"]


def test_between_syncs_each_disk_is_written_to_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("agent", "containers", "images", "volumes"):
        (tmp_path / name).mkdir()
    watcher, writes = DiskWatcher(tmp_path, tmp_path, lambda: ""), list[int]()
    monkeypatch.setattr(os, "posix_fallocate", lambda file, _offset, _size: writes.append(file))
    watcher.check(sync=False)
    assert len(writes) == 1
    watcher.check()
    assert len(writes) == 1 + 5
