"""Published ports: an ingress port belongs to one service in the whole cluster, for each protocol.

Ports of one number that are published on different addresses of the hosts are different ports. A health port is
taken as an ingress port is.

A port that a service has, but does not ask for any more, goes to another one in the same pass (`without_moved_ports`).
So two services can swap their ports.
"""

from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from covey import limits
from covey.errors import ResourceExhausted
from covey.model.objects import Revision, Service, Task
from covey.model.one_offs import follows_docker
from covey.model.port_index import PortIndex
from covey.model.reasons import UNTIL_REMOVED
from covey.model.specs import PortConfig
from covey.model.states import Protocol, PublishMode
from covey.model.updates.stable_revision import current_revision, stable_revision
from manager.store.view import BY_PORT, BY_SERVICE, View

PortNumber = tuple[Protocol, int]
PortIdentity = tuple[Protocol, int, PublishMode, str]
"""What identifies a port that has no number yet: protocol, target port, mode and address."""

RESERVED: dict[PortNumber, str] = {
    (Protocol.TCP, limits.control_port): "the managers' control port",
    (Protocol.TCP, limits.bootstrap_port): "the managers' bootstrap port",
}


def with_numbers(ports: Iterable[PortConfig], service: Service | None) -> tuple[PortConfig, ...]:
    """Return a revision's ports. Those without a number have the one that the service got for them.

    A port whose service has none for it yet keeps 0.
    """
    ports = tuple(ports)
    chosen = {(_identity(port), port.published_port) for port in ports}
    given: dict[PortIdentity, list[int]] = {}
    for port in service.ports if service else ():  # first those of older tasks; see `ports_still_used`
        if (_identity(port), port.published_port) not in chosen:
            given.setdefault(_identity(port), []).append(port.published_port)
    found = []
    for port in ports:
        numbers = given.get(_identity(port))
        free = not port.published_port and numbers
        found.append(replace(port, published_port=numbers.pop(0)) if free and numbers else port)
    return tuple(found)


def ports_still_used(
    service: Service, wanted: Iterable[PortConfig], ports: Iterable[PortConfig], older: Iterable[Revision]
) -> tuple[PortConfig, ...]:
    """List the host ports that a service does not ask for any more, but that tasks of `older` revisions still use.

    Their numbers were allocated, and are stored nowhere else. They come before the current `ports`.
    """
    past = [port for each in older for port in each.spec.endpoint.ports]
    asked = {_identity(port) for port in past if not port.published_port}
    asked -= {_identity(port) for port in wanted if not port.published_port}
    chosen = {(_identity(port), port.published_port) for port in past}
    left = [
        port
        for port in service.ports
        if port.publish_mode is PublishMode.HOST
        and _identity(port) in asked
        and (_identity(port), port.published_port) not in chosen
    ]
    now = PortIndex(ports)
    return tuple(port for port in left if not now.meets(port))


def older_revisions(view: View, service: Service) -> list[Revision]:
    """List the older revisions of which a service has tasks that have not ended."""
    tasks = view.find(Task, BY_SERVICE, service.id)
    ids = {task.revision_id for task in tasks if not task.status.state.terminal} - {service.revision_id}
    return [revision for id in sorted(ids) if (revision := view.get(Revision, id))]


def wanted_ports(view: View, service: Service) -> tuple[PortConfig, ...]:
    """List the ports to allocate: those of the stable revision, and those that canaries open on their hosts.

    A one-off task has its ports only while it is started. Those in host mode are opened with its container, before that.
    But Docker's clients create a container while another still has its ports, so it only gets its dynamic ones by then.
    """
    if service.ended:
        return ()
    spec = stable_revision(view, service).spec
    stable = spec.endpoint.ports
    if service.unstarted:
        on_host = (port for port in stable if port.publish_mode is PublishMode.HOST)
        return tuple(port for port in on_host if not (follows_docker(spec) and port.published_port))
    if service.trial is None:
        return stable
    known = {(_identity(port), port.published_port) for port in stable}
    on_hosts = (
        port
        for port in current_revision(view, service).spec.endpoint.ports
        if port.publish_mode is PublishMode.HOST
    )
    return (*stable, *(port for port in on_hosts if (_identity(port), port.published_port) not in known))


def claimed_ports(view: View, service: Service) -> list[PortConfig]:
    """List the ports that a service asks for or keeps, with its health ports. It gives up all others.

    Those of a candidate are among them, so that nothing stands in the way of its promotion.
    """
    wanted = wanted_ports(view, service)
    ports = with_numbers(wanted, service)
    if set(service.ports) - set(ports):
        ports += ports_still_used(service, wanted, ports, older_revisions(view, service))
    if not (service.unstarted or service.ended):
        known = set(wanted)
        ports += tuple(
            port for port in current_revision(view, service).spec.endpoint.ports if port not in known
        )
    return [each for port in ports for each in port.opened() if each.published_port]


def services_naming(view: View, numbers: Iterable[int]) -> list[Service]:
    """List the services that have one of these port numbers, or ask for it in some revision."""
    ids = set[str]()
    for number in numbers:
        ids.update(each.id for each in view.find(Service, BY_PORT, number))
        ids.update(each.service_id for each in view.find(Revision, BY_PORT, number))
    return [service for id in sorted(ids) if (service := view.get(Service, id)) is not None]


def without_moved_ports(view: View, services: Sequence[Service]) -> Iterator[Service]:
    """Yield the services that no longer ask for a port which another of them wants, with that port released."""
    claims = {service.id: claimed_ports(view, service) for service in services}
    indexes = {id: PortIndex(ports) for id, ports in claims.items()}
    for service in services:
        own = set(map(_place, claims[service.id]))
        held = (each for port in service.ports for each in port.opened())
        moved = {
            port
            for port in held
            if _place(port) not in own
            and any(theirs.excludes(port) for id, theirs in indexes.items() if id != service.id)
        }
        if moved:
            kept = (port for port in service.ports if port not in moved)
            ports = (
                replace(port, health_port=0) if moved.intersection(port.opened()) else port for port in kept
            )
            yield replace(service, ports=tuple(ports))


def _identity(port: PortConfig) -> PortIdentity:
    return port.protocol, port.target_port, port.publish_mode, port.published_address


def _place(port: PortConfig) -> tuple[Protocol, int, PublishMode, str]:
    return port.protocol, port.published_port, port.publish_mode, port.published_address


class PortNotYetFree(ResourceExhausted):
    """The service that has a port is being removed."""


def _text(ports: tuple[PortConfig, ...]) -> str:
    return (
        ", ".join(f"{port.published_port}:{port.target_port}/{port.protocol.name}" for port in ports)
        or "nothing"
    )


class PublishedPorts:
    """Which service publishes which port: a cache of `Service.ports`. Observing is idempotent.

    Any number of services may publish the same port in host mode, since the scheduler keeps them on
    different nodes; but an ingress port is open on every node, so it cannot be shared.
    """

    def __init__(self) -> None:
        self._ingress: dict[PortNumber, set[str]] = {}
        self._host: dict[PortNumber, set[str]] = {}
        self._by_service: dict[str, tuple[PortConfig, ...]] = {}
        self._indexes: dict[str, PortIndex] = {}
        self._services: dict[str, Service] = {}
        self._last_given = limits.published_port_last

    def observe(self, id: str, service: Service | None) -> None:
        """Take note of a service's ports. One that is being removed has given up its ingress ports."""
        ports = service.ports if service is not None else ()
        if service is not None and service.pending_delete:
            ports = tuple(port for port in ports if port.publish_mode is PublishMode.HOST)
        if not ports and id not in self._by_service:
            return
        ports = tuple(each for port in ports for each in port.opened())
        for port in self._by_service.pop(id, ()):  # one number may be there twice, on an address each
            by_number, key = self._holders_by_number(port), (port.protocol, port.published_port)
            holders = by_number.get(key, set())
            holders.discard(id)
            if not holders:
                by_number.pop(key, None)
        for port in ports:
            self._holders_by_number(port).setdefault((port.protocol, port.published_port), set()).add(id)
        if service is not None and ports:
            self._by_service[id], self._services[id] = ports, service
            self._indexes[id] = PortIndex(ports)
        else:
            self._indexes.pop(id, None)
            self._services.pop(id, None)

    def differences(self, right: "PublishedPorts") -> Iterator[str]:
        """Compare this cache with a correct one, `right`, and describe each difference."""
        for id in sorted(self._by_service.keys() | right._by_service.keys()):
            here, there = self._by_service.get(id, ()), right._by_service.get(id, ())
            if here != there:
                yield f"service {id} publishes {_text(there)}, but the allocator believes {_text(here)}"
        for mine, other in ((self._ingress, right._ingress), (self._host, right._host)):
            for protocol, number in sorted(mine.keys() | other.keys()):
                believed, owners = (
                    ", ".join(sorted(holders.get((protocol, number), ()))) or "nobody"
                    for holders in (mine, other)
                )
                if believed != owners:
                    yield f"port {number}/{protocol.name} belongs to {owners}, but the allocator believes {believed}"

    def _holders_by_number(self, port: PortConfig) -> dict[PortNumber, set[str]]:
        return self._ingress if port.publish_mode is PublishMode.INGRESS else self._host

    def allocate(
        self, service: Service, wanted: tuple[PortConfig, ...], reserved: set[PortNumber]
    ) -> tuple[PortConfig, ...]:
        """Return the ports that a service asks for, all with numbers; raises `Refused` with the reason.

        A port that asks for no number keeps the one it has.
        """
        given = {index: port for index, port in enumerate(wanted) if port.published_port}
        chosen = [each for port in wanted for each in port.opened() if each.published_port]
        for port in chosen:
            self._check(service.id, port, reserved)
        taken = reserved | {(port.protocol, port.published_port) for port in chosen}
        present = dict[PortIdentity, list[int]]()
        for has in reversed(service.ports):
            present.setdefault(_identity(has), []).append(has.published_port)
        for index, port in enumerate(wanted):
            if not port.published_port:
                number = self._present_number(service.id, port, present.get(_identity(port), []), taken)
                number = number or self._dynamic(service.id, port, taken)
                taken.add((port.protocol, number))
                given[index] = replace(port, published_port=number)
        return tuple(given[index] for index in range(len(wanted)))

    def _present_number(
        self, service_id: str, port: PortConfig, had: list[int], taken: set[PortNumber]
    ) -> int:
        """Take from the end of `had` a number that no other service has now; 0 if there is none."""
        while had:
            number = had.pop()
            if (port.protocol, number) not in taken and not self._holder(service_id, port, number):
                return number
        return 0

    def _check(self, service_id: str, port: PortConfig, reserved: set[PortNumber]) -> None:
        key = (port.protocol, port.published_port)
        text = f"{port.published_port}/{port.protocol.name.lower()}"
        if key in RESERVED or key in reserved:
            what = RESERVED.get(key, "the VXLAN port")
            raise ResourceExhausted(f"port {text} is {what}; publish another one")
        holder = self._holder(service_id, port, port.published_port)
        if holder is not None:
            taken = f"port {text} is taken by service {holder.name}"
            if holder.pending_delete:
                raise PortNotYetFree(f"{taken}, {UNTIL_REMOVED}")
            raise ResourceExhausted(f"{taken}; publish another one")

    def _holder(self, service_id: str, port: PortConfig, number: int) -> Service | None:
        """Find another service that prevents publishing this number."""
        key = (port.protocol, number)
        holders: set[str] = set(self._ingress.get(key, ()))
        if port.publish_mode is PublishMode.INGRESS:
            holders |= self._host.get(key, set())
        asked = replace(port, published_port=number)
        others = (id for id in sorted(holders) if id != service_id)
        return next((self._services[id] for id in others if self._indexes[id].excludes(asked)), None)

    def _dynamic(self, service_id: str, port: PortConfig, taken: set[PortNumber]) -> int:
        for number in self._dynamic_range():
            key = port.protocol, number
            is_on_a_host = self._host.get(key, set()) - {service_id}  # both may be bound to the same node
            if key not in taken and not is_on_a_host and not self._holder(service_id, port, number):
                self._last_given = number
                return number
        raise ResourceExhausted(
            f"all dynamic ports from {limits.published_port_first} to {limits.published_port_last} are in use; "
            "choose a port yourself"
        )

    def _dynamic_range(self) -> Iterator[int]:
        """The dynamic range, starting after the number given last."""
        first, last = limits.published_port_first, limits.published_port_last
        for step in range(1, last - first + 2):
            yield first + (self._last_given - first + step) % (last - first + 1)
