"""Decides which calls to nodes are due, and carries each out. The leader's loop and the simulation both run these."""

# shell: calls nodes, and commits

import logging
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterator, Sequence
from functools import partial
from typing import NamedTuple, Protocol

from msgspec.structs import replace

from covey.derived.doubts import unheard_nodes
from covey.errors import CoveyError, FailedPrecondition, NotFound
from covey.model.cluster_images import image_reference
from covey.model.objects import Node, SpareCopy, Volume
from covey.model.specs import ContainerSpec
from covey.model.standbys import is_complete, standby_node
from covey.model.states import VolumeFault, VolumeState
from covey.statemachine.backoff import doubled
from covey.v1 import specs_pb2
from covey.v1.images_pb2 import PullImage
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.codec import to_message
from manager.standbys.planner import StandbyPlanner
from manager.standbys.progress import RETRY_MS, RETRY_MS_MAX, pair_of
from manager.standbys.sets import StandbySet, is_ready, node_fault
from manager.store.draft import Draft
from manager.store.lookup import name_of_node
from manager.store.view import BY_STATE, View
from manager.volumes import spares
from manager.volumes.standby_records import with_standbys
from manager.volumes.upgrade import VOLUMES_SINCE, is_migrated

from .passes import (
    DiskFull,
    Nodes,
    Pass,
    confirm_idle,
    is_idle,
    make_pass,
    read_held,
    read_standbys,
    remove_former,
    remove_standbys,
    set_pins,
)

PULL_RETRY_MS_MAX = 3_600_000  # registries limit the number of pulls
EARLY_MS = 500  # the loop wakes once a second, so a pass may begin so much before its time
IDLE_SETS_MAX = 500  # in one call, which has a size limit and holds up the node's other calls

log = logging.getLogger(__name__)


class ChoreLeader(Protocol):
    """What the chores need of the leader."""

    @property
    def view(self) -> View:
        """The committed state."""
        ...

    def now_ms(self) -> int:
        """Read the monotonic clock."""
        ...

    def now_ns(self) -> int:
        """Read the wall clock."""
        ...

    async def barrier(self) -> None:
        """Wait until the view has all that was committed before, also by another leader."""
        ...

    async def update(self, change: Callable[[Draft], None]) -> None:
        """Commit a change."""
        ...


class Chore(NamedTuple):
    """Calls that are due. No two chores with one of the same `locks` may run at once; most are names of volumes.

    Passes have their `jobs`: they are to be cancelled once one of those `is_obsolete`.
    """

    locks: Collection[str]
    run: Callable[[], Awaitable[None]]
    jobs: Sequence[Pass] = ()


class Chores:
    """Each term has a new one."""

    def __init__(self, leader: ChoreLeader, nodes: Nodes) -> None:
        self.planner = StandbyPlanner()
        self._leader = leader
        self._nodes = nodes
        self._retries = dict[str, tuple[int, int]]()  # of all but passes: the failures, and when to try again
        self._expected = dict[str, frozenset[str]]()  # by node: the names that its snapshots may have
        self._strays = dict[str, set[str]]()  # by node: the names that they may have, but must not
        self._missing = dict[tuple[str, str], Pass]()  # the images that nodes lack

    async def plan(self) -> None:
        """Store what has changed."""
        leader = self._leader
        await leader.update(lambda draft: self.planner.plan(draft, leader.now_ms(), leader.now_ns()))

    def due(self, is_free: Callable[[Collection[str]], bool] = bool) -> Iterator[Chore]:
        """Yield what is due, also if it is under way. Idle sets share a chore, if their locks `is_free`."""
        view, now_ms = self._leader.view, self._leader.now_ms()
        self._retries = {key: e for key, e in self._retries.items() if now_ms < e[1] + RETRY_MS_MAX}
        yield from self._trash_chores(view)
        yield from self._cleanups(view)
        idle = defaultdict[tuple[str, str, int], list[tuple[StandbySet, Pass]]](list)
        upgraded = {each.id for each in view.all(Node) if each.description.feature_level >= VOLUMES_SINCE}
        for each in self.planner.sets(view):
            if (job := self._job(each)) is None:
                continue
            if not (each.pause or each.is_moving):
                pair = job.source_node_id, job.node_id
                if job.has_ids and upgraded.issuperset(pair) and is_idle(job) and not each.is_ending:
                    idle[*pair, each.interval_ns].append((each, job))
                elif _is_due(job, now_ms):
                    yield Chore(each.names, partial(self._pass_or_note, each, job), [job])
                yield from self._pulls(each, job)
                for name in (n for n in job.volumes if _has_stray_standby(view, job, n)):
                    remove = partial(self._remove_from_source, job, name)
                    yield from self._retried(job.source_node_id, [name], "remove", remove)
            elif any(is_complete(job.volumes[n]) and e.equal_at_ns is None for n, e in job.progress.items()):
                yield from self._retried(
                    job.node_id, each.names, "read", partial(read_standbys, self._nodes, job)
                )
            for name in (n for n, e in job.volumes.items() if e.fault and not job.progress[n].is_examined):
                examine = partial(self._examine_source, job, name)
                yield from self._retried(job.source_node_id, [name], "examine", examine)
        for sets in idle.values():
            yield from self._confirmations([e for e in sets if is_free(e[1].volumes)], now_ms)

    def is_obsolete(self, chore: Chore) -> bool:
        """Tell whether a chore updates a standby that has gone, or has another node now."""
        then = [each for job in chore.jobs for each in job.volumes.values()]
        now = (self._leader.view.get(Volume, each.id) for each in then)
        return [each and pair_of(each) for each in now] != list(map(pair_of, then))

    # --- passes ---

    def _job(self, each: StandbySet, name: str = "") -> Pass | None:
        """Describe a pass for those volumes of a set whose standbys are on one node: that of `name`, if it has one."""
        named_first = sorted(each.sources, key=lambda source: source.name != name)
        if not (node_id := next(filter(None, map(standby_node, named_first)), "")):
            return None
        volumes = {source.name: source for source in each.sources if standby_node(source) == node_id}
        progress = {e.name: self.planner.progress.of(e, self._leader.now_ns()) for e in volumes.values()}
        return Pass(
            each.source_node_id,
            node_id,
            volumes,
            progress,
            [*each.containers],
            is_migrated(self._leader.view),
        )

    def find(self, source_node_id: str, name: str) -> tuple[StandbySet, Pass]:
        """Return the set of a volume, and its pass."""
        for each in self.planner.sets(self._leader.view):
            is_its_set = each.source_node_id == source_node_id and name in each.names
            if is_its_set and (job := self._job(each, name)):
                return each, job
        raise NotFound(
            f"volume {name} of node {name_of_node(self._leader.view, source_node_id)} has no standby"
        )

    async def pass_now(self, source_node_id: str, name: str, nodes: Nodes) -> None:
        """Make a pass of a volume's set, also during a move. The caller holds the locks of the set's names."""
        each, job = self.find(source_node_id, name)
        if each.pause:
            raise FailedPrecondition(f"the standby of volume {name} cannot be updated: {each.pause}")
        await self._pass(each, job, nodes)

    async def _pass_or_note(self, each: StandbySet, job: Pass) -> None:
        try:
            await self._pass(each, job, self._nodes)
        except CoveyError as error:
            log.warning("the standby of %s was not updated: %s", ", ".join(each.names), error)

    async def _pass(self, each: StandbySet, job: Pass, nodes: Nodes) -> None:
        begun_ms = self._leader.now_ms()
        try:
            missing = await make_pass(nodes, job, self._leader.now_ns)
        except CoveyError as error:
            for progress in job.progress.values():
                progress.note_failure(
                    str(error), self._leader.now_ms(), is_disk_full=isinstance(error, DiskFull)
                )
            if isinstance(error, DiskFull) and error.node_id == job.node_id:
                self.planner.note_fit(each, job.node_id, self._leader.now_ms(), has_fitted=False)
            raise
        self._note_success(each, job, begun_ms, missing)

    def _confirmations(self, sets: Sequence[tuple[StandbySet, Pass]], now_ms: int) -> Iterator[Chore]:
        """Yield the chores for idle sets with the same nodes and interval. All join one that is due, and stay in step."""
        for first in range(0, len(sets), IDLE_SETS_MAX):
            some = sets[first : first + IDLE_SETS_MAX]
            jobs = [job for _, job in some]
            if any(_is_due(job, now_ms) for job in jobs):
                yield Chore(
                    [name for job in jobs for name in job.volumes], partial(self._confirm, some), jobs
                )

    async def _confirm(self, sets: Sequence[tuple[StandbySet, Pass]]) -> None:
        begun_ms = self._leader.now_ms()
        try:
            missing = await confirm_idle(self._nodes, [job for _, job in sets], self._leader.now_ns)
        except CoveyError as error:
            log.info("idle standbys get a pass each, as they were not confirmed: %s", error)
            return
        for each, job in sets:
            if is_idle(job):
                self._note_success(each, job, begun_ms, missing)

    def _note_success(self, each: StandbySet, job: Pass, begun_ms: int, lacking: Collection[str]) -> None:
        missing = [image for image in job.images if image in lacking]
        self.planner.note_fit(each, job.node_id, self._leader.now_ms(), has_fitted=True)
        for progress in job.progress.values():
            progress.note_success(begun_ms + each.interval_ns // 10**6)
            progress.has_last_pass = each.is_last
            progress.image_error = progress.image_error if missing else ""
        self._missing = {
            key: e for key, e in self._missing.items() if e.volumes.keys().isdisjoint(job.volumes)
        }
        self._missing |= {(job.node_id, image): job for image in missing}

    # --- all else ---

    def _retried(
        self,
        node_id: str,
        locks: Collection[str],
        what: str,
        run: Callable[[], Awaitable[object]],
        fault: Callable[[View, str], object] = node_fault,
    ) -> Iterator[Chore]:
        """Yield a chore for a node that is able, unless it has failed recently."""
        key, leader = f"{what} {' '.join(locks)} on {node_id}", self._leader
        failures, at_ms = self._retries.get(key, (0, 0))

        async def attempt() -> None:
            try:
                await run()
                self._retries[key] = 0, leader.now_ms() + RETRY_MS  # its effect may take a moment to show
            except CoveyError as error:
                log.warning("for standbys, cannot %s: %s", key, error)
                most_ms = PULL_RETRY_MS_MAX if what == "pull" else RETRY_MS_MAX
                self._retries[key] = failures + 1, leader.now_ms() + doubled(RETRY_MS, most_ms, failures)

        if at_ms <= leader.now_ms() and not fault(leader.view, node_id):
            yield Chore(locks, attempt)

    def _pulls(self, each: StandbySet, job: Pass) -> Iterator[Chore]:
        for image in job.images:
            if (job.node_id, image) in self._missing:
                pull = partial(self._pull, job, each.containers[image])
                yield from self._retried(job.node_id, [f"{image} to {job.node_id}"], "pull", pull)

    async def _pull(self, job: Pass, container: ContainerSpec) -> None:
        image, auth = image_reference(container), container.registry_auth
        pull = PullImage(
            reference=image, auth=None if auth is None else to_message(auth, specs_pb2.RegistryAuth)
        )
        try:
            await self._nodes.call(NodeCallRequest(node_id=job.node_id, pull_image=pull))
        except CoveyError as error:
            node = name_of_node(self._leader.view, job.node_id)
            for progress in job.progress.values():
                progress.image_error = (
                    progress.image_error or f"node {node} cannot pull {container.image}: {error}"
                )
            raise
        self._missing.pop((job.node_id, image), None)

    def _trash_chores(self, view: View) -> Iterator[Chore]:
        """Send former standbys to the trash once they are not needed as such, and have nodes set and clear pins."""
        unmarked = defaultdict[str, list[SpareCopy]](list)
        for each in view.all(SpareCopy):
            if each.is_standby and _may_go_to_trash(view, each):
                yield from self._retried(
                    each.node_id, [each.name], "trash", partial(self._move_to_trash, each)
                )
            elif not each.is_standby and each.is_pinned != bool(each.pinned_for):
                unmarked[each.node_id].append(each)
        for id, entries in unmarked.items():
            mark = partial(set_pins, self._nodes, id, entries)
            yield from self._retried(id, [f"the trash of {id}"], "pin", mark, fault=_is_down)

    async def _move_to_trash(self, former: SpareCopy) -> None:
        """It is marked first, since the node may act and then fail before it reports that."""

        def mark(draft: Draft) -> None:
            if draft.get(SpareCopy, former.id) == former and _may_go_to_trash(draft, former):
                draft.put(replace(former, is_leaving=True))
                spares.update_pins(draft, [former.name])

        def forget(draft: Draft) -> None:
            if draft.get(SpareCopy, former.id) == leaving:
                draft.delete(SpareCopy, former.id)

        await self._leader.barrier()
        view = self._leader.view
        if view.get(SpareCopy, former.id) != former:
            return
        await self._leader.update(mark)
        leaving = view.get(SpareCopy, former.id)
        if leaving is None or not (leaving.is_leaving and _may_go_to_trash(view, leaving)):
            return
        source = view.get(Volume, leaving.source_id) if spares.is_outdated(view, leaving) else None
        if (
            source is not None
        ):  # the nodes that have its writes may both have failed unnoticed, so one has to answer
            await read_held(self._nodes, standby_node(source), [leaving.name])
        if not await remove_former(self._nodes, leaving, keep=source is None):
            await self._leader.update(forget)

    def _cleanups(self, view: View) -> Iterator[Chore]:
        """Remove the snapshots that no standby accounts for. In a restored cluster, they may be all that is left."""
        if unheard_nodes(view):
            return
        able = [
            each.id
            for each in view.all(Node)
            if each.description.takes_snapshots and not node_fault(view, each.id)
        ]
        self._expected = {id: self._expected[id] for id in able if id in self._expected}
        self._strays = {id: self._strays[id] for id in self._expected}
        expected = _expected_names(view)
        for id in able:
            if id not in self._expected:
                yield from self._retried(id, [f"all of {id}"], "list", partial(self._list, id))
                continue
            names = frozenset(expected.get(id, ()))
            self._strays[id], self._expected[id] = (self._strays[id] | self._expected[id]) - names, names
            for name in sorted(self._strays[id]):
                yield from self._retried(id, [name], "remove", partial(self._remove, id, name))

    async def _list(self, node_id: str) -> None:
        before = _expected_names(self._leader.view).get(node_id, ())
        names = [each.name for each in await read_held(self._nodes, node_id)]
        self._expected[node_id], self._strays[node_id] = frozenset([*before, *names]), set()

    async def _remove(self, node_id: str, name: str) -> None:
        await self._leader.barrier()
        view = self._leader.view
        if name not in _expected_names(view).get(node_id, ()):
            await remove_standbys(self._nodes, node_id, [name])
            self._strays.get(node_id, set()).discard(name)

    async def _examine_source(self, job: Pass, name: str) -> None:
        """An old disk that lacks a volume may have an earlier standby of it. In the trash, that is listed as a copy."""
        held = await read_held(self._nodes, job.source_node_id, [name])
        job.progress[name].source_has_standby = any(each.snapshot_id for each in held)
        await self._remove_from_source(job, name)
        job.progress[name].is_examined = True

    async def _remove_from_source(self, job: Pass, name: str) -> None:
        await self._leader.barrier()
        if _has_stray_standby(self._leader.view, job, name):
            await remove_standbys(self._nodes, job.source_node_id, [name])
            job.progress[name].source_has_standby = False


def _is_due(job: Pass, now_ms: int) -> bool:
    return any(each.due_ms <= now_ms + EARLY_MS for each in job.progress.values())


def _is_down(view: View, node_id: str) -> bool:
    return not is_ready(view, node_id)


def _has_stray_standby(view: View, job: Pass, name: str) -> bool:
    """Tell whether a source holds a standby that no record accounts for, as when a volume was copied to that node."""
    if not job.progress[name].source_has_standby or unheard_nodes(view):
        return False
    formers = [(each.node_id, each.name) for each in spares.former_standbys(view)]
    return (job.source_node_id, name) not in (
        *formers,
        *((standby_node(e), e.name) for e in with_standbys(view)),
    )


def _may_go_to_trash(view: View, former: SpareCopy) -> bool:
    if view.get(Node, former.node_id) is None or unheard_nodes(view):
        return False
    return not spares.awaits_successor(view, former)


def _expected_names(view: View) -> dict[str, list[str]]:
    """Name, for each node, the volumes of which it is the source, or has the standby or a former one.

    A source that has gone back in time does not count: its old disk may have a standby that is newer than its volume.
    One that has lost its volume by a switch counts until it has retired that: its last snapshot shows what is unsent.
    """
    found = defaultdict[str, list[str]](list)
    for each in with_standbys(view):
        for id in (standby_node(each), *([] if each.fault is VolumeFault.GONE_BACK else [each.home])):
            found[id].append(each.name)
    for former in spares.former_standbys(view):
        found[former.node_id].append(former.name)
    for old in view.find(Volume, BY_STATE, VolumeState.OLD):
        if old.retirement is not None and old.retirement.unsent_since_ns:
            found[old.home].append(old.name)
    return found
