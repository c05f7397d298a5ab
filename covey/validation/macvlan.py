"""Checks the specs of macvlan and ipvlan networks.

Tasks on such a network have interfaces of their own on the network to which the nodes' interface `parent` is
connected. So it needs no VNI, and its subnet may be the one that the nodes are in. Tasks must not get the addresses of
other hosts there.
"""

from ipaddress import ip_address, ip_network

from covey.model.networks import network_options as options
from covey.model.networks.addressing import IPNetwork
from covey.model.specs import IpamConfig, NetworkSpec, ServiceSpec
from covey.model.states import PublishMode

from .errors import invalid

_NAME_BYTES_MAX = 15  # of an interface, as the kernel has them
_OWN = (*options.PARENT, *options.MODE, *options.IPVLAN_MODE, *options.IPVLAN_FLAG)


def is_macvlan_option(name: str) -> bool:
    """Tell whether only macvlan or ipvlan networks have an option."""
    return name in _OWN


def check_macvlan(spec: NetworkSpec) -> None:
    """Check what a macvlan or ipvlan network needs, and what it cannot have."""
    if spec.ingress:
        raise invalid("driver", spec.driver, "cannot be used for the ingress network; leave it out")
    if not spec.ipv4:
        raise invalid("ipv4", spec.name, f"is {_a_network(spec)}, which needs IPv4; leave the option out")
    if not spec.config_from and not options.parent(spec.options):
        raise invalid(
            "opt parent", "", "is not set; give the nodes' interface for this network, such as parent=eth1"
        )


def _a_network(spec: NetworkSpec) -> str:
    return "an ipvlan network" if spec.driver == options.IPVLAN else "a macvlan network"


def check_option(name: str, value: str) -> None:
    """Check an option that only macvlan or ipvlan networks have."""
    if name in options.PARENT:
        sound = value.isprintable() and not any(char.isspace() or char == "/" for char in value)
        if not sound or not 0 < len(value.encode()) <= _NAME_BYTES_MAX or value in (".", ".."):
            raise invalid(
                f"opt {name}", value, "is not the name of a network interface; use one such as eth1"
            )
    elif name in options.IPVLAN_MODE:
        if value != "l2":
            why = (
                "needs a route to each task's node in the LAN" if value in ("l3", "l3s") else "is not a mode"
            )
            raise invalid(f"opt {name}", value, f"{why}; use l2, or an overlay network")
    elif name in options.IPVLAN_FLAG:
        if value not in options.IPVLAN_FLAGS:
            known = ", ".join(options.IPVLAN_FLAGS)
            raise invalid(f"opt {name}", value, f"is not an ipvlan flag; use one of {known}")
    elif value not in options.MODES:
        known = ", ".join(options.MODES)
        why = (
            "does not let several tasks share an interface"
            if value == "passthru"
            else "is not a macvlan mode"
        )
        raise invalid(f"opt {name}", value, f"{why}; use one of {known}")


def check_known_options(spec: NetworkSpec) -> None:
    """Refuse options that the network's driver does not have."""
    known = {name for names in options.KNOWN[spec.driver] for name in names}
    for name in spec.options:
        if name not in known:
            valid = ", ".join(names[0] for names in options.KNOWN[spec.driver])
            raise invalid("opt", name, f"is not an option of {spec.driver} networks; use one of {valid}")


def assigns_address(config: IpamConfig, host: IPNetwork) -> bool:
    """Tell whether tasks on a subnet could be given the address of a host."""
    kept = [ip_address(each) for each in (config.gateway, *config.reserved.values()) if each]
    window = ip_network(config.ip_range or config.subnet)
    return host.network_address in window and host.network_address not in kept


def check_macvlan_ports(spec: ServiceSpec, network: NetworkSpec) -> None:
    """Refuse ports in host mode together with a network on a LAN, as the tasks' answers would leave through that."""
    for port in spec.endpoint.ports:
        if port.publish_mode is PublishMode.HOST:
            problem = (
                f"cannot be published in host mode together with the {network.driver} network {network.name}; "
                "use the task's address there, or publish with mode=ingress"
            )
            raise invalid("publish", port.published_port or port.target_port, problem)
