"""Restarts and unlocks the managers of a dev cluster with autolock."""

import json
import re
import signal
import subprocess
import sys

from devcluster import nodes
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.waiting import TIMEOUT_S


def key_in(text: str) -> str:
    (key,) = re.findall(r"SWMKEY-1-\S+", text)
    return str(key)


def restart(dev: DevCluster, node: str) -> bool:
    """Stop coveyd and start it again. Returns whether the node is locked then."""
    dev.kill(node, "node", signal.SIGTERM)
    dev.until("coveyd to end", lambda: not nodes.coveyd_runs(dev.paths, node))
    return boot(dev, node)


def boot(dev: DevCluster, node: str) -> bool:
    """Start coveyd. Returns whether the node is locked then."""
    nodes.boot(dev.paths, node)
    nodes.wait_for_answer(dev.paths, node)

    def started() -> list[bool]:
        info = json.loads(dev.covey("info", "--stale", "--format", "json", node=node))[0]["node"]
        return [info["locked"]] if info["node_id"] and not info["under_way"] else []

    return dev.until("coveyd to start", started)[0]


def unlock(dev: DevCluster, node: str, key: str) -> str:
    """Run `covey unlock`, and return its error; nothing if it succeeds."""
    command = [sys.executable, "-m", "cli", "-H", f"unix://{dev.paths.socket(node)}", "unlock"]
    done = subprocess.run(command, input=key, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert bool(done.returncode) == bool(done.stderr), done
    return done.stderr


def files_with(dev: DevCluster, node: str, *texts: str) -> list[str]:
    """The files of a node's state directory that contain one of the texts, without those of images and containers."""
    state = dev.paths.state(node)
    folders = [each for each in state.iterdir() if each.name not in ("images", "containers")]
    paths = [path for each in folders for path in (each, *each.rglob("*"))] + list(
        state.glob("containers/*/*")
    )
    found = (
        path for path in paths if path.is_file() and any(each.encode() in path.read_bytes() for each in texts)
    )
    return [str(path.relative_to(state)) for path in found]
