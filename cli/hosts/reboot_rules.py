"""What stands against the reboot of a node, what it interrupts, and whether all serves again. Pure."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from msgspec.structs import replace

from covey.client.views import ClusterStatus, NodePlan, ServiceDetail
from covey.derived.database_servers import database_server
from covey.derived.server_programs import data_directory
from covey.errors import FailedPrecondition
from covey.model.data_reports import awaited_data
from covey.model.names import listed, node_name
from covey.model.objects import Node, Service, Task
from covey.model.objects_by_id import ObjectsById
from covey.model.services.members import serving_slots
from covey.model.services.serving import serves
from covey.model.specs import Mount, ServiceSpec
from covey.model.standbys import StandbyStatus
from covey.model.states import MountKind, TaskState
from covey.model.storage import storage_at, storage_of
from covey.model.volume_moves import PlannedMove
from covey.model.volumes import has_members

from .upgrade_order import blocking_managers, is_manager

_FAILED_STARTS_MAX = 3  # of one slot after a move; one or two may be for lack of another service


class ClusterState:
    """The cluster at one moment. `services` are those that are meant to run, without jobs and canaries."""

    def __init__(
        self,
        nodes: Sequence[Node],
        status: ClusterStatus,
        services: Sequence[ServiceDetail],
        tasks: Sequence[Task],
    ) -> None:
        self.nodes, self.status, self.tasks = nodes, status, tasks
        self.view = ObjectsById(
            {Node: {e.id: e for e in nodes}, Service: {e.service.id: e.service for e in services}}
        )
        by_service = defaultdict[str, list[Task]](list)
        for task in tasks:
            if task.desired_state.wants_up and not (task.canary or task.status.state.terminal):
                by_service[task.service_id].append(task)
        self.services = {
            each.service.id: (each.stable.spec, by_service[each.service.id])
            for each in sorted(services, key=lambda each: each.service.name)
            if not (each.service.stopped or each.service.pending_delete or each.stable.spec.mode.kind.job)
        }

    def node(self, wanted: Node) -> Node:
        """Return a node as it is now."""
        if (node := self.view.get(Node, wanted.id)) is None:
            raise FailedPrecondition(
                f"node {node_name(wanted)} was removed; run this command again without it"
            )
        return node


def serving(state: ClusterState) -> dict[str, int]:
    """Count the slots that serve, by the ids of their services."""
    counts = {
        id: len({task.slot or task.node_id for task in tasks if serves(state.view, task)})
        for id, (_, tasks) in state.services.items()
    }
    return {id: count for id, count in counts.items() if count}


def not_serving_again(state: ClusterState, before: Mapping[str, int]) -> list[str]:
    """Describe the services that serve less than `before`, unless somebody has stopped them or scaled them down."""
    now, found = serving(state), list[str]()
    for id, (spec, _) in state.services.items():
        wanted = min(before.get(id, 0), len(state.nodes) if spec.mode.kind.everywhere else spec.mode.replicas)
        if now.get(id, 0) < wanted:
            found.append(f"{spec.name} ({now.get(id, 0)} of {wanted})")
    return found


def lacking_replicas(state: ClusterState) -> list[str]:
    """Describe the services that serve with fewer replicas than they should. Global ones count by their tasks."""
    wanted = {
        id: len({each.node_id for each in tasks}) if spec.mode.kind.everywhere else spec.mode.replicas
        for id, (spec, tasks) in state.services.items()
        if tasks or spec.one_off is None
    }
    return not_serving_again(state, wanted)


def tasks_left(state: ClusterState, node: Node) -> int:
    """Count the tasks of a node that have not ended."""
    on_node = (task for task in state.tasks if task.node_id == node.id)
    return sum(not task.status.state.terminal and task.status.state > TaskState.PENDING for task in on_node)


def quorum_obstacles(state: ClusterState, node: Node) -> list[str]:
    """Describe the quorums that a node belongs to, and that have lost a member elsewhere."""
    found = list[str]()
    if blocking := blocking_managers(node, state.nodes, state.status):
        found.append(f"another manager is unreachable ({listed(blocking)})")
    for spec, own, others in _members(state, node):
        if (missing := spec.mode.replicas - own - others) > 0:
            found.append(f"{spec.name} lacks {missing} of its {spec.mode.replicas} members on other nodes")
    return found


def quorum_pauses(state: ClusterState, node: Node) -> list[str]:
    """Describe the quorums that cannot do without a node even if they are complete."""
    found = list[str]()
    managers = sum(is_manager(each, state.status) for each in state.nodes)
    if is_manager(node, state.status) and managers <= (1 if state.status.store == "etcd" else 2):
        why = "it is the only manager" if managers == 1 else "it is one of two managers"
        found.append(f"the cluster takes no commands and replaces no tasks, because {why}")
    for spec, own, _ in _members(state, node):
        if 2 * own >= spec.mode.replicas:
            found.append(
                f"{spec.name} has no quorum, because it has {own} of its {spec.mode.replicas} members there"
            )
    return found


def _members(state: ClusterState, node: Node) -> Iterator[tuple[ServiceSpec, int, int]]:
    """Yield each clustered service of a node: how many members run there or wait for it, and how many others serve."""
    for spec, tasks in state.services.values():
        if has_members(spec) and (own := {each.slot for each in tasks if _belongs_to(each, node)}):
            yield spec, len(own), len(serving_slots(state.view, tasks) - own)


def _belongs_to(task: Task, node: Node) -> bool:
    awaited = awaited_data(task)
    return node.id == (task.node_id if awaited is None else awaited.node_id)


def catching_up(standbys: Iterable[StandbyStatus], *, with_faults: bool) -> list[str]:
    """Name the volumes whose standbys have a node, but are not up to date."""
    behind = (each for each in standbys if each.node_id and (each.is_late or not each.equal_at_ns))
    return sorted(each.volume for each in behind if with_faults or not each.fault)


def move_text(state: ClusterState, move: PlannedMove) -> str:
    """Say which services a move takes where."""
    target = node_name(state.node(Node(id=move.to_node_id)))
    return f"{listed(_moved_names(state, move))} to the standby on {target}"


def _moved_names(state: ClusterState, move: PlannedMove) -> list[str]:
    return sorted(each.name for id in move.service_ids if (each := state.view.get(Service, id)))


def harms_after(state: ClusterState, drain: NodePlan, moves: Sequence[PlannedMove]) -> list[str]:
    """List what a drain does to the services that these moves leave on its node."""
    moved = {name for each in moves for name in _moved_names(state, each)}
    return [harm for each in drain.services if each.name not in moved for harm in each.tasks.harms]


def start_failure(
    state: ClusterState, move: PlannedMove, service_ids: Collection[str], old_tasks: Collection[str]
) -> str:
    """Say that one of these services keeps failing on the target of a move; empty if none does."""
    failures = Counter[tuple[str, int]]()
    for task in state.tasks:
        is_new = (
            task.service_id in service_ids and task.node_id == move.to_node_id and task.id not in old_tasks
        )
        if is_new and task.status.state in (TaskState.FAILED, TaskState.REJECTED):
            failures[slot := (task.service_id, task.slot)] += 1
            if failures[slot] >= _FAILED_STARTS_MAX and (service := state.view.get(Service, task.service_id)):
                target = node_name(state.node(Node(id=move.to_node_id)))
                return f"{service.name} does not start on {target}: {task.status.err}"
    return ""


def lost_databases(state: ClusterState, node: Node) -> dict[str, str]:
    """Find the databases on a node whose files end with their tasks: their titles, by the names of their services.

    Single containers keep their files.
    """
    found = dict[str, str]()
    for spec, tasks in state.services.values():
        is_there = any(each.node_id == node.id for each in tasks)
        if is_there and spec.one_off is None and (title := _short_lived_database(spec, tasks)):
            found[spec.name] = title
    return found


def _short_lived_database(spec: ServiceSpec, tasks: Sequence[Task]) -> str:
    """Nodes search only the mounts that last. So the others are made to look like those, for `database_server`."""
    container = spec.task.container
    short_lived = {each.target for each in container.mounts if storage_of(each, each.source) is None}
    mounts = (
        Mount(MountKind.VOLUME, "any", each.target) if each.target in short_lived else each
        for each in container.mounts
    )
    as_lasting = replace(spec, task=replace(spec.task, container=replace(container, mounts=tuple(mounts))))
    if (server := database_server(as_lasting, tasks)) is None:
        return ""
    lasting = [each for each in server.mounts if each.target not in short_lived]
    reports = [each.status for each in tasks if each.status.inspection is not None]
    if any(each.database and each.inspection and each.inspection.runs_server for each in reports):
        seen = {target for each in reports if each.inspection for target in each.inspection.database_targets}
        return server.title if seen <= short_lived else ""
    directory = data_directory(server.title, (*container.command, *container.args), container.env)
    if directory and storage_at(spec, directory) is None:  # a mount may still lie within it
        lasting = [each for each in lasting if each.target.startswith(f"{directory}/")]
    return "" if lasting else server.title
