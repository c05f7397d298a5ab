"""The table of a copy's states is what `manager.volumes.copies` does, for every combination of flags."""

import warnings
from collections.abc import Callable, Iterator
from itertools import product
from typing import get_args

import pytest

from covey.derived.copy_state import TRANSITIONS, CopyEvent, CopyState, copy_state
from covey.model.assignments import ReportedVolume
from covey.model.objects import Retirement, VolumeClaim, VolumeLocation, VolumeMove
from manager.volumes import copies

CLAIM, OTHER = VolumeClaim("db", 1), VolumeClaim("web", 1)
FLAGS = ("used", "shared", "superseded", "leftover", "borrowed", "unconfirmed", "lost", "gone_back")
MOVE = VolumeMove("m")
BOTH = (False, True)
EVERY_COPY = [
    VolumeLocation(
        "n1.data", claims=claims, move=move, retirement=mark, **dict(zip(FLAGS, flags, strict=True))
    )
    for claims, move, mark in product(((), (CLAIM,)), (None, MOVE), (None, Retirement()))
    for flags in product(BOTH, repeat=len(FLAGS))
]
SOURCES = [
    VolumeLocation(claims=claims, used=used, borrowed=borrowed)
    for claims, used, borrowed in product(((), (CLAIM,)), BOTH, BOTH)
]
REPORTS = [
    *(
        ReportedVolume("data", used, shared, emptied_ns=at)
        for used, shared, at in product(BOTH, BOTH, (0, 1))
    ),
    ReportedVolume("data", used=True, lost=True),
]
Change = Callable[[], VolumeLocation]


def is_foreseen(copy: VolumeLocation) -> bool:
    """The invariants of `manager.leader.invariants`, and that no doubt is raised about a file server's volume."""
    return not (
        (copy.claims and (copy.superseded or copy.shared))
        or (copy.leftover and (copy.unconfirmed or not copy.superseded))
        or (copy.unconfirmed and copy.shared)
        or ((copy.lost or copy.gone_back) and (copy.shared or not copy.used))
        or (copy.retirement and (copy.leftover or not copy.superseded))
        or (copy.move and (copy.shared or copy.unconfirmed or copy.superseded != copy.leftover))
    )


def changes(copy: VolumeLocation) -> Iterator[tuple[CopyEvent, bool, Change]]:
    """Yield each change with its event, and whether the managers make it to such a copy."""
    state, is_free = copy_state(copy), not (copy.claims or copy.shared)
    is_still = copy.move is None  # no task is placed on a copy that is being moved, and no command chooses it
    for report in REPORTS:
        yield "report", True, lambda report=report: copies.reported(copy, report)
    yield "report", state is not CopyState.GONE, lambda: copies.unreported(copy, 1)
    yield (
        "restore",
        copy.used and not copy.shared and is_still,
        lambda: copies.reported(copy, ReportedVolume("data", True, False, 1)),
    )
    yield "write", True, lambda: copies.written(copy)
    yield "claim", is_still and not copy.shared, lambda: copies.claimed(copy, "web", (*copy.claims, OTHER))
    yield "borrow", is_still, lambda: copies.borrowed(copy, begins_copy=False)
    yield "borrow", is_still and not copy.used, lambda: copies.borrowed(copy, begins_copy=True)
    yield "drop", bool(copy.claims), lambda: copies.dropped(copy, CLAIM)
    yield (
        "leave",
        is_still and state not in (CopyState.SHARED, CopyState.LEFTOVER),
        lambda: copies.vacated(copy, copy.claims, ()),
    )
    may_be_chosen = (
        is_still
        and not (copy.shared or copy.retirement)
        and state not in (CopyState.GONE, CopyState.LEFTOVER)
    )
    yield "use", may_be_chosen, lambda: copies.chosen(copy, [OTHER])
    yield "use", may_be_chosen, lambda: copies.chosen(copy, [])
    yield "supersede", is_still and is_free and copy.used, lambda: copies.superseded(copy)
    may_receive = (
        is_still and is_free and not copy.retirement and (not copy.used or state is CopyState.LEFTOVER)
    )
    yield "begin-move", may_receive, lambda: copies.made_target(copy, MOVE)
    may_leave = is_still and not (copy.superseded or copy.shared or copy.unconfirmed)
    yield "begin-move", may_leave, lambda: copies.made_source(copy, MOVE)
    yield "cancel-move", not is_still, lambda: copies.move_cancelled(copy)
    yield "end-move", state is CopyState.MOVING, lambda: copies.moved_from(copy, (), 1)
    yield "retire", state is CopyState.SUPERSEDED, lambda: copies.retired(copy, Retirement())
    yield "go-back", copy.used and not copy.shared, lambda: copies.found_gone_back(copy)
    for each in SOURCES:
        yield (
            "end-move",
            state is CopyState.TARGET and is_free,
            lambda e=each: copies.moved_to(copy, e, e.claims, "m"),
        )
    yield "doubt", not copy.claims, lambda: copies.doubted(copy, ReportedVolume("data", True))
    yield "doubt", bool(copy.claims) and copy.used, lambda: copies.found_gone(copy)
    yield "settle", True, lambda: copies.confirmed(copy)
    yield "settle", True, lambda: copies.confirmed(copy, is_empty=state is CopyState.GONE)


def test_the_table_has_exactly_the_transitions_that_happen() -> None:
    happened = {
        (copy_state(copy), event, after)
        for copy in filter(is_foreseen, EVERY_COPY)
        for event, is_made, change in changes(copy)
        if is_made and (after := copy_state(change())) is not copy_state(copy)
    }
    listed = {(old, event, new) for old, row in TRANSITIONS.items() for event in row for new in row[event]}
    assert happened == listed
    assert TRANSITIONS.keys() == set(CopyState)
    assert {event for _, event, _ in listed} == set(get_args(CopyEvent))


def test_no_combination_of_stored_flags_makes_a_change_fail() -> None:
    with warnings.catch_warnings(record=True) as warned:
        warnings.simplefilter("always")
        for copy in EVERY_COPY:
            assert all(change().id == copy.id for _, _, change in changes(copy))
    assert warned, "some of them are not foreseen"


def test_a_transition_that_the_table_lacks_is_named() -> None:
    with pytest.warns(RuntimeWarning, match=r"n1\.data went from CURRENT to TARGET by begin-move"):
        copies.made_target(VolumeLocation("n1.data", used=True), VolumeMove("m"))


def test_a_switch_onto_a_retired_copy_is_outside_the_table() -> None:
    retired = VolumeLocation("n1.data", used=True, superseded=True, retirement=Retirement(1))
    with pytest.warns(RuntimeWarning, match="from RETIRED to TARGET by begin-move"):
        copies.made_target(retired, MOVE)
