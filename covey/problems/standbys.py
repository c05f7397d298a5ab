"""Standbys that are missing or late, whose node could not run their tasks, or whose snapshots may fill a disk."""

from collections import defaultdict
from collections.abc import Iterator

from covey import limits
from covey.derived.copy_advice import ways_back
from covey.model.names import listed, node_name
from covey.model.objects import Node, Service, VolumeLocation, location_id
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.model.quantity import duration_text
from covey.model.standbys import standby_id
from covey.model.states import NodeState

from .facts import ProblemFacts


def of_standbys(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Yield at most one problem for each service. Errors of nodes may name files, so they are details."""
    troubled = [
        each
        for each in facts.view.all(VolumeLocation)
        if each.standby and (each.standby.is_late or each.standby.fault or each.standby.no_room)
    ]
    present = (
        {each.name for each in facts.view.all(Service) if not each.pending_delete} if troubled else set[str]()
    )
    by_service = defaultdict[str, list[VolumeLocation]](list)
    for copy in troubled:
        assert copy.standby is not None, "it is a standby"
        source = facts.view.get(VolumeLocation, location_id(copy.standby.source_node_id, copy.name))
        if source is not None and source.gone_back:
            continue  # that is its problem
        if names := sorted(present.intersection(each.service for each in (source.claims if source else ()))):
            by_service[names[0]].append(copy)
    for service, copies in by_service.items():
        yield _problem(facts, service, copies)


def small_disks(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Name the nodes on which a task that rewrites a volume fast may find the disk full of its snapshot."""
    for node in facts.nodes:
        name = node.description.no_room_to_rewrite
        if name and node.id not in facts.down and facts.view.get(VolumeLocation, standby_id(node.id, name)):
            yield ClusterProblem(
                f"{ProblemKind.STANDBY_DISK_SMALL}:{node.id}",
                ProblemKind.STANDBY_DISK_SMALL,
                ProblemSeverity.ADVICE,
                f"Node {node_name(node)} has little room for snapshots",
                f"the disk of {node_name(node)} lacks room for a second copy of volume {name}, which has a standby, "
                "so a task that rewrites it fast may find the disk full",
                "free some space there, or enlarge the disk",
                node_id=node.id,
            )


def _remedy(facts: ProblemFacts, copy: VolumeLocation) -> str:
    assert copy.standby is not None, "it is a standby"
    source, keeper = (facts.view.get(Node, id) for id in (copy.standby.source_node_id, copy.node_id))
    if source is not None and source.status.state is NodeState.DOWN:
        if not copy.standby.equal_at_ns:
            lost = facts.view.get(VolumeLocation, location_id(source.id, copy.name))
            others = lost and ways_back(facts.copies, lost)
            return f"start {node_name(source)}; if it is lost, {others or 'no other copy is known'}"
    elif keeper is not None and keeper.status.state is NodeState.DOWN:
        wait = duration_text(limits.standby_obstacle_ms * 10**6)
        return f"start {node_name(keeper)}; otherwise another node that fits gets the standby within {wait}"
    return "`covey volume ls` shows its state"


def _is_restoring(facts: ProblemFacts, service: str) -> bool:
    """The restore of one volume holds back the standbys of all. A restore that has failed has its own problem."""
    copies = facts.view.all(VolumeLocation)
    unfinished = (each for each in copies if each.awaits_dump or each.unfinished_restore is not None)
    return any(claim.service == service for each in unfinished for claim in each.claims)


def _problem(facts: ProblemFacts, service: str, copies: list[VolumeLocation]) -> ClusterProblem:
    worst = min(copies, key=lambda each: (each.standby.equal_at_ns if each.standby else 0, each.name))
    state = worst.standby
    assert state is not None, "it is a standby"
    volumes = f"volume {listed(sorted({each.name for each in copies}))}"
    node = node_name(facts.view.get(Node, worst.node_id) or Node(id=worst.node_id))
    remedy, detail = _remedy(facts, worst), state.fault
    if not worst.node_id:
        kind, title = ProblemKind.STANDBY_MISSING, f"Service {service} has no standby"
        cause, detail = f"{volumes} has no standby: {state.fault}", ""
        remedy = f"fix that, or do without: covey service update --standby off {service}"
    elif not (state.is_late or state.fault):
        kind, title = ProblemKind.STANDBY_NO_ROOM, f"Service {service} could not switch to its standby"
        cause, detail = (
            f"node {node} has the standby of {volumes}, but could not run its tasks now",
            state.no_room,
        )
        remedy = f"make room on {node}, or let it take these tasks and their images"
    elif not state.equal_at_ns:
        kind, title = ProblemKind.STANDBY_MISSING, f"Service {service} has no standby"
        cause = (
            f"the first copy of {volumes} to node {node} {'has failed' if state.fault else 'is under way'}"
        )
    else:
        kind, title = ProblemKind.STANDBY_LATE, f"The standby of service {service} is late"
        cause = f"a switch to node {node} would lose the recent writes to {volumes}"
    is_held = worst.node_id and kind != ProblemKind.STANDBY_NO_ROOM and _is_restoring(facts, service)
    return ClusterProblem(
        f"standby:{service}",
        kind,
        ProblemSeverity.ADVICE if is_held else ProblemSeverity.WARNING,
        title,
        cause,
        remedy,
        detail,
        began_at_ns=state.equal_at_ns if state.is_late else 0,
        caused_by=facts.outage_of((state.source_node_id, worst.node_id)),
        service=service,
        node_id=worst.node_id,
    )
