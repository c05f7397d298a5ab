"""Tells people what a node that is down may still run, and how it comes back."""

from collections.abc import Iterable, Mapping

from covey.model.objects import Node, Task
from covey.model.released_texts import has_left
from covey.model.states import TaskState


def may_still_run(name: str, tasks: Iterable[Task], down_nodes: Mapping[str, str]) -> list[str]:
    """Return a warning for each node that has not reported the end of these tasks. `down_nodes` are names by id."""
    nodes = {down_nodes[task.node_id] for task in tasks if task.node_id in down_nodes and _may_run(task)}
    return [down_warning(node, name) for node in sorted(nodes)]


def down_warning(node: str, what: str) -> str:
    """Return the warning for one node."""
    return f"node {node} is down, so {what} may still run there; it stops when {node} is back"


def bring_back_text(node: Node, name: str) -> str:
    """Say what brings back a node that is shown as `name`."""
    return f"{'join' if has_left(node) else 'start'} {name} again"


def _may_run(task: Task) -> bool:
    state = task.status.state
    return state is TaskState.ORPHANED or (state >= TaskState.ASSIGNED and not state.terminal)
