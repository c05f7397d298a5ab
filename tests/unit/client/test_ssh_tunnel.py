"""A tunnel ends, and closes its pipes, whatever ssh still has to say."""

import asyncio
import os
from pathlib import Path

import pytest

from covey.client.remote_address import RemoteAddress
from covey.client.ssh_tunnel import READY, open_tunnel
from covey.io.waiting import poll_until

# More than asyncio reads ahead, and less than that and a pipe hold together.
UNREAD = "head -c 140000 /dev/zero"
LATE_CHILD = "sleep 0.3 2>/dev/null &"


def pipes() -> set[str]:
    return {each.name for each in Path("/proc/self/fd").iterdir() if each.is_fifo()}


@pytest.mark.parametrize("then", [UNREAD, LATE_CHILD])
def test_a_tunnel_ends_with_its_pipes_closed(
    then: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    ssh, done = tmp_path / "ssh", tmp_path / "done"
    ssh.write_text(f"#!/bin/sh\necho {READY.decode()}{then}\n: >{done}\nexec sleep 60\n")
    ssh.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")

    async def use() -> None:
        before = pipes()
        async with asyncio.timeout(30), open_tunnel(RemoteAddress.parse("ssh://root@h1"), "manager"):
            assert await poll_until(lambda: asyncio.to_thread(done.exists), 0.01, 20)
        assert pipes() <= before

    asyncio.run(use())


def test_a_temporary_folder_may_be_too_long_for_a_socket(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    ssh, folder = tmp_path / "ssh", tmp_path / ("long" * 30)
    ssh.write_text(f"#!/bin/sh\necho {READY.decode()}exec sleep 60\n")
    ssh.chmod(0o755)
    folder.mkdir()
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr("tempfile.tempdir", str(folder))

    async def use() -> None:
        async with asyncio.timeout(30), open_tunnel(RemoteAddress.parse("ssh://root@h1"), "manager") as path:
            assert path.is_socket()

    asyncio.run(use())
