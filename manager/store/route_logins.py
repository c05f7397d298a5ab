"""Finds the secrets that are the logins of routes, and keeps them there and usable while services name them."""

from collections.abc import Iterator

from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.names import listed
from covey.model.objects import FileContent, Revision, Service, StoredFile, content_id
from covey.model.routing.access import access_revision_ids
from covey.model.routing.route_logins import login_fault
from covey.model.specs import ServiceSpec, StoredFileSpec
from covey.model.states import FileKind

from .draft import Draft
from .view import BY_LOGIN, BY_NAME, View, file_key


def find_login(view: View, name: str) -> tuple[StoredFile, bytes] | None:
    """Return the secret with a name, and its newest data."""
    for file in view.find(StoredFile, BY_NAME, file_key(FileKind.SECRET, name)):
        content = view.get(FileContent, content_id(file.id, file.versions[-1].number))
        assert content is not None, "the data of the newest version is always kept"
        return file, content.data
    return None


def logins_in_use(view: View) -> set[str]:
    """Return the names of the logins that are in force, or will be after a promotion or the end of a hold."""
    return {each.spec.endpoint.route_login for _, each in _naming(view, True)}


def _naming(view: View, value: str | bool) -> Iterator[tuple[Service, Revision]]:
    for revision in view.find(Revision, BY_LOGIN, value):
        service = view.get(Service, revision.service_id)
        if service is not None and not service.pending_delete and revision.id in access_revision_ids(service):
            yield service, revision


def _users(view: View, spec: StoredFileSpec) -> str:
    found = _naming(view, spec.name.casefold()) if spec.kind is FileKind.SECRET else ()
    return listed(sorted({service.name for service, _ in found}))


def require_login(draft: Draft, spec: ServiceSpec, before: ServiceSpec | None) -> None:
    """Refuse a new login of a service unless it is usable. A concurrent change of its secret then conflicts."""
    name = spec.endpoint.route_login
    if not name or (before is not None and before.endpoint.route_login == name):
        return
    if (found := find_login(draft, name)) is None:
        raise FailedPrecondition(
            f"route-login: there is no secret {name!r}; create it with a line of USER:PASSWORD for each user: "
            f"covey secret create {name} FILE"
        )
    file, data = found
    if fault := _fault(file.spec, data):
        raise FailedPrecondition(f"route-login: secret {name} is not a login: {fault}")
    draft.touch(file)


def check_login_change(view: View, spec: StoredFileSpec, data: bytes) -> None:
    """Refuse a change of a secret after which the services that have it as their login would admit nobody."""
    if (users := _users(view, spec)) and (fault := _fault(spec, data)):
        raise InvalidArgument(f"secret {spec.name} is the login of {users}, but {fault}")


def check_login_removal(view: View, spec: StoredFileSpec) -> None:
    """Refuse to remove a secret that is a login."""
    if users := _users(view, spec):
        raise FailedPrecondition(
            f"secret {spec.name} is the login of {users}; give them another one first, or none: "
            "covey service update --route-login none SERVICE"
        )


def _fault(spec: StoredFileSpec, data: bytes) -> str:
    return (
        "it is a template, which only tasks fill in; use a plain secret"
        if spec.templated
        else login_fault(data)
    )
