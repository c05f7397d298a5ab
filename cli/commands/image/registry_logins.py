"""`covey login` and `covey logout`: the cluster's logins at registries."""

import sys
import time

import click
from click import echo

from cli.app import as_usage_error, run
from cli.options import example, output_format_of_one
from cli.show.jsonable import formatted
from cli.show.templates import ListTemplate
from covey import limits
from covey.client.cluster import connect
from covey.client.host import Host
from covey.errors import InvalidArgument
from covey.io.text_files import decode_text
from covey.model.images.registries import registry_name
from covey.model.objects import RegistryLogin
from covey.model.specs import RegistryAuth
from covey.wording import text


@click.command(
    epilog=example(
        "covey login registry.example.com",
        "covey login -u ci --password-stdin registry.example.com < token",
        "covey login",
    )
)
@click.argument("registry", required=False)
@click.option("-u", "--username", "user", help="User name. [default: ask for it]")
@click.option("--password-stdin", is_flag=True, help="Read the password from standard input.")
@output_format_of_one
@click.pass_obj
def login(
    host: Host, registry: str | None, user: str | None, password_stdin: bool, form: str | ListTemplate
) -> None:
    """Log the whole cluster in to a registry.

    All nodes use the login to pull images, and managers to find them, for services without credentials of their own
    (--with-registry-auth). Logging in again replaces the password, and restarts no task.
    For Docker Hub, REGISTRY is docker.io.

    Without REGISTRY, list the registries with their users.
    """
    if registry is None:
        if user is not None or password_stdin:
            raise click.UsageError(
                "name the REGISTRY, such as registry.example.com; that of Docker Hub is docker.io"
            )
        _print_logins(host, form)
        return
    name = as_usage_error(lambda: registry_name(registry))
    if password_stdin and user is None:
        raise click.UsageError("--password-stdin needs the user name, too: -u USER")
    if not password_stdin and not sys.stdin.isatty():
        raise click.UsageError("there is no terminal to ask for the password; use --password-stdin")
    auth = as_usage_error(lambda: _read_credentials(name, user, password_stdin))

    async def work() -> None:
        async with connect(host) as manager:
            await manager.log_in_to_registry(name, auth)
        echo(f"The cluster is logged in to {name} as {auth.username}.")

    run(work)


def _read_credentials(registry: str, user: str | None, password_stdin: bool) -> RegistryAuth:
    if user is None:
        user = str(click.prompt(f"User at {registry}", err=True))
    if not password_stdin:
        return RegistryAuth(user, str(click.prompt("Password", hide_input=True, err=True)))
    most = limits.registry_password_bytes_max
    data = sys.stdin.buffer.read(most + 1)
    if len(data) > most:
        raise InvalidArgument(f"standard input has more than {most} bytes, too long for a password")
    password = decode_text(data, "the password on standard input").removesuffix("\n")
    if not password:
        raise InvalidArgument("standard input is empty; write the password to it")
    return RegistryAuth(user, password)


def _print_logins(host: Host, form: str | ListTemplate) -> None:
    async def work() -> tuple[RegistryLogin, ...]:
        async with connect(host) as manager:
            return (await manager.cluster()).registry_logins

    logins, now_ns = run(work), time.time_ns()
    shown = [
        {
            "registry": each.registry,
            "user": each.auth.username,
            "created": text.ago(each.created_at_ns, now_ns),
            "created_by": each.created_by,
        }
        for each in logins
    ]
    rows = [tuple(each.values()) for each in shown]
    echo(formatted(form, shown, lambda: text.table(("REGISTRY", "USER", "LOGGED IN", "BY"), rows)))


@click.command(epilog=example("covey logout registry.example.com"))
@click.argument("registry")
@click.pass_obj
def logout(host: Host, registry: str) -> None:
    """Remove the cluster's login at a registry. Images that nodes have stay there."""
    name = as_usage_error(lambda: registry_name(registry))

    async def work() -> None:
        async with connect(host) as manager:
            await manager.log_out_of_registry(name)
        echo(f"The cluster is logged out of {name}.")

    run(work)
