"""Decides which volumes all replicas of a service use together, on one node. Such a volume is *gathered*.

A local volume is gathered if the service has `--volume-sharing shared`, or if another replicated service mounts it too
and one of them writes to it. The replicas of a database are never gathered: they would corrupt its files. Without
the option, neither are replicas that are meant to run apart, nor those whose files such replicas need (`obstacle`).
"""

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property

from msgspec.structs import replace

from covey.derived.database_servers import DatabaseServer, Evidence, database_server
from covey.model.nodes.past_agents import has_detected_databases
from covey.model.objects import Node, Revision, Service, Task, VolumeLocation
from covey.model.placement.constraint import parse_all
from covey.model.specs import ServiceSpec
from covey.model.states import ServiceModeKind
from covey.model.updates.stable_revision import current_revision
from covey.model.volume_sharing import SEPARATE, SHARED, most_replicas, spreading_rule
from covey.model.volumes import has_members, is_common, local_mounts, volume_name
from manager.store.view import BY_SERVICE, BY_VOLUME, View


class VolumeSharing:
    """How a service shares its volumes, by `spec` or else its current one. An instance is valid for one pass."""

    def __init__(self, view: View, service: Service, spec: ServiceSpec | None = None) -> None:
        self._view = view
        self.service = service
        self.spec = spec or current_revision(view, service).spec
        self.mode = self.spec.task.placement.volume_sharing

    @cached_property
    def common(self) -> dict[str, bool]:
        """The local volumes that have the same name in all replicas, each with whether the service writes to it."""
        found = dict[str, bool]()
        if self.spec.one_off is None and not self.spec.mode.kind.everywhere:
            for mount in filter(is_common, local_mounts(self.spec)):
                name = volume_name(mount, self.spec, Task(service_id=self.service.id), Node())
                if not any(each.shared for each in self.copies(name)):
                    found[name] = found.get(name, False) or not mount.read_only
        return found

    @cached_property
    def wanted(self) -> list[str]:
        """The volumes that should have only one copy, whether or not that is possible."""
        if self.mode == SHARED:
            return list(self.common)
        return [name for name in self.common if _takes_part(self.spec) and self.partners(name)]

    @cached_property
    def gathered(self) -> list[str]:
        """The volumes whose node new replicas go to."""
        return [] if self.wanted and self.obstacle else self.wanted

    @cached_property
    def obstacle(self) -> str:
        """Why the replicas cannot be gathered; empty if they can."""
        if self.server:
            return "it is a database"
        if self.mode == SHARED:
            return ""
        if rule := spreading_rule(self.spec):
            return f"it uses {rule}"
        if reason := self._reason_to_spread or self.spreading_partner():
            return reason
        is_known = all(detects_databases(self._view, id) for id in _nodes_of(self.tasks))
        return "" if is_known else "not all nodes are upgraded"

    @cached_property
    def _reason_to_spread(self) -> str:
        """Why the replicas are probably meant to run apart, although one node could run them all."""
        if self.mode == SHARED or most_replicas(self.spec) < 2:
            return ""
        if has_members(self.spec):
            return "each replica has its own volume"
        if len(self.common) < 2 and not self.spec.task.placement.preferences:
            return ""  # spares the search for partners
        if not any(self.common[name] for name in self.wanted):
            return ""  # readers follow the files in any case
        if self.spec.task.placement.preferences:
            return "it uses --placement-pref"
        # This may be the data directory of a server that is not recognized.
        private = (name for name, writes in self.common.items() if writes and name not in self.wanted)
        return next((f"on one node they would also share volume {name}" for name in private), "")

    def spreading_partner(self) -> str:
        """Say which other service needs the files on several nodes, directly or through further volumes."""
        names, pinned = list(self.wanted), list[frozenset[str]]()
        for name in names:  # the loop appends to `names`
            for service, spec in self.other_users(name):
                other = VolumeSharing(self._view, service, spec)
                if other._spreads():
                    return f"service {service.name} needs volume {name} on several nodes"
                if spec.task.placement.constraints and other.allowed_nodes:
                    pinned.append(other.allowed_nodes)
                if not other.mode and most_replicas(spec) > 1 and len(other.common) > 1:
                    names += [each for each in other.wanted if each not in names]
        are_apart = pinned and not pinned[0].intersection(*pinned)
        return "constraints keep the other services on different nodes" if are_apart else ""

    def _spreads(self) -> bool:
        if self.spec.mode.kind.everywhere:
            return len(self.allowed_nodes) > 1
        return most_replicas(self.spec) > 1 and bool(
            spreading_rule(self.spec) or self._reason_to_spread or self.server
        )

    @cached_property
    def allowed_nodes(self) -> frozenset[str]:
        """The nodes that satisfy the constraints."""
        constraints = parse_all(self.spec.task.placement.constraints)
        return frozenset(n.id for n in self._view.all(Node) if all(each.holds(n) for each in constraints))

    @cached_property
    def has_several_servers(self) -> bool:
        """Whether there are several replicas that each need their own data: members, or those of a database."""
        if self.spec.mode.kind.job or most_replicas(self.spec) < 2:
            return False
        return has_members(self.spec) or self.server is not None

    @cached_property
    def server(self) -> DatabaseServer | None:
        """The database server that the service runs, if it has files.

        Files alone do not count once all replicas share one copy. Otherwise an uploaded file could split the volume.
        """
        server = database_server(self.spec, self.tasks)
        if server is None or not server.mounts:
            return None
        if server.evidence > Evidence.FILES:
            return server
        name = self.service.name
        claimed = (
            each for each in self._view.find(VolumeLocation, BY_SERVICE, name) if each.name in self.common
        )
        slots = {(each.node_id, c.slot) for each in claimed for c in each.claims if c.service == name}
        return server if len(slots) < 2 or len({node_id for node_id, _ in slots}) > 1 else None

    @property
    def is_dispensable(self) -> bool:
        """Whether one replica's copy is as good as another's: declared as separate, and not of a database or a member."""
        return self.mode == SEPARATE and not (self.server or has_members(self.spec))

    @property
    def spec_for_waits(self) -> ServiceSpec:
        """The spec that decides the data wait: gathered replicas wait like a single one."""
        if not self.gathered:
            return self.spec
        mode = replace(self.spec.mode, replicas=1, total_completions=1, max_concurrent=1)
        return replace(self.spec, mode=mode, autoscale=None)

    @property
    def tasks(self) -> Sequence[Task]:
        """All tasks of the service."""
        return self._view.find(Task, BY_SERVICE, self.service.id)

    def copies(self, name: str) -> Sequence[VolumeLocation]:
        """List all copies of a volume."""
        return self._view.find(VolumeLocation, BY_VOLUME, name)

    def partners(self, name: str) -> list[Service]:
        """List the other replicated services that mount a volume; none if all of them, and this one, only read it."""
        found = [(other, spec) for other, spec in self.other_users(name) if _takes_part(spec)]
        mounts = (each for _, spec in found for each in local_mounts(spec) if each.source == name)
        is_written = self.common.get(name, False) or not all(each.read_only for each in mounts)
        return sorted((other for other, _ in found), key=lambda each: each.name) if is_written else []

    def other_users(self, name: str) -> Iterator[tuple[Service, ServiceSpec]]:
        """Yield the other replicated and global services that mount a volume."""
        for revision in self._view.find(Revision, BY_VOLUME, name):
            other, spec = self._view.get(Service, revision.service_id), revision.spec
            if other is None or other.revision_id != revision.id or other.pending_delete:
                continue
            if other.name == self.service.name or spec.mode.kind.job or spec.one_off is not None:
                continue
            if any(each.source == name for each in local_mounts(spec)):
                yield other, spec

    def preferred_nodes(self) -> list[frozenset[str]]:
        """Return the nodes where the service has tasks, then those where its partners have; nothing unless gathered."""
        ids = {each.id for name in self.gathered for each in self.partners(name)}
        theirs = (task for id in ids for task in self._view.find(Task, BY_SERVICE, id))
        return [_nodes_of(self.tasks), _nodes_of(theirs)] if self.gathered else []


def detects_databases(view: View, node_id: str) -> bool:
    """Tell whether the agent of a node reports `TaskStatus.database`."""
    node = view.get(Node, node_id)
    return node is None or has_detected_databases(node)


def placed(tasks: Iterable[Task]) -> list[Task]:
    """Select the tasks that have a node, and run or are meant to."""
    return [t for t in tasks if t.node_id and t.desired_state.wants_up and not t.status.state.terminal]


def _nodes_of(tasks: Iterable[Task]) -> frozenset[str]:
    return frozenset(task.node_id for task in placed(tasks))


def _takes_part(spec: ServiceSpec) -> bool:
    is_replicated = spec.mode.kind is ServiceModeKind.REPLICATED and spec.one_off is None
    return is_replicated and spec.task.placement.volume_sharing != SEPARATE
