"""A netlink channel without a kernel, which gives prepared answers."""

import sys
from collections.abc import Iterable

from agent.network.io.netlink import HEADER, NLMSG_DONE, NetlinkChannel, NetlinkMessage

_SEQUENCE = b"SEQ!"


def answer(*messages: NetlinkMessage) -> bytes:
    """Return the answer to one request. Its messages get the sequence number of the request."""
    return b"".join(each.pack(int.from_bytes(_SEQUENCE, sys.byteorder)) for each in messages)


class FakeNetlinkChannel(NetlinkChannel):
    """Each request gets the next of the answers, and then the end of a listing."""

    def __init__(self, answers: Iterable[bytes]) -> None:
        self._socket = _Socket(answers)
        self._sequence = 0


class _Socket:
    def __init__(self, answers: Iterable[bytes]) -> None:
        self._answers = iter(answers)
        self._waiting = list[bytes]()

    def send(self, request: bytes) -> None:
        sequence = HEADER.unpack_from(request)[3]
        given = next(self._answers, b"").replace(_SEQUENCE, sequence.to_bytes(4, sys.byteorder))
        self._waiting = [NetlinkMessage(NLMSG_DONE, 0, bytes(4)).pack(sequence), given]

    def recv(self, _most: int) -> bytes:
        if not self._waiting:
            raise TimeoutError
        return self._waiting.pop()
