"""Groups the list of problems for people."""

from collections import defaultdict
from collections.abc import Sequence

from covey.model.problem import ClusterProblem


def with_consequences(
    problems: Sequence[ClusterProblem],
) -> list[tuple[ClusterProblem, list[ClusterProblem]]]:
    """Return each problem that has no cause in the list, with those that it has caused."""
    caused = defaultdict[str, list[ClusterProblem]](list)
    for each in problems:
        caused[each.caused_by].append(each)
    return [(each, caused[each.key]) for each in caused[""]]
