"""The notes of the status: what is worth knowing of a cluster, but no problem. A sentence each."""

from collections.abc import Iterable, Iterator

from covey import limits
from covey.client.views import Reachability
from covey.identity.certificates import load_root, utc_ns
from covey.model.address import tell_manager_command
from covey.model.cluster.root_rotation import progress_text
from covey.model.names import listed
from covey.model.objects import Cluster, Node, Revision, Task
from covey.model.states import NodeState, TaskState
from covey.problems.manager_facts import ClusterFacts
from manager.store.lookup import find_cluster
from manager.store.view import View

_DAY_NS = 24 * 3_600 * 1_000_000_000


def notes_on_confinement(view: View) -> Iterator[str]:
    """Say which services still lack strict confinement, unless somebody chose the legacy one."""
    cluster = find_cluster(view)
    if cluster is None or cluster.spec.strict_confinement is False:
        return
    if names := _with_legacy_tasks(view):
        remedy = (
            "replace them with `covey service update --force NAME`, or `covey restart NAME` for a single container"
            if cluster.spec.strict_confinement
            else "a service becomes strict with the next update that changes its tasks, and a single container when "
            "it is created again"
        )
        yield f"tasks of {listed(names)} still run with legacy confinement; {remedy}"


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
