"""The states of a copy of a volume, and the transitions between them.

A state is derived from the flags of a `VolumeLocation`. Only `manager.volumes.copies` changes those, and checks each
change against `TRANSITIONS`. A new copy is `EMPTY`, and a copy in any state can be deleted.

| state | it means | a task that looks for its data |
|---|---|---|
| `EMPTY` | it has no files, and no slot claims it | ignores it |
| `CURRENT` | a slot claims it, or it has files | goes there |
| `BORROWED` | a one-off task that could not go to the data has begun it | goes there if no copy is current |
| `LOST` | its files have vanished from its node, or have gone back in time | goes there; waits if they have vanished |
| `MOVING` | it is the source of a move that is under way | waits |
| `TARGET` | it is the target of such a move | ignores it |
| `LEFTOVER` | it was the target of a move that was cancelled | ignores it |
| `SUPERSEDED` | another copy has taken its place | ignores it |
| `RETIRED` | its standby has taken its place, and its files are to go to the trash | ignores it |
| `UNCONFIRMED` | in a restored cluster, it has files that may be newer than the backup | waits for a person's choice |
| `GONE` | in a restored cluster, its node lacks the files that a slot claims | waits for a person's choice |
| `SHARED` | its files are on a file server, or in memory | goes anywhere |
| `STANDBY` | it is a snapshot of another node's copy, and stays one until it is deleted | ignores it |
"""

from collections.abc import Collection, Mapping
from enum import Enum, auto
from typing import Literal

from covey.model.objects import VolumeLocation


class CopyState(Enum):
    """See the table above."""

    EMPTY = auto()
    CURRENT = auto()
    BORROWED = auto()
    LOST = auto()
    MOVING = auto()
    TARGET = auto()
    LEFTOVER = auto()
    SUPERSEDED = auto()
    RETIRED = auto()
    UNCONFIRMED = auto()
    GONE = auto()
    SHARED = auto()
    STANDBY = auto()


INCOMPLETE = (CopyState.TARGET, CopyState.LEFTOVER)
OLD = (CopyState.SUPERSEDED, CopyState.RETIRED, *INCOMPLETE)
IN_DOUBT = (CopyState.UNCONFIRMED, CopyState.GONE)

CopyEvent = Literal[
    "report",  # its node reports what the volume has now, or that it is missing
    "restore",  # its node reports that a backup or an entry of the trash was restored into it
    "write",  # a task or a restore has written to it
    "claim",  # the scheduler or a restore gives it to a slot
    "borrow",  # the scheduler gives it to a one-off task, which makes no claim
    "drop",  # a slot gives up a claim that it never used, or to a copy that it only reads by now
    "leave",  # slots go to another copy
    "use",  # `covey volume use` chooses it
    "supersede",  # another copy is chosen, and no slot claims this one
    "begin-move",  # a move from or to its node begins
    "end-move",  # that move is complete
    "cancel-move",  # it is cancelled
    "retire",  # the move was a switch, so the old copy need not stay
    "go-back",  # its files turn out to be older than those that it has had
    "doubt",  # its node's first report contradicts the restored backup of the cluster
    "settle",  # that doubt ends
]

_S = CopyState
TRANSITIONS: Mapping[CopyState, Mapping[CopyEvent, Collection[CopyState]]] = {
    _S.EMPTY: {
        "report": {_S.CURRENT, _S.BORROWED, _S.LOST, _S.SHARED},
        "write": {_S.CURRENT, _S.BORROWED},
        "claim": {_S.CURRENT},
        "leave": {_S.SUPERSEDED},
        "use": {_S.CURRENT},
        "begin-move": {_S.MOVING, _S.TARGET},
        "doubt": {_S.UNCONFIRMED},
    },
    _S.CURRENT: {
        "report": {_S.EMPTY, _S.LOST, _S.SHARED},
        "borrow": {_S.BORROWED},
        "drop": {_S.EMPTY},
        "leave": {_S.SUPERSEDED},
        "supersede": {_S.SUPERSEDED},
        "begin-move": {_S.MOVING},
        "go-back": {_S.LOST},
        "doubt": {_S.UNCONFIRMED, _S.GONE},
    },
    _S.BORROWED: {
        "report": {_S.EMPTY, _S.LOST, _S.SHARED},
        "restore": {_S.CURRENT},
        "claim": {_S.CURRENT},
        "drop": {_S.EMPTY},
        "leave": {_S.SUPERSEDED},
        "use": {_S.CURRENT},
        "supersede": {_S.SUPERSEDED},
        "begin-move": {_S.MOVING},
        "go-back": {_S.LOST},
        "doubt": {_S.UNCONFIRMED, _S.GONE},
    },
    _S.LOST: {
        "report": {_S.EMPTY, _S.CURRENT, _S.BORROWED, _S.SHARED},
        "restore": {_S.CURRENT},
        "leave": {_S.SUPERSEDED},
        "use": {_S.CURRENT},
        "supersede": {_S.SUPERSEDED},
        "begin-move": {_S.MOVING},
        "doubt": {_S.UNCONFIRMED, _S.GONE},
    },
    _S.MOVING: {
        "report": {_S.SHARED},
        "end-move": {_S.SUPERSEDED},
        "cancel-move": {_S.EMPTY, _S.CURRENT, _S.BORROWED, _S.LOST},
        "doubt": {_S.UNCONFIRMED, _S.GONE},
    },
    _S.TARGET: {
        "end-move": {_S.EMPTY, _S.CURRENT, _S.BORROWED, _S.LOST},
        "cancel-move": {_S.LEFTOVER},
        "doubt": {_S.UNCONFIRMED},
    },
    _S.LEFTOVER: {
        "restore": {_S.CURRENT},
        "claim": {_S.CURRENT, _S.LOST},
        "borrow": {_S.SUPERSEDED},
        "begin-move": {_S.TARGET},
        "doubt": {_S.UNCONFIRMED},
    },
    _S.SUPERSEDED: {
        "restore": {_S.CURRENT},
        "claim": {_S.CURRENT, _S.LOST},
        "use": {_S.EMPTY, _S.CURRENT, _S.LOST},
        "begin-move": {_S.TARGET},
        "retire": {_S.RETIRED},
        "doubt": {_S.UNCONFIRMED},
    },
    _S.RETIRED: {
        "restore": {_S.CURRENT},
        "claim": {_S.CURRENT, _S.LOST},
        "doubt": {_S.UNCONFIRMED},
    },
    _S.UNCONFIRMED: {
        "report": {_S.SUPERSEDED, _S.RETIRED, _S.SHARED},
        "claim": {_S.CURRENT, _S.LOST},
        "use": {_S.EMPTY, _S.CURRENT, _S.LOST},
        "settle": {_S.EMPTY, _S.CURRENT, _S.BORROWED, _S.LOST, _S.SUPERSEDED, _S.RETIRED},
    },
    _S.GONE: {
        "report": {_S.SHARED},
        "restore": {_S.CURRENT},
        "drop": {_S.UNCONFIRMED},
        "leave": {_S.SUPERSEDED},
        "settle": {_S.CURRENT, _S.BORROWED, _S.LOST},
    },
    _S.SHARED: {
        "report": {_S.EMPTY, _S.CURRENT, _S.BORROWED, _S.LOST},
        "doubt": {_S.UNCONFIRMED},
    },
    _S.STANDBY: {},  # a switch is a move, whose target the node makes from the snapshot
}
"""For each state: the events that can change it, and the states that they lead to. Any event may leave it as it is."""


def is_transition(before: CopyState, event: CopyEvent | None, after: CopyState) -> bool:
    """Tell whether an event may take a copy from one state to another."""
    return after is before or (event is not None and after in TRANSITIONS[before].get(event, ()))


def copy_state(copy: VolumeLocation) -> CopyState:
    """Derive the state of a copy.

    `unconfirmed` is checked first: a copy that is superseded in the restored backup of the cluster may have been used
    again after that backup was made.
    """
    if copy.standby is not None:
        return CopyState.STANDBY
    if copy.unconfirmed:
        return CopyState.GONE if copy.claims else CopyState.UNCONFIRMED
    if copy.superseded and copy.leftover:
        return CopyState.LEFTOVER if copy.move is None else CopyState.TARGET
    if copy.superseded:
        return CopyState.SUPERSEDED if copy.retirement is None else CopyState.RETIRED
    if copy.shared:
        return CopyState.SHARED
    if copy.move is not None:
        return CopyState.MOVING
    if copy.lost or copy.gone_back:
        return CopyState.LOST
    if not (copy.claims or copy.used):
        return CopyState.EMPTY
    return CopyState.BORROWED if copy.borrowed else CopyState.CURRENT


def has_local_data(copy: VolumeLocation) -> bool:
    """Tell whether a copy has files on its node's disk, or a slot is about to write some. Old copies count, too."""
    return bool(copy.claims or copy.used) and not copy.shared
