"""Formats secrets and configs, and what an update of one does."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from covey.client.views import ServiceDetail
from covey.model.objects import StoredFile
from covey.model.specs import FileReference, StoredFileSpec, files_of
from covey.model.stacks import stack_of
from covey.model.states import FileKind
from covey.model.templates.secret_variables import line_end_warning, variables_of
from covey.wording import text
from covey.wording.text import enum_text

from .pretty import pretty

HEADERS = ("ID", "NAME", "VERSION", "CREATED", "UPDATED")


def row(file: StoredFile, now_ns: int) -> tuple[str, ...]:
    """Return a line of the list."""
    return (
        text.short(file.id),
        file.spec.name,
        str(file.versions[-1].number),
        text.ago(file.meta.created_at_ns, now_ns),
        text.ago(file.versions[-1].created_at_ns, now_ns),
    )


def pretty_file(file: StoredFile, data: bytes) -> str:
    """Describe a secret or config. `data` is that of a config, and empty for a secret."""
    if not data:
        return pretty(file)
    try:
        content = data.decode()
    except UnicodeDecodeError:
        content = f"({len(data)} bytes that are not text; without --pretty, they are shown in base64)"
    return f"{pretty(file)}\nData:\n{content}"


@dataclass(frozen=True, slots=True)
class FileUpdate:
    """An update of a secret or config, or with `planned` only its plan.

    `before` is how it was, `newest` its newest version now, and `services` are those that are updated to it.
    """

    before: StoredFile
    newest: int
    services: tuple[str, ...]
    revoked: bool = False
    planned: bool = False


def update_text(change: FileUpdate) -> str:
    """Say what an update did, or would do."""
    return "\n".join(_lines(change))


def _lines(change: FileUpdate) -> Iterator[str]:
    name, planned = change.before.spec.name, change.planned
    is_new = change.newest != change.before.versions[-1].number
    if is_new:
        yield f"{name} {'would get' if planned else 'has'} version {change.newest}"
    else:
        yield f"{name} {'would stay' if planned else 'is'} at version {change.newest}"
    older = [str(each.number) for each in change.before.versions if each.number != change.newest]
    if change.revoked and older:
        yield f"Versions that {'would be' if planned else 'are'} deleted: {', '.join(older)}"
    if change.services:
        yield f"Services that {'would be' if planned else 'are'} updated: {', '.join(change.services)}"
    if planned:
        yield f"This is only a plan for {name}. Nothing was changed."


def stack_warning(spec: StoredFileSpec) -> str:
    """Warn that a stack's files may still have revoked data."""
    return (
        f"{spec.name} belongs to stack {stack_of(spec.labels)}; make sure that the stack's file or "
        "variable has the new data"
    )


def services_left(change: FileUpdate, details: Sequence[ServiceDetail]) -> Iterator[str]:
    """Yield a note for each service that keeps an older version, with what gives it the newest one."""
    noun, name = enum_text(change.before.spec.kind), change.before.spec.name
    for detail in details:
        service = detail.service.name
        used = [each for each in files_of(detail.revision.spec) if each.file == change.before.id]
        if service in change.services or all(each.version == change.newest for each in used):
            continue
        why, remedy = "", f"covey {noun} update {name}"
        if detail.revision.spec.one_off is not None:
            yield f"{service} keeps version {used[0].version}, as single containers do; only a new one gets the newest"
            continue
        if detail.revision.spec.mode.kind.job:
            why = ", because every update runs a job again"
            flags = " ".join(f"--{noun}-add {_argument(each)}" for each in used)
            remedy = f"covey service update {flags} {service}"
        yield f"{service} keeps version {used[0].version}{why}; `{remedy}` gives it the newest one"


def variable_warnings(file_id: str, data: bytes, details: Sequence[ServiceDetail]) -> list[str]:
    """Warn of the new data of a secret if it is hardly meant for a variable that a service has."""
    used = (each for detail in details for each in variables_of(detail.revision.spec.task.container))
    return sorted({line_end_warning(each, data) for each in used if each.file == file_id} - {""})


def logins_changed(change: FileUpdate, details: Sequence[ServiceDetail]) -> Iterator[str]:
    """Yield a note if a new version changes the login of services. That needs no update of theirs."""
    spec = change.before.spec
    names = [
        each.service.name
        for each in details
        if spec.name.casefold()
        in (side.spec.endpoint.route_login.casefold() for side in (each.revision, each.stable))
    ]
    if names and spec.kind is FileKind.SECRET and change.newest != change.before.versions[-1].number:
        verb = "would take" if change.planned else "take"
        yield f"the routes of {', '.join(sorted(names))} {verb} only the new passwords, on all nodes that answer"


def _argument(reference: FileReference) -> str:
    """Return what `--secret-add` takes to replace a version, and nothing else."""
    if reference.env:
        return f"source={reference.name},env={reference.env}"
    given = [f"source={reference.name}"]
    given += [f"target={reference.target}"] if reference.target else []
    given += [f"uid={reference.uid}"] if reference.uid else []
    given += [f"gid={reference.gid}"] if reference.gid else []
    given += [f"mode={reference.mode:04o}"] if reference.mode != FileReference().mode else []
    return ",".join(given) if len(given) > 1 else reference.name
