"""The paths of all pages."""

from ..page import PageRoute, StreamRoute
from . import overview

ROUTES: tuple[PageRoute | StreamRoute, ...] = (
    # the cluster
    PageRoute("", overview.overview),
    # one service, one task, and actions
)
