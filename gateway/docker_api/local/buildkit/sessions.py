"""The sessions in which clients serve their files, secrets and logins. Only its own caller can build with a session."""

# shell: calls clients

import asyncio
import itertools
import re
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import AsyncExitStack, aclosing, asynccontextmanager, closing, contextmanager, suppress
from pathlib import Path
from typing import Any, TypeVar
from urllib.parse import quote_plus, urlsplit

import grpc
from google.protobuf.message import Message

from covey import limits
from covey.errors import AlreadyExists, FailedPrecondition, InvalidArgument, Unavailable
from covey.io import call_errors
from covey.io.waiting import Broadcast, cancel_and_wait
from covey.model.images.reference import DOCKER_HUB
from covey.model.specs import OAUTH_USER, RegistryAuth
from gateway.v1.buildkit_pb2 import Data, Empty, Login, Name, Packet

from ..local_request import LocalRequest, name_caller
from .file_sync import folder_archive

SESSION_KEY = "x-docker-expose-session-uuid"
_PIECE_BYTES = 256 * 1024
_CHANNEL_OPTIONS = (
    ("grpc.default_authority", "localhost"),
    ("grpc.client_idle_timeout_ms", 2**31 - 1),  # never: there is no second connection
)
_PLAIN_VALUE = re.compile(r"[!-~]([ -~]*[!-~])?")
_ABSENT = (grpc.StatusCode.NOT_FOUND, grpc.StatusCode.UNIMPLEMENTED)

M = TypeVar("M", bound=Message)
Ends = tuple[asyncio.StreamReader, asyncio.StreamWriter]
_socket_numbers = itertools.count()


@contextmanager
def private_socket(request: LocalRequest) -> Iterator[Path]:
    """Give the path for a socket, which has that name until the block ends."""
    assert request.config is not None
    path = request.config.run / "builds" / str(next(_socket_numbers))
    path.parent.mkdir(mode=0o700, exist_ok=True)
    path.unlink(missing_ok=True)  # of a gateway that was killed
    try:
        yield path
    finally:
        path.unlink(missing_ok=True)


async def relay(
    read: Callable[[], Awaitable[bytes]],
    write: Callable[[bytes], Awaitable[object]],
    reader: asyncio.StreamReader,
    writer: asyncio.StreamWriter,
) -> None:
    """Pass bytes both ways between a client and a socket, until one of them ends."""

    async def inward() -> None:
        while piece := await read():
            writer.write(piece)
            await writer.drain()

    async def outward() -> None:
        while piece := await reader.read(_PIECE_BYTES):
            await write(piece)

    both = [asyncio.create_task(inward()), asyncio.create_task(outward())]
    try:
        with suppress(ConnectionError):
            (await asyncio.wait(both, return_when=asyncio.FIRST_COMPLETED))[0].pop().result()
    finally:
        writer.transport.abort()
        await cancel_and_wait(*both)


class BuildSession:
    """What one client serves. Its errors are raised as `FailedPrecondition`."""

    def __init__(self, channel: Any) -> None:
        self._channel = channel

    async def folder(
        self, name: str, paths: Sequence[str], ignored: Sequence[str]
    ) -> AsyncGenerator[bytes, None]:
        """Yield an archive of these paths of a folder, or of all of it, without what the patterns in `ignored` name."""
        metadata = (
            *_metadata("dir-name", [name]),
            *_metadata("followpaths", paths),
            *_metadata("exclude-patterns", ignored),
        )
        with self._stream("/moby.filesync.v1.FileSync/DiffCopy", Packet, metadata) as call:
            async with aclosing(folder_archive(lambda: _read(call), call.write)) as pieces:
                async for piece in pieces:
                    yield piece

    async def upload(self, address: str) -> AsyncGenerator[bytes, None]:
        """Yield the archive that the client reads from its standard input."""
        parts = urlsplit(address)
        metadata = (*_metadata("urlhost", [parts.netloc]), *_metadata("urlpath", [parts.path]))
        with self._stream("/moby.upload.v1.Upload/Pull", Data, metadata) as call:
            while (message := await _read(call)) is not None:
                yield message.data

    async def secret(self, id: str) -> bytes | None:
        """Return a secret; None if the client has none with this id."""
        found = await self._ask("/moby.buildkit.secrets.v1.Secrets/GetSecret", id, Data, f"the secret {id}")
        return None if found is None else found.data

    async def login(self, registry: str) -> RegistryAuth | None:
        """Return the client's login for a registry, if it has one."""
        host = "registry-1.docker.io" if registry == DOCKER_HUB else registry
        found = await self._ask(
            "/moby.filesync.v1.Auth/Credentials", host, Login, f"its login for {registry}"
        )
        return RegistryAuth(found.user or OAUTH_USER, found.secret) if found and found.secret else None

    async def has_agent(self, id: str) -> bool:
        """Return whether the client offers an ssh agent."""
        with suppress(FailedPrecondition):  # its no has no code of its own
            return await self._ask("/moby.sshforward.v1.SSH/CheckAgent", id, Empty, "an agent") is not None
        return False

    async def _ask(self, method: str, name: str, kind: type[M], what: str) -> M | None:
        call = self._channel.unary_unary(method, Name.SerializeToString, kind.FromString)
        try:
            answer: M = await call(Name(name=name), timeout=limits.build_client_wait_s)
        except grpc.aio.AioRpcError as error:
            if error.code() in _ABSENT:
                return None
            raise FailedPrecondition(f"the client did not send {what}: {error.details()}") from error
        return answer

    @contextmanager
    def _stream(self, method: str, kind: type[Message], metadata: Sequence[tuple[str, str]]) -> Iterator[Any]:
        call = self._channel.stream_stream(method, kind.SerializeToString, kind.FromString)(metadata=metadata)
        try:
            yield call
        except grpc.aio.AioRpcError as error:
            raise FailedPrecondition(f"the client did not send its files: {error.details()}") from error
        except (TimeoutError, asyncio.InvalidStateError):  # the second: a write after the end of the call
            raise FailedPrecondition("the client has stopped sending its files; try again") from None
        finally:
            call.cancel()


async def _read(call: Any) -> Any:
    async with asyncio.timeout(limits.build_client_wait_s):
        message = await call.read()
    return message if isinstance(message, Message) else None


def _metadata(key: str, values: Sequence[str]) -> list[tuple[str, str]]:
    """Values are escaped only if they have to be: old clients do not know that."""
    if all(map(_PLAIN_VALUE.fullmatch, values)):
        return [(key, each) for each in values]
    return [*((key, quote_plus(each)) for each in values), (f"{key}-encoded", "1")]


class BuildSessions:
    """The open sessions, by their callers and ids."""

    def __init__(self) -> None:
        self._open = dict[tuple[str, str], BuildSession]()
        self._changed = Broadcast()

    @asynccontextmanager
    async def opened(self, request: LocalRequest, id: str) -> AsyncIterator[Ends]:
        """Keep a session during the block. Gives the connection that is to be relayed to the client."""
        key = await _caller(request), id
        if not id:
            raise InvalidArgument(f"the session has no id; send it as {SESSION_KEY}")
        if key in self._open:
            raise AlreadyExists("a session with this id is open already; choose another id")
        async with AsyncExitStack() as stack:
            with private_socket(request) as path:
                channel = grpc.aio.insecure_channel(f"unix:{path}", _CHANNEL_OPTIONS)
                stack.push_async_callback(lambda: call_errors.uncancelled(channel.close()))
                self._open[key] = BuildSession(channel)
                stack.callback(self._open.pop, key)
                ends = await _accept(channel, path)
                stack.callback(ends[1].transport.abort)
            self._changed.notify()
            yield ends

    async def find(self, request: LocalRequest, id: str) -> BuildSession:
        """Return a session of a request's caller. Clients open it while they order their build."""
        key = await _caller(request), id
        try:
            async with asyncio.timeout(limits.build_session_wait_s):
                while key not in self._open:
                    await self._changed.wait()
        except TimeoutError:
            raise Unavailable(
                "the client has no session for this build; if a proxy is between, let it pass POST /session to the "
                "same manager"
            ) from None
        return self._open[key]


async def _accept(channel: Any, path: Path) -> Ends:
    """Have a channel connect to its socket, and return that connection."""
    arrived = asyncio.Queue[Ends]()
    with closing(await asyncio.start_unix_server(lambda *ends: arrived.put_nowait(ends), path)):
        channel.get_state(try_to_connect=True)
        async with asyncio.timeout(limits.build_session_wait_s):
            return await arrived.get()


async def _caller(request: LocalRequest) -> str:
    """A certificate counts from any address, because a client's connections may take different ways."""
    if request.host.caller is not None:
        return request.host.caller.serial
    return await asyncio.to_thread(name_caller, request.http, request.host)
