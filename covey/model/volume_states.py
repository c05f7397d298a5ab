"""The states of a volume, and the only transitions between them. `manager.volumes.records` applies them.

| state | it means | its tasks |
|---|---|---|
| `NEW` | its home has not confirmed the directory yet, and may create it | run at its home |
| `READY` | its home has its files | run at its home |
| `BUSY` | a move, a switch or a restore has it | stop, and wait |
| `MISSING` | its home lacks its files, or was removed | wait |
| `IN_DOUBT` | the cluster was restored, and other files may be newer | go on if they run, or else wait |
| `OLD` | other files have taken its place | never get it |

The rules around the transitions (ADR 79):

* *Rivals* are volumes in doubt that share a name, if one is unbound, and another is bound other than by `@NODE`.
* A node is *unheard* from a cluster's restore, or `accept-loss`, until its first verdicts, or its removal.
* A directory is found if no record or operation has its node and name; an `OLD` record must also match it. It is
  `IN_DOUBT` if it is written and its node is unheard, else `OLD` if its id is another record's, else `READY`. It keeps
  its id only if the store lacks that.
* Leave and replace set `retirement`; doubt, use and its completion clear it. Once the home is heard and no container
  has the directory, it goes to the trash, before any successor is created. Folders, volumes with options, unwritten
  volumes, and files that `volume use` accepts stay in place.
* `volume use` changes the bindings at `--from`, else those that left the chosen files, else those of the name's only
  bound volume, but no other node's `@NODE`. A task's other volumes follow. It first takes a retired directory from the
  trash. If the bound volume has a fault, is in doubt, or its home is down, a directory with its id and no lower
  generation or stamp becomes its home. Any other files are another volume, with their own series of backups.
* A restore keeps its target's id. `volume restore --node` and `trash restore` end with `volume use` if the home is down
  or has a fault.
* A move gives its target a much higher stamp, so no raise on the source meanwhile makes the target look old.
* An `@NODE` binding ends when its volume gets another home. Removing a volume deletes its record and bindings; a node
  repeats a removal until the managers have stored it. An unbound record without a directory goes once no copy or
  `replaced_id` names it.
"""

from collections.abc import Mapping
from enum import Enum, auto
from typing import NamedTuple

from covey.errors import Bug

from .objects import Volume
from .states import OperationKind, VolumeFault, VolumeState

NEW, READY, BUSY, MISSING, IN_DOUBT, OLD = VolumeState
USABLE = (NEW, READY)
"""The states in which a task may be assigned a volume."""


class VolumeEvent(Enum):
    """What happens to a volume."""

    PLACE = auto()  # the scheduler binds a name on a node that has no such directory
    FIND = auto()  # a node reports a directory that no record accounts for
    CONFIRM = auto()  # its home finds no fault
    LOSE = auto()  # its home finds a fault, or is removed
    BEGIN = auto()  # a person begins a move, a switch or a restore
    FINISH = auto()  # that is complete
    CANCEL = auto()  # it is called off
    LEAVE = auto()  # one of those leaves a directory on another node
    REPLACE = auto()  # other files take its place
    USE = auto()  # `covey volume use` chooses it
    DOUBT = auto()  # the cluster is restored
    SETTLE = auto()  # all nodes are heard, and none contradicts the backup


class Transition(NamedTuple):
    """An event leads from any of the states `before` to any of those `after`. None: the volume has no record yet."""

    before: tuple[VolumeState | None, ...]
    after: tuple[VolumeState, ...]


TRANSITIONS: Mapping[VolumeEvent, Transition] = {
    VolumeEvent.PLACE: Transition((None,), (NEW,)),
    VolumeEvent.FIND: Transition((None,), (READY, OLD, IN_DOUBT)),
    VolumeEvent.CONFIRM: Transition((NEW, MISSING), (READY,)),
    VolumeEvent.LOSE: Transition((NEW, READY), (MISSING,)),
    VolumeEvent.BEGIN: Transition((NEW, READY, BUSY, MISSING, IN_DOUBT), (BUSY,)),
    VolumeEvent.FINISH: Transition((BUSY,), (READY,)),
    VolumeEvent.CANCEL: Transition((BUSY,), (NEW, READY, MISSING, IN_DOUBT)),
    VolumeEvent.LEAVE: Transition((None,), (OLD,)),
    VolumeEvent.REPLACE: Transition((NEW, READY, MISSING, IN_DOUBT), (OLD,)),
    VolumeEvent.USE: Transition((READY, MISSING, IN_DOUBT, OLD), (READY,)),
    VolumeEvent.DOUBT: Transition((NEW, READY, BUSY, MISSING, OLD), (IN_DOUBT,)),
    VolumeEvent.SETTLE: Transition((IN_DOUBT,), (READY,)),
}
_MAY_CHANGE_HOME = (VolumeEvent.FINISH, VolumeEvent.USE)


def allows(event: VolumeEvent, volume: Volume) -> bool:
    """Tell whether an event can happen to a volume in its state."""
    return volume.state in TRANSITIONS[event].before


def check_change(before: Volume | None, event: VolumeEvent | None, after: Volume) -> None:
    """Raise `Bug` unless the table has this change. Without an event, the state and the home must stay."""
    state = None if before is None else before.state
    allowed = Transition((after.state,), (after.state,)) if event is None else TRANSITIONS[event]
    cause = "without an event" if event is None else f"by {event.name}"
    if state not in allowed.before or after.state not in allowed.after:
        was = "nothing" if state is None else state.name
        raise Bug(f"volume {after.name} ({after.id}) cannot go from {was} to {after.state.name} {cause}")
    if before is not None and before.home != after.home and event not in _MAY_CHANGE_HOME:
        raise Bug(f"volume {after.name} ({after.id}) cannot change its home {cause}")


def has_directory(volume: Volume) -> bool:
    """Tell whether the home of a volume still has its directory, as far as the managers know. It may have gone back."""
    return volume.fault in (VolumeFault.NONE, VolumeFault.GONE_BACK)


def is_told(volume: Volume) -> bool:
    """Tell whether its home has to know of a volume. It need not know of an old one that has left it."""
    return volume.state is not OLD or volume.retirement is not None or has_directory(volume)


RESTORING, GONE_BACK = "restoring", "gone back"


def state_word(volume: Volume) -> str:
    """Name the state of a volume for people. A busy one is `moving` or `restoring`, and an older one `gone back`."""
    if volume.operation is not None:
        return RESTORING if volume.operation.kind is OperationKind.RESTORE else "moving"
    is_older = volume.state is MISSING and volume.fault is VolumeFault.GONE_BACK
    return GONE_BACK if is_older else volume.state.name.lower().replace("_", " ")
