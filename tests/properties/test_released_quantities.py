"""Tests that sizes and durations which a release took are still taken, with the same value.

The three parsers here are those of all releases up to 0.3.0. They return None for what they refused.
"""

import re
from collections.abc import Callable
from decimal import Decimal

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from covey.errors import InvalidArgument
from covey.model.quantity import duration_ns, size_bytes

INT64_MAX = 2**63 - 1
COMMAND_SIZE = re.compile(r"(\d+(?:\.\d*)?|\.\d+)\s*(?:([kmgtp])(?:i?b)?|b)?", re.IGNORECASE)
COVEYD_SIZE = re.compile(r"([0-9]+(?:\.[0-9]+)?)([bkmgt]?)(?:i?b)?", re.IGNORECASE)
DURATION_PART = re.compile(r"(\d+(?:\.\d*)?|\.\d+)(ns|us|µs|ms|s|m|h)")
POWERS = {"": 0, "b": 0, "k": 1, "m": 2, "g": 3, "t": 4, "p": 5}
UNITS_NS = {"ns": 1, "us": 10**3, "µs": 10**3, "ms": 10**6, "s": 10**9, "m": 60 * 10**9, "h": 3600 * 10**9}


def command_size(text: str) -> int | None:
    form = COMMAND_SIZE.fullmatch(text.strip())
    if form is None:
        return None
    size = Decimal(form[1]) * 1024 ** POWERS[(form[2] or "").lower()]
    return None if size > INT64_MAX else int(size)


def coveyd_size(text: str) -> int | None:
    form = COVEYD_SIZE.fullmatch(text.strip())
    return None if form is None else int(float(form[1]) * 1024 ** POWERS[form[2].lower()])


def released_duration(text: str) -> int | None:
    if text == "0":
        return 0
    total, at = Decimal(0), 0
    while at < len(text):
        part = DURATION_PART.match(text, at)
        if part is None:
            return None
        total += Decimal(part[1]) * UNITS_NS[part[2]]
        at = part.end()
    return None if not text or total > INT64_MAX else int(total)


def parsed(parse: Callable[[str], int], text: str) -> int | None:
    try:
        return parse(text)
    except InvalidArgument:
        return None


@given(st.from_regex(COMMAND_SIZE, fullmatch=True), st.sampled_from(["", " ", "\n"]))
@example(".5g", "")
@example("2 g", "")
def test_sizes_of_the_command_keep_their_value(text: str, blank: str) -> None:
    assert parsed(size_bytes, blank + text + blank) == command_size(text)


@given(st.from_regex(COVEYD_SIZE, fullmatch=True))
@example("2bb")
@example("2ib")
@example("2bib")
def test_sizes_of_coveyd_keep_their_value_but_for_its_rounding(text: str) -> None:
    """It computed with floats, and took amounts that no agent could report, because they do not fit into 64 bits."""
    before, now = coveyd_size(text), parsed(size_bytes, text)
    assert before is not None
    if now is None:
        assert before > INT64_MAX
    else:
        assert now == pytest.approx(before, abs=1, rel=2**-52)


@given(st.from_regex(r"[0-9]{1,4}(\.[0-9]{1,3})?[bkmgBKMG]?(i?[bB])?|[0-9](\.[0-9]{1,3})?t", fullmatch=True))
def test_sizes_of_coveyd_with_up_to_three_decimals_keep_their_value_exactly(text: str) -> None:
    assert size_bytes(text) == coveyd_size(text)


@given(
    st.from_regex(f"({DURATION_PART.pattern}){{1,3}}", fullmatch=True) | st.text("015.nuµmsh -", max_size=8)
)
@example("1µs")
@example("5s5")
def test_durations_are_read_as_before(text: str) -> None:
    assert parsed(duration_ns, text) == released_duration(text)
