"""The real JupyterHub starts and stops a user's server by DockerSpawner and SwarmSpawner, with their default settings.

The hub runs in a container, with this machine's Python mounted. A web server stands in for the user's Jupyter.
"""

import json
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from devcluster import namespaces
from tests.clients.single_host import SCENARIOS, SingleHost, server_image
from tests.support.data.database_image import push
from tests.support.docker_api.docker_command import docker
from tests.support.docker_api.real_programs import program

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

TOKEN = "token-of-the-test"


@dataclass(frozen=True)
class Hub:
    """A hub with the user `ada`, whose server has `image`."""

    host: SingleHost
    image: str

    def start(self, command: list[str], *settings: str) -> None:
        """Start the hub by a `command` of `docker`."""
        hub = program("jupyterhub")
        asked = [hub.with_name("python"), "-c", "import sys; print(sys.prefix); print(sys.base_prefix)"]
        folders = {
            *subprocess.check_output(asked, text=True).splitlines(),
            "/usr",
            "/lib",
            "/lib64",
            str(SCENARIOS),
        }
        mounted = filter(Path.exists, map(Path, sorted(folders)))
        self.host.docker(
            *command, "--detach", "--name=hub", f"--env=TOKEN={TOKEN}", "--stop-signal=KILL",
            f"--mount=type=bind,source={self.host.api},target=/var/run/docker.sock",
            *(f"--mount=type=bind,source={each.resolve()},target={each},readonly" for each in mounted),
            self.host.image, str(hub), f"--config={SCENARIOS}/jupyterhub_config.py",
            f"--DockerSpawner.image={self.image}", *settings,
        )  # fmt: skip
        self.host.dev.until("the hub", lambda: self.ask("GET", ""))
        self.ask("POST", "users/ada")

    def containers(self) -> list[str]:
        return self.host.docker("ps", "--all", "--quiet", "--filter=name=hub")

    def ask(self, method: str, path: str) -> Any:
        url = f"http://127.0.0.1:8081/hub/api/{path}"
        curl = [
            "curl",
            "-sSf",
            "--connect-timeout",
            "3",
            "-X",
            method,
            "-H",
            f"Authorization: token {TOKEN}",
            url,
        ]
        return json.loads(namespaces.run(self.host.dev.paths.netns("m1"), curl) or "null")

    def spawn(self) -> str:
        """Start the user's server; returns the URL at which the hub has reached it."""
        assert self._change_server("POST") == "/user/ada/"
        return self.ask("GET", "proxy")["/user/ada/"]["target"]

    def stop_server(self) -> None:
        assert self._change_server("DELETE") is None

    def _change_server(self, method: str) -> str | None:
        self.ask(method, "users/ada/server")
        self.host.dev.until_none("pending change", lambda: self.ask("GET", "users/ada")["pending"])
        return self.ask("GET", "users/ada")["server"]


@pytest.fixture
def hub(host: SingleHost) -> Iterator[Hub]:
    image = server_image(Env=["PATH=/bin", "PORT=8888"], ExposedPorts={"8888/tcp": {}})
    made = Hub(host, push(host.dev.paths, "clients/notebook", image))
    yield made
    for container in made.containers():
        print(docker(host.api, "logs", container).stderr)


def test_docker_spawner_starts_the_same_container_again_with_its_files(host: SingleHost, hub: Hub) -> None:
    hub.start(["run", "--network=host"], "--JupyterHub.spawner_class=docker")
    assert host.fetch(hub.spawn()) == "hello"
    host.docker("exec", "jupyter-ada", "sh", "-c", "printf saved >/www/notebook")

    hub.stop_server()
    assert host.inspect("jupyter-ada")["State"]["Status"] == "exited"
    assert host.fetch(f"{hub.spawn()}/notebook") == "saved"


def test_swarm_spawner_creates_and_removes_a_service(host: SingleHost, hub: Hub) -> None:
    host.docker("pull", hub.image)  # the spawner reads the image's command, but does not pull it
    host.docker("network", "create", "--driver=overlay", "notebooks")
    hub.start(
        ["service", "create", "--network=notebooks", "--publish=8081:8081"],
        "--JupyterHub.spawner_class=docker-swarm",
        "--SwarmSpawner.network_name=notebooks",  # it has no default
    )
    (container,) = hub.containers()
    assert host.fetch(hub.spawn(), container) == "hello"
    assert host.docker("service", "ls", "--format={{.Name}}") == ["hub", "jupyter-ada"]

    hub.stop_server()
    assert host.docker("service", "ls", "--format={{.Name}}") == ["hub"]
