"""What a command reports of its release, and what `--to` skips."""

import pytest
from msgspec.structs import replace

from cli.show.release_verdict import verdict_of
from covey.model.objects import Release, ReleasedService
from covey.model.states import ReleaseKind, ReleaseOutcome
from covey.model.updates.history import AUTOMATIC
from covey.wording.releases import history_json, history_table


def release(number: int, outcome: str, name: str = "web") -> Release:
    found = ReleaseOutcome[outcome]
    entry = ReleasedService(name, changed=True, outcome=found)
    return Release(f"s/{number}", stack="s", number=number, author="bo", services=(entry,), outcome=found)


@pytest.mark.parametrize(
    ("own", "later", "differing", "is_good"),
    [
        ("IN_PROGRESS", "SUCCEEDED", [], None),
        ("FAILED", "SUCCEEDED", [], False),
        ("SUCCEEDED", "FAILED", ["web"], True),
        ("ABANDONED", "SUCCEEDED", ["web"], False),
        ("REPLACED", "IN_PROGRESS", ["web"], False),
        ("REPLACED", "IN_PROGRESS", [], None),
        ("REPLACED", "SUCCEEDED", [], True),
        ("REPLACED", "FAILED", [], False),
    ],
)
def test_the_stored_outcome_decides(own: str, later: str, differing: list[str], is_good: bool | None) -> None:
    verdict = verdict_of([release(1, own), release(2, later)], 1, differing)
    assert verdict.is_good is is_good
    assert ("replaced by release 2 (bo)" in verdict.text) == (own in ("ABANDONED", "REPLACED", "FAILED"))


def test_a_service_that_it_left_alone_must_have_served_too() -> None:
    image = replace(release(2, "SUCCEEDED"), id="x", kind=ReleaseKind.IMAGE_CHANGE)
    verdict = verdict_of([release(1, "ABANDONED"), release(2, "SUCCEEDED", "api"), image], 2, ["web"])
    assert verdict.is_good is False
    assert "replaced by a new image for web (bo)" in verdict.text


def test_the_history_is_narrow_and_has_no_advice() -> None:
    reason = f"web: update paused {'due to a failure ' * 12}; `covey service update web` continues it"
    table = history_table([replace(release(1, "FAILED"), reason=reason, unrestorable=True)], 0)
    assert max(map(len, table.splitlines())) <= 120
    assert "covey" not in table
    assert "can no longer be restored" in table


@pytest.mark.parametrize(
    ("fields", "shown", "hidden"),
    [
        ({"reason": "m.0 failed (exit code 1; `covey service logs m` shows it)"}, "(exit code 1)", "logs"),
        ({"reason": f"task {'a' * 25} (exit code 1)"}, f"task {'a' * 12} (", "a" * 13),
        ({"kind": ReleaseKind.IMAGE_CHANGE, "author": AUTOMATIC}, "automatic rollback", "outside"),
        ({"outcome": ReleaseOutcome.ABANDONED, "recovered": True}, "after a later change", "recovered"),
    ],
)
def test_lines_of_the_history(fields: dict[str, object], shown: str, hidden: str) -> None:
    table = history_table([replace(release(1, "FAILED"), **fields)], 0)
    assert (shown in table, hidden in table) == (True, False)


def test_a_service_has_not_succeeded_in_a_release_that_failed_by_its_errors() -> None:
    found = history_json([replace(release(1, "SUCCEEDED"), outcome=ReleaseOutcome.FAILED)])
    assert "succeeded" not in str(found)
