from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ReadRouteTraffic(_message.Message):
    __slots__ = ("confirm_logins",)
    CONFIRM_LOGINS_FIELD_NUMBER: _ClassVar[int]
    confirm_logins: bool
    def __init__(self, confirm_logins: _Optional[bool] = ...) -> None: ...

class RouteTrafficList(_message.Message):
    __slots__ = ("at_ns", "routes")
    AT_NS_FIELD_NUMBER: _ClassVar[int]
    ROUTES_FIELD_NUMBER: _ClassVar[int]
    at_ns: int
    routes: _containers.RepeatedCompositeFieldContainer[RouteTraffic]
    def __init__(self, at_ns: _Optional[int] = ..., routes: _Optional[_Iterable[_Union[RouteTraffic, _Mapping]]] = ...) -> None: ...

class RouteTraffic(_message.Message):
    __slots__ = ("host", "path", "service_name", "requests", "client_errors", "server_errors", "response_ms", "abandoned", "refused", "answers", "answers_ms", "in_maintenance")
    HOST_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    SERVICE_NAME_FIELD_NUMBER: _ClassVar[int]
    REQUESTS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ERRORS_FIELD_NUMBER: _ClassVar[int]
    SERVER_ERRORS_FIELD_NUMBER: _ClassVar[int]
    RESPONSE_MS_FIELD_NUMBER: _ClassVar[int]
    ABANDONED_FIELD_NUMBER: _ClassVar[int]
    REFUSED_FIELD_NUMBER: _ClassVar[int]
    ANSWERS_FIELD_NUMBER: _ClassVar[int]
    ANSWERS_MS_FIELD_NUMBER: _ClassVar[int]
    IN_MAINTENANCE_FIELD_NUMBER: _ClassVar[int]
    host: str
    path: str
    service_name: str
    requests: int
    client_errors: int
    server_errors: int
    response_ms: int
    abandoned: int
    refused: int
    answers: int
    answers_ms: int
    in_maintenance: bool
    def __init__(self, host: _Optional[str] = ..., path: _Optional[str] = ..., service_name: _Optional[str] = ..., requests: _Optional[int] = ..., client_errors: _Optional[int] = ..., server_errors: _Optional[int] = ..., response_ms: _Optional[int] = ..., abandoned: _Optional[int] = ..., refused: _Optional[int] = ..., answers: _Optional[int] = ..., answers_ms: _Optional[int] = ..., in_maintenance: _Optional[bool] = ...) -> None: ...

class ReadRouteLog(_message.Message):
    __slots__ = ("tail", "follow", "host", "errors", "since_ns")
    TAIL_FIELD_NUMBER: _ClassVar[int]
    FOLLOW_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    ERRORS_FIELD_NUMBER: _ClassVar[int]
    SINCE_NS_FIELD_NUMBER: _ClassVar[int]
    tail: int
    follow: bool
    host: str
    errors: bool
    since_ns: int
    def __init__(self, tail: _Optional[int] = ..., follow: _Optional[bool] = ..., host: _Optional[str] = ..., errors: _Optional[bool] = ..., since_ns: _Optional[int] = ...) -> None: ...

class RouteLog(_message.Message):
    __slots__ = ("requests", "skipped", "kept_since_ns")
    REQUESTS_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    KEPT_SINCE_NS_FIELD_NUMBER: _ClassVar[int]
    requests: _containers.RepeatedCompositeFieldContainer[RouteRequest]
    skipped: int
    kept_since_ns: int
    def __init__(self, requests: _Optional[_Iterable[_Union[RouteRequest, _Mapping]]] = ..., skipped: _Optional[int] = ..., kept_since_ns: _Optional[int] = ...) -> None: ...

class RouteRequest(_message.Message):
    __slots__ = ("at_ns", "client", "method", "host", "path", "status", "size", "duration_ms", "task", "cause")
    AT_NS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_FIELD_NUMBER: _ClassVar[int]
    METHOD_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    SIZE_FIELD_NUMBER: _ClassVar[int]
    DURATION_MS_FIELD_NUMBER: _ClassVar[int]
    TASK_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    at_ns: int
    client: str
    method: str
    host: str
    path: str
    status: int
    size: int
    duration_ms: int
    task: str
    cause: str
    def __init__(self, at_ns: _Optional[int] = ..., client: _Optional[str] = ..., method: _Optional[str] = ..., host: _Optional[str] = ..., path: _Optional[str] = ..., status: _Optional[int] = ..., size: _Optional[int] = ..., duration_ms: _Optional[int] = ..., task: _Optional[str] = ..., cause: _Optional[str] = ...) -> None: ...

class ProbeRouteHealth(_message.Message):
    __slots__ = ("address", "port")
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    address: str
    port: int
    def __init__(self, address: _Optional[str] = ..., port: _Optional[int] = ...) -> None: ...
