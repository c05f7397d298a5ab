"""`covey cluster set-store`: other endpoints or credentials for the etcd that has the cluster's state.

coveyd does this, because the manager may not be able to start without them.
"""

# shell: asks etcd and the managers, and waits for their answers

import asyncio
import contextlib
from collections.abc import Mapping

from msgspec.structs import replace

from covey import limits
from covey.client.daemon import StoreChanged
from covey.client.views import ClusterStatus
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument
from covey.identity import NodeIdentity
from covey.io.waiting import Poll
from covey.model.cluster import store_access
from covey.model.cluster.store_access import StoreAccess
from covey.model.states import NodeRole
from covey.v1 import control_pb2, node_pb2
from covey.wire.channel import connect_control
from covey.wire.services import ControlService
from manager.store.log.etcd.io.position_file import load_position
from manager.store.log.etcd.io.shared_access import SharedAccess, is_same_etcd, open_shared_access

from . import addresses, local_manager
from .daemon import Daemon
from .manager_client import ASK_TIMEOUT_S
from .membership import HostMembership
from .store_change import ManagerReport, check_change
from .store_options import store_access_from

ANSWERS_CHECK_S = 0.2


async def set_store(daemon: Daemon, options: node_pb2.StoreOptions, force: bool) -> StoreChanged:
    """Check the new access, and have it used by this manager and by all others that reach that etcd."""
    known, identity, old = _manager_on_etcd(daemon)
    if options.prefix.rstrip("/") not in ("", old.prefix):
        raise InvalidArgument(f"the prefix {old.prefix} cannot be changed to {options.prefix}; leave it out")
    new = replace(store_access_from(options), prefix=old.prefix, data_key=old.data_key)
    node_id, own = identity.identity.node_id, known.control_address
    others = [address for address in known.managers if address != own]
    same = await is_same_etcd(new, old, known.cluster_id, node_id)
    if same is False:
        raise FailedPrecondition(
            f"this is a different etcd cluster from the one at {', '.join(old.endpoints)}, "
            "which still serves the managers, and each would have a leader; replace etcd's "
            "members one by one, or stop the old etcd for good first"
        )
    async with open_shared_access(new, known.cluster_id) as shared:
        if same is None:
            on_new = await shared.renewing()
            reports = await asyncio.gather(_ask_own(daemon, own), *(_ask(each, identity) for each in others))
            position = load_position(daemon.state)
            check_change(reports, on_new, await shared.stored_log(position), position, force)
        expected = {**await shared.registered(), node_id: own}
        revision = await shared.publish()
        store_access.save(daemon.state, new)
        if not (await _ask_own(daemon, own)).node_id:  # it may be waiting for the old endpoints
            await daemon.processes.stop_all(leave=sorted(daemon.processes.wanted - {"manager"}))
            daemon.start_processes()
        answers = await _answers(shared, revision, expected)
    by_address = {address: answers.get(each) for each, address in expected.items()}
    outcomes = {address: by_address.get(address) for address in sorted({own, *others, *by_address})}
    return StoreChanged(
        updated=tuple(address for address, why_not in outcomes.items() if why_not == ""),
        warnings=tuple(_warning(address, why_not) for address, why_not in outcomes.items() if why_not != ""),
    )


def _manager_on_etcd(daemon: Daemon) -> tuple[HostMembership, NodeIdentity, StoreAccess]:
    if daemon.member is None or daemon.member[1].identity.role is not NodeRole.MANAGER:
        raise FailedPrecondition(daemon.problem or "this host is not a manager; run this on one")
    if (access := store_access.load(daemon.state)) is None:
        raise FailedPrecondition(
            "the managers of this cluster store its state themselves; to move it to etcd, restore a backup with "
            "`covey cluster restore --store`"
        )
    return *daemon.member, access


async def _ask_own(daemon: Daemon, address: str) -> ManagerReport:
    try:
        return _report(address, await local_manager.status(daemon.run, local=True))
    except (CoveyError, OSError):  # it does not run, or cannot open its log
        return ManagerReport(address)


async def _ask(address: str, identity: NodeIdentity) -> ManagerReport:
    request = control_pb2.GetClusterStatusRequest(local=True)
    try:
        async with connect_control(address, identity) as channel:
            return _report(
                address, await channel.call(ControlService.get_cluster_status, request, ASK_TIMEOUT_S)
            )
    except CoveyError:
        return ManagerReport(address, silent=not await _is_closed(address))


def _report(address: str, status: ClusterStatus | control_pb2.GetClusterStatusResponse) -> ManagerReport:
    recent = 0 <= status.leader_silent_ms < limits.etcd_lease_ttl_s * 1000  # since etcd's last answer
    return ManagerReport(
        address,
        status.answered_by,
        reaches_etcd=status.has_quorum or recent,
        applied_index=status.applied_index,
    )


async def _is_closed(address: str) -> bool:
    """Whether the host says that nothing listens at an address, as when its manager cannot open the log."""
    try:
        async with asyncio.timeout(ASK_TIMEOUT_S):
            _, writer = await asyncio.open_connection(
                *addresses.manager_address(address, limits.control_port)
            )
    except OSError as error:
        return isinstance(error, ConnectionRefusedError)
    writer.transport.abort()
    return False


async def _answers(shared: SharedAccess, revision: int, expected: Mapping[str, str]) -> dict[str, str]:
    """Wait for the answers of these managers, and give those that came in time."""
    poll, answers = Poll(ANSWERS_CHECK_S, limits.manager_ready_ms / 1000), dict[str, str]()
    while not expected.keys() <= answers.keys() and await poll.again():
        with contextlib.suppress(CoveyError):  # the change is made; who has not answered is named
            answers = await shared.answers(revision)
    return answers


def _warning(address: str, why_not: str | None) -> str:
    if why_not:
        return f"the manager at {address} cannot use them, and keeps trying: {why_not}"
    return (
        f"the manager at {address} has not confirmed the change. It applies the change once it runs this "
        "release and reaches etcd; if it cannot reach etcd, run this command there, too"
    )
