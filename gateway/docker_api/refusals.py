"""Requests that the gateway does not serve, and the command that does what they ask for. Pure."""

import re
from collections.abc import Mapping

from covey.errors import CoveyError, NotFound

from .errors import NotServed

BUILD = "Covey's nodes build no images; `covey build`, with the same flags, builds one on this machine for the cluster"
_COMPOSE = (
    "Compose's own client cannot run a project on a cluster; in the same folder, `covey compose up` "
    "(with -d, --build and so on) runs the same files"
)
_COMPOSE_LABEL = "com.docker.compose.project"

_REFUSALS = (
    (
        "(GET|POST|DELETE) /containers/[^/]+/checkpoints(/[^/]+)?",
        "Covey makes no checkpoints of containers; keep their data in a volume, which `covey volume backup` saves",
    ),
    ("GET /containers/[^/]+/attach/ws", "Covey does not attach by WebSocket; use POST /containers/ID/attach"),
    ("POST /(build|session|grpc)", BUILD),
    (
        "POST /commit",
        "Covey makes no images of containers; write the changes in a Dockerfile, and use `covey build`",
    ),
    (
        "GET /images/search",
        "Covey does not search registries; use the registry's web site, such as hub.docker.com, "
        "and `skopeo list-tags docker://IMAGE` for the tags of an image",
    ),
    (
        "PUT /volumes/[^/]+",
        "a volume keeps its options; create another one, and copy the files with `covey volume backup` and `restore`",
    ),
    (
        "(GET /plugins/privileges|(POST|DELETE) /plugins/.+)",
        "Covey runs no plugins of Docker; `docker info` lists its drivers for volumes, networks and logs",
    ),
)


def check_served(method: str, path: str, user_agent: str) -> None:
    """Raise `NotServed`, with what to use instead, for a request of Docker's API that no node serves."""
    for pattern, advice in _REFUSALS:
        if re.fullmatch(pattern, f"{method} {path}"):
            raise NotServed(_COMPOSE if user_agent.startswith("compose/") else advice)


def check_not_of_compose(labels: Mapping[str, str]) -> None:
    """Refuse what Compose's own client creates. Its networks and volumes would be in the way of `covey compose up`."""
    if _COMPOSE_LABEL in labels:
        raise NotServed(_COMPOSE)


def unknown_path() -> CoveyError:
    """Return the error for a request that Docker's API does not have."""
    return NotFound("page not found")
