"""`covey volume inspect` and the dashboard show all known copies of a volume, with a manager's real API."""

import json
import re
from collections.abc import AsyncIterable, AsyncIterator, Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import Unavailable
from covey.model import objects as o
from covey.model.states import NodeState, VolumeState
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.v1.volumes_pb2 import Volume, VolumeList
from covey.wire.method import Caller, Method, bind
from covey.wire.services import BackupsService, NodeCallsService
from manager.store.draft import Draft
from tests.support.commands.cli_command import covey
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.monitoring.dashboard import run_dashboard
from tests.support.runs.leftovers import prefix

M1, W1 = "m1".ljust(25, "0"), "w1".ljust(25, "0")
AT_NS, AT = 1_700_000_000 * 10**9, "2023-11-14T22:13:20.000000000Z"
COPIES = ("--format", "{{json .Copies}}")


async def _call_node(requests: AsyncIterable[NodeCallRequest], _: Caller) -> AsyncIterator[NodeCallResponse]:
    if (await anext(aiter(requests))).node_id == W1:
        raise Unavailable("w1 is down")
    yield NodeCallResponse(volumes=VolumeList(volumes=[Volume(name="live", driver="local")]))


def _spare(name: str, entry: str) -> o.SpareCopy:
    return o.SpareCopy(o.location_id(M1, entry), name=name, node_id=M1, entry_id=entry, removed_ns=AT_NS)


def _fill(draft: Draft) -> None:
    """The volume `live` is on m1, and `away` on w1, which is down. Of `gone`, only copies are left."""
    (w1,) = (each for each in draft.all(o.Node) if each.id == W1)
    draft.put(replace(w1, status=o.NodeStatus(state=NodeState.DOWN)))
    for node_id, name in ((M1, "live"), (W1, "away")):
        draft.put(o.Volume(name, name=name, home=node_id, state=VolumeState.READY, is_written=True))
    draft.put(replace(_spare("away", "e1"), files_ns=AT_NS, pinned_for="away", is_pinned=True))
    draft.put(replace(_spare("gone", "e2"), is_removed=True))
    source = o.BackupSource("db", "1", "gone")
    draft.put(o.BackupSeries("db.1/gone", source=source, good_id="b", good_at_ns=AT_NS, has_ended=True))


@pytest.fixture(scope="module")
def cluster() -> Iterator[FakeCluster]:
    async def no_pages(request: object, caller: Caller) -> AsyncIterator[object]:
        for each in ():
            yield each

    backups = (each for each in vars(BackupsService).values() if isinstance(each, Method))
    nodes = [bind(NodeCallsService.call_node, _call_node), *(bind(each, no_pages) for each in backups)]
    with TemporaryDirectory(prefix=f"{prefix()}-kc-") as folder, FakeCluster(Path(folder), nodes) as made:
        made.change(_fill)
        yield made


def test_a_volume_in_use_is_its_own_best_copy(cluster: FakeCluster) -> None:
    (volume,) = json.loads(covey(cluster, "volume", "inspect", "live")[0])
    (copy,) = volume["copies"]
    assert (volume["node"], copy["kind"], copy["place"], copy["moment"]) == ("m1", "current", "m1", "now")
    form = "{{.Name}} {{.Node}}{{range .Copies}} {{.Kind}} {{.Reachable}}{{end}}"
    assert covey(cluster, "volume", "inspect", "-f", form, "live")[0] == "live m1 current true\n"


def test_the_copies_are_shown_while_the_node_is_down(cluster: FakeCluster) -> None:
    (volume,) = json.loads(covey(cluster, "volume", "inspect", "away")[0])
    current, spare = volume["copies"]
    assert (current["reachable"], current["obstacle"]) == (False, "node w1 is down")
    assert spare == {
        "kind": "trash",
        "place": "m1",
        "moment": AT,
        "reachable": True,
        "obstacle": "",
        "pinned": True,
        "removed": False,
        "doubtful": False,
        "owner": "w1",
        "command": "covey trash restore e1",
    }
    for nodes, code in (((), 1), (("--node", "w1"), 3)):
        shown, _ = covey(cluster, "volume", "inspect", *COPIES, *nodes, "away", code=code)
        assert [each["Kind"] for each in json.loads(shown)] == ["current", "trash"]


def test_a_volume_that_no_node_has_is_missing_but_its_copies_are_shown(cluster: FakeCluster) -> None:
    shown, error = covey(cluster, "volume", "inspect", "live", "gone", code=1)
    assert "there is no volume gone on any node that answers" in error
    _, gone = json.loads(shown)
    assert (gone["name"], gone["node"]) == ("gone", "")
    assert [(each["kind"], each["moment"], each["removed"]) for each in gone["copies"]] == [
        ("backup", AT, False),
        ("trash", "unknown", True),
    ]
    shown, _ = covey(cluster, "volume", "inspect", "--pretty", "gone", code=1)
    assert "  Bring back: covey backup restore db.1/gone\n" in shown


@pytest.mark.parametrize("name", ["other", ""])
def test_nothing_is_printed_for_a_name_without_copies(cluster: FakeCluster, name: str) -> None:
    shown, error = covey(cluster, "volume", "inspect", "live", name, code=1)
    assert (shown, "`covey volume ls` lists all volumes" in error) == ("", True)


def test_a_list_longer_than_a_page_is_whole(cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "page_items_max", 1)
    shown, _ = covey(cluster, "volume", "inspect", *COPIES, "gone", "live", "away", code=1)
    assert [len(json.loads(line)) for line in shown.splitlines()] == [2, 1, 2]


def test_the_dashboard_leads_to_the_copies_of_each_volume(cluster: FakeCluster) -> None:
    with run_dashboard(cluster.host) as dashboard:
        assert re.findall(r'href="volumes/(\w+)"', dashboard.request("volumes")[1]) == [
            "away",
            "gone",
            "live",
        ]
        assert "<code>covey backup restore db.1/gone</code>" in dashboard.request("volumes/gone")[1]
