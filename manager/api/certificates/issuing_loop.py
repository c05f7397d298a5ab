"""Runs the planner of certificates and the state machine of orders on the leader, and makes the calls to the CA."""

# shell: follows the store, commits plans, and calls the CA

import asyncio
import logging
import time
from collections.abc import Callable
from contextlib import suppress

from covey.errors import Conflict, ResourceExhausted
from covey.model.objects import RouteAuthority, RouteCertificate, Service, StoredFile
from covey.model.route_certificates import minute_text
from manager.certificates import problems
from manager.certificates.calls import AskForHint, CaAnswer, CaCall, CallFailed, OrderCompleted, OrderPlaced
from manager.certificates.io.ca_calls import call_ca
from manager.certificates.io.keys import KEYS
from manager.certificates.orders import Orders, begin_orders, record
from manager.certificates.planner import CertificatePlanner
from manager.certificates.status import problem_text
from manager.store.draft import Draft
from manager.store.store import Store
from manager.store.watch_queue import Lagged

PLAN_REST_FACTOR = 10  # of the processor time that a plan took: so thousands of hosts leave time for the rest
COMMIT_RETRY_S = 2.0

_RELEVANT = (Service, StoredFile, RouteAuthority, RouteCertificate)

log = logging.getLogger(__name__)


class IssuingLoop:
    """Keeps the certificates of routes. `are_nodes_ready` tells whether all would answer the CA for a new route."""

    def __init__(self, store: Store, are_nodes_ready: Callable[[], bool]) -> None:
        self._store = store
        self._are_nodes_ready = are_nodes_ready
        self._planner = CertificatePlanner(KEYS)
        self._orders = Orders()
        self._due = asyncio.Event()
        self._plan_s = 0.0

    async def run(self) -> None:
        """Run until cancelled, or until this manager no longer leads."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._follow_store(), name="changes of routes")
            while True:
                self._due.clear()
                await self._commit(self._plan)
                now_ns = time.time_ns()
                for call in self._orders.take_calls(self._store, now_ns):
                    group.create_task(self._make(call), name=f"certificate of {call.host}")
                pause_s = (self._orders.wake_at_ns(self._store, now_ns) - now_ns) / 1e9
                await asyncio.sleep(self._plan_s * PLAN_REST_FACTOR)
                with suppress(TimeoutError):
                    async with asyncio.timeout(pause_s - (time.time_ns() - now_ns) / 1e9):
                        await self._due.wait()

    def _plan(self, draft: Draft) -> None:
        """Plan as much as one commit takes. If there is more, that commit starts the next plan."""
        begun_s, now_ns, known = time.thread_time(), time.time_ns(), self._planner.own.unreadable
        self._planner.plan(draft, now_ns)
        begin_orders(draft, KEYS, self._are_nodes_ready, now_ns)
        self._plan_s = time.thread_time() - begun_s
        for name, reason in self._planner.own.unreadable.items() - known.items():
            log.warning("secret %s serves no routes: it %s", name, reason)

    async def _follow_store(self) -> None:
        while True:
            watch = self._store.watch()
            self._due.set()
            try:
                with suppress(Lagged):  # each plan reads everything
                    while commits := await watch.batch():
                        if any(each.kind in _RELEVANT for commit in commits for each in commit.changes):
                            self._due.set()
                    return
            finally:
                watch.close()

    async def _make(self, call: CaCall) -> None:
        answer = await call_ca(lambda client: client.make_call(call))
        self._log(call, answer)
        await self._commit(lambda draft: record(draft, call, answer, time.time_ns()))
        self._orders.finished(call, answer, time.time_ns())
        self._due.set()

    def _log(self, call: CaCall, answer: CaAnswer) -> None:
        if isinstance(answer, OrderPlaced):
            log.info("ordered a certificate for %s", call.host)
        elif isinstance(answer, OrderCompleted):
            log.info("got a certificate for %s, until %s", call.host, minute_text(answer.keyed.expires_at_ns))
        elif isinstance(answer, CallFailed):
            what = "hint on renewal" if isinstance(call, AskForHint) else "certificate"
            log.warning(
                "no %s for %s: %s", what, call.host, problem_text(problems.of_failure(self._store, answer))
            )

    async def _commit(self, change: Callable[[Draft], None]) -> None:
        """Commit, however long the disk is full: to drop an answer of the CA would mean to ask again."""
        while True:
            try:
                return await self._store.update(change)
            except (Conflict, ResourceExhausted) as error:
                log.warning("cannot store the certificates of routes now: %s", error)
                await asyncio.sleep(COMMIT_RETRY_S)
