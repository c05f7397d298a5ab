"""Sizes, durations and plurals have one module that reads and writes them, and progress has one screen."""

import ast
import re

import pytest

from tests.support import repository
from tests.support.syntax import parse, walk

SOURCE = re.compile(r"(agent|cli|covey|devcluster|gateway|manager|node)/.*\.py")
HOME = "covey/model/quantity.py"
NAME = re.compile(r"_?(format|parse|human)_(bytes|duration|size)s?")
UNITS = ({"k", "m", "g"}, {"KiB", "MiB"}, {"kB", "MB"}, {"ms", "s"}, {"min", "s"})
UNITS_IN_A_PATTERN = re.compile(r"\[b?kmg|\bms\|s\b", re.IGNORECASE)
EXCEPTIONS = {
    "agent/volumes/io/volume_files.py": "the process that packs volumes does not import the model",
    "covey/docker_json/node_containers.py": "Docker's API has the words of Docker",
    "covey/model/logs/log_drivers.py": "it checks options that have no effect; older agents refuse any other form",
}
_KINDS = (
    ast.FunctionDef,
    ast.Dict,
    ast.Tuple,
    ast.Constant,
    ast.IfExp,
)  # those of `_is_own_way`, which is slow


def _words(node: ast.AST) -> list[str]:
    return [
        each.value for each in walk(node) if isinstance(each, ast.Constant) and isinstance(each.value, str)
    ]


def _is_own_way(node: ast.AST) -> bool:
    match node:
        case ast.FunctionDef(name=name):
            return bool(NAME.fullmatch(name))
        case ast.Dict() | ast.Tuple():
            return any(map(set(_words(node)).issuperset, UNITS))
        case ast.Constant(value=str(text)):
            return bool(UNITS_IN_A_PATTERN.search(text))
        case ast.IfExp(test=ast.Compare(comparators=[ast.Constant(value=1)])):
            one, several = sorted(
                ("".join(_words(each)).strip("1 ") for each in (node.body, node.orelse)), key=len
            )
            return several in (f"{one}s", f"{one[:-1]}ies")
    return False


def own_ways(source: str) -> list[int]:
    """The lines with a parser or formatter, a table or pattern of units, or a choice between a noun and its plural."""
    return [node.lineno for node in walk(parse(source)) if isinstance(node, _KINDS) and _is_own_way(node)]


@pytest.mark.parametrize(
    ("source", "lines"),
    [
        ("def _format_duration(ms): ...", [1]),
        ('units = {"": 1, "k": 1024, "m": 1024**2, "g": 1024**3}', [1]),
        ('re.compile("([0-9]+)([bkmgt]?)")', [1]),
        ('"1 task" if count == 1 else f"{count} tasks"', [1]),
        ('"s" if count > 1 else ""', [1]),
        ('"entry" if count == 1 else "entries"', [1]),
        ('"the only node" if count == 1 else f"one of {count}"', []),
    ],
)
def test_a_second_way_is_found(source: str, lines: list[int]) -> None:
    assert own_ways(source) == lines


def test_there_is_no_second_way() -> None:
    found = {
        name: lines
        for name in repository.files()
        if SOURCE.fullmatch(name) and (lines := own_ways((repository.ROOT / name).read_text()))
    }
    assert found.keys() == {HOME, *EXCEPTIONS}, f"use {HOME}: {found}"


def test_only_the_screen_redraws_a_terminal() -> None:
    redraws = re.compile(r"rich\.live|\\(x1b|033)\[")
    found = [
        name
        for name in repository.files()
        if re.fullmatch(r"(cli|covey)/.*\.py", name) and redraws.search((repository.ROOT / name).read_text())
    ]
    assert found == ["cli/show/screen.py"], "show progress with its Screen"
