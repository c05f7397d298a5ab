"""The leader's daily look-up of tags. `manager.images.tag_checks` decides."""

# shell: asks registries once a day

import asyncio
import logging
import os
import time
from collections.abc import Awaitable, Callable

from msgspec.structs import replace

from covey.errors import CoveyError, NotFound
from covey.io import call_errors
from covey.io.waiting import aligned_s
from covey.model.images.newer_images import CHECKS_VARIABLE
from covey.model.images.reference import Reference
from covey.model.specs import RegistryAuth
from manager.images import tag_checks
from manager.images.tag_checks import PlatformImages, PulledTag, TagQuestion
from manager.store.lookup import get_cluster
from manager.store.store import Store

LOOK_S = 10.0  # between two looks at whether a check is due

AskTag = Callable[[Reference, RegistryAuth | None], Awaitable[str]]
"""Return the digest that a tag has now, or raise."""

AskImages = Callable[[Reference, RegistryAuth | None], Awaitable[PlatformImages]]
"""Return the images that a digest stands for, or raise."""

log = logging.getLogger(__name__)


class TagChecker:
    """Asks about one tag at a time, and about each only once."""

    def __init__(self, store: Store, ask_tag: AskTag, ask_digest: AskImages) -> None:
        self._store = store
        self._ask_tag = ask_tag
        self._ask_digest = ask_digest
        # Reading a manifest counts against rate limits, and a digest's never changes. Those of the last check are kept.
        self._read = dict[Reference, PlatformImages]()
        self._read_before = dict[Reference, PlatformImages]()

    async def run(self) -> None:
        """Run until cancelled."""
        while True:
            await asyncio.sleep(aligned_s(LOOK_S))
            with call_errors.contained("the check for newer images"):
                try:
                    await self.check_if_due(time.time_ns())
                except CoveyError as error:
                    log.warning("cannot store the check for newer images now: %s", error)

    async def check_if_due(self, now_ns: int) -> None:
        """Ask, unless the checks are off or there was one today. A look-up that fails waits for the next check."""
        if not (self._is_on() and tag_checks.is_due(get_cluster(self._store), now_ns)):
            return
        if not (asked := tag_checks.pulled_tags(self._store)):
            return
        await self._store.update(lambda draft: tag_checks.note_check(draft, now_ns))
        self._read_before, self._read = self._read, {}
        changed = dict[PulledTag, str]()
        for question in dict.fromkeys(each.question for each in asked.values()):
            try:
                digest = await self._ask_tag(*question)
                for tag in dict.fromkeys(each for each in asked.values() if each.question == question):
                    changed[tag] = "" if digest == tag.digest else await self._changed_image(tag, digest)
            except (CoveyError, OSError) as error:
                log.info("cannot tell whether %s has a newer image: %s", question.image, error)
            if not self._is_on():
                return
        await self._store.update(lambda draft: tag_checks.note_answers(draft, asked, changed, now_ns))

    async def _changed_image(self, tag: PulledTag, digest: str) -> str:
        has = await self._images(tag.question, digest)
        try:
            had = await self._images(tag.question, tag.digest)
        except (
            NotFound
        ):  # nodes can no longer pull what the service has, so the tag's image is worth telling of
            had = {}
        return tag_checks.changed_image(self._store, had, has)

    async def _images(self, question: TagQuestion, digest: str) -> PlatformImages:
        image = replace(question.image, tag="", digest=digest)
        if image not in self._read:
            self._read[image] = self._read_before.get(image) or await self._ask_digest(image, question.auth)
        return self._read[image]

    def _is_on(self) -> bool:
        by_default = os.environ.get(CHECKS_VARIABLE) != "off"
        return tag_checks.is_checking(get_cluster(self._store), by_default=by_default)
