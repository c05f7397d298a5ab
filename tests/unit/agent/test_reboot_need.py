"""When an agent says that its host needs a reboot."""

import time
from pathlib import Path

import pytest

from agent.host_changes import needs_reboot


def test_a_package_asks_for_a_reboot(tmp_path: Path) -> None:
    assert not needs_reboot(tmp_path)
    (tmp_path / "run").mkdir()
    (tmp_path / "run/reboot-required").touch()
    assert needs_reboot(tmp_path)


def test_a_new_kernel_needs_one_until_the_next_boot(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "boot").mkdir()
    (tmp_path / "boot/initrd.img-6.12.48-amd64").touch()
    assert not needs_reboot(tmp_path)
    (tmp_path / "boot/vmlinuz-6.12.48-amd64").touch()
    assert needs_reboot(tmp_path)
    monkeypatch.setattr(time, "clock_gettime", lambda _clock: 0.0)
    assert not needs_reboot(tmp_path)
