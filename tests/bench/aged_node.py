"""A node with what a year of use leaves on it, for Covey and for Docker. Its size is a multiple of the amounts below."""

import json
import socket
import subprocess
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from devcluster import namespaces
from devcluster.cluster_config import DevClusterConfig
from tests.bench.bench_cluster import dev_cluster
from tests.bench.docker_packages import client, current
from tests.bench.docker_swarm import docker_swarm
from tests.bench.figures import DOCKER
from tests.bench.swarm import Json, Swarm, covey_swarm
from tests.bench.timing import TIMEOUT_S
from tests.support.images.image_archives import old_docker, runnable, written
from tests.support.waiting import wait_until

CLUSTER = DevClusterConfig(managers=1, workers=0)
SERVICES, IMAGES, ROUTES, LOG_LINES, CONNECTIONS, DESCRIPTORS = 30, 10, 15, 20_000, 4_000, 2_000
JOB_TASKS = 4  # each image also has one single container
EXITED = IMAGES * (JOB_TASKS + 1)
LOGGER = "logger"  # a running single container

_TRUE = ["sh", "-c", ":"]
_TRACK = """
import ipaddress, pathlib, socket, sys
settings = pathlib.Path("/proc/sys/net/netfilter")
(settings / "nf_conntrack_udp_timeout").write_text("3600")
with socket.socket(type=socket.SOCK_DGRAM) as own:
    own.bind(("", 19999))
    for number in range(int(sys.argv[1])):
        own.sendto(b"", (str(ipaddress.ip_address("127.1.0.0") + number), 19999))
print((settings / "nf_conntrack_count").read_text())
"""


@contextmanager
def aged_nodes(size: int, folder: Path) -> Iterator[Sequence[Swarm]]:
    """Covey's node and Docker's. They are removed afterwards."""
    with dev_cluster(CLUSTER) as paths, docker_swarm(CLUSTER, current()) as docker:
        both = covey_swarm(paths, CLUSTER), docker
        for swarm in both:
            swarm.prepare()
        with ThreadPoolExecutor() as pool:
            list(pool.map(partial(age, size=size, folder=folder), both))
        yield both


@contextmanager
def busy_hosts(swarms: Sequence[Swarm], size: int) -> Iterator[None]:
    """Track unrelated connections on each node's loopback interface, and keep descriptors open in other processes."""
    for swarm in swarms:
        track = [sys.executable, "-c", _TRACK, str(size * CONNECTIONS)]
        assert int(namespaces.run(swarm.paths.netns("m1"), track)) >= size * CONNECTIONS
    hold = f"ulimit -n {2 * DESCRIPTORS}; for _ in {{1..{DESCRIPTORS}}}; do exec {{fd}}<&0; done; echo; read"
    with ExitStack() as stack:
        for _ in range(size):
            ours, theirs = socket.socketpair()
            with theirs:
                stack.enter_context(subprocess.Popen(["bash", "-ec", hold], stdin=theirs, stdout=theirs))
            assert stack.enter_context(ours).recv(1)
        yield


def covey_command(swarm: Swarm) -> list[str]:
    return [str(Path(sys.executable).with_name("covey")), "-H", f"unix://{swarm.paths.socket('m1')}"]


def age(swarm: Swarm, size: int, folder: Path) -> None:
    (folder := folder / f"{swarm.paths.name}-{size}").mkdir()
    for number in range(size):
        _add_stack(swarm, f"stack{number}", folder)
        _add_containers(swarm, f"stack{number}", folder)
    script = f"yes {'x' * 60} | head -n {size * LOG_LINES}; echo done; exec sleep 1000000"
    docker = client(swarm.socket_of("m1"), folder)
    swarm.run(*docker, "run", "--detach", f"--name={LOGGER}", "--entrypoint=sh", swarm.image, "-c", script)
    tail = [*docker, "logs", "--tail=1", LOGGER]
    wait_until("a full log", lambda: subprocess.check_output(tail) == b"done\n", TIMEOUT_S)
    assert swarm.get("/info")["ContainersStopped"] == size * EXITED


def _add_stack(swarm: Swarm, stack: str, folder: Path) -> None:
    services = {
        f"web{n}": {"image": swarm.image, "deploy": {"replicas": 0}}
        | ({"x-route": f"web{n}.{stack}.test=80"} if n < ROUTES else {})
        for n in range(SERVICES - IMAGES)
    }
    (file := folder / "stack.json").write_text(json.dumps({"version": "3.9", "services": services}))
    command = covey_command(swarm) if swarm.name != DOCKER else client(swarm.socket_of("m1"), folder)
    swarm.run(*command, "stack", "deploy", "--detach", "--resolve-image=never", "-c", str(file), stack)


def _add_containers(swarm: Swarm, stack: str, folder: Path) -> None:
    """Load images, and leave containers of each. Docker's are only created, which takes a fraction of the time."""
    images = [f"aged/{stack}:{n}" for n in range(IMAGES)]
    archive = written(folder, old_docker(*(runnable(name, name) for name in images)))
    swarm.run(*client(swarm.socket_of("m1"), folder), "load", "--input", archive)
    for image in images:
        name = f"{stack}-job{image.partition(':')[2]}"
        single = {"Image": image, "Entrypoint": _TRUE, "HostConfig": {"NetworkMode": "none"}}
        container = swarm.request("POST", "/containers/create", single)["Id"]
        if swarm.name != DOCKER:
            swarm.request("POST", f"/containers/{container}/start")
            swarm.request("POST", "/services/create", _job(name, image))
            wait_until(f"the end of {name}", partial(_is_complete, swarm, name), TIMEOUT_S)
        else:
            swarm.request("POST", "/services/create", _job(name, image) | {"Mode": swarm.spec(0)["Mode"]})
            for _ in range(JOB_TASKS):
                swarm.request("POST", "/containers/create", single)


def _job(name: str, image: str) -> Json:
    return {
        "Name": name,
        "TaskTemplate": {"ContainerSpec": {"Image": image, "Command": _TRUE}},
        "Mode": {"ReplicatedJob": {"MaxConcurrent": JOB_TASKS, "TotalCompletions": JOB_TASKS}},
    }


def _is_complete(swarm: Swarm, job: str) -> bool:
    return [each["Status"]["State"] for each in swarm.get("/tasks", service=job)] == ["complete"] * JOB_TASKS
