"""The checker that a failed revision takes the place of no healthy task, and a command that puts that to the test."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from msgspec.structs import replace

from covey.model.objects import Service, Task
from covey.model.specs import ServiceSpec
from covey.model.states import FailureAction, ServiceModeKind, TaskState
from manager.store.draft import Draft
from manager.store.transaction import Commit
from manager.store.view import BY_SERVICE
from tests.sim.checkers import InvariantViolation
from tests.sim.operations.commands import send_update
from tests.sim.operations.promise import Promise
from tests.sim.operations.stack import bad_image, volume_of
from tests.sim.operations.told import Typed, inspect, serves

if TYPE_CHECKING:
    from tests.sim.operations.operator import Operator


def _is_paused(service: Service) -> bool:
    return service.update_status.state.paused and not (
        service.hold or service.trial or service.pending_delete
    )


def fail_and_scale(operator: "Operator", draft: Draft) -> Typed | None:
    """Give a service an image that cannot run, and scale it once its update may have paused."""
    if (service := operator.choose(draft, lambda _, spec: _is_scalable(spec) and not spec.canary)) is None:
        return None
    spec = bad_image(operator.rng, inspect(draft, service).spec)
    mode, update = replace(spec.mode, replicas=2), replace(spec.update, failure_action=FailureAction.PAUSE)
    spec = replace(spec, mode=mode, update=update)
    send_update(operator, draft, service, spec)
    typed = Typed("update", service.name, {service.name: spec})

    def scale_later() -> None:
        for within_ms in (3_000, 6_000):
            operator.follow_up(_scale_paused, chance=1, within_ms=within_ms)

    typed.then = scale_later
    return typed


def _is_scalable(spec: ServiceSpec) -> bool:
    return spec.mode.kind is ServiceModeKind.REPLICATED and not (volume_of(spec) or spec.autoscale)


def _scale_paused(operator: "Operator", draft: Draft) -> Typed | None:
    service = operator.choose(draft, lambda each, spec: _is_paused(each) and _is_scalable(spec))
    if service is None:
        return None
    spec, number = inspect(draft, service).spec, operator.rng.choice((1, 1, 3, 4))
    send_update(operator, draft, service, replace(spec, mode=replace(spec.mode, replicas=number)), scale=True)
    return Typed("scale", service.name, number=number)


@dataclass
class _Failure:
    """A restart generation whose rollout was paused, and the slots in which another one has served since."""

    generation: int
    healthy_slots: set[tuple[int, str]] = field(default_factory=set)


class OnlyPeopleSpreadFailures(Promise):
    """No healthy task is replaced by a failed revision, unless somebody continues its update."""

    def __init__(self, world) -> None:
        super().__init__(world)
        self._failures = dict[str, _Failure]()  # by service

    def on_restore(self) -> None:
        self._failures.clear()

    def on_command(self, typed: Typed, commit: Commit) -> None:
        for each in commit.changes if typed.verb != "scale" else ():
            if each.kind is Service and not (each.after and _is_paused(each.after)):
                self._failures.pop(each.id, None)

    def on_commit(self, commit: Commit) -> None:
        tables = self.world.tables
        for id, failure in list(self._failures.items()):
            service = tables.get(Service, id)
            if service is None or inspect(tables, service).restart_generation != failure.generation:
                del self._failures[id]
            else:
                self._check(service, failure, commit)
        for service in (each.after for each in commit.changes if isinstance(each.after, Service)):
            if _is_paused(service):
                self._failures.setdefault(service.id, _Failure(inspect(tables, service).restart_generation))

    def _check(self, service: Service, failure: _Failure, commit: Commit) -> None:
        tables, revisions = self.world.tables, self.world.history.revisions

        def has_failed(task: Task) -> bool:
            return revisions[task.revision_id].restart_generation == failure.generation

        wanted = [e for e in tables.find(Task, BY_SERVICE, service.id) if e.desired_state.wants_up]
        for old, new in ((e.before, e.after) for e in commit.changes if e.kind is Task and e.after):
            if new.service_id != service.id:
                continue
            if old is None and has_failed(new) and _slot(new) in failure.healthy_slots:
                raise InvariantViolation(f"a failed revision replaces a healthy task of {service.name}")
            if old and new.desired_state is TaskState.REMOVE and not has_failed(new):
                failure.healthy_slots.discard(_slot(new))
                is_alike = not volume_of(revisions[new.revision_id].spec)
                if is_alike and serves(tables, old) and any(map(has_failed, wanted)):
                    raise InvariantViolation(f"a failed revision outlasts a healthy task of {service.name}")
        failure.healthy_slots.update(_slot(e) for e in wanted if not has_failed(e) and serves(tables, e))


def _slot(task: Task) -> tuple[int, str]:
    return task.slot, "" if task.slot else task.node_id
