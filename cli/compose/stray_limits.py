"""Finds the keys that look like one of Covey's protecting keys, and have no effect. Nothing else would show that.

Readers skip extensions, and take any key for a label. So this goes through the whole tree of a file before they do.
A key that is meant for Covey is refused. One that may be an anchor, data or another program's gets a warning.
"""

import re
from collections.abc import Container, Iterable, Iterator
from difflib import get_close_matches
from typing import Any, NamedTuple

from covey.errors import InvalidArgument
from covey.model.services.cron import next_instant_ns
from covey.model.specs import Schedule
from covey.parse.labelled_options import (
    ACCESS_OPTIONS,
    ALLOW_FROM,
    AUTOSCALE,
    BACKUP,
    DATA_WAIT,
    PROTECTING_OPTIONS,
    ROUTE,
    ROUTE_LOGIN,
    STANDBY,
    VOLUME_SHARING,
    LabelledOption,
    option_like,
)

from .problems import Path, Place, Problems
from .tree import YamlNode

_PREFIX = re.compile(r"x-|covey[.-]", re.IGNORECASE)
_OWN_PREFIX = re.compile(r"(x-)?covey\b", re.IGNORECASE)
_BY_NAME = {each.name: each for each in ACCESS_OPTIONS}
_BY_WORD = {
    "backup": BACKUP,
    "standby": STANDBY,
    "allow": ALLOW_FROM,
    "whitelist": ALLOW_FROM,
    "datawait": DATA_WAIT,
    "volumesharing": VOLUME_SHARING,
}
"""Words that give a key away if it also has a value of the option. Logins and commands take any value."""
_ENABLED = re.compile("enabled?")
_LISTS_OF_PAIRS = ("labels", "environment", "annotations")
_SERVICE_LABELS = (("labels",), ("deploy", "labels"))
_SECTIONS = ("services", "networks", "volumes", "secrets", "configs")


class StrayKey(NamedTuple):
    """A key that has no effect where it stands. `is_ours`: it is meant for Covey."""

    place: Place
    path: Path
    remedy: str
    is_ours: bool


class _Entry(NamedTuple):
    """A value with the place of its key. `meant` is the limit that the key looks like, unless it counts here."""

    path: Path
    place: Place
    node: YamlNode
    meant: LabelledOption | None


def find_stray_keys(tree: YamlNode) -> Iterator[StrayKey]:
    """Yield such keys of a file, except those that only hold something that a service uses through an alias."""
    sections = (tree.get(each) for each in _SECTIONS)
    entries = list(_entries(tree, (), {name for each in sections if each for name in each.keys}))
    of_services = [each for each in entries if each.path[0] == "services"]
    merged = {each.place for each in of_services}
    counting = {each.place for each in of_services if not each.meant}
    used = {each.node.place for each in of_services if not each.meant}
    routed = {each.path[:2] for each in of_services if each.path[-1] in (ROUTE.key, ROUTE.label)}
    for path, place, node, meant in entries:
        if meant is None or (path[0].startswith("x-") and place in merged):
            continue  # it is judged where a service has it
        is_map = isinstance(node.value, dict)
        has_setting = is_map and path[0] in _SECTIONS and _has_setting(meant, node)
        is_data = holds_anchor(node, place) or (is_map and not has_setting)
        if meant is ROUTE_LOGIN:  # it takes any word
            would_work = path[:2] in routed and not is_map
        else:
            would_work = has_setting or bool(_parsed(meant, path[-1], node))
        is_ours = _is_ours(path, meant, node, is_data=is_data, would_work=would_work)
        if (
            is_ours
            or place in counting
            or used.isdisjoint(each.place for each in _written_after(node, place))
        ):
            yield StrayKey(place, path, _remedy(path, meant), is_ours)


def report_stray_keys(keys: Iterable[StrayKey], problems: Problems) -> None:
    """Note the keys, once the services are read. Those of services that were left out do not count."""
    for place, path, remedy, is_ours in keys:
        if path[0] != "services" or path[:3] in problems.places:
            note = problems.refuse if is_ours else problems.warn
            note(place, path, f"this has no effect; {remedy}")


def holds_anchor(node: YamlNode, key: Place) -> bool:
    """Return whether an anchor is defined below a key."""
    return any(each.has_anchor for each in _written_after(node, key))


def value_for(option: LabelledOption, key: str, node: YamlNode) -> Any:
    """Return what an option makes of the value of a key, or None unless it is clearly one for this option."""
    value = _parsed(option, key, node)
    if option is ROUTE and not any("." in each.host for each in value or ()):
        return None  # any word could be a host: `x-router: traefik`
    times = value.schedule if value and option is BACKUP else value
    if isinstance(times, Schedule):  # the parsers leave the times to the managers
        try:
            next_instant_ns(times, 0)
        except InvalidArgument:
            return None
    return value


def _is_ours(path: Path, meant: LabelledOption, node: YamlNode, *, is_data: bool, would_work: bool) -> bool:
    """Tell whether a stray key is meant for Covey. The less it is spelled like Covey's, the more else must fit.

    `is_data`: it holds an anchor, or a map without a value for the option. `would_work`: the right key would.
    """
    key, above = path[-1].lower(), path[2:-1] if path[0] in _SECTIONS else path[:-1]
    if any(each.startswith("x-") and not _OWN_PREFIX.match(each) for each in above):
        return False
    if path[-1] == meant.key and path[0] == "services":
        return True
    if is_data or "environment" in above:
        return False
    if _PREFIX.match(key) and _by_word_and_value(path, node):
        return True
    is_misspelled = key.startswith("x-") and bool(get_close_matches(key, [meant.key], 1, 0.85))
    is_in_place = path[0] == "services" and above in ((), ("deploy",))
    return is_misspelled or any(map(_OWN_PREFIX.match, (*above, key))) or (is_in_place and would_work)


def _text(key: str, node: YamlNode) -> str:
    """Return a value as flags have it. In a list of labels, it follows its key."""
    if isinstance(node.value, dict):
        return ",".join(f"{name}={_text(name, each)}" for name, each in node.value.items())
    if isinstance(node.value, list):
        return ",".join(_text(key, each) for each in node.value)
    return (node.value if isinstance(node.value, str) else node.source).removeprefix(f"{key}=")


def _parsed(option: LabelledOption, key: str, node: YamlNode) -> Any:
    if isinstance(node.value, dict) and option is not AUTOSCALE:
        return None
    try:
        return option.parse(_text(key, node))
    except InvalidArgument:
        return None


def _is_on(key: str, node: YamlNode) -> bool:
    return _text(key, node).lower() in ("true", "yes", "on")


def _has_setting(option: LabelledOption, node: YamlNode) -> bool:
    """Tell whether an entry of a map would turn an option on: `{schedule: "@daily"}`, `{enabled: true}`."""
    return any(
        value_for(option, key, each) or (_ENABLED.fullmatch(key) and _is_on(key, each))
        for key, _, each in _children(node, ())
    )


def _by_word_and_value(path: Path, node: YamlNode) -> LabelledOption | None:
    """Return the option that a key with its word would turn on: `x-db-backup: "@daily"`, `x-backup-enabled: true`."""
    key = path[-1]
    letters = re.sub("[-_.]", "", _PREFIX.sub("", key, count=1).lower())
    switched = _ENABLED.sub("", letters).removesuffix("s") if _is_on(key, node) else ""
    for word, option in _BY_WORD.items():
        if word == switched or (word in letters and value_for(option, key, node)):
            return option
    return None


def _entries(node: YamlNode, path: Path, names: Container[str]) -> Iterator[_Entry]:
    """Yield all entries below a node, but none within a stray key. `names` are those of the file's own objects."""
    for key, place, child in _children(node, path):
        at = (*path, key)
        is_name = key in names and bool(path) and path[-1] not in names
        yield (entry := _Entry(at, place, child, None if is_name else _meant(at, child)))
        if entry.meant is None:
            yield from _entries(child, at, names)


def _children(node: YamlNode, path: Path) -> Iterator[tuple[str, Place, YamlNode]]:
    if isinstance(node.value, dict):
        yield from ((key, node.keys[key], each) for key, each in node.value.items())
    elif isinstance(node.value, list):
        has_pairs = bool(path) and path[-1] in _LISTS_OF_PAIRS
        for number, each in enumerate(node.value):
            yield (has_pairs and each.source.partition("=")[0]) or str(number), each.place, each


def _meant(path: Path, node: YamlNode) -> LabelledOption | None:
    key, in_service = path[-1], path[2:-1] if path[0] == "services" and len(path) > 2 else None
    if not (prefix := _PREFIX.match(key)):
        # Elsewhere such a key is an error, or a variable.
        is_free = any(each == "labels" or each.startswith("x-") for each in path)
        return _BY_NAME.get(key.replace("_", "-")) if is_free else None
    like = option_like(key[prefix.end() :])
    option = like if like and key in (like.key, like.label) else _by_word_and_value(path, node) or like
    if option is None or option not in PROTECTING_OPTIONS or (in_service == () and key == option.key):
        return None
    is_checked_later = in_service in _SERVICE_LABELS and key.lower().startswith(("covey", "x-covey"))
    return None if is_checked_later and like else option


def _written_after(node: YamlNode, key: Place) -> Iterator[YamlNode]:
    """Yield the values that stand below a key itself. Those of aliases come before it."""
    if (node.place.line, node.place.column) >= (key.line, key.column):
        yield node
        for _, _, child in _children(node, ()):
            yield from _written_after(child, key)


def _remedy(path: Path, meant: LabelledOption) -> str:
    if path[0] == "services" and len(path) == 3:
        return f"did you mean {meant.key}?"
    where = "beside deploy and image" if path[0] == "services" else "in each service, beside deploy and image"
    return f"write it {where}" if path[-1] == meant.key else f"did you mean {meant.key}, {where}?"
