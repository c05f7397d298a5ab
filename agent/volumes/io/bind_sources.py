"""Checks that the sources of bind mounts are mounted and respond, before a start takes one of the node's limited slots.

A directory of a file server that is gone blocks whoever looks at it, and a thread cannot be killed. So each source is
looked at in a thread of its own, which is left behind. While that waits, no other one is started for the same source.
"""

import asyncio
import os
from collections.abc import Iterable
from contextlib import suppress
from threading import Thread

from covey import limits
from covey.errors import Unavailable
from covey.io.host_mounts import HostMounts
from covey.io.waiting import result_of
from covey.model.specs import Mount
from covey.model.states import MountKind
from covey.model.volumes import bound_directory


def require_mounted(mounts: Iterable[Mount]) -> None:
    """Raise `NotMounted` if a directory of the host that these mounts bind lacks a disk of fstab. It blocks.

    Disks within the directory count if the bind would include them now, but not if they are mounted later.
    """
    host = HostMounts()
    for mount in mounts:
        if mount.kind is MountKind.BIND:
            is_private = mount.propagation in ("", "private", "rprivate")
            host.require(mount.source, below=is_private and not mount.not_recursive)
        elif directory := bound_directory(mount.volume_options):
            host.require(directory, below="rbind" in mount.volume_options.get("o", "").split(","))


class BindSources:
    """The sources that are being looked at on this node."""

    def __init__(self) -> None:
        self._looks: dict[str, asyncio.Future[None]] = {}

    async def wait_answering(self, mounts: Iterable[Mount]) -> None:
        """Wait until the sources of bind mounts answer, whether they exist or not. Raises `Unavailable`."""
        for mount in mounts:
            if mount.kind is MountKind.BIND:
                try:
                    async with asyncio.timeout(limits.volume_mount_timeout_s):
                        await result_of(self._looks.get(mount.source) or self._look_at(mount.source))
                except TimeoutError:
                    raise Unavailable(
                        f"bind source {mount.source} of {mount.target} has not answered within "
                        f"{limits.volume_mount_timeout_s:g} s; check the file server or disk that it is on"
                    ) from None

    def _look_at(self, path: str) -> asyncio.Future[None]:
        loop = asyncio.get_running_loop()
        look = self._looks[path] = loop.create_future()

        def end() -> None:
            del self._looks[path]
            if not look.done():
                look.set_result(None)

        def ask() -> None:
            with suppress(OSError, ValueError):
                os.statvfs(path)  # unlike stat(2), it asks the file server each time
            with suppress(RuntimeError):  # the agent has ended meanwhile
                loop.call_soon_threadsafe(end)

        Thread(target=ask, name="bind-source", daemon=True).start()
        return look
