"""Templates that are odd or costly get an error, and all their work counts."""

from typing import Any

import pytest

from covey.errors import InvalidArgument
from covey.gotemplate import GoTemplateFault, parse
from covey.gotemplate.functions import FUNCTIONS
from tests.support.planners.counted_lines import counted_lines


@pytest.mark.parametrize(
    ("text", "says"),
    [
        ("{{if 0}}{{$a := 1}}{{else}}{{$a}}{{end}}", "is set only in a branch that did not run"),
        ("{{or 1 ($a := 1)}}{{$a = 2}}", "is set only in a branch that did not run"),
        ("{{0x" + "f" * 5000 + "}}", "too long for a number"),
        ('{{len "\udcff"}}', "not UTF-8"),
        ('{{json "\udcff"}}', "not UTF-8"),
        ("{{slice . 0 0}}", "slice takes a string or a list"),
    ],
    ids=lambda text: ascii(text[:30]),
)
def test_an_odd_template_is_refused(text: str, says: str) -> None:
    with pytest.raises(InvalidArgument, match=says):
        parse(text).render({})


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ('{{$a := printf "%999s%999s" "" ""}}' * 10, None),
        ("{{$a := json .}}", [["x" * 20_000]]),
        ("{{.}}", [["x" * 20_000]]),
        ("{{and " + f"(or {'0 ' * 90}1) " * 20 + "0}}", None),
    ],
    ids=["widths", "json", "nested lists", "operands"],
)
def test_all_work_counts(text: str, value: Any) -> None:
    with pytest.raises(GoTemplateFault, match="too expensive to evaluate"):
        parse(text).execute(value, FUNCTIONS, 10_000)


def test_a_variable_is_found_without_a_search() -> None:
    def lines(count: int) -> int:
        template = parse("".join(f"{{{{$v{n} := $}}}}" for n in range(count)))
        with counted_lines() as counted:
            template.render(1)
        return counted.lines

    assert lines(400) < 5 * lines(100)
