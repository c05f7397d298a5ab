"""Decides which host is a node when two have its identity, because a disk was copied.

A host is known by its boot id and its address. One that registers while another has the node's session is a
*challenger*. That is also how a node looks after a reboot, so it waits for proof:

* If the session closes or is silent for two heartbeat periods, the challenger gets its turn. After a reboot or a cut
  link that is so already, and nothing is delayed.
* If the session goes on, both hosts are alive, and the challenger is a clone. It stays refused for as long as it keeps
  asking, also while the node is down and under later leaders (`NodeStatus.clones`). Only its reboot gives it a new turn.

A clone can come first, while the node is off or looks for a new leader. So if the challenger is the host that was the
node until a minute ago, it wins, and the other is the clone.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field

from covey.model.names import node_name
from covey.model.nodes.refused_nodes import clone_text
from covey.model.objects import Node, NodeHost
from covey.model.states import NodeState
from manager.dispatcher.agent_session import AgentSession
from manager.dispatcher.events import (
    AnswerHeartbeat,
    Effect,
    EndSession,
    RefuseClone,
    Registered,
    WriteClones,
)
from manager.dispatcher.liveness import Liveness
from manager.store.view import View

SILENT_PERIODS = 2  # by then a living agent checks in; less than it takes to mark a node down
CLONE_FORGET_MS = 30_000  # after its last attempt; agents make one at least every 10 s
FORMER_HOST_MS = 60_000
CLONES_MAX = 8  # listed for one node, and as many challengers; further ones are turned away meanwhile
BOOT_ID_CHARS_MAX = 100


def host_of(event: Registered) -> NodeHost:
    """Return the host that registers."""
    return NodeHost(event.address, event.description.boot_id[:BOOT_ID_CHARS_MAX])


@dataclass(slots=True)
class _Challenge:
    waiting: Registered | None  # None while it is between two attempts
    heard_ms: int | None = None  # when the holder was first heard since


@dataclass(slots=True)
class Clones:
    """Challengers, clones (with the time of their last attempt) and former hosts, by node id.

    `due` are the registrations that have waited, and are to be judged again. `now_ms` stands still while this manager
    stalls. `view` and `liveness` are only read.
    """

    view: View
    liveness: Liveness
    challenges: dict[str, dict[NodeHost, _Challenge]] = field(
        default_factory=dict[str, dict[NodeHost, _Challenge]]
    )
    known: dict[str, dict[NodeHost, int]] = field(init=False)
    former: dict[str, tuple[NodeHost, int]] = field(default_factory=dict[str, tuple[NodeHost, int]])
    due: list[Registered] = field(default_factory=list[Registered])
    now_ms: int = 0
    ticked_ms: int = 0

    def __post_init__(self) -> None:
        """Take over the clones that earlier leaders have found."""
        nodes = (node for node in self.view.all(Node) if node.status.clones)
        self.known = {node.id: dict.fromkeys(node.status.clones, 0) for node in nodes}

    def hold_back(self, event: Registered, node: Node, holder: AgentSession | None) -> list[Effect] | None:
        """Refuse a host, or let it wait. Returns None if it may have the session; `holder` is the present one."""
        host = host_of(event)
        if host in self.known.get(node.id, ()):
            # Without a boot id of its own, it could be the node itself at a new address.
            is_certain = host.boot_id not in ("", node.description.boot_id)
            if is_certain or node.status.state is not NodeState.DOWN:
                self.known[node.id][host] = self.now_ms
                return self._refuse(event.session_id, node, node.status.address, host)
        if holder is None or not self._competes(host, holder):
            return None
        challenges = self.challenges.setdefault(node.id, {})
        if host not in challenges and len(challenges) >= CLONES_MAX:
            return [
                EndSession(event.session_id, f"the host at {holder.host.address} has this node's session")
            ]
        challenge = challenges.setdefault(host, _Challenge(None))
        before, challenge.waiting = challenge.waiting, event
        ended = [EndSession(before.session_id, "the node opened another session")] if before else []
        # A host that has rebooted answers this with a reset, which closes the session at once.
        return [*ended, AnswerHeartbeat(holder.id)]

    def _competes(self, host: NodeHost, holder: AgentSession) -> bool:
        if host == holder.host or self._is_silent(holder.node_id):
            return False
        # The same boot is a change of address, unless the old address returns: then a running machine was copied.
        is_same_boot = bool(host.boot_id) and host.boot_id == holder.host.boot_id
        return not is_same_boot or self._is_former(host, holder)

    def _is_silent(self, node_id: str) -> bool:
        left_ms = self.liveness.deadline_ms.get(node_id, 0) - self.liveness.now_ms
        return left_ms <= self.liveness.grace_ms - SILENT_PERIODS * self.liveness.period_ms

    def _is_former(self, host: NodeHost, holder: AgentSession) -> bool:
        if holder.node_id not in self.former:
            return False
        former, _ = self.former[holder.node_id]
        same_boot = host.boot_id == former.boot_id != holder.host.boot_id
        return same_boot or host.address == former.address != holder.host.address

    def admitted(self, node: Node, host: NodeHost) -> None:
        """Take note that a host gets the session of a node, whose row still names the one before."""
        before = NodeHost(node.status.address, node.description.boot_id[:BOOT_ID_CHARS_MAX])
        if before.address and before != host:
            self.former.pop(node.id, None)  # they are kept in the order of their times
            self.former[node.id] = before, self.now_ms

    def heard(self, holder: AgentSession) -> tuple[list[Effect], bool]:
        """Take a message of a session as proof against its challengers. Also tells whether it is the clone itself."""
        effects: list[Effect] = []
        node, challenges = self.view.get(Node, holder.node_id), self.challenges.get(holder.node_id, {})
        for host, challenge in list(challenges.items()):
            if challenge.heard_ms is None:
                challenge.heard_ms = self.now_ms
            # What comes at one moment may have been on its way since before the challenger started.
            if node is None or self.now_ms - challenge.heard_ms < self.liveness.period_ms // 2:
                continue
            if self._is_former(host, holder):
                effects += self._record(node.id, holder.host)
                return [*effects, *self._refuse(holder.id, node, host.address, holder.host)], True
            del challenges[host]
            effects += self._record(node.id, host)
            if challenge.waiting is not None:
                effects += self._refuse(challenge.waiting.session_id, node, holder.host.address, host)
        return effects, False

    def _record(self, node_id: str, host: NodeHost) -> list[Effect]:
        known = self.known.setdefault(node_id, {})
        if len(known) >= CLONES_MAX:
            return []
        known[host] = self.now_ms
        return [WriteClones(node_id, tuple(known))]

    def _refuse(self, session_id: str, node: Node, address: str, clone: NodeHost) -> list[Effect]:
        reason = clone_text(node_name(node), address, clone.address)
        return [RefuseClone(session_id, reason), EndSession(session_id, reason)]

    def session_ended(self, node_id: str) -> None:
        """Give the challengers of a node their turn."""
        self.due += [each.waiting for each in self.challenges.pop(node_id, {}).values() if each.waiting]

    def stream_closed(self, session_id: str) -> None:
        """Take note that a host which had no session has hung up."""
        self.due = [each for each in self.due if each.session_id != session_id]
        for challenges in self.challenges.values():
            for each in challenges.values():
                if each.waiting is not None and each.waiting.session_id == session_id:
                    each.waiting = None

    def tick(self) -> Iterator[Effect]:
        """End the challenges of silent sessions, and forget what is old. Call it after the tick of `liveness`."""
        self.now_ms += min(self.liveness.now_ms - self.ticked_ms, self.liveness.period_ms)
        self.ticked_ms = self.liveness.now_ms
        for node_id in [id for id, each in self.challenges.items() if not each or self._is_silent(id)]:
            self.session_ended(node_id)
        while (
            self.former and self.now_ms - self.former[oldest := next(iter(self.former))][1] > FORMER_HOST_MS
        ):
            del self.former[oldest]
        for node_id, known in list(self.known.items()):
            left = {host: ms for host, ms in known.items() if self.now_ms - ms <= CLONE_FORGET_MS}
            if len(left) < len(known):
                self.known[node_id] = left
                yield WriteClones(node_id, tuple(left))
            if not left:
                del self.known[node_id]

    def is_other_host(self, node_id: str, address: str, holder: AgentSession | None) -> bool:
        """Tell whether a call from an address comes from another host than the node."""
        if holder is not None:
            return bool(address) and address != holder.host.address
        node = self.view.get(Node, node_id)
        is_clone = any(host.address == address for host in self.known.get(node_id, ()))
        return is_clone and node is not None and address != node.status.address
