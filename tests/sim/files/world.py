"""A run of the profile "files". The operator mostly lets the cluster come to rest before the next command."""

from collections.abc import Sequence
from random import Random
from typing import Any

from msgspec.structs import replace

from covey import errors
from covey.model.missing_data import awaited_data
from covey.model.objects import Cluster, Node, Revision, Task
from covey.model.risks import Risk
from covey.model.specs import DataWait
from covey.model.states import NodeState
from covey.wire.method import Method
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Commit
from manager.store.view import BY_SERVICE
from tests.sim.agent import Agent
from tests.sim.checkers import InvariantViolation, check_valid
from tests.sim.clock import EPOCH_MS
from tests.sim.containers import RunningContainer
from tests.sim.files import commands, requests, servers, stack
from tests.sim.files.disks import FILE_SERVER, Disks, Mounted, Place, Rows
from tests.sim.files.replicas import REPLICA_KINDS, ReplicaFiles
from tests.sim.files.surprises import Surprises
from tests.sim.manager import Manager
from tests.sim.operations.promise import Promise
from tests.sim.operations.told import find_service, inspect
from tests.sim.operations.world import OperatorWorld

_COMMANDS = 12
_REST_WITHIN_MS = 15_000
_AFTER_COMMIT_MS = 900  # longer than a pull, a restart delay, or the watch over an update
_AFTER_START_MS = 2_400  # until the node has searched the files of a new task


class _Writers(Promise):
    """Checks each container that starts, and has it write."""

    def on_start(self, container: RunningContainer) -> None:
        world = self.world
        servers.check_alone(world, container)
        if (place := world.served(container)) and not container.revision.spec.task.container.image.startswith(
            "good"
        ):
            world.disks.databases.add(place)
        if not world.is_wanted(container):  # its agent does not know yet. No client reaches it
            world.surprises.on_late_start(container)
            return
        world.surprises.on_start(container)
        for each in world.mounted(container).values():
            if each.writes:
                world.disks.add_row(each.place)
                if not each.rows:
                    world.agent(container.node).list_volumes()
        world.surprises.after_start(container)


class FilesWorld(OperatorWorld):
    """One run, with the hosts and faults of the profile "operator". `choices` are those of the operator."""

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        rng = self.choices = Random(f"{seed} files")
        self.disks, self.surprises, self.promises = Disks(), Surprises(self), [_Writers(self)]
        self.file, self.by_compose, self.refuses = (
            stack.draw_stack(rng),
            rng.random() < 0.5,
            rng.random() < 0.5,
        )
        self.replicas = ReplicaFiles(self)
        self._earlier_names: dict[str, str] = {}  # the hostnames of the nodes that have joined again
        self.made_ms: dict[str, float] = {}  # by revision
        self.done: set[commands.Command] = set()  # those that had a use
        self.refusals = 0
        self._reported: list[Risk] = []  # by the last request, if it was sent at rest
        self._is_at_rest = False
        self._committed_ms = self._answered_ms = 0.0

    # --- the phases of a run ---

    def _run(self) -> None:
        rng = self.choices
        self.clock.run(2_000)
        self._bootstrap()
        self.clock.run(2_500)
        self.leader().update(self._prepare, lambda _: None)
        self.come_to_rest()
        commands.deploy_again(self)
        if rng.random() < 0.2:
            self.clock.after(rng.uniform(3_000, 15_000), self.faults.inject)
        offered = {each: weight for each, weight in commands.COMMANDS.items() if rng.random() < 0.75}
        for _ in range(_COMMANDS):
            if rng.random() < 0.85:
                self.come_to_rest()
            else:
                self.pause(rng.choice((20, 200, 1_000)))
            self.await_leader()
            drawn = rng.choices(list(offered), list(offered.values()), k=8)
            self.done.add(next((each for each in drawn if self._do(each)), commands.deploy_again))
        self.come_to_rest()
        self.faults_stopped = True
        self.faults.heal_all()
        self.pause(100)
        while any(map(self._do, commands.MENDS)):
            self.pause(100)
        self.come_to_rest()
        check_valid(self.tables, at_rest=False)

    def _prepare(self, draft: Draft) -> None:
        cluster = next(iter(draft.all(Cluster)))
        spec = replace(cluster.spec, data_wait=DataWait(others_ns=stack.DATA_WAIT_MS * 10**6))
        draft.put(replace(cluster, spec=replace(spec, refuse_risky_changes=self.refuses)))

    def _do(self, command: commands.Command) -> bool:
        self._reported = []
        self.replicas.on_change({}, [])
        had_use = command(self)
        self._is_at_rest &= not had_use
        return had_use

    def pause(self, ms: float) -> None:
        self._is_at_rest = False
        self.clock.run(self.clock.now_ms + ms)

    def await_leader(self) -> Manager:
        """Wait until a leader has all that was committed."""
        until_ms = self.clock.now_ms + 60_000
        while not ((leader := self.leader()) and leader.leading and leader.tables.index == self.tables.index):
            if self.clock.now_ms > until_ms:
                raise InvariantViolation("there has been no leader for a minute")
            self.pause(100)
        return leader

    def come_to_rest(self) -> None:
        """Wait until nothing happens any more, and then check what must hold at rest. Faults may prevent that."""
        until_ms = self.clock.now_ms + _REST_WITHIN_MS
        while self.clock.now_ms < until_ms:
            self.pause(200)
            if self.network.cut and self.rng.random() < 0.04:
                self.faults.heal()
            if not self._is_known():
                self.disturbed_ms = self.clock.now_ms
            started_ms = max(self.containers.last_ms.values(), default=0)
            listed_ms = max(each.listed_ms for each in self.agents)
            active_ms = max(self._committed_ms, self.disturbed_ms, listed_ms)
            if self.clock.now_ms > max(active_ms + _AFTER_COMMIT_MS, started_ms + _AFTER_START_MS):
                if not self.faults.started:  # a silent connection may still hold back a start
                    servers.check_nothing_else_waits(self)
                was_undone = max(self.made_ms.values(), default=0) > self._answered_ms  # by a rollback
                self.surprises.at_rest(() if self.faults.started or was_undone else self._reported)
                self.replicas.at_rest(is_undisturbed=not (self.faults.started or was_undone))
                self._reported, self._is_at_rest = [], True
                return

    def _is_known(self) -> bool:
        """Whether a leader knows which hosts are up."""
        leader = self.leader()
        if leader is None or leader.leading is None or self.network.cut:
            return False
        nodes = ((each, self.tables.get(Node, each.name)) for each in (*self.agents, *self.lost_agents))
        return all(
            bool(agent.stream and agent.stream.has_session and node.status.state is NodeState.READY)
            if agent.running
            else node.status.state is NodeState.DOWN
            for agent, node in nodes
            if node is not None
        )

    def on_commit(self, commit: Commit, tables: Tables) -> None:
        if self.history.committed(commit, tables, self.clock.now_ms):
            self.tables, self._committed_ms = tables, self.clock.now_ms
            for change in commit.changes:
                if change.kind is Revision:
                    self.made_ms.setdefault(change.id, self.clock.now_ms)
            self.surprises.on_commit(commit)

    # --- requests ---

    def ask(self, method: Method, request: object) -> Any:
        """Send a request that has no risks, and return its response; None if it fails."""
        return requests.call(self, method, request).response

    def type(
        self, text: str, method: Method, request: object, plan: tuple[Method, object] | None = None
    ) -> bool:
        """Send a change. If its risks are refused, mostly accept them. Return whether it may have been made."""
        self.trace(f"$ {text}")
        self.surprises.before_command()
        was_at_rest, self._reported = self._is_at_rest, []
        before = self.replicas.written_places()
        planned = requests.call(self, *plan) if plan and self.choices.random() < 0.1 else None
        index, answer = self.tables.index, requests.call(self, method, request)
        is_refused = isinstance(answer.error, errors.Refused)
        if planned and was_at_rest and not planned.error and (answer.risks or not answer.error):
            _check_same(planned.risks, answer.risks, "the plan")
        if answer.risks and not isinstance(answer.error, errors.Unavailable):
            self._check_refusal(answer)
        if is_refused and answer.risks and self.choices.random() < 0.75:
            refused, answer = answer, requests.call(self, method, request, accepts_risk=True)
            is_refused = isinstance(answer.error, errors.Refused)
            if is_refused and answer.risks:
                raise InvariantViolation(
                    f"a change is refused although its risks were accepted: {answer.error}"
                )
            if was_at_rest and not answer.error:
                _check_same(refused.risks, answer.risks, "the refusal")
        for line in [str(answer.error)] if answer.error else getattr(answer.response, "warnings", ()):
            self.trace(f"  {'refused' if is_refused else 'warning'}: {line}")
        if not is_refused:
            self.surprises.on_report(each for each in answer.risks if each.kind not in REPLICA_KINDS)
            self.replicas.on_change(before if was_at_rest and not answer.error else {}, answer.risks)
            self._answered_ms = self.clock.now_ms
            of_slots = [each for each in answer.risks if each.kind not in REPLICA_KINDS]
            self._reported = of_slots if was_at_rest and not answer.error else []
        self._is_at_rest &= self.tables.index == index
        return not is_refused

    def _check_refusal(self, answer: requests.Answer) -> None:
        """A change with risks is refused if, and only if, the cluster has asked for that."""
        if answer.error is None and self.refuses:
            raise InvariantViolation(f"a risky change is not refused: {answer.risks[0].text}")
        if answer.error is not None and not self.refuses:
            raise InvariantViolation(f"without the cluster's setting, a change is refused: {answer.error}")
        self.refusals += answer.error is not None

    # --- hosts and their files ---

    @property
    def hosts(self) -> list[str]:
        return [each.description.hostname for each in self.agents]

    def host_of(self, node: str) -> str:
        return self._earlier_names.get(node, node)

    def has_host(self, host: str) -> bool:
        return host in self.hosts

    def lose(self, agent: Agent) -> None:
        """End a node for good. What is on its host's disk stays."""
        agent.power_off()
        agent.is_lost = True
        self.agents.remove(agent)
        self.lost_agents.append(agent)

    def add_host(self, before: Agent | None = None) -> None:
        """Have a new host join, or the host of a node that has left."""
        (id,) = self.new_node_ids(1)
        self.trace(f"$ join {id}{f', which was {before.name}' if before else ''}")
        while self.tables.get(Node, id) is None:
            self.await_leader().update(lambda draft: draft.put(Node(id=id)), lambda _: None)
            self.pause(50)
        if before is not None:
            self._earlier_names[id] = before.description.hostname
        self.agents.append(Agent(self, id, before))

    def write_files(self, agent: Agent, source: Place, rows: Rows) -> None:
        """Replace the files of a volume, as a restore or a move does."""
        self.disks.copy(rows, source, Place(agent.description.hostname, source.source))
        agent.host.volumes.add(source.source)
        agent.host.restored_ns[source.source] = int((EPOCH_MS + self.clock.now_ms) * 1e6)
        agent.list_volumes()

    def remove_files(self, agent: Agent, volume: str) -> None:
        self.trace(f"$ volume rm {volume} on {agent.name}")
        self.disks.rows.pop(place := Place(agent.description.hostname, volume), None)
        self.disks.databases.discard(place)
        self.disks.moved_away.discard(place)
        agent.host.volumes.discard(volume)
        agent.host.restored_ns.pop(volume, None)
        agent.list_volumes()

    def holds_data(self, node: str, volume: str) -> bool:
        return bool(
            self.disks.rows[Place(FILE_SERVER if self.is_on_server(volume) else self.host_of(node), volume)]
        )

    def is_on_server(self, volume: str) -> bool:
        return volume.startswith(stack.ON_SERVER)

    def database_targets(self, task_id: str) -> tuple[str, ...]:
        mounts = self.mounted(self.container_of(self.history.tasks[task_id]))
        return tuple(
            path for path, each in mounts.items() if each.writes and each.place in self.disks.databases
        )

    # --- what the checkers look up ---

    def container_of(self, task: Task) -> RunningContainer:
        """Describe the container of a task that has a node, whether or not it runs."""
        return RunningContainer(task, task.node_id, self.history.revisions[task.revision_id])

    def mounted(self, container: RunningContainer) -> dict[str, Mounted]:
        return self.disks.mounted(container, self.host_of(container.node))

    def served(self, container: RunningContainer) -> Place | None:
        return self.disks.served(container, self.host_of(container.node))

    def is_wanted(self, container: RunningContainer) -> bool:
        task = self.current(container.task)
        return task is not None and task.desired_state.wants_up

    def title(self, container: RunningContainer) -> str:
        return f"{container.revision.spec.name}.{container.task.slot or container.node}"

    def running_as_asked(self, name: str) -> set[int]:
        """Return the slots of a service if all of them run what was last asked for; otherwise none."""
        service = find_service(self.tables, name)
        if service is None or service.trial or service.update_status.state.unfinished:
            return set()
        tasks = self.tables.find(Task, BY_SERVICE, service.id)
        if any(each.desired_state.wants_up and not (each.node_id or awaited_data(each)) for each in tasks):
            return set()  # a successor has no node yet, as in a drain with nowhere to go
        asked = inspect(self.tables, service)
        running = [
            each
            for each in self.containers.running.values()
            if each.task.service_id == service.id
            and each.revision.restart_generation == asked.restart_generation
            and stack.allows(asked.spec, self.host_of(each.node))
        ]
        everywhere = sum(stack.allows(asked.spec, host) for host in self.hosts)
        wanted = everywhere if asked.spec.mode.kind.everywhere else asked.spec.mode.replicas
        return {each.task.slot for each in running} if len(running) == wanted else set()


def _check_same(earlier: Sequence[Risk], risks: Sequence[Risk], what: str) -> None:
    if {each.text for each in earlier} != {each.text for each in risks}:
        texts = [[each.text for each in both] for both in (earlier, risks)]
        raise InvariantViolation(f"{what} has reported {texts[0]}, and the change {texts[1]}")
