"""Connects to a manager, which may just be starting."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING

from covey import limits
from covey.errors import FailedPrecondition, Unavailable
from covey.model.address import join_host_port
from covey.model.states import NodeRole
from covey.wire.channel import connect_control
from covey.wire.metadata import Metadata, operator_metadata

from .connection import open_socket
from .daemon import DaemonInfo, connect_daemon
from .host import Host
from .retry import retry_unavailable
from .supported_cluster import refusing_old_cluster

if TYPE_CHECKING:
    from covey.wire.channel import Channel


@asynccontextmanager
async def open_manager(host: Host) -> AsyncIterator["Channel"]:
    """Connect to the manager of a host: on its socket, on its control port, or through ssh."""
    if host.remote is not None and host.remote.is_tcp:
        from . import certificate_files  # here, because commands on the host itself need none

        address = join_host_port(host.remote.name, host.remote.port)
        async with connect_control(address, certificate_files.load()) as channel:
            yield refusing_old_cluster(channel)
        return
    if host.remote is None:
        await wait_for_manager(host)
    async with open_socket(host, "manager") as plain:
        channel = refusing_old_cluster(plain)
        if host.caller is None:
            yield channel
        else:  # the manager checks that certificate at each call, and names it in audit lines
            yield channel.with_metadata(Metadata(operator_metadata(host.caller.serial, host.caller.address)))


async def wait_for_manager(host: Host) -> None:
    """Wait for the manager on this host if it is just starting. Raises an error with the remedy if there is none."""
    try:
        host.check_manager()
    except FailedPrecondition as refusal:
        await _manager_returns(host, refusal)


async def _manager_returns(host: Host, refusal: FailedPrecondition) -> None:
    """Wait for a manager that coveyd is starting, on a busy host for longer. Raise `refusal` if coveyd runs none."""
    info = await _daemon_info(host, refusal)
    if not _is_starting(info):
        with suppress(Unavailable):
            return await retry_unavailable(
                partial(_check_manager, host, info), timeout_s=limits.failover_timeout_s
            )
        # The last manager may have been stopping, or have just died.
        info = await _daemon_info(host, refusal)
    timeout_s = limits.manager_ready_ms / 1000 if _is_starting(info) else 0
    if _is_first_start(info) and not info.under_way:
        timeout_s = limits.manager_first_start_ms / 1000
    return await retry_unavailable(partial(_check_manager, host, info), timeout_s=timeout_s)


async def _daemon_info(host: Host, refusal: FailedPrecondition) -> DaemonInfo:
    try:
        async with asyncio.timeout(limits.status_timeout_s), connect_daemon(host) as daemon:
            info = await daemon.info()
    except (TimeoutError, Unavailable):
        raise refusal from None
    if info.locked or (info.problem and not info.node_id):
        raise FailedPrecondition(info.problem)
    return info


def _is_starting(info: DaemonInfo) -> bool:
    return bool(info.under_way) or any(each.name == "manager" and each.running for each in info.processes)


def _is_first_start(info: DaemonInfo) -> bool:
    return any(each.name == "manager" and each.running and not each.last_error for each in info.processes)


async def _check_manager(host: Host, info: DaemonInfo) -> None:
    try:
        host.check_manager()
    except FailedPrecondition as error:
        if info.role is not NodeRole.MANAGER:
            raise
        died = [process.last_error for process in info.processes if process.name == "manager"]
        why = f" (it {died[0]})" if any(died) else ""
        state = "it may still be starting" if _is_first_start(info) else "coveyd keeps restarting it"
        raise Unavailable(
            f"the manager on this node does not answer{why}; {state}: see the log of coveyd, "
            "and `covey info` for the state of its processes"
        ) from error
