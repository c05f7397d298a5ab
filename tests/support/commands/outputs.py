"""Runs `covey` on a dev cluster, and reads what it prints or writes."""

import os
import re
import shlex
import subprocess
import tarfile
from pathlib import Path

from devcluster import cluster
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands import warm_covey
from tests.support.commands.cli_command import ROOT


def output_of(dev: DevCluster, *arguments: str, code: int = 0) -> str:
    done = warm_covey.run(arguments, os.environ | cluster.exports(dev.paths, "m1"), 300)
    print(f"$ covey {' '.join(arguments)}\n{done.stdout}{done.stderr}")  # shown if the test fails
    assert done.returncode == code
    return done.stdout + done.stderr


RISK_REFUSAL = "This change is risky, so it was not made"


def warnings(dev: DevCluster, *arguments: str) -> str:
    done = warm_covey.run(arguments, os.environ | cluster.exports(dev.paths, "m1"), 300)
    assert done.returncode == 0, done.stderr
    return done.stderr


def command_in(text: str, begin: str) -> list[str]:
    """Return the words of the first advised command that begins so."""
    return shlex.split(re.findall(rf"covey ({begin}[^()`>;]*)", text)[0])


def report_texts(archive: Path) -> dict[str, str]:
    """The texts in a report, by their names."""
    with tarfile.open(archive) as opened:
        files = {each.name: opened.extractfile(each) for each in opened}
        return {name.partition("/")[2]: file.read().decode() for name, file in files.items() if file}


def log_in(dev: DevCluster, address: str, password: str) -> "subprocess.CompletedProcess[str]":
    command = ["covey", "-H", f"unix://{dev.paths.socket('m1')}", "login", "-u", "covey", "--password-stdin"]
    return subprocess.run(
        [str(ROOT / ".venv/bin" / command[0]), *command[1:], address],
        input=password,
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
