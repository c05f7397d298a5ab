"""What `covey volume inspect` prints of the known copies."""

import asyncio
import json
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import fields

from cli.commands.volume.inspection import print_volumes, read_known_copies
from covey.client.volumes import NodeVolume
from covey.derived.known_copies import KnownCopy
from covey.errors import Unavailable
from covey.model.objects import location_id
from covey.v1 import control_pb2 as pb
from covey.wording.known_copies import copy_lines

SECOND = 10**9


def current(node: str, obstacle: str = "") -> KnownCopy:
    id = location_id(node, "data")
    return KnownCopy(id, "data", "current", node, node, obstacle=obstacle, owner_id=id, is_live=not obstacle)


def standby(node: str, source: str) -> KnownCopy:
    return KnownCopy(node, "data", "standby", node, node, SECOND, owner_id=location_id(source, "data"))


def test_the_message_has_all_fields_of_a_copy() -> None:
    assert {each.name for each in fields(KnownCopy)} == set(pb.KnownCopy.DESCRIPTOR.fields_by_name)


def test_a_replica_lists_all_copies_except_those_of_other_replicas_that_are_up(
    capsys: pytest.CaptureFixture[str],
) -> None:
    copies = [current("a"), current("b"), current("c", "down"), standby("x", "a"), standby("y", "c")]
    volumes = [NodeVolume("data", node, node) for node in "abc"]
    print_volumes({"data": volumes}, {"data": copies}, "json", readable=False)
    shown = json.loads(capsys.readouterr().out)
    assert ["".join(each["place"] for each in volume["copies"]) for volume in shown] == [
        "acxy",
        "bcy",
        "abcxy",
    ]
    assert [each["owner"] for each in shown[0]["copies"]] == ["a", "c", "a", "c"]


def test_people_read_the_age_of_each_copy_and_whose_data_it_has() -> None:
    dump = KnownCopy(kind="dump", place="db.1", before_ns=SECOND, command="covey x", is_doubtful=True)
    assert list(
        copy_lines([current("a"), current("c", "c is down"), standby("y", "c"), dump], 5 * SECOND)
    ) == [
        *("- current on a", "  Files of: now", "  Reachable: yes"),
        *("- current on c", "  Files of: unknown", "  Reachable: no, c is down"),
        *(
            "- standby on y (data of c)",
            "  Files of: 1970-01-01 00:00:01 UTC (4 seconds ago)",
            "  Reachable: yes",
        ),
        *("- dump of db.1 (may lack writes)", "  Files of: unknown, before 1970-01-01 00:00:01 UTC"),
        *("  Reachable: yes", "  Bring back: covey x"),
    ]


def test_copies_that_cannot_be_read_are_a_warning(capsys: pytest.CaptureFixture[str]) -> None:
    cluster = Mock(list_known_copies=AsyncMock(side_effect=Unavailable("there is no leader")))
    assert asyncio.run(read_known_copies(cluster, ["data"])) is None
    assert capsys.readouterr().err.endswith("the copies could not be read: there is no leader\n")
