"""Syntax trees for the tests of the source's shape. They are cached, so do not change them."""

import ast
from functools import cache


@cache
def parse(source: str) -> ast.Module:
    return ast.parse(source)


@cache
def walk(root: ast.AST) -> list[ast.AST]:
    """The nodes of `ast.walk`, in its order and in half of its time, but without `Load`, `Store` and `Del`."""
    nodes = [root]
    for node in nodes:
        for field in node._fields:
            value = getattr(node, field, None)
            if isinstance(value, list):
                nodes += [each for each in value if isinstance(each, ast.AST)]
            elif field != "ctx" and isinstance(value, ast.AST):
                nodes.append(value)
    return nodes


def calls(source: str) -> list[ast.Call]:
    return [node for node in walk(parse(source)) if isinstance(node, ast.Call)]


def last_name(node: ast.AST) -> str:
    """`b` for both `b` and `a.b`, and "" for any other expression."""
    return node.id if isinstance(node, ast.Name) else node.attr if isinstance(node, ast.Attribute) else ""
