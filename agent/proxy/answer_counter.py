"""Turns the proxy's counters into what each service's routes have answered since the last reading. Pure."""

from collections import Counter
from collections.abc import Iterable

from covey.model.updates.error_limits import RouteAnswers
from covey.v1.route_traffic_pb2 import RouteTraffic


class AnswerCounter:
    """The first reading gives nothing: HAProxy may be much older than this agent."""

    def __init__(self) -> None:
        self._counts: dict[tuple[str, str], tuple[int, int]] | None = None

    def count(self, traffic: Iterable[RouteTraffic]) -> tuple[RouteAnswers, ...]:
        """Take a reading. Services without new requests or errors are left out."""
        before = self._counts
        self._counts = {
            (each.service_name, each.host + each.path): (each.requests, each.server_errors)
            for each in traffic
        }
        if before is None:
            return ()
        requests, errors = Counter[str](), Counter[str]()
        for key, now in self._counts.items():
            then = before.get(key, (0, 0))
            if now[0] < then[0] or now[1] < then[1]:  # it counts from 0 again
                then = 0, 0
            requests[key[0]] += now[0] - then[0]
            errors[key[0]] += now[1] - then[1]
        return tuple(RouteAnswers(name, requests[name], errors[name]) for name in requests + errors)
