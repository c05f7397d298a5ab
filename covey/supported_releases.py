"""Which hosts and commands are too old to work with this release, and what people are told of them. Pure."""

from collections.abc import Iterable

from covey.errors import FailedPrecondition
from covey.feature_level import FEATURE_LEVEL, OLDEST_LEVEL
from covey.model.names import listed, node_name
from covey.model.objects import Node, NodeDescription
from covey.model.reasons import NodeReason


def release_of(level: int) -> str:
    """Return the release that brought a feature level. Programs that tell no level send 0."""
    return f"0.{max(level, 1)}.0"


OLDEST_RELEASE = release_of(OLDEST_LEVEL)
THIS_RELEASE = release_of(FEATURE_LEVEL)
UPGRADE_HOST = f"upgrade that host to {OLDEST_RELEASE} or later"
UPGRADE_CLUSTER = (
    f"upgrade the cluster to {OLDEST_RELEASE} first, or all hosts at once: `covey cluster upgrade --together`"
)


def is_too_old(description: NodeDescription) -> bool:
    """Tell whether an agent is not supported. A node that has never described itself has no version."""
    return bool(description.engine_version) and description.feature_level < OLDEST_LEVEL


def is_refused(node: Node) -> bool:
    """Tell whether the leader has refused a node's agent as too old. Its description is then still that from before."""
    return node.status.reason == NodeReason.TOO_OLD


def old_nodes(nodes: Iterable[Node]) -> list[Node]:
    """Find the nodes that were too old when they last connected."""
    return [node for node in nodes if is_too_old(node.description) or is_refused(node)]


def with_version(node: Node) -> str:
    """Name an old node and its release. Releases up to 0.3.0 report wrong versions, so the level decides."""
    level = node.description.feature_level
    release = release_of(level) if level < OLDEST_LEVEL else f"older than {OLDEST_RELEASE}"
    return f"{node_name(node)} ({release})"


def too_old_text(who: str, level: int) -> str:
    """Say that a host or a command is not supported."""
    return f"{who} runs Covey {release_of(level)}, but {OLDEST_RELEASE} is the oldest that this release works with"


def old_cluster_error(level: int, nodes: Iterable[Node]) -> FailedPrecondition:
    """Return the error of a command for a cluster of `level` that has old hosts."""
    hosts = listed(sorted(map(with_version, old_nodes(nodes))), 20) or f"its managers ({release_of(level)})"
    return FailedPrecondition(
        f"this cluster has hosts that are older than {OLDEST_RELEASE}, the oldest release that this command works "
        f"with. They last reported: {hosts}. Nothing was changed; {UPGRADE_CLUSTER}"
    )


def check_command(level: int) -> None:
    """Refuse a command that is too old. Level 0 is served: it may be somebody's own program."""
    if 0 < level < OLDEST_LEVEL:
        raise FailedPrecondition(
            f"this command is Covey {release_of(level)}, but {OLDEST_RELEASE} is the oldest that the cluster works with; "
            "install a newer command"
        )
