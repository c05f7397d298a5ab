"""The Python names that are public, derived from the manual's section on the client.

* What the page imports, or names with its module, and all errors.
* The types of `MODULES` that these take and return, and those of their fields and properties.
* Of each class: its bases, fields, properties and members of an enumeration, and the methods that the page names.
"""

import inspect
import pkgutil
import re
from collections.abc import Callable, Iterator
from enum import Enum
from pathlib import Path
from typing import Any, get_args, get_origin, get_type_hints

import msgspec

import covey.errors
from covey.client.remote_address import RemoteAddress
from covey.wire.channel import Channel

PAGE = Path(__file__).parents[3] / "docs/reference/interfaces.md"
MODULES = ("covey.client", "covey.errors", "covey.model")

_IMPORTED_FOR_ANNOTATIONS = {"Channel": Channel, "RemoteAddress": RemoteAddress}


def section() -> str:
    """Return the part of the page that is about the client. The words of its other sections make nothing public."""
    _, text = PAGE.read_text().split("\n## The Python client\n")
    return text.partition("\n## ")[0]


def items(page: str) -> Iterator[str]:
    """Yield what the text of a page makes public. Raises if it names something that does not exist."""
    methods = set(re.findall(r"`(?:\w+\.)*(\w+)`", page)) | set(re.findall(r"\.(\w+)\(", page))
    waiting, seen = [*_named(page), *map(_path, _errors())], set[str]()
    while waiting:
        if (path := waiting.pop()) in seen:
            continue
        seen.add(path)
        value, typed = pkgutil.resolve_name(path), list[object]()
        if inspect.isclass(value):
            yield from _class(path, value)
            waiting += (_path(base) for base in value.__mro__[1:] if _is_ours(base))
            typed += (value, value.__init__) if inspect.isfunction(value.__init__) else (value,)
            for name, member in vars(value).items():
                if isinstance(member, property) and not name.startswith("_"):
                    yield f"python {path}.{name}"
                    typed.append(member.fget)
                elif name in methods and inspect.isroutine(method := getattr(value, name)):
                    yield from _call(f"{path}.{name}", method)
                    typed.append(method)
        elif inspect.isfunction(value):
            yield from _call(path, value)
            typed.append(value)
        else:
            yield f"python {path}"
        for each in typed:
            hints = get_type_hints(each, localns=_IMPORTED_FOR_ANNOTATIONS)
            waiting += _types([hint for name, hint in hints.items() if not name.startswith("_")])


def _named(page: str) -> Iterator[str]:
    yield from re.findall(r"`(covey\.\w+\.[\w.]+)`", page)
    for module, names in re.findall(r"(?m)^from (covey\S+) import (.+)", page):
        yield from (f"{module}.{name}" for name in names.split(", "))


def _errors() -> list[type]:
    return [each for each in vars(covey.errors).values() if inspect.isclass(each) and _is_ours(each)]


def _types(hint: object) -> Iterator[str]:
    """Yield our classes in an annotation, or in a list of annotations."""
    if inspect.isclass(kind := get_origin(hint) or hint) and _is_ours(kind):
        yield _path(kind)
    for each in hint if isinstance(hint, list) else get_args(hint):
        yield from _types(each)


def _is_ours(kind: type) -> bool:
    return kind.__module__.startswith(MODULES) and not kind.__name__.startswith("_")


def _path(kind: type) -> str:
    return f"{kind.__module__}.{kind.__qualname__}"


def _class(path: str, kind: type) -> Iterator[str]:
    yield f"python {path}"
    bases = (base for base in kind.__mro__[1:-1] if _is_ours(base) or base.__module__ == "builtins")
    yield from (f"base {path} {base.__name__}" for base in bases)
    if issubclass(kind, Enum):
        yield from (f"python {path}.{name}={member.value}" for name, member in kind.__members__.items())
    elif not issubclass(kind, Exception):
        yield from _call(path, kind)
        yield from (f"python {path}.{name}" for name in _fields(kind))


def _fields(kind: type) -> tuple[str, ...]:
    """Return the fields of a struct or a dataclass."""
    return tuple(getattr(kind, "__struct_fields__", getattr(kind, "__dataclass_fields__", ())))


def _call(path: str, called: Callable[..., Any]) -> Iterator[str]:
    """Yield a callable, and its arguments: `*` for those that go by name only, a place for the others."""
    yield f"python {path}"
    place = 0
    for parameter in inspect.signature(called).parameters.values():
        if parameter.name == "self":
            continue
        place += 1
        where = "*" if parameter.kind is parameter.KEYWORD_ONLY else place
        has_default = parameter.default is not parameter.empty
        yield f"takes {path} {where} {parameter.name}{f' = {_shown(parameter.default)}' if has_default else ''}"


def _shown(default: object) -> str:
    """Write a default; a struct that says nothing of its own by its name alone."""
    if isinstance(default, Enum):
        return f"{type(default).__name__}.{default.name}"
    if inspect.isfunction(default):
        return "a function"
    if isinstance(default, msgspec.Struct) and default == _empty(type(default)):
        return f"{type(default).__name__}()"
    return repr(default)


def _empty(kind: type[msgspec.Struct]) -> msgspec.Struct | None:
    try:
        return kind()
    except TypeError:  # it has fields without a default
        return None
