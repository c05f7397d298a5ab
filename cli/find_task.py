"""Finds a task by its id, its name, its service, or its slot in the service."""

from collections.abc import Sequence

from covey.client.cluster import ClusterClient
from covey.client.views import ServiceDetail
from covey.errors import FailedPrecondition, InvalidArgument, NotFound, Refused
from covey.ids import is_id
from covey.model.data_reports import awaited_data
from covey.model.data_waits import counted_state
from covey.model.names import listed, place_name
from covey.model.objects import Task
from covey.model.one_offs import newest_task
from covey.model.services.jobs import is_outstanding
from covey.model.states import TaskState
from covey.wording.text import enum_text

_SERVICES = "`covey service ls` lists services, and `covey service ps SERVICE` lists their tasks"


async def find_task(cluster: ClusterClient, text: str, *, ended: bool = False) -> Task:
    """Return a task with a running container. With `ended`, one that has ended is found, too.

    `text` is a task's id, an unambiguous beginning of it, or its full name (`web.1.ID`). `web` is any task of a
    service, `web.3` the one in slot 3, and `web.NODE` that of a global service on a node. Raises a kind of `Refused`.
    """
    name, dot, rest = text.partition(".")
    service, problem = await _find_service(cluster, name)
    if dot:
        whole, _ = await _find_service(cluster, text)  # the name of a one-off task can have dots
        if whole is not None:
            return await _in_service(cluster, whole, "", ended)
        if service is None:
            raise problem
        return await _in_service(cluster, service, rest, ended)
    if service is not None and name in (service.service.name, service.service.id):
        return await _in_service(cluster, service, "", ended)
    tasks = [task for task in await cluster.tasks() if text and task.id.startswith(text)]
    if service is not None and not tasks:
        return await _in_service(cluster, service, "", ended)
    return _only(tasks, text, ended)


async def _find_service(cluster: ClusterClient, name: str) -> tuple[ServiceDetail | None, Refused]:
    """Return a service, or None and why there is none."""
    problem = NotFound(f"there is no service or task {name!r}; {_SERVICES}")
    try:
        return (await cluster.get_service(name)) if name else None, problem
    except NotFound:
        return None, problem
    except InvalidArgument as error:  # a beginning of several ids
        return None, error


async def _in_service(cluster: ClusterClient, service: ServiceDetail, wanted: str, ended: bool) -> Task:
    """Find a task of a service by what follows the service's name: nothing, `SLOT`, `NODE`, or `SLOT.ID`."""
    name, kind = service.service.name, service.revision.spec.mode.kind
    tasks = await cluster.tasks(service_id=service.service.id)
    if not wanted and ended and service.revision.spec.one_off is not None:
        # Any task on its node leads to its files, also one that has not run.
        return newest_task(each for each in tasks if each.node_id) or _best(tasks, name, name, ended)
    if not wanted:
        return _best(tasks, f"service {name}", name, ended)
    gone = NotFound(f"there is no task {name}.{wanted}; `covey service ps {name}` lists those of the service")
    place, dot, _ = wanted.partition(".")
    if dot and (is_id(place) or not kind.everywhere):  # names of hosts can have dots, too
        named = [task for task in tasks if f"{place_name(kind, task)}.{task.id}".startswith(wanted)]
        if not named:
            raise gone
        return _only(named, f"{name}.{wanted}", ended)
    if kind.everywhere:
        wanted = (await cluster.get_node(wanted)).id
    found = [task for task in tasks if place_name(kind, task) == wanted]
    if not found:
        raise gone
    return _best(found, f"{name}.{place}", name, ended)


def _only(tasks: Sequence[Task], text: str, ended: bool) -> Task:
    """Return the task with this id, or with this prefix of an id."""
    if not tasks:
        raise NotFound(f"there is no service or task {text!r}; {_SERVICES}")
    if len(tasks) > 1:
        ids = listed([task.id for task in tasks])
        raise InvalidArgument(f"task {text!r} is ambiguous: {ids}; use the full id")
    task = tasks[0]
    if _has_container(task, ended):
        return task
    if awaited_data(task):
        raise FailedPrecondition(f"task {task.id} {task.status.err}")
    state = enum_text(task.status.state)
    why = f" ({task.status.err})" if task.status.err else ""
    raise FailedPrecondition(
        f"task {task.id} has no running container: it is {state}{why}; `covey service ps {task.service_id}` lists the "
        "tasks that run"
    )


def _best(tasks: Sequence[Task], what: str, service: str, ended: bool) -> Task:
    """Return the task that is most useful: one that runs and shall go on, in the first slot, the newest there.

    Canaries come last.
    """
    found = sorted((task for task in tasks if _has_container(task, ended)), key=_order)
    if not found:
        if (waiting := next(filter(awaited_data, tasks), None)) is not None:
            raise FailedPrecondition(f"{what} has no running task: it {waiting.status.err}")
        raise FailedPrecondition(
            f"{what} has no running task; `covey service ps {service}` shows the state of each"
        )
    return found[0]


def _has_container(task: Task, ended: bool) -> bool:
    last = TaskState.FAILED if ended else TaskState.RUNNING
    return bool(task.node_id) and TaskState.STARTING <= counted_state(task) <= last


def _order(task: Task) -> tuple[bool, bool, bool, bool, int, int]:
    state = task.status.state
    return (
        state.terminal,
        not is_outstanding(task),
        state is not TaskState.RUNNING,
        task.canary,
        task.slot,
        -task.meta.created_at_ns,
    )
