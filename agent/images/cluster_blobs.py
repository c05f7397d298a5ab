"""Gets the blobs of the cluster's images from their holders, for pulls and to hold them, and collects the others."""

# shell: calls managers, and writes files

import asyncio
import hashlib
import logging
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Container, Iterable, Mapping, Sequence
from contextlib import aclosing
from functools import partial
from pathlib import Path
from weakref import WeakValueDictionary

import msgspec

from covey import limits
from covey.errors import (
    Corrupt,
    CoveyError,
    InvalidArgument,
    NotFound,
    PermissionDenied,
    Unavailable,
)
from covey.io.own_thread import run_to_end
from covey.io.waiting import cancel_and_wait
from covey.model.images.reference import parse
from covey.model.objects import ClusterImage
from covey.v1 import cluster_images_pb2 as pb
from covey.wire.channel import Channel
from covey.wire.codec import from_message
from covey.wire.services import ClusterImagesService

from .blobs import BlobStore
from .image_collector import disk_space
from .images import Images, LocalImage

BLOB_FETCHES_AT_ONCE = 3  # for one image
BLOB_CLOCK_MARGIN_NS = 2_000_000_000  # file systems round the times of files

log = logging.getLogger(__name__)


class _Descriptor(msgspec.Struct, frozen=True):
    digest: str


class _Manifest(msgspec.Struct, frozen=True):
    config: _Descriptor
    layers: tuple[_Descriptor, ...] | None = None


class ClusterBlobs:
    """This node's part in the cluster's images. `managers` returns their addresses, the one to ask last at the end."""

    def __init__(
        self,
        store: BlobStore,
        images: Images,
        connect: Callable[[str], Channel],
        managers: Callable[[], Sequence[str]],
        node_id: str,
        high_percent: int = limits.image_disk_high_percent,
    ) -> None:
        self._high_percent = high_percent
        self._store = store
        self._images = images
        self._connect = connect
        self._managers = managers
        self._node_id = node_id
        self._failed_s: dict[str, float] = {}  # when a manager last failed
        self._writing = WeakValueDictionary[str, asyncio.Lock]()  # by digest, so that no blob travels twice
        self._holds_some = True  # until a manager says otherwise
        self._has_checked = False

    # --- pulls ---

    async def pull(self, reference: str) -> LocalImage:
        """Do as `Images.ensure` for a reference with the digest of one of the cluster's images."""
        linked = list[str]()
        fetch = partial(self._fetch_image, parse(reference).digest, linked)
        try:
            return await self._images.ensure_from(reference, fetch)
        except Unavailable:
            if not [digest for digest in linked if await self._remove_if_damaged(digest)]:
                raise
        return await self._images.ensure_from(reference, fetch)

    async def _fetch_image(
        self, image: str, linked: list[str], folder: Path, unpacked: Container[str]
    ) -> None:
        """Fill a folder as skopeo's `dir:` has it, without the layers that the node has `unpacked`."""

        async def put(digest: str, name: str = "") -> None:
            path = folder / (name or digest.removeprefix("sha256:"))
            async with self._writing.setdefault(digest, asyncio.Lock()):
                is_here = not await asyncio.to_thread(self._store.missing, [digest])
            if is_here:
                path.symlink_to(self._store.path(digest))
                linked.append(digest)
            else:
                await _again_if_damaged(lambda: _download(path, digest, self._read(image, digest)))

        await put(image, "manifest.json")
        try:
            manifest = msgspec.json.decode((folder / "manifest.json").read_bytes(), type=_Manifest)
        except msgspec.DecodeError as error:
            raise Unavailable(
                f"the manifest of image {image} cannot be read ({error}); load it again"
            ) from error
        layers = (layer.digest for layer in manifest.layers or () if layer.digest not in unpacked)
        await _some_at_once(
            partial(put, digest) for digest in dict.fromkeys((manifest.config.digest, *layers))
        )

    async def _remove_if_damaged(self, digest: str) -> bool:
        """Read a blob of the store, which removes a damaged one. Returns whether it is gone."""
        try:
            async for _ in self._store.read(digest):
                pass
        except (Corrupt, NotFound) as error:
            log.warning("%s", error)
            return True
        return False

    # --- holding ---

    async def hold(self, image: str, sizes: Mapping[str, int]) -> None:
        """Get those of an image's blobs into the store that are not there. `sizes` has them all, by digest."""

        async def store(digest: str) -> None:
            async with aclosing(self._read(image, digest)) as pieces:
                await self._store.write(digest, sizes[digest], pieces)

        async def get(digest: str) -> None:
            async with self._writing.setdefault(digest, asyncio.Lock()):
                if await asyncio.to_thread(self._store.missing, [digest]):
                    await _again_if_damaged(partial(store, digest))

        self._holds_some = True
        missing = await asyncio.to_thread(self._store.missing, sizes)
        await asyncio.to_thread(self._store.require_room, sum(sizes[digest] for digest in missing))
        await _some_at_once(partial(get, digest) for digest in missing)

    async def run(self, is_connected: Callable[[], bool]) -> None:
        """Check the store now and then. A node that holds nothing asks once, so that most cost the managers nothing."""
        while True:
            while not is_connected():  # noqa: ASYNC110  the session has no event for it
                await asyncio.sleep(1)
            try:
                if self._holds_some or len(await asyncio.to_thread(self._store.list)):
                    await self.check()
            except CoveyError as error:
                log.warning("the blobs of the cluster's images cannot be checked now: %s", error)
            await asyncio.sleep(limits.cluster_image_check_s)

    async def check(self) -> None:
        """Report the images of which blobs are missing, and remove the blobs of those that this node need not hold.

        A load that began before the list was read is in the list. A later one asks for its blobs, which spares them.
        """
        since_ns = time.time_ns() - BLOB_CLOCK_MARGIN_NS
        address = next(iter(self._in_order()), None)
        if address is None:
            return
        try:
            async with self._connect(address) as channel:
                spare = await self._compare(channel)
        except Unavailable:
            self._failed_s[address] = time.monotonic()
            raise
        # Not the first time: just after a restore, holders that are gone may still count as ready.
        removable, self._has_checked = spare if self._has_checked else (), True
        for digest in removable:
            if await asyncio.to_thread(self._store.remove, digest, since_ns):
                log.info("removed blob %s, which this node no longer needs", digest)

    async def _compare(self, channel: Channel) -> Iterable[str]:
        """Compare the store with what this node must hold, and report differences. Returns the blobs to remove."""
        answers = channel.stream(
            ClusterImagesService.list_held_images, pb.ListHeldImagesRequest(), limits.rpc_timeout_s
        )
        async with aclosing(answers):
            images = [from_message(each.image, ClusterImage) async for each in answers]
        self._holds_some = bool(images)
        present = {blob.digest for blob in await asyncio.to_thread(self._store.list)}
        held = [image for image in images if self._node_id in image.holders]
        lost = [image.id for image in held if any(blob.digest not in present for blob in image.blobs)]
        spare = present - {blob.digest for image in images for blob in image.blobs}
        is_short = any(each.untagged_ns for each in images) and await asyncio.to_thread(self._is_disk_short)
        if not lost and not spare and not is_short:
            return ()
        answer = await channel.call(
            ClusterImagesService.report_blobs,
            pb.ReportBlobsRequest(lost=lost, present=present, disk_short=is_short),
        )
        return () if answer.holds_more else spare

    def _is_disk_short(self) -> bool:
        """Tell whether the disk is past the threshold for images, or soon too full for builds."""
        disk = disk_space(self._store.root)
        return disk.used_percent > self._high_percent or disk.free < 2 * limits.build_disk_free_bytes

    # --- reading ---

    def _in_order(self) -> list[str]:
        """Return the managers, those that have failed lately at the end."""
        lately_s = time.monotonic() - 2 * limits.cluster_image_check_s
        return sorted(
            self._managers(), key=lambda address: max(self._failed_s.get(address, lately_s), lately_s)
        )

    async def _read(self, image: str, digest: str) -> AsyncGenerator[bytes, None]:
        """Yield a blob. If a manager fails, the next one is asked for the rest."""
        request, reason = pb.ReadImageBlobRequest(image_digest=image, blob_digest=digest), ""
        for address in self._in_order():
            try:
                async with (
                    self._connect(address) as channel,
                    aclosing(channel.stream(ClusterImagesService.read_image_blob, request)) as answers,
                ):
                    while True:
                        async with asyncio.timeout(1.5 * limits.cluster_image_stall_s):
                            answer = await anext(answers, None)
                        if answer is None:
                            return
                        piece = answer.data
                        request.offset += len(piece)
                        yield piece
            except NotFound:
                raise
            except PermissionDenied as error:  # only the manager that holds a call to pull knows of it
                reason = reason or str(error)
            except (CoveyError, TimeoutError) as error:
                self._failed_s[address] = time.monotonic()
                # What a manager says tells more than a lost connection.
                if not reason or type(error) is Unavailable:
                    reason = str(error) or f"{address} has stopped sending"
        raise Unavailable(reason or "this node knows no manager")


async def _download(path: Path, digest: str, pieces: AsyncGenerator[bytes, None]) -> None:
    """Write a blob to a file that need not be durable. Raises `InvalidArgument` if the pieces are not that blob."""
    hashed = hashlib.sha256()

    def append(piece: bytes) -> None:
        hashed.update(piece)
        file.write(piece)

    with path.open("wb") as file:
        async with aclosing(pieces):
            async for piece in pieces:
                await run_to_end(partial(append, piece))
    if f"sha256:{hashed.hexdigest()}" != digest:
        raise InvalidArgument(f"the bytes of blob {digest} are damaged")


async def _again_if_damaged(fetch: Callable[[], Awaitable[None]]) -> None:
    """Fetch a blob. A holder finds out at the end that its copy is damaged and removes it; then another is read."""
    for attempts_left in reversed(range(limits.cluster_image_copies)):
        try:
            await fetch()
            return
        except InvalidArgument as error:
            if not attempts_left:
                raise Unavailable(
                    f"{error}; check the disks of the nodes that store the image, and load it again"
                ) from error
            log.warning("%s; fetching it again", error)


async def _some_at_once(jobs: Iterable[Callable[[], Awaitable[None]]]) -> None:
    """Run jobs, a few at a time. The first error ends them all, and is raised as it is."""
    waiting = iter(jobs)

    async def work() -> None:
        for job in waiting:
            await job()

    workers = [asyncio.create_task(work()) for _ in range(BLOB_FETCHES_AT_ONCE)]
    try:
        await asyncio.gather(*workers)
    finally:
        await cancel_and_wait(*workers)
