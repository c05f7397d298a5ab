"""Serves the requests about networks."""

# shell: serves the requests about networks

import asyncio
from collections.abc import AsyncIterator, Callable
from random import Random

from covey import limits
from covey.client.pages import paged
from covey.errors import NotLeader
from covey.feature_level import needed_by_managers
from covey.model.objects import Endpoint, Network
from covey.model.specs import NetworkSpec
from covey.v1 import control_pb2 as pb
from covey.v1 import objects_pb2
from covey.validation.networks import check_network
from covey.version_gate import require
from covey.wire.codec import from_message, to_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService
from manager.control.paging import split_pages
from manager.control.stacks.makers import check_member
from manager.dispatcher.applied_versions import AppliedVersions
from manager.store.io.store_copy_worker import IsCancelled, StoreCopyWorker
from manager.store.lookup import find_network
from manager.store.store import Store
from manager.store.view import BY_NETWORK, View

from .changes import create_network, finish_removal, remove_network
from .network_status import network_status
from .settings import check_settings

GetAppliedVersions = Callable[[str], AppliedVersions | None]
"""Return which nodes have applied which version of a network's table, by its id; None if this manager does not lead."""


class NetworkServer:
    """Serves the methods of `covey.v1.Control` that are about networks."""

    def __init__(self, store: Store, rng: Random, applied_versions: GetAppliedVersions) -> None:
        self._store = store
        self._rng = rng
        self._applied_versions = applied_versions
        self._copy_worker = StoreCopyWorker(store)

    def bindings(self) -> list[BoundMethod]:
        """List the methods this serves."""
        return [
            bind(ControlService.create_network, self._create_network),
            bind(ControlService.list_networks, self._list_networks),
            bind(ControlService.get_network, self._get_network),
            bind(ControlService.remove_network, self._remove_network),
            bind(ControlService.inspect_network, self._inspect_network),
        ]

    async def _create_network(
        self, request: pb.CreateNetworkRequest, caller: Caller
    ) -> pb.CreateNetworkResponse:
        spec = from_message(request.spec, NetworkSpec)
        check_network(spec)
        check_settings(spec)
        require(self._store, needed_by_managers(spec))
        check_member(self._store, spec.labels)
        network = await self._store.update(lambda draft: create_network(draft, spec, self._rng))
        return pb.CreateNetworkResponse(network_id=network.id)

    async def _list_networks(
        self, request: pb.ListNetworksRequest, caller: Caller
    ) -> AsyncIterator[pb.ListNetworksResponse]:
        for page in split_pages(
            [to_message(network, objects_pb2.Network) for network in self._store.all(Network)]
        ):
            yield pb.ListNetworksResponse(networks=page)

    async def _get_network(
        self, request: pb.GetNetworkRequest, caller: Caller
    ) -> AsyncIterator[pb.GetNetworkResponse]:
        network = find_network(self._store, request.network)
        endpoints = [each for each in self._store.find(Endpoint, BY_NETWORK, network.id) if not each.standby]
        first: objects_pb2.Network | None = to_message(network, objects_pb2.Network)
        for page in split_pages(endpoints):
            messages = [to_message(endpoint, objects_pb2.Endpoint) for endpoint in page]
            yield pb.GetNetworkResponse(network=first, endpoints=messages)
            first = None
            await asyncio.sleep(0)  # there may be thousands, and heartbeats must not wait

    async def _remove_network(
        self, request: pb.RemoveNetworkRequest, caller: Caller
    ) -> pb.RemoveNetworkResponse:
        await self._store.update(lambda draft: remove_network(draft, request.network_id))
        refused = await self._store.update(lambda draft: finish_removal(draft, request.network_id))
        if refused is not None:
            raise refused
        return pb.RemoveNetworkResponse()

    async def _inspect_network(
        self, request: pb.InspectNetworkRequest, caller: Caller
    ) -> AsyncIterator[pb.InspectNetworkResponse]:
        network_id = find_network(self._store, request.network).id
        versions = self._applied_versions(network_id)
        if versions is None:
            raise NotLeader("this manager is no longer the leader; try again")

        def inspect(view: View, is_cancelled: IsCancelled) -> list[pb.InspectNetworkResponse]:
            status = network_status(view, find_network(view, network_id), versions, is_cancelled)
            return [
                to_message(page, pb.InspectNetworkResponse) for page in paged(status, limits.page_items_max)
            ]

        for page in await self._copy_worker.run(inspect):
            yield page
