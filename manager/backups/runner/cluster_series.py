"""Saves the cluster's state and its images, and restores the images.

The leader runs restic itself, so that no node gets the keys of these two series.
"""

# shell: reads the store and blobs, and runs restic

import hashlib
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import aclosing
from functools import partial
from typing import NamedTuple

import msgspec

from covey.backups.io.catalog import Catalog
from covey.backups.io.restic import Restic
from covey.errors import FailedPrecondition
from covey.images.archives.writing import archive_stream
from covey.model.backups import IMAGES_FILE, STATE, STATE_FILE, SeriesEntry
from covey.model.images.image_copies import available_holders
from covey.model.names import listed
from covey.model.objects import BackupSource
from covey.v1 import backups_pb2 as pb
from manager.images.catalog import images_in_use, images_without_holder
from manager.images.runner.image_server import ImageServer
from manager.store.store import Store

from .backup_server import state_pieces


class ClusterData(NamedTuple):
    """What to save in one of the cluster's own series: a `file`, whose bytes `pieces` yields.

    `tag`, if not empty, is the same for equal data, so that unchanged data need not be saved again. `lacks` is a
    message about images that cannot be saved now. Only older backups have those images, so none of them may be removed.
    """

    file: str
    pieces: Callable[[], AsyncGenerator[bytes, None]]
    tag: str = ""
    lacks: str = ""

    async def save(self, restic: Restic, at_ns: int) -> pb.SavedBackup:
        """Write the data as a snapshot, and return its id and size. If reading the data fails, the error is raised."""
        saved = pb.SavedBackup()

        async def counted() -> AsyncIterator[bytes]:
            async for piece in data:
                saved.size_bytes += len(piece)
                yield piece

        async with aclosing(self.pieces()) as data:
            saved.snapshot_id = await restic.save(self.file, counted(), at_ns, filter(None, [self.tag]))
        return saved


class ClusterSeries:
    """The two series of the cluster itself."""

    def __init__(self, store: Store, images: ImageServer) -> None:
        self._store = store
        self._images = images

    def data(self, source: BackupSource) -> ClusterData:
        """Choose what to save now."""
        if source == STATE:
            return ClusterData(STATE_FILE, partial(state_pieces, self._store))
        in_use = images_in_use(self._store)
        images = [each for each in in_use if available_holders(self._store, each)]
        lacks = ""
        if lost := [each.title for each in in_use if each not in images]:
            lacks = f"no node that is up stores image {listed(lost)}; restore it: covey backup restore cluster.images"
            if not images:
                raise FailedPrecondition(lacks)
        digest = hashlib.sha256(msgspec.json.encode([(each.id, each.names) for each in images])).hexdigest()
        pieces = partial(archive_stream, images, self._images.relay.pieces)
        return ClusterData(IMAGES_FILE, pieces, f"content={digest[:32]}", lacks)

    async def restore_images(
        self, catalog: Catalog, series: SeriesEntry, only_id: str
    ) -> AsyncGenerator[pb.BackupProgress, None]:
        """Bring back the images that have no holder: from backup `only_id`, or else from the newest that have them."""
        if not (images := images_without_holder(self._store)):
            yield pb.BackupProgress(
                note="all images of the cluster are available on nodes, so there is nothing to restore"
            )
            return
        recovery = self._images.recover(images)
        for backup in reversed(series.backups):
            if recovery.incomplete and only_id in ("", backup.id):
                yield pb.BackupProgress(note=f"reading {series.name}:{backup.id}")
                restic = Restic(await catalog.repository(series, backup.repository))
                async with aclosing(restic.read(backup.id, IMAGES_FILE)) as archive:
                    await recovery.take(archive)
        for image in images:
            if image not in recovery.incomplete:
                await recovery.finish(image)
                yield pb.BackupProgress(result=image.title)
        if lost := [each.title for each in recovery.incomplete]:
            raise FailedPrecondition(
                f"image {listed(lost)} is not in {'that backup' if only_id else 'any backup'}; load it again "
                "(`covey image load`, or `covey build`)"
            )
