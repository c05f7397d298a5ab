"""Which files a task gets. Pure; `manager.volumes.binder` stores the result with the task's assignment.

For each name that it mounts, the first row that fits decides:

| the task | gets |
|---|---|
| mounts a file server's volume or memory | no binding; any node, or without options those that have it |
| `uses_own_node` | its node's directory; a writer binds it as `@NODE` |
| has a binding of its slot, else of its service | that one |
| writes to a folder, or is `separate` or split | a slot's binding: a spare candidate, else its node's directory |
| is kept off the cluster's binding, is apart, and never had it | as in the last two rows, but bound as `SERVICE` |
| finds a binding of the cluster | that one |
| only reads, or starts only once | no binding: any candidate, bound ones first, else its node's directory |
| writes | a new binding of the cluster: to the one candidate, else to an unwritten volume |

*Candidates* are the name's written volumes that are not old. Services are *connected* by sidecars and by names of the
last four rows. They are *apart* if constraints allow each some node, but none to all.

Nodes with an unwritten directory are preferred. An `OLD` directory excludes its node, unless that is retiring it. A new
binding awaits the first report of each node that has joined and is up (`Node.awaits_volumes`). While a node is unheard,
or a volume of the name is in doubt, only `start --empty` permits a new binding. A dumped slot without volumes is
`unloaded` after a cluster's restore.

`auto` means `shared`. Replicas that cannot share the home stay pending, and so does a database's second one. Declaring
`separate` binds the existing slots, or slot 1, to the service's volume. A service is *split* if its slots have several
volumes of one name without `separate`. It keeps them, and is listed as a problem. Once they name one volume, its
bindings merge, also with the cluster's.
"""

from collections.abc import Iterable, Iterator, Sequence
from enum import Enum, auto
from functools import cached_property
from typing import NamedTuple

from covey.feature_level import FEATURE_LEVEL
from covey.model.binding_owners import (
    CLUSTER,
    node_owner,
    owning_service,
    owning_slot,
    services_of,
    slot_owner,
)
from covey.model.objects import Binding, Cluster, Node, Task, Volume, binding_id
from covey.model.one_offs import starts_once
from covey.model.placement.constraint import parse_all
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import MountKind, NodeState
from covey.model.stored_objects import StoredObjects
from covey.model.updates.stable_revision import stable_revision
from covey.model.volume_states import BUSY, IN_DOUBT, MISSING, OLD, USABLE, has_directory
from covey.model.volumes import (
    claimed_folders,
    depends_on_node,
    is_common,
    is_folder,
    local_mounts,
    volume_name,
)

from .bindings import (
    binding_of_mount,
    bound_slots,
    counts_as_written,
    data_folders,
    home_of,
    is_database,
    is_separate,
    is_split,
    mounts_of,
    own_node,
    uses_own_node,
)
from .related import Related, related

_NO_NODE = Node()


class WaitCause(Enum):
    """Why a task does not get its files."""

    HOME = auto()  # the home of a volume cannot take it
    APART = auto()  # its volumes have several homes
    MISSING = auto()
    IN_DOUBT = auto()
    BUSY = auto()
    SERVER = auto()  # a database on a file server may still run on a silent node
    SEVERAL = auto()  # the name is not bound, and has several candidates
    OLD_FILES = auto()  # its own node has an old volume of the name
    UNHEARD = auto()  # the name is not bound, and the cluster was restored
    UNREPORTED = auto()  # the name is not bound, and a new node may have it
    UPGRADE = auto()  # the name is not bound, and older managers cannot store that


class Want(NamedTuple):
    """What a task needs for one name. `name` is the mount's source if it depends on a node that is not known yet.

    It needs one of `volumes`; without any, it gets a directory of whichever node it is given. `owner` is that of its
    `binding`, or of the one that it is to get; None if it gets none. An `obstacle` keeps it from getting that.
    """

    name: str
    mounts: tuple[Mount, ...]
    owner: str | None = None
    binding: Binding | None = None
    volumes: Sequence[Volume] = ()
    obstacle: WaitCause | None = None

    @property
    def writes(self) -> bool:
        """Whether the task can write to it."""
        return not all(each.read_only for each in self.mounts)

    @property
    def homes(self) -> frozenset[str]:
        """The nodes that have one of its volumes, in whichever state."""
        return frozenset(each.home for each in self.volumes)

    def usable_on(self, node_id: str) -> Volume | None:
        """Return the volume that the task would be assigned on a node, if it may have that now."""
        return next((each for each in self.volumes if each.home == node_id and each.state in USABLE), None)


def common_homes(wants: Iterable[Want]) -> frozenset[str] | None:
    """Return the nodes that have the volumes of all wants; None if these need none."""
    homes = [each.homes for each in wants if each.volumes]
    return homes[0].intersection(*homes) if homes else None


def allowed_nodes(view: StoredObjects, spec: ServiceSpec) -> frozenset[str]:
    """Find the nodes that satisfy the constraints of a service."""
    constraints = parse_all(spec.task.placement.constraints)
    return frozenset(node.id for node in related(view).nodes if all(e.holds(node) for e in constraints))


class WantedVolumes:
    """What the tasks of one `spec` want. The sharing and the wait are those of the spec `in_force`, also for old tasks.

    It keeps what it has read, so an instance is valid for one pass.
    """

    def __init__(
        self, view: StoredObjects, service_id: str, spec: ServiceSpec, in_force: ServiceSpec | None = None
    ) -> None:
        self.view: Related = related(view)
        self.service_id, self.spec, self.in_force = service_id, spec, in_force or spec
        self.uses_own_node = uses_own_node(self.in_force)
        folders = () if self.uses_own_node else data_folders(spec)
        is_dispensable = folders and is_separate(self.in_force) and not self.is_database
        self.mounts = (*local_mounts(spec), *(() if is_dispensable else folders))
        self._candidates = dict[str, list[Volume]]()
        self._written = dict[str, bool]()

    @cached_property
    def is_database(self) -> bool:
        """Whether the service is a database server."""
        return is_database(self.in_force, self.view.tasks_of(self.service_id))

    @cached_property
    def has_own_volumes(self) -> bool:
        """Whether each replica that writes gets a binding of its own."""
        return is_separate(self.in_force) or is_split(self.view, self.in_force)

    @cached_property
    def cluster(self) -> Cluster:
        """The cluster's object."""
        return next(iter(self.view.all(Cluster)), Cluster(volumes_migrated=True))

    def forget(self, name: str) -> None:
        """Take note that a binding or a volume of this name has changed."""
        self._candidates.pop(name, None)

    def of(self, task: Task) -> list[Want]:
        """Apply the table to each name that a task mounts."""
        node = self.view.get(Node, own_node(self.spec, task)) if self.uses_own_node else None
        by_name = dict[str, list[Mount]]()
        for mount in self.mounts:
            is_open = node is None and depends_on_node(mount)
            name = mount.source if is_open else volume_name(mount, self.spec, task, node or _NO_NODE)
            by_name.setdefault(name, []).append(mount)
        wants = (Want(name, tuple(mounts)) for name, mounts in by_name.items())
        return [self._on_node(e, node) if self.uses_own_node else self._of_slot(e, task) for e in wants]

    def name_on(self, want: Want, task: Task, node: Node) -> str:
        """Return the name that a want has on a node."""
        return volume_name(want.mounts[0], self.spec, task, node)

    # --- the rows ---

    def _on_node(self, want: Want, node: Node | None) -> Want:
        owner = node_owner(node.id if node else "") if want.writes else None
        if node is None:
            return want._replace(owner=owner)
        there = self.view.volumes_at(node.id, want.name)
        volumes = [each for each in there if each.state is not OLD]
        if any(each.is_remote for each in volumes):
            return want._replace(volumes=volumes)
        binding, obstacle = self.view.get(Binding, binding_id(node_owner(node.id), want.name)), None
        if binding is None and node.awaits_volumes and self.cluster.volumes_migrated:
            obstacle = WaitCause.UNREPORTED
        elif not volumes and any(map(self._is_left_in_place, there)):
            obstacle = WaitCause.OLD_FILES
        elif binding is None and want.writes and not any(each.is_written for each in volumes):
            is_restored = self.cluster.epoch > 1 and self._is_in_doubt(want.name)
            obstacle = WaitCause.UNHEARD if is_restored or node.id in self.cluster.unheard_nodes else None
        return Want(want.name, want.mounts, binding.owner if binding else owner, binding, volumes, obstacle)

    def _of_slot(self, want: Want, task: Task) -> Want:
        spec, mount = self.spec, want.mounts[0]
        binding = binding_of_mount(self.view, spec, task, mount)
        volume = None if binding is None else self.view.get(Volume, binding.volume_id)
        binds, own = want.writes and not starts_once(spec), slot_owner(spec.name, task.slot)
        if volume is not None and volume.is_remote:
            binding = volume = None
        if binding is not None and volume is not None and self._follows(binding, volume, binds=binds):
            return Want(binding.name, want.mounts, binding.owner, binding, (volume,))
        is_preferred = mount.kind is MountKind.BIND and not (
            starts_once(spec) and mount in claimed_folders(spec)
        )
        if is_preferred or depends_on_node(mount):
            return want._replace(owner=(spec.name if spec.mode.kind.job else own) if binds else None)
        candidates = self.candidates(want.name)
        if remote := [each for each in candidates if each.is_remote]:
            # Without options, the name would mean an empty directory on any other node.
            return want if mount.volume_options else want._replace(volumes=remote)
        if not binds:
            bound = [each for each in candidates if self.view.bindings_to(each)]
            return want._replace(volumes=self._allowed(bound) or self._allowed(candidates))
        written = self._allowed([each for each in candidates if self.is_written(each)])
        if self.has_own_volumes:
            return self._new(want, own, self._spare(written, task.slot))
        return self._new(want, CLUSTER if binding is None else spec.name, written)

    def _follows(self, binding: Binding, volume: Volume, *, binds: bool) -> bool:
        if binding.owner != CLUSTER or self.spec.name in services_of(binding):
            return not (binds and binding.owner == CLUSTER and self._is_split)
        return not (binds and self.has_own_volumes) and bool(self._allowed([volume]))

    @property
    def _is_split(self) -> bool:
        return self.has_own_volumes and not is_separate(self.in_force)

    def _new(self, want: Want, owner: str, volumes: Sequence[Volume]) -> Want:
        obstacle = WaitCause.SEVERAL if len(volumes) > 1 else None
        if self.cluster.unheard_nodes or self._is_in_doubt(want.name):
            obstacle = WaitCause.UNHEARD
        elif not self.cluster.volumes_migrated:
            obstacle = WaitCause.UPGRADE
        elif self.unreported:
            obstacle = WaitCause.UNREPORTED
        return Want(want.name, want.mounts, owner, None, volumes, obstacle)

    def _is_in_doubt(self, name: str) -> bool:
        """A restore ends the doubt only once it is complete."""
        states = (each.operation.before if each.operation else each.state for each in self.candidates(name))
        return IN_DOUBT in states

    @cached_property
    def unreported(self) -> list[Node]:
        """The nodes that are up, and have never listed their volumes."""
        return [e for e in self.view.lookup(Node, "unreported", True) if e.status.state is NodeState.READY]

    def candidates(self, name: str) -> list[Volume]:
        """List the volumes of a name that are not old, and are written, bound or on a file server."""
        if name not in self._candidates:
            self._candidates[name] = [
                each
                for each in self.view.volumes_named(name)
                if each.state is not OLD
                and (each.is_remote or self.is_written(each) or self.view.bindings_to(each))
            ]
        return self._candidates[name]

    def allows(self, volume: Volume) -> bool:
        """Tell whether the home of a volume satisfies the constraints."""
        return all(
            e.holds(home_of(self.view, volume)) for e in parse_all(self.spec.task.placement.constraints)
        )

    def _allowed(self, volumes: list[Volume]) -> list[Volume]:
        """Drop the volumes that constraints exclude, unless that is all of them, and the service is not apart."""
        allowed = list(filter(self.allows, volumes))
        return allowed if allowed or not volumes or self.is_apart else volumes

    def _spare(self, volumes: Iterable[Volume], slot: int) -> list[Volume]:
        """Choose a candidate that no existing service has, if possible one that a slot of this number has had."""

        def rank(volume: Volume) -> tuple[bool, int]:
            numbers = [owning_slot(each) or 1 for each in self.view.bindings_to(volume)]
            return slot not in numbers, -min(numbers, default=1 << 32)

        spare = (each for each in volumes if not any(map(self._is_taken, self.view.bindings_to(each))))
        return sorted(spare, key=rank)[:1]

    def _is_taken(self, binding: Binding) -> bool:
        return self.view.service_named(owning_service(binding)) is not None or any(
            each.writes for each in bound_slots(self.view, binding)
        )

    # --- connected services ---

    @cached_property
    def connected(self) -> tuple[list[ServiceSpec], list[str]]:
        """The specs of the connected services, this one first, and the names that connect them."""
        specs, names, queue = {self.spec.name: self.spec}, dict[str, None](), [self.spec]
        for spec in queue:  # the loop appends to it
            sources = [each for each in self._shared_sources(spec) if each not in names]
            names |= dict.fromkeys(sources)
            others = [e for source in sources for e in self.view.services_mounting(source)]
            others += filter(None, [self.view.service_named(spec.task.network_of)])
            for each in (*others, *self.view.sidecars_of(spec.name)):
                other = stable_revision(self.view, each).spec
                is_joined = spec.name == other.task.network_of or other.name == spec.task.network_of
                if other.name in specs or other.one_off is not None:
                    continue
                if is_joined or not names.keys().isdisjoint(self._shared_sources(other)):
                    specs[other.name] = other
                    queue.append(other)
        return queue, list(names)

    def _shared_sources(self, spec: ServiceSpec) -> Iterator[str]:
        for each in () if uses_own_node(spec) else filter(is_common, local_mounts(spec)):
            owners = (spec.name, slot_owner(spec.name, 1))
            has_own = any(self.view.get(Binding, binding_id(owner, each.source)) for owner in owners)
            if not has_own and (each.read_only or not is_separate(spec)):
                yield each.source

    @cached_property
    def suitable(self) -> list[frozenset[str]]:
        """For each set of constraints that the connected services have, the nodes that it allows."""
        specs = {each.task.placement.constraints: each for each in self.connected[0]}
        return [allowed_nodes(self.view, each) for constraints, each in specs.items() if constraints]

    @cached_property
    def is_apart(self) -> bool:
        """Whether constraints allow each connected service some node, but none to all. `covey run` never is."""
        allowed = [] if starts_once(self.spec) else self.suitable
        return bool(allowed) and all(allowed) and not allowed[0].intersection(*allowed)

    # --- other volumes than the bound ones ---

    def is_written(self, volume: Volume) -> bool:
        """See `counts_as_written`."""
        if not volume.is_written and volume.id not in self._written:
            self._written[volume.id] = counts_as_written(self.view, volume, self.view.tasks_on(volume.home))
        return volume.is_written or self._written[volume.id]

    def is_mounted(self, volume: Volume) -> bool:
        """Tell whether an assigned task has a volume."""
        return any(mounts_of(self.view, volume, self.view.tasks_on(volume.home)))

    def is_free(self, want: Want) -> bool:
        """Tell whether a task may get another volume than those of a want."""
        if want.binding is not None and want.binding.may_start_empty:
            return True
        if want.binding is None and not self.uses_own_node:
            return False
        return all(map(self._is_dispensable, want.volumes))

    def _is_dispensable(self, volume: Volume) -> bool:
        if volume.state in (BUSY, IN_DOUBT) or self.is_written(volume):
            return False
        return is_folder(volume.name) or (self.cluster.volumes_migrated and not self.is_mounted(volume))

    def held(self, wants: Iterable[Want]) -> list[Want]:
        """Select the wants whose volumes a task has to wait for."""
        return [each for each in wants if each.volumes and not self.is_free(each)]

    def closes(self, want: Want, volume: Volume) -> bool:
        """Tell whether a volume keeps a task that gets a directory of its name off its home."""
        if volume.state is OLD:
            return self._is_left_in_place(volume)
        if volume.state not in USABLE:
            return not self._may_replace(volume)
        if self.is_database and want.writes and self.is_of_other_slot(want, volume):
            return True
        is_open = want.binding is None and want.owner not in (CLUSTER, self.spec.name)
        is_open = (
            is_open or is_folder(want.name) or (want.binding is None and depends_on_node(want.mounts[0]))
        )
        return not is_open and self.is_written(volume)

    def closed_nodes(self, task: Task, wants: Sequence[Want]) -> dict[str, str]:
        """Map the nodes that could not give a task a directory to the name that is in the way, or may be."""
        names = [each.name for each in wants if not is_folder(each.name)]
        closed = {node.id: names[0] for node in self.unreported if names}
        for want in wants:
            others = (each for each in self.directories(task, want) if not want.usable_on(each.home))
            closed |= {each.home: each.name for each in others if self.closes(want, each)}
        return closed

    def directories(self, task: Task, want: Want) -> Sequence[Volume]:
        """List the volumes that the nodes have of a want's name."""
        if not depends_on_node(want.mounts[0]):
            return self.view.volumes_named(want.name)
        return [e for n in self.view.nodes for e in self.view.volumes_at(n.id, self.name_on(want, task, n))]

    def is_of_other_slot(self, want: Want, volume: Volume) -> bool:
        """Tell whether another slot of this service is bound to a volume."""
        bindings = self.view.bindings_to(volume)
        return any(owning_service(each) == self.spec.name and each.owner != want.owner for each in bindings)

    def _is_left_in_place(self, old: Volume) -> bool:
        """Tell whether a task could get the directory of an old volume. Older and unheard nodes retire nothing."""
        is_there = has_directory(old) and not is_folder(old.name)
        return is_there and (old.retirement is None or not self._retires(old))

    def _retires(self, volume: Volume) -> bool:
        is_upgraded = home_of(self.view, volume).description.feature_level >= FEATURE_LEVEL
        return is_upgraded and volume.home not in self.cluster.unheard_nodes

    def _may_replace(self, volume: Volume) -> bool:
        """Tell whether a new volume may take the place of one that no task can be assigned."""
        if volume.state is BUSY or not self.cluster.volumes_migrated or not self._retires(volume):
            return False
        if volume.state is MISSING and self._is_dispensable(volume):
            return True
        bindings = self.view.bindings_to(volume)
        kept = (each for each in bindings if not each.may_start_empty)
        is_needed = any(slot.writes for each in kept for slot in bound_slots(self.view, each))
        return any(each.may_start_empty for each in bindings) and not is_needed
