"""The notes of the status: what is worth knowing of a cluster, but no problem. A sentence each."""

from collections.abc import Iterable, Iterator

from covey import limits
from covey.client.views import Reachability
from covey.feature_level import CLOSED_INGRESS, STRICT_CONFINEMENT, VOLUME_LOCATIONS
from covey.identity.certificates import load_root, utc_ns
from covey.model.address import tell_manager_command
from covey.model.names import listed, node_name
from covey.model.objects import Cluster, Node, Revision, Task
from covey.model.quantity import duration_text
from covey.model.root_rotation import progress_text
from covey.model.states import NodeState, TaskState
from covey.problems.manager_facts import ClusterFacts
from covey.version_gate import older
from manager.store.view import View

_DAY_NS = 24 * 3_600 * 1_000_000_000


def notes_on(cluster: Cluster | None) -> tuple[str, ...]:
    """Return what people should know of a cluster that an earlier release created. Nothing is wrong with it."""
    if cluster is None or cluster.spec.data_wait is not None:
        return ()
    if cluster.feature_level < VOLUME_LOCATIONS.level:
        return (
            "tasks with volumes can start on another node, with an empty volume; they return to their data once all "
            "managers run this release",
        )
    return (
        "tasks with volumes fail over to another node, with an empty volume, when their node is drained or "
        f"cannot run them for {duration_text(limits.data_wait_ns)}; to have services with one replica wait "
        "for their data, run `covey cluster update --data-wait auto`",
    )


def notes_on_ingress(cluster: Cluster | None, nodes: Iterable[Node]) -> Iterator[str]:
    """Say that the ingress network is open, unless somebody chose that, or which nodes are too old to close it."""
    if cluster is None:
        return
    too_old = sorted(node_name(node) for node in nodes if _cannot_close(node))
    if cluster.spec.closed_ingress is None:
        when = (
            ""
            if cluster.feature_level >= CLOSED_INGRESS.level and not too_old
            else "upgrade all nodes, and then "
        )
        yield (
            "the ingress network is open: tasks with published ports or routes reach all ports of each other there; to "
            f"close it, {when}run `covey cluster update --ingress closed`"
        )
    elif cluster.spec.closed_ingress and too_old:
        yield (
            "the ingress network is not fully closed: nodes of an earlier release do not enforce that, so their tasks "
            f"can reach all ports of other tasks there, and be reached; upgrade or remove {listed(too_old)}"
        )


def _cannot_close(node: Node) -> bool:
    """Tell whether a node's agent is too old. One that has never described itself runs no task."""
    return bool(node.description.data_address) and node.description.feature_level < CLOSED_INGRESS.level


def notes_on_confinement(view: View) -> Iterator[str]:
    """Say that confinement is not strict, unless somebody chose that, or which nodes and services still lack it."""
    too_old = older(STRICT_CONFINEMENT, (each for each in view.all(Node) if each.description.data_address))
    for cluster in view.all(Cluster):
        if cluster.spec.strict_confinement is None:
            is_ready = cluster.feature_level >= STRICT_CONFINEMENT.level and not too_old
            yield (
                "containers can make system calls that Docker refuses, such as for new namespaces; to refuse them, "
                f"{'' if is_ready else 'upgrade all nodes, and then '}run `covey cluster update --confinement strict`"
            )
        if cluster.spec.strict_confinement and too_old:
            yield f"nodes of an earlier release lack strict confinement; upgrade or remove {listed(too_old)}"
        if cluster.spec.strict_confinement and (names := _with_legacy_tasks(view)):
            yield (
                f"tasks of {listed(names)} still run with legacy confinement; replace them with `covey service update "
                "--force NAME`, or `covey restart NAME` for a single container"
            )


def _with_legacy_tasks(view: View) -> list[str]:
    tasks = (each for each in view.all(Task) if not each.strict_confinement)
    ids = {each.revision_id for each in tasks if each.status.state is TaskState.RUNNING}
    return sorted({revision.spec.name for id in ids if (revision := view.get(Revision, id)) is not None})


def notes_on_moved_manager(nodes: Iterable[Node], facts: ClusterFacts) -> Iterator[str]:
    """Say what to do if no other node has found the only manager. They cannot learn a new address by themselves."""
    states = {node.status.state for node in nodes if node.id != facts.answered_by}
    if len(facts.managers) == 1 and states == {NodeState.DOWN}:
        command = tell_manager_command(facts.managers[0].address)
        yield f"all other nodes are down; if this manager's address has changed, run `{command}` on each"


def notes_on_autolock(cluster: Cluster | None, facts: ClusterFacts) -> Iterator[str]:
    """Say which managers may be locked, and if a key waits to be shown. A locked manager cannot say so to others."""
    if cluster is None:
        return
    missing = [manager for manager in facts.managers if manager.reachability is Reachability.UNREACHABLE]
    if cluster.unlock_keys.current and missing:
        names = ", ".join(map(str, missing))
        yield f"autolock is on, so a manager that has restarted is locked; if {names} did, run `covey unlock` there"
    if cluster.unlock_keys.offered:
        until = "keep the previous one" if cluster.unlock_keys.current else "are not protected"
        yield f"nobody has been shown the new unlock key yet, and until then managers {until}; run `covey unlock-key`"


def notes_on_root(view: View, now_ns: int) -> Iterator[str]:
    """Say how far a rotation is, or that one is due."""
    for cluster in view.all(Cluster):
        if cluster.root_rotation.in_progress:
            yield f"the root certificate is being rotated; {progress_text(cluster, list(view.all(Node)))}"
        elif cluster.root_ca.certificate_pem:
            end = load_root(cluster.root_ca.certificate_pem.encode()).not_valid_after_utc
            if utc_ns(end) - now_ns < limits.root_expiry_note_days * _DAY_NS:
                yield (
                    f"the root certificate expires on {end:%Y-%m-%d}, and then no node can "
                    "connect; replace it before then: covey cluster ca --rotate"
                )
