"""Operations that concern managers: role changes, leaving, forcing a new cluster and restoring one.

Each operation can be interrupted at any point and repeated. The certificate determines the role of the host. So
a step that changes the certificate comes after everything that must be done before, and `Daemon.recover` does
the rest.
"""

# shell: asks managers, and waits for their answers

import asyncio
import logging
import time
from collections.abc import Sequence
from pathlib import Path

from msgspec.structs import replace

from covey import limits
from covey.errors import CoveyError, FailedPrecondition, Unavailable
from covey.identity import NodeIdentity, node_identity, root_digest
from covey.identity.certificates import find_issuer, load_root, split_roots, utc_ns
from covey.io import files
from covey.io.waiting import Poll
from covey.model.cluster import bootstrap, recovery, store_access
from covey.model.cluster.recovery import RecoveryOrder
from covey.model.cluster.store_access import StoreAccess
from covey.model.states import NodeRole

from . import addresses, autolock, local_manager, manager_client, membership, moves, new_cluster
from .daemon import Daemon
from .host_addresses import Wanted
from .membership import HostMembership

log = logging.getLogger(__name__)


async def follow_membership(
    daemon: Daemon, role: NodeRole, managers: tuple[str, ...], roots: Sequence[str] = ()
) -> None:
    """Apply the role and the roots that the managers gave this node, and save their addresses.

    The role in the certificate decides: the manager process runs as long as it is that of a manager.
    """
    known, identity = daemon.require_member()
    record = replace(known, managers=managers or known.managers)
    if role is not identity.identity.role:
        log.info("this node becomes a %s", role.name.lower())
        renewed = await manager_client.renew(identity, record.managers, role)
        if role is NodeRole.MANAGER:
            addresses.require_manager_ports(record.listen_address)
            await daemon.fetch_store_access(renewed, record.managers)
        await daemon.update_membership(record, renewed)
    elif record != known:
        await daemon.update_membership(record, identity)
    if roots:
        await follow_roots(daemon, roots)


async def leave(daemon: Daemon, force: bool) -> None:
    """Remove this host from its cluster. A manager is demoted first.

    Raises `FailedPrecondition` for the only manager, and if the other managers cannot be reached.
    """
    member = daemon.member
    # A clone would demote the original. One that lacks the original's address has no agent that could be refused.
    is_elsewhere = force and member is not None and not addresses.is_local(member[0].source_address)
    is_clone = is_elsewhere or bool(membership.clone_problem(daemon.run))
    if member is not None and member[1].identity.role is NodeRole.MANAGER and not is_clone:
        try:
            await _leave_group(daemon, *member)
        except CoveyError as error:
            if not force:
                raise
            log.error("leaving the cluster anyway: %s", error)
    await daemon.leave(force)


async def _leave_group(daemon: Daemon, known: HostMembership, identity: NodeIdentity) -> None:
    node_id = identity.identity.node_id
    try:
        status = await local_manager.status(daemon.run)
    except (CoveyError, OSError) as error:
        if (renewed := await _worker_already(known, identity)) is not None:
            await daemon.update_membership(known, renewed)  # continue an interrupted `covey leave`
            return
        raise Unavailable(
            f"the manager on this host does not answer ({error}), so the others cannot be told that this "
            "node leaves; wait until it answers, demote this node on another manager, or use --force"
        ) from error
    others = tuple(
        manager.address for manager in status.managers if manager.node_id != node_id and manager.address
    )
    if not others:
        raise local_manager.last_manager_error()
    if not status.has_quorum:
        raise FailedPrecondition(
            "the cluster has no quorum, so nothing can be changed; `covey cluster status` "
            "shows what to do. `covey leave --force` leaves without telling the other managers"
        )
    await local_manager.demote(daemon.run, node_id)
    renewed = await _until_worker(identity, others)
    await daemon.update_membership(replace(known, managers=others), renewed)


async def _worker_already(known: HostMembership, identity: NodeIdentity) -> NodeIdentity | None:
    others = tuple(address for address in known.managers if address != known.control_address)
    try:
        return await manager_client.renew(identity, others, NodeRole.WORKER)
    except CoveyError:
        return None


async def _until_worker(identity: NodeIdentity, others: tuple[str, ...]) -> NodeIdentity:
    """Wait until the managers issue a worker's certificate to this node, which means that the demotion is complete."""
    poll = Poll(0.1, limits.demotion_timeout_s)
    while True:
        try:
            return await manager_client.renew(identity, others, NodeRole.WORKER)
        except Unavailable as error:
            if not await poll.again():
                raise Unavailable(
                    f"this node is still a manager after {limits.demotion_timeout_s:g} s "
                    f"({error}); try `covey leave` again"
                ) from error


async def force_new_cluster(daemon: Daemon, advertise_address: str) -> None:
    """Make this manager the only one of its cluster, and keep all its data."""
    known, identity = daemon.require_member()
    if identity.identity.role is not NodeRole.MANAGER:
        raise FailedPrecondition(
            "this node is a worker, which has no cluster state; run this on a manager, or "
            "restore a backup with `covey cluster restore` on a host that is not in a cluster"
        )
    if store_access.load(daemon.state) is not None:
        raise FailedPrecondition(
            "the state of this cluster is in etcd, so a single manager is enough once it can connect to etcd; repair "
            "etcd, run `covey cluster set-store` if it has moved, or restore a backup on a host that is not in a cluster"
        )
    log_file = daemon.state / "manager" / "log.db"
    if not log_file.exists() or not log_file.stat().st_size:
        raise FailedPrecondition(
            f"{log_file} is missing or empty, so this manager has no state; run this on another "
            "manager, or run `covey leave --force` and restore a backup"
        )
    await _require_no_majority(daemon.run)
    record = moves.readdressed(daemon, Wanted(advertise_address))
    await daemon.stop_processes()
    membership.save(daemon.state, replace(record, managers=(record.control_address,)))
    order = RecoveryOrder(cluster_id=known.cluster_id, node_id=identity.identity.node_id)
    path = recovery.path_in(daemon.state)
    files.write_atomic(path, recovery.encode(order))
    daemon.start_processes()
    await local_manager.wait_only_manager(daemon.run, daemon.processes, identity.identity.node_id, path)


async def _require_no_majority(run: Path) -> None:
    """Refuse if the managers have a quorum, because their further changes would be lost.

    A leader needs a moment to notice that it has lost the others.
    """
    poll = Poll(limits.member_silent_ms_max / 10_000, 2 * limits.member_silent_ms_max / 1000)
    while True:
        try:
            status = await local_manager.status(run)
        except (CoveyError, OSError):
            return  # a manager that does not start has no quorum either
        if not status.has_quorum or sum(manager.voter for manager in status.managers) <= 1:
            return
        if not await poll.again():
            raise FailedPrecondition(
                "the cluster has a quorum, so there is no need for this; `covey cluster status` shows which managers "
                "are missing. Start them again, which loses nothing. If they are lost, run `covey node demote`, then "
                "`covey node recover` for their data, and only then `covey node rm`"
            )


async def restore(
    daemon: Daemon,
    path: Path,
    passphrase: str,
    advertise_address: str,
    data_address: str,
    access: StoreAccess | None = None,
) -> None:
    """Restore a cluster from a backup, with this host as its only manager. The host must not be in a cluster.

    With `access`, its state is stored in etcd.
    """
    daemon.require_no_cluster()
    record = daemon.manager_addresses(Wanted(advertise_address, data_address))
    autolock.prepare(daemon.state, "")
    key = node_identity.load_or_create_key(membership.identity_dir(daemon.state))
    made = await asyncio.to_thread(
        new_cluster.restore_cluster, path, passphrase, key, daemon.settings.node_name, time.time_ns()
    )
    if access is not None:
        from manager.store.log.etcd import ping
        from manager.store.log.etcd.io.shared_access import require_unused

        await ping(access)
        await require_unused(access, made.content.cluster.id)
    autolock.prepare(daemon.state, made.content.cluster.unlock_keys.current)
    daemon.save_store_access(access)
    bootstrap.save(daemon.state, made.content)
    first = bootstrap.path_in(daemon.state)
    cluster = made.content.cluster
    record = replace(record, cluster_id=cluster.id, vxlan_port=cluster.spec.vxlan_port)
    daemon.become_node(record, made.identity)
    await local_manager.wait_only_manager(daemon.run, daemon.processes, made.identity.identity.node_id, first)


async def follow_roots(daemon: Daemon, roots: Sequence[str]) -> None:
    """Return once this node trusts the roots with these digests and no others, and the first signed its certificate.

    The managers take the next step when all nodes have returned from here, so anything less is an error.
    """
    if not has_roots(_identity(daemon), roots):
        await daemon.renew()
    identity = _identity(daemon)
    if not has_roots(identity, roots):
        raise Unavailable("the rotation of the root certificate has changed meanwhile")
    for root in map(load_root, split_roots(identity.root_pem)):
        if time.time_ns() < utc_ns(root.not_valid_before_utc):
            raise FailedPrecondition(
                f"the new root is not valid before {root.not_valid_before_utc:%Y-%m-%d %H:%M:%S} UTC; "
                "check the clock of this host"
            )


def has_roots(identity: NodeIdentity, roots: Sequence[str]) -> bool:
    """Tell whether a node trusts exactly the roots with these digests, and has a certificate of the first."""
    trusted = {root_digest(root) for root in split_roots(identity.root_pem)}
    issuer = root_digest(find_issuer(identity.root_pem, identity.certificate_pem))
    return trusted == set(roots) and issuer == roots[0]


def _identity(daemon: Daemon) -> NodeIdentity:
    assert daemon.member is not None, "only a node is told to follow roots"
    return daemon.member[1]
