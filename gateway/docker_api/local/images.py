"""The images of this node: `docker images`, `pull`, `rmi`, `image inspect` and `image prune`.

On a manager, all but `pull` also see the images that the cluster keeps; `prune` only those that were built without
a name, or have lost their last one.
"""

# shell: asks the agent of this node

import asyncio
import logging
import time
from collections.abc import AsyncGenerator, Sequence
from contextlib import suppress
from datetime import datetime
from functools import partial

from aiohttp import web
from msgspec.structs import replace

from covey import limits
from covey.client.cluster_images import ClusterImages
from covey.client.image_lists import find_among, find_anywhere, with_cluster_images
from covey.client.image_removal import prune_cluster_images, remove_cluster_image
from covey.docker_json import DockerInfo
from covey.docker_json import images as shown
from covey.docker_json.node_containers import DockerListedContainer
from covey.docker_json.nodes import machine
from covey.docker_json.parse.registry import registry_auth
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, NotFound, Unavailable
from covey.images.node_names import familiar_name
from covey.io.architecture import architecture
from covey.model.cluster_images import (
    ClusterImage,
    ListedImage,
    as_tags,
    find_image,
    has_repo_digest,
    search_keys,
)
from covey.model.images.reference import Reference, parse
from covey.model.quantity import duration_ns
from covey.v1 import specs_pb2
from covey.v1.images_pb2 import Image, ListImages, PullImage, RemoveImages
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import Removed
from covey.wire.codec import to_message

from ...builds.job import UNNAMED_LABEL
from ..compose_guard import check_image_removal, is_compose
from ..docker_request import TRUE, is_set
from ..filters import DockerFilters, check_values, labelled, may_prune, parse_filters
from ..http_answers import error_line, json_answer, json_line, stream_answer
from .cluster_images import (
    LIST_WAIT_S,
    image_list,
    kept_ids,
    kept_images,
    manager_of,
    release_name,
    with_query_tag,
)
from .commits import import_image
from .local_request import LocalRequest, LocalRoute, id_of, is_one_off

log = logging.getLogger(__name__)


async def _images(request: LocalRequest) -> Sequence[Image]:
    return (await image_list(request, ListImages(brief=True))).images


async def _all_images(request: LocalRequest) -> Sequence[Image]:
    of_node, kept = await asyncio.gather(_images(request), kept_images(request, brief=True))
    return with_cluster_images(of_node, (each.image for each in kept or ()))


async def with_images(info: DockerInfo, request: LocalRequest) -> DockerInfo:
    """Count the images that `docker images` lists. Managers that have just failed to answer are not asked again."""
    try:
        of_node = await image_list(request, ListImages(ids_only=True))
        kept = () if info.Swarm.Error else await kept_ids(request)
        return replace(info, Images=len({*kept, *of_node.ids, *(each.id for each in of_node.images)}))
    except Unavailable:  # such as on a host that is in no cluster
        return info


async def with_moved_images(
    request: LocalRequest, containers: list[DockerListedContainer]
) -> list[DockerListedContainer]:
    """Show the id of a container's image once its name means another image, or none. Compose looks up what is shown."""
    named = {(each.Image, each.ImageID) for each in containers if each.ImageID and "@" not in each.Image}
    if not named:
        return containers
    tags = as_tags(*(name for name, _ in named))
    try:
        of_node, kept = await asyncio.gather(
            image_list(request, ListImages(tags=tags, brief=True)), kept_images(request, tags, brief=True)
        )
    except (Unavailable, FailedPrecondition):  # the containers matter more
        return containers
    if kept is None:
        return containers
    images = with_cluster_images(of_node.images, (each.image for each in kept))
    by_tag = {key: [each] for each in images for tag in each.tags if (key := as_tags(tag))}
    moved = {(name, id) for name, id in named if _id_called(by_tag.get(as_tags(name), images), name) != id}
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


async def _related(
    request: LocalRequest, wanted: str
) -> tuple[Sequence[Image], Sequence[ListedImage] | None]:
    """Return what this node and the cluster have of the images that a text may mean, and who else has their tags.

    Each is asked for what the other has named. If only the cluster can have the image, busy managers get the time of any
    request.
    """

    async def ask_node(keys: set[str]) -> Sequence[Image]:
        return (await image_list(request, ListImages(keys=keys, brief=True))).images

    def keys_of(images: Sequence[Image]) -> set[str]:
        return {each.id for each in images}.union(*(search_keys(tag) for each in images for tag in each.tags))

    keys = search_keys(wanted)
    of_node = await ask_node(keys)
    wait_s = LIST_WAIT_S if _id_called(of_node, wanted) else limits.rpc_timeout_s
    keys |= keys_of(of_node)
    kept = await kept_images(request, keys=keys, wait_s=wait_s)
    ids = {each.image.config.digest.removeprefix("sha256:") for each in kept or ()}
    if not ids <= keys:
        of_node = await ask_node(keys | ids)
        if not keys_of(of_node) <= keys | ids:
            kept = await kept_images(request, keys=keys | keys_of(of_node), wait_s=wait_s)
    return of_node, kept


async def _find(request: LocalRequest) -> tuple[Image, ListedImage | None]:
    """Find the image that the path names."""
    wanted = request.wanted[0]
    of_node, kept = await _related(request, wanted)
    try:
        return find_anywhere(of_node, kept or (), wanted)
    except NotFound:
        if kept is None:
            raise Unavailable(
                f"cannot look up image {wanted}: it is not on this node, and the managers do not answer; see "
                "`covey cluster status`"
            ) from None
        raise


async def _described(request: LocalRequest) -> Image:
    image, listed = await _find(request)
    if not image.configuration:
        async with manager_of(request) as channel:
            listed = listed or await ClusterImages(channel).find(image.id)
            image.configuration = await ClusterImages(channel).configuration(listed.image.id)
    return image


async def _inspect(request: LocalRequest) -> web.StreamResponse:
    return json_answer(200, shown.image_details(await _described(request)))


async def _history(request: LocalRequest) -> web.StreamResponse:
    return json_answer(200, shown.image_history(await _described(request)))


async def _create(request: LocalRequest) -> web.StreamResponse:
    """Pull an image. Errors before the first line have a status code; later ones are a line, as with Docker."""
    check_platform(request.query.get("platform", ""))
    if "fromSrc" in request.query and not request.query.get("fromImage"):
        return await import_image(request)
    reference = parse(with_query_tag(request.query.get("fromImage", ""), request.query))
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
                    digests = (
                        each.digest for each in map(parse, image.digests) if each.name == reference.name
                    )
                    digest = reference.digest or next(digests, "")
                    new = "Image is up to date" if image.id in before else "Downloaded newer image"
                    yield json_line({"status": f"Digest: {digest}"})
                    yield json_line({"status": f"Status: {new} for {reference.familiar}"})
    except CoveyError as error:
        if not begun:
            raise
        yield error_line(error)


async def _remove(request: LocalRequest) -> web.StreamResponse:
    """Remove a name, or an image by its id. The cluster and this node may each have some of its names."""
    wanted, force = request.wanted[0], is_set(request.query, "force")
    image, listed = await _find(request)
    if listed is not None and is_compose(request.http.headers):
        tables, _ = await request.follower.read()
        check_image_removal(tables, wanted, listed.image.id)
    try:
        if listed is None:
            gone = await _remove_reference(request, wanted, force=force)
        else:
            gone = await _remove_from_both(request, image, listed, force=force)
    except FailedPrecondition as error:
        return json_answer(409, {"message": str(error)})
    if not set(image.tags) <= set(gone):  # it stays under another name
        gone = [each for each in gone if each != f"sha256:{image.id}"]
    return json_answer(200, _removed_items(Removed(names=dict.fromkeys(gone))))


async def _remove_reference(request: LocalRequest, wanted: str, *, force: bool) -> list[str]:
    """Remove a name of this node's image, or a registry's digest, which the cluster may have recorded too."""
    kept = await kept_images(request) if "@" in wanted else ()
    if not any(has_repo_digest(each.image, wanted) for each in kept or ()):
        return await _remove_from_node(request, wanted, force=force)
    gone = list[str]()
    with suppress(NotFound):  # this node has not pulled it
        gone += await _remove_from_node(request, wanted, force=force)
    async with manager_of(request) as channel:
        await ClusterImages(channel).remove(wanted)
    return [*_without_kept(gone, kept or ()), parse(wanted).pull_name]


def _without_kept(removed: Sequence[str], kept: Sequence[ListedImage]) -> list[str]:
    """Leave out the names and ids that the cluster still has: the node has only removed its unpacked copy."""
    left = set[str]()
    for image in (each.image for each in kept):
        left.update((image.id, image.config.digest, *image.repo_digests), map(str, map(parse, image.names)))
    return [each for each in removed if each not in left and each.partition("@")[2] not in left]


async def _remove_from_node(request: LocalRequest, wanted: str, *, force: bool) -> list[str]:
    removal = NodeCallRequest(remove_images=RemoveImages(references=[wanted], force=force))
    return list((await _removed(request, removal)).names)


async def _remove_from_both(
    request: LocalRequest, image: Image, listed: ListedImage, *, force: bool
) -> list[str]:
    wanted, gone = request.wanted[0], list[str]()
    name = find_image([listed.image], wanted)[1]
    tags = {str(parse(name))} if name else set(image.tags)
    if len(tags) > 1 and not force:
        raise FailedPrecondition(
            f"conflict: image {wanted} has several names: "
            f"{', '.join(sorted(map(familiar_name, tags)))}; use one of them, or --force"
        )
    if tags == set(image.tags) and not force:
        await _check_unused(request, image)
    for each in await _images(request):
        for tag in tags.intersection(each.tags) if each.id == image.id else ():
            try:
                gone += await _remove_from_node(request, tag, force=force)
            except FailedPrecondition:  # a task needs the node's copy, which then goes with a later prune
                log.info("image %s stays on this node, as a task needs it", tag)
    async with manager_of(request) as channel:
        removal = await remove_cluster_image(channel, listed, wanted, force=force)
    deleted = [f"sha256:{image.id}"] if removal.is_deleted else []
    return [*(str(parse(each)) for each in removal.names), *gone, *deleted]


async def _check_unused(request: LocalRequest, image: Image) -> None:
    """Refuse to remove the last name of an image that a single container of this node has, even a stopped one."""
    for each in await request.containers():
        if is_one_off(each) and each.image_id.removeprefix("sha256:") == image.id:
            raise FailedPrecondition(
                f"conflict: cannot remove {request.wanted[0]}: container {id_of(each)[:12]} is using image "
                f"{image.id[:12]}; remove the container first, or use --force"
            )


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
    is_wanted = partial(_is_prunable, filters=filters, before_ns=now_ns - wanted.unused_ns)
    kept = await kept_images(request) or ()
    removed.names[:] = _without_kept(removed.names, kept)
    if any(is_wanted(each.image) for each in kept):
        async with manager_of(request) as channel:
            pruned = await prune_cluster_images(channel, is_wanted)
        removed.names[:] = list(dict.fromkeys((*removed.names, *pruned.names)))
        removed.bytes += pruned.bytes
    return json_answer(
        200, {"ImagesDeleted": _removed_items(removed) or None, "SpaceReclaimed": removed.bytes}
    )


def _is_prunable(image: ClusterImage, filters: DockerFilters, before_ns: int) -> bool:
    return (
        bool(image.untagged_ns or (image.nameless and UNNAMED_LABEL in image.labels))
        and image.created_ns <= before_ns
        and may_prune(filters, image.labels)
    )


async def _removed(request: LocalRequest, wanted: NodeCallRequest) -> Removed:
    async with request.call(wanted) as call:
        return next(iter([response.removed async for response in call.responses]), Removed())


def _removed_items(removed: Removed) -> list[dict[str, str]]:
    return [
        {"Deleted": each} if each.startswith("sha256:") else {"Untagged": familiar_name(each)}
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
