"""`docker create`, the first half of `docker run`: a one-off task on this node, whose container waits for its start."""

# shell: asks the manager and the agent of this node

from collections.abc import Sequence
from random import SystemRandom

from aiohttp import web
from msgspec import Struct
from msgspec.structs import replace

from covey.client.cluster import ClusterClient
from covey.client.cluster_images import ClusterImages
from covey.client.image_lists import find_anywhere
from covey.client.one_offs import NotStarted, OneOffs
from covey.client.stored_volumes import read_volumes
from covey.docker_json.containers import DockerContainerConfig
from covey.docker_json.parse import decode, no_effect
from covey.docker_json.parse.one_off_wording import image_defaults, one_off_wording
from covey.docker_json.parse.one_offs import DockerContainerCreate, check_honoured, one_off_spec
from covey.errors import AlreadyExists, InvalidArgument, NotFound
from covey.model.binding_owners import CLUSTER
from covey.model.cluster_images import as_tags, has_repo_digest, is_pinned_name
from covey.model.containers.compose_client import project_of
from covey.model.images.reference import parse
from covey.model.names import default_name
from covey.model.objects import Binding, Volume, binding_id
from covey.model.one_offs import NO_COMMAND, NOT_EXECUTABLE, follows_docker, generated_name, on_node
from covey.model.placement.sidecars import with_owner
from covey.model.specs import ServiceSpec
from covey.model.volumes import local_mounts
from covey.v1.images_pb2 import Image, ListImages

from ..compose_guard import check_container, check_current_copies, check_project
from ..errors import NotServed
from ..http_answers import json_answer
from ..refusals import BUILDER, NO_BUILDER
from .cluster_images import image_list
from .images import check_platform
from .local_request import LocalRequest, LocalRoute, id_of
from .one_off_leases import end_lease, hold_until_started
from .one_offs import resize_terminal, start_error
from .volumes import find_volumes

_ON_MANAGERS = (
    "Only managers create containers; for one on a worker, use `covey run --constraint node.hostname==NAME`"
)


class _FoundImage(Struct, frozen=True):
    """How a spec names an image, and what the image says about its containers."""

    name: str
    digest: str
    defaults: DockerContainerConfig
    warnings: tuple[str, ...]


async def _create(request: LocalRequest) -> web.StreamResponse:
    body, name = await request.body(), request.query.get("name", "").removeprefix("/")
    if name.startswith(BUILDER):
        raise NotServed(NO_BUILDER)
    wanted = decode(body, DockerContainerCreate)
    check_honoured(body, wanted)
    check_platform(request.query.get("platform", ""))
    project = project_of(wanted.Labels)
    async with request.manager(_ON_MANAGERS) as cluster:
        image = await _find_image(request, cluster, wanted.Image)
        name = name or generated_name(default_name(image.name), SystemRandom())
        tables, status = await request.follower.read()
        spec = one_off_spec(wanted, name, list(image.defaults.ExposedPorts))
        spec = on_node(spec, status.answered_by)
        if project:
            check_project(tables, project)
            volumes = {each.name: each.labels for each in await find_volumes(request)}
            check_container(tables, project, spec, volumes)
            check_current_copies(spec, status.answered_by, (await read_volumes(cluster)).all(Volume))
        elsewhere = await _volumes_elsewhere(cluster, spec, status.answered_by)
        if spec.task.network_of:
            spec = with_owner(
                spec, await _owners_id(request, OneOffs(cluster), spec.task.network_of, project)
            )
        wording = one_off_wording(body, wanted, image.defaults)
        container = replace(spec.task.container, image=image.name, image_digest=image.digest)
        spec = replace(spec, task=replace(spec.task, container=container))
        id, warnings = await _prepare(request, OneOffs(cluster), spec, wording, wanted.HostConfig.ConsoleSize)
    warnings = (*image.warnings, *no_effect.of_container(body), *elsewhere, *warnings)
    return json_answer(201, {"Id": id, "Warnings": warnings})


async def _volumes_elsewhere(cluster: ClusterClient, spec: ServiceSpec, node_id: str) -> list[str]:
    """Warn of the names that mean another node's volume to services. A container gets its own node's directory."""
    texts = list[str]()
    for name in sorted({each.source for each in local_mounts(spec)}):
        stored = await read_volumes(cluster, name)
        binding = stored.get(Binding, binding_id(CLUSTER, name))
        if binding and (volume := stored.get(Volume, binding.volume_id)) and volume.home != node_id:
            texts.append(
                f"volume {name} has its data on node {volume.home_name}, and this container gets other files; to reach "
                "that data, use `covey run`, which goes to its node"
            )
    return texts


async def _owners_id(request: LocalRequest, runs: OneOffs, name: str, project: str) -> str:
    """Find the container of this node that another is to join.

    Compose recreates a container before it starts the one that it joins. So that one is prepared for its start.
    """
    try:
        id = id_of(await request.find_container(name))
    except NotFound as error:  # clients would take 404 for the image
        raise InvalidArgument(
            f"{error}; to join one on another node, use `covey run --network container:{name}`"
        ) from error
    if (
        project
        and (service := request.follower.tables.service.get(id))
        and (service.ended or service.stopped)
    ):
        await runs.wait_prepared(id, await runs.prepare_again(id))
    return id


async def _prepare(
    request: LocalRequest, runs: OneOffs, spec: ServiceSpec, wording: str, console: Sequence[int]
) -> tuple[str, Sequence[str]]:
    """Create the task, and wait for its container. If that fails or the client goes, nothing stays.

    As with Docker, a command that cannot be run only fails the start: people create containers to copy files out.
    """
    removes = spec.one_off is not None and spec.one_off.auto_remove
    try:
        made = await runs.create(spec, resolve_image=False, held=removes, docker_wording=wording)
    except NotFound as error:  # such as a network; clients would take 404 for the image
        raise InvalidArgument(str(error)) from error
    except AlreadyExists as error:
        raise AlreadyExists(
            f'Conflict. The container name "/{spec.name}" is already in use: {error}. '
            "Containers and services of all nodes share their names"
        ) from error
    if removes:
        hold_until_started(request.host, made.service_id, made.task_id)
    try:
        await runs.wait_prepared(made.service_id, made.task_id)
        if spec.task.container.tty and len(console) == 2 and all(0 < each <= 0xFFFF for each in console):
            await resize_terminal(request, made.task_id, console[0], console[1])
    except BaseException as error:
        lacks_command = isinstance(error, NotStarted) and error.code in (NOT_EXECUTABLE, NO_COMMAND)
        if lacks_command and follows_docker(spec) and not removes:
            return made.service_id, made.warnings
        await end_lease(request.host, made.service_id, remove=True)
        if isinstance(error, NotStarted):
            raise start_error(error) from error
        raise
    return made.service_id, made.warnings


async def _find_image(request: LocalRequest, cluster: ClusterClient, text: str) -> _FoundImage:
    """Find the image that the cluster keeps, or else the one that this node has: as with Docker, no registry is asked.

    Raises `NotFound`, upon which clients pull it with their own credentials, and try again.
    """
    if not text:
        raise InvalidArgument("no image specified; name one in the field Image")
    images, tags = ClusterImages(cluster.channel), as_tags(text)
    of_node = (await image_list(request, ListImages(tags=tags, brief=True))).images
    kept = await images.list_tagged(tags)
    found, listed = find_anywhere(of_node, kept, text)
    pulled = next((each for each in of_node if _is_name(each, text)), None)
    warnings = tuple[str, ...]()
    if pulled is not None and not (is_pinned_name(text) or "@" in text):
        if pulled.id == found.id:
            found, listed = pulled, None
        else:  # the cluster's is the later one: `docker pull` would have taken its name
            warnings = (
                f"{text} matches both a pulled image and a cluster image; this container uses "
                f"the cluster image. For the other, name the image {pulled.id[:12]}",
            )
    if listed is None and pulled is None:
        listed = next((each for each in kept if has_repo_digest(each.image, text)), None)
    if listed is None:
        return _FoundImage(*_pinned(pulled or found, text), image_defaults(found.configuration), warnings)
    image = listed.image
    is_own_name = _is_name(found, text) and not has_repo_digest(image, text)  # nodes would pull that digest
    name = text if is_own_name else next(iter(image.names), "unnamed")
    return _FoundImage(name, image.id, image_defaults(await images.configuration(image.id)), warnings)


def _pinned(image: Image, text: str) -> tuple[str, str]:
    """Return the name and digest by which tasks get this image of the node. `text` is its name, or its id."""
    if not _is_name(image, text):
        text = next(iter((*image.tags, *image.digests)), "")
        if not text:
            raise InvalidArgument(f"image {image.id[:12]} has no name any more; pull it again by its digest")
    reference = parse(text)
    digests = [parse(each).digest for each in image.digests if parse(each).name == reference.name]
    return text, "" if reference.digest else next(iter(digests), "")


def _is_name(image: Image, text: str) -> bool:
    try:
        return parse(text).pull_name in (*image.tags, *image.digests)
    except InvalidArgument:  # such as a whole id
        return False


ROUTES: tuple[LocalRoute, ...] = (("POST", "/containers/create", _create),)
