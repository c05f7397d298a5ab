"""From one changed line to its running task, side by side with Docker; and its build by both of Docker's protocols."""

import json
import os
import resource
import socket
import socketserver
import subprocess
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from devcluster.cluster_config import DevClusterConfig
from devcluster.images import oci_layout
from tests.bench.aged_node import covey_command
from tests.bench.bench_cluster import dev_cluster
from tests.bench.docker_packages import client
from tests.bench.figures import COVEY, QUICK, REPEATS, Benchmark
from tests.bench.swarm import Swarm, covey_swarm
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.buildx import buildx_client
from tests.support.images.buildah import private_buildah

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]

CLUSTER = DevClusterConfig(managers=1, workers=0)
SIZE_MB = 20 if QUICK else 300
BASE = "localhost/base:1"


def used(swarm: Swarm) -> tuple[float, float]:
    """Return the CPU seconds and the written MB of the node and the clients. A process's count has its ended children."""
    clients = resource.getrusage(resource.RUSAGE_CHILDREN)
    size = clients.ru_oublock * 512
    for pid in swarm.processes():
        with suppress(FileNotFoundError, ProcessLookupError):
            size += int(Path(f"/proc/{pid}/io").read_text().split("\nwrite_bytes:")[1].split()[0])
    return swarm.cpu_s() + clients.ru_utime + clients.ru_stime, size / 1e6


def base_archive(folder: Path) -> str:
    ballast = (oci_layout.LayerEntry("ballast", os.urandom(SIZE_MB * 10**6)),)
    image = oci_layout.Image((oci_layout.busybox_layer(), ballast), {"Cmd": ["/bin/sleep", "1000000"]})
    (layout := folder / "layout").mkdir()
    oci_layout.write(image, layout, compression=0)
    archive = f"{folder}/base.tar"
    subprocess.run(
        ["skopeo", "copy", "--quiet", f"oci:{layout}", f"docker-archive:{archive}:{BASE}"], check=True
    )
    return archive


def test_a_changed_line(swarms: Sequence[Swarm], table: Benchmark, tmp_path: Path) -> None:
    table.workload = (
        f"One manager has a base image of {SIZE_MB} MB, to which a Dockerfile copies one line. After each change: "
        "`covey build` with buildah, or `docker build` with the classic builder; then `stack deploy`, until the new "
        "task runs. The figures count the node and the commands."
    )
    archive = base_archive(tmp_path)
    (context := tmp_path / "context").mkdir()
    (context / "Dockerfile").write_text(f"FROM {BASE}\nCOPY version /\n")
    variables = private_buildah(tmp_path / "builder", overlay=True) | {"DOCKER_BUILDKIT": "0"}
    env, file = ["env", *map("=".join, variables.items())], tmp_path / "stack.json"
    for swarm in swarms:
        docker = client(swarm.socket_of("m1"), tmp_path)
        swarm.run(*docker, "load", "--input", archive)
        command, earlier = covey_command(swarm) if swarm.name == COVEY else docker, set[str]()
        for version in range(1 + REPEATS):
            image = f"localhost/app:{version}"
            web = {"image": image, "stop_signal": "SIGKILL", "deploy": {"endpoint_mode": "dnsrr"}}
            file.write_text(json.dumps({"version": "3.9", "services": {"web": web}}))
            (context / "version").write_text(f"line {version}\n")
            before_s, before_mb = used(swarm)
            swarm.run(*env, *command, "build", "--tag", image, str(context))
            swarm.run(
                *command, "stack", "deploy", "--detach", "--resolve-image=never", "-c", str(file), "app"
            )
            swarm.wait_running("app_web", 1, earlier)
            after_s, after_mb = used(swarm)
            earlier = swarm.tasks_on("m1", "app_web")
            if version:  # the first build fetches the base
                table.add("CPU time", swarm.name, "s", after_s - before_s)
                table.add("written", swarm.name, "MB", after_mb - before_mb)


@contextmanager
def counting_relay(path: Path, target: Path) -> Iterator[list[int]]:
    """Pass the connections of a new socket on to `target`. Gives the sizes of the pieces that clients send."""
    sent = list[int]()

    def copy(source: socket.socket, sink: socket.socket, sizes: list[int]) -> None:
        with suppress(ConnectionError):
            while piece := source.recv(1 << 20):
                sizes.append(len(piece))
                sink.sendall(piece)
        sink.shutdown(socket.SHUT_WR)

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with socket.socket(socket.AF_UNIX) as gateway:
                gateway.connect(str(target))
                (answers := threading.Thread(target=copy, args=(gateway, self.request, []))).start()
                copy(self.request, gateway, sent)
                answers.join()

    with socketserver.ThreadingUnixStreamServer(str(path), Handler) as server:
        server.socket.listen(100)  # buildx opens several connections at once
        threading.Thread(target=server.serve_forever).start()
        try:
            yield sent
        finally:
            server.shutdown()


def test_both_protocols(table: Benchmark, tmp_path: Path) -> None:
    table.workload = (
        "Debian 13's `docker build` on a manager of Covey, after one line has changed. The Dockerfile copies a folder "
        "with 500 files of 4 kB. The context also has 50 MB that no step names. The CPU time counts the node "
        "and the client."
    )
    docker = buildx_client(relay := tmp_path / "api", tmp_path)
    docker.write({f"src/{at}": os.urandom(2000).hex() for at in range(500)})
    (docker.folder / "unnamed").write_bytes(os.urandom(50 * 10**6))
    with dev_cluster(CLUSTER, "p") as paths, counting_relay(relay, paths.docker_socket("m1")) as sent:
        DevCluster(paths, CLUSTER).until_gateways_answer()
        swarm = covey_swarm(paths, CLUSTER)
        docker.write({"Dockerfile": f"FROM {swarm.image}\nCOPY src /src\n"})
        docker.run("docker build -t app .")  # it fetches the base
        for version in range(REPEATS):
            for column, setting in (("buildx", 1), ("classic protocol", 0)):
                docker.write({"src/version": f"{version}-{setting}\n"})
                sent.clear()
                used_s, began_s = used(swarm)[0], time.monotonic()
                docker.run(f"DOCKER_BUILDKIT={setting} docker build -t app .")
                table.add("time", column, "s", time.monotonic() - began_s)
                table.add("CPU time", column, "s", used(swarm)[0] - used_s)
                table.add("sent", column, "MB", sum(sent) / 1e6)
                assert docker.inside("app", "cat /src/version") == [f"{version}-{setting}"]
