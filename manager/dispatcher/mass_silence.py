"""Holds evictions back while many nodes are silent at once: the fault is then more likely a switch than the nodes.

A *mass silence* is when at least two workers, and more than half of them, are silent. Nodes that go down meanwhile
*keep their tasks* (`NodeStatus.keeps_tasks`), until this releases them:

* Not for a minute after it began, nor for 15 s after one of its nodes has come back: the others may follow.
* After that all at once, if it is over. Otherwise a few at a time, so that the remaining nodes are not swamped.
* A node that has kept its tasks for five minutes gets its turn in any case, also if a link keeps flapping.

Heartbeats are not in step, so the first node is down while the others are only late. That keeps its tasks for 15 s.
Workers that were given up long ago do not count, nor do the managers without which a cluster was recovered. A new leader
begins the minute anew.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from covey import limits
from covey.model.objects import Node
from covey.model.reasons import NodeReason
from covey.model.released_texts import node_reason
from covey.model.states import NodeRole, NodeState
from manager.dispatcher.events import WriteNode
from manager.dispatcher.liveness import Liveness
from manager.store.view import View

NO_HEARTBEAT = "heartbeat failure"
KEEPS_TASKS = (
    f"{NO_HEARTBEAT}; most workers stopped responding at once, so its tasks are not replaced for now"
)
RELEASED_SHARE = 50  # one in so many workers is released at a time, and at least one


@dataclass(slots=True)
class MassSilence:
    """The nodes that went down lately, and those that keep their tasks, each with the time. `view` is only read."""

    view: View
    down_ms: dict[str, int] = field(default_factory=dict[str, int])
    kept_ms: dict[str, int] = field(default_factory=dict[str, int])
    until_ms: int = 0  # no node is released before
    next_release_ms: int = 0
    # From the leader before. They are kept here until the first step, which has a clock.
    inherited: list[str] = field(init=False)

    def __post_init__(self) -> None:
        """Take over the nodes that keep their tasks according to the store."""
        self.inherited = [node.id for node in self.view.all(Node) if node.status.keeps_tasks]

    def step(self, down: Sequence[str], liveness: Liveness) -> list[WriteNode]:
        """Say what to write of the nodes that have just gone down, and of those that are released now."""
        now_ms, up = liveness.now_ms, liveness.deadline_ms.keys()
        if self.inherited:
            self.down_ms |= dict.fromkeys(self.inherited, now_ms)
            self.kept_ms |= dict.fromkeys(self.inherited, now_ms)
            self.until_ms = now_ms + limits.mass_silence_hold_ms
            self.inherited.clear()
        kept = [id for id in down if not self._was_given_up(id)]
        if not (kept and self._went_down(kept, up, self._late(liveness), now_ms)):
            kept = []
        lost = [*sorted({*down} - {*kept}), *self._release(up, now_ms)]
        return [
            *(
                WriteNode(id, NodeState.DOWN, KEEPS_TASKS, keeps_tasks=True, reason=NodeReason.NO_HEARTBEAT)
                for id in kept
            ),
            *(WriteNode(id, NodeState.DOWN, NO_HEARTBEAT, reason=NodeReason.NO_HEARTBEAT) for id in lost),
        ]

    def _late(self, liveness: Liveness) -> set[str]:
        return {id for id in liveness.late() if not self._was_given_up(id)}

    def _was_given_up(self, node_id: str) -> bool:
        node = self.view.get(Node, node_id)
        return node is not None and node_reason(node.status) == NodeReason.FORMER_MANAGER

    def _went_down(
        self, node_ids: Sequence[str], up: Collection[str], late: Collection[str], now_ms: int
    ) -> bool:
        """Take note of nodes that are down now, and tell whether they keep their tasks. `late` ones are still `up`."""
        if not self.kept_ms:
            since_ms = now_ms - limits.mass_silence_hold_ms
            self.down_ms = {id: ms for id, ms in self.down_ms.items() if ms > since_ms}
        before = self._is_mass(self.down_ms, [*up, *node_ids])
        self.down_ms |= dict.fromkeys(node_ids, now_ms)
        if self._is_mass(self.down_ms, up):
            if not (before and self.kept_ms):
                self.until_ms = max(self.until_ms, now_ms + limits.mass_silence_hold_ms)
        elif self._is_mass({*self.down_ms, *late}, [id for id in up if id not in late]):
            self.until_ms = max(self.until_ms, now_ms + limits.mass_silence_return_ms)
        elif now_ms >= self.until_ms:
            return False
        self.kept_ms |= dict.fromkeys(node_ids, now_ms)
        return True

    def returned(self, node_id: str, now_ms: int) -> None:
        """Take note that a node has registered."""
        if node_id in self.down_ms and (self.kept_ms or now_ms < self.until_ms):
            self.until_ms = max(self.until_ms, now_ms + limits.mass_silence_return_ms)
        self.forget(node_id)

    def forget(self, node_id: str) -> None:
        """Take note that a node has left, or was removed."""
        if node_id in self.inherited:
            self.inherited.remove(node_id)
        self.down_ms.pop(node_id, None)
        self.kept_ms.pop(node_id, None)

    def _release(self, up: Collection[str], now_ms: int) -> list[str]:
        """Return the nodes whose tasks are to be replaced from now on, those that have waited longest first."""
        if not self.kept_ms or now_ms < self.next_release_ms:
            return []
        due = list(self.kept_ms)
        if now_ms < self.until_ms:
            due = [id for id in due if self.kept_ms[id] + limits.mass_silence_hold_ms_max <= now_ms]
        if due and (now_ms < self.until_ms or self._is_mass(self.down_ms, up)):
            due = due[: max(1, (len(up) + len(self.down_ms)) // RELEASED_SHARE)]
            self.next_release_ms = now_ms + limits.mass_silence_release_ms
        for id in due:
            del self.kept_ms[id]
        return due

    def _is_mass(self, silent: Collection[str], up: Collection[str]) -> bool:
        workers = self._count_workers(silent) if len(silent) > 1 else 0
        return workers > 1 and workers > self._count_workers(up)

    def _count_workers(self, node_ids: Collection[str]) -> int:
        nodes = (self.view.get(Node, id) for id in node_ids)
        return sum(node is not None and node.role is NodeRole.WORKER for node in nodes)
