"""The problems of copies and backups that belong to no known volume, as after the migration of an earlier release."""

from collections.abc import Iterator

from covey.derived.known_copies import PINNED_FOR_GOOD
from covey.model.objects import BackupSeries, SpareCopy, Volume
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity

from .facts import ProblemFacts

_NAMED_NS = 30 * 24 * 3_600 * 10**9  # no command deletes a series, so its problem has to end by itself


def unattached_data(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Name what is kept although no volume accounts for it."""
    for spare in facts.view.all(SpareCopy):
        if spare.pinned_for == PINNED_FOR_GOOD and not spare.volume_id:
            yield ClusterProblem(
                f"unattached:{spare.id}",
                ProblemKind.DATA_LEFT,
                ProblemSeverity.ADVICE,
                f"A copy of volume {spare.name} is kept for good",
                f"it is on node {facts.copies.node_names.shown(spare.node_id)}, and it is not known which files it is of",
                f"compare it with the others (`covey volume inspect {spare.name}`), and delete it if you do not need "
                f"it: `covey trash rm {spare.entry_id}`",
                node_id=spare.node_id,
            )
    for series in facts.view.all(BackupSeries):
        is_recent = facts.now_ns - series.meta.updated_at_ns < _NAMED_NS
        has_volume = any(facts.view.get(Volume, id) for id in series.source.lineages)
        is_cut_off = series.has_ended and series.error and not (has_volume or series.is_removed)
        if is_cut_off and series.good_id and is_recent:
            yield ClusterProblem(
                f"unattached:{series.id}",
                ProblemKind.DATA_LEFT,
                ProblemSeverity.ADVICE,
                f"The backups {series.id} belong to no volume",
                series.error,
                "`covey backup ls` lists them, and `covey restore SERVICE --from SERIES` can still restore them",
                service=series.source.service,
            )
