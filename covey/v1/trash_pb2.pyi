from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ListTrash(_message.Message):
    __slots__ = ("sizes",)
    SIZES_FIELD_NUMBER: _ClassVar[int]
    sizes: bool
    def __init__(self, sizes: _Optional[bool] = ...) -> None: ...

class TrashList(_message.Message):
    __slots__ = ("entries",)
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    entries: _containers.RepeatedCompositeFieldContainer[TrashEntry]
    def __init__(self, entries: _Optional[_Iterable[_Union[TrashEntry, _Mapping]]] = ...) -> None: ...

class TrashEntry(_message.Message):
    __slots__ = ("id", "kind", "name", "removed_ns", "cause", "bytes", "expires_ns", "unwritten", "path", "deleted_because", "task_id", "ended_ns")
    ID_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    REMOVED_NS_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_NS_FIELD_NUMBER: _ClassVar[int]
    UNWRITTEN_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    DELETED_BECAUSE_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    ENDED_NS_FIELD_NUMBER: _ClassVar[int]
    id: str
    kind: str
    name: str
    removed_ns: int
    cause: str
    bytes: int
    expires_ns: int
    unwritten: bool
    path: str
    deleted_because: str
    task_id: str
    ended_ns: int
    def __init__(self, id: _Optional[str] = ..., kind: _Optional[str] = ..., name: _Optional[str] = ..., removed_ns: _Optional[int] = ..., cause: _Optional[str] = ..., bytes: _Optional[int] = ..., expires_ns: _Optional[int] = ..., unwritten: _Optional[bool] = ..., path: _Optional[str] = ..., deleted_because: _Optional[str] = ..., task_id: _Optional[str] = ..., ended_ns: _Optional[int] = ...) -> None: ...

class RestoreTrash(_message.Message):
    __slots__ = ("id", "name")
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    id: str
    name: str
    def __init__(self, id: _Optional[str] = ..., name: _Optional[str] = ...) -> None: ...

class RemoveTrash(_message.Message):
    __slots__ = ("ids",)
    IDS_FIELD_NUMBER: _ClassVar[int]
    ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, ids: _Optional[_Iterable[str]] = ...) -> None: ...

class PinTrash(_message.Message):
    __slots__ = ("pin", "unpin")
    PIN_FIELD_NUMBER: _ClassVar[int]
    UNPIN_FIELD_NUMBER: _ClassVar[int]
    pin: _containers.RepeatedScalarFieldContainer[str]
    unpin: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, pin: _Optional[_Iterable[str]] = ..., unpin: _Optional[_Iterable[str]] = ...) -> None: ...

class PreviewTrash(_message.Message):
    __slots__ = ("service_ids", "volumes")
    SERVICE_IDS_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    service_ids: _containers.RepeatedScalarFieldContainer[str]
    volumes: bool
    def __init__(self, service_ids: _Optional[_Iterable[str]] = ..., volumes: _Optional[bool] = ...) -> None: ...
