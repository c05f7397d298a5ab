"""Works off what follows a release with `--rollback-on-failure`: its rollback, or its deferred `--prune`. Pure.

The leader runs `FollowUps` as one of its planners. It lies here because it removes things by the rules of requests.
"""

from collections.abc import Iterable, Sequence
from random import Random

from msgspec.structs import replace

from covey import limits
from covey.errors import Refused
from covey.model.objects import FollowUp, Network, Release, StoredFile
from covey.model.states import ReleaseOutcome
from covey.model.updates.history import same_settings
from covey.model.updates.releases import numbered, undone_by_default
from covey.model.updates.stable_revision import current_revision
from covey.v1.control_pb2 import STACK_ACTION_CREATE
from manager.control.files.changes import remove_file
from manager.control.networks.changes import remove_network
from manager.control.services.changes import remove_service
from manager.control.services.details import removal_warnings
from manager.releases.automatic_rollback import roll_back_release
from manager.releases.last_deploy import release_id, write_summary
from manager.releases.stacks import services_of, stored_history
from manager.store.draft import Draft
from manager.store.lookup import history_of
from manager.store.transaction import Change

from .deploy import Deployment


def store_follow_up(draft: Draft, stack: str, done: Sequence[Deployment], prunes: Iterable[str]) -> None:
    """Have the release that these parts of a deploy have made rolled back if it fails, and else `prunes` removed."""
    number = max(each.release for each in done)
    release = draft.get(Release, release_id(stack, number))
    if release is not None and draft.get(Release, release_id(stack, number + 1)) is None:
        new = (part for each in done for part in each.parts if part.action == STACK_ACTION_CREATE)
        created = tuple(part.id for part in new if part.kind != "service")
        names = tuple(sorted(services_of(draft, stack).keys() & set(prunes)))
        draft.put(replace(release, follow_up=FollowUp(created, names)))


class FollowUps:
    """Looks at the releases that have a follow-up whenever a release has changed."""

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self._failed_ms = dict[str, int | None]()  # by release: when this leader first saw that it has failed
        self.wake_at_ms: int | None = None

    def observe(self, changes: Iterable[Change]) -> None:
        """Take note of the follow-ups that are stored and cleared."""
        for change in (each for each in changes if each.kind is Release):
            if isinstance(change.after, Release) and change.after.follow_up is not None:
                self._failed_ms.setdefault(change.id, None)
            else:
                self._failed_ms.pop(change.id, None)
            self.wake_at_ms = 0 if self._failed_ms else None

    def plan(self, draft: Draft, now_ms: int, now_ns: int) -> None:
        """Do what is due."""
        if self.wake_at_ms is None or now_ms < self.wake_at_ms:
            return
        waits = list[int]()
        for id, failed_ms in sorted(self._failed_ms.items()):
            release = draft.get(Release, id)
            if release is None or release.follow_up is None or release.outcome is ReleaseOutcome.IN_PROGRESS:
                continue
            if release.outcome is not ReleaseOutcome.FAILED:
                _prune(draft, release, release.follow_up.prunes)
                continue
            if not release.follow_up.is_rolled_back:
                self._failed_ms[id] = failed_ms = now_ms if failed_ms is None else failed_ms
                if now_ms < (due_ms := failed_ms + limits.release_rollback_delay_ms):
                    waits.append(due_ms)
                    continue
                release = roll_back_release(draft, release, release.reason, self._rng, now_ns)
            _remove_created(draft, release)
        self.wake_at_ms = min(waits, default=None)


def _prune(draft: Draft, release: Release, names: Sequence[str]) -> None:
    services, pruned, notes = services_of(draft, release.stack), list[str](), list[str]()
    for entry in (each for each in release.services if each.name in names and each.name in services):
        service = services[entry.name]
        left = history_of(draft, service.id).get(entry.revision) if service.id == entry.service_id else None
        if release.outcome is not ReleaseOutcome.SUCCEEDED:
            notes.append(f"Did not prune {entry.name}: the release did not complete")
        elif left is None or not same_settings(left.spec, current_revision(draft, service).spec):
            notes.append(f"Did not prune {entry.name}: it was changed after the deploy")
        else:
            remove_service(draft, service.id)
            pruned.append(entry.name)
            notes += removal_warnings(draft, service)
    kept = tuple(each for each in release.services if each.name not in pruned)
    release = replace(release, services=kept, pruned=(*release.pruned, *pruned))
    draft.put(replace(release, follow_up=None, notes=(*release.notes, *notes)))
    if pruned:
        undone = undone_by_default(numbered(stored_history(draft, release.stack)))
        write_summary(draft, services_of(draft, release.stack).values(), undone)


def _remove_created(draft: Draft, release: Release) -> None:
    """Remove the networks, secrets and configs of a failed release, once its rollback has ended."""
    rollback, notes = draft.get(Release, release_id(release.stack, release.number + 1)), list[str]()
    if release.follow_up is None or (rollback and rollback.outcome is ReleaseOutcome.IN_PROGRESS):
        return
    for id in reversed(release.follow_up.created):
        network, file = draft.get(Network, id), draft.get(StoredFile, id)
        try:
            if network is not None:
                remove_network(draft, id)
            elif file is not None and len(file.versions) > 1:
                notes.append(f"Kept {file.spec.name}: it was updated after the deploy")
            elif file is not None:
                remove_file(draft, id)
        except Refused:
            part = network or file
            assert part is not None, "only a removal is refused"
            notes.append(f"Kept {part.spec.name}: it is still in use")
    draft.put(replace(release, follow_up=None, notes=(*release.notes, *notes)))
