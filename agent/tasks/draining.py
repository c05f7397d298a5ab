"""Draining: what happens to a running container that is to stop, before it gets the stop signal.

No request should be lost. So new connections end first:

1. This node stops forwarding its published ports to the container. 2. The managers tell all nodes to send it nothing
new, and confirm that with `Withdrawn`. The agent waits for this for a bounded
   time only, as a node may be unreachable.
3. Open connections may finish, for as long as the service's drain time.

Then the container gets its stop signal. A task that cannot have connections is not drained, and neither is one whose
service has a drain time of 0. One whose volume is superseded only has its ports closed: whatever it still accepted from
its clients would be given up. Nothing of this is on disk: after a restart, the agent starts to drain again.
"""

from dataclasses import dataclass

from covey import limits
from covey.model.objects import Task
from covey.model.states import PublishMode

from .assignment_cache import AssignmentCache
from .lifecycle import DrainPhase


@dataclass(slots=True)
class DrainProgress:
    """How far one task has been drained."""

    drain_time_ms: int = 0  # how long open connections may go on; 0: the task is not drained
    ports_open: bool = False  # this node forwards its published ports to the container
    withdrawn: bool = False  # no node sends the task new connections any more
    connections_done: bool = False  # no connections are open, or their time is over
    is_superseded: bool = False  # the service has gone on with other files than those of this task
    withdrawal_deadline_ms: int = 0  # how long to wait for `withdrawn`; 0 until the drain begins

    def update(self, assignments: AssignmentCache, task: Task) -> None:
        """Read from the assignments whether the task can have connections, and its service's drain time."""
        revision = assignments.revisions.get(task.revision_id)
        if revision is None:
            return
        endpoint = revision.spec.endpoint
        self.ports_open = any(port.publish_mode is PublishMode.HOST for port in endpoint.ports)
        reachable = self.ports_open or bool(assignments.endpoints_by_task.get(task.id))
        self.drain_time_ms = endpoint.drain_ns // 1_000_000 if reachable else 0

    def begin(self, now_ms: int, *, unwell: bool = False) -> None:
        """Start to drain, unless that has begun. If the task is `unwell`, its open connections are not waited for."""
        if self.withdrawal_deadline_ms:
            return
        self.withdrawal_deadline_ms = now_ms + limits.withdrawal_wait_ms
        self.connections_done = unwell

    def phase(self, now_ms: int) -> DrainPhase:
        """The phase of the drain. It has a meaning only once the drain has begun."""
        if not self.drain_time_ms:
            return DrainPhase.DRAINED
        if self.ports_open:
            return DrainPhase.PORTS_OPEN
        if self.is_superseded:
            return DrainPhase.DRAINED
        if not self.withdrawn and now_ms < self.withdrawal_deadline_ms:
            return DrainPhase.AWAITING_WITHDRAWAL
        return DrainPhase.DRAINED if self.connections_done else DrainPhase.CONNECTIONS_OPEN
