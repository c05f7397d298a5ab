"""Serves the requests about one-off tasks, and removes those whose callers are gone."""

# shell: serves requests, and waits for leases to end

import asyncio
import logging
import time
from contextlib import suppress
from random import Random

from msgspec.structs import replace

from covey.errors import Conflict
from covey.model.objects import Service
from covey.model.one_offs import mode_for
from covey.model.specs import ServiceSpec
from covey.v1 import control_pb2 as pb
from covey.wire.codec import from_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService
from manager.control.services.changes import remove_service
from manager.control.services.details import author_of
from manager.control.services.older_clients import with_unknown_one_off_fields
from manager.control.services.spec_checker import SpecChecker
from manager.store.draft import Draft
from manager.store.store import Store

from . import changes, updates
from .leases import Leases

LEASE_CHECK_MS = 2_000

log = logging.getLogger(__name__)


class OneOffServer:
    """Serves the methods of `covey.v1.Control` that are about one-off tasks. `node_id` is this manager's."""

    def __init__(self, store: Store, rng: Random, specs: SpecChecker, node_id: str) -> None:
        self._store = store
        self._rng = rng
        self._specs = specs
        self._node_id = node_id
        self._leases = Leases()

    def bindings(self) -> list[BoundMethod]:
        """List the methods this serves."""
        return [
            bind(ControlService.create_one_off, self._create),
            bind(ControlService.prepare_one_off, self._prepare),
            bind(ControlService.start_one_off, self._start),
            bind(ControlService.lease_one_off, self._lease),
            bind(ControlService.change_one_off, self._change),
        ]

    async def _create(self, request: pb.CreateOneOffRequest, caller: Caller) -> pb.CreateOneOffResponse:
        spec, warnings = await self._specs.checked(
            request.spec, request.resolve_image, request.like_service_id
        )
        author, leased, wording = self._author(caller), request.leased, request.docker_wording
        task = await self._store.update(
            lambda draft: changes.create(
                draft, spec, self._rng, time.time_ns(), author, leased=leased, wording=wording
            )
        )
        return pb.CreateOneOffResponse(service_id=task.service_id, task_id=task.id, warnings=warnings)

    async def _prepare(self, request: pb.PrepareOneOffRequest, caller: Caller) -> pb.PrepareOneOffResponse:
        id, author = request.service_id, self._author(caller)
        task = await self._store.update(
            lambda draft: changes.prepare(draft, id, self._rng, time.time_ns(), author, leased=request.leased)
        )
        return pb.PrepareOneOffResponse(task_id=task.id)

    async def _start(self, request: pb.StartOneOffRequest, caller: Caller) -> pb.StartOneOffResponse:
        await self._store.update(lambda draft: changes.start(draft, request.task_id))
        return pb.StartOneOffResponse()

    async def _lease(self, request: pb.LeaseOneOffRequest, caller: Caller) -> pb.LeaseOneOffResponse:
        id = request.service_id
        self._leases.renew(id)
        await self._store.update(lambda draft: changes.set_leased(draft, id, leased=not request.release))
        return pb.LeaseOneOffResponse()

    async def _change(self, request: pb.ChangeOneOffRequest, caller: Caller) -> pb.ChangeOneOffResponse:
        spec = from_message(request.spec, ServiceSpec)
        spec = with_unknown_one_off_fields(self._store, request.service_id, spec, request.feature_level)
        self._specs.check(replace(spec, mode=mode_for(spec.task.restart)))
        await self._store.update(
            lambda draft: updates.change(
                draft, request.service_id, request.version, spec, request.docker_wording
            )
        )
        return pb.ChangeOneOffResponse()

    def _author(self, caller: Caller) -> str:
        return author_of(self._store, caller, self._node_id)

    async def expire_leases(self) -> None:
        """Remove the one-off tasks whose callers have been silent for too long. For the leader, until cancelled."""
        self._leases = Leases()
        while True:
            await asyncio.sleep(LEASE_CHECK_MS / 1000)
            leased = [each.id for each in self._store.all(Service) if each.leased and not each.pending_delete]
            self._leases.advance(leased, LEASE_CHECK_MS)
            if self._leases.expired():
                with suppress(Conflict):  # the next check tries again
                    for name in await self._store.update(self._remove_expired):
                        log.info("removed container %s: its client has disconnected", name)

    def _remove_expired(self, draft: Draft) -> list[str]:
        found = (draft.get(Service, id) for id in self._leases.expired())
        services = [each for each in found if each is not None and each.leased and not each.pending_delete]
        for service in services:
            remove_service(draft, service.id)
        return [service.name for service in services]
