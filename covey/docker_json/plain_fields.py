"""Copies the fields of a container that are the same in Docker's JSON, in both directions.

Such a field declares its names there (`Option.docker`). It is copied to and from each struct that has one of them.
"""

from collections.abc import Callable
from functools import cache
from typing import Any, TypeVar, cast, get_type_hints

from msgspec import defstruct

from covey.model.specs import ContainerSpec
from covey.option import DeclaredField, fields_of

from .common import DockerPart

P = TypeVar("P", bound=DockerPart)


@cache
def _plain(kind: type[DockerPart]) -> tuple[tuple[str, DeclaredField], ...]:
    named = ((name, field) for field in fields_of(ContainerSpec) for name in field.option.docker.split())
    return tuple((name, field) for name, field in named if name in kind.__struct_fields__)


def to_docker(spec: ContainerSpec, kind: type[DockerPart]) -> dict[str, Any]:
    """Return arguments for `kind`. What is not set is left out, so that it shows Docker's default."""
    return {
        name: value for name, field in _plain(kind) if (value := getattr(spec, field.name)) != field.default
    }


def from_docker(part: DockerPart) -> dict[str, Any]:
    """Return arguments for `ContainerSpec`."""
    return {field.name: getattr(part, name) for name, field in _plain(type(part))}


def with_plain_fields(response: type[DockerPart]) -> Callable[[type[P]], type[P]]:
    """Give the struct of a request the plain fields of a response, with the types and defaults of `ContainerSpec`."""
    types = get_type_hints(ContainerSpec)
    more = [(name, types[field.name], field.default) for name, field in _plain(response)]

    def extend(request: type[P]) -> type[P]:
        return cast("type[P]", defstruct(request.__name__, more, bases=(request,), frozen=True))

    return extend
