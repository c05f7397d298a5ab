"""Ends the work of an earlier release that cannot go on. The result is in the old form, so it can be stored at once."""

from collections.abc import Iterator
from typing import NamedTuple

from msgspec.structs import replace

from covey.derived.known_copies import PINNED_FOR_GOOD
from covey.model.objects import Cluster, Object, Service, SpareCopy, SwitchRecord, VolumeLocation, location_id
from covey.model.stored_objects import StoredObjects
from covey.trash.entries import entry_id

_CANCELLED = "the switch was cancelled, because a manager of a newer release began to lead; repeat it after the upgrade"


class Rewrite(NamedTuple):
    """Objects that are to be stored together, and others that are to be deleted."""

    put: tuple[Object, ...] = ()
    delete: tuple[Object, ...] = ()


def end_open_work(view: StoredObjects) -> Iterator[Rewrite]:
    """Cancel moves and switches, set aside standbys without a source, and mark the slots that await a dump.

    A manager of the last release may lead again. It must not complete a move whose tasks have run since.
    """
    for switch in view.all(SwitchRecord):
        if not (switch.has_ended or switch.is_switched):
            restores = tuple(replace(each, has_ended=True, error=_CANCELLED) for each in switch.restores)
            yield Rewrite((replace(switch, restores=restores, has_ended=True, error=_CANCELLED),))
    for row in view.all(VolumeLocation):
        if row.move is not None:  # no file is copied before the target has reported its directory
            is_empty = row.leftover and not row.reported
            yield Rewrite(delete=(row,)) if is_empty else Rewrite((replace(row, move=None),))
        elif row.standby is not None:
            source = view.get(VolumeLocation, location_id(row.standby.source_node_id, row.name))
            if source is None or source.superseded:
                yield Rewrite(_set_aside(row, row.standby.equal_at_ns), (row,))
    yield from _awaited_dumps(view)


def _set_aside(row: VolumeLocation, equal_at_ns: int) -> tuple[SpareCopy, ...]:
    if not (row.node_id and equal_at_ns):
        return ()
    id = entry_id(f"{row.id} {row.node_id} {row.meta.version}")
    spare = SpareCopy(location_id(row.node_id, id), name=row.name, node_id=row.node_id, entry_id=id)
    return (replace(spare, files_ns=equal_at_ns, is_standby=True, pinned_for=PINNED_FOR_GOOD),)


def _awaited_dumps(view: StoredObjects) -> Iterator[Rewrite]:
    """A slot without volumes has nothing that could be in doubt, so it gets no traffic until its dump is loaded."""
    for cluster in view.all(Cluster):
        if dumps := [each for each in cluster.awaited_backups if not each.volume]:
            rest = tuple(each for each in cluster.awaited_backups if each.volume)
            put: list[Object] = [replace(cluster, awaited_backups=rest)]
            for service in view.all(Service):
                if places := [
                    each.place for each in dumps if each.service == service.name and not each.now_on
                ]:
                    put.append(replace(service, unloaded=tuple(dict.fromkeys((*service.unloaded, *places)))))
            yield Rewrite(tuple(put))
