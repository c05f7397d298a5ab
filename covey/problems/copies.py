"""The problems of volumes that have gone back in time, and of the copies that are pinned in a trash."""

from collections import defaultdict
from collections.abc import Iterator

from covey.derived.copy_advice import copy_name, gone_back_words, way_back
from covey.derived.known_copies import files_of, returned_copy
from covey.model.names import listed, node_name
from covey.model.nodes.conditions import DISK_FULL, DISK_LOW
from covey.model.objects import Service, SpareCopy, VolumeLocation
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity

from .facts import ProblemFacts


def gone_back(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the volumes that have older files than they had."""
    for copy in facts.view.all(VolumeLocation):
        if copy.gone_back and not copy.superseded:
            yield ClusterProblem(
                f"gone-back:{copy.id}",
                ProblemKind.VOLUME_GONE_BACK,
                ProblemSeverity.CRITICAL,
                f"Volume {copy.name} has gone back in time",
                *gone_back_words(facts.copies, copy),
                service=facts.copies.writer_of(copy) if copy.claims else "",
                node_id=copy.node_id,
            )


def left_pins(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the services that went on with older or no files, although a better copy has survived."""
    spares = facts.view.all(SpareCopy)
    pinned = {each.id: each for each in spares if each.pinned_for and not returned_copy(facts.view, each)}
    names = {each.name for each in pinned.values()}
    present = (
        {each.name for each in facts.view.all(Service) if not each.pending_delete} if names else set[str]()
    )
    for copy in facts.view.all(VolumeLocation) if names else ():
        services = [each.service for each in copy.claims if each.service in present]
        if copy.name not in names or not (services and copy.used):
            continue
        for other in facts.copies.beside(copy):
            if (spare := pinned.get(other.id)) is not None and spare.pinned_for != files_of(copy):
                yield ClusterProblem(
                    f"pinned:{spare.id}",
                    ProblemKind.DATA_LEFT,
                    ProblemSeverity.WARNING,
                    f"{services[0]}: another copy may have writes that it lacks",
                    f"volume {copy.name} has gone on from other files than {copy_name(other)}",
                    f"{way_back(other)}, or give it up: `covey trash rm {spare.entry_id}`",
                    caused_by=facts.outage_of([spare.node_id]),
                    service=services[0],
                    node_id=spare.node_id,
                )


def pins_on_full_disks(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Name what a node that lacks space does not delete by itself."""
    by_node = defaultdict[str, list[SpareCopy]](list)
    for each in facts.view.all(SpareCopy):
        if each.is_pinned or each.is_permanent:
            by_node[each.node_id].append(each)
    for node in (each for each in facts.nodes if each.id in by_node and each.id not in facts.down):
        if any(each.kind in (DISK_FULL, DISK_LOW) for each in node.description.conditions):
            spares = by_node[node.id]
            yield ClusterProblem(
                f"pins:{node.id}",
                ProblemKind.TRASH_PINNED,
                ProblemSeverity.WARNING,
                f"Node {node_name(node)} lacks space, and keeps copies in its trash",
                f"the copies of volume {listed(sorted({each.name for each in spares}))} may have unique writes",
                "compare each with the others (`covey volume inspect VOLUME`), and delete it if you do not need it: "
                + ", ".join(f"`covey trash rm {each.entry_id}` for {each.name}" for each in spares[:10]),
                node_id=node.id,
            )
