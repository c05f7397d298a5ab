"""Creates, updates, rolls back and removes services."""

# shell: asks the manager for changes of services

from collections.abc import Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from covey.client.retry import retry_on_conflict, under_free_name
from covey.client.stored_volumes import read_volumes
from covey.client.views import ServiceDetail
from covey.client.volume_owners import check_of_no_project
from covey.derived.stack_volumes import foreign_volume_texts, missing_volume_text, stack_volumes
from covey.docker_json import DockerServiceSpec, revision_spec, wording_of
from covey.docker_json.containers import DockerContainerSpec
from covey.docker_json.parse import no_effect
from covey.docker_json.parse.registry import registry_auth
from covey.docker_json.parse.services import (
    is_pinned,
    network_names,
    new_service,
    updated_service,
)
from covey.errors import FailedPrecondition, NotFound, Refused
from covey.ids import abbreviates, short_id_text
from covey.model.names import default_name
from covey.model.objects import Volume
from covey.model.services.autoscaling import requested_version
from covey.model.specs import ServiceSpec
from covey.model.stacks import stack_of
from covey.model.updates.history import previous_revision
from covey.model.updates.task_changes import needs_new_tasks
from covey.model.volumes import is_volume_name

from ..compose_guard import service_specs
from ..docker_request import DockerRequest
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
    """Create a service. It needs only the ids of networks from the state, and the leader refuses outdated ones."""
    asked = request.decode(DockerServiceSpec)
    if (known := _known_networks(request.read, asked)) is None:
        return await _create_on(request, asked, _networks(await request.read_again(), asked))
    try:
        return await _create_on(request, asked, known)
    except Refused:
        if not known or (present := _networks(await request.read_again(), asked)) == known:
            raise
    return await _create_on(request, asked, present)


async def _create_on(
    request: ChangeRequest, asked: DockerServiceSpec, networks: Mapping[str, str]
) -> DockerAnswer:
    spec = _with_login(request, new_service(asked, networks))
    await _check_volumes(request, asked, spec, None)

    async def create(name: str) -> tuple[str, Sequence[str]]:
        return await request.cluster.create_service(
            replace(spec, name=name),
            resolve_image=not is_pinned(asked),
            docker_wording=wording_of(asked, spec),
        )

    if spec.name:
        id, warnings = await create(spec.name)
    else:
        name = default_name(spec.task.container.image)
        id, warnings = await under_free_name(name, request.cluster.service_names, create)
    return DockerAnswer(201, Created(id, (*no_effect.of_service(request.body), *warnings) or None))


async def _update(request: ChangeRequest, wanted: str) -> DockerAnswer:
    version, id = request.version("service"), request.read.find_service(wanted).id
    asked = None if request.read.query.get("rollback") == "previous" else request.decode(DockerServiceSpec)

    async def update() -> Sequence[str]:
        found = await request.cluster.get_service(id)
        if version < requested_version(found.revision):
            raise Outdated(f"service {found.service.name} has changed since version {version}")
        return await (_roll_back(request, found) if asked is None else _replace_spec(request, found, asked))

    # The version also changes with the state of a rollout. That must not refuse an update of what people ask for.
    return DockerAnswer(body=Updated(tuple(await retry_on_conflict(update)) or None))


async def _replace_spec(
    request: ChangeRequest, found: ServiceDetail, asked: DockerServiceSpec
) -> Sequence[str]:
    """Update a service, and return warnings.

    With Docker, each new task pulls an image that has no digest. So its tag is looked up whenever tasks are replaced,
    and only then: scaling must not start a rollout.
    """
    current, shown = found.revision.spec, revision_spec(found.revision)
    spec = updated_service(current, asked, _networks(request.read, asked), shown)
    await _check_volumes(request, asked, spec, current)
    new_tasks = needs_new_tasks(current, spec) or (spec.mode.kind.job and spec != current)
    warnings = await request.cluster.update_service(
        found.service.id,
        found.service.meta.version,
        _with_login(request, spec),
        resolve_image=new_tasks and not is_pinned(asked),
        docker_wording=wording_of(asked, spec),
    )
    return (*no_effect.of_service(request.body), *warnings)


async def _check_volumes(
    request: ChangeRequest, asked: DockerServiceSpec, spec: ServiceSpec, current: ServiceSpec | None
) -> None:
    """Refuse the volumes that a stack cannot have.

    `docker stack deploy` sends each volume with options, which have the stack's label unless it is external. A plain
    `--mount-add` has none.
    """
    had = [current] if current else []
    await check_of_no_project(request.cluster, own := stack_volumes([spec]) - stack_volumes(had))
    sent = (asked.TaskTemplate.ContainerSpec or DockerContainerSpec()).Mounts
    names = {each.Source for each in sent if each.VolumeOptions is not None and is_volume_name(each.Source)}
    names -= {mount.source for each in had for mount in each.task.container.mounts}
    if not (names and (stack := stack_of(spec.labels))):
        return
    volumes = [each for name in names for each in (await read_volumes(request.cluster, name)).all(Volume)]
    faults = [missing_volume_text(each) for each in sorted(names - own - {each.name for each in volumes})]
    faults += foreign_volume_texts(
        stack, own, volumes, list(service_specs((await request.read_again()).tables))
    )
    if faults:
        raise FailedPrecondition("\n".join(faults))


async def _roll_back(request: ChangeRequest, found: ServiceDetail) -> Sequence[str]:
    """Restore what `PreviousSpec` shows, with its number of replicas. Returns warnings."""
    service = found.service
    kept = {each.id: each for each in await request.cluster.revisions(service.id)}
    previous = previous_revision(service, found.revision, kept)
    further = f"`covey service history {service.name}` lists revisions for `covey service rollback --to`"
    if previous is None:
        raise FailedPrecondition(f"service {service.name} does not have a previous spec; {further}")
    if previous.id == found.revision.id:
        return (f"the last update changed nothing, so the previous spec is the current one; {further}",)
    warnings = list[str]()
    await request.cluster.roll_back_service(
        service.id, service.meta.version, previous.number, with_replicas=True, warn=warnings.extend
    )
    return warnings


async def _remove(request: ChangeRequest, wanted: str) -> DockerAnswer:
    await request.cluster.remove_service(request.read.find_service(wanted).id)
    return DockerAnswer()


def _known_networks(read: DockerRequest, spec: DockerServiceSpec) -> dict[str, str] | None:
    """Like `_networks`, on a state that may be outdated: None unless it has each by its name or its whole id.

    Neither ever changes, while the beginning of an id may have become the name of another network.
    """
    networks = read.present_networks.values()
    ids = {each.spec.name: each.id for each in networks} | {each.id: each.id for each in networks}
    names = list(network_names(spec))
    return {name: ids[name] for name in names} if all(name in ids for name in names) else None


def _networks(read: DockerRequest, spec: DockerServiceSpec) -> dict[str, str]:
    """Return the ids of the networks of a service. Clients may give their names, as `docker stack deploy` does."""
    found = {name: read.find_network(name) for name in network_names(spec)}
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


UNCONFIRMED = frozenset({_create})

ROUTES: Routes = (
    ("POST", "/services/create", _create),
    ("POST", "/services/([^/]+)/update", _update),
    ("DELETE", "/services/([^/]+)", _remove),
)
