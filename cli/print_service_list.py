"""Prints services, for `service ls` and `stack services`."""

from collections.abc import Iterable
from typing import Any

from click import echo

from covey.client.views import ServiceDetail
from covey.model.images.newer_images import newer_digest, newer_image_note
from covey.wording import tasks as show
from covey.wording import text

from .app import print_notes
from .options import Filters, has_label, matches_filters
from .show.jsonable import json_array
from .show.templates import ListTemplate


def print_service_list(
    found: Iterable[ServiceDetail], filters: Filters, form: str | ListTemplate, *, quiet: bool
) -> None:
    """Print services as a table, by a template, as JSON, or their ids."""
    shown = sorted((item for item in found if _wanted(item, filters)), key=lambda item: item.service.name)
    if isinstance(form, ListTemplate):
        from .show.docker_fields import SERVICE_HEADERS, service_fields  # here, because tables need none

        echo(form.render(map(service_fields, shown), SERVICE_HEADERS), nl=False)
    elif quiet:
        echo("".join(f"{item.service.id}\n" for item in shown), nl=False)
    elif form == "json":
        echo(json_array([_entry(item) for item in shown]))
    else:
        echo(text.table(("ID", "NAME", "MODE", "REPLICAS", "IMAGE", "PORTS"), map(_row, shown)))
        print_notes(filter(None, (newer_image_note(item.service, item.revision.spec) for item in shown)))


def _wanted(item: ServiceDetail, filters: Filters) -> bool:
    return matches_filters(
        filters,
        {
            "id": item.service.id.startswith,
            "name": item.service.name.startswith,
            "mode": lambda mode: mode == show.mode_word(item),
            "label": has_label(item.revision.spec.labels),
        },
    )


def _row(item: ServiceDetail) -> tuple[str, ...]:
    return (
        text.short(item.service.id),
        item.service.name,
        show.mode_word(item),
        show.replicas(item),
        item.stable.spec.task.container.image,
        show.ports_and_routes(item),
    )


def _entry(item: ServiceDetail) -> dict[str, Any]:
    """Return a service for JSON: the most important fields first, and then all of it."""
    return {
        "id": item.service.id,
        "name": item.service.name,
        "mode": show.mode_word(item),
        "running": item.running,
        "desired": item.desired,
        "image": item.stable.spec.task.container.image,
        "newer_image": newer_digest(item.service, item.revision.spec) or None,
        "ports": item.service.ports or item.stable.spec.endpoint.ports,
        "update_status": item.service.update_status,
        "spec": item.revision.spec,
    }
