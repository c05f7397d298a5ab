"""The real `docker` command, connected to a socket of Covey's gateway."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

needs_docker = pytest.mark.skipif(shutil.which("docker") is None, reason="needs the docker command")


def docker(
    api: Path, *arguments: str, stdin: str = "", folder: Path | None = None, timeout_s: float = 60
) -> subprocess.CompletedProcess[str]:
    """Run `docker` against a socket, and never against that of a Docker daemon on this machine."""
    environment = {
        "PATH": os.environ["PATH"],
        "DOCKER_HOST": f"unix://{api}",
        "DOCKER_CONFIG": "/nonexistent",
    }
    return subprocess.run(
        ["docker", *arguments],
        input=stdin,
        capture_output=True,
        text=True,
        timeout=timeout_s,
        env=environment,
        cwd=folder,
        check=False,
    )


def shown(api: Path, *arguments: str, stdin: str = "", folder: Path | None = None) -> list[str]:
    """The lines that `docker` prints, sorted."""
    done = docker(api, *arguments, stdin=stdin, folder=folder)
    assert done.returncode == 0, done.stderr
    return sorted(done.stdout.splitlines())
