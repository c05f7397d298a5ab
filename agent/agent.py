"""The agent's event loop: passes events to the state machines and performs their effects. It decides nothing."""

# shell: runs the event loop and every background task of the agent

import asyncio
import logging
import time
from collections.abc import Callable, Coroutine, Iterable, Sequence
from contextlib import suppress
from functools import partial

import msgspec

import agent.session.events as session_events
import agent.tasks.events as task_events
from agent.audit.audit_answerer import AuditAnswerer
from agent.audit.auditor import Auditor
from agent.audit.known_tasks import KnownTasks, container_processes, known_tasks
from agent.calls.call_answerer import CallAnswerer
from agent.calls.container_observer import ContainerObserver
from agent.calls.disk_usage import find_disk_users
from agent.calls.kept_collector import KeptCollector
from agent.calls.node_events import NodeEvents
from agent.calls.node_parts import NodeParts
from agent.calls.operations import all_operations
from agent.health.health_checks import Probe
from agent.health_ports.active_tasks import ActiveTasks
from agent.health_ports.health_port_server import HealthPortServer
from agent.images.cluster_blobs import ClusterBlobs
from agent.images.image_collector import ImageCollector
from agent.logs.forwarding.forwarder import LogForwarder
from agent.logs.log_publisher import LogPublisher
from agent.metrics.agent_metrics import agent_families, read_agent
from agent.parts import Parts
from agent.reporters import Reporters
from agent.session.manager_session import ManagerSession, SessionPhase
from agent.session.manager_streams import ManagerStreams
from agent.session.messages import NodeMembership
from agent.statemachine import AgentStateMachine, Effect, Event
from agent.tasks import table_queue
from agent.tasks.container_files import NodeFacts
from agent.tasks.io.action_runner import ActionRunner
from agent.tasks.io.database import KEPT_VOLUMES, SavedAgentState, SavedSession
from agent.tasks.io.write_watcher import WriteWatcher
from agent.tasks.lifecycle import ActionKind
from agent.tasks.node_tasks import NodeTasks
from agent.tasks.table_queue import NetworkUpdate, UpdateRequested
from covey.errors import CoveyError, FailedPrecondition, Unavailable
from covey.io.clock import now_ms
from covey.io.logs import RepeatFilter
from covey.metrics.family import MetricFamily
from covey.model.objects import ClusterVersion, Revision
from covey.wire.channel import Channel
from covey.wire.metadata import relayed_to_leader

from .tasks.io.file_fetcher import FileFetcher

AGENT_EVENTS_PER_TURN = 256

log = logging.getLogger(__name__)

_CANCELLABLE: dict[type[task_events.Effect], ActionKind] = {
    task_events.PullImage: ActionKind.PULL,
    task_events.FetchFiles: ActionKind.FETCH,
    task_events.DrainConnections: ActionKind.DRAIN,
}


def _cluster_blobs(parts: Parts, fetcher: FileFetcher, node: NodeFacts) -> ClusterBlobs | None:
    if parts.blobs is None:
        return None
    managers = partial(fetcher.managers_for_blobs, node.address)
    return ClusterBlobs(
        parts.blobs, parts.images, parts.connect, managers, node.node_id, parts.collection.policy.high_percent
    )


class Agent:
    """One node's agent. `run` it until it is cancelled; containers keep running then."""

    def __init__(
        self, parts: Parts, session: ManagerSession, tasks: NodeTasks, stored: SavedAgentState
    ) -> None:
        self.session = session
        self.tasks = tasks
        self._statemachine = AgentStateMachine(session, tasks, self._perform_effect)
        self._parts = parts
        self._stored = stored
        self._kept_volumes = stored.kept_volumes
        self._inbox: asyncio.Queue[Event] = asyncio.Queue()
        self._group = asyncio.TaskGroup()
        post = self._inbox.put_nowait
        fetcher = FileFetcher(parts.connect, session, session.rng)
        self._cluster_blobs = _cluster_blobs(parts, fetcher, tasks.node)
        self._forwarder = LogForwarder(parts.runtime.log_path, tasks.has_ended)
        self._action_runner = ActionRunner(
            parts.runtime,
            parts.images,
            parts.networks,
            parts.names,
            parts.database,
            fetcher.fetch,
            fetcher.fetch_login,
            post,
            self._cluster_blobs.pull if self._cluster_blobs else parts.images.ensure,
            self._forwarder,
            WriteWatcher(tasks, parts.runtime.volumes),
        )
        self._streams = ManagerStreams(parts.connect, self._spawn, post)
        self._logs = LogPublisher(
            self._connect_for_call, self._spawn, parts.runtime.log_path, tasks.has_ended, tasks.node.node_id
        )
        self._calls = CallAnswerer(self._connect_for_call, self._spawn, parts.local.calls)
        known = self._known_tasks
        self.auditor = Auditor(parts.runtime, parts.images, parts.networks, parts.names, known, parts.proxy)
        self._audits = AuditAnswerer(self.auditor, parts.describe_host, self._spawn, post)
        self.collector = ImageCollector(parts.images, parts.collection, self._needed_images)
        self._events = NodeEvents()
        self._connect_parts(tasks)
        self._observer = ContainerObserver(tasks, self._events)
        self._health_ports, self._active_tasks = HealthPortServer(), ActiveTasks(tasks.node.node_id)
        self._reporters = Reporters(
            parts, session, tasks, self._forwarder, self._health_ports, self._spawn, post
        )
        self._session_errors, self._logged_session = RepeatFilter(), 0
        self._cancellable: dict[str, asyncio.Task[None]] = {}  # what can be cancelled, by task id
        self._node_parts = self._parts_for_calls()
        self._kept = KeptCollector(self._node_parts, session.last_seen.epoch)

    def _connect_parts(self, tasks: NodeTasks) -> None:
        """Tell the parts below the agent what only it knows, and how to reach it."""
        runtime = self._parts.runtime
        self._parts.images.make_room = self._make_room
        runtime.trash.on_evicted = self._events.trash_evicted
        runtime.trash.collect_images = self.collector.try_collect
        runtime.volumes.on_event = self._events.publish_volume
        runtime.volumes.told = lambda: tasks.assignments.told

    async def run(self) -> None:
        """Take over what the previous agent left, then handle events until cancelled.

        A bug (an unexpected exception) in a background task ends the process: coveyd starts a new agent, which takes
        over. Tasks that serve one call or stream catch their errors themselves (see `call_errors`).
        """
        async with self._group:
            self._spawn(self._parts.database.run(), "agent database")
            await self._take_over()
            self._parts.local.answer_audit = self._audits.for_host
            self._parts.local.calls.operations = {
                **all_operations(self._node_parts),
                **self._parts.operations,
            }
            self._spawn(self._kept.run(), "files of single containers")
            self._spawn(self.auditor.run_periodically(self.session.rng, self._audits.report), "audits")
            trash = self._parts.runtime.trash
            self._spawn(self.collector.run(self.session.rng, trash.collect), "collection of images")
            self._spawn(trash.run(), "trash")
            if disks := self._parts.disks:
                self._spawn(disks.survey(lambda: find_disk_users(self._node_parts)), "users of disks")
            if self._parts.standbys:
                self._spawn(self._parts.standbys.run(), "space of snapshots")
            if self._cluster_blobs:
                self._spawn(self._cluster_blobs.run(self._is_connected), "blobs of the cluster's images")
            self._spawn(self._health_ports.run(), "health ports")
            self._spawn(self._action_runner.writes.run(self._inbox.put_nowait), "writes of tasks")
            self._reporters.start(self._is_connected)
            while True:
                await self._process_events()

    async def _make_room(self) -> bool:
        """Remove images because there is no space for another one. Returns whether there is more now."""
        freed = await self.collector.make_room() or await self._parts.runtime.trash.collect()
        if not freed and self._parts.disks is not None:
            self._parts.disks.note_image_did_not_fit()
        return freed

    def _parts_for_calls(self) -> NodeParts:
        parts, database = self._parts, self._parts.database

        async def wait_saved() -> None:
            await database.wait_durable(database.ticket)

        def container_removed(container_id: str) -> None:
            self._inbox.put_nowait(task_events.ContainerRemoved(container_id))

        return NodeParts(
            runtime=parts.runtime,
            images=parts.images,
            networks=parts.networks,
            tasks=self.tasks,
            collector=self.collector,
            events=self._events,
            wait_saved=wait_saved,
            container_removed=container_removed,
            tell_tasks=self._inbox.put_nowait,
            kept_volumes=lambda: self._kept_volumes,
            blobs=parts.blobs,
            cluster_blobs=self._cluster_blobs,
            registries=parts.registries,
            proxy=parts.proxy,
            standbys=parts.standbys,
            history=parts.history,
            state=parts.disks.state if parts.disks else None,
            start_holds=self._action_runner.start_holds,
        )

    def read_metrics(self) -> Callable[[], Iterable[MetricFamily]]:
        """Copy what the agent's metrics are computed from."""
        connected = self._is_connected()
        records, revisions = self.tasks.records.values(), self.tasks.assignments.revisions
        facts = read_agent(connected, records, revisions, self._action_runner.stats)
        facts = msgspec.structs.replace(facts, logs=self._forwarder.stats())
        return partial(agent_families, facts, self._parts.proxy)

    def _known_tasks(self) -> KnownTasks:
        return known_tasks(self.tasks.records.values(), self.tasks.assignments.revisions)

    def _needed_images(self) -> set[str]:
        return {*self._known_tasks().images, *(self._parts.standbys.images() if self._parts.standbys else ())}

    def _is_connected(self) -> bool:
        return self.session.phase is SessionPhase.OPEN

    def _connect_for_call(self, manager: str) -> Channel:
        """Logs, and answers to the leader's calls, take the way of the session."""
        relay = self.session.check_ins.relay
        if relay is None or relay.leader != manager:
            return self._parts.connect(manager)
        return self._parts.connect(relay.address).with_metadata(relayed_to_leader())

    async def _take_over(self) -> None:
        observed = tuple(await self._parts.runtime.list())
        self._forwarder.take_over(await self._parts.runtime.describe([each.id for each in observed]))
        self._advance_time()
        effects = self.tasks.step(
            task_events.StateRestored(self._stored.assigned, self._stored.task_states, observed)
        )
        self._observer.take_over()
        if self._parts.history:
            self._parts.history.take_over(self._stored.task_states)
            self._spawn(self._parts.history.run(), "usage history")
        await self._kept.adopt()
        restore, *rest = effects
        assert isinstance(restore, task_events.RestoreNetworks), "networks are restored before anything else"
        stored_tables = list(self.session.tables.values())
        log.info("taking over %d tasks and %d containers", len(self._stored.assigned.tasks), len(observed))
        try:
            blocked = await self._parts.networks.reconcile(
                restore.networks, stored_tables, restore.sandboxes, container_processes(observed)
            )
        except FailedPrecondition as error:  # the data address is gone, which only a running agent can report
            log.error("cannot build the networks yet: %s", error)
            blocked = frozenset(network.id for network in restore.networks)
        self._parts.names.reset(stored_tables, restore.resolvers)
        for table in stored_tables:
            self._update_proxy(table.network_id)
        # Before the node registers: other nodes remove their tunnels to a node that has no keys.
        self._statemachine.handle(session_events.KeysChanged(await self._parts.tunnels.keys()))
        self._statemachine.perform(rest)
        self._statemachine.perform(
            table_queue.KernelTableApplied(each.network_id, each.version)
            for each in stored_tables
            if each.network_id not in blocked
        )
        for network in restore.networks:
            if network.id in blocked:
                update = NetworkUpdate(network=network, table=self.session.tables.get(network.id))
                self._statemachine.handle(UpdateRequested(network.id, update))

    async def _process_events(self) -> None:
        """Wait for an event or for the next timer of a state machine, and handle what is there."""
        events: list[Event] = []
        with suppress(TimeoutError):
            async with asyncio.timeout(self._timeout_s()):
                events.append(await self._inbox.get())
        while not self._inbox.empty() and len(events) < AGENT_EVENTS_PER_TURN:
            events.append(self._inbox.get_nowait())
        self._advance_time()
        for event in events:
            self._statemachine.handle(event)
            self._observer.observe(event)
            if self._parts.history:
                self._parts.history.observe(event)
        self._log_connection()

    def _log_connection(self) -> None:
        number = self.session.number if self.session.phase is SessionPhase.OPEN else 0
        if number and number != self._logged_session:
            self._logged_session = number
            self._parts.note_clone("")
            log.info("session %d: connected to the manager at %s", number, self.session.address)

    def _timeout_s(self) -> float | None:
        due_ms = self._statemachine.wake_ms
        return None if due_ms is None else max(0, due_ms - now_ms()) / 1000

    def _advance_time(self) -> None:
        self._statemachine.advance_time(now_ms(), time.time_ns())

    def _perform_effect(self, effect: Effect) -> Sequence[Event]:
        """Do what an effect asks for outside the state machines."""
        match effect:
            case session_events.ApplyAssignments(assignments):
                self._kept.note_assignments(assignments)
            case session_events.NotifyWithdrawn():
                pass  # `statemachine.py` passes them on to the tasks
            case session_events.ApplyTable(table, change):
                self._parts.database.tables.use(table, change)
            case session_events.DropTable(network_id):
                self._parts.database.tables.drop(network_id)
                self._update_health_ports()
                self._update_proxy(network_id)
            case table_queue.KernelTableApplied(network_id, version):
                self._update_health_ports()
                self._update_proxy(network_id)
                self._spawn(self._report_table_in_force(network_id, version), f"table in force {network_id}")
            case table_queue.UpdateFailed(network_id, error):
                log.error("network %s could not be updated, trying again: %s", network_id, error)
            case session_events.ApplyMembership(membership):
                self._spawn(self._apply_membership(membership), "apply membership")
            case session_events.RunAudit(question):
                self._spawn(self._audits.for_manager(question), f"audit {question.audit_id}")
            case session_events.NoteClone(reason):
                self._parts.note_clone(reason)
            case session_events.ServeCertificates(certificates):
                if self._parts.proxy is not None:
                    self._parts.proxy.set_certificates(certificates)
            case session_events.AnswerCall(call):
                self._calls.answer(call)
            case (
                session_events.OpenStream()
                | session_events.CheckIn()
                | session_events.SendToManager()
                | session_events.CloseStream()
                | session_events.SaveSession()
                | session_events.RelistVolumes()
                | session_events.KeepVolumes()
                | session_events.UpdateLogSubscription()
            ):
                self._perform_session_effect(effect)
            case _:
                self._perform_task_effect(effect)
        return ()

    def _update_health_ports(self) -> None:
        self._health_ports.update(self._active_tasks.by_health_port(self.session.tables.values()))

    def _update_proxy(self, network_id: str) -> None:
        if self._parts.proxy is not None:
            self._parts.proxy.set_table(network_id, self.session.tables.get(network_id))

    async def _report_table_in_force(self, network_id: str, version: ClusterVersion) -> None:
        """Report that a table is in force once the proxy and the DNS server have it, too.

        The kernel's next table does not wait for this.
        """
        try:
            if self._parts.proxy is not None:
                await self._parts.proxy.wait_table(network_id)
        except Unavailable as error:
            log.warning("the network's table is applied, but routes may lead to stale tasks: %s", error)
        try:
            await self._parts.names.wait_table(network_id)
        except Unavailable as error:
            log.warning("the network's table is applied, but DNS answers may be stale: %s", error)
        self._inbox.put_nowait(session_events.TableInForce(network_id, version))

    async def _apply_membership(self, membership: NodeMembership) -> None:
        try:
            await self._parts.apply_membership(membership)
        except (CoveyError, OSError) as error:
            log.warning(
                "coveyd could not change this node's role or certificate yet, trying again: %s", error
            )
            self._inbox.put_nowait(session_events.MembershipApplied(ok=False))
        else:
            self._inbox.put_nowait(session_events.MembershipApplied(ok=True))

    def _perform_session_effect(
        self,
        effect: session_events.OpenStream
        | session_events.CheckIn
        | session_events.SendToManager
        | session_events.CloseStream
        | session_events.SaveSession
        | session_events.RelistVolumes
        | session_events.KeepVolumes
        | session_events.UpdateLogSubscription,
    ) -> None:
        match effect:
            case session_events.OpenStream(number, address, relayed):
                log.debug("session %d: connecting to the manager at %s", number, address)
                self._streams.open(number, address, relayed)
            case session_events.CheckIn(address, session_id):
                self._streams.check_in(address, session_id)
            case session_events.SendToManager(number, message):
                self._streams.send(number, message)
            case session_events.CloseStream(number, reason):
                if self._session_errors.is_new(reason):
                    log.warning("session %d ended: %s", number, reason)
                self._streams.close(number)
                self._logs.session_ended()
            case session_events.SaveSession(last_seen, managers):
                self._parts.database.put("session", "", SavedSession(last_seen, managers))
            case session_events.RelistVolumes():
                self._parts.runtime.volumes.changed.set()
            case session_events.KeepVolumes(message):
                if (kept := self._kept_volumes.after(message)) != self._kept_volumes:
                    self._kept_volumes = kept
                    self._parts.database.put(*KEPT_VOLUMES, kept)
            case session_events.UpdateLogSubscription(subscription):
                self._logs.subscribe(subscription, self.session.check_ins.leader)

    def _perform_task_effect(self, effect: task_events.Effect | table_queue.ApplyUpdate) -> None:
        runner, ticket = self._action_runner, self._parts.database.ticket
        match effect:
            case task_events.SaveRow(kind, id, value):
                self._parts.database.put(kind, id, value)
                if value is None:
                    self._kept.notify()
                elif isinstance(value, Revision):
                    self._observer.follow(value)
            case (
                task_events.PullImage(task_id)
                | task_events.FetchFiles(task_id)
                | task_events.DrainConnections(task_id)
            ):
                kind = _CANCELLABLE[type(effect)]
                task = self._spawn(runner.perform(effect, ticket), f"{kind} {task_id}")
                task.add_done_callback(lambda done: self._action_ended(task_id, kind, done))
                self._cancellable[task_id] = task
            case task_events.CancelAction(task_id):
                if task_id in self._cancellable:
                    self._cancellable[task_id].cancel()
            case Probe(task_id):
                self._spawn(runner.probe(effect), f"probe {task_id}")
            case task_events.InspectVolumes(task_id):
                self._spawn(runner.inspect_volumes(effect), f"inspect {task_id}")
            case task_events.ScanPorts(task_id):
                self._spawn(runner.scan_ports(effect), f"scan ports {task_id}")
            case task_events.WatchContainer(task_id):
                self._spawn(runner.watch(task_id), f"watch {task_id}")
            case task_events.UpdateResolver(resolver):
                self._parts.names.set_resolver(resolver)
            case task_events.LimitPorts(task_id):
                self._spawn(runner.limit_ports(effect), f"limit ports {task_id}")
            case task_events.RemoveOrphans(container_ids):
                log.warning("removing %d containers that belong to no task of this node", len(container_ids))
                for container_id in container_ids:
                    self._spawn(runner.remove_orphan(container_id), f"remove {container_id}")
            case table_queue.ApplyUpdate(network_id):
                self._spawn(runner.apply_update(effect), f"network {network_id}")
            case (
                task_events.AttachNetwork()
                | task_events.CreateContainer()
                | task_events.UpdateContainer()
                | task_events.StartContainer()
                | task_events.ClosePorts()
                | task_events.SignalContainer()
                | task_events.DetachNetwork()
                | task_events.RemoveContainer()
            ):
                self._spawn(runner.perform(effect, ticket), f"{type(effect).__name__} {effect.task_id}")

    def _action_ended(self, task_id: str, kind: ActionKind, done: asyncio.Task[None]) -> None:
        self._cancellable.pop(task_id, None)
        if done.cancelled():
            failure = task_events.ActionFailure(task_events.FailureKind.TRANSIENT, f"{kind} was cancelled")
            self._inbox.put_nowait(task_events.ActionFinished(task_id, kind, failure=failure))

    def _spawn(self, coroutine: Coroutine[None, None, None], name: str) -> asyncio.Task[None]:
        return self._group.create_task(coroutine, name=name)
