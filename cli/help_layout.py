"""Lays out the help: options and commands under headings. Manual pages and the reference use the same sections."""

from collections.abc import Mapping
from textwrap import wrap
from typing import Any

import click

Headings = Mapping[str, str]
"""The headings of a help in their order, each with its options: long flags without `--`, separated by spaces.

`update-*` is a prefix, and `env` also means `--env-add` and `--env-rm`. An option stands at its first match.
"""

Sections = dict[str, list[tuple[str, str]]]
"""Each heading with its rows: what one types, and what it does."""

OTHER_OPTIONS = "Other options"

_MARGIN_COLUMNS = 2  # which click leaves free on the right


class SectionedCommand(click.Command):
    """A command that can have `headings`. Its help is long then, so the examples come before the options."""

    def __init__(self, *args: Any, headings: Headings | None = None, **settings: Any) -> None:
        super().__init__(*args, **settings)
        self.headings = headings or {}

    def format_help(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the help."""
        if not self.headings:
            super().format_help(ctx, formatter)
            return
        self.format_usage(ctx, formatter)
        self.format_help_text(ctx, formatter)
        formatter.write_paragraph()
        formatter.write_text(self.epilog or "")
        for heading, rows in option_sections(ctx).items():
            with formatter.section(heading):
                formatter.write_dl(rows)


class SectionedGroup(click.Group):
    """A group whose help never cuts the summary of a command. A summary that does not fit goes on in the next line."""

    def listed(self, ctx: click.Context) -> dict[str, click.Command]:
        """Return the commands as lists show them."""
        return {name: self.commands[name] for name in self.list_commands(ctx)}

    def heading_of(self, name: str) -> str:
        """Return the heading under which a command is listed."""
        return "Commands"

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the list of commands, with one column of summaries for all headings."""
        sections = command_sections(ctx)
        longest = max((len(name) for rows in sections.values() for name, _ in rows), default=0)
        for heading, rows in sections.items():
            with formatter.section(heading):
                for name, text in rows:
                    row = f"  {name:{longest}}  {text}"
                    lines = wrap(
                        row, formatter.width + _MARGIN_COLUMNS, subsequent_indent=" " * (longest + 4)
                    )
                    formatter.write("\n".join(lines) + "\n")


def summary(command: click.Command) -> str:
    """Return the `short_help` of a command, or else the whole first sentence of its help."""
    return command.get_short_help_str(len(command.help or "") + 1)


def command_sections(ctx: click.Context) -> Sections:
    """Return the commands below that of `ctx`, with their summaries."""
    group = ctx.command
    sections: Sections = {}
    if isinstance(group, SectionedGroup):
        for name, command in group.listed(ctx).items():
            if not command.hidden:
                sections.setdefault(group.heading_of(name), []).append((name, summary(command)))
    elif isinstance(group, click.Group):  # of a plugin
        found = {name: group.get_command(ctx, name) for name in group.list_commands(ctx)}
        sections["Commands"] = [
            (name, summary(each)) for name, each in found.items() if each and not each.hidden
        ]
    return sections


def option_sections(ctx: click.Context, *, with_help: bool = True) -> Sections:
    """Return the options of the command of `ctx`. Those that no heading names come last, as `--help` does."""
    command = ctx.command
    headings = command.headings if isinstance(command, SectionedCommand) else dict[str, str]()
    parameters = command.get_params(ctx) if with_help else command.params
    left = {each: heading_words(each) for each in parameters if isinstance(each, click.Option)}
    sections: Sections = {}
    for heading, patterns in (*headings.items(), (OTHER_OPTIONS if headings else "Options", "*")):
        for pattern in patterns.split():
            for option in [each for each, words in left.items() if matches(pattern, words)]:
                del left[option]
                if row := option.get_help_record(ctx):
                    sections.setdefault(heading, []).append(row)
    return sections


def heading_words(option: click.Parameter) -> set[str]:
    """Return the words by which `Headings` can name an option."""
    flags = {flag.removeprefix("--") for flag in option.opts}
    return flags | {flag.removesuffix("-add").removesuffix("-rm") for flag in flags}


def matches(pattern: str, words: set[str]) -> bool:
    """Return whether an entry of `Headings` names the option that has these `heading_words`."""
    return any(word.startswith(pattern[:-1]) for word in words) if pattern.endswith("*") else pattern in words
