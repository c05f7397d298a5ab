"""A dev cluster as a whole: creates it with the public `init` and `join`, describes it, and removes it."""

import os
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor

from agent.network.io import neighbour_limits
from covey.errors import FailedPrecondition, InvalidArgument, Unavailable
from covey.io import netns

from . import (
    cluster_config,
    cluster_lock,
    members,
    membership,
    namespaces,
    nodes,
    registry,
    slow_links,
    sweep,
)
from .cluster_config import DevClusterConfig
from .fabric import Fabric
from .localhost.process import start_forwarding, stop_forwarding
from .membership import ReportStep
from .paths import CHECKOUT, OUTSIDE, REGISTRY, ClusterPaths, address_of

_command_timeout_s = 60.0

RunCommand = Callable[[Sequence[str], Mapping[str, str], float], subprocess.CompletedProcess[str]]
"""Runs `covey` with arguments and an environment, for so many seconds at most."""


def run_command(
    arguments: Sequence[str], environment: Mapping[str, str], timeout_s: float
) -> subprocess.CompletedProcess[str]:
    """Run `covey` as a program. Raises `TimeoutExpired`."""
    # Our `cli` and `covey` come first, whatever the current folder and the caller's path have under these names.
    path = os.pathsep.join(filter(None, (str(CHECKOUT), environment.get("PYTHONPATH"))))
    environment = {**environment, "PYTHONPATH": path}
    argv = [sys.executable, "-P", "-m", "cli", *arguments]
    return subprocess.run(
        argv, capture_output=True, text=True, timeout=timeout_s, env=environment, check=False
    )


def covey(
    paths: ClusterPaths,
    node: str,
    *arguments: str,
    timeout_s: float = _command_timeout_s,
    run: RunCommand = run_command,
) -> str:
    """Run `covey` on `node` and return its output.

    Raises Unavailable with the command's error if it fails.
    """
    environment = os.environ | {"COVEY_HOST": f"unix://{paths.socket(node)}", "NO_COLOR": "1"}
    try:
        done = run(arguments, environment, timeout_s)
    except subprocess.TimeoutExpired as error:
        raise Unavailable(
            f"covey {' '.join(arguments)} on {node}: timed out after {timeout_s:g} s"
        ) from error
    if done.returncode != 0:
        words = (done.stderr or done.stdout).strip()
        raise Unavailable(f"covey {' '.join(arguments)} on {node}: exit code {done.returncode}: {words}")
    return done.stdout


def up(paths: ClusterPaths, config: DevClusterConfig, say: ReportStep) -> DevClusterConfig:
    """Create a cluster, or extend an existing one, and return its configuration.

    In an existing cluster, nodes can be added, and can allow other access.
    Raises FailedPrecondition for other differences.
    """
    with cluster_lock.locked(paths):
        _adopt(paths, config)
        # the namespaces of the nodes do not have these files
        if problem := neighbour_limits.raise_neighbour_limits():
            say(f"continuing without {problem}")
        fabric = Fabric(paths)
        if not fabric.exists():
            say("fabric")
            fabric.build(config.publish)
        if not netns.exists(paths.netns(OUTSIDE)):
            fabric.plug(OUTSIDE)
        before = cluster_config.load(paths) if paths.config_file.exists() else config
        cluster_config.save(paths, config)
        for node in before.nodes:
            if before.allowed_on(node) != config.allowed_on(node):
                nodes.reload(paths, node)
        say("registry and nodes")
        with ThreadPoolExecutor(max_workers=4) as making:
            images = making.submit(_registry, paths)
            booting = [making.submit(nodes.boot, paths, node) for node in config.nodes]
            for booted in booting:
                booted.result()
            for node in config.nodes:
                nodes.wait_for_answer(paths, node)
            membership.form_cluster(paths, config, say)
            say("sample images")
            images.result()
        if config.localhost:
            say("the forwarding to localhost")
            start_forwarding(paths)
        else:
            stop_forwarding(paths)
        return config


def _adopt(paths: ClusterPaths, config: DevClusterConfig) -> None:
    """Decide whether to continue with an existing cluster, or to remove one that a crash left incomplete."""
    if not paths.config_file.exists():
        sweep.clear(paths)
        return
    there = cluster_config.load(paths)
    shrinks = there.managers > config.managers or there.workers > config.workers
    if set(there.nodes) & {offer.partition(":")[0] for offer in set(there.generic) ^ set(config.generic)}:
        raise FailedPrecondition(
            f"dev cluster '{paths.name}' is running with the generic resources {', '.join(there.generic) or 'none'}, "
            "which cannot be changed. Remove it first with `covey dev down`."
        )
    if not shrinks and any(there.btrfs_bytes(node) != config.btrfs_bytes(node) for node in there.nodes):
        options = " ".join(f"--btrfs {entry}" for entry in there.btrfs)
        raise FailedPrecondition(
            f"dev cluster '{paths.name}' was made {f'with {options}' if options else 'without --btrfs'}, which cannot be "
            "changed for the nodes that it has. Repeat that, or remove it first with `covey dev down`."
        )
    if there.publish != config.publish or shrinks:
        raise FailedPrecondition(
            f"dev cluster '{paths.name}' is running with {there.managers} managers, {there.workers} workers and "
            f"ports {', '.join(there.publish)}. You can only add nodes; to change the rest, run `covey dev down` first."
        )


def _registry(paths: ClusterPaths) -> None:
    registry.start(paths)
    registry.push_samples(paths)


def down(paths: ClusterPaths) -> None:
    """Remove the cluster and everything that belongs to it."""
    with cluster_lock.locked(paths):
        sweep.remove(paths)


def show(paths: ClusterPaths) -> list[dict[str, str]]:
    """Return a row for each member of the cluster: its name, role, address, state and log."""
    config = cluster_config.load(paths)
    rows = []
    for node in config.nodes:
        role = "manager" if node in config.manager_nodes else "worker"
        rows.append(_row(paths, node, role, nodes.state_of(paths, node)))
    running = "running" if members.is_running(paths, REGISTRY) else "off"
    rows.append(_row(paths, REGISTRY, "registry", running))
    rows.append(_row(paths, OUTSIDE, "client", "running" if netns.exists(paths.netns(OUTSIDE)) else "off"))
    return rows


def _row(paths: ClusterPaths, member: str, role: str, state: str) -> dict[str, str]:
    address = address_of(member)
    log = str(paths.log(member)) if member != OUTSIDE else ""
    return {
        "cluster": paths.name,
        "name": member,
        "role": role,
        "address": address,
        "state": state,
        "link": "slow" if slow_links.is_slow(paths, member) else "fast",
        "log": log,
    }


def exports(paths: ClusterPaths, node: str) -> dict[str, str]:
    """Return the environment variables that connect `covey`, and `docker`, to `node`."""
    cluster_config.load(paths).require(node)
    return {
        "COVEY_HOST": f"unix://{paths.socket(node)}",
        "COVEY_DEV_REGISTRY": paths.registry,
        "DOCKER_HOST": f"unix://{paths.docker_socket(node)}",
    }


def inside(paths: ClusterPaths, member: str, program: Sequence[str]) -> tuple[list[str], dict[str, str]]:
    """Return the command line and environment that run `program` in the network of a member."""
    config = cluster_config.load(paths)
    if member not in (OUTSIDE, REGISTRY):
        config.require(member)
    if not netns.exists(paths.netns(member)):
        raise FailedPrecondition(f"{member} is off; boot it with `covey dev start {member}`")
    if not program:
        raise InvalidArgument(f"the command is missing: covey dev exec {member} -- COMMAND")
    variables = exports(paths, member if member in config.nodes else config.nodes[0])
    return namespaces.command(paths.netns(member), program), variables
