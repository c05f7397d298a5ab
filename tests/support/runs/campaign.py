"""What `make campaign` runs beyond `make test`: longer runs, new seeds, and the tests with the marker `campaign`."""

import os
import time

import pytest

LONG = os.environ.get("COVEY_E2E_LONG") == "1"
SEED = int(os.environ.get("COVEY_E2E_SEED", time.time_ns() % 1_000_000 if LONG else 1))


def in_campaign(*values: object) -> object:
    """A case of a parametrized test that only `make campaign` runs."""
    return pytest.param(*values, marks=pytest.mark.campaign)


def examples(full: int) -> int:
    """How many examples a slow property test tries: all in `make campaign`, otherwise a quarter."""
    return full if LONG else full // 4
