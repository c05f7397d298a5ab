"""The deny list and the rate limits of a service's routes. Pure.

Each is a list of *entries*, `[PATH=]VALUE`. One with a path is for the requests at or below it, on all hosts of the
service. A request is refused by the deny entries of all paths above it, and counts for the rate limit of the longest.
"""

from collections.abc import Iterable
from ipaddress import ip_network
from typing import NamedTuple

from covey.model.specs import EndpointSpec

RATE_UNITS_S = {"s": 1, "m": 60, "h": 3_600}
CLIENT_PREFIX_IPV6 = 64
"""One subscriber has at least such a subnet, and may choose any address in it."""


class RequestRate(NamedTuple):
    """So many requests from one client, in any period of one `unit`."""

    requests: int
    unit: str


def split_entry(entry: str) -> tuple[str, str]:
    """Return the path of an entry, which is empty for all requests, and its value."""
    path, _, value = entry.rpartition("=")
    return path, value


def entry_path(entry: str) -> str:
    """Return the path of an entry as people name it: `/` for all requests."""
    return split_entry(entry)[0] or "/"


def rate_of(entry: str) -> RequestRate:
    """Return the limit in a valid entry."""
    requests, _, unit = split_entry(entry)[1].partition("/")
    return RequestRate(int(requests), unit)


def rule_entries(endpoint: EndpointSpec) -> set[str]:
    """Return the entries of both lists."""
    return {*endpoint.route_deny, *endpoint.route_rate_limit}


def rule_paths(endpoint: EndpointSpec) -> list[str]:
    """List the paths that entries name."""
    return sorted({split_entry(each)[0] for each in rule_entries(endpoint)} - {""})


def is_within(path: str, prefix: str) -> bool:
    """Tell whether a path is at or below another. Rules ignore case, as some servers do."""
    return f"{path}/".lower().startswith(f"{prefix}/".lower())


def covering_entries(entry: str, denied: Iterable[str]) -> list[str]:
    """List the entries of a deny list that refuse any of the requests that `entry` names."""
    path, subnet = split_entry(entry)
    return [
        each
        for each in denied
        for other_path, other in [split_entry(each)]
        if (is_within(path, other_path) or is_within(other_path, path))
        and ip_network(other).overlaps(ip_network(subnet))
    ]
