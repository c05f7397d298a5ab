"""A three-way merge of an update, which keeps the settings that Docker's JSON cannot express.

A client reads a service, changes a few fields, and sends it back. What it could not read, it cannot send: without this,
`docker service scale` would open a port to everybody that was published on 127.0.0.1.
"""

from collections.abc import Callable, Hashable, Mapping
from typing import Any, TypeVar

import msgspec
from msgspec.structs import replace

from covey.model.specs import FileReference, Mount, NetworkAttachmentSpec, PortConfig

T = TypeVar("T")

_KEYS: Mapping[type, Callable[[Any], Hashable]] = {
    PortConfig: lambda port: (port.protocol, port.published_port or -port.target_port),
    Mount: lambda mount: mount.target,
    NetworkAttachmentSpec: lambda attachment: attachment.target,
    FileReference: lambda reference: (reference.file, reference.target),
}
"""The key that identifies an entry of a list, by its type."""


def three_way_merge(current: T, base: T, wanted: T) -> T:
    """Return `current` with the changes that lead from `base` to `wanted`.

    `base` is `current` as the client read it: translated into Docker's JSON and back.
    """
    if wanted == base:
        return current
    if base is None and isinstance(wanted, msgspec.Struct):  # the client has not seen what is there
        base = type(wanted)()
    if isinstance(wanted, msgspec.Struct) and type(current) is type(base) is type(wanted):
        if getattr(wanted, "kind", None) != getattr(current, "kind", None):
            return wanted  # its other fields mean something else now
        fields = wanted.__struct_fields__
        merged = {
            name: three_way_merge(getattr(current, name), getattr(base, name), getattr(wanted, name))
            for name in fields
        }
        return replace(wanted, **merged)
    if isinstance(wanted, tuple) and isinstance(current, tuple) and isinstance(base, tuple):
        return _merge_entries(current, base, wanted)  # type: ignore[return-value]
    return wanted


def _merge_entries(
    current: tuple[Any, ...], base: tuple[Any, ...], wanted: tuple[Any, ...]
) -> tuple[Any, ...]:
    """Merge lists entry by entry. Entries are matched by their keys."""
    key = _KEYS.get(type(wanted[0])) if wanted else None
    if key is None or len(current) != len(base):
        return wanted
    known = {key(each): pair for each, pair in zip(base, zip(current, base, strict=True), strict=True)}
    return tuple(three_way_merge(*known[key(each)], each) if key(each) in known else each for each in wanted)
