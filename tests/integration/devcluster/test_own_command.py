"""A dev cluster runs Covey's command, also in a project that has a module of the same name."""

import os
from pathlib import Path

import pytest

from covey.version import VERSION
from devcluster.cluster import run_command
from tests.support.waiting import TIMEOUT_S


def test_a_projects_own_cli_is_not_run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "cli.py").write_text("print('the project')")
    monkeypatch.chdir(tmp_path)
    done = run_command(["--version"], {**os.environ, "PYTHONPATH": str(tmp_path)}, TIMEOUT_S)
    assert VERSION in done.stdout
