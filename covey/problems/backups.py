"""The problems of scheduled backups.

A failed attempt is no problem by itself. A series becomes one when its backup has been due for too long, for any
reason.
"""

from collections.abc import Iterator
from functools import partial

from msgspec.structs import replace

from covey import limits
from covey.model.backups import (
    awaits_whole_backup,
    has_dump,
    is_overdue,
    overdue_at_ns,
    run_command,
    source_text,
)
from covey.model.node_names import NodeNames
from covey.model.objects import Advice, BackupSeries, Service
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.model.quantity import age
from covey.model.states import AdviceKind, TaskState
from covey.model.updates.stable_revision import stable_revision
from covey.wording.advice import advice_command

from .facts import ProblemFacts

_SERIES_BEGUN_NS = 60 * 10**9  # ample time for the leader to create the series of a task that has started


def of_series(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the series that are overdue, or whose expired backups cannot be removed. Report a missing destination once."""
    if facts.series and not facts.cluster.backups.secret_id:
        yield ClusterProblem(
            "backup-destination",
            ProblemKind.BACKUP_OVERDUE,
            ProblemSeverity.WARNING,
            "Backups have no destination",
            "services have --backup, but nothing is saved",
            "set a destination: covey backup destination SECRET",
        )
        return
    for series in facts.series:
        # The lines after an error's first quote the output of a command, which may contain the user's data. They go
        # into the problem's `detail`, which notifications leave out.
        error, _, said = (series.error or series.schedule.error).partition("\n")
        what, key, service = source_text(series.source), f"backup:{series.id}", series.source.service
        if is_overdue(series, facts.now_ns) or series.schedule.error:
            last = age((facts.now_ns - series.good_at_ns) / 1e9).lower()
            good = (
                f"the last successful backup was made {last} ago"
                if series.good_at_ns
                else "no backup has succeeded yet"
            )
            yield ClusterProblem(
                key,
                ProblemKind.BACKUP_OVERDUE,
                ProblemSeverity.WARNING,
                f"The backup of {what} is overdue",
                f"{good}: {error or 'it is still queued'}",
                f"to try at once: {run_command(series.source)}",
                said,
                overdue_at_ns(series),
                ProblemKind.PAUSED if facts.cluster.is_paused else facts.outage_of([series.node_id]),
                service,
                node_id=series.node_id,
            )
        elif error and not series.failures:  # the backup succeeded, so the error is from removing old ones
            title, kind = f"Old backups of {what} are not being removed", ProblemKind.BACKUP_RETENTION
            yield ClusterProblem(key, kind, ProblemSeverity.WARNING, title, error, service=service)


def findings(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the series that are damaged, shrunk, newer than their disk or incomplete, or that cannot be checked."""
    since_ns = facts.now_ns - limits.problem_event_shown_s * 10**9
    for series in facts.series:
        what, name = source_text(series.source), series.id
        problem = partial(ClusterProblem, severity=ProblemSeverity.WARNING, service=series.source.service)
        # Damage is critical until a new backup has been made. After that it is a warning, while the finding is recent.
        if (found := series.damage) and ((is_open := awaits_whole_backup(series)) or found.at_ns > since_ns):
            since = f"{'no' if is_open else 'a'} complete backup has been made since"
            yield problem(
                f"{ProblemKind.BACKUP_DAMAGED}:{name}",
                ProblemKind.BACKUP_DAMAGED,
                severity=ProblemSeverity.CRITICAL if is_open else ProblemSeverity.WARNING,
                title=f"Backups of {what} are damaged",
                cause=f"{found.text}. Earlier backups may not restore, and {since}",
                remedy="check the storage, and that no rule there deletes old files"
                + (f"; to make one now: {run_command(series.source)}" if is_open else ""),
                began_at_ns=found.at_ns,
            )
        if (found := series.shrinking) and found.at_ns > since_ns:
            days = limits.backup_protected_s // 86_400
            yield problem(
                f"{ProblemKind.BACKUP_SHRUNK}:{name}:{found.backup_id}",
                ProblemKind.BACKUP_SHRUNK,
                title=f"The backup of {what} has shrunk to less than half",
                cause=f"it went {found.text}; the previous backup, {name}:{found.backup_id}, is kept for {days} days",
                remedy="if data was lost, restore that backup; if this is expected, add shrink-guard=off to --backup",
                began_at_ns=found.at_ns,
            )
        yield from _gone_back(series, since_ns)
        yield from _omissions(series, since_ns)
        unchecked_ns = (series.checked_ns or series.meta.created_at_ns) + limits.backup_unchecked_s * 10**9
        if series.check_error and unchecked_ns <= facts.now_ns and not facts.cluster.is_paused:
            yield problem(
                f"{ProblemKind.BACKUP_UNCHECKED}:{name}",
                ProblemKind.BACKUP_UNCHECKED,
                title=f"Backups of {what} cannot be checked",
                cause=series.check_error,
                began_at_ns=unchecked_ns,
            )


def _gone_back(series: BackupSeries, since_ns: int) -> Iterator[ClusterProblem]:
    """Name the backups with data that the disk has lost, until a restore, or until the user removes the last of them."""
    if found := series.gone_back:
        name, service = f"{series.id}:{found.backup_id}", series.source.service
        restore = advice_command(Advice(AdviceKind.RESTORE_BACKUP, service, source=name), NodeNames(()))
        yield ClusterProblem(
            f"{ProblemKind.BACKUP_NEWER}:{name}",
            ProblemKind.BACKUP_NEWER,
            ProblemSeverity.CRITICAL if found.at_ns > since_ns else ProblemSeverity.ADVICE,
            f"Backups of {source_text(series.source)} have data that its disk lacks",
            f"the server has gone back in time, as when it is started from an earlier image of its disk. {found.text}; "
            f"the last is {name}. They are kept until you remove them",
            f"to get that data back: {restore}; to give it up: covey backup rm {name}",
            began_at_ns=found.at_ns,
            service=service,
        )


def _omissions(series: BackupSeries, since_ns: int) -> Iterator[ClusterProblem]:
    if (found := series.unsaved) and not series.has_ended:
        cause, _, remedy = found.text.rpartition("; ")
        yield ClusterProblem(
            f"{ProblemKind.BACKUP_INCOMPLETE}:{series.id}",
            ProblemKind.BACKUP_INCOMPLETE,
            ProblemSeverity.WARNING,
            f"The backup of {source_text(series.source)} lacks a database",
            f"{cause}. Its other files are saved, and no old backup expires",
            f"{remedy}; then: {run_command(series.source)}",
            began_at_ns=found.at_ns,
            service=series.source.service,
        )
    elif (found := series.warnings) and found.at_ns > since_ns:
        yield ClusterProblem(
            f"{ProblemKind.BACKUP_INCOMPLETE}:{series.id}",
            ProblemKind.BACKUP_INCOMPLETE,
            ProblemSeverity.WARNING,
            f"The backup of {source_text(series.source)} has warnings",
            "a restore may not bring back everything",
            f"to see the warnings: covey backup ls {series.source.service}",
            found.text.replace("\n", ". "),
            found.at_ns,
            service=series.source.service,
        )


def without_series(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the running services that have `--backup` and no dump, but no series either, as they use no local volume.

    Nothing of such a service is saved, and without a series `of_series` would never report that.
    """
    if not facts.cluster.backups.secret_id:
        return
    saved = {each.source.service for each in facts.series}
    for service in facts.view.all(Service):
        if service.name in saved or service.unloaded or service.pending_delete:
            continue
        stable = stable_revision(facts.view, service)
        if stable.spec.backup is None or has_dump(stable.spec):
            continue
        starts = [
            max(each.status.at_ns, stable.meta.created_at_ns)
            for each in facts.view.tasks_of(service.id)
            if each.status.state is TaskState.RUNNING and each.desired_state.wants_up and not each.canary
        ]
        if starts and min(starts) + _SERIES_BEGUN_NS <= facts.now_ns:
            yield ClusterProblem(
                f"backup:{service.id}",
                ProblemKind.BACKUP_OVERDUE,
                ProblemSeverity.WARNING,
                f"No data of {service.name} is backed up",
                "it has --backup, but its tasks use no volume on a node's disk, only on a file server or in memory",
                "give it a --backup-database or --backup-command, or disable its backups: "
                f"covey service update --backup none {service.name}",
                began_at_ns=min(starts),
                service=service.name,
            )


def unloaded_dumps(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the services with tasks that get no clients until a dump is loaded."""
    for service in facts.view.all(Service):
        if service.unloaded and not service.pending_delete:
            found = ClusterProblem(
                f"dump:{service.id}",
                ProblemKind.DUMP_NOT_LOADED,
                ProblemSeverity.CRITICAL,
                f"Service {service.name} accepts no connections",
                "the restore of its dump is under way, has not succeeded, or is due since the cluster was restored",
                f"unless it is under way, run `covey restore {service.name}`; with --plan it only lists the copies, "
                f"also its earlier files. Or keep its current data: covey service start --empty {service.name}",
                service=service.name,
            )
            if facts.now_ns < service.loading_until_ns:
                cause, remedy = "its dump is being loaded", "wait for the restore"
                found = replace(found, severity=ProblemSeverity.ADVICE, cause=cause, remedy=remedy)
            yield found
