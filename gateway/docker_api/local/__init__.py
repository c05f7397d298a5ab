"""Docker's API for what is on this node: its containers, images and volumes. The node's agent answers.

Each module has the routes of one kind of object, in `ROUTES`: method, pattern of the path, and handler. `routes` finds
the one for a request. `local_request` is a request as the handlers see it. `node_state` is what can be derived
about a node from its containers. `docker run` also needs the manager: see `one_off_create`, `one_offs`,
`one_off_changes` and `one_off_leases`. `hijack` is the stream of `docker exec` and `attach`. `builds` serves Docker's
classic protocol for builds, and `buildkit` that of buildx.
"""

from .images import with_images
from .local_request import LocalRequest, LocalRoute
from .node_state import tables_of, with_containers
from .routes import find_route

__all__ = [
    "LocalRequest",
    "LocalRoute",
    "find_route",
    "tables_of",
    "with_containers",
    "with_images",
]
