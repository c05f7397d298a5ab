"""The example of docs/reference/python-client.md runs, and prints what the page says."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.waiting import TIMEOUT_S

pytestmark = pytest.mark.root

PAGE = Path(__file__).parents[3] / "docs/reference/python-client.md"


def test_the_example_creates_scales_and_removes_a_service(dev: DevCluster) -> None:
    program, printed = re.findall(r"(?ms)^```(?:python|text)\n(.*?)^```", PAGE.read_text())
    done = subprocess.run(
        [sys.executable, "-W", "error", "-c", program, f"{dev.web}:1"],
        env=os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}"},
        capture_output=True,
        text=True,
        timeout=3 * TIMEOUT_S,
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, printed, "")
    assert dev.rows("service", "ls") == []
