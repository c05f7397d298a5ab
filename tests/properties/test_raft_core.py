"""Under any schedule of faults, Raft's safety properties hold (figure 3), and the members converge in the end.

The schedule decides which message arrives next, late, twice or never, whose clock ticks, which disk is slow, and who
crashes with unwritten entries. `RaftNetwork` checks the properties after every step.
"""

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from tests.support.runs.campaign import examples
from tests.support.store.raft_network import member_log
from tests.support.store.raft_schedule import Schedule


# With a quarter of the examples, this misses a bug of `test_raft_planted.py`.
@given(seed=st.integers(0, 2**32), count=st.sampled_from((3, 3, 4, 5)))
@settings(max_examples=examples(40), deadline=None, suppress_health_check=[HealthCheck.too_slow])
def test_safety_holds_under_any_schedule(seed: int, count: int) -> None:
    Schedule(seed, count).run(4000)


@pytest.mark.parametrize("count", [1, 2])
def test_safety_holds_in_small_groups(count: int) -> None:
    for seed in range(5):
        Schedule(seed, count).run(2000)


def test_the_same_seed_gives_the_same_run() -> None:
    first, second = Schedule(7, 3), Schedule(7, 3)
    first.run(600)
    second.run(600)
    assert first.network.sent == second.network.sent
    assert [member_log(member) for member in first.network.members.values()] == [
        member_log(member) for member in second.network.members.values()
    ]
