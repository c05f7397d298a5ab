"""Docker's API for the files of containers: `docker cp` and `docker export`."""

# shell: passes on archives between clients and the agent

import base64
import logging
import stat
from collections.abc import AsyncIterator, Mapping

import msgspec
from aiohttp import web

from covey import docker_json
from covey.client.archives import send_archive
from covey.client.node_calls import NodeCall
from covey.errors import CoveyError, InvalidArgument
from covey.v1.archives_pb2 import PathStatus, ReadArchive, ReadPathStatus, WriteArchive
from covey.v1.containers_pb2 import ListFileChanges
from covey.v1.node_calls_pb2 import NodeCallRequest

from ..docker_request import is_set
from ..http_answers import HEADERS, json_answer
from .local_request import LocalRequest, LocalRoute

log = logging.getLogger(__name__)

_STATUS_HEADER = "X-Docker-Container-Path-Stat"
_GO_MODES = {
    stat.S_IFDIR: 1 << 31,
    stat.S_IFLNK: 1 << 27,
    stat.S_IFBLK: 1 << 26,
    stat.S_IFIFO: 1 << 25,
    stat.S_IFSOCK: 1 << 24,
    stat.S_IFCHR: 1 << 26 | 1 << 21,
}
_GO_BITS = {stat.S_ISUID: 1 << 23, stat.S_ISGID: 1 << 22, stat.S_ISVTX: 1 << 20}


async def describe_path(request: LocalRequest) -> web.StreamResponse:
    """Answer `HEAD /containers/{id}/archive`."""
    asked = NodeCallRequest(task_id=(await request.find_container()).id)
    asked.read_path_status.CopyFrom(ReadPathStatus(path=_path(request)))
    async with request.call(asked) as call:
        return web.Response(headers={**HEADERS, **_status(await _path_status(call))})


async def read_path(request: LocalRequest) -> web.StreamResponse:
    """Answer `GET /containers/{id}/archive`."""
    return await _send(request, ReadArchive(path=_path(request)))


async def export(request: LocalRequest) -> web.StreamResponse:
    """Answer `GET /containers/{id}/export`: all files but for volumes, secrets and other mounts."""
    return await _send(request, ReadArchive(path="/", one_mount=True))


async def write_path(request: LocalRequest) -> web.StreamResponse:
    """Answer `PUT /containers/{id}/archive`.

    As with Docker, files keep the owners that the archive names, unless `copyUIDGID` is set and the container has a user.
    """
    asked = WriteArchive(path=_path(request), keep_kinds=is_set(request.query, "noOverwriteDirNonDir"))
    container = await request.find_container()
    asked.as_user = is_set(request.query, "copyUIDGID") and bool(container.user)
    asked.keep_owners = not asked.as_user
    async with request.call(NodeCallRequest(task_id=container.id, write_archive=asked)) as call:
        await send_archive(call, _body(request.http))
    return web.Response(headers=HEADERS)


async def list_changes(request: LocalRequest) -> web.StreamResponse:
    """Answer `GET /containers/{id}/changes`."""
    container = await request.find_container()
    async with request.call(
        NodeCallRequest(task_id=container.id, list_file_changes=ListFileChanges())
    ) as call:
        found = [each async for response in call.responses for each in response.file_changes.changes]
    return json_answer(200, [{"Path": each.path, "Kind": each.kind} for each in found] or None)


async def _send(request: LocalRequest, asked: ReadArchive) -> web.StreamResponse:
    container = await request.find_container()
    async with request.call(NodeCallRequest(task_id=container.id, read_archive=asked)) as call:
        headers = {**HEADERS, **_status(await _path_status(call)), "Content-Type": "application/x-tar"}
        response = web.StreamResponse(headers=headers)
        await response.prepare(request.http)
        try:
            async for each in call.responses:
                await response.write(each.data)
        except CoveyError as error:
            log.warning("%s ended early: %s", request.http.path, error)
            if request.http.transport is not None:
                request.http.transport.abort()  # else the client would take the archive for complete
        except ConnectionError:
            pass  # the client has gone
        return response


async def _path_status(call: NodeCall) -> PathStatus:
    return (await anext(call.responses)).path_status


async def _body(request: web.BaseRequest) -> AsyncIterator[bytes]:
    """Yield the body as it comes, however large it is."""
    while piece := await request.content.readany():
        yield piece


def _path(request: LocalRequest) -> str:
    if not (path := request.query.get("path", "")):
        raise InvalidArgument("the request names no path; add ?path=/etc/hosts")
    return path if path.startswith("/") else f"/{path}"


def _status(status: PathStatus) -> Mapping[str, str]:
    """Return the header that describes a file. Its mode is as Go has it."""
    mode = stat.S_IMODE(status.mode) & 0o777 | _GO_MODES.get(stat.S_IFMT(status.mode), 0)
    shown = {
        "name": status.name,
        "size": status.bytes,
        "mode": mode | sum(go for bit, go in _GO_BITS.items() if status.mode & bit),
        "mtime": docker_json.date(status.modified_ns),
        "linkTarget": status.link_target,
    }
    return {_STATUS_HEADER: base64.b64encode(msgspec.json.encode(shown)).decode()}


ROUTES: tuple[LocalRoute, ...] = (
    ("HEAD", "/containers/([^/]+)/archive", describe_path),
    ("GET", "/containers/([^/]+)/archive", read_path),
    ("PUT", "/containers/([^/]+)/archive", write_path),
    ("GET", "/containers/([^/]+)/export", export),
    ("GET", "/containers/([^/]+)/changes", list_changes),
)
