"""Reads values of the tree as what they should be: text, numbers, lists, structs.

Each function takes a `StackItem`, and raises `InvalidArgument` for a wrong one. Whoever reads a list or a map notes the
errors of its entries with their places, and goes on with the next entry.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from difflib import get_close_matches
from posixpath import join, normpath
from typing import Any, TypeVar

from msgspec import Struct

from covey.errors import InvalidArgument
from covey.model.quantity import duration_ns, size_bytes
from covey.parse.labelled_options import ACCESS_OPTIONS, PROTECTING_OPTIONS, option_like

from .problems import Path, Place, Problems
from .scalars import as_text
from .stack import Bytes, FileMode, Nanoseconds
from .stray_limits import holds_anchor, value_for
from .tree import YamlNode
from .variable_sources import VariableSources

T = TypeVar("T")
S = TypeVar("S", bound=Struct)

_NUMBER = re.compile(r"[-+]?[0-9]{1,18}")
_TRUTH = {
    **dict.fromkeys(("y", "yes", "true", "on"), True),
    **dict.fromkeys(("n", "no", "false", "off"), False),
}


@dataclass(frozen=True, slots=True)
class Scope:
    """What the values of one file need from outside: the folder of relative paths, and variables."""

    problems: Problems
    directory: str
    variables: VariableSources

    def absolute(self, path: str) -> str:
        """Return a path as seen from the folder of the stack file. An absolute one stays as it is; `~` is the home."""
        if path.startswith("~"):
            path = self.variables.shell.get("HOME", "~") + path[1:]
        if path.startswith("/"):
            return path
        self.problems.size_of_stack.add(chars=len(self.directory))
        return normpath(join(self.directory, path))


@dataclass(frozen=True, slots=True)
class StackItem:
    """A value with its path and place."""

    node: YamlNode
    path: Path
    scope: Scope

    @property
    def problems(self) -> Problems:
        """Return where problems are noted."""
        return self.scope.problems

    @property
    def place(self) -> Place:
        """Return where the value stands."""
        return self.node.place

    def warn(self, message: str, *, is_risk: bool = False) -> None:
        """Warn of this value."""
        self.problems.warn(self.place, self.path, message, is_risk=is_risk)

    def refuse(self, message: str) -> None:
        """Refuse this value, which can be neither honoured nor ignored."""
        self.problems.refuse(self.place, self.path, message)

    def ignore(self) -> None:
        """Name this key among those that have no effect."""
        self.problems.ignore(self.problems.place_of(self.path), self.path)

    def items(self) -> "Iterator[StackItem]":
        """Return the entries of a list."""
        value = self.node.value
        if not isinstance(value, list | None):
            raise InvalidArgument(
                f"{_shown(self)} is not a list; write each entry in a line with - before it"
            )
        return (StackItem(node, (*self.path, str(at)), self.scope) for at, node in enumerate(value or ()))

    def entries(self) -> "Iterator[tuple[str, StackItem]]":
        """Return the entries of a map. The place of each is remembered."""
        value = self.node.value
        if not isinstance(value, dict | None):
            raise InvalidArgument(f"{_shown(self)} is not a map; write it like KEY: VALUE")
        for key, node in (value or {}).items():
            path = (*self.path, key)
            self.problems.places[path] = self.node.keys.get(key, node.place)
            yield key, StackItem(node, path, self.scope)


Reader = Callable[[StackItem], Any]


def _shown(item: StackItem) -> str:
    match item.node.value:
        case dict():
            return "a map"
        case list():
            return "a list"
        case str(value):
            return repr(value)
        case value:
            return item.node.source or as_text(value)


def needless(item: StackItem) -> None:
    """Read a key whose outcome is the same without it."""


def ignored(item: StackItem) -> None:
    """Read a key that has no effect, and needs no remedy."""
    item.ignore()


def refused(remedy: str, *harmless: str) -> Reader:
    """Return the reader of a key that Covey lacks and must not ignore, unless it is empty or has a `harmless` value."""

    def reader(item: StackItem) -> None:
        if item.node.value and item.node.value not in harmless:
            what = _shown(item) if isinstance(item.node.value, str) else "this"
            item.refuse(f"{what} is not supported; {remedy}")

    return reader


def fields(item: StackItem, known: Mapping[str, Reader], no_effect: Mapping[str, str] = {}) -> dict[str, Any]:
    """Read a map with the readers of its keys. `no_effect` says what to use instead of keys that do nothing."""
    found = dict[str, Any]()
    for key, entry in item.entries():
        place = item.problems.places[entry.path]
        if key in known:
            if entry.node.value is not None:  # a key without a value is as good as none
                with item.problems.collect(entry.place, entry.path):
                    found[key] = known[key](entry)
            elif key in (each.key for each in ACCESS_OPTIONS):
                problem = "there is no value; write one, or leave the key out to admit everybody"
                item.problems.error(place, entry.path, problem)
            else:
                item.problems.valueless.add(place)
        elif key in no_effect:
            item.problems.warn(place, entry.path, f"this has no effect; {no_effect[key]}")
        elif not key.startswith("x-"):
            longer = ["userns_mode"] if key == "userns" and "userns_mode" in known else []  # not `user`
            close = longer or get_close_matches(key, [*known, *no_effect], 1)
            remedy = f"did you mean {close[0]}?" if close else "check its name and its indentation"
            item.problems.error(place, entry.path, f"unknown key; {remedy}")
        elif item.path[:1] == ("services",) and (option := option_like(key.removeprefix("x-"))):
            if option in PROTECTING_OPTIONS:
                continue  # `stray_limits` looks for these everywhere
            fits = value_for(option, key, entry.node) is not None and not holds_anchor(entry.node, place)
            note = item.problems.refuse if key == option.key or fits else item.problems.warn
            note(place, entry.path, f"this has no effect; {_own_key_remedy(key, option.key, known)}")
    return found


def _own_key_remedy(key: str, meant: str, known: Mapping[str, Reader]) -> str:
    """Say what to do about an extension that is nearly one of Covey's keys, or is one in the wrong place."""
    if meant in known:
        return f"did you mean {meant}?"
    return (
        "write it beside deploy and image"
        if key == meant
        else f"did you mean {meant}, beside deploy and image?"
    )


def part(
    kind: type[S], known: Mapping[str, Reader], no_effect: Mapping[str, str] = {}
) -> Callable[[StackItem], S]:
    """Return a reader of maps whose keys are fields of a struct. Keys that are only checked are in `known`, too."""
    names = kind.__struct_fields__

    def reader(item: StackItem) -> S:
        return kind(**{key: value for key, value in fields(item, known, no_effect).items() if key in names})

    return reader


def each(read: Callable[[StackItem], T]) -> Callable[[StackItem], tuple[T, ...]]:
    """Return a reader of lists."""

    def reader(item: StackItem) -> tuple[T, ...]:
        found = list[T]()
        for entry in item.items():
            with item.problems.collect(entry.place, entry.path):
                found.append(read(entry))
        return tuple(found)

    return reader


def by_name(read: Callable[[StackItem], T]) -> Callable[[StackItem], dict[str, T]]:
    """Return a reader of maps whose keys are names."""

    def reader(item: StackItem) -> dict[str, T]:
        found = dict[str, T]()
        for name, entry in item.entries():
            with item.problems.collect(entry.place, entry.path):
                found[name] = read(entry)
        return found

    return reader


def text(item: StackItem) -> str:
    """Read text. A number will do if it is written as it would be stored."""
    value = item.node.value
    if isinstance(value, str):
        return value
    if isinstance(value, list | dict):
        raise InvalidArgument(f"{_shown(item)} is not a string")
    if isinstance(value, bool) or as_text(value) != item.node.source:
        raise InvalidArgument(f"{item.node.source} is not a string in YAML; put it in quotes")
    return item.node.source


def stored_text(item: StackItem) -> str:
    """Read the value of a label or variable. Docker stores numbers as Go writes them: `022` as 18, and `3.10` as 3.1.

    The message does not show the number: it can be a password.
    """
    value = item.node.value
    if isinstance(value, list | dict):
        raise InvalidArgument(f"{_shown(item)} is not a string")
    stored = as_text(value)
    if value is None or isinstance(value, str) or stored == item.node.source:
        return stored
    if item.node.source.lower() in (stored, f"{stored}.0"):
        item.warn("this is stored in another form, as in Docker; put it in quotes to keep it")
    else:
        item.refuse("YAML reads this as a number or a date, which would change it; put it in quotes")
    return stored


def number(item: StackItem) -> int:
    """Read a whole number."""
    value = item.node.value
    if isinstance(value, int) and not isinstance(value, bool):
        return value
    if isinstance(value, str) and _NUMBER.fullmatch(value.strip()):
        return int(value)
    raise InvalidArgument(f"{_shown(item)} is not a whole number")


def count(item: StackItem) -> int:
    """Read a whole number that is not negative."""
    if (found := number(item)) < 0:
        raise InvalidArgument(f"{found} is negative; write 0 or more")
    return found


def ratio(item: StackItem) -> float:
    """Read a number from 0 to 1."""
    try:
        found = float(as_text(item.node.value))  # type: ignore[arg-type]
    except ValueError:
        found = -1
    if not 0 <= found <= 1:
        raise InvalidArgument(f"{_shown(item)} is not a number from 0 to 1, such as 0.1")
    return found


def truth(item: StackItem) -> bool:
    """Read true or false."""
    value = item.node.value
    found = _TRUTH.get(value.lower()) if isinstance(value, str) else value
    if not isinstance(found, bool):
        raise InvalidArgument(f"{_shown(item)} is neither true nor false")
    return found


def duration(item: StackItem) -> Nanoseconds:
    """Read a duration such as `1m30s`."""
    return Nanoseconds(duration_ns(text(item)))


def size(item: StackItem) -> Bytes:
    """Read a size such as `64m`."""
    return Bytes(size_bytes(text(item)))


def mode(item: StackItem) -> FileMode:
    """Read permissions. YAML has read `0440` as octal already; `"0440"` is text, but means the same."""
    value = item.node.value
    found = int(value, 8) if isinstance(value, str) and re.fullmatch("(0o?)?[0-7]{1,4}", value) else value
    if isinstance(found, bool) or not isinstance(found, int) or not 0 <= found <= 0o7777:
        raise InvalidArgument(f"{_shown(item)} is not a file mode; write it like 0440")
    digits = item.node.source
    is_decimal = isinstance(value, int) and re.fullmatch("[1-7][0-7]{2,3}", digits)
    if is_decimal and (_is_usual_mode(int(digits, 8)) or not _is_usual_mode(found)):
        item.refuse(f"{digits} is a decimal number, and gives the mode {found:04o}; write 0{digits}")
    return FileMode(found)


def _is_usual_mode(bits: int) -> bool:
    """Tell `256`, which tools write for 0400, from a missing zero: the owner may read, and nobody may do more."""
    owner, group, others = (bits >> shift & 7 for shift in (6, 3, 0))
    is_nested = not group & ~owner and not others & ~group
    is_readable = owner >= 4 and not {group, others} & {1, 2, 3}
    return is_nested and is_readable and (bits <= 0o777 or bits == 0o1777)


def word(*known: str) -> Callable[[StackItem], str]:
    """Return a reader of one of some words."""

    def reader(item: StackItem) -> str:
        found = text(item).lower()
        if found not in known and found:
            raise InvalidArgument(f"{found!r} is not one of {', '.join(known)}")
        return found

    return reader


def settings(item: StackItem) -> str:
    """Read `KEY=VALUE,KEY=VALUE`, which may be written as a map."""
    if not isinstance(item.node.value, dict):
        return text(item)
    return ",".join(f"{key}={text(each)}" for key, each in item.entries())


def checked(
    parse: Callable[[str], Any], read: Callable[[StackItem], str] = text
) -> Callable[[StackItem], str]:
    """Return a reader of text that `parse` accepts. The text stays as it is."""

    def reader(item: StackItem) -> str:
        found = read(item)
        parse(found)
        return found

    return reader


def named(default: T) -> Callable[[StackItem], dict[str, T]]:
    """Return a reader of lists of names, which makes a map of them."""

    def reader(item: StackItem) -> dict[str, T]:
        found = dict[str, T]()
        for entry in item.items():
            with item.problems.collect(entry.place, entry.path):
                name = text(entry)
                item.problems.places[(*item.path, name)] = entry.place
                found[name] = default
        return found

    return reader


def texts(item: StackItem) -> tuple[str, ...]:
    """Read a list of texts, or a single one."""
    return each(text)(item) if isinstance(item.node.value, list) else (text(item),)


def pairs(item: StackItem) -> dict[str, str]:
    """Read a map of texts, or a list with `KEY=VALUE`. A key alone has an empty value."""
    return {key: value or "" for key, value in optional_pairs(item).items()}


def optional_pairs(item: StackItem) -> dict[str, str | None]:
    """Read a map of texts, or a list with `KEY=VALUE`. A key without a value has None."""
    if not isinstance(item.node.value, list):
        return by_name(lambda entry: None if entry.node.value is None else stored_text(entry))(item)
    found = dict[str, str | None]()
    for entry in item.items():
        with item.problems.collect(entry.place, entry.path):
            key, equals, value = text(entry).partition("=")
            item.problems.places[(*item.path, key)] = entry.place
            found[key] = value if equals else None
    return found
