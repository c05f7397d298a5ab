"""Says which slots a service will have, and where each will find its files. It asks the scheduler's own sources."""

from collections.abc import Iterator, Sequence
from functools import cached_property
from itertools import chain
from typing import NamedTuple

from covey.model.missing_data import awaited_data, data_wait_ns
from covey.model.objects import Node, Revision, Service, Storage, Task
from covey.model.services.slot_key import SlotKey
from covey.model.specs import FOREVER_NS, Mount
from covey.model.states import Availability, NodeState, SilenceState, TaskState
from covey.model.storage import storage_at
from covey.model.updates.stable_revision import current_revision, stable_revision
from covey.model.updates.task_changes import needs_new_tasks
from covey.model.volume_doubts import copies_to_follow
from covey.model.volume_sharing import most_replicas
from covey.model.volumes import is_folder, volume_name
from manager.store.lookup import get_cluster
from manager.store.view import View
from manager.volumes.awaited_backups import awaited_by
from manager.volumes.claims import passed_on_release, waits_no_longer
from manager.volumes.held_files import HeldFiles, SlotHistory
from manager.volumes.rejoined_hosts import rejoined_as
from manager.volumes.removal_order import removal_order
from manager.volumes.service_volumes import SlotData, volumes_of
from manager.volumes.sharing import VolumeSharing, placed


class NextFiles(NamedTuple):
    """What a slot will have at a path. It `leaves` the node with its files for one of `nodes`; there may be none yet."""

    storage: Storage | None
    leaves: bool = False
    nodes: frozenset[str] = frozenset()


class Forecast:
    """What the planners will make of a revision of a service, by default its current one.

    `endless` are the slots that waited for their data without a limit before a change.
    """

    def __init__(
        self,
        view: View,
        service: Service,
        revision: Revision | None = None,
        *,
        endless: frozenset[SlotKey] = frozenset(),
    ) -> None:
        revision = revision or current_revision(view, service)
        self.view, self.service, self.spec = view, service, revision.spec
        self.sharing = VolumeSharing(view, service, revision.spec)
        self._volumes = volumes_of(view, service, revision)
        self.newly_limited = endless and endless & self.waiting_slots(for_ever=False)
        """The slots whose endless wait for their data gets a limit."""

    def waiting_slots(self, *, for_ever: bool) -> frozenset[SlotKey]:
        """Find the slots that wait for the node with their data now, either without a limit or with one."""
        found = set[SlotKey]()
        for task in self.sharing.tasks:
            missing, slot = awaited_data(task), SlotKey(task.slot)
            if self._volumes is None or missing is None or missing.is_lost:
                continue
            wait_ns = self._volumes.wait_ns(missing.node_id, self.data(slot))
            is_endless = wait_ns == FOREVER_NS or bool(awaited_by(self.view, self.service, self.spec, task))
            if is_endless == for_ever:
                found.add(slot)
        return frozenset(found)

    def slots(self, history: SlotHistory) -> Sequence[SlotKey]:
        """List the slots that will run and may have data. A service without replicas keeps the data of all of them."""
        kind, claimed = self.spec.mode.kind, history.slots_without_tasks
        if kind.everywhere:
            return [each for each in history.last_tasks if each.node_id in self.sharing.allowed_nodes]
        if kind.job:
            return list(history.last_tasks) or claimed[:1]
        return list(dict.fromkeys(chain(self._kept_slots, claimed)))[: most_replicas(self.spec) or None]

    @cached_property
    def _kept_slots(self) -> list[SlotKey]:
        """The present replicas that scaling down spares, the lowest first. A promoted canary is one of them."""
        view, count, live = self.view, most_replicas(self.spec), dict[SlotKey, list[Task]]()
        for task in self.sharing.tasks:
            is_replica = not task.canary or (self.service.trial is None and not self._is_stale(task))
            if task.desired_state < TaskState.REMOVE and is_replica:
                is_replaced = task.silence is SilenceState.REPLACEABLE
                live.setdefault(SlotKey(task.slot), []).extend(() if is_replaced else placed([task]))
        if not 0 < count < len(live):
            return sorted(live)
        drained = {each.id for each in view.all(Node) if each.spec.availability is Availability.DRAIN}
        return sorted(removal_order(view, self.service, live, drained, self._is_stale)[-count:])

    def _is_stale(self, task: Task) -> bool:
        """Tell whether an update replaces a task. Unlike the orchestrator, this ignores a lowered maximum per node."""
        own, stable = self.view.get(Revision, task.revision_id), self._stable
        if own is None or own.restart_generation != stable.restart_generation:
            return True
        has_new_constraints = own.spec.task.placement.constraints != stable.spec.task.placement.constraints
        is_excluded = has_new_constraints and task.node_id not in self.sharing.allowed_nodes
        return is_excluded or task.restart_round != self.service.restart_round

    @cached_property
    def _stable(self) -> Revision:
        return stable_revision(self.view, self.service)

    def all_slots(self, history: SlotHistory) -> Sequence[SlotKey]:
        """List the slots that will run, also those that are new."""
        if self.spec.mode.kind.everywhere:
            return [SlotKey(node_id=id) for id in sorted(self.nodes)]
        count = 1 if self.spec.mode.kind.job else most_replicas(self.spec)
        new = (SlotKey(number) for number in range(1, count + 1))
        return list(dict.fromkeys(chain(self.slots(history), new)))[:count]

    @cached_property
    def nodes(self) -> frozenset[str]:
        """The nodes that satisfy the constraints, without those whose hosts have joined again as other nodes."""
        allowed = filter(None, (self.view.get(Node, id) for id in self.sharing.allowed_nodes))
        return frozenset(each.id for each in allowed if not rejoined_as(self.view, each, Storage()))

    @cached_property
    def may_lose_node(self) -> bool:
        """Whether the user has declared that the service can do without the files on a node."""
        if self.sharing.is_dispensable:
            return True
        wait_ns, default = self.spec.task.placement.data_wait_ns, get_cluster(self.view).spec.data_wait
        if wait_ns is None and default is not None:
            wait_ns = default.single_ns
        return wait_ns not in (None, FOREVER_NS)

    def storage(self, slot: SlotKey, path: str, node_id: str) -> Storage | None:
        """Return where a slot will keep the files at a path, if it runs on this node."""
        node = self.view.get(Node, node_id or slot.node_id) or Node(id=node_id)

        def source_of(mount: Mount) -> str:
            return volume_name(mount, self.spec, self.task(slot), node)

        return storage_at(self.spec, path, source_of)

    def outcome(self, slot: SlotKey, held: HeldFiles, history: SlotHistory) -> NextFiles:
        """Say what becomes of the files that a slot has."""
        storage = self.storage(slot, held.path, held.node_id)
        if storage != held.storage or not held.node_id or self.spec.mode.kind.everywhere:
            return NextFiles(storage)
        data = self.data(slot)
        if slot in self.newly_limited and held.node_id in data.nodes:
            nodes = self.fallback_nodes(slot, data, self.ready_nodes - data.nodes)
        elif self._gives_up_a_volume(data, held.node_id):
            nodes = self.fallback_nodes(slot, data)
        elif held.copy is not None and any(held.copy.id == copy.id for each in data.copies for copy in each):
            return NextFiles(storage)  # it waits for them, if need be
        else:
            nodes = self._next_nodes(slot, data, held, history)
        if held.node_id in nodes:
            return NextFiles(storage)
        if self._go_to_an_earlier_slot(nodes, slot, data, held):
            nodes = self.ready_nodes - nodes - {held.node_id} or nodes
        return NextFiles(storage, leaves=True, nodes=nodes)

    def _go_to_an_earlier_slot(
        self, nodes: frozenset[str], slot: SlotKey, data: SlotData, held: HeldFiles
    ) -> bool:
        """Tell whether a slot is offered one spare copy, which another replica that leaves the same files gets first."""
        if self._volumes is None or held.copy is None or len(nodes) != 1 or self.spec.mode.kind.job:
            return False
        if not any(
            each.service == self.service.name and each.slot < slot.number for each in held.copy.claims
        ):
            return False
        filled, _ = self._volumes.spare_nodes(self.task(slot))
        return nodes <= filled and not self._binds_further_slot(slot, data)

    def nodes_of(self, slot: SlotKey, *, is_first: bool) -> frozenset[str] | None:
        """Return the nodes that a slot can get; None if it has no data to follow."""
        if slot.node_id:
            return frozenset((slot.node_id,))
        data = self.data(slot)
        if not (is_first or self._binds_further_slot(slot, data)):
            return None
        return data.nodes if data.copies else self.fallback_nodes(slot, data) if data.excluded else None

    def _binds_further_slot(self, slot: SlotKey, data: SlotData) -> bool:
        """Tell whether a slot follows its `data` even once the first slot has it. Otherwise it gets a copy of its own."""
        sharing, own = self.sharing, (self.service.name, slot.number)
        return any(
            not sharing.common.get(copy.name)
            or copy.name in sharing.gathered
            or any((claim.service, claim.slot) == own for claim in copy.claims)
            for copies in (*data.copies, data.excluded)
            for copy in copies
        )

    def data(self, slot: SlotKey) -> SlotData:
        """Return the copies that a slot has to follow."""
        return SlotData((), ()) if self._volumes is None else self._volumes.find(self.task(slot))

    def task(self, slot: SlotKey) -> Task:
        """Return a stand-in for the next task of a slot."""
        return Task(service_id=self.service.id, slot=slot.number, node_id=slot.node_id)

    @cached_property
    def open_nodes(self) -> frozenset[str]:
        """The nodes that satisfy the constraints, and are neither paused nor drained."""
        nodes = filter(None, (self.view.get(Node, id) for id in self.sharing.allowed_nodes))
        return frozenset(each.id for each in nodes if each.spec.availability is Availability.ACTIVE)

    @cached_property
    def ready_nodes(self) -> frozenset[str]:
        """The `open_nodes` that are up."""
        nodes = filter(None, (self.view.get(Node, id) for id in self.open_nodes))
        return frozenset(each.id for each in nodes if each.status.state is NodeState.READY)

    def _gives_up_a_volume(self, data: SlotData, node_id: str) -> bool:
        """Tell whether no node has all volumes of a slot, and its data wait ends by itself."""
        if self._volumes is None or not data.copies or data.nodes or data.restored_nodes or data.moving:
            return False
        return self._volumes.wait_ns(node_id, data) != FOREVER_NS

    def _next_nodes(
        self, slot: SlotKey, data: SlotData, held: HeldFiles, history: SlotHistory
    ) -> frozenset[str]:
        """Find the nodes for a slot that no claim binds to the node with its files."""
        if (moving := data.moving) is not None and moving.move is not None:
            return frozenset((moving.move.to_node_id,))
        if data.copies and not _claims_its_folder_anew(data, held, history.last_tasks.get(slot)):
            if slot in self._told_not_to_wait and (ready := self.ready_nodes):
                with_data = ready & data.nodes or ready & data.restored_nodes
                return with_data or self.fallback_nodes(slot, data)
            return data.nodes or frozenset((held.node_id,))  # with volumes on several nodes, it only waits
        if not held.storage.volume and self._keeps_folder(slot, held.node_id, history):
            return self._gathering_nodes(history) - {held.node_id} or frozenset((held.node_id,))
        return self.fallback_nodes(slot, data)

    def _gathering_nodes(self, history: SlotHistory) -> frozenset[str]:
        """Find the nodes on which a new gathered volume may begin. The first writer decides, and all others follow.

        Of this service, that is the first replica, beside its folder. Which service is first is not known.
        """
        first = self._kept_slots[:1] if any(self.sharing.common[name] for name in self._new_volumes) else ()
        folders = ((slot, each) for slot in first for each in history.files(slot) if not each.storage.volume)
        own = {each.node_id for slot, each in folders if self._keeps_folder(slot, each.node_id, history)}
        theirs = {task.node_id for each in self.other_first_writers for task in placed(each.tasks)}
        return frozenset(own | theirs) & self.open_nodes

    @cached_property
    def _new_volumes(self) -> list[str]:
        """The gathered volumes of which there is no copy to follow yet."""
        return [name for name in self.sharing.gathered if not copies_to_follow(self.sharing.copies(name))]

    @cached_property
    def other_first_writers(self) -> list[VolumeSharing]:
        """The other running services that may begin one of the `_new_volumes`."""
        found = (
            (name, VolumeSharing(self.view, e))
            for name in self._new_volumes
            for e in self.sharing.partners(name)
        )
        return list({e.service.id: e for name, e in found if e.common.get(name) and placed(e.tasks)}.values())

    @cached_property
    def _told_not_to_wait(self) -> frozenset[SlotKey]:
        """The slots whose newest task waits for no copy at all, as after `covey service start --empty`."""
        in_order = sorted(self.sharing.tasks, key=lambda each: each.meta.created_at_ns)
        last = {SlotKey(each.slot): each for each in in_order}
        passed = {slot: passed_on_release(self.view, each, self._volumes) for slot, each in last.items()}
        return frozenset(slot for slot, each in passed.items() if waits_no_longer(self.view, each))

    def fallback_nodes(
        self, slot: SlotKey, data: SlotData, among: frozenset[str] | None = None
    ) -> frozenset[str]:
        """Find the nodes among which the scheduler chooses for a slot that cannot go to its data.

        It waits for none of them, so a copy on a node that is down does not count while another node is up.
        """
        nodes = (
            (self.ready_nodes or self.open_nodes or self.sharing.allowed_nodes) if among is None else among
        )
        if self._volumes is None:
            return nodes
        task = self.task(slot)
        fallbacks = self._volumes.fallback_nodes(task, data, nodes, self._volumes.spare_nodes(task))
        return next(filter(None, fallbacks), nodes)

    def _keeps_folder(self, slot: SlotKey, node_id: str, history: SlotHistory) -> bool:
        """Tell whether a slot stays with a folder that it does not claim (`manager.scheduler.folder_affinity`).

        One that would not wait for a volume either is expected to leave a node that is drained.
        """
        node, spec = self.view.get(Node, node_id), history.spec_of(slot)
        if node is None or node_id not in self.sharing.allowed_nodes:
            return False
        if node.reboot is not None:
            return True
        is_replaced = (
            node.spec.availability is Availability.DRAIN or spec is None or needs_new_tasks(spec, self.spec)
        )
        waits = data_wait_ns(get_cluster(self.view).spec, self.spec, node) == FOREVER_NS
        return node_id in self.open_nodes or not (self.open_nodes and is_replaced and waits)


def _claims_its_folder_anew(data: SlotData, held: HeldFiles, last: Task | None) -> bool:
    """Tell whether only an earlier claim to a folder binds a slot. That goes to the node on which its task runs."""
    names = {copy.name for each in data.copies for copy in each}
    return last is not None and bool(placed([last])) and held.copy is None and all(map(is_folder, names))


def compared(before: View, after: View, service: Service) -> tuple[Forecast | None, Forecast]:
    """Return the forecasts without and with a change, which may end a slot's wait: more replicas have a limit."""
    if (earlier := before.get(Service, service.id)) is None:
        return None, Forecast(after, service)
    without = Forecast(before, earlier)
    if earlier.revision_id == service.revision_id:
        return without, Forecast(after, service)
    return without, Forecast(after, service, endless=without.waiting_slots(for_ever=True))


def sides(without: Forecast | None, forecast: Forecast) -> Iterator[tuple[Forecast | None, Forecast]]:
    """Yield these forecasts without and with a change, and during a trial also those of the stable revision.

    Scaling then adds or removes tasks of the stable revision, which may have other mounts than the candidate.
    """
    yield without, forecast
    if without is not None and without.service.trial and forecast.service.trial:
        yield _of_stable(without), _of_stable(forecast)


def _of_stable(forecast: Forecast) -> Forecast:
    return Forecast(forecast.view, forecast.service, stable_revision(forecast.view, forecast.service))
