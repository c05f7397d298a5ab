"""Which services `covey cluster patch` has left on other nodes, and the commands that return them."""

from itertools import pairwise

import pytest
from msgspec.structs import replace

from cli.hosts.moved_services import in_effect, place_text, return_commands, with_move
from cli.hosts.reboot_rules import ClusterState
from covey.client.views import ClusterStatus, ServiceDetail
from covey.model.objects import Node, RebootMove, Service, Volume
from covey.model.states import Availability, VolumeState
from covey.model.volume_moves import PlannedMove
from tests.support.planners.data_cluster import DataCluster, mount


def look(cluster: DataCluster) -> ClusterState:
    services = [ServiceDetail(each, cluster.revision(each.id)) for each in cluster.tables.all(Service)]
    return ClusterState(list(cluster.tables.all(Node)), ClusterStatus(()), services, [])


def with_db() -> tuple[DataCluster, RebootMove]:
    cluster = DataCluster()
    return cluster, RebootMove("a", "b", ("rows",), (cluster.deploy("db", "", mount("rows")),))


def on(node_id: str) -> Volume:
    return Volume(home=node_id, name="rows", state=VolumeState.READY, is_written=True)


@pytest.mark.parametrize(("path", "away"), [("ab", "ab"), ("aba", ""), ("abc", "ac"), ("abca", "")])
def test_a_service_that_moves_several_times_keeps_its_first_node(path: str, away: str) -> None:
    cluster, first = with_db()
    moves = list[RebootMove]()
    for source, target in pairwise(path):
        begun = with_move(moves, PlannedMove("", source, target, first.volumes, first.service_ids))
        assert in_effect(begun, look(cluster), [on(source)]) == moves  # if it fails, or the command is killed
        moves = in_effect(begun, look(cluster), [on(target)])
    assert "".join(each.first_node_id + each.to_node_id for each in moves) == away


def test_other_volumes_and_other_replicas_have_their_own_first_node() -> None:
    earlier = RebootMove("a", "b", ("rows",))
    assert with_move([earlier], PlannedMove("", "b", "a", ("files",)))[1:] == [
        RebootMove("b", "a", ("files",))
    ]
    assert with_move([earlier], PlannedMove("", "c", "d", ("rows",)))[1:] == [RebootMove("c", "d", ("rows",))]


def test_a_move_does_not_count_by_an_old_copy_or_without_its_service_or_first_node() -> None:
    cluster, move = with_db()
    state = look(cluster)
    assert place_text(state, *in_effect([move], state, [on("b")])) == "db: now on b, moved from a"
    assert in_effect([move], state, [replace(on("b"), state=VolumeState.OLD)]) == []
    assert in_effect([replace(move, service_ids=("removed",))], state, [on("b")]) == []
    assert in_effect([replace(move, first_node_id="removed")], state, [on("b")]) == []


@pytest.mark.parametrize(
    ("availability", "before", "after"),
    [
        (Availability.ACTIVE, [], []),
        (Availability.PAUSE, ["active"], ["pause"]),
        (Availability.DRAIN, ["active"], []),
    ],
)
def test_the_commands_let_the_first_node_take_tasks(
    availability: Availability, before: list[str], after: list[str]
) -> None:
    cluster, move = with_db()
    cluster.set_node("a", availability=availability)
    moves = [move, RebootMove("a", "c", ("one", "two"))]
    assert return_commands(look(cluster), moves, ["covey"]) == [
        *(f"covey node update --availability {each} a" for each in before),
        "covey volume move rows --from b --to a",
        "covey volume move one two --from c --to a",
        *(f"covey node update --availability {each} a" for each in after),
    ]


def test_the_commands_are_quoted_and_use_the_id_of_a_node_whose_name_is_ambiguous() -> None:
    cluster, move = with_db()
    for id, hostname in (("a", "twin"), ("b", "single"), ("c", "twin")):
        cluster.describe(id, hostname=hostname)
    assert return_commands(look(cluster), [move], ["covey", "-H", "ssh://[::1]"]) == [
        "covey -H 'ssh://[::1]' volume move rows --from single --to a"
    ]
