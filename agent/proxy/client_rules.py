"""The rules of HAProxy's configuration for deny lists, rate limits and maintenance, and their values. Pure.

A route's entry in the map of routes has `OWNER|PAGE|LIST`. The last two are the page and the admitted clients of a
maintenance. The same map has `@OWNER/PATH/` for each path with rules, so that rules change in one step with the routes.
Lists are in the map of allow lists.

* A rule's path is the one that clients send, on any host of the service, before `strip-prefix`. It covers whole
  segments, in all their spellings (`paths`). The deny entries of all paths above a request apply to it.
* A client may send the whole number of its rate limit at once. Its requests in the last period are estimated from
  two fixed periods, and `Retry-After` is one period.
* Refused requests and redirects to HTTPS do not count; wrong passwords do. Counts outlast a change of the number,
  but not a new unit or a restart of the proxy.
* A refused client that is still sending a body above `proxy_refused_body_bytes` may see a broken connection instead
  of the answer.
* A deny list with a rate limit adds about a tenth to the proxy's processor time, and rules for single paths up to a
  fifth (`tests/integration/proxy/test_last_release.py`, on two busy cores).
"""

from base64 import b64encode
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import NamedTuple

from covey import limits
from covey.errors import InvalidArgument
from covey.model.networks.tables import ServiceRow
from covey.model.routing.client_rules import (
    CLIENT_PREFIX_IPV6,
    RATE_UNITS_S,
    is_within,
    rate_of,
    split_entry,
)
from covey.validation.client_rules import deny_entry, rate_entry

from .access import PLAIN, is_listed, list_name, short_digest
from .pages import maintenance_page

DENIED, IN_MAINTENANCE = "denied", "maintenance"
"""Values of `txn.refusal`, for answers of the proxy whose status does not tell the cause."""
PAGES = "pages.map"
"""From the digest of a page to the page, in Base64."""


class PathRules(NamedTuple):
    """What holds at and below a path. `rate` is the entry of its rate limit, which may be for a shorter path."""

    path: str
    denied: tuple[str, ...]
    rate: str


class ClientRules(NamedTuple):
    """Those of one service. `owner` stands for it, and is empty without rules. It has a `page` during maintenance."""

    owner: str = ""
    paths: tuple[PathRules, ...] = ()
    page: str = ""
    admitted: tuple[str, ...] = ()

    @property
    def field(self) -> str:
        """What the entries of its routes have."""
        page = self.page and short_digest(self.page)
        return "|".join((self.owner, page, list_name(self.admitted))) if self.owner else ""

    @property
    def lists(self) -> Iterator[tuple[str, ...]]:
        """Its lists of subnets."""
        yield self.admitted
        yield from (each.denied for each in self.paths)


def client_rules(service: ServiceRow) -> ClientRules:
    """Return the rules of a service. Managers refuse invalid entries; here they are left out."""
    denied, rates, maintenance = list[tuple[str, str]](), dict[str, str](), service.maintenance
    for text in service.route_deny:
        with suppress(InvalidArgument):
            denied.append(split_entry(deny_entry(text)))
    for text in service.route_rate_limit:
        with suppress(InvalidArgument):
            entry = rate_entry(text)
            rates[split_entry(entry)[0]] = entry
    if not (denied or rates or maintenance):
        return ClientRules()
    paths = tuple(
        PathRules(
            path,
            tuple(subnet for above, subnet in denied if is_within(path, above)),
            rates.get(max((each for each in rates if is_within(path, each)), key=len, default=""), ""),
        )
        for path in sorted({*rates, *(path for path, _ in denied)})
    )
    page, admitted = (maintenance_page(maintenance), maintenance.allow_from) if maintenance else ("", ())
    return ClientRules(short_digest(service.service_id), paths, page, admitted)


def is_in_maintenance(field: str) -> bool:
    """Tell that of a `ClientRules.field`."""
    return bool(field and field.split("|")[1])


def path_entries(services: Iterable[ClientRules]) -> dict[str, str]:
    """Return the entries `@OWNER/PATH/`, with `LIST|COUNTER|REQUESTS|UNIT`, and `@OWNER!` if any has a path.

    A counter is named after the path of its limit, so other changes leave the counts as they are.
    """
    entries = dict[str, str]()
    for rules in set(services):
        for path, denied, rate in rules.paths:
            counter = short_digest(rules.owner + split_entry(rate)[0])[:16]
            limit = (counter, *map(str, rate_of(rate))) if rate else ("",)
            entries[f"@{rules.owner}{path}/"] = "|".join((list_name(denied), *limit))
            entries |= {f"@{rules.owner}!": "1"} if path else {}
    return entries


def page_entries(services: Iterable[ClientRules]) -> dict[str, str]:
    """Return the map `PAGES`."""
    return {
        short_digest(page): b64encode(page.encode()).decode() for page in {e.page for e in services} if page
    }


RATE_TABLES = "".join(
    f"backend rate_{unit}\n    stick-table type string len 40 size {limits.proxy_rate_clients_max} "
    f"expire {period_s}s store gpc0_rate({period_s}s)\n\n"
    for unit, period_s in RATE_UNITS_S.items()
)
"""A full table drops the client that has been idle longest."""


def _read_body(condition: str) -> str:
    """A rule that waits for a small body. A client that is still sending would get a reset instead of the answer."""
    is_small = f"{{ req.hdr_val(content-length) 1:{limits.proxy_refused_body_bytes} }}"
    return f"http-request wait-for-body time 5s if {condition} {is_small}"


def read_rules(routes: str) -> str:
    """Return the rules that find a route's values in the map `routes`. They follow the lookup of the route."""
    return f"""\
    http-request set-var(txn.rules,ifnotempty) var(txn.route),field(8,:)
    acl has_rules var(txn.rules) -m found
    http-request set-var(txn.owner) str(@),concat(,txn.rules),field(1,|) if has_rules
    http-request set-var(txn.rule_paths) var(txn.owner),concat(!),map_beg({routes}) if has_rules
    acl has_rule_paths var(txn.rule_paths) -m found
"""


def deny_rules(routes: str) -> str:
    """Return the rules that find what holds for the path in `txn.rule_path`, and refuse denied clients."""
    return f"""\
    http-request set-var(txn.path_rules) var(txn.owner),concat(,txn.rule_path,/),map_beg({routes}) if has_rules
    http-request set-var(txn.deny_list,ifnotempty) var(txn.path_rules),field(1,|) if has_rules
    acl has_deny_list var(txn.deny_list) -m found
    http-request set-var(txn.refusal) str({DENIED}) if has_deny_list {{ {is_listed("deny_list")} }}
    acl is_denied var(txn.refusal) -m found
    http-request set-log-level err if is_denied
    http-request return status 403 {PLAIN} string "your address may not connect\\n" if is_denied
"""


MAINTENANCE_RULES = f"""\
    http-request set-var(txn.page,ifnotempty) var(txn.rules),field(2,|) if has_rules
    acl has_page var(txn.page) -m found
    http-request set-var(txn.admitted) var(txn.rules),field(3,|) if has_page
    http-request set-var(txn.refusal) str({IN_MAINTENANCE}) if has_page !{{ {is_listed("admitted")} }}
    acl gets_page var(txn.refusal) -m found
    # It is no error, although its status would make it one.
    http-request set-log-level info if gets_page
    {_read_body("gets_page")}
    http-request set-var(txn.html) var(txn.page),map_str({PAGES}),b64dec if gets_page
    http-request lua.maintenance if gets_page
"""
"""These follow the redirects to HTTPS."""

RATE_RULES = "".join(
    (
        f"""\
    http-request set-var(txn.rate,ifnotempty) var(txn.path_rules),field(3,|) if has_rules
    acl has_rate var(txn.rate) -m found
    http-request set-var(txn.unit) var(txn.path_rules),field(4,|) if has_rate
    http-request set-var(txn.subscriber) var(txn.digits),bytes(0,{CLIENT_PREFIX_IPV6 // 4}) if has_rate
    http-request set-var(txn.counter) var(txn.path_rules),field(2,|),concat(,txn.subscriber) if has_rate
""",
        *(
            f"""\
    http-request track-sc0 var(txn.counter) table rate_{unit} if has_rate {{ var(txn.unit) -m str {unit} }}
    http-request set-var(txn.wait_s) int({period_s}) if has_rate {{ var(txn.unit) -m str {unit} }} \
{{ sc_gpc0_rate(0),sub(txn.rate) ge 0 }}
"""
            for unit, period_s in RATE_UNITS_S.items()
        ),
        f"""\
    acl is_too_fast var(txn.wait_s) -m found
    http-request set-log-level err if is_too_fast
    {_read_body("is_too_fast")}
    http-request return status 429 {PLAIN} hdr retry-after %[var(txn.wait_s)] string "too many requests\\n" if is_too_fast
    # Only what is admitted counts, so a client that is too fast still gets its share.
    http-request sc-inc-gpc0(0) if has_rate
""",
    )
)
"""These come before the login, so that they also slow down guesses of its passwords."""
