"""What programs can import from `covey.client`, `covey.model` and `covey.errors`.

Each item comes with its owner: the name that must be listed for the item to be public.
"""

import inspect
import pkgutil
from collections.abc import Callable, Iterator
from enum import Enum
from importlib import import_module
from types import ModuleType
from typing import Any

import msgspec

MODULES = ("covey.client", "covey.errors", "covey.model")
Item = tuple[str, str]  # owner, line


def items() -> Iterator[Item]:
    """Yield all of it."""
    for top in MODULES:
        module = import_module(top)
        yield from _names(module)
        for each in pkgutil.iter_modules(getattr(module, "__path__", [])):
            yield from _names(import_module(f"{top}.{each.name}"))


def _names(module: ModuleType) -> Iterator[Item]:
    """Yield what a module defines itself, with constants and type aliases."""
    for name, value in vars(module).items():
        if name.startswith("_") or name == "TYPE_CHECKING" or inspect.ismodule(value):
            continue
        path = f"{module.__name__}.{name}"
        home = getattr(value, "__module__", None)
        if home == module.__name__ and inspect.isclass(value):
            yield from ((path, line) for line in _class(path, value))
            for key, member in vars(value).items():
                if not key.startswith("_"):
                    yield from ((f"{path}.{key}", line) for line in _member(path, value, key, member))
        elif home == module.__name__ and inspect.isfunction(value):
            yield from ((path, f"python {path}({each})") for each in inspect.signature(value).parameters)
            yield from ((path, line) for line in _call(path, value))
        elif home in (None, module.__name__):
            yield path, f"python {path}"


def _class(path: str, kind: type) -> Iterator[str]:
    yield f"python {path}"
    yield from (f"base {path} {base.__name__}" for base in kind.__mro__[1:-1] if base.__module__ in _HOMES)
    if issubclass(kind, Enum):
        yield from (f"python {path}.{name}={member.value}" for name, member in kind.__members__.items())
    elif not issubclass(kind, Exception):
        yield from _call(path, kind)
        yield from (f"python {path}.{name}" for name in _fields(kind))


def _member(path: str, kind: type, name: str, member: object) -> Iterator[str]:
    if isinstance(member, property | classmethod | staticmethod):
        yield f"python {path}.{name}"
    if isinstance(member, classmethod | staticmethod):
        yield from _call(f"{path}.{name}", getattr(kind, name))
    elif inspect.isfunction(member):
        parameters = [each for each in inspect.signature(member).parameters if each != "self"]
        yield from (f"python {path}.{name}({parameter})" for parameter in parameters or [""])
        yield from _call(f"{path}.{name}", member)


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


_HOMES = {"builtins", *MODULES} | {
    f"{top}.{each.name}"
    for top in MODULES
    for each in pkgutil.iter_modules(getattr(import_module(top), "__path__", []))
}
