"""Turns the secrets and configs in a service's spec into ids and versions. Pure."""

from collections.abc import Collection

from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.expansion import mounted_at
from covey.model.specs import ContainerSpec, FileReference, ServiceSpec, file_target
from covey.model.states import FileKind
from manager.control.validation_errors import check_unique, invalid
from manager.orchestrator.revision_files import present_reference, touch_files
from manager.store.draft import Draft
from manager.store.lookup import find_file


def check_references(container: ContainerSpec) -> None:
    """Check where the container sees its secrets and configs. Whether they exist, `with_files` finds out."""
    targets = [mounted_at(mount.target) for mount in container.mounts]
    for noun, references in (("secret", container.secrets), ("config", container.configs)):
        for reference in references:
            name, target = reference.name or reference.file, file_target(noun, reference)
            if not reference.file:
                raise invalid(noun, "", "has no name; give source=NAME")
            if reference.version < 0:
                raise invalid(noun, reference.version, "is not a version; use 0 for the newest one")
            if "\0" in target or ".." in target.split("/") or target.endswith("/"):
                raise invalid(
                    f"{noun} {name}: target", reference.target, "is not the path of a file in the container"
                )
            for field, id in (("uid", reference.uid), ("gid", reference.gid)):
                if not 0 <= id < 1 << 32:
                    raise invalid(
                        f"{noun} {name}: {field}", id, "is out of range; use a number from 0 to 4294967295"
                    )
            if not 0 <= reference.mode <= 0o7777:
                raise invalid(
                    f"{noun} {name}: mode", oct(reference.mode), "is not a file mode; write one like 0440"
                )
            targets.append(target)
    check_unique("target", targets, "is given twice; use another target for one of the files or mounts")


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
