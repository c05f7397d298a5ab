"""The gateway's process: `python -m gateway --config RUN/host.json`; coveyd starts it."""

# shell: the process's entry point

import argparse
import asyncio
import logging
import signal
import sys
from contextlib import AsyncExitStack
from pathlib import Path

import covey.wire  # noqa: F401  before grpc is imported by anything
from covey.errors import CoveyError
from covey.io import logs
from covey.io.waiting import cancel_and_wait
from covey.metrics.page_server import serving_metrics
from covey.model.nodes.node_config import NodeConfig

from .metrics.metrics_server import MetricsServer


def main() -> int:
    """Serve until SIGTERM or SIGINT; returns 1 if that is impossible."""
    parser = argparse.ArgumentParser(
        prog="gateway", description="Serves Docker's clients and the node's metrics."
    )
    parser.add_argument("--config", type=Path, required=True, help="the host.json that coveyd wrote")
    arguments = parser.parse_args()
    try:
        config = logs.start("gateway", arguments.config)
        asyncio.run(serve(config))
    except CoveyError as error:
        logging.getLogger("gateway").error("%s", error)
        return 1
    return 0


async def serve(config: NodeConfig) -> None:
    """Serve what is in the configuration: Docker's clients on sockets and a port, and the node's metrics."""
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    async with serving_metrics(config.metrics_socket("gateway")):
        await _serve(config, stop)


async def _serve(config: NodeConfig, stop: asyncio.Event) -> None:
    async with AsyncExitStack() as stack:
        of_docker = list[asyncio.Task[object]]()
        if config.docker_socket or config.docker_address:
            from .docker_service import (
                serving_docker,  # a gateway only for metrics is spared a third of its memory
            )

            of_docker = await stack.enter_async_context(serving_docker(config))
        running = list[asyncio.Task[object]]([asyncio.create_task(stop.wait())])
        if config.metrics_address:
            running.append(asyncio.create_task(MetricsServer(config).run()))
        stack.push_async_callback(cancel_and_wait, *running)
        ended, _ = await asyncio.wait([*running, *of_docker], return_when=asyncio.FIRST_COMPLETED)
        for each in ended:
            each.result()


if __name__ == "__main__":
    sys.exit(main())
