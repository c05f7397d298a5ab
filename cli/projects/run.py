"""What a one-off task of a project's service needs: its dependencies, and the node with its data."""

from msgspec.structs import replace

from cli.deploy.builds import Builds
from cli.deploy.reading import ReadStack
from cli.deploy.wait import wait_for_stack
from covey.client.cluster import connect
from covey.client.host import Host
from covey.errors import FailedPrecondition
from covey.model.names import listed
from covey.model.one_offs import on_node
from covey.model.specs import ServiceSpec
from covey.model.states import MountKind
from covey.model.volume_doubts import copies_to_follow

from .project import ComposeProject
from .up import bring_up, prepared, resolution


def start_dependencies(project: ComposeProject, read: ReadStack, key: str, builds: Builds) -> ServiceSpec:
    """Bring up all services but one, and wait for them. Returns the spec of that one, with its image built."""
    name, specs = f"{read.name}_{key}", prepared(project, read, builds)
    others = replace(specs, services=tuple(each for each in specs.services if each.name != name))
    steps = bring_up(project, read, others, resolution(read, "policy"), quiet=True).steps
    if not wait_for_stack(project.host, read.name, steps, quiet=True):
        raise FailedPrecondition(
            f"the dependencies of {key} are not running; --no-deps runs the command without them"
        )
    return next(each for each in specs.services if each.name == name)


async def with_its_data(host: Host, spec: ServiceSpec) -> ServiceSpec:
    """Send a task to the node that has its volumes. On another one, it would get empty ones."""
    mounts = spec.task.container.mounts
    names = [each.source for each in mounts if each.kind is MountKind.VOLUME and each.source]
    if not names:
        return spec
    async with connect(host) as cluster:
        current = [
            each for name in names for each in copies_to_follow(await cluster.list_volume_locations(name))
        ]
    with_data = {each.name for each in current}
    if not with_data:
        return spec
    nodes = [{each.node_id for each in current if each.name == name} for name in with_data]
    if not (common := nodes[0].intersection(*nodes)):
        raise FailedPrecondition(
            f"no node has the data of all of {listed(sorted(with_data))}; bring them together with `covey volume move`"
        )
    return on_node(spec, min(common))
