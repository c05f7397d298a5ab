"""The DNS server of the node: takes tables and resolvers from the agent, and serves each container."""

# shell: serves the agent's connection, and owns the sockets of all containers

import asyncio
import logging
import os
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from ipaddress import ip_address
from pathlib import Path
from random import Random

from covey.errors import CoveyError, FailedPrecondition, PeerFault
from covey.io import call_errors, netns
from covey.io.waiting import cancel_and_wait
from covey.metrics.family import MetricFamily
from covey.model.networks.tables import NetworkTable, NetworkTableDelta

from .dns_audit import zone_digest
from .dns_metrics import dns_families
from .feed import (
    Body,
    ChangeTable,
    DropNetworkTable,
    DropResolver,
    FeedReply,
    FeedRequest,
    FrameDecoder,
    QueryDropped,
    QueryServing,
    Resolver,
    Retain,
    Serving,
    SetResolver,
    SetTable,
    encode_frame,
)
from .io import persistence, predecessor, sockets
from .io.name_server import ContainerNameServer, DnsTraffic
from .io.upstream_client import UpstreamClient
from .view import DnsView
from .zone import Zone

DNS_PERSIST_DELAY_MS = 200

log = logging.getLogger(__name__)

_READ_BYTES = 256 * 1024


class DnsServer:
    """The DNS server. `await start()` it, and `await stop()` it in the end.

    `socket` is the path on which it listens for the agent; in the directory `memory` it saves its state.
    """

    def __init__(self, socket: Path, memory: Path, rng: Random) -> None:
        self.counts: Counter[str] = Counter()
        self._socket = socket
        self._persistence = persistence.Persistence(memory)
        self._rng = rng
        # For the order of addresses. It is needed for each query, and need not be secure.
        self._rotation_rng = Random(rng.getrandbits(64))  # noqa: S311
        self._traffic = DnsTraffic()
        self._zones: dict[str, Zone] = {}
        self._containers: dict[str, ContainerNameServer] = {}
        self._feeds: set[asyncio.Task[None]] = set()
        self._writing: asyncio.Task[None] | None = None
        self._upstreams: UpstreamClient | None = None
        self._server: asyncio.Server | None = None
        self._bound = 0

    async def start(self) -> None:
        """Serve the saved state, listen for the agent, and then end the previous DNS process, if there is one."""
        self._upstreams = UpstreamClient(self._rng, self.counts)
        previous = predecessor.find_predecessor(self._socket)
        self._reopen()
        self._socket.unlink(missing_ok=True)
        umask = os.umask(0o177)
        try:
            self._server = await asyncio.start_unix_server(self._serve_feed, self._socket)
        finally:
            os.umask(umask)
        self._bound = self._socket.stat().st_ino
        if previous is not None:
            await previous.end()
        self._write_soon()
        log.info("serving %d containers on %d networks", len(self._containers), len(self._zones))

    async def stop(self) -> None:
        """Save the state and close everything. The redirect rules in containers stay: the next start needs them."""
        if self._server is not None:
            self._server.close()
        await cancel_and_wait(*self._feeds)
        if self._writing is not None:
            await self._writing
        persistence.write(self._persistence.take_changes())
        for container in self._containers.values():
            container.close()
        self._containers.clear()
        if self._upstreams is not None:
            await self._upstreams.close()
        with suppress(FileNotFoundError):
            if self._socket.stat().st_ino == self._bound:  # else it belongs to the next DNS process
                self._socket.unlink()
        log.info("stopped; dropped and failed: %s", dict(self.counts) or "none")

    def is_needed(self) -> bool:
        """Whether there is a container to serve, that is, one whose network namespace exists."""
        return any(netns.exists(Path(each.view.resolver.netns)) for each in self._containers.values())

    def read_metrics(self) -> Callable[[], Iterable[MetricFamily]]:
        """Copy what the server's metrics are computed from."""
        return partial(dns_families, replace(self._traffic), dict(self.counts), len(self._containers))

    def apply(self, body: Body) -> str:
        """Apply one request. Returns the error, empty for success."""
        try:
            match body:
                case SetTable(table):
                    self._set_zone(table)
                    self._persistence.keep_table(table.network_id, self._zones[table.network_id].table)
                case ChangeTable(change):
                    self._change_zone(change)
                case DropNetworkTable(network_id):
                    self._persistence.drop_table(network_id)
                    self._zones.pop(network_id, None)
                case SetResolver(resolver):
                    self._set_resolver(resolver)
                case DropResolver(task_id):
                    self._drop_resolver(task_id)
                case Retain(network_ids, task_ids):
                    self._retain(set(network_ids), set(task_ids))
        except (OSError, ValueError, CoveyError) as error:
            return str(error)
        return ""

    def _reopen(self) -> None:
        """Serve the saved tables and resolvers again."""
        for table in self._persistence.tables():
            try:
                self._set_zone(table)
            except ValueError as error:
                log.warning("the saved table of network %s is not valid: %s", table.network_id, error)
                self._persistence.drop_table(table.network_id)
        for saved in self._persistence.resolvers():
            try:
                self._open(saved.resolver, saved.udp_port, saved.tcp_port)
            except OSError as error:
                log.info("no longer serving task %s: %s", saved.resolver.task_id, error)
                self._persistence.drop_resolver(saved.resolver.task_id)

    def _set_zone(self, table: NetworkTable) -> None:
        zone = self._zones.get(table.network_id) or Zone()
        _warn_unusable(table.network_id, zone.set_table(table))
        self._zones[table.network_id] = zone

    def _change_zone(self, change: NetworkTableDelta) -> None:
        zone = self._zones.get(change.network_id)
        if zone is None:
            raise FailedPrecondition(
                f"there is no table of network {change.network_id} to change; send the complete table"
            )
        _warn_unusable(change.network_id, zone.change(change))
        self._persistence.keep_table(change.network_id, zone.table)

    def _set_resolver(self, resolver: Resolver) -> None:
        for upstream in resolver.upstreams:
            # Raises ValueError for a host name, whose lookup would block this process.
            ip_address(upstream.address.partition("%")[0])
        container = self._containers.get(resolver.task_id)
        path = Path(resolver.netns)
        if container is not None and sockets.namespace_at(path) == container.listening.namespace:
            container.view = DnsView(resolver, self._zones)
            self._keep(resolver, container)
            return
        self._close(resolver.task_id)
        self._open(resolver)

    def _open(self, resolver: Resolver, udp_port: int = 0, tcp_port: int = 0) -> None:
        assert self._upstreams is not None, "start comes first"
        listening = sockets.listen(Path(resolver.netns), udp_port, tcp_port)
        view = DnsView(resolver, self._zones)
        container = ContainerNameServer(
            view, listening, self._upstreams.forward, self.counts, self._traffic, self._rotation_rng
        )
        self._containers[resolver.task_id] = container
        self._keep(resolver, container)

    def _keep(self, resolver: Resolver, container: ContainerNameServer) -> None:
        ports = container.listening
        self._persistence.keep_resolver(persistence.OpenResolver(resolver, ports.udp_port, ports.tcp_port))

    def _drop_resolver(self, task_id: str) -> None:
        self._persistence.drop_resolver(task_id)
        self._close(task_id)

    def _close(self, task_id: str) -> None:
        container = self._containers.pop(task_id, None)
        if container is not None:
            assert self._upstreams is not None
            self._upstreams.forget(task_id)
            container.close()

    def _retain(self, network_ids: set[str], task_ids: set[str]) -> None:
        for network_id in self._zones.keys() - network_ids:
            self._persistence.drop_table(network_id)
            del self._zones[network_id]
        for task_id in self._containers.keys() - task_ids:
            self._drop_resolver(task_id)

    async def _serve_feed(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._feeds.add(task)
        decoder = FrameDecoder(FeedRequest)
        try:
            while data := await reader.read(_READ_BYTES):
                for request in decoder.feed(data):
                    reply = await self._reply(request)
                    self._write_soon()  # before the reply, which fails if the agent has disconnected
                    writer.write(encode_frame(reply))
                    await writer.drain()
                    await asyncio.sleep(0)  # so that queries of containers are answered in between
        except (OSError, PeerFault) as error:
            log.warning("lost the connection to the agent: %s", error)
        except asyncio.CancelledError:
            pass  # only `stop` cancels this; asyncio's own callback would report it as an error
        except Exception as error:  # noqa: BLE001  the agent connects again, and sends everything again
            call_errors.report("the connection to the agent", error)
        finally:
            self._feeds.discard(task)
            writer.close()
            with suppress(OSError, asyncio.CancelledError):
                await writer.wait_closed()

    def _dropped(self) -> dict[str, dict[str, int]]:
        assert self._upstreams is not None, "start comes first"
        return {
            task_id: {**container.dropped, **refused}
            for task_id, container in self._containers.items()
            if (refused := self._upstreams.over_limit(task_id)) or container.dropped
        }

    async def _reply(self, request: FeedRequest) -> FeedReply:
        if isinstance(request.body, QueryDropped):
            return FeedReply(request.seq, dropped=self._dropped())
        if not isinstance(request.body, QueryServing):
            return FeedReply(request.seq, self.apply(request.body))
        if request.body.anew:
            self._rebuild_zones()
        zones, unled = {}, {}
        for id, zone in list(self._zones.items()):
            zones[id] = await asyncio.to_thread(zone_digest, dict(zone.names), dict(zone.reverse))
        for task_id, container in list(self._containers.items()):
            if why := sockets.redirect_problem(Path(container.view.resolver.netns), container.listening):
                unled[task_id] = why
            await asyncio.sleep(0)
        return FeedReply(request.seq, serving=Serving(zones, tuple(self._containers), unled))

    def _rebuild_zones(self) -> None:
        for id, zone in list(self._zones.items()):
            fresh = Zone()
            fresh.set_table(zone.table())
            self._zones[id] = fresh
        for task_id, container in self._containers.items():
            try:
                sockets.redirect_dns(Path(container.view.resolver.netns), container.listening)
            except OSError as error:
                log.warning("could not redirect port 53 of task %s: %s", task_id, error)

    def _write_soon(self) -> None:
        if self._writing is None or self._writing.done():
            self._writing = asyncio.create_task(self._write())

    async def _write(self) -> None:
        # What changes while a batch is being written is written in the next round.
        await asyncio.sleep(DNS_PERSIST_DELAY_MS / 1000)
        while changes := self._persistence.take_changes():
            try:
                await asyncio.to_thread(persistence.write, changes)
            except OSError as error:
                log.error("could not save the DNS server's state: %s; free some space on RUN", error)
                return


def _warn_unusable(network_id: str, unusable: tuple[str, ...]) -> None:
    for name in unusable:
        log.warning("network %s: %r is not a valid DNS name, so it cannot be looked up", network_id, name)
