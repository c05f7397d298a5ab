"""Records what a deploy has changed, for `covey stack rollback`. Pure.

A stack is not stored as an object, so each of its services has the record, also those that the deploy left alone.
Otherwise an earlier deploy would look like the last one once the changed services are removed.
"""

from collections.abc import Mapping

from msgspec.structs import replace

from covey.derived.stable_revision import current_revision
from covey.model.history import deployed_revision, same_settings
from covey.model.objects import LastDeploy, Revision, Service
from manager.store.draft import Draft
from manager.store.view import BY_SERVICE, View

PRUNED_NAMES_MAX = 20  # every service of the stack stores them


def record_deploy(
    draft: Draft,
    before: Mapping[str, Service],
    after: Mapping[str, Service],
    *,
    changed_more: bool,
    continues: bool,
) -> bool:
    """Record a deploy, unless it has changed nothing. Returns whether it was recorded.

    `before` and `after` are the services of the stack, by name. `changed_more` means that a network, secret or config
    has changed. A deploy is added to the record of the last one if it `continues` that, or only retries its updates.
    """
    changed = {name for name, service in after.items() if _has_changed(draft, before.get(name), service)}
    pruned = sorted(before.keys() - after.keys())
    if not (changed or pruned or changed_more):
        return False
    records = (each.last_deploy for each in before.values() if each.last_deploy)
    last = max(records, key=lambda each: each.number, default=LastDeploy())
    retries = bool(changed) and all(_is_retried(draft, before.get(name), after[name]) for name in changed)
    extends = last.number > 0 and (continues or retries)
    if len(pruned) > PRUNED_NAMES_MAX:
        pruned[PRUNED_NAMES_MAX:] = [f"{len(pruned) - PRUNED_NAMES_MAX} more"]
    number = last.number if extends else last.number + 1
    names = (*(last.pruned if extends else ()), *pruned)
    for name, service in after.items():
        old, record = before.get(name), LastDeploy()
        if name in changed:
            draft.put(replace(current_revision(draft, service), deploy=number))
            record = LastDeploy(
                changed=True, revision_before=current_revision(draft, old).number if old else 0
            )
        elif old and old.last_deploy and (extends or old.hold):  # a held update takes effect with this deploy
            record = old.last_deploy
        draft.put(replace(service, last_deploy=replace(record, number=number, pruned=names)))
    return True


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
