"""Checks the specs of services and nodes. Raises `InvalidArgument`, which names the field, the value and what to do."""

import ipaddress

import msgspec

from covey import limits
from covey.errors import InvalidArgument
from covey.model.names import name_fault, one_off_name_fault
from covey.model.placement import generic
from covey.model.placement.sidecars import CONTAINER, OWNERS_PROCESSES, sidecar_fault
from covey.model.specs import (
    EndpointSpec,
    GenericResource,
    NodeSpec,
    PortConfig,
    ResourceRequirements,
    ServiceSpec,
    TaskSpec,
    published_twice,
)
from covey.model.stacks import GRANTS, stack_of
from covey.model.states import Affinity, EndpointMode, MeshMode, Protocol, PublishMode
from covey.model.volume_sharing import most_replicas
from covey.model.volumes import member_mounts
from covey.parse.ports import FEWER_PORTS

from .access import check_access
from .autoscale import autoscale_doubts, check_autoscale
from .backups import backup_doubts, backup_risks, check_backup
from .client_rules import check_client_rules
from .containers import check_container, log_doubts, log_file_doubts
from .errors import (
    check_alias,
    check_bounds,
    check_labels,
    check_name,
    check_unique,
    invalid,
)
from .fixed_addresses import check_fixed_addresses
from .host_names import host_name_doubts
from .one_offs import check_one_off
from .placement import check_placement, check_rules
from .rollouts import check_canary, check_error_limit, check_mode, check_rollouts
from .routes import check_routes, route_doubts
from .schedules import check_schedule, check_time_limit, schedule_doubts
from .standbys import check_standby, standby_doubts
from .user_namespace import user_namespace_doubts


def check_service(
    spec: ServiceSpec, vxlan_port: int = limits.vxlan_port, control_port: int = limits.control_port
) -> None:
    """Check a service's spec, except for what needs the store, such as its networks and names that are in use."""
    size = len(msgspec.msgpack.encode(spec))  # first, as the other checks take longer for large specs
    if size > limits.spec_bytes_max:
        problem = f"bytes are more than the maximum of {limits.spec_bytes_max}"
        if len(msgspec.msgpack.encode(spec.endpoint.ports)) > size // 2:
            problem = f"ports are too many for one service: its {size} {problem}; {FEWER_PORTS}"
            raise invalid("publish", len(spec.endpoint.ports), problem)
        raise invalid("spec", size, f"{problem}; move data into the image or a volume")
    if fault := (name_fault if spec.one_off is None else one_off_name_fault)(spec.name):
        raise invalid("name", spec.name, fault)
    check_labels("labels", spec.labels)
    check_bounds(spec)
    check_mode(spec.mode)
    _check_sidecar(spec)
    check_autoscale(spec)
    check_schedule(spec)
    check_time_limit(spec)
    check_canary(spec)
    check_error_limit(spec)
    check_standby(spec)
    check_rules(spec)
    check_container(spec)
    _check_member_volumes(spec)
    _check_task(spec.task)
    check_placement(spec.task.placement, spec.mode.kind)
    check_rollouts(spec)
    check_fixed_addresses(spec)
    _check_endpoint(spec.endpoint)
    _check_own_ports(spec.endpoint, vxlan_port, control_port)
    check_routes(spec)
    check_client_rules(spec)
    check_access(spec)
    _check_dependencies(spec)
    check_one_off(spec)
    check_backup(spec)
    for grant in spec.grants:
        if grant not in GRANTS:
            raise invalid("allow", grant, f"is not known; use {', '.join(GRANTS)}")


def check_node(spec: NodeSpec) -> None:
    """Check a node's spec."""
    check_labels("labels", spec.labels)
    check_bounds(spec)


def doubts_about(spec: ServiceSpec) -> list[tuple[str, str]]:
    """Return warnings of what is valid in a checked spec but hardly meant, each with the label of its option."""
    return [
        *(("autoscale", text) for text in autoscale_doubts(spec)),
        *(("route", text) for text in route_doubts(spec)),
        *(("schedule", text) for text in schedule_doubts(spec)),
        *(("backup", text) for text in backup_doubts(spec)),
        *risks_of(spec),
        *(("log-opt", text) for text in log_file_doubts(spec.task.container.log)),
        *(("log-opt", text) for text in log_doubts(spec.task.container.log)),
    ]


def risks_of(spec: ServiceSpec) -> list[tuple[str, str]]:
    """Return those `doubts_about` a spec by which data may be lost, or a protection is void."""
    return [
        *(("backup", text) for text in backup_risks(spec)),
        *(("standby", text) for text in standby_doubts(spec)),
        *(("hostname", text) for text in host_name_doubts(spec)),
        *(("mount", text) for text in user_namespace_doubts(spec)),
    ]


def _check_sidecar(spec: ServiceSpec) -> None:
    owner, pid_mode = spec.task.network_of, spec.task.container.pid_mode
    for target in (
        each.target for each in spec.task.networks if each.target.startswith((CONTAINER, "service:"))
    ):
        problem = "is not a network; use `covey run --network container:NAME`, or for a service --network-of SERVICE"
        raise invalid("network", target, problem)
    if pid_mode.startswith(OWNERS_PROCESSES) and not (owner and spec.one_off):
        raise invalid("pid", pid_mode, "is only for `covey run --network container:NAME`; leave it out")
    if not owner:
        return
    if spec.one_off is None:
        check_name("network-of", owner)
    if owner.lower() == spec.name.lower():
        raise invalid("network-of", owner, "is this service itself; name another one")
    if fault := sidecar_fault(spec, spec.name, "the container that it joins" if spec.one_off else owner):
        if spec.task.networks and stack_of(spec.labels) and not spec.one_off:
            fault += ". `docker stack deploy` gives each service a network: use `covey stack deploy`"
        raise InvalidArgument(fault if spec.one_off else f"network-of: {fault}", field="network-of")


def _check_task(task: TaskSpec) -> None:
    _check_resources(task.resources)
    targets = [network.target for network in task.networks]
    check_unique("network", targets, "is attached twice; give it once, with all its aliases")
    for network in task.networks:
        for alias in network.aliases:
            check_alias(alias)


def _check_resources(resources: ResourceRequirements) -> None:
    """Check the limits and the reservations of a task, and that it reserves no more than its limits."""
    limit, reserved = resources.limits, resources.reservations
    if limit.nano_cpus and reserved.nano_cpus > limit.nano_cpus:
        problem = f"is more than the limit of {limit.nano_cpus / 1e9}; reserve less, or raise the limit"
        raise invalid("reserve-cpu", reserved.nano_cpus / 1e9, problem)
    if limit.memory_bytes and reserved.memory_bytes > limit.memory_bytes:
        problem = f"is more than the limit of {limit.memory_bytes} bytes; reserve less, or raise the limit"
        raise invalid("reserve-memory", reserved.memory_bytes, problem)
    if reserved.pids:
        raise invalid("reserve-pids", reserved.pids, "cannot be reserved; use limit-pids")
    if limit.generic:
        kinds = generic.describe(limit.generic)
        raise invalid(
            "limit-generic-resource", kinds, "can only be reserved, not limited; use --generic-resource gpu=2"
        )
    for reservation in reserved.generic:
        _check_reservation(reservation)
    reserved_kinds = [reservation.kind for reservation in reserved.generic]
    check_unique("generic-resource", reserved_kinds, "is reserved twice; reserve the total number once")


def _check_reservation(reserved: GenericResource) -> None:
    if problem := generic.kind_fault(reserved.kind):
        raise invalid("generic-resource", reserved.kind, problem)
    if reserved.value:
        problem = f"names a single resource, but only a number can be reserved; use {reserved.kind}=1"
        raise invalid("generic-resource", f"{reserved.kind}={reserved.value}", problem)
    most = limits.generic_resource_count_max
    if not 0 < reserved.count <= most:
        problem = f"is out of range; use 1 to {most}, or leave it out"
        raise invalid("generic-resource", f"{reserved.kind}={reserved.count}", problem)


def _check_member_volumes(spec: ServiceSpec) -> None:
    """Managers work out the name of each one, however few tasks are placed."""
    if (count := most_replicas(spec) * len(member_mounts(spec))) > limits.member_volumes_max:
        problem = f"volumes of single replicas are more than the maximum of {limits.member_volumes_max}"
        raise invalid("mount", count, f"{problem}; use fewer replicas, or fewer mounts with .Task.Slot")


def _check_endpoint(endpoint: EndpointSpec) -> None:
    if endpoint.mode is EndpointMode.DNSRR and endpoint.affinity is not Affinity.NONE:
        problem = (
            "does not work with endpoint-mode dnsrr, where clients choose the task; use endpoint-mode vip"
        )
        raise invalid("affinity", endpoint.affinity.name.lower(), problem)
    for port in endpoint.ports:
        _check_port(port)
        if endpoint.mode is EndpointMode.DNSRR and port.publish_mode is PublishMode.INGRESS:
            problem = "cannot be published on every node with endpoint-mode dnsrr; use mode=host, or endpoint-mode vip"
            raise invalid("publish", port.published_port or port.target_port, problem)
    # One health port may serve several.
    opened = {each: None for port in endpoint.ports for each in port.opened()}
    if (twice := published_twice(opened)) is not None:
        text = f"{twice.published_port}/{twice.protocol.name.lower()}"
        problem = "is published twice; use another port for one of them, or a different address for each"
        raise invalid("publish", text, problem)


def _check_own_ports(endpoint: EndpointSpec, vxlan_port: int, control_port: int) -> None:
    """Refuse the ports that Covey uses itself: publishing them would cut the nodes off from each other."""
    used_for = {
        (Protocol.TCP, limits.control_port): "the managers",
        (Protocol.TCP, limits.bootstrap_port): "joining hosts",
        (Protocol.TCP, control_port): "the managers",  # a cluster of one host may have others
        (Protocol.TCP, control_port + 1): "joining hosts",
        (Protocol.UDP, vxlan_port): "overlay networks",
    }
    for port in (opened for each in endpoint.ports for opened in each.opened()):
        purpose = used_for.get((port.protocol, port.published_port))
        if purpose is not None:
            raise invalid("publish", port.published_port, f"is used by Covey for {purpose}; use another port")


def _check_dependencies(spec: ServiceSpec) -> None:
    """Check the names of the services that a service depends on. They may be created later, so none has to exist."""
    names = [dependency.service for dependency in spec.depends_on]
    for name in names:
        check_name("depends-on", name)
    check_unique("depends-on", names, "is given twice; give it once, with the stricter condition")


def _check_port(port: PortConfig) -> None:
    if port.name:
        check_name("publish name", port.name)
    if port.protocol is Protocol.SCTP:
        raise invalid("publish", "sctp", "is not supported; use tcp or udp")
    if port.publish_mode is PublishMode.HOST and port.mesh is not MeshMode.PRESERVE:
        problem = "does not work with mode=host, which does not use the routing mesh; remove one of them"
        raise invalid("publish mesh", port.mesh.name.lower(), problem)
    if port.health_port and port.mesh is not MeshMode.LOCAL:
        problem = "only works with mesh=local, as otherwise every node answers; add mesh=local, or remove it"
        raise invalid("publish health-port", port.health_port, problem)
    if port.published_address:
        _check_published_address(port.published_address)


def _check_published_address(text: str) -> None:
    try:
        address = ipaddress.ip_address(text)
    except ValueError as error:
        problem = "is not an IP address; use one of your nodes, like 192.0.2.1"
        raise invalid("published-address", text, problem) from error
    if text != str(address):
        raise invalid(
            "published-address", text, f"is not in the canonical form of addresses; write {address}"
        )
    if address.is_unspecified:
        raise invalid("published-address", text, "means all addresses, which is the default; remove it")
    # a link-local address is valid on one link only, and a mapped one stands for an IPv4 address
    ambiguous = isinstance(address, ipaddress.IPv6Address) and (
        address.is_link_local or address.ipv4_mapped is not None
    )
    if address.is_multicast or text == "255.255.255.255" or ambiguous:
        raise invalid(
            "published-address",
            text,
            "cannot be the address of a node; use one of your nodes, like 192.0.2.1",
        )
