"""The functions of templates: those of Go, and those that Docker's client adds. `and` and `or` are in `execute`."""

import operator
import re
from collections.abc import Callable, Mapping, Sequence
from itertools import pairwise
from typing import Any
from urllib.parse import quote_plus

import msgspec
from msgspec import Struct

from .printf import printf
from .syntax import GoTemplateFault
from .values import NO_VALUE, described, field, shown, true


class TemplateFunction(Struct, frozen=True):
    """A function, and an example of its use. It takes from `least` to `most` values."""

    run: Callable[..., Any]
    example: str
    least: int = 1
    most: int = 1


def _text(value: Any) -> str:
    if not isinstance(value, str):
        raise GoTemplateFault(
            f'a string is needed, but this is {described(value)}; turn it into one with (printf "%v" ...)'
        )
    return value


def _whole(value: Any) -> int:
    if not isinstance(value, int) or isinstance(value, bool):
        raise GoTemplateFault(f"a whole number is needed, but this is {described(value)}")
    return value


def _is_list(value: Any) -> bool:
    return isinstance(value, Sequence) and not isinstance(value, str | bytes)


def _json(value: Any) -> str:
    if isinstance(value, Mapping):
        value = {key: item for key, item in value.items() if not callable(item)}
    return msgspec.json.encode(None if value is NO_VALUE else value, order="deterministic").decode()


def _join(values: Any, separator: Any) -> str:
    if not _is_list(values):
        raise GoTemplateFault(
            f'join takes a list, but this is {described(values)}; write join (split "a b" " ") ","'
        )
    return _text(separator).join(map(_text, values))


def _split(text: Any, separator: Any) -> list[str]:
    return _text(text).split(_text(separator)) if separator else list(_text(text))


def _title(text: Any) -> str:
    return re.sub(r"(?<!\w)\w", lambda first: first[0].upper(), _text(text))


def _pad(text: Any, before: Any, after: Any) -> str:
    for count in (before, after):
        if not 0 <= _whole(count) <= _PAD_MAX:
            raise GoTemplateFault(f"pad takes up to {_PAD_MAX} spaces, not {count}")
    return " " * before + text + " " * after if _text(text) else ""


_PAD_MAX = 1000


def _cut(text: Any, start: int, end: int) -> str:
    return _text(text).encode()[start:end].decode(errors="replace")


def _slice(value: Any, *bounds: Any) -> Any:
    """Return a part of a list, or of a text by its bytes."""
    if not isinstance(value, str) and not _is_list(value):
        raise GoTemplateFault(f"slice takes a string or a list, but this is {described(value)}")
    length = _len(value)
    start, end = (*map(_whole, bounds), *(0, length)[len(bounds) :])
    if not 0 <= start <= end <= length:
        raise GoTemplateFault(f"slice takes bounds from 0 to {length} here, not {start} and {end}")
    return _cut(value, start, end) if isinstance(value, str) else value[start:end]


def _len(value: Any) -> int:
    if isinstance(value, str):
        return len(value.encode())  # as in Go
    if _is_list(value) or isinstance(value, Mapping):
        return len(value)
    raise GoTemplateFault(f"len takes a string, a list or a map, but this is {described(value)}")


def _index(value: Any, *keys: Any) -> Any:
    for key in keys:
        if isinstance(value, msgspec.Struct):
            value = field(value, _text(key))
        elif isinstance(value, Mapping):
            of_texts = all(isinstance(item, str) for item in value.values())
            value = value.get(_text(key), "" if of_texts else NO_VALUE)
        elif _is_list(value):
            if not 0 <= _whole(key) < len(value):
                raise GoTemplateFault(
                    f"index {key} is not in this list, which has {len(value)}; test it with len"
                )
            value = value[key]
        else:
            raise GoTemplateFault(f"index takes a list or a map, but this is {described(value)}")
    return value


_UNSET = (None, NO_VALUE)


def _kind(value: Any) -> type:
    return next((kind for kind in (bool, int, float, str) if isinstance(value, kind)), type(None))


def _comparable(first: Any, second: Any) -> None:
    if first in _UNSET or second in _UNSET:
        return
    if _kind(first) is not _kind(second) or _kind(first) is type(None):
        raise GoTemplateFault(
            f"{described(first)} cannot be compared with {described(second)}; use two strings or two numbers"
        )


def _equal(first: Any, *others: Any) -> bool:
    for other in others:
        _comparable(first, other)
    return any(first == other or (first in _UNSET and other in _UNSET) for other in others)


def _ordered(compare: Callable[[Any, Any], bool]) -> Callable[[Any, Any], bool]:
    def run(first: Any, second: Any) -> bool:
        _comparable(first, second)
        if _kind(first) in (bool, type(None)) or _kind(second) is type(None):
            raise GoTemplateFault(
                f"{described(first)} and {described(second)} cannot be compared; use two strings or two numbers"
            )
        return compare(first, second)

    return run


def _print(*values: Any) -> str:
    """Join values as Go does: with a space between two that are not texts."""
    parts = [shown(value) for value in values[:1]]
    for before, value in pairwise(values):
        parts.append("" if isinstance(before, str) or isinstance(value, str) else " ")
        parts.append(shown(value))
    return "".join(parts)


_MANY = 100
_HTML = str.maketrans({"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&#34;", "'": "&#39;"})

FUNCTIONS: Mapping[str, TemplateFunction] = {
    "json": TemplateFunction(_json, "json ."),
    "join": TemplateFunction(_join, 'join .Names ","', 2, 2),
    "split": TemplateFunction(_split, 'split .Image ":"', 2, 2),
    "upper": TemplateFunction(lambda text: _text(text).upper(), "upper .Name"),
    "lower": TemplateFunction(lambda text: _text(text).lower(), "lower .Name"),
    "title": TemplateFunction(_title, "title .Name"),
    "pad": TemplateFunction(_pad, "pad .Name 1 2", 3, 3),
    "truncate": TemplateFunction(
        lambda text, length: _cut(text, 0, max(0, _whole(length))), "truncate .ID 12", 2, 2
    ),
    "len": TemplateFunction(_len, "len .Name"),
    "index": TemplateFunction(_index, 'index .Labels "KEY"', 1, _MANY),
    "slice": TemplateFunction(_slice, "slice .ID 0 12", 1, 3),
    "print": TemplateFunction(_print, "print .Name", 0, _MANY),
    "println": TemplateFunction(
        lambda *values: " ".join(map(shown, values)) + "\n", "println .Name", 0, _MANY
    ),
    "printf": TemplateFunction(printf, 'printf "%s" .Name', 1, _MANY),
    "html": TemplateFunction(lambda value: shown(value).translate(_HTML), "html .Name"),
    "urlquery": TemplateFunction(lambda value: quote_plus(shown(value)), "urlquery .Name"),
    "and": TemplateFunction(lambda *values: values[-1], "and .Name .ID", 1, _MANY),
    "or": TemplateFunction(lambda *values: values[-1], "or .Name .ID", 1, _MANY),
    "not": TemplateFunction(lambda value: not true(value), "not .Name"),
    "eq": TemplateFunction(_equal, 'eq .Name "web"', 2, _MANY),
    "ne": TemplateFunction(lambda first, second: not _equal(first, second), 'ne .Name "web"', 2, 2),
    "lt": TemplateFunction(_ordered(operator.lt), "lt (len .Name) 5", 2, 2),
    "le": TemplateFunction(_ordered(operator.le), "le (len .Name) 5", 2, 2),
    "gt": TemplateFunction(_ordered(operator.gt), "gt (len .Name) 5", 2, 2),
    "ge": TemplateFunction(_ordered(operator.ge), "ge (len .Name) 5", 2, 2),
}

HEADER_FUNCTIONS: Mapping[str, TemplateFunction] = {
    **FUNCTIONS,
    **{
        name: TemplateFunction(lambda value, *_: value, FUNCTIONS[name].example, 1, _MANY)
        for name in ("json", "join", "split", "upper", "lower", "title", "pad", "truncate")
    },
}
"""For the headers of a table: `{{upper .Name}}` has the header of `.Name`."""
