"""Many stand-ins for agents in one process: `python -m tests.bench.stand_ins MANAGER`.

Each joins like a host, and has its own certificate, its own mTLS connection and the agent's own `ManagerSession`. It has
no containers and no kernel: a table is in force at once, and a task runs once the tables of its node have come.

The process reads one `Order` from each line of its input, answers it with a line of `Counts`, and ends with its input.
"""

import asyncio
import os
import resource
import sys
import time
from collections import Counter, deque
from collections.abc import Callable, Coroutine, Sequence
from random import Random

import msgspec
from msgspec import Struct, field
from msgspec.structs import replace

from agent.session import events, manager_session, manager_streams
from agent.session.manager_session import ManagerSession, SessionPhase
from agent.session.manager_streams import ManagerStreams
from agent.session.messages import Heartbeat
from covey import limits
from covey.feature_level import FEATURE_LEVEL
from covey.identity import NodeIdentity
from covey.identity.certificates import new_key
from covey.model.assignments import Assignments, TaskReport, VolumeReport
from covey.model.networks.tables import EndpointRow
from covey.model.objects import NodeDescription, NodeNetworking, TaskStatus
from covey.model.services.autoscaling import UsageSample
from covey.model.specs import Platform, Resources
from covey.model.states import Availability, TaskState
from covey.statemachine import Tick
from covey.wire.channel import connect_control
from covey.wire.codec import from_message
from manager.gc_tuning import freeze_survivors
from node.manager_client import join

SUBNET = "10.78.0.0/16"  # of their addresses
CONNECTIONS = 10  # of each task
JOINS_AT_ONCE = 40
LAG_CHECK_MS = 20
SHARED_RESULTS_MAX = 5_000


class Order(Struct):
    """Let `join` more hosts join with `token`, or let `silence` of them lose power. Neither: only count."""

    join: int = 0
    token: str = ""
    silence: int = 0


class Counts(Struct):
    """`totals` only grow: see `Fleet.totals`."""

    connected: int = 0
    running: int = 0
    cpu_s: float = 0.0
    totals: dict[str, int] = field(default_factory=dict)


def address(number: int) -> str:
    return f"10.78.{number // 250}.{1 + number % 250}"


def description(number: int) -> NodeDescription:
    return NodeDescription(
        hostname=f"s{number}",
        platform=Platform(os="linux", architecture=os.uname().machine),
        feature_level=FEATURE_LEVEL,
        resources=Resources(nano_cpus=8 * 10**9, memory_bytes=1 << 35),
        data_address=address(number),
        networking=NodeNetworking(keeps_client_address=True),
        boot_id=f"b{number}",
    )


def now_ms() -> int:
    return time.monotonic_ns() // 1_000_000


class StandIn:
    """One node."""

    def __init__(
        self, number: int, identity: NodeIdentity, managers: tuple[str, ...], fleet: "Fleet"
    ) -> None:
        self.session = ManagerSession(description(number), managers, Random(number))
        self.states: dict[str, TaskState] = {}
        self._to_start: dict[str, TaskState] = {}
        self._to_stop: dict[str, int] = {}  # with the time until which each waits to be withdrawn
        self._revisions: dict[str, str] = {}  # by task
        self._sampled: set[str] = set()
        self._sample_at_ms = 0
        self._fleet, self._totals, self._lag_ms = fleet, fleet.totals, fleet.lag_ms
        self._streams = ManagerStreams(lambda to: connect_control(to, identity), fleet.spawn, self._post)
        self._inbox: deque[events.Event] = deque()
        self._timer: asyncio.TimerHandle | None = None
        self._silent = False
        self._turn()

    def fall_silent(self) -> None:
        """Say nothing any more, and close nothing, like a host without power."""
        self._silent = True

    def _post(self, event: events.Event) -> None:
        self._inbox.append(event)
        self._turn()

    def _turn(self) -> None:
        if self._silent:
            self._inbox.clear()
            return
        now = now_ms()
        self._allow_for_lag()
        self.session.step(events.ClockRead(time.time_ns()))
        self._perform(self.session.step(Tick(now)))
        self._stop([id for id, until_ms in self._to_stop.items() if until_ms <= now])
        while self._inbox:
            self._perform(self.session.step(self._inbox.popleft()))
            if self._to_start and self.session.networks <= self.session.tables.keys():
                for id, state in self._to_start.items():
                    self._report(id, state)
                self._to_start.clear()
        if self._timer is not None:
            self._timer.cancel()
        wakes = [at for at in (self.session.wake_ms, *self._to_stop.values()) if at is not None]
        self._timer = asyncio.get_running_loop().call_later((min(wakes) - now) / 1000, self._turn)

    def _allow_for_lag(self) -> None:
        """Do not blame the manager for the time that other stand-ins took: a real agent has a host for itself."""
        session, lag_ms, self._lag_ms = self.session, self._fleet.lag_ms - self._lag_ms, self._fleet.lag_ms
        session.deadline_ms += lag_ms
        if session.manager_timeout_at_ms is not None:
            session.manager_timeout_at_ms += lag_ms
        if session.check_ins.round_at_ms is not None:
            session.check_ins.round_at_ms += lag_ms

    def _perform(self, effects: Sequence[events.Effect]) -> None:
        for effect in effects:
            match effect:
                case events.SendToManager(number, message):
                    if isinstance(message, Heartbeat):
                        self._sample()
                    self._totals["messages sent"] += 1
                    self._streams.send(number, message)
                case events.ApplyTable(table, _):
                    self._inbox.append(events.TableInForce(table.network_id, table.version))
                case events.ApplyAssignments(assignments):
                    self._assign(assignments)
                case events.RelistVolumes():
                    self._inbox.append(events.VolumesListed(VolumeReport(is_compared=True)))
                case events.NotifyWithdrawn(task_ids):
                    self._stop(task_ids)
                case events.ApplyMembership():
                    self._inbox.append(events.MembershipApplied(ok=True))
                case events.OpenStream(number, to, relayed):
                    self._streams.open(number, to, relayed)
                case events.CheckIn(to, session_id):
                    self._streams.check_in(to, session_id)
                case events.CloseStream(number, _):
                    self._totals["streams closed"] += 1
                    self._streams.close(number)

    def _sample(self) -> None:
        """Have each task of an autoscaled service use its target, as often as an agent would sample."""
        if self._sampled and now_ms() >= self._sample_at_ms:
            self._sample_at_ms = now_ms() + limits.autoscale_period_ms - self.session.period_ms // 2
            running = [id for id in self._sampled if self.states.get(id) is TaskState.RUNNING]
            samples = tuple(UsageSample(id, connections=CONNECTIONS, running_ms=10**6) for id in running)
            self._totals["samples"] += len(samples)
            self._inbox.append(events.UsageSampled(samples))

    def _assign(self, assignments: Assignments) -> None:
        tasks = assignments.changed.tasks
        self._revisions |= {task.id: task.revision_id for task in tasks}
        scaled = {each.id for each in assignments.changed.revisions if each.spec.autoscale}
        self._sampled |= {
            task_id for task_id, revision_id in self._revisions.items() if revision_id in scaled
        }
        gone = self.states.keys() - {task.id for task in tasks} if assignments.full else ()
        for id in (*gone, *assignments.removed_tasks):
            self._totals["tasks stopped"] += self.states.pop(id, None) is TaskState.RUNNING
            self._to_start.pop(id, None)
            self._to_stop.pop(id, None)
            self._inbox.append(events.TasksDropped((id,)))
        for task in tasks:
            state = self.states.setdefault(task.id, task.status.state)
            if task.desired_state <= TaskState.RUNNING:
                self._to_start[task.id] = task.desired_state
            elif state is TaskState.RUNNING:
                self._to_stop.setdefault(task.id, now_ms() + limits.withdrawal_wait_ms)
            else:
                self._report(task.id, TaskState.SHUTDOWN)

    def _stop(self, task_ids: Sequence[str]) -> None:
        for id in task_ids:
            if (until_ms := self._to_stop.pop(id, None)) is not None:
                self._totals["tasks stopped"] += 1
                self._totals["stopped before withdrawn"] += until_ms <= now_ms()
                self._report(id, TaskState.SHUTDOWN)

    def _report(self, task_id: str, state: TaskState) -> None:
        if self.states[task_id] < state:
            self.states[task_id] = state
            self._totals["tasks started"] += state is TaskState.RUNNING
            status = TaskStatus(state=state, at_ns=time.time_ns())
            self._inbox.append(events.StatusChanged(TaskReport(task_id=task_id, status=status)))


class Fleet:
    """The stand-ins of this process."""

    def __init__(self, manager: str, group: asyncio.TaskGroup) -> None:
        self.totals = Counter[str]()
        self._manager = manager
        self._group = group
        self._alive: list[StandIn] = []
        self._numbered = 0
        self._joining = asyncio.Semaphore(JOINS_AT_ONCE)
        self.lag_ms = 0  # how late this process has been in all
        self._measure_lag(now_ms())

    def _measure_lag(self, due_ms: int) -> None:
        self.lag_ms += max(now_ms() - due_ms, 0)
        asyncio.get_running_loop().call_later(LAG_CHECK_MS / 1000, self._measure_lag, now_ms() + LAG_CHECK_MS)

    def spawn(self, work: Coroutine[None, None, None], name: str) -> asyncio.Task[None]:
        return self._group.create_task(work, name=name)

    def obey(self, order: Order) -> Counts:
        for number in range(self._numbered, self._numbered + order.join):
            self.spawn(self._join(number, order.token), f"join {number}")
        self._numbered += order.join
        for _ in range(order.silence):
            self._alive.pop().fall_silent()
        return Counts(
            connected=sum(each.session.phase is SessionPhase.OPEN for each in self._alive),
            running=sum(list(each.states.values()).count(TaskState.RUNNING) for each in self._alive),
            cpu_s=time.process_time(),
            totals=self.totals,
        )

    async def _join(self, number: int, token: str) -> None:
        async with self._joining:
            joined = await join(token, self._manager, new_key(), f"s{number}", Availability.ACTIVE)
        self._alive.append(StandIn(number, joined.identity, joined.managers, self))


def share_work(totals: Counter[str]) -> None:
    """Have one stand-in decode each row, apply each delta and hash each table for all, and count the messages.

    Real agents do this on a host each. The functions are pure, so the sessions notice nothing.
    """
    unpack, decode = manager_streams.unpack, manager_streams.decode
    apply_delta, table_digest = manager_session.apply_delta, manager_session.table_digest
    results: dict[object, object] = {}
    rows: dict[bytes, EndpointRow] = {}

    def once(key: object, compute: Callable[[], object]) -> object:
        if key not in results:
            if len(results) >= SHARED_RESULTS_MAX:
                results.clear()
            results[key] = compute()
        return results[key]

    def count_and_unpack(message):
        totals["messages received"] += 1
        return unpack(message)

    def decode_table(message, table):
        endpoints = [
            rows.get(data := row.SerializeToString()) or rows.setdefault(data, from_message(row, EndpointRow))
            for row in table.endpoints
        ]
        del table.endpoints[:]
        return replace(decode(message), endpoints=tuple(endpoints))

    def decode_once(message):
        kind, data = message.WhichOneof("kind"), message.SerializeToString()
        totals[kind] += 1
        totals["bytes received"] += len(data)
        if kind in ("table", "table_delta"):
            return once(hash(data), lambda: decode_table(message, getattr(message, kind)))
        return decode(message)

    def apply_delta_once(table, delta):
        if table is None or table.version != delta.applies_to:
            return apply_delta(table, delta)
        return once((delta.network_id, delta.version), lambda: apply_delta(table, delta))

    manager_streams.unpack, manager_streams.decode = count_and_unpack, decode_once
    manager_session.apply_delta = apply_delta_once
    manager_session.table_digest = lambda table: once(
        (table.version, table.network_id), lambda: table_digest(table)
    )


async def serve(manager: str) -> None:
    orders = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(
        lambda: asyncio.StreamReaderProtocol(orders), sys.stdin
    )
    async with asyncio.TaskGroup() as group:
        fleet = Fleet(manager, group)
        share_work(fleet.totals)
        async for line in orders:
            counts = fleet.obey(msgspec.json.decode(line, type=Order))
            print(msgspec.json.encode(counts).decode(), flush=True)
        os._exit(0)  # closing thousands of channels in order takes long, and nobody needs it


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    freeze_survivors()
    asyncio.run(serve(sys.argv[1]))
