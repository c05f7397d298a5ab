"""The real Compose runs the folders of `projects` as it does on dockerd, and leaves stacks alone."""

import json
import shutil
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest

from covey.model.stacks import NAMESPACE_LABEL
from devcluster import namespaces
from devcluster.cluster_config import DevClusterConfig
from devcluster.images import oci_layout
from devcluster.paths import ClusterPaths
from tests.bench.docker_packages import unpacked
from tests.bench.docker_swarm import docker_hosts
from tests.bench.swarm import Swarm
from tests.clients.single_host import SingleHost, server_image
from tests.support.data import postgres_image, redis_image
from tests.support.docker_api.docker_command import docker, environment_for, shown
from tests.support.docker_api.real_programs import program
from tests.support.docker_api.unix_http import UnixConnection, ask, get
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

IMAGES = {
    "server": server_image,
    "redis": redis_image.like_official,
    "postgres": postgres_image.like_official,
}
UP = ("up", "-d", "--wait")


@dataclass
class Project:
    """A folder, and the engine that runs it. `seen` has what each step has left there."""

    paths: ClusterPaths
    api: Path
    folder: Path
    client: str = "docker-compose"
    release: int = 1
    seen: list[object] = field(default_factory=list[object])

    def prepare(self) -> None:
        """Copy the project that has the folder's name, and load its images."""
        shutil.copytree(Path(__file__).parent / "projects" / self.folder.name, self.folder)
        for name, image in IMAGES.items():
            if f"local/{name}:1" in (self.folder / "compose.yaml").read_text():
                layout, archive = self.folder.with_name(name), self.folder.with_name(f"{name}.tar")
                oci_layout.write(image(), layout, "1", compression=0)
                target = f"docker-archive:{archive}:local/{name}:1"
                subprocess.run(["skopeo", "copy", "--quiet", f"oci:{layout}:1", target], check=True)
                shown(self.api, "load", "-i", str(archive))

    def start(self, *words: str) -> subprocess.Popen[str]:
        config = self.folder.with_name("config")
        (config / "cli-plugins").mkdir(parents=True, exist_ok=True)
        if not (plugin := config / "cli-plugins/docker-compose").exists():
            plugin.symlink_to(program(self.client))
        own = {"DOCKER_CONFIG": str(config), "DOCKER_BUILDKIT": "0", "RELEASE": str(self.release)}
        return subprocess.Popen(
            ["timeout", "200", "docker", "compose", *words],
            cwd=self.folder,
            env=environment_for(self.api) | own,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def run(self, *words: str, code: int = 0) -> str:
        """What a command prints; its errors if it is to fail."""
        with self.start(*words) as process:
            output, errors = process.communicate()
        assert process.returncode == code, f"{self.api} {words}: {output}{errors}"
        return (errors if code else output).strip()

    def containers(self) -> dict[str, Any]:
        return {each["Names"][0][1:]: each for each in get(self.api, "/containers/json?all=1")}

    def step(self, *words: str) -> list[str]:
        """Run a command, and note what is there afterwards. Returns the containers that it has made."""
        before = {each["Id"] for each in self.containers().values()}
        self.run(*words)
        after = self.containers()
        made = sorted(name for name, each in after.items() if each["Id"] not in before)
        containers = {
            name: (
                each["State"],
                sorted(each["NetworkSettings"]["Networks"]),
                sorted((mount["Destination"], mount["Type"], mount["RW"]) for mount in each["Mounts"]),
                {
                    (port["PrivatePort"], port["PublicPort"])
                    for port in each["Ports"] or ()
                    if "PublicPort" in port
                },
            )
            for name, each in after.items()
        }
        networks = sorted(each["Name"] for each in get(self.api, "/networks", name=self.folder.name))
        names = (each["Name"] for each in get(self.api, "/volumes")["Volumes"])
        volumes = sorted(name if "_" in name else "anonymous" for name in names)
        self.seen.append((words, made, containers, networks, volumes))
        return made

    def fetch(self, path: str) -> str:
        curl = ["curl", "-sf", "--max-time", "5", f"http://127.0.0.1:8080/{path}"]
        command = namespaces.command(self.paths.netns("m1"), curl)
        return wait_until(
            path, lambda: subprocess.run(command, capture_output=True, text=True).stdout.strip(), 60
        )


def proxy(project: Project) -> None:
    project.step(*UP)
    assert project.fetch("site/") == "welcome"
    assert not project.step(*UP)
    assert project.run("logs", "web").split() == ["web-1", "|", "listening"]
    project.run("cp", "site/index.html", "web:/data/kept")
    assert "proxy-web-2" in project.step(*UP, "--scale", "web=2")
    project.seen.append(project.run("ps", "--format", "{{.Name}} {{.Service}} {{.Image}} {{.State}}"))
    project.step(*UP, "--scale", "web=1")
    project.release = 2
    assert "proxy-web-1" in project.step(*UP)
    for command in ("stop", "start", "restart"):
        assert not project.step(command)
    assert project.fetch("release") == "release 2"
    project.run("cp", "web:/data/kept", "back")
    assert (project.folder / "back").read_text() == "welcome\n"
    project.step("down", "-v")


def counter(project: Project) -> None:
    project.step(*UP)
    assert project.run("exec", "redis", "redis-cli", "incr", "visits") == "101"
    project.release = 2
    assert "redis" in project.step(*UP)
    assert project.run("run", "--rm", "seed", "incr", "visits") == "102"
    project.run("run", "--rm", "--no-deps", "web", "sh", "-c", "exit 7", code=7)
    assert "seed-1  | 0" in project.run("up", "--no-deps", "--exit-code-from", "seed", "seed")
    # What an `up` leaves that has ended before its last step.
    shown(project.api, "rename", "redis", f"{project.containers()['redis']['Id'][:12]}_redis")
    project.run(*UP, "redis")
    project.seen.append("redis" in project.containers())
    project.step("down", "-v")


def guestbook(project: Project) -> None:
    project.step(*UP)
    project.run("exec", "db", "psql", "-U", "postgres", "-c", "INSERT INTO guests VALUES ('Ada')")
    assert project.fetch("cgi-bin/guests") == "release 1\nAda"
    assert not project.step(*UP, "--build")
    project.release = 2
    assert project.step(*UP, "--build") == ["guestbook-app-1", "guestbook-db-1"]
    project.step("down")
    project.step(*UP)
    assert project.fetch("cgi-bin/guests") == "release 2\nAda"
    project.step("down", "-v", "--rmi", "local")


@pytest.fixture
def dockerd() -> Iterator[Swarm]:
    with docker_hosts(DevClusterConfig(managers=1, workers=0), unpacked()) as hosts:
        yield hosts


@pytest.mark.parametrize("commands", [proxy, counter, guestbook])
def test_a_project_runs_as_on_dockerd(
    commands: Callable[[Project], None], host: SingleHost, dockerd: Swarm, tmp_path: Path
) -> None:
    theirs = Project(dockerd.paths, dockerd.socket_of("m1"), tmp_path / "docker" / commands.__name__)
    ours = Project(host.dev.paths, host.api, tmp_path / "covey" / commands.__name__)
    with ThreadPoolExecutor() as threads:
        for work in (Project.prepare, commands):
            list(threads.map(work, (theirs, ours)))
    assert ours.seen == theirs.seen


def test_the_next_up_mends_a_recreation_that_lost_its_gateway(host: SingleHost, tmp_path: Path) -> None:
    project = Project(host.dev.paths, host.api, tmp_path / "counter")
    project.prepare()
    project.run(*UP, "redis")
    for count, event in enumerate(("create", "destroy"), 1):
        project.run("exec", "redis", "redis-cli", "incr", "visits")
        project.release += 1
        with closing(UnixConnection(host.api)) as connection:
            filters = quote(json.dumps({"type": ["container"], "event": [event]}))
            connection.request("GET", f"/events?filters={filters}")
            with connection.getresponse() as events, project.start(*UP, "redis") as process:
                events.readline()
                host.dev.kill("m1", "gateway")
                process.communicate()
        assert process.returncode != 0
        host.dev.until_gateways_answer()
        project.run(*UP, "redis")
        assert [each["State"] for each in project.containers().values()] == ["running"]
        found = project.run("exec", "redis", "sh", "-c", "echo $RELEASE $(redis-cli -h redis get visits)")
        assert found == f"{project.release} {count}"


@pytest.mark.parametrize(("client", "maker"), [("docker-compose", "stack"), ("docker-compose-2", "compose")])
def test_a_folder_with_the_name_of_a_stopped_stack(
    client: str, maker: str, host: SingleHost, tmp_path: Path
) -> None:
    dev, project = host.dev, Project(host.dev.paths, host.api, tmp_path / "shop", client)
    project.folder.mkdir()
    file = project.folder / "compose.yaml"
    services = f"services: {{db: {{image: '{host.image}', volumes: ['data:/data']}}}}\n"
    file.write_text(services + "volumes: {data: }")
    deploy, remove = {
        "stack": (("deploy", "-c", str(file), "shop"), "rm shop"),
        "compose": (("-f", str(file), "up", "-d"), "-p shop down"),
    }[maker]
    dev.covey(maker, *deploy)
    dev.until("the task", lambda: dev.running("shop_db"))
    dev.covey("exec", "shop_db.1", "touch", "/data/row")
    dev.covey("service", "stop", "shop_db")

    assert f"`covey {maker} {remove}`" in project.run("down", "-v", code=1)
    project.run(*UP, code=1)
    assert ask(host.api, "/networks/shop_default")[0].status == 200
    dev.covey(maker, *remove.split())
    for words in (UP, ("down", "-v")):
        assert "`external: true` and `name: shop_data`" in project.run(*words, code=1)

    file.write_text(services + "volumes: {data: {external: true, name: shop_data}}")
    assert project.run("-p", "other", "run", "--rm", "db", "ls", "/data") == "row"
    project.run("-p", "other", "down", "-v")
    assert host.docker("volume", "ls", "-q") == ["shop_data"]


def test_a_build_under_a_name_of_a_registry(host: SingleHost, tmp_path: Path) -> None:
    project = Project(host.dev.paths, host.api, tmp_path / "site")
    project.folder.mkdir()
    (project.folder / "Dockerfile").write_text(f"FROM {host.checked_image}\nENV BUILT=yes\n")
    build = "{context: ., tags: [registry.invalid/site, shop-web]}"
    (project.folder / "compose.yaml").write_text(
        f"services: {{web: {{image: '{host.image}', build: {build}}}}}"
    )
    host.docker("pull", host.image)
    assert "BUILT=yes" in project.run("run", "--rm", "--build", "web", "env").splitlines()
    assert "BUILT=yes" in host.docker("run", "--rm", "registry.invalid/site", "env")
    built = docker(host.api, "run", "--rm", host.image, "env")
    assert "BUILT=yes" in built.stdout
    assert "BUILT=yes" not in host.docker("run", "--rm", built.stderr.split()[-1], "env")
    host.dev.covey(
        "service",
        "create",
        "--detach",
        "--name",
        "user",
        "--replicas",
        "0",
        f"--label={NAMESPACE_LABEL}=shop",
        "shop-web",
    )
    assert "image shop-web belongs to stack shop" in project.run("build", code=1)
    assert "service user uses image" in project.run("down", "--rmi", "all", code=1)
