"""The reasons in the statuses of tasks, nodes and runs: codes for programs, beside the texts for people.

A status has its reason as a string, so that one from a later release can be read and stored. A released reason keeps its
meaning. To decide by a reason, ask `released_texts`, which also knows statuses that have only a text.
"""

from enum import StrEnum

from msgspec.structs import replace

from covey.model.objects import Task, TaskStatus
from covey.model.states import TaskState

UNTIL_REMOVED = "which is being removed; it is free when the tasks of that service have ended"
"""The end of the allocation error of a service that `awaits_port`."""


class TaskReason(StrEnum):
    """Why a task waits, or has failed. It belongs to the `err` of the status, and changes with it."""

    NO_ADDRESS = "no-address"
    """It lacks an address on one of its networks, or its service lacks a port."""
    NO_NODE = "no-node"
    """No node can take it."""
    AWAITS_DATA = "awaits-data"
    """It waits for the node of its volume, and starts without the data when `--data-wait` is over."""
    AWAITS_DATA_FOREVER = "awaits-data-forever"
    """It waits for the node of its volume until that can take it, or somebody acts."""
    WAIT_ENDED = "wait-ended"
    """Its node is down, and it has stopped waiting for that. It is about to be replaced."""
    AWAITS_MOUNT = "awaits-mount"
    """It needs a disk that is in its node's /etc/fstab or has a mount unit, and is not mounted."""
    VOLUME_LOST = "volume-lost"
    """The files of its volume have vanished from its node. The leader turns this into a wait for data."""
    AWAITS_MOVE = "awaits-move"
    """Its volume is being moved."""
    AWAITS_DATABASE = "awaits-database"
    """Another task of its service still has the files of its database."""
    AWAITS_SERVER = "awaits-server"
    """It is a database server, and a task that it does not replace runs one on the same files."""
    AWAITS_FIRST_REPLICA = "awaits-first-replica"
    """It shares a volume with a replica that does not serve yet, and may still be filling the volume."""
    AWAITS_RESTORE = "awaits-restore"
    """The restore of its volumes is still running, or was interrupted."""
    AWAITS_OWNER = "awaits-owner"
    """It is a sidecar, and the task whose network it needs is not there yet."""
    KEEPS_ADDRESS = "keeps-address"
    """Its node is down, and it may still use its fixed address on a LAN. It is replaced when `--data-wait` is over."""
    COMMAND_NOT_FOUND = "command-not-found"
    """Its command, or the interpreter or loader of that, is not in the container. `covey run` exits with 127."""
    COMMAND_NOT_EXECUTABLE = "command-not-executable"
    """Its command cannot be executed. `covey run` exits with 126."""
    NOT_STARTED = "not-started"
    """Something else kept it from starting, such as its image or a mount. `covey run` exits with 125."""
    EXITED = "exited"
    """Its command has ended with an exit code other than 0, and no more is known."""
    OUT_OF_MEMORY = "out-of-memory"
    """It has failed, and the kernel had killed one of its processes for lack of memory."""
    CHECK_PENDING = "check-pending"
    """Its health check has failed, but only in the start period. That is no error, so the text is in `message`."""
    AWAITS_PORT = "awaits-port"
    """It has no health check, and does not listen on a routed or published port yet. The text is in `message` too."""
    UNHEALTHY = "unhealthy"
    """It was stopped because it was unhealthy."""
    LOST = "lost"
    """Its container is gone, and nobody saw its exit code."""


class NodeReason(StrEnum):
    """Why a node is not ready. It belongs to the `message` of the status, and changes with it."""

    NO_HEARTBEAT = "no-heartbeat"
    """Its heartbeats have stopped."""
    LEFT = "left"
    """It has left the cluster."""
    WRONG_ADDRESS_FAMILY = "wrong-address-family"
    """Its data address is IPv4 and those of the other nodes are IPv6, or the reverse."""
    AHEAD = "ahead"
    """It has seen changes that the managers have lost."""
    TOO_OLD = "too-old"
    """Its agent runs a release that is no longer supported."""
    FORMER_MANAGER = "former-manager"
    """It was a manager until the cluster was recovered without it."""


class RunReason(StrEnum):
    """Why a run of a scheduled job has failed, unless its tasks did. It belongs to the `error` of the run."""

    NO_NODE = "no-node"
    """No node could run it, or what was left of it still waited for nodes when the next run was due."""
    TIME_LIMIT = "time-limit"
    """It took longer than `--time-limit`."""


def pending_check(status: TaskStatus) -> str:
    """Say why a task is not ready, if that is no error: its check fails in the start period, or it does not listen."""
    return status.message if status.reason in (TaskReason.CHECK_PENDING, TaskReason.AWAITS_PORT) else ""


def with_error(task: Task, err: str, reason: str = "") -> Task:
    """Return a task whose status has another error. The reason of the former one goes with that."""
    return replace(task, status=replace(task.status, err=err, reason=reason))


def with_reason(task: Task, status: TaskStatus) -> TaskStatus:
    """Return the new status of `task`, with the explanations in its old status that still apply.

    The planner or agent that writes the next status does not know why the task is delayed after
    failures in its slot, or why it was stopped.
    """
    if task.quick_ends and task.desired_state < TaskState.RUNNING and status.state <= TaskState.READY:
        return replace(status, message=task.status.message)
    if task.status.err and not status.err and not task.desired_state.wants_up:
        return replace(status, err=task.status.err, reason=task.status.reason)
    return status
