"""Warns of keys that look like an allow list, a login or a backup, and have no effect. Nothing else would show that.

Readers skip extensions, and take any key for a label. So this goes through the whole tree of a file before they do.
"""

import re
from collections.abc import Container, Iterator
from typing import NamedTuple

from covey.parse.labelled_options import ALLOW_FROM, BACKUP_OPTIONS, ROUTE_LOGIN, LabelledOption, option_like

from .problems import Path, Place, Problems
from .tree import YamlNode

_PREFIX = re.compile(r"x-|covey[.-]", re.IGNORECASE)
CHECKED_EVERYWHERE = (ALLOW_FROM, ROUTE_LOGIN, *BACKUP_OPTIONS)
_BY_NAME = {each.name: each for each in (ALLOW_FROM, ROUTE_LOGIN)}
_LISTS_OF_PAIRS = ("labels", "environment", "annotations")
_SERVICE_LABELS = (("labels",), ("deploy", "labels"))


class _Entry(NamedTuple):
    """A value with the place of its key. `meant` is the limit that the key looks like, unless it counts here."""

    path: Path
    place: Place
    node: YamlNode
    meant: LabelledOption | None


def warn_of_stray_limits(tree: YamlNode, problems: Problems) -> None:
    """Warn once of each such key in a file, unless it only holds something that a service uses through an alias."""
    sections = (tree.get(each) for each in ("services", "networks", "volumes", "secrets", "configs"))
    entries = list(_entries(tree, (), {name for each in sections if each for name in each.keys}))
    if not (strays := [(each, each.meant) for each in entries if each.meant]):
        return
    of_services = [each for each in entries if each.path[0] == "services"]
    merged = {each.place for each in of_services}
    counting = {each.place for each in of_services if not each.meant}
    used = {each.node.place for each in of_services if not each.meant}
    warned = set[Place]()
    for (path, place, node, _), meant in strays:
        if place in warned or (path[0].startswith("x-") and place in merged):
            continue  # it is judged where a service has it
        if place in counting or used.isdisjoint(_written_after(node, place)):
            warned.add(place)
            problems.warn(place, path, f"this has no effect; {_remedy(path, meant)}", is_risk=True)


def _entries(node: YamlNode, path: Path, names: Container[str]) -> Iterator[_Entry]:
    """Yield all entries below a node, but none within a stray key. `names` are those of the file's own objects."""
    for key, place, child in _children(node, path):
        at = (*path, key)
        is_name = key in names and bool(path) and path[-1] not in names
        yield (entry := _Entry(at, place, child, None if is_name else _meant(at)))
        if entry.meant is None:
            yield from _entries(child, at, names)


def _children(node: YamlNode, path: Path) -> Iterator[tuple[str, Place, YamlNode]]:
    if isinstance(node.value, dict):
        yield from ((key, node.keys[key], each) for key, each in node.value.items())
    elif isinstance(node.value, list):
        has_pairs = bool(path) and path[-1] in _LISTS_OF_PAIRS
        for number, each in enumerate(node.value):
            yield (has_pairs and each.source.partition("=")[0]) or str(number), each.place, each


def _meant(path: Path) -> LabelledOption | None:
    key, in_service = path[-1], path[2:-1] if path[0] == "services" and len(path) > 2 else None
    if not (prefix := _PREFIX.match(key)):
        # Elsewhere such a key is an error, or a variable.
        is_free = any(each == "labels" or each.startswith("x-") for each in path)
        return _BY_NAME.get(key.replace("_", "-")) if is_free else None
    option = option_like(key[prefix.end() :])
    if option is None or option not in CHECKED_EVERYWHERE or (in_service == () and key == option.key):
        return None
    is_checked_later = in_service in _SERVICE_LABELS and key.lower().startswith(("covey", "x-covey"))
    return None if is_checked_later else option


def _written_after(node: YamlNode, key: Place) -> Iterator[Place]:
    """Yield the places of the values that stand below a key itself. Those of aliases come before it."""
    if (node.place.line, node.place.column) >= (key.line, key.column):
        yield node.place
        for _, _, child in _children(node, ()):
            yield from _written_after(child, key)


def _remedy(path: Path, meant: LabelledOption) -> str:
    if path[0] == "services" and len(path) == 3:
        return f"did you mean {meant.key}?"
    where = "beside deploy and image" if path[0] == "services" else "in each service, beside deploy and image"
    return f"write it {where}" if path[-1] == meant.key else f"did you mean {meant.key}, {where}?"
