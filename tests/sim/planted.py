"""Finds a seed whose run detects a planted bug.

`known_seeds.json` has the seed that last detected each bug, and it is tried first. A change of the product or of the
simulation gives every seed another run, so if it passes, the other seeds are searched. A stale file only costs time.
To refresh it:

    COVEY_E2E_LONG=1 COVEY_SIM_SAVE_SEEDS=1 .venv/bin/python -m pytest tests/sim -k planted
"""

import json
import os
import re
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.sim.__main__ import run_seed

Plant = Callable[[pytest.MonkeyPatch], None]
"""Patches one bug into the product."""

LOST_ENTRY = "without entry|applies an entry|but our log ends at"
"""The failures by which the loss of a committed or acknowledged log entry shows."""

_KNOWN_SEEDS = Path(__file__).with_name("known_seeds.json")
_SEEDS_MAX = 400


def assert_detected(plant: Plant, profile: str, expected: str) -> None:
    """Plant a bug, and fail unless some seed fails with a message that matches the pattern `expected`."""
    known: dict[str, int] = json.loads(_KNOWN_SEEDS.read_text())
    first = known.get(plant.__name__, 1)
    other_failures = []
    with pytest.MonkeyPatch.context() as patch:
        plant(patch)
        for seed in sorted(range(1, _SEEDS_MAX + 1), key=lambda seed: seed != first):
            failure = run_seed(seed, profile)
            if failure and re.search(expected, failure):
                break
            if failure:
                other_failures.append(failure)
        else:
            pytest.fail(f"{_SEEDS_MAX} seeds miss {plant.__name__}; other failures: {other_failures[:3]}")
    print(f"{plant.__name__}: {failure}")
    if os.environ.get("COVEY_SIM_SAVE_SEEDS"):
        _KNOWN_SEEDS.write_text(json.dumps(known | {plant.__name__: seed}, indent=2, sort_keys=True) + "\n")
