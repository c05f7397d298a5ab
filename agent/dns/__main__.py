"""The DNS process: `python -m agent.dns --config RUN/node.json`."""

# shell: the DNS server's process

import argparse
import asyncio
import os
import resource
import signal
from pathlib import Path
from random import SystemRandom

from covey.io import logs
from covey.io.waiting import within
from covey.metrics.page_server import serving_metrics
from covey.model.nodes.node_config import NodeConfig

from .dns_server import DnsServer

DNS_ORPHAN_CHECK_MS = 1_000  # how often the process checks whether coveyd and the last container are gone


def main() -> None:
    """Serve until SIGTERM or SIGINT, or until coveyd and all containers are gone."""
    parser = argparse.ArgumentParser(
        prog="python -m agent.dns", description="The DNS server of this node's containers."
    )
    parser.add_argument("--config", type=Path, required=True, help="the node.json that coveyd wrote")
    config = logs.start("dns", parser.parse_args().config)
    _raise_file_limit()
    asyncio.run(_serve(config))


async def _serve(config: NodeConfig) -> None:
    ending = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, ending.set)
    parent = os.getppid()
    server = DnsServer(config.dns_socket, config.run / "dns", SystemRandom())
    await server.start()
    try:
        async with serving_metrics(config.metrics_socket("dns"), server.read_metrics):
            while not (_alone(parent) and not server.is_needed()):
                if await within(DNS_ORPHAN_CHECK_MS / 1000, ending.wait()):
                    break
    finally:
        await server.stop()


def _alone(parent: int) -> bool:
    """Whether coveyd has ended.

    It leaves this process running while there are containers, and nobody else would end it.
    """
    return os.getppid() != parent


def _raise_file_limit() -> None:
    # Two sockets for each container and one for each forwarded query: the usual soft limit of 1024 is soon reached.
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


if __name__ == "__main__":
    main()
