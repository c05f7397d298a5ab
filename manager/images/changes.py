"""Writes loads, names, and what holders report, to a draft."""

from collections.abc import Collection, Sequence

import msgspec
from msgspec.structs import replace

from covey import limits
from covey.errors import FailedPrecondition, InvalidArgument, NotFound, ResourceExhausted
from covey.model.cluster_images import RemovedNames, cluster_image_of, has_repo_digest, image_name
from covey.model.images.platforms import made_for
from covey.model.images.reference import is_digest, parse
from covey.model.names import listed
from covey.model.objects import ClusterImage, Meta, Node
from covey.model.specs import ServiceSpec
from manager.store.draft import Draft
from manager.store.view import BY_IMAGE, View

from .catalog import find_listed, is_in_use, is_listed, listed_images, services_with
from .holders import HolderChoice


def begin_load(draft: Draft, sent: ClusterImage, avoid: Collection[str] = (), node_id: str = "") -> str:
    """Store an image that is being loaded, and return the node that gets its blobs: `node_id`, if one was chosen before.

    The image is written in any case, which restarts its grace period before garbage collection.
    """
    wanted = replace(
        sent, meta=Meta(), names=(), holders=(), receivers=(), nameless=False, repo_digests=(), untagged_ns=0
    )
    _check_image(draft, wanted)
    image = draft.get(ClusterImage, wanted.id) or wanted
    if (
        image is wanted
        and sum(not each.untagged_ns for each in draft.all(ClusterImage)) >= limits.cluster_images_max
    ):
        raise ResourceExhausted(
            f"the cluster stores {limits.cluster_images_max} images, which is the limit; "
            "remove some with `covey image rm`"
        )
    if image.blobs != wanted.blobs:
        raise InvalidArgument(f"the cluster has image {image.id} with other blobs; save or build it again")
    if not is_listed(draft, image):  # it waits for its collection, and to users it is new
        image = replace(image, repo_digests=())
    node_id = node_id or _first_holder(draft, image, avoid)
    if node_id not in (*image.holders, *image.receivers):
        image = replace(image, receivers=(*image.receivers, node_id))
    draft.touch(image)
    return node_id


def _check_image(view: View, image: ClusterImage) -> None:
    for blob in image.blobs:
        if not is_digest(blob.digest) or blob.size_bytes < 0:
            raise InvalidArgument(
                f"the image has a blob {blob.digest[:80]!r} of {blob.size_bytes} bytes; digests are sha256: and 64 "
                "hexadecimal digits, and sizes are not negative"
            )
    if image.id != image.manifest.digest:
        raise InvalidArgument(f"image {image.id[:80]!r}: its id must be the digest of its manifest")
    if (size := len(msgspec.msgpack.encode(image))) > limits.cluster_image_record_bytes_max:
        raise InvalidArgument(
            f"the labels and the list of layers of the image take {size} bytes, and the limit is "
            f"{limits.cluster_image_record_bytes_max}; build it with smaller labels"
        )
    nodes = [node for node in view.all(Node) if node.description.platform.architecture]
    if nodes and not any(made_for((image.platform,), node) for node in nodes):
        have = sorted(
            {f"{each.description.platform.os}/{each.description.platform.architecture}" for each in nodes}
        )
        raise FailedPrecondition(
            f"the image is for {image.platform.os}/{image.platform.architecture}, but the nodes are {listed(have)}; "
            f"build it with --platform {have[0]}, or add such a node first"
        )


def _first_holder(view: View, image: ClusterImage, avoid: Collection[str]) -> str:
    choice = HolderChoice(view)
    chosen = choice.choose(replace(image, holders=tuple(set(image.holders) - set(avoid))), avoid=avoid)
    if not chosen:
        raise FailedPrecondition(
            "no other node can store the image; `covey node ls` shows which are up, and `covey system df` their disks"
            if avoid
            else "no node that is up can store images; see `covey node ls`"
        )
    return max(
        sorted(chosen, key=lambda id: id not in image.holders), key=lambda id: choice.shared_bytes(image, id)
    )


def loaded_image(view: View, digest: str) -> ClusterImage:
    """Return the image of a load in progress."""
    image = view.get(ClusterImage, digest)
    if image is None:
        raise NotFound(
            f"the load of image {digest[:80]} stalled for {limits.cluster_image_grace_s:g} s, "
            "so its blobs were deleted; load it again"
        )
    return image


def finish_load(draft: Draft, digest: str, names: Sequence[str], now_ns: int) -> None:
    """Give a loaded image its names, in the form of `image_name`."""
    image = loaded_image(draft, digest)
    _add_names(draft, replace(image, nameless=not image.names), names, now_ns)


def tag_image(draft: Draft, wanted: str, name: str, now_ns: int) -> None:
    """Give an image one more name."""
    _add_names(draft, find_listed(draft, wanted)[0], (image_name(name),), now_ns)


def _add_names(draft: Draft, image: ClusterImage, names: Sequence[str], now_ns: int) -> None:
    """Move names to an image. Those that lose their last name stay for a day, unless they have its id."""
    every = tuple(sorted({*image.names, *names}))
    if len(every) > limits.cluster_image_names_max:
        raise ResourceExhausted(
            f"image {image.title} would have {len(every)} names, and the limit is {limits.cluster_image_names_max}; "
            "remove some with `covey image rm NAME`"
        )
    for name in names:
        others = [each for each in draft.find(ClusterImage, BY_IMAGE, name) if each.id != image.id]
        for other in others:
            left = tuple(each for each in other.names if each != name)
            untagged_ns = 0 if left or other.config == image.config else now_ns
            draft.put(replace(other, names=left, untagged_ns=untagged_ns))
    draft.put(replace(image, names=every, nameless=image.nameless and not every, untagged_ns=0))


def release_untagged(draft: Draft, digest: str) -> None:
    """Stop keeping an image that has lost its last name. It stays while revisions refer to it."""
    if (image := draft.get(ClusterImage, digest)) is not None:
        draft.put(replace(image, untagged_ns=0))


def record_push(draft: Draft, digest: str, repo_digest: str) -> None:
    """Record an image's digest in a registry. It replaces that of an earlier push to the same repository."""
    pushed = parse(repo_digest)
    if not pushed.digest:
        raise InvalidArgument(f"{repo_digest!r} has no digest; expected REPOSITORY@sha256:...")
    if (image := draft.get(ClusterImage, digest)) is not None:
        others = (each for each in image.repo_digests if parse(each).name != pushed.name)
        every = (*others, f"{pushed.name}@{pushed.digest}")
        draft.put(replace(image, repo_digests=every[-limits.cluster_image_names_max :]))


def untag_image(draft: Draft, wanted: str, *, force: bool = False, if_unused: bool = False) -> RemovedNames:
    """Remove the name `wanted` or, if that is the image's own digest, all its names. A registry's digest is a name."""
    if "@" in wanted and (pushed := [each for each in listed_images(draft) if has_repo_digest(each, wanted)]):
        name = parse(wanted).pull_name
        for image in pushed:
            draft.put(replace(image, repo_digests=tuple(each for each in image.repo_digests if each != name)))
        return RemovedNames((name,), pushed[0].id, services_with(draft, pushed[0]), pushed[0].names)
    image, name = find_listed(draft, wanted)
    services = services_with(draft, image)
    if if_unused and (image.names or services):
        raise NotFound(f"image {wanted} is no longer unused")
    if not name and len(image.names) > 1 and not force:
        raise FailedPrecondition(
            f"image {wanted} has several names: {listed(image.names)}; use one of them, or --force"
        )
    if not image.names and not image.nameless and services:
        raise FailedPrecondition(
            f"image {wanted} has no name, and is kept for the revisions of {listed(services)}; "
            "it is removed together with them"
        )
    removed = (name,) if name else image.names
    left = tuple(each for each in image.names if each not in removed)
    gone = {parse(each).name for each in removed} - {parse(each).name for each in left}
    digests = tuple(each for each in image.repo_digests if left and parse(each).name not in gone)
    draft.put(replace(image, names=left, nameless=False, repo_digests=digests, untagged_ns=0))
    return RemovedNames(removed, image.id, services, left)


def add_holder(draft: Draft, digest: str, node_id: str) -> None:
    """Make a receiver a holder: it has all blobs. Other nodes are ignored, as they may have removed the blobs since."""
    image = draft.get(ClusterImage, digest)
    if image is not None and node_id in image.receivers:
        receivers = tuple(each for each in image.receivers if each != node_id)
        draft.put(replace(image, holders=(*image.holders, node_id), receivers=receivers))


def adopt_image(draft: Draft, digest: str, node_id: str) -> None:
    """Make a node a holder that has all blobs of an image without having been a receiver."""
    image = draft.get(ClusterImage, digest)
    if image is not None and node_id not in image.holders:
        draft.put(replace(image, receivers=(*image.receivers, node_id)))
        add_holder(draft, digest, node_id)


def lose_holder(draft: Draft, digest: str, node_id: str) -> None:
    """Make a holder that lacks blobs of an image a receiver again, so that it keeps the other blobs."""
    image = draft.get(ClusterImage, digest)
    if image is not None and node_id in image.holders:
        holders = tuple(each for each in image.holders if each != node_id)
        draft.put(replace(image, holders=holders, receivers=(*image.receivers, node_id)))


def refer_to_image(draft: Draft, spec: ServiceSpec) -> None:
    """Keep the cluster's image of a new revision from being collected at the same time. Call it before writing that."""
    for digest in cluster_image_of(spec):
        image = draft.get(ClusterImage, digest)
        if image is None:
            raise NotFound(f"image {spec.task.container.image} has just been removed; load it again")
        if not is_in_use(draft, image):  # otherwise the grace period outlasts this request
            draft.touch(image)
