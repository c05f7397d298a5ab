"""What the proxy did with each request: how HAProxy records it, and how that is read. Pure.

HAProxy writes a line for each request into a ring in its memory, and for each failed one into a second ring, so that
nobody has to read all requests to find those. A line has no query and no header, which may hold secrets.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from covey import limits
from covey.model.quantity import counted, duration_text
from covey.model.routing.routes import TASK_PROTOCOLS
from covey.v1.route_traffic_pb2 import RouteRequest
from covey.wording.route_requests import request_text

from .client_rules import DENIED, IN_MAINTENANCE
from .desired import endpoint_of

REQUESTS, ERRORS = "requests", "errors"
"""The names of the rings."""
LINE_BYTES_MAX = 1_024

RINGS = "".join(
    f"ring {name}\n    format raw\n    maxlen {LINE_BYTES_MAX}\n    size {limits.proxy_log_bytes}\n\n"
    for name in (REQUESTS, ERRORS)
)

_OUTCOME = "%[date(0,ms)] %ST %B %ts"
LOG_RULES = f"""\
    log ring@{REQUESTS} len {LINE_BYTES_MAX} local0
    log ring@{ERRORS} len {LINE_BYTES_MAX} local0 err
    option log-separate-errors
    option dontlognull
    log-format "R {_OUTCOME}%[var(txn.refusal)] %Ta %[var(txn.client)] %s %HM %[var(txn.host)] %[var(txn.path)]"
    error-log-format "E {_OUTCOME} %ci %[fc_err_str]"
"""
"""`E` is for connections and requests that fail before any rule has run."""

_REFUSALS = {
    DENIED: "the client's address is on the deny list",
    IN_MAINTENANCE: "the service is in maintenance",
}

_CLIENT_LEFT = "the client disconnected"
_NO_ANSWER = "the task's connection ended without a valid answer"
_TOO_LATE = "the task did not answer in time"
_OWN_ANSWERS = {
    400: "the path is ambiguous",
    401: "the login is missing or wrong",
    403: "the client's address is not allowed",
    404: "no route for this host and path",
    429: "the client has exceeded the rate limit",
    503: "this node has not received its routes or logins yet",
}
# By HAProxy's termination state (its configuration manual, 8.5): who ended the request, and in which phase.
_CAUSES = {
    "SC": "no task accepted the connection",
    "sC": "no task accepted the connection in time",
    "SH": _NO_ANSWER,
    "sH": _TOO_LATE,
    "PH": "the task's answer is not valid in the route's protocol, or its headers are too large or too many",
    "PR": "the request is not valid HTTP, or its headers are too large or too many",
    "PD": "the body of the request or of the answer is not valid",
    "SD": "the task's connection ended during the transfer",
    "SL": "the task's connection ended during the transfer",
    "sD": "the task sent no data for too long",
    "cR": "the client did not send its headers in time",
    "cH": "the client sent no data for too long",
    "cD": "the client sent no data for too long",
}


def parse_request(line: str, tasks: Mapping[str, str]) -> RouteRequest | None:
    """Parse a line of a ring; None if it is no request. `tasks` are the names of tasks, by `endpoint_of`."""
    try:
        kind, at_ms, status, size, state, rest = line.split(" ", 5)
        found = RouteRequest(at_ns=int(at_ms) * 1_000_000, status=max(int(status), 0), size=int(size))
        if kind == "E":
            found.client, _, error = rest.partition(" ")
            is_http = error in ("Success", "-")
            found.cause = _cause(state, found.status, "") if is_http else f"the connection failed: {error}"
            return found
        duration_ms, client, server, *named = map(_printable, rest.split(" ", 5))
        found.method, found.host, found.path = named
        found.duration_ms, found.client = max(int(duration_ms), 0), client
    except ValueError:
        return None
    server = "" if server.startswith("<") else server
    found.task = tasks.get(endpoint_of(server)) or ":".join(server.split("_")[1:3])
    found.cause = _REFUSALS.get(state[2:]) or _cause(state[:2], found.status, server)
    if found.cause == _CLIENT_LEFT and state[1] != "D":
        found.status = 0  # HAProxy names one that nobody got
    return found


def _printable(field: str) -> str:
    """Clients choose the path. It must not steer a terminal."""
    return "" if field == "-" else field.encode("unicode_escape").decode()


def _cause(state: str, status: int, server: str) -> str:
    """Say why a request failed at the proxy; empty if it got a task's whole answer, or a redirect."""
    if state == "--":
        return ""
    if state == "LR":
        return _OWN_ANSWERS.get(status, "")
    if state == "LH":  # the script of `delivery`
        return _TOO_LATE if status == 504 else _NO_ANSWER
    if state == "SC" and not server:
        return "the route has no active task"
    if state == "SC" and server.endswith("_https"):
        return "no task accepted the connection with TLS"
    if state == "SD" and server.endswith(TASK_PROTOCOLS):  # HAProxy does not tell these apart
        return "the task ended the call while the client was still sending, or its connection ended"
    if state[0] == "C":
        return _CLIENT_LEFT
    return _CAUSES.get(state, f"HAProxy ended it in the state {state}")


class LogBatch(NamedTuple):
    """Lines of a ring, and how many more there were."""

    lines: list[str]
    skipped: int = 0


class ErrorLimiter:
    """Chooses the errors for the node's log. Each cause has its own allowance, so that scanners hide no failing task."""

    def __init__(self) -> None:
        self._counts = Counter[str]()
        self._skipped = 0
        self._ends_s = 0.0

    def messages(self, requests: Iterable[RouteRequest], skipped: int, now_s: float) -> list[str]:
        """Return what is to be logged now. Call it also without requests, for the sums of a period that has ended."""
        found = self._sums() if now_s >= self._ends_s else []
        if not (self._counts or self._skipped):
            self._ends_s = now_s + limits.proxy_errors_period_s
        self._skipped += skipped
        for each in requests:
            if each.cause and each.cause != _CLIENT_LEFT:
                self._counts[each.cause] += 1
                if self._counts[each.cause] <= limits.proxy_errors_logged_max:
                    found.append(request_text(each))
        return found

    def _sums(self) -> list[str]:
        more = {cause: count - limits.proxy_errors_logged_max for cause, count in self._counts.items()}
        more["too many to read their causes"] = self._skipped
        self._counts, self._skipped = Counter(), 0
        period = duration_text(limits.proxy_errors_period_s * 1_000_000_000)
        return [
            f"{counted(count, 'more request')} failed within {period}: {cause}"
            for cause, count in more.items()
            if count > 0
        ]
