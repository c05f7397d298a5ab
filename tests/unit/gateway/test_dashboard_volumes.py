"""The page of volumes: their standbys."""

import dataclasses
import re
from collections.abc import Sequence
from typing import Any, cast

import pytest

from covey.errors import Unavailable
from covey.feature_level import FEATURE_LEVEL
from covey.model import objects as o
from covey.model.specs import ServiceSpec
from covey.model.standbys import StandbyStatus
from gateway.dashboard.pages import volumes
from gateway.read_model import StateTables
from tests.unit.gateway.test_dashboard_pages import SECOND, html_of, visit_of


class Manager:
    """Knows the volume `data` on node `a`. With None for its standbys, the leader does not answer."""

    def __init__(self, standbys: Sequence[StandbyStatus] | None) -> None:
        self._standbys = standbys

    async def list_volume_locations(self, node_id: str) -> list[o.VolumeLocation]:
        return [o.VolumeLocation(id=o.location_id("a", "data"), name="data", node_id="a", used=True)]

    async def list_standbys(self) -> Sequence[StandbyStatus]:
        if self._standbys is None:
            raise Unavailable("there is no leader")
        return self._standbys


def page_with(standbys: Sequence[StandbyStatus] | None, standby_ns: int = SECOND) -> str:
    tables = StateTables(
        cluster={"c": o.Cluster(feature_level=FEATURE_LEVEL)},
        node={id: o.Node(id, description=o.NodeDescription(hostname=f"host-{id}")) for id in "ab"},
        revision={"r": o.Revision(spec=ServiceSpec(standby_ns=standby_ns))},
    )
    visit = dataclasses.replace(visit_of(tables), client=lambda: cast("Any", Manager(standbys)))
    return html_of(volumes.volumes, visit)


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
        (StandbyStatus("data", "b", "a", equal_at_ns=1), r'<td><span class="muted">none'),
    ],
)
def test_a_copy_has_the_node_and_lag_of_its_standby(standby: StandbyStatus, shown: str) -> None:
    assert re.search(shown, page_with([standby]))


def test_the_volumes_are_listed_without_a_leader() -> None:
    assert all(each in page_with(None) for each in ("could not be read: there is no leader", "Has the data"))
    assert "tandby" not in page_with(None, standby_ns=0)
