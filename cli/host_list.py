"""A `COVEY_HOST` with several managers: one is chosen just before a command runs, and the command stays with it."""

import re
from collections.abc import Sequence
from copy import copy
from dataclasses import replace
from typing import Any

import click

from covey.client.host import DEFAULT_HOST, Host
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, Refused, Unavailable

from .api_calls import run

_ON_THIS_MACHINE = frozenset({"system dial-stdio", "system install"})
ON_ONE_HOST = _ON_THIS_MACHINE | frozenset(
    {"init", "join", "leave", "unlock", "node set-address"}
    | {"cluster recover", "cluster restore", "cluster set-store"}
)
"""The commands that act on the host itself, so that it must not depend on which one answers."""

WITHOUT_MANAGER = frozenset({"completion", "compose config", "dev", "stack config"})

_HOSTS = "covey.hosts"
_SEPARATOR = re.compile(r",\s*(?=\w+://)")  # the path of a socket may have a comma


def read_hosts(ctx: click.Context, text: str) -> Host:
    """Read `COVEY_HOST`, and return its first host. If it has several, the context keeps them."""
    parts = _SEPARATOR.split(text)
    if wrong := next((each for each in parts if "," in each and not each.startswith("unix:")), None):
        raise InvalidArgument(
            f"COVEY_HOST: {wrong!r} is not a list of addresses; write it like ssh://root@m1,ssh://root@m2"
        )
    hosts = [Host.parse(each) for each in parts]
    if hosts[1:]:
        ctx.meta[_HOSTS] = hosts
    return hosts[0]


def require_one_host(what: str, *, is_local: bool = False) -> None:
    """Refuse `what` if the running command was given several hosts. What `is_local` works on no other machine."""
    ctx = click.get_current_context(silent=True)
    if ctx is not None and (hosts := ctx.meta.get(_HOSTS)):
        host = (
            next((each for each in hosts if not each.remote), Host.parse(DEFAULT_HOST))
            if is_local
            else hosts[0]
        )
        one = host.remote.by_ssh if host.remote else _address(host)  # TCP reaches only the manager
        where = "run it on the host that you mean" if is_local else "name one"
        raise click.UsageError(
            f"{what}, but COVEY_HOST names {len(hosts)} hosts; {where}, as in `covey -H {one} ...`"
        )


def choosing_host(ctx: click.Context, command: click.Command) -> click.Command:
    """Return a command that chooses its manager first. Its help and its usage errors need none."""
    if _HOSTS not in ctx.meta:
        return command

    if isinstance(command, click.Group):
        return _choosing_in_group(command)

    def callback(*args: Any, **options: Any) -> Any:
        _choose(click.get_current_context())
        return command.callback(*args, **options) if command.callback else None

    changed = copy(command)
    changed.callback = callback
    return changed


def _choosing_in_group(group: click.Group) -> click.Group:
    def resolve(ctx: click.Context, args: list[str]) -> tuple[str | None, click.Command | None, list[str]]:
        name, command, rest = group.resolve_command(ctx, args)
        return name, command and choosing_host(ctx, command), rest

    changed = copy(group)  # groups have several classes, so the copy gets the method, and no subclass
    changed.resolve_command = resolve  # type: ignore[method-assign]
    return changed


def _choose(ctx: click.Context) -> None:
    name = _command_name(ctx)
    if name == "cluster recover" and ctx.params["login"]:  # the listed hosts are the lost ones
        return
    if name in ON_ONE_HOST:
        require_one_host(f"`covey {name}` acts on the host itself", is_local=name in _ON_THIS_MACHINE)
    if WITHOUT_MANAGER.isdisjoint((name, name.partition(" ")[0])):
        found = run(lambda: _first_answering(ctx.meta[_HOSTS]))
        ctx.obj = replace(ctx.obj, daemon_socket=found.daemon_socket, remote=found.remote)


def _command_name(ctx: click.Context) -> str:
    return f"{_command_name(ctx.parent)} {ctx.command.name}".lstrip() if ctx.parent else ""


async def _first_answering(hosts: Sequence[Host]) -> Host:
    """Ask one after the other, since ssh may prompt. A manager without a quorum is taken only if none has one."""
    passed_over, cut_off = list[str](), list[Host]()
    for host in hosts:
        try:
            if await _has_quorum(host):
                break
            cut_off.append(host)
            reason = "it has no quorum"
        except CoveyError as error:
            reason = str(error)
        passed_over.append(_named(host, reason))
    else:
        if not cut_off:
            raise Unavailable("\n  ".join(["no manager in COVEY_HOST answers:", *passed_over]))
        host = cut_off[0]
    if earlier := passed_over[: hosts.index(host)]:
        click.echo(f"Note: using {_address(host)} instead of {', and of '.join(earlier)}", err=True)
    return host


async def _has_quorum(host: Host) -> bool:
    from covey.client.cluster import connect  # here, because help and shell completion do not need it

    async with connect(host) as cluster:
        try:
            return (await cluster.status()).has_quorum
        except FailedPrecondition:
            raise
        except Refused:  # it answers, but not this question: the certificate of a pipeline may not ask it
            return True


def _named(host: Host, reason: str) -> str:
    """Return one line that begins with the address. The errors of ssh have it already."""
    return f"{_address(host)}: " + " ".join(word for word in reason.split() if word != f"{_address(host)}:")


def _address(host: Host) -> str:
    return str(host.remote or f"unix://{host.daemon_socket}")
