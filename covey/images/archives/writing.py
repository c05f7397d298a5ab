"""Makes an archive that is both an OCI image layout and what `docker save` writes. Equal images give equal bytes."""

import hashlib
from collections.abc import AsyncGenerator, Callable, Iterator, Sequence
from contextlib import aclosing

import msgspec

from covey.archives.entry import ArchivedKind, ArchiveEntry, padding
from covey.archives.tar_headers import END, header
from covey.errors import Corrupt
from covey.model.cluster_images import ClusterImage, ImageBlob
from covey.model.images.reference import parse

from . import documents
from .documents import Descriptor, Manifest, SavedImage, blob_file


async def archive_stream(
    images: Sequence[ClusterImage], read: Callable[[ClusterImage, ImageBlob], AsyncGenerator[bytes, None]]
) -> AsyncGenerator[bytes, None]:
    """Yield the archive, with the blobs that `read` gives. Each is verified."""
    for part in archive_parts(images):
        if isinstance(part, bytes):
            yield part
            continue
        hashed, (image, blob) = hashlib.sha256(), part
        async with aclosing(read(image, blob)) as pieces:
            async for piece in pieces:
                hashed.update(piece)
                yield piece
        if f"sha256:{hashed.hexdigest()}" != blob.digest:
            raise Corrupt(f"a node has sent a damaged copy of blob {blob.digest}; run the command again")


def archive_parts(images: Sequence[ClusterImage]) -> Iterator[bytes | tuple[ClusterImage, ImageBlob]]:
    """Yield the archive in order: bytes, and in place of each blob's bytes the blob with an image that has it."""
    for folder in (b"blobs/", b"blobs/sha256/"):
        yield header(ArchiveEntry(folder, ArchivedKind.FOLDER, 0o755))
    for image, blob in {blob.digest: (each, blob) for each in images for blob in each.blobs}.values():
        yield _header(blob_file(blob.digest), blob.size_bytes)
        yield image, blob
        yield bytes(padding(blob.size_bytes))
    index = Manifest(2, documents.OCI_INDEX, manifests=[each for image in images for each in _indexed(image)])
    for name, document in (
        (documents.INDEX_FILE, index),
        (documents.LIST_FILE, [_listed(image) for image in images]),
        (documents.LAYOUT_FILE, {"imageLayoutVersion": "1.0.0"}),
    ):
        data = msgspec.json.encode(document)
        yield _header(name, len(data)) + data + bytes(padding(len(data)))
    yield END


def _header(name: str, size: int) -> bytes:
    return header(ArchiveEntry(name.encode(), ArchivedKind.FILE, size=size))


def _indexed(image: ClusterImage) -> list[Descriptor]:
    names = [parse(name) for name in image.names]
    annotated: list[dict[str, str] | None] = [
        {documents.FULL_NAME: str(each), documents.REFERENCE_NAME: each.tag} for each in names
    ]
    return [
        Descriptor(
            media_type=image.media_type, digest=image.id, size=image.manifest.size_bytes, annotations=each
        )
        for each in annotated or (None,)
    ]


def _listed(image: ClusterImage) -> SavedImage:
    return SavedImage(
        config=blob_file(image.config.digest),
        repo_tags=list(image.names) or None,
        layers=[blob_file(each.digest) for each in image.layers],
    )
