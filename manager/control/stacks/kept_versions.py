"""Decides which data of a secret or config a deploy keeps: what was set by hand stays until the files change. Pure."""

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.model.objects import FileContent, Revision, Service, StoredFile, content_id
from covey.model.specs import FileReference, ServiceSpec, files_of
from covey.model.states import FileKind
from manager.control.files.changes import deployed_version
from manager.control.files.revoked_data import is_revoked, may_be_revoked, newest_content
from manager.store.view import BY_FILE, View


def kept_version(view: View, file: StoredFile, data: bytes, services: Iterable[Service]) -> int:
    """Return the version that these services of a stack have in place of the `data` of its files; 0 if that applies.

    Raises `FailedPrecondition` if it cannot be told whether that data is new.
    """
    newest, used = newest_content(view, file), _version_in_use(view, file, services)
    if is_revoked(view, file, data):
        return used
    if data != newest.data and may_be_revoked(view, file):
        raise _unknown(file, "replaced revoked data")
    if data == _data(view, file, used) or not any(e.by_hand for e in file.versions if e.number == used):
        return 0
    if deployed := deployed_version(file, used):
        return used if data == _data(view, file, deployed) else 0
    if newest.revoked is None:  # release 0.8.0 has deleted what the files had
        raise _unknown(file, "was set by hand")
    return 0


def kept_version_warning(view: View, file: StoredFile, data: bytes, number: int) -> str:
    """Say why a deploy keeps a version."""
    noun, name = file.spec.kind.name.lower(), file.spec.name
    why = "has revoked data" if is_revoked(view, file, data) else "has not changed since that was set by hand"
    return (
        f"{noun} {name} stays at version {number}, because the stack's file or variable {why}; put the new data "
        f"there, or set the old data on purpose: covey {noun} update {name} FILE"
    )


def with_kept_versions(spec: ServiceSpec, kept: Mapping[tuple[FileKind, str], int]) -> ServiceSpec:
    """Return the spec of a stack file with these versions of the secrets and configs that have these names."""

    def pinned(kind: FileKind, references: tuple[FileReference, ...]) -> tuple[FileReference, ...]:
        return tuple(replace(each, version=kept.get((kind, each.file), each.version)) for each in references)

    container = spec.task.container
    secrets, configs = pinned(FileKind.SECRET, container.secrets), pinned(FileKind.CONFIG, container.configs)
    container = replace(container, secrets=secrets, configs=configs)
    return replace(spec, task=replace(spec.task, container=container))


def _version_in_use(view: View, file: StoredFile, services: Iterable[Service]) -> int:
    """Return the newest version, unless rollbacks have taken all these services from it to an earlier one."""
    newest, current = file.versions[-1].number, {each.id: each.revision_id for each in services}
    uses = [
        (each.version, revision.id == current[revision.service_id])
        for revision in view.find(Revision, BY_FILE, file.id)
        if revision.service_id in current
        for each in files_of(revision.spec)
        if each.file == file.id
    ]
    used = max((version for version, is_current in uses if is_current), default=newest)
    is_undone = (newest, False) in uses and any(each.number == used for each in file.versions)
    return used if is_undone else newest


def _data(view: View, file: StoredFile, number: int) -> bytes:
    content = view.get(FileContent, content_id(file.id, number))
    assert content is not None, "each version has its data"
    return content.data


def _unknown(file: StoredFile, origin: str) -> FailedPrecondition:
    noun = file.spec.kind.name.lower()
    return FailedPrecondition(
        f"the stack's file or variable has other data than version {file.versions[-1].number}, which {origin}, and "
        "Covey cannot tell whether that is the old data; put the present data there, or set the other data first: "
        f"covey {noun} update {file.spec.name} FILE"
    )
