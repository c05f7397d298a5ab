"""Hides the values of variables in plans and histories, which get pasted into reviews and logs. Pure.

Specs do not say which of their texts came from a variable. So the values that variables have are looked for in free
texts such as commands, and passwords are also recognized by their place: in a URL, or after a name that marks one.
"""

import re
import shlex
from collections.abc import Iterable, Iterator
from difflib import SequenceMatcher
from urllib.parse import quote

from msgspec.structs import replace

from covey.model.difference import HIDDEN, FieldChange
from covey.model.specs import ServiceSpec
from covey.model.templates.credentials import names_credential

_FREE_TEXTS = ("entrypoint", "args", "health-cmd", "backup-command", "label", "container-label", "log-opt")
_EMPTY = '""'
_SWITCH = re.compile(r"true|false|yes|no|on|off|none|null|.?", re.IGNORECASE)
_COMMON = re.compile(r".{1,3}|[0-9.]{1,5}", re.DOTALL)
_UNIQUE_CHARS, _UNIQUE_CREDENTIAL_CHARS = 8, 4  # shorter values count only as whole words
_UNIQUE_IN_MESSAGE_CHARS = 12  # the password `postgres` is no part of the name `shop_postgres`
_IN_URL = re.compile(r"://[^\s:/@]*:(\S+)@")
_BEARER = re.compile(r"\bBearer ([^\s'\"$]+)")
_BY_NAME = re.compile(
    r"""(?<![\w.-])(?=(?:([\w.-]++)(?:=|: )|(-[\w.-]++) (?!-))(?!["']?\$[A-Za-z_({])('[^']+'|"[^"]+"|[^\s'"]+))"""
)
_SPACES = re.compile(r"(\s+)")


def may_hold_values(path: str) -> bool:
    """Return whether the field of a change is a variable, or a text into which people put those."""
    field, _, key = path.partition(" ")
    return field == "env" or (field in _FREE_TEXTS and not key.startswith("com.docker."))


class HiddenValues:
    """The values in some services, in changes of them, and of the `variables` of their files."""

    def __init__(
        self,
        specs: Iterable[ServiceSpec],
        changes: Iterable[FieldChange] = (),
        variables: Iterable[tuple[str, str]] = (),
    ) -> None:
        self._credentials, self._others = set[str](), set[str]()
        for name, value in {*variables, *(each for spec in specs for each in _texts_of(spec))}:
            self._learn(name, value)
        for change in (each for each in changes if may_hold_values(each.path)):
            field, _, key = change.path.partition(" ")
            for text in {change.before, change.after} - {_EMPTY}:
                self._learn(key if field == "env" or names_credential(key) else "", text)

    def _learn(self, name: str, text: str) -> None:
        """Note the value of a variable, and the passwords in it. A text without a name is no variable."""
        found = [(each, self._credentials) for each in _credentials_in(text)]
        if names_credential(name):
            found.append((text, self._credentials))
        elif name and not _COMMON.fullmatch(text):
            found.append((text, self._others))
        for value, values in found:
            if not _SWITCH.fullmatch(value):
                values.update((value, value.replace("'", "'\"'\"'"), quote(value, safe="", errors="replace")))

    def in_changes(self, changes: Iterable[FieldChange]) -> tuple[FieldChange, ...]:
        """Return changes without the values. That a value is new, empty or removed is still shown."""
        return tuple(map(self._in_change, changes))

    def in_message(self, text: str) -> str:
        """Return a sentence without the credentials. Other values stay: they are often the names of services."""
        credentials = {*self._credentials, *_credentials_in_urls(text)}
        return _without(text, _spans(text, credentials, _UNIQUE_IN_MESSAGE_CHARS))

    def _in_change(self, change: FieldChange) -> FieldChange:
        (field, _, key), sides = change.path.partition(" "), (change.before, change.after)
        if not may_hold_values(change.path):
            return change
        if field == "env" or names_credential(key):
            before, after = (text if text in ("", _EMPTY) else HIDDEN for text in sides)
        else:
            before, after = map(self._in_text, sides)
            before = _without_replaced(before, after)
        return replace(change, before=before, after=after)

    def _in_text(self, text: str) -> str:
        credentials = _spans(text, self._credentials, _UNIQUE_CREDENTIAL_CHARS)
        return _without(text, (*credentials, *_spans(text, self._others, _UNIQUE_CHARS)))


def _texts_of(spec: ServiceSpec) -> Iterator[tuple[str, str]]:
    container = spec.task.container
    for variable in container.env:
        name, _, value = variable.partition("=")
        yield name, value
    for words in (container.command, container.args, container.health.test if container.health else ()):
        yield "", shlex.join(words)


def _credentials_in_urls(text: str) -> Iterator[str]:
    return (found[1] for found in _IN_URL.finditer(text))


def _credentials_in(text: str) -> Iterator[str]:
    yield from _credentials_in_urls(text)
    yield from (found[1] for found in _BEARER.finditer(text))
    named = (found for found in _BY_NAME.finditer(text) if names_credential(found[1] or found[2]))
    yield from (found[3].strip("'\"") for found in named)


def _spans(text: str, values: Iterable[str], unique_chars: int) -> Iterator[tuple[int, int]]:
    for value in values:
        if value and value in text:
            pattern = re.escape(value) if len(value) >= unique_chars else rf"(?<!\w){re.escape(value)}(?!\w)"
            yield from (found.span() for found in re.finditer(pattern, text))


def _without(text: str, spans: Iterable[tuple[int, int]]) -> str:
    pieces, at = list[str](), 0
    for start, end in sorted(spans):
        if start > at or not pieces:
            pieces += (text[at:start], HIDDEN)
        at = max(at, end)
    return "".join((*pieces, text[at:]))


def _without_replaced(before: str, after: str) -> str:
    """Hide the words that a hidden value takes the place of. The files no longer know a variable's earlier value."""
    if HIDDEN not in after:
        return before
    pieces, new = _SPACES.split(before), after.split()
    for kind, start, end, first, last in SequenceMatcher(None, pieces[::2], new).get_opcodes():
        if kind == "replace" and any(HIDDEN in word for word in new[first:last]):
            for at in range(2 * start, 2 * end, 2):
                if pieces[at] and HIDDEN not in pieces[at]:
                    name = new[first].partition(HIDDEN)[0]
                    pieces[at] = name + HIDDEN if pieces[at].startswith(name) else HIDDEN
    return "".join(pieces)
