"""Tests wait for a state with tests/support/waiting.py. Benchmarks, which measure when it came, have their own loop."""

import ast
import re

import pytest

from tests.support import repository

PAUSE = re.compile(r"(await )?(asyncio|time)\.sleep\((?!0\))")
FOR_A_TIME = re.compile(r"while time\.monotonic\(\) < \w+:")


def polling_loops(source: str) -> list[int]:
    """The lines of `while` loops that only pause and assert, or that pause and have a deadline of their own."""
    found = []
    for loop in (node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.While)):
        steps = [ast.unparse(step) for step in loop.body if not isinstance(step, ast.Assert)]
        only_pauses = steps and all(PAUSE.match(step) for step in steps)
        text = ast.unparse(loop)
        runs_for_a_time = FOR_A_TIME.match(text) and not re.search(r"\b(break|return)\b", text)
        if only_pauses or (PAUSE.search(text) and "monotonic()" in text and not runs_for_a_time):
            found.append(loop.lineno)
    return found


@pytest.mark.parametrize(
    ("source", "lines"),
    [
        ("while not ready():\n assert alive()\n time.sleep(0.1)", [1]),
        ("while time.monotonic() < end:\n if ready(): break\n time.sleep(0.1)", [1]),
        ("while time.monotonic() < end:\n assert healthy()\n send()\n time.sleep(0.1)", []),
        ("while not stopped:\n send()\n time.sleep(0.1)", []),
    ],
)
def test_polling_is_told_from_paced_work(source: str, lines: list[int]) -> None:
    assert polling_loops(source) == lines


def test_no_test_has_a_polling_loop_of_its_own() -> None:
    found = [
        f"{name}:{line}"
        for name in repository.files()
        if re.fullmatch(r"tests/(?!bench/).*\.py", name)
        if "sleep(" in (source := (repository.ROOT / name).read_text()) and "while" in source
        for line in polling_loops(source)
    ]
    assert not found, "use wait_until or wait_until_async"
