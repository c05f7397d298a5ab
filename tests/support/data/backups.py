"""restic as its users run it, and the restic that a node runs."""

import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from covey.io.process import open_pidfd, parent_of
from covey.io.syscalls import pidfd_send_signal
from devcluster import members
from devcluster.paths import address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.waiting import TIMEOUT_S

PASSWORD = "the-password-of-the-owner"


def plain_restic(
    repository: Path, *arguments: str, password: str = PASSWORD
) -> "subprocess.CompletedProcess[bytes]":
    env = {"RESTIC_REPOSITORY": str(repository), "RESTIC_PASSWORD": password, "PATH": os.environ["PATH"]}
    return subprocess.run(
        ["restic", "--no-cache", *arguments], env=env, capture_output=True, check=False, timeout=2 * TIMEOUT_S
    )


def _restic_command(process: Path) -> bytes:
    program, *arguments = (process / "cmdline").read_bytes().split(b"\0")
    return arguments[0] if program.endswith(b"restic") else b""


def saving_restic(dev: DevCluster, node: str) -> int:
    """The pid of the restic by which a node's agent writes a backup, once that has been given data; else 0."""
    agents = members.processes_of_module(dev.paths, node, "agent")
    for each in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if parent_of(int(each.name)) in agents and _restic_command(each) == b"backup":
                read = int((each / "io").read_text().split()[1])
                return int(each.name) if read > 1 << 20 else 0
    return 0


def is_reading_backup(dev: DevCluster, node: str) -> bool:
    """Whether a node's agent runs a restic that reads a backup."""
    agents = members.processes_of_module(dev.paths, node, "agent")
    for each in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if parent_of(int(each.name)) in agents and _restic_command(each) in (b"dump", b"restore"):
                return True
    return False


@contextmanager
def restic_frozen(dev: DevCluster, node: str) -> Iterator[int]:
    """Wait until a node is in the middle of a backup, and keep it there for the block. Yields the pid of its restic."""
    pid = dev.until("a restic that saves", lambda: saving_restic(dev, node), 120)
    pidfd = open_pidfd(pid)
    try:
        pidfd_send_signal(pidfd, signal.SIGSTOP)
        yield pid
    finally:
        with suppress(ProcessLookupError):
            pidfd_send_signal(pidfd, signal.SIGCONT)
        os.close(pidfd)


@contextmanager
def stalled(repository: Path) -> Iterator[None]:
    """Make whoever reads a repository's largest pack wait."""
    pack = max(repository.glob("data/*/*"), key=lambda each: each.stat().st_size)
    kept = pack.rename(repository / "kept")
    os.mkfifo(pack)
    try:
        yield
    finally:
        writer = os.open(pack, os.O_RDWR)
        kept.replace(pack)
        os.close(writer)


def restore_cluster(dev: DevCluster, backup: Path) -> None:
    dev.covey("leave", "--force", node="m1")
    dev.covey(
        "cluster", "restore", "--advertise-addr", address_of("m1"), str(backup), node="m1", timeout_s=120
    )
