"""Formats what backups save, with sizes, and what they do not. Pure."""

from collections.abc import Iterator, Mapping, Sequence

from covey.client.volumes import NodeVolume
from covey.model.backup_coverage import CoveredData
from covey.model.quantity import data_size
from covey.model.volumes import ANONYMOUS_LABEL

from .text import table


def coverage_text(
    rows: Sequence[CoveredData], volumes: Sequence[NodeVolume], nodes: Mapping[str, str]
) -> str:
    """List the managers' `rows`, and the nodes' other `volumes`. `nodes` has the names of nodes, by their ids."""
    sizes = {(each.node_id, each.name): each.size_bytes for each in volumes}

    def cells(row: CoveredData) -> tuple[str, ...]:
        size = row.bytes or sizes.get((row.node_id, row.name), -1)
        name = f"{row.name} (as a dump)" if row.is_dumped else row.name
        return name, row.service, nodes.get(row.node_id, ""), data_size(size) if size >= 0 else ""

    saved = [(*cells(each), each.schedule) for each in rows if each.schedule]
    left = [(*cells(each), each.reason) for each in (*rows, *_others(rows, volumes)) if not each.schedule]
    parts = ((("SAVED", "SCHEDULE"), saved), (("NOT SAVED", "WHY"), left))
    return "\n\n".join(
        table((first, "SERVICE", "NODE", "SIZE", last), lines) for (first, last), lines in parts if lines
    )


def _others(rows: Sequence[CoveredData], volumes: Sequence[NodeVolume]) -> Iterator[CoveredData]:
    """Yield the named volumes that no service keeps its data in."""
    known = {(each.node_id, each.name) for each in rows}
    for each in volumes:
        if not ((each.node_id, each.name) in known or each.superseded or ANONYMOUS_LABEL in each.labels):
            why = "no service writes to it; `covey volume backup` saves it once"
            yield CoveredData(each.name, node_id=each.node_id, reason=why)
