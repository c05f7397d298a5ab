"""What the finders of problems read."""

from collections.abc import Callable, Collection, Container, Iterable
from dataclasses import dataclass, field
from functools import cached_property
from typing import Protocol

from covey.derived.known_copies import KnownCopies
from covey.model.objects import AuditSummary, BackupSeries, Cluster, ClusterImage, Node, Revision, Task
from covey.model.problem import ClusterProblem
from covey.model.states import NodeState
from covey.model.stored_objects import StoredObjects

from .manager_facts import ClusterFacts


class ClusterView(StoredObjects, Protocol):
    """The objects of a cluster, with the two lookups that need an index."""

    def tasks_of(self, service_id: str) -> Collection[Task]:
        """Return all tasks of a service."""
        ...

    def images_in_use(self) -> Iterable[ClusterImage]:
        """Return the images that the cluster must keep."""
        ...


@dataclass(frozen=True)
class ProblemFacts:
    """The state of a cluster at one moment. `managers` is None for whoever is no manager; `audit` is the leader's.

    `sound_services` are the ids of services that had no problem, and have not changed since; nor have their tasks, or
    the state and availability of any node. Time alone gives them none, so their tasks need not be read.
    """

    view: ClusterView
    now_ns: int
    managers: ClusterFacts | None = None
    audit: AuditSummary = field(default_factory=AuditSummary)
    sound_services: Container[str] = ()

    @cached_property
    def cluster(self) -> Cluster:
        """The cluster; an empty one while it is being created."""
        return next(iter(self.view.all(Cluster)), Cluster())

    @cached_property
    def nodes(self) -> list[Node]:
        """All nodes."""
        return list(self.view.all(Node))

    @cached_property
    def down(self) -> dict[str, Node]:
        """The nodes that are down, by id."""
        down = NodeState.DOWN  # enum lookups are slow
        return {node.id: node for node in self.nodes if node.status.state is down}

    @cached_property
    def copies(self) -> KnownCopies:
        """The known copies of all volumes."""
        return KnownCopies(self.view, now_ns=self.now_ns)

    @cached_property
    def series(self) -> list[BackupSeries]:
        """The series that get new backups."""
        return [each for each in self.view.all(BackupSeries) if not each.has_ended]

    def revision(self, id: str) -> Revision:
        """Return a revision that a service names."""
        found = self.view.get(Revision, id)
        assert found is not None, "the revisions of a service are there as long as it is"
        return found

    def outage_of(self, node_ids: Iterable[str]) -> str:
        """Return the key of the problem of the first of these nodes that is down; empty if none is."""
        return next((down_key(id) for id in node_ids if id in self.down), "")


def down_key(node_id: str) -> str:
    """Return the key of the problem that a node is down."""
    return f"node-down:{node_id}"


Finder = Callable[[ProblemFacts], Iterable[ClusterProblem]]
