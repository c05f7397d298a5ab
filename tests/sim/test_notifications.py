"""How many messages hours of flapping nodes make, under the real planners, with elections and a receiver that fails."""

from random import Random

import pytest

from covey.model.states import NodeState
from tests.support.planners.notified_cluster import HOOK, NotifiedCluster
from tests.support.runs.campaign import in_campaign

HOURS = 3
EARLY_PAIRS = 3  # until a problem that keeps coming back must be gone for an hour


@pytest.mark.parametrize("seed", [1, *map(in_campaign, (0, 2, 3, 4, 5))])
def test_flapping_makes_few_messages_and_the_last_one_is_true(seed: int) -> None:
    rng, cluster = Random(seed), NotifiedCluster()
    cluster.checked = False
    cluster.deploy_on_c()
    longest_s, changes, unstored = rng.choice((100, 200, 600)), 0, 0
    while cluster.now_ms < HOURS * 3_600_000:
        changes += 1
        cluster.set_node("c", NodeState.DOWN if changes % 2 else NodeState.READY)
        cluster.run(2)
        cluster.errors = {HOOK: "no"} if seed % 2 and rng.random() < 0.2 else {}
        # A leader that dies between sending and storing.
        cluster.can_store, before = rng.random() < 0.8, len(cluster.got[HOOK])
        for _ in range(rng.randrange(1, longest_s // 3)):
            cluster.watch(3, plans=False)
            if not cluster.can_store and len(cluster.got[HOOK]) > before:
                unstored += 1
                break
        if not cluster.can_store or rng.random() < 0.1:
            cluster.can_store = True
            cluster.elect()
    cluster.errors = {}
    cluster.set_node("c", NodeState.READY)
    cluster.run(2)
    cluster.watch(3_700, plans=False)
    told = [each for each in cluster.got[HOOK] if "are being delivered again" not in each.title]
    assert changes > 30
    assert 2 <= len(told) <= 2 * (EARLY_PAIRS + 1) + unstored
    assert told[0].title.endswith(": Node c is down")
    assert told[-1].title.endswith(": Resolved: Node c is down")
    assert len(cluster.got[HOOK]) - len(told) <= (changes // 4 if seed % 2 else 0)
    assert cluster.problems() == []
