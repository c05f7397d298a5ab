"""Keeps the node's HAProxy as the table and the certificates want it."""

# shell: starts HAProxy, waits for changes and for its end, and talks to it in threads

import asyncio
import errno
import logging
import os
import random
import time
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path

from agent.audit_result import AuditResult
from covey import limits
from covey.errors import FailedPrecondition, Unavailable
from covey.io.waiting import Poll, aligned_s, cancel_and_wait, within
from covey.model.assignments import ProxyCertificates
from covey.model.diagnosis.audit import Finding
from covey.model.networks.tables import NetworkTable
from covey.model.nodes import conditions
from covey.model.objects import NodeCondition
from covey.statemachine.backoff import Backoff
from covey.v1.route_traffic_pb2 import ReadRouteLog, RouteLog, RouteTraffic

from .access import LOGINS, login_entries
from .client_rules import PAGES
from .config import READY, ROUTES, configuration
from .desired import ServedRoutes, reachable_tasks, served_routes
from .io.haproxy_process import HaproxyProcess, ProxyFault, failed
from .io.held_connections import connections_held
from .io.runtime_api import RuntimeApi
from .io.task_connections import abort_connections
from .plan import (
    ProxyChange,
    choose_backends,
    pem_digest,
    plan_certificates,
    plan_ready,
    plan_routes,
    plan_unready,
)
from .program_updates import ProgramUpdates
from .request_reader import RequestReader
from .state import ProxyState, ServerPhase, route_entries
from .traffic import route_traffic

PROXY_PAUSE_S_MIN = 0.01  # between passes while servers drain, or after a failure; it doubles each time
PROXY_DRAIN_PAUSE_S_MAX = 0.5
PROXY_RETRY_PAUSE_S_MAX = 5.0
PROXY_CERTIFICATES_S = (
    0.5  # after this, a pass leaves certificates to the next, so that no task's drain waits for them
)
PROXY_LOGINS_PAUSE_S, PROXY_LOGINS_WAIT_S = 0.05, 5.0
PROXY_START_PERIOD_S = 1.0  # at least, between two starts
PROXY_REQUESTS_WAIT_S = (
    1.0  # how long a table's report waits for open requests; the task's own node waits longer
)

log = logging.getLogger(__name__)


class NodeProxy:
    """See `Proxy`. Unless it is `enabled`, it only stops an HAProxy that ran before the node opted out."""

    def __init__(
        self, run: Path, *, enabled: bool = True, ipv6: bool = True, can_encrypt: bool = True
    ) -> None:
        self._process = HaproxyProcess(run)
        self._api = RuntimeApi(self._process.socket)
        self._enabled, self._ipv6 = enabled, ipv6
        self._can_encrypt, self._lacks_tunnels = can_encrypt, False
        self._served: ServedRoutes | None = None
        self._live = reachable_tasks(NetworkTable())
        self._log = RequestReader(self._process.socket, lambda: self._live.names)
        self._can_abort, self._awaits_keys = True, False
        self._certificates: ProxyCertificates | None = None
        self._has_table = False  # until then, what the previous agent left stays as it is
        self._wanted = self._applied = 0  # changes of the routes: made, and in force
        self._draining = frozenset[str]()
        self._fault: NodeCondition | None = None
        self._refused: dict[str, tuple[str, str]] = {}  # by host: the digest of its certificate, and why
        self._pidfd: int | None = None
        self._running = ""  # the digest of the configuration of that process
        self._updates: ProgramUpdates | None = None  # of that process
        self._started_s = -PROXY_START_PERIOD_S
        self._runs = asyncio.Event()
        self._changed = asyncio.Event()
        self._passing = asyncio.Lock()
        self._passed = asyncio.Condition()

    def set_table(self, network_id: str, table: NetworkTable | None) -> None:
        """See `Proxy`."""
        served = served_routes(table) if table is not None and self._enabled else None
        if served is None and self._served is not None and self._served.network_id != network_id:
            return
        if table is not None and served is not None:
            self._live = reachable_tasks(table)  # servers that drain are looked at again soon in any case
        lacks_tunnels = bool(served and table and table.peers) and not self._can_encrypt
        if (served, lacks_tunnels) != (self._served, self._lacks_tunnels) or not self._has_table:
            self._served, self._lacks_tunnels, self._has_table = served, lacks_tunnels, True
            self._wanted += 1
            self._changed.set()

    def set_certificates(self, certificates: ProxyCertificates) -> None:
        """See `Proxy`."""
        if certificates != self._certificates:
            self._certificates = certificates
            self._changed.set()

    async def wait_table(self, network_id: str) -> None:
        """See `Proxy`. A request that is open may not have reached its task yet, so those get a moment, too."""
        wanted, before = self._wanted, self._draining
        if self._applied >= wanted or (self._served is not None and self._served.network_id != network_id):
            return
        try:
            await self._wait(lambda: self._applied >= wanted, limits.withdrawal_wait_ms / 1000)
        except TimeoutError:
            raise Unavailable(
                self._fault.cause if self._fault else "HAProxy is still being changed"
            ) from None
        left = self._draining - before
        with suppress(TimeoutError):
            await self._wait(lambda: not left & self._draining, PROXY_REQUESTS_WAIT_S)

    async def _wait(self, is_done: Callable[[], bool], most_s: float) -> None:
        async with asyncio.timeout(most_s), self._passed:
            await self._passed.wait_for(is_done)

    async def wait_logins(self) -> None:
        """See `Proxy`. HAProxy itself is asked: it may hang, or be one that the previous agent has left."""
        poll = Poll(PROXY_LOGINS_PAUSE_S, PROXY_LOGINS_WAIT_S)
        while self._api.is_listening():
            loaded = await asyncio.to_thread(self._api.read_map, LOGINS)
            sent = self._certificates.logins if self._certificates else {}
            if loaded.keys() <= login_entries(sent.keys(), sent, {}).keys():
                return
            if not await poll.again():
                raise Unavailable(self._fault.cause if self._fault else "HAProxy still has the old passwords")

    def conditions(self) -> tuple[NodeCondition, ...]:
        """See `Proxy`."""
        found = [
            NodeCondition(
                conditions.CERTIFICATE_REFUSED,
                f"HAProxy refuses the certificate of {host}: {reason}",
                "replace the certificate",
            )
            for host, (_, reason) in sorted(self._refused.items())[:1]
        ]
        if self._served is not None and len(self._served.routes) > limits.routes_max:
            cause = f"the cluster has more routes than the {limits.routes_max} that this node serves"
            found.append(NodeCondition(conditions.PROXY_FAILED, cause, "remove routes, or upgrade this node"))
        if self._updates is not None and self._updates.condition is not None:
            found.append(self._updates.condition)
        return (*([self._fault] if self._fault else []), *found)

    def read_traffic(self) -> Sequence[RouteTraffic]:
        """See `Proxy`."""
        if (served := self._served) is None or not self._running:
            return ()
        entries = route_entries(self._api.read_map(ROUTES))
        backends = self._api.read_backends([each.backend for each in entries.values()])
        return list(route_traffic(served, entries, backends))

    def read_activity(self) -> str:
        """See `Proxy`."""
        if self._running:
            return self._api.ask("show stat routes 1 -1")
        if self._api.is_listening():  # with counters of 0 now, all its old requests would later count as new
            raise Unavailable("HAProxy is not taken over yet")
        return ""

    def read_log(self, asked: ReadRouteLog) -> AsyncGenerator[RouteLog, None]:
        """See `Proxy`."""
        return self._log.read(asked)

    async def audit(self, *, repair: bool = False) -> AuditResult:
        """See `Proxy`. An HAProxy that cannot run is a condition of the node, and no finding."""
        if repair and self._has_table:
            await self._pass()
            self._changed.set()  # servers may be draining now
        async with self._passing:
            if (served := self._served) is None or not self._running:
                return AuditResult()
            state, changes = await asyncio.to_thread(self._plan, served, self._certificates)
        compared = len(state.servers) + len(state.listed) + sum(map(len, state.maps.values()))
        findings = (Finding("proxy", each.place, each.problem) for each in changes if each.problem)
        return AuditResult(compared, tuple(findings))

    async def run(self, is_connected: Callable[[], bool]) -> None:
        """See `Proxy`."""
        work = self._keep(), self._log.log_errors(self._runs), self._follow_updates()
        tasks = [asyncio.create_task(each) for each in work]
        try:
            await asyncio.gather(*tasks)
        finally:
            await cancel_and_wait(*tasks)

    async def _keep(self) -> None:
        backoff_s = Backoff(PROXY_PAUSE_S_MIN, PROXY_RETRY_PAUSE_S_MAX)
        try:
            while True:
                self._changed.clear()
                most_s = await self._pass() if self._has_table or not self._may_serve else None
                pause_s = backoff_s.take()
                if await within(most_s and min(pause_s, most_s), self._changed.wait()):
                    backoff_s.reset()
        finally:
            self._forget_process()

    async def _follow_updates(self) -> None:
        """Have the process replaced after an update of its files. No change of the routes waits for the check."""
        while True:
            await self._runs.wait()
            await asyncio.sleep(aligned_s(limits.proxy_update_check_s))
            if (updates := self._updates) is None or not await updates.is_outdated():
                continue
            # Hosts are often updated together, and should not all close their ports at once.
            await asyncio.sleep(random.uniform(0, limits.proxy_update_delay_s_max))  # noqa: S311
            if updates is not self._updates or (served := self._served) is None:
                continue
            if self._certificates is None and (served.https_hosts or served.logins):
                log.info("the update of HAProxy waits until a manager has sent the keys")
            else:
                await updates.check(configuration(served.settings, ipv6=self._ipv6)[0])
                self._changed.set()

    @property
    def _may_serve(self) -> bool:
        return self._enabled and not (self._certificates and self._certificates.denied)

    async def _pass(self) -> float | None:
        """Apply what is wanted now. Returns the longest pause until the next pass; None if none is needed."""
        async with self._passing:
            wanted, most_s = self._wanted, None
            try:
                most_s = await self._reconcile(self._served if self._may_serve else None, self._certificates)
                self._fault, self._applied = None, wanted
            except Unavailable as error:
                self._fault = (error if isinstance(error, ProxyFault) else failed(str(error))).condition
                most_s = PROXY_RETRY_PAUSE_S_MAX
                if not self._api.is_listening():  # none runs, so no request goes anywhere
                    self._applied, self._draining = wanted, frozenset()
        async with self._passed:
            self._passed.notify_all()
        return most_s

    async def _reconcile(
        self, served: ServedRoutes | None, certificates: ProxyCertificates | None
    ) -> float | None:
        if served is None:
            if self._running:
                log.info("stopping HAProxy: the cluster has no routes, or has denied them to this node")
            self._forget_process()
            self._draining, self._refused = frozenset(), {}
            await self._process.stop(at_once=False)
            return None
        if self._lacks_tunnels:  # at a closed port, clients try the next node; after a 503 they do not
            self._forget_process()
            await self._process.stop(at_once=False)
            raise ProxyFault(
                conditions.PROXY_FAILED,
                "this node serves no routes, because the ingress network is encrypted and the node cannot encrypt",
                "`covey node inspect --pretty NODE` shows why; correct that, and restart coveyd there",
            )
        with ExitStack() as until_applied:
            await self._ensure_running(served, until_applied, has_keys=certificates is not None)
            state, has_more = await asyncio.to_thread(self._apply, served, certificates)
        self._draining = frozenset(
            name for name, each in state.servers.items() if each.phase is ServerPhase.DRAIN
        )
        await self._abort_requests()
        if has_more:
            self._changed.set()
        if self._draining:
            return PROXY_DRAIN_PAUSE_S_MAX
        has_leftovers = any(each.phase is ServerPhase.MAINT for each in state.servers.values())
        return PROXY_RETRY_PAUSE_S_MAX if has_leftovers else None

    async def _abort_requests(self) -> None:
        """End the requests at tasks that cannot answer any more."""
        if self._can_abort and (ended := self._live.ended(self._draining)):
            try:
                await asyncio.to_thread(abort_connections, ended)
            except OSError as error:
                self._can_abort = error.errno != errno.EOPNOTSUPP
                log.warning("requests at tasks that are gone cannot be aborted, and will time out: %s", error)

    async def _ensure_running(
        self, served: ServedRoutes, until_applied: ExitStack, *, has_keys: bool
    ) -> None:
        """Take over the HAProxy that runs, or start one. One with another configuration stays until there are keys."""
        text, digest = configuration(served.settings, ipv6=self._ipv6)
        if not self._api.is_listening():
            self._forget_process()
        elif not self._running:
            await self._watch_process()
        updates = self._updates
        if self._running == digest and not (updates and updates.is_checked):
            return
        if self._running and served.https_hosts and not has_keys and await self._can_enforce(served):
            if not self._awaits_keys:
                log.info("HAProxy is kept with its old configuration until a manager has sent the keys")
            self._awaits_keys = True
            return
        if updates and not await updates.can_replace(text) and await self._can_enforce(served):
            return
        if self._running == digest:
            log.info("replacing HAProxy: its program or its libraries were updated")
        elif self._running:
            log.info("replacing HAProxy: its ports or its configuration have changed")
        ports = served.settings.http_port, served.settings.https_port
        if self._running:
            until_applied.enter_context(connections_held(ports))
        self._forget_process()
        await self._process.stop(at_once=False)
        await asyncio.sleep(self._started_s + PROXY_START_PERIOD_S - time.monotonic())
        self._started_s = time.monotonic()
        await self._process.start(text, ports)
        await self._watch_process()
        log.info("started HAProxy on ports %d and %d", *ports)

    async def _can_enforce(self, served: ServedRoutes) -> bool:
        """An HAProxy of an earlier release would serve a route with limits to everybody."""
        if any(each.rules.owner for each in served.routes.values()):
            return await asyncio.to_thread(self._api.has_map, PAGES)
        has_limits = any(each.access.owner for each in served.routes.values())
        return not has_limits or await asyncio.to_thread(self._api.has_map, LOGINS)

    async def _watch_process(self) -> None:
        info = await asyncio.to_thread(self._api.read_info)
        pid = int(info.get("Pid", "0"))
        self._pidfd = self._process.open(pid)
        if self._pidfd is None:
            raise Unavailable("HAProxy has exited")
        self._running = info.get("description", "unknown")
        self._updates = ProgramUpdates(self._process, pid)
        self._runs.set()
        asyncio.get_running_loop().add_reader(self._pidfd, self._process_ended)

    def _process_ended(self) -> None:
        log.error("HAProxy has exited; starting it again")
        self._forget_process()
        self._changed.set()

    def _forget_process(self) -> None:
        if self._pidfd is not None:
            asyncio.get_running_loop().remove_reader(self._pidfd)
            os.close(self._pidfd)
        self._pidfd, self._running, self._updates = None, "", None
        self._runs.clear()

    def _plan(
        self, served: ServedRoutes, certificates: ProxyCertificates | None
    ) -> tuple[ProxyState, list[ProxyChange]]:
        """Read what HAProxy has, and plan. A certificate that it has refused is not offered again."""
        state = self._api.read_state()
        backends = choose_backends(served, state)
        new = self._api.read_backends(
            set(backends.values()) - {each.backend for each in state.routes.values()}
        )
        counted = {name: each.counts for name, each in new.items()}
        changes = plan_routes(served, state, backends, counted, certificates.logins if certificates else {})
        changes += [
            each for each in plan_certificates(served, certificates, state) if each.host not in self._refused
        ]
        return state, changes + plan_ready(served, certificates, state)

    def _apply(self, served: ServedRoutes, certificates: ProxyCertificates | None) -> tuple[ProxyState, bool]:
        """Make the changes, also if some fail. Returns what HAProxy has then, and whether more are to be made."""
        pems = certificates.by_host if certificates else {}
        self._refused = {
            host: each
            for host, each in self._refused.items()
            if host in served.https_hosts and each[0] == pem_digest(pems.get(host, b""))
        }
        state, changes = self._plan(served, certificates)
        failures = list[str]()
        until_s = time.monotonic() + PROXY_CERTIFICATES_S
        for number, change in enumerate(changes):
            if change.host and number and time.monotonic() > until_s:
                break
            if failures and change.place == READY:
                continue
            try:
                self._api.apply(change)
            except FailedPrecondition as error:
                if change.host:
                    self._refused = {
                        **self._refused,
                        change.host: (pem_digest(pems[change.host]), str(error)),
                    }
                else:
                    failures.append(f"HAProxy refuses a change of {change.place}: {error}")
        if failures:
            for change in plan_unready(state):
                with suppress(FailedPrecondition):  # the first refusal is reported
                    self._api.apply(change)
            raise Unavailable(failures[0])
        if not changes:
            return state, False
        state = self._api.read_state()
        # A backend that has just lost its route is free for another one only in the next plan.
        return state, time.monotonic() > until_s or not served.routes.keys() <= state.routes.keys()
