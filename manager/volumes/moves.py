"""Calls off the move of a volume."""

from msgspec.structs import replace

from covey.model.objects import VolumeLocation
from manager.store.draft import Draft


def call_off(draft: Draft, location: VolumeLocation) -> None:
    """Cancel a move at its source or target. The source stays the current copy, and the target stays a leftover.

    No file is copied before the target's agent has reported the volume. So one that is not reported can be forgotten.
    """
    if location.leftover and not location.reported:
        draft.delete(VolumeLocation, location.id)
    else:
        draft.put(replace(location, move=None))
