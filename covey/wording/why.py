"""Formats an explanation: first the answer, then what to do, then the tasks one by one."""

from collections.abc import Iterator, Sequence

from covey.client.views import Explanation, TaskExplanation

from .text import first_few, table

_TASK_LINES = 30


def why_text(explanation: Explanation) -> str:
    """Return an explanation as text."""
    return "\n".join(_lines(explanation))


def _lines(explanation: Explanation) -> Iterator[str]:
    yield explanation.summary
    yield from (f"  {note}" for note in explanation.notes)
    yield from (f"To do: {advice}" for advice in explanation.advice)
    alone = len(explanation.tasks) == 1 and explanation.tasks[0].text in explanation.summary
    if explanation.tasks and not alone:
        yield ""
        groups = _alike(explanation.tasks)
        yield table(("TASK", "NODE", "WHY"), map(_row, groups[:_TASK_LINES]))
        if more := sum(map(len, groups[_TASK_LINES:])):
            yield f"and {more} more; see `covey service ps`"
    if explanation.ruled_out or explanation.open:
        yield ""
        yield from node_lines(explanation)


def _alike(tasks: Sequence[TaskExplanation]) -> list[list[TaskExplanation]]:
    """Group tasks with the same state and reason, because there may be hundreds."""
    groups: dict[tuple[str, str], list[TaskExplanation]] = {}
    for task in tasks:
        groups.setdefault((task.node_name, task.text), []).append(task)
    return list(groups.values())


def _row(tasks: Sequence[TaskExplanation]) -> tuple[str, str, str]:
    names = tasks[0].name if len(tasks) == 1 else f"{tasks[0].name} and {len(tasks) - 1} more"
    return names, tasks[0].node_name or "-", tasks[0].text


def node_lines(explanation: Explanation) -> Iterator[str]:
    """Say which nodes could run another task, and what rules out the others."""
    free = first_few(explanation.open)
    which = explanation.nodes_for or "another task"
    yield f"Nodes that could run {which}: {len(explanation.open)} of {explanation.nodes} ({free})"
    for ruled in explanation.ruled_out:
        reason = ruled.detail or "no room"
        remedy = f"; {ruled.remedy}" if ruled.remedy else ""
        yield f"  {ruled.filter} rules out {len(ruled.nodes)} ({first_few(ruled.nodes)}): {reason}{remedy}"
