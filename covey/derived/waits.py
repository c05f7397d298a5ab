"""Tells why a task waits for its data, for how long, and what a person can do. `covey.wording.waits` words it. Pure.

If the home cannot take the task, it waits. It stays on a silent node, or else is pending. A binding is *free* if it
`may_start_empty`, or if it is unwritten, neither busy nor in doubt, and no assigned task mounts it. If the task cannot
be placed otherwise, as few free bindings as possible get another volume, in the assignment's transaction.

The wait is the service's `--data-wait`, else one that a person set for the cluster, else two minutes with `separate`,
else unlimited. `separate` never shortens it for a database, a member, or a single replica's named volume. The longest
wait of a binding's writers counts, or without any that of its readers; only these can be started empty, or a reader
whose writers have no task. No wait runs while a task of the binding runs on a node that is up. None ends during a
reboot, a condition, a mass silence or an operation, with a standby, or for a volume in doubt that has backups.
"""

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from typing import NamedTuple

from covey.model.binding_owners import owning_slot
from covey.model.data_waits import awaits_data
from covey.model.names import node_name
from covey.model.nodes.conditions import excluding, is_schedulable
from covey.model.objects import Advice, Binding, Cluster, Node, Revision, Service, Task, Volume
from covey.model.reasons import TaskReason
from covey.model.services.jobs import extent
from covey.model.specs import FOREVER_NS, DataWait, Mount, ServiceSpec
from covey.model.standbys import standby_node
from covey.model.states import AdviceKind, Availability, NodeState, TaskState
from covey.model.storage import is_on_file_server
from covey.model.stored_objects import StoredObjects
from covey.model.updates.stable_revision import stable_revision
from covey.model.volume_states import BUSY, IN_DOUBT, MISSING, OLD, USABLE, has_directory
from covey.model.volumes import (
    has_members,
    is_common,
    is_folder,
    is_in_memory,
    is_shared,
    mounted_type,
    volume_name,
    writes_files,
)

from .bindings import (
    SlotWithBinding,
    bound_mounts,
    bound_slots,
    home_of,
    is_database,
    is_separate,
    mounts_of,
    own_node,
)
from .copy_advice import ways_back
from .database_servers import Evidence, database_server
from .doubts import likeliest_first, rivals
from .lost_data import backups_of, for_writer
from .related import related
from .wanted_volumes import WaitCause, Want, WantedVolumes, common_homes

_CAUSES = {BUSY: WaitCause.BUSY, MISSING: WaitCause.MISSING, IN_DOUBT: WaitCause.IN_DOUBT}
ENDS_BY_ITSELF = (WaitCause.BUSY, WaitCause.UNREPORTED, WaitCause.UPGRADE)
"""No limit and no empty start ends a wait with these causes."""


class WaitForData(NamedTuple):
    """Why a task waits for a `volume`, which has no id if there is no record of it, and for at most `limit_ns`.

    `wants` are what an empty start would give up. `others` are the volumes to choose from, or those on other nodes.
    """

    cause: WaitCause
    volume: Volume
    binding: Binding | None = None
    limit_ns: int = FOREVER_NS
    wants: Sequence[Want] = ()
    others: Sequence[Volume] = ()
    advice: Sequence[Advice] = ()


def service_wait_ns(view: StoredObjects, spec: ServiceSpec) -> int:
    """Return how long a service waits by its own settings, and those of the cluster."""
    if spec.task.placement.data_wait_ns is not None:
        return spec.task.placement.data_wait_ns
    wait = next((each.spec.data_wait for each in view.all(Cluster)), None) or DataWait()
    replicas = extent(spec.mode)[0] if spec.mode.kind.job else spec.mode.replicas
    if spec.autoscale is not None:  # load must not cut the wait short
        replicas = spec.autoscale.min_replicas
    if not is_separate(spec) or (replicas <= 1 and not spec.mode.kind.everywhere) or has_members(spec):
        return wait.single_ns
    service = (view := related(view)).service_named(spec.name)
    return (
        wait.single_ns if is_database(spec, view.tasks_of(service.id) if service else ()) else wait.others_ns
    )


def deciding_slots(view: StoredObjects, binding: Binding) -> list[SlotWithBinding]:
    """List the writers of a binding or, without any, its readers. Only these can give it up."""
    slots = list(bound_slots(view, binding))
    return [each for each in slots if each.writes] or slots


def data_wait_ns(view: StoredObjects, binding: Binding, spec: ServiceSpec | None = None) -> int:
    """Return how long the tasks of a binding wait for its volume. `spec` counts in place of its service's stored one."""
    view, volume = related(view), view.get(Volume, binding.volume_id)
    if volume is not None and _is_never_left(view, volume):
        return FOREVER_NS
    specs = {each.spec.name: each.spec for each in deciding_slots(view, binding)}
    if spec is not None and (spec.name in specs or not specs):
        specs[spec.name] = spec
    return max((service_wait_ns(view, each) for each in specs.values()), default=FOREVER_NS)


def _is_never_left(view: StoredObjects, volume: Volume) -> bool:
    return bool(standby_node(volume) or (volume.state is IN_DOUBT and backups_of(view, [volume]).series))


def is_silent(view: StoredObjects, task: Task) -> bool:
    """Tell whether a task may run on a node that is down."""
    is_assigned = TaskState.ASSIGNED <= task.status.state < TaskState.COMPLETE
    node = view.get(Node, task.node_id) if is_assigned else None
    return node is not None and node.status.state is NodeState.DOWN


def is_on_server(mount: Mount) -> bool:
    """Tell whether the options of a volume name a file server."""
    return is_shared(kind := mounted_type(mount.volume_options)) and not is_in_memory(kind)


class Waits(WantedVolumes):
    """Also knows what keeps the tasks of one spec from the volumes that they want."""

    def find(self, task: Task, wants: Sequence[Want] | None = None) -> WaitForData | None:
        """Say what a task waits for, given that it is on a silent node, or has found none. None: it is not its data."""
        wants = self.of(task) if wants is None else wants
        wait = self.for_server(task) or self._for_binding(task, wants) or self._for_volumes(wants)
        if wait is None or wait.cause in ENDS_BY_ITSELF:
            return wait
        homes = (self.view.get(Node, id) for id in {wait.volume.home}.union(*(e.homes for e in wait.wants)))
        if any(map(_is_waited_out, filter(None, homes))):
            return wait
        limit_ns = max(map(self._limit_ns, wait.wants), default=self._own_wait_ns)
        return wait if limit_ns == FOREVER_NS or self._stays_used(wait) else wait._replace(limit_ns=limit_ns)

    def _stays_used(self, wait: WaitForData) -> bool:
        is_drained = home_of(self.view, wait.volume).spec.availability is Availability.DRAIN
        return not is_drained and self.still_runs(wait)

    def is_served(self, wait: WaitForData) -> bool:
        """Tell whether an empty start would take a sound volume from tasks that run with it, as on a full node."""
        if wait.cause is WaitCause.APART:
            return all(map(self._serves_others, wait.wants))
        return (
            wait.cause is WaitCause.HOME
            and all(map(self.can_take, wait.wants[0].volumes))
            and self._stays_used(wait)
        )

    def still_runs(self, wait: WaitForData) -> bool:
        """Tell whether a task that is meant to run has an awaited binding, on a node that is up.

        The service's own tasks do not count where its new constraints exclude them: they wait to be replaced.
        """
        return any(map(self._runs_with, wait.wants))

    def _serves_others(self, want: Want) -> bool:
        return want.binding is not None and not owning_slot(want.binding) and self._runs_with(want)

    def _runs_with(self, want: Want) -> bool:
        return any(
            task.desired_state.wants_up
            and (task.service_id != self.service_id or self.allows(volume))
            and self._has_binding(task, want)
            for volume in want.volumes
            if not _is_down(self.view, volume)
            for task, _ in mounts_of(self.view, volume, self.view.tasks_on(volume.home))
        )

    def _has_binding(self, task: Task, want: Want) -> bool:
        revision = self.view.get(Revision, task.revision_id)
        if revision is None or want.binding is None:
            return task.service_id == self.service_id
        return any(e.binding.id == want.binding.id for e in bound_mounts(self.view, revision.spec, task))

    def _for_binding(self, task: Task, wants: Sequence[Want]) -> WaitForData | None:
        if not (blocked := [each for each in wants if each.obstacle is not None]):
            return None
        want = blocked[0]
        assert want.obstacle is not None, "it is blocked"
        others = [each for each in self.view.volumes_named(want.name) if each.state is IN_DOUBT]
        if want.obstacle is not WaitCause.UNHEARD:
            others = list(want.volumes)
        home = own_node(self.spec, task) if want.obstacle is WaitCause.OLD_FILES else ""
        return WaitForData(want.obstacle, Volume(name=want.name, home=home), wants=blocked, others=others)

    def _for_volumes(self, wants: Sequence[Want]) -> WaitForData | None:
        held = self.held(wants)
        if unusable := [e for e in held if not any(volume.state in USABLE for volume in e.volumes)]:
            want = min(unusable, key=lambda each: each.volumes[0].state)
            volume, bindings = want.volumes[0], self.view.lookup(Binding, "volume", want.name)
            others = rivals(self.view.volumes_named(want.name), bindings) if volume.state is IN_DOUBT else ()
            lost = [each for each in held if each in unusable or not any(map(self.can_take, each.volumes))]
            return WaitForData(
                _CAUSES[volume.state], volume, want.binding, wants=lost, others=likeliest_first(others)
            )
        if not held:
            return None
        lost = [each for each in held if not any(map(self.can_take, each.volumes))]
        homes = common_homes(held) or ()
        # Of volumes that lie apart, an empty start leaves those that no other task runs with.
        wants = lost or [each for each in held if not (homes or self._serves_others(each))] or held
        want = wants[0]
        volume = min(want.volumes, key=lambda each: (each.home not in homes, each.state not in USABLE))
        others = [each.volumes[0] for each in held if volume.home not in each.homes]
        cause = WaitCause.APART if others and not lost else WaitCause.HOME
        return WaitForData(cause, volume, want.binding, wants=wants, others=others)

    def can_take(self, volume: Volume) -> bool:
        """Tell whether the home of a volume could take a task, if it had the room."""
        node = home_of(self.view, volume)
        return is_schedulable(node) and excluding(node) is None and self.allows(volume)

    def _limit_ns(self, want: Want) -> int:
        if want.binding is not None:
            if want.binding.id not in self._limits_ns:
                self._limits_ns[want.binding.id] = data_wait_ns(self.view, want.binding, self.in_force)
            return self._limits_ns[want.binding.id]
        volumes = self.candidates(want.name) if want.obstacle is WaitCause.UNHEARD else want.volumes
        is_kept = self.decided_by(want) or any(_is_never_left(self.view, each) for each in volumes)
        return FOREVER_NS if is_kept else self._own_wait_ns

    @cached_property
    def _limits_ns(self) -> dict[str, int]:
        return {}

    @cached_property
    def _own_wait_ns(self) -> int:
        return service_wait_ns(self.view, self.in_force)

    def decided_by(self, want: Want) -> list[str]:
        """Name the other services whose files a task only reads or borrows. Those must be started empty in its place.

        One that has nothing to start does not count, like a job that has completed.
        """
        if want.writes and self.spec.one_off is None:
            return []
        allowed = (each for each in want.volumes if self.allows(each))
        found = (each for volume in allowed for each in self.view.bindings_to(volume))
        slots = (
            e for each in ([want.binding] if want.binding else found) for e in bound_slots(self.view, each)
        )
        writers = sorted(
            {each.spec.name for each in slots if each.writes and self._would_start(each.service)}
        )
        return [] if self.spec.name in writers else writers

    def _would_start(self, service: Service) -> bool:
        tasks = self.view.tasks_of(service.id)
        return any(
            service.stopped or (e.desired_state.wants_up and not e.status.state.terminal) for e in tasks
        )

    # --- database servers on file servers ---

    @cached_property
    def served_mounts(self) -> Sequence[Mount]:
        """The mounts of a database's files that are on a file server. No agent sees a server on another node."""
        if self.spec.mode.kind.everywhere or not writes_files(self.spec):
            return ()
        tasks = self.view.tasks_of(self.service_id)
        server = database_server(self.spec, tasks)
        return [
            mount
            for mount in (server.mounts if server and server.evidence >= Evidence.NAME else ())
            if is_on_server(mount)
            or any(is_on_file_server(mount, each) and self._has_mount(each, mount) for each in tasks)
            or (not mount.volume_options and any(e.is_remote for e in self.view.volumes_named(mount.source)))
        ]

    def _has_mount(self, task: Task, mount: Mount) -> bool:
        revision = self.view.get(Revision, task.revision_id)
        mounts = revision.spec.task.container.mounts if revision else ()
        return any((each.source, each.target) == (mount.source, mount.target) for each in mounts)

    def silent_servers(self, task: Task) -> list[Task]:
        """List the tasks on silent nodes that may still run a server on the files of this one, even if told to stop."""
        if not self.served_mounts:
            return []
        is_shared_by_slots = any(map(is_common, self.served_mounts))
        return [
            each
            for each in self.view.tasks_of(self.service_id)
            if (is_shared_by_slots or each.slot == task.slot)
            and each.status.reason != TaskReason.WAIT_ENDED
            and is_silent(self.view, each)
        ]

    def for_server(self, task: Task) -> WaitForData | None:
        """Say which silent node a database on a file server waits for."""
        for each in self.silent_servers(task):
            node = self.view.get(Node, each.node_id) or Node()
            name = volume_name(self.served_mounts[0], self.spec, each, node)
            return WaitForData(WaitCause.SERVER, Volume(name=name, home=node.id, home_name=node_name(node)))
        return None


def _is_waited_out(node: Node) -> bool:
    """Tell whether a node is rebooted, or has a condition. Only people end that wait, as by a drain."""
    has_condition = node.spec.availability is not Availability.DRAIN and excluding(node) is not None
    return has_condition or node.reboot is not None


def waits_of(view: StoredObjects, service: Service, revision: Revision) -> Waits | None:
    """Read the volumes of a revision; None if no data can hold its tasks."""
    if not revision.spec.task.container.mounts:
        return None
    waits = Waits(view, service.id, revision.spec, stable_revision(view, service).spec)
    return waits if waits.mounts or waits.served_mounts else None


def why_waiting(view: StoredObjects, task: Task) -> WaitForData | None:
    """Say why a task waits for its data, with the advice; None if it does not."""
    is_held_up = task.status.reason in (TaskReason.AWAITS_MOVE, TaskReason.AWAITS_RESTORE)
    if not (awaits_data(task) or (is_held_up and task.desired_state.wants_up)):
        return None
    service, revision = view.get(Service, task.service_id), view.get(Revision, task.revision_id)
    waits = waits_of(view, service, revision) if service and revision else None
    wait = None if waits is None else waits.find(task)
    if waits is None or wait is None:
        return None
    is_lost = wait.volume.id and (wait.volume.fault or _is_down(view, wait.volume))
    back = ways_back(view, wait.volume) if is_lost and not is_folder(wait.volume.name) else ()
    return wait._replace(
        advice=(*keeping_advice(waits, wait), *back, *older_advice(waits, wait), *empty_advice(waits, wait))
    )


def keeping_advice(waits: Waits, wait: WaitForData) -> Iterator[Advice]:
    """Yield the ways out of a wait that need no other copy, and give up nothing. The best comes first."""
    volume, node = wait.volume, waits.view.get(Node, wait.volume.home)
    if volume.operation is not None:
        yield from filter(None, (volume.operation.finish, volume.operation.undo))
    elif node is not None and node.status.state is not NodeState.READY:
        successors = (
            e for e in wait.others if e.id != volume.id == e.origin and e.home_name == volume.home_name
        )
        if not any(successors):  # else its host has restored the cluster, and is another node since
            yield Advice(AdviceKind.START_NODE, node_id=node.id)
    elif wait.cause in (WaitCause.HOME, WaitCause.APART) and node is not None:
        if node.spec.availability is not Availability.ACTIVE:
            yield Advice(AdviceKind.ACTIVATE_NODE, node_id=node.id)
        yield from _moves(volume, wait.others)
    if wait.cause in (WaitCause.IN_DOUBT, WaitCause.UNHEARD):
        yield from (
            Advice(AdviceKind.START_NODE, node_id=id)
            for id in waits.cluster.unheard_nodes[:1]
            if id != volume.home
        )
    if wait.cause not in (WaitCause.HOME, WaitCause.APART, WaitCause.MISSING, *ENDS_BY_ITSELF):
        yield from _uses(waits, wait)


def _moves(volume: Volume, others: Iterable[Volume]) -> Iterator[Advice]:
    """Yield the move that takes a volume away, or joins it with another one. Folders do not move."""
    for one, other in [*((volume, e) for e in others), *((e, volume) for e in others)] or [
        (volume, Volume())
    ]:
        if not is_folder(one.name):
            yield Advice(AdviceKind.MOVE, volume=one.name, node_id=other.home, source=other.home and one.home)
            return


def choices(waits: Waits, wait: WaitForData) -> list[Volume]:
    """List the files that `covey volume use` could give a waiting task."""
    if wait.cause is WaitCause.OLD_FILES:
        return [e for e in waits.view.volumes_at(wait.volume.home, wait.volume.name) if e.state is OLD]
    found = wait.others or ([wait.volume] if wait.volume.id else [])
    return [each for each in found if has_directory(each) and not _is_down(waits.view, each)]


def older_advice(waits: Waits, wait: WaitForData) -> list[Advice]:
    """Return the advice to accept the files of a volume that has gone back. Any other copy may be newer."""
    return _uses(waits, wait) if wait.cause is WaitCause.MISSING else []


def _uses(waits: Waits, wait: WaitForData) -> list[Advice]:
    found = (Advice(AdviceKind.USE, volume=each.name, node_id=each.home) for each in choices(waits, wait))
    return [for_writer(waits.view, each, wait.volume) for each in found]


def empty_advice(waits: Waits, wait: WaitForData) -> list[Advice]:
    """Return the empty starts that would end a wait: of the task's service, or of those that write its files."""
    others = sorted({name for each in wait.wants for name in waits.decided_by(each)})
    has_choice = wait.cause is WaitCause.IN_DOUBT and choices(waits, wait)
    services = (
        ()
        if wait.cause in ENDS_BY_ITSELF or waits.is_served(wait) or has_choice
        else others or [waits.spec.name]
    )
    return [Advice(AdviceKind.START_EMPTY, each) for each in services]


def _is_down(view: StoredObjects, volume: Volume) -> bool:
    return home_of(view, volume).status.state is not NodeState.READY
