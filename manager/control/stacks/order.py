"""Orders what a deploy changes by `depends_on`: decides which services it holds, and for what. Pure.

How the leader keeps and ends a hold: `manager.orchestrator.holds`.
"""

from collections.abc import Iterator, Mapping, Sequence
from random import Random

from msgspec.structs import replace

from covey.model.objects import ChangedDependency, Hold, Service, Task, UpdateStatus
from covey.model.services.dependencies import held_for, waits_for
from covey.model.specs import Dependency, ServiceSpec
from covey.model.states import DependencyCondition, TaskState, UpdateState
from covey.model.updates.history import based_on, deployed_revision, is_skipped
from covey.model.updates.stable_revision import stable_revision
from manager.orchestrator import holds
from manager.orchestrator.abandoned import mark_abandoned
from manager.orchestrator.dependency_graph import dependencies_first, find_named, find_nearest
from manager.orchestrator.plan_context import PlanContext
from manager.orchestrator.revisions import adopt, next_revision
from manager.orchestrator.slots import is_live
from manager.orchestrator.start_order import has_slots
from manager.store.draft import Draft
from manager.store.lookup import history_of
from manager.store.view import BY_SERVICE

_COMPLETED = DependencyCondition.SERVICE_COMPLETED_SUCCESSFULLY


class DeployOrder:
    """Works on the draft of a deploy. `before` has the services that the stack had before it, by name."""

    def __init__(self, draft: Draft, before: Mapping[str, Service], rng: Random, now_ns: int) -> None:
        self._draft = draft
        self._before = {service.id: service for service in before.values()}
        self._plan = PlanContext(draft, rng, 0, now_ns, 0, 0)  # only to read
        awaited = (each for service in before.values() for each in self._waited_for(service))
        found = (find_named(draft, each.service) for each in awaited if each.condition is _COMPLETED)
        self._awaited_jobs = {service.id for service in found if service is not None}
        self.warnings = list[str]()

    def _waited_for(self, service: Service) -> Iterator[Dependency]:
        """Yield what a service is held for, and the jobs of a deployed update that was rolled back before it served."""
        yield from held_for(service)
        history = history_of(self._draft, service.id)
        deployed, current = deployed_revision(history.values()), self._plan.revision(service.revision_id)
        if deployed and is_skipped(deployed) and based_on(current, history) != deployed.number:
            yield from find_nearest(self._draft, deployed.spec, lambda each: each.condition is _COMPLETED)

    def retry_job(self, service_id: str, author: str) -> None:
        """Run a job again that this deploy leaves as it is, if it has failed and services are or were held for it."""
        service = self._draft.get(Service, service_id)
        if service is None or service.id not in self._awaited_jobs or self._gets_new_tasks(service):
            return
        why = holds.describe_failed_task(self._plan, service)
        tasks = self._draft.find(Task, BY_SERVICE, service.id)
        tries_now = any(is_live(task) and task.status.state is TaskState.RUNNING for task in tasks)
        if why and not tries_now and not service.stopped:
            current = self._plan.revision(service.revision_id)
            revision = next_revision(
                service, current, current.spec, self._plan.rng, force=True, author=author
            )
            mark_abandoned(self._draft, service, revision, failed=True)
            self._draft.put(revision)
            self._draft.put(adopt(service, current, revision))
            self.warnings.append(f"{service.name} runs again, because other services wait for it and {why}")

    def hold(self, specs: Sequence[ServiceSpec]) -> None:
        """Hold the services that have to wait, once all of them are written."""
        for spec in dependencies_first(specs):
            service = find_named(self._draft, spec.name)
            assert service is not None, "the deploy has written it"
            before = self._before.get(service.id)
            if before is not None and before.hold:  # to write its spec was no word to go ahead
                service = replace(service, hold=None, awaited=before.awaited, update_status=UpdateStatus())
            elif not (spec.depends_on and self._gets_new_tasks(service)):
                continue
            if dependencies := tuple(self._find_changed(spec, before)):
                message = waits_for(each.dependency for each in dependencies)
                service = replace(
                    service,
                    hold=replace(self._empty_hold(service, before), dependencies=dependencies),
                    update_status=UpdateStatus(UpdateState.UPDATING, self._plan.now_ns, 0, message),
                )
            self._draft.put(service)

    def _empty_hold(self, service: Service, before: Service | None) -> Hold:
        """Say which revisions are held, and which one goes on meanwhile."""
        if before is not None and before.hold:
            return before.hold
        revision = self._plan.revision(service.revision_id)
        has_run = not revision.spec.mode.kind.job and any(
            map(is_live, self._draft.find(Task, BY_SERVICE, service.id))
        )
        old_id = stable_revision(self._draft, before).id if before and has_run else ""
        return Hold((), revision.restart_generation, old_id)

    def _find_changed(self, spec: ServiceSpec, before: Service | None) -> Iterator[ChangedDependency]:
        """Find what a service has to wait for, also behind dependencies that stay as they are."""
        for dependency in find_nearest(self._draft, spec, lambda each: self._is_awaited(each, spec, before)):
            yield self._as_it_is(dependency)

    def _as_it_is(self, dependency: Dependency) -> ChangedDependency:
        service = find_named(self._draft, dependency.service)
        assert service is not None, "only services that exist are waited for"
        return ChangedDependency(dependency, self._plan.revision(service.revision_id).restart_generation)

    def _is_awaited(self, dependency: Dependency, spec: ServiceSpec, before: Service | None) -> bool:
        """Tell whether a service waits for a dependency: this deploy changes it, or an earlier change is under way."""
        plan, service = self._plan, find_named(self._draft, dependency.service)
        if service is None or not has_slots(plan, plan.revision(service.revision_id)):
            return False
        if before is not None and dependency in held_for(before):
            return True
        if service.stopped:
            return False
        if service.hold:
            return True
        completes = dependency.condition is _COMPLETED
        if self._gets_new_tasks(service):
            # If both are new, the start order is enough, with its deadline: there is no old version to be confused with.
            return completes or before is not None or service.id in self._before
        if not completes:
            return holds.is_rolling_out(plan, service)
        if holds.has_reached(plan, self._as_it_is(dependency)):
            return False
        if why := holds.describe_failure(plan, self._as_it_is(dependency)):
            self.warnings.append(
                f"depends-on: {spec.name} does not wait for {service.name}, which this deploy does not run, "
                f"although {why}; `covey service update --force {service.name}` runs it again"
            )
        return not why

    def _gets_new_tasks(self, service: Service) -> bool:
        """Tell whether this deploy creates a service, or gives it a restart generation that it does not run yet.

        Going back to the stable revision only stops the canaries.
        """
        before, revision = self._before.get(service.id), self._plan.revision
        if before is None:
            return not service.meta.version
        present = revision(before.revision_id), stable_revision(self._draft, before)
        return revision(service.revision_id).restart_generation not in {
            each.restart_generation for each in present
        }
