"""Which of many copies the advice names, and the command of each kind of advice."""

import pytest
from msgspec.structs import replace

from covey.derived.copy_advice import best_ways, ways_back
from covey.derived.known_copies import CopyKind, KnownCopy
from covey.feature_level import FEATURE_LEVEL
from covey.model.node_names import NodeNames
from covey.model.objects import Advice, SpareCopy
from covey.model.states import AdviceKind, NodeState, VolumeFault
from covey.wording.advice import advice_command, advice_text
from manager.store.draft import Draft
from tests.support.planners.data_cluster import mount
from tests.support.planners.moving_cluster import MovingCluster
from tests.support.planners.problems import problems_of

BACKUP = KnownCopy(kind=CopyKind.BACKUP, at_ns=10**9, advice=Advice(AdviceKind.RESTORE_BACKUP, source="db"))


@pytest.mark.parametrize("lost", [0, 2, 3, 6])
def test_the_best_copy_at_hand_is_named_however_many_newer_ones_are_out_of_reach(lost: int) -> None:
    newer = [
        KnownCopy(
            kind=CopyKind.OLD,
            at_ns=(90 - 10 * n) * 10**9,
            obstacle="it is down",
            advice=Advice(AdviceKind.USE),
        )
        for n in range(lost)
    ]
    assert best_ways([*newer, BACKUP]) == [*newer[:3], BACKUP]


@pytest.mark.parametrize(
    ("advice", "command"),
    [
        (Advice(AdviceKind.RECOVER, "db"), "covey restore db"),
        (Advice(AdviceKind.RECOVER, "gone", volume="v"), "covey service recover gone"),
        (Advice(AdviceKind.USE, "db", "2", "v", "a"), "covey restore db.2 --from a"),
        (Advice(AdviceKind.REVERT, "db", volume="v", node_id="a"), "covey restore db --from standby"),
        (Advice(AdviceKind.RESTORE_BACKUP, "db", force=True, stop=("db",)), "covey restore db --from backup"),
        (
            Advice(AdviceKind.RESTORE_TRASH, "db", node_id="a", source="e f", to_node_id="b"),
            "covey restore db --from e --from f",
        ),
        (Advice(AdviceKind.RECOVER, "db", node_id="a", force=True), "covey node recover --replace db a"),
        (Advice(AdviceKind.START_EMPTY, "db", "2"), "covey service start --empty db.2"),
        (Advice(AdviceKind.RESTORE_ARCHIVE, volume="v"), "covey volume restore --node NODE v FILE"),
        (Advice(AdviceKind.RESTORE_TRASH, volume="v", node_id="a"), "covey trash restore --node a v"),
        (
            Advice(AdviceKind.RESTORE_TRASH, volume="v", node_id="a", source="e", to_node_id="a"),
            "covey trash restore e && covey volume use v --node a",
        ),
        (
            Advice(AdviceKind.RESTORE_TRASH, volume="v", node_id="a", source="e", to_node_id="b"),
            "covey trash restore e && covey volume backup --node a v | covey volume restore --node b v",
        ),
        (
            Advice(AdviceKind.RESTORE_BACKUP, source="s", force=True, stop=("db", "web")),
            "covey backup ls s && covey service stop db web && covey backup restore --force s && "
            "covey service start db web",
        ),
    ],
)
def test_the_command_of_an_advice(advice: Advice, command: str) -> None:
    assert advice_command(advice, NodeNames(())) == command


@pytest.mark.parametrize("kind", AdviceKind)
def test_each_kind_has_words(kind: AdviceKind) -> None:
    assert "{" not in advice_text(Advice(kind, "db", "1", "data", "a", "b"), NodeNames(()))


def test_the_first_way_back_is_to_the_host_that_has_joined_again() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    cluster.move("a")
    cluster.write(
        lambda draft: draft.put(SpareCopy("c.e", name="data", node_id="c", entry_id="e", files_ns=1))
    )
    cluster.set_node("a", NodeState.DOWN)
    cluster.node("new")
    cluster.describe("new", feature_level=FEATURE_LEVEL)
    cluster.disks["new"]["data"] = cluster.disks["a"]["data"]
    cluster.wait(4)
    best = ways_back(cluster.tables, cluster.location("a"))[0]
    assert (best.kind, best.node_id) == (AdviceKind.USE, "new")
    assert (
        "joined again; use the files on node new (covey restore db --from new)"
        in cluster.waiting(id)[0].status.err
    )


def test_a_volume_that_has_gone_back_is_offered_no_copy_from_before_it_was_made() -> None:
    cluster = MovingCluster()
    cluster.deploy_on_c()
    volume = replace(cluster.location("c"), fault=VolumeFault.GONE_BACK)
    for at_ns, ways in ((volume.meta.created_at_ns - 1, 0), (volume.meta.created_at_ns + 1, 1)):
        spare = SpareCopy("a.e", name="data", node_id="a", entry_id="e", files_ns=at_ns, volume_id="earlier")
        (draft := Draft(cluster.tables)).put(spare)
        assert len(ways_back(draft, volume)) == ways


def test_a_member_whose_host_has_joined_again_is_not_said_to_need_replacing() -> None:
    cluster = MovingCluster()
    cluster.deploy("db", "replicas=3", mount("data-{{.Task.Slot}}"))
    (name,) = cluster.disks["c"]
    cluster.set_node("c", NodeState.DOWN)
    cluster.wait(4)
    assert "to be replaced" in str(problems_of(cluster))
    cluster.node("new")
    cluster.describe("new", feature_level=FEATURE_LEVEL)
    cluster.disks["new"][name] = cluster.disks["c"][name]
    cluster.wait(4)
    (problem,) = (str(each) for each in problems_of(cluster) if "lost for good, run" in str(each))
    assert f"covey restore db.{name[-1]} --from new" in problem
