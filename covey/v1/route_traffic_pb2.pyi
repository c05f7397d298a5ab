from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ReadRouteTraffic(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RouteTrafficList(_message.Message):
    __slots__ = ("at_ns", "routes")
    AT_NS_FIELD_NUMBER: _ClassVar[int]
    ROUTES_FIELD_NUMBER: _ClassVar[int]
    at_ns: int
    routes: _containers.RepeatedCompositeFieldContainer[RouteTraffic]
    def __init__(self, at_ns: _Optional[int] = ..., routes: _Optional[_Iterable[_Union[RouteTraffic, _Mapping]]] = ...) -> None: ...

class RouteTraffic(_message.Message):
    __slots__ = ("host", "path", "service_name", "requests", "client_errors", "server_errors", "response_ms")
    HOST_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    SERVICE_NAME_FIELD_NUMBER: _ClassVar[int]
    REQUESTS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ERRORS_FIELD_NUMBER: _ClassVar[int]
    SERVER_ERRORS_FIELD_NUMBER: _ClassVar[int]
    RESPONSE_MS_FIELD_NUMBER: _ClassVar[int]
    host: str
    path: str
    service_name: str
    requests: int
    client_errors: int
    server_errors: int
    response_ms: int
    def __init__(self, host: _Optional[str] = ..., path: _Optional[str] = ..., service_name: _Optional[str] = ..., requests: _Optional[int] = ..., client_errors: _Optional[int] = ..., server_errors: _Optional[int] = ..., response_ms: _Optional[int] = ...) -> None: ...
