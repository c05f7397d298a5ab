"""Serves the NodeDaemon service on `RUN/covey.sock` by the operations of `Daemon`."""

# shell: serves coveyd's local socket

from pathlib import Path

from covey.errors import FailedPrecondition, InvalidArgument
from covey.feature_level import FEATURE_LEVEL
from covey.identity.unlock_keys import new_unlock_key
from covey.io.interfaces import addresses_by_interface
from covey.model.states import Availability, NodeRole
from covey.v1 import node_pb2, types_pb2
from covey.version import VERSION
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import NodeDaemonService

from . import lock_operations, manager_operations, moves, rejoin
from .addresses import own_addresses
from .daemon import Daemon
from .host_addresses import Wanted
from .membership import clone_problem, node_config
from .new_cluster import cluster_spec, pools_beside
from .store_options import store_access_from
from .supervisor import Child, ChildState

_SETTINGS = ("task_history_per_slot", "heartbeat_period_ms", "node_certificate_ns", "tunnel_rotation_ns")


class DaemonServer:
    """Converts requests and responses, and decides nothing."""

    def __init__(self, daemon: Daemon) -> None:
        self._daemon = daemon
        self._key_follower = lock_operations.KeyFollower(daemon)

    def bindings(self) -> list[BoundMethod]:
        """Return the methods that the local socket serves."""
        return [
            bind(NodeDaemonService.init, self.init),
            bind(NodeDaemonService.join, self.join),
            bind(NodeDaemonService.leave, self.leave),
            bind(NodeDaemonService.info, self.info),
            bind(NodeDaemonService.force_new_cluster, self.force_new_cluster),
            bind(NodeDaemonService.restore, self.restore),
            bind(NodeDaemonService.set_address, self.set_address),
            bind(NodeDaemonService.follow_membership, self.follow_membership),
            bind(NodeDaemonService.set_store, self.set_store),
            bind(NodeDaemonService.unlock, self.unlock),
            bind(NodeDaemonService.follow_unlock_key, self.follow_unlock_key),
        ]

    async def init(self, request: node_pb2.InitRequest, caller: Caller) -> node_pb2.InitResponse:
        """Create a cluster with this host as its manager."""
        settings = {name: getattr(request, name) for name in _SETTINGS if request.HasField(name)}
        if request.encrypt_networks and request.plain_networks:
            raise InvalidArgument(
                "--encrypt-networks and --plain-networks contradict each other; give one of them"
            )
        if request.encrypt_networks or request.plain_networks:
            settings["encrypt_networks"] = request.encrypt_networks
        if request.refuse_risky_changes or request.warn_of_risky_changes:
            settings["refuse_risky_changes"] = request.refuse_risky_changes
        own = set(own_addresses(addresses_by_interface()).values())
        preferred = request.preferred_address if len(own) > 1 and not request.listen_address else ""
        pools = pools_beside(request.address_pools, own)
        spec = cluster_spec(pools, request.subnet_prefix_length, request.vxlan_port, **settings)
        availability = _availability(request.availability)
        access = store_access_from(request.store) if request.HasField("store") else None
        unlock_key = new_unlock_key() if request.autolock else ""
        token = await self._daemon.exclusively(
            "`covey init`",
            lambda: self._daemon.init(
                spec,
                request.advertise_address or preferred,
                request.data_address,
                availability,
                access,
                unlock_key=unlock_key,
                listen_address=request.listen_address,
            ),
        )
        node_id, cluster_id, _ = self._ids()
        return node_pb2.InitResponse(
            cluster_id=cluster_id, node_id=node_id, worker_token=token, unlock_key=unlock_key
        )

    async def join(self, request: node_pb2.JoinRequest, caller: Caller) -> node_pb2.JoinResponse:
        """Make this host a node of a cluster."""
        availability = _availability(request.availability)
        given = (request.token, request.address, request.advertise_address, request.data_address)
        is_member = rejoin.is_member(self._daemon)
        joined = await self._daemon.exclusively(
            "`covey join`",
            lambda: (
                rejoin.rejoin(self._daemon, *given, request.listen_address)
                if is_member
                else self._daemon.join(*given, availability, listen_address=request.listen_address)
            ),
        )
        identity = joined.identity
        role = types_pb2.NodeRole.Name(identity.role)
        return node_pb2.JoinResponse(
            cluster_id=identity.cluster_id, node_id=identity.node_id, role=role, rejoined=is_member
        )

    async def leave(self, request: node_pb2.LeaveRequest, caller: Caller) -> node_pb2.LeaveResponse:
        """Remove this host from its cluster."""
        await self._daemon.exclusively(
            "`covey leave`", lambda: manager_operations.leave(self._daemon, request.force)
        )
        return node_pb2.LeaveResponse()

    async def info(self, request: node_pb2.InfoRequest, caller: Caller) -> node_pb2.InfoResponse:
        """Return the state of this host and of its processes."""
        node_id, cluster_id, role = self._ids()
        brief = node_pb2.InfoResponse(
            node_id=node_id,
            cluster_id=cluster_id,
            role=types_pb2.NodeRole.Name(role),
            locked=self._daemon.locked is not None and bool(self._daemon.problem),
        )
        if request.brief and node_id:
            return brief
        member = self._daemon.known
        known = member[0] if member else None
        info = node_pb2.InfoResponse(
            version=VERSION,
            feature_level=FEATURE_LEVEL,
            node_name=self._daemon.settings.node_name,
            managers=known.managers if known else (),
            advertise_address=known.advertise_address if known else "",
            processes=[_process(child) for child in self._daemon.processes.children()],
            under_way=self._daemon.under_way,
            problem=self._daemon.problem
            or self._daemon.certificate_problem()
            or clone_problem(self._daemon.run)
            or self._daemon.disk_problem(),
            address_problem=self._daemon.address_problem(),
            data_address=known.data_address if known else "",
            local_data_address=known.local_data_address if known else "",
            join_refusal=node_config(self._daemon.settings, *member).join_refusal if member else "",
            lock_notes=self._daemon.lock_notes,
        )
        info.MergeFrom(brief)
        return info

    async def force_new_cluster(
        self, request: node_pb2.ForceNewClusterRequest, caller: Caller
    ) -> node_pb2.ForceNewClusterResponse:
        """Make this manager the only one of its cluster."""
        await self._daemon.exclusively(
            "`covey init --force-new-cluster`",
            lambda: manager_operations.force_new_cluster(self._daemon, request.advertise_address),
        )
        node_id, cluster_id, _ = self._ids()
        return node_pb2.ForceNewClusterResponse(cluster_id=cluster_id, node_id=node_id)

    async def restore(self, request: node_pb2.RestoreRequest, caller: Caller) -> node_pb2.RestoreResponse:
        """Restore a cluster from a backup, with this host as its only manager."""
        access = store_access_from(request.store) if request.HasField("store") else None
        await self._daemon.exclusively(
            "`covey cluster restore`",
            lambda: manager_operations.restore(
                self._daemon,
                Path(request.path),
                request.passphrase,
                request.advertise_address,
                request.data_address,
                access,
            ),
        )
        node_id, cluster_id, _ = self._ids()
        return node_pb2.RestoreResponse(cluster_id=cluster_id, node_id=node_id)

    async def set_address(
        self, request: node_pb2.SetAddressRequest, caller: Caller
    ) -> node_pb2.SetAddressResponse:
        """Change the addresses under which other nodes reach this one."""
        wanted = Wanted(request.advertise_address, request.data_address, request.listen_address)
        if not any(wanted) and not request.manager_address:
            raise FailedPrecondition("the new address is missing")
        told = await self._daemon.exclusively(
            "an address change", lambda: moves.set_address(self._daemon, wanted, request.manager_address)
        )
        return node_pb2.SetAddressResponse(without_majority=not told)

    async def follow_membership(
        self, request: node_pb2.FollowMembershipRequest, caller: Caller
    ) -> node_pb2.FollowMembershipResponse:
        """Apply the role and the roots that the managers gave this node."""
        role, managers = NodeRole(request.role), tuple(request.managers)
        await self._daemon.exclusively(
            "a role change or a certificate renewal",
            lambda: manager_operations.follow_membership(self._daemon, role, managers, request.trust.roots),
        )
        return node_pb2.FollowMembershipResponse(trust=request.trust)

    async def set_store(self, request: node_pb2.SetStoreRequest, caller: Caller) -> node_pb2.SetStoreResponse:
        """Change the endpoints and credentials of etcd."""
        from . import store_operations

        changed = await self._daemon.exclusively(
            "`covey cluster set-store`",
            lambda: store_operations.set_store(self._daemon, request.store, request.force),
        )
        return node_pb2.SetStoreResponse(updated=changed.updated, warnings=changed.warnings)

    async def unlock(self, request: node_pb2.UnlockRequest, caller: Caller) -> node_pb2.UnlockResponse:
        """Unlock this manager."""
        await self._daemon.exclusively(
            "`covey unlock`", lambda: lock_operations.unlock(self._daemon, request.key)
        )
        return node_pb2.UnlockResponse()

    async def follow_unlock_key(
        self, request: node_pb2.FollowUnlockKeyRequest, caller: Caller
    ) -> node_pb2.FollowUnlockKeyResponse:
        """Apply the cluster's unlock key."""
        await self._key_follower.follow(request.key)
        return node_pb2.FollowUnlockKeyResponse()

    def _ids(self) -> tuple[str, str, int]:
        if self._daemon.known is None:
            return "", "", 0
        identity = self._daemon.known[1].identity
        return identity.node_id, identity.cluster_id, identity.role


def _process(child: Child) -> node_pb2.ProcessInfo:
    return node_pb2.ProcessInfo(
        name=child.name,
        running=child.state is ChildState.RUNNING,
        pid=child.pid,
        restarts=child.restarts,
        last_error=child.last_error,
    )


def _availability(number: int) -> Availability:
    try:
        return Availability(number)
    except ValueError:
        raise InvalidArgument(f"--availability {number} is unknown; use active, pause or drain") from None
