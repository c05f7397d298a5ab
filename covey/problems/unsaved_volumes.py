"""The problem of an upgraded cluster: earlier releases did not store `none`, so nobody knows which volumes to save."""

from collections.abc import Iterator

from covey.backups.dumped_files import saved_mounts
from covey.derived.default_backups import has_data_to_save
from covey.model.backup_schedules import is_undecided, takes_default
from covey.model.names import listed
from covey.model.objects import Service
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.model.updates.stable_revision import stable_revision
from covey.model.volumes import writes_files

from .facts import ProblemFacts


def without_decision(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Name in one problem the services whose data only the default schedule would save."""
    if not is_undecided(facts.cluster):
        return
    services = (each for each in facts.view.all(Service) if not each.pending_delete)
    specs = [(each, stable_revision(facts.view, each).spec) for each in services]
    saved, names = {e.source for _, spec in specs if spec.backup for e in saved_mounts(spec)}, list[str]()
    for service, spec in specs:
        if not (writes_files(spec) and takes_default(spec)):
            continue
        tasks, sources = facts.view.tasks_of(service.id), {each.source for each in saved_mounts(spec)}
        if has_data_to_save(spec, tasks) and (sources - saved or not sources):
            names.append(service.name)
    if names:
        yield ClusterProblem(
            ProblemKind.BACKUP_UNDECIDED,
            ProblemKind.BACKUP_UNDECIDED,
            ProblemSeverity.WARNING,
            "Some volumes have no backups",
            f"nothing saves the data of {listed(sorted(names))}; `covey backup destination` shows its size",
            "to save it nightly: covey cluster update --volume-backup default; to decline: --volume-backup none",
        )
