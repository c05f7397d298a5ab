"""Checks the specs of networks. Raises `InvalidArgument`, which names the field, the value and what to do."""

from covey import limits
from covey.model.networks import network_options, predefined
from covey.model.one_offs import follows_docker
from covey.model.specs import NetworkSpec, ServiceSpec

from .errors import check_labels, check_name, invalid, is_number
from .ipam import check_ipam
from .macvlan import check_known_options, check_macvlan, check_option, is_macvlan_option


def check_network(spec: NetworkSpec) -> None:
    """Check a network's spec."""
    check_name("name", spec.name)
    if predefined.find(spec.name) is not None:
        raise invalid("name", spec.name, "is the name of a predefined network; use another name")
    check_labels("labels", spec.labels)
    _check_kind(spec)
    check_ipam(spec)
    is_lan = spec.driver in network_options.LAN_DRIVERS
    if is_lan:
        check_macvlan(spec)
        check_known_options(spec)
    for name, value in spec.options.items():
        if is_macvlan_option(name) and (spec.config_only or is_lan):
            check_option(name, value)
        else:
            _check_option(name, value)
    mtu = network_options.mtu(spec.options)
    if spec.ipv6 and 0 < mtu < limits.ipv6_mtu_bytes_min:
        problem = f"is too small for IPv6; use {limits.ipv6_mtu_bytes_min} or more, or remove ipv6"
        raise invalid("opt mtu", str(mtu), problem)
    for names in {names for driver in network_options.KNOWN.values() for names in driver}:
        if len([name for name in names if name in spec.options]) > 1:
            raise invalid("opt", " and ".join(names), "are the same option; give one of them")


def check_predefined(spec: ServiceSpec) -> None:
    """Check a service that uses a network that every node has. Its networks must be given by id."""
    kind = predefined.kind_of(spec.task.networks)
    if not kind:
        return
    for attachment in spec.task.networks:
        if attachment.target != kind:
            if (
                kind == predefined.BRIDGE
                and spec.one_off is not None
                and attachment.target not in predefined.NAMES
            ):
                continue
            problem = "cannot be combined with other networks; remove it, or the others"
            if kind == predefined.BRIDGE:
                problem = "is only for services without other networks, and others do not need it; remove it"
            raise invalid("network", kind, problem)
        if attachment.aliases:
            raise invalid(
                "network alias",
                attachment.aliases[0],
                f"does not work on network {kind}, which has no DNS names; remove it",
            )
    # Docker's clients disconnect a container from its only network before they connect it to another.
    may_connect = kind == predefined.NONE and follows_docker(spec)
    if kind != predefined.BRIDGE and spec.endpoint.ports and not may_connect:
        port = spec.endpoint.ports[0]
        why = (
            "where the task's ports are the node's"
            if kind == predefined.HOST
            else "where nothing reaches the task"
        )
        problem = f"cannot be published on network {kind}, {why}; remove it"
        raise invalid("publish", port.published_port or port.target_port, problem)
    if kind != predefined.BRIDGE and spec.endpoint.routes:
        problem = f"cannot reach tasks on network {kind}; remove one of them"
        raise invalid("route", spec.endpoint.routes[0].host, problem)
    if kind == predefined.HOST and spec.endpoint.allow_from:
        problem = (
            "has no effect on network host, where the task's ports are the node's; use the node's firewall"
        )
        raise invalid("allow-from", spec.endpoint.allow_from[0], problem)
    for name in spec.task.container.sysctls if kind == predefined.HOST else ():
        if name.replace("/", ".").startswith("net."):
            raise invalid(
                "sysctl", name, "is a setting of the node with network host; set it on the node, or remove it"
            )


def _check_kind(spec: NetworkSpec) -> None:
    if spec.driver == predefined.BRIDGE:
        raise invalid(
            "driver", spec.driver, "is for single-host networks; use overlay, which spans the cluster"
        )
    if spec.driver in predefined.NAMES:
        problem = (
            f"is a network that every node already has; use it without creating it: --network {spec.driver}"
        )
        raise invalid("driver", spec.driver, problem)
    if spec.driver not in network_options.DRIVERS:
        raise invalid(
            "driver", spec.driver, f"is not supported; use one of {', '.join(network_options.DRIVERS)}"
        )
    if spec.ingress and spec.internal:
        raise invalid(
            "internal",
            spec.name,
            "cannot be an internal network and the ingress network; remove one of these options",
        )
    if spec.ingress and spec.attachable:
        raise invalid(
            "attachable",
            spec.name,
            "cannot be attachable and the ingress network; remove one of these options",
        )


def _check_option(name: str, value: str) -> None:
    if name in network_options.MTU:
        least, most = limits.network_mtu_bytes_min, limits.network_mtu_bytes_max
        if not is_number(value) or not least <= int(value) <= most:
            raise invalid(f"opt {name}", value, f"is not a valid MTU; use {least} to {most}")
    elif name in network_options.VNI:
        first, last = limits.vni_first, limits.vni_last
        if not is_number(value) or not first <= int(value) <= last:
            raise invalid(f"opt {name}", value, f"is not a valid VNI; use {first} to {last}")
    elif name in network_options.ENCRYPTED:
        if value not in ("", "true", "false"):
            raise invalid(f"opt {name}", value, "is neither true nor false; write just `encrypted`")
    else:
        known = ", ".join(names[0] for names in network_options.KNOWN[network_options.OVERLAY])
        raise invalid("opt", name, f"is not an option of overlay networks; use one of {known}")
