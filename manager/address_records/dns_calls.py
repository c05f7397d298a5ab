"""Makes the calls about address records. Each has a timeout; all failures are `Unavailable`.

It needs dnspython, which is optional, so it is imported on first use.
"""

# shell: calls name servers and providers

import asyncio
from ipaddress import ip_address

from covey.errors import Unavailable
from covey.model.routing.address_records import is_ipv6
from manager.certificates.dns_zones import RFC_2136, DnsZone
from manager.certificates.io import name_servers
from manager.certificates.io.dns_calls import call_provider

from .rounds import AskServers, CallProvider, Served

# No record has it, so its removal tests the rights of the key, and changes nothing.
_NO_HOST = "0.0.0.0"  # noqa: S104


async def make_call(zone: DnsZone, call: AskServers | CallProvider) -> Served | frozenset[str]:
    """Make a call, and return its answer."""
    if isinstance(call, AskServers):
        return await _ask_all(zone, call.name)
    if zone.provider == RFC_2136:
        return await _update(zone, call)
    return frozenset(
        await call_provider(zone, action=call.action, name=call.name, addresses=sorted(call.addresses))
    )


async def _ask(server: str, name: str) -> dict[str, int] | Unavailable:
    """Return the TTL of each address."""
    try:
        found = [each for kind in ("A", "AAAA") for each in await name_servers.query(server, name, kind)]
    except Unavailable as error:
        return error
    if target := next((value for kind, value, _ in found if kind == "CNAME"), ""):
        way = "" if name.startswith("*.") else ", itself or through a wildcard"
        return Unavailable(
            f"{name} is a CNAME{way}; remove that record, or give its target, {target.rstrip('.')}"
        )
    return {str(ip_address(value)): ttl_s for kind, value, ttl_s in found if kind in ("A", "AAAA")}


async def _ask_all(zone: DnsZone, name: str) -> Served:
    """Servers that do not answer are left out, as resolvers leave them out."""
    servers = await name_servers.servers_of(zone)
    answers = await asyncio.gather(*(_ask(each, name) for each in servers))
    given = {server: each for server, each in zip(servers, answers, strict=True) if isinstance(each, dict)}
    if not given:
        raise Unavailable(str(answers[0]))
    by_any = frozenset(address for each in given.values() for address in each)
    ttl_s = max((ttl_s for each in given.values() for ttl_s in each.values()), default=0)
    by_server = tuple((server, frozenset(each)) for server, each in given.items())
    return Served(by_any, by_any.intersection(*given.values()), ttl_s, by_server)


async def _update(zone: DnsZone, call: CallProvider) -> frozenset[str]:
    """The prerequisites (RFC 2136, 2.4.2) keep a late update from removing what has become the last address."""
    message, name = name_servers.new_update(zone), f"{call.name}."
    for each in call.expected if call.action != "add" else ():
        message.present(name, _type(each), each)
    for each in [_NO_HOST] if call.action == "test" else call.addresses:
        if call.action in ("add", "ttl"):
            message.add(name, zone.address_ttl_s, _type(each), each)
        else:
            message.delete(name, _type(each), each)
    if call.action != "list" and not await name_servers.send_update(zone, message):
        raise Unavailable("the records have changed meanwhile")
    found = await _ask(zone.options["server"], call.name)
    if isinstance(found, Unavailable):
        raise found
    # A query is also answered from a wildcard, but a prerequisite is not met by one.
    message = name_servers.new_update(zone)
    message.present(name)
    return frozenset(found if found and await name_servers.send_update(zone, message) else ())


def _type(address: str) -> str:
    return "AAAA" if is_ipv6(address) else "A"
