"""Calls coveyd: joining a host to a cluster, and leaving it."""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from covey import limits
from covey.errors import FailedPrecondition
from covey.feature_level import ENCRYPTION_SWITCH, OLDEST_LEVEL
from covey.model.objects import Part
from covey.model.states import Availability, NodeRole
from covey.v1 import node_pb2 as pb
from covey.v1 import types_pb2
from covey.wire.codec import from_message
from covey.wire.metadata import Metadata, user_metadata
from covey.wire.services import NodeDaemonService

from .connection import open_socket
from .host import Host

if TYPE_CHECKING:
    from covey.wire.channel import Channel

_FOUNDING_S = limits.membership_timeout_s + limits.manager_starting_ms / 1000


class Initialised(Part, frozen=True):
    """A new cluster, the token for workers, and with autolock the unlock key."""

    cluster_id: str = ""
    node_id: str = ""
    worker_token: str = ""
    unlock_key: str = ""


class StoreOptions(Part, frozen=True):
    """An etcd cluster for the cluster state. Files are absolute paths on the host of coveyd."""

    url: str
    ca_file: str = ""
    certificate_file: str = ""
    key_file: str = ""
    username: str = ""
    password_file: str = ""
    prefix: str = ""


class StoreChanged(Part, frozen=True):
    """The addresses of the managers that use the new endpoints and credentials, and a warning for each other one."""

    updated: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()


class Joined(Part, frozen=True):
    """This host as a node. Its role depends on the token, unless it has `rejoined` as the node that it was."""

    cluster_id: str = ""
    node_id: str = ""
    role: NodeRole = NodeRole.WORKER
    rejoined: bool = False


class NodeOfCluster(Part, frozen=True):
    """This host as a member of its cluster."""

    cluster_id: str = ""
    node_id: str = ""


class ProcessInfo(Part, frozen=True):
    """One process that coveyd supervises."""

    name: str = ""
    running: bool = False
    pid: int = 0
    restarts: int = 0
    last_error: str = ""


class DaemonInfo(Part, frozen=True):
    """What coveyd reports about itself. The ids are empty while the host is not in a cluster.

    `under_way` is the operation in progress (such as `covey join`), if there is one. `problem` is why this host cannot
    run as the node that it should be, if it cannot. A `locked` manager waits for the unlock key, and `lock_notes` say
    what is wrong with autolock on this host. Behind a 1:1 NAT, what others send to `data_address` arrives at
    `local_data_address`. `address_problem` names addresses that the host has lost, and `join_refusal` says why no host
    can join this manager.
    """

    version: str = ""
    node_id: str = ""
    cluster_id: str = ""
    node_name: str = ""
    role: NodeRole = NodeRole.WORKER
    managers: tuple[str, ...] = ()
    advertise_address: str = ""
    processes: tuple[ProcessInfo, ...] = ()
    under_way: str = ""
    problem: str = ""
    locked: bool = False
    lock_notes: tuple[str, ...] = ()
    data_address: str = ""
    local_data_address: str = ""
    address_problem: str = ""
    join_refusal: str = ""
    feature_level: int = 0


class DaemonClient:
    """Typed calls to the coveyd of one host."""

    def __init__(self, channel: "Channel") -> None:
        self._channel = channel

    async def init(
        self,
        *,
        advertise_address: str = "",
        listen_address: str = "",
        data_address: str = "",
        address_pools: Sequence[str] = (),
        subnet_prefix_length: int = 0,
        vxlan_port: int = 0,
        availability: Availability = Availability.ACTIVE,
        store: StoreOptions | None = None,
        task_history_per_slot: int | None = None,
        heartbeat_period_ms: int | None = None,
        node_certificate_ns: int | None = None,
        tunnel_rotation_ns: int | None = None,
        autolock: bool = False,
        encrypt_networks: bool = False,
        preferred_address: str = "",
        refuse_risky_changes: bool = False,
        plain_networks: bool = False,
        warn_of_risky_changes: bool = False,
    ) -> Initialised:
        """Create a cluster with this host as its first manager. Empty values and None mean the defaults.

        A host with several addresses advertises `preferred_address`, unless another argument chooses one.
        The networks are encrypted, unless `plain_networks` is set, or they use a VPN and `encrypt_networks` is not.
        Risky changes are refused, unless `warn_of_risky_changes` is set.
        """
        await self._require_options(encrypts_by_default=not encrypt_networks and not plain_networks)
        request = pb.InitRequest(
            advertise_address=advertise_address,
            listen_address=listen_address,
            data_address=data_address,
            address_pools=address_pools,
            subnet_prefix_length=subnet_prefix_length,
            vxlan_port=vxlan_port,
            availability=types_pb2.Availability.Name(availability),
            store=_store_message(store),
            task_history_per_slot=task_history_per_slot,
            heartbeat_period_ms=heartbeat_period_ms,
            node_certificate_ns=node_certificate_ns,
            tunnel_rotation_ns=tunnel_rotation_ns,
            autolock=autolock,
            encrypt_networks=encrypt_networks,
            preferred_address=preferred_address,
            refuse_risky_changes=refuse_risky_changes,
            plain_networks=plain_networks,
            warn_of_risky_changes=warn_of_risky_changes,
        )
        answer = await self._channel.call(NodeDaemonService.init, request, _FOUNDING_S)
        return from_message(answer, Initialised)

    async def _require_options(self, *, encrypts_by_default: bool) -> None:
        """Refuse a coveyd that would ignore options of `init`."""
        if (info := await self.info()).feature_level < OLDEST_LEVEL:
            lacks = "this command"
        elif encrypts_by_default and info.feature_level < ENCRYPTION_SWITCH.level:
            lacks = "encryption by default"
        else:
            return
        raise FailedPrecondition(
            f"coveyd {info.version} does not support {lacks}; upgrade and restart it first"
        )

    async def join(
        self,
        token: str,
        address: str,
        *,
        advertise_address: str = "",
        listen_address: str = "",
        data_address: str = "",
        availability: Availability = Availability.ACTIVE,
    ) -> Joined:
        """Join the cluster of the manager at `address` (host or host:port)."""
        request = pb.JoinRequest(
            token=token,
            address=address,
            advertise_address=advertise_address,
            listen_address=listen_address,
            data_address=data_address,
            availability=types_pb2.Availability.Name(availability),
        )
        answer = await self._channel.call(
            NodeDaemonService.join, request, timeout_s=limits.membership_timeout_s + limits.join_wait_s
        )
        return from_message(answer, Joined)

    async def force_new_cluster(self, *, advertise_address: str = "") -> NodeOfCluster:
        """Make this manager the only one of its cluster, and keep all its data."""
        request = pb.ForceNewClusterRequest(advertise_address=advertise_address)
        method = NodeDaemonService.force_new_cluster
        answer = await self._channel.call(method, request, timeout_s=limits.membership_timeout_s)
        return from_message(answer, NodeOfCluster)

    async def restore(
        self,
        path: Path,
        *,
        advertise_address: str = "",
        data_address: str = "",
        passphrase: str = "",
        store: StoreOptions | None = None,
    ) -> NodeOfCluster:
        """Restore a cluster from the backup at `path`, with this host as its only manager.

        An encrypted backup needs its `passphrase`. With `store`, the state is kept in that etcd.
        """
        request = pb.RestoreRequest(
            path=str(path),
            advertise_address=advertise_address,
            data_address=data_address,
            passphrase=passphrase,
            store=_store_message(store),
        )
        answer = await self._channel.call(
            NodeDaemonService.restore, request, timeout_s=limits.membership_timeout_s
        )
        return from_message(answer, NodeOfCluster)

    async def set_address(
        self,
        *,
        advertise_address: str = "",
        data_address: str = "",
        listen_address: str = "",
        manager_address: str = "",
    ) -> bool:
        """Change the addresses under which other nodes reach this one. Empty ones do not change.

        `manager_address` is where one of its managers is now. Returns False on a manager that reaches too few of the
        others to tell them.
        """
        request = pb.SetAddressRequest(
            advertise_address=advertise_address,
            data_address=data_address,
            listen_address=listen_address,
            manager_address=manager_address,
        )
        answer = await self._channel.call(
            NodeDaemonService.set_address, request, timeout_s=limits.membership_timeout_s
        )
        return not answer.without_majority

    async def set_store(self, store: StoreOptions, *, force: bool = False) -> StoreChanged:
        """Change the endpoints and credentials of the etcd that has the state, for all managers that reach it.

        If the old etcd is gone, `force` accepts an older state, and managers that do not answer.
        """
        request = pb.SetStoreRequest(store=_store_message(store), force=force)
        answer = await self._channel.call(
            NodeDaemonService.set_store, request, timeout_s=limits.membership_timeout_s
        )
        return from_message(answer, StoreChanged)

    async def unlock(self, key: str) -> None:
        """Start a locked manager.

        Raises `InvalidArgument` if this is no key, `Unauthenticated` for a wrong one, and `AlreadyExists` if the host
        is not locked.
        """
        request = pb.UnlockRequest(key=key)
        await self._channel.call(NodeDaemonService.unlock, request, timeout_s=limits.membership_timeout_s)

    async def leave(self, force: bool = False) -> None:
        """Remove this host from its cluster, and stop its tasks."""
        request = pb.LeaveRequest(force=force)
        await self._channel.call(NodeDaemonService.leave, request, timeout_s=limits.membership_timeout_s)

    async def info(self, *, brief: bool = False) -> DaemonInfo:
        """Return the state of coveyd and of this node. For `brief`, see `InfoRequest`."""
        answer = await self._channel.call(NodeDaemonService.info, pb.InfoRequest(brief=brief))
        return from_message(answer, DaemonInfo)


def _store_message(store: StoreOptions | None) -> pb.StoreOptions | None:
    return None if store is None else pb.StoreOptions(**msgspec.structs.asdict(store))


@asynccontextmanager
async def connect_daemon(host: Host) -> AsyncIterator[DaemonClient]:
    """Connect to coveyd on `host`. Raises Unavailable with the remedy if it does not run."""
    if host.remote is None:
        host.check_daemon()
    async with open_socket(host, "coveyd") as channel:
        yield DaemonClient(channel.with_metadata(Metadata(user_metadata(host.user))))
