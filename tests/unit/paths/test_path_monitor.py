"""Which probes a node sends, and which paths it calls broken."""

from collections.abc import Callable, Mapping
from random import Random

import pytest

from agent.paths.path_conditions import path_condition
from agent.paths.path_monitor import NEW_PATH_ROUNDS, PathMonitor, PathProbe
from agent.paths.targets import PathKey, Target
from covey import limits
from covey.model.nodes.conditions import bounded

PEER = PathKey("n0", encrypted=False)
Passes = Callable[[PathKey, int], bool]


def paths(count: int, mtu: int = 1450) -> dict[PathKey, Target]:
    return {
        PathKey(f"n{at}", False): Target(f"10.1.{at // 250}.{at % 250}", mtu, "net", 50)
        for at in range(count)
    }


def play(
    monitor: PathMonitor, known: Mapping[PathKey, Target], passes: Passes, rounds: int = 1
) -> list[PathProbe]:
    sent = list[PathProbe]()
    for _ in range(rounds):
        probes = monitor.begin_round(known)
        monitor.end_round({each for each in probes if passes(*each)})
        sent += probes
    return sent


def settled(known: Mapping[PathKey, Target]) -> PathMonitor:
    monitor = PathMonitor(Random(1))
    assert not play(monitor, known, lambda *_: True, NEW_PATH_ROUNDS), "new peers may not know this node yet"
    return monitor


def verdicts(monitor: PathMonitor) -> dict[PathKey, int]:
    return {key: passes for key, _, passes in monitor.broken()}


@pytest.mark.parametrize(("mtu", "most"), [(1450, 0), (1450, 1350), (1450, 1449), (8950, 1450), (1200, 600)])
def test_the_largest_size_that_passes_is_found_in_seconds_and_forgotten_at_once(mtu: int, most: int) -> None:
    known = paths(3, mtu)
    monitor = settled(known)
    play(monitor, known, lambda key, size: key != PEER or size <= most, 8 if most else 4)
    assert verdicts(monitor) == {PEER: most}
    play(monitor, known, lambda *_: True)
    assert not verdicts(monitor)


def test_a_short_loss_is_no_broken_path() -> None:
    known = paths(1)
    monitor = settled(known)
    for passes in [False, False, False, True] * 3:
        play(monitor, known, lambda *_, passes=passes: passes)
        assert not verdicts(monitor)


def test_lost_probes_do_not_change_a_known_mtu() -> None:
    known, rng = paths(1), Random(2)
    monitor = settled(known)
    play(monitor, known, lambda _, size: size <= 1350, 8)
    for _ in range(200):
        play(monitor, known, lambda _, size: size <= 1350 and rng.random() > 0.05)
        assert verdicts(monitor) == {PEER: 1350}


def test_a_round_is_bounded_and_reaches_every_peer_while_tables_change() -> None:
    known = paths(1000)
    monitor, reached = settled(known), set[PathKey]()
    for _ in range(1000 // limits.path_probe_paths_per_round):
        sent = play(monitor, dict(known), lambda _, size: size <= 1000)
        assert len(sent) <= 140
        reached |= {key for key, _ in sent}
    assert reached == known.keys()
    assert len(verdicts(monitor)) == limits.node_broken_paths_max


def test_a_peer_that_was_down_or_has_moved_begins_anew() -> None:
    known = paths(1)
    for changed in ({}, {PEER: known[PEER]._replace(vtep="10.9.9.9")}):
        monitor = settled(known)
        play(monitor, known, lambda *_: False, 4)
        assert verdicts(monitor)
        play(monitor, changed, lambda *_: False)
        assert not verdicts(monitor)


@pytest.mark.parametrize(
    ("encrypted", "passes", "kind", "words"),
    [
        (False, 0, "path-blocked", "open 4799/udp"),
        (False, 1350, "path-mtu", "interfaces to 1400"),
        (True, 0, "tunnel-blocked", "open 4793/udp and 4794/udp"),
        (True, 1350, "tunnel-mtu", "--opt mtu=1350"),
    ],
)
def test_the_remedy_names_the_port_or_the_mtu(encrypted: bool, passes: int, kind: str, words: str) -> None:
    target = Target("192.0.2.1", 8950, "n" * limits.name_length_chars_max, 50)
    condition = path_condition(PathKey("n1", encrypted), target, passes, 4799)
    assert (condition.kind, condition.peer_id) == (kind, "n1")
    assert words in condition.remedy
    assert bounded([condition]) == (condition,)


@pytest.mark.parametrize("room", range(1, 14))
def test_a_queue_that_drops_the_end_of_each_burst_is_no_small_mtu(room: int) -> None:
    known = paths(1)
    monitor = settled(known)
    play(monitor, known, lambda _, size: size < 1450)
    for _ in range(30):
        monitor.end_round(monitor.begin_round(known)[:room])
        assert not verdicts(monitor)
