"""The order in which the processes of `make test` and `make campaign` take the files."""

from functools import partial
from unittest.mock import Mock

from tests.support.repository import ROOT
from tests.support.runs import sharing


def test_the_paths_that_it_names_exist() -> None:
    recorded = [file for run in sharing.recorded().values() for file in run]
    assert [path for path in (*recorded, *sharing.CPU_BOUND) if not (ROOT / path).exists()] == []


def test_each_process_takes_its_own_kind_first_and_long_files_before_short_ones() -> None:
    short, long, unit = "tests/e2e/a/test_a.py", "tests/e2e/b/test_b.py", "tests/unit/test_a.py"
    rank = partial(sharing.rank, seconds={long: 30})
    assert sorted([unit, short, long], key=partial(rank, prefers_e2e=True)) == [long, short, unit]
    assert sorted([short, long, unit], key=partial(rank, prefers_e2e=False)) == [unit, long, short]


def test_in_the_campaign_a_test_has_three_times_its_usual_limit(monkeypatch) -> None:
    plain, own = (
        Mock(nodeid="tests/e2e/test_a.py::test", get_closest_marker=Mock(return_value=each))
        for each in (None, Mock(args=(5,)))
    )
    plain.config.getini.return_value = "300"
    monkeypatch.setattr(sharing, "LONG", True)
    sharing.pytest_collection_modifyitems([plain, own])
    assert [each.add_marker.call_args.args[0].args for each in (plain, own)] == [(900,), (15,)]
