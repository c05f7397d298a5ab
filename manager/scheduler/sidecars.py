"""Finds the sidecars of a service, and the task that a sidecar joins (`covey.model.placement.sidecars`).

The owner is placed for both: `TaskGroup` has the demands and the data of its sidecars. A sidecar then gets the node of
its owner's task at once, so that its room is reserved and its image pulled. The agent starts it when the owner is up.
"""

from collections.abc import Sequence
from typing import NamedTuple

from covey.derived.wanted_volumes import common_homes
from covey.model.names import place_name
from covey.model.objects import Revision, Service, Task
from covey.model.one_offs import newest_task
from covey.model.services.serving import is_given_up
from covey.model.specs import JoinedTask, ServiceSpec
from covey.model.states import SilenceState, TaskState
from manager.store.view import BY_NAME, BY_OWNER, BY_SERVICE, View
from manager.volumes.homes import volumes_of


class Sidecar(NamedTuple):
    """A service that is a sidecar, as its next task will be. `task` is the newest one that is meant to run."""

    service: Service
    revision: Revision
    task: Task | None
    data_nodes: frozenset[str] | None
    """The nodes that have all of its data; None if it has none."""
    waits_for_data: bool
    """Whether it would rather wait than run on another node."""
    closed_nodes: frozenset[str] = frozenset()
    """The nodes that cannot give it new volumes."""


def sidecar_services(view: View, owner: str) -> list[Service]:
    """List the services whose current spec names this owner."""
    found = ((each, view.get(Service, each.service_id)) for each in view.find(Revision, BY_OWNER, owner))
    return [
        each
        for revision, each in found
        if each and each.revision_id == revision.id and not each.pending_delete
    ]


def sidecars_of(view: View, owner: str) -> list[Sidecar]:
    """Read what the sidecars of a service ask of its node."""
    return [_read(view, each) for each in sidecar_services(view, owner)]


def _read(view: View, service: Service) -> Sidecar:
    tasks = view.find(Task, BY_SERVICE, service.id)
    task = newest_task(each for each in tasks if each.desired_state.wants_up)
    # What an update has asked for in vain must not keep the owner from running.
    revision = view.get(
        Revision, (task if task and service.update_status.state.paused else service).revision_id
    )
    assert revision is not None, "a revision is kept as long as something refers to it"
    first = Task(service_id=service.id, slot=1)
    if not tasks and revision.spec.mode.replicas and not service.stopped:
        task = first  # the orchestrator has yet to make it
    volumes = volumes_of(view, service, revision)
    if volumes is None:
        return Sidecar(service, revision, task, None, False)
    wants = volumes.of(task or first)
    held = volumes.held(wants) if task else []
    closed = frozenset(() if held else volumes.closed_nodes(task or first, wants))
    nodes = common_homes(held or wants)
    return Sidecar(service, revision, task, nodes and nodes - closed, bool(held), closed)


def owner_service(view: View, spec: ServiceSpec) -> Service | None:
    """Find the service whose task a sidecar joins; None if there is none."""
    if spec.one_off is not None and spec.one_off.joined is not None:
        return view.get(Service, spec.one_off.joined.service_id)
    return (
        next(iter(view.find(Service, BY_NAME, spec.task.network_of)), None) if spec.task.network_of else None
    )


def owner_tasks(view: View, spec: ServiceSpec) -> Sequence[Task]:
    """List the tasks of the owner that run or are meant to. The one to join comes first."""
    owner, joined = owner_service(view, spec), (spec.one_off and spec.one_off.joined) or JoinedTask()
    tasks = () if owner is None else view.find(Task, BY_SERVICE, owner.id)
    return sorted(
        (each for each in tasks if _goes_on(each) and _has_place(view, each, joined.place)),
        key=lambda t: (
            t.id != joined.task_id,
            t.canary,
            t.desired_state < TaskState.RUNNING,
            -t.status.state,
        ),
    )


def _goes_on(task: Task) -> bool:
    is_ending = is_given_up(task) or task.silence is SilenceState.REPLACEABLE
    return task.desired_state.wants_up and not task.status.state.terminal and not is_ending


def _has_place(view: View, task: Task, place: str) -> bool:
    revision = view.get(Revision, task.revision_id)
    return revision is not None and place in ("", place_name(revision.spec.mode.kind, task))
