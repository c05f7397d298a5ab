"""Standbys that are missing or late, whose node could not run their tasks, or whose snapshots may fill a disk."""

from collections import defaultdict
from collections.abc import Iterator

from covey import limits
from covey.model.binding_owners import services_of
from covey.model.names import listed, node_name
from covey.model.objects import Binding, Node, Service, Volume
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.model.quantity import duration_text
from covey.model.standbys import is_complete, standby_node
from covey.model.states import NodeState, OperationKind, VolumeFault
from covey.wording.ways_back import ways_text

from .facts import ProblemFacts


def of_standbys(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Yield at most one problem for each service. Errors of nodes may name files, so they are details."""
    troubled = {
        each.id: each
        for each in facts.view.all(Volume)
        if each.standby and (each.standby.is_late or each.standby.fault or each.standby.no_room)
        if each.fault is not VolumeFault.GONE_BACK  # that is its problem
    }
    if not troubled:
        return
    present = {each.name for each in facts.view.all(Service) if not each.pending_delete}
    users, by_service = defaultdict[str, set[str]](set), defaultdict[str, list[Volume]](list)
    for binding in facts.view.all(Binding):
        users[binding.volume_id] |= services_of(binding) & present
    for id, volume in troubled.items():
        if users[id]:
            by_service[min(users[id])].append(volume)
    for service, volumes in by_service.items():
        is_held = any(_is_restoring(e) and service in users[e.id] for e in facts.view.all(Volume))
        yield _problem(facts, service, volumes, is_held=is_held)


def small_disks(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Name the nodes on which a task that rewrites a volume fast may find the disk full of its snapshot."""
    for node in facts.nodes:
        name = node.description.no_room_to_rewrite
        covered = (each for each in facts.view.all(Volume) if each.standby and each.home == node.id)
        if name and node.id not in facts.down and any(each.name == name for each in covered):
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


def _remedy(facts: ProblemFacts, volume: Volume) -> str:
    source, keeper = (facts.view.get(Node, id) for id in (volume.home, standby_node(volume)))
    if source is not None and source.status.state is NodeState.DOWN:
        if not is_complete(volume):
            others = ways_text(facts.copies, volume)
            return f"start {node_name(source)}; if it is lost, {others or 'no other copy is known'}"
    elif keeper is not None and keeper.status.state is NodeState.DOWN:
        if not is_complete(volume):
            return f"start {node_name(keeper)}; otherwise another node gets the standby as soon as one fits"
        wait = duration_text(limits.standby_obstacle_ms * 10**6)
        return f"start {node_name(keeper)}; otherwise another node that fits gets the standby within {wait}"
    return "`covey volume ls` shows its state"


def _move_hint(facts: ProblemFacts, volume: Volume) -> str:
    """Suggest a move if the home of a volume takes no snapshots, and two other nodes do."""
    up = {e.id: e.description.takes_snapshots for e in facts.nodes if e.status.state is NodeState.READY}
    helps = volume.home in up and not up[volume.home] and sum(up.values()) > 1
    return f", move it to a node with Btrfs (covey volume move {volume.name} --to NODE)" if helps else ""


def _is_restoring(volume: Volume) -> bool:
    return volume.awaits_dump or (
        volume.operation is not None and volume.operation.kind is OperationKind.RESTORE
    )


def _problem(facts: ProblemFacts, service: str, troubled: list[Volume], *, is_held: bool) -> ClusterProblem:
    """`is_held`: the restore of one volume holds back the standbys of all. One that has failed has its own problem."""
    worst = min(troubled, key=lambda each: (each.standby.equal_at_ns if each.standby else 0, each.name))
    state = worst.standby
    assert state is not None, "it has a standby"
    volumes = f"volume {listed(sorted({each.name for each in troubled}))}"
    node = node_name(facts.view.get(Node, state.node_id) or Node(id=state.node_id))
    remedy, detail = _remedy(facts, worst), state.fault
    if not state.node_id:
        kind, title = ProblemKind.STANDBY_MISSING, f"Service {service} has no standby"
        cause, detail = f"{volumes} has no standby: {state.fault}", ""
        remedy = (
            f"fix that{_move_hint(facts, worst)}, or do without: covey service update --standby off {service}"
        )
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
    is_held = is_held and bool(state.node_id) and kind != ProblemKind.STANDBY_NO_ROOM
    return ClusterProblem(
        f"standby:{service}",
        kind,
        ProblemSeverity.ADVICE if is_held else ProblemSeverity.WARNING,
        title,
        cause,
        remedy,
        detail,
        began_at_ns=state.equal_at_ns if state.is_late else 0,
        caused_by=facts.outage_of((worst.home, state.node_id)),
        service=service,
        node_id=state.node_id,
    )
