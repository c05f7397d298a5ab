"""`covey join` on a host that is a member: a node that cannot reach its managers returns as the same node.

Its certificate has expired or is not valid yet, or the managers have other addresses. It gets a new certificate for
its key, and the managers' addresses. Its containers are not touched.

A new node in its place would have lost its labels and its volumes. It needs a join token, and a manager the managers'
token: if an expired certificate were enough, certificates would in effect never expire. So a node's key stays valuable
until the node is removed.
"""

# shell: asks managers, and restarts the processes that connect to them

import logging
import time

from msgspec.structs import replace

from covey.errors import CoveyError, FailedPrecondition, InvalidArgument
from covey.identity import NodeIdentity
from covey.model.states import NodeRole

from . import addresses, local_manager, manager_client, membership
from .daemon import Daemon
from .membership import HostMembership

log = logging.getLogger(__name__)


def is_member(daemon: Daemon) -> bool:
    """Return whether `covey join` on this host means `rejoin`."""
    return daemon.member is not None and not membership.is_leaving(daemon.state)


async def rejoin(
    daemon: Daemon, token: str, address: str, advertise_address: str, data_address: str, listen_address: str
) -> NodeIdentity:
    """Return to the cluster by the manager at `address`. Raises `FailedPrecondition` if there is no need."""
    assert daemon.member is not None
    known, identity = daemon.member
    if not identity.problem(time.time_ns()) and await _has_managers(daemon, known, identity):
        daemon.require_no_cluster()
    _require_same_addresses(known, advertise_address, data_address, listen_address)
    renewed, managers = await manager_client.rejoin(token, address, identity)
    if renewed.identity.role is NodeRole.MANAGER and identity.identity.role is NodeRole.WORKER:
        addresses.require_manager_ports(known.listen_address)  # it was promoted while it was away
        await daemon.fetch_store_access(renewed, managers)
    try:
        # The agent reads the addresses when it starts, and a manager may write its certificate.
        await daemon.stop_processes("dns")
        await daemon.update_membership(replace(known, managers=managers), renewed)
    except BaseException:
        daemon.start_processes()
        raise
    log.info("this node has a new certificate, and its managers are at %s", ", ".join(managers))
    return renewed


async def _has_managers(daemon: Daemon, known: HostMembership, identity: NodeIdentity) -> bool:
    """Return whether this node reaches its cluster. A manager that was left behind reaches only itself."""
    if identity.identity.role is NodeRole.WORKER:
        return await manager_client.any_accepts(identity, known.managers)
    try:
        return (await local_manager.status(daemon.run)).has_quorum
    except (CoveyError, OSError):
        return False  # a manager that does not start has no quorum either


def _require_same_addresses(known: HostMembership, advertise: str, data: str, listen: str) -> None:
    """Accept the flags that the host joined with, and refuse others instead of ignoring them."""
    interfaces = addresses.addresses_by_interface()
    if advertise and addresses.choose_advertise_address(advertise, interfaces) != known.advertise_address:
        raise _other_address("--advertise-addr", advertise, known.advertise_address)
    if data and addresses.choose_data_address(data, interfaces) != known.data_address:
        raise _other_address("--data-path-addr", data, known.data_address)
    if addresses.choose_listen_address(listen, interfaces) not in (
        addresses.ALL_ADDRESSES,
        known.listen_address,
    ):
        raise InvalidArgument(
            f"--listen-addr {listen}: this host is already a node, and keeps {known.listen_address}; omit the flag"
        )


def _other_address(flag: str, given: str, kept: str) -> FailedPrecondition:
    return FailedPrecondition(
        f"{flag} {given}: this host is already a node, with the address {kept}; omit the flag, and change the "
        "address with `covey node set-address`"
    )
