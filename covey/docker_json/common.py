"""What all of Docker's objects consist of, and how Go writes them as JSON."""

from collections.abc import Callable
from datetime import UTC, datetime
from functools import lru_cache, wraps
from typing import Any, Concatenate, ParamSpec, TypeVar

from msgspec import Struct, field

from covey.model.objects import Meta
from covey.model.specs import GenericResource

NEVER = "0001-01-01T00:00:00Z"  # Go's time without a value

A = TypeVar("A")
P = ParamSpec("P")
T = TypeVar("T")


class _Same:
    """A cache key that compares by identity."""

    __slots__ = ("item",)

    def __init__(self, item: Any) -> None:
        self.item = item

    def __hash__(self) -> int:
        return id(self.item)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _Same) and other.item is self.item


def remembered(translate: Callable[Concatenate[A, P], T]) -> Callable[Concatenate[A, P], T]:
    """Cache the last results of a function. Objects of the model never change, so the same one has the same result.

    Clients that wait for a service ask for the same objects several times a second.
    """

    def translated(same: _Same, *args: Any, **kwargs: Any) -> T:
        return translate(same.item, *args, **kwargs)

    known: Callable[..., T] = lru_cache(maxsize=8192)(translated)

    @wraps(translate)
    def remembering(item: A, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return known(_Same(item), *args, **kwargs)

    return remembering


class DockerPart(Struct, frozen=True, omit_defaults=True):
    """The base class: a field that has its default is left out, like with `omitempty` in Go."""


def always(value: T) -> T:
    """Declare a field that is in the JSON even when it has its default: Go has no `omitempty` there, or a struct."""
    made: T = field(default_factory=lambda: value)
    return made


def date(ns: int) -> str:
    """Format a time as Go does: RFC 3339, with as many decimals as needed."""
    if not ns:
        return NEVER
    seconds, rest = divmod(ns, 1_000_000_000)
    decimals = f".{rest:09d}".rstrip("0").rstrip(".")
    return f"{datetime.fromtimestamp(seconds, UTC).isoformat()[:19]}{decimals}Z"


class DockerVersion(DockerPart, frozen=True):
    """The version of an object. An update must name it."""

    Index: int = 0


class DockerObject(DockerPart, frozen=True):
    """An object that managers store."""

    ID: str = always("")
    Version: DockerVersion = always(DockerVersion())
    CreatedAt: str = always(NEVER)
    UpdatedAt: str = always(NEVER)


def stored(id: str, meta: Meta) -> tuple[str, DockerVersion, str, str]:
    """Return the values of the fields of `DockerObject`."""
    return id, DockerVersion(meta.version), date(meta.created_at_ns), date(meta.updated_at_ns)


class DockerDriver(DockerPart, frozen=True):
    """A driver with its options."""

    Name: str = ""
    Options: dict[str, str] = field(default_factory=dict)


class DockerPlatform(DockerPart, frozen=True):
    """An operating system and architecture."""

    Architecture: str = ""
    OS: str = ""


class DockerNamedResource(DockerPart, frozen=True):
    """One generic resource with a name."""

    Kind: str = ""
    Value: str = ""


class DockerCountedResource(DockerPart, frozen=True):
    """A number of generic resources."""

    Kind: str = ""
    Value: int = 0


class DockerGenericResource(DockerPart, frozen=True):
    """A generic resource of either sort."""

    NamedResourceSpec: DockerNamedResource | None = None
    DiscreteResourceSpec: DockerCountedResource | None = None


def generic(resources: tuple[GenericResource, ...]) -> tuple[DockerGenericResource, ...]:
    """Translate generic resources."""
    return tuple(
        DockerGenericResource(NamedResourceSpec=DockerNamedResource(each.kind, each.value))
        if each.value
        else DockerGenericResource(DiscreteResourceSpec=DockerCountedResource(each.kind, each.count))
        for each in resources
    )
