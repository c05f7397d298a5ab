"""Finds the routes whose requests fail on this node, and why (`route_health`), and passes on the counts of answers."""

# shell: reads the proxy's counters at intervals, and connects to the tasks of routes that fail

import asyncio
import logging
from collections.abc import Callable, Iterable
from itertools import islice

from covey.errors import Unavailable
from covey.io.clock import now_ms
from covey.io.waiting import aligned_s
from covey.model.networks.tables import NetworkTable
from covey.model.objects import RouteFault
from covey.model.routing.route_faults import RouteFaultReason
from covey.usage_metrics import ServiceTraffic

from .answer_counter import AnswerCounter
from .desired import ServedRoute, served_routes
from .proxy import Proxy
from .route_health import RouteHealth

ROUTE_CHECK_S = 5.0
PROBE_TIMEOUT_S = 2.0  # as long as the proxy waits for a connection
PROBED_TASKS_MAX = 3  # of one route
PROBES_AT_ONCE_MAX = 64

log = logging.getLogger(__name__)


class RouteWatcher:
    """`tables` returns those of the node's networks. What each reading adds to the counters goes to `answered`."""

    def __init__(
        self,
        proxy: Proxy,
        tables: Callable[[], Iterable[NetworkTable]],
        answered: Callable[[tuple[ServiceTraffic, ...]], None],
    ) -> None:
        self._proxy, self._tables, self._answered = proxy, tables, answered
        self._health, self._answers = RouteHealth(), AnswerCounter()
        self._activity: str | None = None  # before the last reading of the counters
        self._probing = asyncio.Semaphore(PROBES_AT_ONCE_MAX)

    async def run(self, report: Callable[[tuple[RouteFault, ...]], None]) -> None:
        """Report the faults whenever they change, until cancelled."""
        reported: tuple[RouteFault, ...] = ()
        while True:  # the first reading is at once, so that all requests of a new HAProxy count
            if (faults := await self.check()) != reported:
                for each in set(faults) - set(reported):
                    log.warning(
                        "requests for route %s fail at port %d: %s", each.route, each.port, each.reason
                    )
                reported = faults
                report(faults)
            await asyncio.sleep(aligned_s(ROUTE_CHECK_S))

    async def check(self) -> tuple[RouteFault, ...]:
        """Read the counters once, probe what is suspect, and return the faults."""
        try:
            activity = await asyncio.to_thread(self._proxy.read_activity)
            if activity != self._activity or self._health.suspects:
                traffic = await asyncio.to_thread(self._proxy.read_traffic)
                self._health.count(traffic, now_ms())
                if answers := self._answers.count(traffic):
                    self._answered(answers)
                self._activity = activity
        except Unavailable as error:  # a proxy that fails is a condition of the node
            log.debug("cannot read the counters of routes: %s", error)
        if suspects := self._health.suspects:
            served = next(filter(None, map(served_routes, self._tables())), None)
            await asyncio.gather(
                *(self._probe(key, served.routes.get(key) if served else None) for key in suspects)
            )
        return self._health.faults()

    async def _probe(self, key: str, served: ServedRoute | None) -> None:
        if served is None or not served.servers:
            self._health.forget(key)
            return
        reason = ""
        for address in islice(served.servers.values(), PROBED_TASKS_MAX):
            async with self._probing:
                if not (reason := await _why_no_connection(address)):
                    break
        self._health.probed(key, served.route.target_port, reason)


async def _why_no_connection(address: str) -> str:
    host, _, port = address.rpartition(":")
    try:
        async with asyncio.timeout(PROBE_TIMEOUT_S):
            transport, _ = await asyncio.get_running_loop().create_connection(
                asyncio.Protocol, host.strip("[]"), int(port)
            )
    except ConnectionRefusedError:
        return RouteFaultReason.REFUSED
    except OSError:  # a timeout, too
        return RouteFaultReason.NO_ANSWER
    transport.close()
    return ""
