"""Objects that survive a long garbage collection are frozen."""

import gc

import pytest

from manager.gc_tuning import freeze_survivors


def test_survivors_of_a_long_collection_are_frozen(monkeypatch: pytest.MonkeyPatch) -> None:
    gc.collect()
    monkeypatch.setattr("manager.gc_tuning.SLOW_COLLECTION_MS", 10_000)
    undo = freeze_survivors()
    before = gc.get_freeze_count()
    assert before > 10_000, "all modules"
    kept = [[number] for number in range(100)]
    try:
        gc.collect()
        assert gc.get_freeze_count() <= before, "nothing is frozen; what earlier tests froze may be freed"
        before = gc.get_freeze_count()
        monkeypatch.setattr("manager.gc_tuning.SLOW_COLLECTION_MS", 0)
        gc.collect()
        assert gc.get_freeze_count() >= before + len(kept)
    finally:
        undo()
    assert gc.get_freeze_count() == 0
