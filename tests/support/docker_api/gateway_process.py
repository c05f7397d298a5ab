"""Runs the gateway process in front of a fake cluster, for tests of Docker's API."""

import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import msgspec

from covey.model.nodes.node_config import NodeConfig
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.docker_api.unix_http import ask
from tests.support.waiting import wait_until

ROOT = Path(__file__).parents[3]
TIMEOUT_S = 60.0


@contextmanager
def gateway(cluster: FakeCluster, launcher: Sequence[str] = ()) -> Iterator[tuple[Path, int]]:
    """Run the gateway, and yield its socket and its process id."""
    api = cluster.root / "docker.sock"
    config = NodeConfig(
        str(cluster.root / "state"), str(cluster.root), node_name="m1", docker_socket=str(api)
    )
    path = cluster.root / "host.json"
    path.write_bytes(msgspec.json.encode(config))
    process = subprocess.Popen([*launcher, sys.executable, "-m", "gateway", "--config", str(path)], cwd=ROOT)
    try:
        wait_until("the gateway to answer or to end", lambda: process.poll() is not None or _answers(api))
        assert process.poll() is None, "the gateway has ended"
        yield api, process.pid
    finally:
        process.terminate()
        process.wait(TIMEOUT_S)


def _answers(api: Path) -> bool:
    with suppress(ConnectionRefusedError, FileNotFoundError):
        return ask(api, "/services")[0].status == 200
    return False
