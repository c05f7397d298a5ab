"""Finds the separate copies that the replicas of a service have written of one volume. It goes by their claims.

So a copy is known whether or not a task runs on it: during an update, and after its slots were scaled away.
"""

import shlex
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from covey.model.names import listed
from covey.model.node_names import NodeNames
from covey.model.objects import Service, VolumeClaim, VolumeLocation
from covey.model.quantity import plural
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import ServiceModeKind
from covey.model.stored_objects import StoredObjects
from covey.model.volume_sharing import SEPARATE
from covey.model.volumes import ANONYMOUS_LABEL, is_common, local_mounts

from .copy_state import CopyState, copy_state
from .lost_data import is_scaled_away

_COPIES_NAMED_MAX = 3


class ReplicaCopies(NamedTuple):
    """The copies of a mount's volume that slots use, and those that only slots which were scaled away have."""

    mount: Mount
    in_use: Sequence[VolumeLocation]
    left: Sequence[VolumeLocation]


def common_mounts(spec: ServiceSpec) -> list[Mount]:
    """List one mount of each named local volume that all replicas have, a writable one if there is any."""
    named = (each for each in local_mounts(spec) if is_common(each) and ANONYMOUS_LABEL not in each.labels)
    return list({each.source: each for each in sorted(named, key=lambda each: not each.read_only)}.values())


def written_copies(service: str, copies: Iterable[VolumeLocation]) -> list[VolumeLocation]:
    """Select the current copies that a slot of a service has written to."""
    return [
        each
        for each in copies
        if each.used
        and copy_state(each) in (CopyState.CURRENT, CopyState.MOVING)
        and any(claim.service == service for claim in each.claims)
    ]


def replica_copies(
    view: StoredObjects,
    spec: ServiceSpec,
    volumes: Mapping[str, Sequence[VolumeLocation]],
    slots: Collection[int],
) -> Iterator[ReplicaCopies]:
    """Sort the copies of a service that has these `slots`. `volumes` has the copies for each mount's source."""
    if spec.mode.kind is not ServiceModeKind.REPLICATED or spec.task.placement.volume_sharing == SEPARATE:
        return

    def is_idle(claim: VolumeClaim) -> bool:
        if claim.service == spec.name:
            return claim.slot not in slots
        others = (
            each for each in view.all(Service) if each.name == claim.service and not each.pending_delete
        )
        return all(is_scaled_away(view, each, claim.slot) for each in others)

    for mount in common_mounts(spec):
        own = written_copies(spec.name, volumes.get(mount.source, ()))
        left = [each for each in own if all(map(is_idle, each.claims))]
        yield ReplicaCopies(mount, [each for each in own if each not in left], left)


def left_words(service: str, left: Sequence[VolumeLocation], names: NodeNames) -> tuple[str, str]:
    """Return the nodes of the copies that scaling down leaves, and the commands that settle them."""
    nodes, volume = sorted(names.typed(each.node_id) for each in left), left[0].name
    shown = listed(sorted(names.shown(each.node_id) for each in left))
    nodes = nodes if len(nodes) <= _COPIES_NAMED_MAX else ["NODE"]
    save = (f"`covey volume backup --node {e} {volume} > {shlex.quote(f'{volume}-{e}.tar')}`" for e in nodes)
    remove = (f"`covey volume rm --force --node {each} {volume}`" for each in nodes)
    return f"{plural(len(left), 'node')} {shown}", (
        f"save those files ({', '.join(save)}), put back what you need (`covey cp -a`), and then remove "
        f"the copy ({', '.join(remove)}). "
        f"If separate copies are intended: `covey service update --volume-sharing separate {service}`"
    )
