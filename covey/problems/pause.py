"""The problem that a restored cluster has not been resumed."""

from collections.abc import Iterator

from covey.model.cluster.pause import pause_words
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity

from .facts import ProblemFacts


def after_restore(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Say what is paused since the restore, if anything."""
    if words := pause_words(facts.cluster):
        kind = ProblemKind.PAUSED
        yield ClusterProblem(kind, kind, ProblemSeverity.WARNING, "Paused since the restore", *words)
