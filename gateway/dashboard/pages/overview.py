"""The first page."""

from ..page import Html, Visit


def overview(visit: Visit) -> Html:
    """Show the size of the cluster."""
    return Html("overview.html")
