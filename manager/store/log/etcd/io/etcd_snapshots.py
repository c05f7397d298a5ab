"""Snapshots in etcd: first the chunks, then the marker that makes them count. Only the leader writes and deletes them."""

import asyncio
import logging
from collections.abc import AsyncIterator, Iterable, Iterator
from typing import Any

import msgspec

from covey import limits
from covey.errors import Corrupt, NotLeader

from ...log import Snapshot
from .. import layout
from ..layout import ENDS, EntryPart, EtcdKeys, SnapshotMarker
from ..value_cipher import ValueCipher
from .etcd_client import EtcdClient

ETCD_DELETE_KEYS = 1_000  # deleted at once, because etcd is blocked in the meantime

log = logging.getLogger(__name__)


class EtcdSnapshots:
    """The snapshots of one cluster."""

    def __init__(self, etcd: EtcdClient, keys: EtcdKeys, cipher: ValueCipher) -> None:
        self._etcd, self._keys, self._cipher = etcd, keys, cipher

    async def save(self, index: int, chunks: Iterable[bytes], term: int) -> None:
        """Write a snapshot; raises `NotLeader` once another one leads."""
        number = 0
        async for part in _with_end(chunks):
            key = self._keys.chunk(index, term, number)
            await self._as_leader(term, self._etcd.put(key, self._cipher.encrypt(key, part)))
            number += 1
        marker = layout.encode(SnapshotMarker(term, number))
        await self._as_leader(term, self._etcd.put(self._keys.snapshot(index), marker))

    async def newest(self) -> Snapshot | None:
        """Find the newest intact snapshot."""
        for index, marker in reversed(await self._markers()):
            try:
                return Snapshot(index, await self._read(index, marker))
            except Corrupt as error:
                log.error("the snapshot at index %s: %s; the previous one is used", index, error)
        return None

    async def forget_old(self, term: int) -> int | None:
        """Delete all but the newest `limits.snapshots_kept`, and the chunks of failed attempts.

        Give the oldest kept, or None if there are fewer.
        """
        etcd, keys = self._etcd, self._keys
        markers = await self._markers()
        kept = markers[-limits.snapshots_kept :]
        for index, _ in markers[: -limits.snapshots_kept]:
            await self._as_leader(term, etcd.delete(keys.snapshot(index)))
        groups = {keys.group(index, marker.term) for index, marker in kept}
        for group in sorted(await self._groups() - groups):
            await self._as_leader(term, etcd.delete(group, layout.after(group)))
        return kept[0][0] if len(kept) >= limits.snapshots_kept else None

    async def forget_entries(self, through: int, term: int) -> None:
        """Delete entries up to an index, a limited number at a time."""
        keys, rpc = self._keys, self._etcd.rpc
        found = await self._etcd.range(
            rpc.RangeRequest(key=keys.entries, range_end=layout.after(keys.entries), limit=1, keys_only=True)
        )
        oldest = layout.index_of(found.kvs[0].key) if found.kvs else through + 1
        for begin in range(oldest, through + 1, ETCD_DELETE_KEYS):
            end = min(begin + ETCD_DELETE_KEYS, through + 1)
            await self._as_leader(term, self._etcd.delete(keys.entry(begin), keys.entry(end)))

    async def _as_leader(self, term: int, act: Any) -> None:
        # Doing it twice does no harm. So if an answer is lost, it is simply done again with the next snapshot.
        answer = await self._etcd.txn([self._etcd.created_at(self._keys.leader, term)], [act])
        if not answer.succeeded:
            raise NotLeader("this manager is no longer the leader, so it cannot change the snapshots")

    async def _markers(self) -> list[tuple[int, SnapshotMarker]]:
        keys, rpc = self._keys, self._etcd.rpc
        found = await self._etcd.range(
            rpc.RangeRequest(key=keys.snapshots, range_end=layout.after(keys.snapshots))
        )
        markers: list[tuple[int, SnapshotMarker]] = []
        for kv in found.kvs:
            try:
                marker = msgspec.msgpack.decode(kv.value, type=SnapshotMarker)
            except msgspec.DecodeError as error:
                log.error("%s; it is skipped", layout.damaged(kv.key, error))
                continue
            markers.append((layout.index_of(kv.key), marker))
        return markers

    async def _groups(self) -> set[bytes]:
        keys, rpc = self._keys, self._etcd.rpc
        found = await self._etcd.range(
            rpc.RangeRequest(key=keys.chunks, range_end=layout.after(keys.chunks), keys_only=True)
        )
        return {kv.key.rpartition(b"/")[0] + b"/" for kv in found.kvs}

    async def _read(self, index: int, marker: SnapshotMarker) -> list[bytes]:
        keys = self._keys
        chunks: list[bytes] = []
        begun: list[bytes] = []
        for number in range(marker.chunks):
            key = keys.chunk(index, marker.term, number)
            value = await self._etcd.value(key)
            if value is None:
                raise layout.damaged(key, "it is missing")
            part = self._cipher.decrypt(key, value)
            if bool(part.flags & _LAST) is not (number == marker.chunks - 1):
                raise layout.damaged(key, "the snapshot has the wrong length")
            if part.flags & _LAST:
                break
            begun.append(part.data)
            if part.flags & ENDS:
                chunks.append(b"".join(begun))
                begun = []
        if marker.chunks == 0 or begun:
            raise layout.damaged(keys.snapshot(index), "it was truncated")
        return chunks


_LAST = 4  # the flag of a snapshot's last part, which is empty


async def _with_end(chunks: Iterable[bytes]) -> AsyncIterator[EntryPart]:
    """Give a snapshot's parts, made in another thread, and the last one that says that it is complete."""
    iterator: Iterator[bytes] = iter(chunks)
    while (chunk := await asyncio.to_thread(next, iterator, None)) is not None:
        for part in layout.parts(chunk):
            yield part
    yield EntryPart(_LAST, b"")
