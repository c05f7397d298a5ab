"""Decides which copies of images are made and dropped, and when an image is deleted."""

from collections.abc import Iterator
from typing import NamedTuple

from msgspec.structs import replace

from covey import limits
from covey.model.images.image_copies import available_holders, is_available
from covey.model.objects import ClusterImage, Node
from covey.statemachine.backoff import doubled
from manager.store.draft import Draft
from manager.store.view import View

from .catalog import is_in_use, is_listed
from .changes import release_untagged
from .holders import HolderChoice

COPY_RETRY_MS = 10_000  # how long a node gets no copy of an image after one has failed; then doubled
COPY_RETRY_MS_MAX = 600_000
COPY_PLAN_IMAGES_MAX = 10  # that one pass writes, so that they fit a log entry


class ImageCopy(NamedTuple):
    """The copy of an image on a node."""

    digest: str
    node_id: str


class CopyFailure(NamedTuple):
    """Why a node could not get an image, how often in a row, and when it may try again."""

    reason: str
    times: int
    until_ms: int


class CopyPlanner:
    """Keeps the holders of all images as `HolderChoice` wants them. A new leader restarts all timers."""

    def __init__(self) -> None:
        self._unused: dict[str, tuple[int, int]] = {}  # by digest: the version, and since when it is unused
        self._down_since_ms: dict[str, int] = {}
        self._failures: dict[str, dict[str, CopyFailure]] = {}  # by digest and node

    def plan(self, draft: Draft, now_ms: int) -> None:
        """Write holders and receivers as they should be, and delete the images that have been unused for long enough."""
        images = list(draft.all(ClusterImage))
        self._failures = {each.id: self._failures[each.id] for each in images if each.id in self._failures}
        self._unused = {
            image.id: known
            if (known := self._unused.get(image.id)) and known[0] == image.meta.version
            else (image.meta.version, now_ms)
            for image in images
            if not is_listed(draft, image)
        }
        if not images:
            self._down_since_ms = {}
            return
        choice, absent, written = HolderChoice(draft), self._absent(draft, now_ms), 0
        settled = set[tuple[str, ...]]()  # holders that need no change; most images have the same
        for image in images:
            is_quiet = not image.receivers and not self._failures.get(image.id)
            unused = self._unused.get(image.id)
            if unused and now_ms - unused[1] >= limits.cluster_image_grace_s * 1000:
                draft.delete(ClusterImage, image.id)
            elif written < COPY_PLAN_IMAGES_MAX and not (is_quiet and image.holders in settled):
                chosen = choice.choose(image, absent, self._failing(image.id, now_ms))
                if (planned := _with_holders(draft, image, chosen)) != image:
                    draft.put(planned)
                    written += 1
                elif is_quiet:
                    settled.add(image.holders)

    def _absent(self, view: View, now_ms: int) -> set[str]:
        """Return the nodes that have been down for so short a time that they may only be rebooting."""
        down = (node.id for node in view.all(Node) if not is_available(node))
        self._down_since_ms = {id: self._down_since_ms.get(id, now_ms) for id in down}
        most_ms = limits.cluster_image_holder_down_s * 1000
        return {id for id, since_ms in self._down_since_ms.items() if now_ms - since_ms < most_ms}

    def wanted_copies(self, view: View, now_ms: int) -> Iterator[ImageCopy]:
        """Yield the copies to make now, first those of the images that have the fewest.

        A receiver is asked even if no holder is left, as its blobs may be back; but not while it gets a first load.
        """
        incomplete = [image for image in view.all(ClusterImage) if image.receivers]
        for image in sorted(incomplete, key=lambda each: len(available_holders(view, each))):
            if image.holders or is_in_use(view, image):
                failing = self._failing(image.id, now_ms)
                for node_id in image.receivers:
                    if node_id not in failing and is_available(view.get(Node, node_id)):
                        yield ImageCopy(image.id, node_id)

    def failures(self, digest: str) -> dict[str, CopyFailure]:
        """Return the failed copies of an image, by node."""
        return self._failures.get(digest, {})

    def note_failure(self, copy: ImageCopy, reason: str, now_ms: int) -> None:
        """Back off from a node that failed to get a copy. Meanwhile another node is chosen."""
        before = self.failures(copy.digest).get(copy.node_id)
        times = before.times if before else 0
        until_ms = now_ms + doubled(COPY_RETRY_MS, COPY_RETRY_MS_MAX, times)
        self._failures.setdefault(copy.digest, {})[copy.node_id] = CopyFailure(reason, times + 1, until_ms)

    def forget_failures(self, digest: str) -> None:
        """Let all nodes try again at once."""
        self._failures.pop(digest, None)

    def _failing(self, digest: str, now_ms: int) -> set[str]:
        return {id for id, failure in self.failures(digest).items() if now_ms < failure.until_ms}


def expire_untagged(draft: Draft, now_ns: int) -> None:
    """Stop keeping images that lost their last name a day ago, are too many, or have no holder left."""
    untagged = sorted((e for e in draft.all(ClusterImage) if e.untagged_ns), key=lambda e: -e.untagged_ns)
    expired = [
        image
        for rank, image in enumerate(untagged)
        if now_ns - image.untagged_ns >= limits.cluster_image_untagged_s * 10**9
        or rank >= limits.cluster_images_untagged_max
        or not image.holders
    ]
    for image in expired[:COPY_PLAN_IMAGES_MAX]:
        release_untagged(draft, image.id)


def _with_holders(view: View, image: ClusterImage, chosen: list[str]) -> ClusterImage:
    """Make the `chosen` nodes receivers. Old holders are dropped only once all chosen ones hold the image and are up."""
    holders = tuple(id for id in image.holders if view.get(Node, id) is not None)
    available = available_holders(view, image)
    if not available:  # nothing can be copied; the receivers have a part of it, or are getting a load
        receivers = tuple(id for id in image.receivers if view.get(Node, id) is not None)
        return replace(image, holders=holders, receivers=receivers)
    if len(chosen) == limits.cluster_image_copies and set(chosen) <= set(available):
        holders = tuple(id for id in holders if id in chosen)
    return replace(image, holders=holders, receivers=tuple(sorted(set(chosen) - set(holders))))
