"""Which of many copies the advice names, and the command of each kind of advice."""

import pytest

from covey.derived.copy_advice import best_ways
from covey.derived.known_copies import CopyKind, KnownCopy
from covey.model.node_names import NodeNames
from covey.model.objects import Advice
from covey.model.states import AdviceKind
from covey.wording.advice import advice_command, advice_text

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
        (Advice(AdviceKind.RECOVER, "db"), "covey service recover db"),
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
            "covey service stop db web && covey backup restore --force s && covey service start db web",
        ),
    ],
)
def test_the_command_of_an_advice(advice: Advice, command: str) -> None:
    assert advice_command(advice, NodeNames(())) == command


@pytest.mark.parametrize("kind", AdviceKind)
def test_each_kind_has_words(kind: AdviceKind) -> None:
    assert "{" not in advice_text(Advice(kind, "db", "1", "data", "a", "b"), NodeNames(()))
