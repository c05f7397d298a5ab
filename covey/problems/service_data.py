"""The problems of services that run, but not on the files that their users expect."""

import shlex
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence

from covey.derived.bindings import bound_slots
from covey.derived.database_servers import database_server
from covey.derived.lost_data import is_member, is_scaled_away
from covey.derived.split_volumes import MountingService, Split, find_splits, may_split, split_words
from covey.model.binding_owners import is_of_node, owning_service, owning_slot, services_of
from covey.model.names import listed
from covey.model.objects import Advice, Binding, Service, Storage, Volume
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.model.states import AdviceKind, VolumeFault
from covey.model.storage import storage_of, storage_text
from covey.model.updates.stable_revision import current_revision, stable_revision
from covey.model.volume_sharing import SEPARATE
from covey.model.volume_states import has_directory
from covey.model.volumes import ANONYMOUS_LABEL, is_folder, local_mounts
from covey.wording.advice import advice_command
from covey.wording.ways_back import ways_text

from .facts import ProblemFacts


def split_files(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find split databases, split shared files, and the volumes that scaling a split service down has left.

    All of one name have one key, so that the problem lasts while replicas stop, start or go.
    """
    specs = ((each, stable_revision(facts.view, each).spec) for each in facts.view.all(Service))
    users = [
        MountingService(service, spec, facts.view.tasks_of(service.id))
        for service, spec in specs
        if spec.task.container.mounts and not service.pending_delete
    ]
    remote = {each.name for each in facts.view.all(Volume) if each.is_remote} if users else set[str]()
    splits = {e.storage: e for e in find_splits((u for u in users if may_split(u.service, u.spec)), remote)}
    left = dict[Storage, ClusterProblem]()
    for split, idle in _split_slots(facts, users):
        if len(split.node_ids) > 1:
            splits.setdefault(split.storage, split)
        if idle:
            left[split.storage] = _scaled_down(facts, split, idle)
    yield from (problem for storage, problem in left.items() if storage not in splits)
    for storage, split in splits.items():
        name = split.users[0].service.name
        cause, remedy = split_words(split, facts.copies.node_names)
        yield ClusterProblem(
            f"split:{storage_text(storage)}",
            ProblemKind.DATA_SPLIT,
            ProblemSeverity.CRITICAL if split.is_database else ProblemSeverity.WARNING,
            f"{name}: its database is split" if split.is_database else f"{name}: its shared files are split",
            f"{cause}; {left[storage].cause}" if storage in left else cause,
            remedy,
            service=name,
        )


def _split_slots(
    facts: ProblemFacts, users: Sequence[MountingService]
) -> Iterator[tuple[Split, list[Volume]]]:
    """Yield the volumes that the slots of a service have of one name, and those that only slots beyond its scale have."""
    bound, by_name = defaultdict[tuple[str, str], list[Binding]](list), {e.service.name: e for e in users}
    for each in facts.view.all(Binding) if users else ():
        if owning_slot(each) is not None and owning_service(each) in by_name:
            bound[owning_service(each), each.name].append(each)
    for (service, name), bindings in bound.items():
        user, present, idle = by_name[service], dict[str, Volume](), dict[str, Volume]()
        mount = next((e for e in local_mounts(user.spec) if e.source == name and not e.read_only), None)
        if (
            mount is None
            or ANONYMOUS_LABEL in mount.labels
            or user.spec.task.placement.volume_sharing == SEPARATE
        ):
            continue
        for each in bindings:
            if (
                (volume := facts.view.get(Volume, each.volume_id))
                and volume.is_written
                and has_directory(volume)
            ):
                is_paused = not user.spec.mode.replicas  # then all of its slots still count
                is_idle = not is_paused and is_scaled_away(facts.view, user.service, owning_slot(each) or 0)
                (idle if is_idle else present)[volume.home] = volume
        server, storage = database_server(user.spec, user.tasks), storage_of(mount, name) or Storage(name)
        split = Split(storage, (user,), frozenset(present), bool(server and mount in server.mounts))
        yield split, [volume for home, volume in sorted(idle.items()) if home not in present]


def _scaled_down(facts: ProblemFacts, split: Split, left: Sequence[Volume]) -> ClusterProblem:
    names, service, name = facts.copies.node_names, split.users[0].service.name, left[0].name
    node_id = left[0].home if len(left) == 1 else ""
    node = names.typed(node_id) if node_id else "NODE"
    remove = advice_command(Advice(AdviceKind.REMOVE, volume=name, node_id=node_id), names)
    return ClusterProblem(
        f"split:{storage_text(split.storage)}",
        ProblemKind.DATA_LEFT,
        ProblemSeverity.WARNING,
        f"{service}: scaling down has left files behind",
        f"no task mounts what replicas of {service} wrote to volume {name} on node "
        + listed(sorted(names.shown(each.home) for each in left)),
        f"save those files (`covey volume backup --node {node} {name} > {shlex.quote(f'{name}-{node}.tar')}`), put back "
        f"what you need (`covey cp -a`), and then remove the copy (`{remove}`). If separate copies are intended: "
        f"`{advice_command(Advice(AdviceKind.DECLARE_SEPARATE, service), names)}`",
        service=service,
    )


def leavers(facts: ProblemFacts) -> Iterator[tuple[Service, Volume]]:
    """Yield each service that was started empty, with the volume that it has left.

    A replica with files of its own is meant to, and a member gets its data from the others, if any has it.
    """
    left = [each for each in facts.view.all(Binding) if each.replaced_id and not is_of_node(each)]
    services = {e.name: e for e in facts.view.all(Service) if not e.pending_delete} if left else {}
    emptied = Counter(name for each in left for name in services_of(each))
    for binding in left:
        volume = facts.view.get(Volume, binding.replaced_id)
        for service in filter(None, map(services.get, sorted(services_of(binding)))):
            spec = current_revision(facts.view, service).spec
            has_others = is_member(spec) and emptied[service.name] < spec.mode.replicas
            is_mounted = any(
                each.service.id == service.id for each in bound_slots(facts.copies.view, binding)
            )
            if volume and is_mounted and spec.task.placement.volume_sharing != SEPARATE and not has_others:
                yield service, volume


def left_data(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Report the `leavers`, until they have their data again or somebody accepts the loss."""
    by_service = defaultdict[str, dict[str, Volume]](dict)
    for service, volume in leavers(facts):
        by_service[service.name][volume.name] = volume
    for name, left in by_service.items():
        first = min(left.values(), key=lambda each: (is_folder(each.name), each.name))
        back = ways_text(facts.copies, first)
        if is_folder(first.name) and first.fault is not VolumeFault.NODE_REMOVED:
            back = f"give it the constraint node.hostname=={first.home_name}"
        if not back and all(each.fault is VolumeFault.NODE_REMOVED for each in left.values()):
            continue  # the removal has given it up, and nothing is left to decide
        yield ClusterProblem(
            f"data-left:{name}",
            ProblemKind.DATA_LEFT,
            ProblemSeverity.WARNING,
            f"{name}: started without its data",
            f"{name} lacks the data that it had in {'folder' if is_folder(first.name) else 'volume'} "
            f"{listed(sorted(left))} on node {first.home_name}",
            (back and f"to get it back: {back}; ")
            + f"to go on without it: `covey service update --accept-risk {name}`",
            caused_by=facts.outage_of([first.home]),
            service=name,
        )
