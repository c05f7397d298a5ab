"""Finds the copies of volumes that the tasks of one revision have to follow."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import NamedTuple

from msgspec.structs import replace

from covey.derived.copy_state import has_local_data
from covey.model.missing_data import data_wait_ns
from covey.model.names import node_name
from covey.model.objects import (
    Cluster,
    MissingData,
    MountedStorage,
    Node,
    Revision,
    Service,
    Task,
    VolumeClaim,
    VolumeLocation,
    location_id,
)
from covey.model.placement.constraint import parse_all
from covey.model.specs import FOREVER_NS, Mount
from covey.model.states import DataState, NodeState, TaskState
from covey.model.storage import mounted_storage
from covey.model.volume_doubts import choice_text, copies_in_doubt, copies_to_follow, unheard_text
from covey.model.volume_sharing import SEPARATE, most_replicas
from covey.model.volumes import (
    ANONYMOUS_LABEL,
    claimed_folders,
    depends_on_node,
    has_members,
    is_folder,
    local_mounts,
    volume_name,
)
from manager.store.lookup import find_cluster
from manager.store.view import BY_SERVICE, BY_SLOT, BY_VOLUME, View

from .sharing import VolumeSharing
from .standby_records import binds_for_ever

_ANY_NODE = Node()
_ANY_TASK = Task()


class SlotData(NamedTuple):
    """Where the data of a task is.

    `copies` has one entry for each volume that binds the task. The entry lists copies of that volume, and the task
    needs any one of them.

    `excluded` copies have the task's last data, but do not bind it: new constraints of the service exclude their node,
    they are superseded, or they belong to another service and the task must run elsewhere (`_apart`).
    """

    copies: Sequence[Sequence[VolumeLocation]]
    excluded: Sequence[VolumeLocation]

    @property
    def nodes(self) -> frozenset[str]:
        """The nodes that have all of the data."""
        return _intersection({copy.node_id for copy in copies} for copies in self.copies)

    @property
    def restored_nodes(self) -> frozenset[str]:
        """The further nodes that have all of the data if restored backups count (`VolumeLocation.restored_on`)."""
        each = ({id for copy in copies for id in (copy.node_id, copy.restored_on)} for copies in self.copies)
        return _intersection(each) - self.nodes - {""}

    @property
    def lost(self) -> list[VolumeLocation]:
        """The copies whose files have vanished from their nodes."""
        return [copy for copies in self.copies for copy in copies if copy.lost]

    @property
    def moving(self) -> VolumeLocation | None:
        """A copy that is being moved, if there is one."""
        return next((copy for copies in self.copies for copy in copies if copy.move), None)

    def left_behind(self, node_id: str) -> list[VolumeLocation]:
        """List the copies whose data a task would lack if it ran on this node."""
        elsewhere = (copies for copies in self.copies if all(copy.node_id != node_id for copy in copies))
        excluded = (copy for copy in self.excluded if copy.node_id != node_id)
        return [*(copy for copies in elsewhere for copy in copies), *excluded]


def _intersection(sets: Iterable[set[str]]) -> frozenset[str]:
    first, *others = list(sets) or [set[str]()]
    return frozenset(first.intersection(*others))


class ServiceVolumes:
    """The local volumes of one revision's tasks. It caches what it reads, so an instance is valid for one pass."""

    def __init__(self, view: View, cluster: Cluster, service: Service, revision: Revision) -> None:
        self.service = service
        self.spec = revision.spec
        self._view = view
        self._cluster = cluster
        self._mounts = _binding_mounts(view, service, revision)
        self._unclaimed: dict[tuple[str, bool], Sequence[VolumeLocation]] = {}
        self._gathered: dict[str, Sequence[VolumeLocation]] = {}
        self._spare: dict[frozenset[str], tuple[frozenset[str], frozenset[str]]] = {}

    @cached_property
    def sharing(self) -> VolumeSharing:
        """How the service shares these volumes. Its current spec counts, also for old tasks, but with their mounts."""
        current = self._view.get(Revision, self.service.revision_id)
        spec, mounts = self.spec if current is None else current.spec, self.spec.task.container.mounts
        if spec.task.container.mounts != mounts:
            spec = replace(
                spec, task=replace(spec.task, container=replace(spec.task.container, mounts=mounts))
            )
        return VolumeSharing(self._view, self.service, spec)

    @property
    def borrows(self) -> bool:
        """Whether the tasks use volumes without claiming them. That is so for a one-off task that runs as a job."""
        return self.spec.one_off is not None and self.spec.mode.kind.job

    def names(self, task: Task, node: Node = _ANY_NODE) -> Mapping[str, bool]:
        """Map the name of each volume that a task mounts on a node to whether the task writes to it.

        Without a node, the volumes whose names depend on the node are left out.
        """
        found = dict[str, bool]()
        for mount in self._mounts:
            if node is not _ANY_NODE or not depends_on_node(mount):
                name = volume_name(mount, self.spec, task, node)
                found[name] = found.get(name, False) or not mount.read_only
        return found

    def locations(self, task: Task, node: Node) -> list[VolumeLocation]:
        """List the known volumes of a node that a task mounts there."""
        found = (
            self._view.get(VolumeLocation, location_id(node.id, name)) for name in self.names(task, node)
        )
        return [location for location in found if location is not None]

    def mounts_of(self, location: VolumeLocation, task: Task) -> tuple[MountedStorage, ...]:
        """Say where a task mounts a copy, other than as an anonymous volume."""
        node, named = self.node_of(location), (e for e in self._mounts if ANONYMOUS_LABEL not in e.labels)
        own = (each for each in named if volume_name(each, self.spec, task, node) == location.name)
        return tuple(filter(None, map(mounted_storage, own)))

    def claim_of(self, location: VolumeLocation, task: Task) -> VolumeClaim | None:
        """Return the claim of a task's slot to a volume."""
        mine = (self.service.name, task.slot)
        return next((claim for claim in location.claims if (claim.service, claim.slot) == mine), None)

    def binding_claim(self, location: VolumeLocation, task: Task) -> VolumeClaim | None:
        """Return the claim that binds a task to a copy: that of its slot or, for a job, that of any of its slots.

        A job makes only one claim to a copy, because it may have thousands of slots.
        """
        if not self.spec.mode.kind.job:
            return self.claim_of(location, task)
        return next((claim for claim in location.claims if claim.service == self.service.name), None)

    def claimed(self, task: Task) -> list[VolumeLocation]:
        """List the volumes that a task mounts and its slot claims."""
        return [location for mount in self._mounts for location in self._claimed_for(mount, task)]

    def _claimed_for(self, mount: Mount, task: Task) -> list[VolumeLocation]:
        """List the copies of one mount's volume that the slot of a task claims."""
        return [
            location
            for location in self._view.find(VolumeLocation, BY_SLOT, (self.service.name, task.slot))
            if location.name == volume_name(mount, self.spec, task, self.node_of(location))
        ]

    def find(self, task: Task) -> SlotData:
        """Say where the data of a task is."""
        copies, excluded = list[Sequence[VolumeLocation]](), list[VolumeLocation]()
        for mount in self._mounts:
            found: Sequence[VolumeLocation] = self._claimed_for(mount, task)
            # A slot without a claim follows the copies that exist. Folders are an exception, because any node may have
            # the folder without the managers knowing: only a one-off task follows them. A service merely prefers the
            # node where another service has the folder.
            if not found and not depends_on_node(mount) and (self.borrows or not is_folder(mount.source)):
                name = volume_name(mount, self.spec, task, _ANY_NODE)
                if name in self.sharing.gathered:
                    own = {each.node_id for each in self.claimed(task)}  # its other data comes first
                    found = [each for each in self._gathered_copies(name) if not own or each.node_id in own]
                found = found or self._followed_without_claim(name, writes=not mount.read_only)
            if allowed := [copy for copy in found if not (copy.superseded or self._is_excluded(copy, task))]:
                copies.append(allowed if mount.read_only else self._of_first_slot(allowed))
            else:
                excluded += found
        data = SlotData(copies, excluded)
        return self._apart(task, data) if self.sharing.has_several_servers else data

    def _of_first_slot(self, copies: Sequence[VolumeLocation]) -> Sequence[VolumeLocation]:
        """Narrow the choice of a single replica: of a service that it succeeds, it gets the first replica's copy."""
        if (
            len(copies) < 2
            or self.spec.mode.kind.job
            or most_replicas(self.spec) > 1
            or self.sharing.mode == SEPARATE
        ):
            return copies
        return [each for each in copies if any(claim.slot == 1 for claim in each.claims)] or copies

    def _apart(self, task: Task, data: SlotData) -> SlotData:
        """Keep other services' volumes from drawing a server away from its own data, or onto that of another replica."""
        own = SlotData([each for each in data.copies if not self._is_foreign(each)], ()).nodes
        taken = self.taken_nodes(task)
        copies, excluded = list[Sequence[VolumeLocation]](), list(data.excluded)
        for found in data.copies:
            usable = [each for each in found if (each.node_id in own if own else each.node_id not in taken)]
            if not self._is_foreign(found) or (own and usable):
                copies.append(found)
            elif usable:
                copies.append(usable)
            else:
                excluded += found
        return SlotData(copies, excluded)

    def _is_foreign(self, copies: Sequence[VolumeLocation]) -> bool:
        """Tell whether these copies of a volume hold only what others have written, such as certificates."""
        writes = self.sharing.common.get(copies[0].name)
        if writes is None or copies[0].name in self.sharing.gathered:
            return False
        if any(claim.service == self.service.name for each in copies for claim in each.claims):
            return False
        return not writes or has_members(self.spec)

    def taken_nodes(self, task: Task) -> frozenset[str]:
        """Find the nodes on which a replica of a database would open the files of another replica."""
        if not self.sharing.has_several_servers or has_members(self.spec) or task.slot not in self._slots:
            return frozenset()
        written = (name for name, writes in self.sharing.common.items() if writes)
        copies = (each for name in written for each in self.sharing.copies(name))
        return frozenset(
            each.node_id
            for each in copies
            if self._is_claimed_by_slot(each) and not self.claim_of(each, task)
        )

    def _gathered_copies(self, name: str) -> Sequence[VolumeLocation]:
        """Find the copy of a gathered volume that a new replica joins. There are several if they are equally good."""
        if name not in self._gathered:
            found = copies_to_follow(self.sharing.copies(name))
            found = [each for each in found if not self._is_excluded(each, _ANY_TASK)]
            for nodes in self.sharing.preferred_nodes() if len(found) > 1 else ():
                found = [each for each in found if each.node_id in nodes] or found
            self._gathered[name] = found
        return self._gathered[name]

    def _followed_without_claim(self, name: str, *, writes: bool) -> Sequence[VolumeLocation]:
        """Find the copies of a volume that a slot without a claim follows.

        A job follows the copies that it claims. Otherwise `copies_to_follow` decides. If that finds none, the
        superseded copies with data are returned, which `find` lists as `excluded`. The result is empty for a replica
        that writes if another slot of its service claims the volume: each such replica gets a copy of its own.
        """
        if (name, writes) not in self._unclaimed:
            copies = [each for each in self._not_superseded(name) if not each.shared]
            is_job = self.spec.mode.kind.job
            needs_own_copy = writes and not is_job and any(map(self._is_claimed_by_slot, copies))
            best = [
                each for each in copies if is_job and self.binding_claim(each, _ANY_TASK)
            ] or copies_to_follow(copies)
            old = [
                each
                for each in self._view.find(VolumeLocation, BY_VOLUME, name)
                if each.used and each.superseded and not each.leftover
            ]
            old.sort(key=lambda each: each.meta.version, reverse=True)  # the last one superseded first
            self._unclaimed[name, writes] = () if needs_own_copy else best or old
        return self._unclaimed[name, writes]

    def copies_in_doubt(self, data: SlotData) -> list[VolumeLocation]:
        """Find the first of a task's volumes that is in doubt after a restore of the cluster, and list its copies."""
        for followed in data.copies:
            if self.sharing.spec_for_waits.mode.replicas > 1 and not any(each.claims for each in followed):
                continue  # no choice is needed: each replica takes one of the unclaimed copies
            if found := copies_in_doubt(
                followed, self._view.find(VolumeLocation, BY_VOLUME, followed[0].name)
            ):
                return found
        return []

    def doubt_text(self, data: SlotData) -> str:
        """Name the `copies_in_doubt` of a task's data, and how to choose; empty if there are none."""
        return choice_text(found, self._view.all(Node)) if (found := self.copies_in_doubt(data)) else ""

    def unheard_text(self, data: SlotData) -> str:
        """Name the nodes that may have newer data than a restored backup knows; empty if there are none."""
        unheard = self._cluster.unheard_nodes
        old = (copy for copies in data.copies for copy in copies if unheard and copy.from_backup)
        return next((unheard_text(unheard, self._view.all(Node), copy) for copy in old), "")

    @cached_property
    def unknown_data_text(self) -> str:
        """Why tasks without known data must wait after a restore of the cluster; empty if they need not.

        They wait for the unheard nodes, which may have their data. An unheard node that is down counts only if the
        service's data wait has no timeout. Tasks that make no claims (`borrows`) never wait.
        """
        nodes = filter(None, (self._view.get(Node, id) for id in self._cluster.unheard_nodes))
        for_ever = self.wait_ns("", SlotData((), ())) == FOREVER_NS
        unheard = [node.id for node in nodes if for_ever or node.status.state is not NodeState.DOWN]
        return unheard_text(unheard, self._view.all(Node)) if unheard and not self.borrows else ""

    def spare_nodes(self, task: Task) -> tuple[frozenset[str], frozenset[str]]:
        """Find the nodes with a copy of a task's volumes that is neither superseded nor claimed by its service.

        Returns two sets: the nodes where such a copy has data, and all of these nodes.
        """
        names = frozenset(self.names(task))
        if names not in self._spare:
            found = (each for name in names for each in self._not_superseded(name))
            spare = [
                each for each in found if all(claim.service != self.service.name for claim in each.claims)
            ]
            filled = filter(has_local_data, spare)
            self._spare[names] = frozenset(e.node_id for e in filled), frozenset(e.node_id for e in spare)
        return self._spare[names]

    def fallback_nodes(
        self, task: Task, data: SlotData, among: frozenset[str], spare: Iterable[frozenset[str]]
    ) -> Iterator[frozenset[str]]:
        """Yield the sets of nodes for a task that cannot go to its data, the best first. See `spare_nodes`.

        The copies that its slot has mounted last come before those to which it returns.
        """
        claimed = self.claimed(task)
        in_use = (copy for copy in claimed if (claim := self.claim_of(copy, task)) and claim.mounts)
        yield among.intersection(copy.node_id for copy in in_use)
        yield among.intersection(copy.node_id for copy in claimed)
        yield among.intersection(copy.node_id for copies in data.copies for copy in copies)
        yield from (among & each for each in self.sharing.preferred_nodes())
        yield from (among & each for each in spare)
        yield among - self.nodes_with_files(task)
        yield among

    def nodes_with_files(self, task: Task) -> frozenset[str]:
        """Find the nodes on which a task would not start empty."""
        found = (
            each for name in self.names(task) for each in self._view.find(VolumeLocation, BY_VOLUME, name)
        )
        return frozenset(each.node_id for each in found if each.used and not each.shared)

    def nodes_with_old_copies(self, task: Task) -> frozenset[str]:
        """Find the nodes on which a task would get files that have been superseded."""
        found = (
            each for name in self.names(task) for each in self._view.find(VolumeLocation, BY_VOLUME, name)
        )
        return frozenset(each.node_id for each in found if each.used and each.superseded)

    def moving(self, task: Task) -> VolumeLocation | None:
        """Find a copy of one of a task's volumes that is being moved, whichever slot has it."""
        found = (
            each for name in self.names(task) for each in self._view.find(VolumeLocation, BY_VOLUME, name)
        )
        return next((each for each in found if each.move), None)

    def forget(self) -> None:
        """Clear the caches. Call this after a change of claims."""
        self._unclaimed.clear()
        self._gathered.clear()
        self._spare.clear()

    def _not_superseded(self, name: str) -> list[VolumeLocation]:
        return [each for each in self._view.find(VolumeLocation, BY_VOLUME, name) if not each.superseded]

    def _is_claimed_by_slot(self, location: VolumeLocation) -> bool:
        """Tell whether a slot of this service claims a copy. Slots that were scaled away do not count."""
        return any(each.service == self.service.name and each.slot in self._slots for each in location.claims)

    @cached_property
    def _slots(self) -> set[int]:
        tasks = self._view.find(Task, BY_SERVICE, self.service.id)
        return {task.slot for task in tasks if task.desired_state < TaskState.REMOVE}

    def _is_excluded(self, location: VolumeLocation, task: Task) -> bool:
        """Tell whether the node of a copy fails a constraint that is new since the claim. See `VolumeClaim`.

        A copy with a standby is never left that way: its task waits until somebody moves it.
        """
        if not (constraints := self.spec.task.placement.constraints) or binds_for_ever(self._view, location):
            return False
        claim = self.binding_claim(location, task)
        if claim is None and location.name in self.sharing.gathered:
            claim = next((each for each in location.claims if each.service == self.service.name), None)
        new = tuple(each for each in constraints if claim is None or each not in claim.constraints)
        return not all(each.holds(self.node_of(location)) for each in parse_all(new))

    def node_of(self, location: VolumeLocation) -> Node:
        """Return the node of a volume. One that has just been removed has only its id."""
        return self._view.get(Node, location.node_id) or Node(id=location.node_id)

    def missing(self, location: VolumeLocation, state: DataState = DataState.AWAITED) -> MissingData:
        """Describe a volume that a task cannot have."""
        return MissingData(location.name, location.node_id, node_name(self.node_of(location)), state)

    def wait_ns(self, node_id: str, data: SlotData) -> int:
        """Return how long a task waits for the node with its data. The service's current spec counts, also for old tasks.

        A task whose volume is in doubt waits for ever, unless the service sets a data wait of its own. A member that
        has no data yet waits for the volumes of others like any replica. With a standby, no wait ends by itself.
        """
        if any(binds_for_ever(self._view, copy) for copies in data.copies for copy in copies):
            return FOREVER_NS
        spec = self.sharing.spec_for_waits
        if spec.task.placement.data_wait_ns is None and self.copies_in_doubt(data):
            return FOREVER_NS
        is_new = bool(data.copies) and all(map(self._is_foreign, data.copies))
        return data_wait_ns(self._cluster.spec, spec, self._view.get(Node, node_id), has_own_data=not is_new)


def _binding_mounts(view: View, service: Service, revision: Revision) -> tuple[Mount, ...]:
    current = view.get(Revision, service.revision_id) or revision
    return (*local_mounts(revision.spec), *claimed_folders(revision.spec, current.spec))


def volumes_of(view: View, service: Service, revision: Revision) -> ServiceVolumes | None:
    """Read the local volumes of a revision; None if nothing can bind its tasks to a node."""
    spec = revision.spec
    if (
        not spec.task.container.mounts
        or spec.mode.kind.everywhere
        or not _binding_mounts(view, service, revision)
    ):
        return None
    cluster = find_cluster(view)
    if cluster is None:
        return None
    return ServiceVolumes(view, cluster, service, revision)
