"""Changes of single containers in Docker's API: `rename`, `update`, `pause`, `network connect`, and their opposites."""

# shell: asks the manager and the agent of this node

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace

from aiohttp import web

from covey.client.one_off_changes import OneOffChanges
from covey.docker_json.parse import no_effect
from covey.docker_json.parse.one_off_updates import connection, updated
from covey.errors import AlreadyExists, PermissionDenied
from covey.v1.containers_pb2 import ContainerDetails, PauseContainer
from covey.v1.node_calls_pb2 import NodeCallRequest

from ..errors import NotServed
from ..http_answers import HEADERS, json_answer
from .local_request import LocalRequest, LocalRoute, id_of, is_one_off, name_of
from .one_offs import manager_of

_FOR_SERVICES = {
    "rename": "for another name in DNS, use `covey service update --network-add name=NETWORK,alias=NAME {}`",
    "update": "use `docker service update {}`",
    "pause": "a paused task would still receive requests; use `covey service stop {}`",
    "unpause": "it is never paused; if its service was stopped, use `covey service start {}`",
    "network connect NETWORK": "use `docker service update --network-add NETWORK {}`",
    "network disconnect NETWORK": "use `docker service update --network-rm NETWORK {}`",
}


async def _find(request: LocalRequest, verb: str) -> ContainerDetails:
    container = await request.find_container()
    if not is_one_off(container):
        remedy = _FOR_SERVICES[verb].format(container.revision.spec.name)
        raise NotServed(f"container {name_of(container)} is the task of a service: {remedy}")
    return container


@asynccontextmanager
async def _changing(request: LocalRequest, verb: str) -> AsyncIterator[OneOffChanges]:
    container = await _find(request, verb)
    async with manager_of(request, container, verb) as cluster:
        yield OneOffChanges(cluster, id_of(container))


async def _rename(request: LocalRequest) -> web.StreamResponse:
    name = request.query.get("name", "").removeprefix("/")
    async with _changing(request, "rename") as changes:
        try:
            await changes.rename(name)
        except AlreadyExists as error:
            raise AlreadyExists(
                f'Conflict. The container name "/{name}" is already in use: {error}'
            ) from error
    return web.Response(status=204, headers=HEADERS)


async def _update(request: LocalRequest) -> web.StreamResponse:
    body = await request.body()
    async with _changing(request, "update") as changes:
        await changes.change(lambda revision: updated(revision, body))
    return json_answer(200, {"Warnings": no_effect.of_update(body) or None})


async def _pause(request: LocalRequest) -> web.StreamResponse:
    verb = request.wanted[1]
    container = await _find(request, verb)
    await request.perform(
        NodeCallRequest(task_id=container.id, pause_container=PauseContainer(paused=verb == "pause"))
    )
    return web.Response(status=204, headers=HEADERS)


async def _connect(request: LocalRequest) -> web.StreamResponse:
    network, verb = request.wanted
    container, attachment = connection(network, await request.body())
    async with _changing(replace(request, wanted=(container,)), f"network {verb} NETWORK") as changes:
        try:
            await (changes.connect(attachment) if verb == "connect" else changes.disconnect(network))
        except AlreadyExists as error:  # Docker answers 403, and clients look for that
            raise PermissionDenied(str(error)) from error
    return web.Response(headers=HEADERS)


ROUTES: tuple[LocalRoute, ...] = (
    ("POST", "/containers/([^/]+)/rename", _rename),
    ("POST", "/containers/([^/]+)/update", _update),
    ("POST", "/containers/([^/]+)/(pause|unpause)", _pause),
    ("POST", "/networks/([^/]+)/(connect|disconnect)", _connect),
)
