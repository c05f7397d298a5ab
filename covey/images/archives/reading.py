"""Finds the images in an archive. It blocks.

Manifests and configurations are verified here. The node that gets a layer verifies its digest, so plain layers are not
read. Compressed ones are unpacked once, as their digests do not show that they are what the configuration lists.
"""

import hashlib
from collections.abc import AsyncGenerator, Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from functools import cache
from itertools import chain
from typing import Any, NamedTuple, TypeVar

import msgspec
from msgspec.structs import replace

from covey import limits
from covey.archives.compression import Decompression, is_compressed
from covey.archives.entry import BLOCK_BYTES
from covey.errors import InvalidArgument, NotFound
from covey.model.cluster_images import ClusterImage, ImageBlob, image_name
from covey.model.images.reference import is_digest
from covey.model.specs import Platform

from . import documents
from .contents import NO_IMAGES, Contents, Extent
from .documents import Configuration, Descriptor, Manifest, SavedImage, blob_file, digest_of

T = TypeVar("T")

_MANIFESTS_MAX = 2_000  # in one archive; indexes can list each other many times over
_DEPTH_MAX = 4  # of indexes within indexes
_COMPRESSIONS = {b"\x1f\x8b\x08": "+gzip", b"\x28\xb5\x2f\xfd": "+zstd"}
_AGAIN = "save or build the image again"

BlobSource = Extent | bytes | Callable[[], AsyncGenerator[bytes, None]]
"""The bytes of a blob, or a function that fetches them if they are needed."""


@dataclass(frozen=True, slots=True)
class ArchivedImage:
    """An image of one platform, and the bytes of each of its blobs by digest."""

    image: ClusterImage
    blobs: Mapping[str, BlobSource]


class SourcedLayer(NamedTuple):
    """A layer as a manifest lists it, and where its bytes are."""

    descriptor: Descriptor
    source: BlobSource


@dataclass(frozen=True, slots=True)
class NamedImages:
    """What one name stands for: an image for each platform that the archive has. `name` is empty if there is none."""

    name: str
    variants: Sequence[ArchivedImage]


def plain_layer(diff_id: str, size: int, source: BlobSource) -> SourcedLayer:
    """Describe an uncompressed layer."""
    return SourcedLayer(Descriptor(media_type=documents.OCI_LAYER, digest=diff_id, size=size), source)


def read_configuration(raw: bytes) -> Configuration:
    """Decode the configuration of an image. Raises `InvalidArgument`."""
    return _decode(raw, Configuration, "configuration")


def assemble_image(configuration: bytes, layers: Sequence[SourcedLayer]) -> ArchivedImage:
    """Return the image of a configuration and its layers, with the manifest that an archive of Docker would get."""
    settings = read_configuration(configuration)
    _check_layer_count(settings, len(layers))
    config = Descriptor(
        media_type=documents.OCI_CONFIG, digest=digest_of(configuration), size=len(configuration)
    )
    manifest = Manifest(2, documents.OCI_MANIFEST, config, [each.descriptor for each in layers])
    blobs = {each.descriptor.digest: each.source for each in layers}
    return _archived(
        msgspec.json.encode(manifest), manifest, settings, {**blobs, config.digest: configuration}
    )


def read_images(contents: Contents) -> list[NamedImages]:
    """Return all images of an archive. Raises `InvalidArgument` if there is none, or if any is damaged."""
    index, listed = contents.find(documents.INDEX_FILE), contents.find(documents.LIST_FILE)
    if index is None and listed is None:
        raise InvalidArgument(NO_IMAGES)
    reader, found = _Reader(contents), dict[str, NamedImages]()  # by name, or else by digest
    try:
        for entry in _decode(index, Manifest, documents.INDEX_FILE).manifests or () if index else ():
            name = _name_in(entry.annotations or {})
            before = found[name].variants if name in found else ()
            if variants := reader.variants(entry):
                found[name or entry.digest] = NamedImages(name, [*variants, *before])
        # Some versions of Docker leave images without a name out of the index.
        indexed = {each.image.config.digest: each for named in found.values() for each in named.variants}
        for saved in _decode(listed, list[SavedImage], documents.LIST_FILE) if listed else ():
            known = indexed.get(reader.document(reader.file(saved.config), saved.config).digest)
            image = known or reader.saved(saved)
            for name in [_name(tag) for tag in saved.repo_tags or ()] or ([] if known else [""]):
                found.setdefault(name or image.image.id, NamedImages(name, [image]))
    except NotFound as error:
        raise InvalidArgument(str(error)) from None
    if not found:
        raise InvalidArgument("the archive has no container image; make one with `docker save IMAGE`")
    return list(found.values())


@dataclass(frozen=True, slots=True, eq=False)
class _Document:
    """A manifest or a configuration."""

    raw: bytes
    digest: str

    def verify(self, digest: str) -> None:
        if self.digest != digest:
            raise InvalidArgument(
                f"the contents of blob {digest} have the digest {self.digest}, so they are damaged; {_AGAIN}"
            )


class _Reader:
    """Reads single images. A file that is missing raises `NotFound`.

    Many images can share a file, so each one is read, hashed and decoded only once.
    """

    def __init__(self, contents: Contents) -> None:
        self._contents = contents
        self._manifests = 0
        self._documents = dict[Extent, _Document]()
        self._decoded = dict[tuple[_Document, type], Any]()
        self._images = dict[_Document, list[ArchivedImage]]()
        self._digests = cache(_digests)

    def document(self, file: Extent, what: str) -> _Document:
        if file not in self._documents:
            raw = _whole(file, what)
            self._documents[file] = _Document(raw, digest_of(raw))
        return self._documents[file]

    def _decode(self, document: _Document, kind: type[T], what: str) -> T:
        if (document, kind) not in self._decoded:
            self._decoded[document, kind] = _decode(document.raw, kind, what)
        found: T = self._decoded[document, kind]
        return found

    def file(self, name: str) -> Extent:
        if (found := self._contents.find(name)) is None:
            raise NotFound(f"the archive is incomplete: it lacks {name[:200]}; {_AGAIN}")
        return found

    def variants(self, entry: Descriptor, depth: int = 0) -> list[ArchivedImage]:
        """Return the image of a manifest, or those of an index. Docker saves only the platforms that it has pulled."""
        self._manifests += 1
        if depth > _DEPTH_MAX or self._manifests > _MANIFESTS_MAX:
            raise InvalidArgument(
                f"the archive has more than {_MANIFESTS_MAX} manifests, or nests them; {_AGAIN}"
            )
        document = self._verified(entry)
        manifest = self._decode(document, Manifest, f"manifest {entry.digest}")
        if manifest.manifests is None:
            if document not in self._images:
                self._images[document] = list(self._image(document.raw, manifest))
            media_type = manifest.media_type or entry.media_type or documents.OCI_MANIFEST
            return [
                ArchivedImage(replace(each.image, media_type=media_type), each.blobs)
                for each in self._images[document]
            ]
        found, lacks = list[ArchivedImage](), list[NotFound]()
        for each in manifest.manifests:
            try:
                found += self.variants(each, depth + 1)
            except NotFound as error:
                lacks.append(error)
        if lacks and not found:
            raise lacks[0]
        return found

    def saved(self, saved: SavedImage) -> ArchivedImage:
        """Return an image of `manifest.json`, with the manifest that Docker 25 would write for it."""
        document = self.document(self.file(saved.config), saved.config)
        named = "sha256:" + saved.config.rpartition("/")[2].removeprefix("sha256:").removesuffix(".json")
        config = Descriptor(media_type=documents.OCI_CONFIG, digest=document.digest, size=len(document.raw))
        if is_digest(named):
            document.verify(named)
        settings, files = (
            self._decode(document, Configuration, saved.config),
            [self.file(n) for n in saved.layers or ()],
        )
        _check_layer_count(settings, len(files))
        layers = [self._describe_layer(*pair) for pair in zip(files, settings.diff_ids, strict=True)]
        manifest = Manifest(2, documents.OCI_MANIFEST, config, layers)
        blobs: dict[str, Extent | bytes] = {
            config.digest: document.raw,
            **{each.digest: file for each, file in zip(layers, files, strict=True)},
        }
        return _archived(msgspec.json.encode(manifest), manifest, settings, blobs)

    def _image(self, raw: bytes, manifest: Manifest) -> Iterator[ArchivedImage]:
        """Yield the image of a manifest, unless that is of something else: a signature, an attestation, a chart."""
        if manifest.config is None or manifest.config.media_type not in (
            documents.OCI_CONFIG,
            documents.DOCKER_CONFIG,
        ):
            return
        config = self._verified(manifest.config)
        settings, layers = (
            self._decode(config, Configuration, f"configuration {manifest.config.digest}"),
            manifest.layers or [],
        )
        if settings.os == "unknown" or any(".tar" not in each.media_type for each in layers):
            return
        _check_layer_count(settings, len(layers))
        blobs: dict[str, Extent | bytes] = {manifest.config.digest: config.raw}
        for layer, diff_id in zip(layers, settings.diff_ids, strict=True):
            blobs[layer.digest] = file = self._blob(layer)
            self._verify_layer(file, layer.digest, diff_id)
        yield _archived(raw, manifest, settings, blobs)

    def _blob(self, entry: Descriptor) -> Extent:
        file = self.file(blob_file(_digest(entry.digest)))
        if file.size != entry.size:
            raise InvalidArgument(
                f"blob {entry.digest} has {file.size} bytes instead of {entry.size}; {_AGAIN}"
            )
        return file

    def _verified(self, entry: Descriptor) -> _Document:
        document = self.document(self._blob(entry), entry.digest)
        document.verify(entry.digest)
        return document

    def _describe_layer(self, file: Extent, diff_id: str) -> Descriptor:
        diff_id, compression = _digest(diff_id), _compression(file)
        digest = self._digests(file).stored if compression else diff_id
        self._verify_layer(file, digest, diff_id)
        return Descriptor(media_type=documents.OCI_LAYER + compression, digest=digest, size=file.size)

    def _verify_layer(self, file: Extent, digest: str, diff_id: str) -> None:
        """Refuse a layer whose uncompressed bytes are not those that the configuration of its image lists."""
        found = self._digests(file).uncompressed if is_compressed(file.read(0, BLOCK_BYTES)) else digest
        if found != diff_id:
            raise InvalidArgument(
                f"the uncompressed layer {found} is not the one that its image lists, {diff_id[:140]}; {_AGAIN}"
            )


def _archived(
    raw: bytes, manifest: Manifest, settings: Configuration, blobs: Mapping[str, BlobSource]
) -> ArchivedImage:
    assert manifest.config is not None
    digest, created_ns = digest_of(raw), 0
    with suppress(ValueError, OverflowError):  # it is optional, and only shown
        created_ns = min(
            max(0, int(datetime.fromisoformat(settings.created or "").timestamp())) * 10**9, 2**63 - 1
        )
    image = ClusterImage(
        id=digest,
        media_type=documents.OCI_MANIFEST,
        manifest=ImageBlob(digest, len(raw)),
        config=ImageBlob(manifest.config.digest, manifest.config.size),
        layers=tuple(ImageBlob(each.digest, each.size) for each in manifest.layers or ()),
        platform=Platform(settings.os, settings.architecture),
        created_ns=created_ns,
        labels=settings.labels,
    )
    return ArchivedImage(image, {**blobs, digest: raw})


class _CompressedDigests(NamedTuple):
    stored: str
    uncompressed: str


def _digests(layer: Extent) -> _CompressedDigests:
    """Read and unpack a compressed layer."""
    stored, uncompressed, decompression = hashlib.sha256(), hashlib.sha256(), Decompression()
    try:
        for data in chain(layer.pieces(), (b"",)):
            stored.update(data)
            for piece in decompression.pieces(data):
                uncompressed.update(piece)
        decompression.require_end()
    except InvalidArgument as error:
        raise InvalidArgument(f"a layer cannot be unpacked: {error}") from None
    return _CompressedDigests(f"sha256:{stored.hexdigest()}", f"sha256:{uncompressed.hexdigest()}")


def _compression(layer: Extent) -> str:
    head = layer.read(0, BLOCK_BYTES)
    return next((suffix for magic, suffix in _COMPRESSIONS.items() if head.startswith(magic)), "")


def _check_layer_count(settings: Configuration, count: int) -> None:
    if count != len(settings.diff_ids):
        raise InvalidArgument(
            f"an image has {count} layers, but its configuration lists {len(settings.diff_ids)}; {_AGAIN}"
        )


def _name_in(annotations: Mapping[str, str]) -> str:
    """Return the name that an index gives an image. A single word is only a tag, and so names nothing."""
    text = annotations.get(documents.REFERENCE_NAME, "")
    return _name(annotations.get(documents.FULL_NAME) or (text if ":" in text or "/" in text else ""))


def _name(text: str) -> str:
    """Return a name as the cluster has it. A repository with only a digest is none."""
    name, at, _ = text.partition("@")
    return image_name(name) if name and (not at or ":" in name.rpartition("/")[2]) else ""


def _digest(text: str) -> str:
    if not is_digest(text):
        raise InvalidArgument(f"the archive has the digest {text[:140]!r}, and only sha256 is read; {_AGAIN}")
    return text


def _whole(file: Extent, what: str) -> bytes:
    if file.size > limits.image_document_bytes_max:
        raise InvalidArgument(
            f"{what[:200]} has {file.size} bytes, and at most {limits.image_document_bytes_max} are read; {_AGAIN}"
        )
    return file.read(0, file.size)


def _decode(file: Extent | bytes, kind: type[T], what: str) -> T:
    try:
        return msgspec.json.decode(file if isinstance(file, bytes) else _whole(file, what), type=kind)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise InvalidArgument(
            f"the archive's {what[:200]} does not describe an image ({error}); {_AGAIN}"
        ) from None
