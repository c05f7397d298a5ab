"""Nobody gets a cluster that is not encrypted by surprise."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from covey.client.daemon import DaemonClient
from covey.errors import FailedPrecondition
from covey.v1.node_pb2 import InfoResponse


def test_a_coveyd_that_would_ignore_the_flag_creates_no_cluster() -> None:
    channel = AsyncMock()
    channel.call.return_value = InfoResponse(version="0.4.0")
    with pytest.raises(FailedPrecondition, match=r"0\.4\.0 does not support this command"):
        asyncio.run(DaemonClient(channel).init(encrypt_networks=True))
    assert channel.call.await_count == 1


def test_a_coveyd_whose_default_is_plaintext_creates_no_cluster_unasked() -> None:
    channel = AsyncMock()
    channel.call.return_value = InfoResponse(version="0.8.0", feature_level=8)
    with pytest.raises(FailedPrecondition, match=r"0\.8\.0 does not support encryption by default"):
        asyncio.run(DaemonClient(channel).init())
    assert channel.call.await_count == 1
