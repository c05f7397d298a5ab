"""Records what a deploy has changed, for `covey stack rollback`. Pure.

A stack is not stored as an object, so each of its services has the record, also those that the deploy left alone.
Otherwise an earlier deploy would look like the last one once the changed services are removed.

A deploy that follows a failed one is added to its record, so that a rollback returns to the last complete release.
"""

from collections.abc import Mapping, Set

from msgspec.structs import replace

from covey.derived.stable_revision import current_revision
from covey.model.history import (
    based_on,
    deployed_revision,
    is_skipped,
    last_served,
    other_tasks,
    same_image,
    same_settings,
)
from covey.model.objects import LastDeploy, Revision, Service, Task
from covey.model.states import TaskState
from covey.problems.failures import current_failures, is_stable
from manager.orchestrator.backoff import crash_loop_ms
from manager.store.draft import Draft
from manager.store.view import BY_SERVICE, View

PRUNED_NAMES_MAX = 20  # every service of the stack stores them
FIRST_START_MS = 300_000  # allowed for the pull and the dependencies of a new service


def record_deploy(
    draft: Draft,
    before: Mapping[str, Service],
    after: Mapping[str, Service],
    *,
    members: Set[str],
    written: Set[str],
    changed_more: bool,
    continues: bool,
    now_ns: int,
) -> bool:
    """Record a deploy, unless it has changed nothing. Returns whether it was recorded.

    `before` and `after` are the services of the stack, by name. `members` names those that the deploy was given, and
    `written` those in this part of it.
    `changed_more` means that a network, secret or config has changed. A deploy is also added to the record of the last
    one if it `continues` that, or only retries its updates.
    """
    changed = {name for name, service in after.items() if _has_changed(draft, before.get(name), service)}
    pruned = sorted(before.keys() - after.keys())
    records = [each.last_deploy for each in before.values() if each.last_deploy]
    last = max(records, key=lambda each: each.number, default=LastDeploy())
    concerned = (each for name, each in before.items() if name in members or name in pruned)
    updated = [each for each in concerned if each.last_deploy and each.last_deploy.changed]
    reverted = {each.name for each in updated if _was_reverted(draft, each)}
    is_stuck = any(_is_stuck(draft, each, each.name in changed, now_ns) for each in updated)
    can_go_back = any(each.revision_before for each in records) and not any(
        each.rolled_back for each in records
    )
    follows_failure = (is_stuck or bool(reverted)) and can_go_back and not continues
    includes_failure = follows_failure or (continues and last.failed_before > 0)
    if includes_failure:
        for name in sorted((reverted & written) - changed):  # the files no longer ask for the failed update
            draft.put(replace(current_revision(draft, after[name]), deploy=last.number))
    if not (changed or pruned or changed_more):
        return False
    retries = bool(changed) and all(_is_retried(draft, before.get(name), after[name]) for name in changed)
    extends = last.number > 0 and (continues or (retries and can_go_back) or follows_failure)
    shared = _shared_record(last if extends else LastDeploy(last.number + 1), pruned, follows_failure)
    for name, service in after.items():
        old, own = before.get(name), LastDeploy()
        if name in changed:
            own = LastDeploy(changed=True, revision_before=_revision_before(draft, old, includes_failure))
            draft.put(replace(current_revision(draft, service), deploy=shared.number))
        elif old and old.last_deploy and (extends or old.hold):  # a held update takes effect with this deploy
            own = old.last_deploy
        record = replace(own, number=shared.number, pruned=shared.pruned, failed_before=shared.failed_before)
        draft.put(replace(service, last_deploy=record))
    return True


def _shared_record(start: LastDeploy, pruned: list[str], follows_failure: bool) -> LastDeploy:
    """Return the part of the record that is the same for all services."""
    names = list(dict.fromkeys([*start.pruned, *pruned]))
    if len(names) > PRUNED_NAMES_MAX:
        names[PRUNED_NAMES_MAX:] = ["and more"]
    return LastDeploy(start.number, pruned=tuple(names), failed_before=start.failed_before + follows_failure)


def history_of(view: View, service: Service) -> dict[int, Revision]:
    """Return the revisions of a service by number."""
    return {each.number: each for each in view.find(Revision, BY_SERVICE, service.id)}


def _revision_before(view: View, before: Service | None, follows_failure: bool) -> int:
    """Return the revision that a deploy found, or, if that is from a failed deploy, the one before the failure."""
    if before is None:
        return 0
    found, record = current_revision(view, before), before.last_deploy
    if not (follows_failure and record and record.changed):
        return found.number
    is_back = based_on(found, history_of(view, before)) <= record.revision_before
    return found.number if is_back else record.revision_before


def _is_stuck(view: View, before: Service, is_replaced: bool, now_ns: int) -> bool:
    """Tell whether a service never came up, or its update was held, paused or replaced without having been rolled out."""
    if _was_rolled_out(view, before):
        return False
    if before.hold or before.update_status.state.paused or _never_came_up(view, before, now_ns):
        return True
    return is_replaced if before.trial else is_skipped(current_revision(view, before))


def _never_came_up(view: View, service: Service, now_ns: int) -> bool:
    """Tell whether the last deploy created a service whose tasks have failed ever since.

    Old tasks are deleted, so this asks whether the failures in a row can reach back to the creation.
    """
    current = current_revision(view, service)
    if service.last_deploy is None or service.last_deploy.revision_before or current.spec.mode.kind.job:
        return False
    tasks = view.find(Task, BY_SERVICE, service.id)
    if any(task.status.state is TaskState.RUNNING and is_stable(task, now_ns) for task in tasks):
        return False
    return any(
        (task.status.at_ns - service.meta.created_at_ns) // 1_000_000
        <= FIRST_START_MS + crash_loop_ms(current.spec.task.restart, task.quick_ends)
        for task in current_failures(view, service, current, tasks, now_ns)
    )


def _was_rolled_out(view: View, service: Service) -> bool:
    """Tell whether the deployed revision served and was replaced since, so that a failure is not the deploy's."""
    deployed = deployed_revision(history_of(view, service).values())
    return deployed is None or (
        not is_skipped(deployed) and other_tasks(deployed, current_revision(view, service))
    )


def _was_reverted(view: View, service: Service) -> bool:
    """Tell whether the deployed revision failed and was rolled back, and nobody has made up for it by hand."""
    history, found = history_of(view, service), current_revision(view, service)
    deployed = deployed_revision(history.values())
    if deployed is None or not is_skipped(deployed) or based_on(found, history) == deployed.number:
        return False
    served = last_served(deployed, history.values())
    has_old_image = served is not None and same_image(found.spec, served.spec)
    return has_old_image and not same_settings(found.spec, deployed.spec)


def _has_changed(view: View, before: Service | None, after: Service) -> bool:
    """Running a failed job again is no change, although it makes a revision."""
    if before is None:
        return True
    old, new = current_revision(view, before).spec, current_revision(view, after).spec
    return old.mode != new.mode or not same_settings(old, new)


def _is_retried(view: View, before: Service | None, after: Service) -> bool:
    """Tell whether a service was rolled back after the last deploy, and now gets the same update again."""
    if not (
        before
        and before.last_deploy
        and before.last_deploy.changed
        and current_revision(view, before).restores
    ):
        return False
    deployed = deployed_revision(view.find(Revision, BY_SERVICE, before.id))
    return deployed is not None and same_settings(deployed.spec, current_revision(view, after).spec)
