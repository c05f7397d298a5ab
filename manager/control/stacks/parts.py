"""Divides a stack that is too large for one log entry. Pure."""

from collections.abc import Iterator, Sequence
from typing import TypeVar

import msgspec
from msgspec.structs import replace

from manager.orchestrator.dependency_graph import dependencies_first

from .deploy import WantedStack

STACK_PART_BYTES_MAX = 2 * 1024 * 1024  # of specs and data in one log entry, half of which can be new ids

T = TypeVar("T")


def parts_of(stack: WantedStack, bytes_max: int = STACK_PART_BYTES_MAX) -> list[WantedStack]:
    """Return the stack as it is if it fits. Otherwise its networks and files come first, and then its services."""
    if _size(stack) <= bytes_max:
        return [stack]
    first = replace(stack, services=(), prune=False)
    found = [replace(first, files=())] if stack.networks else []
    found += [replace(first, networks=(), files=files) for files in _groups(stack.files, bytes_max)]
    rest = replace(stack, networks=(), files=())
    groups = _groups(dependencies_first(stack.services), bytes_max)  # so that their dependents are held
    return [*found, *(replace(rest, services=services) for services in groups)]


def _groups(items: Sequence[T], bytes_max: int) -> Iterator[tuple[T, ...]]:
    group, size = list[T](), 0
    for item in items:
        more = _size(item)
        if group and size + more > bytes_max:
            yield tuple(group)
            group, size = [], 0
        group.append(item)
        size += more
    if group:
        yield tuple(group)


def _size(item: object) -> int:
    return len(msgspec.msgpack.encode(item))
