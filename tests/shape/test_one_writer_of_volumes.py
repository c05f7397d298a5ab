"""Only `manager/volumes/records.py` deletes a volume or changes its state, so every change passes the table of states."""

import ast
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.syntax import calls, last_name

ROOT = Path(__file__).parents[2]
THE_WRITER = ROOT / "manager/volumes/records.py"


def past_the_table(source: str) -> Iterator[str]:
    """Yield each call that deletes a volume or a binding, or that puts a volume, as far as its text shows that."""
    for call in calls(source):
        name, first = last_name(call.func), call.args[0] if call.args else None
        if name == "delete" and first is not None and ast.unparse(first) in ("Volume", "Binding"):
            yield ast.unparse(call)
        elif name == "put" and isinstance(first, ast.Call):
            fields = {each.arg for each in first.keywords}
            is_new = last_name(first.func) in ("Volume", "Binding")
            if is_new or fields & {
                "home",
                "operation",
                "retirement",
                "stamp",
                "is_written",
                "fault",
            }:
                yield ast.unparse(call)


def test_no_other_module_changes_a_volume() -> None:
    files = set((ROOT / "manager").rglob("*.py")) - {THE_WRITER}
    assert [(each.name, call) for each in files for call in past_the_table(each.read_text())] == []


@pytest.mark.parametrize(
    "source", ["draft.put(replace(volume, home=id))", "draft.put(Volume(id))", "draft.delete(Volume, id)"]
)
def test_a_planted_change_is_found(source: str) -> None:
    assert list(past_the_table(source))
