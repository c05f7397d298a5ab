"""Performs the actions of tasks: one coroutine for each, whose end becomes an event."""

import asyncio
import logging
import os
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Protocol

from msgspec.structs import replace

from agent.dns.names import Names
from agent.dns.resolv_conf import resolv_conf
from agent.health.health_checks import Probe, ProbeFinished
from agent.images.images import Images, LocalImage
from agent.logs.forwarding.forwarder import LogForwarder
from agent.network.networks import Networks, Sandbox
from agent.runtime.runtime import CommandNotStarted, ExecResult, Exit, Runtime
from agent.tasks.container_files import hosts_file, own_addresses
from agent.tasks.events import (
    Action,
    ActionFailure,
    ActionFinished,
    ActionResult,
    AttachedNetwork,
    AttachNetwork,
    ClosePorts,
    ContainerExited,
    CreateContainer,
    DetachNetwork,
    DrainConnections,
    DrainTimedOut,
    FailureKind,
    FetchFiles,
    InspectVolumes,
    LimitPorts,
    MonitorEnded,
    PortsScanned,
    PullDelayed,
    PullImage,
    RemoveContainer,
    ScanPorts,
    SignalContainer,
    StartContainer,
    UpdateContainer,
    VolumesInspected,
)
from agent.tasks.lifecycle import ActionKind
from agent.tasks.table_queue import ApplyUpdate, UpdateApplied
from agent.tasks.task_files import FetchedFile, WantedFile
from agent.volumes.volume_errors import VolumeAwaited, VolumeLost
from covey import limits
from covey.errors import (
    AlreadyExists,
    CoveyError,
    FailedPrecondition,
    NotFound,
    PermissionDenied,
    Refused,
    Unavailable,
)
from covey.io.host_mounts import NotMounted
from covey.io.logs import RepeatFilter
from covey.model.one_offs import NO_COMMAND
from covey.model.reasons import TaskReason
from covey.model.specs import RegistryAuth
from covey.model.states import PullPolicy

from .action_stats import ActionStats
from .database_scan import inspect_container
from .start_holds import StartHolds
from .write_watcher import WriteWatcher

log = logging.getLogger(__name__)

_PULL_DELAY_CHECK_S = 2.0
_ACTS: dict[type[Action], ActionKind] = {
    PullImage: ActionKind.PULL,
    AttachNetwork: ActionKind.ATTACH,
    FetchFiles: ActionKind.FETCH,
    CreateContainer: ActionKind.CREATE,
    UpdateContainer: ActionKind.UPDATE,
    StartContainer: ActionKind.START,
    ClosePorts: ActionKind.CLOSE_PORTS,
    DrainConnections: ActionKind.DRAIN,
    DetachNetwork: ActionKind.DETACH,
    RemoveContainer: ActionKind.REMOVE,
}


class WriteBarrier(Protocol):
    """Waits for writes to the database."""

    async def wait_durable(self, ticket: int) -> None:
        """Wait until every `put` up to `ticket` is on disk."""
        ...


FetchLogin = Callable[[str], Awaitable[RegistryAuth | None]]
FetchFromManagers = Callable[[str, Sequence[WantedFile]], Awaitable[tuple[FetchedFile, ...]]]


@dataclass(frozen=True, slots=True)
class ActionRunner:
    """Performs actions with the parts of the node that tasks need.

    `fetch_files` gets a task's secrets and configs, and `fetch_login` the login for its image's registry.
    `post` takes the resulting events. `pull_from_cluster` gets an image that the cluster keeps.
    """

    runtime: Runtime
    images: Images
    networks: Networks
    names: Names
    database: WriteBarrier
    fetch_files: FetchFromManagers
    fetch_login: FetchLogin
    post: Callable[
        [
            ActionFinished
            | PullDelayed
            | ContainerExited
            | MonitorEnded
            | PortsScanned
            | ProbeFinished
            | UpdateApplied
            | VolumesInspected
        ],
        None,
    ]
    pull_from_cluster: Callable[[str], Awaitable[LocalImage]]
    forwarder: LogForwarder
    writes: WriteWatcher
    _failures: RepeatFilter = field(default_factory=RepeatFilter)
    stats: ActionStats = field(default_factory=ActionStats)
    start_holds: StartHolds = field(default_factory=StartHolds)
    _limits_due: dict[str, LimitPorts] = field(default_factory=dict[str, LimitPorts])  # by task

    async def perform(self, action: Action, ticket: int) -> None:
        """Perform `action`; posts one ActionFinished.

        Some actions cannot be undone: a start, and the removal of a container that shows how a task ended. They first
        wait until everything decided before them (up to `ticket`) is on disk. Other actions are simply done again after
        a crash. If this is cancelled, it posts nothing: the caller does.
        """
        kind = action.kind if isinstance(action, SignalContainer) else _ACTS[type(action)]
        log.debug("task %s: %s", action.task_id, kind)
        result: ActionResult = None
        failure: ActionFailure | None
        begun_s = time.monotonic()
        try:
            failure = await self._wait_durable(ticket) if _needs_durable(action) else None
            if failure is None:
                async with asyncio.timeout(_timeout_s(action)):
                    result = await self._do(action)
        except TimeoutError:
            text = f"could not {kind} within {limits.task_action_timeout_s:g} s"
            failure = ActionFailure(FailureKind.TRANSIENT, text)
        except (CoveyError, OSError) as error:
            failure = _to_failure(error, kind)
        except Exception as error:
            log.exception("task %s: could not %s because of a bug in Covey", action.task_id, kind)
            failure = ActionFailure(FailureKind.FATAL, f"could not {kind}: internal error: {error!r}")
        if failure is None:
            self.stats.succeeded[kind].add(time.monotonic() - begun_s)
        else:
            self.stats.failed[kind] += 1 if failure.kind is not FailureKind.BLOCKED else 0
            line = f"task {action.task_id}: could not {kind}: {failure.text}"
            if self._failures.is_new(line):
                log.info("%s", line)
        self.post(ActionFinished(action.task_id, kind, result, failure))

    async def _wait_durable(self, ticket: int) -> ActionFailure | None:
        try:
            await self.database.wait_durable(ticket)
        except CoveyError as error:
            return ActionFailure(FailureKind.NOT_ATTEMPTED, str(error))
        return None

    async def _do(self, action: Action) -> ActionResult:
        match action:
            case PullImage():
                with self._reporting_delays(action):
                    return await self._pull(action)
            case AttachNetwork(_, None, shared):
                return AttachedNetwork(shared)
            case AttachNetwork(task_id, Sandbox() as sandbox):
                netns = await self.networks.attach(sandbox)
                return AttachedNetwork(netns, self.networks.gateway_addresses(task_id))
            case FetchFiles(task_id, files):
                return await self.fetch_files(task_id, files)
            case CreateContainer(task_id, container):
                await self.forwarder.check(container.log_origin)
                pid = await self._create(action)
                self.forwarder.add(task_id, container.log_origin)
                return pid
            case UpdateContainer():
                await self._update(action)
            case StartContainer():
                return await self._start(action)
            case ClosePorts(task_id):
                await self.networks.close_ports(task_id)
            case DrainConnections():
                return await self._drain(action)
            case SignalContainer(task_id, _, number):
                await self.runtime.signal(task_id, number)
            case DetachNetwork(task_id):
                self.names.drop_resolver(task_id)
                await self.networks.detach(task_id)
            case RemoveContainer(task_id):
                self.forwarder.before_removal(task_id)
                await self.runtime.remove(task_id)
        return None

    @contextmanager
    def _reporting_delays(self, action: PullImage) -> Iterator[None]:
        """Keep the task's status current with why its pull waits."""
        loop, reported = asyncio.get_running_loop(), ""
        timer: asyncio.TimerHandle

        def check() -> None:
            nonlocal reported, timer
            if (text := self.images.delay(action.reference)) != reported:
                self.post(PullDelayed(action.task_id, reported := text))
            timer = loop.call_later(_PULL_DELAY_CHECK_S, check)

        timer = loop.call_later(_PULL_DELAY_CHECK_S, check)
        try:
            yield
        finally:
            timer.cancel()
            if reported:
                self.post(PullDelayed(action.task_id, ""))

    async def _pull(self, action: PullImage) -> LocalImage:
        """Pull the image, with the cluster's login if the service has no credentials of its own."""
        if action.known is not None and await asyncio.to_thread(all, map(os.path.isdir, action.known.layers)):
            return action.known
        if action.from_cluster:
            return await self.pull_from_cluster(action.reference)
        problems = list[str]()

        async def find_login() -> RegistryAuth | None:
            if action.policy is PullPolicy.NEVER:
                raise FailedPrecondition(
                    f"image {action.reference} is not on this node, and the service has --pull never; pull it with "
                    "`covey image pull`"
                )
            if action.auth is not None:
                return action.auth
            try:
                return await self.fetch_login(action.task_id)
            except CoveyError as error:  # most images need no login
                problems.append(str(error))
                return None

        try:
            if action.policy is PullPolicy.ALWAYS:
                return await self.images.pull(action.reference, await find_login())
            return await self.images.ensure(action.reference, find_login)
        except PermissionDenied as error:
            if problems:
                raise Unavailable(
                    f"{error}; cannot get the cluster's registry login from any manager: {problems[0]}"
                ) from error
            raise

    async def _create(self, action: CreateContainer) -> int:
        """Create the container while the DNS server opens its sockets."""
        if action.resolver is not None:
            self.names.set_resolver(action.resolver)
        try:
            pid = await self.runtime.create(action.container)
        except AlreadyExists:  # left by an earlier try, and never started: else the agent would know it
            await self.runtime.remove(action.task_id)
            pid = await self.runtime.create(action.container)
        if action.resolver is None:
            return pid
        try:
            await self.names.wait_resolver(action.task_id)
        except CoveyError:
            await self.runtime.remove(action.task_id)
            raise
        return pid

    async def _start(self, action: StartContainer) -> int:
        await self.start_holds.wait_released(action.task_id)
        if action.sandbox is not None:
            await self.networks.attach(action.sandbox)
        if action.manages:
            await self.networks.leave_alone(action.manages)
        return await self.runtime.start(action.task_id)

    async def _update(self, action: UpdateContainer) -> None:
        task_id, files = action.task_id, dict[str, str]()
        if action.sandbox is not None:
            await self.networks.attach(action.sandbox)
            addresses = own_addresses(action.sandbox, self.networks.gateway_addresses(task_id))
            for facts in (await self.runtime.describe([task_id])).values():
                files["hosts"] = hosts_file(facts.hostname, addresses, action.extra_hosts, action.node)
            if action.resolver is None:
                self.names.drop_resolver(task_id)
            elif not action.sandbox.self_managed:  # a VPN client may have written its own servers there
                files["resolv.conf"] = resolv_conf(action.resolver)
        if action.resolver is not None:  # also on the same networks: it has the container's name
            self.names.set_resolver(action.resolver)
            await self.names.wait_resolver(task_id)
        await self.runtime.update(task_id, action.limits, files)

    async def _drain(self, drain: DrainConnections) -> DrainTimedOut | None:
        """Wait until the container's connections have ended, or the drain time is over."""
        if not drain.withdrawn:
            log.warning(
                "task %s is stopped, but some node may still send it requests, which would be lost: the managers did "
                "not confirm within %d ms that none does; check for a node that is overloaded or has no agent running",
                *(drain.task_id, limits.withdrawal_wait_ms),
            )
        try:
            async with asyncio.timeout(drain.drain_time_ms / 1000):
                await self.networks.wait_drained(drain.pid)
        except TimeoutError:
            log.info(
                "task %s: connections are still open after its drain time of %d ms, and will be closed",
                *(drain.task_id, drain.drain_time_ms),
            )
            return DrainTimedOut(drain.drain_time_ms)
        return None

    async def probe(self, probe: Probe) -> None:
        """Run a health check; posts one ProbeFinished."""
        result: ExecResult | None = None
        trouble = ""
        try:
            result = await self.runtime.exec(probe.task_id, probe.argv, probe.timeout_ms / 1000)
        except (CoveyError, OSError) as error:
            trouble = str(error) or repr(error)
            log.info("task %s: the health check cannot be run: %s", probe.task_id, trouble)
        except Exception as error:
            log.exception("task %s: the health check failed because of a bug in Covey", probe.task_id)
            trouble = f"internal error: {error!r}"
        self.stats.count_check(result)
        self.post(ProbeFinished(probe.task_id, result, trouble))

    async def scan_ports(self, scan: ScanPorts) -> None:
        """Read on which ports a container listens; posts one PortsScanned."""
        try:
            found = await self.networks.listeners(scan.pid)
        except CoveyError as error:
            found = None
            if self._failures.is_new(line := f"task {scan.task_id}: {error}"):
                log.warning("%s", line)
        self.post(PortsScanned(scan.task_id, found))

    async def inspect_volumes(self, inspect: InspectVolumes) -> None:
        """Search a container for database servers; posts one VolumesInspected.

        It has no timeout, so a file server that hangs takes only one thread. An update that waits for it has a deadline.
        """
        task_id = inspect.task_id
        try:
            pids = await self.runtime.processes(task_id)
            if (facts := (await self.runtime.describe([task_id])).get(task_id)) is None:
                raise NotFound(f"container {task_id} is gone")
            result = await inspect_container(self.runtime.open_files(task_id), inspect, facts, pids)
            if result.inspection is not None:
                unwritten = await self.writes.scan(task_id)
                result = replace(result, inspection=replace(result.inspection, unwritten_targets=unwritten))
        except (CoveyError, OSError) as error:
            result = VolumesInspected(task_id, error=str(error) or repr(error))
            if self._failures.is_new(
                line := f"task {task_id}: cannot check its volumes for a database: {error}"
            ):
                log.info("%s", line)
        self.post(result)

    async def watch(self, task_id: str) -> None:
        """Wait for the container's end, however long that takes; posts ContainerExited, perhaps after MonitorEnded."""
        while True:
            try:
                if await self.runtime.outlives_monitor(task_id):
                    log.warning("task %s: its conmon has exited, so its output is lost; stopping it", task_id)
                    self.post(MonitorEnded(task_id))
                exit = await self.runtime.wait(task_id)
            except NotFound as error:
                exit = Exit(None, reason=str(error))
            except (CoveyError, OSError) as error:
                log.warning("task %s: cannot watch the container, trying again: %s", task_id, error)
                await asyncio.sleep(limits.task_retry_delay_ms / 1000)
                continue
            self.post(ContainerExited(task_id, exit, await self.writes.scan_ended(task_id)))
            return

    async def limit_ports(self, limit: LimitPorts) -> None:
        """Apply a task's allow list, trying again until that works or a newer one has come."""
        task_id, due = limit.task_id, self._limits_due
        due[task_id] = limit
        while due.get(task_id) is limit:
            try:
                await self.networks.limit_ports(task_id, limit.allow_from, closed=limit.closed)
            except (CoveyError, OSError) as error:
                line = f"task {task_id}: its allow list is not applied yet, trying again: {error}"
                if self._failures.is_new(line):
                    log.error("%s", line)
                await asyncio.sleep(limits.task_retry_delay_ms / 1000)
            else:
                if due.get(task_id) is limit:
                    del due[task_id]

    async def apply_update(self, apply: ApplyUpdate) -> None:
        """Apply a network's update to the kernel and the DNS server; posts one UpdateApplied."""
        update, error = apply.update, ""
        try:
            if update.removed:
                self.names.drop_table(apply.network_id)
                await self.networks.forget(apply.network_id)
            if update.network is not None:
                await self.networks.learn(update.network)
            if update.table is not None:
                await self.networks.apply(update.table)
                # Not before: whoever gets a new address must be able to reach it.
                self.names.set_table(update.table)
        except (CoveyError, OSError) as fault:
            error = str(fault) or repr(fault)
        except Exception as fault:
            log.exception("network %s: the update failed because of a bug in Covey", apply.network_id)
            error = f"internal error: {fault!r}"
        self.post(UpdateApplied(apply.network_id, error))

    async def remove_orphan(self, container_id: str) -> None:
        """Remove a container that belongs to no task. If that fails, the agent tries again at its next start."""
        self.forwarder.before_removal(container_id)
        try:
            await self.runtime.remove(container_id)
        except (CoveyError, OSError) as error:
            log.error("container %s, which belongs to no task, could not be removed: %s", container_id, error)


def _needs_durable(action: Action) -> bool:
    """Whether the action cannot be undone, so that everything before it must be on disk."""
    return isinstance(action, StartContainer) or (
        isinstance(action, RemoveContainer) and not action.forgotten
    )


def _timeout_s(action: Action) -> float | None:
    """How long an action may take. None for those that have limits of their own."""
    limited = isinstance(action, PullImage | FetchFiles | DrainConnections)
    return None if limited else limits.task_action_timeout_s


def _to_failure(error: Exception, kind: ActionKind) -> ActionFailure:
    text = str(error) or repr(error)
    if kind is ActionKind.FETCH and not isinstance(error, Refused):
        return ActionFailure(FailureKind.NOT_ATTEMPTED, text)  # however long it takes until a manager answers
    if kind is ActionKind.FETCH and isinstance(error, PermissionDenied):
        return ActionFailure(FailureKind.TRANSIENT, text)  # usually because the task is to stop
    if isinstance(error, NotMounted):
        return ActionFailure(FailureKind.BLOCKED, f"waits for a disk: {text}", reason=TaskReason.AWAITS_MOUNT)
    if isinstance(error, VolumeLost):
        return ActionFailure(
            FailureKind.BLOCKED, f"waits for its data: {text}", reason=TaskReason.VOLUME_LOST
        )
    if isinstance(error, VolumeAwaited):
        return ActionFailure(FailureKind.BLOCKED, f"waits for its data: {text}", reason="")
    if isinstance(error, CommandNotStarted):
        reason = (
            TaskReason.COMMAND_NOT_FOUND if error.code == NO_COMMAND else TaskReason.COMMAND_NOT_EXECUTABLE
        )
        return ActionFailure(FailureKind.FATAL, text, reason=reason)
    if isinstance(error, Refused):
        denied = kind is ActionKind.PULL and isinstance(error, PermissionDenied)
        return ActionFailure(FailureKind.FATAL, text, denied=denied)
    return ActionFailure(FailureKind.TRANSIENT, text)
