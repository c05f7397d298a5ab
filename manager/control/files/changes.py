"""Creates, changes and removes secrets and configs in a draft, as people ask."""

from collections.abc import Collection, Container, Iterator
from functools import partial
from random import Random

from msgspec.structs import replace

from covey import limits
from covey.backups.destination import Repository
from covey.errors import AlreadyExists, Conflict, FailedPrecondition, InvalidArgument, NotFound
from covey.ids import new_id
from covey.model.names import listed, node_name
from covey.model.objects import (
    FileContent,
    FileVersion,
    Node,
    Revision,
    Service,
    StoredFile,
    Task,
    content_id,
)
from covey.model.specs import StoredFileSpec, files_of
from covey.model.stacks import stack_of
from covey.model.states import FileKind
from covey.model.templates.file_template import check_file_template
from covey.model.updates.canaries import revision_ids_in_force
from covey.model.updates.stable_revision import current_revision
from covey.validation.errors import check_labels, invalid
from manager.backups.destination import is_destination, set_destination
from manager.certificates.dns_zones import check_dns_change, check_dns_removal
from manager.certificates.own_certificates import (
    check_certificate_label,
    check_own_certificate,
    is_own_certificate,
)
from manager.notifications.receivers import check_notify_change, check_notify_removal
from manager.orchestrator import trials
from manager.orchestrator.abandoned import mark_abandoned
from manager.orchestrator.revision_files import check_variables, with_versions
from manager.orchestrator.revisions import adopt, next_revision
from manager.store.draft import Draft
from manager.store.route_logins import check_login_change, check_login_removal
from manager.store.view import BY_FILE, BY_NAME, BY_SERVICE, View, file_key

from .revoked_data import admitting, newest_content, remember_revoked


def check_file(spec: StoredFileSpec, data: bytes | None, *, may_be_empty: bool = False) -> None:
    """Check what people set for a secret or config. `data` is None if it does not change. Its text is never shown."""
    noun = spec.kind.name.lower()
    name, most = spec.name, limits.name_length_chars_max
    if (
        not name
        or len(name) > most
        or not all(char.isascii() and (char.isalnum() or char in "-_.") for char in name)
    ):
        raise invalid(
            f"{noun} name", name, f"is not a valid name; use up to {most} letters, digits, -, _ and ."
        )
    check_labels("labels", spec.labels)
    check_certificate_label(spec)
    if data is None:
        return
    most = limits.secret_bytes_max if spec.kind is FileKind.SECRET else limits.config_bytes_max
    if not data and not may_be_empty:
        raise FailedPrecondition(f"{noun} {name}: there is no data; give a file that is not empty")
    if len(data) > most:
        raise FailedPrecondition(
            f"{noun} {name}: {len(data)} bytes are more than the maximum of {most}; put it into a volume or the image"
        )
    if spec.templated:
        check_file_template(noun, name, data)


def create_file(draft: Draft, spec: StoredFileSpec, data: bytes, rng: Random, now_ns: int) -> StoredFile:
    """Store a new secret or config with its first version."""
    if draft.find(StoredFile, BY_NAME, file_key(spec.kind, spec.name)):
        noun = spec.kind.name.lower()
        raise AlreadyExists(
            f"{noun} {spec.name} already exists; use another name, or give it a new version: "
            f"covey {noun} update {spec.name} FILE"
        )
    check_own_certificate(spec, data, now_ns)
    file = StoredFile(id=new_id(rng), spec=spec)
    return _add_version(draft, file, 1, data, now_ns)


def update_file(
    draft: Draft,
    file_id: str,
    version: int,
    spec: StoredFileSpec,
    data: bytes | None,
    rng: Random,
    now_ns: int,
    *,
    roll: bool = True,
    revoke: bool = False,
    author: str = "",
    together: Container[str] = (),
    checked: Repository | None = None,
    by_deploy: bool = False,
) -> tuple[StoredFile, list[str]]:
    """Change the labels, and with new `data` add a version. Returns the names of the services that are updated to it.

    With `revoke`, the data of all versions before the newest one is deleted, even if older revisions need it.
    New data for the destination of backups must have been `checked`.
    The services named in `together` get new specs next, which are checked then.
    """
    file = _get_unchanged(draft, file_id, version)
    if (spec.kind, spec.name) != (file.spec.kind, file.spec.name):
        raise FailedPrecondition(
            f"name: {file.spec.name!r} cannot be changed; create another one with that name"
        )
    newest = file.versions[-1].number
    content = newest_content(draft, file)
    is_new = data is not None and data != content.data
    if is_new or is_own_certificate(spec) != is_own_certificate(file.spec):
        check_own_certificate(spec, content.data if data is None else data, now_ns)
    check_login_change(draft, spec, content.data if data is None else data)
    check_notify_change(draft, spec, content.data if data is None else data)
    check_dns_change(draft, file.id, spec, content.data if data is None else data)
    file = replace(file, spec=spec)
    if data is None or not is_new:
        draft.put(file)
    else:
        file = _add_version(draft, file, newest + 1, data, now_ns)
        _follow_destination(draft, file, checked)
    if data is not None and (is_new or by_deploy):
        file = _mark_by_hand(draft, file, by_hand=bool(stack_of(spec.labels)) and not by_deploy)
    if is_new or roll or revoke:
        _check_as_variable(draft, file, together)
    services = list(roll_services(draft, file, rng, author, revoke=revoke)) if roll else []
    if revoke:
        remember_revoked(draft, file, rng)
    return _forget_versions(draft, file, all_older=revoke), services


def deployed_version(file: StoredFile, number: int) -> int:
    """Return the version that the stack's files had when this one was set by hand; 0 if that is gone."""
    return max(
        (each.number for each in file.versions if each.number < number and not each.by_hand), default=0
    )


def _mark_by_hand(draft: Draft, file: StoredFile, *, by_hand: bool) -> StoredFile:
    """Store whether the newest version was made by hand. Each is, until a deploy has its data."""
    if file.versions[-1].by_hand != by_hand:
        file = replace(file, versions=(*file.versions[:-1], replace(file.versions[-1], by_hand=by_hand)))
        draft.put(file)
    return file


def _check_as_variable(view: View, file: StoredFile, without: Container[str]) -> None:
    """Refuse a newest version that a service cannot have as its variable, also if it would only get it later."""
    for revision in view.find(Revision, BY_FILE, file.id):
        service = view.get(Service, revision.service_id)
        if (
            service is None
            or service.pending_delete
            or service.name in without
            or revision.spec.one_off is not None
        ):
            continue
        if revision.id in revision_ids_in_force(service):
            renewed = with_versions(revision.spec, {file.id: file.versions[-1].number})
            try:
                check_variables(view, renewed.task.container)
            except InvalidArgument as error:
                raise InvalidArgument(f"service {service.name}: {error}") from None


def _follow_destination(draft: Draft, file: StoredFile, checked: Repository | None) -> None:
    if not is_destination(draft, file.id):
        return
    if checked is None:
        raise FailedPrecondition(
            f"secret {file.spec.name} configures the backup destination, so new data for it "
            f"has to be checked; use `covey secret update {file.spec.name} FILE`"
        )
    set_destination(draft, file, checked)


def check_unused(
    view: View,
    secret: StoredFile,
    content: str = "the password of all backups",
    purpose: str = "the destination",
) -> None:
    """Check that no service has a secret that is to stay on the managers."""
    if users := sorted(set(_users(view, secret))):
        raise FailedPrecondition(
            f"secret {secret.spec.name} is used by {listed(users)}, but no node may get {content}; "
            f"create a secret only for {purpose}"
        )


def remove_file(draft: Draft, file_id: str) -> StoredFile:
    """Remove a secret or config. Refused while a service or a task uses it; old revisions do not count."""
    file = _get_file(draft, file_id)
    if is_destination(draft, file.id):
        raise FailedPrecondition(
            f"secret {file.spec.name} configures the backup destination; set another one "
            "first, or unset it: covey backup destination --rm"
        )
    check_login_removal(draft, file.spec)
    check_notify_removal(draft, file.spec)
    check_dns_removal(draft, file)
    if users := sorted(set(_users(draft, file))):
        noun = file.spec.kind.name.lower()
        raise FailedPrecondition(
            f"{noun} {file.spec.name} is used by {listed(users)}; remove it from them first: covey service "
            f"update --{noun}-rm {file.spec.name} SERVICE, or remove a single container: covey rm NAME"
        )
    for content in draft.find(FileContent, BY_FILE, file.id):
        draft.delete(FileContent, content.id)
    draft.delete(StoredFile, file.id)
    return file


def _get_file(draft: Draft, file_id: str) -> StoredFile:
    file = draft.get(StoredFile, file_id)
    if file is None:
        raise NotFound(
            f"there is no secret or config {file_id!r}; `covey secret ls` and `covey config ls` list them"
        )
    return file


def _get_unchanged(draft: Draft, file_id: str, version: int) -> StoredFile:
    """Return a secret or config. Raises `Conflict` if it has changed since the caller read it."""
    file = _get_file(draft, file_id)
    if file.meta.version != version:
        raise Conflict(f"{file.spec.name} was changed by somebody else in the meantime; repeat the command")
    return file


def _add_version(draft: Draft, file: StoredFile, number: int, data: bytes, now_ns: int) -> StoredFile:
    revoked = admitting(newest_content(draft, file).revoked, data) if file.versions else None
    file = replace(file, versions=(*file.versions, FileVersion(number, len(data), now_ns)))
    draft.put(file)
    draft.put(
        FileContent(
            id=content_id(file.id, number), file_id=file.id, version=number, data=data, revoked=revoked
        )
    )
    return file


def roll_services(
    draft: Draft,
    file: StoredFile,
    rng: Random,
    author: str,
    without: Collection[str] = (),
    *,
    revoke: bool = False,
) -> Iterator[str]:
    """Update the services that use an older version, except those with the ids `without`. Returns their names.

    One-off tasks keep theirs, and so do jobs without a schedule: every revision runs them anew. To `revoke`, all
    tasks are replaced: no trial begins, and one that has begun goes on with the newest version on both sides.
    """
    renewed = partial(with_versions, versions={file.id: file.versions[-1].number})
    for service in list(map(trials.after_promotion, draft.all(Service))):
        current = current_revision(draft, service)
        keeps = (
            current.spec.mode.kind.job and current.spec.schedule is None
        ) or current.spec.one_off is not None
        if service.pending_delete or service.id in without or keeps:
            continue
        if revoke and service.trial is not None:
            after = trials.adopt_renewal(draft, service, renewed, rng, author)
        elif (spec := renewed(current.spec)) == current.spec:
            continue
        else:
            revision = next_revision(service, current, spec, rng, author=author)
            mark_abandoned(draft, service, revision)
            if revoke:
                draft.put(revision)
                after = adopt(service, current, revision)
            else:
                after = trials.adopt_update(draft, service, current, revision)
        if after != service:
            draft.put(after)
            yield service.name


def _forget_versions(draft: Draft, file: StoredFile, *, all_older: bool) -> StoredFile:
    """Delete the data of versions that no revision needs, or of all but the newest one.

    A version that was set by hand needs the deployed one: by that, the next deploy tells whether its files have changed.
    """
    needed = {file.versions[-1].number}
    if not all_older:
        revisions = draft.find(Revision, BY_FILE, file.id)
        needed |= {
            each.version for revision in revisions for each in files_of(revision.spec) if each.file == file.id
        }
        by_hand = [each.number for each in file.versions if each.by_hand and each.number in needed]
        needed.update(deployed_version(file, number) for number in by_hand)
    kept = tuple(version for version in file.versions if version.number in needed)
    if all_older and kept[0].number > 1:
        kept = (replace(kept[0], revokes=True),)
    if kept == file.versions:
        return file
    for version in file.versions:
        if version.number not in needed:
            draft.delete(FileContent, content_id(file.id, version.number))
    file = replace(file, versions=kept)
    draft.put(file)
    return file


def _users(view: View, file: StoredFile) -> Iterator[str]:
    """Name the services whose current or stable revision has it, and the tasks of others that go on with it.

    A service that is being removed does not count: its tasks only stop, and get no data any more.
    """
    for revision in view.find(Revision, BY_FILE, file.id):
        service = view.get(Service, revision.service_id)
        if service is not None and service.pending_delete:
            continue
        if service is not None and revision.id in revision_ids_in_force(service):
            yield f"service {service.name}"
            continue
        for task in view.find(Task, BY_SERVICE, revision.service_id):
            if (
                task.revision_id == revision.id
                and task.desired_state.wants_up
                and not task.status.state.terminal
            ):
                node = view.get(Node, task.node_id)
                name = service.name if service is not None else revision.service_id
                yield f"a task of {name}" + (f" on {node_name(node)}" if node is not None else "")
