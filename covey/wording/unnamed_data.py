"""Says how to keep the files of a database server whose task has them in a volume without a name."""

import shlex

from covey.derived.server_programs import database_of_image
from covey.model.node_names import NodeNames
from covey.model.objects import Node, Task
from covey.model.specs import ServiceSpec
from covey.model.stored_objects import StoredObjects
from covey.model.templates.expansion import hostname_of, mounted_at
from covey.model.volume_sharing import most_replicas


def unnamed_data_text(view: StoredObjects, spec: ServiceSpec, task: Task, path: str) -> str:
    """Say that replacing a task loses the files at a path, with the commands that give them a named volume."""
    node, volume = view.get(Node, task.node_id) or Node(id=task.node_id), f"{spec.name}-data"
    is_given = any(mounted_at(each.target) == path for each in spec.task.container.mounts)
    options = ["--mount-rm", path] if is_given else []
    options += ["--mount-add", f"type=volume,source={volume},target={path}"]
    options += ["--update-canary", "0"] if spec.canary else []
    if database_of_image(spec.task.container.image) == "RabbitMQ":  # it finds its files by that
        options += ["--hostname", hostname_of(spec, task, node)]
    entry, typed = shlex.quote(f"{spec.name}:{path}"), NodeNames(view.all(Node)).typed(node.id)
    commands = (
        f"covey service stop {spec.name}",
        f"covey trash restore --node {typed} {entry} --into {volume}",
        f"covey service update {shlex.join(options)} {spec.name}",
        f"covey service start {spec.name}",
    )
    keep = "save a dump of each replica first, and load it after the change"
    if most_replicas(spec) <= 1 and not spec.mode.kind.everywhere:
        keep = (
            f"run `{' && '.join(commands)}`. If the trash has several such entries, give the id of the newest; if a "
            "stack file has the service, add that mount to it"
        )
    return (
        f"service {spec.name} has its database at {path} in a volume without a name, which ends with its task, so the "
        f"next task starts empty; to keep the files, {keep}"
    )
