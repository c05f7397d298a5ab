"""A caller that goes just as its call ends leaves no error in the log."""

import logging

import pytest

import covey.wire.gate  # noqa: F401  it sets the filter, and must come before grpc

# isort: split
from grpc._cython import cygrpc

STATUS = cygrpc.SendStatusFromServerOperation((), 0, b"", 0)


@pytest.mark.parametrize(
    ("error", "is_logged"),
    [
        (cygrpc.ExecuteBatchError(f'Failed "execute_batch": {(STATUS,)}'), False),
        (cygrpc.ExecuteBatchError("Failed grpc_call_start_batch: 8"), True),
        (ValueError(f"{STATUS}"), True),
    ],
    ids=["lost status", "wrong use of grpc", "another error"],
)
def test_only_the_lost_status_is_left_out(
    error: Exception, is_logged: bool, caplog: pytest.LogCaptureFixture
) -> None:
    logging.getLogger(cygrpc.__name__).error("raised in core", exc_info=error)
    assert bool(caplog.records) is is_logged
