"""The Python example of docs/reference/interfaces.md runs, and prints what the page says."""

import os
import re
import subprocess
import sys

import pytest

from tests.compat.surface import python_api
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.waiting import TIMEOUT_S

pytestmark = pytest.mark.root


def test_the_example_creates_scales_and_removes_a_service(dev: DevCluster) -> None:
    program, printed = re.findall(r"(?ms)^```(?:python|text)\n(.*?)^```", python_api.section())
    done = subprocess.run(
        [sys.executable, "-W", "error", "-c", program, f"{dev.web}:1"],
        env=os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}"},
        capture_output=True,
        text=True,
        timeout=3 * TIMEOUT_S,
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, printed, "")
    assert dev.rows("service", "ls") == []
