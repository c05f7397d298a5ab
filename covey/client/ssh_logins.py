"""Lets all ssh commands of one `covey` command share a login for each host (ControlMaster in ssh_config(5)).

A firewall may allow only a few connections (`ufw limit ssh`: five in 30 s), and a login may need a password or a touch.
"""

import asyncio
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from covey import limits
from covey.io.cleanup import temporary_directory

from .remote_address import RemoteAddress

SSH_FAILED = 255
"""The exit code of ssh itself, unlike those of the command that it runs."""

_EXIT_TIMEOUT_S = 5.0

_folders = list[Path]()
_failed_at_s = dict[RemoteAddress, float]()


@contextmanager
def one_login_per_host() -> Iterator[None]:
    """Keep each connection for the block. If this process is killed, they end after `limits.ssh_idle_timeout_s`."""
    # Not in $TMPDIR: the path of a socket has at most 104 bytes, and ssh takes 58 of them.
    with temporary_directory(prefix="covey-ssh-", parent="/tmp") as folder:  # noqa: S108
        _folders.append(folder)
        try:
            yield
        finally:
            _failed_at_s.clear()
            for socket in _folders.pop().iterdir():
                command = ["ssh", "-F", "none", "-S", str(socket), "-O", "exit", "--", "host"]
                with suppress(subprocess.TimeoutExpired):  # it ends when it has been idle
                    subprocess.run(command, capture_output=True, timeout=_EXIT_TIMEOUT_S, check=False)


def sharing_options() -> tuple[str, ...]:
    """Return the options of ssh for `one_login_per_host`; none outside of it."""
    if not _folders:
        return ()
    return (
        "ControlMaster=auto",
        f"ControlPath={_folders[-1]}/%C",
        f"ControlPersist={limits.ssh_idle_timeout_s}",
        "ServerAliveInterval=30",
    )


def note_failed_login(address: RemoteAddress) -> None:
    """Have the next attempt pause. Such a firewall counts refused ones too, so quick ones would never get through."""
    if _folders:
        _failed_at_s[address] = time.monotonic()


async def pause_after_failed_login(address: RemoteAddress) -> None:
    """Wait until a host may be tried again."""
    if address in _failed_at_s:
        await asyncio.sleep(_failed_at_s[address] + limits.ssh_retry_pause_s - time.monotonic())
