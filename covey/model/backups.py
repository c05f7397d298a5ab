"""Backups as people see them: series, their names, and when one is overdue. Pure.

A *series* has the backups of one copy of a volume, or the dumps of one task. The cluster has two of its own, whose
sources have no service. The destination lists all series (`SeriesEntry`).
The store knows only those that are being written, and only their last result (`BackupSeries`).
"""

import hashlib
import re
from collections import defaultdict
from collections.abc import Iterable
from datetime import UTC, datetime

from msgspec import Struct
from msgspec.structs import asdict

from covey import limits

from .objects import BackupSeries, BackupSource, VolumeLocation
from .quantity import duration_text
from .schedules import schedule_text
from .specs import BackupPolicy, ServiceSpec

VOLUME_FILE, DUMP_FILE, STATE_FILE, IMAGES_FILE = "volume.tar", "dump", "state", "images.tar"
"""The name of the one file in a backup."""

STATE, IMAGES = BackupSource(place="state"), BackupSource(place="images")
"""The sources of the cluster's own series."""

_VOLUME_CHARS = 64  # in the name of a series, which is that of a directory
_PLAIN_WORDS = re.compile(r"[\w./-]+( +[\w@%+=:,./-]+)*")


class Protection(Struct, frozen=True):
    """Keeps the earlier backup `id` from the `keep-` rules. It was the last before a `restore`, or a `shrinking`."""

    id: str = ""
    until_ns: int = 0
    cause: str = ""


class Backup(Struct, frozen=True):
    """A whole backup. `id` is the beginning of its snapshot's, and `size_bytes` is before compression.

    `order` rises with each backup of a series, whatever the clocks said. `generation` changes whenever a restore has
    replaced the data. It is in the series' repository with the number `repository`.

    A dump has the kind of `database` that it is of, unless a command made it, and the series of the volumes that were
    saved `beside` it; `covers` is the value of `dump-covers`. A volume was mounted at `path`, and is `partial` if the
    files of a database were left out.
    """

    id: str = ""
    at_ns: int = 0
    size_bytes: int = 0
    by_hand: bool = False
    order: int = 0
    generation: str = ""
    protects: tuple[Protection, ...] = ()
    database: str = ""
    path: str = ""
    partial: bool = False
    beside: tuple[str, ...] = ()
    repository: int = 0
    covers: tuple[str, ...] = ()


class SeriesEntry(Struct, frozen=True):
    """A series at the destination, begun on the node with the name `node`. `backups` are the oldest first.

    After damage, it goes on in a new repository, and keeps the `damaged_repositories` for their backups.
    `unreadable` says why its newest backup may not be among `backups`.
    """

    name: str = ""
    source: BackupSource = BackupSource()
    node: str = ""
    backups: tuple[Backup, ...] = ()
    damaged_repositories: int = 0
    unreadable: str = ""


def series_name(cluster_id: str, source: BackupSource) -> str:
    """Return the name of a series. No other cluster, and no other copy of the volume, has the same."""
    parts = (cluster_id, source.service, source.place, source.volume, source.lineage)
    digest = hashlib.sha256("\n".join(parts).encode()).hexdigest()[:10]
    if not source.service:
        return f"{slot_name(source)}.{digest}"
    return f"{slot_name(source)}.{source.volume[:_VOLUME_CHARS] or DUMP_FILE}.{digest}"


def slot_name(source: BackupSource) -> str:
    """Name the slot that a series is of: `db.1`; for a global service, with the beginning of the node's id."""
    return f"{source.service or 'cluster'}.{source.place[:12]}"


def run_command(source: BackupSource) -> str:
    """Return the command that makes a backup of a series now."""
    return f"covey backup run {source.service or '--cluster'}"


def source_text(source: BackupSource) -> str:
    """Say what a series is of: `volume data of db.1`."""
    if not source.service:
        return f"the cluster's {source.place}"
    return f"{f'volume {source.volume}' if source.volume else 'the dump'} of {slot_name(source)}"


def policy_text(policy: BackupPolicy) -> str:
    """Return the settings as `--backup` takes them."""
    keep = [f"keep-{period}={count}" for period, count in asdict(policy.keep).items() if count]
    limit = [f"time-limit={duration_text(policy.time_limit_ns)}"] if policy.time_limit_ns else []
    data = ["data=external"] if policy.external_data else []
    covers = [f"dump-covers={','.join(policy.dump_covers)}"] if policy.dump_covers else []
    switches = {"shrink-guard": policy.no_shrink_guard, "check-data": policy.no_data_check}
    off = [f"{name}=off" for name, is_off in switches.items() if is_off]
    return " ".join((schedule_text(policy.schedule), *keep, *limit, *data, *covers, *off))


def has_dump(spec: ServiceSpec) -> bool:
    """Tell whether the backups of a service have a dump."""
    return bool(spec.backup_command or spec.backup_database)


def time_text(backup: Backup) -> str:
    """Say when a backup was made."""
    return f"{datetime.fromtimestamp(backup.at_ns // 10**9, UTC):%Y-%m-%d %H:%M:%S} UTC"


def attempt_limit_ns(policy: BackupPolicy) -> int:
    """Return how long an attempt may take."""
    return policy.time_limit_ns or limits.backup_time_limit_ns


def command_argv(command: str) -> tuple[str, ...]:
    """Return the arguments that run a command. Plain words need no shell, which some images lack."""
    return tuple(command.split()) if _PLAIN_WORDS.fullmatch(command) else ("/bin/sh", "-c", command)


def series_by_copy(
    all_series: Iterable[BackupSeries], copies: Iterable[VolumeLocation]
) -> dict[str, BackupSeries]:
    """Find the series with the newest good backup of each copy, by its id. A dump counts for those that it covers."""
    fed = defaultdict[tuple[str, str], list[BackupSeries]](list)
    for series in all_series:
        for lineage in filter(None, series.source.lineage.split("+")):
            fed[series.node_id, lineage].append(series)
    found = ((copy.id, fed.get((copy.node_id, copy.lineage))) for copy in copies)
    return {id: _weakest_of_best(some) for id, some in found if some}


def _weakest_of_best(some: list[BackupSeries]) -> BackupSeries:
    """A service needs both its dump and the files beside it; of several services, one suffices."""
    by_age = sorted(some, key=lambda each: each.good_at_ns, reverse=True)
    oldest = {each.source.service: each for each in by_age}
    return max(oldest.values(), key=lambda each: each.good_at_ns)


def unloaded_text(service: str) -> str:
    """Say that a service waits for a dump, and the ways out."""
    return (
        f"service {service} gets no clients and no backups, as the restore of its dump is under way or has failed. To "
        f"try again, stop it and restore with --force; to go on with the files that it has, as after `covey volume "
        f"revert`, run `covey service start --empty {service}`, which deletes nothing"
    )


def awaits_whole_backup(series: BackupSeries) -> bool:
    """Tell whether damage was found, and no backup has been made since."""
    return series.damage is not None and series.damage.backup_id == series.good_id


def overdue_at_ns(series: BackupSeries) -> int:
    """Return from when a series is overdue unless a backup succeeds; 0 if none is expected.

    A first attempt may take its time, since its limit makes it fail if it hangs.
    """
    due_ns = series.owed_ns or series.schedule.next_ns
    if not due_ns:
        return 0
    at_ns = due_ns + limits.backup_overdue_ns
    return max(at_ns, series.ends_by_ns) if not series.failures else at_ns


def is_overdue(series: BackupSeries, now_ns: int) -> bool:
    """Tell whether a backup that was due has not been made for too long, for whatever reason."""
    return 0 < overdue_at_ns(series) <= now_ns
