"""Option types for click that use `covey.parse`, and options that many commands share."""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from enum import IntEnum
from typing import Any, TypeVar

import click

from covey import gotemplate
from covey.client.host import Staleness
from covey.errors import Refused
from covey.model.quantity import age, plural
from covey.wording.text import enum_text

from .show.templates import list_template

Filters = tuple[tuple[str, str], ...]  # the keys and values of `--filter KEY=VALUE`, in order

F = TypeVar("F", bound=Callable[..., Any])

_NUMBER = re.compile(r"[+-]?[0-9]{1,18}")
_ALL_MUST_MATCH = frozenset(("label", "label!", "node.label", "until"))


class ParsedType(click.ParamType[Any]):
    """A parameter that a function of `covey.parse` reads. Its errors become usage errors."""

    def __init__(self, name: str, read: Callable[[str], Any]) -> None:
        self.name = name
        self._read = read

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Parse `value`, unless it is a default, which has been parsed before."""
        if not isinstance(value, str):
            return value
        try:
            return self._read(value)
        except Refused as error:
            self.fail(str(error), param, ctx)


class BoundedInt(click.ParamType[int]):
    """A whole number with a minimum and a maximum."""

    name = "number"

    def __init__(self, least: int, most: int) -> None:
        self._least = least
        self._most = most

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> int:
        """Parse the number. Raises a usage error if it is invalid, too small or too large."""
        if isinstance(value, int):
            return value
        text = str(value)
        if not _NUMBER.fullmatch(text) or not self._least <= int(text) <= self._most:
            self.fail(f"{text!r} is not a whole number from {self._least} to {self._most}", param, ctx)
        return int(text)


class OutputFormat(click.Choice[Any]):
    """The output format: one of the choices, or a Go template, which is anything with `{{`."""

    def __init__(self, choices: Sequence[str], parse: Callable[[str], Any]) -> None:
        super().__init__(choices)
        self._parse = parse

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Return the choice, or the parsed template."""
        if "{{" not in str(value):
            return super().convert(value, param, ctx)
        try:
            return self._parse(value)
        except Refused as error:
            self.fail(str(error), param, ctx)

    def get_metavar(self, param: click.Parameter, ctx: click.Context) -> str:
        """Return what help shows as the value."""
        return f"[{'|'.join(map(str, self.choices))}|TEMPLATE]"


class EnumChoice(click.Choice[str]):
    """One member of an enumeration, by its name as Docker writes it (`stop-first`)."""

    def __init__(self, enumeration: type[IntEnum], without: IntEnum | None = None) -> None:
        self._members = {enum_text(member): member for member in enumeration if member is not without}
        super().__init__(list(self._members), case_sensitive=False)

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Return the member of the enumeration."""
        if isinstance(value, IntEnum):
            return value
        return self._members[super().convert(value, param, ctx)]


def enum_texts(enumeration: type[IntEnum]) -> tuple[str, ...]:
    """Return all members of an enumeration as users write them."""
    return tuple(enum_text(member) for member in enumeration)


def given_options(options: Mapping[str, Any]) -> dict[str, Any]:
    """Return only the options that the user gave. For others, click has None, or () if they can be repeated."""
    return {name: value for name, value in options.items() if value is not None and value != ()}


def example(*lines: str) -> str:
    """Return the epilog of a command's help."""
    return "\b\n" + plural(len(lines), "Example:", "Examples:") + "".join(f"\n  {line}" for line in lines)


def several(*options: Callable[[Any], Any]) -> Callable[[F], F]:
    """Join options to one decorator, for commands that share them."""

    def add(command: F) -> F:
        for option in reversed(options):
            command = option(command)
        return command

    return add


def filters(known: str, *, short: bool = True, **values: Iterable[str]) -> Callable[[F], F]:
    """Add `--filter`. `known` has the keys, separated by spaces, and `values` the possible values of some keys.

    `short` is False where -f has another meaning.
    """
    keys, several = known.split(), "Several values of one key are alternatives."
    if not _ALL_MUST_MATCH.isdisjoint(keys):
        is_all = _ALL_MUST_MATCH.issuperset(keys)
        several = "All filters must match." if is_all else f"{several[:-1]}, but all labels must match."
    from_text = ParsedType("filter", lambda text: _filter(text, tuple(keys), values))
    return click.option(
        *(("-f",) if short else ()),
        "--filter",
        "filters",
        type=from_text,
        multiple=True,
        metavar="KEY=VALUE",
        help=f"Select only what matches. Keys: {known.replace(' ', ', ')}. {several}",
    )


def _filter(text: str, known: tuple[str, ...], values: Mapping[str, Iterable[str]]) -> tuple[str, str]:
    key, equals, value = text.partition("=")
    if not equals or key not in known:
        raise Refused(f"{text!r} is not a filter: write KEY=VALUE; the keys are {', '.join(known)}")
    choices = tuple(values.get(key.replace("-", "_"), ()))
    if choices and value.lower() not in choices:
        raise Refused(f"{text!r}: unknown {key} {value!r}; use one of {', '.join(choices)}")
    return key, value.lower() if choices else value


def matches_filters(
    filters: tuple[tuple[str, str], ...], values: Mapping[str, Callable[[str], bool]]
) -> bool:
    """Return whether an object matches: it has all labels, and one of the values of each other key, as in Docker."""
    wanted: dict[str, list[str]] = {}
    for key, value in filters:
        wanted.setdefault(key, []).append(value)
    return all(
        (all if key in _ALL_MUST_MATCH else any)(map(values[key], choices)) for key, choices in wanted.items()
    )


def has_label(labels: Mapping[str, str]) -> Callable[[str], bool]:
    """Return a function that checks whether the labels contain `KEY` or `KEY=VALUE`."""

    def is_there(text: str) -> bool:
        key, equals, value = text.partition("=")
        return key in labels and (not equals or labels[key] == value)

    return is_there


quiet_ids = click.option("-q", "--quiet", is_flag=True, help="Print only the ids, one per line.")


def _output_format(
    *flags: str, parse: Callable[[str], Any] = list_template, such_as: str = "'{{json .}}'"
) -> Callable[[F], F]:
    return click.option(
        *flags,
        "--format",
        "form",
        type=OutputFormat(["table", "json"], parse),
        default="table",
        show_default=True,
        help=f"Output format: a table, a JSON array, or a Go template such as {such_as}.",
    )


output_format = _output_format(such_as="'{{.Name}}' or 'table {{.Name}}'")
output_format_of_one = _output_format("-f")
"""For commands without `--filter`, to which `-f` belongs elsewhere."""
output_format_of_host = _output_format("-f", parse=gotemplate.parse)
"""For `info` and `version`, whose templates have no headers, as in Docker."""


def inspect_options(command: F) -> F:
    """Add the output options of an `inspect` command: one JSON array, or text for people."""
    form = click.option(
        "-f",
        "--format",
        "form",
        type=OutputFormat(["json"], gotemplate.parse),
        default="json",
        help="Output format: JSON, or a Go template over Docker's fields, such as '{{.Spec.Name}}'.",
    )
    return click.option(
        "--pretty", "readable", is_flag=True, help="Print the details in a readable form instead of JSON."
    )(form(command))


no_trunc = click.option("--no-trunc", is_flag=True, help="Do not shorten ids and messages.")

no_resolve = click.option("--no-resolve", is_flag=True, help="Print ids instead of names.")

detach = click.option(
    "-d",
    "--detach",
    is_flag=True,
    help="Return at once instead of waiting for the service to converge.",
)


def _stale(ctx: click.Context, _parameter: click.Parameter, wanted: bool) -> None:
    if not wanted:
        return
    reading = Staleness()
    ctx.obj = replace(ctx.obj, stale=reading)
    ctx.call_on_close(lambda: _tell_age(reading.age_ms))


def _tell_age(age_ms: int | None) -> None:
    if age_ms is not None:
        known = age(age_ms / 1000) if age_ms < 1000 else f"up to {age(age_ms / 1000)}"
        old = "of unknown age" if age_ms < 0 else f"{known} old"
        click.echo(f"Note: this data is {old}; the manager did not ask the others.", err=True)


stale = click.option(
    "--stale",
    is_flag=True,
    expose_value=False,
    callback=_stale,
    help="Answer from this manager's own data, which may be outdated. Works without a quorum.",
)
