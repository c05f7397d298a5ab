"""How the client finds entries of the trash, and what removals promise."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace

from covey.client import trash, volume_changes, volume_removal
from covey.client.trash import TrashItem, find_entry, find_to_restore, plan_restores
from covey.client.volume_copies import VolumeCopies
from covey.client.volume_removal import RemovedFiles
from covey.client.volumes import NodeAnswers
from covey.errors import FailedPrecondition, Interrupted, InvalidArgument, NotFound, Unavailable
from covey.model import objects
from covey.model.objects import Node
from covey.model.objects_by_id import ObjectsById
from covey.model.states import VolumeState
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.v1.volumes_pb2 import Volume, VolumeList
from covey.wording.trash import undo_notes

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
    kept = [RemovedFiles(id=f"id{each}", kind="volume", name=each) for each in "ab"]
    gone, undo = undo_notes([*kept, RemovedFiles(name="c", deleted_because="the disk is 91 % full")])
    assert gone == "the files of c are permanently deleted: the disk is 91 % full"
    assert undo.endswith(": covey trash restore ida idb")
    assert undo_notes([]) == []


def test_a_name_means_the_removed_volume_and_not_its_earlier_files() -> None:
    earlier, volume, later = (
        TrashItem(f"id{at}", "w1", "n1", kind, "data", removed_at_ns=at)
        for at, kind in enumerate(("replaced-files", "volume", "replaced-files"))
    )
    assert find_to_restore([volume, earlier], "data") == volume
    assert find_to_restore([volume, earlier], "id0") == earlier
    with pytest.raises(FailedPrecondition):
        find_to_restore([later, volume], "data")
    given_up = TrashItem("old", "w2", "n2", "volume", "data", cause="remove-old-copy", expires_at_ns=9)
    assert [find_to_restore(each, "data") for each in ([given_up, volume], [given_up])] == [volume, given_up]


def test_one_note_names_the_anonymous_volumes_too() -> None:
    (note,) = undo_notes([RemovedFiles(id="a", kind="volume"), RemovedFiles(id="b", kind="anonymous-volume")])
    assert "as do anonymous volumes" in note


def test_a_lost_connection_is_not_called_a_failed_restore(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Mock(get_node=AsyncMock(return_value=Node(id="n1")))
    monkeypatch.setattr(trash.ChosenNodes, "copies", AsyncMock(return_value=Mock(named=lambda _: [])))
    monkeypatch.setattr(volume_changes, "call_node", Mock(side_effect=Unavailable("connection lost")))
    with pytest.raises(Interrupted, match="connection lost; it may have succeeded"):
        asyncio.run(trash.restore_trash(cluster, OLD))


@pytest.mark.parametrize("short", [True, False])
def test_a_short_disk_loses_its_largest_volume_first(monkeypatch: pytest.MonkeyPatch, short: bool) -> None:
    volumes = VolumeList(volumes=[Volume(name="db", bytes=1), Volume(name="logs", bytes=9)], disk_short=short)
    listing = NodeAnswers([(Node(), NodeCallResponse(volumes=volumes))], [])
    monkeypatch.setattr(volume_removal, "find_volumes", AsyncMock(return_value=listing))
    assert asyncio.run(volume_removal.removal_order(Mock(), ["db", "logs"], listing))[0] == (
        "logs" if short else "db"
    )


def test_the_undo_leaves_out_the_old_copy_of_a_moved_volume() -> None:
    old = RemovedFiles(id="old", kind="volume", name="data", cause="remove-old-copy")
    new = RemovedFiles(id="new", kind="volume", name="data", cause="remove")
    assert undo_notes([old, new]) == undo_notes([new])
    assert undo_notes([old])[0].endswith("restore old")


def test_a_restore_warns_if_a_service_could_start_on_the_wrong_copy() -> None:
    stale = TrashItem("id", "w1", "n1", "volume", "data", cause="remove-old-copy")

    def warnings(item: TrashItem, name: str, *volumes: objects.Volume) -> list[str]:
        stored = ObjectsById({objects.Volume: {each.id: each for each in volumes}})
        return trash._copy_warnings(item, name, VolumeCopies(NodeAnswers([], []), stored, {}))

    other = objects.Volume("v", name="data", home="n2", state=VolumeState.READY, is_written=True)
    assert "was an old copy" in warnings(stale, "data")[0]
    assert "another node" in warnings(NEW, "data", other)[0]
    assert warnings(stale, "data", replace(other, home="n1")) == []
    assert warnings(NEW, "data", replace(other, state=VolumeState.OLD)) == []
