"""From one changed line to its running task, side by side with Docker."""

import json
import os
import resource
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import pytest

from devcluster.cluster_config import DevClusterConfig
from devcluster.images import oci_layout
from tests.bench.aged_node import covey_command
from tests.bench.docker_packages import client
from tests.bench.figures import COVEY, QUICK, REPEATS, Benchmark
from tests.bench.swarm import Swarm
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
