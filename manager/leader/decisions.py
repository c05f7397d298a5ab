"""Says what the managers decided, and what happened to nodes and tasks, as lines for the leader's log. Pure.

Tasks of one service with the same outcome share a line, so that a large service does not fill the log.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from covey.model.data_reports import awaited_data, left_data, left_text
from covey.model.names import listed
from covey.model.nodes.refused_nodes import clone_text
from covey.model.objects import Node, Object, Revision, Service, Task
from covey.model.placement.rebalancing import ended_move, move_text
from covey.model.services.autoscaling import new_scaling, scaling_text
from covey.model.services.schedules import changed_runs, explained_run_text
from covey.model.states import NodeState, RunState, TaskState, UpdateState
from manager.store.lookup import name_of_node, name_of_service
from manager.store.transaction import Commit
from manager.store.view import View

_FAILURES = (TaskState.FAILED, TaskState.REJECTED, TaskState.ORPHANED)
_ROLLOUT = {
    UpdateState.NONE: "no update",
    UpdateState.UPDATING: "update started",
    UpdateState.PAUSED: "update paused",
    UpdateState.COMPLETED: "update completed",
    UpdateState.ROLLBACK_STARTED: "rollback started",
    UpdateState.ROLLBACK_PAUSED: "rollback paused",
    UpdateState.ROLLBACK_COMPLETED: "rollback completed",
}
_FAILED_ROLLOUTS = (UpdateState.PAUSED, UpdateState.ROLLBACK_STARTED, UpdateState.ROLLBACK_PAUSED)
_ASSIGNED = "assigned"
_NAMES = 3  # of tasks or nodes, in a line


class _TaskOutcome(NamedTuple):
    """What happened to tasks of one service for the same reason."""

    service_id: str
    what: str
    reason: str = ""


def describe_decisions(view: View, commit: Commit) -> Iterator[tuple[bool, str]]:
    """Return a line for each event of a commit that people ask about later, with its reason.

    Each comes with whether it is a problem: a failure, or a node that is gone.
    """
    outcomes = defaultdict[_TaskOutcome, list[Task]](list)
    for change in commit.changes:
        match change.before, change.after:
            case _, Task() as task:
                if outcome := _outcome(change.before, task):
                    outcomes[outcome].append(task)
                if move := ended_move(change.before, task):
                    yield (
                        bool(move.error),
                        f"rebalancing {move_text(name_of_service(view, task.service_id), task.slot, move)}",
                    )
            case Node() as before, Node() as after if _liveness(before) != _liveness(after):
                reason = f": {after.status.message}" if after.status.message else ""
                state_name = after.status.state.name.lower()
                text = f"node {name_of_node(view, after.id)} ({after.id}) is {state_name}{reason}"
                yield after.status.state is not NodeState.READY, text
            case Node() as before, Node() as after:
                for clone in set(after.status.clones) - set(before.status.clones):
                    yield True, clone_text(name_of_node(view, after.id), after.status.address, clone.address)
            case Revision() as before, Revision() as after if scaling := new_scaling(before, after):
                yield False, f"service {after.spec.name} {scaling_text(scaling)}"
            case Service() as before, Service() as after:
                for run in changed_runs(before, after):
                    yield run.state is RunState.FAILED, f"job {after.name}: {explained_run_text(run)}"
                state = after.update_status.state
                if state is not before.update_status.state and state is not UpdateState.NONE:
                    message = f": {after.update_status.message}" if after.update_status.message else ""
                    yield state in _FAILED_ROLLOUTS, f"service {after.name}: {_ROLLOUT[state]}{message}"
            case _:
                pass
    for (service_id, what, reason), tasks in outcomes.items():
        who = f"service {name_of_service(view, service_id)}: task {_abbreviate(task.id for task in tasks)}"
        nodes = _abbreviate(
            (task.node_id for task in tasks if task.node_id), lambda id: name_of_node(view, id)
        )
        yield (
            what != _ASSIGNED,
            f"{who} {what}{f' on {nodes}' if nodes else ''}{f': {reason}' if reason else ''}",
        )


def _liveness(node: Node) -> object:
    return node.status.state, node.status.keeps_tasks


def _outcome(before: Object | None, after: Task) -> _TaskOutcome | None:
    """Say what happened to a task, and why; None if it is nothing to write about."""
    status, known = after.status, before if isinstance(before, Task) else None
    if status.state in _FAILURES and (known is None or known.status.state is not status.state):
        return _TaskOutcome(after.service_id, status.state.name.lower(), status.err or status.message)
    if after.node_id and (known is None or not known.node_id):
        if (left := left_data(after)) is None:
            return _TaskOutcome(after.service_id, _ASSIGNED)
        return _TaskOutcome(after.service_id, "assigned without its data", left_text(left))
    if after.node_id and awaited_data(after) and (known is None or not awaited_data(known)):
        return _TaskOutcome(after.service_id, "is kept", status.err)
    if status.err and status.state is TaskState.PENDING and (known is None or known.status.err != status.err):
        return _TaskOutcome(after.service_id, "cannot be placed", status.err)
    return None


def _abbreviate(ids: Iterable[str], name: Callable[[str], str] = str) -> str:
    """List the names of the first ones, each once, and count the others."""
    different = list(dict.fromkeys(ids))
    return listed([*map(name, different[:_NAMES]), *different[_NAMES:]], _NAMES)
