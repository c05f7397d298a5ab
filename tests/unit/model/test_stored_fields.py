"""Every stored field declares the feature level of the release that added it, or older managers would stop at it."""

from collections.abc import Iterator, Mapping
from pathlib import Path

import msgspec
import pytest

from covey.feature_level import FEATURE_LEVEL, KINDS_SINCE
from covey.model.objects import KINDS
from covey.model.specs import ContainerSpec, Mount
from covey.model.states import MountKind
from covey.option import Option, fields_of
from tests.compat import stored_fields
from tests.support.releases.later_release import redeclared

RELEASED = {
    int(file.stem.removeprefix("level-")): frozenset(file.read_text().split())
    for file in (Path(stored_fields.__file__).parent / "fields").glob("level-*.txt")
}
INIT = "Revision.spec.task.container.init"


def problems(released: Mapping[int, frozenset[str]], feature_level: int) -> list[str]:
    found = list[str]()
    for path, declared in stored_fields.declared_levels(KINDS_SINCE).items():
        first = min((level for level, paths in released.items() if path in paths), default=None)
        if first is not None and declared != first:
            found.append(f"{path} was released at level {first}, but declares {declared}")
        elif first is None and declared <= max(released):
            found.append(f"{path} is new: declare level {max(released) + 1} (docs/contributing/index.md)")
        elif declared > feature_level:
            found.append(f"{path} has level {declared}: raise FEATURE_LEVEL in covey/feature_level.py")
    return found


def without(path: str) -> dict[int, frozenset[str]]:
    """Return the lists of the first two releases, as if neither had this path."""
    return {level: RELEASED[level] - {path} for level in (1, 2)}


def about(path: str, found: list[str]) -> list[str]:
    return [each.removeprefix(f"{path} ") for each in found if each.startswith(f"{path} ")]


def test_every_stored_field_declares_its_level() -> None:
    assert problems(RELEASED, FEATURE_LEVEL) == []


def test_a_copy_of_a_new_fields_default_is_not_stored() -> None:
    """msgspec omits a default by identity. An equal struct, such as one from the wire, would stop older managers."""

    def stored(kind: type[msgspec.Struct]) -> Iterator[str]:
        for field in fields_of(kind, lambda option: option.since > 5):
            if field.option.since > 5 and isinstance(field.default, msgspec.Struct):
                yield f"{kind.__name__}.{field.name}"
            elif field.fields:
                yield from stored(field.element)

    assert [name for kind in KINDS for name in stored(kind)] == [], "use None as the default"


def test_every_released_level_has_its_list_of_fields() -> None:
    assert set(RELEASED) >= {1, 2, 3, 4, 5, 6, 7, *range(1, FEATURE_LEVEL)}


@pytest.mark.parametrize("option", [None, Option(label="init"), Option(since=2)])
def test_a_new_field_without_a_new_level_is_found(option: Option | None) -> None:
    with redeclared((ContainerSpec, "init", option)):
        (problem,) = about(INIT, problems(without(INIT), 3))
    assert problem.startswith("is new: declare level 3")


def test_a_new_level_needs_a_higher_level_of_the_release() -> None:
    with redeclared((ContainerSpec, "init", Option(since=3))):
        (problem,) = about(INIT, problems(without(INIT), 2))
        assert problem.startswith("has level 3: raise FEATURE_LEVEL")
        assert about(INIT, problems(without(INIT), 3)) == []


def test_a_released_field_that_loses_its_level_is_found() -> None:
    with redeclared((Mount, "subpath", None)):
        found = problems(RELEASED, FEATURE_LEVEL)
    assert found == ["Revision.spec.task.container.mounts.subpath was released at level 2, but declares 1"]


def test_a_new_member_of_an_enumeration_needs_a_level() -> None:
    path = "Revision.spec.task.container.mounts.kind=TMPFS"
    assert len(about(path, problems(without(path), 3))) == 1
    with redeclared((Mount, "kind", Option(members_since=((MountKind.TMPFS, 3),)))):
        assert about(path, problems(without(path), 3)) == []
