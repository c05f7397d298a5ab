"""Keeps the room that logs have reserved for the requests that free a full disk, and for the cluster's own work."""

# shell: wraps handlers

from collections.abc import Iterable
from typing import Any

from covey.errors import ResourceExhausted
from covey.model.nodes.conditions import LOG_DISK_FULL, in_effect
from covey.model.objects import Node
from covey.wire.method import BoundMethod, Caller
from covey.wire.services import ClusterImagesService, ControlService
from manager.group.roles.raft_group import RaftGroup
from manager.raft.entry import RaftMembership
from manager.store.view import View

_CREATING = (
    ControlService.create_service,
    ControlService.create_one_off,
    ControlService.create_network,
    ControlService.create_file,
    ClusterImagesService.begin_image_load,
)


def require_room(view: View, membership: RaftMembership) -> None:
    """Raise `ResourceExhausted` if the managers whose disks are not full are no majority."""
    voters = {member.node_id for member in membership.members if member.voter}
    nodes = [node for id in sorted(voters) if (node := view.get(Node, id)) is not None]
    full = [each for each in in_effect(nodes) if each.condition.kind == LOG_DISK_FULL]
    if full and 2 * len(full) >= len(voters):
        raise ResourceExhausted(f"nothing can be created while the disk of a manager is full. {full[0].text}")


def keeping_log_room(
    bindings: Iterable[BoundMethod], view: View, group: RaftGroup | None
) -> list[BoundMethod]:
    """Have the handlers that create objects call `require_room` first. Without a group, managers have no log."""
    if group is None:
        return list(bindings)

    def guarded(binding: BoundMethod) -> BoundMethod:
        async def handler(request: Any, caller: Caller) -> Any:
            require_room(view, group.membership)
            return await binding.handler(request, caller)

        return BoundMethod(binding.method, handler)

    return [guarded(each) if each.method in _CREATING else each for each in bindings]
