"""Chooses what to offer for the value of an argument or option, by the word that the help has for it."""

import re
from copy import copy
from typing import Any

import click
from click.shell_completion import CompletionItem

from cli.help_layout import command_sections

_KINDS = {
    "SERVICE": ("service",),
    "JOB": ("service",),
    "TASK": ("service", "one-off"),
    "ONE-OFF": ("one-off",),
    "NODE": ("node",),
    "STACK": ("stack",),
    "NETWORK": ("network",),
    "SECRET": ("secret",),
    "CONFIG": ("config",),
}
_FILES = {"FILE", "PATH", "DIRECTORY", "SRC", "DEST"}

WORDS = {
    **{f"{command} NAME": "ONE-OFF" for command in "stop start rm rename update pause unpause".split()},
    "network connect NAME": "ONE-OFF",
    "network disconnect NAME": "ONE-OFF",
    "inspect NAME": "TASK|NODE|NETWORK",
    "service create --depends-on": "SERVICE",
    "service update --depends-on-add": "SERVICE",
    "service update --depends-on-rm": "SERVICE",
    "service update --secret-rm": "SECRET",
    "service update --config-rm": "CONFIG",
    "compose --project-directory": "DIRECTORY",
    "compose --project-name": "STACK",
    "migrate export --save-image": "",  # a service of the swarm
    "migrate import STACK": "",  # a stack of the swarm
}
"""What a value is, where the help's word does not tell."""


def completing(command: click.Command, path: tuple[str, ...] = ()) -> click.Command:
    """Return a copy of a command whose parameters offer names and files. A plugin's command is left as it is."""
    if not getattr(command.callback, "__module__", "").startswith("cli."):
        return command
    made = _Group(command, path) if isinstance(command, click.Group) else copy(command)
    made.params = [copy(each) for each in command.params]
    for parameter in made.params:
        parameter.type = _value_type(parameter, path)
    return made


def _value_type(parameter: click.Parameter, path: tuple[str, ...]) -> click.ParamType[Any]:
    if isinstance(parameter.type, click.Choice | click.Path):
        return parameter.type
    if isinstance(parameter, click.Argument):
        key = word = re.sub(r"\.SLOT|[][.]", "", parameter.human_readable_name)
    else:
        key = max(parameter.opts, key=len)
        word = (parameter.metavar or parameter.type.name.upper()).removesuffix("[.SLOT]")
    word = WORDS.get(" ".join((*path, key)), word)
    choices = word.removesuffix("=REPLICAS").split("|")
    if _FILES.intersection(choices):
        return click.Path()
    kinds = {kind for each in choices for kind in _KINDS.get(each, ())}
    if path[:1] == ("compose",):
        kinds.discard("service")  # it takes the keys of its files, which are not the names in the cluster
    if path[:1] == ("service",):
        kinds.discard("one-off")
    return OfferedName(sorted(kinds), with_replicas=word.endswith("=REPLICAS")) if kinds else parameter.type


class OfferedName(click.ParamType[str]):
    """The name of an object in the cluster, of one of these `kinds`."""

    name = "name"

    def __init__(self, kinds: list[str], *, with_replicas: bool) -> None:
        self.kinds = kinds
        self._with_replicas = with_replicas

    def shell_complete(
        self, ctx: click.Context, param: click.Parameter, incomplete: str
    ) -> list[CompletionItem]:
        """Offer the names that begin with `incomplete`, except those that the line has already."""
        from .cluster_names import cluster_names  # here, because commands and flags need no client

        if (host := ctx.find_root().params.get("host")) is None:  # it is invalid
            return []
        given: tuple[str, ...] = (ctx.params.get(param.name or "") or ()) if param.nargs < 0 else ()
        names = [
            each
            for each in cluster_names(host, self.kinds)
            if each.startswith(incomplete) and each not in given
        ]
        if self._with_replicas and len(names) == 1:
            # After a single offer the shell would add a space. With two, it stops after the `=`.
            names = [f"{names[0]}=0", f"{names[0]}=1"]
        return [CompletionItem(each) for each in names]


class _Group(click.Group):
    """Takes the place of a group, and makes each command below it `completing` when the line names it."""

    def __init__(self, group: click.Group, path: tuple[str, ...]) -> None:
        super().__init__(group.name, context_settings=group.context_settings)
        self._group = group
        self._path = path

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        if not self._path and args[0] == "help":
            return self.resolve_command(ctx, args[1:]) if args[1:] else (None, None, [])
        name, command, rest = self._group.resolve_command(ctx, args)
        if command is None:
            ctx.fail(f"No such command {args[0]!r}.")
        return name, completing(command, (*self._path, command.name or "")), rest

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        rows = (row for rows in command_sections(click.Context(self._group)).values() for row in rows)
        commands = [CompletionItem(name, help=text) for name, text in rows if name.startswith(incomplete)]
        return [*commands, *super().shell_complete(ctx, incomplete)]
