"""`covey route dns`: the leader keeps the address records of names pointed at the nodes that are up."""

import time
from collections.abc import Mapping, Sequence
from functools import partial

import click
from click import echo

from cli.app import as_usage_error, print_notes, print_warnings, run
from cli.docker_compat import DockerCompatGroup
from cli.options import example, output_format_of_one
from cli.show.jsonable import formatted, jsonable
from cli.show.templates import ListTemplate
from covey.client.address_records import disable_records, enable_records
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.errors import FailedPrecondition, InvalidArgument
from covey.io.waiting import Poll
from covey.model.cluster.pause import pause_words
from covey.model.names import listed
from covey.model.objects import AddressRecords, PublishedName
from covey.model.route_certificates import minute_text
from covey.model.routing.address_records import WantedAddresses, unpublished_nodes, wanted_addresses
from covey.parse import routes
from covey.validation.errors import is_address
from covey.validation.routes import check_host
from covey.wording import text
from covey.wording.address_records import (
    addresses_text,
    error_text,
    fault_texts,
    foreign_texts,
    progress_text,
    served_state_text,
    served_text,
    ttl_text,
)

_OFF = "Covey keeps no address records; `covey route dns enable` turns that on."
_POLL_S, _SETTLE_TIMEOUT_S = 0.5, 600


@click.group("dns", cls=DockerCompatGroup)
def dns() -> None:
    """Keep the A and AAAA records of names pointed at the nodes that are up."""


@dns.command(
    "enable",
    short_help="Have the leader keep the address records of names.",
    epilog=example(
        "covey route dns enable --zones zones --plan example.com",
        "covey route dns enable --zones zones example.com '*.example.com'",
    ),
)
@click.argument("names", nargs=-1, required=True, metavar="NAME...")
@click.option("--zones", required=True, metavar="SECRET", help="Secret with DNS zones and their credentials.")
@click.option(
    "--plan", "planned", is_flag=True, help="Show which records would change, without changing anything."
)
@click.pass_obj
def enable(host: Host, names: Sequence[str], zones: str, planned: bool) -> None:
    """Have the leader keep the address records of these names, and of no others.

    They will name the nodes that serve routes. A node is withdrawn when it has been down for 30 seconds, and before
    `covey cluster patch` reboots it. Other names can be CNAMEs of these.

    The command tests that the provider takes changes, and waits until the name servers give the new records.
    """
    names = [as_usage_error(partial(_name, each)) for each in names]

    async def work() -> None:
        async with connect(host) as cluster:
            before = (await cluster.cluster()).address_records or AddressRecords()
            records, ttls_s = await enable_records(cluster.channel, zones, names, plan=planned)
            nodes = await cluster.nodes()
            wanted = wanted_addresses(records, nodes)
            for each in records.names:
                echo(_changes_text(records, each, wanted, ttls_s[each.name]))
            if dropped := [each.name for each in before.names if each.name not in names]:
                print_notes([f"the records of {listed(dropped)} stay as they are, and are no longer kept"])
            print_warnings(
                [*fault_texts(records, wanted), *unpublished_nodes(records, nodes), *foreign_texts(records)]
            )
            if planned:
                echo("This is only a plan; nothing was changed, and no write was tested.")
            else:
                echo("The leader now keeps the records. Waiting until all name servers give them.")
                _report(await _until_settled(cluster), ttls_s)

    run(work)


def _name(given: str) -> str:
    if ":" in given or "/" in given or is_address(given):  # the advice of `check_host` on these is for routes
        raise InvalidArgument(
            f"{given[:300]!r} is not a name in DNS; give one like example.com or '*.example.com'"
        )
    check_host(name := routes.host_name(given))
    return name


def _changes_text(records: AddressRecords, name: PublishedName, wanted: WantedAddresses, ttl_s: int) -> str:
    found = frozenset(name.addresses)
    changes = {"add": wanted.present - found, "remove": wanted.removable(found | wanted.present)}
    lines = [f"{verb} {addresses_text(records, each)}" for verb, each in changes.items() if each]
    if found and name.ttl_s > ttl_s and wanted.healthy:
        lines.append(f"lower the TTL from {ttl_text(name.ttl_s)} to {ttl_text(ttl_s)}")
    return "\n  ".join([f"{name.name} has {addresses_text(records, found)}", *(lines or ["no change"])])


async def _until_settled(cluster: ClusterClient) -> AddressRecords:
    poll = Poll(_POLL_S, _SETTLE_TIMEOUT_S)
    while True:
        if (records := (await cluster.cluster()).address_records) is None:
            raise FailedPrecondition("somebody has run `covey route dns disable` meanwhile")
        waiting = [each.name for each in records.names if not each.is_settled]
        errors = [error_text(each) for each in records.names if each.error]
        if not waiting and not errors:
            return records
        if errors or not await poll.again():
            why = (
                "\n".join(errors) or f"the name servers do not give the new records of {listed(waiting)} yet"
            )
            raise FailedPrecondition(f"{why}; the leader keeps trying: see `covey route dns show`")


def _report(records: AddressRecords, ttls_s: Mapping[str, int]) -> None:
    for each in records.names:
        echo(f"Now {served_text(records, each)}.")
        if each.ttl_s > ttls_s.get(each.name, each.ttl_s):
            print_warnings(
                [
                    f"clients may use a lost host of {each.name} for {ttl_text(each.ttl_s)}; lower the TTL at the "
                    "provider, or give the zone its minimum as ttl"
                ]
            )
        if each.cached_until_ns > time.time_ns():
            until = minute_text(each.cached_until_ns)
            print_notes([f"resolvers may keep the earlier records of {each.name} until {until}"])


@dns.command("disable", epilog=example("covey route dns disable"))
@click.pass_obj
def disable(host: Host) -> None:
    """Stop keeping address records. They stay as they are, so a node that is withdrawn now is not added again."""

    async def work() -> None:
        async with connect(host) as cluster:
            if (records := (await cluster.cluster()).address_records) is None:
                echo(_OFF)
                return
            await disable_records(cluster.channel)
        for each in records.names:
            echo(f"{each.name} is left with {addresses_text(records, each.addresses)}.")

    run(work)


@dns.command(
    "show",
    short_help="Show the records, and why each node is published or not.",
    epilog=example("covey route dns show"),
)
@output_format_of_one
@click.pass_obj
def show(host: Host, form: str | ListTemplate) -> None:
    """Show what the name servers give for each name, and why nodes are published or not."""

    async def work() -> None:
        async with connect(host) as manager:
            cluster, nodes = await manager.cluster(), await manager.nodes()
        records = cluster.address_records or AddressRecords()
        shown = {"enabled": bool(records.names), **jsonable(records)}
        wanted = wanted_addresses(records, nodes)
        tables = _tables(records, wanted, is_paused=cluster.is_paused) if records.names else _OFF
        echo(formatted(form, [shown], lambda: tables))
        if records.names:
            errors = fault_texts(records, wanted)
            paused = ["; ".join(words)] if (words := pause_words(cluster)) else []
            print_warnings([*paused, *errors, *unpublished_nodes(records, nodes), *foreign_texts(records)])

    run(work)


def _tables(records: AddressRecords, wanted: WantedAddresses, *, is_paused: bool) -> str:
    names = [
        (
            each.name,
            "paused" if is_paused else progress_text(each, wanted),
            ttl_text(each.ttl_s) if each.addresses else "-",
            ", ".join(each.addresses) or "-",
        )
        for each in records.names
    ]
    addresses = [
        (each.node_name, each.address, served_state_text(records, each)) for each in records.addresses
    ]
    first = text.table(("NAME", "STATE", "TTL", "ADDRESSES"), names)
    return f"{first}\n\n{text.table(('NODE', 'ADDRESS', 'STATE'), addresses)}"
