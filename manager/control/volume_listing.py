"""Answers the control API's questions for the stored volumes."""

# shell: lists volumes and bindings

from collections.abc import AsyncIterator, Iterable
from typing import TypeVar

from covey.model import objects
from covey.model.objects import Volume
from covey.model.volumes import is_folder
from covey.v1 import control_pb2 as pb
from covey.v1 import objects_pb2
from covey.wire.codec import to_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService
from manager.control.paging import split_pages
from manager.store.store import Store
from manager.store.view import BY_NODE, BY_VOLUME
from manager.volumes.upgrade import as_locations

Named = TypeVar("Named", Volume, objects.Binding)


class VolumeListing:
    """Implements the methods of `covey.v1.Control` that list volumes."""

    def __init__(self, store: Store) -> None:
        self._store = store

    def bindings(self) -> list[BoundMethod]:
        """List the methods that this class implements."""
        return [
            bind(ControlService.read_volumes, self._read),
            bind(ControlService.list_volume_locations, self._list_locations),
        ]

    def _named(self, kind: type[Named], name: str) -> Iterable[Named]:
        return self._store.find(kind, BY_VOLUME, name) if name else self._store.all(kind)

    async def _read(
        self, request: pb.ReadVolumesRequest, caller: Caller
    ) -> AsyncIterator[pb.ReadVolumesResponse]:
        volumes = list(self._named(Volume, request.name))
        bindings = list(self._named(objects.Binding, request.name))
        for page in split_pages(volumes):
            yield pb.ReadVolumesResponse(volumes=[to_message(e, objects_pb2.StoredVolume) for e in page])
        for bound in split_pages(bindings):
            yield pb.ReadVolumesResponse(bindings=[to_message(e, objects_pb2.Binding) for e in bound])

    async def _list_locations(
        self, request: pb.ListVolumeLocationsRequest, caller: Caller
    ) -> AsyncIterator[pb.ListVolumeLocationsResponse]:
        store, name, node_id = self._store, request.name, request.node_id
        found = store.find(Volume, BY_NODE, node_id) if node_id and not name else self._named(Volume, name)
        shown = (
            each
            for each in found
            if node_id in ("", each.home) and not is_folder(each.name) and store.get(objects.Node, each.home)
        )
        for page in split_pages(as_locations(store, shown)):
            locations = [to_message(each, objects_pb2.VolumeLocation) for each in page]
            yield pb.ListVolumeLocationsResponse(locations=locations)
