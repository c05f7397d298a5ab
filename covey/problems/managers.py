"""The problems of the managers, their log and their root certificate."""

from collections.abc import Iterator, Sequence

from covey import limits
from covey.client.views import Reachability
from covey.identity.certificates import load_root, utc_ns
from covey.model.address import tell_manager_command
from covey.model.nodes.conditions import LEADER_UNREACHABLE
from covey.model.objects import Node
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity

from .facts import ProblemFacts
from .manager_facts import ClusterFacts, ManagerInfo

_DAY_NS = 24 * 3_600 * 1_000_000_000
_ELECTING = "the managers are electing a leader", "try again in a few seconds"


def of_managers(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Say what is wrong with the managers, as the one that is asked sees them. The most urgent comes first."""
    managers = facts.managers
    if managers is None:
        return
    if managers.join_error:
        yield _not_joined(
            f"this manager could not join the others yet, and keeps trying: {managers.join_error}"
        )
    elif managers.store != "raft":
        if managers.leader is None:
            words = (f"the cluster has no leader: {managers.problem}", "") if managers.problem else _ELECTING
            yield _no_leader(*words)
    else:
        yield from _of_disk(managers)
        yield from _of_quorum(facts, managers)
        yield from _of_members(managers)
        if managers.leader is not None:  # or no role can change
            yield from _of_numbers(managers)


def expiring_root(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Say that the root certificate ends soon. Long before that, the status has a note."""
    cluster = facts.cluster
    if cluster.root_ca.certificate_pem and not cluster.root_rotation.in_progress:
        end = load_root(cluster.root_ca.certificate_pem.encode()).not_valid_after_utc
        began_at_ns = utc_ns(end) - limits.problem_root_expiry_days * _DAY_NS
        if began_at_ns <= facts.now_ns:
            yield ClusterProblem(
                ProblemKind.ROOT_EXPIRING,
                ProblemKind.ROOT_EXPIRING,
                ProblemSeverity.WARNING,
                "The root certificate expires soon",
                f"the root certificate expires on {end:%Y-%m-%d}, and then no node can connect",
                "replace it before then: `covey cluster ca --rotate`",
                began_at_ns=began_at_ns,
            )


def _not_joined(cause: str, remedy: str = "") -> ClusterProblem:
    kind = ProblemKind.MANAGER_NOT_JOINED
    return ClusterProblem(kind, kind, ProblemSeverity.WARNING, "This manager has not joined", cause, remedy)


def _no_leader(cause: str, remedy: str, title: str = "The cluster has no leader") -> ClusterProblem:
    return ClusterProblem(
        ProblemKind.QUORUM, ProblemKind.QUORUM, ProblemSeverity.CRITICAL, title, cause, remedy
    )


def _of_disk(managers: ClusterFacts) -> Iterator[ClusterProblem]:
    if managers.write_error:
        is_needed = len(managers.voters) <= 2
        effect = (
            "Containers keep running, but nothing can be changed"
            if is_needed
            else "It does not count toward the quorum"
        )
        yield ClusterProblem(
            f"log-unwritable:{managers.answered_by}",
            ProblemKind.LOG_UNWRITABLE,
            ProblemSeverity.CRITICAL if is_needed else ProblemSeverity.WARNING,
            "This manager cannot write its log",
            f"this manager cannot write its log: {managers.write_error}. {effect} until it can",
            "it then recovers automatically",
            node_id=managers.answered_by,
        )


def _of_quorum(facts: ProblemFacts, managers: ClusterFacts) -> Iterator[ClusterProblem]:
    voters, needed = managers.voters, len(managers.voters) // 2 + 1
    missing = [manager for manager in voters if manager.reachability is not Reachability.REACHABLE]
    if not voters:
        yield _not_joined(
            "this manager has not joined the other managers yet",
            "if this persists, read its log: journalctl -u coveyd",
        )
    elif not managers.has_quorum:
        back = needed - (len(voters) - len(missing))
        yield _no_leader(
            f"{len(missing)} of {len(voters)} managers {_do(missing)} not answer: {_list(missing)}. "
            "Containers keep running, but nothing can be changed, and failed tasks are not replaced",
            f"Start {_count(back)} of them again. If they have other addresses now, give this one any of those: "
            f"`{tell_manager_command('ADDRESS')}`. If they are lost for good, run "
            "`covey init --force-new-cluster` on this host, and never start the lost ones again",
            "The managers have no quorum",
        )
    elif managers.leader is None and not managers.write_error:
        yield _no_leader(*_ELECTING)
    else:
        cut_off = [each for each in voters if _is_cut_off(facts, managers, each)]
        yield from (_cut_off(each, managers) for each in cut_off)
        if not managers.is_cut_off:  # or it cannot know who else is missing
            yield from _silent(facts, managers, [each for each in missing if each not in cut_off])


def _is_cut_off(facts: ProblemFacts, managers: ClusterFacts, manager: ManagerInfo) -> bool:
    """Tell whether a manager's host is known to run, though it has no connection with the leader."""
    is_silent = manager.reachability is Reachability.UNREACHABLE
    if managers.leader is None:
        return False
    if manager.node_id == managers.answered_by:
        return managers.is_cut_off or (is_silent and not managers.write_error)
    node = facts.view.get(Node, manager.node_id)
    if not is_silent or node is None or node.id in facts.down:
        return False
    return any(each.kind == LEADER_UNREACHABLE for each in node.description.conditions)


def _cut_off(manager: ManagerInfo, managers: ClusterFacts) -> ClusterProblem:
    return ClusterProblem(
        f"{ProblemKind.MANAGER_CUT_OFF}:{manager.node_id}",
        ProblemKind.MANAGER_CUT_OFF,
        ProblemSeverity.WARNING,
        f"Manager {manager.hostname or manager.node_id} is cut off from the leader",
        f"the path between {manager} and the leader {managers.leader} is broken. The others have a quorum without it",
        "Check the routes and firewalls between the two, both ways. Until then, run commands on another manager",
        node_id=manager.node_id,
    )


def _silent(
    facts: ProblemFacts, managers: ClusterFacts, missing: Sequence[ManagerInfo]
) -> Iterator[ClusterProblem]:
    if missing:
        answering = sum(each.reachability is Reachability.REACHABLE for each in managers.voters)
        spare = max(0, answering - len(managers.voters) // 2 - 1)
        silent_ms = max(manager.silent_ms for manager in missing)
        yield ClusterProblem(
            ProblemKind.MANAGER_SILENT,
            ProblemKind.MANAGER_SILENT,
            ProblemSeverity.WARNING,
            "A manager does not answer" if len(missing) == 1 else "Managers do not answer",
            f"{_list(missing)} {_do(missing)} not answer; "
            + (
                f"the cluster can lose {_count(spare)} more"
                if spare
                else "the cluster cannot lose another one"
            ),
            "Start it again, which loses nothing, or check the network if it runs. If it is lost for good, run "
            "`covey node demote`, then `covey node recover` for its data, and only then `covey node rm`; promote "
            "another node",
            began_at_ns=facts.now_ns - silent_ms * 1_000_000 if silent_ms > 0 else 0,
            caused_by=min(facts.outage_of([manager.node_id]) for manager in missing),
            node_id=missing[0].node_id,
        )


def _of_members(managers: ClusterFacts) -> Iterator[ClusterProblem]:
    if managers.voters and managers.answered_by not in {manager.node_id for manager in managers.managers}:
        yield _not_joined(
            "the manager that answers is not a member of the Raft group: it is still joining, or was removed"
        )
    for manager in managers.managers:
        if manager.departs:
            yield _changing(manager, "is being demoted")
        elif not manager.raft_id:
            remedy = "`covey cluster status` on that host says why"
            yield _changing(manager, "has not joined the other managers yet", remedy)
        elif not manager.voter:
            behind = f", {manager.behind_entries} entries behind," if manager.behind_entries > 0 else ""
            yield _changing(manager, f"is catching up{behind} and has no vote until then")


def _changing(manager: ManagerInfo, what: str, remedy: str = "") -> ClusterProblem:
    return ClusterProblem(
        f"manager-changing:{manager.node_id}",
        ProblemKind.MANAGER_CHANGING,
        ProblemSeverity.ADVICE,
        f"Node {manager.hostname or manager.node_id} is changing its role",
        f"{manager} {what}",
        remedy,
        node_id=manager.node_id,
    )


def _of_numbers(managers: ClusterFacts) -> Iterator[ClusterProblem]:
    number = sum(not manager.departs for manager in managers.managers)
    if number and number % 2 == 0:
        yield ClusterProblem(
            ProblemKind.MANAGERS_EVEN,
            ProblemKind.MANAGERS_EVEN,
            ProblemSeverity.ADVICE,
            "The number of managers is even",
            f"{number} managers tolerate the loss of {(number - 1) // 2 or 'none'}, no more than {number - 1} would",
            "promote or demote a node to get an odd number",
        )


def _list(managers: Sequence[ManagerInfo]) -> str:
    return ", ".join(f"{manager}{_since(manager)}" for manager in managers)


def _since(manager: ManagerInfo) -> str:
    seconds = manager.silent_ms // 1000
    return f" for {seconds} s" if seconds > 0 else ""


def _do(managers: Sequence[ManagerInfo]) -> str:
    return "does" if len(managers) == 1 else "do"


def _count(number: int) -> str:
    return {1: "one", 2: "two", 3: "three", 4: "four"}.get(number, str(number))
