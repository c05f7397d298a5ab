"""Keeps the limits and the secret variables of a service when an older client changes it. Pure.

Such a client reads a spec, drops the fields that it does not know, and sends the rest back. Even a scale would admit
everybody, and make files of variables.
"""

from msgspec.structs import replace

from covey.feature_level import ACCESS_LIMITS
from covey.model.access import access_of
from covey.model.objects import Service
from covey.model.secret_variables import follow_secret_label, variables_of
from covey.model.specs import FileReference, ServiceSpec
from covey.parse.labelled_options import ALLOW_FROM, ROUTE_LOGIN
from manager.store.revisions import current_revision
from manager.store.view import BY_NAME, View


def with_unknown_fields(view: View, sent: ServiceSpec, client_level: int) -> ServiceSpec:
    """Return a spec with what its client cannot have sent: as changed labels say, or else as the service has it."""
    if client_level >= ACCESS_LIMITS.level:
        return sent
    services = view.find(Service, BY_NAME, sent.name)
    present = next((current_revision(view, each).spec for each in services), ServiceSpec())
    for option, asked, kept in zip(
        (ALLOW_FROM, ROUTE_LOGIN), access_of(sent), access_of(present), strict=True
    ):
        is_new = option.label in sent.labels and sent.labels[option.label] != present.labels.get(option.label)
        sent = option.put(sent, asked or (option.labelled(sent.labels) if is_new else kept))
    return follow_secret_label(_with_variables(sent, present), present.labels)


def _with_variables(sent: ServiceSpec, present: ServiceSpec) -> ServiceSpec:
    """Give secrets their variables back. Entries with the same secret and target are matched in their order."""
    container, unmatched = sent.task.container, list(present.task.container.secrets)
    if variables_of(container):  # so the client knows them
        return sent

    def restored(secret: FileReference) -> FileReference:
        for each in unmatched:
            if secret.file in (each.file, each.name) and secret.target == each.target:
                unmatched.remove(each)
                return replace(secret, env=each.env)
        return secret

    container = replace(container, secrets=tuple(map(restored, container.secrets)))
    return replace(sent, task=replace(sent.task, container=container))
