"""Checks deny lists, rate limits and maintenance. The values reach the proxies' commands, so only one form passes."""

import ipaddress
import re
from collections.abc import Callable

from covey import limits
from covey.errors import InvalidArgument
from covey.model.objects import Maintenance
from covey.model.routing.client_rules import CLIENT_PREFIX_IPV6, RATE_UNITS_S, entry_path, rule_paths
from covey.model.specs import ServiceSpec

from .access import allowed_subnet, check_subnets
from .errors import check_unique, invalid
from .routes import path_problem


def deny_entry(text: str) -> str:
    """Return an entry of a deny list in its usual form. An IPv6 address stands for its /64."""
    prefix, value = _split(text, "/admin=192.0.2.7")
    subnet = ipaddress.ip_network(allowed_subnet(value))
    if subnet.prefixlen > CLIENT_PREFIX_IPV6:
        subnet = subnet.supernet(new_prefix=CLIENT_PREFIX_IPV6)
    return f"{prefix}{subnet}"


def rate_entry(text: str) -> str:
    """Return a rate limit in its usual form."""
    prefix, value = _split(text, "/login=10/m")
    found, most = re.fullmatch(r"([0-9]{1,9})/(.*)", value.lower()), limits.route_rate_requests_max
    if found is None or found[2] not in RATE_UNITS_S or not 0 < int(found[1]) <= most:
        raise InvalidArgument(
            f"{text!r} is not a rate limit; write 1 to {most} requests for each second, minute or hour, like 50/s, "
            "600/m or 1000/h, and for one path like /login=10/m"
        )
    return f"{prefix}{int(found[1])}/{found[2]}"


def _split(text: str, example: str) -> tuple[str, str]:
    path, _, value = text.strip().rpartition("=")
    if problem := path_problem(path := path.removesuffix("/")):
        raise InvalidArgument(f"{path!r} {problem}; write the entry like {example}")
    return path and f"{path.lower()}=", value


def check_client_rules(spec: ServiceSpec) -> None:
    """Check the deny list and the rate limits of a service."""
    denied, rates = spec.endpoint.route_deny, spec.endpoint.route_rate_limit
    if len(denied) > (most := limits.route_deny_subnets_max):
        raise invalid(
            "route-deny", len(denied), f"subnets are more than the maximum of {most}; use larger ones"
        )
    _check_entries("route-deny", denied, deny_entry, spec)
    _check_entries("route-rate-limit", rates, rate_entry, spec)
    check_unique("route-deny", denied, "is given twice; give it once")
    check_unique("route-rate-limit", map(entry_path, rates), "has two limits; give it one")
    if (count := len(rule_paths(spec.endpoint))) > (most := limits.route_rule_paths_max):
        problem = f"paths in the deny list and the rate limits are more than the maximum of {most}; use shorter ones"
        raise invalid("route-rate-limit" if rates else "route-deny", count, problem)


def _check_entries(
    field: str, entries: tuple[str, ...], usual: Callable[[str], str], spec: ServiceSpec
) -> None:
    for text in entries:
        try:
            meant = usual(text)
        except InvalidArgument as error:
            raise InvalidArgument(f"{field}: {error}", field=field) from None
        if meant != text:
            raise invalid(field, text, f"is not in its canonical form; write {meant}")
        if spec.one_off is not None:
            raise invalid(field, text, "is only for services; use `covey service create`")


def check_maintenance(maintenance: Maintenance) -> None:
    """Check what visitors get, and who is admitted."""
    message, page = maintenance.message, maintenance.page
    if message and page:
        raise InvalidArgument("a page takes the place of the message; give one or the other")
    if len(message) > (most := limits.maintenance_message_chars_max):
        problem = f"characters are more than the maximum of {most}; shorten it, or give a page"
        raise invalid("message", len(message), problem)
    if (size := len(page.encode())) > (most := limits.maintenance_page_bytes_max):
        problem = (
            f"bytes are more than the maximum of {most}; leave out images, or link them from another host"
        )
        raise invalid("page", size, problem)
    if found := re.search(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]", message + page):
        raise invalid(
            "page" if page else "message", found[0], "is a control character; give plain text in UTF-8"
        )
    check_subnets(maintenance.allow_from)
