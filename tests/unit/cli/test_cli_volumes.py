"""How `covey volume ls` shows volumes."""

import pytest

from covey.client.volumes import NodeVolume
from covey.model.quantity import data_size
from covey.wording.volumes import table

VOLUMES = (
    NodeVolume(
        "data",
        "w1",
        size_bytes=12_345,
        used_by=("db.1.abc",),
        held_by=("db.1.old", "db.1.older"),
        created_at_ns=1,
    ),
    NodeVolume("e" * 64, "w2", options={"type": "nfs"}),
)


def test_tasks_are_listed_without_their_ids_and_ended_ones_once() -> None:
    assert table(VOLUMES, 3 * 10**9 + 1, sizes=True, whole=False).splitlines() == [
        "NODE   VOLUME NAME    DRIVER        CREATED         SIZE      USED BY",
        "w1     data           local         3 seconds ago   12.35kB   db.1, db.1 (ended)",
        "w2     eeeeeeeeeeee   local (nfs)                   N/A",
    ]
    whole = table(VOLUMES, 0, sizes=False, whole=True)
    assert "db.1.abc, db.1.old (ended), db.1.older (ended)" in whole
    assert "e" * 64 in whole


@pytest.mark.parametrize(
    ("number", "shown"), [(0, "0B"), (999, "999B"), (1000, "1kB"), (1_234_567, "1.235MB"), (5e15, "5PB")]
)
def test_sizes_are_those_of_docker(number: float, shown: str) -> None:
    assert data_size(number, 4) == shown
