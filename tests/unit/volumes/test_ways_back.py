"""Which of many copies the advice names."""

import pytest

from covey.derived.copy_advice import ways_among
from covey.derived.known_copies import CopyKind, KnownCopy

BACKUP = KnownCopy(kind=CopyKind.BACKUP, at_ns=10**9, command="covey backup restore db")


@pytest.mark.parametrize("lost", [0, 2, 3, 6])
def test_the_best_copy_at_hand_is_named_however_many_newer_ones_are_out_of_reach(lost: int) -> None:
    newer = [
        KnownCopy(kind=CopyKind.OLD, place=f"w{n}", at_ns=(90 - 10 * n) * 10**9, obstacle="it is down")
        for n in range(lost)
    ]
    ways = ways_among([*newer, BACKUP]).split(", or ")
    assert len(ways) == min(lost, 3) + 1
    assert ways[-1].endswith("(covey backup restore db)")
