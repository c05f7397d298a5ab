"""Keeps the secrets and configs of a revision from being removed while it becomes the current one."""

from collections.abc import Collection, Iterator, Mapping

from msgspec.structs import replace

from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.networks import predefined
from covey.model.objects import Cluster, FileContent, Network, Revision, StoredFile, content_id
from covey.model.specs import ContainerSpec, FileReference, ServiceSpec, files_of
from covey.model.templates.secret_variables import check_values, variables_of
from covey.model.updates.history import rotated_secrets
from manager.certificates.dns_zones import is_dns_secret
from manager.store.draft import Draft
from manager.store.lookup import history_of
from manager.store.view import View


def with_present_files(
    draft: Draft, current: Revision, back: Revision, versions: Mapping[str, int] | None = None
) -> Revision:
    """Return `back`, a rollback's revision, with versions that exist. Raises `FailedPrecondition` for removed files.

    A version that was revoked is replaced by the newest one. Tasks that still have the revoked one are replaced then.
    `versions`, by the ids of secrets and configs, are used in place of those of `back`; by default, those of the
    secrets that were updated by hand since.
    """
    if versions is None:
        versions = rotated_secrets(history_of(draft, back.service_id), current, back)
    container = with_versions(back.spec, versions).task.container
    present = replace(
        container,
        secrets=tuple(present_reference(draft, "secret", each) for each in container.secrets),
        configs=tuple(present_reference(draft, "config", each) for each in container.configs),
    )
    if present != back.spec.task.container:
        spec = replace(back.spec, task=replace(back.spec.task, container=present))
        back = replace(back, spec=spec, restart_generation=back.number)
        try:
            check_variables(draft, present)
        except InvalidArgument as error:
            raise FailedPrecondition(f"the version of that revision was revoked, and {error}") from None
    touch_files(draft, back.spec, files_of(current.spec))
    return back


def with_versions(spec: ServiceSpec, versions: Mapping[str, int]) -> ServiceSpec:
    """Return a spec with other versions of the secrets and configs that have these ids."""

    def moved(references: tuple[FileReference, ...]) -> tuple[FileReference, ...]:
        return tuple(replace(each, version=versions.get(each.file, each.version)) for each in references)

    container = spec.task.container
    container = replace(container, secrets=moved(container.secrets), configs=moved(container.configs))
    return replace(spec, task=replace(spec.task, container=container))


def present_reference(view: View, noun: str, reference: FileReference) -> FileReference:
    """Return a reference to the same version, or to the newest one if that was revoked."""
    file = view.get(StoredFile, reference.file)
    if file is None:
        raise FailedPrecondition(
            f"{noun}: {reference.name!r} was removed, and that revision needs it; create it again, and update the "
            "service instead"
        )
    if any(version.number == reference.version for version in file.versions):
        return reference
    return replace(reference, version=file.versions[-1].number)


def variable_values(view: View, container: ContainerSpec) -> Iterator[tuple[FileReference, bytes]]:
    """Yield the secrets that are variables, with the data that tasks get. The references are pinned."""
    for each in variables_of(container):
        content = view.get(
            FileContent, content_id(each.file, present_reference(view, "secret", each).version)
        )
        assert content is not None, f"every version of {each.file} has its data"
        yield each, content.data


def check_variables(view: View, container: ContainerSpec) -> None:
    """Raise `InvalidArgument` if a secret of a container is a variable, and has data that none can have."""
    check_values(variable_values(view, container))


def touch_files(draft: Draft, spec: ServiceSpec, present: Collection[FileReference]) -> None:
    """Touch the secrets and configs that a service begins to use, so that a concurrent removal conflicts.

    Those in `present` need no touch: a removal already sees that they are in use.
    """
    for reference in files_of(spec):
        if content := kept_from_nodes(draft, reference.file):
            raise FailedPrecondition(
                f"secret: {reference.name!r} has {content}, which no node may get; use another one"
            )
        file = draft.get(StoredFile, reference.file)
        if file is not None and all(
            (each.file, each.version) != (reference.file, reference.version) for each in present
        ):
            draft.touch(file)


def kept_from_nodes(view: View, file_id: str) -> str:
    """Say what a secret has that only managers may know; nothing for any other."""
    if any(cluster.backups.secret_id == file_id for cluster in view.all(Cluster)):
        return "the password of all backups"
    return "the credentials for DNS" if is_dns_secret(view, file_id) else ""


def require_used(draft: Draft, spec: ServiceSpec) -> bool:
    """Tell whether the secrets, configs and networks of an older revision exist; the commit requires it too."""
    for reference in files_of(spec):
        file = draft.get(StoredFile, reference.file)
        if file is None or all(version.number != reference.version for version in file.versions):
            return False
        if kept_from_nodes(draft, reference.file):
            return False
        draft.require(file)
    for id in (each.target for each in spec.task.networks if each.target not in predefined.NAMES):
        network = draft.get(Network, id)
        if network is None or network.pending_delete:
            return False
        draft.require(network)
    return True
