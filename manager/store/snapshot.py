"""Snapshots of the store as bytes: all objects at one index, in chunks that can be sent one by one."""

from collections.abc import Iterable, Iterator, Mapping

import msgspec
from msgspec import Raw

from covey import errors
from covey.model.objects import Object

from .entry import decode_object, encode_object
from .kinds import ObjectKind
from .tables import Tables

SNAPSHOT_CHUNK_BYTES = 1024 * 1024

_encoder = msgspec.msgpack.Encoder()
_decoder = msgspec.msgpack.Decoder(list[tuple[int, Raw]])


def encode(rows_by_kind: Mapping[ObjectKind, Mapping[str, Object]]) -> Iterator[bytes]:
    """Encode what `Tables.objects` gives, in chunks; each can be decoded by itself."""
    chunk: list[tuple[int, Raw]] = []
    size = 0
    for rows in rows_by_kind.values():
        for obj in rows.values():
            tag, raw = encode_object(obj)
            chunk.append((tag, raw))
            size += len(memoryview(raw))
            if size >= SNAPSHOT_CHUNK_BYTES:
                yield _encoder.encode(chunk)
                chunk, size = [], 0
    if chunk:
        yield _encoder.encode(chunk)


def decode(index: int, chunks: Iterable[bytes]) -> Tables:
    """Build the tables from a snapshot; raises `Corrupt`."""
    return Tables(index, objects(chunks))


def objects(chunks: Iterable[bytes]) -> Iterator[Object]:
    """Give the objects of a snapshot one by one; raises `Corrupt`."""
    for chunk in chunks:
        try:
            rows = _decoder.decode(chunk)
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            raise errors.Corrupt(f"a chunk of a snapshot cannot be read ({error})") from error
        for tag, raw in rows:
            yield decode_object(tag, raw)
