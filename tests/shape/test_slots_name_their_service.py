"""A task that stands for a slot has its service's id: the names of a project's anonymous volumes contain that."""

import ast

from tests.support import repository
from tests.support.syntax import last_name, parse, walk

_PRODUCT = ("covey/", "manager/", "agent/", "gateway/", "cli/")


def without_service(source: str) -> list[int]:
    calls = (e for e in walk(parse(source)) if isinstance(e, ast.Call) and last_name(e.func) == "Task")
    return [e.lineno for e in calls if {each.arg for each in e.keywords} & {"slot", "service_id"} == {"slot"}]


def test_no_task_has_a_slot_and_no_service() -> None:
    assert without_service("Task(slot=1)\nTask(service_id=id, slot=1)\nTask()") == [1]
    names = [each for each in repository.files() if each.startswith(_PRODUCT) and each.endswith(".py")]
    assert names
    found = [f"{e}:{line}" for e in names for line in without_service((repository.ROOT / e).read_text())]
    assert not found, "give it service_id, or the name of a volume with {{.Service.ID}} comes out wrong"
