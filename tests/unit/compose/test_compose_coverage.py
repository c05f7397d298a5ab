"""Stack files can set every field of a service, except those that declare otherwise: a deployment resets the rest."""

import json
from collections.abc import Iterator, Sequence
from typing import Any

import msgspec
import pytest

from cli.compose import convert
from cli.compose.read_service import NO_EFFECT, UNSUPPORTED
from cli.compose.stack import PASS_THROUGH, Bytes, ComposeService
from covey.model.specs import ServiceSpec
from covey.model.stacks import GRANTS
from covey.option import DeclaredField, fields_of
from manager.control.stacks.kept_settings import with_kept_settings
from tests.support.stacks.every_key import EVERYTHING, NOT_SET_BY_PEOPLE, kept
from tests.support.stacks.stack_files import load, reader

SAMPLES: dict[Any, Any] = {
    str: "a",
    bool: True,
    int: 7,
    Bytes: 4096,
    tuple[str, ...]: ["a"],
    dict[str, str]: {"a": "b"},
}
SAMPLES_OF_KEYS: dict[str, Any] = {
    "working_dir": "/a",
    "stop_signal": "INT",
    "extra_hosts": ["db:10.0.0.9"],
    "pid": "host",
    "ipc": "host",
    "userns_mode": "private",
    "sysctls": {"net.core.somaxconn": "9"},
}


def services(text: str) -> Sequence[ServiceSpec]:
    files = {"profile.json": '{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": []}'}
    return convert(load(text), "shop", reader(files), GRANTS).services


def unset(values: Sequence[msgspec.Struct], fields: Sequence[DeclaredField]) -> Iterator[DeclaredField]:
    """Yield the fields that have their default in all of the values."""
    for field in fields:
        if field.fields and field.option.in_stack_files:
            yield from unset([part for value in values for part in field.values(value)], field.fields)
        elif all(getattr(value, field.name) == field.default for value in values):
            yield field


def test_a_field_has_a_key_in_stack_files_or_declares_that_it_has_none() -> None:
    passed_through = {f"task.container.{target.field}" for _, target in PASS_THROUGH.values()}
    without_key = {
        field.path for field in unset(services(EVERYTHING), fields_of(ServiceSpec))
    } - passed_through
    declared = {field.path for field in kept(fields_of(ServiceSpec))}
    assert {path for path in without_key if not path.startswith(NOT_SET_BY_PEOPLE)} == declared


def test_kept_fields_can_be_merged_in_every_list_of_a_service() -> None:
    """A kept field in the entries of a list needs a key for these entries, in `kept_settings`."""
    for spec in services(EVERYTHING):
        assert with_kept_settings(spec, spec) == spec


@pytest.mark.parametrize("key", PASS_THROUGH)
def test_a_pass_through_key_sets_its_field(key: str) -> None:
    kind, target = PASS_THROUGH[key]
    sample = SAMPLES_OF_KEYS.get(key, SAMPLES[kind])
    (spec,) = services(f"services: {{web: {{image: web, {key}: {json.dumps(sample)}}}}}")
    stored = msgspec.json.decode(msgspec.json.encode(spec))
    assert stored["task"]["container"][target.field] == sample


def test_no_key_with_an_effect_is_listed_as_having_none() -> None:
    assert not {*NO_EFFECT, *UNSUPPORTED} & set(ComposeService.__struct_fields__)
