"""`docker commit` and `docker import`: each makes an image of the cluster with one new layer."""

# shell: passes on a layer from the agent or the client to the cluster

import hashlib
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import ExitStack, aclosing
from functools import partial

import msgspec
from aiohttp import web

from covey import docker_json
from covey.archives.tar_headers import END
from covey.client.image_contents import read_layer
from covey.client.image_loads import load_image
from covey.client.node_containers import node_containers
from covey.errors import InvalidArgument
from covey.images.archives.contents import Extent, tar_entries
from covey.images.archives.reading import SourcedLayer, assemble_image, plain_layer
from covey.images.archives.spool import spool
from covey.io.architecture import architecture
from covey.io.own_thread import run_to_end
from covey.model.cluster_images import image_name
from covey.v1.images_pb2 import ReadContainerLayer
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.channel import Channel

from ..docker_request import is_set
from ..errors import NotServed
from ..http_answers import HEADERS, json_answer, json_line
from .cluster_images import archive_body, known_images, manager_of, with_query_tag
from .image_config import JsonObject, committed_settings, with_changes, with_layer
from .local_request import LocalRequest, LocalRoute


async def _commit(request: LocalRequest) -> web.StreamResponse:
    query, names = request.query, _names(request.query)
    if not query.get("container"):
        raise InvalidArgument("no container specified; add ?container=NAME")
    container = await request.find_container(query["container"])
    inspected = docker_json.inspected_container(*node_containers([container]))
    async with manager_of(request) as channel:
        raw, layers = await (await known_images(request, channel)).parts(inspected.Image)
        base, own = msgspec.json.decode(raw), msgspec.json.decode(msgspec.json.encode(inspected.Config))
        if not container.revision.spec.one_off.as_docker:  # inspect also shows what the node has added
            declared = (
                *((base.get("config") or {}).get("Env") or ()),
                *container.revision.spec.task.container.env,
            )
            variables = {each.partition("=")[0] for each in declared}
            own["Env"] = [each for each in own["Env"] if each.partition("=")[0] in variables]
        settings = committed_settings(base.get("config") or {}, own, await request.body(), _changes(request))
        step = {
            "author": query.get("author", ""),
            "comment": query.get("comment", ""),
            "created_by": " ".join(own.get("Cmd") or ()),
        }
        wanted = ReadContainerLayer(pause=not query.get("pause") or is_set(query, "pause"))
        call = NodeCallRequest(task_id=container.id, read_container_layer=wanted)
        async with aclosing(read_layer(request.call, call)) as pieces:
            image_id = await _add_layer(channel, {**base, "config": settings}, layers, pieces, step, names)
    return json_answer(201, {"Id": image_id})


async def import_image(request: LocalRequest) -> web.StreamResponse:
    """Answer `POST /images/create?fromSrc=-`."""
    if request.query["fromSrc"] != "-":
        raise NotServed("importing from a URL is not supported; use `curl -fL URL | docker import - NAME`")
    names, step = _names(request.query), {"comment": request.query.get("message") or "Imported from -"}
    base = {"architecture": architecture(), "os": "linux", "config": with_changes({}, _changes(request))}
    async with manager_of(request) as channel:
        image_id = await _add_layer(channel, base, (), archive_body(request), step, names)
    headers = {**HEADERS, "Content-Type": "application/json"}
    return web.Response(body=json_line({"status": image_id}), headers=headers)


def _names(query: Mapping[str, str]) -> list[str]:
    return [image_name(with_query_tag(query["repo"], query))] if query.get("repo") else []


def _changes(request: LocalRequest) -> list[str]:
    return [line for each in request.http.query.getall("changes", ()) for line in each.splitlines()]


async def _add_layer(
    channel: Channel,
    base: JsonObject,
    layers: Sequence[SourcedLayer],
    pieces: AsyncIterator[bytes],
    step: Mapping[str, str],
    names: Sequence[str],
) -> str:
    """Load the image that has `pieces` on top of `layers`, and return its id. `step` is for its history."""
    with ExitStack() as opened:
        file = await spool(pieces, opened, lambda _: None)
        diff_id = await run_to_end(partial(_checked_digest, file))
        configuration = with_layer(base, diff_id, {**step, "created": docker_json.date(time.time_ns())})
        image = assemble_image(configuration, [*layers, plain_layer(diff_id, file.size, file)])
        return f"sha256:{(await load_image(channel, image, names)).id}"


def _checked_digest(layer: Extent) -> str:
    """Return the digest of a layer. Raises `InvalidArgument` unless it is a complete tar archive."""
    if layer.read(0, len(END)) != END:  # else it has no entries, which is fine for a layer
        for _ in tar_entries(layer):
            pass
    hashed = hashlib.sha256()
    for piece in layer.pieces():
        hashed.update(piece)
    return f"sha256:{hashed.hexdigest()}"


ROUTES: tuple[LocalRoute, ...] = (("POST", "/commit", _commit),)
