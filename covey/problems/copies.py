"""The problems of volumes that have gone back in time, and of the copies that are pinned in a trash."""

from collections import defaultdict
from collections.abc import Iterator

from covey.derived.known_copies import is_back
from covey.derived.lost_data import services_needing
from covey.model.names import listed, node_name
from covey.model.nodes.conditions import LACKING_SPACE
from covey.model.objects import SpareCopy, Volume
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.model.states import VolumeFault, VolumeState
from covey.wording.ways_back import copy_name, gone_back_words, way_back

from .facts import ProblemFacts


def gone_back(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the volumes that have older files than they had."""
    for volume in facts.view.all(Volume):
        if volume.fault is VolumeFault.GONE_BACK and volume.state is not VolumeState.OLD:
            yield ClusterProblem(
                f"gone-back:{volume.id}",
                ProblemKind.VOLUME_GONE_BACK,
                ProblemSeverity.CRITICAL,
                f"Volume {volume.name} has gone back in time",
                *gone_back_words(facts.copies, volume),
                service=facts.copies.writer_of(volume),
                node_id=volume.home,
            )


def left_pins(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the services that went on with older or no files, although a better copy has survived."""
    pinned = {e.id: e for e in facts.view.all(SpareCopy) if e.pinned_for and not is_back(facts.view, e)}
    for name in sorted({each.name for each in pinned.values()}):
        for volume in facts.copies.current(name):
            services = services_needing(facts.view, volume)
            others = facts.copies.beside(volume) if services else []
            for other in others:
                # The files that an empty start has left are named by its own problem.
                left = (e for e in others if other.owner_id == e.owner_id != volume.id and e.is_pinned)
                spare = None if any(each.stands_for(other) for each in left) else pinned.get(other.id)
                if spare is not None and spare.pinned_for != volume.id:
                    yield ClusterProblem(
                        f"pinned:{spare.id}",
                        ProblemKind.DATA_LEFT,
                        ProblemSeverity.WARNING,
                        f"{services[0]}: another copy may have writes that it lacks",
                        f"volume {name} has gone on from other files than {copy_name(other)}",
                        f"{way_back(facts.copies, other)}, or give it up: `covey trash rm {spare.entry_id}`",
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
        if any(each.kind in LACKING_SPACE for each in node.description.conditions):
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
