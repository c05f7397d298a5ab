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
    """The services of `export` and `swarm` are as before their stop. `hosts` are by the names of the swarm's nodes.

    `nodes` are those of the cluster that are up, by id, and `target_ids` says which take the places of the swarm's.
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
        """Find among some nodes of the swarm those whose hosts are the cluster's now, with their ids there."""
        found = dict[str, str]()
        for name in names:
            with suppress(
                FailedPrecondition
            ):  # one that cannot be asked counts as another host, which is safe
                found[name] = await self.hosts[name].own_node(self.nodes)
        return {name: id for name, id in found.items() if id}

    async def save(self) -> None:
        """Store the record, unless this is a plan."""
        if not self.options.plan:
            await self.store.save()
