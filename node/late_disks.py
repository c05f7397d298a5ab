"""Keeps coveyd from starting until the disks with its settings and directories are mounted.

On the bare mount point it would find no cluster, or an old copy of its state. There is no timeout, since the node can do
nothing else. systemd is told that coveyd is ready, so that the boot goes on.
"""

# shell: waits for mounts

import asyncio
import logging
import sys
import time
from collections.abc import Callable

from covey.io.host_mounts import MOUNT_POLL_S, HostMounts, NotMounted
from covey.io.state_disks import OF_COVEYD, missing_disk
from covey.io.waiting import within
from covey.wire.server import serve_unix

from .daemon import Daemon
from .daemon_server import DaemonServer
from .settings import DaemonSettings

log = logging.getLogger(__name__)


def wait_for_settings(
    load: Callable[[], DaemonSettings], tell_systemd: Callable[[str], None]
) -> DaemonSettings:
    """Load the settings once their files and the run directory are there. Until then there is no log and no socket."""
    told = ""
    while True:
        try:
            settings = load()
            HostMounts().require(settings.run_dir)
        except NotMounted as error:
            if told != (told := f"coveyd is waiting for a disk: {error}"):
                sys.stderr.write(f"{told}\n")
                tell_systemd(f"READY=1\nSTATUS={told}")
            time.sleep(MOUNT_POLL_S)
        else:
            return settings


async def wait_for_state(
    daemon: Daemon, stopping: asyncio.Event, tell_systemd: Callable[[str], None]
) -> None:
    """Wait for the state directory, or for `stopping`. Meanwhile `covey info` says why, and operations are refused."""

    async def is_missing() -> bool:
        missing = await asyncio.to_thread(missing_disk, daemon.state, OF_COVEYD)
        if missing and daemon.problem != (problem := f"coveyd is waiting for a disk: {missing}"):
            daemon.problem = problem
            log.warning("%s", problem)
        return bool(missing)

    if not await is_missing():
        return
    daemon.awaits_disk = True
    server = await serve_unix(daemon.run / "covey.sock", DaemonServer(daemon).bindings())
    try:
        while not stopping.is_set() and await is_missing():
            tell_systemd(f"READY=1\nSTATUS={daemon.problem}")
            await within(MOUNT_POLL_S, stopping.wait())
    finally:
        await server.stop(1)
    daemon.awaits_disk, daemon.problem = False, ""
