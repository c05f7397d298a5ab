"""Watches the node, and posts what the managers and the tasks must learn of it."""

# shell: looks at the node at intervals

import asyncio
from collections.abc import Callable, Coroutine

import agent.session.events as session_events
from agent.condition_reporter import KnownConditions, report_conditions
from agent.health_ports.health_port_server import HealthPortServer
from agent.host_changes import report_reboot_need, report_resolv_conf, report_resources
from agent.logs.forwarding.forwarder import LogForwarder
from agent.metrics.agent_metrics import usage_reader
from agent.parts import Parts
from agent.proxy.route_watcher import RouteWatcher
from agent.session.events import RouteFaultsChanged, RoutesAnswered
from agent.session.manager_session import ManagerSession
from agent.session.volume_reporter import report_volumes
from agent.starvation_watcher import StarvationWatcher
from agent.statemachine import Event
from agent.tasks.node_tasks import NodeTasks
from agent.usage_sampler import UsageSampler
from covey.io.waiting import aligned_s
from covey.model.updates.error_limits import RouteAnswers
from covey.usage_metrics import ServiceTraffic

NETWORK_REMARKS_S = 5.0  # how soon managers learn of network problems on a host


class Reporters:
    """The background tasks that turn what they see on the node into events."""

    def __init__(
        self,
        parts: Parts,
        session: ManagerSession,
        tasks: NodeTasks,
        forwarder: LogForwarder,
        health_ports: HealthPortServer,
        spawn: Callable[[Coroutine[None, None, None], str], object],
        post: Callable[[Event], None],
    ) -> None:
        self._parts = parts
        self._session = session
        self._tasks = tasks
        self._forwarder = forwarder
        self._health_ports = health_ports
        self._spawn = spawn
        self._post = post

    def start(self, is_connected: Callable[[], bool]) -> None:
        """Start all of them. They run until the agent ends."""
        post = self._post
        self._spawn(self._report_remarks(), "remarks")
        disks = () if self._parts.disks is None else (self._parts.disks,)
        proxy = () if self._parts.proxy is None else (self._parts.proxy,)
        clock = KnownConditions(self._session.clock.conditions)
        relay = KnownConditions(self._session.check_ins.conditions)
        sources = (clock, relay, *disks, *proxy, *self._parts.condition_sources, self._forwarder)
        for source in sources:
            self._spawn(source.run(is_connected), type(source).__name__)
        self._spawn(report_conditions(sources, post), "conditions")
        for each in proxy:
            routes = RouteWatcher(each, self._session.tables.values, self._count_answers)
            self._spawn(routes.run(lambda faults: post(RouteFaultsChanged(faults))), "routes")
        if (read := self._parts.read_resources) is not None:
            told = self._session.description.resources
            self._spawn(report_resources(told, read, post), "resources")
        if self._parts.needs_reboot is not None:
            self._spawn(report_reboot_need(self._parts.needs_reboot, post), "need of a reboot")
        self._spawn(self._report_tunnel_keys(), "keys of tunnels")
        self._spawn(
            report_volumes(self._parts.runtime.volumes, post, lambda: self._session.listing_round), "volumes"
        )
        self._spawn(UsageSampler(self._tasks, post).run(), "samples")
        self._spawn(StarvationWatcher(self._tasks, usage_reader()).run(post), "limits")
        self._spawn(report_resolv_conf(self._parts.resolv_conf, post), "resolv.conf")

    def _count_answers(self, traffic: tuple[ServiceTraffic, ...]) -> None:
        """Refused requests say nothing about an update, so the leader is not told of them."""
        if judged := [each for each in traffic if each.requests or each.errors]:
            self._post(
                RoutesAnswered(tuple(RouteAnswers(e.service_name, e.requests, e.errors) for e in judged))
            )
        if self._parts.history:
            self._parts.history.count_answers(traffic)

    async def _report_remarks(self) -> None:
        """Tell the managers of problems of this host, whenever they change."""
        networks, reported = self._parts.networks, session_events.RemarksChanged(())
        while True:
            remarks = networks.remarks() + self._health_ports.remarks() + self._parts.names.remarks()
            remarks += self._parts.runtime.remarks()
            snapshots = (standbys := self._parts.standbys) is not None and not await standbys.fault()
            facts = networks.interfaces(), networks.last_repair(), snapshots
            unfit = standbys.second_copy.unfit if standbys else ""
            current = session_events.RemarksChanged(remarks, *facts, unfit)
            if current != reported:
                reported = current
                self._post(current)
            await asyncio.sleep(aligned_s(NETWORK_REMARKS_S))

    async def _report_tunnel_keys(self) -> None:
        """Tell the managers the public keys of this node's tunnels, whenever they change."""
        reported = self._session.description.networking.tunnel_keys
        while True:
            reported = await self._parts.tunnels.keys(reported)
            self._post(session_events.KeysChanged(reported))
