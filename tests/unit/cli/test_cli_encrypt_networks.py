"""Nobody gets a cluster that is not encrypted by surprise."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from covey.cli.cluster_options import plaintext_warnings
from covey.client.daemon import DaemonClient
from covey.errors import FailedPrecondition
from covey.v1.node_pb2 import InfoResponse


@pytest.mark.parametrize(
    ("address", "encrypts", "warnings"),
    [
        ("1.2.3.4", None, 1),
        ("1.2.3.4", True, 0),
        ("10.0.0.1", None, 0),
        ("100.64.0.1", None, 0),
        ("", None, 0),
    ],
)
def test_only_plaintext_on_a_public_address_warns(address: str, encrypts: bool | None, warnings: int) -> None:
    assert len(plaintext_warnings(address, encrypt_networks=encrypts)) == warnings


def test_a_coveyd_that_would_ignore_the_flag_creates_no_cluster() -> None:
    channel = AsyncMock()
    channel.call.return_value = InfoResponse(version="0.4.0")
    with pytest.raises(FailedPrecondition, match=r"0\.4\.0 does not support --encrypt-networks"):
        asyncio.run(DaemonClient(channel).init(encrypt_networks=True))
    assert channel.call.await_count == 1
