"""The cluster's problems, as pages get them. Pure."""

import re
from collections.abc import Iterable, Sequence

from covey.model.names import node_name
from covey.model.problem import ClusterProblem
from covey.model.updates.paused_releases import is_stack_remedy
from covey.problems.facts import ProblemFacts

from ...read_model import StateTables, TablesView
from ..page import Visit


def facts_of(tables: StateTables, now_ns: int) -> ProblemFacts:
    """Return what the dashboard itself knows."""
    return ProblemFacts(TablesView(tables), now_ns)


def troubles(visit: Visit) -> list[ClusterProblem]:
    """Return the problems that the menu counts: no advice, and none that another one explains."""
    if not visit.tables.cluster:
        return []
    return [each for each in visit.status.problems if each.is_trouble and not each.caused_by]


def cluster_name(visit: Visit) -> str:
    """Clusters have no names. That of the manager may be the same in several, so the start of the id is added."""
    manager = visit.tables.node.get(visit.status.answered_by)
    return " ".join(
        [*([node_name(manager)] if manager else []), *(f"({id[:4]})" for id in visit.tables.cluster)]
    )


def card_advice(problem: ClusterProblem, explained: Sequence[str]) -> list[str]:
    """Prefer the advice of a service's explanation. But which problem advises the rollback of a stack is in the list."""
    own = [each for each in explained if not is_stack_remedy(each)][:2]
    return [problem.remedy.partition("; ")[0]] if is_stack_remedy(problem.remedy) else own or [problem.remedy]


def useful_advice(sentences: Iterable[str], service: str, said: str = "") -> list[str]:
    """Leave out what the page has `said`, and what only names commands for which it has links."""
    linked = re.compile(rf"covey service (why|logs|ps --no-trunc) {re.escape(service)}")
    return [
        each
        for each in sentences
        if each
        and each.partition(": ")[2 if ": " in each else 0] not in said
        and not ((commands := each.split("`")[1::2]) and all(map(linked.fullmatch, commands)))
    ]
