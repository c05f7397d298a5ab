"""The agent's process: `python -m agent --config RUN/node.json [--stop-tasks]`; coveyd starts it.

Only the probe of the network is imported here. It mostly waits for the kernel, and the rest is imported meanwhile.
"""

# shell: the process's entry point, which waits for its disks

import argparse
import asyncio
import fcntl
import gc
import logging
import resource
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from importlib import import_module
from pathlib import Path

import covey.wire  # noqa: F401  before grpc is imported by anything: it sets what TLS versions grpc takes
from agent.network.io.client_address_probe import cannot_keep_client_address
from agent.network.io.sysctl import has_ipv6
from agent.network.io.vpn_links import is_on_vpn
from agent.tunnels.io.underlay import mtu_of
from agent.tunnels.io.wireguard_probe import find_wireguard
from covey.errors import CoveyError, FailedPrecondition
from covey.io import host_key, logs
from covey.io.free_memory import keep_trimming
from covey.io.host_mounts import MOUNT_POLL_S
from covey.io.own_process import in_own_process
from covey.io.state_disks import OF_AGENT, missing_disk
from covey.io.syscalls import forbid_core_dumps
from covey.io.thread_lanes import LaneExecutor
from covey.model.nodes.node_config import NodeConfig
from covey.model.objects import NodeNetworking

log = logging.getLogger("agent")


def main() -> int:
    """Run the agent; returns 0 after SIGTERM or a successful `--stop-tasks`, else 1."""
    parser = argparse.ArgumentParser(prog="agent", description="Runs the containers of one node.")
    parser.add_argument("--config", type=Path, required=True, help="the node.json that coveyd wrote")
    parser.add_argument("--stop-tasks", action="store_true", help="stop and remove all containers, then exit")
    arguments = parser.parse_args()
    failed = False
    try:
        config = logs.start("agent", arguments.config)
        forbid_core_dumps()
        host_key.inherit()
        _raise_file_limit()
        if not arguments.stop_tasks:
            _wait_for_disks(config)
        elif missing := missing_disk(config.state, OF_AGENT):
            raise FailedPrecondition(missing)
        with _node_lock(config):
            (_stop if arguments.stop_tasks else _serve)(config)
    except* CoveyError as group:
        logs.log_errors(log, group)
        failed = True
    return int(failed)


def _wait_for_disks(config: NodeConfig) -> None:
    """Wait until the agent's directories are mounted, however long: no task can run without them."""
    told = ""
    while missing := missing_disk(config.state, OF_AGENT):
        if missing != told:
            log.warning("the agent is waiting for a disk: %s", told := missing)
        time.sleep(MOUNT_POLL_S)


def _serve(config: NodeConfig) -> None:
    # Apart, because the probe of the kernel's WireGuard imports pyroute2, which most agents never need again.
    networking, why_no_tunnels = in_own_process(
        "probe the network",
        partial(_probe_networking, config),
        tuple[NodeNetworking, str],
        meanwhile=partial(import_module, "agent.wiring"),
    )
    from agent.wiring import serve

    gc.freeze()  # else each full garbage collection spends 30 ms on the loaded modules
    keep_trimming()
    with asyncio.Runner() as runner:
        runner.get_loop().set_default_executor(LaneExecutor())
        runner.run(serve(config, networking, why_no_tunnels))


def _stop(config: NodeConfig) -> None:
    from agent.wiring import stop_tasks

    asyncio.run(stop_tasks(config))


def _probe_networking(config: NodeConfig) -> tuple[NodeNetworking, str]:
    """Find out what this kernel can do for networks, and why no WireGuard works, if none does."""
    test_netns = config.netns_dir.parent / "trial"
    with ThreadPoolExecutor(1) as thread:  # each probe has its own namespaces
        mesh = thread.submit(cannot_keep_client_address, test_netns)
        wireguard, why_not = find_wireguard(test_netns, config.node_id, mtu_of(config.source_address))
    remark = mesh.result()
    networking = NodeNetworking(
        keeps_client_address=not remark,
        encryption=wireguard.kind if wireguard is not None else "",
        remarks=(remark,) if remark else (),
        without_ipv6=not has_ipv6(),
        on_vpn=is_on_vpn(config.source_address),
        answers_probes=True,
        serves_routes=not config.no_routes,
    )
    return networking, why_not


@contextmanager
def _node_lock(config: NodeConfig) -> Iterator[None]:
    """Hold the node's lock. The kernel releases it when this process ends, however it ends."""
    path = config.state / "agent" / "lock"
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with path.open("w") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise FailedPrecondition(f"another agent of this node is running: {path} is locked") from None
        yield


def _raise_file_limit() -> None:
    # Each container needs pidfds, log files and sockets: the usual soft limit of 1024 is soon reached.
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


if __name__ == "__main__":
    sys.exit(main())
