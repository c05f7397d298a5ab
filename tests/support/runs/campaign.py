"""What the long runs do beyond CI: the tests with the mark `campaign`, longer forms, and new seeds."""

import os
import time

import pytest

LONG = os.environ.get("COVEY_E2E_LONG") == "1"
if LONG:  # in the environment, so that all processes of a run have the same
    os.environ.setdefault("COVEY_E2E_SEED", str(time.time_ns() % 1_000_000))
SEED = int(os.environ.get("COVEY_E2E_SEED", "1"))
_FAULTS_PERCENT = int(os.environ.get("COVEY_FAULTS_PERCENT", "100"))
is_side_by_side = False  # set by tests/everything, if other batches run beside this process


def in_campaign(*values: object) -> object:
    """A case of a parametrized test that only `make campaign` runs."""
    return pytest.param(*values, marks=pytest.mark.campaign)


def examples(full: int) -> int:
    """How many examples a property test tries: all in `make campaign`, otherwise a quarter."""
    return full if LONG else full // 4


def length_of_search(full: int) -> int:
    """The rounds or seconds of a test with the mark `faults`: `COVEY_FAULTS_PERCENT` of its full length."""
    return max(full * _FAULTS_PERCENT // 100, 1)
