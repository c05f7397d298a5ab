"""Backups as users see them: series, their names, and when a series is overdue. Pure.

A *series* has the backups of one volume, or the dumps of one task. The cluster has two series of its own
(`STATE`, `IMAGES`), whose sources have no service.

The destination lists all series, with their backups (`SeriesEntry`). The store knows only the last result of each
(`BackupSeries`).
"""

import hashlib
import re
from collections import defaultdict
from collections.abc import Iterable
from datetime import UTC, datetime

from msgspec import Struct
from msgspec.structs import asdict

from covey import limits

from .objects import BackupSeries, BackupSource, Volume, VolumeMark
from .quantity import duration_text
from .services.schedules import schedule_text
from .specs import BackupPolicy, ServiceSpec

VOLUME_FILE, DUMP_FILE, STATE_FILE, IMAGES_FILE = "volume.tar", "dump", "state", "images.tar"
"""The names of the single file in a snapshot. Only releases up to 0.8.0 have saved volumes as one."""

VOLUME_TREE = "volume"
"""The folder in a snapshot that has the files of a volume."""

STATE, IMAGES = BackupSource(place="state"), BackupSource(place="images")
"""The sources of the cluster's own series."""

ONLY_SERVICES = (
    "single containers are not backed up; run it as a service, with `covey service create --backup`, or with x-backup "
    "and `covey compose up`"
)

_VOLUME_CHARS = 64  # of a volume's name that go into the name of a series, which is also a directory name
_PLAIN_WORDS = re.compile(r"[\w./-]+( +[\w@%+=:,./-]+)*")


class Protection(Struct, frozen=True):
    """Keeps the `keep-` rules from removing the earlier backup `id`, until `until_ns`.

    `cause` says why: that backup was the last before a restore, or before the data shrank (`covey.backups.retention`).
    """

    id: str = ""
    until_ns: int = 0
    cause: str = ""


class Backup(Struct, frozen=True):
    """A *whole* backup: a restic snapshot that was tagged as complete, after all its data had been written.

    - `id`: the beginning of the snapshot's id.
    - `size_bytes`: the size before compression.
    - `by_hand`: a user asked for the backup (`covey backup run`), and not the schedule.
    - `order`: rises with each backup of a series, even if a clock was wrong.
    - `generation`: changes whenever a restore has replaced the data.
    - `protects`: the earlier backups of the series that are protected.
    - `keeps_through`: the backups up to this `order` never expire, because their disk has gone back in time since.
    - `marks`: the id, generation and stamp of each volume that it stands for. Releases up to 0.8.0 noted none.
    - `round_ns`: names the run that has made it (`covey.backups.rounds`). Releases up to 0.8.0 noted none.
    - `repository`: the number of the series' repository that has the snapshot (see `SeriesEntry`).

    Only for a dump:

    - `database`: the value of `--backup-database`; empty if `--backup-command` made the dump.
    - `beside`: the series of the volumes that were saved as files, together with the dump.
    - `covers`: the value of `dump-covers`.
    - `warnings`: what the dump leaves out.
    - `task_id`: the task that was dumped, if its data ends with it, as in an anonymous volume.

    Only for a volume:

    - `path`: where the task had mounted the volume.
    - `partial`: the files of a database were left out, because a dump has their data.
    - `is_tree`: the snapshot has the files (`VOLUME_TREE`), and not an archive of them (`VOLUME_FILE`).
    - `consistent`: each database in it is of one moment. Releases up to 0.8.0 did not see to that.
    - `lacks_database`: a database could not be saved, and was left out.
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
    warnings: tuple[str, ...] = ()
    task_id: str = ""
    marks: tuple[VolumeMark, ...] = ()
    keeps_through: int = 0
    is_tree: bool = False
    consistent: bool = False
    lacks_database: bool = False
    round_ns: int = 0


class SeriesEntry(Struct, frozen=True):
    """A series as the destination lists it, with its `backups`, the oldest first.

    `node` is the name of the node on which the series began.

    When its repository is damaged, a series continues in a new one. The damaged repositories stay, because of the
    backups in them. They are numbered from 0, so their count, `damaged_repositories`, is also the number of the current
    one.

    If `unreadable` is set, the newest backup may be missing from `backups`, and the text says why.
    """

    name: str = ""
    source: BackupSource = BackupSource()
    node: str = ""
    backups: tuple[Backup, ...] = ()
    damaged_repositories: int = 0
    unreadable: str = ""


def is_later(backup: Backup, other: Backup) -> bool:
    """Tell whether a backup was made after another. Clocks decide only if they have no marks of one volume."""
    pairs = ((mine, its) for mine in backup.marks for its in other.marks if mine.id == its.id)
    if (pair := next(pairs, None)) is None:
        return backup.at_ns > other.at_ns
    return (pair[0].generation, pair[0].stamp) > (pair[1].generation, pair[1].stamp)


def highest_stamp(backup: Backup) -> int:
    """Return the highest stamp of a backup's volumes; 0 if it has no marks."""
    return max((each.stamp for each in backup.marks), default=0)


def last_good(series: BackupSeries) -> Backup:
    """Return what the store knows of the last good backup of a series."""
    return Backup(series.good_id, series.good_at_ns, marks=series.good_marks)


def series_name(cluster_id: str, source: BackupSource) -> str:
    """Return the name of a series. Its digest makes it differ between clusters, and between volumes of one name."""
    parts = (cluster_id, source.service, source.place, source.volume, source.lineage)
    digest = hashlib.sha256("\n".join(parts).encode()).hexdigest()[:10]
    if not source.service:
        return f"{slot_name(source)}.{digest}"
    return f"{slot_name(source)}.{source.volume[:_VOLUME_CHARS] or DUMP_FILE}.{digest}"


def slot_name(source: BackupSource) -> str:
    """Name the slot that a series belongs to: `db.1`. A global service has the start of the node's id there."""
    return f"{source.service or 'cluster'}.{source.place[:12]}"


def run_command(source: BackupSource) -> str:
    """Return the command that makes a backup of a series now."""
    return f"covey backup run {source.service or '--cluster'}"


def source_text(source: BackupSource) -> str:
    """Say what a series backs up: `volume data of db.1`."""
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
    return moment_text(backup.at_ns)


def moment_text(at_ns: int) -> str:
    """Format the time of a backup."""
    return f"{datetime.fromtimestamp(at_ns // 10**9, UTC):%Y-%m-%d %H:%M:%S} UTC"


def attempt_limit_ns(policy: BackupPolicy) -> int:
    """Return how long an attempt may take."""
    return policy.time_limit_ns or limits.backup_time_limit_ns


def command_argv(command: str) -> tuple[str, ...]:
    """Return the arguments that run a command. Plain words need no shell, which some images lack."""
    return tuple(command.split()) if _PLAIN_WORDS.fullmatch(command) else ("/bin/sh", "-c", command)


def series_by_copy(all_series: Iterable[BackupSeries], volumes: Iterable[Volume]) -> dict[str, BackupSeries]:
    """Map the id of each volume that has series to the one that tells how recently it was backed up.

    A series of dumps counts for each volume that the dumps cover.
    """
    by_id = defaultdict[str, list[BackupSeries]](list)
    for series in all_series:
        is_replaced = series.skipped or (series.has_ended and (series.is_partial or not series.good_id))
        for id in () if is_replaced else series.source.lineages:
            by_id[id].append(series)
    return {each.id: _deciding_series(by_id[each.id]) for each in volumes if each.id in by_id}


def _deciding_series(some: list[BackupSeries]) -> BackupSeries:
    """Among the series of one volume, choose the one whose last good backup counts as the volume's.

    To restore a service takes both its dump and the files saved beside the dump, so its oldest series counts. If
    several slots back up the volume, any one of them suffices, so the most recent of those series counts.
    """
    by_age = sorted(some, key=lambda each: each.good_at_ns, reverse=True)
    oldest = {
        e.id if e.has_ended else (e.source.service, e.source.place): e for e in by_age
    }  # the last one wins
    return max(oldest.values(), key=lambda each: each.good_at_ns)


def unloaded_text(service: str) -> str:
    """Say that a service waits for a dump to be loaded, and what the user can do about it."""
    return (
        f"service {service} accepts no connections and is not backed up, because the restore of its dump is under way, "
        "has failed, or is due since the cluster was restored. To load the dump: "
        f"`covey restore {service}`; to keep its current files, run `covey service start --empty {service}`, which "
        "deletes nothing"
    )


def awaits_whole_backup(series: BackupSeries) -> bool:
    """Tell whether damage was found, and no backup has been made since."""
    return series.damage is not None and series.damage.backup_id == series.good_id


def overdue_at_ns(series: BackupSeries) -> int:
    """Return the time from which a series is overdue, unless a backup succeeds first; 0 if no backup is expected.

    Until an attempt has failed, a running attempt gets its full time limit before the series is overdue. That hides no
    hanging attempt, because the limit makes it fail.
    """
    due_ns = series.owed_ns or series.schedule.next_ns
    if not due_ns:
        return 0
    at_ns = due_ns + limits.backup_overdue_ns
    return max(at_ns, series.ends_by_ns) if not series.failures else at_ns


def is_overdue(series: BackupSeries, now_ns: int) -> bool:
    """Tell whether a backup that was due has not been made for too long, for whatever reason."""
    return 0 < overdue_at_ns(series) <= now_ns
