"""What the commands say of files that are set aside, and which of them `covey volume revert` takes."""

import pytest

from cli.show.images import usage_entry, usage_fields, usage_table
from cli.show.jsonable import jsonable
from cli.show.pretty import pretty
from covey.client.volume_copies import VolumeCopies
from covey.client.volume_restores import choose_set_aside, not_kept_warnings, set_aside_notes
from covey.client.volumes import NodeAnswers, NodeVolume, SetAsideCopy
from covey.errors import FailedPrecondition, NotFound
from covey.model.objects import Node, NodeDescription
from covey.model.objects_by_id import ObjectsById
from covey.v1.images_pb2 import DiskUsage
from covey.wording.volumes import table

FIRST, LAST = SetAsideCopy("1", 10**9, "restore", 2000), SetAsideCopy("2", 6 * 10**9, "revert")
NODE = Node(description=NodeDescription(hostname="w1"))


def data(*aside: SetAsideCopy) -> NodeVolume:
    return NodeVolume("data", "w1", set_aside=aside)


def test_lists_show_what_is_set_aside() -> None:
    assert table([data(FIRST, LAST)], 9 * 10**9, sizes=False, whole=False).splitlines() == [
        "NODE   VOLUME NAME   DRIVER   CREATED   USED BY   SET ASIDE",
        "w1     data          local                        8 seconds ago (restore, 2kB); 3 seconds ago (revert)",
    ]
    assert jsonable(data(FIRST))["set_aside"] == [
        {"id": "1", "at": "1970-01-01T00:00:01.000000000Z", "cause": "restore", "size_bytes": 2000}
    ]
    assert "Set aside:\n  - id 2, at 1970-01-01T00:00:06.000000000Z, cause revert" in pretty(data(LAST))
    usage = DiskUsage(set_aside=2, set_aside_bytes=3000)
    heading, row = usage_table([("w1", usage)]).splitlines()
    assert row[heading.index("SET ASIDE") :] == "2 (3kB)"
    assert "SET ASIDE" not in usage_table([("w1", DiskUsage())])
    assert usage_fields("w1", usage)[-1]["Size"] == "3kB"
    assert usage_entry("w1", usage)["set_aside_bytes"] == 3000


def test_a_restore_says_how_to_undo_it_only_if_it_has_set_files_aside() -> None:
    assert set_aside_notes(None, data(FIRST)) == set_aside_notes(data(FIRST), data(FIRST)) == []
    assert set_aside_notes(data(), data(FIRST))[0].endswith(": covey volume revert --node w1 data")
    assert set_aside_notes(data(FIRST), data(FIRST, LAST))[0].endswith("--node w1 --newest data")


def test_a_restore_warns_if_nothing_can_be_kept() -> None:
    assert not_kept_warnings(data(), NODE) == []
    assert "it has options" in not_kept_warnings(NodeVolume("data", options={"type": "nfs"}), NODE)[0]


def test_a_revert_does_not_guess() -> None:
    def chosen(volume: NodeVolume, *, oldest: bool = False, newest: bool = False) -> SetAsideCopy:
        return choose_set_aside(
            VolumeCopies(NodeAnswers([], []), ObjectsById({}), {}), volume, oldest=oldest, newest=newest
        )

    assert chosen(data(FIRST)) == chosen(data(FIRST, LAST), oldest=True) == FIRST
    assert chosen(data(FIRST, LAST), newest=True) == LAST
    with pytest.raises(FailedPrecondition, match=r"--oldest, .*\(restore, 2kB\), or --newest, .*\(revert\)"):
        chosen(data(FIRST, LAST))
    with pytest.raises(NotFound, match="no files of volume data are set aside on node w1"):
        chosen(data())
