"""The scan that tells whether a folder was written to."""

import os
from pathlib import Path

import pytest

from agent.volumes.io.change_times import fingerprint, is_unchanged
from covey import limits

LOCAL = {"/": "ext4"}
FAR_NS = 2**63


@pytest.fixture
def deep(tmp_path: Path) -> Path:
    (file := tmp_path / "a/b/file").parent.mkdir(parents=True)
    file.write_text("1")
    return file


def test_a_change_at_any_depth_counts_whatever_its_modification_time(tmp_path: Path, deep: Path) -> None:
    before = fingerprint(str(tmp_path), LOCAL)
    deep.read_text()
    assert fingerprint(str(tmp_path), LOCAL) == before
    deep.write_text("22")
    os.utime(deep, (0, 0))
    assert fingerprint(str(tmp_path), LOCAL) not in ("", before)
    assert not is_unchanged(str(tmp_path), deep.stat().st_ctime_ns, LOCAL)
    assert is_unchanged(str(tmp_path), deep.stat().st_ctime_ns + 1, LOCAL)


def test_an_empty_folder_is_unwritten_and_a_missing_one_is_unknown(tmp_path: Path) -> None:
    assert is_unchanged(str(tmp_path), 0, LOCAL)
    assert not is_unchanged(str(tmp_path / "missing"), FAR_NS, LOCAL)


@pytest.mark.parametrize(("limit", "value"), [("write_scan_entries_max", 3), ("write_scan_s", -1)])
@pytest.mark.usefixtures("deep")
def test_an_incomplete_scan_counts_as_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, limit: str, value: int
) -> None:
    monkeypatch.setattr(limits, limit, value)
    assert not is_unchanged(str(tmp_path), FAR_NS, LOCAL)
    assert not fingerprint(str(tmp_path), LOCAL)


@pytest.mark.parametrize("kind", ["nfs4", "fuse.sshfs", "autofs"])
def test_no_file_server_is_touched(
    tmp_path: Path, deep: Path, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    def lstat(path: str) -> os.stat_result:
        assert not Path(path).is_relative_to(deep.parent), "it would hang"
        return real(path)

    real, types = os.lstat, {**LOCAL, str(deep.parent): kind}
    with monkeypatch.context() as patch:
        patch.setattr(os, "lstat", lstat)
        assert not is_unchanged(str(deep.parent), FAR_NS, types)
        assert is_unchanged(str(tmp_path), FAR_NS, types)
