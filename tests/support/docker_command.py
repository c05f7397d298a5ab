"""The real `docker` command, connected to a socket of Covey's gateway."""

import os
import subprocess
from pathlib import Path


def client_version() -> int:
    """The major version of the client: 20 on Debian 12, which lacks some commands and options."""
    printed = subprocess.run(["docker", "--version"], capture_output=True, text=True, timeout=60, check=True)
    return int(printed.stdout.removeprefix("Docker version ").partition(".")[0])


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
