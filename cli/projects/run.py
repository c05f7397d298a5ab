"""What a one-off task of a project's service needs: its dependencies."""

from msgspec.structs import replace

from cli.deploy.build_scope import Builds
from cli.deploy.reading import ReadStack
from cli.deploy.wait import wait_for_stack
from covey.errors import FailedPrecondition
from covey.model.specs import ServiceSpec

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
