"""Keeps Compose's own client from what belongs to stacks, also to those of `covey compose`. Pure.

The client adopts a network or volume that has the name it wants, and `down -v` deletes volumes by their names. Its
requests do not say what the file calls external. So what a project gets by its own name is refused, and what the file
spells out can be used. It removes nothing of a stack in either case.

The client's objects are known by the label `com.docker.compose.project`, and its removals by their `User-Agent`, which
a proxy in front of the socket must pass on. A project's volumes have the label `covey.compose.client-project`. Those
that were imported from Docker lack it, so stacks can use them.

Only its labels say who made a volume, and only its node has them. So two cases are missed:

* If the node with a project's volume does not answer, a stack that uses it is deployed. That node rejects its tasks,
  and on others they get an empty volume.
* If a removed stack's volume is on another node and has no labels, as after some restores, `up` creates an empty one.
  It also does so if that node does not answer, and the managers have no record of a replica that wrote to the volume.

Also refused for a project: using the old copy of a volume that was moved (if that is gone, it starts empty, with a
warning); building `STACK-SERVICE` while that stack uses the image; and `down --rmi` of an image that a service uses.
A stack cannot use a project's volume or network unless it is declared external, and `covey` neither removes nor moves
a volume that a project's container mounts.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping

from covey.client.volumes import NodeVolume
from covey.errors import FailedPrecondition
from covey.model.names import listed
from covey.model.objects import Volume
from covey.model.specs import Mount, ServiceSpec
from covey.model.stacks import StackMaker, maker_of, stack_of
from covey.model.states import VolumeState

from ..read_model import StateTables

Labels = Mapping[str, str]


def is_compose(headers: Mapping[str, str]) -> bool:
    """Tell whether a request is of Compose's client. Nothing else tells its removals from `docker volume rm -f`."""
    return headers.get("User-Agent", "").startswith(("compose/", "docker-compose/"))


def check_project(tables: StateTables, project: str) -> None:
    """Raise `FailedPrecondition` if nothing may be created for a project."""
    networks = (each.spec.labels for each in tables.network.values() if not each.pending_delete)
    for labels in (*(each.labels for each in service_specs(tables)), *networks):
        if stack_of(labels) == project:
            raise FailedPrecondition(
                f"project {project} has the name of a stack; give it another one with -p. {_hand_over(labels)}"
            )


def check_container(
    tables: StateTables, project: str, spec: ServiceSpec, volumes: Mapping[str, Labels]
) -> None:
    """Refuse a container for which the client has adopted something of a stack. `volumes` are those of its node."""
    for name in (each.source for each in spec.task.container.mounts):
        owner = _owner(tables, name, volumes.get(name, {}))
        if owner and (stack_of(owner) == project or name.startswith(f"{project}_")):
            raise _foreign_volume(name, owner)
    targets = {each.target for each in spec.task.networks}
    for network in tables.network.values():
        if targets & {network.id, network.spec.name} and network.spec.name.startswith(f"{project}_"):
            check_network(network.spec.name, network.spec.labels)


def check_current_copies(spec: ServiceSpec, node_id: str, volumes: Iterable[Volume]) -> None:
    """Refuse a container whose volume has left its node. It would begin an empty one, since the old one is retired."""
    mounted = {each.source for each in spec.task.container.mounts}
    here = [each for each in volumes if each.name in mounted and each.home == node_id]
    if left := {e.name for e in here} - {e.name for e in here if e.state is not VolumeState.OLD}:
        raise FailedPrecondition(
            f"this node has only an old copy of volume {min(left)}, and a project stays on its node. To bring the "
            f"data back: `covey volume move {min(left)} --to {node_id}`"
        )


def check_network(name: str, labels: Labels) -> None:
    """Refuse a network that the client takes for its own, if it is a stack's."""
    if stack := stack_of(labels):
        raise FailedPrecondition(
            f"network {name} belongs to stack {stack}; give the project another name with -p"
        )


def check_new_volume(tables: StateTables, name: str, copies: Collection[NodeVolume]) -> None:
    """Refuse to create a volume that a stack has or has left on another node, or will create."""
    if owner := _owner(tables, name, {}):
        raise _foreign_volume(name, owner)
    for copy in copies:
        if stack_of(copy.labels):
            raise _foreign_volume(name, copy.labels)
        if copy.unreachable and copy.claimed_by:
            raise FailedPrecondition(
                f"volume {name} has the data of {listed(copy.claimed_by)} on node {copy.node}, which does not answer; "
                "bring it back, or give the project another name with -p, or the volume another `name`"
            )


def check_volume_removal(tables: StateTables, name: str, labels: Labels) -> None:
    """Refuse to remove a volume that a stack has made, or that a service names, even a stopped one."""
    if owner := _owner(tables, name, labels):
        raise FailedPrecondition(
            f"volume {name} belongs to stack {stack_of(owner)}, so it is not removed; `covey "
            f"volume rm {name}` deletes it. {_hand_over(owner, name)}"
        )
    for spec, _ in _mounts(tables, name):
        raise FailedPrecondition(
            f"service {spec.name} uses volume {name}, so the volume is kept; leave out -v, or remove that service first"
        )


def check_build(tables: StateTables, names: Collection[str]) -> None:
    """Refuse to move the name `STACK-SERVICE` of a stack's build. The request does not name its project."""
    for spec in service_specs(tables):
        stack, image = stack_of(spec.labels), spec.task.container.image.removesuffix(":latest")
        if stack and image.startswith(f"{stack.lower()}-") and f"{image}:latest" in names:
            raise FailedPrecondition(
                f"image {image} belongs to stack {stack}; give the project another name with -p, or build the stack's "
                "image with `docker build`"
            )


def check_image_removal(tables: StateTables, name: str, digest: str) -> None:
    """Refuse to remove an image of the cluster that a service has. Builds of stacks get the same names as a project's."""
    for spec in service_specs(tables):
        if spec.task.container.image_digest == digest:
            raise FailedPrecondition(
                f"service {spec.name} uses image {name}, so the image is kept; leave out --rmi"
            )


def service_specs(tables: StateTables) -> Iterator[ServiceSpec]:
    """Yield the specs of all services, without single containers."""
    revisions = (
        tables.revision.get(each.revision_id) for each in tables.service.values() if not each.pending_delete
    )
    return (each.spec for each in revisions if each is not None and each.spec.one_off is None)


def _mounts(tables: StateTables, name: str) -> Iterator[tuple[ServiceSpec, Mount]]:
    return (
        (spec, each)
        for spec in service_specs(tables)
        for each in spec.task.container.mounts
        if each.source == name
    )


def _owner(tables: StateTables, name: str, labels: Labels) -> Labels:
    """Return the labels that make a volume a stack's, if any do. A restored or imported one may lack them itself."""
    candidates = (*(mount.labels for _, mount in _mounts(tables, name)), labels)
    return next((each for each in candidates if stack_of(each)), {})


def _foreign_volume(name: str, owner: Labels) -> FailedPrecondition:
    return FailedPrecondition(
        f"volume {name} belongs to stack {stack_of(owner)}; give the project another name with -p, or the volume "
        f"another `name`. {_hand_over(owner, name)}"
    )


def _hand_over(owner: Labels, volume: str = "") -> str:
    stack = stack_of(owner)
    by_compose = maker_of(owner) is StackMaker.COMPOSE
    remove = f"covey compose -p {stack} down" if by_compose else f"covey stack rm {stack}"
    which, name = ("the volume", volume) if volume else ("each volume", f"{stack}_KEY")
    return (
        f"To transfer the stack with its data: `{remove}` if it still exists, `covey volume move` for data on other "
        f"nodes, give {which} `external: true` and `name: {name}` in the file, and use -p with another name"
    )
