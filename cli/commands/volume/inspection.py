"""What `covey volume inspect` prints: the volumes of nodes, with the known copies of their data."""

import time
from collections.abc import Iterator, Mapping, Sequence

from click import echo

from cli.app import print_warnings
from cli.show.jsonable import json_array, jsonable
from cli.show.pretty import pretty
from covey.client.cluster import ClusterClient
from covey.client.volumes import NodeVolume
from covey.derived.known_copies import KnownCopy
from covey.errors import FailedPrecondition, Unavailable
from covey.gotemplate import Template
from covey.wording import text
from covey.wording.known_copies import copy_lines

CopiesByName = Mapping[str, Sequence[KnownCopy]]


async def read_known_copies(cluster: ClusterClient, names: Sequence[str]) -> CopiesByName | None:
    """Return the copies of these volumes. If the leader cannot list them, warn and return None."""
    try:
        copies = await cluster.list_known_copies(names)
    except (FailedPrecondition, Unavailable) as error:
        print_warnings([f"the copies could not be read: {error}"])
        return None
    return {name: [each for each in copies if each.volume == name] for name in names}


def print_volumes(
    found: Mapping[str, Sequence[NodeVolume]],
    known: CopiesByName | None,
    form: str | Template,
    *,
    readable: bool,
) -> None:
    """Print the volumes of each name. A name that no node has gets one entry without a node, for its copies."""
    if readable and not isinstance(form, Template):
        echo("\n\n".join(_paragraphs(found, known)))
        return
    entries = [
        (each, None if known is None else _copies_of(each, known[name]))
        for name, volumes in found.items()
        for each in volumes or [NodeVolume(name)]
    ]
    if isinstance(form, Template):
        # Here, because only templates need them.
        from cli.print_inspected import print_inspected
        from covey.docker_json.volumes import volume_with_copies

        print_inspected(form, [volume_with_copies(*each) for each in entries])
    else:
        echo(json_array([jsonable(each) | {"copies": copies} for each, copies in entries]))


def _paragraphs(found: Mapping[str, Sequence[NodeVolume]], known: CopiesByName | None) -> Iterator[str]:
    for name, volumes in found.items():
        yield from map(pretty, volumes)
        if known and known[name]:
            lines = copy_lines(known[name], time.time_ns())
            yield "\n  ".join([f"Copies of {name}, the best first:", *lines])


def _copies_of(volume: NodeVolume, copies: Sequence[KnownCopy]) -> list[dict[str, object]]:
    """List the copies for one node's volume. Other replicas that are up list their separate data themselves."""
    live = {each.id: each.node_id for each in copies if each.is_live}
    others = (
        {id for id, node_id in live.items() if node_id != volume.node_id}
        if volume.node_id in live.values()
        else set[str]()
    )
    places = {each.id: each.place for each in copies}
    return [_fields(each, places.get(each.owner_id, "")) for each in copies if each.owner_id not in others]


def _fields(copy: KnownCopy, owner: str) -> dict[str, object]:
    return {
        "kind": copy.kind,
        "place": copy.place,
        "moment": "now" if copy.is_live else text.date(copy.at_ns) or "unknown",
        "reachable": not copy.obstacle,
        "obstacle": copy.obstacle,
        "pinned": copy.is_pinned,
        "removed": copy.is_removed,
        "doubtful": copy.is_doubtful,
        "owner": owner,
        "command": copy.command,
    }
