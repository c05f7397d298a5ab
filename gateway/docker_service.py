"""Puts together what serves Docker's clients: the server, its sockets and port, and the follower of the change feed."""

# shell: starts and stops these parts

import asyncio
import os
import platform
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from covey.client.host import Host
from covey.io.architecture import architecture
from covey.io.host_description import system_name
from covey.io.waiting import cancel_and_wait
from covey.model.nodes.node_config import NodeConfig
from covey.model.objects import NodeDescription
from covey.model.specs import Platform, Resources
from covey.version import VERSION

from .docker_api.docker_request import HostFacts
from .docker_api.registries import Registries
from .docker_api.server import DockerServer
from .follower import Follower
from .kept_connection import KeptConnection
from .socket_file import listen


@asynccontextmanager
async def serving_docker(config: NodeConfig) -> AsyncIterator[list[asyncio.Task[object]]]:
    """Serve Docker's clients within the block. Gives the tasks whose end must end the gateway."""
    host = Host(config.daemon_socket)
    manager = KeptConnection()
    follower = Follower(host, manager)
    running = list[asyncio.Task[object]]()
    facts = HostFacts(
        _describe(config), platform.release(), system_name(), config.container_log.driver, config.state_dir
    )
    server = DockerServer(host, manager, follower, facts, Registries(config.registries), config)
    try:
        if config.docker_socket:
            await server.start(listen(Path(config.docker_socket)))
            await server.start(listen(config.docker_dir / "docker.sock"))
            await server.start(
                listen(config.read_only_docker_dir / "docker.sock", for_all=True), read_only=True
            )
        if config.docker_address:
            from .tls_port import TlsPort  # with cryptography, which the sockets do not need

            running.append(asyncio.create_task(TlsPort(config, host, server, follower).run()))
        running.append(asyncio.create_task(follower.run()))
        yield running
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
