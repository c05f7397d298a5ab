"""What a running HAProxy has, and how that is read from the answers of its runtime API. Pure."""

import re
from collections.abc import Iterator, Mapping
from enum import StrEnum
from hashlib import sha256
from typing import NamedTuple

from msgspec import Struct

from .config import FILLED, ROUTES
from .tallies import WRAP

_ROUTE = re.compile(r"(r\d+):http(s?):(\d+):(\d+):(\d+):?([^:]*):?([^:]*):?([^:]*)(?::(\d+):(\d+):(\d+))?")
_STREAM = re.compile(r" be=(\S+) srv=(\S+)")


class RequestCounts(NamedTuple):
    """What was counted for a backend since HAProxy started. The last three are `tallies`, which wrap around."""

    requests: int = 0
    client_errors: int = 0
    server_errors: int = 0
    refused: int = 0
    answers: int = 0
    answers_ms: int = 0

    def since(self, before: "RequestCounts") -> "RequestCounts":
        """Return what was counted after an earlier reading of the same process."""
        gained = [now - then for now, then in zip(self, before, strict=True)]
        return RequestCounts(*(max(each, 0) for each in gained[:3]), *(each % WRAP for each in gained[3:]))


class BackendFigures(NamedTuple):
    """`response_ms` is a mean. `abandoned` requests have no status: their clients left before a task was connected."""

    counts: RequestCounts
    response_ms: int
    abandoned: int


class RouteEntry(NamedTuple):
    """A value in the map of routes. `before` is what the backend had counted for earlier routes.

    `options` are from `options_field`, `access` is a `RouteAccess.field`, and `rules` a `ClientRules.field`.
    """

    backend: str
    plain_http: bool
    before: RequestCounts
    options: str = ""
    access: str = ""
    rules: str = ""

    def __str__(self) -> str:
        scheme = "http" if self.plain_http else "https"
        counts, tallies = map(str, self.before[:3]), map(str, self.before[3:] if any(self.before[3:]) else ())
        return ":".join(
            (self.backend, scheme, *counts, self.options, self.access, self.rules, *tallies)
        ).rstrip(":")


class ServerPhase(StrEnum):
    """A server gets new requests, finishes those that it has, or has no connections any more."""

    READY = "ready"
    DRAIN = "drain"
    MAINT = "maint"


class ServerState(NamedTuple):
    """One server. `requests` are under way, WebSockets included."""

    phase: ServerPhase
    requests: int


class ProxyState(Struct, frozen=True):
    """All that the agent changes.

    `servers` are by `BACKEND/SERVER`. `referenced` are those of them in `MAINT` whose answers are still on the way to a
    client. Certificates are `stored` in memory, and served if they are also `listed`.
    """

    maps: Mapping[str, Mapping[str, str]] = {}
    servers: Mapping[str, ServerState] = {}
    referenced: frozenset[str] = frozenset()
    stored: frozenset[str] = frozenset()
    listed: frozenset[str] = frozenset()

    @property
    def routes(self) -> dict[str, RouteEntry]:
        """The entries by host and path."""
        return route_entries(self.maps.get(ROUTES, {}))


def certificate_name(host: str) -> str:
    """Return the name of a host's certificate in HAProxy. There is no such file."""
    return f"{sha256(host.encode()).hexdigest()[:32]}.pem"


def route_entries(routes: Mapping[str, str]) -> dict[str, RouteEntry]:
    """Parse the map of routes. Values that the agent has not written are left out, so that they are replaced."""
    return {
        key.removesuffix("/"): RouteEntry(
            found[1],
            not found[2],
            RequestCounts(*(int(each or 0) for each in found.group(3, 4, 5, 9, 10, 11))),
            *found.group(6, 7, 8),
        )
        for key, value in routes.items()
        if key != FILLED and (found := _ROUTE.fullmatch(value))
    }


def parse_map(answer: str) -> dict[str, str]:
    """Parse `show map`: an id, a key and a value in each line."""
    lines = (line.split(" ", 2) for line in answer.splitlines() if line.startswith("0x"))
    return {words[1]: words[-1] for words in lines}


def parse_names(answer: str) -> frozenset[str]:
    """Parse `show ssl cert` or `show ssl crt-list`. A `*` marks a change that is not committed."""
    return frozenset(line.split()[0] for line in answer.splitlines() if line and line[0] not in "#*")


def parse_info(answer: str) -> dict[str, str]:
    """Parse `show info`."""
    return {name: value for name, _, value in (line.partition(": ") for line in answer.splitlines())}


def parse_servers(answer: str) -> dict[str, ServerState]:
    """Parse `show stat` for servers."""
    phases = {"DRAIN": ServerPhase.DRAIN, "MAINT": ServerPhase.MAINT}
    return {
        f"{row['pxname']}/{row['svname']}": ServerState(
            phases.get(row["status"], ServerPhase.READY), int(row["scur"])
        )
        for row in _rows(answer)
    }


def parse_backends(answer: str, tallies: Mapping[str, tuple[int, ...]] = {}) -> dict[str, BackendFigures]:
    """Parse `show stat` for backends, and add their `tallies`."""
    return {
        row["pxname"]: BackendFigures(
            RequestCounts(
                int(row["req_tot"]),
                int(row["hrsp_4xx"]),
                int(row["hrsp_5xx"]),
                *tallies.get(row["pxname"], ()),
            ),
            int(row["rtime"]),
            int(row["hrsp_other"]),
        )
        for row in _rows(answer)
    }


def parse_referenced(answer: str) -> frozenset[str]:
    """Parse `show sess`: the servers that streams refer to."""
    return frozenset(f"{backend}/{server}" for backend, server in _STREAM.findall(answer))


def _rows(answer: str) -> Iterator[dict[str, str]]:
    columns = list[str]()
    for line in filter(None, answer.splitlines()):
        if line.startswith("# "):
            columns = line[2:].split(",")
        elif columns:
            yield dict(zip(columns, line.split(","), strict=False))
