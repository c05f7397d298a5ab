"""Keeps the record of a swarm's imports in a config of the cluster, so that any machine can repeat an import."""

from typing import Self

import msgspec

from covey.client.cluster import ClusterClient
from covey.errors import AlreadyExists, Conflict, CoveyError, NotFound
from covey.model.objects import StoredFile
from covey.model.specs import StoredFileSpec
from covey.model.states import FileKind

from ..record import ImportRecord


class RecordStore:
    """The record and its config. Callers change `record`, then `save` it; with `--plan` they must not save."""

    def __init__(self, cluster: ClusterClient, name: str, file: StoredFile | None, data: bytes) -> None:
        self._cluster = cluster
        self._file = file
        self.name = name
        try:
            self.record = msgspec.json.decode(data, type=ImportRecord)
        except msgspec.DecodeError:
            raise AlreadyExists(f"config {name} is not the record of an import; remove it") from None
        self._saved = self._encoded()

    @classmethod
    async def load(cls, cluster: ClusterClient, swarm_id: str) -> Self:
        """Read the record of a swarm. It is empty before the first import."""
        name = f"covey-migration-{swarm_id}"
        try:
            return cls(cluster, name, *await cluster.get_file(FileKind.CONFIG, name))
        except NotFound:
            return cls(cluster, name, None, b"{}")

    async def save(self) -> None:
        """Store the record if it has changed. Raises `Conflict` if another import has done so meanwhile."""
        if (data := self._encoded()) == self._saved:
            return
        try:
            if self._file is None:
                await self._cluster.create_file(StoredFileSpec(FileKind.CONFIG, self.name), data)
            else:
                file = self._file
                await self._cluster.update_file(file.id, file.meta.version, file.spec, data, revoke=True)
            self._file, self._saved = await self._cluster.get_file(FileKind.CONFIG, self.name)
        except (Conflict, AlreadyExists) as error:
            raise ConcurrentImportError from error
        if self._saved != data:
            raise ConcurrentImportError

    def _encoded(self) -> bytes:
        return msgspec.json.encode(self.record, order="deterministic")


class ConcurrentImportError(CoveyError):
    """Two imports of one swarm run at the same time."""

    def __init__(self) -> None:
        super().__init__(
            "another import of this swarm is running; wait for it to finish, and repeat the command"
        )
