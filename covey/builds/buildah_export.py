"""Takes an image out of buildah's store, without writing the layers that the cluster has.

buildah pushes it to an OCI layout, and skips each layer of which a file is there already. So each known layer gets an
empty file. Only the other layers are taken from the layout: its configuration is converted, and lacks HEALTHCHECK.
"""

import json
from collections.abc import AsyncGenerator, Generator, Mapping
from contextlib import closing
from functools import partial
from pathlib import Path

from covey import limits
from covey.archives.compression import Decompression
from covey.archives.packing import batches
from covey.images.archives.documents import INDEX_FILE, blob_file
from covey.images.archives.reading import (
    ArchivedImage,
    SourcedLayer,
    assemble_image,
    plain_layer,
    read_configuration,
)
from covey.io.own_thread import run_to_end

from .buildah_health import with_start_interval
from .builder import Builder


def export_image(
    builder: Builder, image_id: str, known: Mapping[str, SourcedLayer], folder: Path
) -> ArchivedImage:
    """Return an image whose layers are `known` ones, by their diff ids, or else files in `folder`. It blocks."""
    name, layout = image_id.removeprefix("sha256:"), folder / "layout"
    described = json.loads(builder.export(folder, "inspect", "--type=image", name))
    configuration = with_start_interval(described["Config"].encode())
    diff_ids, layers = read_configuration(configuration).diff_ids, dict(known)
    if known.keys() >= set(diff_ids):
        return assemble_image(configuration, [known[each] for each in diff_ids])
    (layout / "blobs/sha256").mkdir(parents=True)
    for diff_id in known.keys() & diff_ids:
        (layout / blob_file(diff_id)).touch()
    # buildah always compresses for a layout; level 0 only copies. With a format, newer ones would skip no layer.
    options = ("--quiet", "--remove-signatures", "--compression-level=0")
    builder.export(folder, "push", *options, name, f"oci:{layout}")
    (entry,) = json.loads((layout / INDEX_FILE).read_bytes())["manifests"]
    written = json.loads((layout / blob_file(entry["digest"])).read_bytes())["layers"]
    for diff_id, layer in zip(diff_ids, written, strict=True):
        if diff_id not in layers:
            path = layout / blob_file(layer["digest"])
            size = sum(map(len, _uncompressed(path)))
            layers[diff_id] = plain_layer(diff_id, size, partial(_pieces, path))
    return assemble_image(configuration, [layers[each] for each in diff_ids])


def _uncompressed(layer: Path) -> Generator[bytes, None, None]:
    """Yield a layer uncompressed. Its digest in the cluster is then its diff id, by which the next build finds it."""
    decompression = Decompression()
    with layer.open("rb") as file:
        while data := file.read(limits.archive_message_bytes):
            yield from decompression.pieces(data)
    yield from decompression.pieces(b"")


async def _pieces(layer: Path) -> AsyncGenerator[bytes, None]:
    with closing(batches(_uncompressed(layer))) as pieces:
        while (piece := await run_to_end(partial(next, pieces, None))) is not None:
            yield piece
