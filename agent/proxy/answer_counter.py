"""Turns the proxy's counters into what each service's routes have answered since the last reading. Pure."""

from collections import defaultdict
from collections.abc import Iterable

from covey.usage_metrics import ServiceTraffic
from covey.v1.route_traffic_pb2 import RouteTraffic

from .state import RequestCounts


class AnswerCounter:
    """The first reading gives nothing: HAProxy may be much older than this agent."""

    def __init__(self) -> None:
        self._counts: dict[tuple[str, str], RequestCounts] | None = None

    def count(self, traffic: Iterable[RouteTraffic]) -> tuple[ServiceTraffic, ...]:
        """Take a reading. Services for which nothing has happened are left out."""
        before = self._counts
        self._counts = {
            (each.service_name, each.host + each.path): RequestCounts(
                each.requests, 0, each.server_errors, each.refused, each.answers, each.answers_ms
            )
            for each in traffic
        }
        if before is None:
            return ()
        gains = defaultdict[str, list[tuple[int, ...]]](list)
        for key, now in self._counts.items():
            then = before.get(key, RequestCounts())
            is_reset = any(
                a < b for a, b in zip(now[:-1], then[:-1], strict=True)
            )  # only the time wraps around
            if any(new := now if is_reset else now.since(then)):
                gains[key[0]].append(
                    (new.requests, new.server_errors, new.refused, new.answers, new.answers_ms)
                )
        return tuple(ServiceTraffic(name, *map(sum, zip(*each, strict=True))) for name, each in gains.items())
