"""Invariants of services that have a volume for each slot, checked at every commit of the profile "data".

* Before its deadline, a drain stops no member while another one does not serve.
* A new task gets the overlay address with which its slot last ran, if nobody has that, and the slot has no other.
* A member starts only with the addresses that the managers have given it.

That members wait for their data by default is checked by `volumes`, with the service "db".
"""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from covey.model.objects import Endpoint, Node, Revision, Service, Task, Volume
from covey.model.states import NodeState, TaskState, VolumeState
from manager.store.transaction import Commit
from tests.sim.checkers import InvariantViolation
from tests.sim.plans import PlannedState
from tests.sim.rollouts import is_healthy, is_reached

if TYPE_CHECKING:
    from tests.sim.world import World


@dataclass
class MemberChecker:
    world: "World"
    # By service name and slot: the number of the last task that ran, and the log index at which it was freed.
    last: dict[tuple[str, int], tuple[int, int]] = field(default_factory=dict)
    ran: set[str] = field(default_factory=set)
    given: dict[str, bool] = field(default_factory=dict)  # by task: whether it has ever held its address

    def committed(self, commit: Commit, read: PlannedState) -> None:
        for change in sorted(commit.changes, key=lambda each: each.after is not None):
            before, after = change.before, change.after
            if isinstance(before, Task) and isinstance(after, Task) and self._is_member(after):
                if after.status.state is TaskState.RUNNING:
                    self.ran.add(after.id)
                    if not self.given.get(after.id, True):
                        raise InvariantViolation(f"member {after.id} runs without its address")
                if is_healthy(before) and after.desired_state is TaskState.SHUTDOWN:
                    self._check_stop(after, read)
            elif isinstance(endpoint := after or before, Endpoint) and endpoint.network_id == "net-a":
                task = self.world.history.tasks[endpoint.task_id]
                self.given[task.id] = self.given.get(task.id) or not endpoint.standby
                slot = self._slot_of(endpoint)
                if after is None:
                    self._note_end(endpoint, slot, read)
                elif before is None and self._is_member(task):
                    self._check_address(endpoint, slot, read)

    def _is_member(self, task: Task) -> bool:
        mounts = self.world.history.revisions[task.revision_id].spec.task.container.mounts
        return self.world.profile == "data" and any("Slot" in each.source for each in mounts)

    def _slot_of(self, endpoint: Endpoint) -> tuple[str, int]:
        return self.world.history.name_of(endpoint.service_id), self.world.history.tasks[
            endpoint.task_id
        ].slot

    def _check_stop(self, task: Task, read: PlannedState) -> None:
        service, node = read.get(Service, task.service_id), read.get(Node, task.node_id)
        if service is None or service.stopped or service.update_status.state.unfinished:
            return
        if node is None or node.id not in read.drained_ms or node.status.state is NodeState.DOWN:
            return
        if any(
            (volume := read.get(Volume, id)) and volume.state is VolumeState.OLD for id in task.volume_ids
        ):
            return  # a person has given up its data, and that stops it, not the drain
        serving = {each.slot for each in read.tasks_of(service.id) if is_reached(each, read)}
        replicas = read.get(Revision, service.revision_id).spec.mode.replicas
        is_early = read.drained_ms[node.id] + 1 < node.spec.drain_deadline_ns / 1e6
        if is_early and task.slot not in serving and len(serving) < replicas - 1:
            raise InvariantViolation(
                f"the drain of {node.id} stops {task.id}, and leaves {len(serving)} of {replicas} members"
            )

    def _note_end(self, endpoint: Endpoint, slot: tuple[str, int], read: PlannedState) -> None:
        known = self.last.get(slot)
        if known is not None and known[0] != endpoint.number:
            self.last[slot] = 0, 0  # two tasks have overlapped, and either address is right
        elif endpoint.task_id in self.ran:
            self.last[slot] = endpoint.number, read.index

    def _check_address(self, endpoint: Endpoint, slot: tuple[str, int], read: PlannedState) -> None:
        number, index = self.last.get(slot, (0, 0))
        if number in (0, endpoint.number) or index > read.index or slot[0] in self.world.volumes.may_leave:
            return
        others = [each for each in read.all(Endpoint) if each.task_id not in ("", endpoint.task_id)]
        if not any(each.number == number or self._slot_of(each) == slot for each in others):
            raise InvariantViolation(
                f"task {endpoint.task_id} does not get the last address of {slot}, which is free"
            )
