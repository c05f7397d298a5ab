"""Formats series of backups, and how they stand. Pure."""

from collections.abc import Collection, Iterable, Sequence

from covey.backups.dumped_files import saved_mounts
from covey.backups.retention import kept_for_good, protections
from covey.model.backups import Backup, SeriesEntry, is_overdue, series_name, time_text
from covey.model.names import listed
from covey.model.objects import BackupSeries
from covey.model.quantity import age, data_size
from covey.model.specs import ServiceSpec

from .text import ago, first_line, table

_CLOCKS_DIFFER_NS = 60 * 10**9
_UNKNOWN_ROOT_PASSWORD = (
    "MARIADB_RANDOM_ROOT_PASSWORD",
    "MARIADB_ROOT_PASSWORD_HASH",
    "MARIADB_ROOT_PASSWORD_HASH_FILE",
    "MYSQL_RANDOM_ROOT_PASSWORD",
)


def series_table(
    listed: Sequence[SeriesEntry],
    written: Iterable[BackupSeries] | None,
    now_ns: int,
    *,
    paused: bool = False,
    cluster_id: str = "",
) -> str:
    """List the series at the destination, and those that are to begin. Without a cluster, none is `written`."""
    active, entries = {each.id: each for each in written or ()}, {each.name: each for each in listed}
    rows = list[tuple[str, ...]]()
    for name in sorted({*active, *entries}):
        backups = entries[name].backups if name in entries else ()
        last = (
            (ago(backups[-1].at_ns, now_ns), data_size(backups[-1].size_bytes)) if backups else ("never", "")
        )
        status = "paused" if paused and name in active else status_text(active.get(name), now_ns)
        if name not in active and cluster_id and name != series_name(cluster_id, entries[name].source):
            status = "from another cluster"
        rows.append((name, str(len(backups)), *last, "unknown" if written is None else status))
    return table(("SERIES", "BACKUPS", "LAST", "SIZE", "STATUS"), rows)


def backups_table(listed: Sequence[SeriesEntry], now_ns: int) -> str:
    """List each backup by the name that `restore` and `rm` take, the newest of a series first."""
    rows = [
        (
            f"{series.name}:{each.id}",
            time_text(each),
            ago(each.at_ns, now_ns),
            data_size(each.size_bytes),
            _notes(series, each, now_ns),
        )
        for series in listed
        for each in reversed(series.backups)
    ]
    return table(("BACKUP", "TIME", "CREATED", "SIZE", "NOTES"), rows)


def _notes(series: SeriesEntry, backup: Backup, now_ns: int) -> str:
    is_for_good = backup.id in kept_for_good(series.backups)
    kept = None if is_for_good else protections(series.backups, now_ns).get(backup.id)
    notes = (
        "manual" if backup.by_hand else "",
        "without the database" if backup.partial else "",
        "lacks a database" if backup.lacks_database else "",
        f"last before a {kept.cause.replace('-', ' ')}, kept for {age((kept.until_ns - now_ns) / 1e9).lower()}"
        if kept
        else "",
        "from before its disk went back in time, kept" if is_for_good else "",
        "from an earlier task, kept" if backup.task_id != series.backups[-1].task_id else "",
        "may be damaged" if backup.repository < series.damaged_repositories else "",
        "made while a clock was ahead" if backup.at_ns > now_ns + _CLOCKS_DIFFER_NS else "",
    )
    return "; ".join(filter(None, notes))


def status_text(series: BackupSeries | None, now_ns: int) -> str:
    """Say in a few words what becomes of a series. None: nothing feeds it any more."""
    if series is None:
        return "ended"
    if series.ends_by_ns:
        return "running"
    if series.error:
        return f"failed: {first_line(series.error)}"
    if series.owed_ns or 0 < series.schedule.next_ns <= now_ns:
        return "due"
    if series.skipped:
        return (
            "saved by its dump" if series.source.volume else f"saved as files: {first_line(series.skipped)}"
        )
    return (
        f"next in {age((series.schedule.next_ns - now_ns) / 1e9).lower()}"
        if series.schedule.next_ns
        else "stopped"
    )


def last_backup_text(series: BackupSeries | None, now_ns: int) -> str:
    """Give the age of the last good backup of a volume; empty if it has no series."""
    if series is None:
        return ""
    notes = ([] if series.source.volume else ["dump"]) + (["overdue"] if is_overdue(series, now_ns) else [])
    text = ago(series.good_at_ns, now_ns) if series.good_at_ns else "never"
    return f"{text} ({', '.join(notes)})" if notes else text


def earlier_backup_notes(
    names: Iterable[str], all_series: Iterable[BackupSeries], restored: Collection[str] = ()
) -> list[str]:
    """Of these volumes, whose present data has no backup yet, name those whose earlier data has one.

    The backups of a removed volume count only if it was `restored`, as from the trash.
    """
    kept = (each for each in all_series if each.has_ended and each.good_id)
    saved = {
        name for e in kept for name in (e.source.volume, *e.volumes) if not e.is_removed or name in restored
    }
    return [
        f"only earlier data of volume {name} has a backup; see `covey volume inspect {name}`"
        for name in sorted(saved.intersection(names))
    ]


def omission_warnings(entries: Iterable[SeriesEntry], live: Iterable[BackupSeries] | None) -> list[str]:
    """Say what the last backups leave out. With `live`, only for those series: nothing can change one that has ended."""
    names = None if live is None else {each.id for each in live}
    shown = (each for each in entries if names is None or each.name in names)
    return [f"{each.name}: {text}" for each in shown for last in each.backups[-1:] for text in last.warnings]


def first_backup_notes(spec: ServiceSpec, before: ServiceSpec | None) -> list[str]:
    """Say that a schedule which a change has set protects nothing until its first time, and what it never saves."""
    notes = list[str]()
    if spec.backup is not None and (before is None or before.backup is None):
        notes.append(
            f"service {spec.name} has no backup from its new schedule yet; once it has its data, make the first: "
            f"covey backup run {spec.name}"
        )
    elif spec.backup is not None and before is not None:
        had = {each.source for each in saved_mounts(before)}
        if new := sorted({each.source for each in saved_mounts(spec)} - had):
            notes.append(
                f"the backups of service {spec.name} lack volume {listed(new)} so far; once it runs, make one: "
                f"covey backup run {spec.name}"
            )
    if (moment := _moment_of_dumps(spec)) and not (before and _moment_of_dumps(before) == moment):
        notes.append(f"service {spec.name}: {moment}")
    if _dumps_no_accounts(spec) and not (before and _dumps_no_accounts(before)):
        notes.append(
            f"service {spec.name}: without root's password, its dumps have only what MARIADB_USER can read, and no "
            "accounts; the image creates that user again. To save other accounts too, use MARIADB_ROOT_PASSWORD"
        )
    return notes


def _moment_of_dumps(spec: ServiceSpec) -> str:
    """Say how the dumps of MongoDB come to be of one moment. Its configuration file may also name a replica set."""
    container = spec.task.container
    if spec.backup is None or spec.backup_database != "mongodb":
        return ""
    if any("--replSet" in each for each in (*container.command, *container.args)):
        return "its dumps are of one moment, as they have the oplog of its replica set"
    return (
        "writes wait during each dump, unless MongoDB runs as a replica set, for which one member is enough; without "
        "--backup-database, its files are copied instead, and it pauses only for a moment"
    )


def _dumps_no_accounts(spec: ServiceSpec) -> bool:
    """`mariadb.sh` logs in as the application's user if the image has chosen root's password, or has only its hash."""
    container = spec.task.container
    names = {name for name, _, value in (each.partition("=") for each in container.env) if value}
    names.update(each.env for each in container.secrets)
    is_dumped = spec.backup is not None and spec.backup_database == "mariadb"
    return is_dumped and not names.isdisjoint(_UNKNOWN_ROOT_PASSWORD)
