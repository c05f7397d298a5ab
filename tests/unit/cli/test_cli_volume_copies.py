"""What the commands make of a volume that several nodes have, or one that does not answer."""

from typing import Any

import pytest

from covey.client.volume_copies import VolumeCopies, status
from covey.client.volumes import NodeAnswers, NodeVolume
from covey.errors import CoveyError, Unavailable
from covey.model import objects as o
from covey.model.objects import Node, NodeCondition, NodeDescription, NodeStatus
from covey.model.objects_by_id import ObjectsById
from covey.model.standbys import StandbyStatus
from covey.model.states import NodeState, VolumeFault
from covey.model.volume_states import BUSY, IN_DOUBT, OLD, READY
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.v1.volumes_pb2 import Volume, VolumeList, VolumeUser
from covey.wording.volumes import standby_warnings, table


def on(node: str, **fields: Any) -> o.Volume:
    return o.Volume(
        **{"id": node, "name": "data", "home": f"id-{node}", "state": READY, "is_written": True} | fields
    )


def stored(*objects: o.Object) -> ObjectsById:
    return ObjectsById({type(one): {e.id: e for e in objects if type(e) is type(one)} for one in objects})


def copies(having: str, *volumes: o.Volume, down: str = "", bound: str = "") -> VolumeCopies:
    """Nodes a, b and c, of which those in `having` answer that they have `data`. The slots of db have the `bound`."""
    nodes = {n: Node(id=f"id-{n}", description=NodeDescription(hostname=n)) for n in "abc"}
    answer = NodeCallResponse(volumes=VolumeList(volumes=[Volume(name="data", driver="local")]))
    answers = NodeAnswers(
        [(nodes[n], answer) for n in having], [(nodes[n], Unavailable("down")) for n in down]
    )
    bindings = [o.Binding(n, name="data", volume_id=n) for n in bound]
    slots = {(f"id-{n}", "data"): (f"db.{number + 1}",) for number, n in enumerate(bound)}
    return VolumeCopies(answers, stored(*nodes.values(), *volumes, *bindings), slots)


def test_the_list_says_what_the_managers_know_after_the_released_columns() -> None:
    moving = on("b", state=BUSY, operation=o.VolumeOperation("m", to_node_id="id-d"))
    found = copies("ab", on("a", state=OLD), moving, on("c"), down="c", bound="b")
    assert table(found.volumes, 0, sizes=False, whole=False).splitlines() == [
        "NODE   VOLUME NAME   DRIVER   CREATED   USED BY   STATUS",
        "a      data          local                        old copy, now on b",
        "b      data          local                        data of db.1; moving to id-d",
        "c      data          local                        node is down or does not answer",
    ]


@pytest.mark.parametrize(
    "found",
    [
        copies("ab", on("a", state=OLD), on("b"), bound="b"),
        copies("ab", on("a"), on("b"), bound="b"),
        copies("ab", on("a", state=OLD), on("b")),
        copies("ab", on("a", is_written=False), on("b")),
        copies("b", on("a", state=OLD), on("b"), bound="b", down="a"),
        copies("b", on("a", is_remote=True), on("b", is_remote=True), down="a"),
        copies("b", on("b", state=OLD)),
        copies("b", down="a"),
    ],
)
def test_backup_and_restore_take_the_one_copy_that_counts(found: VolumeCopies) -> None:
    assert found.current("data").node == "b"


def test_the_directory_of_a_docker_container_does_not_compete_with_the_volume_of_the_services() -> None:
    found = copies(
        "ab", on("a"), on("b"), o.Binding("own", name="data", owner="@id-a", volume_id="a"), bound="b"
    )
    assert found.current("data").node == "b"


@pytest.mark.parametrize(
    ("found", "message"),
    [
        (copies("ab"), "2 nodes have a volume data: a, b; choose one with --node"),
        (copies("ab", on("a")), "2 nodes"),  # b has not reported it yet
        (copies("a", on("a"), on("b"), bound="ab", down="b"), "2 nodes"),
        (
            copies("a", on("a", state=OLD), on("b"), bound="b", down="b"),
            "node b, which does not answer",
        ),
    ],
)
def test_no_other_copy_stands_in_for_it(found: VolumeCopies, message: str) -> None:
    with pytest.raises(CoveyError, match=message):
        found.current("data")


def test_rivals_are_named_and_none_is_taken_unasked() -> None:
    found = copies("ab", on("a", state=IN_DOUBT), on("b", state=IN_DOUBT), bound="a")
    with pytest.raises(CoveyError, match="its copies on a, b: covey volume use data --node NODE"):
        found.current("data")


def test_an_old_volume_whose_directory_is_gone_is_not_remembered_of_a_silent_node() -> None:
    assert copies("", on("a", state=OLD, fault=VolumeFault.VANISHED), down="a").volumes == []


@pytest.mark.parametrize(
    ("state", "text"), [(NodeState.READY, "disk is not mounted"), (NodeState.DOWN, "does not answer")]
)
def test_a_node_without_its_disk_is_not_called_down(state: NodeState, text: str) -> None:
    description = NodeDescription(conditions=(NodeCondition("disk-unmounted"),))
    node = Node(id="id-a", description=description, status=NodeStatus(state=state))
    found = VolumeCopies(NodeAnswers([], [(node, Unavailable("no"))]), stored(on("a"), node), {})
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
