"""The gateway's process: `python -m gateway --config RUN/host.json`; coveyd starts it."""

# shell: the process's entry point

import argparse
import asyncio
import logging
import os
import platform
import signal
import sys
from pathlib import Path

import covey.wire  # noqa: F401  before grpc is imported by anything
from covey.client.host import Host
from covey.errors import CoveyError
from covey.io import logs
from covey.io.architecture import architecture
from covey.io.host_description import system_name
from covey.io.waiting import cancel_and_wait
from covey.metrics.page_server import serving_metrics
from covey.model.node_config import NodeConfig
from covey.model.objects import NodeDescription
from covey.model.specs import Platform, Resources
from covey.version import VERSION

from .docker_api.docker_request import HostFacts
from .docker_api.registries import Registries
from .docker_api.server import DockerServer
from .follower import Follower
from .kept_connection import KeptConnection
from .metrics.metrics_server import MetricsServer
from .socket_file import listen
from .tls_port import TlsPort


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
    host = Host(config.daemon_socket)
    manager = KeptConnection()
    follower = Follower(host, manager)
    running = list[asyncio.Task[object]]([asyncio.create_task(stop.wait())])
    facts = HostFacts(_describe(config), platform.release(), system_name(), config.container_log.driver)
    server = DockerServer(host, manager, follower, facts, Registries(config.registries))
    try:
        if config.docker_socket:
            await server.start(listen(Path(config.docker_socket)))
            await server.start(listen(config.docker_dir / "docker.sock"))
            await server.start(
                listen(config.read_only_docker_dir / "docker.sock", for_all=True), read_only=True
            )
        if config.docker_address:
            running.append(asyncio.create_task(TlsPort(config, host, server, follower).run()))
        if config.docker_socket or config.docker_address:
            running.append(asyncio.create_task(follower.run()))
        if config.metrics_address:
            running.append(asyncio.create_task(MetricsServer(config).run()))
        ended, _ = await asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED)
        for each in ended:
            each.result()
    finally:
        await cancel_and_wait(*running)
        await server.stop()
        await manager.close()


def _describe(config: NodeConfig) -> NodeDescription:
    """Describe this host as its agent would, because it may have none."""
    cpus = len(os.sched_getaffinity(0))
    memory_bytes = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    return NodeDescription(
        hostname=config.node_name,
        platform=Platform("linux", architecture()),
        resources=Resources(
            nano_cpus=config.nano_cpus or cpus * 1_000_000_000,
            memory_bytes=config.memory_bytes or memory_bytes,
            generic=config.generic_resources,
        ),
        engine_version=VERSION,
        engine_labels=config.engine_labels,
    )


if __name__ == "__main__":
    sys.exit(main())
