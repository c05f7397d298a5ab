"""Serves the requests about services."""

# shell: serves the requests about services, and asks registries for digests

import asyncio
import time
from collections.abc import AsyncIterator
from random import Random

from covey import limits
from covey.client.views import Plan
from covey.errors import FailedPrecondition, NotFound, Unavailable
from covey.feature_level import FEATURE_LEVEL
from covey.io.waiting import give_way
from covey.model import difference
from covey.model.objects import Maintenance, Network, Node, Revision, Service, Task
from covey.model.specs import ServiceSpec
from covey.model.updates.stable_revision import current_revision, stable_revision
from covey.v1 import control_pb2 as pb
from covey.v1 import specs_pb2
from covey.wire.codec import from_message, to_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService
from manager.control.diagnostics.explainer import Explainer
from manager.control.dryrun.confirmations import check_confirmed
from manager.control.dryrun.dry_runner import DryRunner, WriteChange
from manager.control.paging import split_pages
from manager.control.stacks.makers import check_member
from manager.control.volumes.empty_start import start_empty
from manager.data_check.check import check_change, judge
from manager.orchestrator.deletion import awaits_only_down_nodes
from manager.releases.records import record_image_changes
from manager.store.draft import Draft
from manager.store.io.store_copy_worker import StoreCopyWorker
from manager.store.lookup import find_service
from manager.store.store import Store
from manager.store.transaction import Change
from manager.store.view import BY_SERVICE
from manager.store.watch_queue import Lagged
from manager.volumes.restores import check_not_restoring

from . import changes, details
from .change_warnings import rollback_warnings
from .kept_protections import kept_by_rollback
from .notes import kept_replicas_warnings
from .route_notes import route_warnings
from .route_rules import set_maintenance
from .spec_checker import FindImageVolumes, ResolveImage, SpecChecker

WATCH_BATCH_MS = 50
WATCH_ONE_OFF_SHARE = 0.03  # of the time that a one-off task has been watched, if that is the shorter pause
WATCH_REST_FACTOR = 10  # pause after each update to a watcher, as a multiple of the time it took to send


class ServiceServer:
    """Serves the methods of `covey.v1.Control` that are about services.

    `node_id` is this manager's, for the history.
    """

    def __init__(
        self,
        store: Store,
        rng: Random,
        resolve_image: ResolveImage,
        node_id: str,
        image_volumes: FindImageVolumes | None = None,
    ) -> None:
        self._specs = SpecChecker(store, resolve_image, image_volumes)
        self._store = store
        self._rng = rng
        self._node_id = node_id
        copy_worker = StoreCopyWorker(store)
        self._dry_runner = DryRunner(copy_worker, rng)
        self._explainer = Explainer(copy_worker)

    def bindings(self) -> list[BoundMethod]:
        """List the methods this serves."""
        return [
            bind(ControlService.create_service, self._create_service),
            bind(ControlService.list_services, self._list_services),
            bind(ControlService.get_service, self._get_service),
            bind(ControlService.update_service, self._update_service),
            bind(ControlService.update_service_image, self._update_service_image),
            bind(ControlService.remove_service, self._remove_service),
            bind(ControlService.roll_back_service, self._roll_back_service),
            bind(ControlService.promote_service, self._promote_service),
            bind(ControlService.set_maintenance, self._set_maintenance),
            bind(ControlService.stop_service, self._stop_service),
            bind(ControlService.start_service, self._start_service),
            bind(ControlService.start_service_empty, self._start_service_empty),
            bind(ControlService.plan_service, self._plan_service),
            bind(ControlService.check_image, self._check_image),
            bind(ControlService.explain_service, self._explain_service),
            bind(ControlService.list_revisions, self._list_revisions),
            bind(ControlService.watch_service, self._watch_service),
        ]

    # --- changing ---

    async def _create_service(
        self, request: pb.CreateServiceRequest, caller: Caller
    ) -> pb.CreateServiceResponse:
        spec, warnings = await self._specs.checked(
            request.spec, request.resolve_image, by_docker=bool(request.docker_wording)
        )
        check_member(self._store, spec.labels)

        def create(draft: Draft) -> tuple[Service, list[str]]:
            author, wording = self._author(draft, caller), request.docker_wording
            service = changes.create_service(draft, spec, self._rng, author, docker_wording=wording)
            if request.stopped:
                changes.stop_service(draft, service.id)
            return service, check_change(draft, accepted=caller.accepts_risk, code=caller.risk_code)

        service, risks = await self._store.update(create)
        return pb.CreateServiceResponse(service_id=service.id, warnings=[*warnings, *risks], risks=risks)

    async def _update_service(
        self, request: pb.UpdateServiceRequest, caller: Caller
    ) -> pb.UpdateServiceResponse:
        plan = pb.PlanServiceRequest(
            service_id=request.service_id,
            version=request.version,
            spec=request.spec,
            resolve_image=request.resolve_image,
            force=request.force,
            scale=request.scale,
            feature_level=request.feature_level,
        )
        await self._check_confirmed(caller, plan)
        spec, warnings = await self._specs.checked(
            request.spec,
            request.resolve_image,
            request.service_id,
            by_docker=bool(request.docker_wording),
            client_level=request.feature_level,
            force=request.force,
        )
        if (present := self._store.get(Service, request.service_id)) is not None:
            check_member(self._store, spec.labels, current_revision(self._store, present).spec.labels)

        def update(draft: Draft) -> list[str]:
            changes.update_service(
                draft,
                request.service_id,
                request.version,
                spec,
                self._rng,
                force=request.force,
                scale=request.scale,
                author=self._author(draft, caller),
                docker_wording=request.docker_wording,
            )
            record_image_changes(draft, time.time_ns())
            return check_change(draft, accepted=caller.accepts_risk, code=caller.risk_code, named=[spec.name])

        warnings += (risks := await self._store.update(update))
        if spec.autoscale is not None and (service := self._store.get(Service, request.service_id)):
            warnings += kept_replicas_warnings(spec, current_revision(self._store, service).spec)
        return pb.UpdateServiceResponse(warnings=warnings, risks=risks)

    async def _update_service_image(
        self, request: pb.UpdateServiceImageRequest, caller: Caller
    ) -> pb.UpdateServiceImageResponse:
        present = current_revision(self._store, service := find_service(self._store, request.service_id)).spec
        spec = details.without_credentials(
            changes.with_image(present, request.image) if request.image else present
        )
        update = pb.UpdateServiceRequest(
            service_id=service.id,
            version=request.version,
            spec=to_message(spec, specs_pb2.ServiceSpec),
            resolve_image=bool(request.image),
            feature_level=FEATURE_LEVEL,
        )
        # Nobody reads a pipeline's warnings, and with the tag's last image it would seem to have deployed.
        if request.image and (problem := await self._specs.image_problem(update.spec, service.id)):
            raise FailedPrecondition(f"{service.name} keeps its image: {problem}")
        return pb.UpdateServiceImageResponse(warnings=(await self._update_service(update, caller)).warnings)

    async def _check_confirmed(self, caller: Caller, plan: pb.PlanServiceRequest) -> None:
        await check_confirmed(caller, self._plan_service, plan, Plan)

    def _author(self, draft: Draft, caller: Caller) -> str:
        return details.author_of(draft, caller, self._node_id)

    async def _roll_back_service(
        self, request: pb.RollBackServiceRequest, caller: Caller
    ) -> pb.RollBackServiceResponse:
        plan = pb.PlanServiceRequest(
            service_id=request.service_id, version=request.version, roll_back=True, revision=request.revision
        )
        await self._check_confirmed(caller, plan)

        def roll_back(draft: Draft) -> pb.RollBackServiceResponse:
            def present_spec() -> ServiceSpec:
                return current_revision(draft, changes.get_service(draft, request.service_id)).spec

            before = present_spec()
            restored = changes.roll_back_service(
                draft,
                request.service_id,
                request.version,
                request.revision,
                self._rng,
                now_ns=time.time_ns(),
                author=self._author(draft, caller),
                with_replicas=request.with_replicas,
            )
            record_image_changes(draft, time.time_ns())
            spec = present_spec()
            warnings = [f"service {spec.name} {text}" for text in kept_by_rollback(spec, restored.spec)]
            warnings += rollback_warnings(draft, [spec], [before])
            risks = check_change(draft, accepted=caller.accepts_risk, code=caller.risk_code)
            return pb.RollBackServiceResponse(
                revision=restored.number, warnings=warnings + risks, risks=risks
            )

        return await self._store.update(roll_back)

    async def _promote_service(
        self, request: pb.PromoteServiceRequest, caller: Caller
    ) -> pb.PromoteServiceResponse:
        plan = pb.PlanServiceRequest(
            service_id=request.service_id, version=request.version, promote=True, force=request.force
        )
        await self._check_confirmed(caller, plan)
        await self._store.update(
            lambda draft: changes.promote_service(
                draft, request.service_id, time.time_ns(), force=request.force, version=request.version
            )
        )
        return pb.PromoteServiceResponse()

    async def _set_maintenance(
        self, request: pb.SetMaintenanceRequest, caller: Caller
    ) -> pb.SetMaintenanceResponse:
        asked = from_message(request.maintenance, Maintenance) if request.HasField("maintenance") else None
        warnings = await self._store.update(
            lambda draft: set_maintenance(
                draft, changes.get_service(draft, request.service_id), asked, time.time_ns()
            )
        )
        return pb.SetMaintenanceResponse(warnings=warnings)

    async def _stop_service(self, request: pb.StopServiceRequest, caller: Caller) -> pb.StopServiceResponse:
        await self._check_confirmed(
            caller, pb.PlanServiceRequest(service_id=request.service_id, stopped=True)
        )
        await self._store.update(
            lambda draft: changes.stop_service(draft, request.service_id, request.precondition)
        )
        return pb.StopServiceResponse()

    async def _start_service(
        self, request: pb.StartServiceRequest, caller: Caller
    ) -> pb.StartServiceResponse:
        await self._check_confirmed(
            caller, pb.PlanServiceRequest(service_id=request.service_id, stopped=False)
        )

        def start(draft: Draft) -> list[str]:
            _start(draft, request.service_id)
            return check_change(draft, accepted=caller.accepts_risk, code=caller.risk_code)

        risks = await self._store.update(start)
        return pb.StartServiceResponse(warnings=risks, risks=risks)

    async def _start_service_empty(
        self, request: pb.StartServiceEmptyRequest, caller: Caller
    ) -> pb.StartServiceEmptyResponse:
        slot = request.slot if request.HasField("slot") else None
        tasks = await self._store.update(
            lambda draft: start_empty(draft, request.service_id, slot, time.time_ns())
        )
        return pb.StartServiceEmptyResponse(tasks=[details.task_message(self._store, task) for task in tasks])

    async def _plan_service(self, request: pb.PlanServiceRequest, caller: Caller) -> pb.PlanServiceResponse:
        write_change, warnings = await self._change_to_plan(request)
        write_change(draft := Draft(self._store), self._rng)
        risks, code = judge(draft, accepted=caller.accepts_risk, code=caller.risk_code, plan=True)
        result = await self._dry_runner.run(write_change)
        before = result.before if result.before is not None else ServiceSpec()
        names = {network.id: network.spec.name for network in self._store.all(Network)}
        found = difference.changes(before, result.after, names) if request.service_id else []
        if request.roll_back:
            warnings += rollback_warnings(self._store, [result.after], [before])
        return pb.PlanServiceResponse(
            steps=result.steps[: limits.plan_steps_max],
            changes=[to_message(change, pb.FieldChange) for change in found],
            warnings=[*risks, *result.warnings, *warnings, *_left_out(len(result.steps))],
            harms=[*risks, *result.harms],
            rollout=result.rollout,
            lingering=result.lingering,
            notes=result.notes,
            risk_code=code,
        )

    async def _change_to_plan(self, request: pb.PlanServiceRequest) -> tuple[WriteChange, list[str]]:
        """Return the change to try in a dry run: the same one that the request would make."""
        service_id, version = request.service_id, request.version

        def roll_back(draft: Draft, rng: Random) -> str:
            number, now_ns = request.revision, time.time_ns()
            changes.roll_back_service(draft, service_id, version, number, rng, now_ns=now_ns)
            return service_id

        def promote(draft: Draft, _rng: Random) -> str:
            changes.promote_service(draft, service_id, time.time_ns(), force=request.force, version=version)
            return service_id

        def stop_or_start(draft: Draft, _rng: Random) -> str:
            (changes.stop_service if request.stopped else _start)(draft, service_id)
            return service_id

        if request.HasField("stopped"):
            return stop_or_start, []
        if request.roll_back or request.promote:
            return roll_back if request.roll_back else promote, []
        spec, warnings = await self._specs.checked(
            request.spec,
            request.resolve_image,
            service_id,
            client_level=request.feature_level,
            force=request.force,
        )

        def create(draft: Draft, rng: Random) -> str:
            return changes.create_service(draft, spec, rng).id

        def update(draft: Draft, rng: Random) -> str:
            changes.update_service(
                draft, service_id, version, spec, rng, force=request.force, scale=request.scale
            )
            return service_id

        return update if service_id else create, warnings

    async def _check_image(self, request: pb.CheckImageRequest, caller: Caller) -> pb.CheckImageResponse:
        return pb.CheckImageResponse(
            problem=await self._specs.image_problem(request.spec, request.service_id)
        )

    async def _explain_service(
        self, request: pb.ExplainServiceRequest, caller: Caller
    ) -> pb.ExplainServiceResponse:
        return await self._explainer.explain(request.target)

    async def _remove_service(
        self, request: pb.RemoveServiceRequest, caller: Caller
    ) -> pb.RemoveServiceResponse:
        service = self._store.get(Service, request.service_id)
        before = [current_revision(self._store, service).spec] if service else []
        warnings = details.removal_warnings(self._store, service) if service else []
        await self._store.update(
            lambda draft: changes.remove_service(draft, request.service_id, request.precondition)
        )
        return pb.RemoveServiceResponse(warnings=warnings + route_warnings(self._store, before, []))

    # --- reading ---

    async def _get_service(self, request: pb.GetServiceRequest, caller: Caller) -> pb.GetServiceResponse:
        service = find_service(self._store, request.service)
        return pb.GetServiceResponse(detail=details.service_detail(self._store, service))

    async def _list_services(
        self, request: pb.ListServicesRequest, caller: Caller
    ) -> AsyncIterator[pb.ListServicesResponse]:
        for page in split_pages([service.id for service in self._store.all(Service)]):
            found = (self._store.get(Service, id) for id in page)  # as they are now, like their tasks
            # A service that is being removed has given up its name, and is no longer found by it either.
            present = [service for service in found if service is not None and not service.pending_delete]
            yield pb.ListServicesResponse(
                services=[details.service_detail(self._store, each) for each in present]
            )
            await asyncio.sleep(0)  # there may be thousands, and heartbeats must not wait

    async def _list_revisions(
        self, request: pb.ListRevisionsRequest, caller: Caller
    ) -> AsyncIterator[pb.ListRevisionsResponse]:
        for page in split_pages(details.list_revisions(self._store, request.service_id)):
            yield pb.ListRevisionsResponse(revisions=page)

    async def _watch_service(
        self, request: pb.WatchServiceRequest, caller: Caller
    ) -> AsyncIterator[pb.WatchServiceResponse]:
        if self._store.get(Service, request.service_id) is None:
            raise NotFound(f"there is no service {request.service_id!r}; `covey service ls` lists them")
        watch, since_s = self._store.watch(), time.monotonic()
        try:
            touched, pause_s, lost, is_one_off = True, WATCH_BATCH_MS / 1000, 0, False
            while (service := self._store.get(Service, request.service_id)) is not None:
                if awaits_only_down_nodes(self._store, service):  # to those who wait, it is gone
                    yield await self._progress(service)
                    return
                if touched:
                    begun_s = time.monotonic()
                    yield (response := await self._progress(service))
                    is_one_off = response.detail.revision.spec.HasField("one_off")
                    # Changes that belong together are collected meanwhile. Each response for a service with thousands
                    # of tasks has megabytes, so the manager must also rest in between.
                    spent_s = time.monotonic() - begun_s
                    pause_s = max(WATCH_BATCH_MS / 1000, spent_s * WATCH_REST_FACTOR)
                try:
                    async with asyncio.timeout(limits.leader_lost_ms / 2000):
                        commits = await watch.batch()
                except TimeoutError:
                    # No change may also mean that this manager is cut off from the others.
                    touched, lost = False, 0 if self._store.leader_status.leader or caller.stale else lost + 1
                    if lost > 1:
                        raise Unavailable(
                            "this manager lost contact with the leader, so it cannot see changes; ask another one"
                        ) from None
                    continue
                except Lagged:
                    watch.close()
                    watch, touched = self._store.watch(), True
                    continue
                if not commits:
                    raise Unavailable("this manager is shutting down; run the command again")
                # `run` waits for several short steps in a row, each with a new watch, so whole pauses would add up.
                short_s = (time.monotonic() - since_s) * WATCH_ONE_OFF_SHARE
                await asyncio.sleep(min(pause_s, short_s) if is_one_off else pause_s)
                changes = [change for commit in commits for change in commit.changes]
                touched = any(_concerns(change, service.id) for change in changes)
        finally:
            watch.close()

    async def _progress(self, service: Service) -> pb.WatchServiceResponse:
        """Return the current state of a service and its tasks. With many tasks, other work may run in between."""
        shown = details.revisions_detail(self._store, service)  # they may be gone once the others are read
        stable = stable_revision(self._store, service)
        revisions, tasks = await self._store.read(
            lambda: (
                self._store.find(Revision, BY_SERVICE, service.id),
                self._store.find(Task, BY_SERVICE, service.id),
            )
        )
        parts = shown, stable, revisions, tasks
        if len(tasks) <= limits.page_items_max:
            detail = details.with_counts(*parts)
        else:  # counting 100,000 tasks takes a tenth of a second
            detail = await asyncio.to_thread(details.with_counts, *parts)
        details.add_data_notes(detail, self._store, service, revisions, tasks)
        response = pb.WatchServiceResponse(detail=detail, down_nodes=details.down_nodes(self._store))
        response.unplanned = not service.stopped and details.is_unplanned(self._store, stable, tasks)
        for page in split_pages(tasks):
            begun_s = time.monotonic()
            response.tasks.extend([details.task_message(self._store, task) for task in page])
            await give_way(begun_s)
        return response


def _start(draft: Draft, service_id: str) -> None:
    check_not_restoring(draft, changes.get_service(draft, service_id))
    changes.start_service(draft, service_id)


def _concerns(change: Change, service_id: str) -> bool:
    """Tell whether a change is of the service, of one of its tasks, or of the nodes for whose tasks nobody waits."""
    match change.before or change.after:
        case Node(status=status):
            return not isinstance(change.after, Node) or change.after.status.state is not status.state
        case Service(id=id) if id == service_id:
            return True
        case Task(service_id=id) if id == service_id:
            return True
        case _:
            return False


def _left_out(steps: int) -> list[str]:
    if steps <= limits.plan_steps_max:
        return []
    listed = limits.plan_steps_max
    return [
        f"only the first {listed} of {steps} steps and unchanged tasks are listed; the change would apply to all of them"
    ]
