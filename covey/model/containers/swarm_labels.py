"""The labels by which programs for Docker Swarm find out to which service a container belongs."""

from covey.model.names import task_name
from covey.model.objects import Task
from covey.model.specs import ServiceSpec


def swarm_labels(spec: ServiceSpec, task: Task) -> dict[str, str]:
    """Return the labels that Docker Swarm gives to the container of a task. `spec` is that of its revision."""
    return {
        "com.docker.swarm.node.id": task.node_id,
        "com.docker.swarm.service.id": task.service_id,
        "com.docker.swarm.service.name": spec.name,
        "com.docker.swarm.task": "",
        "com.docker.swarm.task.id": task.id,
        "com.docker.swarm.task.name": task_name(spec, task),
    }
