"""Keeps tasks off the volumes of a restore that has replaced only some of them.

A node replaces one volume at a time. So a restore of several marks each copy before it is written, and removes all marks
in one transaction at the end. The marks are on the copies, so they hold back every service that mounts one, also a
service that is created later. One-off tasks may still start, so that users can look at the files.
"""

from collections.abc import Iterable, Sequence

from covey.errors import FailedPrecondition
from covey.model.names import listed
from covey.model.objects import Node, Service, Task, UnfinishedRestore, VolumeLocation
from covey.model.specs import ServiceSpec
from covey.model.updates.stable_revision import stable_revision
from covey.model.volumes import local_mounts, volume_name
from manager.store.draft import Draft
from manager.store.lookup import name_of_node
from manager.store.view import BY_UNFINISHED, BY_VOLUME, View

from .copies import get_or_new, with_unfinished_restore


def mark_unfinished(draft: Draft, node_id: str, name: str, mark: UnfinishedRestore) -> None:
    """Mark a copy, which its node may not have reported yet."""
    if draft.get(Node, node_id) is not None:
        draft.put(with_unfinished_restore(get_or_new(draft, node_id, name), mark))


def clear_unfinished(draft: Draft, ids: Iterable[str]) -> None:
    """Let tasks use these copies again."""
    for id in ids:
        if (copy := draft.get(VolumeLocation, id)) is not None and copy.unfinished_restore is not None:
            draft.put(with_unfinished_restore(copy, None))


def unfinished_for_task(view: View, spec: ServiceSpec, task: Task) -> list[VolumeLocation]:
    """List the marked copies that a task would mount: on its node or, if it has none, on any."""
    return [
        copy
        for copy in view.find(VolumeLocation, BY_UNFINISHED, True)
        if spec.one_off is None
        and task.node_id in ("", copy.node_id)
        and (node := view.get(Node, copy.node_id)) is not None
        and any(volume_name(mount, spec, task, node) == copy.name for mount in local_mounts(spec))
    ]


def unfinished_for_service(view: View, service: Service, slot: int | None = None) -> list[VolumeLocation]:
    """List the marked copies that the tasks of a service, or of one slot, would mount."""
    if not view.find(VolumeLocation, BY_UNFINISHED, True):
        return []
    spec = stable_revision(view, service).spec
    slots = range(spec.mode.replicas + 1) if slot is None else [slot]
    found = {
        copy.id: copy
        for each in slots
        for copy in unfinished_for_task(view, spec, Task(service_id=service.id, slot=each))
        if slot is None or not copy.claims or any(claim.slot == slot for claim in copy.claims)
    }
    return [found[id] for id in sorted(found)]


def check_no_unfinished_restore(view: View, service: Service) -> None:
    """Refuse to start a service on marked copies. Those on a spare node do not count: its tasks go to their own."""
    if needed := [
        copy
        for copy in unfinished_for_service(view, service)
        if copy.claims or not any(each.claims for each in view.find(VolumeLocation, BY_VOLUME, copy.name))
    ]:
        raise FailedPrecondition(unfinished_text(view, service.name, needed))


def unfinished_text(view: View, service: str, copies: Sequence[VolumeLocation]) -> str:
    """Say that the restore of these copies has not finished, and how to finish or undo it."""
    marks = [each.unfinished_restore for each in copies if each.unfinished_restore is not None]
    nodes = listed(sorted({name_of_node(view, each.node_id) for each in copies}))
    finish, accept = dict.fromkeys(each.finish for each in marks), f"covey service start --empty {service}"
    undo = [each.undo for each in marks if each.undo]
    return (
        f"service {service} cannot start on node {nodes}: the restore of its volumes is still running, or was "
        f"interrupted. To finish it: `{' && '.join(finish)}`. "
        + (f"To undo it: `{' && '.join([*undo, accept])}`. " if undo else "")
        + f"To accept the volumes as they are: `{accept}`, which deletes nothing"
    )
