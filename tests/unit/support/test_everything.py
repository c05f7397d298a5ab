"""`make everything` and `make nightly`, on a small checkout whose targets stand for tests."""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from devcluster.paths import CHECKOUT
from tests.everything.parts import Part, everything, nightly, parts_of
from tests.everything.run import Run
from tests.support.waiting import wait_until

pytestmark = pytest.mark.programs
COMMIT = "git -c user.name=t -c user.email=t@example.test commit -qm x --allow-empty"
MAKEFILE = f"""
PASS = echo "===== 7 passed, 1 skipped in 1.50s ====="
setup:
\t@false
good: setup
\t@$(PASS)
bad:
\t@echo "===== 1 failed, 5 passed, 2 errors in 1.50s ====="; false
gate:
\t@$(PASS); false
empty:
\t@echo "===== 3 skipped in 0.10s ====="
seeds:
\t@echo "$$COVEY_SIM_RUNS of $$COVEY_SIM_RUNS seeds from 1$$COVEY_SIM_FIRST on passed, at $$(nice)"
writer:
\t@timeout 60 sh -c 'echo >../pipe' && $(PASS)
reader:
\t@timeout 60 cat ../pipe && $(PASS)
edit:
\t@echo >>Makefile; $(PASS)
commit:
\t@{COMMIT}; $(PASS)
endless:
\t@echo begun; exec sleep 60
"""
GOOD = Part("good")


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    (folder := tmp_path / "checkout").mkdir()
    (folder / "Makefile").write_text(MAKEFILE)
    subprocess.run(["sh", "-c", f"git init -q && git add -A && {COMMIT}"], cwd=folder, check=True)
    return folder


def run(checkout: Path, *stages: list[list[Part]]) -> tuple[bool, str]:
    """Return whether all has passed, and the report."""
    has_passed = Run(checkout, checkout.with_name("logs")).run(stages)
    return has_passed, (checkout.with_name("logs") / "table.md").read_text()


def test_the_table_has_the_commit_and_the_command_that_repeats_each_part(
    checkout: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COVEY_SIM_FIRST", "999")
    has_passed, report = run(
        checkout, [[GOOD]], [[Part("seeds", {"COVEY_SIM_RUNS": 30}, is_background=True)]]
    )
    assert has_passed
    assert "| `make good` | passed | 7 | 0 | 1 |" in report
    assert "| `COVEY_SIM_RUNS=30 make seeds` | passed | 30 | 0 | 0 |" in report
    commit = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=checkout, text=True)[:8]
    assert re.search(rf"Commit {commit}, \d+ minutes. All passed.\n$", report)
    assert "from 1 on passed, at 19" in (checkout.with_name("logs") / "seeds.log").read_text()


@pytest.mark.parametrize(
    ("target", "counts"), [("bad", "5 | 3 | 0"), ("gate", "7 | 0 | 1"), ("empty", "0 | 0 | 3")]
)
def test_one_part_fails_the_run_and_the_others_still_run(checkout: Path, target: str, counts: str) -> None:
    has_passed, report = run(checkout, [[Part(target), GOOD]])
    assert not has_passed
    assert f"| `make {target}` | FAILED | {counts} |" in report
    assert "| `make good` | passed |" in report
    assert report.endswith(f"Not passed: {target}.\n")


def test_lanes_run_side_by_side(checkout: Path) -> None:
    os.mkfifo(checkout.with_name("pipe"))
    assert run(checkout, [[Part("writer")], [Part("reader")]])[0]


@pytest.mark.parametrize("change", ["edit", "commit"])
@pytest.mark.parametrize("later", [[], [GOOD]], ids=["at the end", "in between"])
def test_a_change_of_the_checkout_fails_the_run(checkout: Path, change: str, later: list[Part]) -> None:
    has_passed, report = run(checkout, [[Part(change), *later]])
    assert not has_passed
    assert "the checkout has changed during the run" in report
    assert report.count("not finished") == len(later)


def test_changes_that_are_not_committed_are_refused(checkout: Path) -> None:
    (checkout / "test_new.py").touch()
    with pytest.raises(SystemExit, match=r"commit these changes first:\n\?\? test_new.py"):
        run(checkout, [[GOOD]])


def test_ctrl_c_ends_the_run_with_its_table(checkout: Path) -> None:
    script = (
        "import pathlib, signal, sys; from tests.everything.run import Part, Run;"
        "signal.signal(signal.SIGINT, signal.default_int_handler);"
        "stages = [[[Part('endless')]], [[Part('good')]]];"
        "sys.exit(not Run(pathlib.Path.cwd(), pathlib.Path('../logs')).run(stages))"
    )
    variables = os.environ | {"PYTHONPATH": str(CHECKOUT)}
    with subprocess.Popen(
        [sys.executable, "-c", script], cwd=checkout, env=variables, stdout=subprocess.PIPE, process_group=0
    ) as running:
        wait_until("the first part", (checkout.with_name("logs") / "endless.log").read_text)
        os.killpg(running.pid, signal.SIGINT)
        said = running.communicate(timeout=90)[0].decode()
    assert running.returncode == 1
    assert said.endswith("Not passed: endless, good.\n")


def test_everything_has_each_target_that_tests_but_vm_and_bench() -> None:
    recipes = re.findall(r"(?m)^([a-z-]+):.*\n((?:\t.*\n)+)", (CHECKOUT / "Makefile").read_text())
    testing = {
        target for target, recipe in recipes if re.search(r"PYTEST|tests\.sim|newest_python|_run\.sh", recipe)
    }
    in_test = {"check"}
    assert {part.target for part in parts_of(everything(1))} == testing - in_test - {"vm", "bench"}


def test_the_searches_get_the_seed_and_at_night_their_full_lengths() -> None:
    assert sorted(part.command for part in parts_of(nightly(7))) == [
        "COVEY_E2E_SEED=7 make faults",
        "COVEY_E2E_SEED=7 make fuzz",
        "COVEY_E2E_SEED=7 make soak",
        "COVEY_SIM_FIRST=70000 COVEY_SIM_RUNS=3000 make sim",
    ]
    seeded = {part.target for part in parts_of(everything(7)) if re.search("(SEED|FIRST)=7", part.command)}
    assert seeded == {"faults", "fuzz", "soak", "sim"}
