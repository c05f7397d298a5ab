"""What docs/how-to/update-and-roll-back.md#releases promises. The checkers record commands and containers themselves."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass

from covey.model.data_waits import awaits_data
from covey.model.objects import Release, ReleasedService, Revision, Service, Task
from covey.model.states import ReleaseKind, ReleaseOutcome, TaskState
from manager.store.transaction import Commit
from manager.store.view import BY_SERVICE
from tests.sim.checkers import InvariantViolation
from tests.sim.containers import RunningContainer
from tests.sim.operations.promise import Promise
from tests.sim.operations.stack import has_closed_route, image_of, is_bad
from tests.sim.operations.told import Told, Typed, inspect

_OPEN, _SUCCEEDED, _FAILED = ReleaseOutcome.IN_PROGRESS, ReleaseOutcome.SUCCEEDED, ReleaseOutcome.FAILED
_START_DEADLINE_MS = 20_000 - 1_000  # of all simulated services, less the time of a commit


def new_releases(commit: Commit) -> list[Release]:
    written = (each for each in commit.changes if each.kind is Release and each.after is not None)
    return [
        each.after
        for each in written
        if each.before is None or each.before.started_at_ns != each.after.started_at_ns
    ]


def new_revisions(world, commit: Commit) -> Iterator[tuple[Revision | None, Revision]]:
    """Yield the old and the new current revision of each service that a commit gives another one."""
    revisions = world.history.revisions
    for old, new in ((each.before, each.after) for each in commit.changes if each.kind is Service):
        if new is not None and (old is None or old.revision_id != new.revision_id):
            yield old and revisions[old.revision_id], revisions[new.revision_id]


@dataclass
class _Change:
    """What a command has asked of one service, and what has happened to the service since."""

    revision: Revision
    at_ms: float
    has_new_image: bool
    was_replaced: bool = False
    has_failed_task: bool = False
    was_given_up: bool = False  # the orchestrator has paused its update, or rolled it back


class OutcomesAreTrue(Promise):
    """Each stored outcome is what happened, and a release fails only for a service that it has changed."""

    def __init__(self, world) -> None:
        super().__init__(world)
        self._open: dict[tuple[str, str], _Change] = {}  # by release and service
        self._started = set[tuple[str, str]]()  # the services and images of all containers
        self._served_ms = dict[str, float]()  # by task: when it was first reported to run
        self.seen = defaultdict[ReleaseOutcome, int](int)

    def on_start(self, container: RunningContainer) -> None:
        self._started.add((container.task.service_id, image_of(container.revision.spec)))

    def on_restore(self) -> None:
        self._open.clear()

    def on_command(self, typed: Typed, commit: Commit) -> None:
        """A command that changes an image is stored, with all that it has changed, and nothing else."""
        changes = {new.service_id: (old, new) for old, new in new_revisions(self.world, commit)}
        images = {
            id
            for id, (old, new) in changes.items()
            if old is None or image_of(old.spec) != image_of(new.spec)
        }
        stored = new_releases(commit)
        listed = {one.service_id for each in stored for one in each.services if one.changed}
        if typed.verb in ("deploy", "stack rollback", "update", "rollback") and images - listed:
            raise InvariantViolation(f"{typed.verb} changes an image, and the history does not say so")
        for release, entry in ((each, one) for each in stored for one in each.services):
            service = self.world.tables.get(Service, entry.service_id)
            revision = inspect(self.world.tables, service)
            if entry.image != image_of(revision.spec):
                raise InvariantViolation(f"release {release.number} lists {entry.image} for {entry.name}")
            if entry.changed and not (service.id in changes or service.hold):
                raise InvariantViolation(f"release {release.number} claims to have changed {entry.name}")
            if entry.changed:
                for earlier in (each for (_, id), each in self._open.items() if id == service.id):
                    earlier.was_replaced = True  # also if this release only takes over its held update
                change = _Change(revision, self.world.clock.now_ms, service.id in images)
                self._open[release.id, service.id] = change

    def on_commit(self, commit: Commit) -> None:
        self._follow_services(commit)
        for old, new in ((each.before, each.after) for each in commit.changes if each.kind is Release):
            if new is not None:
                self._check_release(old if old and old.started_at_ns == new.started_at_ns else None, new)
        for (id, service_id), change in list(self._open.items()):
            if (release := self.world.tables.get(Release, id)) is None:
                del self._open[id, service_id]
                continue
            entry = next((each for each in release.services if each.service_id == service_id), None)
            if entry is None or entry.outcome is not _OPEN:
                del self._open[id, service_id]
            if release.follow_up and release.follow_up.is_rolled_back:
                change.was_given_up = False  # it has gone back for the failure of another service
            if entry is not None and (problem := self._problem(entry, change)):
                outcome = entry.outcome.name.lower()
                raise InvariantViolation(
                    f"in release {id}, {entry.name} is stored as {outcome}, but {problem}"
                )

    def _follow_services(self, commit: Commit) -> None:
        revisions = self.world.history.revisions
        for old, new in ((each.before, each.after) for each in commit.changes):
            if isinstance(new, Task) and new.status.state is TaskState.RUNNING:
                self._served_ms.setdefault(new.id, self.world.clock.now_ms)
            for (_, id), change in self._open.items():
                if isinstance(new, Task) and new.service_id == id:
                    change.has_failed_task |= new.status.state in (TaskState.FAILED, TaskState.REJECTED)
                elif isinstance(old, Service) and old.id == id and (new is None or new.pending_delete):
                    change.was_replaced = True
                elif isinstance(new, Service) and new.id == id:
                    current = revisions[new.revision_id]
                    is_other = current.id != change.revision.id
                    is_paused = new.update_status.state.paused and old and old.revision_id == new.revision_id
                    was_own = old and image_of(revisions[old.revision_id].spec) == image_of(
                        change.revision.spec
                    )
                    # The undoing of a later restart or new secret leaves what the release has asked for.
                    is_back = is_other and image_of(current.spec) == image_of(change.revision.spec)
                    is_restored = current.restores == change.revision.number
                    was_own = was_own and not (is_back and (change.has_new_image or is_restored))
                    change.was_given_up |= bool(
                        was_own and (is_paused or (is_other and current.author == "covey"))
                    )
                    change.was_replaced |= is_other or (new.stopped and bool(old) and not old.stopped)

    def _check_release(self, old: Release | None, new: Release) -> None:
        if old is not None and old.outcome is not _OPEN:
            if new.outcome is not old.outcome:
                raise InvariantViolation(f"the outcome of release {new.id} changes to {new.outcome.name}")
            return
        found = {each.outcome for each in new.services if each.changed}
        if new.is_watched or (old is not None and old.is_watched):
            if new.outcome is _SUCCEEDED and found - {_SUCCEEDED}:
                raise InvariantViolation(f"release {new.id} has succeeded, unlike all that it has changed")
            return  # its errors decide too: see `ErrorsAreJudged`
        if (new.outcome is _FAILED) != (_FAILED in found):
            raise InvariantViolation(f"release {new.id} is {new.outcome.name}, unlike what it has changed")
        if (new.outcome is _SUCCEEDED) != (found <= {_SUCCEEDED}):
            raise InvariantViolation(
                f"release {new.id} is {new.outcome.name}, unlike all that it has changed"
            )
        self.seen[new.outcome] += 1

    def _problem(self, entry: ReleasedService, change: _Change) -> str:
        """Say what contradicts the outcome of a service; empty if nothing does."""
        if change.was_given_up:
            return "" if entry.outcome is _FAILED else "its update was paused or rolled back"
        if entry.outcome is _SUCCEEDED:
            return self._why_no_success(change)
        if entry.outcome is _FAILED:
            service = self.world.tables.get(Service, entry.service_id)
            waits_in_vain = service and service.hold and service.update_status.state.paused
            has_cause = (
                is_bad(change.revision.spec)
                or has_closed_route(change.revision.spec)
                or self._has_closed_route(service)
                or change.has_failed_task
                or waits_in_vain
                or self._lacks_files(service)
                or self._is_late(change)
            )
            return "" if has_cause or self._has_failed_before(change) else "nothing of it has failed"
        return "" if entry.outcome is _OPEN or change.was_replaced else "nobody has changed it again"

    def _lacks_files(self, service: Service | None) -> bool:
        """Whether a task of a service waits for its data, or any task while the service waits for others."""
        ids = {each.service_id for each in self.world.tables.all(Task) if awaits_data(each)}
        return service is not None and (service.id in ids or bool(ids and (service.hold or service.awaited)))

    def _why_no_success(self, change: _Change) -> str:
        world, spec, id = self.world, change.revision.spec, change.revision.service_id
        service = world.tables.get(Service, id)
        if service is None or image_of(inspect(world.tables, service).spec) != image_of(spec):
            return "it has another image by now"
        is_idle = service.stopped or spec.schedule or not inspect(world.tables, service).spec.mode.replicas
        if not change.has_new_image or (is_idle and not (spec.mode.kind.job and not spec.schedule)):
            return ""
        if service.hold or service.trial:
            return "it is held, or at its canaries"
        if (id, image_of(spec)) not in self._started and not service.stopped:
            return "no container of its image has started"
        # While a node or the leader is out of touch, a crash is not reported within the monitor period.
        is_reported = world.disturbed_ms < change.at_ms and not service.stopped
        return "its image cannot run" if is_bad(spec) and is_reported else ""

    def _has_closed_route(self, service: Service | None) -> bool:
        """A later change of a route replaces no task, so the release goes on with it."""
        return service is not None and has_closed_route(inspect(self.world.tables, service).spec)

    def _is_late(self, change: _Change) -> bool:
        """Whether a service has had the time of its start deadline, and a task of it does not run."""
        tasks = self.world.tables.find(Task, BY_SERVICE, change.revision.service_id)
        waits = any(each.desired_state.wants_up and each.id not in self._served_ms for each in tasks)
        is_silent = any(each.silence for each in tasks)
        return (waits or is_silent) and self.world.clock.now_ms - change.at_ms >= _START_DEADLINE_MS

    def _has_failed_before(self, change: _Change) -> bool:
        """Whether the tasks that a release has only scaled, or returned to, had failed already."""
        tasks = self.world.tables.find(Task, BY_SERVICE, change.revision.service_id)
        revisions = self.world.history.revisions
        return any(
            each.status.state in (TaskState.FAILED, TaskState.REJECTED)
            and revisions[each.revision_id].restart_generation == change.revision.restart_generation
            for each in tasks
        )

    def eventually(self, told: Told) -> Iterator[str]:
        service = self.world.service(told)
        waits = told.is_on_trial or service.stopped or service.awaited or self.world.is_stuck(told)
        for release in () if waits and not self._must_fail(told) else self.world.tables.all(Release):
            if release.follow_up and release.outcome is _FAILED and not release.follow_up.is_rolled_back:
                yield f"is not rolled back after release {release.id}"
            if any(e.changed and e.outcome is _OPEN for e in release.services if e.service_id == told.id):
                yield f"has no outcome in release {release.id}"

    def _must_fail(self, told: Told) -> bool:
        service = self.world.service(told)
        is_free = not (service.stopped or service.hold or service.awaited or told.is_on_trial)
        return (
            is_free and is_bad(told.asked) and not told.asked.mode.kind.job and not told.asked.task.network_of
        )


class RollbacksReachTheirTarget(Promise):
    """A rollback gives each service the image that it had in its target, or says that it skips the service."""

    def __init__(self, world) -> None:
        super().__init__(world)
        self._before = dict[int, dict[str, Revision]]()  # by release and service: what it found
        self._after = dict[int, dict[str, Revision]]()
        self._released = dict[str, str]()  # by service: the image that a release last gave it
        self.rollbacks = 0

    def on_restore(self) -> None:
        self._before.clear()
        self._after.clear()

    def on_command(self, typed: Typed, commit: Commit) -> None:
        tables, changes = self.world.tables, list(new_revisions(self.world, commit))
        for release in (each for each in new_releases(commit) if each.kind is not ReleaseKind.IMAGE_CHANGE):
            after = {
                each.id: inspect(tables, each) for each in tables.all(Service) if not each.pending_delete
            }
            self._after[release.number] = after
            self._before[release.number] = after | {new.service_id: old for old, new in changes}
            if typed.verb == "stack rollback":
                self._check(release, typed.number, {new.service_id: new for _, new in changes})
            set_now = after.values() if typed.verb == "deploy" else (new for _, new in changes)
            self._released |= {each.service_id: image_of(each.spec) for each in set_now}

    def _check(self, rollback: Release, to: int, restored: dict[str, Revision]) -> None:
        undone = [] if to else self._undone(rollback.number - 1)
        target = to or undone[0].number - 1
        if rollback.restores != target:
            raise InvariantViolation(f"a rollback returns to release {rollback.restores}, not to {target}")
        if not all(number in self._after for number in ([to] if to else [each.number for each in undone])):
            return  # the leader has made them, or they were made before the cluster was restored
        self.rollbacks += 1
        for entry in rollback.services:
            id, is_named = entry.service_id, any(entry.name in note for note in rollback.notes)
            wanted = [self._after[to].get(id)] if to else self._found_by(undone, id)
            if not wanted and id in restored:
                raise InvariantViolation(
                    f"a rollback changes {entry.name}, unlike the releases that it undoes"
                )
            if not (wanted and all(wanted)) or any(map(self._never_served, wanted)):
                continue  # it is new, or goes back to what last served: see `RollbacksReturnToWhatServed`
            is_there = entry.image in {image_of(each.spec) for each in wanted}
            was_changed = entry.image != self._released.get(id)  # by hand, which gets a warning
            if not is_there and (id in restored or not (is_named or was_changed)):
                raise InvariantViolation(
                    f"after a rollback to release {target}, {entry.name} has {entry.image}, "
                    f"not {image_of(wanted[0].spec)}"
                )

    def _undone(self, last: int) -> list[Release]:
        """Return the last release and the failed deploys before it. `OutcomesAreTrue` vouches for their outcomes."""
        stored = {
            each.number: each
            for each in self.world.tables.all(Release)
            if each.id.endswith(f"/{each.number}")
        }

        def is_unfit(number: int) -> bool:
            each = stored.get(number)
            has_failed = each is not None and each.outcome in (_FAILED, ReleaseOutcome.ABANDONED)
            return has_failed and each.kind is ReleaseKind.DEPLOY and not each.recovered

        undone = list[Release]()
        for each in (stored[number] for number in range(last, 0, -1) if number in stored):
            if each.author == "covey" and is_unfit(each.restores):
                continue  # an automatic rollback that has only returned to a failed deploy
            if undone and not is_unfit(each.number):
                break
            undone.insert(0, each)
        return undone

    def _found_by(self, undone: list[Release], id: str) -> list[Revision | None]:
        """Return what the first of these releases found that changed a service, and what people gave it between them."""
        changing = [
            each.number for each in undone if any(e.changed and e.service_id == id for e in each.services)
        ]
        found = [self._before[number].get(id) for number in changing]
        deployed = {image_of(self._after[number][id].spec) for number in changing}
        return found[:1] + [each for each in found[1:] if each and image_of(each.spec) not in deployed]

    def _never_served(self, revision: Revision) -> bool:
        known = self.world.history.revisions[revision.id]
        return known.abandoned or known.unpromoted
