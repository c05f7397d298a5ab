"""Returns a stack to an earlier release, in one draft. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from random import Random

from msgspec import Struct
from msgspec.structs import replace

from covey.errors import Conflict, FailedPrecondition, NotFound, Refused
from covey.model.difference import changes
from covey.model.objects import Network, Release, Revision, Service
from covey.model.quantity import counted
from covey.model.specs import ServiceSpec
from covey.model.states import ReleaseKind, ReleaseOutcome
from covey.model.updates.history import same_settings
from covey.model.updates.releases import changed_services, find_release, is_unfit, numbered, undone_by_default
from covey.model.updates.stable_revision import current_revision
from covey.v1.control_pb2 import STACK_ACTION_KEEP, STACK_ACTION_UPDATE
from covey.wording.text import short
from manager.control.services.change_warnings import rollback_warnings
from manager.control.services.changes import claim_endpoint, get_service, roll_back_service
from manager.control.services.kept_protections import kept_by_rollback
from manager.releases.created_services import TakenBack, record_taken, take_back
from manager.releases.last_deploy import deploys_in, released
from manager.releases.records import record_rollback
from manager.releases.rollback_plan import (
    RollbackPlan,
    ServiceRollback,
    find_unrestorable,
    plan_repetition,
    plan_return,
    plan_undo,
    versions_of,
)
from manager.releases.stacks import services_of, stack_history
from manager.store.draft import Draft
from manager.store.lookup import history_of
from manager.store.view import View

from .deploy import DeployedPart, reworded

UNDONE_WITHOUT_RISK_MAX = 2  # a failed deploy and its fix


class RolledBackStack(Struct, frozen=True):
    """What a rollback did; see `RollBackStackResponse` in the API. `risks` are for `check_change`."""

    parts: tuple[DeployedPart, ...]
    warnings: tuple[str, ...]
    notes: tuple[str, ...]
    target: int
    risks: tuple[str, ...] = ()
    skipped: tuple[str, ...] = ()
    risk_code: str = ""


def roll_back_stack(
    draft: Draft,
    stack: str,
    rng: Random,
    now_ns: int,
    author: str = "",
    *,
    to: int = 0,
    last_release: int = 0,
) -> RolledBackStack:
    """Return to release `to`, or undo the last one and the failed ones directly before it.

    `last_release` is the last one that the caller has seen. If an error is raised, the draft must not be committed.
    """
    services = services_of(draft, stack)
    releases = _releases(draft, stack, services, last_release)
    last, undone = releases[-1], [] if to else undone_by_default(releases)
    is_named = to > 0
    if to:
        plan = plan_return(draft, services, releases, find_release(releases, to, stack))
    elif undone:
        plan, to = plan_undo(draft, services, undone), undone[0].number - 1
    else:
        plan, to = plan_repetition(draft, services, last), last.restores
    target = next((each for each in releases if each.number == to), Release())
    parts = [_kept_part(draft, each) for each in plan.already_back]
    other_images = [_other_image_text(each) for each in plan.other_images]
    skipped = tuple(plan.skipped) if is_named or not (plan.services or plan.already_back) else ()
    if not plan.services:
        advice = () if is_named else _advice_on_images(draft, services, releases)
        return RolledBackStack(tuple(parts), tuple(other_images), (*plan.notes, *advice), to, (), skipped)
    of_range = () if _left_nothing(draft, undone) else tuple(_risks_of_range(undone))
    notes = [*_notes_on_range(undone), *plan.notes]
    restored, taken = _write_all(draft, plan, rng, now_ns, author)
    notes += (each.note for each in taken)
    for each, revision in zip(plan.services, restored, strict=True):
        parts.append(_part(draft, each.current, revision))
        notes += (f"Service {each.service.name} {text}" for text in _remarks(each, revision.spec, target))
    warnings = rollback_warnings(
        draft, [each.spec for each in restored], [each.current.spec for each in plan.services]
    )
    warnings += _warnings_on_target(target)
    before = [each.service for each in plan.services]
    record_rollback(draft, releases, before, restores=to, notes=plan.notes, author=author, now_ns=now_ns)
    record_taken(draft, stack, taken)
    opened = (each.risk for each in taken if each.risk)
    risks = (*of_range, *opened, *other_images, *map(_later_image_text, plan.later_images))
    return RolledBackStack(tuple(parts), tuple(warnings), tuple(dict.fromkeys(notes)), to, risks, skipped)


def history_of_stack(view: View, stack: str, services: dict[str, Service]) -> list[Release]:
    """Return the history of a stack with these services. Raises `NotFound` if it has none."""
    if not services:
        raise NotFound(f"there is no stack {stack!r}; `covey stack ls` lists them")
    return stack_history(view, stack, services)


def listed_history(view: View, stack: str) -> list[Release]:
    """Return the history of a stack, with a mark on the releases that can no longer be restored."""
    history = history_of_stack(view, stack, services := services_of(view, stack))
    marked = find_unrestorable(view, services, numbered(history))
    return [replace(each, unrestorable=each.id in marked) for each in history]


def _releases(view: View, stack: str, services: dict[str, Service], last_seen: int) -> list[Release]:
    releases = numbered(history_of_stack(view, stack, services))
    if not releases:
        raise FailedPrecondition(
            f"stack {stack} has no record of its last deploy, which was made by a Docker client or before Covey was "
            "upgraded; roll back its services one by one with `covey service rollback SERVICE`"
        )
    if last_seen and (last := releases[-1]).number != last_seen:
        what = "a rollback" if last.kind is ReleaseKind.ROLLBACK else "a deploy"
        raise Conflict(
            f"{what} has just made release {last.number} of stack {stack}, so nothing was rolled back; see `covey "
            f"stack history {stack}`, and repeat the command"
        )
    return releases


def _advice_on_images(
    view: View, services: Mapping[str, Service], releases: Sequence[Release]
) -> Iterator[str]:
    """Name the rollback that undoes the images which services have got since the last release."""
    last = releases[-1]
    if is_unfit(last) or last.id in find_unrestorable(view, services, releases):
        return
    if names := [each.spec.name for each in plan_return(view, services, releases, last).later_images]:
        yield (
            f"`covey stack rollback --to {last.number} {last.stack}` returns {', '.join(names)} to what release "
            f"{last.number} has deployed"
        )


def _left_nothing(view: View, undone: Sequence[Release]) -> bool:
    """Tell whether nothing of the deploys before the last one has worked, and all of it was undone by then."""
    if not undone or any(each.failed_before for each in undone):
        return False
    found = {e.service_id: e.revision_before if e.changed else e.revision for e in undone[-1].services}
    earlier = [one for each in undone[:-1] for one in changed_services(each)]
    for id, number in {each.service_id: each.revision_before for each in reversed(earlier)}.items():
        history = history_of(view, id)
        first, last = history.get(number), history.get(found.get(id, 0))
        if not (first and last and same_settings(first.spec, last.spec)):
            return False
    return not any(each.outcome is ReleaseOutcome.SUCCEEDED for each in earlier)


def _notes_on_range(undone: Sequence[Release]) -> Iterator[str]:
    if (failed := deploys_in(undone) - 1) > 0:
        yield f"This also undoes {counted(failed, 'deploy')} before the last one, which did not complete"


def _warnings_on_target(target: Release) -> Iterator[str]:
    if is_unfit(target):
        yield f"release {target.number} did not complete when it was made, and its jobs do not run again"


def _risks_of_range(undone: Sequence[Release]) -> Iterator[str]:
    if (count := deploys_in(undone)) > UNDONE_WITHOUT_RISK_MAX:
        stack = undone[0].stack
        yield (
            f"this rollback undoes {count} deploys, because the {count - 1} before the last one did not complete, and "
            f"older code may not fit the data any more; choose a release from `covey stack history {stack}` with "
            f"`covey stack rollback --to RELEASE {stack}`"
        )


def _other_image_text(current: Revision) -> str:
    return f"{_new_image_text(current)}, and this rollback skips it, so it may not fit the other services"


def _later_image_text(current: Revision) -> str:
    return f"{_new_image_text(current)}, and this rollback undoes that too"


def _new_image_text(current: Revision) -> str:
    container = current.spec.task.container
    digest = short(container.image_digest.partition(":")[2])  # its tag may be the same as before
    return f"service {current.spec.name} got the image {container.image} after the last deploy" + (
        digest and f" (digest {digest})"
    )


@contextmanager
def _naming(service: Service) -> Iterator[None]:
    try:
        yield
    except Refused as error:
        remedy = "Nothing was changed; `covey service rollback SERVICE` rolls back a single service"
        raise reworded(error, f"service {service.name}: {error}\n{remedy}") from error


def _write_all(
    draft: Draft, plan: RollbackPlan, rng: Random, now_ns: int, author: str
) -> tuple[list[Revision], list[TakenBack]]:
    """Ports and routes may move among the services, so their claims are checked once all are written."""
    together = {each.name for each in (*(one.service for one in plan.services), *plan.created)}
    restored = [_write(draft, each, together, rng, now_ns, author) for each in plan.services]
    taken = take_back(draft, plan, rng, author)
    for each in plan.services:
        with _naming(each.service):
            spec = current_revision(draft, get_service(draft, each.service.id)).spec
            claim_endpoint(draft, spec, each.current.spec)
    return restored, taken


def _write(
    draft: Draft, wanted: ServiceRollback, together: set[str], rng: Random, now_ns: int, author: str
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
    return current_revision(draft, get_service(draft, service.id))


def _kept_part(view: View, service: Service) -> DeployedPart:
    restores = current_revision(view, service).restores
    return DeployedPart(STACK_ACTION_KEEP, "service", service.id, service.name, restores=restores)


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


def _remarks(wanted: ServiceRollback, restored: ServiceSpec, target: Release) -> Iterator[str]:
    """Say where a service differs from the release, and which secrets and configs go back. Each text follows its name."""
    got = released(wanted.target)
    listed = next((each for each in target.services if each.service_id == got.service_id), got)
    if wanted.target.number != wanted.asked:
        yield "goes back further, because the version that it had then was never rolled out"
    elif (listed.image, listed.image_digest) != (got.image, got.image_digest):
        yield f"goes back to the image {got.image}, which it got after release {target.number}"
    has, had = versions_of(wanted.current.spec), versions_of(wanted.target.spec)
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
    yield from kept_by_rollback(restored, wanted.target.spec)
