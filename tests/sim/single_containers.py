"""The profile "containers": clients start, stop and remove single containers at once, and the cluster is restored.

Requests arrive late and in any state, as those of a long `docker container prune` do.
"""

from collections import Counter
from collections.abc import Callable
from random import Random

from covey.model.objects import Service, Task
from covey.model.one_offs import as_one_off
from covey.model.specs import ContainerSpec, RestartPolicy, ServiceSpec, TaskSpec
from covey.model.states import RestartCondition, TaskState
from manager.control.one_offs import changes
from manager.control.services.changes import remove_service, stop_service
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Commit
from manager.store.view import BY_SERVICE
from tests.sim.checkers import InvariantViolation, check_valid
from tests.sim.clock import EPOCH_MS
from tests.sim.operations import data_commands
from tests.sim.operations.promise import Promise
from tests.sim.operations.world import OperatorWorld

_CONTAINERS_MAX = 4
_DELAYS_MS = (0, 0, 5, 300, 2_000)
_POLICIES = (None, None, RestartPolicy(RestartCondition.ANY), RestartPolicy(RestartCondition.ON_FAILURE))


class OnlyValidRequestsRemove(Promise):
    """A container is removed only by a request that was valid when it was committed."""

    def on_commit(self, commit: Commit) -> None:
        for change in commit.changes:
            was_there = change.kind is Service and change.before and not change.before.pending_delete
            if was_there and (change.after is None or change.after.pending_delete):
                if problem := self._problem(change.before):
                    raise InvariantViolation(f"container {change.before.name} is removed, but {problem}")
                self.world.removed[self.world.removals[change.before.id]] += 1

    def _problem(self, service: Service) -> str:
        world = self.world
        if service.id not in world.removals:
            return "nobody has asked for that"
        tasks = world.tables.find(Task, BY_SERVICE, service.id)
        live = [task for task in tasks if not task.status.state.terminal]
        if any(task.desired_state in (TaskState.RUNNING, TaskState.COMPLETE) for task in live):
            return "it was started"
        # Only the last run counts: one that was replaced on a lost node may never be reported as ended.
        runs = sorted((task for task in tasks if task.node_id), key=lambda task: task.meta.created_at_ns)
        if runs and runs[-1].status.state is TaskState.RUNNING:
            return "it has not stopped yet"
        if world.removals[service.id] == "prune" and any(task.desired_state.wants_up for task in live):
            return "it is about to start"
        policy = world.history.revisions[service.revision_id].spec.task.restart
        restarts = policy.condition is RestartCondition.ANY and not (service.unstarted or service.stopped)
        return "its policy restarts it" if restarts else ""


class ContainersWorld(OperatorWorld):
    """One run, with the hosts, faults and restores of the profile "operator"."""

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.promises = [OnlyValidRequestsRemove(self)]
        self.removals: dict[str, str] = {}  # the one kind of removal that is asked for, by container
        self.removed = Counter[str]()
        self._random = Random(f"{seed} containers")

    def _run(self) -> None:
        self.start()
        self._request()
        self.clock.after(3_000, self.faults.inject)
        self.clock.after(self._random.uniform(2_000, 10_000), self.back_up)
        self.operator.type_after(self._random.uniform(10_000, 20_000), data_commands.restore)
        self.clock.run(6_000 + self.faults.duration_ms)
        check_valid(self.tables, at_rest=False)

    def on_commit(self, commit: Commit, tables: Tables) -> None:
        """Also aim some removals at the moment between the exit of a container and the plan that follows it."""
        super().on_commit(commit, tables)
        for task in (each.after for each in commit.changes if each.kind is Task and each.after):
            if task.status.state.terminal and task.desired_state.wants_up and self._random.random() < 0.3:
                self._remove(task.service_id)

    def _request(self) -> None:
        rng = self._random
        ids = [each.id for each in self.tables.all(Service) if not each.pending_delete]
        if len(ids) < _CONTAINERS_MAX:
            self._create()
        if ids:
            id = rng.choice(ids)
            for request in rng.choices((self._start, self._stop, self._remove), (5, 1, 2), k=2):
                request(id)
        self.clock.after(rng.uniform(50, 400), self._request)

    def _create(self) -> None:
        rng = self._random
        container = ContainerSpec(image=rng.choice(("good", "slow-stop", "job", "crash")))
        spec = ServiceSpec(self.new_name("box"), task=TaskSpec(container))
        spec = as_one_off(spec, restart=rng.choice(_POLICIES), as_docker=True)
        self._send(lambda draft: changes.create(draft, spec, rng, self._now_ns()))

    def _start(self, id: str) -> None:
        def prepare(draft: Draft) -> None:
            task = changes.prepare(draft, id, self._random, self._now_ns())
            self._send(lambda draft: changes.start(draft, task.id))

        self._send(prepare)

    def _stop(self, id: str) -> None:
        precondition = self._random.choice(("", "", "cancel"))
        self._send(lambda draft: stop_service(draft, id, precondition))

    def _remove(self, id: str) -> None:
        precondition = self.removals.setdefault(id, self._random.choice(("remove", "prune", "prune")))
        self._send(lambda draft: remove_service(draft, id, precondition))

    def _now_ns(self) -> int:
        return int((EPOCH_MS + self.clock.now_ms) * 1e6)

    def _send(self, change: Callable[[Draft], object]) -> None:
        """Send a request without waiting for the answers to others. It is lost if there is no leader."""

        def arrive() -> None:
            if (leader := self.leader()) is not None and leader.leading is not None and not self.restoring:
                leader.update(change, lambda _: None)

        self.clock.after(self._random.choice(_DELAYS_MS), arrive)
