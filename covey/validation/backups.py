"""Checks the settings of a service's backups."""

import re
import shlex

from msgspec.structs import replace

from covey.backups.databases import database_setting
from covey.backups.dumped_files import dumped_mounts, dumps_folder, lacks_dump_covers, saved_mounts
from covey.derived.database_servers import database_server, dump_kind
from covey.errors import InvalidArgument
from covey.model.backup_schedules import takes_default
from covey.model.backups import has_dump, policy_text
from covey.model.names import listed
from covey.model.specs import BackupPolicy, Mount, Retention, ServiceSpec
from covey.model.states import MountKind
from covey.model.storage import may_hold_data

from .errors import invalid
from .schedules import check_times, step_doubts

_KNOWN_DUMPS = {
    "postgres": re.compile(r"\bpg_dumpall\b"),
    "mariadb": re.compile(r"\bmariadb-dump\b.*--all-databases"),
    "mongodb": re.compile(r"\bmongodump\b(?!.*\s(-[dh]|--(db|host|uri)|\S*mongodb(\+srv)?:))"),
    "redis": re.compile(r"\bredis-cli\b.*--rdb\b"),
    "sqlite:PATH": re.compile(r"\bsqlite3\b.*\.dump\b"),
}


def check_backup(spec: ServiceSpec) -> None:
    """Check that a service with backups has times for them, and something to save."""
    _check_dump(spec)
    if (policy := spec.backup) is None:
        return
    text = policy_text(policy)
    if spec.one_off is not None:
        raise invalid("backup", text, "is not supported for single containers; use a service")
    check_times("backup", policy.schedule)
    _check_covers(spec, policy)
    if has_dump(spec):
        _check_dumped_volumes(spec, policy)
    elif not (saved_mounts(spec) or _may_be_dumped(spec)):
        left = f" ({listed(left_out)})" if (left_out := _left_out_texts(spec)) else ""
        raise invalid(
            "backup",
            text,
            f"has nothing to save, since the service writes to no named local volume{left}; mount one, or give a "
            f"backup-database or backup-command{_copy_advice(spec)}",
        )


def check_backup_change(spec: ServiceSpec, before: ServiceSpec | None) -> None:
    """Refuse what a service may keep, but not get."""
    is_kept = before is not None and _needs_dump_covers(before) and (before.backup or not spec.backup)
    if _needs_dump_covers(spec) and not is_kept:
        targets = listed([each.target for each in saved_mounts(spec)])
        raise InvalidArgument(
            f"backup-command: service {spec.name} has several volumes, at {targets}; add dump-covers=PATH to its "
            "backup to say which of them the dump replaces, or dump-covers=none, as in '@daily keep-daily=7 "
            "dump-covers=PATH'. The others are saved as files",
            field="backup-command",
        )


def _needs_dump_covers(spec: ServiceSpec) -> bool:
    return lacks_dump_covers(spec) and (spec.backup is not None or _is_dumped_by_default(spec))


def _is_dumped_by_default(spec: ServiceSpec) -> bool:
    return takes_default(spec) and not spec.mode.kind.job


def _may_be_dumped(spec: ServiceSpec) -> bool:
    """Tell whether it looks like a server whose folder Covey can dump, once its node has confirmed that."""
    kind = dump_kind(spec, server.title) if (server := database_server(spec)) else ""
    return bool(kind) and dumps_folder(replace(spec, backup_database=kind))


def _check_dump(spec: ServiceSpec) -> None:
    command, database = spec.backup_command, spec.backup_database
    if "\0" in command or command != command.strip():
        raise invalid("backup-command", command, "contains a NUL, or leading or trailing spaces; remove them")
    try:
        plain = database_setting(database)
    except InvalidArgument as error:
        raise InvalidArgument(f"backup-database: {error}", field="backup-database") from None
    if plain != database:
        raise invalid("backup-database", database, f"is not in canonical form; write {plain!r}")
    if command and database:
        raise invalid(
            "backup-database",
            database,
            "conflicts with backup-command; set --backup-command none or --backup-database none",
        )


def _check_covers(spec: ServiceSpec, policy: BackupPolicy) -> None:
    targets = [each.target.rstrip("/") for each in saved_mounts(spec)]
    for path in policy.dump_covers:
        if path != "none" and not any(f"{path}/".startswith(f"{target}/") for target in targets):
            there = f"those are at {listed(targets)}" if targets else "it has none"
            raise invalid(
                "backup", f"dump-covers={path}", f"is not in a named local volume of the service; {there}"
            )


def _check_dumped_volumes(spec: ServiceSpec, policy: BackupPolicy) -> None:
    database, targets = spec.backup_database, [each.target.rstrip("/") for each in saved_mounts(spec)]
    if spec.mode.kind.job:
        label, value = ("backup-database", database) if database else ("backup-command", spec.backup_command)
        raise invalid(label, value, "needs a task that keeps running; leave it out to save the job's volumes")
    if database and targets and not (dumped_mounts(spec) or policy.dump_covers or policy.external_data):
        raise invalid(
            "backup-database",
            database,
            "does not store its files in any of the service's named local volumes "
            f"({listed(targets)}), as far as Covey can tell; mount one for them, name their "
            "volume in backup with dump-covers=PATH, or write dump-covers=none",
        )


def backup_doubts(spec: ServiceSpec) -> list[str]:
    """Say what the backups of a service do not do, although one might think so. No data is at risk by these."""
    if (policy := spec.backup) is None:
        return []
    doubts = step_doubts(policy.schedule.cron)
    if not _leaves_data_out(spec):
        doubts += _not_saved(spec)
    for name, is_set in (("data=external", policy.external_data), ("dump-covers", policy.dump_covers)):
        if is_set and not has_dump(spec):
            doubts.append(f"{name} has no effect without --backup-database or --backup-command")
    if policy.keep == Retention():
        doubts.append("all backups are kept forever; add settings like keep-daily=7 to remove old ones")
    return doubts


def backup_risks(spec: ServiceSpec) -> list[str]:
    """Say which data the backups of a service may lack, although one might think that they have it."""
    if spec.backup is None:
        return _command_doubts(spec) if _is_dumped_by_default(spec) else []
    return (_not_saved(spec) if _leaves_data_out(spec) else []) + _command_doubts(spec)


def _leaves_data_out(spec: ServiceSpec) -> bool:
    """Tell whether the service writes to a mount that is not saved. What it only reads is another's to save."""
    return any(not each.read_only for each in _left_out(spec))


def _not_saved(spec: ServiceSpec) -> list[str]:
    if spec.backup_command or not (left_out := "; ".join(_left_out_texts(spec))):
        return []
    return [f"not saved{' as files' if has_dump(spec) else ''}: {left_out}{_copy_advice(spec)}"]


def _command_doubts(spec: ServiceSpec) -> list[str]:
    doubts = [
        f"a dump by this command can be incomplete, or load only in part, without an error; use --backup-database {kind} "
        "--backup-command none (in a stack file: x-backup-database)"
        for kind, pattern in _KNOWN_DUMPS.items()
        if pattern.search(spec.backup_command)
    ]
    if lacks_dump_covers(spec):
        doubts.append(
            f"the restore of its dump empties {listed([each.target for each in saved_mounts(spec)])}, so these are "
            "saved as files too; add dump-covers=PATH to --backup to say which volumes the dump replaces"
        )
    return doubts


def _left_out_texts(spec: ServiceSpec) -> list[str]:
    return [f"{each.target} is {_why_left_out(each)}" for each in _left_out(spec)]


def _left_out(spec: ServiceSpec) -> list[Mount]:
    saved = {mount.source for mount in saved_mounts(spec)}
    return [
        mount
        for mount in spec.task.container.mounts
        if (mount.kind is not MountKind.VOLUME or mount.source not in saved) and _why_left_out(mount)
    ]


def _copy_advice(spec: ServiceSpec) -> str:
    """Name the command that makes a volume of a folder, to be appended to a message."""
    folders = [e.source for e in spec.task.container.mounts if e.kind is MountKind.BIND and may_hold_data(e)]
    if not folders:
        return ""
    folder = shlex.quote(folders[0]) if len(folders) == 1 and "{{" not in folders[0] else "FOLDER"
    return f"; to back up a folder, copy it into a volume, and mount that: covey volume copy-folder {folder} VOLUME"


def _why_left_out(mount: Mount) -> str:
    if mount.kind is MountKind.BIND:
        return "a bind mount" if may_hold_data(mount) else ""
    if mount.kind is not MountKind.VOLUME:
        return ""
    if not mount.source:
        return "an anonymous volume"
    return "read-only" if mount.read_only else "a volume on a file server, in memory or of one task"
