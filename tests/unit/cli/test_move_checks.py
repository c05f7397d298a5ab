"""What is checked of a move with the answers of its nodes."""

from typing import Any

import pytest

from cli.moves.plan import Disk, check_sources, unfit_targets
from covey.client.volumes import NodeVolume
from covey.errors import FailedPrecondition
from covey.model.objects import Node
from covey.model.volume_moves import PlannedMove

BOUND = {"type": "none", "o": "bind", "device": "/srv/data"}
MOVES = [PlannedMove("", "c", "a", (name,)) for name in ("one", "two")]


def disk(node: str, free_bytes: int = 0, **volumes: dict[str, Any]) -> Disk:
    return Disk(Node(id=node), {name: NodeVolume(name, **each) for name, each in volumes.items()}, free_bytes)


SOURCE = disk("c", one={"size_bytes": 600}, two={"size_bytes": 500})


def test_the_volumes_of_all_moves_must_fit_on_their_target() -> None:
    assert unfit_targets(MOVES, {"c": SOURCE, "a": disk("a", 1100)}) == {}
    unfit = unfit_targets(MOVES, {"c": SOURCE, "a": disk("a", 1000)})
    assert unfit["a.two"].startswith("node a has 400B free, and volume two needs 500B; free some space")
    assert len(unfit) == 1


def test_the_space_of_a_leftover_counts_as_free() -> None:
    assert unfit_targets(MOVES, {"c": SOURCE, "a": disk("a", 500, one={"size_bytes": 600})}) == {}


def test_directories_and_devices_of_a_node_are_neither_moved_nor_overwritten() -> None:
    bound = {"options": BOUND}
    with pytest.raises(FailedPrecondition, match="volume one is /srv/data of node c, so it cannot be moved"):
        check_sources(MOVES, {"c": disk("c", one=bound, two={})})
    unfit = unfit_targets(MOVES, {"c": SOURCE, "a": disk("a", 10_000, one=bound)})
    assert unfit["a.one"].startswith("node a has a volume one already; remove it")
