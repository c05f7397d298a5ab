"""The problems of nodes."""

from collections import Counter
from collections.abc import Iterator, Sequence

from covey import limits
from covey.derived.copy_advice import survivors
from covey.derived.known_copies import BACKUP_KINDS, CopyKind
from covey.derived.lost_data import (
    backups_of,
    data_on,
    folder_dump,
    is_member,
    last_standbys_on,
)
from covey.model.cluster_images import cluster_image_of, own_bytes, removal_command
from covey.model.names import listed, node_name
from covey.model.nodes.conditions import DISK_FULL, LACKING_SPACE, LEADER_UNREACHABLE, excluding, in_effect
from covey.model.nodes.node_troubles import DOWN, trouble_name
from covey.model.nodes.refused_nodes import CLONE_REMEDY, LOSS_REMEDIES, clone_cause, nodes_ahead
from covey.model.objects import Advice, AuditSummary, ClusterImage, Node, Revision, Volume
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.model.quantity import age, data_size, duration_text
from covey.model.released_texts import has_left
from covey.model.states import AdviceKind, Availability, NodeRole, NodeState, VolumeState
from covey.model.updates.stable_revision import stable_revision
from covey.wording.advice import advice_command
from covey.wording.nodes import JOIN_AGAIN, end_reboot_command, expired_causes
from covey.wording.ways_back import way_back

from .facts import ProblemFacts, down_key
from .service_data import leavers

_IMAGES_NAMED, _IMAGE_BYTES_MIN = 3, 1_000_000  # in the remedy for a disk
_START_AGAIN = "check that coveyd runs there and can reach the managers: starting it again loses nothing. "
_JOIN_AGAIN = "its volumes are still on its disk, so joining it again loses nothing. "


def down(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the nodes that are down. One that was drained, or has left, may be so on purpose."""
    ahead = {node.id for node in nodes_ahead(facts.down.values(), facts.cluster.epoch)}
    names = Counter(node_name(node).lower() for node in facts.nodes) if facts.down else Counter[str]()
    for node in facts.down.values():
        name = node_name(node)
        is_meant = has_left(node) or node.spec.availability is Availability.DRAIN
        word = name if names[name.lower()] == 1 else node.id
        silence = ProblemKind.MASS_SILENCE if node.status.keeps_tasks else ""
        yield ClusterProblem(
            down_key(node.id),
            ProblemKind.NODE_DOWN,
            ProblemSeverity.ADVICE if is_meant else ProblemSeverity.CRITICAL,
            f"Node {name} is down",
            node.status.message,
            _way_back(facts, node) + _last_standbys(facts, node) + _if_lost(facts, node, word),
            began_at_ns=_down_since(node),
            caused_by=ProblemKind.LOG_LOST if node.id in ahead else silence,
            node_id=node.id,
        )


def _way_back(facts: ProblemFacts, node: Node) -> str:
    if not has_left(node):
        return _START_AGAIN
    others = (each for each in facts.nodes if each.id not in facts.down)
    successor = next((each for each in others if node_name(each) == node_name(node)), None)
    if successor is None:
        return _JOIN_AGAIN
    return (
        f"if its host has joined again as node {successor.id}, `covey service why` says how each service gets its "
        "files there. "
    )


def _last_standbys(facts: ProblemFacts, node: Node) -> str:
    names = [each.name for each in last_standbys_on(facts.view, node.id)]
    return f"It has the standby of volume {listed(names)}, which may be the last copy. " if names else ""


def _if_lost(facts: ProblemFacts, node: Node, word: str) -> str:
    """Say what to do if a node never returns: name the standbys or backups of its data, before its removal."""
    backups = dict[str, str]()
    for service, slot, copies in data_on(facts.view, node.id):
        is_replaceable = is_member(stable_revision(facts.view, service).spec)
        backups[service.name] = _best_copy(facts, copies, is_replaceable=is_replaceable)
        dumps = filter(None, (folder_dump(facts.view, service.name, slot, each) for each in copies))
        if not is_replaceable and (dump := next(dumps, None)):
            backups[service.name] = f"dump from {age((facts.now_ns - dump.good_at_ns) / 1e9)} ago"
    names = sorted({service.name for service, left in leavers(facts) if left.home == node.id})
    left = (
        f"It still has the data that {listed(names)} started without, which its removal gives up. "
        if names
        else ""
    )
    steps = [f"`covey node demote {word}`"] if node.spec.role is NodeRole.MANAGER else []
    if not (backups or steps):
        return f"{left}If it is lost for good, `covey node rm {word}` removes it"
    if backups:
        left += f"It has the data of {listed([f'{name} ({text})' for name, text in backups.items()])}. "
        recover = advice_command(Advice(AdviceKind.RECOVER, node_id=node.id), facts.copies.node_names)
        steps.insert(0, f"`{recover}`")
    return f"{left}If it is lost for good, run {' and '.join(steps)}, and only then `covey node rm {word}`"


def _best_copy(facts: ProblemFacts, copies: Sequence[Volume], *, is_replaceable: bool) -> str:
    """Say in a few words what else there is of the data of one slot. Of several volumes, it is the oldest best copy."""
    others = [survivors(facts.copies, each) for each in copies]
    kept = filter(None, ([each for each in found if not each.is_removed] for found in others))
    best = [min(found, key=lambda each: bool(each.obstacle)) for found in kept]
    # A directory that is in place has the member's own files, as on its host after that has joined again.
    in_place = (e.kind == CopyKind.STANDBY or (e.kind == CopyKind.OLD and not e.obstacle) for e in best)
    if is_replaceable and not any(in_place):
        return "a member, to be replaced"
    if not best:  # the state has only the last backups, and that of a recovered cluster may be older than all
        saved = backups_of(facts.view, copies)
        is_in_doubt = any(each.state is VolumeState.IN_DOUBT for each in copies)
        if saved.at_ns or saved.unconfirmed or (saved.series and is_in_doubt):
            return "its backups are yet to be read"
        return "only files that were removed or replaced" if any(others) else "no known backup"
    copy = min(best, key=lambda each: each.latest_ns)
    part = "partial " if len(best) < len(copies) else ""
    if copy.kind == CopyKind.STANDBY:
        return f"{part}standby on {copy.place}"
    if copy.kind in BACKUP_KINDS and copy.owner_id:
        return f"{part}backup from {age((facts.now_ns - copy.at_ns) / 1e9)} ago"
    return f"its best copy needs a step of its own: {way_back(facts.copies, copy)}"


def mass_silence(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Say that evictions are held back, if they are."""
    silent = [node for node in facts.nodes if node.status.keeps_tasks]
    if not silent:
        return
    hold, step = (
        duration_text(ms * 1_000_000) for ms in (limits.mass_silence_hold_ms, limits.mass_silence_release_ms)
    )
    yield ClusterProblem(
        ProblemKind.MASS_SILENCE,
        ProblemKind.MASS_SILENCE,
        ProblemSeverity.CRITICAL,
        "Most workers are not responding",
        "most workers stopped responding at once, so their tasks are not replaced for now: "
        + listed(sorted(map(node_name, silent))),
        f"Check the network between them and the managers. After {hold} their tasks are replaced, a few nodes every "
        f"{step}; to replace those of a node now, run `covey node update --availability drain NODE`. If a node "
        "with data is lost: covey node recover NODE",
        began_at_ns=min(map(_down_since, silent)),
    )


def lost_log(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Say that nodes are ahead of the log, if any are."""
    if ahead := nodes_ahead(facts.nodes, facts.cluster.epoch):
        yield ClusterProblem(
            ProblemKind.LOG_LOST,
            ProblemKind.LOG_LOST,
            ProblemSeverity.CRITICAL,
            "The managers have lost changes",
            "the managers have lost their latest changes, for example after a start from an old disk or a restore of "
            f"etcd: {listed(sorted(map(node_name, ahead)))} {'has' if len(ahead) == 1 else 'have'} seen newer ones. "
            "Services may be missing or outdated here. Those nodes keep their tasks, and ignore further changes",
            LOSS_REMEDIES,
            began_at_ns=min(map(_down_since, ahead)),
        )


def clones(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Name the hosts that are refused as clones."""
    for node in facts.nodes:
        for clone in node.status.clones:
            yield ClusterProblem(
                f"node-cloned:{node.id}:{clone.address}",
                ProblemKind.NODE_CLONED,
                ProblemSeverity.WARNING,
                f"Node {node_name(node)} has a clone",
                clone_cause(node_name(node), node.status.address, clone.address),
                CLONE_REMEDY,
                node_id=node.id,
            )


def conditions(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """List what agents say is wrong with their nodes. A path that is broken both ways is one trouble.

    So are the stages of a disk that fills: nobody is told that it is no longer nearly full because it is full.
    """
    keys = set[str]()
    for each in in_effect(facts.nodes):
        node, condition = each.node, each.condition
        lacks_space = condition.kind in LACKING_SPACE
        trouble = DISK_FULL if lacks_space else condition.kind
        key = f"{trouble}:{node.id}" + (f":{condition.peer_id}" if condition.peer_id else "")
        while key in keys:  # a node may have several of a kind
            key += "+"
        keys.add(key)
        way_back = f"{condition.kind}:{condition.peer_id}:{node.id}"
        cut_off = f"{ProblemKind.MANAGER_CUT_OFF}:{node.id}" if condition.kind == LEADER_UNREACHABLE else ""
        yield ClusterProblem(
            key,
            ProblemKind.NODE_CONDITION,
            ProblemSeverity.CRITICAL if condition is excluding(node) else ProblemSeverity.WARNING,
            f"{'Path' if condition.peer_id else 'Node'} {each.place}: {condition.kind}",
            f"{each.place}: {condition.cause}",
            (_unused_images(facts, node) if lacks_space else "") + condition.remedy,
            began_at_ns=node.troubles_began_ns.get(trouble_name(condition), 0),
            caused_by=way_back if way_back in keys else cut_off,
            node_id=node.id,
        )


def _unused_images(facts: ProblemFacts, node: Node) -> str:
    """Begin the remedy for a disk with what only managers know: the oldest images there that no service uses."""
    images = list(facts.view.all(ClusterImage))
    used = {id for each in facts.view.all(Revision) for id in cluster_image_of(each.spec)} if images else ()
    unused = [each for each in images if node.id in each.holders and each.names and each.id not in used]
    oldest = sorted(unused, key=lambda each: (each.meta.created_at_ns, each.id))[:_IMAGES_NAMED]
    if (size := own_bytes(oldest, images)) < _IMAGE_BYTES_MIN:
        return ""
    return f"`{removal_command(oldest)}` frees {data_size(size)} (unused, but maybe the only copies); "


def invalid_certificates(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the nodes that cannot connect, because their certificates are not valid now."""
    ready = NodeState.READY  # enum lookups are slow
    for node in facts.nodes:
        for cause in () if node.status.state is ready else expired_causes([node], facts.now_ns):
            has_expired = node.certificate_expires_at_ns <= facts.now_ns
            yield ClusterProblem(
                f"node-certificate:{node.id}",
                ProblemKind.NODE_CERTIFICATE,
                ProblemSeverity.WARNING,
                f"Node {node_name(node)} has no valid certificate",
                cause,
                JOIN_AGAIN,
                began_at_ns=node.certificate_expires_at_ns if has_expired else 0,
                caused_by=facts.outage_of([node.id]),
                node_id=node.id,
            )


def reboots(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Name the node that `covey cluster patch` is rebooting, and those that need a reboot."""
    pending = list[str]()
    for node in facts.nodes:
        if node.reboot is not None:
            yield ClusterProblem(
                f"{ProblemKind.REBOOT_UNFINISHED}:{node.id}",
                ProblemKind.REBOOT_UNFINISHED,
                ProblemSeverity.ADVICE,
                f"Node {node_name(node)} is being rebooted",
                f"`covey cluster patch` has begun to reboot {node_name(node)}, and all tasks with data there wait for it",
                f"If that command has ended, run it again, or give the reboot up: `{end_reboot_command(node)}`",
                node_id=node.id,
            )
        elif node.description.needs_reboot and node.id not in facts.down:
            pending.append(node_name(node))
    if pending:
        yield ClusterProblem(
            ProblemKind.REBOOT_PENDING,
            ProblemKind.REBOOT_PENDING,
            ProblemSeverity.ADVICE,
            "Hosts need a reboot",
            f"updates on {listed(sorted(pending))} take effect only after a reboot",
            "`covey cluster patch` reboots one host at a time",
        )


def audits(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Say where the last audit has found something."""
    audited = sorted(
        node_name(node)
        for node in facts.nodes
        if node.description.audit.counts
        and _has_findings(node.description.audit)
        and node.status.state is NodeState.READY
    )
    if places := (["the managers"] if _has_findings(facts.audit) else []) + audited:
        yield ClusterProblem(
            ProblemKind.AUDIT,
            ProblemKind.AUDIT,
            ProblemSeverity.ADVICE,
            "The audit found problems",
            f"the last audit found problems on {listed(places)}",
            "`covey system audit` lists them",
        )


def _down_since(node: Node) -> int:
    """Below feature level 4, only the last change of the node is known."""
    return node.troubles_began_ns.get(DOWN, node.meta.updated_at_ns)


def _has_findings(audit: AuditSummary) -> bool:
    return any(each.number for each in audit.counts)
