"""Deletes stale conntrack entries and aborts their connections, in the background: a walk of the table is slow."""

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Collection
from functools import partial
from typing import Protocol, TypeVar

from agent.audit_result import AuditResult, merge_results
from covey.model.diagnosis.audit import Finding

from .. import stale_flows
from ..desired import NetworkFacts
from ..stale_flows import Flow, StaleFlowFilter
from ..state import NODE
from . import conntrack
from .abort_connections import abort
from .netns_channels import NetnsChannels

R = TypeVar("R")
ENTRIES_PER_TURN = 500  # about 10 ms
_log = logging.getLogger(__name__)


class RunOnThread(Protocol):
    """Runs something on the thread of the networks."""

    async def __call__(self, work: Callable[[], R], /) -> R:
        """Run it after what was asked for before."""
        ...


class ConntrackCleaner:
    """Takes short turns on the thread, so that network changes do not wait for it.

    A busy node has hundreds of thousands of entries, which take seconds to decode. If a table waited that long, the
    node would still send requests to tasks that have stopped.

    `facts` gives the facts of now, or None; `exists` tells whether a namespace is there.
    """

    def __init__(
        self,
        channels: NetnsChannels,
        run: RunOnThread,
        facts: Callable[[], NetworkFacts | None],
        exists: Callable[[str], bool],
    ) -> None:
        self._channels = channels
        self._run = run
        self._facts = facts
        self._exists = exists
        self._pending: set[str] = set()
        self._task: asyncio.Task[None] | None = None
        self._closed = False

    def clean(self, network_ids: Collection[str]) -> None:
        """Clean the namespaces that these networks concern, soon."""
        self._pending |= set(network_ids)
        if not self._closed and (self._task is None or self._task.done()):
            self._task = asyncio.get_running_loop().create_task(self._clean_all())

    async def settled(self) -> None:
        """Wait until all that was asked for is done."""
        if self._task is not None:
            await asyncio.wait([self._task])

    async def audit(self, network_ids: Collection[str]) -> AuditResult:
        """Find the stale entries of these networks."""
        namespaces = await self._run(partial(self._namespaces, network_ids))
        return merge_results([await self._audit_one(netns, network_ids) for netns in namespaces])

    async def close(self) -> None:
        """Stop cleaning."""
        self._closed = True
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])

    async def _clean_all(self) -> None:
        while self._pending:
            ids = frozenset(self._pending)
            self._pending.clear()
            for netns in await self._run(partial(self._namespaces, ids)):
                await self._clean_one(netns, ids)

    async def _clean_one(self, netns: str, network_ids: Collection[str]) -> None:
        where, gone = netns or "the node", 0
        try:
            async for _, flow_filter, flows in self._walk(netns, network_ids):
                if cut_off := list(filter(flow_filter.must_abort, flows)):
                    await self._run(partial(self._abort, flow_filter, cut_off))
                if stale := list(filter(flow_filter.is_stale, flows)):
                    await self._run(partial(self._forget, netns, stale))
                    gone += len(stale)
        except OSError as error:
            _log.error("cannot delete conntrack entries of %s for endpoints that are gone: %s", where, error)
        if gone:
            _log.info("deleted %d conntrack entries of %s for endpoints that are gone", gone, where)

    async def _audit_one(self, netns: str, network_ids: Collection[str]) -> AuditResult:
        where, compared, findings = netns or "the node", 0, list[Finding]()
        try:
            async for count, flow_filter, flows in self._walk(netns, network_ids):
                compared += count
                for flow in filter(flow_filter.is_stale, flows):
                    words = f"a connection to {flow.destination} leads to {flow.answered_by}, which is gone"
                    findings.append(Finding("conntrack", where, words))
        except OSError as error:
            return AuditResult(remarks=(f"cannot read the tracked connections of {where}: {error}",))
        return AuditResult(compared, tuple(findings))

    async def _walk(
        self, netns: str, network_ids: Collection[str]
    ) -> AsyncIterator[tuple[int, StaleFlowFilter, list[Flow]]]:
        """For each turn: how many entries it has checked, by which filter, and those that are stale or to be aborted."""
        if (listed := await self._run(partial(self._list, netns, network_ids))) is None:
            return
        flow_filter, entries = listed
        for start in range(0, len(entries), ENTRIES_PER_TURN):
            some = entries[start : start + ENTRIES_PER_TURN]
            yield len(some), flow_filter, await self._run(partial(_stale_among, some, flow_filter))

    def _namespaces(self, network_ids: Collection[str]) -> list[str]:
        facts = self._facts()
        return stale_flows.netns_to_clean(facts, network_ids) if facts is not None else []

    def _list(self, netns: str, network_ids: Collection[str]) -> tuple[StaleFlowFilter, list[bytes]] | None:
        facts = self._facts()
        if facts is None or not self._exists(netns):
            return None
        flow_filter = stale_flows.stale_flow_filter(facts, netns, network_ids)
        if flow_filter is None or not conntrack.count(channel := self._channels.netfilter(netns)):
            return None
        try:
            return flow_filter, conntrack.entries(channel, only_translated=netns == NODE)
        except OSError:
            self._channels.forget(netns)  # a socket with an unfinished listing refuses the next one
            raise

    def _abort(self, flow_filter: StaleFlowFilter, flows: list[Flow]) -> None:
        try:
            if self._exists(flow_filter.netns):
                abort(self._channels.path(flow_filter.netns), flows, flow_filter.destinations)
        except OSError as error:  # without their entries, they are at least reset when they next send
            _log.warning(
                "cannot abort the connections of %s to tasks that are gone: %s", flow_filter.netns, error
            )

    def _forget(self, netns: str, flows: list[Flow]) -> None:
        if self._exists(netns):
            conntrack.forget(self._channels.netfilter(netns), flows)


def _stale_among(entries: list[bytes], flow_filter: StaleFlowFilter) -> list[Flow]:
    return [e for e in conntrack.open_flows(entries) if flow_filter.is_stale(e) or flow_filter.must_abort(e)]
