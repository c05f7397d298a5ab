"""`docker load`, `save`, `tag` and `push`, for the cluster's images and this node's. They need this host's manager.

For Docker's clients, a name with a registry host means the image that was last built, loaded, tagged or pulled under
it. So `docker pull` on a manager takes the name from another image of the cluster. If that has no other name, it
becomes `replaced/NAME`, until a later pull needs that name. Pulls on workers, by `covey`, for tasks and by `docker
build --pull` take no name, and neither do pulls from Docker Hub: the cluster's image is preferred until `docker rmi`
removes it.

A commit leaves out mounts, secrets and the variables that Covey sets. It is refused for files that overlayfs stores by
`metacopy` or `redirect_dir`.
"""

# shell: passes on archives between clients and the cluster

import asyncio
import logging
from collections.abc import (
    AsyncGenerator,
    AsyncIterator,
    Awaitable,
    Callable,
    Collection,
    Iterable,
    Mapping,
    Sequence,
)
from contextlib import aclosing, asynccontextmanager, suppress
from typing import TypeVar

import msgspec
from aiohttp import web

from covey import limits
from covey.client.cluster_images import ClusterImages
from covey.client.image_exports import (
    KnownImages,
    PulledImage,
    archive_of,
)
from covey.client.image_loads import READING, BlobProgress, load_images
from covey.client.manager_connection import open_manager
from covey.client.retry import retry_unavailable
from covey.docker_json.parse.registry import registry_auth
from covey.errors import (
    Bug,
    CoveyError,
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    Unavailable,
    Unreachable,
)
from covey.io.waiting import cancel_and_wait
from covey.model.cluster_images import ListedImage, is_pinned_name
from covey.model.images.reference import Reference, parse
from covey.v1.images_pb2 import ImageList, ListImages
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.channel import Channel
from covey.wire.metadata import stale_reads

from ..docker_request import is_set
from ..http_answers import HEADERS, error_line, json_line, stream_answer
from ..membership import why_no_manager
from .local_request import LocalRequest, LocalRoute

PROGRESS_EVERY_S = 0.25
LIST_WAIT_S = 3.0  # for the managers; then a list has only the images of this node

T = TypeVar("T")
log = logging.getLogger(__name__)


class _Platform(msgspec.Struct, frozen=True):
    architecture: str
    os: str = "linux"


@asynccontextmanager
async def manager_of(request: LocalRequest) -> AsyncIterator[Channel]:
    """Connect to this host's manager, in the name of the client. Raises `Unavailable` on a worker."""
    await _require_manager(request)
    async with open_manager(request.host) as channel:
        yield channel


async def image_list(request: LocalRequest, asked: ListImages) -> ImageList:
    """Return the images of this node, and their size on the disk. The filters are hints."""
    responses = request.read(NodeCallRequest(list_images=asked))
    return next(iter([response.images async for response in responses]), ImageList())


async def known_images(request: LocalRequest, channel: Channel) -> KnownImages:
    """Return the images of the cluster and of this node."""
    pulled = [PulledImage(each, request.call) for each in (await image_list(request, ListImages())).images]
    return KnownImages(channel, await ClusterImages(channel).list(), pulled)


async def kept_images(
    request: LocalRequest,
    tags: Sequence[str] = (),
    *,
    keys: Collection[str] = (),
    brief: bool = False,
    wait_s: float = LIST_WAIT_S,
) -> Sequence[ListedImage] | None:
    """Return the cluster's images; none on a worker. None: the managers do not answer, which must not hide the node's.

    The filters are hints: see `ListClusterImagesRequest`.
    """
    return await _ask_managers(
        request, lambda channel: ClusterImages(channel).list_tagged(tags, keys=keys, brief=brief), wait_s
    )


async def kept_ids(request: LocalRequest) -> set[str]:
    """Return the ids of the cluster's images. The manager must have confirmed for this request that it is up to date."""

    async def ask(channel: Channel) -> Iterable[str]:
        return await ClusterImages(channel.with_metadata(stale_reads())).config_digests()

    return {each.removeprefix("sha256:") for each in await _ask_managers(request, ask, LIST_WAIT_S) or ()}


async def _ask_managers(
    request: LocalRequest, ask: Callable[[Channel], Awaitable[Iterable[T]]], wait_s: float
) -> Sequence[T] | None:
    manager = request.connections.manager
    if not manager.is_connected and await why_no_manager(request.host):
        return ()

    async def attempt() -> Sequence[T]:
        async with manager.connect(request.host) as cluster:
            return tuple(await ask(cluster.channel))

    try:
        async with asyncio.timeout(wait_s):  # a busy manager may not even accept the connection in time
            return await retry_unavailable(attempt, (Unreachable,), wait_s - LIST_WAIT_S)
    except (Unavailable, FailedPrecondition, TimeoutError) as error:
        log.warning(
            "%s is answered without the cluster's images: %s", request.http.path, str(error) or "no answer"
        )
        return None


async def release_name(request: LocalRequest, pulled: Reference, image_id: str) -> str:
    """Take a pulled name with a registry's host from the cluster's image, which would hide the pulled one.

    That may be the only copy, so it gets another name in place of its last. Returns what to tell the client, if anything.
    """
    name = pulled.familiar
    if pulled.digest:
        return ""
    if (kept := await kept_images(request)) is None:
        return f"Warning: the managers do not answer; if the cluster has an image {name}, it hides the pulled one"
    image = next((each.image for each in kept if name in each.image.names), None)
    if image is None or image.config.digest == f"sha256:{image_id}":
        return ""
    if is_pinned_name(name):
        return f"Warning: the cluster's own image {name} hides the pulled one; remove it with `docker rmi {name}`"
    other = next((each for each in image.names if each != name), f"replaced/{pulled.repository}:{pulled.tag}")
    async with manager_of(request) as channel:
        if other not in image.names:
            await ClusterImages(channel).tag(image.id, other)
        with suppress(NotFound):  # another pull was faster
            await ClusterImages(channel).remove(name)
    return f"The cluster's image that was called {name} is kept as {other}"


def with_query_tag(reference: str, query: Mapping[str, str]) -> str:
    """Apply a request's parameter `tag`, which replaces the tag of a reference or, if it is one, its digest."""
    if not (tag := query.get("tag")):
        return reference
    name, at, digest = reference.partition("@")
    if ":" in tag:
        return f"{name}@{tag}"
    if ":" in name.rpartition("/")[2]:
        name = name.rpartition(":")[0]
    return f"{name}:{tag}{at}{digest}"


async def _require_manager(request: LocalRequest) -> None:
    if problem := await why_no_manager(request.host):
        raise Unavailable(problem)


async def _load(request: LocalRequest) -> web.StreamResponse:
    await _require_manager(request)
    return await stream_answer(request.http, "application/json", _load_lines(request))


async def _load_lines(request: LocalRequest) -> AsyncGenerator[bytes, None]:
    """Yield Docker's lines about a load. None comes before the whole archive has: clients stop sending when one does."""
    latest, warnings, begun = BlobProgress(READING), list[str](), False

    def note(progress: BlobProgress) -> None:
        nonlocal latest
        if progress.warning:
            warnings.append(f"Warning: {progress.warning}")
        else:
            latest = progress

    platform = _platform(request.query.get("platform", ""))
    load = asyncio.ensure_future(
        load_images(request.host, archive_body(request), platform=platform, progress=note)
    )
    try:
        while not (await asyncio.wait([load], timeout=PROGRESS_EVERY_S))[0]:
            if latest.total_bytes and not is_set(request.query, "quiet"):
                begun = True
                yield _progress_line("Loading", "layers", latest.done_bytes, latest.total_bytes)
        for line in (*warnings, *(line for each in load.result() for line in each.lines)):
            yield json_line({"stream": f"{line}\n"})
    except CoveyError as error:
        if not begun or isinstance(error, Bug):
            raise
        yield error_line(error)
    finally:
        await cancel_and_wait(load)


def _platform(text: str) -> str:
    try:
        read = msgspec.json.decode(text, type=_Platform) if text else None
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        raise InvalidArgument(
            f'invalid platform {text[:100]!r}; write it like {{"os":"linux","architecture":"amd64"}}'
        ) from None
    return f"{read.os}/{read.architecture}" if read else ""


async def archive_body(request: LocalRequest) -> AsyncIterator[bytes]:
    """Yield the archive that a client sends."""
    while True:
        try:
            async with asyncio.timeout(limits.blob_stall_s * 10):  # `docker save` may prepare for minutes
                piece = await request.http.content.readany()
        except TimeoutError:
            raise InvalidArgument("the rest of the archive was not received; send it again") from None
        if not piece:
            return
        yield piece


def _progress_line(status: str, id: str, done: int, total: int) -> bytes:
    return json_line({"status": status, "progressDetail": {"current": done, "total": total}, "id": id})


async def _save(request: LocalRequest) -> web.StreamResponse:
    references = request.wanted or request.http.query.getall("names", ())
    if not references:
        raise InvalidArgument("the request names no image; add ?names=web:1")
    async with manager_of(request) as channel:
        images = (await known_images(request, channel)).select(references)
        response = web.StreamResponse(headers={**HEADERS, "Content-Type": "application/x-tar"})
        await response.prepare(request.http)
        try:
            async with aclosing(archive_of(images)) as pieces:
                async for piece in pieces:
                    await response.write(piece)
        except CoveyError as error:
            log.warning("%s ended early: %s", request.http.path, error)
            if request.http.transport is not None:
                request.http.transport.abort()  # else the client would take the archive for complete
        except ConnectionError:
            pass  # the client has gone
        return response


async def _tag(request: LocalRequest) -> web.StreamResponse:
    name = with_query_tag(request.query.get("repo", ""), request.query)
    async with manager_of(request) as channel:
        await (await known_images(request, channel)).tag(request.wanted[0], name)
    return web.Response(status=201, headers=HEADERS)


async def _push(request: LocalRequest) -> web.StreamResponse:
    """Push one tag or, as with Docker, all tags of a repository if none is named."""
    name = with_query_tag(request.wanted[0], request.query)
    async with manager_of(request) as channel:
        known = await known_images(request, channel)
        names = [known.push_name(each) for each in known.tags_of(name)]
        return await stream_answer(request.http, "application/json", _push_lines(request, known, names))


async def _push_lines(
    request: LocalRequest, known: KnownImages, names: Sequence[str]
) -> AsyncGenerator[bytes, None]:
    auth = registry_auth(request.http.headers.get("X-Registry-Auth", ""))
    yield json_line({"status": f"The push refers to repository [{parse(names[0]).name}]"})
    try:
        for name in names:
            tag = parse(name).tag
            async with aclosing(known.push(name, name, auth)) as steps:
                async for step in steps:
                    if step.digest:
                        yield json_line({"status": f"{tag}: digest: {step.digest}"})
                        yield json_line({"progressDetail": {}, "aux": {"Tag": tag, "Digest": step.digest}})
                    elif step.done_bytes:
                        yield _progress_line("Pushing", tag, step.done_bytes, step.total_bytes)
    except CoveyError as error:
        yield error_line(error)


ROUTES: tuple[LocalRoute, ...] = (
    ("GET", "/images/get", _save),
    ("GET", "/images/(.+)/get", _save),
    ("POST", "/images/load", _load),
    ("POST", "/images/(.+)/tag", _tag),
    ("POST", "/images/(.+)/push", _push),
)
