"""Decides from the proxy's counters, and from probes of tasks, which routes fail. Pure.

Only failed requests raise a suspicion, and those whose clients left before a task was connected. So the tasks of a route
that works are never probed. A route whose tasks take no connections is then probed until they do, also without further
requests.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from operator import sub

from covey.model.objects import RouteFault
from covey.model.routing.route_faults import RouteFaultReason, first_faults
from covey.v1.route_traffic_pb2 import RouteTraffic

FAILED_PROBES_MIN = 2  # in a row: a new task without a health check may need a moment until it listens
FAILED_REQUESTS_MIN = 10  # without a check in between in which most requests were answered
ERRORS_FORGOTTEN_MS = 600_000  # after the last one


@dataclass(slots=True)
class _Suspicion:
    last_error_ms: int
    errors: int = 0
    port: int = 0
    failed_probes: int = 0
    reason: str = ""


class RouteHealth:
    """Each check calls `count`, probes the `suspects`, and gives the results to `probed`."""

    def __init__(self) -> None:
        self._counts: Mapping[str, tuple[int, int, int]] | None = None
        self._suspicions = dict[str, _Suspicion]()

    @property
    def suspects(self) -> list[str]:
        """The routes whose tasks should be probed, by host and path."""
        return sorted(self._suspicions)

    def count(self, traffic: Iterable[RouteTraffic], now_ms: int) -> None:
        """Take a reading of the counters. Of the errors before the first one, it is not known how old they are."""
        counts = {
            each.host + each.path: (each.requests, each.server_errors, each.abandoned) for each in traffic
        }
        for key, now in counts.items():
            since = tuple(map(sub, now, (self._counts or {}).get(key, (0, 0, 0))))
            requests, errors, abandoned = since if min(since) >= 0 else now  # else it counts from 0 again
            if (failed := errors + abandoned) and (2 * failed > requests or self._counts is None):
                suspicion = self._suspicions.setdefault(key, _Suspicion(now_ms))
                suspicion.last_error_ms = now_ms
                suspicion.errors += 0 if self._counts is None else errors
            elif requests and key in self._suspicions and not self._suspicions[key].failed_probes:
                del self._suspicions[key]
        self._counts = counts
        self._suspicions = {
            key: each
            for key, each in self._suspicions.items()
            if key in counts and (each.failed_probes or now_ms - each.last_error_ms < ERRORS_FORGOTTEN_MS)
        }

    def probed(self, key: str, port: int, reason: str) -> None:
        """Take the result of a probe: a `RouteFaultReason`, or nothing if a task took the connection."""
        suspicion = self._suspicions[key]
        if suspicion.port not in (0, port) or (suspicion.failed_probes and not reason):
            self.forget(key)  # its errors are explained, and their cause is gone
        else:
            suspicion.port, suspicion.reason = port, reason
            if reason:
                suspicion.failed_probes += 1

    def forget(self, key: str) -> None:
        """Drop a suspicion, as of a route without tasks. The managers know that better."""
        del self._suspicions[key]

    def faults(self) -> tuple[RouteFault, ...]:
        """What to report. It changes only when a route begins or ceases to fail, or the reason changes."""
        return first_faults(
            RouteFault(key, each.port, each.reason or RouteFaultReason.ERRORS)
            for key, each in sorted(self._suspicions.items())
            if each.failed_probes >= FAILED_PROBES_MIN
            or (each.port and not each.failed_probes and each.errors >= FAILED_REQUESTS_MIN)
        )
