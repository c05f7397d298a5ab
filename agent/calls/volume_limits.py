"""Keeps the descriptions of a node's volumes small enough for one answer to list them all."""

# shell: asks the runtime for its volumes

from agent.volumes.node_volumes import NodeVolumes, VolumeRecord
from covey import limits
from covey.errors import ResourceExhausted
from covey.model.names import listed
from covey.validation.errors import check_labels

_SMALL_BYTES = 1024  # for labels like Compose's, the other volumes are not read


async def check_new_volume(volume: VolumeRecord, volumes: NodeVolumes) -> None:
    """Refuse labels that no mount could have, or for which the node has no room."""
    check_labels("label", volume.labels)
    if _label_bytes(volume) <= _SMALL_BYTES:
        return
    known = {each.name: _label_bytes(each) for each in await volumes.list()}
    total, most = sum(known.values()) + _label_bytes(volume), limits.node_volume_labels_bytes_max
    if volume.name not in known and total > most:
        largest = sorted(known, key=known.__getitem__, reverse=True)[:3]
        raise ResourceExhausted(
            f"with volume {volume.name}, the labels of this node's volumes would have {total} bytes, and the maximum "
            f"is {most}; use shorter labels, or remove volumes with long ones, such as {listed(largest)}"
        )


def _label_bytes(volume: VolumeRecord) -> int:
    return sum(len(key.encode()) + len(value.encode()) for key, value in volume.labels.items())
