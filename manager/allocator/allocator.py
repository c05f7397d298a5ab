"""The allocator: what has changed, and in which order it is handled."""

from collections.abc import Container, Iterable, Iterator
from itertools import islice
from random import Random

from msgspec.structs import replace

from covey.errors import Refused
from covey.model.networks.addressing import number_of
from covey.model.networks.fixed_addresses import fixed_numbers
from covey.model.networks.network_options import LAN_DRIVERS, OVERLAY
from covey.model.objects import (
    Binding,
    Cluster,
    Endpoint,
    Network,
    Node,
    Object,
    Revision,
    Service,
    Task,
    TaskStatus,
    VirtualIp,
)
from covey.model.reasons import TaskReason, with_reason
from covey.model.specs import ServiceSpec
from covey.model.states import EndpointMode, HealthState, Protocol, TaskState
from covey.model.updates.stable_revision import stable_revision
from manager.store.draft import Draft
from manager.store.lookup import find_cluster
from manager.store.transaction import Change
from manager.store.view import BY_NODE, BY_SERVICE

from . import endpoints, subnets
from .address_holders import StandbyEndpoints
from .addresses import AddressPools
from .ports import (
    PortNotYetFree,
    PublishedPorts,
    older_revisions,
    ports_still_used,
    wanted_ports,
    without_moved_ports,
)

# Enum lookups are slow, and these are made for each task.
_NEW, _PENDING, _ASSIGNED, _RUNNING = TaskState.NEW, TaskState.PENDING, TaskState.ASSIGNED, TaskState.RUNNING
_NO_HEALTH = HealthState.NONE


class Allocator:
    """Allocates what networks, services, nodes and tasks lack, in a draft."""

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self._addresses = AddressPools()
        self._standby = StandbyEndpoints(self._addresses)
        self._ports = PublishedPorts()
        self._ingress_id = ""
        self._unallocated: set[str] = set()  # networks; they are retried when another one changes
        self._dirty_networks = False
        self._dirty_services: set[str] = set()
        # Services that lack an address or port, or hold one that they release when their old tasks end.
        self._incomplete_services: set[str] = set()
        self._dirty_nodes: set[str] = set()
        # Nodes for which the ingress network had no address left.
        self._nodes_without_address: set[str] = set()
        self._dirty_tasks: dict[str, None] = {}  # in the order in which they came
        self._with_dirty_tasks: set[str] = set()  # services: the endpoints of all their tasks may change
        self._one_offs = set[str]()  # revisions; only their networks can change
        self._leaving: dict[str, None] = {}  # tasks that are to stop: they must get no new connections
        self._blocked: dict[str, None] = {}
        self._retry_blocked = False  # something changed that may help the blocked
        self._retries: dict[str, None] = {}  # blocked tasks that are due for a retry

    @property
    def busy(self) -> bool:
        """Tell whether there is something to look at now."""
        dirty = self._dirty_networks or self._dirty_services or self._dirty_nodes or self._with_dirty_tasks
        tasks = self._leaving or self._dirty_tasks or self._retries or (self._retry_blocked and self._blocked)
        return bool(dirty or tasks or self._standby.dirty)

    @property
    def blocked(self) -> Container[str]:
        """The tasks that must not be scheduled, because they lack an address or a port."""
        return self._blocked

    def observe(self, changes: Iterable[Change]) -> None:
        """Mark what these changes affect. A change without `before` is fine: it only marks more."""
        for change in changes:
            kind, before, after = change.kind, change.before, change.after
            self._standby.observe(change)
            if kind is Task:
                self._observe_task(before, after)
            elif kind is Endpoint:
                self._addresses.observe_endpoint(change.id, after if isinstance(after, Endpoint) else None)
                self._retry_blocked = self._retry_blocked or after is None
            elif kind is Service:
                self._observe_service(change.id, before, after)
            elif kind is Revision:
                self._observe_revision(change.id, after)
            elif kind is Network:
                self._observe_network(change.id, after)
            elif kind is Node:
                self._observe_node(change.id, before, after)
            elif kind is Binding:
                self._addresses.observe_binding(change.id, after if isinstance(after, Binding) else None)
            elif kind is Cluster:
                self._dirty_networks = self._retry_blocked = True

    def _observe_node(self, id: str, before: object, after: object) -> None:
        node = after if isinstance(after, Node) else None
        self._addresses.observe_node(id, node)
        if before is None or node is None:
            self._dirty_nodes.add(id)
        if (
            isinstance(before, Node)
            and before.network_reservation
            and (node is None or not node.network_reservation)
        ):
            self._dirty_networks = self._retry_blocked = True

    def _observe_task(self, before: object, after: object) -> None:
        if not isinstance(after, Task):
            assert isinstance(before, Task), "a change has a before or an after"
            self._blocked.pop(before.id, None)
            self._dirty_tasks[before.id] = None
            return
        state, wants_up = after.status.state, after.desired_state.wants_up
        if isinstance(before, Task):
            same = before.desired_state is after.desired_state and before.status.health is after.status.health
            same = same and before.silence is after.silence
            same = same and before.status.kept_unhealthy == after.status.kept_unhealthy
            if same and (before.status.state is state or _PENDING <= state < _RUNNING):
                return
        elif (
            wants_up
            and _ASSIGNED <= state < _RUNNING
            and after.status.health is _NO_HEALTH
            and not after.silence
        ):
            return  # It has had all its endpoints since it got its node. Most tasks are committed like this.
        if state.terminal and after.service_id in self._incomplete_services:
            self._dirty_services.add(after.service_id)
        (self._dirty_tasks if wants_up or state.terminal else self._leaving)[after.id] = None

    def _observe_service(self, id: str, before: object, after: object) -> None:
        service = after if isinstance(after, Service) else None
        self._addresses.observe_service(id, service)
        self._ports.observe(id, service)
        if isinstance(before, Service):
            if service is not None and service.unloaded != before.unloaded:
                self._with_dirty_tasks.add(id)
            if _may_help_blocked(before, service):
                self._retry_blocked = True
            if service is not None and differ_in_addresses(before, service):
                return  # the allocator's own write; what the service still lacks is known
        self._dirty_services.add(id)
        self._incomplete_services.discard(id)

    def _observe_revision(self, id: str, after: object) -> None:
        for key in self._addresses.observe_revision(id, after if isinstance(after, Revision) else None):
            self._dirty_services.update(self._addresses.holders_of(key))  # a virtual address gives way
        if not isinstance(after, Revision):
            self._one_offs.discard(id)
        elif after.spec.one_off is not None:
            self._one_offs.add(id)
            self._dirty_services.add(after.service_id)
            self._with_dirty_tasks.add(after.service_id)

    def _observe_network(self, id: str, after: object) -> None:
        network = after if isinstance(after, Network) else None
        self._addresses.observe_network(id, network)
        lacks = network is not None and _is_to_be_allocated(network)
        (self._unallocated.add if lacks else self._unallocated.discard)(id)
        if network is not None and network.spec.ingress and not network.pending_delete:
            self._ingress_id = id
        elif self._ingress_id == id:
            self._ingress_id = ""
        self._dirty_networks = self._retry_blocked = True

    def recheck(self, obj: Object) -> None:
        """Requeue an object that a refused plan has written: what it was allocated is free again."""
        if isinstance(obj, Service):
            self._retry_blocked = True
        elif isinstance(obj, Endpoint):
            if obj.task_id:
                self._dirty_tasks[obj.task_id] = None
            else:
                self._dirty_nodes.add(obj.node_id)

    def plan(self, draft: Draft, now_ns: int, objects_max: int) -> None:
        """Allocate what is missing, for about `objects_max` tasks at most; the next pass continues.

        That includes blocked tasks that are retried, because ten thousand may wait for one freed port. It does not
        include tasks that are to stop: their endpoints must drain in the same draft that stops them.
        """
        if self._dirty_networks:
            self._plan_networks(draft)
        self._plan_nodes(draft)
        self._plan_services(draft)
        self._plan_tasks(draft, now_ns, objects_max)
        self._standby.plan(draft)

    def _plan_networks(self, draft: Draft) -> None:
        self._dirty_networks = False
        found = (draft.get(Network, id) for id in sorted(self._unallocated))
        unallocated = [network for network in found if network is not None and _is_to_be_allocated(network)]
        if not unallocated:
            return
        cluster = _cluster(draft)
        in_use = subnets.InUse(draft.all(Network), draft.all(Node))
        for network in unallocated:
            allocated = subnets.allocate_network(network, in_use, cluster)
            if allocated != network:
                in_use.add(allocated)
                draft.put(allocated)
                self._addresses.observe_network(network.id, allocated)
            if network.spec.ingress and allocated.vni:
                self._dirty_nodes.update(node.id for node in draft.all(Node))

    def differences(self, right: "Allocator") -> Iterator[str]:
        """Compare this allocator's cache with a correct one, `right`, and describe each difference."""
        yield from self._addresses.differences(right._addresses)
        yield from self._ports.differences(right._ports)

    def _plan_nodes(self, draft: Draft) -> None:
        ingress = draft.get(Network, self._ingress_id) if self._ingress_id else None
        ready = ingress is not None and self._addresses.known(ingress.id)
        if self._retry_blocked:
            self._dirty_nodes |= self._nodes_without_address
        self._nodes_without_address -= self._dirty_nodes
        for node_id in sorted(self._dirty_nodes):
            mine = [e for e in draft.find(Endpoint, BY_NODE, node_id) if not e.task_id]
            if draft.get(Node, node_id) is None:
                for endpoint in mine:
                    draft.delete(Endpoint, endpoint.id)
                    self._addresses.observe_endpoint(endpoint.id, None)
            elif ingress is not None and ready and not any(e.network_id == ingress.id for e in mine):
                made = endpoints.node_endpoint(self._addresses, ingress, node_id, self._rng)
                if made is None:
                    self._nodes_without_address.add(node_id)
                else:
                    draft.put(made)
                    self._addresses.observe_endpoint(made.id, made)
        self._dirty_nodes.clear()

    def _plan_services(self, draft: Draft) -> None:
        if self._retry_blocked:
            self._dirty_services |= self._incomplete_services
        found = (draft.get(Service, id) for id in sorted(self._dirty_services))
        services = {each.id: each for each in found if each is not None and not each.pending_delete}
        for service in without_moved_ports(draft, list(services.values())):
            services[service.id] = service
            draft.put(service)
            self._ports.observe(service.id, service)
        for service in services.values():
            self._plan_service(draft, service)
        self._dirty_services.clear()

    def _plan_service(self, draft: Draft, service: Service) -> None:
        revision = stable_revision(draft, service)
        self._incomplete_services.discard(service.id)
        reserved = {(Protocol.UDP, _cluster(draft).spec.vxlan_port)}
        error, awaits_port = "", False
        ports, wanted = service.ports, wanted_ports(draft, service)
        try:
            ports = self._ports.allocate(service, wanted, reserved)
            if set(service.ports) - set(ports):
                left = ports_still_used(service, wanted, ports, older_revisions(draft, service))
                ports = (*left, *ports)
                if left:
                    self._incomplete_services.add(service.id)
        except Refused as refusal:
            error, awaits_port = str(refusal), isinstance(refusal, PortNotYetFree)
        vips: tuple[VirtualIp, ...] = ()
        if revision.spec.endpoint.mode is EndpointMode.VIP:
            vips, lack = self._virtual_ips(draft, service, revision.spec)
            error = error or lack
        if error:
            self._incomplete_services.add(service.id)
        after = replace(
            service, ports=ports, virtual_ips=vips, allocation_error=error, awaits_port=awaits_port
        )
        if after != service:
            draft.put(after)
            self._ports.observe(after.id, after)
            self._addresses.observe_service(after.id, after)

    def _virtual_ips(
        self, draft: Draft, service: Service, spec: ServiceSpec
    ) -> tuple[tuple[VirtualIp, ...], str]:
        """Give a service an address of each family on each network. Those of networks with tasks on them stay."""
        had: dict[str, list[VirtualIp]] = {}
        for ip in service.virtual_ips:
            if not self._addresses.is_fixed((ip.network_id, number_of(ip.address))):
                had.setdefault(ip.network_id, []).append(ip)
        vips: list[VirtualIp] = []
        lack = ""
        for network_id in dict.fromkeys(endpoints.overlay_ids(spec)):
            if network_id in had:
                vips.extend(had.pop(network_id))
                continue
            network = draft.get(Network, network_id)
            if network_id in fixed_numbers(spec) or (
                network is not None and network.spec.driver in LAN_DRIVERS
            ):
                continue  # the addresses are the user's or a LAN's: names are answered with those of the tasks
            reason, _, given = endpoints.take_address(draft, self._addresses, network_id)
            lack = reason or lack
            vips.extend(VirtualIp(network_id, address) for address in given)
        if had:
            on = {endpoint.network_id for endpoint in draft.find(Endpoint, BY_SERVICE, service.id)}
            vips.extend(ip for network_id, ips in had.items() if network_id in on for ip in ips)
            self._incomplete_services.add(service.id)
        return tuple(vips), lack

    def _plan_tasks(self, draft: Draft, now_ns: int, objects_max: int) -> None:
        for id in sorted(self._with_dirty_tasks):
            self._dirty_tasks |= dict.fromkeys(task.id for task in draft.find(Task, BY_SERVICE, id))
        self._with_dirty_tasks.clear()
        dirty = list(islice(self._dirty_tasks, objects_max))
        todo = list(dict.fromkeys((*self._leaving, *dirty)))
        self._leaving.clear()
        tasks = [(task_id, draft.get(Task, task_id)) for task_id in todo]
        for task_id, task in tasks:
            self._dirty_tasks.pop(task_id, None)
            if task is not None and not task.meta.version:
                continue  # it is being created, and has no endpoints yet
            has_left = (
                task is not None
                and task.revision_id in self._one_offs
                and endpoints.follow_networks(draft, self._addresses, task, self._ingress_id, self._rng)
            )
            if endpoints.update_endpoints(draft, self._addresses, task_id) or has_left:
                self._retry_blocked = True
                self._dirty_services |= self._incomplete_services
                self._dirty_nodes |= self._nodes_without_address
        if self._retry_blocked:
            self._retries.update(self._blocked)  # appended, so that no blocked task starves
        self._retry_blocked = False
        if self._retries:
            again, looked_at = islice(self._retries, max(objects_max - len(dirty), 0)), set(todo)
            tasks += [(task_id, draft.get(Task, task_id)) for task_id in again if task_id not in looked_at]
        needs = _Needs(draft, self._ingress_id)
        waiting = TaskStatus(TaskState.PENDING, "waiting for a node", "", now_ns)
        for task_id, task in tasks:
            if self._retries:
                self._retries.pop(task_id, None)
            if task is None or task.status.state > _PENDING or not task.desired_state.wants_up:
                self._blocked.pop(task_id, None)
            else:
                self._plan_task(draft, task, needs, waiting)

    def _plan_task(self, draft: Draft, task: Task, needs: "_Needs", waiting: TaskStatus) -> None:
        """Give a task its endpoints; `waiting` is its status then."""
        reason, networks = needs.of(task)
        if networks and not reason:
            reason = endpoints.create_endpoints(draft, self._addresses, task, networks, self._rng)
        if reason:
            self._blocked[task.id] = None
            if task.status.err != reason or task.status.state is TaskState.NEW:
                message = "waiting for an address or a port"
                status = TaskStatus(
                    TaskState.PENDING, message, reason, waiting.at_ns, reason=TaskReason.NO_ADDRESS
                )
                draft.put(replace(task, status=with_reason(task, status)))
            return
        freed = task.id in self._blocked
        if freed:
            del self._blocked[task.id]
        if freed or task.status.state is _NEW:
            draft.put(replace(task, status=with_reason(task, waiting)))


class _Needs:
    """Caches for one pass what the tasks of a revision need: thousands of them share one."""

    def __init__(self, draft: Draft, ingress_id: str) -> None:
        self._draft = draft
        self._ingress_id = ingress_id
        self._known: dict[str, tuple[str, list[str]]] = {}  # by revision

    def of(self, task: Task) -> tuple[str, list[str]]:
        """Return the service's allocation error, if it blocks the task, and the networks on which it needs endpoints."""
        known = self._known.get(task.revision_id)
        if known is None:
            service = self._draft.get(Service, task.service_id)
            revision = self._draft.get(Revision, task.revision_id)
            assert service is not None, f"the service of task {task.id} is there"
            assert revision is not None, f"the revision of task {task.id} is there"
            error = service.allocation_error if revision.id == service.revision_id else ""
            known = self._known[revision.id] = error, endpoints.network_ids(revision.spec, self._ingress_id)
        return known


def _is_to_be_allocated(network: Network) -> bool:
    """Tell whether a network lacks something; only an overlay needs a VNI."""
    if network.pending_delete or network.spec.config_only:
        return False
    return not (network.vni if network.spec.driver == OVERLAY else network.subnets)


def _cluster(draft: Draft) -> Cluster:
    return find_cluster(draft) or Cluster()


def differ_in_addresses(before: Service, after: Service) -> bool:
    """Tell whether a service got or lost nothing but what the allocator gives: addresses and ports."""
    given = replace(
        before,
        meta=after.meta,
        virtual_ips=after.virtual_ips,
        ports=after.ports,
        allocation_error=after.allocation_error,
        awaits_port=after.awaits_port,
    )
    return given == after


def _may_help_blocked(before: Service, after: Service | None) -> bool:
    """Tell whether a service has released an address or port, or its own blocked tasks may now be allocated.

    Retrying on every change would retry all blocked tasks for each new service.
    """
    if after is None or after.pending_delete or before.revision_id != after.revision_id:
        return True
    if before.allocation_error and before.allocation_error != after.allocation_error:
        return True
    return bool(set(before.ports) - set(after.ports) or set(before.virtual_ips) - set(after.virtual_ips))
