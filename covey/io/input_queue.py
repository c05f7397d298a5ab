"""A queue for the input of a call, which is bounded by bytes and joins the data that wait in it.

A message costs about as much with a few bytes as with many. So whoever takes from this queue gets all that has come
while they were busy. Nothing is held back to wait for more: a key that is typed goes on at once.
"""

import asyncio
from collections import deque
from typing import Generic, TypeVar

from .waiting import Broadcast

T = TypeVar("T")

_ITEM_BYTES = 1024  # what an item counts at least, so that their number is bounded too


class InputQueue(Generic[T]):
    """Data, and other items between them, in their order. It is full with `full_bytes` or more."""

    def __init__(self, full_bytes: int) -> None:
        self._room = full_bytes
        self._items = deque[tuple[bytes | T, int]]()
        self._turn = asyncio.Lock()  # else a steady sender of data would never let a signal in
        self._changed = Broadcast()

    async def put(self, item: bytes | T, joined_bytes: int = 0) -> None:
        """Add an item once there is room. Data may be joined to those before them, up to `joined_bytes` in all."""
        async with self._turn:
            while self._room <= 0:
                await self._changed.wait()
            self._items.append((item, joined_bytes))
            self._room -= _weight(item)
            self._changed.notify()

    async def get(self) -> bytes | T:
        """Take the next item, once there is one."""
        while not self._items:
            await self._changed.wait()
        self._changed.notify()
        first = self._take()
        if not isinstance(first, bytes):
            return first
        pieces, size = [first], len(first)
        while self._items:
            following, joined_bytes = self._items[0]
            if not isinstance(following, bytes) or (size := size + len(following)) > joined_bytes:
                break
            pieces.append(following)
            self._take()
        return b"".join(pieces)

    def _take(self) -> bytes | T:
        item = self._items.popleft()[0]
        self._room += _weight(item)
        return item


def _weight(item: object) -> int:
    return max(len(item) if isinstance(item, bytes) else 0, _ITEM_BYTES)
