"""What is true in every state of the store that the leader has written. For tests, simulation and audits.

`validate` reads all objects, and lists everything that is wrong. When an agent changes a task, its endpoints follow a
moment later. So they are only checked `at_rest`: when the leader has observed everything and has nothing to do.
"""

import itertools
from collections import Counter, defaultdict
from collections.abc import Iterator
from ipaddress import ip_address, ip_network

from covey.model.cluster_images import cluster_image_of
from covey.model.networks.addressing import addresses_of, number_of
from covey.model.objects import (
    Binding,
    ClusterImage,
    Endpoint,
    FileContent,
    Network,
    Node,
    Revision,
    RouteCertificate,
    Service,
    StoredFile,
    Task,
    Volume,
    binding_id,
    content_id,
)
from covey.model.routing.routes import route_key
from covey.model.services.jobs import extent
from covey.model.services.slot_key import SlotKey, slot_key
from covey.model.specs import PortConfig, files_of
from covey.model.states import (
    Protocol,
    PublishMode,
    ServiceModeKind,
    TaskState,
    UpdateOrder,
    VolumeState,
)
from covey.model.updates.canaries import revision_ids_in_force
from manager.allocator.endpoints import network_ids, wanted_state
from manager.certificates.authority import find_account
from manager.orchestrator.eviction import over_capacity
from manager.orchestrator.slots import is_live
from manager.scheduler.demand import demand_of, occupies_node
from manager.store.routes import current_routes
from manager.store.view import BY_SERVICE, BY_TASK, View


def validate(view: View, *, at_rest: bool = True) -> list[str]:
    """List everything that is wrong."""
    always = (
        _references,
        _files,
        _addresses,
        _subnets,
        _ports,
        _routes,
        _slots,
        _jobs,
        _held,
        _nodes,
        _volumes,
        _images,
        _route_certificates,
    )
    checks = (*always, _endpoints, _stopped, _capacity) if at_rest else always
    return [wrong for check in checks for wrong in check(view)]


def _references(view: View) -> Iterator[str]:
    """Every object that another refers to exists."""
    for service in view.all(Service):
        for id in revision_ids_in_force(service):
            if view.get(Revision, id) is None:
                yield f"service {service.id} has no revision {id}"
    for task in view.all(Task):
        if view.get(Service, task.service_id) is None:
            yield f"task {task.id} has no service {task.service_id}"
        if view.get(Revision, task.revision_id) is None:
            yield f"task {task.id} has no revision {task.revision_id}"
        if task.status.state >= TaskState.ASSIGNED and not task.status.state.terminal and not task.node_id:
            yield f"task {task.id} is {task.status.state.name} without a node"


def _files(view: View) -> Iterator[str]:
    """What services use of secrets and configs exists, and each version of them has its data.

    A version that a revision pins may be missing: it was revoked, and tasks get the newest one.
    """
    for file in view.all(StoredFile):
        if not file.versions:
            yield f"{file.spec.kind.name} {file.spec.name} has no version"
        for version in file.versions:
            content = view.get(FileContent, content_id(file.id, version.number))
            if content is None or len(content.data) != version.size_bytes:
                yield f"{file.spec.kind.name} {file.spec.name} has no data of version {version.number}"
    for content in view.all(FileContent):
        kept = view.get(StoredFile, content.file_id)
        if kept is None or content.version not in {version.number for version in kept.versions}:
            yield f"there is data of {content.id}, which is not a version of a secret or config"
    for service in view.all(Service):
        revision = None if service.pending_delete else view.get(Revision, service.revision_id)
        for reference in files_of(revision.spec) if revision is not None else ():
            used = view.get(StoredFile, reference.file)
            if used is None or all(version.number < reference.version for version in used.versions):
                yield f"service {service.name} uses version {reference.version} of {reference.name}, which does not exist"


def _addresses(view: View) -> Iterator[str]:
    """An address is used once and lies in a subnet of its network. An endpoint or service has one of each family."""
    held: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for endpoint in view.all(Endpoint):
        network = view.get(Network, endpoint.network_id)
        if network is not None and endpoint.addresses != addresses_of(network.subnets, endpoint.number):
            had = ", ".join(endpoint.addresses) or "no address"
            yield f"endpoint {endpoint.id} has number {endpoint.number} and {had}"
        held[endpoint.network_id].update(() if endpoint.standby else endpoint.addresses)
    for service in view.all(Service):
        of: defaultdict[str, list[str]] = defaultdict(list)
        for ip in service.virtual_ips:
            of[ip.network_id].append(ip.address)
        for network_id, ips in of.items():
            held[network_id].update(ips)
            network = view.get(Network, network_id)
            if network is not None and tuple(ips) != addresses_of(network.subnets, number_of(ips[0])):
                yield f"service {service.name} has {', '.join(ips)} on network {network.spec.name}"
    for network_id, addresses in held.items():
        network = view.get(Network, network_id)
        if network is None:
            yield f"addresses are held on network {network_id}, which does not exist"
            continue
        subnets = [ip_network(subnet.cidr) for subnet in network.subnets]
        given = [address for s in network.subnets for address in (s.gateway, *s.reserved.values()) if address]
        kept = {str(ip_address(address)) for address in given}
        for address, times in addresses.items():
            if times > 1:
                yield f"address {address} of network {network.spec.name} is held {times} times"
            if address in kept or not any(ip_address(address) in subnet for subnet in subnets):
                yield f"address {address} is not one that network {network.spec.name} gives"


def _subnets(view: View) -> Iterator[str]:
    """VNIs are unique, and no two subnets overlap."""
    networks = list(view.all(Network))
    for vni, times in Counter(network.vni for network in networks if network.vni).items():
        if times > 1:
            yield f"VNI {vni} is given {times} times"
    spans = sorted(
        (net.version, int(net.network_address), int(net.broadcast_address), network.spec.name)
        for network in networks
        for net in (ip_network(subnet.cidr) for subnet in network.subnets)
    )
    for (family, _, last, name), (version, first, _, other) in itertools.pairwise(spans):
        if family == version and first <= last:
            yield f"networks {name} and {other} overlap"


def _ports(view: View) -> Iterator[str]:
    """An ingress port belongs to one service, and no host port has its number on the same address."""
    ingress: defaultdict[tuple[Protocol, int], list[tuple[str, PortConfig]]] = defaultdict(list)
    host: defaultdict[tuple[Protocol, int], list[tuple[str, PortConfig]]] = defaultdict(list)
    for service in view.all(Service):
        for port in service.ports:
            if not port.published_port:
                yield f"service {service.name} has a port without a number"
            if service.pending_delete and port.publish_mode is PublishMode.INGRESS:
                continue
            book = ingress if port.publish_mode is PublishMode.INGRESS else host
            book[port.protocol, port.published_port].append((service.name, port))
    for key, holders in ingress.items():
        for index, (name, port) in enumerate(holders):
            met = [other for other, theirs in holders[index + 1 :] + host.get(key, []) if theirs.meets(port)]
            if met:
                yield f"port {key[1]}/{key[0].name} belongs to {', '.join([name, *met])}"


def _routes(view: View) -> Iterator[str]:
    """A host and path belongs to one service."""
    for key, times in Counter(route_key(route) for _, route in current_routes(view)).items():
        if times > 1:
            yield f"route {key} belongs to {times} services"


def _endpoints(view: View) -> Iterator[str]:
    """Endpoints belong to tasks that have not ended, and have the state that follows from the task's."""
    ingress_id = next((n.id for n in view.all(Network) if n.spec.ingress and not n.pending_delete), "")
    for endpoint in view.all(Endpoint):
        if not endpoint.task_id:
            if view.get(Node, endpoint.node_id) is None:
                yield f"endpoint {endpoint.id} is left of node {endpoint.node_id}"
            continue
        task = view.get(Task, endpoint.task_id)
        if task is None or task.status.state.terminal:
            yield f"endpoint {endpoint.id} is left of task {endpoint.task_id}"
        elif endpoint.node_id != task.node_id:
            yield f"endpoint {endpoint.id} is on node {endpoint.node_id!r}, its task on {task.node_id!r}"
        elif endpoint.state is not wanted_state(view, task):
            state = f"{task.status.state.name} ({task.status.health.name}), desired {task.desired_state.name}"
            yield f"endpoint {endpoint.id} is {endpoint.state.name}, its task {state}"
    for task in view.all(Task):
        revision = view.get(Revision, task.revision_id)
        # The endpoints of a one-off task follow a change of its networks one commit later.
        if revision is not None and revision.spec.one_off is None and occupies_node(task):
            has = sorted(endpoint.network_id for endpoint in view.find(Endpoint, BY_TASK, task.id))
            wanted = network_ids(revision.spec, ingress_id)
            if not task.desired_state.wants_up:  # networks may have been removed while its node was down
                wanted = [id for id in wanted if id in has or (id != ingress_id and view.get(Network, id))]
            if has != sorted(wanted):
                yield f"task {task.id} has endpoints on {has}, not on the networks of its revision"


def _slots(view: View) -> Iterator[str]:
    """One task at a time is meant to run in a slot, except in updates that start the new task first."""
    by_slot: defaultdict[tuple[str, SlotKey], list[Task]] = defaultdict(list)
    for task in view.all(Task):
        if TaskState.RUNNING <= task.desired_state < TaskState.SHUTDOWN and not task.status.state.terminal:
            revision = view.get(Revision, task.revision_id)
            kind = ServiceModeKind.REPLICATED if revision is None else revision.spec.mode.kind
            by_slot[task.service_id, slot_key(kind, task)].append(task)
    for (service_id, slot), tasks in by_slot.items():
        if len(tasks) > 1 and not _may_overlap(view, tasks):
            yield f"{len(tasks)} tasks are meant to run in slot {slot.number or slot.node_id} of service {service_id}"


def _may_overlap(view: View, tasks: list[Task]) -> bool:
    """Newer revisions than theirs count, too: a change of the order applies to tasks that are prepared already."""
    own = [each for task in tasks if (each := view.get(Revision, task.revision_id))]
    newest = max((each.number for each in own), default=0)
    newer = [each for each in view.find(Revision, BY_SERVICE, tasks[0].service_id) if each.number > newest]
    specs = [each.spec for each in (*own, *newer)]
    return any(UpdateOrder.START_FIRST in (s.update.order, s.rollback.order) or s.canary for s in specs)


def _jobs(view: View) -> Iterator[str]:
    """Tasks of jobs are to complete, others are to run. A job uses its own slots, and no more at a time than it may."""
    live: Counter[str] = Counter()
    for task in view.all(Task):
        service, mine = view.get(Service, task.service_id), view.get(Revision, task.revision_id)
        current = view.get(Revision, service.revision_id) if service is not None else None
        if current is None or mine is None:
            continue
        mode = current.spec.mode
        wrong = TaskState.RUNNING if mode.kind.job else TaskState.COMPLETE
        if task.desired_state is wrong:
            yield f"task {task.id} of service {current.spec.name}, {mode.kind.name}, is desired {wrong.name}"
        if (
            mode.kind is not ServiceModeKind.REPLICATED_JOB
            or mine.restart_generation != current.restart_generation
        ):
            continue
        if task.slot >= extent(mode)[0]:
            yield f"task {task.id} has slot {task.slot} of job {current.spec.name}, which has fewer"
        live[current.id] += 1 if is_live(task) else 0
    for revision_id, tasks in live.items():
        revision = view.get(Revision, revision_id)
        if revision is not None and tasks > (most := extent(revision.spec.mode)[1]):
            yield f"{tasks} tasks of job {revision.spec.name} are meant to run, but the limit is {most} at a time"


def _stopped(view: View) -> Iterator[str]:
    """No task of a stopped service is meant to run."""
    for service in view.all(Service):
        tasks = view.find(Task, BY_SERVICE, service.id) if service.stopped else ()
        up = [task.id for task in tasks if task.desired_state.wants_up and not task.status.state.terminal]
        if up:
            yield f"service {service.name} is stopped, and {len(up)} tasks of it are meant to run"


def _held(view: View) -> Iterator[str]:
    """No task of a revision that a deploy holds is meant to run, and the revision that serves meanwhile is kept."""
    for service in view.all(Service):
        if (hold := service.hold) is None:
            continue
        if hold.serving_revision_id and view.get(Revision, hold.serving_revision_id) is None:
            yield f"service {service.name} is held, and the revision that serves is gone"
        for task in view.find(Task, BY_SERVICE, service.id):
            revision = view.get(Revision, task.revision_id)
            told = TaskState.RUNNING <= task.desired_state < TaskState.SHUTDOWN
            if told and revision is not None and revision.number >= hold.first_revision:
                yield f"service {service.name} is held, and its new task {task.id} is meant to run"


def _capacity(view: View) -> Iterator[str]:
    """No active node has more tasks than it has resources for: those that do not fit any more were told to stop."""
    for node in view.all(Node):
        for task_id, why in over_capacity(view, node).items():
            yield f"task {task_id} is meant to run, and {why}"


def _nodes(view: View) -> Iterator[str]:
    """No host port of a node is published twice, and no named resource is given to two tasks."""
    ports: defaultdict[tuple[str, Protocol, int], Counter[str]] = defaultdict(Counter)
    named: Counter[tuple[str, str, str]] = Counter()
    for task in view.all(Task):
        revision = view.get(Revision, task.revision_id)
        if revision is None or not occupies_node(task):
            continue
        for protocol, number, address in demand_of(revision, view.get(Service, task.service_id)).ports:
            ports[task.node_id, protocol, number][address] += 1
        named.update((task.node_id, given.kind, given.value) for given in task.generic if given.value)
    for (node_id, protocol, number), addresses in ports.items():
        times = addresses.total() if addresses[""] else max(addresses.values())
        if times > 1:
            yield f"port {number}/{protocol.name} of node {node_id} is published {times} times"
    for (node_id, kind, value), times in named.items():
        if times > 1:
            yield f"{kind} {value} of node {node_id} is given to {times} tasks"


def _volumes(view: View) -> Iterator[str]:
    """A binding names a volume of its name that is not old. Of a node's volumes of one name, at most one is not old."""
    present = Counter(
        (each.home, each.name) for each in view.all(Volume) if each.state is not VolumeState.OLD
    )
    for (node_id, name), times in present.items():
        if times > 1:
            yield f"node {node_id} has {times} volumes named {name} that are not old"
    for volume in view.all(Volume):
        if (volume.operation is not None) != (volume.state is VolumeState.BUSY):
            yield f"volume {volume.id} is {volume.state.name}, and has the operation {volume.operation}"
        if volume.retirement is not None and volume.state is not VolumeState.OLD:
            yield f"volume {volume.id} is to go to the trash, but is not old"
        if volume.standby is not None and volume.standby.node_id == volume.home:
            yield f"the standby of volume {volume.id} is on its home"
    for binding in view.all(Binding):
        bound = view.get(Volume, binding.volume_id)
        if binding.id != binding_id(binding.owner, binding.name):
            yield f"the binding of {binding.name} for {binding.owner!r} is stored as {binding.id}"
        if bound is None or bound.name != binding.name or bound.state is VolumeState.OLD:
            yield f"binding {binding.id} names volume {binding.volume_id}, which is gone, old, or has another name"


def _images(view: View) -> Iterator[str]:
    """The cluster keeps the images of all revisions that have theirs from it, and a name stands for one image."""
    for revision in view.all(Revision):
        for digest in cluster_image_of(revision.spec):
            if view.get(ClusterImage, digest) is None:
                yield f"revision {revision.id} refers to image {digest}, which the cluster does not keep"
    for name, times in Counter(name for image in view.all(ClusterImage) for name in image.names).items():
        if times > 1:
            yield f"{times} images are called {name}"


def _route_certificates(view: View) -> Iterator[str]:
    """Every host has something to serve, and there is no order without an account."""
    for each in view.all(RouteCertificate):
        if not (each.served.chain_pem and each.served.key_pem):
            yield f"host {each.id} has no certificate or no key"
        if each.order is not None and find_account(view) is None:
            yield f"a certificate for {each.id} is being ordered, but ACME is off"
