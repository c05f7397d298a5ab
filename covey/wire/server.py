"""Serves methods. Every caller is authenticated and authorized here, before any handler runs."""

import asyncio
import logging
import os
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Callable, Iterator, Sequence
from contextlib import aclosing, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import grpc
import grpc.aio

from covey import limits
from covey.errors import Bug, Conflict, FailedPrecondition, InvalidArgument, Refused
from covey.io.waiting import cancel_and_wait
from covey.model.host_files import redact

from . import services, tls
from .authentication import (
    FindOperator,
    LookUpRole,
    authenticate,
    authenticate_local,
    no_operators,
    peer_host,
    require_trusted_issuer,
)
from .authorization import authorize
from .method import (
    CERTIFIED_PEOPLE,
    Bidirectional,
    Binding,
    Caller,
    ClientStream,
    Method,
    Role,
    ServedBy,
    ServerStream,
    Unary,
)
from .status import error_metadata, to_status
from .viewer_responses import for_viewer

log = logging.getLogger(__name__)


@dataclass(slots=True)
class Server:
    """A port or socket that is served. `address` has the actual port."""

    address: str
    _server: Any
    _socket: Path | None = None

    async def stop(self, grace_s: float | None = None) -> None:
        """Refuse new calls, and cancel the running ones after `grace_s` seconds."""
        await self._server.stop(grace_s)
        if self._socket is not None:
            self._socket.unlink(missing_ok=True)


async def serve_unix(
    path: Path, bindings: Sequence[Binding], find_operator: FindOperator = no_operators
) -> Server:
    """Serve on a unix socket that only this process's user (root) can open. Callers have the role LOCAL.

    With `find_operator`, the gateway can call for people with a client certificate.

    An existing socket is replaced. The caller makes sure that no other running process uses it
    (coveyd holds a lock on its run directory).
    """
    if len(os.fsencode(path)) > limits.unix_path_bytes_max:
        raise InvalidArgument(
            f"{path}: a socket path may have at most {limits.unix_path_bytes_max} bytes; "
            "choose a shorter run directory"
        )
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    path.parent.chmod(0o700)
    server = _server(bindings, lambda context, _: authenticate_local(context, find_operator))
    before = os.umask(0o177)
    try:
        _listen(str(path), lambda: server.add_insecure_port(f"unix:{path}"))
    finally:
        os.umask(before)
    await server.start()
    return Server(str(path), server, path)


async def serve_control(
    address: str,
    bindings: Sequence[Binding],
    identity: tls.LoadIdentity,
    role_of: LookUpRole,
    find_operator: FindOperator = no_operators,
) -> Server:
    """Serve on a TCP port that requires a certificate of this cluster.

    `role_of` is called for every request, so a removed node is refused and a demoted one is a worker, although its
    certificate is still valid. `find_operator` does the same for people, whose certificates can be revoked. `address` is
    `host:port`. Port 0 means any free port.
    """

    def identify(context: Any, method: Method[Any, Any]) -> Caller:
        require_trusted_issuer(context, identity().root_pem)
        return authenticate(context, method, role_of, find_operator)

    server = _server(bindings, identify)
    credentials = tls.control_server_credentials(identity)
    port = _listen(address, lambda: server.add_secure_port(address, credentials))
    await server.start()
    return Server(f"{address.rpartition(':')[0]}:{port}", server)


async def serve_bootstrap(address: str, bindings: Sequence[Binding], identity: tls.LoadIdentity) -> Server:
    """Serve on a TCP port where only the server has a certificate. Callers have the role ANYONE."""
    options = tls.bootstrap_server_options()
    server = _server(
        bindings, lambda context, _: Caller(Role.ANYONE, host=peer_host(context.peer())), options
    )
    credentials = tls.bootstrap_server_credentials(identity)
    port = _listen(address, lambda: server.add_secure_port(address, credentials))
    await server.start()
    return Server(f"{address.rpartition(':')[0]}:{port}", server)


def _listen(address: str, listen: Callable[[], int]) -> int:
    try:
        return listen()
    except RuntimeError as error:
        raise FailedPrecondition(
            f"{address}: cannot listen on this address; the port is in use, or the address does not belong to this host"
        ) from error


Identify = Callable[[Any, Method[Any, Any]], Caller]


# --- how calls reach handlers ----------------------------------------------------------------------


def _server(
    bindings: Sequence[Binding], identify: Identify, options: Sequence[tuple[str, int]] | None = None
) -> Any:
    _check_complete(bindings)
    server = grpc.aio.server(options=options or tls.server_options())
    for service in {binding.method.service for binding in bindings}:
        handlers = {b.method.name: _rpc(b, identify) for b in bindings if b.method.service == service}
        server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler(service, handlers),))
    return server


def _check_complete(bindings: Sequence[Binding]) -> None:
    bound = [binding.method.path for binding in bindings]
    served = {binding.method.service for binding in bindings}
    wanted = {method.path for method in services.all_methods() if method.service in served}
    if missing := wanted - set(bound):
        raise Bug(f"no handler is bound to {', '.join(sorted(missing))}")
    if len(bound) != len(set(bound)):
        raise Bug(f"two handlers are bound to one of {', '.join(sorted(bound))}")


def _rpc(binding: Binding, identify: Identify) -> Any:
    method = binding.method
    wrap, make = {
        Unary: (_unary, grpc.unary_unary_rpc_method_handler),
        ServerStream: (_server_stream, grpc.unary_stream_rpc_method_handler),
        ClientStream: (_client_stream, grpc.stream_unary_rpc_method_handler),
        Bidirectional: (_bidirectional, grpc.stream_stream_rpc_method_handler),
    }[type(method)]
    return make(wrap(binding, identify), method.request.FromString, method.response.SerializeToString)


def _admit(method: Method[Any, Any], identify: Identify, context: Any, request: Any) -> Caller:
    """Authenticate and authorize the caller before the handler is called."""
    try:
        caller = identify(context, method)
        authorize(caller, method, request)
    except Refused as error:
        log.warning("refused a call from %s: %s", peer_host(context.peer()) or "this host", error)
        raise
    log.debug("%s calls %s", caller, method.name)
    return caller


def _admitted(method: Method[Any, Any], caller: Caller, requests: AsyncIterable[Any]) -> AsyncIterable[Any]:
    """Authorize each request of a viewer's stream before the handler gets it."""

    async def checked() -> AsyncIterator[Any]:
        async for request in requests:
            try:
                authorize(caller, method, request)
            except Refused as error:
                log.warning("refused a call from %s: %s", caller.host, error)
                raise
            yield request

    return checked() if caller.role is Role.VIEWER else requests


def _shown(caller: Caller, response: Any) -> Any:
    return for_viewer(response) if caller.role is Role.VIEWER else response


@contextmanager
def _logged(method: Method[Any, Any], caller: Caller) -> Iterator[None]:
    """Log why somebody was refused a change. Conflicts are left out, because clients try again."""
    try:
        yield
    except Refused as error:
        by_people = caller.role in (Role.LOCAL, Role.OPERATOR) and method.served_by is not ServedBy.UP_TO_DATE
        if by_people and not isinstance(error, Conflict):
            log.info("%s was refused %s: %s", caller, method.name, redact(str(error)))
        raise


async def _while_valid(
    responses: AsyncGenerator[Any, None], check: Callable[[], object]
) -> AsyncGenerator[Any, None]:
    """Pass on a stream to a person. It ends when the client certificate is revoked, even if nothing else happens."""
    upcoming = asyncio.ensure_future(anext(responses, None))
    try:
        while True:
            await asyncio.wait([upcoming], timeout=limits.operator_check_s)
            check()
            if upcoming.done():
                if (response := upcoming.result()) is None:
                    return
                yield response
                upcoming = asyncio.ensure_future(anext(responses, None))
    finally:
        await cancel_and_wait(upcoming)


def _set_response_metadata(context: Any, caller: Caller) -> None:
    if caller.response_metadata:
        context.set_trailing_metadata(tuple(caller.response_metadata.items()))


async def _fail(method: Method[Any, Any], context: Any, error: Exception) -> None:
    code, message = to_status(error, f"a call of {method.name}")
    await context.abort(code, message, error_metadata(error))


def _unary(binding: Binding, identify: Identify) -> Any:
    async def run(request: Any, context: Any) -> Any:
        try:
            caller = _admit(binding.method, identify, context, request)
            with _logged(binding.method, caller):
                response = await binding.handler(request, caller)
            if caller.role in CERTIFIED_PEOPLE and binding.method.served_by is ServedBy.UP_TO_DATE:
                identify(context, binding.method)  # this manager may only now know of a revocation
            _set_response_metadata(context, caller)
            return _shown(caller, response)
        except Exception as error:  # noqa: BLE001  the one place where everything becomes a status
            await _fail(binding.method, context, error)

    return run


def _server_stream(binding: Binding, identify: Identify) -> Any:
    async def run(request: Any, context: Any) -> AsyncIterator[Any]:
        try:
            caller = _admit(binding.method, identify, context, request)
            async with aclosing(binding.handler(request, caller)) as responses:
                if caller.role in CERTIFIED_PEOPLE:
                    responses = _while_valid(responses, partial(identify, context, binding.method))
                async for response in responses:
                    yield _shown(caller, response)
            _set_response_metadata(context, caller)
        except Exception as error:  # noqa: BLE001
            await _fail(binding.method, context, error)

    return run


def _client_stream(binding: Binding, identify: Identify) -> Any:
    async def run(requests: AsyncIterable[Any], context: Any) -> Any:
        try:
            caller = _admit(binding.method, identify, context, None)
            response = await binding.handler(_admitted(binding.method, caller, requests), caller)
            _set_response_metadata(context, caller)
            return _shown(caller, response)
        except Exception as error:  # noqa: BLE001
            await _fail(binding.method, context, error)

    return run


def _bidirectional(binding: Binding, identify: Identify) -> Any:
    async def run(requests: AsyncIterable[Any], context: Any) -> AsyncIterator[Any]:
        try:
            caller = _admit(binding.method, identify, context, None)
            async with aclosing(
                binding.handler(_admitted(binding.method, caller, requests), caller)
            ) as responses:
                if caller.role in CERTIFIED_PEOPLE:
                    responses = _while_valid(responses, partial(identify, context, binding.method))
                async for response in responses:
                    yield _shown(caller, response)
            _set_response_metadata(context, caller)
        except Exception as error:  # noqa: BLE001
            await _fail(binding.method, context, error)

    return run
