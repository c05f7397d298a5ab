"""Hides the values of variables in plans and histories, which get pasted into reviews and logs. Pure.

Specs do not say which of their texts came from a variable. So free texts, such as commands, are hidden as a whole. Only
a deploy has the files: it looks for the values of their variables, and also recognizes passwords by their place, in a
URL or after a name that marks one.

Switches such as `true` are shown, and in a deploy also short values such as `8080` that are no credentials. Of the
earlier text, a deploy hides each word that the new one does not show. The values of a volume's labels and mount options
stay hidden even with `--show-values`.
"""

import re
import shlex
from collections.abc import Iterable, Iterator
from urllib.parse import quote

from msgspec.structs import replace

from covey.model.difference import HIDDEN, NO_CHECK, FieldChange
from covey.model.specs import ServiceSpec
from covey.model.templates.credentials import credentials_in, names_credential, passwords_in_urls

_FREE_TEXTS = ("entrypoint", "args", "health-cmd", "backup-command", "label", "container-label", "log-opt")
_EMPTY = '""'
_SWITCH = re.compile(r"true|false|yes|no|on|off|none|null|.?", re.IGNORECASE)
_COMMON = re.compile(r".{1,3}|[0-9.]{1,5}", re.DOTALL)
_UNIQUE_CHARS, _UNIQUE_CREDENTIAL_CHARS = 8, 4  # shorter values count only as whole words
_UNIQUE_IN_MESSAGE_CHARS = 12  # the password `postgres` is no part of the name `shop_postgres`
_WORD = re.compile(r"\S+")


def may_hold_values(path: str) -> bool:
    """Return whether the field of a change is a variable, or a text into which people put those."""
    field, _, key = path.partition(" ")
    return field == "env" or (field in _FREE_TEXTS and not key.startswith("com.docker."))


def without_values(changes: Iterable[FieldChange]) -> tuple[FieldChange, ...]:
    """Return changes without any text that may hold a value. That one is new, empty or removed is still shown."""
    return tuple(
        replace(each, before=_as_a_whole(each.path, each.before), after=_as_a_whole(each.path, each.after))
        for each in changes
    )


def _is_value(path: str) -> bool:
    field, _, key = path.partition(" ")
    return field == "env" or names_credential(key)


def _as_a_whole(path: str, text: str) -> str:
    is_switch = not _is_value(path) and (text == NO_CHECK or _SWITCH.fullmatch(text))
    return text if text in ("", _EMPTY) or is_switch or not may_hold_values(path) else HIDDEN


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
        found = [(each, self._credentials) for each in credentials_in(text)]
        if names_credential(name):
            found.append((text, self._credentials))
        elif name and not _COMMON.fullmatch(text):
            found.append((text, self._others))
        for value, values in found:
            if not _SWITCH.fullmatch(value):
                values.update((value, value.replace("'", "'\"'\"'"), quote(value, safe="", errors="replace")))

    def in_changes(self, changes: Iterable[FieldChange]) -> tuple[FieldChange, ...]:
        """Return the changes that the files make, without the values."""
        return tuple(map(self._in_change, changes))

    def in_message(self, text: str) -> str:
        """Return a sentence without the credentials. Other values stay: they are often the names of services."""
        credentials = {*self._credentials, *passwords_in_urls(text)}
        return _without(text, _spans(text, credentials, _UNIQUE_IN_MESSAGE_CHARS))

    def _in_change(self, change: FieldChange) -> FieldChange:
        (whole,) = without_values([change])
        if _is_value(change.path) or not may_hold_values(change.path):
            return whole
        after = self._in_text(change.after)
        before = _only_words_of(after, change.before) if whole.before == HIDDEN else whole.before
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


def _only_words_of(after: str, before: str) -> str:
    """Hide the words that the new text does not show. The files no longer know the earlier variables."""
    shown = set(after.split())
    hidden = _WORD.sub(lambda word: word[0] if word[0] in shown else HIDDEN, before)
    return re.sub(rf"{re.escape(HIDDEN)}(\s+{re.escape(HIDDEN)})+", HIDDEN, hidden)
