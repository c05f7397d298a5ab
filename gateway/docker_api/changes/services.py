"""Creates, updates, rolls back and removes services."""

# shell: asks the manager for changes of services

from collections.abc import Sequence

from msgspec import Struct
from msgspec.structs import replace

from covey.client.retry import retry_on_conflict, under_free_name
from covey.docker_json import DockerServiceSpec
from covey.docker_json.parse.registry import registry_auth
from covey.docker_json.parse.services import network_names, new_service, updated_service, without_effect
from covey.errors import FailedPrecondition, NotFound
from covey.ids import abbreviates, short_id_text
from covey.model.names import default_name
from covey.model.specs import ServiceSpec

from ..errors import Outdated
from .request import ChangeRequest, DockerAnswer, Routes


class Created(Struct, frozen=True, omit_defaults=True):
    """The new service, and the manager's warnings."""

    ID: str
    Warnings: tuple[str, ...] | None = None


class Updated(Struct, frozen=True):
    """The manager's warnings."""

    Warnings: tuple[str, ...] | None = None


async def _create(request: ChangeRequest, _: str) -> DockerAnswer:
    asked = request.decode(DockerServiceSpec)
    spec = _with_login(request, new_service(asked, _networks(request, asked)))

    async def create(name: str) -> tuple[str, Sequence[str]]:
        return await request.cluster.create_service(replace(spec, name=name), resolve_image=False)

    if spec.name:
        id, warnings = await create(spec.name)
    else:
        name = default_name(spec.task.container.image)
        id, warnings = await under_free_name(name, request.cluster.service_names, create)
    return DockerAnswer(201, Created(id, (*without_effect(asked), *warnings) or None))


async def _update(request: ChangeRequest, wanted: str) -> DockerAnswer:
    version, id = request.version("service"), request.read.find_service(wanted).id
    asked = None if request.read.query.get("rollback") == "previous" else request.decode(DockerServiceSpec)

    async def update() -> Sequence[str]:
        found = await request.cluster.get_service(id)
        if version < found.revision.meta.version:
            raise Outdated(f"service {found.service.name} has changed since version {version}")
        if asked is None:
            if not found.service.previous_revision_id:
                raise FailedPrecondition(f"service {found.service.name} does not have a previous spec")
            await request.cluster.roll_back_service(id, found.service.meta.version)
            return ()
        spec = _with_login(request, updated_service(found.revision.spec, asked, _networks(request, asked)))
        warnings = await request.cluster.update_service(id, found.service.meta.version, spec)
        return (*without_effect(asked), *warnings)

    # The version also changes with the state of a rollout. That must not refuse an update of what people ask for.
    return DockerAnswer(body=Updated(tuple(await retry_on_conflict(update)) or None))


async def _remove(request: ChangeRequest, wanted: str) -> DockerAnswer:
    await request.cluster.remove_service(request.read.find_service(wanted).id)
    return DockerAnswer()


def _networks(request: ChangeRequest, spec: DockerServiceSpec) -> dict[str, str]:
    """Return the ids of the networks of a service. Clients may give their names, as `docker stack deploy` does."""
    found = {name: request.read.find_network(name) for name in network_names(spec)}
    for name, network in found.items():
        if name != network.spec.name and not abbreviates(name, network.id):
            raise NotFound(short_id_text("network", name))
    return {name: network.id for name, network in found.items()}


def _with_login(request: ChangeRequest, spec: ServiceSpec) -> ServiceSpec:
    """Add the credentials that came with the request. Without any, the managers keep those of the service."""
    login = registry_auth(request.headers.get("X-Registry-Auth", ""))
    if login is None:
        return spec
    container = replace(spec.task.container, registry_auth=login)
    return replace(spec, task=replace(spec.task, container=container))


ROUTES: Routes = (
    ("POST", "/services/create", _create),
    ("POST", "/services/([^/]+)/update", _update),
    ("DELETE", "/services/([^/]+)", _remove),
)
