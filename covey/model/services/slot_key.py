"""Which slot of its service a task is in.

Names of tasks and of backups have a slot as text, its *place*: the number or, in a global service, the node's id
(`covey.model.names.place_name`). Only this module parses that text.
"""

from msgspec import Struct

from covey.model.objects import Task
from covey.model.states import ServiceModeKind


class SlotKey(Struct, frozen=True, order=True, gc=False, cache_hash=True):
    """Identifies a slot: by the `number` of a replica, or by the `node_id` in a global service.

    A canary has a slot of its own, with the number of a replica and `is_canary` set.
    """

    number: int = 0
    node_id: str = ""
    is_canary: bool = False


def slot_key(kind: ServiceModeKind, task: Task) -> SlotKey:
    """Say which slot of its service a task is in."""
    return SlotKey(0, task.node_id) if kind.everywhere else SlotKey(task.slot, "", task.canary)


def is_global_place(place: str) -> bool:
    """Tell whether a place is a node's id, which means that its slot belongs to a global service."""
    return not place.isdecimal()


def slot_number(place: str) -> int:
    """Return the `Task.slot` of the tasks in a place."""
    return 0 if is_global_place(place) else int(place)
