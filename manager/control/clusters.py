"""Changes the settings of the cluster."""

from msgspec.structs import replace

from covey.errors import Conflict, Unavailable
from covey.model.objects import Cluster
from covey.model.specs import ClusterSpec
from manager.store.draft import Draft

from .validation_errors import check_bounds, invalid

_FIXED = {
    "default-addr-pool": "address_pools",
    "default-addr-pool-mask-length": "subnet_prefix_length",
    "default-addr-pool (IPv6)": "address_pools_ipv6",
    "data-path-port": "vxlan_port",
}


def update_cluster(draft: Draft, version: int, spec: ClusterSpec) -> Cluster:
    """Change the settings of the cluster. Some are fixed when it is created."""
    present = next(iter(draft.all(Cluster)), None)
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
    check_cluster(spec)
    if spec.data_wait is None:  # an older client, which does not know the setting
        spec = replace(spec, data_wait=present.spec.data_wait)
    changed = replace(present, spec=spec)
    draft.put(changed)
    return changed


def _text(value: int | tuple[str, ...]) -> int | str:
    return ", ".join(value) if isinstance(value, tuple) else value


def check_cluster(spec: ClusterSpec) -> None:
    """Check the settings that can be changed."""
    check_bounds(spec)
