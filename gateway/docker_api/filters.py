"""Finds objects as Docker does: by id or name, and by the filters of a query. Pure."""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import TypeVar

import msgspec

from covey.errors import InvalidArgument, NotFound
from covey.patterns import searcher

DockerFilters = Mapping[str, Sequence[str]]
"""The values of each filter."""

T = TypeVar("T")


def parse_filters(text: str, allowed: Collection[str]) -> DockerFilters:
    """Parse `{"name": {"web": true}}`, or the older form `{"name": ["web"]}`. Raises `InvalidArgument`."""
    if not text:
        return {}
    try:
        found = msgspec.json.decode(text, type=dict[str, dict[str, bool] | list[str] | None] | None) or {}
    except (msgspec.DecodeError, UnicodeError) as error:
        raise InvalidArgument(f"invalid filters {text!r}: {error}") from error
    for key in found:
        if key not in allowed:
            raise InvalidArgument(f"invalid filter '{key}'; use {', '.join(sorted(allowed))}")
    return {key: list(values) for key, values in found.items() if values}


def in_lower_case(filters: DockerFilters, *keys: str) -> DockerFilters:
    """Return the filters with the values of some in lower case, because Docker takes those in any case."""
    return {
        key: [each.lower() for each in values] if key in keys else values for key, values in filters.items()
    }


def one_of(filters: DockerFilters, key: str, value: str) -> bool:
    """Return whether the value is one of those wanted, or none is."""
    return key not in filters or value in filters[key]


def begins(filters: DockerFilters, key: str, value: str) -> bool:
    """Return whether the value begins with one of those wanted, or none is."""
    return key not in filters or value.startswith(tuple(filters[key]))


def contains(filters: DockerFilters, key: str, value: str) -> bool:
    """Return whether one of the regular expressions that are wanted is found in the value, or none is wanted."""
    return key not in filters or any(_found(pattern, value) for pattern in filters[key])


def _found(pattern: str, value: str) -> bool:
    try:
        return searcher(pattern)(value)
    except InvalidArgument:
        return pattern in value


def may_prune(filters: DockerFilters, labels: Mapping[str, str]) -> bool:
    """Return whether an object has all labels of the filter `label`, and none of `label!`."""
    excluded = (labelled({"label": [each]}, "label", labels) for each in filters.get("label!", ()))
    return labelled(filters, "label", labels) and not any(excluded)


def labelled(filters: DockerFilters, key: str, labels: Mapping[str, str]) -> bool:
    """Return whether there are all labels that are wanted, each as `KEY` or `KEY=VALUE`."""
    for wanted in filters.get(key, ()):
        name, equals, value = wanted.partition("=")
        if name not in labels or (equals and labels[name] != value):
            return False
    return True


def check_values(filters: DockerFilters, key: str, known: Collection[str]) -> None:
    """Raise `InvalidArgument` if the filter has a value that it can never have."""
    for value in filters.get(key, ()):
        if value not in known:
            raise InvalidArgument(f"invalid filter '{key}={value}'; use {', '.join(sorted(known))}")


def find(kind: str, items: Mapping[str, T], name_of: Callable[[T], str], wanted: str) -> T:
    """Return the object. Raises `NotFound`, or `InvalidArgument` if there are several."""
    if wanted in items:
        return items[wanted]
    found = [item for item in items.values() if name_of(item) == wanted]
    if not found and wanted:
        found = [item for each, item in items.items() if each.startswith(wanted)]
    if not found:
        raise NotFound(f"{kind} {wanted} not found")
    if len(found) > 1:
        raise InvalidArgument(f"{kind} {wanted} is ambiguous ({len(found)} matches found)")
    return found[0]
