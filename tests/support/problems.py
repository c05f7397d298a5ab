"""Calls the finders of problems on a view of the store."""

from covey.problems.facts import Finder, ProblemFacts
from covey.problems.listing import advice_texts
from covey.problems.manager_facts import ClusterFacts
from manager.api.status.current_problems import StoreView
from manager.store.tables import Tables
from manager.store.view import View


def texts_of(finder: Finder, view: View, now_ns: int = 0) -> list[str]:
    return [each.text for each in finder(ProblemFacts(StoreView(view), now_ns))]


def advise(managers: ClusterFacts) -> tuple[str, ...]:
    return tuple(advice_texts(ProblemFacts(StoreView(Tables()), 0, managers)))
