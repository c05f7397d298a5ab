"""A client of an etcd cluster. It uses one member at a time, and the next one if that does not answer.

The messages and stubs come from aetcd. Its own client is not used: it does not encrypt connections, switch members or
limit watches. aetcd is an optional dependency, so it is imported when it is needed.
"""

import asyncio
import contextlib
import importlib
import logging
import sys
import time
from collections.abc import AsyncGenerator, Iterable, Sequence
from typing import Any
from weakref import WeakSet

import grpc
from google.protobuf.message import Message
from msgspec import Struct

from covey import limits
from covey.errors import CoveyError, FailedPrecondition, Interrupted
from covey.io.waiting import cancel_and_wait
from covey.model.cluster.store_access import StoreAccess

from ..failures import Compacted, error_of, logins_are_off, needs_login
from ..paging import ETCD_PAGE_TIMEOUT_S_MAX

ETCD_RETRY_MS_MIN = 50
ETCD_RETRY_MS_MAX = 1_000

log = logging.getLogger(__name__)

_OPTIONS = [
    ("grpc.max_receive_message_length", -1),  # all data there is ours, and we limit it when we write it
    ("grpc.max_send_message_length", -1),
    ("grpc.keepalive_time_ms", limits.keepalive_period_ms),
    ("grpc.keepalive_timeout_ms", limits.keepalive_timeout_ms),
    ("grpc.use_local_subchannel_pool", 1),  # so that a new channel does not get a connection that hangs
    ("grpc.enable_http_proxy", 0),
]
_NEEDS_LEADER = ("hasleader", "true")  # a member without a majority ends the stream


class TxnResult(Struct, frozen=True):
    """The result of a transaction, and its revision. `found` has the key-values of each range request, in order."""

    succeeded: bool
    revision: int
    found: list[Any]


def load_rpc() -> Any:
    """Import aetcd's messages and stubs; raises `FailedPrecondition` if aetcd is not installed."""
    try:
        return importlib.import_module("aetcd.rpc")
    except ImportError as error:
        raise FailedPrecondition(
            f"storing the cluster's state in etcd needs the Python package aetcd, which is not installed ({error}); "
            f"install it next to Covey: {sys.executable} -m pip install aetcd"
        ) from error


class _Connection:
    """A channel to one member, and its authentication token. That is empty if etcd wants none."""

    def __init__(self, rpc: Any, access: StoreAccess, endpoint: str) -> None:
        self.endpoint = endpoint
        self.access = access
        self.channel = _channel(access, endpoint)
        self.token = ""
        self.needs_login = bool(access.username)
        self.streams = WeakSet["EtcdStream"]()
        self.stubs = {
            name: getattr(rpc, f"{name}Stub")(self.channel) for name in ("KV", "Lease", "Watch", "Auth")
        }

    def metadata(self, *more: tuple[str, str]) -> tuple[tuple[str, str], ...]:
        return (("token", self.token), *more) if self.token else more


def _channel(access: StoreAccess, endpoint: str) -> Any:
    if access.ca is None:
        return grpc.aio.insecure_channel(endpoint, options=_OPTIONS)
    certificate = access.certificate.read() if access.certificate is not None else None
    key = access.key.read() if access.key is not None else None
    credentials = grpc.ssl_channel_credentials(access.ca.read(), key, certificate)
    return grpc.aio.secure_channel(endpoint, credentials, options=_OPTIONS)


class EtcdClient:
    """An etcd cluster."""

    def __init__(self, access: StoreAccess) -> None:
        self.rpc = load_rpc()
        self._access = access
        self._position = 0
        self._connection: _Connection | None = None
        self._authenticating = asyncio.Lock()
        self._closing: set[asyncio.Task[None]] = set()

    @property
    def endpoint(self) -> str:
        """The member that is used at the moment."""
        return self._access.endpoints[self._position % len(self._access.endpoints)]

    @property
    def access(self) -> StoreAccess:
        """The endpoints and credentials that are used."""
        return self._access

    def use(self, access: StoreAccess) -> None:
        """Use other endpoints or credentials of the same etcd from now on."""
        if self._connection is not None:
            self.switch_endpoint(self._connection)
        self._access, self._position = access, 0

    # --- requests ---

    async def call(
        self, service: str, method: str, request: Any, timeout_s: float = limits.etcd_request_timeout_s
    ) -> Any:
        """Send a request once. Raises `Interrupted` if no answer came: it may have been carried out."""
        for again in (True, False):
            connection = await self._connected()
            stub = getattr(connection.stubs[service], method)
            try:
                return await stub(request, timeout=timeout_s, metadata=connection.metadata())
            except grpc.aio.AioRpcError as error:
                failure = self._failed(connection, error)
                if again and connection.needs_login:
                    continue
                raise failure from error
            except grpc.aio.UsageError:
                raise Interrupted(_closed(connection)) from None
            except asyncio.CancelledError:
                _raise_if_cancelled()
                raise Interrupted(_closed(connection)) from None
        raise AssertionError("the second attempt returns or raises")

    async def txn(
        self, compares: Sequence[Any], then: Sequence[Any], otherwise: Sequence[Any] = ()
    ) -> TxnResult:
        """Run a transaction once."""
        request = self.rpc.TxnRequest(compare=compares, success=then, failure=otherwise)
        answer = await self.call("KV", "Txn", request)
        found = [each.response_range for each in answer.responses if each.HasField("response_range")]
        return TxnResult(answer.succeeded, answer.header.revision, [list(each.kvs) for each in found])

    async def read(self, compares: Sequence[Any], gets: Sequence[Any]) -> TxnResult:
        """Compare and read at one revision; again at another member if the first does not answer."""
        for _ in self._access.endpoints:
            with contextlib.suppress(Interrupted):
                return await self.txn(compares, gets, gets)
        return await self.txn(compares, gets, gets)

    async def range(self, request: Any) -> Any:
        """Read keys, linearizably; again at another member if the first does not answer."""
        for _ in self._access.endpoints:
            with contextlib.suppress(Interrupted):
                return await self.call("KV", "Range", request)
        return await self.call("KV", "Range", request)

    async def value(self, key: bytes) -> bytes | None:
        """Read one key, linearizably."""
        answer = await self.range(self.rpc.RangeRequest(key=key))
        return answer.kvs[0].value if answer.kvs else None

    async def stream(self, service: str, method: str) -> "EtcdStream":
        """Open a stream; close it when done."""
        connection = await self._connected()
        if connection is not self._connection:  # left during the login: nothing would end this stream
            raise Interrupted(_closed(connection))
        stub = getattr(connection.stubs[service], method)
        try:
            return EtcdStream(self, connection, stub(metadata=connection.metadata(_NEEDS_LEADER)))
        except grpc.aio.UsageError:
            raise Interrupted(_closed(connection)) from None

    # --- parts of requests ---

    def created_at(self, key: bytes, revision: int) -> Any:
        """Compare: the key was made at a revision; 0: there is none."""
        compare = self.rpc.Compare
        return compare(result=compare.EQUAL, target=compare.CREATE, key=key, create_revision=revision)

    def holds(self, key: bytes, value: bytes | None) -> Any:
        """Compare: the key holds a value; None: there is none."""
        compare = self.rpc.Compare
        if value is None:
            return self.created_at(key, 0)
        return compare(result=compare.EQUAL, target=compare.VALUE, key=key, value=value)

    def begins_with(self, key: bytes, prefix: bytes) -> list[Any]:
        """Compares: the key holds a value that goes on after `prefix` with encrypted bytes."""
        compare = self.rpc.Compare
        bounds = ((compare.GREATER, prefix), (compare.LESS, prefix + b"\xff" * 32))
        return [
            compare(result=result, target=compare.VALUE, key=key, value=value) for result, value in bounds
        ]

    def put(self, key: bytes, value: bytes, lease: int = 0) -> Any:
        """Put a value."""
        return self.rpc.RequestOp(request_put=self.rpc.PutRequest(key=key, value=value, lease=lease))

    def get(self, key: bytes, end: bytes = b"", limit: int = 0, *, keys_only: bool = False) -> Any:
        """Get a key, or all from it up to `end`."""
        request = self.rpc.RangeRequest(key=key, range_end=end, limit=limit, keys_only=keys_only)
        return self.rpc.RequestOp(request_range=request)

    def delete(self, key: bytes, end: bytes = b"") -> Any:
        """Delete a key, or all from it up to `end`."""
        return self.rpc.RequestOp(request_delete_range=self.rpc.DeleteRangeRequest(key=key, range_end=end))

    # --- connections ---

    async def _connected(self) -> _Connection:
        connection = self._connection
        if connection is not None and not connection.needs_login:
            return connection
        async with self._authenticating:
            # Not `self._connection` from here on: others may switch to the next member during the login.
            connection = self._connection or _Connection(self.rpc, self._access, self.endpoint)
            self._connection = connection
            if connection.needs_login:
                await self._authenticate(connection)
            return connection

    async def _authenticate(self, connection: _Connection) -> None:
        access = connection.access
        assert access.password is not None, "checked when it was written"
        password = access.password.read().decode(errors="replace").strip("\r\n")
        request = self.rpc.AuthenticateRequest(name=access.username, password=password)
        try:
            answer = await connection.stubs["Auth"].Authenticate(
                request, timeout=limits.etcd_request_timeout_s
            )
            connection.token = answer.token
        except grpc.aio.AioRpcError as error:
            if isinstance(failure := self._failed(connection, error), Interrupted):
                raise failure from error
            if not logins_are_off(error.details() or ""):
                raise FailedPrecondition(
                    f"etcd at {connection.endpoint} refuses user {access.username} ({error.details()}); correct the "
                    f"password file {access.password.path}, or run `covey cluster set-store`"
                ) from error
            connection.token = ""
        except (grpc.aio.UsageError, asyncio.CancelledError):
            _raise_if_cancelled()
            raise Interrupted(_closed(connection)) from None
        connection.needs_login = False

    def _failed(self, connection: _Connection, error: Any) -> CoveyError:
        """Give the meaning of gRPC's error. Log in again, or use another member, if that may help the next request."""
        code, access = error.code().name, connection.access
        details = error.details() or code
        # If logins are turned on again, etcd takes the name in the client certificate for the user.
        if access.username and (
            needs_login(details) or (code == "PERMISSION_DENIED" and not connection.token)
        ):
            connection.needs_login = True
        failure = error_of(connection.endpoint, code, details, access, time.time_ns())
        if isinstance(failure, Interrupted):
            self.switch_endpoint(connection)
        return failure

    def switch_endpoint(self, connection: _Connection) -> None:
        """Use the next member from now on: this one did not answer."""
        if self._connection is connection:
            self._connection = None
            self._position += 1
            self._close(connection)

    def _close(self, connection: _Connection) -> None:
        """End the streams, which would wait for ever. Requests have deadlines, and a slow one may still succeed."""
        for stream in connection.streams:
            stream.cancel()
        closing = asyncio.create_task(connection.channel.close(ETCD_PAGE_TIMEOUT_S_MAX))
        self._closing.add(closing)
        closing.add_done_callback(self._closing.discard)

    async def close(self) -> None:
        """Close all connections."""
        if self._connection is not None:
            connection, self._connection = self._connection, None
            await connection.channel.close()
        await cancel_and_wait(*self._closing)


class EtcdStream:
    """A bidirectional stream to a member."""

    def __init__(self, etcd: EtcdClient, connection: _Connection, call: Any) -> None:
        self._etcd = etcd
        self._connection = connection
        self._call = call
        connection.streams.add(self)

    async def ask(self, request: Any) -> None:
        """Send a request; raises `Interrupted`."""
        await self._bounded(self._call.write(request), limits.etcd_request_timeout_s)

    async def answer(self, timeout_s: float | None = None) -> Any:
        """Wait for the next answer; raises `Interrupted` if the stream has ended, or none came in time."""
        answer = await self._bounded(self._call.read(), timeout_s)
        if not isinstance(answer, Message):  # the end
            raise Interrupted(f"etcd at {self._connection.endpoint} ended a stream")
        return answer

    async def _bounded(self, waiting: Any, timeout_s: float | None) -> Any:
        try:
            async with asyncio.timeout(timeout_s):
                return await waiting
        except TimeoutError:
            self._etcd.switch_endpoint(self._connection)
            raise Interrupted(f"etcd at {self._connection.endpoint} does not answer") from None
        except grpc.aio.AioRpcError as error:
            raise self._etcd._failed(self._connection, error) from error
        except (grpc.aio.UsageError, asyncio.InvalidStateError) as error:
            raise Interrupted(f"etcd at {self._connection.endpoint} ended a stream ({error})") from error
        except asyncio.CancelledError:
            _raise_if_cancelled()
            raise Interrupted(_closed(self._connection)) from None

    def cancel(self) -> None:
        """End the stream."""
        self._call.cancel()


async def watch_range(
    etcd: EtcdClient, key: bytes, end: bytes, revision: int, *, deletions: bool
) -> AsyncGenerator[list[Any], None]:
    """Give the events of the keys from `key` up to `end`, from `revision` on, in etcd's batches; never ends.

    Raises `Compacted` if etcd has deleted some of them, `Unavailable` if the stream broke. Then read the keys again, and
    watch from there.
    """
    rpc = etcd.rpc
    stream: EtcdStream = await etcd.stream("Watch", "Watch")
    try:
        create = rpc.WatchCreateRequest(key=key, range_end=end, start_revision=revision, fragment=True)
        if not deletions:
            create.filters.append(rpc.WatchCreateRequest.NODELETE)
        await stream.ask(rpc.WatchRequest(create_request=create))
        while True:
            answer = await stream.answer()
            if answer.compact_revision:
                raise Compacted(f"etcd keeps its history from revision {answer.compact_revision} on")
            if answer.canceled:
                raise Compacted(f"etcd ended a watch: {answer.cancel_reason or 'no reason given'}")
            if answer.events:
                yield list(answer.events)
    finally:
        stream.cancel()


def _closed(connection: _Connection) -> str:
    return f"the connection to etcd at {connection.endpoint} was closed"


def _raise_if_cancelled() -> None:
    """Raise only if this task was cancelled: closing a channel cancels whoever waits on it, too."""
    task = asyncio.current_task()
    if task is not None and task.cancelling():
        raise asyncio.CancelledError


def first(found: Iterable[Any]) -> Any | None:
    """Give the first key-value, if there is one."""
    return next(iter(found), None)
