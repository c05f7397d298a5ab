"""Raises the cluster's feature level once every manager has been upgraded. See `covey/feature_level.py`."""

# shell: asks the other managers for their levels now and then

import asyncio
import logging
from collections.abc import Callable, Iterable, Sequence
from functools import partial

from google.protobuf.message import Message
from msgspec.structs import replace

from covey.errors import CoveyError, FailedPrecondition
from covey.feature_level import (
    FEATURE_LEVEL,
    cluster_level,
)
from covey.model.objects import Cluster
from covey.problems.manager_facts import ManagerInfo
from covey.wire.request_features import needed_by_request
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.store import Store

from .status_server import AskStatus

FEATURE_LEVEL_CHECK_S = 2.0  # how often the leader asks older managers whether they have been upgraded

log = logging.getLogger(__name__)


class FeatureLevels:
    """The levels of the cluster and its managers. `managers` lists them all; `ask` asks one for its status."""

    def __init__(
        self, store: Store, node_id: str, managers: Callable[[], Iterable[ManagerInfo]], ask: AskStatus
    ) -> None:
        self._store = store
        self._node_id = node_id
        self._managers = managers
        self._ask = ask
        self._levels: Sequence[tuple[int, str]] = ()  # of the other managers, with their names

    def require(self, level: int, what: str) -> None:
        """Raise `FailedPrecondition` if `what` needs a higher level than the cluster has. The hosts are named."""
        if level <= cluster_level(self._store.all(Cluster)):
            return
        if outdated := [name for has, name in self._levels if has < level]:
            remedy = f"upgrade {', '.join(outdated)} first"
        else:
            remedy = "the managers are being asked for their releases; try again in a few seconds"
        raise FailedPrecondition(f"{what} can be used once all managers run this release; {remedy}")

    async def check_forwarded(self, request: Message) -> None:
        """Do as `require` for a request that goes to the leader, which may be too old to refuse it.

        An older leader drops the fields that it does not know, and would create a service without them.
        """
        if (level := cluster_level(self._store.all(Cluster))) >= FEATURE_LEVEL:
            return
        needed = needed_by_request(request)
        if needed.level > level:
            await self._find_lowest()
            self.require(*needed)

    async def run(self) -> None:
        """Raise the level as soon as all managers allow it, then return. For the leader."""
        while get_cluster(self._store).feature_level < FEATURE_LEVEL:
            lowest = await self._find_lowest()
            if lowest > get_cluster(self._store).feature_level:
                await self._store.update(partial(_raise_level, level=lowest))
                log.info("the cluster's feature level is %d now", lowest)
            if lowest < FEATURE_LEVEL:
                await asyncio.sleep(FEATURE_LEVEL_CHECK_S)

    async def _find_lowest(self) -> int:
        """Ask all managers for their levels, and remember them."""
        others = [manager for manager in self._managers() if manager.node_id != self._node_id]
        self._levels = await asyncio.gather(*(self._level_of(manager) for manager in others))
        return min((FEATURE_LEVEL, *(level for level, _ in self._levels)))

    async def _level_of(self, manager: ManagerInfo) -> tuple[int, str]:
        """Give a manager's level, and its name for people. One that does not answer may have any release."""
        if manager.address:
            try:
                return max((await self._ask(manager.address, True)).feature_level, 1), manager.hostname
            except CoveyError as error:
                log.debug("cannot ask %s for its feature level: %s", manager, error)
        return 1, f"{manager.hostname or manager.node_id} (does not answer)"


def _raise_level(draft: Draft, *, level: int) -> None:
    cluster = get_cluster(draft)
    draft.put(replace(cluster, feature_level=max(level, cluster.feature_level)))
