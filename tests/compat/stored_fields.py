"""Lists every field of the objects that managers store, and every member of their enumerations.

`fields/level-N.txt` is this list for the release with feature level N. To add one for a release, run in its checkout:

    .venv/bin/python -m tests.compat.stored_fields > tests/compat/fields/level-N.txt

This reads the annotations itself, so that it also works on releases that have no `covey.option`.
"""

from collections.abc import Iterator, Mapping
from enum import Enum
from typing import Annotated, Any, get_args, get_origin

import msgspec

from covey.model.objects import KINDS


def declared_levels(kinds_since: Mapping[type[msgspec.Struct], int]) -> dict[str, int]:
    """Return the level of each field by its path: the highest that it, a field around it or its kind declares."""
    return {
        path: level
        for kind in KINDS
        for path, level in _walk(kind, kind.__name__, kinds_since.get(kind, 1), {})
    }


def _walk(hint: Any, path: str, level: int, members: Mapping[Enum, int]) -> Iterator[tuple[str, int]]:
    if get_origin(hint) is Annotated:
        inner, option = get_args(hint)
        yield from _walk(inner, path, max(level, option.since), dict(option.members_since))
        return
    yield path, level
    for argument in get_args(hint):
        yield from _walk(argument, path, level, members)
    if isinstance(hint, type) and issubclass(hint, Enum):
        yield from ((f"{path}={member.name}", max(level, members.get(member, 1))) for member in hint)
    elif isinstance(hint, type) and issubclass(hint, msgspec.Struct):
        for field in msgspec.structs.fields(hint):
            yield from _walk(field.type, f"{path}.{field.name}", level, {})


if __name__ == "__main__":
    print("\n".join(sorted(declared_levels({}))))
