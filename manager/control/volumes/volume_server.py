"""Serves the control API's requests about the locations of volumes."""

# shell: serves the requests about the locations of volumes

from collections.abc import AsyncIterator, Iterable

from covey.model.objects import VolumeLocation
from covey.v1 import control_pb2 as pb
from covey.v1 import objects_pb2
from covey.wire.codec import to_message
from covey.wire.method import Binding, Caller, bind
from covey.wire.services import ControlService
from manager.control.paging import split_pages
from manager.store.store import Store
from manager.store.view import BY_NODE, BY_VOLUME


class VolumeServer:
    """Serves the part of `covey.v1.Control` that is about volumes."""

    def __init__(self, store: Store) -> None:
        self._store = store

    def bindings(self) -> list[Binding]:
        """List the methods this serves."""
        return [bind(ControlService.list_volume_locations, self._list)]

    def _find(self, request: pb.ListVolumeLocationsRequest) -> Iterable[VolumeLocation]:
        if request.name:
            found = self._store.find(VolumeLocation, BY_VOLUME, request.name)
            return [each for each in found if request.node_id in ("", each.node_id)]
        if request.node_id:
            return self._store.find(VolumeLocation, BY_NODE, request.node_id)
        return self._store.all(VolumeLocation)

    async def _list(
        self, request: pb.ListVolumeLocationsRequest, caller: Caller
    ) -> AsyncIterator[pb.ListVolumeLocationsResponse]:
        for page in split_pages(list(self._find(request))):
            locations = [to_message(each, objects_pb2.VolumeLocation) for each in page]
            yield pb.ListVolumeLocationsResponse(locations=locations)
