"""What coveyd does when its host has another address or name, or its managers have moved: by itself, or for
`covey node set-address`.

A new host name renames the node, unless `node-name` is set, and restarts Covey's processes. Containers keep running,
unless a constraint requires the old name. A data path address that is gone is treated like the advertised one.
"""

# shell: looks at the host at intervals, and restarts the processes that have its addresses

import asyncio
import logging
import socket
import time
from collections.abc import Callable

from msgspec.structs import replace

from covey.errors import CoveyError, FailedPrecondition
from covey.io.waiting import aligned_s
from covey.model.states import NodeRole

from . import addresses, host_addresses, local_manager, manager_client, membership
from .daemon import Daemon
from .host_addresses import Wanted
from .membership import HostMembership

HOST_CHECK_S = 0.5

log = logging.getLogger(__name__)


async def set_address(daemon: Daemon, wanted: Wanted, manager: str) -> bool:
    """Change the addresses of this node. Returns False on a manager that reaches too few others to tell them.

    The node also looks for its managers at the address `manager`, if there is one, until the leader sends its list.
    That needs no leader, so managers that have all moved find each other.
    """
    known, identity = daemon.require_member()
    record = readdressed(daemon, wanted)
    if manager:
        if problem := identity.problem(time.time_ns()):
            raise FailedPrecondition(problem)
        control = await manager_client.check_manager(manager, identity)
        record = replace(record, managers=tuple(dict.fromkeys((control, *record.managers))))
    await _use(daemon, known, record)
    if identity.identity.role is NodeRole.WORKER:
        return True
    node_id = identity.identity.node_id
    return await local_manager.wait_known_at(daemon.run, daemon.processes, node_id, record.control_address)


def readdressed(daemon: Daemon, wanted: Wanted) -> HostMembership:
    """Return this node's record with other addresses. Raises `InvalidArgument`, or if the ports are in use."""
    known, identity = daemon.require_member()
    alone = bool(membership.node_config(daemon.settings, known, identity).join_refusal)
    record = host_addresses.changed(known, wanted, addresses.addresses_by_interface(), alone=alone)
    held = (known.control_port, known.control_port + 1)
    for port in (record.control_port, record.control_port + 1):
        if port not in held:
            addresses.require_free(record.listen_address, port)
    return record


async def _use(daemon: Daemon, known: HostMembership, record: HostMembership) -> None:
    if record == known:
        return
    membership.save(daemon.state, record)
    # The agent reads the managers' addresses when it starts, a manager whenever it looks for the others.
    has_same_own = replace(record, managers=known.managers) == known
    try:
        await daemon.stop_processes(*(daemon.processes.wanted - {"agent"} if has_same_own else {"dns"}))
    finally:
        daemon.start_processes()


async def follow_host(daemon: Daemon, read_node_name: Callable[[], str]) -> None:
    """Follow this host's addresses and name, until cancelled. `read_node_name` gives the name that a start would."""
    hostname, logged = socket.gethostname(), ""
    while True:
        await asyncio.sleep(aligned_s(HOST_CHECK_S))
        if daemon.under_way:
            continue
        try:
            if (present := socket.gethostname()) != hostname:
                # Remember it first: a name that is not valid must not keep addresses from being followed.
                hostname = present
                _rename(daemon, read_node_name())
            if _has_moved(daemon) and not membership.clone_problem(daemon.run):
                await daemon.exclusively("an address change", lambda: _follow(daemon))
            logged = ""
        except (CoveyError, OSError) as error:  # such as a full disk
            if str(error) != logged:
                log.error("cannot follow a change of this host's address or name: %s", error)
            logged = str(error)


def _has_moved(daemon: Daemon) -> bool:
    if daemon.member is None:
        return False
    known = daemon.member[0]
    pairs = (
        (known.advertise_address, known.advertise_interface),
        (known.source_address, known.data_interface),
    )
    is_lost = any(interface and not addresses.is_local(address) for address, interface in pairs)
    # Each task has an interface, so listing them takes time.
    interfaces = addresses.addresses_by_interface() if is_lost else {}
    return host_addresses.followed(known, interfaces) != known


async def _follow(daemon: Daemon) -> None:
    known, identity = daemon.require_member()
    await _use(daemon, known, await daemon.followed(known, identity))


def _rename(daemon: Daemon, name: str) -> None:
    if name != daemon.settings.node_name:
        log.warning("the host name has changed: the node is now called %s", name)
        daemon.reload(replace(daemon.settings, node_name=name))
