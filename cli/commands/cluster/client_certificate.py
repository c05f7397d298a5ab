"""`covey cluster client-certificate`: certificates for people who operate the cluster from another machine."""

import time
from pathlib import Path

import click
from click import echo

from cli.app import run
from cli.options import EnumChoice, ParsedType, example, output_format_of_one
from cli.show.jsonable import formatted
from cli.show.templates import ListTemplate
from covey import limits
from covey.client import certificate_files
from covey.client.certificate_files import CertificateFiles
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.pipelines import issue_pipeline_certificate
from covey.errors import FailedPrecondition
from covey.identity import create_request, new_key
from covey.model.objects import ClientCertificate
from covey.model.quantity import age, duration_ns
from covey.model.states import ClientRole
from covey.wording import text

_DAY_NS = 24 * 3_600 * 1_000_000_000


@click.command(
    "client-certificate",
    epilog=example(
        "covey cluster client-certificate anna",
        "covey cluster client-certificate --expiry 720h --directory ~/.covey anna",
        "covey cluster client-certificate --role viewer dashboard",
        "covey cluster client-certificate --deploys shop shop-ci",
        "covey cluster client-certificate --revoke anna",
        "covey cluster client-certificate",
    ),
)
@click.argument("name", required=False)
@click.option(
    "--directory",
    type=click.Path(file_okay=False, path_type=Path),
    help="Directory for the files ca.pem, cert.pem and key.pem. [default: NAME]",
)
@click.option(
    "--expiry",
    "lifetime_ns",
    type=ParsedType("duration", duration_ns),
    help=f"Validity period, such as 720h. [default: {limits.client_certificate_days * 24}h; "
    f"with --deploys {limits.pipeline_certificate_days * 24}h]",
)
@click.option(
    "--role",
    type=EnumChoice(ClientRole),
    help="An operator may do everything. A viewer only reads, and gets no secrets, tokens or files. [default: operator]",
)
@click.option(
    "--deploys",
    "stack",
    metavar="STACK",
    help="Issue it for a CI pipeline, which can only read this stack and change its images.",
)
@click.option(
    "--revoke", is_flag=True, help="Revoke the certificate NAME at once, also for open connections."
)
@output_format_of_one
@click.pass_obj
def client_certificate(
    host: Host,
    name: str | None,
    directory: Path | None,
    lifetime_ns: int | None,
    role: ClientRole | None,
    stack: str | None,
    revoke: bool,
    form: str | ListTemplate,
) -> None:
    """Create a certificate for managing the cluster from another machine.

    Whoever has the files of an operator has full control of the cluster, like root on a manager. They work with
    `covey -H tcp://HOST` and with the docker command. Without NAME, list the certificates that are valid.
    """
    if stack is not None and (not stack or role is not None):
        raise click.UsageError("--deploys needs the name of a stack, and takes no --role")
    creating = any(each is not None for each in (directory, lifetime_ns, role, stack))
    if (revoke and creating) or (name is None and (revoke or creating)):
        raise click.UsageError(
            "use NAME with --directory, --expiry and --role or --deploys, NAME with --revoke, or nothing"
        )
    if name is None:
        _print_valid(host, form)
    elif revoke:
        _revoke(host, name)
    else:
        _create(host, name, directory or Path(name), lifetime_ns, role or ClientRole.OPERATOR, stack)


def _create(
    host: Host, name: str, directory: Path, lifetime_ns: int | None, role: ClientRole, stack: str | None
) -> None:
    async def work(reserved: Path) -> None:
        key = new_key()
        async with connect(host) as manager:
            wanted = name, create_request(key), lifetime_ns or 0
            certificate, root = await (
                issue_pipeline_certificate(manager, *wanted, stack)
                if stack
                else manager.issue_client_certificate(*wanted, role)
            )
            try:
                certificate_files.save(reserved, CertificateFiles(root, certificate, key))
            except OSError:
                await manager.revoke_client_certificate(name)
                raise

    try:
        with certificate_files.reserve(directory) as reserved:
            run(lambda: work(reserved))
    except OSError as error:
        raise FailedPrecondition(f"cannot write to {directory}: {error.strerror or error}") from error
    path = directory.absolute()
    may = (
        "has full control of the cluster"
        if role is ClientRole.OPERATOR
        else "can read settings, variables and logs"
    )
    if stack:
        may = f"can change the images of stack {stack}, and so can access its secrets and data"
    echo(f"{directory}: ca.pem, cert.pem and key.pem. Whoever has these files {may}.\n")
    echo("To use them on another machine, copy the directory there, and set:\n")
    echo(f"    export COVEY_HOST=tcp://MANAGER {certificate_files.VARIABLE}={path}")
    if not stack:
        echo("\nFor the docker command, if the manager has a docker-address:\n")
        echo(f"    export DOCKER_HOST=tcp://MANAGER:2376 DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH={path}")


def _revoke(host: Host, name: str) -> None:
    async def work() -> None:
        async with connect(host) as manager:
            await manager.revoke_client_certificate(name)
        echo(f"The client certificate {name} was revoked.")

    run(work)


def _print_valid(host: Host, form: str | ListTemplate) -> None:
    async def work() -> tuple[ClientCertificate, ...]:
        async with connect(host) as manager:
            return (await manager.cluster()).client_certificates

    now_ns = time.time_ns()
    valid = [each for each in run(work) if each.expires_at_ns > now_ns]
    rows = [
        (
            each.name,
            text.ago(each.created_at_ns, now_ns),
            f"in {age((each.expires_at_ns - now_ns) / 1e9)}",
            each.issued_by,
            f"deploys {each.stack}" if each.stack else each.role.name.lower(),
        )
        for each in valid
    ]
    echo(
        formatted(form, valid, lambda: text.table(("NAME", "CREATED", "EXPIRES", "ISSUED BY", "ROLE"), rows))
    )
