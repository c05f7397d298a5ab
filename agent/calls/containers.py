"""Lists, pauses, stops, kills and removes the containers of this node, and reads their logs."""

# shell: works with containers, and waits for them

import asyncio
import time
from collections.abc import AsyncGenerator, Coroutine, Iterable, Mapping, Sequence
from contextlib import aclosing
from typing import Any

from agent.logs.log_reader import read_runs, with_records
from agent.runtime.runtime import ContainerFacts, ContainerState, Exit, ObservedContainer
from agent.session.messages import LogSelection
from agent.tasks.events import PauseChanged, StopPlanned
from agent.tasks.lifecycle import Goal
from agent.tasks.one_offs import is_restarting, runs_by_owner
from agent.tasks.restore import grace_period_ms
from agent.tasks.task_record import TaskRecord
from covey import limits
from covey.errors import FailedPrecondition, InvalidArgument, NotFound, Unavailable
from covey.io import call_errors
from covey.io.waiting import Poll, within
from covey.model.containers.container_lifecycle import check_request
from covey.model.containers.signals import signal_number
from covey.model.networks.predefined import BRIDGE
from covey.model.objects import Network
from covey.model.one_offs import OneOffState
from covey.model.specs import NetworkSpec
from covey.v1 import objects_pb2
from covey.v1.containers_pb2 import ContainerDetails, ContainerList, ContainerPhase, LogLines
from covey.v1.exec_pb2 import Exited
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.wire.codec import from_message, to_message

from .container_details import ContainerDescriber
from .node_parts import NodeParts
from .received_call import Operations, ReceivedCall

CONTAINERS_PER_MESSAGE = 50
# For the agent to note and save the end of a container that was stopped by hand.
CONTAINER_END_NOTICE_S = 10.0
CONTAINER_REMOVAL_CHECK_S = 0.5  # how often `docker wait` looks whether a container is gone

_KILL = signal_number("KILL")
_SIGNAL_MAX = 64
_FOREVER_MS = 10**12


class ContainerOperations:
    """What calls can do with containers as a whole.

    What a call has begun to stop or remove is finished, even if the caller hangs up.
    """

    def __init__(self, node: NodeParts) -> None:
        self._node = node
        self._describer = ContainerDescriber(node.tasks)
        self._under_way = set[asyncio.Task[Any]]()

    def operations(self) -> Operations:
        """List the operations."""
        return {
            "list_containers": self.list,
            "stop_container": self.stop,
            "signal_container": self.signal,
            "pause_container": self.pause,
            "report_restart": self.report_restart,
            "wait_container": self.wait,
            "remove_container": self.remove,
            "read_container_log": self.read_log,
            "watch_containers": self.watch,
        }

    async def list(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Describe the containers that a call asks for: a few at a time, so that other work goes on."""
        runtime, records, asked = self._node.runtime, self._node.tasks.records, call.request.list_containers
        sizes, most = asked.sizes, CONTAINERS_PER_MESSAGE
        named = self._named(call)
        observed = {each.id: each for each in await runtime.list(each.task.id for each in named)}
        running = {id: each for id, each in observed.items() if each.state is ContainerState.RUNNING}
        if asked.active_only:
            named = [
                each
                for each in named
                if each.task.id in running or (each.one_off and self._may_restart(each))
            ]
        selected, kept = [each.task for each in named], runtime.kept.containers
        wanted = sorted(each.id for each in selected if each.id in observed and each.service_id not in kept)
        owners = sorted({each.service_id for each in selected} & kept.keys())
        if call.task_id and not (wanted or owners):
            raise NotFound(f"task {call.task_id} has no container on this node")
        if asked.states_only:
            yield _states(
                [running[each.id] for each in selected if each.id in running], len(wanted) + len(owners)
            )
            return
        for start in range(0, len(wanted), most):
            part = [observed[id] for id in wanted[start : start + most]]
            facts = await runtime.describe([each.id for each in part], sizes=sizes)
            yield self._answer(
                self._describer.details(each, record, facts.get(each.id, ContainerFacts()))
                for each in part
                if (record := records.get(each.id)) is not None  # it may have gone meanwhile
            )
        for start in range(0, len(owners), most):
            ids = [id for id in owners[start : start + most] if id in runtime.kept.containers]
            yield await self._one_offs(await runtime.kept.describe(ids, sizes=sizes))

    def _named(self, call: ReceivedCall) -> Sequence[TaskRecord]:
        """A search by name looks at every task here, so the cheapest conditions come first."""
        records, kept = self._node.tasks.records, self._node.runtime.kept.containers
        if task_id := call.task_id:
            records = {task_id: records[task_id]} if task_id in records else {}
        if not (names := tuple(call.request.list_containers.names)):
            return tuple(records.values())
        ids = tuple(name.rpartition(".")[2] for name in names)  # a task's name ends with its id
        return [
            each
            for id, each in records.items()
            if id.startswith(ids)
            or ((each.one_off or each.task.service_id in kept) and self._is_named(each, names))
        ]

    def _is_named(self, one_off: TaskRecord, names: tuple[str, ...]) -> bool:
        revision = self._node.tasks.revision_of(one_off)
        return revision is None or revision.spec.name in names or one_off.task.service_id.startswith(names)

    def _may_restart(self, record: TaskRecord) -> bool:
        revision = self._node.tasks.revision_of(record)
        return revision is not None and is_restarting(record, revision.spec, None)

    async def _one_offs(self, facts: Mapping[str, ContainerFacts]) -> NodeCallResponse:
        kept, records = self._node.runtime.kept.containers, self._node.tasks.records.values()
        runs = runs_by_owner(each for each in records if each.one_off and each.task.service_id in facts)
        ids = [each[-1].task.id for each in runs.values()]
        ids += [last.container_id for id in facts if id in kept and (last := kept[id].last_run)]
        containers = {each.id: each for each in await self._node.runtime.list(ids)}
        return self._answer(
            self._describer.of_one_off(kept[id], runs[id][-1], containers, each)
            for id, each in facts.items()
            if id in kept and id in runs
        )

    def _answer(self, containers: Iterable[ContainerDetails]) -> NodeCallResponse:
        answer = NodeCallResponse(containers=ContainerList())
        answer.containers.containers.extend(containers)  # a list of its own would be copied once more
        bridge = Network(
            BRIDGE, spec=NetworkSpec(BRIDGE, driver=BRIDGE), subnets=self._node.networks.gateway_subnets()
        )
        network = to_message(bridge, objects_pb2.Network)
        for each in answer.containers.containers:
            each.networks.append(network)
            each.log_path = str(self._node.runtime.log_path(each.id))
            each.gateway_addresses.extend(self._node.networks.gateway_addresses(each.id))
        return answer

    async def pause(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Freeze a one-off task, or let it go on."""
        container, paused = await self._running(call), call.request.pause_container.paused
        if not (owner_id := self._node.owner_of(container.id)):
            raise FailedPrecondition(
                "a paused task of a service would still get requests; use `covey service stop`"
            )
        state = OneOffState.PAUSED if container.paused else OneOffState.RUNNING
        check_request(owner_id, state, "pause" if paused else "unpause")
        await self._node.runtime.set_paused(container.id, paused=paused)
        self._node.tell_tasks(PauseChanged(container.id, paused))
        self._node.events.tell(container.id, "pause" if paused else "unpause")
        yield NodeCallResponse()

    # --- the end of containers -------------------------------------------------------------------------

    async def stop(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Stop a container by its stop signal, and by SIGKILL after its grace period."""
        container, wanted = await self._running(call), call.request.stop_container
        record = self._node.tasks.records.get(container.id)
        grace_ms = record.grace_ms if record is not None else limits.stop_grace_ns // 1_000_000
        if wanted.HasField("grace_ms"):
            grace_ms = wanted.grace_ms
        number = _checked(wanted.signal or signal_number(container.stop_signal))
        if not wanted.awaits_managers or record is None or record.goal >= Goal.STOP:
            yield _exited(await self._finish(self._stop(container.id, number, grace_ms)))
            return
        usual = StopPlanned(
            container.id, container.stop_signal, grace_period_ms(self._node.tasks.revision_of(record))
        )
        self._node.tell_tasks(
            StopPlanned(container.id, str(int(number)), grace_ms if grace_ms >= 0 else _FOREVER_MS)
        )
        try:
            yield NodeCallResponse()
            yield _exited(await self._node.runtime.wait(container.id))
        finally:
            self._node.tell_tasks(usual)

    async def _stop(self, container_id: str, signal: int, grace_ms: int) -> Exit:
        runtime = self._node.runtime
        try:
            await self._signal(container_id, signal)
            # Less than nothing is forever, as with Docker.
            async with asyncio.timeout(grace_ms / 1000 if grace_ms >= 0 else None):
                exit = await runtime.wait(container_id)
        except TimeoutError:
            exit = await self._kill(container_id)
        await self._noticed(container_id)
        self._node.events.tell(container_id, "stop")
        return exit

    async def _kill(self, container_id: str) -> Exit:
        await self._signal(container_id, _KILL)
        try:
            async with asyncio.timeout(limits.task_action_timeout_s):
                return await self._node.runtime.wait(container_id)
        except TimeoutError:
            raise Unavailable(
                f"container {container_id} did not exit after SIGKILL; a process in it may be "
                "waiting for a disk or a file server that does not answer"
            ) from None

    async def signal(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Send a signal to a container's first process."""
        container = await self._running(call)
        await self._signal(container.id, _checked(call.request.signal_container.signal))
        yield NodeCallResponse()

    async def _signal(self, container_id: str, signal: int) -> None:
        await self._node.runtime.signal(container_id, signal)
        if self._node.owner_of(container_id):  # a signal ends a pause
            self._node.tell_tasks(PauseChanged(container_id, paused=False))
        self._node.events.tell(container_id, "kill", signal=str(int(signal)))

    async def wait(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Wait for the end of a container, and perhaps for its removal."""
        if owner_id := call.request.wait_container.one_off_id:
            while owner_id in self._node.runtime.kept.containers:
                await within(CONTAINER_REMOVAL_CHECK_S, self._node.events.removal.wait())
            return
        container = await self._find(call)
        exit = await self._node.runtime.wait(container.id)
        while call.request.wait_container.removed:
            if not await self._node.runtime.list([container.id]):
                break
            await asyncio.sleep(CONTAINER_REMOVAL_CHECK_S)
        yield _exited(exit)

    async def remove(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Remove a container whose task has ended. With `force`, kill it first."""
        container = await self._find(call)
        if container.state is ContainerState.CREATED:
            raise FailedPrecondition(
                f"container {container.id} is about to start; stop its service, or remove it once it runs"
            )
        if container.state is ContainerState.RUNNING and not call.request.remove_container.force:
            raise FailedPrecondition(f"container {container.id} is running; stop it first, or use force")
        await self._finish(self._remove(container, force=call.request.remove_container.force))
        yield NodeCallResponse()

    async def _remove(self, container: ObservedContainer, *, force: bool = False) -> None:
        """Remove a container once it is on disk how it ended: nothing else shows that. With `force`, in any case."""
        if container.state is ContainerState.RUNNING:
            await self._kill(container.id)
        await self._noticed(container.id)
        try:
            await self._node.wait_saved()
        except Unavailable:
            if not force:
                raise
        await self._node.runtime.remove(container.id)
        self._node.container_removed(container.id)
        self._node.events.removed(container.id)

    async def _noticed(self, container_id: str) -> None:
        """Wait until the agent has noted the end of a container. It may have much to do."""
        poll = Poll(0.01, CONTAINER_END_NOTICE_S)
        while not self._node.tasks.has_ended(container_id):
            if not await poll.again():
                raise Unavailable(
                    f"the agent has not recorded the exit of container {container_id} yet; try again"
                )

    async def _finish(self, work: Coroutine[Any, Any, Any]) -> Any:
        """Do something to its end, even if the caller hangs up."""
        task = asyncio.create_task(work)
        self._under_way.add(task)
        task.add_done_callback(self._under_way.discard)
        return await call_errors.shielded("a call about a container", task)

    async def _running(self, call: ReceivedCall) -> ObservedContainer:
        container = await self._find(call)
        if container.state is not ContainerState.RUNNING:
            raise FailedPrecondition(f"container {container.id} is not running")
        return container

    async def _find(self, call: ReceivedCall) -> ObservedContainer:
        if found := await self._node.runtime.list([call.task_id]):
            return found[0]
        raise NotFound(f"task {call.task_id} has no container on this node")

    # --- logs and events -------------------------------------------------------------------------------

    async def read_log(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Send the lines of a container's log."""
        wanted, runtime = call.request.read_container_log, self._node.runtime
        options = from_message(wanted.options, LogSelection)
        until_ns = wanted.until_ns
        if owner_id := self._node.owner_of(call.task_id):
            paths = await asyncio.to_thread(runtime.kept.logs, owner_id)
        else:
            paths = {call.task_id: runtime.log_path((await self._find(call)).id)}

        def ended(task_id: str) -> bool:
            return self._node.tasks.has_ended(task_id) or 0 < until_ns < time.time_ns()

        async with aclosing(read_runs(paths, options, ended)) as batches:
            async for batch in batches:
                part = [each for each in batch if not until_ns or each[0].at_ns <= until_ns]
                if part:
                    lines = with_records(LogLines(), part, self._node.tasks.node.node_id)
                    yield NodeCallResponse(log_lines=lines)
                if len(part) < len(batch):
                    return

    async def report_restart(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Publish a restart. This node has only seen a stop and a start."""
        self._node.events.tell(call.request.report_restart.one_off_id, "restart")
        yield NodeCallResponse()

    async def watch(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Send what happens on this node, until the caller hangs up."""
        async with aclosing(self._node.events.watch(call.request.watch_containers.since_ns)) as events:
            async for event in events:
                yield NodeCallResponse(container_event=event)


def _states(running: Sequence[ObservedContainer], total: int) -> NodeCallResponse:
    found = [
        ContainerDetails(phase=ContainerPhase.CONTAINER_PHASE_RUNNING, paused=each.paused) for each in running
    ]
    found += [ContainerDetails()] * (total - len(running))
    return NodeCallResponse(containers=ContainerList(containers=found))


def _checked(signal: int) -> int:
    if not 1 <= signal <= _SIGNAL_MAX:
        raise InvalidArgument(f"{signal} is not a signal; use 1 to {_SIGNAL_MAX}")
    return signal


def _exited(exit: Exit) -> NodeCallResponse:
    return NodeCallResponse(exited=Exited(code=exit.code, reason=exit.reason))
