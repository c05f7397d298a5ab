"""Finds the services whose tasks have advice in their status that a change of the store may outdate."""

from collections.abc import Iterable

from covey.derived.known_copies import is_out_of_reach
from covey.model.objects import BackupSeries, Node, Object, SpareCopy, VolumeLocation
from manager.store.view import BY_NODE, BY_VOLUME, View

from .standby_records import all_standbys

ADVICE_KINDS = frozenset((SpareCopy, BackupSeries, VolumeLocation, Node))


def advised_services(view: View, before: Object | None, after: Object | None) -> list[str]:
    """Name the services that lack their data, and for which the list of its other copies has changed."""
    names = sorted(set(_volumes(view, before, after)))
    copies = (each for name in names for each in view.find(VolumeLocation, BY_VOLUME, name) if each.claims)
    return sorted({claim.service for each in copies if is_out_of_reach(view, each) for claim in each.claims})


def _volumes(view: View, before: Object | None, after: Object | None) -> Iterable[str]:
    match after or before:
        case SpareCopy(name=name) | VolumeLocation(name=name, superseded=True):
            return [name]
        case BackupSeries() as series:
            return series.volumes or [series.source.volume]
        case Node() as node if isinstance(before, Node) and before.status.state is not node.status.state:
            standbys = (each for each in all_standbys(view) if each.node_id == node.id)
            left = (each for each in view.find(VolumeLocation, BY_NODE, node.id) if each.superseded)
            spares = (each.name for each in view.find(SpareCopy, BY_NODE, node.id))
            return [*(each.name for each in (*standbys, *left)), *spares]
        case _:
            return ()
