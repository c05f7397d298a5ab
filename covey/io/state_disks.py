"""Which process waits for which part of the state directory to be mounted. Each part may be a disk of its own.

No process waits for `volumes` and `builds`: only the tasks and requests that use them do.
"""

from collections.abc import Iterable
from pathlib import Path

from .host_mounts import HostMounts, NotMounted

OF_COVEYD = ("identity", "manager")
OF_AGENT = ("agent", "containers", "kept", "images", "blobs")


def missing_disk(state: Path, parts: Iterable[str]) -> str:
    """Say which mount these parts of the state directory lack; empty if they can be used.

    A state directory in which containers are running can be used, whatever fstab says. Otherwise an obsolete line would
    take a working node down at its next upgrade.
    """
    mounts = HostMounts()
    try:
        for part in parts:
            mounts.require(state / part, below=True)
    except NotMounted as error:
        containers = f"{mounts.resolved(state / 'containers')}/"
        return "" if any(point.startswith(containers) for point in mounts.types) else str(error)
    return ""
