from covey.v1 import objects_pb2 as _objects_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class EnableDnsRecordsRequest(_message.Message):
    __slots__ = ("secret", "names", "plan")
    SECRET_FIELD_NUMBER: _ClassVar[int]
    NAMES_FIELD_NUMBER: _ClassVar[int]
    PLAN_FIELD_NUMBER: _ClassVar[int]
    secret: str
    names: _containers.RepeatedScalarFieldContainer[str]
    plan: bool
    def __init__(self, secret: _Optional[str] = ..., names: _Optional[_Iterable[str]] = ..., plan: _Optional[bool] = ...) -> None: ...

class EnableDnsRecordsResponse(_message.Message):
    __slots__ = ("records", "ttls_s")
    class TtlsSEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    TTLS_S_FIELD_NUMBER: _ClassVar[int]
    records: _objects_pb2.AddressRecords
    ttls_s: _containers.ScalarMap[str, int]
    def __init__(self, records: _Optional[_Union[_objects_pb2.AddressRecords, _Mapping]] = ..., ttls_s: _Optional[_Mapping[str, int]] = ...) -> None: ...

class DisableDnsRecordsRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class DisableDnsRecordsResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
