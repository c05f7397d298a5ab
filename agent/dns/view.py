"""The names that one container can see: those of its stack, then those of its networks, in their order."""

from collections.abc import Iterator, Mapping
from ipaddress import ip_address
from itertools import product

from covey import limits

from .codec import BadNameError, Records, wire_name
from .feed import OwnNames, Resolver
from .message import labels
from .zone import SrvTarget, Zone


class DnsView:
    """Looks up names in a container's networks. Its own stack answers first, else the first network with the name.

    `zones` is shared by all views, so the next query sees a new table.
    """

    def __init__(self, resolver: Resolver, zones: Mapping[str, Zone]) -> None:
        self.resolver = resolver
        self._zones = zones
        self._networks = tuple(
            (network.network_id, network.name if (suffix := _wire(network.name)) else "", suffix)
            for network in resolver.networks
        )
        self._stacks = (resolver.stack, "") if isinstance(resolver.stack, str) else ("",)  # "": any
        self._suffixes = tuple(suffix for _, _, suffix in self._networks if suffix)
        self._own: dict[
            bytes, tuple[int, bytes, OwnNames]
        ] = {}  # with the network's index, and the name in its zone
        self._own_by_network = {each.network_id: each.own for each in resolver.networks if each.own}
        for index, network in enumerate(resolver.networks):
            if network.own is not None:
                for name in network.own.names:
                    for wire in filter(None, (_wire(name), _wire(f"{name}.{network.name}"))):
                        self._own.setdefault(wire, (index, _wire(name), network.own))

    def lookup(self, name: bytes) -> Records | None:
        """The records of `web` or `web.NETWORK`, given as a lower-case wire name."""
        if self._own and name in self._own and (own := self._own_records(name)):
            return own
        if self._own_by_network and (own := self._records_before_active(name)):
            return own
        if name.endswith(self._suffixes):
            for zone, _, wire, stack in self._zones_for(name):
                if (records := zone.lookup(wire, stack)) is not None:
                    return records
            return None
        for stack in self._stacks:  # the common case: a generator would take longer than all the rest
            for network_id, _, _ in self._networks:
                found = self._zones.get(network_id)
                if found is not None and (records := found.lookup(name, stack)) is not None:
                    return records
        return None

    def _records_before_active(self, name: bytes) -> Records | None:
        """The container's own addresses, if this is a name of its service that does not lead to it yet."""
        zones = ((self._zones.get(id), own) for id, own in self._own_by_network.items())
        if all(zone is None or zone.is_active(own.service_id, self.resolver.task_id) for zone, own in zones):
            return None
        for zone, _, wire, stack in self._zones_for(name):
            if zone.lookup(wire, stack) is not None:
                own = self._own_by_network.get(zone.network_id)
                if own is None or not zone.is_name_of(own.service_id, wire, stack):
                    return None
                return Records.of(tuple(map(ip_address, own.addresses)), limits.dns_ttl_tasks_s)
        return None

    def _own_records(self, name: bytes) -> Records | None:
        """The container's addresses, and those of others that share the name. None if an earlier network has it."""
        index, wire, own = self._own[name]
        *earlier, zone = (self._zones.get(network_id) for network_id, _, _ in self._networks[: index + 1])
        if any(each is not None and name in each.names for each in earlier):
            return None
        addresses = [ip_address(each) for each in own.addresses]
        if zone is not None and (shared := zone.names.get(wire)):
            known = {*addresses, *zone.virtual(own.service_id).addresses}
            addresses += [each for each in shared.addresses if each not in known]
        return Records.of(tuple(addresses), limits.dns_ttl_tasks_s)

    def reverse(self, name: bytes) -> tuple[str, ...]:
        """The names of an address, given its reverse name. Each ends in the network's name, if it has one."""
        for network_id, network_name, _ in self._networks:
            zone = self._zones.get(network_id)
            if zone is not None and (names := zone.reverse.get(name)):
                return tuple(f"{found}.{network_name}" for found in names) if network_name else names
        return ()

    def targets(self, name: bytes) -> tuple[SrvTarget, ...] | None:
        """The targets of `_PORT._PROTOCOL.SERVICE`, given as a lower-case wire name.

        None if there is no such service; empty if it has no port with this name and protocol.
        """
        parts = labels(name)
        if len(parts) < 3 or not (parts[0].startswith(b"_") and parts[1].startswith(b"_")):
            return None
        port, protocol = (part[1:].decode("utf-8", "replace") for part in parts[:2])
        service = name[len(parts[0]) + len(parts[1]) + 2 :]
        for zone, network_name, wire, stack in self._zones_for(service):
            found = zone.targets(port, protocol, wire, stack)
            if found is not None:
                named = f".{network_name}" if network_name else ""
                return tuple(SrvTarget(f"{each.name}{named}", each.port, each.records) for each in found)
        return None

    def _zones_for(self, name: bytes) -> Iterator[tuple[Zone, str, bytes, str]]:
        """Where to look for a name, best first: a zone, its network's name, the name in the zone, and a stack or "".

        An alias or hostname can have dots. If it is like the `SERVICE.NETWORK` of another service, that service has it.
        """
        if name.endswith(self._suffixes):
            for network_id, network_name, _ in self._networks:
                if (zone := self._zones.get(network_id)) is not None and zone.has_service(name):
                    yield zone, network_name, name, ""
            for stack, (network_id, network_name, suffix) in product(self._stacks, self._networks):
                if (zone := self._zones.get(network_id)) is not None and suffix and name.endswith(suffix):
                    yield zone, network_name, name[: -len(suffix)] + b"\0", stack
        for stack, (network_id, network_name, _) in product(self._stacks, self._networks):
            if (zone := self._zones.get(network_id)) is not None:
                yield zone, network_name, name, stack


def _wire(name: str) -> bytes:
    try:
        return wire_name(name)
    except BadNameError:
        return b""
