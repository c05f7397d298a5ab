"""A skip fails the run unless it is on the list, however the test was skipped and whichever process ran it."""

from pathlib import Path

import pytest

from tests.support.runs.inner_run import run_pytest

TESTS = """
import pytest

def test_in_the_body():
    pytest.skip({0!r})

@pytest.mark.skipif(True, reason={0!r})
def test_by_a_mark():
    pass

@pytest.fixture
def missing():
    pytest.importorskip("no_such_module", reason={0!r})

def test_by_a_fixture(missing):
    pass
"""
MODULE = "import pytest\npytest.importorskip('no_such_module', reason={0!r})\n"
XFAIL = "import pytest\n@pytest.mark.xfail\ndef test_known_bug():\n    assert False\n"
LONG = "import pytest\n@pytest.mark.campaign\ndef test_long():\n    pass\n"


@pytest.mark.parametrize("workers", ["0", "1"])
def test_a_skip_that_is_not_listed_fails_the_run(tmp_path: Path, workers: str) -> None:
    reason = "needs the docker command"
    files = {"test_a": TESTS.format(reason), "test_b": MODULE.format(reason), "test_c": XFAIL}
    done = run_pytest(tmp_path, "-n", workers, **files)
    assert done.returncode == 1, done.stdout
    assert " 2 failed, 3 errors in " in done.stdout.splitlines()[-1]
    assert f"tests/support/runs/skips.py does not allow: {reason}" in done.stdout


def test_a_listed_skip_passes_and_the_run_says_what_was_left_out(tmp_path: Path) -> None:
    reason = "the released commit e8c6c04 is not in this clone: git fetch --unshallow"
    done = run_pytest(
        tmp_path, "-n", "1", test_a=TESTS.format(reason), test_b=MODULE.format(reason), test_c=LONG
    )
    assert done.returncode == 0, done.stdout
    *_, what, why, a, b, c, module, closing = done.stdout.splitlines()
    assert what.startswith("upgrades from a release")
    assert why == f"  because {reason}"
    assert [each.strip().partition("::")[0] for each in (a, b, c, module)] == [
        *["test_a.py"] * 3,
        "test_b.py",
    ]
    assert "= 4 skipped in " in closing, "the long test is neither run nor skipped"


def test_long_tests_run_in_a_campaign(tmp_path: Path) -> None:
    assert "= 1 passed in " in run_pytest(tmp_path, long="1", test_a=LONG).stdout
