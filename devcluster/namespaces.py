"""Runs programs in the network namespace of a member.

`covey.io.netns` creates, finds and removes network namespaces; this module has what only dev clusters need.
"""

import ctypes
import os
import subprocess
from collections.abc import Sequence
from pathlib import Path

from covey.errors import Unavailable
from covey.io import netns

_CLONE_NEWNET = 0x4000_0000
_CLONE_NEWUTS = 0x0400_0000
_libc = ctypes.CDLL(None, use_errno=True)


def _checked(done: int, what: str) -> None:
    if done != 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{what}: {os.strerror(number)}")


def enter(path: Path) -> None:
    """Move this process into the namespace at `path` for good. It must have only one thread."""
    with path.open("rb") as handle:
        _checked(_libc.setns(handle.fileno(), _CLONE_NEWNET), f"setns {path}")


def own_hostname(name: str) -> None:
    """Give this process and its children their own hostname."""
    _checked(_libc.unshare(_CLONE_NEWUTS), "unshare the hostname")
    encoded = name.encode()
    _checked(_libc.sethostname(encoded, len(encoded)), f"sethostname {name}")


def create(path: Path) -> None:
    """Create a network namespace at `path` with a working loopback interface. An old one at this path is removed."""
    netns.delete(path)
    netns.create(path)
    run(path, ["ip", "link", "set", "lo", "up"])


def command(path: Path, argv: Sequence[str]) -> list[str]:
    """Return a command that runs `argv` in the namespace at `path`."""
    return ["nsenter", f"--net={path}", "--", *argv]


def run(path: Path, argv: Sequence[str], given: str = "", timeout_s: float = 30.0) -> str:
    """Run a program in the namespace at `path` and return its output.

    Raises Unavailable with the program's error if it fails or takes longer than `timeout_s`.
    """
    try:
        done = subprocess.run(
            command(path, argv), input=given, capture_output=True, text=True, timeout=timeout_s, check=False
        )
    except subprocess.TimeoutExpired as error:
        raise Unavailable(f"{' '.join(argv)}: timed out after {timeout_s:g} s") from error
    except FileNotFoundError as error:
        raise Unavailable(f"{error.filename} is not installed; run `make demo-setup`") from error
    if done.returncode != 0:
        words = (done.stderr or done.stdout).strip()
        raise Unavailable(f"{' '.join(argv)}: exit code {done.returncode}: {words}")
    return done.stdout
