"""Turns the secrets and configs in a service's spec into ids and versions. Pure."""

from collections.abc import Collection

from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.specs import FileReference, ServiceSpec
from covey.model.states import FileKind
from covey.validation.containers import check_references
from manager.orchestrator.revision_files import present_reference, touch_files
from manager.store.draft import Draft
from manager.store.lookup import find_file


def with_files(draft: Draft, spec: ServiceSpec, present: Collection[FileReference] = ()) -> ServiceSpec:
    """Return the spec with its secrets and configs given by id and version. Refuses those that do not exist.

    `present` are those that the service has. If the version of one was revoked, it gets the newest one.
    """

    def pinned(kind: FileKind, reference: FileReference) -> FileReference:
        if reference in present:
            return present_reference(draft, kind.name.lower(), reference)
        return _pinned(draft, kind, reference)

    container = spec.task.container
    if not container.secrets and not container.configs:
        return spec
    container = replace(
        container,
        secrets=tuple(pinned(FileKind.SECRET, each) for each in container.secrets),
        configs=tuple(pinned(FileKind.CONFIG, each) for each in container.configs),
    )
    check_references(container)  # again, because two names can mean the same file
    spec = replace(spec, task=replace(spec.task, container=container))
    touch_files(draft, spec, present)
    return spec


def _pinned(draft: Draft, kind: FileKind, reference: FileReference) -> FileReference:
    file = find_file(draft, kind, reference.file, in_spec=True)
    numbers = [version.number for version in file.versions]
    if reference.version and reference.version not in numbers:
        noun = kind.name.lower()
        kept = ", ".join(map(str, numbers))
        raise InvalidArgument(
            f"{noun}: {file.spec.name!r} has no version {reference.version}; choose one of: {kept}"
        )
    version = reference.version or numbers[-1]
    return replace(reference, file=file.id, name=file.spec.name, version=version)
