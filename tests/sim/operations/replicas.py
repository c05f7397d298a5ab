"""Promises about how many tasks a service has, and how many of them serve."""

from collections.abc import Iterator
from dataclasses import dataclass

from agent.session.events import UsageSampled
from covey import limits
from covey.model.objects import Cluster, Node, Task
from covey.model.services.autoscaling import UsageSample
from covey.model.specs import UpdateConfig
from covey.model.states import Availability, NodeState, ServiceModeKind, UpdateOrder
from manager.store.transaction import Commit
from manager.store.view import View
from tests.sim.checkers import InvariantViolation
from tests.sim.operations.promise import Promise
from tests.sim.operations.stack import CONNECTIONS, REPLICAS_MAX, WINDOW_MS, is_bad, volume_of
from tests.sim.operations.told import Told, Typed, serves, wanted_tasks

_AT_REST_MS = 700  # after a change, the planners have begun their work within this time


def _is_replicated(told: Told) -> bool:
    return told.asked.mode.kind is ServiceModeKind.REPLICATED


def _slots(tasks: list[Task]) -> int:
    return len({task.slot for task in tasks if not task.canary})


class NumberIsKept(Promise):
    """A service has the number of replicas that it was given. Stopped, or with none, it has no canaries either."""

    def soon(self, told: Told) -> Iterator[str]:
        tasks, hold = wanted_tasks(self.world.tables, told), self.world.service(told).hold
        if told.stopped or (_is_replicated(told) and told.replicas == 0):
            if tasks := [task for task in tasks if not task.status.state.terminal]:
                yield f"is {'stopped' if told.stopped else 'scaled to 0'}, and has {len(tasks)} tasks"
        elif _is_replicated(told) and not (hold and not hold.serving_revision_id):
            allowed = range(1, REPLICAS_MAX + 1) if told.replicas is None else (told.replicas,)
            if told.replicas is None and told.is_on_trial:
                allowed = range(REPLICAS_MAX + 1)  # a suspension may end only with the promotion
            if _slots(tasks) not in allowed:
                yield f"has {_slots(tasks)} replicas{' during its trial' * told.is_on_trial}, not {told.replicas}"

    def eventually(self, told: Told) -> Iterator[str]:
        if told.asked.mode.kind.job or told.stopped or self.world.is_stuck(told):
            return
        if not self.world.service(told).update_status.state.paused:
            running = {each.task.id for each in self.world.running(told)}
            wanted = {task.id: task for task in wanted_tasks(self.world.tables, told)}
            for id in sorted(wanted.keys() - running):
                yield f"does not run {id}: {wanted[id].status.state.name} {wanted[id].status.err}"
            for id in sorted(running - wanted.keys()):
                yield f"still runs {id}"


@dataclass
class _Allowance:
    """What has happened to a service since all its tasks last served, with nothing left to do."""

    replicas: int  # the least number that it was to have
    updating: int = 0  # so many tasks may be down for an update
    has_grown: bool = False
    stops_first: bool = False
    drains: bool = False
    rebalances: bool = False

    @property
    def least(self) -> int:
        """How many tasks must serve."""
        least = self.replicas - self.updating - (self.rebalances and self.stops_first)
        if self.drains and self.stops_first:  # only the last task waits for a replacement to serve
            return int(least == self.replicas > 1)
        return least


class EnoughTasksServe(Promise):
    """Commands take no more tasks down than the options allow. After a failure, nothing is promised until all serve."""

    def __init__(self, world) -> None:
        super().__init__(world)
        self._allowed: dict[str, _Allowance] = {}
        self._changed_ms = 0.0

    def on_restore(self) -> None:
        self._allowed.clear()

    def on_command(self, typed: Typed, commit: Commit) -> None:
        self._changed_ms = self.world.clock.now_ms
        for allowed in self._allowed.values():
            allowed.drains |= typed.verb == "drain"
            allowed.rebalances |= typed.verb == "rebalance"

    def on_change(self, before: Told, now: Told, typed: Typed) -> None:
        self._changed_ms = self.world.clock.now_ms
        if (allowed := self._allowed.get(now.name)) is None:
            return
        has_unknown_options = now.serving is None or before.serving is None
        if now.stopped or has_unknown_options or (now.replicas is None) != (before.replicas is None):
            del self._allowed[now.name]
            return
        specs = [each for each in (now.asked, now.stable, before.stable) if each is not None]
        configs = [config for spec in specs for config in (spec.update, spec.rollback)]
        allowed.stops_first |= any(each.order is UpdateOrder.STOP_FIRST for each in configs)
        if not now.is_on_trial or typed.verb in ("revoke", "restart") or allowed.updating:
            allowed.updating = max(allowed.updating, *map(_may_be_down, configs))
        if now.replicas is not None:
            self._note_number(now.name, before.replicas, now.replicas)

    def _note_number(self, name: str, before: int, now: int) -> None:
        allowed = self._allowed[name]
        allowed.replicas, allowed.has_grown = min(allowed.replicas, now), allowed.has_grown or now > before
        if now < before and allowed.has_grown:
            del self._allowed[name]  # it may keep the tasks that are still starting

    def on_commit(self, commit: Commit) -> None:
        tables = self.world.tables
        for name, allowed in list(self._allowed.items()):
            told = self.world.told.get(name)
            if told is None or any(_is_failure(each.before, each.after, told) for each in commit.changes):
                del self._allowed[name]
                continue
            tasks = wanted_tasks(tables, told)
            if told.replicas is None and _slots(tasks) != allowed.replicas:
                del self._allowed[name]  # the autoscaler has a promise of its own
            elif (serving := sum(_counts(tables, task, told) for task in tasks)) < allowed.least:
                raise InvariantViolation(
                    f"{serving} tasks of {name} serve, and {allowed.least} must: {allowed}"
                )

    def soon(self, told: Told) -> Iterator[str]:
        """Begin anew if the service is at rest."""
        tables, now_ms = self.world.tables, self.world.clock.now_ms
        if not _is_replicated(told) or volume_of(told.asked) or now_ms - self._changed_ms < _AT_REST_MS:
            return
        if any(each.task.network_of for each in self.world.operator.file.values()):
            return  # each of a pair also stops for the other
        tasks = [task for task in wanted_tasks(tables, told) if not task.canary]
        busy = self.world.service(told).update_status.state.unfinished and not told.is_on_trial
        busy = busy or (told.is_on_trial and self.world.service(told).trial.renews)
        busy = busy or any(cluster.rebalance.in_progress for cluster in tables.all(Cluster))
        specs = [self.world.history.revisions[task.revision_id].spec for task in tasks]
        drained = any(self.world.availability(task.node_id) is Availability.DRAIN for task in tasks)
        alike = all(spec.task.container == specs[0].task.container for spec in specs)
        serve = 0 < len(tasks) == _slots(tasks) and all(serves(tables, task) for task in tasks)
        if serve and alike and not (busy or drained or self.world.awaits_secret(told)):
            orders = {spec.update.order for spec in (*specs, told.asked, told.stable or told.asked)}
            self._allowed[told.name] = _Allowance(len(tasks), stops_first=UpdateOrder.STOP_FIRST in orders)
        yield from ()


def _counts(view: View, task: Task, told: Told) -> bool:
    """Whether a task serves, and is no canary that a rollback may take away at any moment."""
    return serves(view, task) and not (task.canary and told.is_on_trial)


def _may_be_down(config: UpdateConfig) -> int:
    return 0 if config.order is UpdateOrder.START_FIRST else config.parallelism or REPLICAS_MAX


def _is_failure(before: object, after: object, told: Told) -> bool:
    if isinstance(after, Node):
        return after.status.state is NodeState.DOWN
    if not isinstance(after, Task) or after.service_id != told.id or after.canary or before is None:
        return False
    ended = after.status.state.terminal and not before.status.state.terminal and before.desired_state.wants_up
    return ended or bool(after.silence)


class LoadIsCarried(Promise):
    """An autoscaled service shrinks only to what its whole load has needed for a window. It also makes that load."""

    def __init__(self, world) -> None:
        super().__init__(world)
        self._loads: dict[str, list[tuple[float, int]]] = {}  # in tasks that it needs, since when
        self._slots: dict[str, int] = {}
        self._began: dict[
            str, tuple[float, int]
        ] = {}  # when autoscaling was turned on, with how many replicas
        self._by_hand_ms = 0.0
        world.clock.after(limits.autoscale_period_ms, self._sample)

    def _sample(self) -> None:
        world, rng = self.world, self.world.load_rng
        samples: dict[str, list[UsageSample]] = {}
        for name, told in world.told.items():
            loads = self._loads.setdefault(name, [(0.0, rng.randint(1, 4))])
            if not world.faults_stopped and rng.random() < 0.08:
                loads.append((world.clock.now_ms, rng.randint(1, 4)))
            tasks = [task for task in wanted_tasks(world.tables, told) if task.id in world.containers.running]
            serving = [task for task in tasks if serves(world.tables, task)]
            for task in tasks if told.replicas is None else ():
                share = loads[-1][1] * CONNECTIONS // len(serving) if task in serving else 0
                samples.setdefault(world.containers.running[task.id].node, []).append(
                    UsageSample(task.id, 0, 0, share, 60_000)
                )
        for node, of_node in samples.items():
            world.agent(node).feed(UsageSampled(tuple(of_node)))
        world.clock.after(limits.autoscale_period_ms, self._sample)

    def on_restore(self) -> None:
        self._slots.clear()
        self._began.clear()

    def on_command(self, typed: Typed, commit: Commit) -> None:
        if typed.verb == "rm":
            self._slots.pop(typed.name, None)
            self._began.pop(typed.name, None)

    def on_change(self, before: Told, now: Told, typed: Typed) -> None:
        now_ms = self.world.clock.now_ms
        if typed.verb == "scale" and typed.name == now.name:
            self._began[now.name] = now_ms, typed.number
        elif before.replicas and now.asked.autoscale and not before.asked.autoscale:
            self._began[now.name] = now_ms, before.replicas
        elif before.replicas is not None or now.replicas is not None or before.stopped:
            self._began[now.name] = now_ms, 0
        if not all(spec is not None and spec.autoscale for spec in (now.asked, before.asked, before.serving)):
            self._by_hand_ms = now_ms

    def on_commit(self, commit: Commit) -> None:
        now_ms = self.world.clock.now_ms
        for name, told in self.world.told.items():
            if told.replicas is not None or told.stopped or not told.asked.autoscale:
                self._slots[name] = REPLICAS_MAX if told.replicas is None else told.replicas
                continue
            slots = _slots(wanted_tasks(self.world.tables, told))
            before, self._slots[name] = self._slots.get(name, 0), slots
            if slots >= before:
                continue
            began_ms, began_with = self._began.get(name, (0.0, 0))
            if now_ms - began_ms < WINDOW_MS - 500:
                if slots < began_with:
                    raise InvariantViolation(
                        f"autoscaling begins, and {name} drops from {began_with} to {slots}"
                    )
            elif self._was_steady(told) and slots < (needed := self._needed(name)):
                when = " during its trial" * told.is_on_trial
                raise InvariantViolation(f"{name} shrinks to {slots}{when}, and its load needs {needed}")

    def _was_steady(self, told: Told) -> bool:
        """Whether the samples of the last window say what the load was: no task has come or gone."""
        since_ms = self.world.clock.now_ms - WINDOW_MS - limits.autoscale_period_ms
        disturbed_ms = max(self.world.disturbed_ms, self._by_hand_ms, self.world.containers.last_ms[told.id])
        return disturbed_ms < since_ms + WINDOW_MS / 2 and not is_bad(told.asked)

    def _needed(self, name: str) -> int:
        since_ms, loads = self.world.clock.now_ms - 2 * WINDOW_MS, self._loads.get(name, [(0.0, 0)])
        first = max(index for index, (at_ms, _) in enumerate(loads) if index == 0 or at_ms <= since_ms)
        return min(load for _, load in loads[first:])
