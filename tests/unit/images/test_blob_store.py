"""The blob store has whole and verified blobs, or none."""

import asyncio
import hashlib
import os
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from agent.images.blobs import BlobStore
from covey import limits
from covey.errors import Corrupt, InvalidArgument, NotFound, ResourceExhausted
from covey.io.files import free_bytes

DATA = os.urandom(limits.archive_message_bytes + 7)
DIGEST = f"sha256:{hashlib.sha256(DATA).hexdigest()}"


async def pieces(*parts: bytes) -> AsyncIterator[bytes]:
    for part in parts:
        yield part


def read(store: BlobStore, offset: int = 0, into: bytearray | None = None) -> bytes:
    got = bytearray() if into is None else into

    async def collect() -> None:
        async for piece in store.read(DIGEST, offset):
            got.extend(piece)

    asyncio.run(collect())
    return bytes(got)


def files(root: Path) -> list[Path]:
    return [path for path in root.rglob("*") if path.is_file()]


@pytest.fixture
def store(tmp_path: Path) -> BlobStore:
    return BlobStore(tmp_path / "blobs")


def test_a_written_blob_is_found_and_read(store: BlobStore) -> None:
    assert store.missing([DIGEST]) == [DIGEST]
    with pytest.raises(NotFound):
        read(store)
    asyncio.run(store.write(DIGEST, len(DATA), pieces(DATA[:5], DATA[5:])))
    assert store.missing([DIGEST]) == []
    assert read(store) == DATA
    for offset in (3, len(DATA) - 3):
        assert read(store, offset) == DATA[offset:]
    assert files(store.root) == [store.path(DIGEST)]


@pytest.mark.parametrize(
    ("sent", "said"),
    [(DATA[:-1], "is truncated after"), (DATA + b"x", "more than"), (DATA[::-1], "damaged")],
    ids=range(3),
)
def test_other_bytes_leave_nothing(store: BlobStore, sent: bytes, said: str) -> None:
    with pytest.raises(InvalidArgument, match=said):
        asyncio.run(store.write(DIGEST, len(DATA), pieces(sent)))
    assert files(store.root) == []


def test_a_write_that_is_cut_off_leaves_nothing(store: BlobStore) -> None:
    begun = asyncio.Event()

    async def stalling() -> AsyncIterator[bytes]:
        yield DATA[:5]
        begun.set()
        await asyncio.Event().wait()

    async def cut_off() -> None:
        writing = asyncio.ensure_future(store.write(DIGEST, len(DATA), stalling()))
        await begun.wait()
        assert store.missing([DIGEST]) == [DIGEST]
        writing.cancel()
        await asyncio.wait([writing])

    asyncio.run(cut_off())
    assert files(store.root) == []


def test_the_next_agent_removes_partial_files(store: BlobStore) -> None:
    store.require_room(0)
    (store.root / "partial" / "left").write_bytes(DATA)
    assert files(BlobStore(store.root).root) == []


def test_a_blob_that_would_take_the_last_room_is_refused(store: BlobStore, tmp_path: Path) -> None:
    with pytest.raises(ResourceExhausted, match="must remain free"):
        asyncio.run(store.write(DIGEST, free_bytes(tmp_path) * 2, pieces()))
    assert files(store.root) == []


def test_a_damaged_blob_is_never_read_to_its_end(store: BlobStore) -> None:
    asyncio.run(store.write(DIGEST, len(DATA), pieces(DATA)))
    store.path(DIGEST).write_bytes(DATA[::-1])
    got = bytearray()
    with pytest.raises(Corrupt):
        read(store, into=got)
    assert len(got) < len(DATA)
    assert store.missing([DIGEST]) == [DIGEST]


def test_a_blob_that_a_load_has_asked_for_is_spared(store: BlobStore) -> None:
    asyncio.run(store.write(DIGEST, len(DATA), pieces(DATA)))
    os.utime(store.path(DIGEST), ns=(1, 1))
    (listed,) = store.list()
    store.missing([DIGEST])
    assert not store.remove(DIGEST, listed.used_ns)
    assert store.remove(DIGEST)


def test_a_digest_cannot_name_another_file(store: BlobStore) -> None:
    with pytest.raises(InvalidArgument, match="not a digest"):
        store.path("sha256:../../agent/tasks.db")
