"""Eviction: stopping tasks that must leave their node. Another task takes over in their slot: see `restart`.

There are two reasons. The task says in its status which one it was.

* Its node is *lost*: down, removed or drained. What runs on a drained node may stay for a while (`drain`),
  and so may what runs on one that is down (`silent_nodes`).
* Its node has changed so that the task does not fit there any more. A label was removed, or the host came back with less
  memory, another platform, fewer devices or privileges, or without WireGuard. On an overcommitted node, the newest tasks
  are evicted until the rest fits. If a condition excludes the node, tasks that have not started are evicted.

A paused node keeps what it has.
"""

from collections import Counter
from collections.abc import Iterable

from covey.model.containers import node_access
from covey.model.images.platforms import made_for
from covey.model.names import node_name
from covey.model.networks import network_options
from covey.model.nodes.conditions import excluding
from covey.model.objects import Endpoint, Network, Node, Revision, Task
from covey.model.placement.constraint import parse_all
from covey.model.quantity import mebibytes_text
from covey.model.specs import GenericResource, Resources
from covey.model.states import Availability, NodeState, TaskState
from manager.store.lookup import is_single_node
from manager.store.view import BY_NODE, BY_TASK, View

from . import drain
from .service_context import ServiceContext
from .slots import age_key

Amounts = Counter[str]
"""Amounts by resource: "cpus" in nano-CPUs, "memory" in bytes, "generic ssd" as a count."""


def stop_lost_tasks(ctx: ServiceContext) -> None:
    """Stop the tasks of a service that are on lost nodes.

    A node that is down is told when it comes back. One that was removed, or has been down for a day, will never
    report again: its tasks become orphaned.
    """
    plan = ctx.plan
    for number, task in enumerate(ctx.removing):
        if plan.is_orphaned(task):
            ctx.removing[number] = plan.orphan(task)
    known = plan.lost_nodes  # asked first, because thousands of tasks are on healthy nodes
    for slot in ctx.slots.values():
        if plan.exhausted:
            return
        for task in slot.tasks:
            if known.get(task.node_id) is False or task.status.state >= TaskState.COMPLETE:
                continue
            if not plan.is_lost(task.node_id) or drain.is_leaving(ctx, task) or task.silence:
                continue
            if task.desired_state.wants_up:
                task = plan.set_desired(task, TaskState.SHUTDOWN)
            if plan.is_orphaned(task) and not _may_serve_files(ctx, task):
                task = plan.orphan(task)
            slot.put(task)


def _may_serve_files(ctx: ServiceContext, task: Task) -> bool:
    """Tell whether a task may still run a database on a file server. Its successor waits until it has ended."""
    volumes = ctx.volumes.get(task.revision_id)
    return volumes is not None and task in volumes.silent_servers(task)


def stop_unfit_tasks(ctx: ServiceContext) -> None:
    """Stop the tasks of a service that do not fit their node any more."""
    placement = ctx.revision.spec.task.placement
    if not (placement.constraints or placement.platforms or ctx.plan.evictions):
        return
    known: dict[tuple[str, str], str] = {}  # by node and revision: thousands of tasks have these in common
    for slot in ctx.slots.values():
        if ctx.plan.exhausted:
            return
        for task in slot.live:
            key = (task.node_id, task.revision_id)
            if key not in known:
                known[key] = why_unfit(ctx, task)
            if why := ctx.plan.evictions.get(task.id) or known[key]:
                slot.put(ctx.plan.set_desired(task, TaskState.SHUTDOWN, f"stopped: {why}"))


def stop_unplaced_tasks(ctx: ServiceContext) -> None:
    """Stop tasks that are unschedulable under outdated placement rules. Their replacements have the current ones.

    A change of placement alone needs no new tasks, so no rollout would replace these.
    """
    current = ctx.revision
    outdated = {
        revision.id
        for revision in ctx.revisions
        if revision.restart_generation == current.restart_generation and _rules(revision) != _rules(current)
    }
    for slot in ctx.slots.values() if outdated and not ctx.service.update_status.state.paused else ():
        if ctx.plan.exhausted:
            return
        stuck = [t for t in slot.live if t.revision_id in outdated and not t.node_id and t.status.err]
        ctx.set_desired(slot, stuck, TaskState.SHUTDOWN)


def _rules(revision: Revision) -> object:
    placement = revision.spec.task.placement
    return placement.constraints, placement.max_replicas_per_node, placement.platforms


def why_unfit(ctx: ServiceContext, task: Task) -> str:
    """Say why a node may not run tasks of this revision; empty if it may.

    Constraints that only the current revision has are for the rollout, which replaces one slot after another. A global
    service has no such slots: they are the nodes.
    """
    node = ctx.plan.node(task.node_id) if task.node_id else None
    if node is None or not is_evictable(node):
        return ""
    current = ctx.revision.spec.task.placement
    own = ctx.plan.revision(task.revision_id).spec.task.placement
    if current.constraints == own.constraints or ctx.is_global:
        for constraint in parse_all(current.constraints):
            if not constraint.holds(node):
                return f"node {node_name(node)} no longer satisfies {constraint}"
    if made_for(own.platforms, node):
        return ""
    platform = node.description.platform
    return f"its image does not support {platform.os}/{platform.architecture}, the platform of node {node_name(node)}"


def is_evictable(node: Node) -> bool:
    """Tell whether unfit tasks are evicted from a node: not from a paused one. For lost nodes see `stop_lost_tasks`."""
    return node.spec.availability is Availability.ACTIVE and node.status.state is not NodeState.DOWN


def over_capacity(view: View, node: Node) -> dict[str, str]:
    """Return the tasks to evict from an overcommitted node: their ids, each with the reason.

    A node that has not reported its resources loses no tasks.
    """
    has = node.description.resources
    if not is_evictable(node) or has == Resources():
        return {}
    tasks = sorted(
        (task for task in view.find(Task, BY_NODE, node.id) if _occupies_node(task)),
        key=age_key,
        reverse=True,
    )
    why = {task.id: text for task in tasks if (text := _missing_resource(node, task))}
    reserved: dict[str, Amounts] = {}  # by revision: thousands of tasks have it in common
    reservations = {task.id: _reservation(view, task, reserved) for task in tasks if task.id not in why}
    total = Amounts()
    for reservation in reservations.values():
        total.update(reservation)
    capacity = Amounts({"cpus": has.nano_cpus, "memory": has.memory_bytes})
    capacity.update(_generic_amounts(has.generic))
    for id, reservation in reservations.items():
        short = next((what for what in reservation if total[what] > capacity[what]), None)
        if short is not None:
            amounts = (
                f"{_amount(short, capacity[short])}, but its tasks reserve {_amount(short, total[short])}"
            )
            why[id] = f"node {node_name(node)} has only {amounts}"
            total.subtract(reservation)
    return why


def lost_encryption(view: View, node: Node) -> dict[str, str]:
    """Say which tasks are on an encrypted network, on a node that cannot encrypt any more: their ids, with the reason.

    Nothing is sent in plaintext instead, so such tasks only reach their own node.
    """
    if not is_evictable(node) or node.description.networking.encryption or is_single_node(view):
        return {}
    why: dict[str, str] = {}
    for task in view.find(Task, BY_NODE, node.id):
        name = _encrypted_network(view, task) if _occupies_node(task) else ""
        if name:
            why[task.id] = f"network {name} is encrypted, and node {node_name(node)} can no longer encrypt"
    return why


def lost_access(view: View, node: Node) -> dict[str, str]:
    """Say which tasks have privileges or devices that their node does not allow any more: their ids, with the reason."""
    if not is_evictable(node):
        return {}
    tasks = [task for task in view.find(Task, BY_NODE, node.id) if _occupies_node(task)]
    why: dict[str, str] = {}  # by revision
    for id in {task.revision_id for task in tasks}:
        revision = view.get(Revision, id)
        needs = node_access.needs_of(revision.spec.task.container) if revision else ()
        if lacking := node_access.not_allowed(needs, node.description.allowed):
            why[id] = f"node {node_name(node)} no longer allows {node_access.flags_text(lacking)}"
    return {task.id: why[task.revision_id] for task in tasks if task.revision_id in why}


def cannot_start(node: Node, tasks: Iterable[Task]) -> dict[str, str]:
    """Say which tasks of a node got there just before a condition excluded it: their ids, with the reason."""
    condition = excluding(node)
    if condition is None or not is_evictable(node):
        return {}
    waiting = (task for task in tasks if _occupies_node(task) and task.status.state < TaskState.STARTING)
    return {task.id: f"node {node_name(node)}: {condition.cause}" for task in waiting}


def _encrypted_network(view: View, task: Task) -> str:
    """Name an encrypted network that a task is on; empty if it is on none."""
    networks = (view.get(Network, each.network_id) for each in view.find(Endpoint, BY_TASK, task.id))
    found = (each.spec for each in networks if each is not None)
    return next((spec.name for spec in found if network_options.encrypted(spec.options)), "")


def _missing_resource(node: Node, task: Task) -> str:
    """Say which named resource of a task its node does not have any more."""
    here = {(has.kind, has.value) for has in node.description.resources.generic}
    for given in task.generic:
        if given.value and (given.kind, given.value) not in here:
            return f"node {node_name(node)} no longer has {given.kind} {given.value}"
    return ""


def _occupies_node(task: Task) -> bool:
    state = task.status.state
    return task.desired_state.wants_up and TaskState.ASSIGNED <= state < TaskState.COMPLETE


def _reservation(view: View, task: Task, reserved: dict[str, Amounts]) -> Amounts:
    """Say what a task reserves on its node; amounts of 0 are left out."""
    amounts = reserved.get(task.revision_id)
    if amounts is None:
        revision = view.get(Revision, task.revision_id)
        wanted = Resources() if revision is None else revision.spec.task.resources.reservations
        amounts = +Amounts({"cpus": wanted.nano_cpus, "memory": wanted.memory_bytes})
        reserved[task.revision_id] = amounts
    return amounts + _generic_amounts(task.generic) if task.generic else amounts


def _generic_amounts(resources: tuple[GenericResource, ...]) -> Amounts:
    amounts = Amounts()
    for resource in resources:
        amounts[f"generic {resource.kind}"] += max(resource.count, 1) if resource.value else resource.count
    return amounts


def _amount(what: str, amount: int) -> str:
    if what == "cpus":
        return f"{amount / 1e9:g} cpus"
    if what == "memory":
        return f"{mebibytes_text(amount)} of memory"
    return f"{amount} {what.removeprefix('generic ')}"
