"""A condition is written with `if`, not used as the number 0 or 1, as in `text * (a <= b)` or `count += a != b`.

Only the syntax is read. So this finds comparisons, `not`, a few functions, and names such as `is_down`.
"""

import ast
import re

import pytest

from tests.support import repository
from tests.support.syntax import last_name, parse, walk

PRODUCT = re.compile(r"(covey|manager|agent|node|gateway|devcluster|cli)/(?!v1/).*\.py")
_PREDICATES = re.compile(r"bool|any|all|isinstance|startswith|endswith|_?(is|has)_\w+")
_FLAGS = re.compile(r"_?(is|has)_\w+")


def is_condition(node: ast.expr) -> bool:
    match node:
        case ast.Compare() | ast.UnaryOp(op=ast.Not()):
            return True
        case ast.BoolOp(values=values):
            return all(map(is_condition, values))
        case ast.Call(func=function):
            return bool(_PREDICATES.fullmatch(last_name(function)))
        case _:
            return bool(_FLAGS.fullmatch(last_name(node)))


def hidden_conditions(source: str) -> list[int]:
    """The lines in which a condition is added, subtracted or multiplied by."""
    return [
        node.lineno
        for node in walk(parse(source))
        if isinstance(node, ast.BinOp | ast.AugAssign)
        and isinstance(node.op, ast.Add | ast.Sub | ast.Mult)
        and is_condition(node.right if isinstance(node, ast.BinOp) else node.value)
    ]


def test_the_source_does_no_arithmetic_on_conditions() -> None:
    names = list(filter(PRODUCT.fullmatch, repository.files()))
    assert names
    found = [
        f"{name}:{line}" for name in names for line in hidden_conditions((repository.ROOT / name).read_text())
    ]
    assert not found, "write `if`, or `x if condition else y`"


@pytest.mark.parametrize(
    ("source", "is_found"),
    [
        ("title * (seen <= short_lived)", True),
        ("['killed'] * bool(grace_ms)", True),
        ("' (down)' * node.is_down", True),
        ("moved + (not failed)", True),
        ("count += a != b and c in d", True),
        ("' ' * indent", False),
        ("count + (1 if is_down else 0)", False),
        ("text + (left and f'; {left}')", False),
        ("is_dirty |= a != b", False),
    ],
)
def test_a_hidden_condition_is_found(source: str, is_found: bool) -> None:
    assert bool(hidden_conditions(source)) == is_found
