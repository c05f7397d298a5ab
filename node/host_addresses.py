"""Puts a node's addresses into its record: at `covey init` and `covey join`, by `set-address`, and when they change.

An address that was given as such stays. One that coveyd chose, or that was given as an interface, is followed: when the
host no longer has it, the node takes the address which that interface has now. It never takes that of another
interface, which may face the internet while a VPN is down.

A manager does not take a new address while its own node still answers at the old one: its disk was copied. Managers
that have all moved meet by `set-address --manager-addr`, which needs no leader. `covey join` would need one, and
`--force-new-cluster` can lose writes.
"""

from ipaddress import ip_address
from typing import NamedTuple

from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument
from covey.io.interfaces import is_local, is_neighbour, source_towards

from . import addresses
from .addresses import ALL_ADDRESSES
from .membership import HostMembership


class Wanted(NamedTuple):
    """`--advertise-addr`, `--data-path-addr` and `--listen-addr`, as people wrote them; empty if they did not."""

    advertise: str = ""
    data: str = ""
    listen: str = ""


def of_first_manager(wanted: Wanted, interfaces: dict[str, str]) -> HostMembership:
    """Choose the addresses of a host that creates or restores a cluster.

    If it listens on one address only, this is the one that others use, unless another one is given.
    """
    listen = addresses.split_port(wanted.listen)[0]
    if not wanted.advertise and listen in ("", ALL_ADDRESSES, "::"):
        listen = _interface_with(addresses.choose_advertise_address("", interfaces), interfaces)
    wanted = wanted._replace(advertise=wanted.advertise or listen)
    record = changed(HostMembership(), wanted, interfaces, alone=True)
    return replace(record, managers=(record.control_address,))


def of_joining_host(wanted: Wanted, source: str, interfaces: dict[str, str]) -> HostMembership:
    """Choose the addresses of a host that joins, and reaches the manager from the address `source`."""
    chosen = HostMembership(
        advertise_address=source, data_address=source, advertise_interface=_interface_with(source, interfaces)
    )
    chosen = replace(chosen, data_interface=chosen.advertise_interface, advertise_is_local=True)
    if ":" in source and not wanted.advertise and not wanted.data:
        data = addresses.default_data_address(source, interfaces)
        wanted = wanted._replace(data=_interface_with(data, interfaces))
    return changed(chosen, wanted, interfaces)


def changed(
    known: HostMembership, wanted: Wanted, interfaces: dict[str, str], *, alone: bool = False
) -> HostMembership:
    """Return the record with the wanted addresses. Others that were equal to the advertised one change with it.

    Only a node that is `alone` in its cluster may have loopback addresses, or another port.
    """
    record = replace(known, control_port=_port(known, wanted, alone))
    if wanted.advertise:
        name = addresses.split_port(wanted.advertise)[0]
        advertise = addresses.resolve(name, interfaces, "--advertise-addr", loopback=alone)
        record = _advertising(record, advertise, name if name in interfaces else "")
        if known.data_address == known.advertise_address and not wanted.data:
            wanted = wanted._replace(data=name)
    if wanted.listen:
        name = addresses.split_port(wanted.listen)[0]
        record = replace(record, listen_address=addresses.choose_listen_address(name, interfaces, alone))
    if wanted.data:
        record = _sending(record, wanted.data, interfaces, alone)
    return _with_own_manager(known, record)


def followed(known: HostMembership, interfaces: dict[str, str]) -> HostMembership:
    """Return the record with the present addresses of the interfaces that it follows."""
    record = known
    if new := _successor(known.advertise_address, known.advertise_interface, interfaces):
        record = _advertising(record, new, known.advertise_interface)
    elif not known.advertise_is_local and is_local(known.advertise_address):
        record = replace(record, advertise_is_local=True)  # earlier releases did not record it
    if new := _successor(known.source_address, known.data_interface, interfaces):
        is_translated = known.local_data_address and not is_local(known.data_address)
        data = known.data_address if is_translated else new
        record = replace(record, data_address=data, local_data_address=new if is_translated else "")
        if record.listen_address == known.source_address:
            record = replace(record, listen_address=new)
    return _with_own_manager(known, record)


def _successor(address: str, interface: str, interfaces: dict[str, str]) -> str:
    """Return the address that takes the place of one that is gone; "" if there is none, or no need."""
    new = interfaces.get(interface, "")
    if not new or (":" in new) != (":" in address) or is_local(address):
        return ""
    return "" if ip_address(new).is_link_local else new  # a DHCP client takes one when no server answers


def _advertising(record: HostMembership, address: str, interface: str) -> HostMembership:
    is_own = is_local(address)
    listens_there = record.listen_address == record.advertise_address
    return replace(
        record,
        advertise_address=address,
        advertise_interface=interface,
        advertise_is_local=is_own,
        listen_address=(address if is_own else ALL_ADDRESSES) if listens_there else record.listen_address,
    )


def _sending(record: HostMembership, wanted: str, interfaces: dict[str, str], alone: bool) -> HostMembership:
    """Set the data address. One that this host does not have is taken for its address outside a 1:1 NAT."""
    data = addresses.resolve(wanted, interfaces, "--data-path-addr", loopback=alone)
    if ":" in data:
        raise InvalidArgument(
            f"{data} is an IPv6 address, but nodes exchange overlay traffic over IPv4; choose an IPv4 address or "
            "interface of this host with --data-path-addr"
        )
    if is_local(data):
        interface = wanted if wanted in interfaces else ""
        return replace(record, data_address=data, local_data_address="", data_interface=interface)
    local = "" if is_neighbour(data) else source_towards(data)
    if not local:
        raise InvalidArgument(
            f"{data} is not an address of this host (`ip -br address` lists them), nor behind a router that could "
            "translate it; correct it, or choose the address for overlay traffic with --data-path-addr"
        )
    interface = _interface_with(local, interfaces)
    return replace(record, data_address=data, local_data_address=local, data_interface=interface)


def _port(known: HostMembership, wanted: Wanted, alone: bool) -> int:
    """Return the control port. Docker's client always sends that of `--listen-addr`, so one that changes counts."""
    port = known.control_port
    for flag, text in (("--listen-addr", wanted.listen), ("--advertise-addr", wanted.advertise)):
        host, given = addresses.split_port(text, known.control_port)
        if given in (known.control_port, port):
            continue
        if not alone:
            raise InvalidArgument(
                f"{flag} {text}: only a new cluster of one host can use another port than {limits.control_port}; "
                f"write {host}"
            )
        if port != known.control_port:
            raise InvalidArgument(f"{flag} {text} has another port than --listen-addr {wanted.listen}")
        if limits.published_port_first - 1 <= given <= limits.published_port_last:
            raise InvalidArgument(
                f"{flag} {text}: a manager needs this port and the next, and services are assigned ports "
                f"from {limits.published_port_first} to {limits.published_port_last}; choose another"
            )
        port = given
    return port


def _with_own_manager(known: HostMembership, record: HostMembership) -> HostMembership:
    before, after = known.control_address, record.control_address
    return replace(record, managers=tuple(after if each == before else each for each in known.managers))


def _interface_with(address: str, interfaces: dict[str, str]) -> str:
    """Return the interface whose first address this is, if there is one."""
    return next((name for name, each in interfaces.items() if each == address), "")
