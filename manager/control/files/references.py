"""Pins the secrets and configs in a service's spec to ids and versions, and decides which node may have which. Pure."""

from collections.abc import Collection

from msgspec.structs import replace

from covey.errors import InvalidArgument, NotFound, PermissionDenied, Refused
from covey.model.objects import FileContent, Revision, StoredFile, Task, content_id
from covey.model.specs import ContainerSpec, FileReference, ServiceSpec, files_of
from covey.model.states import FileKind, TaskState
from covey.model.templates.secret_variables import line_end_warning, variables_of
from covey.validation.containers import check_references
from manager.orchestrator.revision_files import (
    check_variables,
    kept_from_nodes,
    present_reference,
    touch_files,
    variable_values,
)
from manager.store.draft import Draft
from manager.store.lookup import find_file
from manager.store.view import View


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
    check_variables(draft, container)
    spec = replace(spec, task=replace(spec.task, container=container))
    touch_files(draft, spec, present)
    return spec


def variable_warnings(view: View, spec: ServiceSpec, before: ServiceSpec | None) -> list[str]:
    """Warn of data that is hardly meant for a variable, if the service did not have it `before`."""
    known = before.task.container.secrets if before is not None else ()
    try:
        pinned = tuple(_pinned(view, FileKind.SECRET, each) for each in variables_of(spec.task.container))
    except Refused:
        return []  # `with_files` refuses the spec, or replaces a version that was revoked
    new = ContainerSpec(secrets=tuple(each for each in pinned if each not in known))
    return [text for pair in variable_values(view, new) if (text := line_end_warning(*pair))]


def _pinned(view: View, kind: FileKind, reference: FileReference) -> FileReference:
    file = find_file(view, kind, reference.file, in_spec=True)
    numbers = [version.number for version in file.versions]
    if reference.version and reference.version not in numbers:
        noun = kind.name.lower()
        kept = ", ".join(map(str, numbers))
        raise InvalidArgument(
            f"{noun}: {file.spec.name!r} has no version {reference.version}; choose one of: {kept}"
        )
    version = reference.version or numbers[-1]
    return replace(reference, file=file.id, name=file.spec.name, version=version)


def fetch_content(
    view: View, node_id: str, task_id: str, file_id: str, version: int
) -> tuple[StoredFile, bytes]:
    """Return a secret or config and its data, for a task of a node.

    The revision of the task names the version. If that one was revoked, the task gets the newest one.
    """
    task = view.get(Task, task_id)
    if task is None or task.node_id != node_id or task.status.state.terminal:
        raise PermissionDenied(f"node {node_id} runs no task {task_id}")
    if task.desired_state >= TaskState.SHUTDOWN:
        raise PermissionDenied(f"task {task_id} is stopping, and can no longer fetch secrets or configs")
    revision = view.get(Revision, task.revision_id)
    references = files_of(revision.spec) if revision is not None else ()
    if not any((each.file, each.version) == (file_id, version) for each in references):
        raise PermissionDenied(f"task {task_id} does not use version {version} of {file_id}")
    if kept := kept_from_nodes(view, file_id):
        raise PermissionDenied(f"{file_id} has {kept}, and is never sent to nodes")
    file = view.get(StoredFile, file_id)
    if file is None:
        name = next(each.name for each in references if each.file == file_id)
        raise NotFound(f"{name} was removed; create it again, and update the service")
    known = any(each.number == version for each in file.versions)
    content = view.get(FileContent, content_id(file_id, version if known else file.versions[-1].number))
    assert content is not None, f"every version of {file_id} has its data"
    return file, content.data
