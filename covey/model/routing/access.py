"""Who may reach the published ports and routes of a service, and which of its revisions says so. Pure.

An *allow list* has the subnets whose clients are admitted; without one, everybody is. A *login* is a secret with users
and passwords, which routes ask for. Both are *limits*. A new or narrower limit is in force at once. One that is removed
or widened stays during a trial or a deploy's hold, because the old tasks still serve.
"""

import ipaddress
from collections.abc import Callable, Iterable
from typing import NamedTuple

from covey.model.objects import Revision, Service
from covey.model.specs import ServiceSpec
from covey.model.updates.canaries import settings_revision_id


class Access(NamedTuple):
    """The limits of a service: its allow list, and the name of its login. Each is empty if there is none."""

    allow_from: tuple[str, ...] = ()
    route_login: str = ""


def access_of(spec: ServiceSpec) -> Access:
    """Return the limits that a spec asks for."""
    return Access(spec.endpoint.allow_from, spec.endpoint.route_login)


def access_revision_ids(service: Service) -> tuple[str, ...]:
    """Return the ids of the revisions that have a say in who is admitted: the current one, then those that serve."""
    serving = service.hold.serving_revision_id if service.hold else ""
    return tuple(dict.fromkeys(filter(None, (service.revision_id, settings_revision_id(service), serving))))


def access_in_force(service: Service, revision_by_id: Callable[[str], Revision | None]) -> Access:
    """Return the limits that nodes enforce."""
    access = Access()
    for revision in filter(None, map(revision_by_id, reversed(access_revision_ids(service)))):
        access = without_loosening(access, access_of(revision.spec))
    return access


def without_loosening(before: Access, asked: Access) -> Access:
    """Return `asked`, but with each limit of `before` that it removes or only widens.

    A list that excludes anybody whom the other admits counts as a new one. So the result is always a list that somebody
    wrote, and a change of the office's address locks nobody out.
    """
    widens = not admitted_anew(asked.allow_from, before.allow_from)
    return Access(before.allow_from if widens else asked.allow_from, asked.route_login or before.route_login)


def admitted_anew(before: tuple[str, ...], after: tuple[str, ...]) -> tuple[str, ...]:
    """Return the subnets of `after` with clients that `before` excludes; `everybody` if there is no list any more."""
    if not before or before == after:
        return ()
    known = [ipaddress.ip_network(each) for each in merged(before)]
    return tuple(each for each in after if not _is_within(each, known)) if after else ("everybody",)


def _is_within(subnet: str, others: Iterable[ipaddress.IPv4Network | ipaddress.IPv6Network]) -> bool:
    own = ipaddress.ip_network(subnet)
    return any(own.network_address in each and own.prefixlen >= each.prefixlen for each in others)


def merged(subnets: tuple[str, ...]) -> tuple[str, ...]:
    """Return the fewest subnets with the same addresses, in order, IPv4 first. No two of them overlap."""
    if not subnets:
        return ()
    ipv4 = ipaddress.collapse_addresses(ipaddress.IPv4Network(each) for each in subnets if ":" not in each)
    ipv6 = ipaddress.collapse_addresses(ipaddress.IPv6Network(each) for each in subnets if ":" in each)
    return (*map(str, ipv4), *map(str, ipv6))
