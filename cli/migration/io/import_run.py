"""What the steps of one import share."""

from collections.abc import Callable, Iterable, Mapping
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass

from covey.client.cluster import ClusterClient
from covey.client.volume_moves import MoveStep
from covey.errors import FailedPrecondition
from covey.model.objects import Node
from covey.model.specs import RegistryAuth

from ..exported import SwarmExport
from ..options import ImportOptions
from ..record import ImportRecord
from ..start_rule import SwarmActivity
from .export_file import ExportReader
from .record_store import RecordStore
from .source_host import SourceHost


@dataclass(frozen=True, slots=True)
class ImportCallbacks:
    """How an import says what it does, opens its file again, and finds the operator's login for an image."""

    say: Callable[[str], None]
    warn: Callable[[str], None]
    show: Callable[[MoveStep], None]
    open_export: Callable[[], AbstractContextManager[ExportReader]]
    login: Callable[[str], RegistryAuth | None]


@dataclass(frozen=True, slots=True)
class ImportRun:
    """The state that the steps of one import share.

    * `export`, `swarm`: their services are as they were before the stop (see `history`).
    * `hosts`: the swarm's hosts, by the names of their nodes.
    * `nodes`: the cluster's nodes that are up, by id.
    * `target_ids`: the id of the cluster's node that replaces each node of the swarm, by the name of the swarm's node.
    """

    cluster: ClusterClient
    store: RecordStore
    export: SwarmExport
    options: ImportOptions
    tell: ImportCallbacks
    swarm: SwarmActivity
    hosts: Mapping[str, SourceHost]
    nodes: dict[str, Node]
    target_ids: Mapping[str, str]

    @property
    def record(self) -> ImportRecord:
        """What imports have made."""
        return self.store.record

    @property
    def targets(self) -> dict[str, Node]:
        """The cluster's nodes by the names of the swarm's."""
        return {name: self.nodes[id] for name, id in self.target_ids.items()}

    async def freed_hosts(self, names: Iterable[str]) -> dict[str, str]:
        """Find which of these nodes of the swarm run Covey by now. Returns their ids in the cluster, by name."""
        found = dict[str, str]()
        for name in names:
            # A host that cannot be asked is taken as not in the cluster, so nothing relies on its data being there.
            with suppress(FailedPrecondition):
                found[name] = await self.hosts[name].own_node(self.nodes)
        return {name: id for name, id in found.items() if id}

    async def save(self) -> None:
        """Store the record, unless this is a plan."""
        if not self.options.plan:
            await self.store.save()
