"""Stops all tasks of a volume at the same time, once: only a volume that no container has can become a subvolume. Pure.

The volume is busy with a move to its own home. So the planners stop the tasks, and keep their replacements pending
until that is cancelled. The first of those makes the subvolume.
"""

from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.model.objects import Node, Service, Volume, VolumeOperation
from covey.model.standbys import is_restarting
from covey.model.states import Availability, OperationKind
from covey.model.updates.error_limits import open_watch
from manager.control.volumes.move_plan import check_stoppable
from manager.control.volumes.users import mounting_tasks
from manager.scheduler.feasibility import fits_once_stopped
from manager.store.draft import Draft
from manager.store.view import View
from manager.volumes import records
from manager.volumes.moves import renew
from manager.volumes.upgrade import is_migrated

from .sets import StandbySet, node_fault


def restart_obstacle(view: View, each: StandbySet, source: Volume, *, has_restarted: bool) -> str:
    """Say why the tasks of a volume are not stopped now; empty if they can be, and will start again."""
    need = f"all tasks that use volume {source.name} must restart once"
    if has_restarted:
        return f"{need}, but it has stayed in use; stop and start {', '.join(each.services)} together"
    if not is_migrated(view):
        return f"{need}, after all managers have been upgraded"
    try:
        check_stoppable(view, source)
    except FailedPrecondition as error:
        return f"{need}, but {error}"
    if watched := next(
        filter(open_watch, view.all(Service)), None
    ):  # the restart's errors would roll a release back
        return f"{need}, after the errors of {watched.name} have been watched"
    node = view.get(Node, source.home)
    assert node is not None, "it has just answered"
    if node.spec.availability is Availability.PAUSE:  # it takes back the tasks that a move has stopped
        node = replace(node, spec=replace(node.spec, availability=Availability.ACTIVE))
    for slot in (slot for slot in each.slots if slot.follows(source)):
        service = slot.group.service
        if service.update_status.state.in_progress or service.trial or service.unloaded:
            return f"{need}, after the update or restore of {service.name}"
        if not all(fits_once_stopped(slot.group, task, node) for task in slot.live):
            return f"{need}, but {slot.name} could not start again; see `covey service why {service.name}`"
    return ""


def begin_restart(draft: Draft, source: Volume) -> None:
    """Have the tasks stop."""
    records.begin(draft, source, VolumeOperation("standby", OperationKind.MOVE, source.home))


def continue_restart(draft: Draft, each: StandbySet, *, renews: bool) -> None:
    """Let the tasks of a set start again once all have stopped. Until then, renew the lease of the move.

    A restart that is called off because the node has gone down does not count.
    """
    marked = list(filter(is_restarting, each.volumes_in(draft)))
    waits = any(task.may_run for source in marked for task in mounting_tasks(draft, source))
    for source in marked:
        if not waits or node_fault(draft, source.home):
            standby = source.standby and replace(source.standby, has_restarted=not waits)
            records.cancel(draft, replace(source, standby=standby))
        elif renews:
            renew(draft, source)
