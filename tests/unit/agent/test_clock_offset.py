"""Which node has a condition when clocks differ. The agents' and the leader's parts, with heartbeats between them."""

import pytest

from agent.session.clock_offset import CLOCK_SAMPLES, ClockOffset
from agent.session.messages import Alive
from covey.model.nodes.conditions import EFFECT_RANK_LAST
from manager.dispatcher.clock_offsets import ClockOffsets

SECOND_NS = 1_000_000_000
HOUR_S, DAY_S = 3_600, 86_400


class Nodes:
    """Nodes whose clocks are ahead by `ahead_s`. The first one is the leader's."""

    def __init__(self, count: int = 3) -> None:
        self.ahead_s = [0.0] * count
        self.clocks = [ClockOffset() for _ in range(count)]
        self.leader = ClockOffsets()
        self.now_s = 2e9
        self.ever_off = set[int]()

    def beat(
        self, times: int = CLOCK_SAMPLES + 2, there_s: float = 0.001, back_s: float = 0.001
    ) -> list[str]:
        """Have each node send heartbeats; returns the cause of each one's condition."""
        for _ in range(times):
            for number, clock in enumerate(self.clocks):
                clock.now_ns = self._clock_ns(number, 0)
                sent = clock.heartbeat()
                self.leader.note(str(number), sent.clock_offset_ns)
                common_ns = self.leader.common_ns(len(self.clocks))
                clock.now_ns = self._clock_ns(number, there_s + back_s)
                clock.answered(Alive(sent.sent_ns, self._clock_ns(0, there_s), common_ns))
                self.ever_off |= {number for _ in clock.conditions()}
            self.now_s += 1 + there_s + back_s
        return ["".join(each.cause for each in clock.conditions()) for clock in self.clocks]

    def _clock_ns(self, number: int, later_s: float) -> int:
        return int((self.now_s + later_s + self.ahead_s[number]) * SECOND_NS)


@pytest.mark.parametrize("wrong", [0, 2], ids=["the leader", "a worker"])
@pytest.mark.parametrize(
    ("ahead_s", "words"),
    [
        (75 * DAY_S, "75 days ahead of"),
        (-3 * HOUR_S, "3 hours behind"),
        (HOUR_S, "60 minutes ahead of"),
        (-15, "15 seconds behind"),
    ],
)
def test_only_the_node_with_the_wrong_clock_has_a_condition_until_it_is_corrected(
    wrong: int, ahead_s: int, words: str
) -> None:
    nodes = Nodes()
    nodes.ahead_s[wrong] = ahead_s
    assert nodes.beat()[wrong] == f"its clock is about {words} the cluster's"
    assert [each.effect for each in nodes.clocks[wrong].conditions()] == [EFFECT_RANK_LAST]
    nodes.ahead_s[wrong] = 0
    assert nodes.beat() == ["", "", ""]
    assert nodes.ever_off == {wrong}


def test_without_a_majority_the_leaders_clock_counts() -> None:
    nodes = Nodes()
    nodes.ahead_s = [0, HOUR_S, -HOUR_S]
    assert [bool(each) for each in nodes.beat()] == [False, True, True]


@pytest.mark.parametrize(("there_s", "back_s"), [(60, 0), (0, 60), (0.9, 0), (25, 25)])
def test_delays_are_no_wrong_clock(there_s: float, back_s: float) -> None:
    nodes = Nodes()
    nodes.beat(20, there_s, back_s)
    nodes.beat()
    assert not nodes.ever_off


def test_a_drifting_clock_does_not_change_the_condition_all_the_time() -> None:
    nodes = Nodes()
    nodes.ahead_s[1] = 11
    first = nodes.beat()
    for ahead_s in (9, 12, 8, 15):
        nodes.ahead_s[1] = ahead_s
        assert nodes.beat() == first != ["", "", ""]


def test_the_answers_of_an_older_manager_say_nothing() -> None:
    clock = ClockOffset(now_ns=2 * 10**18)
    for _ in range(2 * CLOCK_SAMPLES):
        clock.answered(Alive())
    assert (clock.conditions(), clock.heartbeat().clock_offset_ns) == ((), 0)
