"""Serves the requests that deploy stacks, roll them back, and list their releases."""

# shell: looks up images, commits the changes of a stack, and has dry runs made

import asyncio
import logging
import time
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from random import Random

from msgspec.structs import replace

from covey import limits
from covey.client.views import StackRollback
from covey.derived.database_volumes import kept_server
from covey.errors import Conflict, CoveyError, FailedPrecondition, Refused
from covey.feature_level import needed_by_managers
from covey.images.registry import ResolvedImage
from covey.model.images import reference
from covey.model.specs import NetworkSpec, ServiceSpec, StoredFileSpec
from covey.model.stacks import IMAGE_LABEL, NewFile, StackMaker, marked_service, with_maker
from covey.model.updates.stable_revision import current_revision
from covey.v1 import control_pb2 as pb
from covey.v1 import objects_pb2
from covey.validation.networks import check_network
from covey.version_gate import require
from covey.wire.codec import from_message, to_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService
from manager.control.dryrun.confirmations import check_confirmed
from manager.control.dryrun.dry_runner import DryRunner
from manager.control.files.changes import check_file
from manager.control.networks.settings import check_settings
from manager.control.services.backup_notes import has_new_backups
from manager.control.services.changes import with_credentials
from manager.control.services.details import author_of
from manager.control.services.older_clients import with_unknown_fields
from manager.control.services.spec_checker import FindImageVolumes, SpecChecker
from manager.data_check.check import check_change, judge
from manager.images.catalog import image_meant_by
from manager.releases.stacks import services_of
from manager.store.draft import Draft
from manager.store.io.store_copy_worker import StoreCopyWorker
from manager.store.store import Store

from .anonymous_volumes import has_same_digest
from .deploy import DeployedPart, Deployment, WantedStack, deploy_stack, reworded
from .follow_ups import store_follow_up
from .parts import parts_of
from .rollback import RolledBackStack, listed_history, roll_back_stack

# At the same time, so that an unreachable registry delays a deployment only once.
STACK_IMAGE_LOOKUPS_MAX = 64

log = logging.getLogger(__name__)


class _UnannouncedError(Exception):
    """Ends the transaction of a deploy whose caller is to be warned first."""

    def __init__(self, undoes: Sequence[str]) -> None:
        super().__init__()
        self.undoes = undoes


class StackServer:
    """Serves the methods of `covey.v1.Control` that are about stacks. `node_id` is this manager's, for histories."""

    def __init__(
        self,
        store: Store,
        rng: Random,
        specs: SpecChecker,
        node_id: str,
        image_volumes: FindImageVolumes | None = None,
    ) -> None:
        self._image_volumes = image_volumes
        self._store = store
        self._rng = rng
        self._specs = specs
        self._node_id = node_id
        self._dry_runner = DryRunner(StoreCopyWorker(store), rng)

    def bindings(self) -> list[BoundMethod]:
        """List the methods this serves."""
        return [
            bind(ControlService.deploy_stack, self._deploy_stack),
            bind(ControlService.roll_back_stack, self._roll_back_stack),
            bind(ControlService.list_releases, self._list_releases),
        ]

    async def _deploy_stack(self, request: pb.DeployStackRequest, caller: Caller) -> pb.DeployStackResponse:
        stack = self._checked(request)
        stack, warnings = await self._with_digests(stack, request.resolve_images)
        stack, unread = await self._with_image_volumes(stack, warnings)
        warnings += unread
        author = author_of(self._store, caller, self._node_id)
        if request.plan:
            planned = self._write(Draft(self._store), stack, author, caller, plan=True)
            tasks = await self._plan_tasks(
                planned.parts, lambda draft, rng: deploy_stack(draft, stack, rng, time.time_ns()).parts
            )
            return _response(planned.parts, [*warnings, *planned.warnings], tasks)
        prunes_later = request.prunes_later if request.rolls_back else None
        try:
            done = await self._commit(stack, author, prunes_later, caller)
        except _UnannouncedError as error:
            return pb.DeployStackResponse(undoes=error.undoes)
        parts = [part for each in done for part in each.parts]
        response = _response(parts, [*warnings, *(text for each in done for text in each.warnings)])
        response.notes.extend(text for each in done for text in each.notes)
        response.risks.extend(text for each in done for text in each.risks)
        response.release = max(each.release for each in done)
        return response

    async def _list_releases(
        self, request: pb.ListReleasesRequest, caller: Caller
    ) -> AsyncIterator[pb.ListReleasesResponse]:
        for each in listed_history(self._store, request.name):
            yield pb.ListReleasesResponse(releases=[to_message(each, objects_pb2.Release)])

    async def _roll_back_stack(
        self, request: pb.RollBackStackRequest, caller: Caller
    ) -> pb.RollBackStackResponse:
        shown = pb.RollBackStackRequest(
            name=request.name, to=request.to, last_release=request.last_release, plan=True
        )
        await check_confirmed(caller, self._roll_back_stack, shown, StackRollback)
        author = author_of(self._store, caller, self._node_id)

        def write(draft: Draft, rng: Random = self._rng) -> RolledBackStack:
            name, to, last = request.name, request.to, request.last_release
            done = roll_back_stack(draft, name, rng, time.time_ns(), author, to=to, last_release=last)
            risks, code = judge(
                draft,
                accepted=caller.accepts_risk,
                code=caller.risk_code,
                plan=request.plan,
                others=done.risks,
            )
            return replace(done, warnings=(*risks, *done.warnings), risks=tuple(risks), risk_code=code)

        if request.plan:
            done = write(Draft(self._store))
            tasks = await self._plan_tasks(done.parts, lambda draft, rng: write(draft, rng).parts)
        else:
            done, tasks = await self._store.update(write), None
        steps = _response(done.parts, (), tasks).steps
        return pb.RollBackStackResponse(
            steps=steps,
            warnings=done.warnings,
            notes=done.notes,
            target=done.target,
            risks=() if request.plan else done.risks,
            skipped=done.skipped,
            risk_code=done.risk_code,
        )

    def _checked(self, request: pb.DeployStackRequest) -> WantedStack:
        """Read what a stack should consist of, and check it as far as it does not depend on other objects."""
        networks = tuple(from_message(each, NetworkSpec) for each in request.networks)
        files = tuple(NewFile(from_message(each.spec, StoredFileSpec), each.data) for each in request.files)
        services = tuple(
            with_unknown_fields(self._store, from_message(each, ServiceSpec), request.feature_level)
            for each in request.services
        )
        for network in networks:
            check_network(network)
            check_settings(network)
            require(self._store, needed_by_managers(network))
        for file in files:
            check_file(file.spec, file.data, may_be_empty=request.by_compose)
            require(self._store, needed_by_managers(file.spec))
        for service in services:
            try:
                self._specs.check(service)
            except Refused as error:
                raise reworded(error, f"service {service.name}: {error}") from error
        names = frozenset(service.name for service in services)
        maker = StackMaker.COMPOSE if request.by_compose else StackMaker.STACK
        return with_maker_labels(
            WantedStack(
                request.name,
                networks,
                files,
                services,
                names,
                request.prune,
                maker,
                request.take_over,
                continues=request.continues,
                known_warnings=frozenset(request.known_warnings),
                repeats_warnings=request.plan,
                warns_first=request.warns_first and not request.plan,
                prunes_later=frozenset(request.prunes_later),
            )
        )

    async def _with_digests(
        self, stack: WantedStack, when: pb.ResolveImages
    ) -> tuple[WantedStack, list[str]]:
        """Look up the images of the services."""
        present = services_of(self._store, stack.name)
        places, specs = asyncio.Semaphore(STACK_IMAGE_LOOKUPS_MAX), self._specs.asking_once()

        async def look_up(spec: ServiceSpec) -> tuple[ServiceSpec, list[str]]:
            known, resolve = None, when != pb.RESOLVE_IMAGES_NEVER
            if (service := present.get(spec.name)) is not None:
                before = current_revision(self._store, service).spec
                spec = with_credentials(self._store, service.id, spec)
                if _has_same_image(before, spec):
                    placement = before.task.placement
                    known = ResolvedImage(before.task.container.image_digest, placement.platforms)
                    # "never" is about registries, as is Compose's default: the name of a loaded image is followed.
                    loaded = image_meant_by(self._store, spec.task.container.image) is not None
                    follows = when == pb.RESOLVE_IMAGES_NEVER or stack.maker is StackMaker.COMPOSE
                    resolve = when == pb.RESOLVE_IMAGES_ALWAYS or (loaded and follows)
            is_pinned = bool(spec.task.container.image_digest)  # the file has a tag and a digest
            async with places:
                return await specs.with_digest(spec, resolve and not is_pinned, known)

        found = await asyncio.gather(*map(look_up, stack.services))
        warnings = dict.fromkeys(text for _, texts in found for text in texts)
        return replace(stack, services=tuple(spec for spec, _ in found)), list(warnings)

    async def _with_image_volumes(
        self, stack: WantedStack, warned: Sequence[str]
    ) -> tuple[WantedStack, list[str]]:
        """Read which volumes the images declare. Where that only serves a warning, only a new image is read."""
        present, keeps = services_of(self._store, stack.name), stack.maker is StackMaker.COMPOSE
        places, warnings = asyncio.Semaphore(STACK_IMAGE_LOOKUPS_MAX), list[str]()

        async def look_up(spec: ServiceSpec) -> tuple[str, ...] | None:
            service = present.get(spec.name)
            before = None if service is None else current_revision(self._store, service).spec
            is_new = before is None or not has_same_digest(before, spec)
            may_warn = is_new or has_new_backups(spec, before) or bool(kept_server(spec))
            is_needed = keeps or (may_warn and bool(spec.task.container.image_digest))
            if self._image_volumes is None or spec.mode.kind.job or not is_needed:
                return ()
            try:
                async with places:
                    return await self._image_volumes(spec)
            except CoveyError as error:
                log.info("the volumes of the image of %s are unknown: %s", spec.name, error)
                if keeps and is_new:
                    is_explained = any(f"{spec.task.container.image}:" in text for text in warned)
                    why = "" if is_explained else f" ({error})"
                    warnings.append(
                        f"service {spec.name}: managers cannot read which volumes its image declares, so new ones do "
                        f"not outlive their tasks; list them under `volumes`{why}"
                    )
                return None

        found = await asyncio.gather(*map(look_up, stack.services))
        declared = {spec.name: paths for spec, paths in zip(stack.services, found, strict=True)}
        return replace(stack, image_volumes=declared), sorted(warnings)

    async def _commit(
        self, stack: WantedStack, author: str, prunes_later: Sequence[str] | None, caller: Caller
    ) -> list[Deployment]:
        """Change everything at once, if a log entry can hold it. If `prunes_later` is None, there is no follow-up."""
        done, parts = list[Deployment](), parts_of(stack)
        # What cannot be done must not be half done, and only the whole shows what moves from one part to another.
        whole = Deployment((), (), known_warnings=stack.known_warnings)
        if len(parts) > 1:
            whole = self._write(Draft(self._store), stack, author, caller)

        def write(draft: Draft) -> Deployment:
            continues = stack.continues or any(earlier.release for earlier in done)
            part = replace(parts[len(done)], continues=continues, known_warnings=whole.known_warnings)
            written = self._write(draft, replace(part, is_part=len(parts) > 1), author, caller)
            if prunes_later is not None and len(done) + 1 == len(parts):
                store_follow_up(draft, stack.name, [*done, written], prunes_later)
            return written

        for _ in parts:
            try:
                done.append(await self._store.update(write))
            except CoveyError as error:
                if not done and isinstance(error, Refused):
                    raise reworded(error, f"{error}\nNothing was changed") from error
                if not done:
                    raise
                raise FailedPrecondition(
                    f"{error}. The stack is too large to be changed at once, and {len(done)} of {len(parts)} steps were "
                    "done before this; deploy it again to finish"
                ) from error
        return [*done, Deployment((), whole.warnings, risks=whole.risks)]

    def _write(
        self,
        draft: Draft,
        stack: WantedStack,
        author: str,
        caller: Caller,
        *,
        plan: bool = False,
    ) -> Deployment:
        """Write a stack, and check what that does to data. The risks of a part were reported for the whole."""
        done = deploy_stack(draft, stack, self._rng, time.time_ns(), author)
        named = [each.name for each in stack.services] if caller.accepts_risk else []
        accepted = caller.accepts_risk or stack.is_part
        risks = check_change(
            draft,
            accepted=accepted,
            code=caller.risk_code,
            plan=plan,
            named=named,
            removed_later=stack.prunes_later,
        )
        if stack.warns_first and done.undoes and not stack.is_part:
            raise _UnannouncedError(done.undoes)
        return done if stack.is_part else replace(done, warnings=(*risks, *done.warnings), risks=tuple(risks))

    async def _plan_tasks(
        self, planned: Sequence[DeployedPart], change: Callable[[Draft, Random], Sequence[DeployedPart]]
    ) -> dict[str, pb.PlanServiceResponse]:
        """Return what would happen to the tasks of the services that change, by the names of these."""
        changing = [part.name for part in planned if part.kind == "service" and _changes_service(part)]
        if not changing:
            return {}

        def write(draft: Draft, rng: Random) -> Sequence[str]:
            ids = {part.name: part.id for part in change(draft, rng) if part.kind == "service"}
            if not ids.keys() >= set(changing):
                raise Conflict("the stack was changed while the plan was made; repeat the command")
            return [ids[name] for name in changing]

        results = await self._dry_runner.run_all(write)
        return {
            name: pb.PlanServiceResponse(
                steps=result.steps[: limits.plan_steps_max],
                warnings=result.warnings,
                harms=result.harms,
                rollout=result.rollout,
                lingering=result.lingering,
                notes=result.notes,
            )
            for name, result in zip(changing, results, strict=True)
        }


def with_maker_labels(stack: WantedStack) -> WantedStack:
    """Label all parts with the command that asks, whatever its files say of that."""
    maker = stack.maker
    return replace(
        stack,
        networks=tuple(replace(each, labels=with_maker(each.labels, maker)) for each in stack.networks),
        files=tuple(
            replace(each, spec=replace(each.spec, labels=with_maker(each.spec.labels, maker)))
            for each in stack.files
        ),
        services=tuple(marked_service(each, maker) for each in stack.services),
    )


def _has_same_image(present: ServiceSpec, wanted: ServiceSpec) -> bool:
    """Tell whether a service has the image of its file, so that its digest can stay.

    The label only says what the file had last time: `service update --image` leaves it as it is.
    """
    has, wants = present.task.container, wanted.task.container
    return (
        present.labels.get(IMAGE_LABEL) == wanted.labels.get(IMAGE_LABEL)
        and reference.parse(has.image) == reference.parse(wants.image)
        and wants.image_digest in ("", has.image_digest)
    )


def _changes_service(part: DeployedPart) -> bool:
    return part.action in (pb.STACK_ACTION_CREATE, pb.STACK_ACTION_UPDATE)


def _response(
    parts: Iterable[DeployedPart],
    warnings: Iterable[str],
    tasks: dict[str, pb.PlanServiceResponse] | None = None,
) -> pb.DeployStackResponse:
    steps = []
    for part in parts:
        step = pb.StackStep(
            action=part.action,
            kind=part.kind,
            id=part.id,
            name=part.name,
            changes=[to_message(change, pb.FieldChange) for change in part.changes],
            replaces_tasks=part.replaces_tasks,
            revision_before=part.revision_before,
            restores=part.restores,
        )
        if tasks and part.kind == "service" and part.name in tasks:
            step.tasks.CopyFrom(tasks[part.name])
        steps.append(step)
    return pb.DeployStackResponse(steps=steps, warnings=list(dict.fromkeys(warnings)))
