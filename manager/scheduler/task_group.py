"""A task group: pending tasks of one service and revision. They are alike, so a node can take any of them or none."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from covey.derived.waits import Waits
from covey.model.names import listed, place_name
from covey.model.nodes.conditions import is_unreachable
from covey.model.nodes.past_agents import has_kept_files
from covey.model.objects import Network, Node, Revision, Service, Task
from covey.model.one_offs import node_with_files, on_node
from covey.model.placement.constraint import Constraint, parse_all
from covey.model.placement.placement_rules import full_names
from covey.model.specs import Placement, ServiceSpec
from covey.model.states import Availability, NodeState, PublishMode, TaskState
from manager.store.lookup import name_of_node
from manager.store.view import BY_INGRESS, BY_NAME, BY_SERVICE, View
from manager.volumes.homes import volumes_of

from .demand import Demand, demand_of
from .sidecars import Sidecar, owner_service, owner_tasks, sidecars_of

GroupKey = tuple[str, str]
"""(service id, revision id)"""


class DataNodes(NamedTuple):
    """The nodes that the volumes of some tasks allow: `ids`, or else all that are not `closed` by files of `names`.

    With `one_each`, the tasks do not share a directory. `why` is told to those that get one of these nodes.
    """

    ids: frozenset[str] | None = None
    closed: frozenset[str] = frozenset()
    one_each: bool = False
    names: str = ""
    why: str = ""


class Confinement(NamedTuple):
    """The only nodes on which a task is together with its owner or its sidecars, why, and what would help."""

    ids: frozenset[str]
    detail: str
    remedy: str


@dataclass(slots=True)
class TaskGroup:
    """What the tasks of a group ask for, read once for all of them."""

    service: Service
    revision: Revision
    demand: Demand
    """What must be free on a node: for a task, and for its sidecars."""
    constraints: tuple[Constraint, ...]
    networks: tuple[Network, ...]
    """The networks that the tasks are on, except predefined ones, which every node has."""
    view: View
    failing_nodes: frozenset[str] = frozenset()
    """Nodes on which many tasks of the group failed recently."""
    ranked_last: Collection[str] = ()
    """Nodes with a condition."""
    is_avoided: bool = False
    """Whether tasks of other services may want to be away from these."""
    last_failure_ms: Mapping[str, int] = field(default_factory=dict[str, int])
    """When a task of the group last failed, by node."""
    volumes: Waits | None = None
    """The volumes and folders of the tasks, if they have any. Then each task may need a node of its own."""
    data_nodes: DataNodes | None = None
    """The nodes to which the tasks that are being placed are confined by their volumes."""
    preferred_nodes: tuple[frozenset[str], ...] = ()
    """For new volumes: the sets of nodes that suit them, the most important first."""
    files_node: Node | None = None
    """The node that has the files of a one-off task."""
    sidecars: Sequence[Sidecar] = ()
    owner: Task | None = None
    """The task that a sidecar joins. It may have no node yet."""
    confinement: Confinement | None = None

    @property
    def specs(self) -> list[ServiceSpec]:
        """The spec of the tasks, and those of the sidecars that are to run with them."""
        return [self.revision.spec, *(each.revision.spec for each in self.sidecars if each.task)]

    @property
    def placement(self) -> Placement:
        """Where the tasks may and should run."""
        return self.revision.spec.task.placement

    def services_named(self, name: str) -> frozenset[str]:
        """The ids of the services that a name in the rules of `--place` stands for."""
        names = full_names(self.revision.spec, name)
        return frozenset(service.id for each in names for service in self.view.find(Service, BY_NAME, each))

    def task_name(self, task_id: str) -> str:
        """The name of any task, for people: `web.3`."""
        task = self.view.get(Task, task_id)
        service = self.view.get(Service, task.service_id) if task is not None else None
        if task is None or service is None:
            return "another task"
        revision = self.view.get(Revision, task.revision_id)
        slot = task.slot if revision is None else place_name(revision.spec.mode.kind, task)
        return f"{service.name}.{slot}"


def read_group(view: View, key: GroupKey) -> TaskGroup | None:
    """Read what a group asks for; None if its service or revision is gone, and its tasks with it."""
    service, revision = view.get(Service, key[0]), view.get(Revision, key[1])
    if service is None or revision is None:
        return None
    spec, files_node = revision.spec, None
    if spec.one_off is not None:
        files_node = view.get(Node, node_with_files(view.find(Task, BY_SERVICE, service.id)))
        follows_owner = spec.task.network_of and not service.unstarted
        if files_node is not None and _stays_on(files_node, service) and not follows_owner:
            spec = on_node(spec, files_node.id)
    constraints = parse_all(spec.task.placement.constraints)
    networks = _find_networks(view, service, revision)
    demand, volumes = demand_of(revision, service), volumes_of(view, service, revision)
    group = TaskGroup(
        service, revision, demand, constraints, networks, view, volumes=volumes, files_node=files_node
    )
    if spec.task.network_of:
        _add_owner(group)
    elif spec.mode.replicas == 1:
        _add_sidecars(group)
    return group


def _add_owner(group: TaskGroup) -> None:
    view, spec = group.view, group.revision.spec
    service, task = owner_service(view, spec), next(iter(owner_tasks(view, spec)), None)
    name, ids = service.name if service else spec.task.network_of, frozenset[str]()
    state, remedy = "is not running", f"covey service why {name}"
    if service is None:
        state, remedy = "does not exist", "remove this task" if spec.one_off else "create that service again"
    elif task is not None and task.status.state >= TaskState.ASSIGNED:
        ids, state = frozenset({task.node_id}), f"is on node {name_of_node(view, task.node_id)}"
    group.owner, group.confinement = (
        task,
        Confinement(ids, f"it needs the network of {name}, which {state}", remedy),
    )


def _add_sidecars(group: TaskGroup) -> None:
    group.sidecars = sidecars_of(group.view, group.service.name)
    for each in group.sidecars:
        if each.task is not None:
            group.demand = group.demand.plus(demand_of(each.revision, each.service))
            group.constraints += parse_all(each.revision.spec.task.placement.constraints)
    if bound := {
        each.service.name: each.data_nodes or frozenset() for each in group.sidecars if each.waits_for_data
    }:
        nodes = {
            name: listed(sorted(name_of_node(group.view, id) for id in ids)) for name, ids in bound.items()
        }
        detail = ", and ".join(
            f"its sidecar {name} has its data on {on or 'several nodes'}" for name, on in nodes.items()
        )
        group.confinement = Confinement(
            frozenset.intersection(*bound.values()), detail, f"covey service why {min(bound)}"
        )


def _stays_on(node: Node, service: Service) -> bool:
    """Tell whether a one-off task must run where its files are. Only its restart policy moves it, from a lost node."""
    is_lost = (
        node.status.state is NodeState.DOWN
        or node.spec.availability is Availability.DRAIN
        or is_unreachable(node)
    )
    return has_kept_files(node) and (service.unstarted or not is_lost)


def _find_networks(view: View, service: Service, revision: Revision) -> tuple[Network, ...]:
    routes = revision.spec.endpoint.routes
    ports = revision.spec.endpoint.ports if service.unstarted else service.ports
    if not (revision.spec.task.networks or ports or routes):
        return ()
    ids = {each.target for each in revision.spec.task.networks}
    found = [network for id in sorted(ids) if (network := view.get(Network, id)) is not None]
    if routes or any(port.publish_mode is PublishMode.INGRESS for port in ports):
        found += view.find(Network, BY_INGRESS, True)
    return tuple(found)
