"""Stores the deploys, rollbacks and image changes of stacks, in the drafts that make them."""

from collections.abc import Mapping, Sequence, Set

from msgspec.structs import replace

from covey import limits
from covey.model.objects import Release, ReleasedService, Service
from covey.model.services.dependencies import held_for
from covey.model.stacks import stack_of
from covey.model.states import ReleaseKind, ReleaseOutcome
from covey.model.updates.history import AUTOMATIC, deployed_revision, other_tasks, same_image, same_settings
from covey.model.updates.releases import UNSUCCESSFUL, changed_services, is_unfit, numbered, undone_by_default
from covey.model.updates.stable_revision import current_revision
from manager.store.draft import Draft
from manager.store.lookup import history_of
from manager.store.view import View

from .changed_settings import changed_settings, first_names
from .error_watches import watch_image, watch_release
from .last_deploy import release_id, released, write_summary
from .outcomes import concluded, with_replaced_services
from .stacks import services_of, stack_history, stored_history


def record_deploy(
    draft: Draft,
    stack: str,
    before: Mapping[str, Service],
    *,
    author: str,
    written: Set[str],
    other_changes: Sequence[str],
    continues: bool,
    now_ns: int,
) -> int:
    """Store the deploy that a draft has, and return the number of its release; 0 if it has changed nothing.

    `before` has the services that the stack had, by name, and `written` names those in this part of the deploy.
    `other_changes` name the networks, secrets and configs that it has changed. If it `continues` the last deploy, it is
    added to that release.
    """
    after = services_of(draft, stack)
    if not after:
        return 0
    releases = _earlier_releases(draft, stack, before)
    last = releases[-1] if releases else Release()
    changed = {name for name, service in after.items() if _has_changed(draft, before.get(name), service)}
    pruned, accepted = sorted(before.keys() - after.keys()), _accepted_failures(draft, last, after) & written
    if not (changed or pruned or other_changes or accepted):
        return 0
    if continues and releases and last.kind is ReleaseKind.DEPLOY:
        release = releases.pop()
    else:
        release = _next_release(stack, releases, ReleaseKind.DEPLOY, author, now_ns)
    entries = {each.service_id: each for each in changed_services(release)}
    for name in sorted(changed):
        entries[after[name].id] = _changed(draft, before.get(name), after[name], entries.get(after[name].id))
    if releases and release is not last:
        entries |= _freed(draft, last, after, changed)
        releases[-1] = _without_taken_over(
            draft, last, [each for each in before.values() if each.id in entries]
        )
    for name in sorted(changed | accepted):
        draft.put(replace(current_revision(draft, after[name]), deploy=release.number))
    all_pruned = tuple(dict.fromkeys([*release.pruned, *pruned]))
    release = replace(release, services=_all_services(draft, after, entries), pruned=all_pruned)
    release = replace(release, other_changes=first_names([*release.other_changes, *other_changes]))
    if changed and release.outcome is not ReleaseOutcome.FAILED:
        release = replace(release, outcome=ReleaseOutcome.IN_PROGRESS, ended_at_ns=0)
    write_summary(draft, after.values(), undone_by_default(_store(draft, releases, release, now_ns)))
    watch_release(draft, release.id)
    return release.number


def record_rollback(
    draft: Draft,
    releases: Sequence[Release],
    before: Sequence[Service],
    *,
    restores: int,
    notes: Sequence[str],
    author: str,
    now_ns: int,
) -> None:
    """Store the rollback that a draft has. `releases` and the services that it has changed are as they were `before`."""
    stack = releases[-1].stack
    after = services_of(draft, stack)
    entries = {each.id: _changed(draft, each, after[each.name]) for each in before}
    release = replace(
        _next_release(stack, releases, ReleaseKind.ROLLBACK, author, now_ns),
        services=_all_services(draft, after, entries),
        restores=restores,
        notes=tuple(notes),
    )
    if undone_by_default(_store(draft, releases, release, now_ns)):
        return  # earlier failed deploys are still to be undone
    for service in (after[each.name] for each in before):
        if service.last_deploy is not None:
            draft.put(replace(service, last_deploy=replace(service.last_deploy, rolled_back=True)))


def record_image_changes(draft: Draft, now_ns: int, only: Set[str] | None = None) -> None:
    """Store which images of stacks' services a draft changes, by updates or rollbacks of single services.

    If it has other changes too, `only` has the ids of those services.
    """
    for change in draft.changes():
        before, after = change.before, change.after
        if not (
            isinstance(before, Service) and isinstance(after, Service) and (only is None or after.id in only)
        ):
            continue
        old, new = current_revision(draft, before), current_revision(draft, after)
        if not (stack := stack_of(new.spec.labels)) or same_image(old.spec, new.spec):
            continue
        releases = numbered(stack_history(draft, stack, services_of(draft, stack)))
        entry = Release(
            new.id,
            stack=stack,
            number=releases[-1].number if releases else 0,
            kind=ReleaseKind.IMAGE_CHANGE,
            author=new.author,
            started_at_ns=now_ns,
            services=(_changed(draft, before, after),),
            is_watched=watch_image(draft, stack, new),
        )
        _store(draft, releases, entry, now_ns)


def _earlier_releases(draft: Draft, stack: str, services: Mapping[str, Service]) -> list[Release]:
    if not services:  # the stack was removed, and the leader has yet to delete its history
        for each in stored_history(draft, stack):
            draft.delete(Release, each.id)
    return numbered(stack_history(draft, stack, services))


def _next_release(
    stack: str, releases: Sequence[Release], kind: ReleaseKind, author: str, now_ns: int
) -> Release:
    number = releases[-1].number + 1 if releases else 1
    return Release(
        release_id(stack, number), stack=stack, number=number, kind=kind, author=author, started_at_ns=now_ns
    )


def _store(draft: Draft, earlier: Sequence[Release], new: Release, now_ns: int) -> list[Release]:
    """Store a new entry, and the outcomes of the `earlier` releases that it replaces. Returns all of these."""
    services = filter(None, (draft.get(Service, each.service_id) for each in changed_services(new)))
    if stopped := [each.name for each in services if each.stopped]:
        new = replace(new, not_judged=f"it has not run in {', '.join(stopped)} (stopped)")
    if new.kind is not ReleaseKind.IMAGE_CHANGE and new.author != AUTOMATIC:
        earlier = [_without_follow_up(each, new) for each in earlier]
    releases = [*(with_replaced_services(draft, each, now_ns) for each in earlier), concluded(new, now_ns)]
    for each in releases:
        draft.put(each)
    history = stored_history(draft, new.stack)
    image_changes = [each for each in history if each.kind is ReleaseKind.IMAGE_CHANGE]
    for alike in (numbered(history), image_changes):
        for each in alike[: -limits.releases_kept_per_stack]:
            draft.delete(Release, each.id)
    return releases[-limits.releases_kept_per_stack :]


def _without_follow_up(release: Release, later: Release) -> Release:
    if release.follow_up is None:
        return release
    note = f"Release {later.number} has cancelled what was left of --rollback-on-failure and --prune"
    return replace(release, follow_up=None, notes=(*release.notes, note))


def _has_changed(view: View, before: Service | None, after: Service) -> bool:
    """Running a failed job again is no change, although it makes a revision."""
    if before is None:
        return True
    old, new = current_revision(view, before).spec, current_revision(view, after).spec
    return old.mode != new.mode or not same_settings(old, new)


def _changed(
    view: View, before: Service | None, after: Service, earlier: ReleasedService | None = None
) -> ReleasedService:
    """Describe a service that a release changes, and perhaps has in an `earlier` part. What runs nothing is done."""
    old, new = current_revision(view, before) if before else None, current_revision(view, after)
    is_idle_job = new.spec.mode.kind.job and not (
        old is None
        or other_tasks(old, new)
        or new.spec.mode.replicas > old.spec.mode.replicas
        or after.update_status.state.unfinished
    )
    is_judged = new.spec.schedule is None and not (after.stopped or is_idle_job)
    settings = changed_settings(view, old.spec, new.spec) if old else []
    return replace(
        released(new),
        changed=True,
        changes=first_names([*(earlier.changes if earlier else ()), *settings]),
        revision_before=earlier.revision_before if earlier else old.number if old else 0,
        outcome=ReleaseOutcome.IN_PROGRESS if is_judged else ReleaseOutcome.SUCCEEDED,
    )


def _freed(
    view: View, last: Release, services: Mapping[str, Service], changed: Set[str]
) -> dict[str, ReleasedService]:
    """Return the held updates of the last release that become part of this one, since it changes what they wait for."""
    freed, names = dict[str, ReleasedService](), set(changed)
    before = {each.service_id: each for each in changed_services(last)}
    held = {
        each.id: each
        for each in services.values()
        if each.hold and each.id in before and each.name not in changed
    }
    while found := [each for each in held.values() if any(one.service in names for one in held_for(each))]:
        for service in found:
            names.add(held.pop(service.id).name)
            freed[service.id] = _changed(view, None, service, before[service.id])
    return freed


def _without_taken_over(view: View, release: Release, changed: Sequence[Service]) -> Release:
    """Abandon the updates of a release that are held or at their canaries, and go on as part of the next one.

    `changed` are the services of the next release, as they were before it.
    """
    waiting = (each for each in changed if each.hold or each.trial)
    pairs = ((each, view.get(Service, each.id) or each) for each in waiting)
    ids = {
        old.id
        for old, new in pairs
        if not other_tasks(current_revision(view, old), current_revision(view, new))
    }
    services = (
        replace(each, outcome=ReleaseOutcome.ABANDONED)
        if each.service_id in ids and each.outcome is ReleaseOutcome.IN_PROGRESS
        else each
        for each in release.services
    )
    return replace(release, services=tuple(services))


def _accepted_failures(view: View, last: Release, services: Mapping[str, Service]) -> set[str]:
    """Name the services whose update failed in the last release, and for which the files now ask for something else.

    Such a deploy is a release even if the services are already as it wants them.
    """
    names = set[str]()
    for each in changed_services(last) if is_unfit(last) else ():
        if each.outcome in UNSUCCESSFUL and (service := services.get(each.name)):
            failed = history_of(view, service.id).get(each.revision)
            if failed is None or not same_settings(failed.spec, current_revision(view, service).spec):
                names.add(each.name)
    return names


def _all_services(
    view: View, services: Mapping[str, Service], changed: Mapping[str, ReleasedService]
) -> tuple[ReleasedService, ...]:
    return tuple(changed.get(each.id) or _unchanged(view, each) for _, each in sorted(services.items()))


def _unchanged(view: View, service: Service) -> ReleasedService:
    """Describe a service by its deployed revision if it was only scaled or restarted since: that one is kept longer."""
    current, deployed = (
        current_revision(view, service),
        deployed_revision(history_of(view, service.id).values()),
    )
    return released(deployed if deployed and same_settings(deployed.spec, current.spec) else current)
