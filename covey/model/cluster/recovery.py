"""Tells a manager to continue as the only one: `STATE/manager/recovery.msgpack`.

`covey init --force-new-cluster` writes the file. A manager that finds it when it starts makes itself the only
member of its group, increases the epoch of the cluster, makes workers of the nodes of the other managers, and
removes the file. This can be interrupted at any point: the new epoch is written to the file first, so that it
increases only once.
"""

from pathlib import Path

import msgspec

from covey.errors import Corrupt
from covey.model.objects import Part

FORMER_MANAGER = "a manager until the cluster was recovered without it"
"""The status message of such a node, until it connects or is marked down. Its silence is no surprise."""


class RecoveryOrder(Part, frozen=True):
    """Continue as the only manager, at `address`. `epoch` is the new epoch of the cluster, 0 until it is chosen."""

    format: int = 1
    cluster_id: str = ""
    node_id: str = ""
    address: str = ""
    epoch: int = 0


def path_in(state_dir: Path) -> Path:
    """Return the path of the file."""
    return state_dir / "manager" / "recovery.msgpack"


def encode(order: RecoveryOrder) -> bytes:
    """Encode the content of the file."""
    return msgspec.msgpack.encode(order)


def load(path: Path) -> RecoveryOrder | None:
    """Read the file, or return None if it is missing. Raises `Corrupt` with its name if it is invalid."""
    try:
        data = path.read_bytes()
    except FileNotFoundError:
        return None
    try:
        return msgspec.msgpack.decode(data, type=RecoveryOrder)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise Corrupt(
            f"{path}: cannot read the file ({error}); remove it, and run `covey init --force-new-cluster` again"
        ) from error
