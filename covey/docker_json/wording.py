"""How a Docker client wrote a spec, so that it reads back what it sent.

Many texts mean the same spec: `NET_ADMIN` and `CAP_NET_ADMIN`, a default that is stated and one that is left out. Tools
such as Ansible compare texts. So a revision keeps its *wording*: the places where the client's text differs from Covey's
own translation with all defaults. A difference applies only while Covey's value in that place stays the same, so it can
never hide what `covey` changes later.

Storing the whole JSON would double each revision, have passwords, and be wrong after a change by `covey`. An update of
the wording alone makes no revision, or a tool that updates every five minutes would flush the history.
"""

from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any, TypeVar
from zlib import crc32

import msgspec
from msgspec import Struct
from msgspec.structs import replace

T = TypeVar("T")

_FILLED_IN = frozenset(
    {
        "DockerServiceSpec.Name",
        "DockerServiceSpec.Mode",
        "DockerServiceSpec.Networks",
        "DockerServiceSpec.EndpointSpec",
        "DockerTaskSpec.Networks",
        "DockerTaskSpec.Runtime",
        "DockerContainerSpec.Isolation",
        "DockerMount.Type",
        "DockerRestartPolicy.Condition",
        "DockerRestartPolicy.MaxAttempts",
        "DockerUpdateConfig.FailureAction",
        "DockerUpdateConfig.Order",
    }
)
"""Fields that clients expect complete and in one spelling, whatever they sent: Docker stores them as numbers or ids."""


class Difference(Struct, frozen=True, array_like=True):
    """A checksum of Covey's value in one place, and the value that the client sent there."""

    checksum: int
    sent: Any


class Wording(Struct, frozen=True):
    """The differences by their paths, and the image if it was sent without a digest. It is stored as JSON."""

    unpinned_image: str = ""
    differences: dict[str, Difference] = {}


def differences(own: Any, sent: Any, path: str = "") -> Iterator[tuple[str, Difference]]:
    """Yield the places in which what a client sent differs from Covey's own translation of it."""
    if own == sent:
        return
    mine, theirs = _parts(own), _parts(sent)
    if not mine or mine.keys() != theirs.keys():
        yield path, Difference(_checksum(own), sent)
        return
    for name, part in mine.items():
        if f"{type(own).__name__}.{name}" not in _FILLED_IN:
            yield from differences(part, theirs[name], f"{path}/{name}")


def reworded(own: T, found: Mapping[str, Difference], path: str = "", kind: Any = None) -> T:
    """Return Covey's translation with those differences that still apply. `kind` is the type of the field at `path`."""
    if (difference := found.get(path)) and difference.checksum == _checksum(own):
        sent: T = msgspec.convert(difference.sent, kind)
        return sent
    parts = _parts(own)
    if isinstance(own, Struct):
        kinds = _kinds(type(own))
        return replace(
            own,
            **{name: reworded(part, found, f"{path}/{name}", kinds[name]) for name, part in parts.items()},
        )
    if parts:
        return tuple(reworded(part, found, f"{path}/{name}") for name, part in parts.items())  # type: ignore[return-value]
    return own


def _parts(value: Any) -> Mapping[str, Any]:
    """Return the fields of a struct, or the structs of a list. Everything else is compared as a whole."""
    match value:
        case Struct():
            return msgspec.structs.asdict(value)
        case (Struct(), *_):
            return {str(index): each for index, each in enumerate(value)}
        case _:
            return {}


def _checksum(value: object) -> int:
    return crc32(msgspec.json.encode(value, order="deterministic"))


@cache
def _kinds(struct: type[Struct]) -> Mapping[str, Any]:
    return {each.name: each.type for each in msgspec.structs.fields(struct)}
