"""The pages of volumes: their standbys and other copies."""

import dataclasses
import re
from collections.abc import Sequence
from typing import Any, cast

import pytest
from msgspec.structs import replace

from covey.derived.known_copies import KnownCopy
from covey.errors import Unavailable
from covey.feature_level import FEATURE_LEVEL
from covey.model import objects as o
from covey.model.specs import ServiceSpec
from covey.model.standbys import StandbyStatus
from covey.model.states import OperationKind, VolumeFault, VolumeState
from gateway.dashboard.page import Visit
from gateway.dashboard.pages import volumes
from gateway.read_model import StateTables
from tests.support.monitoring.dashboard_pages import SECOND, html_of, visit_of

DATA = o.Volume(
    "v", name="data", home="a", state=VolumeState.READY, is_written=True, standby=o.VolumeStandby()
)


class Manager:
    """Knows the volume `data` on node `a`. With None for its standbys, the leader does not answer."""

    def __init__(self, standbys: Sequence[StandbyStatus] | None, copies: Sequence[KnownCopy] = ()) -> None:
        self._standbys, self._copies = standbys, copies
        self.stored: list[o.Volume | o.Binding] = [DATA]

    async def nodes(self) -> list[o.Node]:
        return []

    async def stored_volumes(self, name: str) -> list[o.Volume | o.Binding]:
        return self.stored

    async def list_volume_locations(self, name: str) -> list[o.VolumeLocation]:
        return [o.VolumeLocation(name="data", node_id="a", claims=(o.VolumeClaim("db", 1),))]

    async def list_standbys(self) -> Sequence[StandbyStatus]:
        if self._standbys is None:
            raise Unavailable("there is no leader")
        return self._standbys

    async def list_known_copies(self, volumes: Sequence[str]) -> Sequence[KnownCopy]:
        await self.list_standbys()
        return [each for each in self._copies if not volumes or each.volume in volumes]


def visit_with(manager: Manager, standby_ns: int = 0, **query: str) -> Visit:
    tables = StateTables(
        cluster={"c": o.Cluster(feature_level=FEATURE_LEVEL)},
        node={id: o.Node(id, description=o.NodeDescription(hostname=f"host-{id}")) for id in "ab"},
        revision={"r": o.Revision(spec=ServiceSpec(standby_ns=standby_ns))},
    )
    return dataclasses.replace(
        visit_of(tables, {"name": "data"}, **query), client=lambda: cast("Any", manager)
    )


def page_with(standbys: Sequence[StandbyStatus] | None, standby_ns: int = SECOND) -> str:
    return html_of(volumes.volumes, visit_with(Manager(standbys), standby_ns))


@pytest.mark.parametrize(
    ("standby", "shown"),
    [
        (StandbyStatus("data", "a", "b", equal_at_ns=1, lag_ns=4 * SECOND), r'host-b.*ok">4 seconds behind<'),
        (StandbyStatus("data", "a", "b"), r'host-b.*busy">No complete copy yet<'),
        (StandbyStatus("data", "a", "b", equal_at_ns=1, no_room="<full>"), r'warn">Less.*&lt;full&gt;'),
        (
            StandbyStatus("data", "a", "b", equal_at_ns=1, is_late=True, fault="b is down"),
            r"bad.*late.*b is down",
        ),
        (StandbyStatus("data", "a", fault="add a node"), r'bad">Missing<.*add a node'),
        (StandbyStatus("data", "b", "a", equal_at_ns=1), r'"Standby"><span class="muted">none'),
    ],
)
def test_a_copy_has_the_node_and_lag_of_its_standby(standby: StandbyStatus, shown: str) -> None:
    assert re.search(shown, page_with([standby]))


@pytest.mark.parametrize(
    ("fields", "shown"),
    [
        ({}, r"Has the data.*services/db.>db.1<"),
        ({"state": VolumeState.OLD}, r'warn">Old copy.*web started without this data'),
        ({"state": VolumeState.IN_DOUBT}, "In doubt since the backup"),
        ({"state": VolumeState.MISSING, "fault": VolumeFault.VANISHED}, "Files are missing"),
        ({"state": VolumeState.MISSING, "fault": VolumeFault.GONE_BACK}, "Files are older than before"),
        ({"home": "gone", "home_name": "host-gone"}, "host-gone.*Node was removed"),
        ({"operation": o.VolumeOperation(to_node_id="b")}, "Moving to host-b"),
        ({"operation": o.VolumeOperation(kind=OperationKind.RESTORE)}, "Being restored"),
    ],
)
def test_a_volume_has_its_state_in_plain_words(fields: dict[str, Any], shown: str) -> None:
    manager = Manager(())
    manager.stored = [replace(DATA, **fields), o.Binding("web:data", owner="web", replaced_id=DATA.id)]
    assert re.search(shown, html_of(volumes.volumes, visit_with(manager)), re.DOTALL)


def test_the_volumes_are_listed_without_a_leader() -> None:
    assert all(each in page_with(None) for each in ("could not be read: there is no leader", "Has the data"))
    assert "tandby" not in page_with(None, standby_ns=0)


LEFT = Manager((), [KnownCopy(volume="data"), KnownCopy(volume="gone"), KnownCopy(volume="gone")])


@pytest.mark.parametrize(
    ("visit", "names"),
    [
        (visit_with(LEFT), ["data", "gone"]),
        (visit_with(LEFT, q="only copies"), ["gone"]),
        (visit_with(LEFT, node="a"), ["data"]),
    ],
)
def test_the_list_has_volumes_of_which_only_copies_are_left(visit: Visit, names: list[str]) -> None:
    assert re.findall(r'href="volumes/(\w+)"', html_of(volumes.volumes, visit)) == names


@pytest.mark.parametrize(
    ("copy", "shown"),
    [
        (KnownCopy(kind="current", node_id="a", is_live=True), r'Current.*nodes/a.*<td>now<.*ok">Reachable'),
        (
            KnownCopy(at_ns=SECOND, obstacle="b is down"),
            r"ago.*1970-01-01 00:00:01 UTC.*Out of reach.*b is down",
        ),
        (KnownCopy(before_ns=SECOND), r"<td>unknown.*before 1970-01-01 00:00:01 UTC"),
        (KnownCopy(is_pinned=True, is_removed=True), r">pinned<.*>removed or replaced by a user<"),
        (
            KnownCopy(place="<i>", obstacle="<u>", command="a && <b>"),
            r"&lt;i&gt;.*&lt;u&gt;.*a &amp;&amp; &lt;b&gt;",
        ),
    ],
)
def test_the_page_of_a_volume_describes_each_copy(copy: KnownCopy, shown: str) -> None:
    manager = Manager((), [replace(copy, volume="data")])
    assert re.search(shown, html_of(volumes.volume, visit_with(manager)), re.DOTALL)


def test_copies_that_cannot_be_read_are_not_called_missing() -> None:
    page = html_of(volumes.volume, visit_with(Manager(None)))
    assert ("could not be read: there is no leader" in page, "No copy" in page) == (True, False)
    assert "No copy" in html_of(volumes.volume, visit_with(Manager(())))
