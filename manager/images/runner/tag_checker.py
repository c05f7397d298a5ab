"""The leader's daily look-up of tags. `manager.images.tag_checks` decides."""

# shell: asks registries once a day

import asyncio
import logging
import os
import time
from collections.abc import Awaitable, Callable

from covey.errors import CoveyError
from covey.io import call_errors
from covey.io.waiting import aligned_s
from covey.model.images.newer_images import CHECKS_VARIABLE
from covey.model.images.reference import Reference
from covey.model.specs import RegistryAuth
from manager.images import tag_checks
from manager.images.tag_checks import TagQuestion
from manager.store.lookup import get_cluster
from manager.store.store import Store

LOOK_S = 10.0  # between two looks at whether a check is due

AskTag = Callable[[Reference, RegistryAuth | None], Awaitable[str]]
"""Return the digest that a tag has now, or raise."""

log = logging.getLogger(__name__)


class TagChecker:
    """Asks about one tag at a time, and about each only once."""

    def __init__(self, store: Store, ask: AskTag) -> None:
        self._store = store
        self._ask = ask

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
        digests = dict[TagQuestion, str]()
        for question in dict.fromkeys(each.question for each in asked.values()):
            try:
                digests[question] = await self._ask(*question)
            except (CoveyError, OSError) as error:
                log.info("cannot tell whether %s has a newer image: %s", question.image, error)
            if not self._is_on():
                return
        await self._store.update(lambda draft: tag_checks.note_answers(draft, asked, digests, now_ns))

    def _is_on(self) -> bool:
        by_default = os.environ.get(CHECKS_VARIABLE) != "off"
        return tag_checks.is_checking(get_cluster(self._store), by_default=by_default)
