"""The keys by which a client leaves a terminal."""

import asyncio
from typing import Any
from unittest.mock import Mock

import pytest

from gateway.docker_api.local.hijack import HijackedStream, detach_keys


def test_keys_are_written_as_for_docker() -> None:
    assert detach_keys("") == b"\x10\x11"
    assert detach_keys("ctrl-@,ctrl-_,x") == b"\0\x1fx"


@pytest.mark.parametrize(
    ("keys", "pieces", "passed"),
    [
        (b"pq", [b"ap", b"q", b"b"], b"a"),
        (b"pq", [b"p", b"a", b"ppqb"], b"pap"),
        (b"pq", [b"ap"], b"ap"),
        (b"", [b"ap", b"q"], b"apq"),
    ],
)
def test_the_input_ends_at_the_keys(keys: bytes, pieces: list[bytes], passed: bytes) -> None:
    async def main() -> bytes:
        unused: Any = None
        stream = HijackedStream(unused, Mock(asyncio.Transport), frames=False)
        for each in pieces:
            stream.data_received(each)
        stream.eof_received()
        return b"".join([each async for each in stream.input(keys)])

    assert asyncio.run(main()) == passed
