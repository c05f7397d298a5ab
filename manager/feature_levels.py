"""Raises the cluster's feature level once every manager has been upgraded. See `covey/feature_level.py`.

It then closes the ingress network, unless somebody has chosen `--ingress`, and stores the migration of volumes.

Stored data may have a level below `OLDEST_LEVEL`. The leader raises that before it writes anything else, and until then
no manager takes a change. A manager that is too old could not read what follows, so the leader waits while one answers.
"""

# shell: asks the other managers for their levels now and then

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import aclosing
from functools import partial
from typing import Any

from google.protobuf.message import Message
from msgspec.structs import replace

from covey.client.views import Reachability
from covey.errors import CoveyError, FailedPrecondition, Unavailable
from covey.feature_level import FEATURE_LEVEL, OLDEST_LEVEL, cluster_level
from covey.model.names import listed
from covey.model.objects import Cluster, Node
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.model.states import NodeRole
from covey.problems.manager_facts import ManagerInfo
from covey.supported_releases import OLDEST_RELEASE, old_nodes, release_of
from covey.v1 import control_pb2 as pb
from covey.version_gate import refusal
from covey.wire.changes import is_change
from covey.wire.codec import to_message
from covey.wire.method import BoundMethod, Caller, ServerStream, Unary
from covey.wire.request_features import needed_by_request
from covey.wire.services import ControlService
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.store import Store
from manager.store.view import BY_ROLE
from manager.volumes import migration

from .api.status.status_server import AskStatus

FEATURE_LEVEL_CHECK_S = 2.0  # how often the leader asks older managers whether they have been upgraded
_UPGRADE_MANAGERS = (
    "Run `covey cluster upgrade --together`. On a manager that cannot be upgraded, stop coveyd and run "
    "`coveyd --stop-tasks`, because its tasks are then replaced"
)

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
            levels = (await self._levels()).items()
            raise refusal(needed, (_name(each, has) for each, has in levels if has < needed.level))

    def guard(self, bindings: Iterable[BoundMethod]) -> list[BoundMethod]:
        """Return bindings that take no change beside a manager that is too old, and whose status says so."""
        return [BoundMethod(each.method, self._guarded(each)) for each in bindings]

    def _guarded(self, binding: BoundMethod) -> Any:
        async def change(request: Message, caller: Caller) -> Any:
            await self._require_supported()
            return await binding.handler(request, caller)

        async def streamed_change(request: Message, caller: Caller) -> AsyncIterator[Any]:
            await self._require_supported()
            async with aclosing(binding.handler(request, caller)) as responses:
                async for response in responses:
                    yield response

        async def status(request: pb.GetClusterStatusRequest, caller: Caller) -> Any:
            response = await binding.handler(request, caller)
            if (
                not request.local
                and self._may_have_old_manager()
                and (cause := _too_old(await self._levels()))
            ):
                response.warnings.append(f"{cause}. {_UPGRADE_MANAGERS}")
                if request.problems:
                    response.problems.insert(0, to_message(_problem(cause), pb.ClusterProblem))
            return response

        if binding.method is ControlService.get_cluster_status:
            return status
        if not is_change(binding.method):
            return binding.handler
        return {Unary: change, ServerStream: streamed_change}[type(binding.method)]

    async def reach_oldest(self) -> None:
        """Raise a level that is no longer supported, as soon as the managers allow it. For a leader, before it writes.

        It also ends the work of an earlier release that cannot go on.
        """
        logged = ""
        while self._is_old():
            try:
                await self._require_supported()
            except (FailedPrecondition, Unavailable) as error:
                if str(error) != logged:
                    log.error("this leader waits: %s", logged := str(error))
                await asyncio.sleep(FEATURE_LEVEL_CHECK_S)
            else:
                await self._raise_to(OLDEST_LEVEL)
        await self._store.migrate(migration.next_cancellation)

    async def run(self) -> None:
        """Raise the level as soon as all managers have it, and store what has waited for that. For the leader."""
        while get_cluster(self._store).feature_level < FEATURE_LEVEL:
            if all(level >= FEATURE_LEVEL for level in (await self._levels()).values()):
                await self._raise_to(FEATURE_LEVEL)
            else:
                await asyncio.sleep(FEATURE_LEVEL_CHECK_S)
        await self._store.update(_close_ingress)
        await self._store.migrate(migration.next_step)

    async def _raise_to(self, level: int) -> None:
        await self._store.update(partial(_raise_level, level=level))
        log.info("the cluster's feature level is %d now", level)

    def _is_old(self) -> bool:
        return any(each.feature_level < OLDEST_LEVEL for each in self._store.all(Cluster))

    def _may_have_old_manager(self) -> bool:
        """One that was down when the level rose may return, and be elected."""
        return self._is_old() or bool(old_nodes(self._store.find(Node, BY_ROLE, NodeRole.MANAGER)))

    async def _require_supported(self) -> None:
        """Raise an error if a manager that is too old may take part. One that is down does not."""
        if not self._may_have_old_manager():
            return
        levels = await self._levels()
        if cause := _too_old(levels):
            raise FailedPrecondition(f"{cause}. {_UPGRADE_MANAGERS}")
        if not self._is_old():
            return
        silent = [each for each, level in levels.items() if not level]
        voters = 1 + sum(map(_votes, levels))
        lacks_majority = 2 * sum(map(_votes, silent)) >= voters
        if lacks_majority or any(
            each.leader or each.reachability is Reachability.REACHABLE for each in silent
        ):
            names = listed([_name(each, 0) for each in silent])
            raise Unavailable(f"nothing can be changed until the release of {names} is known; try again")

    async def _levels(self) -> dict[ManagerInfo, int]:
        """Ask the other managers for their levels; 0 for one that does not answer."""
        others = [manager for manager in self._managers() if manager.node_id != self._node_id]
        return dict(zip(others, await asyncio.gather(*map(self._level_of, others)), strict=True))

    async def _level_of(self, manager: ManagerInfo) -> int:
        if manager.address:
            try:
                return max((await self._ask(manager.address, True)).feature_level, 1)
            except CoveyError as error:
                log.debug("cannot ask %s for its feature level: %s", manager, error)
        return 0


def _votes(manager: ManagerInfo) -> bool:
    """Tell whether a manager counts for Raft's majority. With etcd, a leader needs no other manager."""
    return bool(manager.voter and manager.raft_id)


def _name(manager: ManagerInfo, level: int) -> str:
    return (manager.hostname or manager.node_id) + ("" if level else " (does not answer)")


def _too_old(levels: dict[ManagerInfo, int]) -> str:
    """Say which managers are too old; empty if none has answered so."""
    old = [
        f"{_name(each, has)} ({release_of(has)})" for each, has in levels.items() if 0 < has < OLDEST_LEVEL
    ]
    return (
        f"upgraded managers take no change beside those older than {OLDEST_RELEASE}: {listed(old)}; tasks keep running"
        if old
        else ""
    )


def _problem(cause: str) -> ClusterProblem:
    kind = ProblemKind.HOST_TOO_OLD
    return ClusterProblem(
        kind, kind, ProblemSeverity.CRITICAL, "Managers are too old", cause, _UPGRADE_MANAGERS
    )


def _close_ingress(draft: Draft) -> None:
    cluster = get_cluster(draft)
    if cluster.spec.closed_ingress is None:
        draft.put(replace(cluster, spec=replace(cluster.spec, closed_ingress=True)))


def _raise_level(draft: Draft, *, level: int) -> None:
    cluster = get_cluster(draft)
    draft.put(replace(cluster, feature_level=max(level, cluster.feature_level)))
