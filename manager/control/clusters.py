"""Changes the settings of the cluster."""

from msgspec.structs import replace

from covey.errors import Conflict, FailedPrecondition, Unavailable
from covey.identity.unlock_keys import new_unlock_key
from covey.model.cluster.pause import paused_work
from covey.model.names import node_name
from covey.model.networks.encryption import ENCRYPT_COMMAND, PLAIN_COMMAND
from covey.model.nodes.refused_nodes import nodes_ahead
from covey.model.objects import Cluster, Node, UnlockKeys
from covey.model.specs import ClusterSpec, DataWait, RouteSettings
from covey.validation.errors import check_bounds, check_labels, invalid
from covey.validation.routes import check_route_settings
from manager.allocator.routes import check_proxy_ports
from manager.backups.destination import with_backup_settings
from manager.group.bootstrap.epoch import next_epoch
from manager.images.tag_checks import forget_answers
from manager.notifications.receivers import with_notify_settings
from manager.store.draft import Draft
from manager.store.lookup import find_cluster, get_cluster
from manager.volumes import doubts

_FIXED = {
    "default-addr-pool": "address_pools",
    "default-addr-pool-mask-length": "subnet_prefix_length",
    "default-addr-pool (IPv6)": "address_pools_ipv6",
    "data-path-port": "vxlan_port",
}


def accept_loss(draft: Draft, now_ns: int) -> list[str]:
    """Begin a new epoch, which the nodes that are ahead of the log follow. Returns their names."""
    cluster = find_cluster(draft)
    ahead = nodes_ahead(draft.all(Node), cluster.epoch) if cluster is not None else []
    if cluster is None or not ahead:
        raise FailedPrecondition(
            "no node has seen changes that the managers lack, so there is no loss to accept"
        )
    draft.put(replace(cluster, epoch=next_epoch(cluster.epoch, now_ns)))
    if cluster.volumes_migrated:
        doubts.doubt_all(draft)
    return sorted(node_name(node) for node in ahead)


def resume(draft: Draft) -> list[str]:
    """End the pause after a restore. Returns what it held back."""
    cluster = get_cluster(draft)
    draft.put(replace(cluster, is_paused=False))
    return paused_work(cluster)


def update_cluster(draft: Draft, version: int, spec: ClusterSpec) -> Cluster:
    """Change the settings of the cluster. Some are fixed when it is created."""
    present = find_cluster(draft)
    if present is None:
        raise Unavailable("the cluster is still being created; try again in a moment")
    if present.meta.version != version:
        raise Conflict("the cluster's settings changed since they were read; repeat the command")
    for field, name in _FIXED.items():
        old, new = _text(getattr(present.spec, name)), _text(getattr(spec, name))
        if new != old:
            raise invalid(
                field, new, f"cannot replace {old!r}: it is fixed when a cluster is created; keep it"
            )
    if spec.encrypt_networks not in (None, bool(present.spec.encrypt_networks)):
        command = ENCRYPT_COMMAND if spec.encrypt_networks else PLAIN_COMMAND
        raise FailedPrecondition(f"an update of the settings cannot change encrypt_networks; run `{command}`")
    spec = replace(spec, encrypt_networks=present.spec.encrypt_networks, over_vpn=present.spec.over_vpn)
    check_cluster(spec)
    if spec.data_wait is None:
        spec = replace(spec, data_wait=present.spec.data_wait)
    elif spec.data_wait == DataWait():  # `auto`
        spec = replace(spec, data_wait=None)
    if spec.closed_ingress is None:
        spec = replace(spec, closed_ingress=present.spec.closed_ingress)
    if spec.strict_confinement is None:
        spec = replace(spec, strict_confinement=present.spec.strict_confinement)
    autolock = present.spec.autolock if spec.autolock is None else spec.autolock
    keys = present.unlock_keys if autolock else UnlockKeys()
    if autolock and not present.spec.autolock:
        keys = UnlockKeys(offered=new_unlock_key())
    spec = replace(spec, autolock=autolock or None, docker=spec.docker or present.spec.docker)
    spec = replace(spec, routes=_route_settings(draft, spec.routes, present.spec.routes))
    after_ns = present.spec.rebalance_after_ns if spec.rebalance_after_ns is None else spec.rebalance_after_ns
    spec = replace(spec, rebalance_after_ns=after_ns or None)
    denies = spec.new_node_routes_denied
    denies = present.spec.new_node_routes_denied if denies is None else denies
    spec = replace(spec, new_node_routes_denied=denies or None)
    if spec.refuse_risky_changes is None:
        spec = replace(spec, refuse_risky_changes=present.spec.refuse_risky_changes)
    spec = with_notify_settings(draft, spec, present.spec)
    spec = with_backup_settings(draft, spec, present)
    changed = _with_image_checks(draft, replace(present, spec=spec, unlock_keys=keys), present.spec)
    draft.touch(changed)  # also an update without changes raises the version, as with Docker
    return changed


def _with_image_checks(draft: Draft, cluster: Cluster, before: ClusterSpec) -> Cluster:
    """Keep the setting if a client leaves it out. Once it is off, the next check is due as soon as it is on again."""
    if cluster.spec.image_checks is None:
        return replace(cluster, spec=replace(cluster.spec, image_checks=before.image_checks))
    if cluster.spec.image_checks:
        return cluster
    forget_answers(draft)
    return replace(cluster, images_checked_ns=0)


def _route_settings(
    draft: Draft, asked: RouteSettings | None, present: RouteSettings | None
) -> RouteSettings | None:
    """Return the settings to store. What a client leaves out stays."""
    if asked is None or asked == present:
        return present
    check_proxy_ports(draft, asked)
    if asked.proxy_protocol is None:
        return replace(asked, proxy_protocol=present.proxy_protocol if present else None)
    return asked if asked.proxy_protocol.subnets else replace(asked, proxy_protocol=None)


def offer_unlock_key(draft: Draft) -> UnlockKeys:
    """Make a new unlock key. Managers keep the one they have until `confirm_unlock_key`."""
    cluster = get_cluster(draft)
    if not cluster.spec.autolock:
        raise FailedPrecondition(
            "cannot rotate the unlock key, because autolock is off; turn it on with `covey cluster update --autolock`"
        )
    keys = replace(cluster.unlock_keys, offered=new_unlock_key())
    draft.put(replace(cluster, unlock_keys=keys))
    return keys


def confirm_unlock_key(draft: Draft, key: str) -> None:
    """Have the managers use the offered key, which somebody has been shown."""
    cluster = get_cluster(draft)
    if key and key == cluster.unlock_keys.offered:
        draft.put(replace(cluster, unlock_keys=UnlockKeys(current=key)))
    elif key != cluster.unlock_keys.current:
        raise FailedPrecondition(
            "somebody has rotated the key or turned autolock off meanwhile, so this key is not in use; "
            "run `covey unlock-key` again"
        )


def _text(value: int | tuple[str, ...]) -> int | str:
    return ", ".join(value) if isinstance(value, tuple) else value


def check_cluster(spec: ClusterSpec) -> None:
    """Check the settings that can be changed."""
    check_bounds(spec)
    if spec.docker:
        check_labels("label", spec.docker.labels)
    if spec.routes:
        check_route_settings(spec.routes)
