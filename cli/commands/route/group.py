"""`covey route`: the host names that the nodes serve by HTTP and HTTPS."""

import time
from collections.abc import Iterable

import click
from click import echo

from cli.app import print_notes, run
from cli.docker_compat import DockerCompatGroup
from cli.options import Filters, example, filters, matches_filters, output_format
from cli.show.jsonable import json_array
from cli.show.templates import ListTemplate
from covey import limits
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.routes import RouteDetail, list_routes
from covey.gotemplate import Fields
from covey.model.route_certificates import problem_text
from covey.model.routing.address_records import wanted_addresses
from covey.model.routing.routes import unserved_texts
from covey.wording import text
from covey.wording.address_records import fault_texts, published_texts

from .certificates import acme, ca, renew
from .dns import dns
from .logs import logs

_HEADERS = {
    "URL": "URL",
    "Service": "SERVICE",
    "Port": "PORT",
    "Healthy": "HEALTHY",
    "Certificate": "CERTIFICATE",
}


@click.group(cls=DockerCompatGroup)
def route() -> None:
    """Show routes, and manage their certificates and DNS records. Add routes to services with --route."""


for _command in (acme, ca, dns, logs, renew):
    route.add_command(_command)


@route.command(
    "ls",
    short_help="List the routes, with their tasks and certificates.",
    epilog=example("covey route ls", "covey route ls --filter service=web --format '{{.Host}}'"),
)
@filters("host service")
@output_format
@click.pass_obj
def list_(host: Host, filters: Filters, form: str | ListTemplate) -> None:
    """List routes, with the tasks that get their requests and their certificates."""

    async def work() -> tuple[list[RouteDetail], list[str]]:
        async with connect(host) as cluster:
            routes = await list_routes(cluster)
            notes = unserved_texts(await cluster.nodes()) if routes else []
            return routes, [*notes, *await _dns_notes(cluster)]

    found, notes = run(work)
    shown = [
        each
        for each in found
        if matches_filters(filters, {"host": each.host.startswith, "service": each.service.startswith})
    ]
    if isinstance(form, ListTemplate):
        headers = {**_HEADERS, "Host": "HOST", "Path": "PATH", "Options": "OPTIONS"}
        echo(form.render((Fields(_fields(each)) for each in shown), headers), nl=False)
    elif form == "json":
        echo(json_array(shown))
    else:
        headers = _HEADERS | ({"Options": "OPTIONS"} if any(each.options for each in shown) else {})
        rows = ([fields[name] for name in headers] for fields in map(_fields, shown))
        echo(text.table(tuple(headers.values()), rows))
        closed = dict.fromkeys(each.service for each in shown if each.in_maintenance)
        print_notes(
            f"{each} is in maintenance; `covey service maintenance off {each}` ends that" for each in closed
        )
        print_notes([*certificate_notes(shown), *notes])


async def _dns_notes(manager: ClusterClient) -> list[str]:
    cluster = await manager.cluster()
    if (records := cluster.address_records) is None or cluster.is_paused:
        return published_texts(cluster)
    return [
        *published_texts(cluster),
        *fault_texts(records, wanted_addresses(records, await manager.nodes())),
    ]


def certificate_notes(routes: Iterable[RouteDetail]) -> list[str]:
    """Give the CA's own words and the remedy, for which the table has no room, for the first few hosts."""
    problems = {each.host: each.certificate.problem for each in routes if each.certificate}
    texts = [f"certificate of {host}: {problem_text(each)}" for host, each in problems.items() if each]
    if len(texts) <= limits.conditions_shown_max:
        return texts
    return [
        *texts[: limits.conditions_shown_max],
        "more hosts have such problems; choose one with --filter host=HOST",
    ]


def _fields(each: RouteDetail) -> dict[str, str]:
    return {
        "URL": each.url,
        "Host": each.host,
        "Path": each.path,
        "Service": each.service,
        "Port": "-" if each.redirect_host else str(each.target_port),
        "Healthy": "-" if each.redirect_host else f"{each.healthy}/{each.desired}",
        "Options": ",".join(each.options),
        "Certificate": each.certificate_text(time.time_ns()),
    }
