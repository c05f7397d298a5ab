"""Which paths wait for which lines of fstab. Nothing is mounted here; `tests/integration/runtime` has real mounts."""

import asyncio
import os
import threading
from pathlib import Path

import pytest

from covey.backups.destination import Repository
from covey.backups.io.restic import Restic
from covey.io import host_mounts
from covey.io.host_mounts import HostMounts, NotMounted
from covey.io.state_disks import OF_AGENT, OF_COVEYD, missing_disk
from node.settings import load


@pytest.fixture
def top(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(host_mounts, "FSTAB", tmp_path / "fstab")
    monkeypatch.setattr(host_mounts, "UNITS", tmp_path / "units")
    (tmp_path / "disk").mkdir()
    for link, target in {
        "link": "disk/sub",
        "alias": tmp_path / "disk",
        "disk/out": "/usr",
        "loop": "loop",
    }.items():
        (tmp_path / link).symlink_to(target)
    return tmp_path


@pytest.mark.parametrize(
    ("line", "path", "waits"),
    [
        ("/dev/x @/disk ext4 nofail 0 2", "disk", True),
        ("  srv:/x\t@//disk/ nfs _netdev,password=secret\r", "disk/a/b", True),
        ("/dev/x @/disk ext4", "link/x", True),
        ("/dev/x @/alias ext4 defaults", "disk", True),
        ("/dev/x @/disk ext4 defaults", "disk/out", True),
        ("/dev/x @/disk ext4 defaults", "other/../disk", True),
        (r"/dev/x @/my\040d\303\257sk ext4 defaults", "my dïsk", True),
        ("/dev/x @/disk ext4 noauto,x-systemd.automount", "disk", True),
        ("/dev/x @/disk ext4 noauto,auto", "disk", True),
        ("/dev/x @/disk ext4 noauto_da_alloc", "disk", True),
        ("@/disk @/disk none bind", "disk", True),
        ("/dev/x @/disk ext4 defaults", "disk2", False),
        ("/dev/x @/disk ext4 defaults", "loop", False),
        ("/dev/x @/disk ext4 defaults", "", False),
        ("/dev/x @/disk ext4 rw,noauto\r", "disk", False),
        (" #/dev/x @/disk ext4 defaults", "disk", False),
        ("/dev/x @/disk swap sw", "disk", False),
        (r"/dev/x @/disk\000 ext4 defaults", "disk", False),
    ],
)
def test_a_path_waits_for_the_line_of_its_disk(top: Path, line: str, path: str, waits: bool) -> None:
    others = b"# caf\xe9\r\n\r\n/swap none swap sw\nUUID=1 / ext4 defaults\nbroken\n"
    (top / "fstab").write_bytes(others + line.replace("@", str(top)).encode())
    _, text = HostMounts().find_missing(f"{top}/{path}") or (None, "")
    assert (bool(text), "fstab, line 6) is not mounted" in text, "secret" in text) == (waits, waits, False)


@pytest.mark.parametrize("kind", ["mount", "automount"])
@pytest.mark.parametrize("state", ["enabled", "disabled", "masked", "deleted", "conditional"])
def test_a_path_waits_for_an_enabled_unit(top: Path, kind: str, state: str) -> None:
    name = rf"mnt-late\x2ddisk.{kind}"
    (wants := top / "units/multi-user.target.wants").mkdir(parents=True)
    if state != "deleted":
        condition = "ConditionVirtualization = vmware" if state == "conditional" else "#ConditionHost=x"
        (top / name).write_text(
            f"[Unit]\n{condition}\n[Mount]\nWhere=/mnt/late-disk\nOptions=noauto,nofail\n"
        )
    if state != "disabled":
        (wants / name).symlink_to(top / name)
    if state == "masked":
        (top / "units" / name).symlink_to(os.devnull)
    _, text = HostMounts().find_missing("/mnt/late-disk/db") or (None, "")
    wanted = f"/mnt/late-disk (unit {name}) is not mounted; mount it, or disable that unit"
    assert text == (wanted if state == "enabled" else "")


def test_disks_within_a_directory_count_unless_it_is_the_whole_host(top: Path) -> None:
    assert HostMounts().find_missing(top, below=True) is None, "a host need not have an fstab"
    (top / "fstab").write_text(f"/dev/x {top}/disk ext4 nofail")
    assert HostMounts().find_missing(top, below=True)
    assert HostMounts().find_missing("/", below=True) is None


@pytest.mark.parametrize(
    ("part", "coveyd", "agent"),
    [
        ("", True, True),
        ("manager/snapshots", True, False),
        ("images", False, True),
        ("volumes", False, False),
    ],
)
def test_a_part_of_the_state_blocks_who_needs_it(top: Path, part: str, coveyd: bool, agent: bool) -> None:
    (top / "fstab").write_text(f"/dev/x {top}/disk/{part} ext4 nofail")
    assert [bool(missing_disk(top / "alias", each)) for each in (OF_COVEYD, OF_AGENT)] == [coveyd, agent]


def test_an_automount_is_triggered_once_and_blocks_nobody(top: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Not every kernel has autofs, so this stands in for it."""
    types, looks, comes = {f"{top}/disk": "autofs"}, list[Path](), threading.Event()

    def statvfs(path: Path) -> None:
        looks.append(path)
        comes.wait(60)
        types[str(path)] = "nfs4"

    monkeypatch.setattr(os, "statvfs", statvfs)
    monkeypatch.setattr(host_mounts, "mounted_types", types.copy)
    (top / "fstab").write_text(f"srv:/x {top}/disk nfs noauto,x-systemd.automount")
    for _ in range(3):
        with pytest.raises(NotMounted):
            HostMounts().require(top / "link", wait_s=0)
    comes.set()
    HostMounts().require(top / "link", wait_s=60)
    assert looks == [top / "disk"]


def test_no_repository_of_backups_is_begun_on_a_bare_mount_point(top: Path) -> None:
    (top / "fstab").write_text(f"srv:/x {top}/disk nfs _netdev")
    with pytest.raises(NotMounted):
        asyncio.run(Restic(Repository(f"{top}/disk/backups", "password")).create())


def test_settings_on_a_late_disk_are_not_invalid(top: Path) -> None:
    (top / "fstab").write_text(f"/dev/x {top}/disk ext4 nofail")
    (top / "coveyd.toml").write_text(f'signature-policy = "{top}/disk/policy.json"')
    for file in ("disk/coveyd.toml", "coveyd.toml"):
        with pytest.raises(NotMounted):
            load(top / file, {})
