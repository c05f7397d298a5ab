"""What is meant: a service by its id, name or the beginning of its id; a task by its id, its beginning, or `web.3`."""

from covey.errors import InvalidArgument, NotFound
from covey.model.names import node_name, place_name
from covey.model.objects import Node, Revision, Service, Task
from manager.store.view import BY_NAME, BY_SERVICE, View


def find_target(view: View, text: str) -> Service | Task:
    """Find what is meant. Raises `NotFound`, or `InvalidArgument` if it may be several."""
    exact = view.get(Service, text) or view.get(Task, text)
    if exact is not None:
        return exact
    if named := view.find(Service, BY_NAME, text):
        return named[0]
    if placed := _tasks_in_slot(view, text):
        return max(placed, key=lambda task: (task.desired_state.wants_up, task.meta.created_at_ns, task.id))
    found: list[Service | Task] = [item for item in view.all(Service) if text and item.id.startswith(text)]
    found += [item for item in view.all(Task) if text and item.id.startswith(text)]
    if len(found) > 1:
        ids = ", ".join(item.id for item in found[:5])
        raise InvalidArgument(f"target: {text!r} matches several ids ({ids}); use a full id")
    if not found:
        raise NotFound(
            f"no service or task is called {text!r}; `covey service ls` and `covey service ps SERVICE` list them"
        )
    return found[0]


def _tasks_in_slot(view: View, text: str) -> list[Task]:
    """Find the tasks of a slot, written as `web.3`, or `agent.w1` if the service is global."""
    name, _, slot = text.partition(".")
    if not slot:
        return []
    found = []
    for service in view.find(Service, BY_NAME, name):
        revision = view.get(Revision, service.revision_id)
        kind = None if revision is None else revision.spec.mode.kind
        for task in view.find(Task, BY_SERVICE, service.id):
            node = view.get(Node, task.node_id) if task.node_id else None
            on_node = node_name(node) if node is not None else ""
            if kind is None:
                continue
            if place_name(kind, task) == slot or (kind.everywhere and on_node == slot):
                found.append(task)
    return found
