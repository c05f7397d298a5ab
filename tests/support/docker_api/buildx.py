"""The real `docker` with buildx and Compose, in a folder with a build's files."""

import os
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from tests.bench.docker_packages import current_clients
from tests.support.docker_api.real_programs import program

# conda-forge's buildx reports no version, so Compose would not call it.
_WITH_VERSION = """#!/bin/sh
[ "$1" = docker-cli-plugin-metadata ] || exec {0} "$@"
{0} "$@" | sed s/v0.0.0+unknown/v0.34.0/
"""
DEBIAN, CONDA_FORGE = "debian-13", "conda-forge"


@dataclass
class BuildxClient:
    """Runs lines of the shell in `folder`, after the command `prefix`."""

    folder: Path
    variables: dict[str, str]
    prefix: Sequence[str] = field(default_factory=tuple)

    def write(self, files: Mapping[str, str]) -> None:
        for name, text in files.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_text(text)

    def run(self, line: str, *, fails: bool = False) -> str:
        """Return all that the line prints."""
        with self.started(line) as process:
            said = process.communicate(timeout=300)[0]
        assert bool(process.returncode) == fails, f"{line}\n{said}"
        assert "moby/buildkit" not in said
        return said.strip()

    @contextmanager
    def started(self, line: str) -> Iterator[subprocess.Popen[str]]:
        """Run a line in a process group of its own, which is killed after the block."""
        with subprocess.Popen(
            [*self.prefix, "sh", "-ec", line],
            env=self.variables,
            cwd=self.folder,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        ) as process:
            try:
                yield process
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, 9)

    def inside(self, image: str, script: str) -> list[str]:
        """Return the words that a script prints in a container."""
        return self.run(f"docker run --rm --pull=never --entrypoint=sh {image} -c '{script}'").split()


def buildx_client(api: Path, home: Path, origin: str = DEBIAN) -> BuildxClient:
    """Return a client of a socket. Its settings and its folder are in `home`."""
    plugins, programs, folder = home / "docker/cli-plugins", home / "bin", home / "project"
    for each in (plugins, programs, folder):
        each.mkdir(parents=True)
    if origin == DEBIAN:
        (programs / "docker").symlink_to(current_clients() / "usr/bin/docker")
        for each in (current_clients() / "usr/libexec/docker/cli-plugins").iterdir():
            (plugins / each.name).symlink_to(each)
    else:
        (programs / "docker").symlink_to(program("docker"))
        (plugins / "docker-compose").symlink_to(program("docker-compose"))
        (plugins / "docker-buildx").write_text(_WITH_VERSION.format(program("docker-buildx")))
        (plugins / "docker-buildx").chmod(0o755)
    variables = {"DOCKER_HOST": f"unix://{api}", "DOCKER_CONFIG": str(plugins.parent), "HOME": str(home)}
    return BuildxClient(folder, variables | {"PATH": f"{programs}:{os.environ['PATH']}", "LANG": "C.UTF-8"})
