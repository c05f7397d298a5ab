"""The problems of volumes that have gone back in time, and of copies with writes that their volumes lack."""

from collections import defaultdict
from collections.abc import Iterator

from covey.derived.known_copies import BACKUP_KINDS, CopyKind, KnownCopy
from covey.derived.lost_data import services_needing
from covey.model.names import listed, node_name
from covey.model.nodes.conditions import LACKING_SPACE
from covey.model.objects import Advice, BackupSeries, SpareCopy, Volume
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.model.states import AdviceKind, VolumeFault, VolumeState
from covey.wording.advice import advice_command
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


def diverged_copies(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Name the copies with writes that a service lacks, until a person restores or deletes them."""
    names = {each.name for each in facts.view.all(Volume) if each.forks}
    names.update(each.name for each in facts.view.all(SpareCopy) if each.pinned_for)
    for volume in (each for name in sorted(names) for each in facts.copies.current(name)):
        found = [each for each in facts.copies.beside(volume) if each.has_own_writes]
        unsettled = {each.node_id for each in found if not _is_settled(facts, each)}
        # A node that is down may have a later copy than those in its trash.
        others = [e for e in found if _is_settled(facts, e) and not (e.obstacle and e.node_id in unsettled)]
        for service in services_needing(facts.copies.view, volume)[:1] if others else ():
            for other in others:
                yield ClusterProblem(
                    f"pinned:{other.id}",
                    ProblemKind.DATA_LEFT,
                    ProblemSeverity.WARNING,
                    f"{service}: another copy may have writes that it lacks",
                    f"volume {volume.name} has gone on without the last writes of {copy_name(other)}",
                    f"to get them, and give up what was written since, {way_back(facts.copies, other)}; or give "
                    f"up that copy with its writes: `{_removal(facts, other)}`",
                    caused_by=facts.outage_of([other.node_id]),
                    service=service,
                    node_id=other.node_id,
                )


def _is_settled(facts: ProblemFacts, copy: KnownCopy) -> bool:
    """Leave out a directory that is in doubt, on a lost node, or about to be an entry of the trash.

    So a service that was just recovered has no problem of its own. It gets one if the node returns.
    """
    volume = facts.view.get(Volume, copy.id)
    return volume is None or not (copy.obstacle or volume.retirement or volume.state is VolumeState.IN_DOUBT)


def _removal(facts: ProblemFacts, copy: KnownCopy) -> str:
    if copy.kind in BACKUP_KINDS and (series := facts.view.get(BackupSeries, copy.id)):
        return f"covey backup rm {series.id}:{series.good_id}"
    if copy.kind == CopyKind.TRASH and (spare := facts.view.get(SpareCopy, copy.id)):
        return f"covey trash rm {spare.entry_id}"
    remove = Advice(AdviceKind.REMOVE, volume=copy.volume, node_id=copy.node_id)
    return advice_command(remove, facts.copies.node_names)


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
