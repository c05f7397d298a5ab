"""Describes the cluster's images as nodes describe theirs, so that lists can show both."""

from collections.abc import Iterable

from covey.model.cluster_images import ClusterImage
from covey.model.reference import parse
from covey.v1.images_pb2 import Image


def as_node_image(image: ClusterImage, configuration: bytes = b"") -> Image:
    """Describe an image of the cluster. Its sizes are those of the blobs, which may be compressed."""
    names = [parse(name) for name in image.names]
    return Image(
        id=image.config.digest.removeprefix("sha256:"),
        tags=[str(each) for each in names],
        digests=dict.fromkeys(f"{each.name}@{image.id}" for each in names),
        created_ns=image.created_ns,
        size_bytes=image.size_bytes,
        labels=image.labels,
        configuration=configuration,
        layer_bytes=[each.size_bytes for each in reversed(image.layers)],
    )


def with_cluster_images(of_node: Iterable[Image], kept: Iterable[ClusterImage]) -> list[Image]:
    """Return the cluster's images and those of a node, each id once. A name that both have is the cluster's."""
    found = dict[str, Image]()
    taken = set[str]()
    for image in (*map(as_node_image, kept), *of_node):
        each = found.setdefault(image.id, Image())
        tags = [*each.tags, *(tag for tag in image.tags if tag not in taken)]
        digests = dict.fromkeys((*each.digests, *image.digests))
        taken.update(tags)
        each.CopyFrom(image)
        each.tags[:], each.digests[:] = tags, list(digests)
    return list(found.values())
