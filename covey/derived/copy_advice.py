"""Says how to get data back, from the list of its copies.

The texts may be stored in a task's status, so they have the moments of copies, not their ages.
"""

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from covey.model.backups import moment_text
from covey.model.missing_data import REPLACE_MEMBER
from covey.model.names import listed
from covey.model.node_names import NodeNames
from covey.model.objects import LostData, Node, Service, VolumeLocation, location_id
from covey.model.specs import ServiceSpec
from covey.model.states import NodeState
from covey.model.stored_objects import StoredObjects

from .known_copies import BACKUP_KINDS, CopyKind, KnownCopies, KnownCopy, is_out_of_reach
from .lost_data import is_member, loss_of, recover_command, replace_command, services_needing, shard_advice

_WAYS_MAX = 3


def copy_name(copy: KnownCopy) -> str:
    """Name a copy by its place and its moment."""
    moment = moment_text(copy.at_ns) if copy.at_ns else "an unknown moment"
    if copy.before_ns and not copy.at_ns:
        moment += f" before {moment_text(copy.before_ns)}"
    if copy.kind in BACKUP_KINDS:
        name = f"the backup of {moment}"
    elif copy.kind == CopyKind.STANDBY:
        name = f"the standby on {copy.place}"
    elif copy.kind == CopyKind.TRASH:
        name = f"the copy of {moment} in the trash of node {copy.place}"
    else:
        name = (
            f"the {'possibly incomplete ' if copy.is_doubtful else ''}copy of {moment} on node {copy.place}"
        )
    return f"{name}, whose data was removed or replaced" if copy.is_removed else name


def way_back(copy: KnownCopy) -> str:
    """Say how to go on with a copy."""
    verb = {CopyKind.STANDBY: "switch to", CopyKind.OLD: "use"}.get(CopyKind(copy.kind), "restore")
    text = f"{verb} {copy_name(copy)} ({copy.command})"
    if copy.obstacle:
        text += f" once it can be reached ({copy.obstacle})"
    if copy.also_takes:
        text += f", which also takes volume {listed(copy.also_takes)} from that node"
    return text


def ways_among(copies: Sequence[KnownCopy]) -> str:
    """Say how to go on with the best of these copies; empty if there are none.

    It names them down to the first that can be reached and is of a known moment. Pinned ones may have writes that all
    others lack, so they are named too. Of too many, the best one that can be reached is never left out.
    """
    named = list[KnownCopy]()
    for each in copies:
        if not any(other.is_at_hand and other.at_ns for other in named) or (
            each.is_pinned and not each.is_removed
        ):
            named.append(each)
    shown, rest = named[:_WAYS_MAX], named[_WAYS_MAX:]
    if not any(each.is_at_hand for each in shown):
        shown += [each for each in rest if each.is_at_hand][:1]
    return ", or ".join(way_back(each) + _if_outranked(each, named) for each in shown)


def _if_outranked(copy: KnownCopy, others: Sequence[KnownCopy]) -> str:
    is_older = any(each.stands_for(copy) for each in others)
    return " if you prefer that older copy, which may have writes of its own" if is_older else ""


def survivors(known: KnownCopies, copy: VolumeLocation) -> list[KnownCopy]:
    """List the other copies of data that is out of reach, the best first. One command takes its standby or backups."""
    view, node = known.view, known.view.get(Node, copy.node_id)
    services = services_needing(view, copy)
    command, is_down = "", node is not None and node.status.state is NodeState.DOWN
    if services and is_down:
        command = recover_command(view, copy.node_id)
    elif services and (copy.lost or copy.gone_back):
        command = f"covey service recover {services[0]}"
    return [
        replace(each, command=command)
        if command and each.kind in BACKUP_KINDS and each.owner_id == copy.id and not each.obstacle
        else each
        for each in known.beside(copy)
        if not (is_down and each.node_id == copy.node_id)  # that returns only together with the copy
        and not (each.kind == CopyKind.OLD and each.node_id == copy.restored_on)
    ]


def ways_back(known: KnownCopies, copy: VolumeLocation) -> str:
    """Say how to go on if a copy is lost; empty if there is no other."""
    return ways_among(survivors(known, copy))


def restore_advice(view: StoredObjects, spec: ServiceSpec, copy: VolumeLocation) -> str:
    """Say how a service gets its data back if a copy is lost; empty if there is no other copy, and no backups."""
    known = KnownCopies(view)
    others, slot = survivors(known, copy), next((e.slot for e in copy.claims if e.service == spec.name), 0)
    if copy.restored_on:
        homes = [restored_or_own(view, each) for each in (copy, *known.claimed_by(spec.name, slot))]
        apart = [each for each in homes if each.node_id != homes[0].node_id]
        if apart and not any(is_out_of_reach(view, each) for each in homes):
            return f"bring its restored volumes together, which loses nothing ({joining_move(view, apart[0], homes[0])})"
    loss = loss_of(view, Node(id=copy.node_id), slot, [copy])
    if is_member(spec) and all(each.kind != CopyKind.STANDBY for each in others):
        return shard_advice(spec.name, loss) + REPLACE_MEMBER
    if others or not loss.series:
        return ways_among(others)
    return f"restore a backup, if one was made ({recover_command(view, copy.node_id)})"


def restored_or_own(view: StoredObjects, copy: VolumeLocation) -> VolumeLocation:
    """Return the restored copy that stands for one which is out of reach, or else that one."""
    restored = view.get(VolumeLocation, location_id(copy.restored_on, copy.name))
    return restored if restored is not None and is_out_of_reach(view, copy) else copy


def joining_move(view: StoredObjects, one: VolumeLocation, other: VolumeLocation) -> str:
    """Return the command that moves one of two volumes to the other, if possible past no old copy of it."""
    there = view.get(VolumeLocation, location_id(other.node_id, one.name))
    if there is not None and there.used and not there.leftover:
        one, other = other, one
    names = NodeNames(view.all(Node))
    return f"covey volume move {one.name} --to {names.typed(other.node_id)} --from {names.typed(one.node_id)}"


def newer_warnings(others: Iterable[KnownCopy], taken: str, at_ns: int) -> list[str]:
    """Name the copies that may be newer than the one that a recovery has `taken`, which is of the moment `at_ns`."""
    others = list(others)
    return [
        f"volume {each.volume} has a copy that {'is' if each.at_ns else 'may be'} newer than {taken}"
        f"{', but may be inconsistent' if each.is_doubtful else ''}; to go on with that instead, first {way_back(each)}. "
        f"After the recovery, `covey volume inspect {each.volume}` has the command"
        for each in others
        if each.latest_ns > at_ns and not (each.is_removed or any(e.stands_for(each) for e in others))
    ]


def unused_restore(view: StoredObjects, copy: VolumeLocation | None) -> str:
    """Return the id of what was restored in place of a copy, if no slot has had that yet; else nothing."""
    restored = copy and view.get(VolumeLocation, location_id(copy.restored_on, copy.name))
    return "" if restored is None or restored.claims or restored.former_claims else restored.id


def better_left(known: KnownCopies, name: str, node_id: str) -> str:
    """Add to a text about the data that a slot has left on a node the better copies of it; empty if there are none.

    Those are what is pinned, and the backups of no present data, unless `Service.lost_data` has its own text for them,
    and an `unused_restore`. The node may have been removed.
    """
    listed = known.of_volume(name)
    left = [each for each in listed if each.kind == CopyKind.OLD and each.node_id == node_id]
    told = {id for each in known.view.all(Service) for loss in each.lost_data for id in loss.series}
    kept = (
        e for e in listed if e.is_pinned or (e.kind in BACKUP_KINDS and not e.owner_id and e.id not in told)
    )
    better = ways_among(
        [each for each in kept if not (each.is_removed or any(e.outranks(each) for e in left))]
    )
    unused = unused_restore(known.view, known.view.get(VolumeLocation, location_id(node_id, name)))
    restored = "".join(
        f"; it does not have the restored files yet: {way_back(e)}" for e in listed if e.id == unused
    )
    return restored + (
        better and f"; {'but another copy may be newer' if left else 'to get it back'}: {better}"
    )


def newer_than_backup(known: KnownCopies, loss: LostData) -> str:
    """Add to a text about the backup of lost data the copies on other nodes that are newer; empty if there are none."""
    copies = (each for name in loss.volumes for each in known.of_volume(name))
    there = (e for e in copies if e.kind in (CopyKind.OLD, CopyKind.TRASH) and e.node_id != loss.node_id)
    ways = ways_among([each for each in there if each.outranks(KnownCopy(at_ns=loss.backup_at_ns))])
    return ways and f", but another copy is newer: {ways}"


def left_backup_text(known: KnownCopies, service: Service, loss: LostData) -> str:
    """Name the backup of the data that a slot has gone on without."""
    return (
        f"the data that {service.name}.{loss.slot} had on node {loss.node_name} has a backup of "
        f"{moment_text(loss.backup_at_ns)}{newer_than_backup(known, loss)}; to restore the backup in place of the "
        f"present data: {replace_command(known.view, service, loss)}"
    )


def gone_back_words(known: KnownCopies, copy: VolumeLocation) -> tuple[str, str]:
    """Say that a copy has gone back in time, and how to go on with either copy."""
    names = NodeNames(known.view.all(Node))
    cause = (
        f"volume {copy.name} on node {names.shown(copy.node_id)} has older files than before, as after the return of an "
        "old disk; it gets no new standby or backup until you choose a copy"
    )
    stay = f"keep its present files (covey volume use {copy.name} --node {names.typed(copy.node_id)})"
    if not (newer := ways_back(known, copy)):
        return cause, f"no other copy is known; mount the right disk if you have it, and {stay}"
    return cause, (
        f"{newer}, or {stay}. Their moment is unknown, so they may be newer than an early copy; the files that you "
        "do not choose go to the trash"
    )
