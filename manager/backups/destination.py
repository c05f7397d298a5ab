"""The secret that names the destination of backups. It contains the owner's password, so no task may have it."""

from msgspec.structs import replace

from covey.backups.destination import Repository, read_destination
from covey.errors import Conflict, FailedPrecondition, InvalidArgument
from covey.model.cluster.pause import RESUME_COMMAND
from covey.model.names import listed
from covey.model.objects import BackupSettings, Cluster, FileContent, StoredFile, content_id
from covey.model.specs import BackupPolicy, ClusterSpec
from covey.validation.schedules import check_times
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import View

from .sources import services_with_backups


def settings_of(view: View) -> BackupSettings:
    """Return the cluster's settings of backups."""
    return next((cluster.backups for cluster in view.all(Cluster)), BackupSettings())


def is_destination(view: View, file_id: str) -> bool:
    """Tell whether a secret names the destination."""
    return settings_of(view).secret_id == file_id


def destination_secret(view: View) -> StoredFile:
    """Return the secret that names the destination. Raises `FailedPrecondition` if there is none."""
    if (secret := view.get(StoredFile, settings_of(view).secret_id)) is None:
        raise FailedPrecondition(
            "the cluster has no backup destination; set one with `covey backup destination SECRET`"
        )
    return secret


def is_paused(view: View) -> bool:
    """Tell whether the cluster was restored, and has not been resumed."""
    return any(cluster.is_paused for cluster in view.all(Cluster))


def check_not_paused(view: View, what: str) -> None:
    """Refuse to change anything at the destination while the cluster is paused. `what` names the action.

    The restore may be a drill, while the real cluster still uses the same destination.
    """
    if is_paused(view):
        raise FailedPrecondition(
            f"{what} is paused after the cluster restore, in case this is a test; if this is "
            f"the production cluster, run `{RESUME_COMMAND}`"
        )


def secret_data(view: View, secret: StoredFile) -> bytes:
    """Return the newest data of a secret."""
    content = view.get(FileContent, content_id(secret.id, secret.versions[-1].number))
    assert content is not None, "the data of the newest version is always kept"
    return content.data


def destination_in(secret: StoredFile, data: bytes) -> Repository:
    """Parse the present or proposed `data` of a secret as a destination. Raises `InvalidArgument` if it is none."""
    try:
        return read_destination(data)
    except InvalidArgument as error:
        raise InvalidArgument(
            f"secret {secret.spec.name} is not a valid backup destination: {error}"
        ) from None


def set_destination(draft: Draft, secret: StoredFile, checked: Repository) -> None:
    """Make the destination that a secret names the cluster's destination.

    `checked` is the destination that the caller has tested. Raises `Conflict` if the secret no longer names it.
    """
    present = draft.get(StoredFile, secret.id)
    if present is None or destination_in(present, secret_data(draft, present)) != checked:
        raise Conflict(f"secret {secret.spec.name} was changed in the meantime; repeat the command")
    draft.touch(present)  # conflicts with a transaction that gives the secret to a service
    cluster = get_cluster(draft)
    draft.put(replace(cluster, backups=replace(cluster.backups, secret_id=secret.id, address=checked.shown)))


def clear_destination(draft: Draft) -> None:
    """Leave the cluster without a destination. The backups stay there."""
    destination_secret(draft)  # raises if there is no destination
    if names := sorted(service.name for service, _ in services_with_backups(draft)):
        raise FailedPrecondition(
            f"the destination is in use by {listed(names)}; disable their backups first: covey "
            "service update --backup none SERVICE"
        )
    cluster = get_cluster(draft)
    if cluster.spec.backup is not None:
        raise FailedPrecondition(
            "the destination is in use by the cluster itself; disable its backups first: covey "
            "cluster update --backup none"
        )
    draft.put(replace(cluster, backups=replace(cluster.backups, secret_id="", address="")))


def with_backup_setting(view: View, spec: ClusterSpec, present: ClusterSpec) -> ClusterSpec:
    """Check the schedule of the cluster's own backups in an update of its settings, and return what to store.

    If `spec.backup` is None, the `present` setting stays. An empty `BackupPolicy` turns the backups off.
    """
    if spec.backup is None or spec.backup == present.backup:
        return replace(spec, backup=present.backup)
    if spec.backup == BackupPolicy():
        return replace(spec, backup=None)
    check_times("backup", spec.backup.schedule)
    destination_secret(view)  # raises if there is no destination
    return spec
