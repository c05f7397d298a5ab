"""tests/gates.sh fails if a gate or the command beside them fails, and shows the output of the gate."""

import subprocess
from pathlib import Path

import pytest

SCRIPT = Path(__file__).parents[2] / "gates.sh"
PROGRAMS = ("ruff", "mypy", "basedpyright", "lint-imports")


@pytest.mark.parametrize("failing", [*PROGRAMS, "tests", "nothing"])
def test_any_failure_fails_the_run(tmp_path: Path, failing: str) -> None:
    (tmp_path / ".venv" / "bin").mkdir(parents=True)
    for name in (*PROGRAMS, "tests"):
        program = tmp_path / ".venv" / "bin" / name
        program.write_text(f"#!/bin/sh\necho output of {name}\nexit {int(name == failing)}\n")
        program.chmod(0o755)
    done = subprocess.run(
        [SCRIPT, ".venv/bin/tests"], cwd=tmp_path, capture_output=True, text=True, timeout=60
    )
    assert done.returncode == (failing != "nothing")
    shown = {name for name in (*PROGRAMS, "tests") if f"output of {name}" in done.stdout}
    assert shown == {failing, "tests"} - {"nothing"}
