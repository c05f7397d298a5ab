"""Plans the rollback of a stack: which services get which revision, and which are skipped.

Each service returns to what last served, without waiting for its `depends_on`. A replica count that a deploy has
changed goes back too, unless somebody has scaled since. Revoked versions of secrets stay revoked, and versions that
were added by hand stay in use unless a deploy has replaced them.

* Without `--to`, the target is the state before the last release, and before the failed and abandoned deploys directly
  before that, unless they have recovered. If the last release is a rollback, nothing changes, unless that was automatic
  and returned to a failed deploy. A created service that was updated since returns to its first version that worked.
* With `--to`, the target may have failed, or be newer than one that was returned to. Later changes of images are undone
  too.

A new version of a secret, or a change of a protection, is no reason to skip a service. Undoing more than two deploys is
not risky if nothing of the earlier ones has worked or stayed. The rollback is refused if another release was made after
the command printed its target.
"""

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field
from functools import cached_property

from msgspec import Struct
from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.model.objects import Release, ReleasedService, Revision, Service, Task
from covey.model.services.dependencies import run_once
from covey.model.specs import ServiceSpec, files_of
from covey.model.stacks import IMAGE_LABEL
from covey.model.states import ReleaseKind, RestartCondition, TaskState
from covey.model.updates.history import based_on, last_served, same_image, same_settings
from covey.model.updates.releases import changed_services, revision_before
from covey.model.updates.stable_revision import current_revision
from covey.protections import with_protections
from manager.orchestrator.revision_files import with_versions
from manager.store.lookup import history_of
from manager.store.view import BY_SERVICE, View


class ServiceRollback(Struct, frozen=True):
    """The rollback of one service to `target`, which is older than revision `asked` if that was never rolled out.

    `rotated` has the versions of the secrets and configs that were updated by hand, and stay.
    """

    service: Service
    current: Revision
    target: Revision
    asked: int
    with_replicas: bool
    rotated: Mapping[str, int]
    is_job: bool = False


@dataclass(slots=True)
class RollbackPlan:
    """What a rollback does. `notes` say which services it skips.

    `other_images` has the current revisions of the services whose image was changed after the last release, and stays;
    `later_images` has those whose image goes back all the same. `skipped` names the services that stay different.
    `created` are the services that the undone releases have made, and that stay.
    """

    services: list[ServiceRollback] = field(default_factory=list[ServiceRollback])
    already_back: list[Service] = field(default_factory=list[Service])
    notes: list[str] = field(default_factory=list[str])
    other_images: list[Revision] = field(default_factory=list[Revision])
    later_images: list[Revision] = field(default_factory=list[Revision])
    removed: list[Service] = field(default_factory=list[Service])
    created: list[Service] = field(default_factory=list[Service])
    skipped: list[str] = field(default_factory=list[str])


def plan_undo(
    view: View, services: Mapping[str, Service], undone: Sequence[Release], *, wholly: bool = False
) -> RollbackPlan:
    """Plan to give each service that these consecutive releases have changed what last served before them.

    If the last one is undone `wholly`, its jobs go back too, and the services that it created are removed.
    """
    plan = RollbackPlan()
    for member in _members(view, services, undone):
        number, noted = revision_before(undone, member.history), len(plan.notes) + len(plan.other_images)
        is_whole = wholly and member.entry.changed and member.entry in undone[-1].services
        if is_whole and not member.entry.revision_before:
            member.add_removal(plan)
        elif number is not None:
            member.add_rollback(plan, number, is_whole=is_whole)
        if number and any(not e.revision_before for e in member.changes_in(undone)):
            plan.created.append(member.service)  # it goes back to its first version that worked
        member.add_other_image(plan, floor=number or 0)
        if len(plan.notes) + len(plan.other_images) > noted:
            plan.skipped.append(member.service.name)
    if pruned := dict.fromkeys(name for each in undone for name in each.pruned if name not in services):
        plan.notes.append(
            f"Skipped {', '.join(pruned)}: pruned by the deploy; to undo that, deploy the earlier files with --prune"
        )
        plan.skipped += pruned
    return plan


def plan_return(
    view: View, services: Mapping[str, Service], releases: Sequence[Release], target: Release
) -> RollbackPlan:
    """Plan to give each service its revision of `target`, also if its image was changed after the last release.

    Raises `FailedPrecondition` if a revision is no longer kept.
    """
    plan, wanted = RollbackPlan(), {each.service_id: each for each in target.services}
    for member in _members(view, services, releases):
        entry = wanted.pop(member.service.id, ReleasedService())
        if member.lacks(entry):
            raise FailedPrecondition(
                f"release {target.number} cannot be restored, because revision {entry.revision} of "
                f"{entry.name} is no longer kept; choose a later release, or deploy its files again"
            )
        member.add_return(plan, entry)
    if names := [each.name for each in wanted.values()]:
        plan.notes.append(
            f"Skipped {', '.join(names)}: removed since; to undo that, deploy the earlier files"
        )
        plan.skipped += names
    return plan


def find_unrestorable(view: View, services: Mapping[str, Service], releases: Sequence[Release]) -> set[str]:
    """Return the ids of the releases that `plan_return` refuses."""
    members = {each.service.id: each for each in _members(view, services, releases)}
    return {
        release.id
        for release in releases
        if any(
            members[each.service_id].lacks(each) for each in release.services if each.service_id in members
        )
    }


def plan_repetition(view: View, services: Mapping[str, Service], last: Release) -> RollbackPlan:
    """Plan nothing, since the `last` release is a rollback. Of what that did and skipped, it repeats what still holds."""
    plan, since = RollbackPlan(), list[str]()
    for entry in last.services:
        service = services.get(entry.name)
        if service is None or (left := history_of(view, service.id).get(entry.revision)) is None:
            continue
        if not same_settings(left.spec, current_revision(view, service).spec):
            since.append(entry.name)
        elif entry.changed:
            plan.already_back.append(service)
    plan.notes = [
        each for each in last.notes if not any(each.startswith(f"Skipped {name}:") for name in since)
    ]
    plan.notes += (
        f"Skipped {name}: it was changed after that rollback; see `covey service history {name}`"
        for name in since
    )
    plan.skipped = since
    return plan


def _members(view: View, services: Mapping[str, Service], releases: Sequence[Release]) -> list["_Member"]:
    """A rollback does not adopt a change for which it has skipped a service: repeating it must not undo that."""
    jobs = run_once([current_revision(view, each).spec for each in services.values()])
    jobs |= {name for name, each in services.items() if _has_run_once(view, each)}
    entries = {
        each.service_id: each
        for release in releases
        for each in release.services
        if each.changed or each.changes or release.kind is ReleaseKind.DEPLOY
    }
    return [
        _Member(view, each, entries.get(each.id, ReleasedService()), is_job=name in jobs)
        for name, each in sorted(services.items())
    ]


def _has_run_once(view: View, service: Service) -> bool:
    """Tell a command with `restart: "no"` from a server that has it: a command has completed, and runs no more."""
    if current_revision(view, service).spec.task.restart.condition is not RestartCondition.NONE:
        return False
    states = {task.status.state for task in view.find(Task, BY_SERVICE, service.id)}
    return TaskState.COMPLETE in states and all(each.terminal for each in states)


class _Member:
    """A service of the stack. `entry` says how the last deploy, or a rollback of it since, left it.

    A service is *as released* if it was only scaled, restarted, or given newer secrets or other protections since. It
    may also have been rolled back to another deployed revision, if that is newer than the number `floor`.
    """

    def __init__(self, view: View, service: Service, entry: ReleasedService, *, is_job: bool) -> None:
        self.service, self.entry, self.is_job = service, entry, is_job
        self.history = history_of(view, service.id)
        self._current = current_revision(view, service)
        self._view = view

    @cached_property
    def _tasks(self) -> Sequence[Task]:
        return self._view.find(Task, BY_SERVICE, self.service.id)

    def changes_in(self, releases: Sequence[Release]) -> list[ReleasedService]:
        """List how these releases have changed the service."""
        return [e for each in releases for e in changed_services(each) if e.service_id == self.service.id]

    def lacks(self, wanted: ReleasedService) -> bool:
        """Tell whether a return to a release needs a revision that is no longer kept."""
        if not wanted.revision or wanted.revision in self.history or self.is_job:
            return False
        has = self._current.spec.task.container
        is_same = (wanted.image, wanted.image_digest) == (has.image, has.image_digest)
        return wanted.revision != self.entry.revision or not is_same

    def add_return(self, plan: RollbackPlan, wanted: ReleasedService) -> None:
        """Plan to give the service what it had in a release. A later change of its image alone is no obstacle."""
        released, asked, count = self._as_released(0), self.history.get(wanted.revision), len(plan.services)
        is_left_alone = asked is None or (released is not None and released.number == asked.number)
        if wanted.revision and wanted.revision == self.entry.revision and is_left_alone:
            return
        self._add(
            plan, wanted.revision, released or self._as_released(0, any_image=True), is_named=wanted.changed
        )
        if len(plan.services) > count:
            plan.later_images += [] if released else [self._current]
        elif self.service not in plan.already_back and not (
            asked and same_settings(asked.spec, self._current.spec)
        ):
            plan.skipped.append(self.service.name)
            self.add_other_image(plan, floor=0)

    def add_removal(self, plan: RollbackPlan) -> None:
        """Plan to remove a service that a release has created."""
        if self._as_released(0) is None:
            plan.notes.append(f"Skipped {self.service.name}: it was changed after the deploy that created it")
            plan.created.append(self.service)
        else:
            plan.removed.append(self.service)

    def add_rollback(self, plan: RollbackPlan, number: int, *, is_whole: bool) -> None:
        """Plan to restore the revision from before some releases; 0 if the service did not exist."""
        self._add(plan, number, self._as_released(number), is_whole=is_whole)

    def _add(
        self,
        plan: RollbackPlan,
        number: int,
        released: Revision | None,
        *,
        is_named: bool = False,
        is_whole: bool = False,
    ) -> None:
        """Plan a rollback, or say why there is none. A revision that never served must be named."""
        name, asked = self.service.name, self.history.get(number)
        target = asked if asked is None or is_named else last_served(asked, self.history.values())
        if not number:
            plan.created.append(self.service)
            why = "the deploy created it, and a rollback removes nothing"
            if released is None and not self.is_job:
                undo = f"`covey service rollback {name}` undoes its last update"
                why = f"it was changed after the deploy that created it; {undo}"
        elif self.is_job and not is_whole:
            why = "it is a job, and a rollback would run its old version again; its changes to data are not undone"
        elif asked is None or target is None:
            why = f"no earlier revision of it was rolled out; see `covey service history {name}`"
        elif self._is_back(target, asked, released):
            plan.already_back.append(self.service)
            return
        elif not (why := "" if is_whole and released else self._obstacle(target, released)):
            assert released is not None, "that would be an obstacle"
            plan.services.append(self._rollback(target, asked, released))
            return
        plan.notes.append(f"Skipped {name}: {why}")

    def add_other_image(self, plan: RollbackPlan, *, floor: int) -> None:
        """Note it if somebody has given the service another image since the last release, and it stays so."""
        released = self.history.get(self.entry.revision)
        if released is None or self.service in plan.already_back or self._as_released(floor) is not None:
            return
        if not same_image(released.spec, self._current.spec):
            plan.other_images.append(self._current)

    def _as_released(self, floor: int, *, any_image: bool = False) -> Revision | None:
        """Find the revision of a release that the service has, apart from what a rollback keeps."""
        deployed = based_on(self._current, self.history)
        for number in (self.entry.revision, deployed if deployed > floor else 0):
            if (found := self.history.get(number)) is None:
                continue
            spec = _with_image_of(self._current.spec, found.spec) if any_image else self._current.spec
            spec = with_protections(spec, found.spec)
            if same_settings(spec, with_versions(found.spec, _newer_versions(spec, found.spec))):
                return found
        return None

    def _was_scaled_by_deploy(self, asked: Revision) -> bool:
        deployed = self.history.get(based_on(self._current, self.history))
        return deployed is not None and asked.spec.mode != deployed.spec.mode == self._current.spec.mode

    def _is_back(self, target: Revision, asked: Revision, released: Revision | None) -> bool:
        if target.number in (self._current.restores, self._current.number):
            return True
        has_more_to_undo = released is not None and (
            self._was_scaled_by_deploy(asked) or self.service.hold or self.service.trial
        )
        return same_settings(self._current.spec, target.spec) and not has_more_to_undo

    def _obstacle(self, target: Revision, released: Revision | None) -> str:
        """Say why the service must be skipped; empty if it need not."""
        by_hand = f"`covey service rollback --to {target.number} {self.service.name}`"
        if self._ran_to_completion(target):
            return (
                f"it ran to completion before the deploy, as a migration does; to run that version again, "
                f"use {by_hand}"
            )
        if released is None:
            return f"it was changed after the deploy; {by_hand} undoes both changes"
        return ""

    def _rollback(self, target: Revision, asked: Revision, released: Revision) -> ServiceRollback:
        rotated = _still_used(self.history, _rotated_between(self.history, asked.number, released.number))
        rotated |= _newer_versions(self._current.spec, released.spec)
        with_replicas = self._was_scaled_by_deploy(asked) and self.service.trial is None
        return ServiceRollback(
            self.service, self._current, target, asked.number, with_replicas, rotated, self.is_job
        )

    def _ran_to_completion(self, revision: Revision) -> bool:
        """Recognize a migration that is a service without restarts. A server may have exited once, too."""
        spec = revision.spec
        if spec.schedule or spec.task.restart.condition is RestartCondition.ANY or spec.endpoint.ports:
            return False
        last = max(
            (task for task in self._tasks if task.revision_id == revision.id),
            key=lambda task: (task.status.state is TaskState.RUNNING, task.status.at_ns),
            default=None,
        )
        return last is not None and last.status.state is TaskState.COMPLETE


def _with_image_of(spec: ServiceSpec, other: ServiceSpec) -> ServiceSpec:
    """Return a spec with the image of another one, and with all that an update of the image changes."""
    has = other.task.container
    container = replace(
        spec.task.container, image=has.image, image_digest=has.image_digest, registry_auth=has.registry_auth
    )
    placement = replace(spec.task.placement, platforms=other.task.placement.platforms)
    labels = {key: value for key, value in spec.labels.items() if key != IMAGE_LABEL}
    labels |= {key: value for key, value in other.labels.items() if key == IMAGE_LABEL}
    return replace(spec, labels=labels, task=replace(spec.task, container=container, placement=placement))


def versions_of(spec: ServiceSpec) -> dict[str, int]:
    """Return the versions of the secrets and configs of a service, by their ids."""
    return {each.file: each.version for each in files_of(spec)}


def _newer_versions(spec: ServiceSpec, earlier: ServiceSpec) -> dict[str, int]:
    had = versions_of(earlier)
    return {file: version for file, version in versions_of(spec).items() if version > had.get(file, version)}


def _still_used(history: Mapping[int, Revision], versions: Set[tuple[str, int]]) -> dict[str, int]:
    """Return those versions of files that the service has had last. One that a deploy has replaced does not return."""
    last = {file: one for _, each in sorted(history.items()) for file, one in versions_of(each.spec).items()}
    return {file: version for file, version in last.items() if (file, version) in versions}


def _rotated_between(history: Mapping[int, Revision], first: int, last: int) -> set[tuple[str, int]]:
    """Return the files that were updated by hand between two revisions, with their versions."""
    rotated = set[tuple[str, int]]()
    for number, each in sorted(history.items()):
        if first < number < last and number - 1 in history and not (each.deploy or each.restores):
            rotated.update(_newer_versions(each.spec, history[number - 1].spec).items())
    return rotated
