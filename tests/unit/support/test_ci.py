""".ci/run fails if a step fails, and its last line tells of all steps."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.support.repository import ROOT

PASSES = {
    "test": "echo '=== 100 passed, 2 skipped in 70.50s (0:01:10) ==='; echo 'gate passed: mypy'",
    "extended": "echo '=== 20 passed, 5 deselected, 1 skipped in 9.25s ==='",
    "-m": "echo '=== 1 passed in 1.00s ==='",
}


@pytest.mark.parametrize(
    ("steps", "code", "last"),
    [
        ({}, 0, "===== 121 passed, 3 skipped in 80.75s ====="),
        (
            {"test": "echo '== 1 failed, 9 passed, 2 errors in 1.00s =='; exit 2"},
            2,
            "===== 1 failed, 29 passed, 1 skipped, 2 errors in 10.25s =====",
        ),
        (
            {"-m": "echo '== 1 error in 1.00s =='; exit 1"},
            1,
            "===== 120 passed, 3 skipped, 1 error in 80.75s =====",
        ),
        ({"test": f"{PASSES['test']}; exit 2"}, 2, "make test failed with exit code 2"),
        ({"extended": "exit 124"}, 124, "make extended did not end within 35 minutes"),
    ],
)
def test_the_exit_code_and_the_last_line_are_true(
    tmp_path: Path, steps: dict[str, str], code: int, last: str
) -> None:
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    (programs := tmp_path / ".venv" / "bin").mkdir(parents=True)
    cases = "".join(f"{word}) {script};;\n" for word, script in (PASSES | steps).items())
    for name in ("make", "python"):
        (programs / name).write_text(f"#!/bin/sh\ncase $1 in\n{cases}esac\n")
        (programs / name).chmod(0o755)
    variables = os.environ | {"PATH": f"{programs}:{os.environ['PATH']}"}
    done = subprocess.run(
        ["bash", tmp_path / ".ci/run"], env=variables, capture_output=True, text=True, timeout=60
    )
    assert (done.returncode, done.stdout.splitlines()[-1]) == (code, last)
