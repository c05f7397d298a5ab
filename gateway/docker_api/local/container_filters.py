"""Which containers a list has: the filters of `docker ps`. Pure."""

import re
from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from covey.client.node_containers import ContainerStage, NodeContainer
from covey.docker_json import container_id, container_labels, container_name, container_state
from covey.docker_json.container_networks import bindings, endpoints
from covey.errors import InvalidArgument, NotFound
from covey.model.images.reference import parse

from ..docker_request import TRUE
from ..filters import DockerFilters, check_values, contains, labelled, one_of

FILTERS = (
    *("ancestor", "before", "exited", "expose", "health", "id", "isolation", "is-task", "label", "name"),
    *("network", "publish", "since", "status", "volume"),
)
_STATES = ("created", "restarting", "running", "removing", "paused", "exited", "dead")
_HEALTH = ("none", "starting", "healthy", "unhealthy")


def select(
    containers: Sequence[NodeContainer], filters: DockerFilters, *, all: bool, limit: int
) -> list[NodeContainer]:
    """Return the wanted containers, the newest first. Without `all`, those that run, as with Docker.

    Raises `InvalidArgument` for an invalid filter value, and `NotFound` for an unknown container in one.
    """
    check_values(filters, "status", _STATES)
    check_values(filters, "health", _HEALTH)
    for wanted in filters.get("exited", ()):
        if not re.fullmatch(r"-?\d{1,9}", wanted):
            raise InvalidArgument(f"invalid filter 'exited={wanted}'; use an exit code")
    stopped = all or limit > 0 or "status" in filters
    newest = sorted(containers, key=lambda each: (each.created_ns, each.id), reverse=True)
    after = max((_find(newest, each).created_ns for each in filters.get("since", ())), default=None)
    before = min((_find(newest, each).created_ns for each in filters.get("before", ())), default=None)
    found = [
        each
        for each in (_with_ids(newest, filters["id"]) if "id" in filters else newest)
        if (stopped or each.phase is ContainerStage.RUNNING or each.restarting)
        and (after is None or each.created_ns > after)
        and (before is None or each.created_ns < before)
        and (not filters or _matches(each, filters))
    ]
    return found[:limit] if limit > 0 else found


def _with_ids(containers: Sequence[NodeContainer], prefixes: Sequence[str]) -> list[NodeContainer]:
    """As in Docker, a prefix that is empty or ambiguous selects nothing."""
    ids = [container_id(each) for each in containers]
    matches = ([id for id in ids if id.startswith(prefix)] for prefix in prefixes if prefix)
    wanted = {found[0] for found in matches if len(found) == 1}
    return [each for each, id in zip(containers, ids, strict=True) if id in wanted]


def _matches(container: NodeContainer, filters: DockerFilters) -> bool:
    name, health = container_name(container), container.health
    state = container_state(container)
    code = str(container.exit_code) if state == "exited" else ""
    return (
        ("name" not in filters or contains(filters, "name", name) or contains(filters, "name", f"/{name}"))
        and one_of(filters, "status", state)
        and one_of(filters, "exited", code)
        and one_of(filters, "health", health.state.name.lower() if health is not None else "none")
        and all(
            (each in TRUE) is (container.revision.spec.one_off is None) for each in filters.get("is-task", ())
        )
        and labelled(filters, "label", container_labels(container))
        and ("ancestor" not in filters or _any(filters, "ancestor", _images(container)))
        and _any(filters, "volume", _volumes(container))
        and _any(filters, "network", _networks(container))
        and _has_port(filters, "publish", [name for name, opened in bindings(container).items() if opened])
        and _has_port(filters, "expose", bindings(container))
    )


def _any(filters: DockerFilters, key: str, values: Iterable[str]) -> bool:
    return key not in filters or not set(filters[key]).isdisjoint(values)


def _volumes(container: NodeContainer) -> Iterator[str]:
    """Yield the names, sources and targets of the mounts. The node may bind another path than the spec names."""
    for mount in container.mounts:
        yield from filter(None, (mount.name, mount.source, mount.target))
    for wanted in container.revision.spec.task.container.mounts:
        yield from filter(None, (wanted.source, wanted.target))


def _networks(container: NodeContainer) -> Iterator[str]:
    for name, endpoint in endpoints(container).items():
        yield from (name, endpoint.NetworkID)


def _images(container: NodeContainer) -> set[str]:
    """Return the names by which people may call the container's image."""
    image = container.revision.spec.task.container.image
    names, id = {image, image.partition("@")[0]}, container.image_id
    try:
        reference = parse(image)
    except InvalidArgument:  # it cannot be pulled, but may be shown
        return names
    tagged = replace(reference, digest="")
    return names | {tagged.familiar, replace(tagged, tag="").familiar, id, id[:12], f"sha256:{id}"}


def _has_port(filters: DockerFilters, key: str, ports: Iterable[str]) -> bool:
    """Check ports given as `80`, `80/udp` or `8000-8010/tcp`."""
    if key not in filters:
        return True
    there = {tuple(port.split("/")) for port in ports}
    for wanted in filters[key]:
        match = re.fullmatch(r"(\d{1,5})(?:-(\d{1,5}))?(?:/(tcp|udp|sctp))?", wanted)
        if match is None:
            raise InvalidArgument(f"invalid filter '{key}={wanted}'; use a port such as 80 or 8000-8010/tcp")
        first, last = int(match[1]), int(match[2] or match[1])
        protocol = match[3] or "tcp"
        if any(
            first <= int(number) <= last and kind == protocol for number, kind in there if number.isdecimal()
        ):
            return True
    return False


def _find(containers: Sequence[NodeContainer], wanted: str) -> NodeContainer:
    for each in containers:
        if wanted and (
            container_id(each).startswith(wanted) or container_name(each) == wanted.removeprefix("/")
        ):
            return each
    raise NotFound(f"No such container: {wanted}")
