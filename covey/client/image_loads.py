"""Loads archives of images into the cluster. Only the blobs that it lacks are sent.

Layers are sent as they are in the archive. So an image has the same digest whichever version of Docker saved it, but
another one with compressed layers than without. If the receiving node fails or is full, another takes over. A load
that is repeated within a minute of an interruption skips the layers that had arrived. A refused load changes no name.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, aclosing, asynccontextmanager, contextmanager
from dataclasses import dataclass
from functools import partial

from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, ResourceExhausted, Unavailable
from covey.images.archives.reading import ArchivedImage, BlobSource, NamedImages, read_images
from covey.images.archives.spool import ArchiveSource, open_contents
from covey.io.own_thread import run_to_end
from covey.io.waiting import cancel_and_wait
from covey.model.cluster_images import image_name
from covey.model.images.platforms import made_for
from covey.model.names import listed, node_name
from covey.model.objects import Node
from covey.model.placement.constraint import architecture
from covey.v1.images_pb2 import Blob
from covey.wire.channel import Channel

from .blobs import missing_blobs, write_blob
from .cluster import ClusterClient
from .cluster_images import ClusterImages, ImageLoad
from .host import Host
from .image_contents import blob_pieces
from .manager_connection import open_manager

_BLOBS_AT_ONCE = 3

READING, SENDING, COPYING = "Reading the archive", "Sending layers", "Storing a second copy"


@dataclass(frozen=True, slots=True)
class BlobProgress:
    """How far a step has come. `total_bytes` is 0 if that is not known. A `warning` is said once, and is no step."""

    step: str
    done_bytes: int = 0
    total_bytes: int = 0
    warning: str = ""


OnProgress = Callable[[BlobProgress], None]


@dataclass(frozen=True, slots=True)
class LoadedImage:
    """An image that the cluster has now. `digest` is that of its manifest, `id` the hash of its configuration.

    Of its `size_bytes`, only `sent_bytes` were missing.
    """

    names: tuple[str, ...]
    digest: str
    id: str
    size_bytes: int
    sent_bytes: int

    @property
    def lines(self) -> list[str]:
        """What Docker prints after a load. Scripts read it."""
        return [f"Loaded image: {name}" for name in self.names] or [f"Loaded image ID: sha256:{self.id}"]


@dataclass(slots=True)
class _Wanted:
    archived: ArchivedImage
    names: list[str]
    sent_bytes: int = 0


async def load_images(
    host: Host,
    source: ArchiveSource,
    *,
    names: Sequence[str] = (),
    platform: str = "",
    progress: OnProgress = lambda _: None,
) -> list[LoadedImage]:
    """Load all images of an archive or an OCI layout. No name changes until all of them have arrived, verified.

    `names` replace those in the archive, which must have one image then. Of an image with several platforms,
    `platform` (OS/ARCHITECTURE) is loaded, or else the one that most nodes have.
    """
    given = [image_name(name) for name in names]
    async with AsyncExitStack() as stack:
        channel = await stack.enter_async_context(open_manager(host))
        nodes = await ClusterClient(channel).nodes()
        contents = await open_contents(source, stack, lambda size: progress(BlobProgress(READING, size)))
        wanted = _choose(await run_to_end(partial(read_images, contents)), nodes, platform, progress)
        if given and len(wanted) > 1:
            raise InvalidArgument(
                f"the archive has {len(wanted)} images, so it is not clear which one is {given[0]}; load it without a "
                "name, and use `covey image tag`"
            )
        wanted[0].names = list(dict.fromkeys(given)) or wanted[0].names
        return await _load(channel, nodes, wanted, progress)


async def load_image(
    channel: Channel, image: ArchivedImage, names: Sequence[str], progress: OnProgress = lambda _: None
) -> LoadedImage:
    """Load one image under these names. Only the blobs that the receiving node lacks are read."""
    wanted = _Wanted(image, list(dict.fromkeys(map(image_name, names))))
    return (await _load(channel, await ClusterClient(channel).nodes(), [wanted], progress))[0]


@asynccontextmanager
async def staged_image(channel: Channel, image: ArchivedImage) -> AsyncIterator[str]:
    """Yield the id of a node that has an image's blobs during the block. The cluster does not keep the image."""
    names = {each.id: node_name(each) for each in await ClusterClient(channel).nodes()}
    async with AsyncExitStack() as stack:
        (load,) = await _Upload(channel, [_Wanted(image, [])], lambda _: None).run(stack, names)
        yield load.node_id


async def _load(
    channel: Channel, nodes: Sequence[Node], wanted: Sequence[_Wanted], progress: OnProgress
) -> list[LoadedImage]:
    async with AsyncExitStack() as stack:
        loads = await _Upload(channel, wanted, progress).run(
            stack, {each.id: node_name(each) for each in nodes}
        )
        progress(BlobProgress(COPYING if len(nodes) > 1 else SENDING))
        return await _finish(wanted, loads)


def _choose(
    found: Sequence[NamedImages], nodes: Sequence[Node], platform: str, progress: OnProgress
) -> list[_Wanted]:
    """Choose one platform for each name, and put the names of the same image together."""
    wanted = dict[str, _Wanted]()
    for each in found:
        title = each.name or "the image"
        has = {_platform(variant): variant for variant in reversed(each.variants)}
        fitting = Counter(
            {name: sum(made_for([v.image.platform], n) for n in nodes) for name, v in has.items()}
        )
        system, _, rest = platform.partition("/") if "/" in platform else ("linux", "", platform)
        chosen = (
            f"{system}/{architecture(rest.partition('/')[0])}" if platform else fitting.most_common(1)[0][0]
        )
        if chosen not in has:
            raise InvalidArgument(
                f"the archive has {title} for {listed(sorted(has))}, not for {platform}; use one of these"
            )
        if not platform and len(+fitting) > 1:
            warning = f"only {chosen} of {title} is loaded; load another with --platform and --tag"
            progress(BlobProgress(READING, warning=warning))
        names = wanted.setdefault(has[chosen].image.id, _Wanted(has[chosen], [])).names
        names += [each.name] if each.name else []
    return list(wanted.values())


def _platform(archived: ArchivedImage) -> str:
    return f"{archived.image.platform.os}/{architecture(archived.image.platform.architecture)}"


class _Upload:
    """Sends the missing blobs of some images to the nodes that the managers choose; if one fails, to another."""

    def __init__(self, channel: Channel, wanted: Sequence[_Wanted], progress: OnProgress) -> None:
        self._channel, self._wanted, self._progress = channel, wanted, progress
        self._failed = dict[str, CoveyError]()  # by node id
        self._done_bytes = self._total_bytes = 0

    async def run(self, stack: AsyncExitStack, node_names: Mapping[str, str]) -> list[ImageLoad]:
        """Return the loads, which last until `stack` is closed."""
        while True:
            async with AsyncExitStack() as attempt:
                loads = await self._begin(attempt, node_names)
                before = len(self._failed)
                try:
                    await self._send_all(loads)
                except CoveyError:
                    if len(self._failed) == before:
                        raise
                else:
                    stack.push_async_exit(attempt.pop_all())
                    break
        for node_id, error in self._failed.items():
            said = f"{node_names.get(node_id, node_id)} could not store the image, so another node was used: {error}"
            self._progress(BlobProgress(SENDING, warning=said))
        return loads

    async def _begin(self, attempt: AsyncExitStack, node_names: Mapping[str, str]) -> list[ImageLoad]:
        images, avoid = ClusterImages(self._channel), tuple(self._failed)
        try:
            return [
                await attempt.enter_async_context(images.loading(e.archived.image, avoid))
                for e in self._wanted
            ]
        except CoveyError as refusal:
            if not self._failed:
                raise
            node_id, first = next(iter(self._failed.items()))  # it says more than that no node is left
            name = node_names.get(node_id, node_id)
            raise type(first)(f"nothing was loaded: {name}: {first}") from refusal

    async def _send_all(self, loads: Sequence[ImageLoad]) -> None:
        needed = dict[str, dict[str, tuple[Blob, _Wanted]]]()  # by node and digest
        for each, load in zip(self._wanted, loads, strict=True):
            for blob in each.archived.image.blobs:
                sent = Blob(digest=blob.digest, size=blob.size_bytes)
                needed.setdefault(load.node_id, {}).setdefault(blob.digest, (sent, each))
        missing = list[tuple[str, Blob, _Wanted]]()
        for node_id, blobs in needed.items():
            with self._blaming(node_id):
                lacks = await missing_blobs(
                    self._channel, node_id, (b for b, _ in blobs.values()), need_room=True
                )
            missing += [(node_id, *blobs[blob.digest]) for blob in lacks]
        self._done_bytes, self._total_bytes = 0, sum(blob.size for _, blob, _ in missing)
        waiting = iter(missing)

        async def send_some() -> None:
            for node_id, blob, each in waiting:
                with self._blaming(node_id):
                    await write_blob(
                        self._channel, node_id, blob, self._pieces(each.archived.blobs[blob.digest])
                    )
                each.sent_bytes += blob.size

        senders = [asyncio.ensure_future(send_some()) for _ in range(_BLOBS_AT_ONCE)]
        try:
            await asyncio.gather(*senders)
        finally:
            await cancel_and_wait(*senders)

    async def _pieces(self, blob: BlobSource) -> AsyncIterator[bytes]:
        async with aclosing(blob_pieces(blob)) as pieces:
            async for piece in pieces:
                yield piece
                self._done_bytes += len(piece)
                self._progress(BlobProgress(SENDING, self._done_bytes, self._total_bytes))

    @contextmanager
    def _blaming(self, node_id: str) -> Iterator[None]:
        """Take note of an error that another node may not have."""
        try:
            yield
        except (Unavailable, ResourceExhausted, FailedPrecondition) as error:
            self._failed.setdefault(node_id, error)
            raise


async def _finish(wanted: Sequence[_Wanted], loads: Sequence[ImageLoad]) -> list[LoadedImage]:
    loaded = list[LoadedImage]()
    for each, load in zip(wanted, loads, strict=True):
        try:
            await load.finish(each.names)
        except CoveyError as error:
            if not loaded:
                raise
            done = listed([name for image in loaded for name in image.names or (image.id[:12],)])
            raise type(error)(f"{error} (loaded before that: {done})") from error
        image = each.archived.image
        image_id = image.config.digest.removeprefix("sha256:")
        loaded.append(LoadedImage(tuple(each.names), image.id, image_id, image.size_bytes, each.sent_bytes))
    return loaded
