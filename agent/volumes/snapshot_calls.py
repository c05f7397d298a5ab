"""What all calls about snapshots require of the node and of their arguments, and how they fail."""

import re
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from covey.errors import InvalidArgument, ResourceExhausted, Unavailable
from covey.io.host_mounts import HostMounts, file_system_of
from covey.io.process import find_program
from covey.model.volumes import is_volume_name
from covey.trash.folders import is_disk_full

_ID = re.compile("[0-9a-f]{24}")  # the time, so that ids sort by age, and a random part


def snapshot_fault(volumes: Path) -> str:
    """Say why a node with this directory of volumes takes no snapshots; empty if it does. It blocks."""
    host = HostMounts()
    if file_system_of(str(volumes), host.types) != "btrfs":
        return f"{volumes} is not on Btrfs, which standby copies need; mount one there"
    if missing := host.find_missing(volumes):
        return missing[1]
    return "" if find_program("btrfs") else "standby copies need the package btrfs-progs; install it"


def check_names(names: Collection[str], *ids: str) -> None:
    """Refuse names and ids that must not become paths."""
    if bad := [*(e for e in names if not is_volume_name(e)), *(e for e in ids if not _ID.fullmatch(e))]:
        raise InvalidArgument(f"{bad[0]!r} is not the name of a volume or the id of a snapshot")


def some_names(names: Collection[str]) -> Sequence[str]:
    """Return the names of a call in order, each once. There must be one."""
    if not names:
        raise InvalidArgument("the call names no volume")
    return sorted({*names})


@contextmanager
def snapshot_errors() -> Iterator[None]:
    """Turn the errors of the disk into those of a call."""
    try:
        yield
    except OSError as error:
        if is_disk_full(error):
            raise ResourceExhausted(
                "the disk of the volumes is full; free some space, or enlarge it"
            ) from error
        raise Unavailable(f"snapshots cannot be used: {error}; check the disk of the node") from error
