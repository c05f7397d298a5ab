"""Accepts what Docker users type: other names of commands, `--flag=true`, `-p=80`, and flags that change nothing.

If the meaning is the same, it is accepted. Otherwise the error says what to use instead (`docker_words`).
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager

import click

from .compose_words import COMPOSE_FLAGS, COMPOSE_INSTEAD
from .docker_words import COMMANDS_HERE, FLAGS, INSTEAD, OF_CONTAINERS
from .help_layout import SectionedCommand, SectionedGroup

_ALSO = {"list": "ls", "remove": "rm", "up": "deploy", "down": "rm"}
_SAME_FLAG = {"--plan": "--dry-run", "--dry-run": "--plan"}
_TRUTH = {"true": True, "1": True, "t": True, "false": False, "0": False, "f": False}


class DockerCompatGroup(SectionedGroup):
    """A command group that accepts Docker's spelling."""

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Find a command by its name, or by Docker's alias for it. For others of Docker, say what to use instead."""
        command = self.find_command(ctx, cmd_name) or self.find_command(ctx, _ALSO.get(cmd_name, ""))
        typed = f"{ctx.info_name} {cmd_name}" if ctx.parent else cmd_name
        if command is None and (instead := INSTEAD.get(typed) or COMPOSE_INSTEAD.get(typed)):
            raise click.UsageError(f"There is no `covey {typed}`: {instead}.", ctx)
        return command

    def find_command(self, ctx: click.Context, name: str) -> click.Command | None:
        """Return the command with this name."""
        return super().get_command(ctx, name)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Find the command, and rewrite its arguments for click."""
        name, command, rest = super().resolve_command(ctx, args)
        if command is None or isinstance(command, click.Group | OneOffCommand):
            return name, command, rest
        group = name if name in FLAGS and self.name != "compose" else self.name or ""
        return name, command, normalized(command, rest, group)


class OneOffCommand(SectionedCommand):
    """A command that exits with the code of a container's command. So wrong usage is 125, as with `docker run`."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Read the arguments, in Docker's spelling too."""
        group = "compose" if ctx.parent and ctx.parent.command.name == "compose" else "run"
        with _usage_errors_of_run():
            return super().parse_args(ctx, args if ctx.resilient_parsing else normalized(self, args, group))

    def invoke(self, ctx: click.Context) -> object:
        """Run the command."""
        with _usage_errors_of_run():
            return super().invoke(ctx)


class _RunUsageError(click.UsageError):
    exit_code = 125


@contextmanager
def _usage_errors_of_run() -> Iterator[None]:
    try:
        yield
    except click.UsageError as error:
        raise _RunUsageError(error.format_message(), error.ctx) from error


def with_own_names(arguments: Sequence[str]) -> list[str]:
    """Rewrite `swarm init` to `init`, and `help service create` to `service create --help`."""
    if arguments[:1] == ["help"]:
        return [*with_own_names(arguments[1:]), "--help"]
    if len(arguments) > 1 and arguments[0] == "container" and arguments[1] in OF_CONTAINERS:
        return [OF_CONTAINERS[arguments[1]], *arguments[2:]]
    if arguments[:1] and arguments[0] in COMMANDS_HERE:
        return [*COMMANDS_HERE[arguments[0]].split(), *arguments[1:]]
    typed = " ".join(arguments[:2])
    if typed in COMMANDS_HERE:
        return [*COMMANDS_HERE[typed].split(), *arguments[2:]]
    if typed in INSTEAD and arguments[0] in INSTEAD:
        return [typed]  # no such group, but the error is about the command
    return list(arguments)


def normalized(command: click.Command, arguments: Sequence[str], group: str = "") -> list[str]:
    """Rewrite `--flag=true`, `-d=false` and `-p=80` for click. The arguments of the container do not change.

    A command that has `--plan` or `--dry-run` takes both.

    Raises UsageError for a value other than true and false, and for flags of Docker that Covey does not have, unless
    they change nothing.
    """
    options = {
        name: parameter
        for parameter in command.params
        if isinstance(parameter, click.Option)
        for name in (*parameter.opts, *parameter.secondary_opts)
    }
    anywhere = command.context_settings.get("allow_interspersed_args", command.allow_interspersed_args)
    written, rest = list[str](), list(arguments)
    while rest:
        word = rest.pop(0)
        if word == "--" or (not word.startswith("-") and not anywhere):
            return [*written, word, *rest]
        name, equals, value = word.partition("=")
        if name not in options and _SAME_FLAG.get(name) in options:
            name = _SAME_FLAG[name]
            word = name + equals + value
        option = options.get(name)
        if option is None and _is_ignored(group, name, value if equals else None, rest):
            continue
        if option is not None and option.is_flag and equals:
            written += _switch(name, option, value)
            continue
        if equals and not word.startswith("--") and _takes_next(options, name):
            word = name + value  # click takes all that follows the letter
        written.append(word)
        if rest and _takes_next(options, word):
            written.append(rest.pop(0))
    return written


def _is_ignored(group: str, flag: str, value: str | None, rest: list[str]) -> bool:
    """Return whether a flag of Docker changes nothing here, and take its value from `rest`. Refuse others of Docker."""
    known = COMPOSE_FLAGS if group == "compose" else FLAGS.get(group, {})
    found = known.get(flag) or known.get(flag.removesuffix("-add").removesuffix("-rm"))
    if found is None:
        return False
    separate = value is None and not found.is_switch
    given = "true" if found.is_switch and value is None else value or "".join(rest[:1])
    if given.partition("=")[0] in found.unused:
        click.echo(f"Note: {flag} {given} has no effect: {found.advice}", err=True)
    elif given.lower() not in found.harmless:
        raise click.UsageError(f"{flag}: {found.advice}")
    elif found.warns and given.lower() == "true":
        click.echo(f"Warning: {flag} has no effect: {found.advice}", err=True)
    if separate:
        rest.pop(0)
    return True


def _switch(flag: str, option: click.Option, value: str) -> list[str]:
    wanted = _TRUTH.get(value.lower())
    if wanted is None:
        raise click.UsageError(f"{flag}={value}: {value!r} is neither true nor false; use {flag} alone")
    if wanted:
        return [flag]
    others = option.opts if flag in option.secondary_opts else option.secondary_opts
    return [others[0]] if others else []


def _takes_next(options: Mapping[str, click.Option], word: str) -> bool:
    """Return whether the next word is the value of this option. Short options can be combined, as in `-qe NAME=VALUE`."""
    if word.startswith("--"):
        option = options.get(word)
        return option is not None and not option.is_flag
    letters = word[1:]
    for place, letter in enumerate(letters):
        option = options.get(f"-{letter}")
        if option is None or not option.is_flag:
            return option is not None and place == len(letters) - 1
    return False


def misplaced_option(command: click.Command, arguments: Sequence[str]) -> str | None:
    """Return an option of `command` after the image, if there is one: it was passed to the container by mistake."""
    names = {name for parameter in command.params for name in parameter.opts if name.startswith("--")}
    first = arguments[0].partition("=")[0] if arguments else ""
    return first if first in names else None
