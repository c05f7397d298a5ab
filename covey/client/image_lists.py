"""Describes the cluster's images as nodes describe theirs, so that lists can show both."""

from collections.abc import Iterable, Sequence

from covey.errors import InvalidArgument, NotFound
from covey.images.node_names import repo_digests
from covey.model.cluster_images import ClusterImage, ListedImage, find_image
from covey.model.images.reference import parse
from covey.v1.images_pb2 import Image


def as_node_image(image: ClusterImage, configuration: bytes = b"") -> Image:
    """Describe an image of the cluster. Its sizes are those of the blobs, which may be compressed."""
    names = [parse(name) for name in image.names]
    own = dict.fromkeys(f"{each.name}@{image.id}" for each in names)
    return Image(
        id=image.config.digest.removeprefix("sha256:"),
        tags=[str(each) for each in names],
        digests=dict.fromkeys((*image.repo_digests, *own)),
        cluster_digests=[each for each in own if each not in image.repo_digests],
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
        published = {*repo_digests(each), *repo_digests(image)}
        taken.update(tags)
        each.CopyFrom(image)
        each.tags[:], each.digests[:] = tags, list(digests)
        each.cluster_digests[:] = [name for name in digests if name not in published]
    return list(found.values())


def find_among(images: Sequence[Image], wanted: str) -> Image:
    """Return the image that somebody means: by its name, its id, or the beginning of its id."""
    try:
        name = parse(wanted).pull_name
    except InvalidArgument:
        name = ""
    id = wanted.removeprefix("sha256:")
    found = [each for each in images if name in (*each.tags, *each.digests)]
    found = found or [each for each in images if id and each.id.startswith(id)]
    if len(found) > 1:
        raise InvalidArgument(f"image {wanted} is ambiguous ({len(found)} matches found)")
    if not found:
        raise NotFound(f"No such image: {wanted}")
    return found[0]


def find_anywhere(
    of_node: Iterable[Image], kept: Sequence[ListedImage], wanted: str
) -> tuple[Image, ListedImage | None]:
    """Return the image that somebody means, and what the cluster has of it if that is what is meant.

    A name comes before the beginning of an id, wherever it is. Raises `NotFound` or `InvalidArgument`.
    """
    images = with_cluster_images(of_node, (each.image for each in kept))
    try:
        image = find_among(images, wanted)
    except NotFound:  # it may be the digest of a manifest
        image = find_among(images, find_image((each.image for each in kept), wanted)[0].config.digest)
    same = {each.image.id: each for each in kept if each.image.config.digest == f"sha256:{image.id}"}
    try:
        return image, same[find_image((each.image for each in same.values()), wanted)[0].id]
    except NotFound:
        return image, None
