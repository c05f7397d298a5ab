"""What the commands make of a volume that several nodes have, or one that does not answer."""

from typing import Any

import pytest

from covey.client.volume_copies import VolumeCopies, status
from covey.client.volumes import NodeAnswers, NodeVolume
from covey.errors import CoveyError, Unavailable
from covey.model.objects import (
    Node,
    NodeCondition,
    NodeDescription,
    NodeStatus,
    VolumeClaim,
    VolumeLocation,
    VolumeMove,
)
from covey.model.standbys import StandbyStatus
from covey.model.states import NodeState
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.v1.volumes_pb2 import Volume, VolumeList, VolumeUser
from covey.wording.volumes import standby_warnings, table

DB = (VolumeClaim("db", 1),)


def on(node: str, *, used: bool = True, **fields: Any) -> VolumeLocation:
    return VolumeLocation(name="data", node_id=f"id-{node}", reported=True, used=used, **fields)


def copies(having: str, *locations: VolumeLocation, down: str = "") -> VolumeCopies:
    """Nodes a, b and c, of which those in `having` answer that they have the volume `data`."""
    nodes = {n: Node(id=f"id-{n}", description=NodeDescription(hostname=n)) for n in "abc"}
    answer = NodeCallResponse(volumes=VolumeList(volumes=[Volume(name="data", driver="local")]))
    answers = NodeAnswers(
        [(nodes[n], answer) for n in having], [(nodes[n], Unavailable("down")) for n in down]
    )
    return VolumeCopies(answers, locations, list(nodes.values()))


def test_the_list_says_what_the_managers_know_after_the_released_columns() -> None:
    moving = on("b", claims=DB, move=VolumeMove("m", "id-a"))
    found = copies("ab", on("a", superseded=True), moving, on("c"), down="c")
    assert table(found.volumes, 0, sizes=False, whole=False).splitlines() == [
        "NODE   VOLUME NAME   DRIVER   CREATED   USED BY   STATUS",
        "a      data          local                        old copy",
        "b      data          local                        data of db.1; moving to a",
        "c      data          local                        node is down or does not answer",
    ]


@pytest.mark.parametrize(
    "found",
    [
        copies("ab", on("a", superseded=True), on("b", claims=DB)),
        copies("ab", on("a"), on("b", claims=DB)),
        copies("ab", on("a", superseded=True), on("b")),
        copies("ab", on("a", used=False), on("b")),
        copies("b", on("a", superseded=True), on("b", claims=DB), down="a"),
        copies("b", on("a", shared=True), on("b", shared=True), down="a"),
        copies("b", on("b", superseded=True)),
        copies("b", down="a"),
    ],
)
def test_backup_and_restore_take_the_one_copy_that_counts(found: VolumeCopies) -> None:
    assert found.current("data").node == "b"


@pytest.mark.parametrize(
    ("found", "message"),
    [
        (copies("ab"), "2 nodes have a volume data: a, b; choose one with --node"),
        (copies("ab", on("a")), "2 nodes"),  # b has not reported it yet
        (copies("a", on("a", claims=DB), on("b", claims=(VolumeClaim("db", 2),)), down="b"), "2 nodes"),
        (
            copies("a", on("a", superseded=True), on("b", claims=DB), down="b"),
            "node b, which does not answer",
        ),
    ],
)
def test_no_other_copy_stands_in_for_it(found: VolumeCopies, message: str) -> None:
    with pytest.raises(CoveyError, match=message):
        found.current("data")


def test_an_external_volume_is_missing_if_neither_nodes_nor_managers_know_it() -> None:
    for found in (copies("a"), copies("", on("a"), down="a")):
        assert found.absence_warnings(["data", "dta"]) == [
            "volume dta is external, but no node has it, so tasks get an empty one; did you mean data?"
        ]


@pytest.mark.parametrize(
    ("state", "text"), [(NodeState.READY, "disk is not mounted"), (NodeState.DOWN, "does not answer")]
)
def test_a_node_without_its_disk_is_not_called_down(state: NodeState, text: str) -> None:
    description = NodeDescription(conditions=(NodeCondition("disk-unmounted"),))
    node = Node(id="id-a", description=description, status=NodeStatus(state=state))
    found = VolumeCopies(NodeAnswers([], [(node, Unavailable("no"))]), [on("a")], [node])
    assert status(found.volumes[0]).endswith(text)
    with pytest.raises(Unavailable, match=text):
        found.current("data")


@pytest.mark.parametrize(
    ("fault", "note"),
    [
        ("vanished", "files have vanished"),
        ("replaced", "directory was replaced"),
        ("unmounted", "disk is not mounted"),
    ],
)
def test_the_list_shows_the_fault_of_a_volume_and_who_waits_for_it(fault: str, note: str) -> None:
    users = [
        VolumeUser(task_name="db.1.a", ended=True),
        VolumeUser(task_name="db.1.b", ended=fault != "unmounted", waits=True),
    ]
    answer = NodeCallResponse(volumes=VolumeList(volumes=[Volume(name="data", fault=fault, users=users)]))
    shown = table(NodeAnswers([(Node(), answer)], []).volumes, 0, sizes=False, whole=False)
    assert shown.endswith(f"  db.1 (waits)   {note}")


def test_the_list_has_the_node_and_lag_of_each_standby() -> None:
    standbys = {
        "good": StandbyStatus(node_id="id-b", equal_at_ns=1, lag_ns=4 * 10**9),
        "new": StandbyStatus(node_id="id-b"),
        "late": StandbyStatus(
            node_id="id-b", equal_at_ns=1, lag_ns=300 * 10**9, is_late=True, fault="b is down"
        ),
        "lone": StandbyStatus(fault="add a node"),
        "none": None,
    }
    volumes = [NodeVolume(name, "a", standby=each, standby_node="b") for name, each in standbys.items()]
    assert table(volumes, 0, sizes=False, whole=False).splitlines() == [
        "NODE   VOLUME NAME   DRIVER   CREATED   USED BY   STANDBY",
        "a      good          local                        b, 4 seconds behind",
        "a      new           local                        b, no complete copy yet",
        "a      late          local                        b, 5 minutes behind (late)",
        "a      lone          local                        missing",
        "a      none          local",
    ]
    assert list(standby_warnings(volumes)) == [
        "the standby of volume late of a: b is down",
        "the standby of volume lone of a: add a node",
    ]
