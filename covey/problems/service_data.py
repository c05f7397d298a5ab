"""The problems of services that run, but not on the files that their users expect."""

from collections.abc import Iterator

from covey.derived.copy_advice import better_left, newer_than_backup
from covey.derived.lost_data import open_losses, replace_command
from covey.derived.split_volumes import MountingService, find_splits, may_split, split_words
from covey.derived.stable_revision import current_revision, stable_revision
from covey.model.objects import MountedStorage, Service, VolumeLocation
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.model.quantity import age
from covey.model.storage import storage_at, storage_text
from covey.model.volume_doubts import NodeNames
from covey.model.volume_sharing import SEPARATE

from .facts import ProblemFacts


def split_files(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find split databases and split shared files. Only the tasks of services with mounts are read."""
    specs = ((each, stable_revision(facts.view, each).spec) for each in facts.view.all(Service))
    users = [MountingService(s, spec, facts.view.tasks_of(s.id)) for s, spec in specs if may_split(s, spec)]
    shared = {each.name for each in facts.view.all(VolumeLocation) if each.shared} if users else set[str]()
    for split in find_splits(users, shared):
        name, files = split.users[0].service.name, storage_text(split.storage)
        yield ClusterProblem(
            f"split:{files}",
            ProblemKind.DATA_SPLIT,
            ProblemSeverity.CRITICAL if split.is_database else ProblemSeverity.WARNING,
            f"{name}: its database is split" if split.is_database else f"{name}: its shared files are split",
            *split_words(split, NodeNames(facts.nodes)),
            service=name,
        )


def left_copies(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the services that went on without a copy that still exists, other than by a restore."""
    left = [each for each in facts.view.all(VolumeLocation) if each.left_by and not each.restored_on]
    services = (
        {each.name: each for each in facts.view.all(Service) if not each.pending_delete} if left else {}
    )
    for copy in left:
        for service in filter(None, map(services.get, copy.left_by)):
            if current_revision(facts.view, service).spec.task.placement.volume_sharing == SEPARATE:
                continue
            names = NodeNames(facts.nodes)
            node = names.typed(copy.node_id)
            yield ClusterProblem(
                f"data-left:{service.name}",
                ProblemKind.DATA_LEFT,
                ProblemSeverity.WARNING,
                f"{service.name}: started without its data",
                f"{service.name} has left its earlier data in volume {copy.name} on node {names.shown(copy.node_id)}"
                + better_left(facts.copies, copy.name, copy.node_id),
                f"to switch back: `covey volume use {copy.name} --node {node}`; to give it up: `covey volume rm "
                f"--force --node {node} {copy.name}`",
                caused_by=facts.outage_of([copy.node_id]),
                service=service.name,
            )


def left_backups(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the services that went on without their data on a lost node, although it has a backup."""
    for service in facts.view.all(Service):
        if service.lost_data and not service.pending_delete and (losses := open_losses(facts.view, service)):
            name, loss = service.name, losses[0]
            back = f"if you can start {loss.node_name} again, its copy is newer; else " * (
                loss.node_id in facts.down
            )
            yield ClusterProblem(
                f"data-left:{name}",
                ProblemKind.DATA_LEFT,
                ProblemSeverity.WARNING,
                f"{name}: started without its data",
                f"{name}.{loss.slot} lacks the data that it had on node {loss.node_name}; its backup is from "
                f"{age((facts.now_ns - loss.backup_at_ns) / 1e9)} ago{newer_than_backup(facts.copies, loss)}",
                f"{back}`{replace_command(facts.view, service, loss)}` restores it in place of the present data; to go "
                f"on without it: `covey service update --accept-risk {name}`",
                caused_by=facts.outage_of([loss.node_id]),
                service=name,
            )


def left_mounts(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the services that a change of mounts has taken off their data, until somebody undoes or accepts that."""
    for service in facts.view.all(Service):
        left = [each for each in service.left_files if _is_left(facts, service, each)]
        if left and not service.pending_delete:
            name = service.name
            places = "; ".join(f"{storage_text(each.storage)}, which was at {each.path}" for each in left)
            yield ClusterProblem(
                f"mounts-left:{name}",
                ProblemKind.DATA_LEFT,
                ProblemSeverity.WARNING,
                f"{name}: no longer mounts its data",
                f"{name} has left its earlier data in {places}",
                f"to go back, deploy or update it with the earlier mounts (`covey service history {name}`) and "
                f"--accept-risk; to stay as it is: `covey service update --accept-risk {name}`",
                service=name,
            )


def _is_left(facts: ProblemFacts, service: Service, left: MountedStorage) -> bool:
    """Tell whether the files still exist, and the service has not returned to them."""
    volume = left.storage.volume
    if storage_at(current_revision(facts.view, service).spec, left.path) == left.storage:
        return False
    return not volume or "{{" in volume or any(each.name == volume for each in facts.view.all(VolumeLocation))
