"""The initial state of a cluster, and its first manager: made by `covey init`, or restored from a backup.

Pure, except that keys and ids are random, and that a backup is read from its file.
"""

from collections.abc import Iterable, Sequence
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from pathlib import Path
from random import Random

from msgspec import Struct
from msgspec.structs import replace

from covey import limits
from covey.errors import Corrupt, InvalidArgument
from covey.feature_level import FEATURE_LEVEL
from covey.identity import (
    Identity,
    NodeIdentity,
    RootAuthority,
    create_request,
    create_root,
    node_id_of,
    root_digest,
    sign_request,
)
from covey.ids import new_id
from covey.model.cluster.bootstrap import ClusterBootstrap, ClusterContent
from covey.model.cluster.root_rotation import certificates_pem, trusted_roots
from covey.model.networks.addressing import DEFAULT_POOLS, UPPER_POOL
from covey.model.networks.encryption import protected
from covey.model.objects import Cluster, JoinSecrets, Network, Node, NodeDescription, RootCa, UnlockKeys
from covey.model.specs import ClusterSpec, DataWait, IpamConfig, NetworkSpec, NodeSpec
from covey.model.states import Availability, NodeRole

INGRESS_NAME = "ingress"
_VXLAN_PORTS = range(1024, 49_152)  # as in Docker Swarm: neither privileged nor ephemeral
# The first networks of the default pool get their subnets here, where many providers have their private networks.
_FIRST_SUBNETS = IPv4Network("10.0.0.0/12")


class NewCluster(Struct, frozen=True):
    """A new cluster: the initial content of its store, and the first manager's identity."""

    bootstrap: ClusterBootstrap
    identity: NodeIdentity


def pools_beside(pools: Sequence[str], host_addresses: Iterable[str]) -> Sequence[str]:
    """Return the given pools, with another default for IPv4 if the usual one would hide the host's network."""
    own = [ip_address(each) for each in host_addresses]
    if any(":" not in each for each in pools) or any(each in IPv4Network(UPPER_POOL) for each in own):
        return pools
    return (*pools, UPPER_POOL) if any(each in _FIRST_SUBNETS for each in own) else pools


def cluster_spec(
    pools: Sequence[str], subnet_prefix_length: int, vxlan_port: int, **settings: int
) -> ClusterSpec:
    """Check the options of `covey init`. Empty values and 0 mean the defaults.

    `settings` are further fields, such as `heartbeat_period_ms`.
    """
    given = [_pool(text) for text in pools]
    networks = [pool for pool in given if isinstance(pool, IPv4Network)] or [
        IPv4Network(limits.address_pool_default)
    ]
    of_ipv6 = [pool for pool in given if isinstance(pool, IPv6Network)]
    longest = limits.subnet_prefix_length_ipv6_max
    for narrow in of_ipv6:
        if narrow.prefixlen > longest:
            raise InvalidArgument(
                f"--default-addr-pool {narrow} is too small for a network; use an IPv6 pool of /{longest} or larger"
            )
    for at, one in enumerate(given):
        for other in given[:at]:
            if one.overlaps(other):
                raise InvalidArgument(
                    f"--default-addr-pool {one} overlaps {other}; use pools that do not overlap"
                )
    length = subnet_prefix_length or limits.subnet_prefix_length
    for pool in networks:
        if not pool.prefixlen <= length <= pool.max_prefixlen - 2:
            raise InvalidArgument(
                f"--default-addr-pool-mask-length {length} does not fit the pool {pool}; "
                f"use {pool.prefixlen} to {pool.max_prefixlen - 2}"
            )
    port = vxlan_port or limits.vxlan_port
    if port not in _VXLAN_PORTS:
        raise InvalidArgument(
            f"--data-path-port {port} is not between {_VXLAN_PORTS[0]} and {_VXLAN_PORTS[-1]}"
        )
    spec = ClusterSpec(
        address_pools=tuple(map(str, networks)),
        subnet_prefix_length=length,
        vxlan_port=port,
        address_pools_ipv6=tuple(map(str, of_ipv6)),
    )
    spec = replace(spec, **settings)
    from manager.control.clusters import check_cluster

    check_cluster(spec)
    return spec


def with_default_encryption(spec: ClusterSpec, *, on_vpn: bool) -> ClusterSpec:
    """Encrypt all networks, unless the user has chosen, or the first node's data path is a VPN, which does that."""
    if spec.encrypt_networks is not None:
        return spec
    return replace(spec, encrypt_networks=not on_vpn, over_vpn=on_vpn or None)


def create_cluster(
    spec: ClusterSpec,
    key_pem: bytes,
    node_name: str,
    availability: Availability,
    rng: Random,
    now_ns: int,
    unlock_key: str = "",
) -> NewCluster:
    """Create a cluster with one manager. `rng` must be unpredictable, because it makes the join secrets."""
    cluster_id = new_id(rng)
    root = create_root(cluster_id, now_ns)
    request = create_request(key_pem)
    identity = Identity(node_id_of(request), cluster_id, NodeRole.MANAGER)
    certificate = sign_request(root, request, identity, now_ns, spec.node_certificate_ns)
    cluster = Cluster(
        id=cluster_id,
        spec=replace(
            spec,
            data_wait=None if spec.data_wait == DataWait() else spec.data_wait,
            autolock=bool(unlock_key) or None,
            closed_ingress=True,
            strict_confinement=True,
        ),
        unlock_keys=UnlockKeys(current=unlock_key),
        feature_level=FEATURE_LEVEL,
        volumes_migrated=True,
        root_ca=RootCa(
            certificate_pem=root.certificate_pem.decode(),
            key_pem=root.key_pem.decode(),
            digest=root_digest(root.certificate_pem),
        ),
        join_secrets=JoinSecrets(worker=new_id(rng), manager=new_id(rng)),
    )
    node = Node(
        id=identity.node_id,
        spec=NodeSpec(role=NodeRole.MANAGER, availability=availability),
        description=NodeDescription(hostname=node_name),
        role=NodeRole.MANAGER,
    )
    bootstrap = ClusterBootstrap(cluster=cluster, node=node, ingress=_ingress(spec, new_id(rng)))
    return NewCluster(bootstrap, NodeIdentity.of(key_pem, certificate, root.certificate_pem))


def _ingress(spec: ClusterSpec, network_id: str) -> Network:
    """Return the network of the routing mesh. If the user chose address pools, its subnet comes from them."""
    of_default_pools = spec.address_pools in DEFAULT_POOLS
    ipam = (IpamConfig(subnet=limits.ingress_subnet_default),) if of_default_pools else ()
    ingress = NetworkSpec(name=INGRESS_NAME, ingress=True, ipam=ipam)
    return protected(Network(id=network_id, spec=ingress), spec)


def _pool(text: str) -> IPv4Network | IPv6Network:
    try:
        return ip_network(text)
    except ValueError as error:
        raise InvalidArgument(
            f"--default-addr-pool {text!r} is not a network such as 10.20.0.0/16 or fd00:1::/48: {error}"
        ) from None


class RestoredCluster(Struct, frozen=True):
    """A restored cluster: the content of its store, and this host's identity, signed with the root key in the
    backup.
    """

    content: ClusterContent
    identity: NodeIdentity


def restore_cluster(
    path: Path, passphrase: str, key_pem: bytes, node_name: str, now_ns: int
) -> RestoredCluster:
    """Read a backup and make this host the manager of its cluster.

    A host that still has its key from that cluster is the same node again. Any other host is a new node. Raises
    `InvalidArgument` if the file is not a backup, or not complete, or if the passphrase is not right for it.
    """
    from manager.backups.runner import archive
    from manager.group.bootstrap.content import restored_content as content_restored

    try:
        backup = archive.open_archive(path, passphrase)
        objects = backup.objects()
        cluster = archive.check_content(backup, objects)
    except Corrupt as error:
        # the user chose this file, so this is an invalid argument
        raise InvalidArgument(str(error)) from error
    request = create_request(key_pem)
    identity = Identity(node_id_of(request), cluster.id, NodeRole.MANAGER)
    root = RootAuthority(cluster.root_ca.certificate_pem.encode(), cluster.root_ca.key_pem.encode())
    certificate = sign_request(root, request, identity, now_ns, cluster.spec.node_certificate_ns)
    return RestoredCluster(
        content_restored(cluster, objects, identity.node_id, node_name, now_ns),
        NodeIdentity.of(key_pem, certificate, certificates_pem(trusted_roots(cluster)).encode()),
    )
