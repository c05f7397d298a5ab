"""The secret that names the destination of backups. It contains the owner's password, so no task may have it."""

from msgspec.structs import replace

from covey.backups.destination import Repository, read_destination
from covey.errors import Conflict, FailedPrecondition, InvalidArgument
from covey.model.backup_schedules import CLUSTER_DEFAULT, DEFAULTS_SINCE, NEVER, VOLUME_DEFAULT
from covey.model.cluster.pause import RESUME_COMMAND
from covey.model.names import listed
from covey.model.objects import BackupSettings, Cluster, FileContent, StoredFile, content_id
from covey.model.specs import BackupPolicy, ClusterSpec
from covey.validation.schedules import check_times
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import View

from .schedules import services_with_own_schedule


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
    A cluster's first destination begins the backups of its volumes, unless somebody has chosen otherwise.
    """
    present = draft.get(StoredFile, secret.id)
    if present is None or destination_in(present, secret_data(draft, present)) != checked:
        raise Conflict(f"secret {secret.spec.name} was changed in the meantime; repeat the command")
    draft.touch(present)  # conflicts with a transaction that gives the secret to a service
    cluster = get_cluster(draft)
    if not cluster.backups.secret_id and cluster.spec.volume_backup is None:
        cluster = replace(cluster, spec=replace(cluster.spec, volume_backup=VOLUME_DEFAULT))
    draft.put(replace(cluster, backups=replace(cluster.backups, secret_id=secret.id, address=checked.shown)))


def clear_destination(draft: Draft) -> None:
    """Leave the cluster without a destination, and so without its default schedules. The backups stay there."""
    destination_secret(draft)  # raises if there is no destination
    if names := sorted(each.name for each in services_with_own_schedule(draft)):
        raise FailedPrecondition(
            f"the destination is in use by {listed(names)}; end their own schedules first: covey "
            "service update --backup default SERVICE"
        )
    cluster = get_cluster(draft)
    if cluster.spec.backup not in (None, NEVER, CLUSTER_DEFAULT):
        raise FailedPrecondition(
            "the destination is in use by the cluster itself; end its own schedule first: covey "
            "cluster update --backup default"
        )
    draft.put(replace(cluster, backups=replace(cluster.backups, secret_id="", address="")))


def with_backup_settings(view: View, spec: ClusterSpec, present: Cluster) -> ClusterSpec:
    """Check the schedules in an update of the cluster's settings, and return what to store. With None, one stays."""
    own, of_volumes = spec.backup or present.spec.backup, spec.volume_backup or present.spec.volume_backup
    if of_volumes is not None and of_volumes not in (present.spec.volume_backup, NEVER):
        _check_default(of_volumes)
    if own == CLUSTER_DEFAULT and present.feature_level >= DEFAULTS_SINCE:
        own = None
    elif own == NEVER:  # the last release would take it for a schedule
        own = NEVER if present.feature_level >= DEFAULTS_SINCE else None
    elif own is not None and own != present.spec.backup:
        check_times("backup", own.schedule)
        destination_secret(view)  # raises if there is no destination
    return replace(spec, backup=own, volume_backup=of_volumes)


def _check_default(policy: BackupPolicy) -> None:
    check_times("volume-backup", policy.schedule)
    if policy.dump_covers or policy.external_data:
        raise InvalidArgument(
            "volume-backup: dump-covers and data=external describe one service; give them in its --backup"
        )
