"""`make test` has a case of each main feature, and the tests that it leaves out could still run."""

import os
import re
import subprocess
import sys
from pathlib import Path

from tests.support.runs.main_features import CASES, case_of, is_extended

ROOT = Path(__file__).parents[2]


def dry_run(*arguments: str, campaign: bool) -> str:
    """What pytest prints. It must succeed."""
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", *arguments],
        cwd=ROOT,
        env=os.environ | {"COVEY_E2E_LONG": str(int(campaign))},
        capture_output=True,
        text=True,
        timeout=240,
        check=False,
    )
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr
    return done.stdout


def test_make_test_runs_each_case_and_no_other_of_their_files() -> None:
    stems = {f"test_{case.split()[0]}" for case in CASES.values()}
    files = [*ROOT.glob("tests/e2e/*/test_*.py"), *ROOT.glob("tests/sim/test_*.py")]
    paths = [str(path) for path in files if path.stem in stems]
    listed = dry_run("--collect-only", "-m", "not extended", *paths, campaign=False)
    run = {case_of(line) for line in listed.splitlines() if "::" in line}
    assert run == set(CASES.values()), "a case is gone, or has the mark `campaign`"


def test_each_short_test_is_in_a_folder_of_the_command_that_selects_it() -> None:
    commands = re.findall(
        r'-m ("not extended"|extended) \$\(call tests,(.*)\)', (ROOT / "Makefile").read_text()
    )
    main, extended = (set(folders.split()) for _, folders in commands)
    folders = {"shape", "unit", "properties", "scenarios", "sim", "integration", "e2e"}
    assert extended == {each for each in folders if is_extended(f"tests/{each}/test_new.py::test_new")}
    assert main == folders - {"integration"}


def test_a_longer_form_has_the_mark_by_which_it_is_run() -> None:
    texts = {path: path.read_text() for path in ROOT.glob("tests/**/test_*.py")}
    longer = [path for path, text in texts.items() if re.search(r"campaign import .*\bLONG\b", text)]
    assert longer
    assert [path for path in longer if "pytest.mark.longer" not in texts[path]] == []


def test_the_tests_that_make_test_leaves_out_have_their_fixtures() -> None:
    folders = ("e2e", "clients", "hosts", "vm", "soak", "month", "bench")
    dry_run("--setup-plan", *(f"tests/{each}" for each in folders), campaign=True)
