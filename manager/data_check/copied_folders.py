"""Recognizes the switch from a folder of a node or volume to the copy that `covey volume copy-folder` has made."""

import posixpath

from covey.derived.copied_folder import folder_text
from covey.model.objects import Storage, Task, VolumeLocation
from covey.model.services.slot_key import SlotKey
from covey.model.volume_doubts import copies_to_follow
from manager.store.view import BY_SERVICE, BY_VOLUME, View
from manager.volumes.held_files import HeldFiles

from .forecast import Forecast


def gets_copied_folder(before: View, after: Forecast, slot: SlotKey, held: HeldFiles, new: Storage) -> bool:
    """Tell whether a slot will find the files of its folder in the volume `new`."""
    copies = [
        each for each in copies_to_follow(after.view.find(VolumeLocation, BY_VOLUME, new.volume)) if each.used
    ]
    own = next((each for each in copies if each.node_id == held.node_id), None)
    if own is None or not own.copied_from or own.lost:
        return False
    source = posixpath.normpath(f"{own.copied_from}/{new.path}")
    if held.storage.server or posixpath.normpath(folder_text(held.storage)) != source:
        return False
    tasks = before.find(Task, BY_SERVICE, after.service.id)
    if any(each.node_id == held.node_id and not each.status.state.terminal for each in tasks):
        return False  # it has the folder, and the node's report of that may be on its way
    if after.spec.mode.kind.everywhere:
        return True
    nodes = after.data(slot).nodes or {each.node_id for each in copies}
    return nodes == {held.node_id} and held.node_id in after.sharing.allowed_nodes
