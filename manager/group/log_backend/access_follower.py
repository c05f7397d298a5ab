"""Keeps a manager's endpoints and credentials for etcd as `covey cluster set-store` has last set them."""

# shell: looks at a file and at etcd now and then

import asyncio
import logging
from collections.abc import Awaitable, Callable

from covey.errors import CoveyError, FailedPrecondition
from covey.io import host_key
from covey.io.logs import RepeatFilter
from covey.model.cluster import store_access
from covey.model.cluster.store_access import StoreAccess
from covey.model.nodes.node_config import NodeConfig
from manager.store.log.etcd import EtcdLog
from manager.store.log.etcd.history import LogPosition
from manager.store.log.etcd.io.position_file import save_position
from manager.store.log.etcd.io.shared_access import SharedAccess, is_same_etcd

ACCESS_CHECK_S = 1.0

log = logging.getLogger(__name__)


class AccessFollower:
    """Follows the file, which coveyd writes when the command is run here, and etcd, when it is run elsewhere.

    It also saves how far the log was read, so that the command can refuse an older copy after this process has ended.
    """

    def __init__(self, config: NodeConfig, etcd_log: EtcdLog) -> None:
        self._config = config
        self._log = etcd_log
        self._etcd = etcd_log.etcd
        self._shared = SharedAccess(self._etcd, config.cluster_id)
        self._followed = 0  # the revision of the last request that was carried out
        self._answered = (0, "")
        self._saved = LogPosition()

    async def run(self) -> None:
        """Follow until cancelled."""
        async with asyncio.TaskGroup() as parts:
            parts.create_task(_repeat(self._follow_file, "read the access to etcd"))
            parts.create_task(_repeat(self._follow_etcd, "follow `covey cluster set-store`"))
            parts.create_task(_repeat(self._save_position, "save the position in the log"))

    async def _follow_file(self) -> None:
        if (access := store_access.load(self._config.state)) is not None:
            self._use(access)

    async def _follow_etcd(self) -> None:
        if (
            not self._log.elector.lease_valid
            or (revision := await self._shared.published_at()) == self._followed
        ):
            return
        try:
            wanted = await self._shared.published()
            if wanted is None:
                return
            if wanted != self._etcd.access:
                await self._take(wanted)
        except (CoveyError, OSError) as error:
            await self._answer(revision, str(error))
            raise
        await self._answer(revision, "")
        self._followed = revision

    async def _take(self, wanted: StoreAccess) -> None:
        config = self._config
        if not await is_same_etcd(wanted, self._etcd.access, config.cluster_id, config.node_id):
            raise FailedPrecondition(
                f"from this manager, {', '.join(wanted.endpoints)} is not the etcd that it uses"
            )
        store_access.save(config.state, wanted)
        host_key.rewrite(store_access.path_in(config.state))  # coveyd may just have turned autolock off
        self._use(wanted)

    def _use(self, access: StoreAccess) -> None:
        if access != self._etcd.access:
            log.info("using etcd at %s from now on", ", ".join(access.endpoints))
            self._etcd.use(access)

    async def _answer(self, revision: int, why_not: str) -> None:
        if self._answered != (revision, why_not):
            await self._shared.answer(self._config.node_id, why_not)
            self._answered = revision, why_not

    async def _save_position(self) -> None:
        if (position := self._log.position) != self._saved:
            await asyncio.to_thread(save_position, self._config.state, position)
            self._saved = position


async def _repeat(step: Callable[[], Awaitable[None]], what: str) -> None:
    errors = RepeatFilter()
    while True:
        try:
            await step()
        except (CoveyError, OSError) as error:
            if errors.is_new(str(error)):
                log.warning("cannot %s, trying again: %s", what, error)
        await asyncio.sleep(ACCESS_CHECK_S)
