"""Decides which changes of a service need new tasks."""

from msgspec.structs import replace

from covey.model.routing.routes import uses_ingress
from covey.model.specs import ContainerSpec, Placement, PortConfig, RestartPolicy, ServiceSpec, TaskSpec
from covey.model.states import PublishMode, PullPolicy
from covey.model.volume_sharing import EXCLUSIVE


def needs_new_tasks(old: ServiceSpec, new: ServiceSpec) -> bool:
    """Tell whether running tasks must be replaced when a spec changes from `old` to `new`.

    They need not be for what only managers use: the number of replicas, the service's labels, the rules of updates,
    rollbacks and restarts, the endpoint mode, the numbers of ingress ports, routes, aliases, and registry credentials.
    Nor for placement: only the tasks whose nodes are excluded now are replaced, by the rollout. The exception is
    `--volume-sharing exclusive`, which nodes enforce when a task starts.
    """
    if _container_part(old.task) != _container_part(new.task):
        return True
    return _endpoint_part(old) != _endpoint_part(new)


def _container_part(task: TaskSpec) -> TaskSpec:
    container: ContainerSpec = replace(
        task.container, registry_auth=None, pull=PullPolicy.MISSING, image_from_cluster=False
    )
    networks = tuple(replace(each, aliases=()) for each in task.networks)
    placement = Placement(volume_sharing=EXCLUSIVE if task.placement.volume_sharing == EXCLUSIVE else "")
    return replace(task, container=container, networks=networks, placement=placement, restart=RestartPolicy())


def _endpoint_part(spec: ServiceSpec) -> tuple[bool, tuple[PortConfig, ...]]:
    """The part of the ports that a container depends on: whether it has an ingress interface, and its host ports."""
    host = tuple(port for port in spec.endpoint.ports if port.publish_mode is PublishMode.HOST)
    return uses_ingress(spec.endpoint), host
