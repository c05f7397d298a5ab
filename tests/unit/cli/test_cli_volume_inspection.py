"""What `covey volume inspect` prints of the known copies."""

import asyncio
import json
from collections.abc import AsyncIterator
from typing import Any, cast

import pytest
from msgspec.structs import fields

from covey.cli.commands.volume.inspection import print_volumes, read_known_copies
from covey.client.cluster import ClusterClient
from covey.client.volumes import NodeVolume
from covey.derived.known_copies import KnownCopy
from covey.errors import Unsupported
from covey.model.objects import location_id
from covey.v1 import control_pb2 as pb
from covey.v1.objects_pb2 import Cluster, Node
from covey.wire.services import ControlService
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


class OlderManager:
    """A channel to the manager m1 of release 0.7.0."""

    refusals = 0

    async def call(self, *_: object) -> pb.GetClusterResponse:
        return pb.GetClusterResponse(cluster=Cluster(feature_level=7))

    async def stream(self, method: object, _: object) -> AsyncIterator[pb.ListNodesResponse]:
        if method is not ControlService.list_nodes:
            self.refusals += 1
            raise Unsupported("m1 does not support this request")
        yield pb.ListNodesResponse(nodes=[Node(role="NODE_ROLE_MANAGER", description={"hostname": "m1"})])


def test_an_older_manager_is_named_in_a_warning(capsys: pytest.CaptureFixture[str]) -> None:
    manager = OlderManager()
    assert asyncio.run(read_known_copies(ClusterClient(cast("Any", manager)), ["data"])) is None
    assert manager.refusals == 1
    assert capsys.readouterr().err.endswith("once all managers run this release; upgrade m1 first\n")
