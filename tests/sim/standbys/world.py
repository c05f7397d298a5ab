"""A run of the profile "standbys".

1. Clients write, and the operator types commands, while nodes, links and leaders fail.
2. Faults and commands stop. All services must run, with standbys that are up to date, and no other snapshots be left.
3. The writes go on, and their passes must commit nothing.
4. A node is off or drained for a while, and the others must get its standbys. Then steps 2 and 3 are repeated.

`db` has two volumes, and shares one with the replicas of `web`. `notes` gets its standby later, and has a data wait.
"""

from collections import Counter
from contextlib import suppress
from functools import partial
from random import Random

import pytest
from msgspec.structs import replace

from covey import errors, limits
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Binding, Cluster, Node, Volume
from covey.model.specs import ContainerSpec, DataWait, Mount, Placement, ServiceMode, ServiceSpec, TaskSpec
from covey.model.standbys import is_complete
from covey.model.states import Availability, MountKind
from manager.control.services.changes import create_service
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Commit
from manager.volumes.standby_records import with_standbys
from tests.fakes.fake_standbys import FakeStandbys
from tests.sim import volume_invariants
from tests.sim.checkers import InvariantViolation, check_valid
from tests.sim.clock import EPOCH_MS
from tests.sim.containers import RunningContainer
from tests.sim.operations.promise import Promise
from tests.sim.operations.stack import with_constraints
from tests.sim.operations.world import OperatorWorld
from tests.sim.standbys import commands
from tests.sim.standbys.coroutines import spawn
from tests.sim.standbys.leader import StandbyLeader
from tests.sim.standbys.rows import Row, RowChecker

_WRITE_MS = 330
_COMMANDS_MS = 50_000
_MEND_MS = 120_000
_REST_MS = 4_000
_AWAY_MS = 32_000  # until the node is down, its obstacle has lasted, and the new copy is complete
LIMITS = {"standby_obstacle_ms": 8_000, "standby_late_ns_min": 5 * 10**9}


def _spec(
    name: str, volumes: str, replicas: int = 1, standby_ns: int = 0, wait_ns: int | None = None
) -> ServiceSpec:
    mounts = tuple(Mount(MountKind.VOLUME, each, f"/{each}") for each in volumes.split())
    container = ContainerSpec(image="good:1", mounts=mounts, stop_grace_ns=10**9)
    task = TaskSpec(container=container, placement=Placement(data_wait_ns=wait_ns))
    return ServiceSpec(name=name, task=task, mode=ServiceMode(replicas=replicas), standby_ns=standby_ns)


def volumes_of(container: RunningContainer) -> list[str]:
    return [each.source for each in container.revision.spec.task.container.mounts]


class _Starts(Promise):
    def on_start(self, container: RunningContainer) -> None:
        disk = self.world.nodes[container.node]
        volumes = {name: disk.volumes[name] for name in volumes_of(container)}
        self.world.rows.on_start(container.task.id, container.node, volumes)


class StandbysWorld(OperatorWorld):
    """One run. `nodes` are the disks of the hosts, and `seen` counts what has happened."""

    has_btrfs = True
    disk_type = FakeStandbys
    whole_copy_ms = 0.0  # what a snapshot without a parent may take
    ways_ms = (*(5.0,) * 30, 60.0, 400.0, 1_500.0)  # of a call to a node, and of its answer

    def __init__(self, seed: int) -> None:
        self.nodes = dict[str, FakeStandbys]()
        super().__init__(seed)
        self.choices, self.seen = Random(f"{seed} standbys"), Counter[str]()
        self.promises, self.rows = [_Starts(self)], RowChecker(self)
        self.leaders = list[StandbyLeader]()
        self._complete = set[str]()  # the volumes that had a complete standby before the last commit
        self.unchosen = set[
            tuple[str, str]
        ]()  # by node: what an interrupted `volume use` has taken from the trash
        faults = self.faults
        faults.interval_ms = self.choices.choice((3_000, 7_000, 14_000))
        faults.kinds += [self._lose_power, self._lose_power, self._cut_off, faults.heal]
        faults.kinds += [faults.isolate, faults.stall] * (faults.managers > 1)

    def new_disk(self, node: str) -> FakeStandbys:
        self.nodes[node] = self.disk_type(partial(self.new_name, "id"))
        return self.nodes[node]

    # --- the phases of a run ---

    def _run(self) -> None:
        with pytest.MonkeyPatch.context() as patch:
            for name, value in LIMITS.items():
                patch.setattr(limits, name, value)
            self.clock.run(2_000)
            self._bootstrap()
            self.clock.run(3_000)
            self.leader().update(self._prepare, lambda _: None)
            self._tick()
            self.clock.after(3_000, self._type)
            self.clock.after(4_000, self.faults.inject)
            self.clock.run(_COMMANDS_MS)
            self.faults_stopped = True
            self.faults.heal_all()
            self._come_to_rest()
            self._take_a_node_away()
            self._come_to_rest()
            self.rows.check_nothing_has_vanished()
            check_valid(self.tables, at_rest=False)

    def _prepare(self, draft: Draft) -> None:
        cluster = next(iter(draft.all(Cluster)))
        draft.put(replace(cluster, spec=replace(cluster.spec, data_wait=DataWait())))
        for node in list(draft.all(Node)):  # the agents of managers are not simulated
            draft.put(replace(node, description=replace(node.description, feature_level=FEATURE_LEVEL)))
        self._create_services(draft)

    def _create_services(self, draft: Draft) -> None:
        db = _spec(
            "db",
            "rows uploads",
            standby_ns=self.choices.choice((0, *[commands.INTERVAL_NS] * 3)),
        )
        for spec in (db, _spec("web", "uploads", replicas=2), _spec("notes", "notes", wait_ns=4 * 10**9)):
            create_service(draft, spec, self.choices)

    def _tick(self) -> None:
        """Give each new leader its loop, and have the containers write."""
        self.leaders = [each for each in self.leaders if not each.has_ended()]
        for manager in self.managers.values():
            if manager.leading is not None and all(
                each.leading is not manager.leading for each in self.leaders
            ):
                self.leaders.append(StandbyLeader(self, manager.leading))
        self._write()
        self.clock.after(_WRITE_MS, self._tick)

    def _write(self) -> None:
        for each in list(self.containers.running.values()):
            if self.choices.random() < 0.6:
                row = Row(
                    int((EPOCH_MS + self.clock.now_ms) * 1e6), each.task.id, frozenset(volumes_of(each))
                )
                for name in row.volumes:
                    self.nodes[each.node].write(name, row)
                self.rows.on_write(each.node, row, each.task.volume_ids)

    def _type(self) -> None:
        if not self.faults_stopped:
            (command,) = self.choices.choices(list(commands.COMMANDS), list(commands.COMMANDS.values()))
            self._begin(command)
            self.clock.after(self.choices.uniform(100, 1_500), self._type)

    def _begin(self, command: commands.Command) -> None:
        async def run(leader: StandbyLeader) -> None:
            with suppress(errors.Refused, errors.Unavailable):
                await command(self, leader)

        for leader in self.leaders[-1:]:
            spawn(self.clock, run(leader), leader.has_ended)

    def _lose_power(self) -> None:
        agent = self.choices.choice(self.agents)
        if agent.running:
            agent.power_off()
            self.clock.after(
                self.choices.choice((9_000, 20_000)),
                lambda: self.faults_stopped or agent.running or agent.boot(),  # later, it is off on purpose
            )

    def _cut_off(self) -> None:
        name = self.choices.choice(self.agents).name
        self.network.cut |= {pair for each in self.managers for pair in ((name, each), (each, name))}

    def _come_to_rest(self) -> None:
        until_ms, problem = self.clock.now_ms + _MEND_MS, "nothing was checked"
        while self.clock.now_ms < until_ms:
            self.clock.run(self.clock.now_ms + 1_000)
            if not (problem := self._mend() or self._problem()):
                index = self.tables.index
                self.clock.run(self.clock.now_ms + _REST_MS)
                if not (
                    problem := self._problem() or "passes write to the log" * (self.tables.index != index)
                ):
                    return
        raise InvariantViolation(f"{_MEND_MS // 1000} s after the last fault, {problem}")

    def _take_a_node_away(self) -> None:
        """Whenever a fitting node has been up for long enough, each volume that can be reached has a complete standby."""
        away = self.choices.choice(self.agents)
        if is_off := self.choices.random() < 0.5:
            away.power_off()
        else:
            self.leader().update(commands.set_availability(away.name, Availability.DRAIN), lambda _: None)
        self.clock.run(self.clock.now_ms + _AWAY_MS)
        up = [self.nodes[each.name] for each in self.agents if each is not away]
        for source, name in ((node, name) for node in up for name in node.volumes if node.in_use(name)):
            if others := [each for each in up if each is not source]:
                old_ns = (EPOCH_MS + self.clock.now_ms - 5_000) * 10**6
                rows = {row for row in source.volumes[name].rows if row.at_ns < old_ns}
                if not any(name in each.standbys and rows <= each.standby_rows(name) for each in others):
                    raise InvariantViolation(f"volume {name} has no standby while {away.name} is away")
                self.seen["standby while a node is away"] += 1
        if is_off:
            away.boot()

    def _mend(self) -> str:
        """Undo drains and constraints, ask for all standbys, and finish the commands that were interrupted."""

        def change(draft: Draft) -> None:
            for agent in self.agents:
                commands.set_availability(agent.name, Availability.ACTIVE)(draft)
            for name in ("db", "notes"):
                commands.edit(
                    self, name, lambda spec: replace(with_constraints(spec), standby_ns=commands.INTERVAL_NS)
                )(draft)

        if len(self.leaders) != 1:
            return "there is no leader"
        self.leaders[0].manager.update(change, lambda _: None)
        nodes = {e.name: self.tables.get(Volume, e.volume_id).home for e in self.tables.all(Binding)}
        if self.rows.partial_ns and nodes["rows"] != nodes["uploads"]:
            self._begin(partial(commands.reunite, node_id=nodes["uploads"]))
            return "the volumes of db are on two nodes"
        for node_id, name in sorted(self.unchosen):
            if name in self.nodes[node_id].volumes and nodes[name] != node_id:
                self._begin(partial(commands.use_other_files, node_id=node_id))
                return "an interrupted `volume use` is repeated"
        return ""

    def _problem(self) -> str:
        statuses = [each for leader in self.leaders for each in leader.statuses()]
        if len(self.containers.running) != 4:
            return f"{len(self.containers.running)} of 4 tasks run"
        if wrong := next(volume_invariants.tasks_to_stop(self.tables), ""):
            return wrong
        if len(statuses) != 3:
            return f"{len(statuses)} of 3 volumes have a standby"
        for each in statuses:
            if each.fault or each.no_room or each.is_late or not 0 < each.lag_ns < 3 * commands.INTERVAL_NS:
                return f"a standby is not up to date: {each}"
            if "good:1" not in self.nodes[each.node_id].images:
                return f"node {each.node_id} lacks the image"
        for agent in self.agents:
            node = self.nodes[agent.name]
            sources = {each.volume for each in statuses if each.source_node_id == agent.name}
            standbys = {each.volume for each in statuses if each.node_id == agent.name}
            held = {name for name, snapshots in node.snapshots.items() if snapshots}
            # A directory that nobody has written to since it was made stays in place.
            unwritten = {e.name for e in self.tables.all(Volume) if e.home == agent.name and not e.is_written}
            volumes = node.volumes.keys() - (unwritten - sources)
            if (volumes, node.standbys.keys(), held) != (sources, standbys, sources | standbys):
                return f"{agent.name} has the volumes {[*node.volumes]}, standbys {[*node.standbys]} and snapshots {held}"
        return ""

    # --- what the simulation and the checks look up ---

    def on_commit(self, commit: Commit, tables: Tables) -> None:
        if self.history.committed(commit, tables, self.clock.now_ms):
            self.tables = tables
            self.rows.on_commit(commit)
            volume_invariants.check_commit(commit, tables)
            self._complete = {each.name for each in with_standbys(tables) if is_complete(each)}
            for agent in [each for each in self.agents if tables.get(Node, each.name) is None]:
                self.seen["removed node"] += 1
                self.agents.remove(agent)
                self.lost_agents.append(agent)
                agent.is_lost = True
                self.clock.after(0, agent.power_off)

    def had_standby(self, volume: str) -> bool:
        return volume in self._complete

    def database_targets(self, task_id: str) -> tuple[str, ...]:
        return ()
