"""The problems of services that run, but not on the files that their users expect."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from covey.derived.copy_advice import better_left, newer_than_backup, unused_restore
from covey.derived.database_servers import database_server
from covey.derived.lost_data import open_losses, replace_command
from covey.derived.replica_copies import ReplicaCopies, common_mounts, left_words, replica_copies
from covey.derived.split_volumes import MountingService, Split, find_splits, may_split, split_words
from covey.model.names import listed
from covey.model.node_names import NodeNames
from covey.model.objects import MountedStorage, Node, Service, Storage, Task, VolumeLocation
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.model.quantity import age
from covey.model.storage import storage_at, storage_of, storage_text
from covey.model.updates.stable_revision import current_revision, stable_revision
from covey.model.volume_sharing import SEPARATE, SHARED
from covey.model.volumes import volume_name

from .facts import ProblemFacts


def split_files(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find split databases, split shared files, and the copies that scaling down has left.

    All of one volume have one key, so that the problem lasts while replicas stop, start or go.
    """
    specs = ((each, stable_revision(facts.view, each).spec) for each in facts.view.all(Service))
    with_mounts = [(s, spec) for s, spec in specs if spec.task.container.mounts and not s.pending_delete]
    if not with_mounts:
        return
    volumes = defaultdict[str, list[VolumeLocation]](list)
    for copy in facts.view.all(VolumeLocation):
        volumes[copy.name].append(copy)
    users = [MountingService(s, spec, facts.view.tasks_of(s.id)) for s, spec in with_mounts]
    shared = {name for name, copies in volumes.items() if any(each.shared for each in copies)}
    splits = {e.storage: e for e in find_splits((u for u in users if may_split(u.service, u.spec)), shared)}
    left = dict[Storage, tuple[str, Sequence[VolumeLocation]]]()
    for user in users:
        for mount, claimed, idle in _claimed_copies(facts, user, volumes):
            storage = storage_of(mount, mount.source) or Storage(volume=mount.source)
            is_shared = user.spec.task.placement.volume_sharing == SHARED
            # A replica that still waits for a lost node is about to follow the others.
            in_use = [e for e in claimed if not (e.node_id in facts.down and (is_shared or e.restored_on))]
            if len(in_use) > 1 and not mount.read_only:
                server = database_server(user.spec, user.tasks)
                nodes = frozenset(each.node_id for each in in_use)
                splits.setdefault(
                    storage, Split(storage, (user,), nodes, bool(server and mount in server.mounts))
                )
            if idle:
                left[storage] = user.service.name, idle
    yield from (
        _scaled_down(facts, storage, *each) for storage, each in left.items() if storage not in splits
    )
    for storage, split in splits.items():
        name, names = split.users[0].service.name, NodeNames(facts.nodes)
        cause, remedy = split_words(split, names)
        if storage in left:
            cause += f"; no task mounts what is on {left_words(*left[storage], names)[0]}"
        yield ClusterProblem(
            f"split:{storage_text(storage)}",
            ProblemKind.DATA_SPLIT,
            ProblemSeverity.CRITICAL if split.is_database else ProblemSeverity.WARNING,
            f"{name}: its database is split" if split.is_database else f"{name}: its shared files are split",
            cause,
            remedy,
            service=name,
        )


def _claimed_copies(
    facts: ProblemFacts, user: MountingService, volumes: Mapping[str, Sequence[VolumeLocation]]
) -> Iterator[ReplicaCopies]:
    """Sort the copies of a service. Without replicas it only pauses, so all of its slots still count."""
    spec, first = user.spec, Task(service_id=user.service.id)
    own = {e.source: volumes.get(volume_name(e, spec, first, Node()), ()) for e in common_mounts(spec)}
    if spec.one_off is not None or all(len(each) < 2 for each in own.values()):
        return iter(())
    slots = {*range(1, spec.mode.replicas + 1), *(t.slot for t in user.tasks if t.desired_state.wants_up)}
    every = {claim.slot for copies in own.values() for each in copies for claim in each.claims}
    return replica_copies(facts.view, spec, own, slots if spec.mode.replicas else every)


def _scaled_down(
    facts: ProblemFacts, storage: Storage, service: str, left: Sequence[VolumeLocation]
) -> ClusterProblem:
    nodes, remedy = left_words(service, left, NodeNames(facts.nodes))
    return ClusterProblem(
        f"split:{storage_text(storage)}",
        ProblemKind.DATA_LEFT,
        ProblemSeverity.WARNING,
        f"{service}: scaling down has left files behind",
        f"no task mounts what replicas of {service} wrote to volume {left[0].name} on {nodes}",
        remedy,
        service=service,
    )


def leavers(facts: ProblemFacts) -> Iterator[tuple[Service, VolumeLocation]]:
    """Yield each service that went on without a copy that still exists, other than by a restore, with that copy."""
    left = [each for each in facts.view.all(VolumeLocation) if each.left_by]
    left = [each for each in left if not each.restored_on or unused_restore(facts.view, each)]
    services = (
        {each.name: each for each in facts.view.all(Service) if not each.pending_delete} if left else {}
    )
    for copy in left:
        for service in filter(None, map(services.get, copy.left_by)):
            if current_revision(facts.view, service).spec.task.placement.volume_sharing != SEPARATE:
                yield service, copy


def left_copies(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Report the `leavers`."""
    left = list(leavers(facts))
    for service, copy in left:
        names = NodeNames(facts.nodes)
        node = names.typed(copy.node_id)
        volumes = sorted(e.name for s, e in left if (s.id, e.node_id) == (service.id, copy.node_id))
        yield ClusterProblem(
            f"data-left:{service.name}",
            ProblemKind.DATA_LEFT,
            ProblemSeverity.WARNING,
            f"{service.name}: started without its data",
            f"{service.name} has left its earlier data in volume {listed(volumes)} on node "
            + names.shown(copy.node_id)
            + better_left(facts.copies, copy.name, copy.node_id),
            f"to switch back: `covey volume use {copy.name} --node {node}`; to give it up: `covey volume rm "
            f"--force --node {node} {' '.join(volumes)}`",
            caused_by=facts.outage_of([copy.node_id]),
            service=service.name,
        )


def left_backups(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the services that went on without their data on a lost node, although it has a backup."""
    for service in facts.view.all(Service):
        if service.lost_data and not service.pending_delete and (losses := open_losses(facts.view, service)):
            name, loss = service.name, losses[0]
            back = (
                f"if you can start {loss.node_name} again, its copy is newer; else "
                if loss.node_id in facts.down
                else ""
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
