"""How `covey trash` finds entries, and what removing commands promise."""

import pytest

from covey.cli.commands.trash import find_entry, plan_restores
from covey.cli.undo import trashed_volumes
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.objects import Node
from covey.v1.trash_pb2 import TrashEntry
from covey.v1.volumes_pb2 import Removed
from covey.wording.trash import TrashItem, undo_notes

OLD, NEW = (TrashItem(id, "w1", "n1", "volume", "data") for id in ("db01", "db02"))
BOX = TrashItem("db03", "w1", "n1", "container", "box")


def test_no_entry_is_guessed() -> None:
    assert find_entry([OLD, BOX], "data") == find_entry([OLD, NEW], "db01", ["w2"]) == OLD
    with pytest.raises(NotFound):
        find_entry([OLD], "db")
    with pytest.raises(FailedPrecondition, match=r"matches 2 entries.*db01.*db02"):
        find_entry([OLD, NEW], "data")
    with pytest.raises(FailedPrecondition, match="may also be on w2"):
        find_entry([OLD], "data", ["w2"])


def test_each_entry_needs_a_volume_of_its_own() -> None:
    assert plan_restores([OLD, OLD], None) == {OLD: "data"}
    with pytest.raises(InvalidArgument, match="--into"):
        plan_restores([OLD, BOX], None)
    with pytest.raises(InvalidArgument, match="both go into volume data"):
        plan_restores([OLD, NEW], None)


def test_an_undo_is_promised_only_for_what_is_kept() -> None:
    kept = [TrashEntry(id=f"id{each}", kind="volume", name=each) for each in "ab"]
    gone, undo = undo_notes([*kept, TrashEntry(name="c", deleted_because="the disk is 91 % full")])
    assert gone == "the files of c are permanently deleted: the disk is 91 % full"
    assert undo.endswith(": covey trash restore ida idb")
    assert undo_notes([]) == []
    (of_old_node,) = undo_notes(trashed_volumes(Node(), Removed(names=["a"])))
    assert "earlier release" in of_old_node
