"""What fields declare changes neither their stored bytes nor what can be read."""

from typing import Annotated

import msgspec
import pytest

from covey.errors import InvalidArgument
from covey.model.specs import ContainerSpec, ServiceSpec, Spec, TaskSpec
from covey.option import Option, between, fields_of, leaves
from covey.v1 import specs_pb2
from covey.validation.errors import check_bounds
from covey.wire.codec import from_message, to_message


class Retry(Spec, frozen=True):
    delay_ns: int = 0
    most: Annotated[int, Option(label="attempts")] = 0
    codes: Annotated[tuple[int, ...], Option(bounds=between(1, 9))] = ()


class Outer(Spec, frozen=True):
    on_error: Retry | None = None
    plain: Annotated[Retry, Option(label="")] = Retry()
    rules: Annotated[tuple[Retry, ...], Option(label="rule")] = ()


def test_a_label_is_made_of_the_names_on_its_path_unless_it_is_declared() -> None:
    assert {field.path: field.label for field in leaves(fields_of(Outer))} == {
        "on_error.delay_ns": "on-error-delay",
        "on_error.most": "attempts",
        "on_error.codes": "on-error-codes",
        "plain.delay_ns": "delay",
        "plain.most": "attempts",
        "plain.codes": "codes",
        "rules": "rule",
    }


def test_bounds_are_checked_in_every_entry_of_a_list() -> None:
    check_bounds(Outer(rules=(Retry(codes=(1, 9)),)))
    with pytest.raises(InvalidArgument, match=r"^rule codes: 10 is out of range; use 1 to 9$"):
        check_bounds(Outer(rules=(Retry(), Retry(codes=(1, 10)))))


def test_a_value_outside_its_bounds_can_be_stored_sent_and_read() -> None:
    """A release may narrow a range. What is stored by then must stay readable."""
    spec = ServiceSpec(task=TaskSpec(ContainerSpec(oom_score_adj=5000, shm_bytes=-1)))
    stored = msgspec.msgpack.encode(spec)
    assert msgspec.msgpack.decode(stored) == {"task": {"container": {"oom_score_adj": 5000, "shm_bytes": -1}}}
    assert msgspec.msgpack.decode(stored, type=ServiceSpec) == spec
    assert from_message(to_message(spec, specs_pb2.ServiceSpec), ServiceSpec) == spec
    with pytest.raises(InvalidArgument, match="oom-score-adj: 5000 is out of range"):
        check_bounds(spec)
