"""Runs the `covey` command as a process, for tests."""

import json
import os
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from tests.support.commands import warm_covey
from tests.support.commands.fake_cluster import FakeCluster

ROOT = Path(__file__).parents[3]
TIMEOUT_S = 60
SHORT_MONITOR = ("--update-monitor=100ms", "--rollback-monitor=100ms")  # else each update takes 5 s


def start(fake_cluster: FakeCluster | None, *words: str, **environment: str) -> "subprocess.Popen[str]":
    return subprocess.Popen(
        [sys.executable, "-m", "cli", *words],
        cwd=ROOT,
        env=_variables(fake_cluster, environment),
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )


def _variables(fake_cluster: FakeCluster | None, environment: Mapping[str, str]) -> dict[str, str]:
    host = fake_cluster.host if fake_cluster else "unix:///nonexistent/covey.sock"
    return {**os.environ, "COVEY_HOST": host, warm_covey.STABLE_MS: "100", **environment}


def covey(
    fake_cluster: FakeCluster | None, *words: str, code: int = 0, **environment: str
) -> tuple[str, str]:
    done = warm_covey.run(words, _variables(fake_cluster, environment), TIMEOUT_S, ROOT)
    assert done.returncode == code, f"{words}: {done.returncode}\n{done.stdout}\n{done.stderr}"
    return done.stdout, done.stderr


def listed(fake_cluster: FakeCluster, *words: str) -> list[dict[str, Any]]:
    found = json.loads(covey(fake_cluster, *words, "--format", "json")[0])
    assert isinstance(found, list)
    return found
