"""Finds the function that serves a request. Pure."""

import re

from ..refusals import unknown_path
from . import cluster, files, networks, services
from .request import Handler, Routes

_ROUTES: Routes = (*services.ROUTES, *networks.ROUTES, *files.ROUTES, *cluster.ROUTES)


def find_handler(method: str, path: str) -> tuple[Handler, str]:
    """Return the function for a request, with the object that the path names. Raises `NotFound`."""
    for each, pattern, handler in _ROUTES:
        match = re.fullmatch(pattern, path) if each == method else None
        if match is not None:
            return handler, match[1] if match.re.groups else ""
    raise unknown_path()
