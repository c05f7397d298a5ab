"""`Service.last_deploy`: the record of a stack's last deploy, which release 0.6.0 keeps on each of its services.

Deploys still write it, as a summary of what a rollback would undo: commands read it, and it keeps the revisions of a
rollback from being deleted.
"""

from collections.abc import Collection, Iterable, Sequence

from msgspec.structs import replace

from covey.model.objects import LastDeploy, Release, ReleasedService, Revision, Service
from covey.model.states import ReleaseKind, ReleaseOutcome
from covey.model.updates.history import deployed_revision
from covey.model.updates.releases import revision_before
from covey.model.updates.stable_revision import current_revision
from manager.store.draft import Draft
from manager.store.lookup import history_of
from manager.store.view import View

PRUNED_NAMES_MAX = 20  # every service of the stack stores them


def write_summary(draft: Draft, services: Iterable[Service], undone: Sequence[Release]) -> None:
    """Store in each service of a stack what a rollback of these releases would undo."""
    pruned = list(dict.fromkeys(name for release in undone for name in release.pruned))
    if len(pruned) > PRUNED_NAMES_MAX:
        pruned[PRUNED_NAMES_MAX:] = ["and more"]
    shared = LastDeploy(undone[-1].number, pruned=tuple(pruned), failed_before=deploys_in(undone) - 1)
    for each in services:
        number = revision_before(undone, history_of(draft, each.id))
        record = replace(shared, changed=number is not None, revision_before=number or 0)
        draft.put(replace(each, last_deploy=record))


def deploys_in(releases: Iterable[Release]) -> int:
    """Count the deploys that these releases stand for."""
    return sum(1 + each.failed_before for each in releases)


def as_releases(view: View, stack: str, services: Collection[Service]) -> list[Release]:
    """Return the records of a stack's services as releases: the one before the deploy, the deploy, and its rollback."""
    records = [each.last_deploy for each in services if each.last_deploy]
    if not records:
        return []
    last = max(records, key=lambda each: each.number)
    before, deployed, restored = list[ReleasedService](), list[ReleasedService](), list[ReleasedService]()
    made, rolled_back = list[Revision](), list[Revision]()
    for service in sorted(services, key=lambda each: each.name):
        history = history_of(view, service.id)
        record, current = service.last_deploy or LastDeploy(), current_revision(view, service)
        revision = deployed_revision(history.values()) or current
        entry, first = released(revision), history.get(revision.number)
        if record.changed and record.number == last.number:
            entry = replace(entry, changed=True, revision_before=record.revision_before)
            first = history.get(record.revision_before)
            made.append(revision)
        before += [released(first)] if first else []
        deployed.append(replace(entry, outcome=ReleaseOutcome.UNKNOWN))
        if record.rolled_back:
            back = min((n for n in history if n > revision.number and history[n].restores), default=0)
            rolled_back.append(history.get(back, current))
            entry = replace(released(rolled_back[-1]), changed=True, revision_before=revision.number)
        restored.append(replace(entry, changed=record.rolled_back, outcome=ReleaseOutcome.UNKNOWN))
    deploy = _release(stack, last.number, deployed, made)
    found = [_release(stack, last.number - 1, before, [])] if before and last.number > 1 else []
    found.append(replace(deploy, pruned=last.pruned, failed_before=last.failed_before))
    if rolled_back:
        rollback = _release(stack, last.number + 1, restored, rolled_back)
        found.append(replace(rollback, kind=ReleaseKind.ROLLBACK, restores=last.number - 1))
    return found


def released(revision: Revision) -> ReleasedService:
    """Describe a service that has a revision, for a release that has not changed it."""
    container = revision.spec.task.container
    return ReleasedService(
        revision.spec.name, revision.service_id, revision.number, container.image, container.image_digest
    )


def release_id(stack: str, number: int) -> str:
    """Return the id of a release. Two deploys at the same time choose the same one, so one of them is repeated."""
    return f"{stack}/{number}"


def _release(
    stack: str, number: int, services: Sequence[ReleasedService], made: Sequence[Revision]
) -> Release:
    newest = max(made, key=lambda each: each.meta.created_at_ns, default=Revision())
    return Release(
        release_id(stack, number),
        stack=stack,
        number=number,
        author=newest.author,
        started_at_ns=newest.meta.created_at_ns,
        services=tuple(services),
        outcome=ReleaseOutcome.UNKNOWN,
    )
