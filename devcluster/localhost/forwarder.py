"""Keeps a port of localhost for each port that the services of a dev cluster publish, and for those of its routes."""

import asyncio
import ipaddress
import logging
import os
import socket
from collections.abc import Mapping, Sequence
from contextlib import aclosing
from functools import partial

import msgspec

from covey.client.change_feed import Changes, follow_changes
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.localhost import LocalhostForwards, LocalhostPort
from covey.errors import CoveyError, Unavailable
from covey.model.objects import Service
from covey.model.routing.routes import route_settings
from covey.model.specs import PortConfig, RouteSettings
from covey.model.states import Protocol, TaskState

from .. import cluster_config, queries
from ..fabric import Fabric
from ..paths import OUTSIDE, REGISTRY, ClusterPaths, address_of, ipv6_of, registry_port
from .relays import PortRelay, RelayTarget, relay_read_request

_log = logging.getLogger(__name__)
_answer_timeout_s = 5.0
_feed_silence_s = 30.0
_pause_s = 0.2  # between two readings: changes come in bursts
_retry_s = 1.0
_KINDS = {Protocol.TCP: socket.SOCK_STREAM, Protocol.UDP: socket.SOCK_DGRAM}

_PortKey = tuple[str, Protocol, str, int]  # service, protocol, published address and port


class LocalhostForwarder:
    """Follows the managers of one dev cluster. While none answers, the ports stay as they are."""

    def __init__(self, paths: ClusterPaths) -> None:
        self._paths = paths
        self._relays = dict[_PortKey, PortRelay]()
        self._ports = tuple[LocalhostPort, ...]()
        self._opened = set[int]()
        self._registry_port = 0
        self._changed = asyncio.Event()
        self._updating = asyncio.Lock()
        self._turn = 0

    async def run(self) -> None:
        """Forward until the process is killed."""
        registry = RelayTarget(self._paths.netns(OUTSIDE), address_of(REGISTRY), registry_port)
        reading = await asyncio.start_server(partial(relay_read_request, registry), "127.0.0.1", 0)
        self._registry_port = reading.sockets[0].getsockname()[1]
        os.umask(0o077)
        async with reading, await asyncio.start_unix_server(self._tell, self._paths.localhost_socket):
            await asyncio.gather(self._watch(), self._follow())

    def _manager(self) -> Host:
        """Return a manager that listens; after a failure it is the next one."""
        if not (managers := queries.managing(self._paths)):
            raise Unavailable("no manager listens")
        return Host(self._paths.socket(managers[self._turn % len(managers)]))

    async def _watch(self) -> None:
        """Note that something has changed, which the feed also says when it begins."""

        async def watch(cluster: ClusterClient, _: object) -> Changes:
            self._changed.set()
            return cluster.watch_changes()

        async def retry(_: object) -> bool:  # `_update` logs why no manager answers
            self._turn += 1
            await asyncio.sleep(_retry_s)
            return True

        async with aclosing(follow_changes(self._manager, watch, retry, _feed_silence_s)) as changes:
            async for change in changes:
                if change.changes or change.missed:
                    self._changed.set()

    async def _follow(self) -> None:
        while True:
            await self._changed.wait()
            self._changed.clear()
            if not await self._update():
                self._changed.set()
                await asyncio.sleep(_retry_s)
            await asyncio.sleep(_pause_s)

    async def _tell(self, _: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Tell a command what is forwarded. It may have changed a service a moment ago."""
        await self._update()
        writer.write(
            msgspec.json.encode(LocalhostForwards(self._ports, self._paths.registry, self._registry_port))
        )
        writer.close()

    async def _update(self) -> bool:
        """Read the services, and forward their ports. Returns whether that worked."""
        async with self._updating:
            try:
                async with asyncio.timeout(_answer_timeout_s), connect(self._manager()) as cluster:
                    details = await cluster.services()
                    services = [each.service for each in details if each.service.ports]
                    nodes = await _nodes_with_tasks(cluster) if services else {}
                    if any(each.stable.spec.endpoint.routes for each in details):
                        services.append(_proxies(route_settings([await cluster.cluster()])))
                await self._open_fabric(services)
                await self._forward(services, nodes)
            except (CoveyError, TimeoutError) as error:
                _log.info("the ports are unchanged: %r", error)
                self._turn += 1
                return False
            return True

    async def _open_fabric(self, services: Sequence[Service]) -> None:
        """Let the fabric pass the published ports. They stay open, for the connections that outlast a service."""
        ports = {
            each.published_port for service in services for port in service.ports for each in port.opened()
        }
        if not ports <= self._opened:
            always = cluster_config.load(self._paths).publish
            await asyncio.to_thread(Fabric(self._paths).publish, [*always, *map(str, ports | self._opened)])
            self._opened |= ports

    async def _forward(self, services: Sequence[Service], with_tasks: Mapping[str, set[str]]) -> None:
        nodes = cluster_config.load(self._paths).nodes
        wanted = {
            (service.name, port.protocol, port.published_address, port.published_port): (service, port)
            for service in sorted(services, key=lambda service: service.name)
            for port in service.ports
            if not service.pending_delete
        }
        for key in self._relays.keys() - wanted.keys():
            await self._relays.pop(key).close()
        ports = list[LocalhostPort]()
        for key, (service, port) in wanted.items():
            # A node with a task answers in every mode of publishing.
            best = sorted(nodes, key=with_tasks.get(service.id, set()).__contains__, reverse=True)
            local, problem = await self._relay(key, port, [self._target(node, port) for node in best])
            ports.append(
                LocalhostPort(
                    service.name, port.protocol, port.published_port, port.target_port, local, problem
                )
            )
        self._ports = tuple(ports)

    async def _relay(
        self, key: _PortKey, port: PortConfig, targets: Sequence[RelayTarget]
    ) -> tuple[int, str]:
        """Return the port of localhost that now leads to the targets, or why there is none."""
        if key not in self._relays:
            if port.protocol not in _KINDS:
                return 0, "only TCP and UDP are forwarded"
            try:
                self._relays[key] = PortRelay(_KINDS[port.protocol], port.published_port, targets)
            except OSError as error:
                return 0, f"cannot listen: {error.strerror}"
            await self._relays[key].start()
        self._relays[key].targets = targets
        return self._relays[key].port, ""

    def _target(self, node: str, port: PortConfig) -> RelayTarget:
        address = ipaddress.ip_address(port.published_address or address_of(node))
        if address.is_unspecified:
            address = ipaddress.ip_address(address_of(node) if address.version == 4 else ipv6_of(node))
        return RelayTarget(
            self._paths.netns(node if address.is_loopback else OUTSIDE), str(address), port.published_port
        )


def _proxies(settings: RouteSettings) -> Service:
    """Return the nodes' proxies as a service without a name, which publishes their ports."""
    ports = {80: settings.http_port, 443: settings.https_port}
    return Service(
        ports=tuple(PortConfig(target_port=usual, published_port=own) for usual, own in ports.items())
    )


async def _nodes_with_tasks(cluster: ClusterClient) -> dict[str, set[str]]:
    """Return the names of the nodes on which tasks run, by the id of their service."""
    names, found = (
        {node.id: node.description.hostname for node in await cluster.nodes()},
        dict[str, set[str]](),
    )
    for task in await cluster.tasks():
        if (
            task.status.state is TaskState.RUNNING
            and task.desired_state <= TaskState.COMPLETE
            and task.node_id in names
        ):
            found.setdefault(task.service_id, set()).add(names[task.node_id])
    return found
