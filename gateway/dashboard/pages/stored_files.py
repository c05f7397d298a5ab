"""Secrets and configs, and the services that use them. The dashboard never gets their data. Pure."""

from collections import defaultdict

from covey.model.routing.access import access_revision_ids
from covey.model.states import FileKind
from covey.model.updates.stable_revision import stable_revision

from ...read_model import TablesView
from ..page import Html, Visit
from .states import by_name


def stored_files(visit: Visit) -> Html:
    """List them, with or without a stack."""
    tables, users = visit.tables, defaultdict[str, set[str]](set)
    secrets = {each.spec.name: id for id, each in tables.file.items() if each.spec.kind is FileKind.SECRET}
    for service in tables.service.values():
        stable = stable_revision(TablesView(tables), service)
        for revision in filter(None, (stable, *map(tables.revision.get, access_revision_ids(service)))):
            container, login = revision.spec.task.container, revision.spec.endpoint.route_login
            for id in (
                *(each.file for each in (*container.secrets, *container.configs)),
                secrets.get(login, ""),
            ):
                users[id].add(service.name)
    found = [each for each in tables.file.values() if visit.wants(each.spec.name, *users[each.id])]
    ordered = visit.ordered(
        sorted(found, key=lambda each: by_name(each.spec.name)),
        name=lambda each: by_name(each.spec.name),
        kind=lambda each: each.spec.kind,
        changed=lambda each: max((version.created_at_ns for version in each.versions), default=None),
    )
    return Html("stored_files.html", paged=visit.paged(ordered), users=users)
