"""Checks, before a host is changed, that its new release will work with those of the other hosts. Pure."""

from collections.abc import Collection, Sequence

from covey.client.views import ClusterStatus
from covey.errors import FailedPrecondition
from covey.feature_level import OLDEST_LEVEL
from covey.model.names import listed
from covey.model.objects import Node
from covey.supported_releases import (
    OLDEST_RELEASE,
    THIS_RELEASE,
    UPGRADE_CLUSTER,
    old_cluster_error,
    old_nodes,
    with_version,
)

from .package_file import is_newer
from .upgrade_order import is_manager, unreachable_managers


def check_levels(
    level: int,
    nodes: Sequence[Node],
    status: ClusterStatus,
    upgraded: Collection[str],
    version: str,
    *,
    together: bool,
) -> list[str]:
    """Refuse to bring the `upgraded` nodes of a cluster of `level` to `version`, or return warnings."""
    if not _refuses_old_hosts(version):
        return []
    old = old_nodes(nodes)
    if not together and (level < OLDEST_LEVEL or any(node.id in upgraded for node in old)):
        raise old_cluster_error(level, nodes)
    left = [node for node in old if node.id not in upgraded]
    if running := [
        each for each in left if is_manager(each, status) and not unreachable_managers([each], status)
    ]:
        raise FailedPrecondition(
            f"upgraded managers change nothing beside {listed(sorted(map(with_version, running)))}, which this command "
            f"would leave out; first upgrade that to {OLDEST_RELEASE}, or demote it with the command of its release"
        )
    return [
        f"{with_version(node)} is left out, so the managers will refuse it until it is upgraded; its tasks keep running"
        for node in left
    ]


def check_new_host(name: str, version: str, manager_version: str) -> None:
    """Refuse to give a host a version with which it could not join."""
    if _refuses_old_hosts(manager_version) and _is_old(version):
        raise FailedPrecondition(
            f"{name} would get Covey {version}, but {OLDEST_RELEASE} is the oldest that this cluster works with; "
            "give a newer --package, or none"
        )
    if _refuses_old_hosts(version) and _is_old(manager_version):
        raise FailedPrecondition(
            f"{name} would get Covey {version}, which does not work in this cluster: its manager runs "
            f"{manager_version}; {UPGRADE_CLUSTER}"
        )


def _is_old(version: str) -> bool:
    return is_newer(f"{OLDEST_RELEASE}.dev0", version)


def _refuses_old_hosts(version: str) -> bool:
    return not is_newer(f"{THIS_RELEASE}.dev0", version)
