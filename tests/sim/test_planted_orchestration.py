"""Planted bugs in orchestration, scheduling and the agent. Each check of the simulation must detect at least one."""

from types import SimpleNamespace
from typing import Any

import pytest
from msgspec.structs import replace

from agent.tasks.draining import DrainProgress
from agent.tasks.lifecycle import DrainPhase
from agent.tasks.node_tasks import NodeTasks
from agent.tasks.task_record import TaskRecord
from agent.tasks.volume_inspections import VolumeInspections
from covey.derived.wanted_volumes import WantedVolumes
from covey.model.objects import Revision, Service, Task
from covey.model.services.jobs import extent
from covey.model.services.serving import is_healthy
from covey.model.specs import ServiceMode, UpdateConfig
from covey.model.states import EndpointState, TaskState, UpdateOrder
from covey.model.updates.lingering import Linger, linger_of
from manager.allocator.addresses import AddressPools
from manager.allocator.pool import Pool
from manager.control.files import changes
from manager.dispatcher.sessions import Sessions
from manager.orchestrator import drain, eviction, hand_over, jobs, restart, revisions, rollout
from manager.orchestrator.orchestrator import Orchestrator
from manager.orchestrator.service_context import ServiceContext
from manager.orchestrator.slots import Slot
from manager.scheduler.filters import MaxReplicasFilter
from manager.scheduler.node_set import NodeSet, Reservation
from manager.store.draft import Draft
from tests.sim.planted import Plant, assert_detected


def start_before_the_old_task_ends(patch: pytest.MonkeyPatch) -> None:
    """A task is started though the one before it has not ended."""
    patch.setattr(restart, "_stopping_before", lambda ctx, slot, task: [])


def ignore_replicas_per_node(patch: pytest.MonkeyPatch) -> None:
    """The scheduler forgets how many tasks of a service a node may have."""
    patch.setattr(MaxReplicasFilter, "prepare", lambda self, group: False)


def roll_out_to_all_at_once(patch: pytest.MonkeyPatch) -> None:
    """The parallelism is ignored."""
    rules = rollout.config_of
    patch.setattr(rollout, "config_of", lambda ctx: replace(rules(ctx), parallelism=0))


def stop_first_always(patch: pytest.MonkeyPatch) -> None:
    """The order is ignored."""

    def rules(ctx: ServiceContext) -> UpdateConfig:
        return replace(known(ctx), order=UpdateOrder.STOP_FIRST)

    known = rollout.config_of
    patch.setattr(rollout, "config_of", rules)


def tell_agents_while_tasks_linger(patch: pytest.MonkeyPatch) -> None:
    """Agents get the desired state of a task that lingers."""
    patch.setattr("manager.dispatcher.assignments.desired_on_node", lambda task: task.desired_state)
    patch.setattr("manager.dispatcher.withdrawals.desired_on_node", lambda task: task.desired_state)


def linger_briefly(patch: pytest.MonkeyPatch) -> None:
    """Tasks linger for half their time."""
    patch.setattr(
        "manager.orchestrator.service_context.linger_of", lambda spec: Linger(linger_of(spec).ns // 2)
    )


def drain_at_once(patch: pytest.MonkeyPatch) -> None:
    """A drained node's tasks stop before others can take over."""
    hasty = vars(hand_over) | {"may_stop": lambda *args, last_waits: True}
    patch.setattr(drain, "hand_over", SimpleNamespace(**hasty))


def count_on_unreachable_tasks(patch: pytest.MonkeyPatch) -> None:
    """A drain takes a task on an unreachable or silent node for one that serves."""
    patch.setattr(hand_over, "_can_stand_in", lambda ctx, other, old: is_healthy(other))


def drain_forever(patch: pytest.MonkeyPatch) -> None:
    """A drained node's tasks wait forever for replacements that are never created."""
    patch.setattr(drain, "may_stay", lambda ctx, task: True)
    patch.setattr(drain, "replace_tasks", lambda ctx: False)


def run_jobs_again(patch: pytest.MonkeyPatch) -> None:
    """A job forgets which slots have completed."""
    patch.setattr(jobs, "is_done", lambda ctx, slot: False)


def leave_jobs_short(patch: pytest.MonkeyPatch) -> None:
    """A job stops one completion short of its total."""

    def short(mode: ServiceMode) -> tuple[int, int]:
        total, at_once = extent(mode)
        return max(total - 1, 1), at_once

    patch.setattr("manager.orchestrator.jobs.extent", short)


def run_jobs_all_at_once(patch: pytest.MonkeyPatch) -> None:
    """How many tasks of a job may run at a time is ignored."""
    patch.setattr("manager.orchestrator.jobs.extent", lambda mode: (extent(mode)[0],) * 2)


def start_stopped_services(patch: pytest.MonkeyPatch) -> None:
    """Changing the revision of a stopped service starts it again."""
    adopt = revisions.adopt

    def patched(service: Service, current: Revision | None, revision: Revision) -> Service:
        return replace(adopt(service, current, revision), stopped=False)

    for module in ("manager.orchestrator.revisions.adopt", "manager.control.services.changes.adopt"):
        patch.setattr(module, patched)


def keep_endpoints_active(patch: pytest.MonkeyPatch) -> None:
    """DNS names and VIPs route to a task until it has exited."""
    patch.setattr("manager.allocator.endpoints.endpoint_state", lambda task: EndpointState.ACTIVE)


def withdraw_at_once(patch: pytest.MonkeyPatch) -> None:
    """A task counts as withdrawn before all nodes have applied the tables without it."""
    patch.setattr(Sessions, "_may_lag", lambda self, epoch, node_id, point: False)


def signal_at_once(patch: pytest.MonkeyPatch) -> None:
    """An agent sends the stop signal before the task is withdrawn."""
    patch.setattr(DrainProgress, "phase", lambda self, now_ms: DrainPhase.DRAINED)


def forget_lost_nodes(patch: pytest.MonkeyPatch) -> None:
    """The orchestrator ignores changes of nodes."""
    patch.setattr(Orchestrator, "_observe_node", lambda self, id, before, after: None)


def leak_reservations(patch: pytest.MonkeyPatch) -> None:
    """The reservations of ended tasks are never released."""
    observe = NodeSet.observe_reservation

    def patched(self: NodeSet, task_id: str, claim: Reservation | None) -> None:
        if claim is not None:
            observe(self, task_id, claim)

    patch.setattr(NodeSet, "observe_reservation", patched)


def stop_replacements_of_lost_tasks(patch: pytest.MonkeyPatch) -> None:
    """When a lost node returns, the replacements of its tasks are stopped."""
    leave = eviction.stop_lost_tasks

    def patched(ctx: ServiceContext) -> None:
        leave(ctx)
        for slot in ctx.slots.values():
            back = [t for t in slot.tasks if not t.desired_state.wants_up and not ctx.plan.is_lost(t.node_id)]
            if any(t.status.state is TaskState.RUNNING for t in back):
                running = [t for t in slot.live if t.status.state is TaskState.RUNNING]
                ctx.set_desired(slot, running, TaskState.SHUTDOWN)

    patch.setattr("manager.orchestrator.eviction.stop_lost_tasks", patched)


def keep_needless_replacements(patch: pytest.MonkeyPatch) -> None:
    """The replacement of a task on a drained node stays when the node is activated again."""
    patch.setattr(rollout, "keep_one", lambda ctx, slot, tasks: None)


def report_failures_as_complete(patch: pytest.MonkeyPatch) -> None:
    """An agent reports failed tasks as complete."""
    enter_state = NodeTasks._enter_state

    def patched(self: NodeTasks, record: TaskRecord, state: TaskState) -> None:
        enter_state(self, record, TaskState.COMPLETE if state is TaskState.FAILED else state)

    patch.setattr(NodeTasks, "_enter_state", patched)


def never_complete_rollouts(patch: pytest.MonkeyPatch) -> None:
    """A rollout never completes."""
    patch.setattr(rollout, "_complete_when_done", lambda ctx, tracker, slots: None)


def ignore_dependencies(patch: pytest.MonkeyPatch) -> None:
    """New tasks start though their service waits for a dependency."""

    def create(self: ServiceContext, slot: Slot, revision: Revision, desired: TaskState, *how: Any) -> Task:
        task = self.plan.create(revision, slot.key, desired, *how)
        slot.put(task)
        return task

    patch.setattr(ServiceContext, "create", create)


def remove_secrets_in_use(patch: pytest.MonkeyPatch) -> None:
    """A secret is removed while a service begins to use it."""
    patch.setattr(Draft, "touch", Draft.require)


def forget_versions_in_use(patch: pytest.MonkeyPatch) -> None:
    """A new version of a secret deletes those that older revisions need."""
    forget = changes._forget_versions
    patch.setattr(
        changes, "_forget_versions", lambda draft, file, all_older: forget(draft, file, all_older=True)
    )


def let_members_start_empty(patch: pytest.MonkeyPatch) -> None:
    """A member waits for its data only as long as a separate replica."""
    patch.setattr("covey.derived.waits.has_members", lambda spec: False)
    patch.setattr("covey.derived.waits.is_separate", lambda spec: True)
    patch.setattr("covey.derived.waits.is_database", lambda *_: False)


def drain_members_at_once(patch: pytest.MonkeyPatch) -> None:
    """A drain stops a member while another one is missing."""
    patch.setattr(drain, "lacks_other_member", lambda *_: False)


def forget_last_addresses(patch: pytest.MonkeyPatch) -> None:
    """A member gets the next free address."""
    patch.setattr("manager.allocator.last_addresses.remember", lambda *_: None)


def ignore_volumes(patch: pytest.MonkeyPatch) -> None:
    """Tasks are placed as if their volumes were everywhere."""
    patch.setattr(WantedVolumes, "of", lambda self, task: [])


def never_wait_for_data(patch: pytest.MonkeyPatch) -> None:
    """A task leaves its data as soon as the node cannot take it."""
    patch.setattr("covey.derived.waits.service_wait_ns", lambda view, spec: 0)


def start_beside_removed_tasks(patch: pytest.MonkeyPatch) -> None:
    """Neither managers nor agents wait for a removed task that still has the volume."""
    patch.setattr(ServiceContext, "note_predecessors", lambda self, tasks: None)
    patch.setattr("agent.tasks.volume_exclusion._Start.reason_to_wait", lambda *_: None)


def overlook_databases(patch: pytest.MonkeyPatch) -> None:
    """Agents ignore the databases that they find."""
    finish = VolumeInspections.finish
    patch.setattr(
        VolumeInspections,
        "finish",
        lambda self, event, *rest: finish(self, type(event)(event.task_id), *rest),
    )


def spread_shared_volumes(patch: pytest.MonkeyPatch) -> None:
    """Each replica gets its own copy of a volume that another service mounts too."""
    patch.setattr(WantedVolumes, "has_own_volumes", True)


def start_all_replicas_at_once(patch: pytest.MonkeyPatch) -> None:
    """No replica waits for the first one."""
    patch.setattr("manager.scheduler.volume_placement.starting_replica", lambda group, node_id: None)


def reuse_reserved_vnis(patch: pytest.MonkeyPatch) -> None:
    """A removed network's VNI is free at once."""
    patch.setattr("manager.orchestrator.deletion.reserve", lambda draft, node_id, endpoints: None)


def reuse_reserved_addresses(patch: pytest.MonkeyPatch) -> None:
    """The addresses of orphaned tasks are free at once. Pools give their lowest free number, so that this shows soon."""
    take = Pool.take

    def take_lowest(self: Pool) -> int | None:
        self._next = 0
        return take(self)

    patch.setattr(Pool, "take", take_lowest)
    patch.setattr(AddressPools, "reserving_node", lambda self, key: "")


def wait_for_down_nodes(patch: pytest.MonkeyPatch) -> None:
    """A network is not removed before all nodes have reported."""
    patch.setattr("manager.orchestrator.deletion._stops_on_down_node", lambda view, task: False)


PLANTS: list[tuple[Plant, str, str]] = [
    (start_before_the_old_task_ends, "rollout", "still runs on"),
    (ignore_replicas_per_node, "drain", "and at most"),
    (roll_out_to_all_at_once, "rollout", "down at once"),
    (stop_first_always, "rollout", "starts first"),
    (tell_agents_while_tasks_linger, "rollout", "while it lingers"),
    (linger_briefly, "rollout", "ms early"),
    (drain_at_once, "drain", "nothing is ready in its slot"),
    (count_on_unreachable_tasks, "drain", "the last that clients reach"),
    (drain_forever, "drain", "is drained and still runs"),
    (run_jobs_again, "jobs", "has completed"),
    (leave_jobs_short, "jobs", "has completed"),
    (run_jobs_all_at_once, "jobs", "at once, and at most"),
    (start_stopped_services, "rollout", "a client set stopped"),
    (keep_endpoints_active, "rollout", "stays active"),
    (withdraw_at_once, "rollout", "still sends to"),
    (signal_at_once, "rollout", "before it was withdrawn"),
    (forget_lost_nodes, "drain", "after the last fault"),
    (never_complete_rollouts, "rollout", "is still updating"),
    (leak_reservations, "rollout", "has room"),
    (stop_replacements_of_lost_tasks, "rollout", "told to stop for no reason"),
    (keep_needless_replacements, "drain", "more than one task in a slot"),
    (report_failures_as_complete, "jobs", "is reported as complete"),
    (ignore_dependencies, "rollout", "its service waits for"),
    (remove_secrets_in_use, "secrets", "version"),
    (forget_versions_in_use, "secrets", "and its revision pins"),
    (overlook_databases, "data", "both have volume"),
    (spread_shared_volumes, "data", "rows of uploads"),
    (start_all_replicas_at_once, "data", "before the first replica"),
    (let_members_start_empty, "data", "nobody allowed it"),
    (drain_members_at_once, "data", "members"),
    (forget_last_addresses, "data", "the last address"),
    (ignore_volumes, "data", "rows of"),
    (never_wait_for_data, "data", "nobody allowed it"),
    (start_beside_removed_tasks, "data", "both have volume"),
    (reuse_reserved_vnis, "networks", "gets VNI"),
    (reuse_reserved_addresses, "networks", r"gets 10\."),
    (wait_for_down_nodes, "networks", "waits for nodes that are down"),
]


@pytest.mark.campaign
@pytest.mark.parametrize(
    ("plant", "profile", "expected"), PLANTS, ids=[plant.__name__ for plant, *_ in PLANTS]
)
def test_a_bug_in_orchestration_is_detected(plant: Plant, profile: str, expected: str) -> None:
    assert_detected(plant, profile, expected)
