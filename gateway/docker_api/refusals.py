"""Requests that the gateway does not serve, and the command that does what they ask for. Pure."""

import re

from covey.errors import CoveyError, NotFound

from .errors import NotServed

BUILDER = "buildx_buildkit_"
"""How the containers are named in which buildx runs BuildKit, on request or if it is refused `POST /grpc`."""
NO_BUILDER = (
    "Covey does not run BuildKit in a container; use the default builder: `docker buildx use default`"
)
_FIND_BUILDER = (
    f"GET /containers/{BUILDER}[^/]*/json"  # told that there is none, buildx would pull BuildKit's image
)

_REFUSALS = (
    (
        "(GET|POST|DELETE) /containers/[^/]+/checkpoints(/[^/]+)?",
        "Covey does not support checkpoints of containers; keep their data in a volume, which "
        "`covey volume backup` saves",
    ),
    ("GET /containers/[^/]+/attach/ws", "Covey does not attach by WebSocket; use POST /containers/ID/attach"),
    (_FIND_BUILDER, NO_BUILDER),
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
        "Covey does not support Docker plugins; `docker info` lists its drivers for volumes, networks and logs",
    ),
)


def check_served(method: str, path: str) -> None:
    """Raise `NotServed`, with what to use instead, for a request of Docker's API that no node serves."""
    for pattern, advice in _REFUSALS:
        if re.fullmatch(pattern, f"{method} {path}"):
            raise NotServed(advice)


def judged_as(method: str, path: str) -> tuple[str, str]:
    """Return the request whose rights a request needs. buildx shows a refusal only when it looks for its container."""
    return ("POST", "/build") if re.fullmatch(_FIND_BUILDER, f"{method} {path}") else (method, path)


def unknown_path() -> CoveyError:
    """Return the error for a request that Docker's API does not have."""
    return NotFound("page not found")
