"""Nothing decides by the wording of Covey's own statuses and errors, and no status keeps the reason of a former text.

A *text* is the `err` or `message` of a status, an `..._error`, what `str` makes of an exception, or a variable that was
given one. To compare two texts, as to see whether one has changed, depends on no wording, and is allowed.
"""

import ast
import re
from collections.abc import Iterator

import pytest

from tests.support import repository
from tests.support.syntax import calls, parse, walk

PRODUCT = re.compile(r"(covey(?!/v1/)|manager|agent|node|gateway|devcluster|cli)/.*\.py")
ALLOWED = {
    "covey/model/released_texts.py": "",  # what released versions send and have stored
    "covey/model/services/failed_task.py": "task.id",  # finds the id in a message, to show the log of the same task
    # The words of other programs:
    "cli/migration/io/swarm_reader.py": "manifest unknown",
    "covey/model/services/cron.py": "Bad day-of-month",
    "covey/backups/io/restic.py": "_NOT_LOADED",
    "covey/wire/channel.py": "_SENDING_FAILED",
    "covey/wire/status.py": "SendStatusFromServerOperation",
    # These shorten or split a message that is then shown, and decide nothing:
    "agent/device_watcher.py": '.rpartition("; ")',
    "cli/show/service_convergence.py": "paused due to ",
    "covey/problems/backups.py": '.partition("\\n")',
    "manager/certificates/io/acme_client.py": ".partition(';')[0]",
    "manager/control/diagnostics/task_summary.py": ".removeprefix('stopped: ')",
    "manager/orchestrator/rebalancer.py": ".removeprefix(CALLED_OFF)",
}
"""The files that may read the wording of a text, each in the lines that contain this."""

_FIELD = re.compile(r"err|message|error|\w+_error|details")
_EXCEPTION = re.compile(r"error|refusal|fault|failure|problem|exception|\w+_error")
_SEARCHES = {
    "startswith",
    "endswith",
    "find",
    "index",
    "count",
    "partition",
    "rpartition",
    "removeprefix",
    "removesuffix",
}
_PATTERNS = {"search", "match", "fullmatch", "findall"}
_SAME_TEXT = {"lower", "upper", "casefold", "strip", "details"}
_READERS = (ast.Compare, ast.Call, ast.Match)  # the nodes of `reads_wording`, which is slow


class _Scope:
    """A function, with the names of its exceptions and texts."""

    def __init__(self, function: ast.AST) -> None:
        self.nodes = walk(function)
        self.caught = {node.name for node in self.nodes if isinstance(node, ast.ExceptHandler)}
        self.texts = set[str]()
        self.words = {  # what a loop takes from a list of phrases
            ast.unparse(node.target)
            for node in self.nodes
            if isinstance(node, (ast.comprehension, ast.For)) and _is_fixed(node.iter)
        }
        for node in self.nodes:
            if isinstance(node, ast.Assign) and self.is_text(node.value):
                self.texts.add(ast.unparse(node.targets[0]))
            elif isinstance(node, ast.NamedExpr) and self.is_text(node.value):
                self.texts.add(node.target.id)

    def is_text(self, node: ast.expr) -> bool:
        match node:
            case ast.Attribute(attr=name):
                return bool(_FIELD.fullmatch(name))
            case ast.Name(id=name):
                return name in self.texts
            case ast.Call(
                func=ast.Name(id="str" | "repr"), args=[ast.Name(id=name) | ast.Attribute(attr=name)]
            ):
                return name in self.caught or bool(_EXCEPTION.fullmatch(name))
            case ast.Call(func=ast.Attribute(value=owner, attr=name)) if name in _SAME_TEXT:
                return name == "details" or self.is_text(owner)
            case ast.Subscript(value=inner) | ast.NamedExpr(value=inner):
                return self.is_text(inner)
            case ast.BoolOp(values=values):
                return any(map(self.is_text, values))
            case _:
                return False

    def reads_wording(self, node: ast.AST) -> bool:
        match node:
            case ast.Compare(
                left=left, ops=[ast.Eq() | ast.NotEq() | ast.In() | ast.NotIn()], comparators=[right]
            ):
                pairs = ((left, right), (right, left))
                return any(
                    self.is_text(a) and (_is_fixed(b) or ast.unparse(b) in self.words) for a, b in pairs
                )
            case ast.Call(func=ast.Attribute(value=owner, attr=name)) if name in _SEARCHES:
                return self.is_text(owner)
            case ast.Call(func=ast.Attribute(value=owner, attr=name), args=arguments):
                looks_up = name in _PATTERNS or (name == "get" and _is_fixed(owner))
                return looks_up and any(map(self.is_text, arguments))
            case ast.Match(subject=subject, cases=cases):
                return self.is_text(subject) and any(
                    isinstance(each.pattern, ast.MatchValue) for each in cases
                )
            case _:
                return False


def _is_fixed(node: ast.expr) -> bool:
    """Tell whether the source spells a value out: words, a constant, or a collection of those."""
    match node:
        case ast.Constant(value=str(words)):
            return bool(words)
        case ast.Name(id=name) | ast.Attribute(attr=name):
            return name.isupper()
        case ast.Tuple(elts=parts) | ast.List(elts=parts) | ast.Set(elts=parts) | ast.JoinedStr(values=parts):
            return any(map(_is_fixed, parts))
        case _:
            return False


def decisions_by_text(source: str) -> list[int]:
    """Return the lines that depend on the wording of a text."""
    functions = (n for n in walk(parse(source)) if isinstance(n, (ast.FunctionDef, ast.AsyncFunctionDef)))
    found = {
        (node.subject if isinstance(node, ast.Match) else node).lineno
        for scope in map(_Scope, functions)
        for node in scope.nodes
        if isinstance(node, _READERS) and scope.reads_wording(node)
    }
    return sorted(found)


def stale_reasons(source: str) -> Iterator[int]:
    """Yield the lines that replace the `err` of a status, or the `message` of a node's, but not its reason."""
    for node in calls(source):
        if isinstance(node.func, ast.Name) and node.func.id == "replace" and node.args:
            names = {each.arg for each in node.keywords}
            of_node = "message" in names and ast.unparse(node.args[0]).endswith("node.status")
            if ("err" in names or of_node) and "reason" not in names:
                yield node.lineno


@pytest.fixture(scope="module")
def sources() -> dict[str, str]:
    return {
        name: (repository.ROOT / name).read_text() for name in repository.files() if PRODUCT.fullmatch(name)
    }


@pytest.mark.parametrize(
    ("line", "decides"),
    [
        ("return task.status.err.startswith(_WAITS)", True),
        ("return node.status.message == AHEAD", True),
        ("return node.status.message in ('left', 'gone')", True),
        ("error = service.allocation_error; return error.endswith(UNTIL_REMOVED)", True),
        ("text = status.err.lower(); return any(each in text for each in _PHRASES)", True),
        ("return f'use one of .{name}' in str(error)", True),
        ("return re.search('too many', str(answer.error))", True),
        ("return _CODES.get(status.err or status.message)", True),
        ("return error.details()[:4] == 'busy'", True),
        ("return task.status.err != text", False),
        ("return task.status.err == ''", False),
        ("return task_reason(task.status) == TaskReason.EXITED", False),
    ],
)
def test_decisions_by_text_are_recognized(line: str, decides: bool) -> None:
    assert decisions_by_text(f"def planted():\n    {line}") == [2] * decides


def test_nothing_decides_by_the_wording_of_a_status_or_an_error(sources: dict[str, str]) -> None:
    found = [
        (name, line, source.split("\n")[line - 1])
        for name, source in sources.items()
        for line in decisions_by_text(source)
    ]
    assert not [
        (name, line) for name, line, text in found if name not in ALLOWED or ALLOWED[name] not in text
    ], (
        "give the status a reason (covey/model/reasons.py), or the error a class; only for the words of another program, "
        "add the file to ALLOWED"
    )
    assert not ALLOWED.keys() - {name for name, _, _ in found}, "these no longer need to be in ALLOWED"


def test_a_text_is_replaced_together_with_its_reason(sources: dict[str, str]) -> None:
    planted = "replace(task.status, err=why)\nreplace(node.status, message=why)\nreplace(status, err=why, reason='')"
    assert list(stale_reasons(planted)) == [1, 2]
    found = [
        f"{name}:{line}"
        for name, source in sources.items()
        if "replace(" in source
        for line in stale_reasons(source)
    ]
    assert not found, "use with_error of covey/model/reasons.py, or pass reason= too"
