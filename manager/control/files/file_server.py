"""Serves the requests about secrets and configs, and gives agents the data that their tasks need."""

# shell: serves the requests about secrets and configs

import hashlib
import logging
import time
from collections.abc import AsyncIterator
from random import Random

from covey.backups.destination import Repository
from covey.backups.io.catalog import Catalog
from covey.errors import NotFound, Refused
from covey.feature_level import needed_by_managers
from covey.model.objects import FileContent, StoredFile, content_id
from covey.model.specs import StoredFileSpec
from covey.model.states import FileKind
from covey.v1 import control_pb2 as pb
from covey.v1 import dispatcher_pb2, objects_pb2
from covey.version_gate import require
from covey.wire.codec import from_message, to_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService, DispatcherService
from manager.backups.destination import destination_in, is_destination, is_paused, secret_data
from manager.control.paging import split_pages
from manager.control.services.details import author_of
from manager.control.stacks.makers import check_member
from manager.data_check.check import check_change
from manager.store.draft import Draft
from manager.store.lookup import find_file
from manager.store.store import Store

from .changes import check_file, create_file, remove_file, update_file
from .references import fetch_content

log = logging.getLogger(__name__)


class FileServer:
    """Serves the methods of `covey.v1.Control` that are about secrets and configs. `node_id` is this manager's."""

    def __init__(self, store: Store, rng: Random, node_id: str) -> None:
        self._store = store
        self._rng = rng
        self._node_id = node_id

    def bindings(self) -> list[BoundMethod]:
        """List the methods for people and tools."""
        return [
            bind(ControlService.create_file, self._create_file),
            bind(ControlService.list_files, self._list_files),
            bind(ControlService.get_file, self._get_file),
            bind(ControlService.update_file, self._update_file),
            bind(ControlService.remove_file, self._remove_file),
        ]

    def node_bindings(self) -> list[BoundMethod]:
        """List the methods for agents."""
        return [bind(DispatcherService.fetch_file, self._fetch_file)]

    async def _create_file(self, request: pb.CreateFileRequest, caller: Caller) -> pb.CreateFileResponse:
        spec = from_message(request.spec, StoredFileSpec)
        require(self._store, needed_by_managers(spec))
        check_file(spec, request.data)
        check_member(self._store, spec.labels)
        file = await self._store.update(
            lambda draft: create_file(draft, spec, request.data, self._rng, time.time_ns())
        )
        return pb.CreateFileResponse(file_id=file.id)

    async def _list_files(
        self, request: pb.ListFilesRequest, caller: Caller
    ) -> AsyncIterator[pb.ListFilesResponse]:
        kind = FileKind(request.kind)
        wanted = [file for file in self._store.all(StoredFile) if file.spec.kind is kind]
        for page in split_pages([to_message(file, objects_pb2.StoredFile) for file in wanted]):
            yield pb.ListFilesResponse(files=page)

    async def _get_file(self, request: pb.GetFileRequest, caller: Caller) -> pb.GetFileResponse:
        file = find_file(self._store, FileKind(request.kind), request.file)
        data = b""
        if file.spec.kind is FileKind.CONFIG:
            number = request.version or file.versions[-1].number
            content = self._store.get(FileContent, content_id(file.id, number))
            if content is None:
                kept = ", ".join(str(version.number) for version in file.versions)
                raise NotFound(f"config {file.spec.name} has no version {number}; choose one of: {kept}")
            data = content.data
        return pb.GetFileResponse(file=to_message(file, objects_pb2.StoredFile), data=data)

    async def _update_file(self, request: pb.UpdateFileRequest, caller: Caller) -> pb.UpdateFileResponse:
        spec = from_message(request.spec, StoredFileSpec)
        require(self._store, needed_by_managers(spec))
        data = request.data if request.HasField("data") else None
        check_file(spec, data)
        checked = await self._check_destination(request.file_id, data, create=not request.plan)

        def change(draft: Draft) -> tuple[StoredFile, list[str]]:
            if (present := draft.get(StoredFile, request.file_id)) is not None:
                check_member(draft, spec.labels, present.spec.labels)
            file, services = update_file(
                draft,
                request.file_id,
                request.version,
                spec,
                data,
                self._rng,
                time.time_ns(),
                roll=not request.no_roll,
                revoke=request.revoke,
                checked=checked,
                author=author_of(draft, caller, self._node_id),
            )
            check_change(draft, accepted=caller.accepts_risk, code=caller.risk_code, plan=request.plan)
            draft.touch(file)  # also an update without changes raises the version, as with Docker
            return file, services

        if request.plan:
            file, services = change(Draft(self._store))
        else:
            file, services = await self._store.update(change)
        return pb.UpdateFileResponse(newest=file.versions[-1].number, services=services)

    async def _check_destination(
        self, file_id: str, data: bytes | None, *, create: bool
    ) -> Repository | None:
        """Try new data for the secret that names the destination of backups. Returns None for anything else."""
        secret = self._store.get(StoredFile, file_id)
        if (
            secret is None
            or data is None
            or not is_destination(self._store, file_id)
            or data == secret_data(self._store, secret)
        ):
            return None
        destination = destination_in(secret, data)
        await Catalog(destination).open(create=create, read_only=is_paused(self._store))
        return destination

    async def _remove_file(self, request: pb.RemoveFileRequest, caller: Caller) -> pb.RemoveFileResponse:
        await self._store.update(lambda draft: remove_file(draft, request.file_id))
        return pb.RemoveFileResponse()

    async def _fetch_file(
        self, request: dispatcher_pb2.FetchFileRequest, caller: Caller
    ) -> dispatcher_pb2.FetchFileResponse:
        try:
            file, data = fetch_content(
                self._store, caller.node_id, request.task_id, request.file_id, request.version
            )
        except Refused as error:
            log.warning("node %s was refused the data of %s: %s", caller.node_id, request.file_id, error)
            raise
        response = dispatcher_pb2.FetchFileResponse(
            data=data, templated=file.spec.templated, name=file.spec.name
        )
        if request.length:
            response.size, response.digest = len(data), hashlib.sha256(data).digest()
            response.data = data[request.offset : request.offset + request.length]
        return response
