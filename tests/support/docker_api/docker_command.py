"""The real `docker` command, connected to a socket of Covey's gateway."""

import os
import subprocess
import time
from pathlib import Path

_COMMANDS = {
    "": "run exec ps build pull push images login logout search version info builder checkpoint container context "
    "image manifest network plugin system trust volume config node secret service stack swarm attach commit cp "
    "create diff events export history import inspect kill load logs pause port rename restart rm rmi save start "
    "stats stop tag top unpause update wait compose buildx",
    "container": "attach commit cp create diff exec export inspect kill logs ls pause port prune rename restart rm "
    "run start stats stop top unpause update wait",
    "image": "build history import inspect load ls prune pull push rm save tag",
    "network": "connect create disconnect inspect ls prune rm",
    "volume": "create inspect ls prune rm update",
    "system": "df events info prune",
    "builder": "build prune",
}
DOCKER_COMMANDS = [f"{group} {name}".strip() for group, names in _COMMANDS.items() for name in names.split()]
"""What `docker --help` of Docker 28 lists, and the help of these groups."""


def client_version() -> int:
    """The major version of the client: 20 on Debian 12, which lacks some commands and options."""
    printed = subprocess.run(["docker", "--version"], capture_output=True, text=True, timeout=60, check=True)
    return int(printed.stdout.removeprefix("Docker version ").partition(".")[0])


def environment_for(api: Path) -> dict[str, str]:
    """What leads `docker` to a socket, and never to that of a Docker daemon on this machine."""
    return {"PATH": os.environ["PATH"], "DOCKER_HOST": f"unix://{api}", "DOCKER_CONFIG": "/nonexistent"}


def docker(
    api: Path, *arguments: str, stdin: str = "", folder: Path | None = None, timeout_s: float = 60
) -> subprocess.CompletedProcess[str]:
    """Run `docker` against a socket."""
    return subprocess.run(
        ["docker", *arguments],
        input=stdin,
        capture_output=True,
        text=True,
        timeout=timeout_s,
        env=environment_for(api),
        cwd=folder,
        check=False,
    )


def shown(api: Path, *arguments: str, stdin: str = "", folder: Path | None = None) -> list[str]:
    """The lines that `docker` prints, sorted."""
    done = docker(api, *arguments, stdin=stdin, folder=folder)
    assert done.returncode == 0, done.stderr
    return sorted(done.stdout.splitlines())


def events_so_far(api: Path, *options: str) -> list[str]:
    """The lines of `docker events` for the last hour, in their order.

    `--until=0s` would miss the newest: the client rounds a duration down to a whole second.
    """
    done = docker(api, "events", "--since=1h", f"--until={time.time():.6f}", *options)
    assert done.returncode == 0, done.stderr
    return done.stdout.splitlines()
