"""Rolls back the services that the last deploy of a stack has changed, in one draft. Pure."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from random import Random

from msgspec import Struct
from msgspec.structs import replace

from covey.derived.database_servers import database_server
from covey.derived.stable_revision import current_revision
from covey.errors import FailedPrecondition, NotFound, Refused
from covey.model.access import access_of
from covey.model.dependencies import run_once
from covey.model.difference import changes
from covey.model.history import based_on, deployed_revision, last_served, same_image, same_settings
from covey.model.objects import LastDeploy, Network, Revision, Service, Task
from covey.model.quantity import counted
from covey.model.specs import ServiceSpec, files_of
from covey.model.states import RestartCondition, TaskState
from covey.v1.control_pb2 import STACK_ACTION_KEEP, STACK_ACTION_UPDATE
from manager.control.services.change_warnings import rollback_warnings
from manager.control.services.changes import claim_endpoint, get_service, roll_back_service
from manager.orchestrator.revision_files import with_versions
from manager.store.draft import Draft
from manager.store.view import BY_SERVICE, View

from .deploy import DeployedPart, reworded, services_of
from .last_deploy import history_of


class RolledBackStack(Struct, frozen=True):
    """What a rollback did; see `RollBackStackResponse` in the API."""

    parts: tuple[DeployedPart, ...]
    warnings: tuple[str, ...]
    notes: tuple[str, ...]


class _Rollback(Struct, frozen=True):
    """The rollback of one service. `rotated` has the versions of the files that were updated after the deploy."""

    service: Service
    record: LastDeploy
    current: Revision
    target: Revision
    with_replicas: bool
    rotated: Mapping[str, int]


def roll_back_stack(draft: Draft, stack: str, rng: Random, now_ns: int, author: str = "") -> RolledBackStack:
    """Roll back the last deploy. If a service is refused, an error is raised, and the draft must not be committed."""
    services = services_of(draft, stack)
    last = _last_deploy(stack, services)
    jobs = run_once([current_revision(draft, each).spec for each in services.values()])
    wanted, parts, notes = list[_Rollback](), list[DeployedPart](), list[str]()
    for name, service in sorted(services.items()):
        if (record := service.last_deploy) is None or record.number != last.number or not record.changed:
            continue
        found = _find_rollback(draft, service, record, is_job=name in jobs)
        if found is None:
            parts.append(
                DeployedPart(
                    STACK_ACTION_KEEP,
                    "service",
                    service.id,
                    name,
                    restores=current_revision(draft, service).restores,
                )
            )
        elif isinstance(found, str):
            notes.append(f"Skipped {name}: {found}")
        else:
            wanted.append(found)
    if last.failed_before and wanted:
        deploys = counted(last.failed_before, "deploy")
        notes.insert(0, f"This also undoes {deploys} before the last one, which did not complete")
    if last.pruned:
        notes.append(
            f"Skipped {', '.join(last.pruned)}: pruned by the deploy; to undo that, deploy the earlier files"
        )
    together = {each.service.name for each in wanted}
    restored = [_write(draft, each, together, rng, now_ns, author) for each in wanted]
    for each, revision in zip(wanted, restored, strict=True):
        with _naming(each.service):
            claim_endpoint(draft, revision.spec, each.current.spec)
        parts.append(_part(draft, each.current, revision))
        notes += (f"Service {each.service.name} {text}" for text in _remarks(each, revision.spec))
    warnings = rollback_warnings(
        draft, [each.spec for each in restored], [each.current.spec for each in wanted]
    )
    return RolledBackStack(tuple(parts), tuple(warnings), tuple(dict.fromkeys(notes)))


def _last_deploy(stack: str, services: Mapping[str, Service]) -> LastDeploy:
    if not services:
        raise NotFound(f"there is no stack {stack!r}; `covey stack ls` lists them")
    records = [each.last_deploy for each in services.values() if each.last_deploy]
    if not records:
        raise FailedPrecondition(
            f"stack {stack} has no record of its last deploy, which was made by a Docker client or before Covey was "
            "upgraded; roll back its services one by one with `covey service rollback SERVICE`"
        )
    return max(records, key=lambda each: each.number)


def _find_rollback(
    view: View, service: Service, record: LastDeploy, *, is_job: bool
) -> _Rollback | str | None:
    """Return how to roll back a service that the deploy has changed, or why it is skipped. None: it is back already."""
    history = history_of(view, service)
    current, deployed = current_revision(view, service), deployed_revision(history.values())
    if record.rolled_back:
        return None
    if not record.revision_before:
        if deployed is not None and not is_job and not same_settings(current.spec, deployed.spec):
            undo = f"`covey service rollback {service.name}` undoes its last update"
            return f"it was changed after the deploy that created it; {undo}"
        return f"the deploy created it; `covey service rm {service.name}` removes it"
    before = history.get(record.revision_before)
    target = before and last_served(before, history.values())
    if is_job:
        return (
            "it is a job, and a rollback would run its old version again; its changes to data are not undone"
        )
    if deployed is None or before is None or target is None:
        return f"no earlier revision of it was rolled out; see `covey service history {service.name}`"
    by_hand = f"`covey service rollback --to {target.number} {service.name}`"
    if (number := based_on(current, history)) > before.number:
        deployed = history[number]  # an automatic rollback may have returned to an earlier failed deploy
    rotated = _newer_versions(current.spec, deployed.spec)
    scaled_by_deploy = before.spec.mode != deployed.spec.mode == current.spec.mode
    is_as_deployed = same_settings(current.spec, with_versions(deployed.spec, rotated))
    has_more_to_undo = is_as_deployed and (scaled_by_deploy or service.hold or service.trial)
    if current.restores == target.number or (
        same_settings(current.spec, target.spec) and not has_more_to_undo
    ):
        return None
    if _ran_to_completion(view, target):
        return f"it ran to completion before the deploy, as a migration does; to run that version again, use {by_hand}"
    if not is_as_deployed:
        return f"it was changed after the deploy; {by_hand} undoes both changes"
    if not same_image(current.spec, target.spec) and any(
        database_server(each.spec, view.find(Task, BY_SERVICE, service.id)) for each in (current, target)
    ):
        return (
            f"it is a database, and its earlier image {target.spec.task.container.image} may "
            f"be unable to read the data any more; if it can, run {by_hand}"
        )
    rotated = _rotated_between(history, before.number, deployed.number) | rotated
    return _Rollback(service, record, current, target, scaled_by_deploy and service.trial is None, rotated)


def _ran_to_completion(view: View, revision: Revision) -> bool:
    """Recognize a migration that a Compose file has as a service without restarts. A server may have exited once, too."""
    if revision.spec.schedule or revision.spec.task.restart.condition is RestartCondition.ANY:
        return False
    if revision.spec.endpoint.ports:
        return False
    tasks = (
        task for task in view.find(Task, BY_SERVICE, revision.service_id) if task.revision_id == revision.id
    )
    last = max(
        tasks, key=lambda task: (task.status.state is TaskState.RUNNING, task.status.at_ns), default=None
    )
    return last is not None and last.status.state is TaskState.COMPLETE


def _versions(spec: ServiceSpec) -> dict[str, int]:
    return {each.file: each.version for each in files_of(spec)}


def _newer_versions(spec: ServiceSpec, earlier: ServiceSpec) -> dict[str, int]:
    had = _versions(earlier)
    return {file: version for file, version in _versions(spec).items() if version > had.get(file, version)}


def _rotated_between(history: Mapping[int, Revision], first: int, last: int) -> dict[str, int]:
    """Return the versions of the files that were updated by hand between two revisions."""
    rotated = dict[str, int]()
    for number, each in sorted(history.items()):
        if first < number < last and number - 1 in history and not (each.deploy or each.restores):
            rotated |= _newer_versions(each.spec, history[number - 1].spec)
    return rotated


@contextmanager
def _naming(service: Service) -> Iterator[None]:
    try:
        yield
    except Refused as error:
        remedy = "Nothing was changed; `covey service rollback SERVICE` rolls back a single service"
        raise reworded(error, f"service {service.name}: {error}\n{remedy}") from error


def _write(
    draft: Draft, wanted: _Rollback, together: set[str], rng: Random, now_ns: int, author: str
) -> Revision:
    with _naming(service := wanted.service):
        roll_back_service(
            draft,
            service.id,
            service.meta.version,
            wanted.target.number,
            rng,
            now_ns=now_ns,
            author=author,
            together=together,
            with_replicas=wanted.with_replicas,
            automatic=True,
            versions=wanted.rotated,
        )
    service = replace(get_service(draft, service.id), last_deploy=replace(wanted.record, rolled_back=True))
    draft.put(service)
    return current_revision(draft, service)


def _part(view: View, before: Revision, after: Revision) -> DeployedPart:
    networks = {network.id: network.spec.name for network in view.all(Network)}
    return DeployedPart(
        STACK_ACTION_UPDATE,
        "service",
        after.service_id,
        after.spec.name,
        tuple(changes(before.spec, after.spec, networks)),
        replaces_tasks=after.restart_generation != before.restart_generation,
        revision_before=before.number,
        restores=after.restores,
    )


def _remarks(wanted: _Rollback, restored: ServiceSpec) -> Iterator[str]:
    """Name the secrets and configs that go back, and what does not. Each text follows the name of the service."""
    if wanted.target.number != wanted.record.revision_before:
        yield f"skips revision {wanted.record.revision_before}, which was never rolled out"
    has, had = _versions(wanted.current.spec), _versions(wanted.target.spec)
    container = restored.task.container
    for noun, references in (("secret", container.secrets), ("config", container.configs)):
        for each in references:
            if each.version != had[each.file]:
                why = (
                    "it was updated after the deploy"
                    if each.file in wanted.rotated
                    else "the earlier one was revoked"
                )
                yield f"uses version {each.version} of {noun} {each.name}, because {why}"
            elif each.version != has.get(each.file):
                yield f"goes back to version {each.version} of {noun} {each.name}"
    if access_of(restored) != access_of(wanted.target.spec):
        yield "keeps its newer access restrictions"
