"""Tests share code through tests/support, and not by importing each other.

A module whose subject is other test modules, such as the runner of the fuzz targets, loads them with `import_module`.
"""

import ast
import re

import pytest

from tests.support import repository
from tests.support.syntax import parse, walk

WORTH_PARSING = re.compile(r"(?<!def )\btest_")


def imported_tests(source: str) -> list[str]:
    """The names beginning with `test_` in a module's imports, also in those within functions."""
    dotted: list[str] = []
    for node in walk(parse(source)):
        if isinstance(node, ast.ImportFrom):
            dotted.append(node.module or "")
        if isinstance(node, ast.Import | ast.ImportFrom):
            dotted += [each.name for each in node.names]
    return [part for name in dotted for part in name.split(".") if part.startswith("test_")]


@pytest.mark.parametrize(
    ("source", "found"),
    [
        ("from tests.unit.store.test_store import create", ["test_store"]),
        ("from tests.unit.store import (\n    other,\n    test_store as store,\n)", ["test_store"]),
        ("import tests.unit.store.test_store as store", ["test_store"]),
        ("from .test_store import create", ["test_store"]),
        ("from . import test_store", ["test_store"]),
        ("def late():\n    import test_store", ["test_store"]),
        ("from tests.support.store import store_contract", []),
        ("import_module('tests.fuzz.test_dns')", []),
    ],
)
def test_a_planted_import_is_found(source: str, found: list[str]) -> None:
    assert imported_tests(source) == found
    assert WORTH_PARSING.search(source) or not found


def test_no_module_imports_a_test_module() -> None:
    found = [
        f"{name} imports {each}"
        for name in repository.files()
        if name.startswith("tests/") and name.endswith(".py")
        if WORTH_PARSING.search(source := (repository.ROOT / name).read_text())
        for each in imported_tests(source)
    ]
    assert not found, "move what they share into tests/support"
