"""Chooses the ways to get data back, from the list of its copies. `covey.wording.ways_back` words them."""

from collections.abc import Sequence

from msgspec.structs import replace

from covey.model.objects import Advice, Service, Volume
from covey.model.states import VolumeFault, VolumeState
from covey.model.stored_objects import StoredObjects
from covey.model.volume_history import VolumeHistory

from .known_copies import BACKUP_KINDS, CopyKind, KnownCopies, KnownCopy
from .lost_data import backups_of, is_lost_node, left_by, recover_advice, services_needing

_WAYS_MAX = 3


def survivors(known: KnownCopies, volume: Volume) -> list[KnownCopy]:
    """List the copies that can bring back the data of a volume which is lost or left behind, the best first."""
    ancestors = VolumeHistory(volume).ancestors
    if volume.state is VolumeState.OLD:
        found = [
            e
            for e in known.of_volume(volume.name)
            if e.id == volume.id or e.owner_id in ancestors or _is_stray(known, e)
        ]
    else:  # what is on a node that is down returns only together with the volume
        found = [
            e
            for e in known.beside(volume)
            if not (e.node_id == volume.home and is_lost_node(known.view, volume.home))
        ]
    if volume.fault is VolumeFault.GONE_BACK:
        # Even its present files are newer than those of an earlier volume.
        found = [e for e in found if e.owner_id in ancestors or e.latest_ns >= volume.meta.created_at_ns]
    if present := older_files(known, volume):
        found = [each for each in found if not present.outranks(each)]
    is_lost = volume.state is not VolumeState.OLD and volume.fault is not VolumeFault.GONE_BACK
    if is_lost and all(each.is_removed for each in found) and backups_of(known.view, [volume]).at_ns:
        return []  # the store has only the last backup of a series, and a recovery looks for an earlier one
    backups = (e for e in found if e.kind in BACKUP_KINDS and not (e.obstacle or e.is_removed))
    own = [each for each in backups if each.owner_id in ancestors]
    recovery = _recovery(known, volume) if own else None
    return [replace(each, advice=recovery) if recovery and each in own else each for each in found]


def earlier_backup(known: KnownCopies, volume: Volume, copies: Sequence[KnownCopy]) -> Advice | None:
    """Return the recovery that looks for an earlier backup, if the last one of each series has discarded data."""
    backups = [each for each in copies if each.kind in BACKUP_KINDS]
    is_hidden = (
        backups and all(each.is_removed for each in backups) and backups_of(known.view, [volume]).at_ns
    )
    return _recovery(known, volume) if is_hidden else None


def older_files(known: KnownCopies, volume: Volume) -> KnownCopy | None:
    """Return the present files of a volume that has gone back in time, if it is known how far they go."""
    copies = known.of_volume(volume.name) if volume.fault is VolumeFault.GONE_BACK else ()
    return next((e for e in copies if e.id == volume.id and e.kind == CopyKind.CURRENT and e.mark), None)


def _is_stray(known: KnownCopies, copy: KnownCopy) -> bool:
    """Tell whether a copy is a directory that has turned up, as by a restore, and that nobody has chosen."""
    volume = known.view.get(Volume, copy.id) if copy.kind == CopyKind.OLD else None
    return volume is not None and volume.state is not VolumeState.OLD


def _recovery(known: KnownCopies, volume: Volume) -> Advice | None:
    """Return the one command that takes the backups of a volume, if a recovery would."""
    view, is_gone = known.view, is_lost_node(known.view, volume.home)
    if volume.state is not VolumeState.OLD:
        services = services_needing(view, volume) if is_gone or volume.fault else []
        return recover_advice(view, volume, services[0]) if services else None
    leavers = (
        e for e in view.all(Service) if is_gone and any(volume == left for _, left in left_by(view, e))
    )
    name = min((each.name for each in leavers), default="")
    return replace(recover_advice(view, volume), service=name, force=True) if name else None


def best_ways(copies: Sequence[KnownCopy]) -> list[KnownCopy]:
    """Select the copies to offer: down to the first that can be reached and whose age is known.

    Those with writes that the better ones lack are offered too. Of too many, the best one that can be
    reached is never left out.
    """
    named = list[KnownCopy]()
    for each in (each for each in copies if each.advice is not None):
        has_enough = any(other.is_at_hand and (other.at_ns or other.mark) for other in named)
        if not has_enough or (
            (each.is_pinned or each.has_own_writes) and not (each.is_removed or each.is_covered)
        ):
            named.append(each)
    shown, rest = named[:_WAYS_MAX], named[_WAYS_MAX:]
    if not any(each.is_at_hand for each in shown):
        shown += [each for each in rest if each.is_at_hand][:1]
    return shown


def ways_back(view: StoredObjects, volume: Volume) -> list[Advice]:
    """List how to go on if a volume is lost or left behind, the best first."""
    ways = best_ways(survivors(KnownCopies(view), volume))
    return list(dict.fromkeys(each.advice for each in ways if each.advice))


def newer_copies(copies: Sequence[KnownCopy], taken: KnownCopy) -> list[KnownCopy]:
    """Select the copies that may be newer than one that is to be taken, unless a better one stands for them."""

    def may_be_newer(copy: KnownCopy) -> bool:
        if copy.mark and taken.mark and copy.history_id == taken.history_id:
            return copy.position > taken.position
        return copy.latest_ns > taken.at_ns

    newer = (each for each in copies if each.advice and not each.is_removed and may_be_newer(each))
    return [each for each in newer if not any(other.stands_for(each) for other in copies)]
