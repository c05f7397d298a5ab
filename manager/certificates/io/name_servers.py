"""Asks the authoritative servers of zones, and sends them updates (RFC 2136), by the package dnspython.

The host's resolver only finds the servers. It is never asked for a record: it may see another zone than the CA does, and
would remember that the record was missing. All failures are `Unavailable`.
"""

import asyncio
from collections.abc import Sequence

import dns.asyncquery
import dns.asyncresolver
import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.rcode
import dns.rdatatype
import dns.tsig
import dns.update

from covey.errors import Unavailable
from covey.validation.errors import is_address
from manager.certificates.dns_zones import CNAME, DnsZone, split_server, zone_of

QUERY_TIMEOUT_S = 4.0
UPDATE_TIMEOUT_S = 10.0
CNAMES_MAX = 8

_FAILURES = (dns.exception.DNSException, OSError, EOFError, ValueError)


class UpdateRefused(Unavailable):
    """The server has certainly changed nothing."""


async def servers_of(zone: DnsZone) -> Sequence[str]:
    """Return the authoritative servers of a zone."""
    if zone.name_servers:
        return zone.name_servers
    try:
        found = await dns.asyncresolver.Resolver().resolve(f"{zone.name}.", "NS")
    except _FAILURES as error:
        raise Unavailable(f"the leader finds no NS records of {zone.name}: {_words(error)}") from None
    return sorted(each.to_text().removesuffix(".") for each in found)


async def _exchange(server: str, message: dns.message.Message) -> dns.message.Message:
    """Return the first answer from one of a server's addresses. The leader may lack IPv6, or IPv4."""
    host, port = split_server(server)
    addresses, why = [host], "it has no address"
    if not is_address(host):
        try:
            addresses = [str(each[4][0]) for each in await asyncio.get_running_loop().getaddrinfo(host, port)]
        except OSError:
            addresses = []
    is_refused = True
    for address in dict.fromkeys(addresses):
        try:
            if isinstance(message, dns.update.UpdateMessage):
                return await dns.asyncquery.tcp(message, address, UPDATE_TIMEOUT_S, port)
            try:
                return await dns.asyncquery.udp(
                    message, address, QUERY_TIMEOUT_S, port, raise_on_truncation=True
                )
            except (dns.exception.Timeout, dns.message.Truncated):
                return await dns.asyncquery.tcp(message, address, QUERY_TIMEOUT_S, port)
        except _FAILURES as error:
            why = _words(error)
            is_refused &= isinstance(error, ConnectionRefusedError | dns.tsig.PeerError)
    raise (UpdateRefused if is_refused else Unavailable)(f"{server}: {why}")


def _words(error: Exception) -> str:
    if isinstance(error, dns.tsig.PeerBadKey):
        return "it does not know the key, or does not let it change this name"
    return (
        "no answer in time"
        if isinstance(error, dns.exception.Timeout)
        else str(error) or type(error).__name__
    )


async def query(server: str, name: str, kind: str) -> list[tuple[str, str, int]]:
    """Return type, value and TTL of the records of a name in a server's answer. A CNAME may be among them."""
    try:
        answer = await _exchange(server, dns.message.make_query(name, kind, flags=0))
    except dns.exception.DNSException as error:
        raise Unavailable(f"{name}: {error}") from None
    if not answer.flags & dns.flags.AA or answer.rcode() not in (dns.rcode.NOERROR, dns.rcode.NXDOMAIN):
        why = dns.rcode.to_text(answer.rcode())
        for each in answer.authority:
            if each.rdtype == dns.rdatatype.NS and each.name != dns.name.root:
                why = f"it refers to the servers of {each.name.to_text(True)}; give a delegated zone its own section"
        raise Unavailable(f"{server} is not authoritative for {name} ({why})")
    return [
        (dns.rdatatype.to_text(found.rdtype), each.to_text().strip('"'), found.ttl)
        for found in answer.answer
        if found.name == dns.name.from_text(name)
        for each in found
    ]


async def _ask(server: str, name: str, kind: str) -> list[str] | Unavailable:
    try:
        return [value for found, value, _ in await query(server, name, kind) if found == kind]
    except Unavailable as error:
        return error


async def ask_all(zone: DnsZone, name: str, kind: str) -> dict[str, list[str] | Unavailable]:
    """Return for each server of a zone its values under a name, or why it has not answered."""
    servers = await servers_of(zone)
    return dict(
        zip(servers, await asyncio.gather(*(_ask(each, name, kind) for each in servers)), strict=True)
    )


async def _cname(zone: DnsZone, name: str) -> str:
    answers = list((await ask_all(zone, name, "CNAME")).values())
    if not (given := [each for each in answers if isinstance(each, list)]):
        raise Unavailable(str(answers[0]))
    return next((each[0].lower().removesuffix(".") for each in given if each), "")


async def locate(zones: Sequence[DnsZone], host: str) -> tuple[DnsZone, str]:
    """Return the zone and the name at which the CA will look for the record of a host."""
    name = first = f"_acme-challenge.{host.removeprefix('*.')}"
    for _ in range(CNAMES_MAX):
        if (zone := zone_of(zones, name)) is None:
            raise Unavailable(f"{first} is a CNAME for {name}, which is not in any zone of the secret")
        target = await _cname(zone, name)
        if zone.provider == CNAME:
            if not target:
                raise Unavailable(
                    f"{name} has no CNAME record; add one that points into a zone with a provider"
                )
        # A CNAME that any other name has too is a wildcard's, and a record of this very name overrides it.
        elif not target or target == await _cname(zone, f"_covey-no-name.{name.partition('.')[2]}"):
            return zone, name
        name = target
    raise Unavailable(f"{first} leads through more than {CNAMES_MAX} CNAME records")


async def update(zone: DnsZone, action: str, name: str, value: str) -> None:
    """`add` or `remove` one value of a TXT record. To `check` the key, an empty update is sent."""
    message = new_update(zone)
    if action == "add":
        message.add(f"{name}.", zone.ttl_s, "TXT", f'"{value}"')
    elif action == "remove":
        message.delete(f"{name}.", "TXT", f'"{value}"')
    await send_update(zone, message)


def new_update(zone: DnsZone) -> dns.update.UpdateMessage:
    """Return an empty update with the key of a zone."""
    options = zone.options
    key = dns.tsig.Key(options["key_name"], options["key_secret"], options["key_algorithm"])
    return dns.update.UpdateMessage(zone.name, keyring=key)


async def send_update(zone: DnsZone, message: dns.update.UpdateMessage) -> bool:
    """Send an update. Returns False if one of its prerequisites does not hold, so that nothing was changed."""
    server = zone.options["server"]
    code = (await _exchange(server, message)).rcode()
    if message.prerequisite and code in (dns.rcode.NXDOMAIN, dns.rcode.NXRRSET):
        return False
    if code != dns.rcode.NOERROR:
        raise (Unavailable if code == dns.rcode.SERVFAIL else UpdateRefused)(
            f"{server} answers the update of {zone.name} with {dns.rcode.to_text(code)}"
        )
    return True
