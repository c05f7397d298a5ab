"""Containers without a service, by Docker's own clients, side by side with dockerd."""

import json
from collections.abc import Sequence
from pathlib import Path

import pytest

from devcluster.cluster_config import DevClusterConfig
from tests.bench.docker_packages import client
from tests.bench.figures import QUICK, Benchmark
from tests.bench.swarm import Swarm, add_cost, in_turn, wait_idle

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

CLUSTER = DevClusterConfig(managers=1, workers=0)
RUNS = 1 if QUICK else 5
# A program that ends at SIGTERM. `sleep` alone, as a container's first process, would not.
SERVER = ["sh", "-c", "trap 'exit 0' TERM; sleep 1000000 & wait"]
DEPENDS_ON = {"db": [], "cache": [], "api": ["db", "cache"], "worker": ["db", "cache"], "web": ["api"]}


def compose_file(image: str) -> str:
    services = {
        name: {"image": image, "entrypoint": SERVER, "depends_on": needed}
        for name, needed in DEPENDS_ON.items()
    }
    services["db"]["volumes"] = ["data:/data"]
    services["web"]["ports"] = ["8080:80"]
    return json.dumps({"name": "shop", "services": services, "volumes": {"data": {}}})


def test_commands(swarms: Sequence[Swarm], table: Benchmark, tmp_path: Path) -> None:
    table.workload = (
        "One manager. The `docker` and `docker compose` of Debian 13 call Covey's socket and dockerd's in turn, and each "
        "command is timed from its start to its end. The image is on the node, and its program ends at SIGTERM. Compose "
        "starts five services in three steps (`depends_on`), with a network, a volume and a published port. The CPU time "
        "is the node's, until the command has ended."
    )
    file = tmp_path / "compose.json"
    compose = ("compose", "--file", str(file))
    for swarm in in_turn(swarms, RUNS):
        docker = client(swarm.socket_of("m1"), tmp_path)
        file.write_text(compose_file(swarm.image))
        swarm.run(*docker, "run", "--detach", "--name=one", "--entrypoint=", swarm.image, *SERVER)
        for row, arguments, running in (
            ("`docker run --rm IMAGE true`", ("run", "--rm", "--entrypoint=", swarm.image, "true"), 1),
            ("`docker stop`", ("stop", "one"), 0),
            ("`docker start`", ("start", "one"), 1),
            ("`docker rm --force`", ("rm", "--force", "one"), 0),
            ("`docker compose up --detach`", (*compose, "up", "--detach"), len(DEPENDS_ON)),
            ("`docker compose down --volumes`", (*compose, "down", "--volumes"), 0),
        ):
            wait_idle(swarms)
            add_cost(table, row, swarm, swarm.run(*docker, *arguments))
            swarm.wait_containers(running)
