"""Lays one definition of a service over another.

The later one wins. Maps are merged by key, and lists are joined without repeating entries, with the exceptions in
`_replaces` and `_WHOLE`. `MergeRules` has the differences between Docker's stacks and Compose.

Where their result would be broken, it is not copied. Docker joins two health checks to one command, and keeps only one
of several ports that are published under the same number (DNS over TCP and UDP) or under none. Compose keeps two ports
that cannot both be published.

| | `-c`, as in Docker's stacks | `extends` and `include`, as in Compose |
|---|---|---|
| `false`, `0`, `""` | are refused; from a variable, the earlier value stays, with a warning | win |
| a port replaces | those with the same number and protocol | the same, unless they have different addresses |
| a secret or config replaces | those with the same source or target | those with the same target |
| `aliases` | are replaced | are joined |
| a later `env_file` | wins over an earlier `environment` | does not |

`x-autoscale` is merged if it is a map, and replaced if it is text. The rules of `develop.watch` add up.
"""

from collections.abc import Iterator
from enum import Enum, auto
from posixpath import join
from typing import Any

import msgspec
from msgspec.structs import replace

from .problems import Path, Problems
from .stack import (
    ComposeGenericResource,
    ComposeLogging,
    ComposePort,
    ComposeService,
    ComposeServiceFile,
    ComposeServiceVolume,
    ComposeUlimit,
)
from .tree import YamlNode


class MergeRules(Enum):
    """Whose rules count."""

    DOCKER = auto()
    """For the files of the command. Nothing empty replaces something: `tty: false` does not take back `tty: true`."""
    COMPOSE = auto()
    """For `extends` and `include`, which Docker's stacks do not have."""


_WHOLE = {
    MergeRules.DOCKER: ("command", "entrypoint", "test", "platforms", "aliases"),
    MergeRules.COMPOSE: ("command", "entrypoint", "test", "platforms"),
}
"""Lists that replace the earlier one."""

_COMMANDS = {("command",), ("entrypoint",)}
_NOT_REPLACED = {
    ("build",),
    ("env_file",),
    ("tmpfs",),
    ("dns",),
    ("dns_search",),
    ("dns_opt",),
    ("logging", "driver"),
}
"""Lists and maps that can be written as a single text, and the driver, which decides whether earlier options stay."""

_FOLDERS = {"secrets": "/run/secrets", "configs": "/"}


def replacing_paths(node: YamlNode, path: Path = ()) -> Iterator[Path]:
    """Yield where a service has values that replace earlier ones by Compose's rules, even if they are empty.

    The typed service cannot tell `tty: false` from no `tty`, so these keys are removed from earlier definitions.
    """
    for key, each in node.value.items() if isinstance(node.value, dict) else ():
        at = (*path, key)
        if isinstance(each.value, dict):
            yield from replacing_paths(each, at)
        elif at in _COMMANDS or not (isinstance(each.value, list | None) or at in _NOT_REPLACED):
            yield at


def merge_services(
    first: ComposeService | None,
    second: ComposeService,
    rules: MergeRules,
    name: str,
    problems: Problems,
    file: str = "",
) -> ComposeService:
    """Return the first service, if there is one, with the second one laid over it, which is from `file`."""
    if first is None:
        return second
    merged: ComposeService = _Merge(rules, problems, file).values(first, second, ("services", name))
    return replace(  # in Docker's order, in which it stores mounts as well
        merged,
        ports=tuple(sorted(merged.ports, key=lambda port: port.published)),
        volumes=tuple(sorted(merged.volumes, key=lambda volume: volume.target)),
        secrets=tuple(sorted(merged.secrets, key=lambda file: file.source)),
        configs=tuple(sorted(merged.configs, key=lambda file: file.source)),
    )


def _traits(entry: Any, key: str) -> tuple[object, ...]:
    """Return what an entry may share with one that it replaces. Ranges of ports are too long to compare all pairs."""
    match entry:
        case ComposePort():
            return (entry.published or entry,)
        case ComposeServiceFile():
            return entry.env or entry.source, entry.source, join(_FOLDERS[key], entry.target or entry.source)
        case ComposeGenericResource():
            return (entry.discrete_resource_spec.kind,)
        case _:
            return (entry.target,)


class _Merge:
    def __init__(self, rules: MergeRules, problems: Problems, file: str) -> None:
        self._is_docker = rules is MergeRules.DOCKER
        self._whole = _WHOLE[rules]
        self._problems = problems
        self._file = file

    def values(self, first: Any, second: Any, path: Path) -> Any:
        match first, second:
            case ComposeLogging(driver=old), ComposeLogging(driver=new) if old and new and old != new:
                return second
            case ComposeUlimit(), ComposeUlimit():
                return second
            case msgspec.Struct(), msgspec.Struct():
                return self._structs(first, second, path)
            case dict(), dict():
                return self._maps(first, second, path)
            case tuple(), tuple() if path[-1] not in self._whole:
                return self._lists(first, second, path[-1])
            case _:
                return second

    def _structs(self, first: msgspec.Struct, second: msgspec.Struct, path: Path) -> Any:
        unsaid, said = type(second)(), dict[str, Any]()
        for name in second.__struct_fields__:
            old, new, empty = getattr(first, name), getattr(second, name), getattr(unsaid, name)
            if new != empty or isinstance(new, dict | msgspec.Struct):
                said[name] = self.values(old, new, (*path, name))
            elif old != empty and self._is_docker:
                self._note_empty((*path, name), is_joined=isinstance(new, tuple) and name != "ports")
        return replace(first, **said)

    def _maps(self, first: dict[str, Any], second: dict[str, Any], path: Path) -> dict[str, Any]:
        found = dict(first)
        for key, value in second.items():
            at = (*path, key)
            if self._is_docker and found.get(key) and not value:
                if value is not None:
                    self._note_empty(at, is_entry=True)
            else:
                found[key] = self.values(found[key], value, at) if key in found else value
        return found

    def _lists(self, first: tuple[Any, ...], second: tuple[Any, ...], key: str) -> tuple[Any, ...]:
        if type(second[0]) not in (
            ComposePort,
            ComposeServiceVolume,
            ComposeServiceFile,
            ComposeGenericResource,
        ):
            known = set(first) if isinstance(second[0], str) else first
            return (*first, *(entry for entry in second if entry not in known))
        by_trait = dict[object, list[Any]]()
        for new in second:
            for trait in _traits(new, key):
                by_trait.setdefault(trait, []).append(new)

        def is_replaced(old: Any) -> bool:
            similar = (new for trait in _traits(old, key) for new in by_trait.get(trait, ()))
            return any(self._replaces(new, old, key) for new in similar)

        return (*(old for old in first if not is_replaced(old)), *second)

    def _replaces(self, new: Any, old: Any, key: str) -> bool:
        """Return whether an entry of a list takes the place of an earlier one."""
        match new:
            case ComposePort(published=0):
                return bool(new == old)
            case ComposePort():
                meets = self._is_docker or new.host_ip == old.host_ip or not (new.host_ip and old.host_ip)
                return meets and (new.published, new.protocol) == (old.published, old.protocol)
            case ComposeServiceFile() if new.env and old.env:
                return bool(new.env == old.env)
            case ComposeServiceFile():
                targets = {join(_FOLDERS[key], each.target or each.source) for each in (new, old)}
                return len(targets) == 1 or (self._is_docker and new.source == old.source)
            case ComposeGenericResource():
                return bool(new.discrete_resource_spec.kind == old.discrete_resource_spec.kind)
            case _:
                return bool(new.target == old.target)

    def _note_empty(self, path: Path, *, is_joined: bool = False, is_entry: bool = False) -> None:
        """Refuse an empty value that the later file has at this path, as it does not take back the earlier one.

        One that a variable gives only gets a warning. So does a list, which Compose joins too, unless ports stay open.
        """
        problems, place = self._problems, self._problems.places.get(path)
        if place is None or place.file != self._file or place in problems.valueless:
            return
        siblings = (text for at, text in problems.variables.items() if at[:-1] == path[:-1])
        is_variable = path in problems.variables or any(text.startswith(f"{path[-1]}=") for text in siblings)
        note = problems.warn if is_joined or is_variable else problems.refuse
        form = f" in {path[-2]}, which must be a map for that" if is_entry else ""  # lists take no tags
        remedy = f"to replace it, write `{path[-1]}: !override VALUE`{form}, or else leave this out"
        note(place, path, f"this leaves the earlier value in effect, as in Docker's stacks; {remedy}")
