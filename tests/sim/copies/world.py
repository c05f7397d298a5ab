"""A run of the profile "copies".

1. Events follow each other, with pauses in which standbys are replaced and entries of the trash expire.
2. All nodes that can return do so, and the operator follows the advice. Then standbys and backups must go on, and no
   needless pin be left.
3. The writes go on, and their passes must commit nothing.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator
from functools import partial

import pytest
from msgspec.structs import replace

from covey import errors, limits
from covey.model.backup_schedules import NEVER
from covey.model.data_waits import awaits_data
from covey.model.objects import BackupSeries, BackupSettings, Binding, Cluster, Node, Service, Task, Volume
from covey.model.specs import ServiceSpec, StoredFileSpec
from covey.model.states import NodeState
from covey.problems.facts import ProblemFacts
from covey.problems.listing import find_problems
from manager.api.status.current_problems import StoreView
from manager.control.files.changes import create_file
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Commit
from tests.fakes.fake_volume_disk import DiskImage, Rows, TrashEntry
from tests.sim.agent import Agent
from tests.sim.checkers import InvariantViolation, check_valid
from tests.sim.containers import RunningContainer
from tests.sim.copies import commands, events, restores, services
from tests.sim.copies.storage import Backups, Copy, Disk
from tests.sim.copies.texts import hints_about, mentions, names_a_copy
from tests.sim.copies.writes import Retentions, WriteChecker
from tests.sim.operations.catalog import ADDRESS
from tests.sim.standbys.coroutines import abort, sleep, spawn
from tests.sim.standbys.leader import StandbyLeader
from tests.sim.standbys.world import LIMITS, StandbysWorld, volumes_of

_EVENTS = 11
_PAUSES_MS = (200, 1_500, 3_000, 6_000, 6_000, 15_000)
_WAIT_MS = 60_000
_REPORT_MS = 15_000
_RESTART_MS = 8_000
_QUIET_MS = 1_500
_REST_MS = 4_000
_LIMITS = LIMITS | {"mass_silence_hold_ms": 5_000, "mass_silence_return_ms": 2_000}


class CopiesWorld(StandbysWorld):
    """One run. `file` has the services that the operator wants. `printed` is the output since the last loss."""

    disk_type = Disk
    ways_ms = (*(5.0,) * 30, 60.0, 400.0)

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.rows, self.destination = WriteChecker(self), Backups(self)
        self.promises.append(Retentions(self))
        self.faults.nodes = self.choices.choice((3, 4))
        self.whole_copy_ms = self.choices.choice((0, 3_000, 8_000))
        self.file = services.draw_services(self.choices)
        self.volumes_used = sorted(
            {name for each in self.file.values() for name in services.volumes_of(each)}
        )
        self.images: dict[str, DiskImage] = {}  # by node
        self.printed = list[str]()
        self.saved_file: dict[str, ServiceSpec] | None = None  # as it was when the cluster's state was saved
        self.skew_ms = 0.0  # of the leader's clock
        self.out_of_touch_ms = defaultdict[str, float](float)  # by node: when it last had no session
        self.failed_with_leader = set[str]()  # the nodes whose failure the last leader had not noticed
        self.is_recovering = self._is_resting = self._is_done = False
        self._changed_ms = 0.0  # the last commit of anything but a series

    def new_disk(self, node: str) -> Disk:
        def on_trashed(entry: TrashEntry) -> None:
            if not entry.cause.endswith("standby"):
                self.rows.released |= entry.rows - self.rows.discarded.pop((node, entry.name), entry.rows)
            if (node, entry.name) in self.rows.on_old_disks and not entry.cause.endswith("standby"):
                self.rows.turned_down.add(Copy(entry.name, "trash entry", node, entry.rows))
                del self.rows.old_directories[
                    node, entry.name
                ]  # a standby may bring the same files there again

        disk = super().new_disk(node)
        disk.node, disk.on_deleted = node, lambda copy, how: self.rows.on_deleted(copy, how)
        disk.on_trashed = on_trashed
        return disk

    # --- the phases of a run ---

    def _run(self) -> None:
        with (
            pytest.MonkeyPatch.context() as patch,
            self.destination.on_virtual_time(),
            restores.on_virtual_time(self),
        ):
            for name, value in _LIMITS.items():
                patch.setattr(limits, name, value)
            self.clock.run(2_000)
            self._bootstrap()
            self.clock.run(3_000)
            self.leader().update(self._prepare, lambda _: None)
            self._tick()
            self.destination.plan()
            spawn(self.clock, play := self._play())
            try:
                while not self._is_done:
                    self.clock.run(self.clock.now_ms + 1_000)
            finally:
                abort(play)
            check_valid(self.tables, at_rest=False)

    def _create_services(self, draft: Draft) -> None:
        secret = create_file(draft, StoredFileSpec(name="backups"), b"keys", self.rng, 1)
        cluster = next(iter(draft.all(Cluster)))
        spec = replace(cluster.spec, backup=NEVER, volume_backup=NEVER)
        draft.put(replace(cluster, spec=spec, backups=BackupSettings(secret.id, ADDRESS)))

    async def _play(self) -> None:
        await self.calm()
        await events.deploy(self)
        await sleep(self.clock, 6_000)
        for _ in range(_EVENTS):
            for agent in self.agents:
                if agent.name not in self.images or self.choices.random() < 0.3:
                    self.images[agent.name] = self.nodes[agent.name].image()
            self._save_state()
            await sleep(self.clock, self.choices.choice(_PAUSES_MS))
            await self._answer_starts()
            await self._draw_event()
        self.faults_stopped = True
        self.set_skew(0)
        while await events.bring_back(self):
            pass
        for disk in self.nodes.values():
            disk.is_full = False
        await events.recover(self)
        await self._rest()
        self._is_done = True

    def _save_state(self) -> None:
        """Save the state of the cluster, but so seldom that it mostly lacks backups, switches or restores."""
        if self.saved_file is None or self.choices.random() < 0.3:
            self.backup = [each for rows in self.tables.objects().values() for each in rows.values()], {}
            self.saved_file = dict(self.file)
            self.trace("  the state is saved")

    async def _draw_event(self) -> None:
        has_loss = any(not self._is_reachable(name) for name in self.volumes_used)
        if not has_loss:
            self.printed.clear()
        offered = events.AFTER_A_LOSS if has_loss else events.IN_CALM_TIMES
        for event in self.choices.choices(list(offered), list(offered.values()), k=8):
            try:
                if await event(self):
                    return
            except (errors.Refused, errors.Unavailable) as error:
                self.print(str(error))
                return

    def _is_reachable(self, name: str) -> bool:
        copies = self.rows.copies(name, reachable=True)
        expected = self.rows.expected[name]
        return not expected or any(each.kind == "volume" and each.rows >= expected for each in copies)

    async def check_starts(self) -> None:
        """Wait for a warning or a problem about each start that lacks data. It must name a way to a better copy."""

        def is_reported(name: str) -> bool:
            texts, hints = (*self.printed, *self.problems()), hints_about(self.tables, name)
            return any(self.is_about(each, name) and names_a_copy(each, hints) for each in texts)

        for name, what in list(self.rows.lacking.items()):
            if not await self.until(partial(is_reported, name), _REPORT_MS):
                raise InvariantViolation(f"(c) {what}, and nobody is told")

    async def _answer_starts(self) -> None:
        """Answer a start that lacks data: mostly by following the advice, and otherwise by keeping the present files."""
        is_leaving = any(each.may_start_empty or each.replaced_id for each in self.tables.all(Binding))
        if is_leaving or any(self.is_up(node) for node, _ in self.rows.on_old_disks):
            await self.calm()
        if not any(map(self.has_old_files, self.volumes_used)):
            return
        await self.check_starts()
        await sleep(self.clock, self.choices.choice((0, 0, 12_000)))
        if self.choices.random() < 0.75:
            await events.recover(self)
        for name in filter(self.has_old_files, self.volumes_used):
            for node in self._old_disks(name):
                self.trace(f"$ volume use {name} --node {node}")
                await commands.use(self, name, node)
            self.rows.go_on_from(name, self.served_rows(name) or frozenset())

    async def _rest(self) -> None:
        if not await self.until(lambda: not any(self._faults())):
            raise InvariantViolation(next(self._faults()))
        self._is_resting = True
        if not await self.until(lambda: self.clock.now_ms > self._changed_ms + _REST_MS):
            raise InvariantViolation("(d) at rest, the leader keeps writing to the log")

    def _faults(self) -> Iterator[str]:
        """Yield what has to come right by itself."""
        if waiting := [name for name in self.volumes_used if self.waits_for(name)]:
            yield f"a service of volume {waiting[0]} does not run"
            return
        yield from self.rows.needless_pins()
        yield from self.rows.unnamed_writes()
        for spec in self.file.values():
            for name in services.volumes_of(spec):
                found, now_ms = self.rows.copies(name), self.clock.now_ms
                kinds = {e.kind for e in found if self.rows.last_write_ms(e.rows) > now_ms - 25_000}
                if spec.backup and "backup" not in kinds:
                    yield f"(d) volume {name} gets no backups"
                is_blocked = any(
                    "has a volume" in each for each in self.problems()
                )  # the user must remove it
                if spec.standby_ns and "standby" not in kinds and not is_blocked:
                    yield f"(d) volume {name} gets no standby"

    # --- time ---

    def set_skew(self, skew_ms: float) -> None:
        self.trace(f"! the leader's clock is off by {skew_ms / 1000:.0f} s")
        self.skew_ms = skew_ms
        for manager in self.managers.values():
            manager.clock_skew_ms = skew_ms

    def _write(self) -> None:
        for each in list(self.containers.running.values()):
            service = self.tables.get(Service, each.task.service_id)
            if not (service and service.unloaded):
                for name in volumes_of(each):
                    self.rows.write(each.node, name, self.nodes[each.node].volumes[name])
        for agent in self.agents:
            if not self.has_session(agent):
                self.out_of_touch_ms[agent.name] = self.clock.now_ms
            if agent.running and not self._is_resting:
                self._empty_trash(self.nodes[agent.name])

    def _empty_trash(self, disk: Disk) -> None:
        for entry in disk.due_entries():
            how = "eviction" if disk.is_full else "expiry"
            self.trace(f"      {disk.node}: {how} of entry {entry.id}")
            self.seen[how] += 1
            disk.trash.remove(entry)
            disk.on_change()
            self.rows.on_expired(disk.node, entry, how)

    async def until(self, holds: Callable[[], object], within_ms: float = _WAIT_MS) -> bool:
        until_ms = self.clock.now_ms + within_ms
        while not holds():
            if self.clock.now_ms > until_ms:
                return False
            await sleep(self.clock, 300)
        return True

    async def calm(self) -> None:
        """Wait until the leader knows which nodes are up, and nothing has changed for a while."""

        def is_calm() -> bool:
            busy_ms = max(self._changed_ms, began_ms, *(each.listed_ms for each in self.agents))
            return self.clock.now_ms > busy_ms + _QUIET_MS and self.has_leader() and self._knows_nodes()

        began_ms = self.clock.now_ms
        if not await self.until(is_calm):
            raise InvariantViolation("the cluster does not calm down")
        await self.until(lambda: not self._starting_tasks(), _RESTART_MS)

    def _starting_tasks(self) -> list[Task]:
        """List the tasks that neither run nor wait for their data."""
        wanted = (each for each in self.tables.all(Task) if each.desired_state.wants_up)
        return [each for each in wanted if each.id not in self.containers.running and not awaits_data(each)]

    def _knows_nodes(self) -> bool:
        nodes = ((each, self.tables.get(Node, each.name)) for each in (*self.agents, *self.lost_agents))
        return all(
            self.has_session(agent) and node.status.state is NodeState.READY
            if self.is_up(agent.name)
            else node.status.state is NodeState.DOWN or not node.description.hostname  # it has never joined
            for agent, node in nodes
            if node is not None
        )

    def has_session(self, agent: Agent) -> bool:
        stream = agent.stream
        is_open = self.has_leader() and stream is not None and stream.has_session
        return is_open and stream.leading is self.leading.leading and self.is_up(agent.name)

    def on_commit(self, commit: Commit, tables: Tables) -> None:
        if tables.index > self.history.index and any(e.kind is not BackupSeries for e in commit.changes):
            self._changed_ms = self.clock.now_ms
        super().on_commit(commit, tables)

    # --- hosts ---

    async def add_host(self) -> None:
        (id,) = self.new_node_ids(1)
        await self.leading.update(lambda draft: draft.put(Node(id=id)))
        self.join(id)

    def boot(self, agent: Agent) -> None:
        self.nodes[agent.name].removed.clear()
        agent.boot()

    def is_up(self, node: str) -> bool:
        return self.agent(node).running and self.network.is_up(node, "m1")

    def has_leader(self) -> bool:
        return bool(self.leaders) and not self.leading.has_ended()

    @property
    def leading(self) -> StandbyLeader:
        return self.leaders[-1]

    def serving(self) -> list[RunningContainer]:
        return [each for each in self.containers.running.values() if self.is_up(each.node)]

    def services_of(self, volume: str) -> list[str]:
        return [each.name for each in self.file.values() if volume in services.volumes_of(each)]

    def waits_for(self, volume: str) -> bool:
        """Tell whether a service of a volume does not run."""
        return not {each.revision.spec.name for each in self.serving()} >= set(self.services_of(volume))

    def has_old_files(self, volume: str) -> bool:
        """Tell whether a service runs on a volume for which the user has yet to choose a copy."""
        return bool(self._old_disks(volume)) or volume in self.rows.lacking

    def is_sound(self, volume: str) -> bool:
        """Tell whether a name is bound to a volume on a node that is up, with all its writes."""
        bound = (self.tables.get(Volume, e.volume_id) for e in self.tables.all(Binding) if e.name == volume)
        homes = [each.home for each in bound if self.is_up(each.home) and not each.fault]
        return any(
            self.nodes[each].rows_of(volume) >= self.rows.expected[volume] != frozenset() for each in homes
        )

    def _old_disks(self, volume: str) -> list[str]:
        return [each for each in self.nodes_serving(volume) if (each, volume) in self.rows.on_old_disks]

    def nodes_serving(self, volume: str) -> list[str]:
        return sorted({each.node for each in self.serving() if volume in volumes_of(each)})

    def served_rows(self, volume: str) -> Rows | None:
        """Return the writes that all services of a volume have; None unless they all run."""
        if self.waits_for(volume):
            return None
        nodes = self.nodes_serving(volume)
        return frozenset.intersection(*(self.nodes[each].volumes[volume].rows for each in nodes))

    # --- what the operator can read ---

    def print(self, *texts: str) -> None:
        for text in filter(None, texts):
            self.trace(f"  prints: {text}")
            self.printed.append(text)

    def down_nodes(self) -> list[str]:
        return [
            each.id
            for each in self.tables.all(Node)
            if each.status.state is NodeState.DOWN and each.id in self.nodes
        ]

    def problems(self) -> list[str]:
        found = find_problems(ProblemFacts(StoreView(self.tables), self.leading.now_ns()))
        return [f"{each.title}: {each.text} {each.detail}" for each in found]

    def shown(self) -> list[str]:
        """Return the problems, and the statuses of the tasks that wait."""
        waiting = (e for e in self.tables.all(Task) if awaits_data(e))
        return [*self.problems(), *(f"{each.status.message} {each.status.err}" for each in waiting)]

    def is_about(self, text: str, volume: str) -> bool:
        """Tell whether a text names a volume, or else one of its services."""
        return mentions(text, [volume] if mentions(text, self.volumes_used) else self.services_of(volume))
