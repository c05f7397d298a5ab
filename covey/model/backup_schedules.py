"""Which schedule the backups of a service, and those of the cluster itself, follow: their own, or a default. Pure."""

from typing import Final

from msgspec.structs import replace

from .objects import Cluster
from .specs import BackupPolicy, Retention, ServiceSpec

NEVER: Final = BackupPolicy()
"""What the settings of the cluster have for `none`."""
CLUSTER_DEFAULT: Final = BackupPolicy("@hourly", keep=Retention(last=10, hourly=24, daily=7, weekly=4))
VOLUME_DEFAULT: Final = BackupPolicy("0 3 * * *", keep=Retention(daily=7, weekly=4, monthly=6))

NONE, DEFAULT = "none", "default"
"""The words for no backups, and for those that nobody has to ask for."""
DEFAULTS_SINCE: Final = 9
"""The feature level that stores `none`. A leader below it would also end the series of default schedules."""
_LABEL = "covey.backup"


def has_defaults(cluster: Cluster) -> bool:
    """Tell whether the default schedules apply."""
    return bool(cluster.backups.secret_id) and cluster.feature_level >= DEFAULTS_SINCE


def cluster_policy(cluster: Cluster) -> BackupPolicy | None:
    """Return the schedule by which the cluster saves its state and images; None if it does not."""
    if (own := cluster.spec.backup) is None:
        return CLUSTER_DEFAULT if has_defaults(cluster) else None
    return None if own == NEVER else own


def volume_policy(cluster: Cluster) -> BackupPolicy | None:
    """Return the schedule of the services that have none of their own; None if they are not saved."""
    policy = cluster.spec.volume_backup
    return policy if has_defaults(cluster) and policy != NEVER else None


def is_undecided(cluster: Cluster) -> bool:
    """Tell whether an earlier release has set the destination, and nobody has accepted or declined the default since."""
    return has_defaults(cluster) and cluster.spec.volume_backup is None


def declines_backups(spec: ServiceSpec) -> bool:
    """Tell whether a service says `none`: by its label, as stack files do, or else by the flag."""
    word = spec.labels.get(_LABEL, NONE if spec.no_backup else DEFAULT)
    return spec.backup is None and word.strip().lower() == NONE


def takes_default(spec: ServiceSpec) -> bool:
    """Tell whether a service leaves its schedule to the cluster."""
    return spec.backup is None and spec.one_off is None and not declines_backups(spec)


def with_schedule(cluster: Cluster, spec: ServiceSpec) -> ServiceSpec:
    """Return a spec whose `backup` is the schedule that applies to it."""
    if not takes_default(spec) or (policy := volume_policy(cluster)) is None:
        return spec
    if spec.mode.kind.job:  # a dump needs a task that keeps running
        return replace(spec, backup=policy, backup_command="", backup_database="")
    return replace(spec, backup=policy)
