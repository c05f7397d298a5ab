"""Tells commands what a rewind of data means for other services, and stores their `--no-restart`."""

from collections.abc import Iterable, Sequence
from functools import cache, partial

from msgspec.structs import replace

from covey.model.data_reports import awaited_data
from covey.model.objects import Binding, DataRewind, Service
from covey.model.rewinds import RewindStatus
from covey.model.stacks import stack_of
from covey.model.updates.stable_revision import stable_revision
from manager.orchestrator.dependents import all_serve, find_dependents, slot_tasks, started_tasks
from manager.releases.stacks import services_of
from manager.store.draft import Draft
from manager.store.view import BY_BOUND, BY_NAME, BY_SERVICE, BY_VOLUME, View
from manager.volumes.restores import restoring_volumes
from manager.volumes.rewinds import writers_of


def list_rewinds(view: View, services: Sequence[str], volumes: Sequence[str]) -> list[RewindStatus]:
    """Describe these services, those that share a volume with one, and those that write to these volumes."""
    ids = {each.volume_id for name in services for each in view.find(Binding, BY_SERVICE, name)}
    bindings = [each for id in ids for each in view.find(Binding, BY_BOUND, id)]
    bindings += [each for name in volumes for each in view.find(Binding, BY_VOLUME, name)]
    names = {*services, *(user.service for each in bindings for user in each.users if user.target)}
    names |= {each.name for volume in volumes for each in writers_of(view, volume)}
    running_in, found = cache(partial(_running_in, view)), list[RewindStatus]()
    for service in _named(view, names):
        spec, rewind = stable_revision(view, service).spec, service.rewind or DataRewind()
        if not (spec.mode.kind.job or spec.one_off):
            dependents = tuple(find_dependents(view, service, spared=False))
            # One that had no task when the others were restarted has started afresh, and is no mere neighbour.
            related = {service.name, *(each.service for each in dependents)}
            related |= _depended_on(view, service)
            found.append(
                RewindStatus(
                    service.name,
                    rewind,
                    dependents,
                    tuple(each for each in running_in(stack_of(spec.labels)) if each not in related),
                    is_starting=bool(rewind.slots) and _is_starting(view, service, rewind.slots),
                    serves=all_serve(view, service),
                )
            )
    return found


def spare_dependents(draft: Draft, names: Iterable[str], *, spares: bool) -> None:
    """Store whether the next rewind of these services, or the one that is due, leaves their dependents alone."""
    for service in _named(draft, names):
        if (rewind := service.rewind or DataRewind()).spares_dependents != spares:
            draft.put(replace(service, rewind=replace(rewind, spares_dependents=spares)))


def _named(view: View, names: Iterable[str]) -> list[Service]:
    found = {each.name: each for name in names for each in view.find(Service, BY_NAME, name)}
    return [found[name] for name in sorted(found)]


def _depended_on(view: View, service: Service) -> set[str]:
    """Name the services that one depends on, also through others. They remember nothing of its data."""
    found, queue = set[str](), [service]
    for each in queue:  # the loop appends to it
        new = {one.service for one in stable_revision(view, each).spec.depends_on} - found
        found |= new
        queue += _named(view, new)
    return found


def _running_in(view: View, stack: str) -> list[str]:
    services = services_of(view, stack).values() if stack else ()
    running = (each for each in services if started_tasks(view, each))
    return sorted(each.name for each in running if not stable_revision(view, each).spec.mode.kind.job)


def _is_starting(view: View, service: Service, slots: Sequence[int]) -> bool:
    if service.stopped or service.awaited or service.unloaded or restoring_volumes(view, service):
        return False
    found = slot_tasks(view, service, slots)
    tasks = (task for some in found for task in some)
    return bool(found) and not any(
        awaited_data(e) or e.silence or (e.status.err and not e.node_id) for e in tasks
    )
