"""The volumes of this node in Docker's API."""

# shell: asks the agent of this node

import json
import logging
from collections.abc import Sequence
from functools import partial

import msgspec
from aiohttp import web

from covey import docker_json
from covey.client.created_volumes import wait_for_record
from covey.client.volume_owners import find_copies
from covey.client.volume_removal import VolumeRemoval, prune_on_host, remove_on_host
from covey.client.volumes import NodeVolume, volume_from
from covey.docker_json.parse.decode import decode
from covey.errors import Conflict, FailedPrecondition, InvalidArgument, NotFound, Unavailable
from covey.model.containers.compose_client import OWNER_LABEL, project_of
from covey.v1.containers_pb2 import ContainerDetails
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.v1.volumes_pb2 import CreateVolume, ListVolumes

from ..compose_guard import check_new_volume, check_project, check_volume_removal, is_compose
from ..docker_request import TRUE, is_set
from ..filters import DockerFilters, contains, labelled, one_of, parse_filters
from ..http_answers import HEADERS, json_answer
from .local_request import LocalRequest, LocalRoute, id_of, is_one_off

_ON_MANAGERS = "Run `docker compose` on the socket of a manager"

log = logging.getLogger(__name__)


class _VolumeWanted(msgspec.Struct):
    """The body of `POST /volumes/create`."""

    Name: str = ""
    Driver: str = ""
    DriverOpts: dict[str, str] | None = None
    Labels: dict[str, str] | None = None


async def find_volumes(
    request: LocalRequest, name: str = "", *, sizes: bool = False, users: bool = False
) -> Sequence[NodeVolume]:
    """Return the volumes of this node, or the one with this name. `sizes` includes `users`. Raises `NotFound`."""
    asked = NodeCallRequest(list_volumes=ListVolumes(name=name, sizes=sizes, brief=not (sizes or users)))
    return [volume_from(each) async for answer in request.read(asked) for each in answer.volumes.volumes]


async def _ask(request: LocalRequest, message: NodeCallRequest) -> NodeCallResponse:
    async with request.call(message) as call:
        return await anext(call.responses)


async def _list(request: LocalRequest) -> web.Response:
    filters = parse_filters(request.query.get("filters", ""), ("name", "label", "driver", "dangling"))
    found = await find_volumes(request, users="dangling" in filters)
    return json_answer(200, docker_json.volumes(each for each in found if _is_wanted(each, filters)))


def _is_wanted(volume: NodeVolume, filters: DockerFilters) -> bool:
    dangling = filters.get("dangling", ())
    if any(each not in (*TRUE, "false", "False", "0") for each in dangling):
        raise InvalidArgument(f"invalid filter 'dangling={dangling[0]}'; use true or false")
    return (
        contains(filters, "name", volume.name)
        and labelled(filters, "label", volume.labels)
        and one_of(filters, "driver", volume.driver)
        and (not dangling or (dangling[0] in TRUE) is volume.dangling)
    )


async def _inspect(request: LocalRequest) -> web.Response:
    try:
        (found,) = await find_volumes(request, request.wanted[0])
    except NotFound:
        raise NotFound(f"get {request.wanted[0]}: no such volume") from None
    return json_answer(200, docker_json.volume(found))


async def _create(request: LocalRequest) -> web.Response:
    wanted = decode(await request.body(), _VolumeWanted)
    labels = wanted.Labels or {}
    if project := project_of(labels):
        async with request.manager(_ON_MANAGERS) as cluster:
            tables, _ = await request.follower.read()
            copies = await find_copies(cluster, [wanted.Name])
        check_project(tables, project)
        check_new_volume(tables, wanted.Name, copies)
        labels[OWNER_LABEL] = project
    message = CreateVolume(
        name=wanted.Name, driver=wanted.Driver, labels=labels, options=wanted.DriverOpts or {}
    )
    answer = await _ask(request, NodeCallRequest(create_volume=message))
    created = volume_from(answer.volumes.volumes[0])
    try:
        async with request.manager() as cluster:
            await wait_for_record(cluster, created.name)
    except Unavailable as error:  # a node creates volumes also without a manager
        log.debug("not waiting for the record of volume %s: %s", created.name, error)
    return json_answer(201, docker_json.volume(created))


async def _remove(request: LocalRequest) -> web.Response:
    if is_compose(request.http.headers):
        await _check_removal_by_compose(request, request.wanted[0])
    force = is_set(request.query, "force")
    try:
        check_unused(request.wanted[0], await request.containers())
        done = await remove_on_host(partial(_ask, request), request.wanted[0], force=force)
    except NotFound:
        raise NotFound(f"get {request.wanted[0]}: no such volume") from None
    except (FailedPrecondition, Conflict) as error:  # clients know this status: the volume is in use
        return json_answer(409, {"message": f"remove {request.wanted[0]}: {error}"})
    return _with_warnings(web.Response(status=204, headers=HEADERS), done)


def _with_warnings(response: web.Response, done: VolumeRemoval) -> web.Response:
    """Say in a header (RFC 7234, 5.5) which files were deleted at once. Docker's answers have no field for that."""
    for warning in done.warnings:
        response.headers.add("Warning", f"299 - {json.dumps(warning)}")
    return response


async def _check_removal_by_compose(request: LocalRequest, name: str) -> None:
    """The refusal must not have the status 409, for which Compose prints "still in use", and succeeds."""
    (volume,) = await find_volumes(request, name)
    async with request.manager(_ON_MANAGERS):
        tables, _ = await request.follower.read()
    check_volume_removal(tables, name, volume.labels)


def check_unused(name: str, containers: Sequence[ContainerDetails]) -> None:
    """Raise `FailedPrecondition` if a single container has the volume. One that is stopped can be started again."""
    users = [
        id_of(each)
        for each in containers
        if is_one_off(each) and any(mount.name == name for mount in each.mounts)
    ]
    if users:
        raise FailedPrecondition(f"volume is in use - [{', '.join(users)}]; remove these containers first")


async def _prune(request: LocalRequest) -> web.Response:
    filters = parse_filters(request.query.get("filters", ""), ("all", "label", "label!"))
    labels = [*filters.get("label", ()), *(f"!{each}" for each in filters.get("label!", ()))]
    named = any(each in TRUE for each in filters.get("all", ()))
    done = await prune_on_host(partial(_ask, request), named=named, labels=labels)
    body = {"VolumesDeleted": [each.name for each in done.removed], "SpaceReclaimed": done.freed_bytes}
    return _with_warnings(json_answer(200, body), done)


ROUTES: tuple[LocalRoute, ...] = (
    ("GET", "/volumes", _list),
    ("POST", "/volumes/create", _create),
    ("POST", "/volumes/prune", _prune),
    ("GET", "/volumes/([^/]+)", _inspect),
    ("DELETE", "/volumes/([^/]+)", _remove),
)
