"""A cluster of one node, as programs see it that were written for one host with Docker."""

import os
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from devcluster import namespaces
from devcluster.images import oci_layout
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.docker_command import environment_for, shown
from tests.support.docker_api.unix_http import get

SCENARIOS = Path(__file__).parent / "scenarios"
_SERVE = """#!/bin/sh
trap 'exit 0' TERM INT
sleep "${DELAY_S:-0}"
httpd -p "${PORT:-80}" -h /www
echo listening
sleep 3600 &
wait
"""
HEALTH_CHECK = {
    "Test": ["CMD-SHELL", "wget -q -O /tmp/checked http://127.0.0.1/"],
    "Interval": 1_000_000_000,
    "Retries": 100,
}


def server_image(**config: object) -> oci_layout.Image:
    """Serves /www on `PORT` after `DELAY_S`, and prints "listening". It has a volume, as databases do."""
    own = (
        oci_layout.directory("data"),
        oci_layout.directory("www"),
        oci_layout.text("www/index.html", "hello"),
        oci_layout.text("bin/serve", _SERVE, 0o755),
    )
    usual = {"Cmd": ["serve"], "Env": ["PATH=/bin"], "ExposedPorts": {"80/tcp": {}}, "Volumes": {"/data": {}}}
    return oci_layout.Image((oci_layout.busybox_layer(), own), usual | config)


@dataclass(frozen=True)
class SingleHost:
    """The node, and two images in its registry."""

    dev: DevCluster
    image: str
    checked_image: str  # the same with `HEALTH_CHECK`

    @property
    def api(self) -> Path:
        return self.dev.paths.docker_socket("m1")

    def run(self, home: Path, *command: str | Path, **variables: str) -> str:
        """What a program prints; it must succeed. It runs in the node's network, so ports are on localhost."""
        images = {"IMAGE": self.image, "CHECKED_IMAGE": self.checked_image}
        done = subprocess.run(
            namespaces.command(self.dev.paths.netns("m1"), [os.fspath(each) for each in command]),
            env=environment_for(self.api) | {"HOME": str(home), "LANG": "C.UTF-8"} | images | variables,
            cwd=home,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=400,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def docker(self, *arguments: str) -> list[str]:
        """The lines that `docker` prints, sorted."""
        return shown(self.api, *arguments)

    def inspect(self, container: str) -> Any:
        return get(self.api, f"/containers/{container}/json")

    def containers(self) -> dict[str, tuple[str, str]]:
        """The id and the last start of each container, by name: they change if it is replaced or restarted."""
        found = (self.inspect(each["Id"]) for each in get(self.api, "/containers/json?all=1"))
        return {each["Name"][1:]: (each["Id"], each["State"]["StartedAt"]) for each in found}

    def until_no_containers(self) -> None:
        self.dev.until_none("containers", lambda: get(self.api, "/containers/json?all=1"))

    def fetch(self, url: str, container: str = "") -> str:
        """The first answer that the node gets, or one of its containers."""
        if container:
            command = ["docker", "exec", container, "timeout", "5", "wget", "-qO-", url]
        else:
            command = namespaces.command(self.dev.paths.netns("m1"), ["curl", "-sf", "--max-time", "5", url])
        variables = environment_for(self.api)
        return self.dev.until(
            url, lambda: subprocess.check_output(command, env=variables, text=True, timeout=60)
        )
