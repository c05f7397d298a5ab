"""Decides whether a database server is saved by a dump or as files. Pure.

Covey chooses a dump where nobody has named one. Such a dump is *optional*, and so is any dump of a database that is
stopped. It is tried first. Unless it has succeeded without a warning, the volumes are then saved with all their files.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from covey.backups.dumped_files import covers_mount
from covey.derived.database_servers import database_server, dump_kind, newest_reports
from covey.model.backups import has_dump
from covey.model.objects import BackupSeries, Task
from covey.model.specs import ServiceSpec


def with_chosen_dump(spec: ServiceSpec, tasks: Sequence[Task]) -> ServiceSpec:
    """Give a spec the dump of the server that its nodes have seen running, if that covers the server's files."""
    if has_dump(spec) or spec.mode.kind.job:
        return spec
    served = (e.database for e in newest_reports(tasks) if e.inspection and e.inspection.runs_server)
    if not (kind := dump_kind(spec, next(served, None) or "")):
        return spec
    chosen, server = replace(spec, backup_database=kind), database_server(spec, tasks)
    mounts = server.mounts if server else ()
    return chosen if mounts and all(covers_mount(chosen, each) for each in mounts) else spec


def is_pending(dump: BackupSeries) -> bool:
    """Tell whether an optional dump is yet to be tried, so that the volumes wait for it."""
    return bool(dump.owed_ns or dump.ends_by_ns) or dump.wanted > dump.finished


def stands_for_files(dump: BackupSeries, files: BackupSeries) -> bool:
    """Tell whether an optional dump has the data that a backup of the files is due for."""
    return bool(dump.good_id) and not dump.skipped and dump.good_at_ns >= files.owed_ns


def skipped(series: BackupSeries, why: str) -> BackupSeries:
    """Return a series that owes no backup, since the other one of its database has the data."""
    return replace(series, skipped=why, owed_ns=0, failures=0, error="")
