"""User namespaces of tasks: user and group N inside are `FIRST_ID` + N on the host.

All tasks map to the same ids, so nothing is allocated, or recovered after a crash. Tasks that have escaped their
containers are therefore not kept from each other, and they share the kernel's quotas for a user.
"""

import ctypes
import fcntl
import os
import select
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from hashlib import blake2b
from pathlib import Path

from covey import limits
from covey.errors import FailedPrecondition

FIRST_ID = 0x7000_0000
"""Above the ranges of /etc/subuid and of systemd's containers (systemd.io/UIDS-GIDS)."""
STAGING, STAGED_ROOT = Path("/run/covey-userns"), "rootfs"
_NS_GET_USERNS = 0xB701  # ioctl_ns(2)
_GET_SECUREBITS, _SET_SECUREBITS, _NO_SETUID_FIXUP = 27, 28, 4  # prctl(2)
_START_S = 30
_libc = ctypes.CDLL(None, use_errno=True)


@contextmanager
def owned_network_namespace() -> Iterator[str]:
    """Make a user namespace that owns a network namespace, and keeps living with it. Gives a path of the latter.

    A process with threads cannot make one, so a child does. Raises OSError if this host does not allow it.
    """
    argv, pipe = ("/usr/bin/unshare", "--user", "--net", "/bin/cat"), subprocess.PIPE
    with subprocess.Popen(argv, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, bufsize=0) as child:
        try:
            if said := _wait_for_echo(child):
                raise OSError(0, said)
            for name in ("uid_map", "gid_map"):
                Path(f"/proc/{child.pid}/{name}").write_text(f"0 {FIRST_ID} {limits.user_namespace_ids}")
            yield f"/proc/{child.pid}/ns/net"
        finally:
            child.kill()


def _wait_for_echo(child: "subprocess.Popen[bytes]") -> str:
    """Wait until the child is in its namespaces. Returns what it says if it has failed."""
    assert child.stdin is not None
    assert child.stdout is not None
    with suppress(BrokenPipeError):
        child.stdin.write(b"\n")
    output = select.poll()
    output.register(child.stdout)
    said = child.stdout.read(1024) if output.poll(_START_S * 1000) else b""
    return "" if said == b"\n" else said.decode(errors="replace").strip() or "unshare does not answer"


@contextmanager
def owner_of(netns: str) -> Iterator[int]:
    """Open the user namespace that owns a network namespace. Raises `FailedPrecondition` if that is our own."""
    with open(netns, "rb") as file, open(fcntl.ioctl(file, _NS_GET_USERNS), "rb") as owner:
        if os.path.samestat(os.fstat(owner.fileno()), os.stat("/proc/self/ns/user")):
            raise FailedPrecondition(
                "this node could not make a user namespace; check that its sysctl user.max_user_namespaces is not 0, and "
                "that it is no unprivileged container. Its agent's log has the cause"
            )
        yield owner.fileno()


def id_shift(root: int) -> int:
    """Return by how much the owners of files are shifted below the open root directory of a container."""
    return FIRST_ID if 0 <= os.fstat(root).st_uid - FIRST_ID < limits.user_namespace_ids else 0


@contextmanager
def creating_as(id: int) -> Iterator[None]:
    """Have this thread create files as this user and group, and keep its capabilities. With 0, nothing changes.

    An idmapped mount refuses new files of a user that it does not map, and so of the host's root.
    """
    if not id:
        yield
        return
    bits = _libc.prctl(_GET_SECUREBITS, 0, 0, 0, 0)
    if _libc.prctl(_SET_SECUREBITS, bits | _NO_SETUID_FIXUP, 0, 0, 0) != 0:
        raise OSError(ctypes.get_errno(), "cannot keep the capabilities of a thread")
    user, group = _libc.setfsuid(id), _libc.setfsgid(id)
    try:
        yield
    finally:
        _libc.setfsuid(user)
        _libc.setfsgid(group)
        _libc.prctl(_SET_SECUREBITS, bits, 0, 0, 0)


def staging_directory(bundle: Path) -> Path:
    """Where the mounts of the container with this bundle wait for the OCI runtime. Several nodes can share a host."""
    return STAGING / blake2b(os.fsencode(bundle), digest_size=16).hexdigest()


def remove_staging_directory(bundle: Path) -> None:
    """Remove that directory, if it exists. Nothing may be mounted on it."""
    for each in (staging_directory(bundle) / STAGED_ROOT, staging_directory(bundle)):
        with suppress(FileNotFoundError):
            each.rmdir()
