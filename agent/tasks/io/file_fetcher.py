"""Fetches the data of secrets and configs, and logins at registries, from managers."""

import asyncio
from collections.abc import Callable, Sequence
from random import Random

from agent.session.manager_session import ManagerSession, SessionPhase
from agent.tasks.task_files import FetchedFile, WantedFile
from covey import limits
from covey.errors import CoveyError, NotFound, PermissionDenied, Unavailable
from covey.model.address import join_host_port, port_of
from covey.model.specs import RegistryAuth
from covey.v1.dispatcher_pb2 import FetchFileRequest, FetchRegistryLoginRequest
from covey.wire.channel import Channel
from covey.wire.codec import from_message
from covey.wire.services import DispatcherService

FILE_FETCHES_AT_ONCE = 8  # tasks of one node that get their secrets and configs at the same time
LARGE_FILES_AT_ONCE = 2  # more would fill the queue of a thin link, in which the session waits too


class FileFetcher:
    """Asks the manager of the session first, then the others. `connect` opens a channel to the one at an address."""

    def __init__(self, connect: Callable[[str], Channel], session: ManagerSession, rng: Random) -> None:
        self._connect = connect
        self._session = session
        self._rng = rng
        self._slots = asyncio.Semaphore(FILE_FETCHES_AT_ONCE)
        self._large = asyncio.Semaphore(LARGE_FILES_AT_ONCE)

    async def fetch(self, task_id: str, files: Sequence[WantedFile]) -> tuple[FetchedFile, ...]:
        """Fetch the data of `files` for a task of this node.

        Raises:
            Unavailable: no manager has answered.
            PermissionDenied: the task may not have it (any more): the managers want it to stop.
            NotFound: it was removed.
        """
        reason = "this node knows no manager"
        async with self._slots:
            for address in self._managers():
                try:
                    async with self._connect(address) as channel:
                        return tuple([await self._fetch_one(channel, task_id, each) for each in files])
                except (NotFound, PermissionDenied):
                    raise
                except (CoveyError, OSError) as error:
                    reason = str(error)
        titles = ", ".join(each.title for each in files)
        raise Unavailable(f"waiting for {titles}, which no manager can provide now: {reason}")

    async def _fetch_one(self, channel: Channel, task_id: str, file: WantedFile) -> FetchedFile:
        """Fetch a file in pieces, so that a slow link has as long as it needs, and a silent manager has not."""
        request = FetchFileRequest(
            task_id=task_id, file_id=file.file_id, version=file.version, length=limits.file_piece_bytes
        )
        first = await channel.call(DispatcherService.fetch_file, request, limits.file_fetch_timeout_s)
        data = first.data
        while len(data) < first.size:
            request.offset = len(data)
            async with self._large:
                piece = await channel.call(DispatcherService.fetch_file, request, limits.file_fetch_timeout_s)
            if piece.digest != first.digest or not piece.data:
                raise Unavailable(f"{file.title} was changed while {channel.address} sent it")
            data += piece.data
        return FetchedFile(file.file_id, file.version, data, first.templated)

    async def fetch_login(self, task_id: str) -> RegistryAuth | None:
        """Fetch the cluster's login for the registry of a task's image, if there is one. Raises `Unavailable`."""
        reason = "this node knows no manager"
        request = FetchRegistryLoginRequest(task_id=task_id)
        for address in self._managers():
            try:
                async with self._connect(address) as channel:
                    answer = await channel.call(
                        DispatcherService.fetch_registry_login, request, limits.file_fetch_timeout_s
                    )
                    return from_message(answer.auth, RegistryAuth) if answer.HasField("auth") else None
            except (CoveyError, OSError) as error:
                reason = str(error)
        raise Unavailable(reason)

    def managers_for_blobs(self, own_host: str) -> list[str]:
        """The managers in the order in which they are asked for images: this host's first, and the busy leader last."""
        leader_last = self._managers()[::-1]
        return sorted(leader_last, key=lambda each: each != join_host_port(own_host, port_of(each)))

    def _managers(self) -> list[str]:
        """The managers in the order in which they are asked. One that has a session with this node surely answers."""
        session = self._session
        addresses = self._rng.sample(session.managers, len(session.managers))
        return sorted(
            addresses, key=lambda each: session.phase is not SessionPhase.OPEN or each != session.address
        )
