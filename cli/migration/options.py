"""What people choose for an import."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from msgspec.structs import replace

from covey.errors import InvalidArgument

from .exported import SwarmExport


@dataclass(frozen=True, slots=True)
class ImportOptions:
    """The flags of `covey migrate import`.

    * `address` (`--from`): a manager of the swarm.
    * `addresses` (`--node`): the address of a node's dockerd, by the name of the swarm's node.
    * `renamed` (`--to`): the name of the cluster's node, by the name of the swarm's node that it replaces.
    * `volume_nodes` (`--volume`): the names of the nodes whose copies to take, with commas between them, by volume.
    """

    stack: str = ""
    plan: bool = False
    address: str = ""
    addresses: Mapping[str, str] = field(default_factory=dict)
    renamed: Mapping[str, str] = field(default_factory=dict)
    volume_nodes: Mapping[str, str] = field(default_factory=dict)
    use_existing: Collection[str] = ()
    copy_live: bool = False
    start_anyway: bool = False

    def chosen_nodes(self, volume: str) -> list[str]:
        """List the nodes that `--volume` names for a volume."""
        return sorted(set(self.volume_nodes[volume].split(","))) if volume in self.volume_nodes else []

    def keeps(self, kind: str, name: str) -> bool:
        """Tell whether `--use-existing` names an object, with or without its kind."""
        return name in self.use_existing or f"{kind}:{name}" in self.use_existing

    def applied_to(self, export: SwarmExport, machine: str) -> SwarmExport:
        """Return the export with the addresses by which this `machine` reaches the swarm.

        `--from` and `--node` replace those of the export. A Unix socket of another machine is dropped. Raises
        `InvalidArgument` if a flag names a node or a copy of a volume that the export does not have.
        """
        names = [each.name for each in export.nodes]
        if unknown := sorted({*self.addresses, *self.renamed} - set(names)):
            raise InvalidArgument(f"the export has no node {unknown[0]}; it has {', '.join(names)}")
        for volume, given in self.volume_nodes.items():
            if not (copies := export.copies(volume)).keys() >= set(self.chosen_nodes(volume)):
                known = f"it is on {', '.join(copies)}" if copies else "no node has it"
                if unread := export.unread_nodes:
                    known += (
                        f", and {', '.join(unread)} could not be read; import an earlier export that has it"
                    )
                raise InvalidArgument(f"--volume {volume}={given}: the export has no such copy; {known}")

        def usable(address: str) -> str:
            return "" if address.startswith("unix://") and machine != export.machine else address

        nodes = (
            replace(each, address=self.addresses.get(each.name) or usable(each.address))
            for each in export.nodes
        )
        return replace(export, address=self.address or usable(export.address), nodes=tuple(nodes))
