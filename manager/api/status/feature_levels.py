"""Raises the cluster's feature level once every manager has been upgraded. See `covey/feature_level.py`.

It then closes the ingress network, unless somebody has chosen `--ingress`.
"""

# shell: asks the other managers for their levels now and then

import asyncio
import logging
from collections.abc import Callable, Iterable
from functools import partial

from google.protobuf.message import Message
from msgspec.structs import replace

from covey.errors import CoveyError
from covey.feature_level import (
    CLOSED_INGRESS,
    FEATURE_LEVEL,
    cluster_level,
)
from covey.model.objects import Cluster, Node
from covey.problems.manager_facts import ManagerInfo
from covey.version_gate import older_agents, refusal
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

    async def check_forwarded(self, request: Message) -> None:
        """Refuse a request for the leader that not all managers know, and ask them which ones are too old.

        An older leader drops the fields that it does not know, and would create a service without them.
        """
        if (level := cluster_level(self._store.all(Cluster))) >= FEATURE_LEVEL:
            return
        needed = needed_by_request(request)
        if needed.level > level:
            raise refusal(needed, (name for has, name in await self._levels() if has < needed.level))

    async def run(self) -> None:
        """Raise the level and close the ingress network, each as soon as the hosts allow it. For the leader."""
        while get_cluster(self._store).feature_level < FEATURE_LEVEL:
            lowest = min((FEATURE_LEVEL, *(level for level, _ in await self._levels())))
            if lowest > get_cluster(self._store).feature_level:
                await self._store.update(partial(_raise_level, level=lowest))
                log.info("the cluster's feature level is %d now", lowest)
            if lowest < FEATURE_LEVEL:
                await asyncio.sleep(FEATURE_LEVEL_CHECK_S)
        while get_cluster(self._store).spec.closed_ingress is None:
            if older_agents(CLOSED_INGRESS, self._store.all(Node)):
                await asyncio.sleep(FEATURE_LEVEL_CHECK_S)
            else:
                await self._store.update(_close_ingress)

    async def _levels(self) -> list[tuple[int, str]]:
        """Ask the other managers for their levels."""
        others = [manager for manager in self._managers() if manager.node_id != self._node_id]
        return await asyncio.gather(*(self._level_of(manager) for manager in others))

    async def _level_of(self, manager: ManagerInfo) -> tuple[int, str]:
        """Give a manager's level, and its name for people. One that does not answer may have any release."""
        if manager.address:
            try:
                return max((await self._ask(manager.address, True)).feature_level, 1), manager.hostname
            except CoveyError as error:
                log.debug("cannot ask %s for its feature level: %s", manager, error)
        return 1, f"{manager.hostname or manager.node_id} (does not answer)"


def _close_ingress(draft: Draft) -> None:
    cluster = get_cluster(draft)
    if cluster.spec.closed_ingress is None:
        draft.put(replace(cluster, spec=replace(cluster.spec, closed_ingress=True)))


def _raise_level(draft: Draft, *, level: int) -> None:
    cluster = get_cluster(draft)
    draft.put(replace(cluster, feature_level=max(level, cluster.feature_level)))
