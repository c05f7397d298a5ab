"""Finds the handler of a request about this node."""

import re

from . import (
    archives,
    bridge,
    build_cache,
    builds,
    cluster_images,
    commits,
    containers,
    disk_usage,
    images,
    one_off_changes,
    one_off_create,
    usage,
    volumes,
)
from . import exec as exec_routes
from .local_request import LocalHandler, LocalRoute

_ROUTES: tuple[LocalRoute, ...] = (
    *archives.ROUTES,
    *bridge.ROUTES,
    *build_cache.ROUTES,
    *builds.ROUTES,
    *cluster_images.ROUTES,
    *commits.ROUTES,
    *containers.ROUTES,
    *disk_usage.ROUTES,
    *exec_routes.ROUTES,
    *images.ROUTES,
    *one_off_changes.ROUTES,
    *one_off_create.ROUTES,
    *usage.ROUTES,
    *volumes.ROUTES,
)


def find_route(method: str, path: str) -> tuple[LocalHandler, tuple[str, ...]] | None:
    """Return the handler, and the parts of the path that its pattern has in parentheses. None if nothing fits."""
    for each, pattern, handler in _ROUTES:
        if method == each and (match := re.fullmatch(pattern, path)):
            return handler, match.groups()
    return None
