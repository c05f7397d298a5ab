"""Reads and words `Task.missing_data`, which tells readers what a task lacks. Nothing decides by it. Pure."""

from .objects import MissingData, Task
from .states import DataState
from .volumes import is_folder


def awaited_data(task: Task) -> MissingData | None:
    """Return what a task waits for: it has no node yet, or its node is silent or has lost the volume."""
    missing = task.missing_data
    if missing is None or missing.state is not DataState.AWAITED:
        return None
    return missing if task.desired_state.wants_up and not task.status.state.terminal else None


def left_data(task: Task) -> MissingData | None:
    """Return the data that stayed behind when a task was started empty."""
    missing = task.missing_data
    return missing if missing is not None and missing.state >= DataState.EMPTY else None


def waiting_summary(missing: MissingData) -> str:
    """Say what a task waits for, where its whole status has no room."""
    return "waits for its data" + (f" on node {missing.node_name}" if missing.node_name else "")


def left_text(missing: MissingData) -> str:
    """Say that a task was started without its data, and where that was."""
    has = "this node's folder" if is_folder(missing.volume) else "an empty volume"
    return f"started with {has} {missing.volume}: its earlier data was on node {missing.node_name}"
