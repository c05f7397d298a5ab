"""Tests that coveyd keeps running if it cannot renew its certificate."""

import asyncio
import errno
from dataclasses import replace
from pathlib import Path
from random import Random

import pytest

from node.daemon import Daemon
from node.membership import HostMembership
from node.processes import Processes
from node.settings import DaemonSettings
from tests.support.hosts.pki import Authority
from tests.support.waiting import wait_until_async


class OnFullDisk(Daemon):
    """A host whose disk is full."""

    tries = 0

    async def renew(self) -> None:
        self.tries += 1
        raise OSError(errno.ENOSPC, "No space left on device")


def test_a_full_disk_does_not_end_coveyd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("node.daemon.CERTIFICATE_RENEWAL_CHECK_S", 0.001)
    monkeypatch.setattr("node.daemon.CERTIFICATE_RENEWAL_RETRY_MS_MIN", 1)

    async def main() -> None:
        settings = DaemonSettings(state_dir=str(tmp_path / "state"), run_dir=str(tmp_path / "run"))
        daemon = OnFullDisk(settings, Processes({}, {}), [], {}, Random(1))
        daemon.member = (HostMembership(), replace(Authority().node(), not_before_ns=0, not_after_ns=1))
        renewing = asyncio.create_task(daemon.keep_renewing())
        await wait_until_async("three attempts", lambda: daemon.tries >= 3 or renewing.done())
        renewing.cancel()
        with pytest.raises(asyncio.CancelledError):
            await renewing
        assert daemon.tries >= 3

    asyncio.run(main())
