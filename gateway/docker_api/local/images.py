"""The images of this node: `docker images`, `pull`, `rmi`, `image inspect` and `image prune`.

On a manager, all but `pull` also see the images that the cluster keeps; `prune` only those built without a name.
"""

# shell: asks the agent of this node

import asyncio
import time
from collections.abc import AsyncGenerator, Sequence
from contextlib import suppress
from datetime import datetime

from aiohttp import web
from msgspec.structs import replace

from covey.client.cluster_images import ClusterImages
from covey.client.image_lists import find_among, find_anywhere, with_cluster_images
from covey.client.image_removal import remove_cluster_image
from covey.docker_json import DockerInfo
from covey.docker_json import images as shown
from covey.docker_json.node_containers import DockerListedContainer
from covey.docker_json.nodes import machine
from covey.docker_json.parse.registry import registry_auth
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, NotFound, Unavailable
from covey.io.architecture import architecture
from covey.model.cluster_images import ListedImage
from covey.model.quantity import duration_ns
from covey.model.reference import Reference, parse
from covey.v1 import specs_pb2
from covey.v1.images_pb2 import Image, ImageList, ListImages, PullImage, RemoveImages
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import Removed
from covey.wire.codec import to_message

from ...builds.job import UNNAMED_LABEL
from ..compose_guard import check_image_removal, is_compose
from ..docker_request import TRUE, is_set
from ..errors import NotServed
from ..filters import DockerFilters, check_values, labelled, parse_filters
from ..http_answers import error_line, json_answer, json_line, stream_answer
from .cluster_images import kept_images, manager_of, release_name
from .local_request import LocalRequest, LocalRoute

_NO_IMPORT = (
    "Covey imports no plain archives; use covey build with a Dockerfile of FROM scratch and ADD ARCHIVE /"
)


async def _images(request: LocalRequest) -> Sequence[Image]:
    return (await image_list(request)).images


async def image_list(request: LocalRequest) -> ImageList:
    """Return the images of this node, and their size on the disk."""
    async with request.call(NodeCallRequest(list_images=ListImages())) as call:
        return next(iter([response.images async for response in call.responses]), ImageList())


async def _all_images(request: LocalRequest, *, confirmed: bool = False) -> Sequence[Image]:
    of_node, kept = await asyncio.gather(_images(request), kept_images(request, confirmed=confirmed))
    return with_cluster_images(of_node, (each.image for each in kept or ()))


async def with_images(info: DockerInfo, request: LocalRequest) -> DockerInfo:
    """Count the images that `docker images` lists. Managers that have just failed to answer are not asked again."""
    try:
        images = await (_images(request) if info.Swarm.Error else _all_images(request, confirmed=True))
        return replace(info, Images=len(images))
    except Unavailable:  # such as on a host that is in no cluster
        return info


async def with_moved_images(
    request: LocalRequest, containers: list[DockerListedContainer]
) -> list[DockerListedContainer]:
    """Show the id of a container's image once its name means another image, or none. Compose looks up what is shown."""
    named = {(each.Image, each.ImageID) for each in containers if each.ImageID and "@" not in each.Image}
    if not named:
        return containers
    try:
        of_node, kept = await asyncio.gather(_images(request), kept_images(request))
    except (Unavailable, FailedPrecondition):  # the containers matter more
        return containers
    if kept is None:
        return containers
    images = with_cluster_images(of_node, (each.image for each in kept))
    moved = {(name, id) for name, id in named if _id_called(images, name) != id}
    return [
        replace(each, Image=each.ImageID) if (each.Image, each.ImageID) in moved else each
        for each in containers
    ]


def _id_called(images: Sequence[Image], name: str) -> str:
    try:
        return f"sha256:{find_among(images, name).id}"
    except (NotFound, InvalidArgument):
        return ""


def check_platform(wanted: str) -> None:
    """Raise `InvalidArgument` if a request names another platform than this node's."""
    own = f"linux/{architecture()}"
    names = (own, architecture(), f"linux/{machine(architecture())}", machine(architecture()))
    if wanted not in ("", "linux") and not any(f"{wanted}/".startswith(f"{each}/") for each in names):
        raise InvalidArgument(
            f"platform {wanted} is not supported: this node runs {own}; leave out --platform"
        )


async def _list(request: LocalRequest) -> web.StreamResponse:
    known = ("reference", "label", "dangling", "before", "since", "until")
    filters = dict(parse_filters(request.query.get("filters", ""), known))
    check_values(filters, "dangling", ("true", "false", "1", "0"))
    if pattern := request.query.get("filter"):  # clients of API 1.24 and older
        filters["reference"] = [pattern]
    images = await _all_images(request)
    wanted = [each for each in images if _is_wanted(each, filters, images, time.time_ns())]
    shared = is_set(request.query, "shared-size")
    newest_first = sorted(wanted, key=lambda each: -each.created_ns)
    named = (shown.with_matching_names(each, filters.get("reference", ())) for each in newest_first)
    return json_answer(200, [shown.image_summary(each, shared=shared) for each in named])


def _is_wanted(image: Image, filters: DockerFilters, images: Sequence[Image], now_ns: int) -> bool:
    patterns, names = filters.get("reference", ()), (*image.tags, *image.digests)
    dangling = filters.get("dangling", ())
    created_ns = image.created_ns
    return (
        (not patterns or any(shown.is_called(names, pattern) for pattern in patterns))
        and (not dangling or (dangling[0] in TRUE) is not bool(image.tags))
        and labelled(filters, "label", image.labels)
        and all(created_ns < find_among(images, each).created_ns for each in filters.get("before", ()))
        and all(created_ns > find_among(images, each).created_ns for each in filters.get("since", ()))
        and all(created_ns < now_ns - age_ns(each, now_ns) for each in filters.get("until", ()))
    )


def age_ns(text: str, now_ns: int) -> int:
    """Parse a filter `until`: a duration such as 24h, seconds since 1970, or a date."""
    try:
        return duration_ns(text)
    except InvalidArgument:
        pass
    try:
        at_s = float(text) if text.replace(".", "", 1).isdigit() else datetime.fromisoformat(text).timestamp()
        return max(0, now_ns - int(at_s * 1_000_000_000))
    except (ValueError, OverflowError):
        raise InvalidArgument(
            f"invalid filter 'until={text}'; use a duration such as 24h, or a date such as 2026-01-31T10:00:00"
        ) from None


async def _find(request: LocalRequest) -> tuple[Image, ListedImage | None]:
    of_node, kept = await asyncio.gather(_images(request), kept_images(request))
    try:
        return find_anywhere(of_node, kept or (), request.wanted[0])
    except NotFound:
        if kept is None:
            raise Unavailable(
                f"this node does not have image {request.wanted[0]}, and the managers do not say whether the cluster "
                "does; see `covey cluster status`"
            ) from None
        raise


async def _described(request: LocalRequest) -> Image:
    image, listed = await _find(request)
    if listed is not None and not image.configuration:
        async with manager_of(request) as channel:
            image.configuration = await ClusterImages(channel).configuration(listed.image.id)
    return image


async def _inspect(request: LocalRequest) -> web.StreamResponse:
    return json_answer(200, shown.image_details(await _described(request)))


async def _history(request: LocalRequest) -> web.StreamResponse:
    return json_answer(200, shown.image_history(await _described(request)))


async def _create(request: LocalRequest) -> web.StreamResponse:
    """Pull an image. Errors before the first line have a status code; later ones are a line, as with Docker."""
    if "fromSrc" in request.query:
        raise NotServed(_NO_IMPORT)
    check_platform(request.query.get("platform", ""))
    name, tag = request.query.get("fromImage", ""), request.query.get("tag", "")
    if tag:
        name += f"@{tag}" if ":" in tag else f":{tag}"
    reference = parse(name)
    auth = registry_auth(request.http.headers.get("X-Registry-Auth", ""))
    wanted = PullImage(reference=str(reference))
    if auth is not None:
        wanted.auth.CopyFrom(to_message(auth, specs_pb2.RegistryAuth))
    return await stream_answer(request.http, "application/json", _pull(request, wanted, reference))


async def _pull(
    request: LocalRequest, wanted: PullImage, reference: Reference
) -> AsyncGenerator[bytes, None]:
    """Yield Docker's lines about a pull."""
    before = {each.id for each in await _images(request)}
    tag, begun = reference.tag or reference.digest, False
    beginning = {"status": f"Pulling from {reference.repository}", "id": tag}
    try:
        async with request.call(NodeCallRequest(pull_image=wanted)) as call:
            async for response in call.responses:
                if response.pull_progress.seconds:
                    if not begun:
                        begun = True
                        yield json_line(beginning)
                    passed = {"current": response.pull_progress.seconds, "units": "s"}
                    yield json_line({"status": "Downloading", "progressDetail": passed, "id": tag})
                for image in response.images.images:
                    if not begun:
                        begun = True
                        yield json_line(beginning)
                    if note := await release_name(request, reference, image.id):
                        yield json_line({"status": note})
                    digest = next((each.partition("@")[2] for each in image.digests), "")
                    new = "Image is up to date" if image.id in before else "Downloaded newer image"
                    yield json_line({"status": f"Digest: {digest}"})
                    yield json_line({"status": f"Status: {new} for {reference.familiar}"})
    except CoveyError as error:
        if not begun:
            raise
        yield error_line(error)


async def _remove(request: LocalRequest) -> web.StreamResponse:
    wanted = RemoveImages(references=[request.wanted[0]], force=is_set(request.query, "force"))
    image, listed = await _find(request)
    if listed is not None and is_compose(request.http.headers):
        tables, _ = await request.follower.read()
        check_image_removal(tables, request.wanted[0], listed.image.id)
    try:
        if listed is None:
            removed = await _removed(request, NodeCallRequest(remove_images=wanted))
        else:
            async with manager_of(request) as channel:
                gone = await remove_cluster_image(channel, listed, request.wanted[0], force=wanted.force)
            removed = Removed(names=[*gone.names, *([f"sha256:{image.id}"] if gone.is_deleted else [])])
    except FailedPrecondition as error:
        return json_answer(409, {"message": str(error)})
    return json_answer(200, _removed_items(removed))


async def _prune(request: LocalRequest) -> web.StreamResponse:
    filters = parse_filters(request.query.get("filters", ""), ("dangling", "until", "label", "label!"))
    check_values(filters, "dangling", ("true", "false", "1", "0"))
    now_ns = time.time_ns()
    labels = [*filters.get("label", ()), *(f"!{each}" for each in filters.get("label!", ()))]
    wanted = RemoveImages(
        tagged=any(each not in TRUE for each in filters.get("dangling", ())),
        unused_ns=max((age_ns(each, now_ns) for each in filters.get("until", ())), default=0),
        labels=labels,
    )
    removed = await _removed(request, NodeCallRequest(remove_images=wanted))
    for each in await kept_images(request) or ():
        if _is_prunable(each, filters, now_ns - wanted.unused_ns) and await _remove_unnamed(request, each):
            removed.names[:] = list(dict.fromkeys((*removed.names, each.image.config.digest)))
            removed.bytes += each.image.size_bytes
    return json_answer(
        200, {"ImagesDeleted": _removed_items(removed) or None, "SpaceReclaimed": removed.bytes}
    )


def _is_prunable(listed: ListedImage, filters: DockerFilters, before_ns: int) -> bool:
    image = listed.image
    return (
        image.nameless
        and UNNAMED_LABEL in image.labels
        and not listed.services
        and image.created_ns <= before_ns
        and labelled(filters, "label", image.labels)
        and not any(labelled({"label": [each]}, "label", image.labels) for each in filters.get("label!", ()))
    )


async def _remove_unnamed(request: LocalRequest, listed: ListedImage) -> bool:
    """Remove an image of the cluster, unless it got a name or was removed since it was listed."""
    async with manager_of(request) as channel:
        with suppress(NotFound):
            if (await ClusterImages(channel).find(listed.image.id)).image.nameless:
                return (await remove_cluster_image(channel, listed, listed.image.id, force=False)).is_deleted
    return False


async def _removed(request: LocalRequest, wanted: NodeCallRequest) -> Removed:
    async with request.call(wanted) as call:
        return next(iter([response.removed async for response in call.responses]), Removed())


def _removed_items(removed: Removed) -> list[dict[str, str]]:
    return [
        {"Deleted": each} if each.startswith("sha256:") else {"Untagged": shown.familiar_name(each)}
        for each in removed.names
    ]


ROUTES: tuple[LocalRoute, ...] = (
    ("GET", "/images/json", _list),
    ("GET", "/images/(.+)/json", _inspect),
    ("GET", "/images/(.+)/history", _history),
    ("POST", "/images/create", _create),
    ("POST", "/images/prune", _prune),
    ("DELETE", "/images/(.+)", _remove),
)
