"""Ids stay in order whatever is added and removed between two reads."""

from random import Random
from threading import Thread

import pytest

from manager.store import sorted_ids
from manager.store.sorted_ids import SortedIds


@pytest.mark.parametrize("long", [0, 5, 1_000])
def test_it_is_what_was_added_and_not_removed(monkeypatch: pytest.MonkeyPatch, long: int) -> None:
    monkeypatch.setattr(sorted_ids, "_LONG", long)
    rng, expected = Random(1), {"a"}
    ids = SortedIds(expected)
    for _ in range(2_000):
        new = {str(rng.randrange(60)) for _ in range(rng.choice((1, 1, 20)))} - expected
        if rng.random() < 0.5:
            for id in sorted(new):
                ids.add(id)
            expected |= new
        elif expected:
            id = rng.choice(sorted(expected))
            ids.remove(id)
            expected.remove(id)
        assert len(ids) == len(expected)
        if rng.random() < 0.3:
            assert ids.read() == sorted(expected)


def test_several_threads_read_the_same() -> None:
    for _ in range(50):
        ids, found = SortedIds(map(str, range(3_000))), list[object]()
        for number in range(3_000):
            ids.add(f"new {number}")
        threads = [Thread(target=lambda: found.append(ids.read())) for _ in range(4)]  # noqa: B023  joined below
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert all(each == sorted(each) and len(each) == 6_000 for each in found if isinstance(each, list))
        assert len(found) == 4
