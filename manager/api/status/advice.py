"""Says what is wrong with a cluster's managers, log and root, and what to do. A sentence each, the most urgent first."""

from collections.abc import Iterable, Iterator, Sequence

from covey import limits
from covey.client.views import Reachability
from covey.feature_level import VOLUME_LOCATIONS
from covey.identity.certificates import load_root, utc_ns
from covey.model.address import tell_manager_command
from covey.model.names import listed, node_name
from covey.model.objects import Cluster, Node, Service
from covey.model.quantity import duration_text
from covey.model.refused_nodes import LOSS_REMEDIES, clone_text, nodes_ahead
from covey.model.root_rotation import progress_text
from covey.model.states import NodeState
from covey.older_nodes import withheld_texts
from manager.store.revisions import current_revision, stable_revision
from manager.store.view import View

from .cluster_facts import ClusterFacts, ManagerInfo

_ELECTING = "the managers are electing a leader; try again in a few seconds"

_DAY_NS = 24 * 3_600 * 1_000_000_000


def advise(facts: ClusterFacts, join_error: str = "") -> tuple[str, ...]:
    """Return what is wrong; nothing if all is well. `join_error` is why this manager could not join the others yet."""
    if join_error:
        return (f"this manager could not join the others yet, and keeps trying: {join_error}",)
    if facts.store != "raft":
        return tuple(_on_etcd(facts))
    return (*_on_disk(facts), *_on_quorum(facts), *_on_members(facts), *_on_numbers(facts))


def on_silent_nodes(nodes: Iterable[Node]) -> tuple[str, ...]:
    """Say that evictions are held back, if they are."""
    names = sorted(node_name(node) for node in nodes if node.status.keeps_tasks)
    if not names:
        return ()
    hold, step = (
        duration_text(ms * 1_000_000) for ms in (limits.mass_silence_hold_ms, limits.mass_silence_release_ms)
    )
    return (
        f"most workers went silent at once, so the tasks of these are not replaced for now: {listed(names)}. Check the "
        f"network between them and the managers. After {hold} their tasks are replaced, a few nodes every {step}; to "
        "replace those of a node now, run `covey node update --availability drain NODE`",
    )


def on_older_nodes(view: View) -> list[str]:
    """Say which nodes are too old to serve some hosts and ports."""
    services = (each for each in view.all(Service) if not each.pending_delete)
    revisions = (find(view, each) for each in services for find in (stable_revision, current_revision))
    return withheld_texts(view.all(Node), ((each.spec.name, each.spec.endpoint) for each in revisions))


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
        "tasks with volumes fail over to another node, with an empty volume, when theirs is drained or cannot take them "
        f"for {duration_text(limits.data_wait_ns)}; to have services with one replica wait for their data, run "
        "`covey cluster update --data-wait auto`",
    )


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


def _on_disk(facts: ClusterFacts) -> Iterator[str]:
    if facts.write_error:
        effect = (
            "Containers keep running, but nothing can be changed"
            if len(facts.voters) <= 2
            else "It takes no part"
        )
        yield f"this manager cannot write its log: {facts.write_error}. {effect} until it can; then it goes on by itself"


def _on_quorum(facts: ClusterFacts) -> Iterator[str]:
    voters, needed = facts.voters, len(facts.voters) // 2 + 1
    missing = [manager for manager in voters if manager.reachability is not Reachability.REACHABLE]
    if not voters:
        yield "this manager has not joined the other managers yet; if that lasts, read its log: journalctl -u coveyd"
    elif not facts.has_quorum:
        back = needed - (len(voters) - len(missing))
        yield (
            f"{len(missing)} of {len(voters)} managers {_do(missing)} not answer: {_list(missing)}. "
            "Containers keep running, but nothing can be changed, and failed tasks are not replaced. "
            f"Start {_count(back)} of them again. If they have other addresses now, give this one any of those: "
            f"`{tell_manager_command('ADDRESS')}`. If they are lost for good, run "
            "`covey init --force-new-cluster` on this host, and never start the lost ones again"
        )
    elif facts.leader is None and not facts.write_error:
        yield _ELECTING
    elif missing:
        spare = len(voters) - len(missing) - needed
        yield (
            f"{_list(missing)} {_do(missing)} not answer; "
            + (
                f"the cluster survives {_count(spare)} more"
                if spare
                else "the cluster cannot lose another one"
            )
            + ". Start it again. If it is lost for good, run `covey node demote` and `covey node rm`, and promote "
            "another node"
        )


def _on_members(facts: ClusterFacts) -> Iterator[str]:
    if facts.voters and facts.answered_by not in {manager.node_id for manager in facts.managers}:
        yield "the manager that answers is not a member of the Raft group: it is still joining, or was removed"
    for manager in facts.managers:
        if manager.departs:
            yield f"{manager} is being demoted"
        elif not manager.raft_id:
            yield f"{manager} has not joined the other managers yet; `covey cluster status` on that host says why"
        elif not manager.voter:
            behind = f", {manager.behind_entries} entries behind," if manager.behind_entries > 0 else ""
            yield f"{manager} is catching up{behind} and has no vote until then"


def _on_numbers(facts: ClusterFacts) -> Iterator[str]:
    staying = [manager for manager in facts.managers if not manager.departs]
    number = len(staying)
    if number and number % 2 == 0:
        spare = (number - 1) // 2
        yield (
            f"{number} managers survive the loss of {spare or 'none'}, no more than {number - 1} would; "
            "promote or demote a node to get an odd number"
        )


def _on_etcd(facts: ClusterFacts) -> Iterator[str]:
    if facts.leader is None:
        yield f"no manager leads: {facts.problem}" if facts.problem else _ELECTING


def _list(managers: Sequence[ManagerInfo]) -> str:
    return ", ".join(f"{manager}{_since(manager)}" for manager in managers)


def _since(manager: ManagerInfo) -> str:
    seconds = manager.silent_ms // 1000
    return f" for {seconds} s" if seconds > 0 else ""


def _do(managers: Sequence[ManagerInfo]) -> str:
    return "does" if len(managers) == 1 else "do"


def _count(number: int) -> str:
    return {1: "one", 2: "two", 3: "three", 4: "four"}.get(number, str(number))


def on_lost_log(view: View) -> tuple[str, ...]:
    """Say that nodes are ahead of the log, if any are."""
    epoch = max((cluster.epoch for cluster in view.all(Cluster)), default=0)
    names = sorted(node_name(node) for node in nodes_ahead(view.all(Node), epoch))
    if not names:
        return ()
    return (
        f"the managers have lost their latest changes, as after a start from an old disk or a restore of etcd: "
        f"{listed(names)} {'has' if len(names) == 1 else 'have'} seen newer ones. Services may be missing or outdated "
        f"here. Those nodes keep their tasks, and follow no changes. {LOSS_REMEDIES}",
    )


def on_clones(view: View) -> tuple[str, ...]:
    """Name the hosts that are refused as clones."""
    return tuple(
        clone_text(node_name(node), node.status.address, clone.address)
        for node in view.all(Node)
        for clone in node.status.clones
    )


def notes_on_root(view: View, now_ns: int) -> Iterator[str]:
    """Say how far a rotation is, or that one is due."""
    for cluster in view.all(Cluster):
        if cluster.root_rotation.in_progress:
            yield f"the root certificate is being rotated; {progress_text(cluster, list(view.all(Node)))}"
        elif cluster.root_ca.certificate_pem:
            end = load_root(cluster.root_ca.certificate_pem.encode()).not_valid_after_utc
            if utc_ns(end) - now_ns < limits.root_expiry_note_days * _DAY_NS:
                yield (
                    f"the root certificate expires on {end:%Y-%m-%d}, and then no node can connect; replace it "
                    "before: covey cluster ca --rotate"
                )
