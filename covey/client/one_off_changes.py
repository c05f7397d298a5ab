"""Changes one-off tasks without restarting them, and waits until their nodes have followed."""

from collections.abc import Callable
from contextlib import suppress

from msgspec.structs import replace

from covey import limits
from covey.errors import Conflict, FailedPrecondition, InvalidArgument, Unavailable
from covey.feature_level import FEATURE_LEVEL
from covey.io.waiting import Poll
from covey.model.objects import Revision
from covey.model.one_offs import OneOffState, connected, disconnected
from covey.model.specs import NetworkAttachmentSpec, ServiceSpec
from covey.v1 import control_pb2 as pb
from covey.v1 import specs_pb2
from covey.v1.containers_pb2 import PauseContainer
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.codec import to_message
from covey.wire.services import ControlService

from .cluster import ClusterClient
from .node_calls import call_node
from .older_managers import require_known_options
from .one_offs import OneOffs, OneOffTask
from .retry import change_once

_CHECK_S = 0.05

Edit = Callable[[Revision], tuple[ServiceSpec, str]]
"""Returns the new spec, and how a client of Docker's API wrote it; "" leaves that as it is."""


class OneOffChanges:
    """Typed calls that change the one-off task with the id `service_id`."""

    def __init__(self, cluster: ClusterClient, service_id: str) -> None:
        self._cluster = cluster
        self._runs = OneOffs(cluster)
        self._id = service_id

    async def rename(self, name: str) -> None:
        """Give it another name, also in DNS."""

        def edit(revision: Revision) -> tuple[ServiceSpec, str]:
            if revision.spec.name == name:
                raise InvalidArgument(f"{name} has this name already; choose another one")
            return replace(revision.spec, name=name), ""

        await self.change(edit)

    async def connect(self, wanted: NetworkAttachmentSpec) -> None:
        """Connect it to one more network, which is given by its name or id."""
        found = (await self._cluster.get_network(wanted.target)).network
        attachment = replace(wanted, target=found.id)
        runs = (await self._runs.get(self._id)).state.is_active
        await self.change(
            lambda revision: (connected(revision.spec, attachment, found.spec.name, runs=runs), "")
        )

    async def disconnect(self, network: str) -> None:
        """Take it off a network."""
        found = (await self._cluster.get_network(network)).network
        await self.change(lambda revision: (disconnected(revision.spec, found.id, found.spec.name), ""))

    async def change(self, edit: Edit) -> None:
        """Change its name, networks, restart policy or limits. What its node cannot apply is reverted."""
        if (await self._runs.get(self._id)).state.is_active:
            await self._runs.container(self._id)  # its node must answer: a new policy would act at once
        before, spec = await self._edit(edit)
        try:
            await self._wait_applied()
        except (FailedPrecondition, Unavailable) as error:
            found = await self._runs.get(self._id)
            if found.spec != spec:
                raise Conflict(
                    f"{found.name} was changed concurrently, and not all changes were applied: {error}"
                ) from error
            await self._store(found, before.spec, before.docker_wording)
            with suppress(FailedPrecondition, Unavailable):  # its node follows when it can
                await self._wait_applied()
            raise type(error)(f"{before.spec.name} was not changed: {error}") from error

    async def _edit(self, edit: Edit) -> tuple[Revision, ServiceSpec]:
        """Store a change, also if others make theirs at the same time. Returns the old revision and the new spec."""
        poll = Poll(_CHECK_S, limits.one_off_change_s)
        while True:
            found = await self._runs.get(self._id)
            spec, wording = edit(found.detail.revision)
            try:
                await self._store(found, spec, wording)
            except Conflict:
                if not await poll.again():
                    raise
            else:
                return found.detail.revision, spec

    async def _store(self, found: OneOffTask, spec: ServiceSpec, wording: str) -> None:
        request = pb.ChangeOneOffRequest(
            service_id=self._id,
            version=found.detail.revision.meta.version,
            spec=to_message(spec, specs_pb2.ServiceSpec),
            docker_wording=wording,
            feature_level=FEATURE_LEVEL,
        )
        await require_known_options(self._cluster.channel, request)
        await change_once(lambda: self._cluster.channel.call(ControlService.change_one_off, request))

    async def _wait_applied(self) -> None:
        poll = Poll(_CHECK_S, limits.one_off_change_s)
        while True:
            found = await self._runs.get(self._id)
            try:
                there = await self._runs.container(self._id)
            except Unavailable:
                if found.state.is_active:
                    raise
                return  # its next start has the new settings
            if there is None:
                return
            if _changeable(there.revision) == _changeable(found.detail.revision) and not there.updating:
                if there.update_error and found.state is not OneOffState.EXITED:
                    raise FailedPrecondition(there.update_error)
                return
            if not await poll.again():
                raise Unavailable(
                    found.detail.service.allocation_error
                    or f"its node has not applied the change within {limits.one_off_change_s:g} s; check the node, "
                    "and that the network has a free address"
                )

    async def set_paused(self, *, paused: bool) -> None:
        """Freeze its processes, or resume them."""
        found = await self._runs.get(self._id)
        if found.state not in (OneOffState.RUNNING, OneOffState.PAUSED) or not found.task.node_id:
            raise FailedPrecondition(f"{found.name} is not running; `covey ps --all` shows its state")
        request = NodeCallRequest(task_id=found.task.id, pause_container=PauseContainer(paused=paused))
        async with call_node(self._cluster.channel, request) as call:
            async for _ in call.responses:
                pass


def _changeable(revision: Revision) -> object:
    task = revision.spec.task
    return revision.spec.name, task.networks, task.restart, task.resources, revision.docker_wording
