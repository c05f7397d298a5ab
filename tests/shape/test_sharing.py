"""The order in which the processes of `make test` and `make campaign` take the files."""

from tests.support.repository import ROOT
from tests.support.runs import sharing


def test_the_paths_that_it_names_exist() -> None:
    recorded = [file for run in sharing.recorded().values() for file in run]
    assert [path for path in (*recorded, *sharing.CPU_BOUND) if not (ROOT / path).exists()] == []
