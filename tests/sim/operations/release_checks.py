"""The checkers that only the profile "releases" has: exit codes, the limit on errors, and data in automatic rollbacks."""

from dataclasses import dataclass

from cli.show import release_verdict
from cli.show.release_verdict import differs
from covey.model.objects import Release, Revision, Service, Task
from covey.model.states import HealthState, ReleaseKind, ReleaseOutcome, TaskState
from covey.model.updates.error_limits import WatchOutcome, open_watch
from covey.model.updates.history import AUTOMATIC
from manager.releases.last_deploy import release_id
from manager.releases.stacks import stored_history
from manager.store.transaction import Commit
from tests.sim.checkers import InvariantViolation
from tests.sim.operations.promise import Promise
from tests.sim.operations.releases import new_releases, new_revisions
from tests.sim.operations.stack import STACK, image_of, is_faulty, volume_of
from tests.sim.operations.told import Typed, find_service, inspect

WEB, API, DB = (f"{STACK}_{each}" for each in ("web", "api", "db"))
_LOOK_MS = 500
_STABLE_MS = 2_000


class ZeroMeansServed(Promise):
    """A deploy exits with 0 only if what it has changed has served. This plays the command, unless it is interrupted."""

    def __init__(self, world) -> None:
        super().__init__(world)
        self._served = set[tuple[str, str]]()  # the names and images of services
        self.exit_codes = set[int]()

    def on_commit(self, commit: Commit) -> None:
        for task in (each.after for each in commit.changes if isinstance(each.after, Task)):
            if task.status.state in (TaskState.RUNNING, TaskState.COMPLETE):
                spec = self.world.history.revisions[task.revision_id].spec
                self._served.add((spec.name, image_of(spec)))

    def on_command(self, typed: Typed, commit: Commit) -> None:
        made = [each for each in new_releases(commit) if each.kind is ReleaseKind.DEPLOY]
        if typed.verb == "deploy" and made and not typed.is_interrupted:
            left = {name: self._current(name) for name in typed.specs}
            self.world.clock.after(_LOOK_MS, lambda: self._wait(made[0].number, left))

    def _current(self, name: str) -> Revision | None:
        service = find_service(self.world.tables, name)
        return service and inspect(self.world.tables, service)

    def _wait(self, number: int, left: dict[str, Revision]) -> None:
        if (code := self._exit_code(number, left)) is None:
            self.world.clock.after(_LOOK_MS, lambda: self._wait(number, left))
            return
        self.exit_codes.add(code)
        self.world.trace(f"$ the deploy of release {number} exits with {code}")
        own = self.world.tables.get(Release, release_id(STACK, number))
        changed = {each.name for each in own.services if each.changed} if own and code == 0 else set()
        for name, revision in ((name, each) for name, each in left.items() if name in changed):
            if (name, image_of(revision.spec)) not in self._served and self._ever_had_slots(revision):
                raise InvariantViolation(f"release {number} exits with 0, but its {name} has never served")

    def _ever_had_slots(self, revision: Revision) -> bool:
        later = self.world.history.revisions.values()
        own = (e for e in later if e.service_id == revision.service_id and e.number >= revision.number)
        return revision.spec.mode.kind.job or all(each.spec.mode.replicas for each in own)

    def _exit_code(self, number: int, left: dict[str, Revision]) -> int | None:
        history = stored_history(self.world.tables, STACK)
        own = next((each for each in history if each.id == release_id(STACK, number)), None)
        if own is None:
            return 1
        specs = {name: each.spec for name in left if (each := self._current(name))}
        entries = (each for each in own.services if each.name in left)
        differing = [
            each.name for each in entries if differs(each, left[each.name].spec, specs.get(each.name))
        ]
        is_good = release_verdict.verdict_of(history, number, differing).is_good
        return None if is_good is None else int(not is_good)


@dataclass
class _Judged:
    """An entry of the history whose errors are to be judged. It `is_faulty` if it brought the first faulty image."""

    at_ms: float
    revision_ids: set[str]
    is_faulty: bool


class ErrorsAreJudged(Promise):
    """With a limit on errors, a faulty image does not succeed, and no change fails without one."""

    def __init__(self, world) -> None:
        super().__init__(world)
        self._entries = dict[str, _Judged]()  # by id
        self.failures = 0

    def on_command(self, typed: Typed, commit: Commit) -> None:
        changes = list(new_revisions(self.world, commit))
        brings_fault = any(
            old and is_faulty(new.spec) and not is_faulty(old.spec) and new.spec.mode.replicas == 1
            for old, new in changes
        )
        for each in self._entries.values():
            each.is_faulty &= not changes  # a scale or a further change may hide it
        # By the manual, errors from before an earlier change that is still watched count as the usual ones.
        watches = (open_watch(e.before) for e in commit.changes if e.kind is Service and e.before)
        is_excused = any(each and each.before and each.before.errors for each in watches)
        for each in new_releases(commit) if typed.verb in ("deploy", "update") else ():
            is_faulty_now = brings_fault and self.world.has_been_fine() and not is_excused
            ids = {new.id for _, new in changes}
            self._entries[each.id] = _Judged(self.world.clock.now_ms, ids, is_faulty_now)

    def on_commit(self, commit: Commit) -> None:
        for old, new in ((each.before, each.after) for each in commit.changes if each.kind is Service):
            watch = new and new.error_watch
            if old and watch and watch != old.error_watch and watch.outcome == WatchOutcome.FAILED:
                self._check_failure(set(watch.revision_ids))
        for id, judged in self._entries.items():
            stored = self.world.tables.get(Release, id)
            if stored is None or stored.outcome is ReleaseOutcome.IN_PROGRESS or not judged.is_faulty:
                continue
            judged.is_faulty = False
            if (
                stored.outcome is ReleaseOutcome.SUCCEEDED
                and self.world.host_fault_ms < judged.at_ms - 20_000
            ):
                what = stored.kind.name.lower().replace("_", " ")
                raise InvariantViolation(f"the {what} {id} is stored as succeeded, but its requests fail")

    def _check_failure(self, revision_ids: set[str]) -> None:
        self.failures += 1
        for id, judged in self._entries.items():
            stored = self.world.tables.get(Release, id)
            if stored is None or not (revision_ids and revision_ids <= judged.revision_ids):
                continue
            if stored.outcome is ReleaseOutcome.SUCCEEDED:
                raise InvariantViolation(f"{id} has failed by its errors, and the history says succeeded")
            if self.world.faulty_ms < judged.at_ms:
                raise InvariantViolation(f"{id} has failed by its errors, but no faulty image has run")


class RollbacksKeepData(Promise):
    """No automatic rollback takes a slot from a volume on which it has served."""

    def __init__(self, world) -> None:
        super().__init__(world)
        self._running_ms = dict[str, float]()  # by task
        self._volumes = dict[str, str]()  # by service: the one on which it has last served
        self.rollbacks = 0

    def on_commit(self, commit: Commit) -> None:
        self._note_serving()
        for _, new in new_revisions(self.world, commit):
            if new.author == AUTOMATIC and (served := self._volumes.get(new.service_id)):
                self.rollbacks += 1
                if served != volume_of(new.spec) and served == self._last_mounted(new):
                    raise InvariantViolation(f"an automatic rollback takes {new.spec.name} from {served}")

    def _last_mounted(self, revision: Revision) -> str:
        """A person's update may have left the volume already."""
        history, started = self.world.history, self.world.containers.started
        own = (each for each in history.tasks.values() if each.service_id == revision.service_id)
        last = max((each for each in own if each.id in started), key=lambda each: each.meta.created_at_ns)
        return volume_of(history.revisions[last.revision_id].spec)

    def _note_serving(self) -> None:
        now_ms = self.world.clock.now_ms
        for container in self.world.containers.running.values():
            task, spec = self.world.current(container.task), container.revision.spec
            if task is not None and task.status.state is TaskState.RUNNING and volume_of(spec):
                since_ms = self._running_ms.setdefault(task.id, now_ms)
                if task.status.health is HealthState.HEALTHY or now_ms - since_ms >= _STABLE_MS:
                    self._volumes[task.service_id] = volume_of(spec)
