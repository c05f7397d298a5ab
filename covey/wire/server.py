"""Serves methods on ports and sockets. Each call passes the `gate`."""

import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import grpc
import grpc.aio

from covey import limits
from covey.errors import Bug, FailedPrecondition, InvalidArgument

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
from .gate import Gate, Identify, make_handler
from .method import (
    BoundMethod,
    Caller,
    Method,
    Role,
)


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
    path: Path,
    bindings: Sequence[BoundMethod],
    find_operator: FindOperator = no_operators,
    gate: Gate | None = None,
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
    server = _server(bindings, lambda context, _: authenticate_local(context, find_operator), gate)
    before = os.umask(0o177)
    try:
        _listen(str(path), lambda: server.add_insecure_port(f"unix:{path}"))
    finally:
        os.umask(before)
    await server.start()
    return Server(str(path), server, path)


async def serve_control(
    address: str,
    bindings: Sequence[BoundMethod],
    identity: tls.LoadIdentity,
    role_of: LookUpRole,
    find_operator: FindOperator = no_operators,
    gate: Gate | None = None,
) -> Server:
    """Serve on a TCP port that requires a certificate of this cluster.

    `role_of` is called for every request, so a removed node is refused and a demoted one is a worker, although its
    certificate is still valid. `find_operator` does the same for people, whose certificates can be revoked. `address` is
    `host:port`. Port 0 means any free port.
    """

    def identify(context: Any, method: Method[Any, Any]) -> Caller:
        require_trusted_issuer(context, identity().root_pem)
        return authenticate(context, method, role_of, find_operator)

    server = _server(bindings, identify, gate)
    credentials = tls.control_server_credentials(identity)
    port = _listen(address, lambda: server.add_secure_port(address, credentials))
    await server.start()
    return Server(f"{address.rpartition(':')[0]}:{port}", server)


async def serve_bootstrap(
    address: str, bindings: Sequence[BoundMethod], identity: tls.LoadIdentity
) -> Server:
    """Serve on a TCP port where only the server has a certificate. Callers have the role ANYONE."""
    options = tls.bootstrap_server_options()
    server = _server(
        bindings, lambda context, _: Caller(Role.ANYONE, host=peer_host(context.peer())), None, options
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


def _server(
    bindings: Sequence[BoundMethod],
    identify: Identify,
    gate: Gate | None,
    options: Sequence[tuple[str, int]] | None = None,
) -> Any:
    _check_complete(bindings)
    gate = gate or Gate()
    server = grpc.aio.server(options=options or tls.server_options())
    for service in {binding.method.service for binding in bindings}:
        handlers = {
            b.method.name: make_handler(b, identify, gate) for b in bindings if b.method.service == service
        }
        server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler(service, handlers),))
    return server


def _check_complete(bindings: Sequence[BoundMethod]) -> None:
    bound = [binding.method.path for binding in bindings]
    served = {binding.method.service for binding in bindings}
    wanted = {method.path for method in services.all_methods() if method.service in served}
    if missing := wanted - set(bound):
        raise Bug(f"no handler is bound to {', '.join(sorted(missing))}")
    if len(bound) != len(set(bound)):
        raise Bug(f"two handlers are bound to one of {', '.join(sorted(bound))}")
