"""The order in which the processes of `make test` take the files."""

from pathlib import Path

from tests.support.runs import sharing

ROOT = Path(__file__).parents[2]


def test_the_paths_that_it_names_exist() -> None:
    assert [path for path in (*sharing.LONGEST, *sharing.CPU_BOUND) if not (ROOT / path).exists()] == []


def test_each_process_takes_its_own_kind_first_and_long_files_before_short_ones() -> None:
    short, long, unit = "tests/e2e/monitoring/test_audit.py", sharing.LONGEST[0], "tests/unit/test_a.py"
    assert sorted([unit, short, long], key=lambda file: sharing.rank(file, True)) == [long, short, unit]
    assert sorted([short, long, unit], key=lambda file: sharing.rank(file, False)) == [unit, long, short]
