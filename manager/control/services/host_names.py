"""Gives a server that finds its data by its host name a lasting one. It is stored in the spec. Pure."""

from msgspec.structs import replace

from covey.model.objects import Node, Revision, Task
from covey.model.specs import ServiceSpec
from covey.model.states import TaskState
from covey.model.templates.expansion import hostname_of
from covey.model.updates.task_changes import needs_new_tasks
from covey.validation.host_names import needs_host_name, slot_host_name
from manager.store.view import BY_SERVICE, View


def with_lasting_host_name(view: View, spec: ServiceSpec, current: Revision | None) -> ServiceSpec:
    """Return the spec with a host name, if it needs one: that under which its data is, or else one for each slot."""
    if spec.task.network_of or not needs_host_name(spec):
        return spec
    name = slot_host_name(spec) if current is None else _name_after(view, spec, current)
    return replace(spec, task=replace(spec.task, container=replace(spec.task.container, hostname=name)))


def _name_after(view: View, spec: ServiceSpec, current: Revision) -> str:
    before = current.spec
    if before.task.container.hostname:
        return before.task.container.hostname
    tasks = view.find(Task, BY_SERVICE, current.service_id)
    running = [each for each in tasks if each.status.state is TaskState.RUNNING]
    is_single = len(running) == 1 and spec.mode.replicas <= 1 and not spec.mode.kind.everywhere
    if is_single and needs_host_name(before):
        return hostname_of(before, running[0], Node(id=running[0].node_id))
    # One template cannot keep the names of several tasks, so they are not replaced only for that.
    return "" if running and not needs_new_tasks(before, spec) else slot_host_name(spec)
