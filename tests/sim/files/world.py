"""A run of the profile "files". The operator mostly lets the cluster come to rest before the next command."""

import math
from collections import Counter
from collections.abc import Sequence
from random import Random
from typing import Any

import pytest
from msgspec.structs import replace

from covey import errors, limits
from covey.model.objects import Cluster, Node, Release, Service, Task
from covey.model.risks import Risk
from covey.model.specs import FOREVER_NS, DataWait, Mount, ServiceSpec
from covey.model.states import NodeState, TaskState, UpdateState
from covey.model.updates.releases import is_unfit, numbered
from covey.model.volumes import volume_name
from covey.wire.method import Method
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Commit
from tests.fakes.fake_volume_disk import DiskImage
from tests.sim import volume_invariants
from tests.sim.agent import Agent
from tests.sim.checkers import InvariantViolation, check_valid
from tests.sim.containers import RunningContainer, served_target
from tests.sim.files import advice, commands, requests, servers, stack
from tests.sim.files.places import FILE_SERVER, Mounted, Place, Rows
from tests.sim.files.refusals import Refusals
from tests.sim.files.writes import Ledger
from tests.sim.manager import Manager
from tests.sim.operations.promise import Promise
from tests.sim.operations.world import OperatorWorld

_COMMANDS = 12
_REST_WITHIN_MS = 15_000
_AFTER_COMMIT_MS = 900  # longer than a pull, a restart delay, or the watch over an update
_NO_NODE = Node()
_SCAN_MS = 1_500
_AFTER_START_MS = 2_400  # until the node has searched the files of a new task


class _Starts(Promise):
    """Checks each container that starts. Servers write at once, and most others."""

    def on_start(self, container: RunningContainer) -> None:
        world = self.world
        servers.check_alone(world, container)
        if world.is_wanted(container):  # else its agent does not know yet, and no client reaches it
            servers.check_file_server(world, container)
            world.ledger.on_start(container)
            if stack.is_server(container.revision.spec) or world.choices.random() < 0.7:
                world.ledger.write(container)


class FilesWorld(OperatorWorld):
    """One run, with the hosts and faults of the profile "operator". `choices` are those of the operator."""

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        rng = self.choices = Random(f"{seed} files")
        self.seen = Counter[str]()
        self.ledger, self.refusals, self.promises = Ledger(self), Refusals(self), [_Starts(self)]
        self.file, self.by_compose = stack.draw_stack(rng), rng.random() < 0.5
        self.refuses, self.limits_waits = rng.random() < 0.8, rng.random() < 0.15  # the cluster's settings
        self.images: dict[str, DiskImage] = {}  # by node: its disk at an earlier time
        self.done: set[commands.Command] = set()  # those that had a use
        self.risks: list[Risk] = []  # all that were accepted
        self.is_at_rest = False
        self.written_ms = -math.inf  # when a task last wrote, other than at its start
        self._server_rows: dict[str, Rows] = {}
        self._database_rows = set[int]()
        self._earlier_names: dict[str, str] = {}  # the hostnames of the nodes that have joined again
        self._committed_ms = 0.0

    # --- the phases of a run ---

    def _run(self) -> None:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(limits, "data_wait_ns", stack.DATA_WAIT_MS * 10**6)
            patch.setattr(limits, "write_scan_period_s", _SCAN_MS / 1000)
            self.clock.run(2_000)
            self._bootstrap()
            self.clock.run(2_500)
            self.leader().update(self._prepare, lambda _: None)
            self.come_to_rest()
            self.ledger.look()
            commands.deploy_again(self)
            if self.choices.random() < 0.2:
                self.clock.after(self.choices.uniform(3_000, 15_000), self.faults.inject)
            self._type_commands()
            self._mend_all()
            check_valid(self.tables, at_rest=False)

    def _prepare(self, draft: Draft) -> None:
        cluster, wait_ns = next(iter(draft.all(Cluster))), stack.DATA_WAIT_MS * 10**6
        spec = replace(cluster.spec, data_wait=DataWait(wait_ns, wait_ns) if self.limits_waits else None)
        draft.put(replace(cluster, spec=replace(spec, refuse_risky_changes=None if self.refuses else False)))

    def _type_commands(self) -> None:
        rng = self.choices
        offered = {each: weight for each, weight in commands.COMMANDS.items() if rng.random() < 0.75}
        for _ in range(_COMMANDS):
            if rng.random() < 0.85:
                self.come_to_rest()
            else:
                self.pause(rng.choice((20, 200, 1_000)))
            self.await_leader()
            drawn = rng.choices(list(offered), list(offered.values()), k=8)
            self.done.add(next((each for each in drawn if self._do(each)), commands.deploy_again))

    def _mend_all(self) -> None:
        self.come_to_rest()
        self.faults_stopped = True
        self.faults.heal_all()
        self.pause(100)
        while any(map(self._do, commands.MENDS)):
            self.pause(100)
        advice.end_all_waits(self, lambda e: commands.lift_constraints(e) or commands.run_one_replica(e))

    def _do(self, command: commands.Command) -> bool:
        had_use = command(self)
        self.is_at_rest &= not had_use
        return had_use

    def pause(self, ms: float) -> None:
        self.is_at_rest = False
        self.clock.run(self.clock.now_ms + ms)

    def await_leader(self) -> Manager:
        """Wait until a leader has all that was committed."""
        until_ms = self.clock.now_ms + 60_000
        while not ((leader := self.leader()) and leader.leading and leader.tables.index == self.tables.index):
            if self.clock.now_ms > until_ms:
                raise InvariantViolation("there has been no leader for a minute")
            self.pause(100)
        return leader

    def come_to_rest(self) -> bool:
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
            scanned_ms = self.written_ms + _SCAN_MS
            active_ms = max(self._committed_ms, self.disturbed_ms, listed_ms, scanned_ms)
            if self.clock.now_ms > max(active_ms + _AFTER_COMMIT_MS, started_ms + _AFTER_START_MS):
                self._check_at_rest()
                return True
        return False

    def _check_at_rest(self) -> None:
        if not self.faults.started:  # a silent connection may still hold back a start
            servers.check_nothing_else_waits(self)
            for problem in volume_invariants.tasks_to_stop(self.tables):
                raise InvariantViolation(problem)
        self.refusals.judge()
        self.ledger.at_rest()
        for agent in self.agents:
            if agent.name not in self.images or self.choices.random() < 0.2:
                self.images[agent.name] = agent.host.disk.image()
        self.is_at_rest = True

    def _is_known(self) -> bool:
        """Whether a leader knows which hosts are up."""
        leader = self.leader()
        if leader is None or leader.leading is None or self.network.cut:
            return False
        nodes = ((each, self.tables.get(Node, each.name)) for each in (*self.agents, *self.lost_agents))
        return all(
            self._has_session(agent) and node.status.state is NodeState.READY
            if agent.running
            else node.status.state is NodeState.DOWN
            for agent, node in nodes
            if node is not None
        )

    def _has_session(self, agent: Agent) -> bool:
        stream = agent.stream
        if not (agent.running and stream and stream.has_session) or stream.connection.broken:
            return False
        ends = agent.name, stream.manager.name
        return not stream.leading.ended and self.network.is_up(*ends) and self.network.is_up(*reversed(ends))

    def on_commit(self, commit: Commit, tables: Tables) -> None:
        if not self.history.committed(commit, tables, self.clock.now_ms):
            return
        self.tables, self._committed_ms = tables, self.clock.now_ms
        volume_invariants.check_commit(commit, tables)
        # A reader may follow a writer that the same commit assigns.
        for change in sorted(commit.changes, key=lambda each: self._is_reader(each.after)):
            before, after = change.before, change.after
            if isinstance(after, Service) and (before is None or before.revision_id != after.revision_id):
                trial = after.trial if before and not before.trial else None
                stable = trial and self.history.revisions[trial.stable_revision_id].spec
                is_rollback = bool(self.history.revisions[after.revision_id].restores)
                undoes = is_rollback and self._has_failed(before)
                self.refusals.on_change(
                    self._spec_of(after), is_new=before is None, undoes_failure=undoes, stable=stable
                )
                self.ledger.on_change(self._spec_of(after))
            elif isinstance(before, Node) and after is None and not self._has_joined_again(before.id):
                self.ledger.on_node_removal(self.host_of(before.id))
            elif isinstance(after, Task) and _is_assigned(after) and not (before and _is_assigned(before)):
                self.ledger.on_assignment(self.container_of(after))

    def _has_failed(self, service: Service) -> bool:
        """Whether its last update has not completed, or belongs to a deploy that has failed."""
        failed = {each.number for each in numbered(self.tables.all(Release)) if is_unfit(each)}
        deploy = self.history.revisions[service.revision_id].deploy
        return service.update_status.state is not UpdateState.COMPLETED or deploy in failed

    def _is_reader(self, task: object) -> bool:
        if not (isinstance(task, Task) and _is_assigned(task)):
            return False
        return all(each.read_only for each in self.container_of(task).revision.spec.task.container.mounts)

    def _has_joined_again(self, node: str) -> bool:
        return any(e.name != node and self.host_of(e.name) == self.host_of(node) for e in self.agents)

    # --- requests ---

    def ask(self, method: Method, request: object) -> Any:
        """Send a request that has no risks, and return its response; None if it fails."""
        if (answer := requests.call(self, method, request)).error:
            self.trace(f"  {method.name} fails: {answer.error}")
        return answer.response

    def type(
        self, text: str, method: Method, request: object, plan: tuple[Method, object] | None = None
    ) -> requests.Answer:
        """Send a change. If its risks are refused, mostly accept them."""
        self.await_leader()
        self.trace(f"$ {text}")
        self.refusals.judge()
        was_at_rest, index = self.is_at_rest, self.tables.index
        planned = requests.call(self, *plan) if plan and self.choices.random() < 0.1 else None
        answer = requests.call(self, method, request)
        if planned and was_at_rest and not planned.error and (answer.risks or not answer.error):
            _check_same(planned.risks, answer.risks, "the plan")
        if answer.risks and not isinstance(answer.error, errors.Unavailable):
            self._check_refusal(answer)
        if answer.is_refused and answer.risks and self.choices.random() < 0.75:
            self.trace(f"  accepts: {answer.error}")
            refused, answer = answer, requests.call(self, method, request, accepts_risk=True)
            if answer.is_refused and answer.risks:
                raise InvariantViolation(
                    f"a change is refused although its risks were accepted: {answer.error}"
                )
            if was_at_rest and not answer.error:
                _check_same(refused.risks, answer.risks, "the refusal")
        for line in [str(answer.error)] if answer.error else getattr(answer.response, "warnings", ()):
            self.trace(f"  {'refused' if answer.is_refused else 'warning'}: {line}")
        if not answer.is_refused:
            self.await_leader()
            self.refusals.judge(answer.risks, is_of_specs=plan is not None and not answer.error)
        self.is_at_rest &= self.tables.index == index
        return answer

    def on_accepted(self, risks: Sequence[Risk]) -> None:
        """A change with these risks is about to be committed."""
        self.risks += risks
        for each in risks:
            self.ledger.allow(each.service, "an accepted risk", only_folders=True)

    def _check_refusal(self, answer: requests.Answer) -> None:
        """A change with risks is refused unless the cluster has opted out."""
        if answer.error is None and self.refuses:
            raise InvariantViolation(f"a risky change is not refused: {answer.risks[0].text}")
        if answer.error is not None and not self.refuses:
            raise InvariantViolation(f"the cluster only warns, and a change is refused: {answer.error}")
        self.seen["a refusal"] += answer.error is not None

    # --- hosts and their files ---

    @property
    def hosts(self) -> list[str]:
        return [each.description.hostname for each in self.agents]

    def host_of(self, node: str) -> str:
        return self._earlier_names.get(node, node)

    def agent_of(self, host: str) -> Agent:
        return next(each for each in self.agents if each.description.hostname == host)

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
            self.await_leader().update(
                lambda draft: draft.put(Node(id=id, awaits_volumes=True)), lambda _: None
            )
            self.pause(50)
        if before is not None:
            self._earlier_names[id] = before.description.hostname
        self.agents.append(Agent(self, id, before))
        if before is not None:
            self.ledger.on_join_again(before.description.hostname)

    def write(self, container: RunningContainer, place: Place, number: int) -> None:
        if place.is_on_server:
            self._server_rows[place.source] = self._server_rows.get(place.source, Rows()) | {number}
        if self.served(container) == place and container.revision.spec.task.container.image[:4] != "good":
            self._database_rows.add(number)
        self.agent(container.node).host.disk.write(place.source, number)

    def rows_at(self, place: Place) -> Rows:
        return self.agent_of(place.host).host.disk.rows_of(place.source)

    def is_on_server(self, volume: str) -> bool:
        return volume.startswith(stack.ON_SERVER)

    def database_targets(self, task_id: str) -> tuple[str, ...]:
        mounts = self.mounted(self.container_of(self.history.tasks[task_id]))
        return tuple(path for path, at in mounts.items() if at.writes and at.rows & self._database_rows)

    # --- what the checkers look up ---

    def container_of(self, task: Task) -> RunningContainer:
        """Describe the container of a task that has a node, whether or not it runs."""
        return RunningContainer(task, task.node_id, self.history.revisions[task.revision_id])

    def mounted(self, container: RunningContainer) -> dict[str, Mounted]:
        """Return what a container has at each path."""
        found, disk = dict[str, Mounted](), self.agent(container.node).host.disk
        for mount in container.revision.spec.task.container.mounts:
            name = _name(mount, container)
            place = Place(FILE_SERVER if self.is_on_server(name) else self.host_of(container.node), name)
            rows = self._server_rows.get(name, Rows()) if place.is_on_server else disk.rows_of(name)
            found[mount.target] = Mounted(place, rows, not mount.read_only)
        return found

    def served(self, container: RunningContainer) -> Place | None:
        """Return the files on which a container runs a database server."""
        written = {path: at for path, at in self.mounted(container).items() if at.writes}
        held = [path for path, at in written.items() if at.rows & self._database_rows]
        is_server = written and stack.is_server(container.revision.spec)
        return written[served_target(list(written), held)].place if is_server else None

    def title(self, container: RunningContainer) -> str:
        return f"{container.revision.spec.name}.{container.task.slot or container.node}"

    def is_up(self, host: str) -> bool:
        return host == FILE_SERVER or (host in self.hosts and self._has_session(self.agent_of(host)))

    def is_wanted(self, container: RunningContainer) -> bool:
        task = self.current(container.task)
        return task is not None and task.desired_state.wants_up

    def wanted_tasks(self) -> list[Task]:
        return [each for each in self.tables.all(Task) if each.desired_state.wants_up]

    def serving(self) -> list[RunningContainer]:
        running = self.containers.running.values()
        return [e for e in running if self.is_wanted(e) and self._has_session(self.agent(e.node))]

    def _spec_of(self, service: Service) -> ServiceSpec:
        return self.history.revisions[service.revision_id].spec

    def asked(self, container: RunningContainer) -> ServiceSpec:
        """Return the present spec of a container's service, whose declarations count for its old tasks too."""
        return self._spec_of(self.history.services[container.task.service_id])

    def asked_specs(self) -> list[ServiceSpec]:
        return list(map(self._spec_of, self.tables.all(Service)))

    def waiting_tasks(self) -> list[Task]:
        """List the tasks that are meant to run, and do not, or whose nodes are out of touch."""
        up = {each.task.id for each in self.serving()}
        return [each for each in self.wanted_tasks() if each.id not in up]

    def waiting_specs(self) -> list[ServiceSpec]:
        ids = {each.service_id for each in self.waiting_tasks()}
        return [self._spec_of(each) for each in self.tables.all(Service) if each.id in ids]

    def name_of(self, task: Task) -> str:
        return self.history.name_of(task.service_id)

    def names_mounted_by(self, service: str) -> set[str]:
        """List the volumes and folders that the services of this name have asked for, in any slot."""
        revisions = (each for each in self.history.revisions.values() if each.spec.name == service)
        slots = [
            RunningContainer(Task(service_id=e.service_id, slot=n, node_id=node.id), "", e)
            for e in revisions
            for n in range(4)
            for node in self.tables.all(Node)
        ]
        return {_name(mount, each) for each in slots for mount in each.revision.spec.task.container.mounts}

    def wait_ms(self, spec: ServiceSpec) -> float:
        """Return how long a person has chosen to let a service wait for its data."""
        if (wait_ns := spec.task.placement.data_wait_ns) is not None:
            return math.inf if wait_ns == FOREVER_NS else wait_ns / 1e6
        return stack.DATA_WAIT_MS if self.limits_waits or stack.is_replaceable(spec) else math.inf


def _name(mount: Mount, container: RunningContainer) -> str:
    return volume_name(mount, container.revision.spec, container.task, _NO_NODE)


def _is_assigned(task: Task) -> bool:
    return bool(task.node_id) and TaskState.ASSIGNED <= task.status.state <= TaskState.RUNNING


def _check_same(earlier: Sequence[Risk], risks: Sequence[Risk], what: str) -> None:
    if {each.text for each in earlier} != {each.text for each in risks}:
        texts = [[each.text for each in both] for both in (earlier, risks)]
        raise InvariantViolation(f"{what} has reported {texts[0]}, and the change {texts[1]}")
