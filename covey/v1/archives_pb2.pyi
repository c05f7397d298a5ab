from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class ReadArchive(_message.Message):
    __slots__ = ("path", "name", "follow_link", "sparse", "one_mount")
    PATH_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    FOLLOW_LINK_FIELD_NUMBER: _ClassVar[int]
    SPARSE_FIELD_NUMBER: _ClassVar[int]
    ONE_MOUNT_FIELD_NUMBER: _ClassVar[int]
    path: str
    name: str
    follow_link: bool
    sparse: bool
    one_mount: bool
    def __init__(self, path: _Optional[str] = ..., name: _Optional[str] = ..., follow_link: _Optional[bool] = ..., sparse: _Optional[bool] = ..., one_mount: _Optional[bool] = ...) -> None: ...

class WriteArchive(_message.Message):
    __slots__ = ("path", "keep_kinds", "keep_owners", "inherit_owners", "remove", "as_user", "only_new")
    PATH_FIELD_NUMBER: _ClassVar[int]
    KEEP_KINDS_FIELD_NUMBER: _ClassVar[int]
    KEEP_OWNERS_FIELD_NUMBER: _ClassVar[int]
    INHERIT_OWNERS_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    AS_USER_FIELD_NUMBER: _ClassVar[int]
    ONLY_NEW_FIELD_NUMBER: _ClassVar[int]
    path: str
    keep_kinds: bool
    keep_owners: bool
    inherit_owners: bool
    remove: _containers.RepeatedScalarFieldContainer[str]
    as_user: bool
    only_new: bool
    def __init__(self, path: _Optional[str] = ..., keep_kinds: _Optional[bool] = ..., keep_owners: _Optional[bool] = ..., inherit_owners: _Optional[bool] = ..., remove: _Optional[_Iterable[str]] = ..., as_user: _Optional[bool] = ..., only_new: _Optional[bool] = ...) -> None: ...

class ArchiveWritten(_message.Message):
    __slots__ = ("bytes", "has_removed")
    BYTES_FIELD_NUMBER: _ClassVar[int]
    HAS_REMOVED_FIELD_NUMBER: _ClassVar[int]
    bytes: int
    has_removed: bool
    def __init__(self, bytes: _Optional[int] = ..., has_removed: _Optional[bool] = ...) -> None: ...

class ReadPathStatus(_message.Message):
    __slots__ = ("path", "follow_link")
    PATH_FIELD_NUMBER: _ClassVar[int]
    FOLLOW_LINK_FIELD_NUMBER: _ClassVar[int]
    path: str
    follow_link: bool
    def __init__(self, path: _Optional[str] = ..., follow_link: _Optional[bool] = ...) -> None: ...

class PathStatus(_message.Message):
    __slots__ = ("name", "bytes", "mode", "modified_ns", "link_target")
    NAME_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    MODIFIED_NS_FIELD_NUMBER: _ClassVar[int]
    LINK_TARGET_FIELD_NUMBER: _ClassVar[int]
    name: str
    bytes: int
    mode: int
    modified_ns: int
    link_target: str
    def __init__(self, name: _Optional[str] = ..., bytes: _Optional[int] = ..., mode: _Optional[int] = ..., modified_ns: _Optional[int] = ..., link_target: _Optional[str] = ...) -> None: ...
