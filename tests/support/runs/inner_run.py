"""Runs pytest from a test, to test the plugins of the suite."""

import os
import subprocess
import sys
from pathlib import Path

from tests.support.repository import ROOT


def run_pytest(folder: Path, *options: str, long: str = "", **files: str) -> subprocess.CompletedProcess[str]:
    """Run test files with this repository's conftest.py."""
    (folder / "pytest.ini").write_text("[pytest]\nmarkers = campaign\n")
    (folder / "conftest.py").write_text(
        "from tests.conftest import pytest_collection_modifyitems, pytest_configure"
    )
    for name, text in files.items():
        (folder / f"{name}.py").write_text(text)
    variables = {"PYTHONPATH": str(ROOT), "COVEY_E2E_LONG": long, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    argv = [sys.executable, "-m", "pytest", "-p", "xdist.plugin", "--continue-on-collection-errors", *options]
    return subprocess.run(
        argv, cwd=folder, env=os.environ | variables, capture_output=True, text=True, timeout=120
    )
