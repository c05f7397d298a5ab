"""`covey route ca`, `renew` and `acme`: where the certificates of routes come from."""

import time
from pathlib import Path

import click
from click import echo

from cli.app import as_usage_error, print_warnings, run
from cli.docker_compat import DockerCompatGroup
from cli.options import example, output_format_of_one
from cli.show.jsonable import formatted
from cli.show.templates import ListTemplate
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.route_certificates import RouteCertificates
from covey.model.cluster.pause import pause_words
from covey.model.objects import AcmeSettings
from covey.model.route_certificates import AcmeRegistration, DnsChallenges
from covey.parse import routes
from covey.wording import text

from ..cluster.ca import read_pem

_FILE = click.Path(dir_okay=False, path_type=Path)


@click.command("ca", epilog=example("covey route ca > root.pem"))
@click.pass_obj
def ca(host: Host) -> None:
    """Show the root certificate of routes that do not use ACME.

    Clients that trust it accept those routes: curl --cacert root.pem. It is not the root of the nodes.
    """

    async def work() -> None:
        async with connect(host) as manager:
            echo(await RouteCertificates(manager.channel).root(), nl=False)

    run(work)


@click.command("renew", epilog=example("covey route renew shop.example.com"))
@click.argument("name", metavar="HOST")
@click.pass_obj
def renew(host: Host, name: str) -> None:
    """Get a new key and certificate for a host now.

    Certificates are renewed without this. Use it after you have fixed the cause of a failed order, or if a key has
    leaked. Each use counts against the CA's rate limits.
    """
    name = as_usage_error(lambda: routes.route(name).host)

    async def work() -> None:
        async with connect(host) as manager:
            await RouteCertificates(manager.channel).renew(name)
        echo(f"{name} gets a new certificate; `covey route ls` shows the result.")

    run(work)


@click.group("acme", cls=DockerCompatGroup)
def acme() -> None:
    """Get the certificates of routes from an ACME CA, such as Let's Encrypt."""


@acme.command(
    "enable",
    epilog=example("covey route acme enable --directory https://ca.example.com/directory --agree-tos"),
)
@click.option(
    "--directory",
    required=True,
    metavar="URL",
    help="The CA's directory. That of Let's Encrypt is https://acme-v02.api.letsencrypt.org/directory.",
)
@click.option(
    "--agree-tos", is_flag=True, help="Agree to the CA's terms. Without it, their address is shown."
)
@click.option(
    "--email",
    default="",
    help="Contact of the account, for a CA that requires one. Let's Encrypt ignores it.",
)
@click.option(
    "--ca-file", type=_FILE, help="PEM file with the root of the CA's server. [default: the leader's roots]"
)
@click.option("--eab-key-id", default="", help="Key id of an external account binding.")
@click.option("--eab-key-file", type=_FILE, help="File with the key of --eab-key-id, in base64url.")
@click.option(
    "--dns",
    metavar="SECRET",
    help="Secret with DNS zones and their credentials, or none. Their hosts, also wildcards, "
    "are validated by DNS. [default: as before]",
)
@click.pass_obj
def enable(
    host: Host,
    *,
    directory: str,
    agree_tos: bool,
    email: str,
    ca_file: Path | None,
    eab_key_id: str,
    eab_key_file: Path | None,
    dns: str | None,
) -> None:
    """Register at a CA, and order the certificates of all routes there.

    Each host outside the zones of --dns must point at the cluster, whose port 80 the CA must reach. Hosts with a
    certificate from a secret keep it until it expires, unless the secret has the label
    covey.route-certificate=until-acme.

    Run it again to change the settings; with another directory, all certificates are ordered again.
    """
    if dns == "":  # as from a variable that is not set
        raise click.UsageError("--dns is empty; give the name of a secret, or none")

    async def work() -> None:
        ca_pem = read_pem("--ca-file", ca_file)
        eab_key = read_pem("--eab-key-file", eab_key_file, "the key as the CA shows it").strip()
        wanted = AcmeRegistration(
            directory.strip(),
            ca_pem,
            email.strip(),
            agree_tos,
            eab_key_id.strip(),
            eab_key,
            "" if dns == "none" else dns,
        )
        async with connect(host) as manager:
            settings = await RouteCertificates(manager.channel).enable_acme(wanted)
            zones = (await RouteCertificates(manager.channel).dns_challenges()).zones
            if zones and (pause := pause_words(await manager.cluster())):
                print_warnings(["; ".join(pause)])
        echo(
            f"ACME is on. You have agreed to the CA's terms{settings.terms_url and f' at {settings.terms_url}'}."
        )
        if zones:
            echo(f"Hosts in {', '.join(zones)} are validated by DNS.")
        echo("Certificates are ordered in the background; `covey route ls` shows them.")

    run(work)


@acme.command("disable", epilog=example("covey route acme disable"))
@click.pass_obj
def disable(host: Host) -> None:
    """Stop ordering certificates, and forget the account.

    The CA's certificates are used until they expire. Then the cluster's root for routes signs.
    """

    async def work() -> None:
        async with connect(host) as manager:
            await RouteCertificates(manager.channel).disable_acme()
        echo("ACME is off. Certificates from the CA are used until they expire.")

    run(work)


@acme.command(
    "show",
    short_help="Show the CA, the account and the DNS settings.",
    epilog=example("covey route acme show"),
)
@output_format_of_one
@click.pass_obj
def show(host: Host, form: str | ListTemplate) -> None:
    """Show the CA, the account, who has agreed to the terms, and the zones and records in DNS."""

    async def work() -> tuple[tuple[AcmeSettings, str] | None, DnsChallenges]:
        async with connect(host) as manager:
            certificates = RouteCertificates(manager.channel)
            return await certificates.acme(), await certificates.dns_challenges()

    found, dns = run(work)
    settings, account = found or (AcmeSettings(), "")
    shown = {
        "enabled": found is not None,
        "directory": settings.directory_url,
        "account": account,
        "email": settings.email,
        "terms": settings.terms_url,
        "agreed_by": settings.agreed_by,
        "agreed_at": text.date(settings.agreed_at_ns),
        "dns_secret": dns.secret,
        "dns_zones": list(dns.zones),
        "dns_records": list(dns.records),
    }
    lines = (
        f"Directory: {settings.directory_url}",
        f"Account:   {account}",
        f"E-mail:    {settings.email or 'none'}",
        f"Terms:     {settings.terms_url or 'not named by the CA'}",
        f"Agreed:    {text.ago(settings.agreed_at_ns, time.time_ns())} by {settings.agreed_by}",
        f"DNS zones: {', '.join(dns.zones)} (secret {dns.secret})" if dns.secret else "DNS zones: none",
    )
    off = "ACME is off; `covey route acme enable` turns it on."
    records = [f"Record:    {each}" for each in dns.records]
    echo(formatted(form, [shown], lambda: "\n".join([*(lines if found else [off]), *records])))
