"""Writes what agents report into a draft: the state of nodes, their volumes, and the statuses of their tasks."""

from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from covey import limits
from covey.model.assignments import TaskReport
from covey.model.nodes.node_troubles import with_beginnings
from covey.model.objects import MountInspection, Node, NodeStatus, PortScan, Task, TaskStatus
from covey.model.reasons import with_reason
from covey.model.states import NodeState
from manager.dispatcher.events import WriteClones, WriteNode, WriteStatuses, WriteVolumes
from manager.store.draft import Draft
from manager.timeline import AssignmentTimes, with_report
from manager.volumes.reports import node_silent, note_status, write_report

REPORTS_PER_COMMIT_MAX = 250  # small enough even if every report has the maximum length
VOLUMES_PER_COMMIT_MAX = 250  # a log entry has room for far more, but statuses wait meanwhile
_REASON_CHARS_MAX = 64
_TASK_NAME_CHARS_MAX = 256
_TEXT_HEADER_BYTES = 3  # in the log


def write_node(draft: Draft, write: WriteNode, now_ns: int = 0) -> None:
    """Write a node's state, and `now_ns` for its new troubles. A node that was removed meanwhile stays removed."""
    node = draft.get(Node, write.node_id)
    if node is None:
        return
    address = write.address or node.status.address
    lost_after = None if write.state is NodeState.READY else write.lost_after or node.status.lost_after
    status = NodeStatus(
        state=write.state,
        message=write.message,
        address=address,
        keeps_tasks=write.keeps_tasks,
        lost_after=lost_after,
        clones=node.status.clones,
        reason=write.reason,
    )
    if write.state is NodeState.DOWN and node.status.state is NodeState.DOWN and not node.status.keeps_tasks:
        status = node.status
    description = node.description if write.description is None else write.description
    draft.put(with_beginnings(node, replace(node, status=status, description=description), now_ns))
    if write.state is NodeState.DOWN and node.status.state is not NodeState.DOWN:
        node_silent(draft, node)


def write_clones(draft: Draft, write: WriteClones) -> None:
    """Write which other hosts have a node's identity."""
    if (node := draft.get(Node, write.node_id)) is not None:
        status = replace(node.status, clones=write.clones)
        draft.put(replace(node, status=status))


def write_volumes(draft: Draft, writes: Sequence[WriteVolumes], now_ns: int = 0) -> Sequence[WriteVolumes]:
    """Write as much of some reports of volumes as one commit takes. Returns those that have to be written again."""
    room = VOLUMES_PER_COMMIT_MAX
    for at, write in enumerate(writes):
        room -= write_report(draft, write.node_id, write.report, most=room, now_ns=now_ns)
        if room <= 0:
            return writes[at:]
    return ()


def write_statuses(
    draft: Draft, reports: Iterable[tuple[str, TaskReport]], times: AssignmentTimes, now_ns: int
) -> None:
    """Write the statuses that agents report of their own tasks. A report that would lower a task's state is outdated."""
    for node_id, report in reports:
        task = draft.get(Task, report.task_id)
        if task is None or task.node_id != node_id or report.status.state < task.status.state:
            continue
        status = with_reason(task, _with_short_texts(report.status))
        after = replace(with_report(draft, task, report, times, now_ns), status=status)
        draft.put(after)
        note_status(draft, task, after)


def _with_short_texts(status: TaskStatus) -> TaskStatus:
    """Cut the texts of a status, so that it always fits into one log entry."""
    most = limits.task_error_chars_max
    if status.database:
        status = replace(status, database=status.database[:_REASON_CHARS_MAX])
    if status.inspection is not None:
        status = replace(status, inspection=_short_inspection(status.inspection))
    if (scan := status.ports) is not None:
        status = replace(status, ports=PortScan(scan.open[: limits.routes_max], scan.listening[:most]))
    if len(status.err) <= most and len(status.message) <= most and len(status.reason) <= _REASON_CHARS_MAX:
        return status
    return replace(
        status, err=status.err[:most], message=status.message[:most], reason=status.reason[:_REASON_CHARS_MAX]
    )


def _short_inspection(inspection: MountInspection) -> MountInspection:
    """Keep the targets that fit, first those that tell most about the data."""
    room, kept = limits.inspected_targets_bytes_max, dict[str, tuple[str, ...]]()
    for name in (
        "database_targets",
        "shared_targets",
        "unreadable_targets",
        "file_targets",
        "unwritten_targets",
    ):
        fitting = list[str]()
        for target in getattr(inspection, name):
            if (size := len(target.encode()) + _TEXT_HEADER_BYTES) > room:
                break
            fitting.append(target)
            room -= size
        kept[name] = tuple(fitting)
    return replace(inspection, other_server=inspection.other_server[:_TASK_NAME_CHARS_MAX], **kept)


def split_writes(
    batch: Sequence[WriteNode | WriteClones | WriteStatuses],
) -> Iterator[list[WriteNode | WriteClones | WriteStatuses]]:
    """Split writes into parts that each fit into one log entry, in order."""
    most = REPORTS_PER_COMMIT_MAX
    part: list[WriteNode | WriteClones | WriteStatuses] = []
    size = 0
    for item in batch:
        pieces: list[WriteNode | WriteClones | WriteStatuses] = [item]
        if isinstance(item, WriteStatuses):
            cuts = range(0, len(item.reports), most)
            pieces = [WriteStatuses(item.reports[at : at + most], ()) for at in cuts]
        for piece in pieces:
            more = len(piece.reports) if isinstance(piece, WriteStatuses) else 1
            if part and size + more > most:
                yield part
                part, size = [], 0
            part.append(piece)
            size += more
    if part:
        yield part
