"""Checks that everything exists that a stack uses and does not create."""

from collections.abc import Iterator

from covey.cli.app import print_warnings
from covey.cli.chosen_nodes import choose_nodes
from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.errors import NotFound
from covey.model import predefined
from covey.model.specs import files_of
from covey.model.stacks import StackSpecs
from covey.wording.text import enum_text


async def check_external(cluster: ClusterClient, specs: StackSpecs) -> None:
    """Raise `NotFound` with every external network, secret and config that is missing, and how to create it.

    Managers would refuse each service that uses one.
    """
    used = {reference.file for spec in specs.services for reference in files_of(spec)}
    files = [(kind, name) for kind, name in specs.external_files if name in used]
    if not specs.external_networks and not files:
        return
    networks = {item.spec.name for item in await cluster.networks() if not item.pending_delete}
    kinds = {kind for kind, _ in files}
    present = {(kind, file.spec.name) for kind in kinds for file in await cluster.files(kind)}

    def missing() -> Iterator[str]:
        for name in specs.external_networks:
            if name not in networks and predefined.find(name) is None:
                yield f"network {name} is external and does not exist; create it: covey network create {name}"
        for kind, name in files:
            if (kind, name) not in present:
                noun = enum_text(kind)
                yield f"{noun} {name} is external and does not exist; create it: covey {noun} create {name} FILE"

    if problems := list(missing()):
        raise NotFound("\n".join(problems))


async def warn_of_external_volumes(host: Host, specs: StackSpecs) -> None:
    """Warn of external volumes that no node has. Nodes create what is missing, so a typing error gives an empty one."""
    wanted = {name for name in specs.external_volumes if "{{" not in name}
    if not wanted:
        return
    async with choose_nodes(host, ()) as chosen:
        if not wanted <= {each.name for each in await chosen.locations() or ()}:
            # The nodes are asked as well: one may not have reported a new volume yet, or run an earlier release.
            print_warnings((await chosen.copies()).absence_warnings(wanted))
