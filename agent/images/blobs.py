"""The layers, configurations and manifests of the cluster's images on this node, each in a file named by its digest.

A file gets its name only once it is complete, verified and on the disk. Until then it lies in `partial/`, which is
emptied when the agent starts. The folder is that of an OCI image layout's `blobs`, so skopeo can read it.
"""

# shell: reads and writes files, in threads

import asyncio
import errno
import hashlib
import os
import tempfile
import threading
from collections.abc import AsyncGenerator, AsyncIterator, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import BinaryIO, NamedTuple

from covey import limits
from covey.errors import Corrupt, FailedPrecondition, InvalidArgument, NotFound, ResourceExhausted
from covey.io.cleanup import clean_up, temporary_directory
from covey.io.files import free_bytes, make_private_directory, sync_directory
from covey.io.own_thread import run_to_end
from covey.model.images.reference import is_digest

_FREE_SOME = "see `covey system df`, and free space with `covey image rm IMAGE` or `covey system prune -a`"


class StoredBlob(NamedTuple):
    """A blob in the store. `used_ns` is when it was written, or last asked for by `BlobStore.missing`."""

    digest: str
    size: int
    used_ns: int


class BlobStore:
    """The blobs below `root`. Making one removes what interrupted writes have left."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self._complete, self._partial = root / "sha256", root / "partial"
        # Two writes must not count on the same room, nor a load on what is removed.
        self._lock = threading.Lock()
        clean_up(self._partial)

    def path(self, digest: str) -> Path:
        """Return the file of a blob, which may not exist."""
        if not is_digest(digest):
            raise InvalidArgument(f"{digest[:80]!r} is not a digest; use sha256: and 64 hexadecimal digits")
        return self._complete / digest.removeprefix("sha256:")

    def missing(self, digests: Iterable[str]) -> Sequence[str]:
        """Return those that are not here. The others count as just used."""
        absent: list[str] = []
        with self._lock, self._disk_errors():
            for digest in digests:
                try:
                    os.utime(self.path(digest))
                except FileNotFoundError:
                    absent.append(digest)
        return absent

    def list(self) -> Sequence[StoredBlob]:
        """Return all blobs."""
        with self._lock, self._disk_errors():
            found = [(f"sha256:{path.name}", path.stat()) for path in self._complete.glob("*")]
        return [StoredBlob(name, each.st_size, each.st_mtime_ns) for name, each in found if is_digest(name)]

    def remove(self, digest: str, unused_since_ns: int | None = None) -> bool:
        """Remove a blob, unless it was used after that time. Returns whether it did."""
        path = self.path(digest)
        with self._lock, self._disk_errors():
            try:
                if unused_since_ns is not None and path.stat().st_mtime_ns > unused_since_ns:
                    return False
                path.unlink()
            except FileNotFoundError:
                return False
        return True

    def require_room(self, size: int) -> None:
        """Raise `ResourceExhausted` unless so many bytes fit, and still leave room for a manager's log and for tasks."""
        with self._disk_errors():
            make_private_directory(self._complete)
            make_private_directory(self._partial)
            free = free_bytes(self.root)
        if size and 0 <= free < size + limits.blob_disk_free_bytes:
            raise ResourceExhausted(
                f"not enough space for {size / 1000000.0:.1f} MB on the disk of {self.root}: {free / 1000000.0:.1f} MB "
                f"are free, and {limits.blob_disk_free_bytes / 1000000.0:.0f} MB must remain free; {_FREE_SOME}"
            )

    async def write(self, digest: str, size: int, pieces: AsyncIterator[bytes]) -> None:
        """Store a blob durably, or nothing. Raises `InvalidArgument` if the pieces are not that blob."""
        path, hashed, left = self.path(digest), hashlib.sha256(), size
        if size < 0:
            raise InvalidArgument(f"blob {digest} cannot have {size} bytes")

        def append(piece: bytes) -> None:
            hashed.update(piece)
            file.write(piece)

        with self._disk_errors(), self._partial_file() as (file, temporary):
            await run_to_end(partial(self._allocate, file, size))
            async for piece in pieces:
                if (left := left - len(piece)) < 0:
                    raise InvalidArgument(f"blob {digest} has more than the {size} bytes that were announced")
                await run_to_end(partial(append, piece))
            if left:
                raise InvalidArgument(
                    f"blob {digest} is truncated after {size - left} of {size} bytes; send it again"
                )
            if (found := f"sha256:{hashed.hexdigest()}") != digest:
                raise InvalidArgument(
                    f"the contents of blob {digest} have the digest {found}, so they are "
                    "damaged; save or build the image again"
                )
            await run_to_end(partial(_complete, file, temporary, path))

    async def read(self, digest: str, offset: int = 0) -> AsyncGenerator[bytes, None]:
        """Yield a blob from `offset` on. A damaged one is removed, and `Corrupt` raised in place of its last piece."""
        hashed = hashlib.sha256()

        def read_piece() -> bytes:
            piece = file.read(limits.archive_message_bytes)
            hashed.update(piece)
            return piece

        with self._disk_errors():
            try:
                file = self.path(digest).open("rb")
            except FileNotFoundError:
                raise NotFound(f"this node does not have blob {digest}") from None
            with file:
                piece = await run_to_end(read_piece)
                while following := await run_to_end(read_piece):
                    if offset < len(piece):
                        yield piece[offset:]
                    piece, offset = following, max(0, offset - len(piece))
        if f"sha256:{hashed.hexdigest()}" != digest:
            await asyncio.to_thread(self.remove, digest)
            raise Corrupt(f"{self.path(digest)} was damaged, and is removed; check the disk of this node")
        yield piece[offset:]

    @contextmanager
    def linked(self, digests: Mapping[str, str]) -> Iterator[Path]:
        """Yield a temporary folder that has blobs under these names, also if they are removed meanwhile."""
        self.require_room(0)
        with ExitStack() as stack:
            with self._disk_errors():
                place = stack.enter_context(temporary_directory(parent=self._partial))
                for name, digest in digests.items():
                    try:
                        os.link(self.path(digest), Path(place, name))
                    except FileNotFoundError:
                        raise NotFound(f"this node does not have blob {digest}") from None
            yield place

    def _allocate(self, file: BinaryIO, size: int) -> None:
        with self._lock:
            self.require_room(size)
            if size:
                os.posix_fallocate(file.fileno(), 0, size)

    @contextmanager
    def _partial_file(self) -> Iterator[tuple[BinaryIO, Path]]:
        self.require_room(0)
        handle, name = tempfile.mkstemp(dir=self._partial)
        try:
            with os.fdopen(handle, "wb") as file:
                yield file, Path(name)
        finally:
            Path(name).unlink(missing_ok=True)

    @contextmanager
    def _disk_errors(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            if error.errno is None:  # a timeout of whoever sends the pieces
                raise
            if error.errno in (errno.ENOSPC, errno.EDQUOT):
                raise ResourceExhausted(
                    f"not enough space on the disk of {self.root}; {_FREE_SOME}"
                ) from error
            raise FailedPrecondition(
                f"cannot use {self.root}: {error.strerror}; read `dmesg` on that host, and repair the disk"
            ) from error


def _complete(file: BinaryIO, temporary: Path, path: Path) -> None:
    file.flush()
    os.fsync(file.fileno())
    temporary.replace(path)
    sync_directory(path.parent)
