"""Calls the finders of problems on a view of the store."""

from covey.model.problem import ClusterProblem
from covey.problems.facts import Finder, ProblemFacts
from covey.problems.listing import advice_texts, find_problems
from covey.problems.manager_facts import ClusterFacts
from manager.api.status.current_problems import StoreView
from manager.store.tables import Tables
from manager.store.view import View
from tests.support.planners.planner_cluster import PlannerCluster


def texts_of(finder: Finder, view: View, now_ns: int = 0) -> list[str]:
    return [each.text for each in finder(ProblemFacts(StoreView(view), now_ns))]


def advise(managers: ClusterFacts) -> tuple[str, ...]:
    return tuple(advice_texts(ProblemFacts(StoreView(Tables()), 0, managers)))


def problems_of(cluster: PlannerCluster) -> list[ClusterProblem]:
    return find_problems(ProblemFacts(StoreView(cluster.tables), cluster.now_ns()))


def summary(cluster: PlannerCluster) -> list[str]:
    return [
        f"{each.key} {each.kind} {each.severity} {each.caused_by}".strip() for each in problems_of(cluster)
    ]
