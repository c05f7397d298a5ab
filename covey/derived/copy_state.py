"""The state of a copy of a volume. It is derived from the flags of a `VolumeLocation`, which `manager.volumes` sets.

| state | a task that looks for its data | a copy gets this state when |
|---|---|---|
| `EMPTY` | ignores it | a node reports a volume without files, and no slot claims it |
| `CURRENT` | goes there | a slot claims it, or it gets files; also by a move, a restore or `covey volume use` |
| `BORROWED` | goes there if no copy is current | a one-off task that could not go to the data begins a copy |
| `SUPERSEDED` | ignores it | the last slot that claims it switches to another copy |
| `LEFTOVER` | ignores it | a move to its node begins. It stays so if the move is called off |
| `UNCONFIRMED` | waits for a person's choice | after a restore of the cluster, its node reports files that may be newer |
| `GONE` | waits for a person's choice | after a restore of the cluster, its node lacks the files that a slot claims |
| `SHARED` | goes anywhere | its files are on a file server, or in memory |
"""

from enum import Enum, auto

from covey.model.objects import VolumeLocation


class CopyState(Enum):
    """See the table above."""

    EMPTY = auto()
    CURRENT = auto()
    BORROWED = auto()
    SUPERSEDED = auto()
    LEFTOVER = auto()
    UNCONFIRMED = auto()
    GONE = auto()
    SHARED = auto()


OLD = (CopyState.SUPERSEDED, CopyState.LEFTOVER)
IN_DOUBT = (CopyState.UNCONFIRMED, CopyState.GONE)


def copy_state(copy: VolumeLocation) -> CopyState:
    """Derive the state of a copy.

    `unconfirmed` is checked first: a copy that is superseded in the restored backup of the cluster may have been used
    again after that backup was made.
    """
    if copy.unconfirmed:
        return CopyState.GONE if copy.claims else CopyState.UNCONFIRMED
    if copy.superseded:
        return CopyState.LEFTOVER if copy.leftover else CopyState.SUPERSEDED
    if copy.shared:
        return CopyState.SHARED
    if not (copy.claims or copy.used):
        return CopyState.EMPTY
    return CopyState.BORROWED if copy.borrowed else CopyState.CURRENT


def has_local_data(copy: VolumeLocation) -> bool:
    """Tell whether a copy has files on its node's disk, or a slot is about to write some. Old copies count, too."""
    return bool(copy.claims or copy.used) and not copy.shared
