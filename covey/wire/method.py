"""RPCs as data: the name, the types of request and response, and who may call the method."""

from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable
from enum import Enum
from typing import Any, Generic, TypeVar, overload

from google.protobuf.message import Message
from msgspec import Struct
from msgspec.structs import force_setattr

RequestT = TypeVar("RequestT", bound=Message)
ResponseT = TypeVar("ResponseT", bound=Message)


class Role(Enum):
    """The role that a caller has proved."""

    ANYONE = "anyone"  # without a certificate, on the bootstrap port
    WORKER = "worker"  # has a worker's certificate
    MANAGER = "manager"  # has a manager's certificate
    LOCAL = "local"  # root on this host, through a unix socket
    OPERATOR = "operator"  # a person on another machine, with a client certificate
    VIEWER = "viewer"  # the same, with a certificate that only reads
    PIPELINE = "pipeline"  # the same, with one that reads one stack and changes its images


OPERATORS = frozenset({Role.LOCAL, Role.MANAGER, Role.OPERATOR})
READERS = OPERATORS | {Role.VIEWER}  # only for what changes nothing, and shows no secret, token, key or file
# `manager.api.pipelines` must keep each method of these two within the caller's stack.
STACK_READERS = READERS | {Role.PIPELINE}
DEPLOYERS = OPERATORS | {Role.PIPELINE}
RESTRICTED = frozenset({Role.VIEWER, Role.PIPELINE})
CERTIFIED_PEOPLE = RESTRICTED | {Role.OPERATOR}
NODES = frozenset({Role.WORKER, Role.MANAGER})
MANAGERS = frozenset({Role.MANAGER})
LOCAL = frozenset({Role.LOCAL})
ANYONE = frozenset({Role.ANYONE})


class ServedBy(Enum):
    """Which managers serve a method."""

    LEADER = "leader"  # any manager accepts it and forwards it to the leader
    UP_TO_DATE = "read"  # any manager, after it has applied all earlier writes; at once for a stale read
    ANY = "anywhere"  # any process, from its own data


class Caller(Struct, frozen=True):
    """Who is calling. `node_id` and `cluster_id` come from the certificate, and are empty without one.

    `host` is the caller's address without the port; empty for a unix socket. `via` is the node whose manager
    forwarded the call; the other fields then describe the original caller. `stale`: reads may be outdated.
    `user` is what the client sent as user name, which is shown but never trusted. A person has the `serial` number
    and the name of a client `certificate`. A handler can add to `response_metadata`, which is sent back with the
    response.
    """

    role: Role
    node_id: str = ""
    cluster_id: str = ""
    host: str = ""
    via: str = ""
    stale: bool = False
    user: str = ""
    serial: str = ""
    certificate: str = ""
    response_metadata: dict[str, str] = {}
    wants_relay: bool = False  # an agent cannot reach the leader; never set with `via`
    stack: str = ""  # of a pipeline
    accepts_risk: bool = False  # `--accept-risk`
    risk_code: str = ""  # it accepts only the risks with this code
    plan_digest: str = ""  # it has confirmed only the plan with this digest

    def __str__(self) -> str:
        """Name the caller in a log line or a refusal."""
        name = (
            f"{self.role.value} {self.certificate or self.node_id}".rstrip()
            if self.role is not Role.LOCAL
            else "root on this host"
        )
        name = f"{name} at {self.host}" if self.host else name
        return f"{name} ({self.user})" if self.user else name


class Method(Struct, Generic[RequestT, ResponseT], frozen=True):
    """One RPC: the roles that may call it, and which managers serve it.

    It is an attribute of a class in `services`, which names it: `get_node` in the class with the `name`
    `covey.v1.Control` is `/covey.v1.Control/GetNode`.
    """

    request: type[RequestT]
    response: type[ResponseT]
    roles: frozenset[Role]
    served_by: ServedBy = ServedBy.LEADER
    service: str = ""
    name: str = ""

    def __set_name__(self, owner: Any, attribute: str) -> None:
        force_setattr(self, "service", owner.name)
        force_setattr(self, "name", attribute.title().replace("_", ""))

    @property
    def path(self) -> str:
        """The method's name on the wire."""
        return f"/{self.service}/{self.name}"


class Unary(Method[RequestT, ResponseT], frozen=True):
    """One request, one response."""


class ServerStream(Method[RequestT, ResponseT], frozen=True):
    """One request, a stream of responses."""


class ClientStream(Method[RequestT, ResponseT], frozen=True):
    """A stream of requests, one response."""


class Bidirectional(Method[RequestT, ResponseT], frozen=True):
    """A stream each way."""


class BoundMethod(Struct, frozen=True):
    """A method and the handler that serves it; made by `bind`, which checks that their types fit."""

    method: Method[Any, Any]
    handler: Callable[[Any, Caller], Any]


@overload
def bind(
    method: Unary[RequestT, ResponseT], handler: Callable[[RequestT, Caller], Awaitable[ResponseT]]
) -> BoundMethod: ...
@overload
def bind(
    method: ServerStream[RequestT, ResponseT], handler: Callable[[RequestT, Caller], AsyncIterator[ResponseT]]
) -> BoundMethod: ...
@overload
def bind(
    method: ClientStream[RequestT, ResponseT],
    handler: Callable[[AsyncIterable[RequestT], Caller], Awaitable[ResponseT]],
) -> BoundMethod: ...
@overload
def bind(
    method: Bidirectional[RequestT, ResponseT],
    handler: Callable[[AsyncIterable[RequestT], Caller], AsyncIterator[ResponseT]],
) -> BoundMethod: ...
def bind(method: Method[Any, Any], handler: Callable[[Any, Caller], Any]) -> BoundMethod:
    """Bind a handler to a method.

    Handlers that respond with a stream are asynchronous generators. A handler may raise the errors of
    `covey.errors`, and the caller gets the same error. Any other exception is logged, and the caller only gets
    `internal error`.
    """
    return BoundMethod(method, handler)
