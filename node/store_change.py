"""Whether a manager may change to endpoints of etcd that are not known to belong to the etcd that it has used. Pure.

They may be those of a copy. Managers on an etcd and on its copy would each have a leader, and go on separately.
"""

from collections.abc import Collection, Sequence

from msgspec import Struct

from covey.errors import FailedPrecondition
from manager.store.log.etcd.history import Continuity, LogPosition, StoredLog


class ManagerReport(Struct, frozen=True):
    """What a manager says of itself. One that does not run has only an address; of a `silent` one nothing is known."""

    address: str
    node_id: str = ""
    silent: bool = False
    reaches_etcd: bool = False
    applied_index: int = 0


def check_change(
    managers: Sequence[ManagerReport],
    on_new: Collection[str],
    stored: StoredLog,
    position: LogPosition,
    force: bool,
) -> None:
    """Raise `FailedPrecondition` unless the log `stored` at the new endpoints can take the place of the old one.

    `on_new` has the node ids of the managers that already use it, and `position` is how far this one has read.
    """
    others = [each for each in managers if each.node_id not in on_new]
    if using := [each.address for each in others if each.reaches_etcd]:
        raise FailedPrecondition(
            f"this is a different etcd cluster from the one that is still used by {', '.join(using)}, and "
            "each would have a leader; stop the old etcd for good first"
        )
    if force:
        return
    seen = max((position.index, *(each.applied_index for each in others)))
    if seen > stored.head.index or stored.continuity(position) is Continuity.DIVERGED:
        raise FailedPrecondition(
            f"this etcd has an older state: it lacks changes that managers have seen (up to index {seen}). Use a newer "
            "copy, or add --force to lose them"
        )
    if silent := [each.address for each in others if each.silent]:
        raise FailedPrecondition(
            "this may be a different etcd cluster from before, and the old one may still be used by "
            f"{', '.join(silent)}, which does not answer; if you are sure that it is not, add --force"
        )
