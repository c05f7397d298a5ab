"""Recognizes tasks that cannot become healthy because they look each other up by the names of their services.

Such a name leads only to healthy tasks. Covey does not see what a program looks up, so this goes by the specs: the
services name each other or run the same image, and none of them has passed its health check.
"""

import re

from covey.model.objects import Revision, Service, Task
from covey.model.reasons import TaskReason
from covey.model.services.serving import is_healthy
from covey.model.specs import ServiceSpec
from covey.model.states import HealthState, ServiceModeKind
from covey.model.updates.stable_revision import current_revision
from manager.store.view import BY_NETWORK, BY_SERVICE, View

_RULE = "the name of a service resolves only to its healthy tasks"


def deadlock_advice(view: View, service: Service, spec: ServiceSpec) -> str:
    """Return the remedy if the tasks of a service seem to wait for each other, or for other services; else ""."""
    if not spec.task.networks or not _fails_checks(view, service) or _is_namesake(spec):
        return ""
    name = min(_names(spec), key=len)
    hostname = f"`hostname: {name}` in a stack file, or --hostname {name}"
    if peers := _waiting_peers(view, service, spec):
        return (
            f"{service.name} and {', '.join(peers)} may be waiting for each other, because {_RULE}. If they look each "
            f"other up by name, give each service its name as its host name, which works from the start: {hostname}"
        )
    is_alone = (
        spec.mode.kind is ServiceModeKind.REPLICATED and spec.mode.replicas == 1
    )  # its name leads to it
    if not _mentions(
        spec, spec, r"tasks\.NAME" if is_alone else r"(//|@|tasks\.)NAME|NAME:\d+|(-h|host)[ =]NAME"
    ):
        return ""
    if spec.mode.replicas > 1:
        return (
            f"the tasks of {service.name} may be waiting for each other, because {_RULE}. Host names work from the "
            f"start: set --hostname '{name}-{{{{.Task.Slot}}}}' (`hostname:`), and connect to {name}-1, {name}-2, …"
        )
    return f"{service.name} may be waiting for itself, because {_RULE}. Use localhost, or set {hostname}"


def _waiting_peers(view: View, service: Service, spec: ServiceSpec) -> list[str]:
    revisions = (
        each for network in spec.task.networks for each in view.find(Revision, BY_NETWORK, network.target)
    )
    neighbors = (view.get(Service, id) for id in {each.service_id for each in revisions} - {service.id})
    failing = (current_revision(view, each).spec for each in neighbors if each and _fails_checks(view, each))
    return sorted(
        other.name
        for other in failing
        if other.task.container.image == spec.task.container.image
        or (_mentions(spec, other) and _mentions(other, spec))
    )


def _fails_checks(view: View, service: Service) -> bool:
    tasks = view.find(Task, BY_SERVICE, service.id)
    if service.stopped or any(map(is_healthy, tasks)):
        return False
    return any(
        status.health is HealthState.UNHEALTHY
        or (
            status.health is HealthState.STARTING
            and not status.state.terminal
            and (status.err or status.reason == TaskReason.CHECK_PENDING)
        )
        for status in (task.status for task in tasks if task.revision_id == service.revision_id)
    )


def _names(spec: ServiceSpec) -> list[str]:
    return [spec.name, *(alias for each in spec.task.networks for alias in each.aliases)]


def _is_namesake(spec: ServiceSpec) -> bool:
    return spec.task.container.hostname.lower() in map(str.lower, _names(spec))


def _mentions(spec: ServiceSpec, other: ServiceSpec, pattern: str = "NAME") -> bool:
    """Tell whether the command, the variables or the health check of `spec` contain a name of `other`."""
    container = spec.task.container
    words = (
        *container.command,
        *container.args,
        *container.env,
        *(container.health.test if container.health else ()),
    )
    name = rf"(?<![\w-])({'|'.join(map(re.escape, _names(other)))})(?![\w-])"
    return re.search(pattern.replace("NAME", name), " ".join(words), re.IGNORECASE) is not None
