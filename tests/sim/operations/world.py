"""A run of the profile "operator". `PROMISES` lists its checkers.

1. The operator types commands while nodes and managers fail.
2. Faults and commands stop. What the docs promise must come true, while updates still hold and nodes are still drained.
3. The operator mends, promotes and activates whatever waits for that. Then every service must run as it was asked for.
"""

from collections import defaultdict
from collections.abc import Callable, Sequence
from random import Random

from msgspec.structs import replace

from covey.model.assignments import VolumeReport
from covey.model.backup_schedules import NEVER
from covey.model.data_waits import awaits_data
from covey.model.objects import (
    BackupSeries,
    BackupSettings,
    Cluster,
    Network,
    Node,
    Object,
    Revision,
    Service,
    Task,
    VolumeMark,
)
from covey.model.specs import BackupPolicy, NetworkSpec, Retention, StoredFileSpec
from covey.model.states import Availability, NodeRole, NodeState, ServiceModeKind
from manager.control.files.changes import create_file
from manager.control.nodes import remove_node
from manager.group.bootstrap.content import restored_content
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Commit
from manager.volumes.reports import write_report
from tests.sim import volume_invariants
from tests.sim.agent import Agent
from tests.sim.checkers import InvariantViolation, SafetyChecker, check_valid
from tests.sim.clock import Periods
from tests.sim.containers import ContainerChecker, RunningContainer
from tests.sim.host import behavior_of
from tests.sim.logs import LogChecker
from tests.sim.manager import Manager
from tests.sim.operations import (
    access,
    addresses,
    backups,
    commands,
    data,
    failed_revisions,
    jobs,
    releases,
    replicas,
    sidecars,
    versions,
)
from tests.sim.operations.catalog import ADDRESS
from tests.sim.operations.destination import Destination, Snapshot
from tests.sim.operations.operator import Operator
from tests.sim.operations.promise import Promise
from tests.sim.operations.stack import LOGINS, NETWORKS, SECRET, image_of, is_bad, volume_of
from tests.sim.operations.told import AUTOMATIC, Told, Typed, after, find_service, secret_named, wanted_tasks
from tests.sim.world import World

PROMISES: tuple[type[Promise], ...] = (
    versions.OnlyPromotionsPromote,
    versions.RollbacksReturnToWhatServed,
    versions.StackRollbackIsSafe,
    releases.OutcomesAreTrue,
    releases.RollbacksReachTheirTarget,
    failed_revisions.OnlyPeopleSpreadFailures,
    versions.StableIsReached,
    versions.SameDeployChangesNothing,
    versions.RevokedDataGoes,
    versions.AskedVersionRuns,
    access.OnlyPeopleLoosenLimits,
    access.LimitsHoldAtOnce,
    addresses.OneTaskHasAnAddress,
    replicas.NumberIsKept,
    replicas.EnoughTasksServe,
    replicas.LoadIsCarried,
    data.DataHasOneHistory,
    data.RebalancingLeavesFiles,
    backups.AdviceCostsNoBackup,
    backups.NewerRowsStay,
    backups.RulesCountApart,
    backups.TheLastGoodBackupStays,
    backups.ARunSavesItsMoment,
    backups.ASeriesHasOneHistory,
    backups.DrillsTouchNoBackups,
    backups.RowsGetSaved,
    sidecars.SidecarsRunWithTheirOwners,
    jobs.SchedulesGoOn,
    jobs.RollbackPassesRuns,
)

_LOOK_MS = 400
_SOON_MS = 1_100
_DEFAULT_SCHEDULE = BackupPolicy("*/6 * * * * *", keep=Retention(last=2))
_EVENTUALLY_MS = 90_000
_WRITE_MS = 1_500
_GROWTHS = (0.3, 0.6, 1.5, 3.0, *(1.0,) * 12)  # of a database, by one transaction


class _Containers(ContainerChecker):
    """Records the containers. The checks of the other profiles know neither one-off tasks nor restores."""

    def __init__(self, world: "OperatorWorld") -> None:
        super().__init__(world)
        self.started: set[str] = set()
        self.secret_versions: dict[str, int] = {}  # by task
        self.last_ms: dict[str, float] = defaultdict(float)  # by service: its last start or exit

    def on_start(self, node: str, id: str, secrets: Sequence[bytes]) -> None:
        self.trace("is started", node, id, "")
        self.started.add(id)
        task = self.history.tasks[id]
        container = self.running[id] = RunningContainer(task, node, self.history.revisions[task.revision_id])
        self.last_ms[task.service_id] = self.world.clock.now_ms
        for secret in secrets:
            self.secret_versions[id] = int(secret.split()[1])
        for promise in self.world.promises:
            promise.on_start(container)

    def on_exit(self, node: str, id: str, code: int | None) -> None:
        self.trace("exits with", node, id, str(code))
        self.last_ms[self.history.tasks[id].service_id] = self.world.clock.now_ms
        # A task that had no node in a restored backup may get another one than it had after that backup.
        if id in self.running and self.running[id].node == node:
            del self.running[id]

    def on_stop_signal(self, node: str, id: str) -> None:
        self.trace("gets its stop signal", node, id, "")
        for promise in self.world.promises:
            promise.on_stop_signal(id)

    def on_withdrawn(self, task_ids: tuple[str, ...], tables: Tables) -> None:
        pass


class OperatorWorld(World):
    """One run. `tables` are the newest that any manager has, and `told` is by the names of the stack's services."""

    periods = Periods(agent_ms=100, dispatcher_ms=125, roles_ms=2_000, exit_poll_ms=(100.0, 400.0))

    def __init__(self, seed: int) -> None:
        self.tables = Tables()
        super().__init__(seed, "operator")
        self.containers, self.disks = _Containers(self), data.Disks(self)
        self.load_rng = Random(f"{seed} load")
        self._rows_rng = Random(f"{seed} rows")
        self.operator = Operator(self)
        self.told: dict[str, Told] = {}
        self.promises = [kind(self) for kind in PROMISES]
        self.backup: tuple[list[Object], dict[str, Told]] | None = None
        self.destination = Destination(self)
        self.default_schedule = Random(f"{seed} default").choice((None, _DEFAULT_SCHEDULE))
        self.to_restore: Snapshot | None = None  # while the operator follows the advice of a refused restore
        self._saved_with_data: set[str] = (
            set()
        )  # the volumes that had backups and data when the state was saved
        self.lost_agents: list[Agent] = []
        self.restoring = False
        self.is_drill = False  # from a restore until the operator resumes
        self.disturbed_ms = 0.0  # when a fault was last seen
        self.quiet_ms = 0.0  # when the operator was last done
        self._leading: object = None
        self._wrong_ms: dict[str, float] = {}

    # --- the phases of a run ---

    def _run(self) -> None:
        with self.destination.on_virtual_time():
            self._run_phases()

    def _run_phases(self) -> None:
        self.clock.run(2_000)
        self._bootstrap()
        self.clock.run(3_000)
        self.leader().update(self._prepare, lambda _: None)
        self.clock.run(4_000)
        if self.operator.rng.random() < 0.5:  # so that tasks share a node
            self.operator.type_after(0, commands.drain)
        self.operator.type_after(100, commands.deploy_again)
        self.clock.after(2_500, self.operator.work)
        self.clock.after(self.faults.rng.uniform(3_000, 15_000), self.faults.inject)
        self._look()
        self.destination.plan()
        self._keep_writing()
        self.clock.run(4_000 + self.faults.duration_ms)
        self.faults_stopped = True
        self.faults.heal_all()
        self._await(lambda: "", "after the last command")
        self._await(self._mend, "after the operator began to mend everything")
        check_valid(self.tables, at_rest=False)

    def _prepare(self, draft: Draft) -> None:
        cluster = next(iter(draft.all(Cluster)))
        destination = create_file(draft, StoredFileSpec(name="backups"), b"keys", self.rng, 1)
        settings = BackupSettings(destination.id, ADDRESS)
        spec = replace(cluster.spec, backup=NEVER, volume_backup=self.default_schedule or NEVER)
        draft.put(replace(cluster, backups=settings, spec=spec))
        draft.put(Network(id=NETWORKS[1], spec=NetworkSpec(name="b")))
        if self.operator.fixes_addresses:
            addresses.prepare(draft)
        create_file(draft, StoredFileSpec(name=SECRET), f"{SECRET} 1".encode(), self.rng, 1)
        for name in LOGINS:
            create_file(draft, StoredFileSpec(name=name), b"ada:first", self.rng, 1)

    def _admit_managers(self) -> None:
        if len(self.managers) > 1:
            super()._admit_managers()

    def _mend(self) -> str:
        if self.operator.mend():
            self.quiet_ms = self.clock.now_ms
            return "the operator is not done"
        stuck = (f"{name} still waits" for name, told in self.told.items() if self.is_stuck(told))
        return next(stuck, "")

    def _await(self, step: Callable[[], str], since: str) -> None:
        """Wait until `step` and all promises have nothing to complain of, in two looks in a row."""
        until_ms, good = self.clock.now_ms + _EVENTUALLY_MS, 0
        self.quiet_ms = self.quiet_ms or self.clock.now_ms
        while good < 2:
            self.clock.run(self.clock.now_ms + _LOOK_MS)
            problems = [step()] if self._is_calm() else ["the cluster has not recovered"]
            problem = problems[0] or next(iter([*self._wrong_ms, *self._problems("eventually")]), "")
            good = 0 if problem else good + 1
            if problem and self.clock.now_ms > until_ms:
                raise InvariantViolation(f"{_EVENTUALLY_MS // 1000} s {since}, {problem}")

    def _problems(self, when: str) -> list[str]:
        found = (
            (name, getattr(each, when)(told)) for name, told in self.told.items() for each in self.promises
        )
        return [f"{name} {problem}" for name, problems in found for problem in problems]

    def _look(self) -> None:
        """Check what must hold soon, now and from now on."""
        now_ms, calm = self.clock.now_ms, self._is_calm()
        if not calm:
            self.disturbed_ms = now_ms
        if self.network.cut and self.rng.random() < 0.08:
            self.faults.heal()
        problems = [*self._problems("soon"), *volume_invariants.tasks_to_stop(self.tables)] if calm else []
        self._wrong_ms = {problem: self._wrong_ms.get(problem, now_ms) for problem in problems}
        for problem, since_ms in self._wrong_ms.items():
            if now_ms - since_ms > _SOON_MS:
                raise InvariantViolation(problem)
        self.clock.after(_LOOK_MS, self._look)

    def _is_calm(self) -> bool:
        """Whether the same leader as before has a session with every node."""
        leader, before = self.leader(), self._leading
        self._leading = leader and leader.leading
        if self._leading is None or self._leading is not before or self.network.cut or self.restoring:
            return False
        if any(self.tables.get(Node, agent.name) for agent in self.lost_agents):
            return False
        if 2 * sum(manager.core is not None for manager in self.managers.values()) <= len(self.managers):
            return False
        return all(
            agent.stream is not None
            and agent.stream.leading is self._leading
            and agent.stream.has_session
            and not agent.stream.connection.broken
            and self.tables.get(Node, agent.name).status.state is NodeState.READY
            for agent in self.agents
        )

    # --- commits ---

    def on_commit(self, commit: Commit, tables: Tables) -> None:
        if not self.history.committed(commit, tables, self.clock.now_ms):
            return
        self.tables = tables
        if self.restoring:
            return
        volume_invariants.check_commit(commit, tables)
        if (typed := self.operator.typed_in(commit)) is not None:
            self.took_effect(typed, commit)
        elif any(change.kind in (Service, Revision) for change in commit.changes):
            self._update_told(AUTOMATIC)
        for promise in self.promises:
            promise.on_commit(commit)

    def took_effect(self, typed: Typed, commit: Commit) -> None:
        """Tell the model and the checkers of a command."""
        sent = " ".join(f"{name}={image_of(spec)}*{spec.mode.replicas}" for name, spec in typed.specs.items())
        self.trace(f"$ {typed.verb} {sent or typed.name} {typed.number or ''}")
        self.is_drill = self.is_drill and typed.verb != "resume"
        for promise in self.promises:
            promise.on_command(typed, commit)
        self._update_told(typed)
        self.clock.after(0, typed.then)

    def _update_told(self, typed: Typed) -> None:
        for name in self.operator.file:
            if (service := find_service(self.tables, name)) is None:
                self.told.pop(name, None)
                continue
            before = self.told.get(name)
            now = self.told[name] = after(before, typed, self.tables, service)
            if before is not None and (now != before or name == typed.name or name in typed.specs):
                for promise in self.promises:
                    promise.on_change(before, now, typed)

    # --- data ---

    def _keep_writing(self) -> None:
        if not self.faults_stopped:
            self.write_rows()
            self.clock.after(_WRITE_MS, self._keep_writing)

    def write_rows(self) -> None:
        """Have a client commit a row to each database that serves."""
        for each in self.containers.running.values():
            spec = each.revision.spec
            if (
                (volume := volume_of(spec))
                and not (spec.mode.kind.job or spec.one_off)
                and self.is_serving(each)
            ):
                self.disks.add_row((each.node, volume), self.new_name("row"), self._rows_rng.choice(_GROWTHS))
                self.disks.committed[volume] = self.disks.rows[each.node, volume]

    def write_volume(
        self, agent: Agent, volume: str, rows: frozenset[str], origin: str, mark: VolumeMark | None = None
    ) -> None:
        """Restore the files of a volume."""
        if not agent.is_lost:
            agent.host.disk.replace_files(volume, rows, mark)
            self.disks.origins[agent.name, volume] = origin

    # --- backups ---

    def back_up(self) -> None:
        """Note the state of the cluster, and what the operator believes of it."""
        objects = [item for rows in self.tables.objects().values() for item in rows.values()]
        self.backup = objects, dict(self.told)
        volumes = (volume_of(told.asked) for told in self.told.values() if told.asked.backup)
        self._saved_with_data = {each for each in volumes if self.disks.newest(each)}

    def saved_workers(self) -> set[str]:
        """Return the ids of the workers that the saved state has."""
        return {each.id for each in self.backup[0] if isinstance(each, Node) and each.role is NodeRole.WORKER}

    def restore(self, *, blank: bool = False) -> None:
        """Replace all managers by one that has the backup, as `manager/group/bootstrap` does.

        With `blank`, all workers are lost, too. Their nodes are removed, and as many new hosts join.
        """
        objects, told = self.backup
        self.restoring = self.is_drill = True
        joining = self._lose_workers() if blank else []
        for old in self.managers.values():
            old.power_off()
        for stream in self.streams:
            stream.connection.end()
        self.safety, self.logs, self.history.index = SafetyChecker(), LogChecker(), 0
        self.managers.clear()
        kinds, self.faults.kinds = self.faults.kinds, [self.faults.heal]
        manager = Manager(self, "m1", first=True)  # agents find it once it has the content
        cluster = next(item for item in objects if isinstance(item, Cluster))
        content = restored_content(cluster, objects, "m1", "m1", manager.wall_ns())

        def write(draft: Draft) -> None:
            for item in content.objects():
                draft.put(item)
            for id in sorted(self.saved_workers()) if blank else ():
                remove_node(draft, id, force=True)
            for id in joining:
                draft.put(Node(id=id, awaits_volumes=True))

        def begin(result: Commit | Exception) -> None:
            assert isinstance(result, Commit), result
            self.managers["m1"], self.told, self.restoring = manager, dict(told), False
            self.faults.kinds = kinds
            for id in joining:
                self.join(id)
            manager.stop_leading()  # its components start anew, on the whole state
            self.clock.after(100, self._report_no_volumes)
            for promise in self.promises:
                promise.on_restore()

        self.clock.after(1_500, lambda: manager.update(write, begin))

    def _lose_workers(self) -> list[str]:
        """Return ids for new workers. Only a service with backups must not go on as if it never had rows."""
        for volume in set(self.disks.committed) - self._saved_with_data:
            del self.disks.committed[volume]
        joining = self.new_node_ids(len(self.agents))
        for agent in list(self.agents):
            self.lose(agent)
        return joining

    def new_node_ids(self, count: int) -> list[str]:
        first = len(self.agents) + len(self.lost_agents)
        return [f"w{number}" for number in range(first, first + count)]

    def join(self, id: str) -> None:
        self.agents.append(Agent(self, id))

    def lose(self, agent: Agent) -> None:
        """Destroy a host with its disk."""
        agent.power_off()
        agent.is_lost = True
        self.agents.remove(agent)
        self.lost_agents.append(agent)
        agent.host.disk.volumes.clear()

    def _report_no_volumes(self) -> None:
        """Stand in for the agent of the restored manager, which is not simulated."""

        def again(result: Commit | Exception) -> None:
            if not isinstance(result, Commit):
                self.clock.after(500, self._report_no_volumes)

        if (leader := self.leader()) is None or leader.leading is None:
            self.clock.after(500, self._report_no_volumes)
        else:
            leader.update(lambda draft: write_report(draft, "m1", VolumeReport(is_compared=True)), again)

    # --- what checkers and commands look up ---

    def agent(self, name: str) -> Agent:
        return next(each for each in (*self.agents, *self.lost_agents) if each.name == name)

    def holds_data(self, node: str, volume: str) -> bool:
        return bool(self.disks.rows[node, volume])

    def service(self, told: Told) -> Service:
        return self.tables.get(Service, told.id)

    def service_named(self, name: str) -> Service:
        return find_service(self.tables, name)

    def current(self, task: Task) -> Task | None:
        """Return a task as the managers have it now."""
        return None if self.restoring else self.tables.get(Task, task.id)

    def running(self, told: Told) -> list[RunningContainer]:
        return [each for each in self.containers.running.values() if each.task.service_id == told.id]

    def is_serving(self, container: RunningContainer) -> bool:
        """Whether clients reach a container, and it has all rows that they have committed."""
        task, volume = self.current(container.task), volume_of(container.revision.spec)
        is_wanted = task is not None and task.desired_state.wants_up
        return is_wanted and self.disks.rows[container.node, volume] >= self.disks.committed[volume]

    def availability(self, node_id: str) -> Availability | None:
        node = self.tables.get(Node, node_id)
        return node and node.spec.availability

    def waits_for_data(self, told: Told) -> bool:
        """Whether a task of a service says that it waits for its data."""
        return any(awaits_data(task) and not task.node_id for task in wanted_tasks(self.tables, told))

    def doubts_data(self, told: Told) -> bool:
        """Whether the backups of a service say that it may run on an old copy, since the cluster was restored."""
        series = (each for each in self.tables.all(BackupSeries) if each.source.service == told.name)
        return any("may be an old copy" in each.error for each in series)

    def awaits_secret(self, told: Told) -> bool:
        """Whether a task of a service runs with a version of the secret that is revoked."""
        oldest = secret_named(self.tables, SECRET).versions[0].number
        found = (self.containers.secret_versions.get(each.task.id, oldest) for each in self.running(told))
        return any(version < oldest for version in found)

    def hangs(self, told: Told) -> bool:
        """Whether a job without a time limit has a task that never exits."""
        images = (image_of(each.revision.spec) for each in self.running(told))
        endless = any(behavior_of(image).exits_after_ms is None for image in images)
        return told.asked.mode.kind.job and not told.asked.time_limit_ns and endless

    def is_stuck(self, told: Told) -> bool:
        """Whether a service cannot go on, for a reason that the operator is shown and has to mend."""
        name = told.asked.task.network_of or told.name
        pair = [each for each in self.told.values() if name in (each.name, each.asked.task.network_of)]
        if name != told.name and (
            (owner := self.told.get(name)) is None or owner.stopped or owner.replicas == 0
        ):
            return True
        return any(map(self._is_stuck_itself, pair))

    def _is_stuck_itself(self, told: Told) -> bool:
        tasks = wanted_tasks(self.tables, told)
        specs = [told.asked, *(self.history.revisions[task.revision_id].spec for task in tasks)]
        has_bad_version = any(map(is_bad, specs if told.is_on_trial else specs[:1]))
        nodes = self.disks.newest(volume_of(told.asked))
        if told.asked.mode.kind is ServiceModeKind.GLOBAL:
            nodes = [task.node_id for task in tasks]  # one on a paused node is not replaced
        lacks_node = any(self.availability(node) is not Availability.ACTIVE for node in nodes)
        waits = self.service(told).hold is not None or self.waits_for_data(told)
        return has_bad_version or lacks_node or waits or self.doubts_data(told) or self.hangs(told)
