"""Keeps the labels of a node's volumes small enough for one answer to list them all. Pure."""

from collections.abc import Iterable, Mapping

from covey import limits
from covey.errors import ResourceExhausted
from covey.model.names import listed

from .node_volumes import VolumeRecord

_SMALL_BYTES = 1024


def needs_room(labels: Mapping[str, str]) -> bool:
    """Labels like Compose's always fit, so that the other volumes need not be read for them."""
    return _label_bytes(labels) > _SMALL_BYTES


def check_room(new: Mapping[str, Mapping[str, str]], volumes: Iterable[VolumeRecord]) -> None:
    """Refuse the labels of volumes that are yet to be made, given by their names, if the node has no room for them."""
    known = {each.name: _label_bytes(each.labels) for each in volumes}
    added = {name: _label_bytes(labels) for name, labels in new.items() if name not in known}
    total, most = sum((known | added).values()), limits.node_volume_labels_bytes_max
    if added and total > most:
        largest = sorted(known, key=known.__getitem__, reverse=True)[:3]
        raise ResourceExhausted(
            f"with volume {listed(list(added))}, the labels of this node's volumes would have {total} bytes, and the "
            f"maximum is {most}; use shorter labels, or remove volumes with long ones, such as {listed(largest)}"
        )


def _label_bytes(labels: Mapping[str, str]) -> int:
    return sum(len(key.encode()) + len(value.encode()) for key, value in labels.items())
