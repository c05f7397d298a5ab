"""The rules of HAProxy's configuration for allow lists and logins, and the values that they look up. Pure.

A route's entry in the map of routes names its list and its login, so a route is never there without them. The two maps
here only say whom those admit. Whatever they lack admits nobody.

Each request is checked, so a newly blocked client keeps only the WebSockets and downloads that have begun. It still
gets the route's certificate, and so its host name.
"""

import ipaddress
from collections.abc import Iterable, Iterator, Mapping, Set
from contextlib import suppress
from functools import lru_cache
from hashlib import sha256
from typing import NamedTuple

from covey import limits
from covey.model.networks.tables import UNKNOWN_LOGIN, ServiceRow
from covey.validation.access import is_secret_name

ALLOWED = "allowed.map"
"""Has `LIST/DIGITS/PREFIX` for the addresses with so many hexadecimal digits that begin with this prefix.

A map of addresses could hold only one list, and HAProxy cannot add maps while it runs.
"""
LOGINS = "logins.map"
"""From the digest of a user's credentials (`covey.model.routing.route_logins`), and from `NAME/`, to the login's name."""


class RouteAccess(NamedTuple):
    """The limits of a route. `owner` stands for its service, and is empty without limits."""

    owner: str = ""
    subnets: tuple[str, ...] = ()
    login: str = ""

    @property
    def limits(self) -> str:
        """What is equal for routes that admit the same clients; empty if that is everybody."""
        return self.field.partition("|")[2]

    @property
    def field(self) -> str:
        """What the map of routes has."""
        return "|".join((self.owner, list_name(self.subnets), self.login)) if self.owner else ""


def route_access(service: ServiceRow) -> RouteAccess:
    """Return the limits of a service's routes. Managers refuse an invalid name; here it becomes one that no login has."""
    has_rules = service.route_deny or service.route_rate_limit or service.maintenance
    name = service.route_login.removeprefix(UNKNOWN_LOGIN if has_rules else "")
    if not (service.allow_from or name):
        return RouteAccess()
    login = name if not name or is_secret_name(name) else UNKNOWN_LOGIN
    return RouteAccess(short_digest(service.service_id), service.allow_from, login)


def owner_of(field: str) -> str:
    """Return the `owner` in a `RouteAccess.field`."""
    return field.partition("|")[0]


def short_digest(text: str) -> str:
    """Return what stands for a text in maps."""
    return sha256(text.encode()).hexdigest()[:24]


def list_name(subnets: tuple[str, ...]) -> str:
    """Return the name of a list in `ALLOWED`; empty for an empty one."""
    return short_digest(" ".join(subnets)) if subnets else ""


def allowed_entries(lists: Iterable[tuple[str, ...]]) -> dict[str, str]:
    """Return the map `ALLOWED`."""
    return {key: "1" for subnets in set(lists) for key in _keys(subnets)}


@lru_cache(maxsize=limits.routes_max)  # whenever a task comes or goes, all lists are asked for
def _keys(subnets: tuple[str, ...]) -> tuple[str, ...]:
    name = list_name(subnets)
    return tuple(f"{name}/{prefix}" for subnet in subnets for prefix in _prefixes(subnet))


def _prefixes(text: str) -> Iterator[str]:
    """A subnet that ends within a digit takes up to eight prefixes."""
    with suppress(ValueError):  # managers refuse it, and here it admits nobody
        subnet = ipaddress.ip_network(text)
        for part in subnet.subnets(-subnet.prefixlen % 4):
            digits = part.network_address.packed.hex().upper()
            yield f"{len(digits)}/{digits[: part.prefixlen // 4]}"


def login_entries(names: Set[str], sent: Mapping[str, str], loaded: Mapping[str, str]) -> dict[str, str]:
    """Return the map `LOGINS` for the logins with these names. One that managers have not `sent` stays as it is `loaded`.

    That is so after the agent has restarted, and for a moment when a login is taken away.
    """
    entries = {key: name for key, name in loaded.items() if name in names and name not in sent}
    for name in names & sent.keys():
        entries |= dict.fromkeys((f"{name}/", *filter(str.isalnum, sent[name].upper().split())), name)
    return entries


def is_listed(variable: str) -> str:
    """Return the condition that the client is in the list of `ALLOWED` that a variable names."""
    return f"var(txn.{variable}),concat(/,txn.length,/),concat(,txn.digits),map_beg({ALLOWED}) -m found"


PLAIN = "content-type text/plain hdr x-content-type-options nosniff hdr cache-control no-store"
"""The headers of a refusal in plain text, which no cache keeps."""
_LOOPBACK = "127.0.0.0/8 ::1"

READ_ACCESS = """\
    http-request set-var(txn.access,ifnotempty) var(txn.route),field(7,:)
    acl has_access var(txn.access) -m found
    http-request set-var(txn.allow_list,ifnotempty) var(txn.access),field(2,|) if has_access
    acl has_allow_list var(txn.allow_list) -m found
    # A load balancer with one socket for both families writes IPv4 as ::ffff:192.0.2.1.
    http-request set-var(txn.digits) var(txn.client),hex,regsub('^0{20}FFFF',) if has_allow_list || has_rules
    http-request set-var(txn.length) var(txn.digits),length if has_allow_list || has_rules
"""
"""These follow `read_rules`, whose lists are in `ALLOWED` too."""

ALLOW_RULES = f"""\
    acl is_allowed {is_listed("allow_list")}
    acl from_node src {_LOOPBACK}
    acl for_node var(txn.client) -m ip {_LOOPBACK}
    http-request set-var(txn.is_local) bool(1) if has_allow_list from_node for_node
    http-request set-log-level err if has_allow_list !is_allowed !{{ var(txn.is_local) -m found }}
    http-request return status 403 {PLAIN} string "your address may not connect\\n" \
if has_allow_list !is_allowed !{{ var(txn.is_local) -m found }}
"""
"""These follow the lookup of the route, and so the answers to ACME's challenges."""

_ASK = '"Basic realm=\\"%[var(txn.login)]\\", charset=\\"UTF-8\\""'

LOGIN_RULES = f"""\
    http-request set-var(txn.login,ifnotempty) var(txn.access),field(3,|) if has_access
    acl has_login var(txn.login) -m found
    acl knows_login var(txn.login),concat(/),map_str({LOGINS}) -m found
    http-request return status 503 {PLAIN} string "this node has not got the login yet\\n" if has_login !knows_login
    acl is_basic req.fhdr(authorization) -m reg -i '^basic +[^ ]+$'
    http-request set-var(txn.credentials) req.fhdr(authorization),word(2,' ') if has_login is_basic
    acl is_user var(txn.login),concat(:,txn.credentials),sha2(256),hex,map_str({LOGINS}) -m found
    http-request set-log-level err if has_login !is_user
    http-request return status 401 {PLAIN} hdr www-authenticate {_ASK} string "a password is needed\\n" \
if has_login !is_user
    # The password is not the task's, which might log it, or take it for a login of its own.
    http-request del-header authorization if has_login
"""
"""These follow the redirects to HTTPS, so that no browser is asked for a password on the way there."""
