"""Finds the cluster's images, and says what refers to them and whether copies are missing."""

from collections.abc import Collection, Container, Iterator, Sequence

from covey.model.cluster_images import ImageHolder, ListedImage, find_image, is_pinned_name, split_keys
from covey.model.images.image_copies import available_holders, copies_needed, holders_of, shortage
from covey.model.images.reference import parse
from covey.model.names import node_name
from covey.model.objects import ClusterImage, Node, Revision, Task
from covey.model.states import NodeState
from manager.store.view import BY_IMAGE, BY_NODE, View


def is_in_use(view: View, image: ClusterImage) -> bool:
    """Tell whether an image must be kept."""
    return bool(image.names or image.nameless or view.find(Revision, BY_IMAGE, image.id))


def images_in_use(view: View) -> list[ClusterImage]:
    """List the images in use."""
    return [image for image in view.all(ClusterImage) if is_in_use(view, image)]


def is_listed(view: View, image: ClusterImage) -> bool:
    """Tell whether users see an image: it is in use, or has recently lost its last name."""
    return bool(image.untagged_ns) or is_in_use(view, image)


def listed_images(view: View) -> list[ClusterImage]:
    """List the images that users see."""
    return [image for image in view.all(ClusterImage) if is_listed(view, image)]


def find_listed(view: View, wanted: str) -> tuple[ClusterImage, str]:
    """Find an image among those that users see, as `find_image` does."""
    return find_image(listed_images(view), wanted)


def image_with_name(view: View, text: str) -> ClusterImage | None:
    """Return the image that a reference names. A reference with a digest matches no name."""
    return next(iter(view.find(ClusterImage, BY_IMAGE, parse(text).familiar)), None)


def images_with_keys(view: View, keys: Collection[str]) -> list[ClusterImage]:
    """List the images that `search_keys` find, and the others with their configurations: Docker shows them as one."""
    tags, digests = split_keys(keys)
    every = tuple(view.all(ClusterImage))
    found = {image.config.digest for tag in tags if (image := image_with_name(view, tag))}
    found.update(
        each.config.digest
        for each in every
        if each.id.startswith(digests)
        or each.config.digest.startswith(digests)
        or (
            each.repo_digests
            and any(name.partition("@")[2].startswith(digests) for name in each.repo_digests)
        )
    )
    return [each for each in every if each.config.digest in found and is_listed(view, each)]


def image_with_digest(view: View, digest: str) -> ClusterImage | None:
    """Return the image with this digest, unless its first load is not complete."""
    image = view.get(ClusterImage, digest)
    return image if image is not None and (image.holders or is_in_use(view, image)) else None


def image_meant_by(view: View, text: str) -> ClusterImage | None:
    """Resolve a reference to an image of the cluster; None if it refers to a registry's."""
    if digest := parse(text).digest:
        return image_with_digest(view, digest)
    return image_with_name(view, text) if is_pinned_name(text) else None


def services_with(view: View, image: ClusterImage) -> tuple[str, ...]:
    """Name the services that run an image, or can be rolled back to it."""
    return tuple(sorted({each.spec.name for each in view.find(Revision, BY_IMAGE, image.id)}))


def may_read(view: View, node_id: str, image: ClusterImage) -> bool:
    """Tell whether a node is to hold an image, or has a task that needs it."""
    if node_id in (*image.holders, *image.receivers):
        return True
    revisions = {each.id for each in view.find(Revision, BY_IMAGE, image.id)}
    tasks = view.find(Task, BY_NODE, node_id)
    return any(task.revision_id in revisions and not task.status.state.terminal for task in tasks)


def only_copies_on(view: View, node_id: str) -> list[ClusterImage]:
    """List the images in use that no other node holds."""
    return [
        image
        for image in view.find(ClusterImage, BY_NODE, node_id)
        if [each.id for each in holders_of(view, image)] == [node_id] and is_in_use(view, image)
    ]


def images_without_holder(view: View) -> list[ClusterImage]:
    """List the images in use that have no ready holder."""
    return [
        image
        for image in images_in_use(view)
        if all(node.status.state is not NodeState.READY for node in holders_of(view, image))
    ]


def orphans_among(view: View, blobs: Container[str], node_id: str) -> list[ClusterImage]:
    """List the images in use that have no ready holder, and that a node could hold with these blobs.

    A host that has left the cluster and is restored, or joins again, is a new node with the blobs of the old one.
    """
    return [
        image
        for image in images_without_holder(view)
        if node_id not in image.holders and all(blob.digest in blobs for blob in image.blobs)
    ]


def describe_images(view: View, images: Sequence[ClusterImage]) -> Iterator[ListedImage]:
    """Yield images as lists show them."""
    needed = copies_needed(view.all(Node))
    for image in images:
        available = available_holders(view, image)
        holders = (
            ImageHolder(each.id, node_name(each), each.id in available) for each in holders_of(view, image)
        )
        problem = shortage(view, image) if len(available) < needed else ""
        yield ListedImage(image, tuple(holders), services_with(view, image), problem)
