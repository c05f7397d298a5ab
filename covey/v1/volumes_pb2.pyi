from covey.v1 import objects_pb2 as _objects_pb2
from covey.v1 import trash_pb2 as _trash_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ListVolumes(_message.Message):
    __slots__ = ("sizes", "name", "settled", "brief")
    SIZES_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SETTLED_FIELD_NUMBER: _ClassVar[int]
    BRIEF_FIELD_NUMBER: _ClassVar[int]
    sizes: bool
    name: str
    settled: bool
    brief: bool
    def __init__(self, sizes: _Optional[bool] = ..., name: _Optional[str] = ..., settled: _Optional[bool] = ..., brief: _Optional[bool] = ...) -> None: ...

class VolumeList(_message.Message):
    __slots__ = ("volumes", "warnings", "free_bytes", "used", "disk_short")
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    FREE_BYTES_FIELD_NUMBER: _ClassVar[int]
    USED_FIELD_NUMBER: _ClassVar[int]
    DISK_SHORT_FIELD_NUMBER: _ClassVar[int]
    volumes: _containers.RepeatedCompositeFieldContainer[Volume]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    free_bytes: int
    used: _containers.RepeatedScalarFieldContainer[str]
    disk_short: bool
    def __init__(self, volumes: _Optional[_Iterable[_Union[Volume, _Mapping]]] = ..., warnings: _Optional[_Iterable[str]] = ..., free_bytes: _Optional[int] = ..., used: _Optional[_Iterable[str]] = ..., disk_short: _Optional[bool] = ...) -> None: ...

class Volume(_message.Message):
    __slots__ = ("name", "driver", "labels", "options", "created_ns", "mountpoint", "bytes", "users", "anonymous", "kept_because", "set_aside", "fault", "trash_off", "mark", "source")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    class OptionsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    NAME_FIELD_NUMBER: _ClassVar[int]
    DRIVER_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    CREATED_NS_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    USERS_FIELD_NUMBER: _ClassVar[int]
    ANONYMOUS_FIELD_NUMBER: _ClassVar[int]
    KEPT_BECAUSE_FIELD_NUMBER: _ClassVar[int]
    SET_ASIDE_FIELD_NUMBER: _ClassVar[int]
    FAULT_FIELD_NUMBER: _ClassVar[int]
    TRASH_OFF_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    name: str
    driver: str
    labels: _containers.ScalarMap[str, str]
    options: _containers.ScalarMap[str, str]
    created_ns: int
    mountpoint: str
    bytes: int
    users: _containers.RepeatedCompositeFieldContainer[VolumeUser]
    anonymous: bool
    kept_because: str
    set_aside: _containers.RepeatedCompositeFieldContainer[SetAside]
    fault: str
    trash_off: bool
    mark: _objects_pb2.VolumeMark
    source: _objects_pb2.VolumeMark
    def __init__(self, name: _Optional[str] = ..., driver: _Optional[str] = ..., labels: _Optional[_Mapping[str, str]] = ..., options: _Optional[_Mapping[str, str]] = ..., created_ns: _Optional[int] = ..., mountpoint: _Optional[str] = ..., bytes: _Optional[int] = ..., users: _Optional[_Iterable[_Union[VolumeUser, _Mapping]]] = ..., anonymous: _Optional[bool] = ..., kept_because: _Optional[str] = ..., set_aside: _Optional[_Iterable[_Union[SetAside, _Mapping]]] = ..., fault: _Optional[str] = ..., trash_off: _Optional[bool] = ..., mark: _Optional[_Union[_objects_pb2.VolumeMark, _Mapping]] = ..., source: _Optional[_Union[_objects_pb2.VolumeMark, _Mapping]] = ...) -> None: ...

class SetAside(_message.Message):
    __slots__ = ("id", "at_ns", "cause", "bytes")
    ID_FIELD_NUMBER: _ClassVar[int]
    AT_NS_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    id: int
    at_ns: int
    cause: str
    bytes: int
    def __init__(self, id: _Optional[int] = ..., at_ns: _Optional[int] = ..., cause: _Optional[str] = ..., bytes: _Optional[int] = ...) -> None: ...

class VolumeUser(_message.Message):
    __slots__ = ("task_id", "task_name", "ended", "waits")
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    TASK_NAME_FIELD_NUMBER: _ClassVar[int]
    ENDED_FIELD_NUMBER: _ClassVar[int]
    WAITS_FIELD_NUMBER: _ClassVar[int]
    task_id: str
    task_name: str
    ended: bool
    waits: bool
    def __init__(self, task_id: _Optional[str] = ..., task_name: _Optional[str] = ..., ended: _Optional[bool] = ..., waits: _Optional[bool] = ...) -> None: ...

class CreateVolume(_message.Message):
    __slots__ = ("name", "driver", "labels", "options", "move_id", "accept_files", "will_choose")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    class OptionsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    NAME_FIELD_NUMBER: _ClassVar[int]
    DRIVER_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    MOVE_ID_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_FILES_FIELD_NUMBER: _ClassVar[int]
    WILL_CHOOSE_FIELD_NUMBER: _ClassVar[int]
    name: str
    driver: str
    labels: _containers.ScalarMap[str, str]
    options: _containers.ScalarMap[str, str]
    move_id: str
    accept_files: bool
    will_choose: bool
    def __init__(self, name: _Optional[str] = ..., driver: _Optional[str] = ..., labels: _Optional[_Mapping[str, str]] = ..., options: _Optional[_Mapping[str, str]] = ..., move_id: _Optional[str] = ..., accept_files: _Optional[bool] = ..., will_choose: _Optional[bool] = ...) -> None: ...

class RemoveVolumes(_message.Message):
    __slots__ = ("names", "named", "labels", "force", "set_aside")
    NAMES_FIELD_NUMBER: _ClassVar[int]
    NAMED_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    SET_ASIDE_FIELD_NUMBER: _ClassVar[int]
    names: _containers.RepeatedScalarFieldContainer[str]
    named: bool
    labels: _containers.RepeatedScalarFieldContainer[str]
    force: bool
    set_aside: bool
    def __init__(self, names: _Optional[_Iterable[str]] = ..., named: _Optional[bool] = ..., labels: _Optional[_Iterable[str]] = ..., force: _Optional[bool] = ..., set_aside: _Optional[bool] = ...) -> None: ...

class Removed(_message.Message):
    __slots__ = ("names", "bytes", "kept", "set_aside", "trashed")
    class KeptEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    NAMES_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    KEPT_FIELD_NUMBER: _ClassVar[int]
    SET_ASIDE_FIELD_NUMBER: _ClassVar[int]
    TRASHED_FIELD_NUMBER: _ClassVar[int]
    names: _containers.RepeatedScalarFieldContainer[str]
    bytes: int
    kept: _containers.ScalarMap[str, str]
    set_aside: _containers.RepeatedScalarFieldContainer[str]
    trashed: _containers.RepeatedCompositeFieldContainer[_trash_pb2.TrashEntry]
    def __init__(self, names: _Optional[_Iterable[str]] = ..., bytes: _Optional[int] = ..., kept: _Optional[_Mapping[str, str]] = ..., set_aside: _Optional[_Iterable[str]] = ..., trashed: _Optional[_Iterable[_Union[_trash_pb2.TrashEntry, _Mapping]]] = ...) -> None: ...

class BackUpVolume(_message.Message):
    __slots__ = ("name", "expected")
    NAME_FIELD_NUMBER: _ClassVar[int]
    EXPECTED_FIELD_NUMBER: _ClassVar[int]
    name: str
    expected: _objects_pb2.VolumeMark
    def __init__(self, name: _Optional[str] = ..., expected: _Optional[_Union[_objects_pb2.VolumeMark, _Mapping]] = ...) -> None: ...

class RestoreVolume(_message.Message):
    __slots__ = ("name", "force", "move_id", "labels", "no_keep", "is_import", "bytes", "mark")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    NAME_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    MOVE_ID_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    NO_KEEP_FIELD_NUMBER: _ClassVar[int]
    IS_IMPORT_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    name: str
    force: bool
    move_id: str
    labels: _containers.ScalarMap[str, str]
    no_keep: bool
    is_import: bool
    bytes: int
    mark: _objects_pb2.VolumeMark
    def __init__(self, name: _Optional[str] = ..., force: _Optional[bool] = ..., move_id: _Optional[str] = ..., labels: _Optional[_Mapping[str, str]] = ..., no_keep: _Optional[bool] = ..., is_import: _Optional[bool] = ..., bytes: _Optional[int] = ..., mark: _Optional[_Union[_objects_pb2.VolumeMark, _Mapping]] = ...) -> None: ...

class CopyFolder(_message.Message):
    __slots__ = ("name", "path", "writers_elsewhere")
    NAME_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    WRITERS_ELSEWHERE_FIELD_NUMBER: _ClassVar[int]
    name: str
    path: str
    writers_elsewhere: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, name: _Optional[str] = ..., path: _Optional[str] = ..., writers_elsewhere: _Optional[_Iterable[str]] = ...) -> None: ...

class RevertVolume(_message.Message):
    __slots__ = ("name", "set_aside_id", "force", "no_keep")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SET_ASIDE_ID_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    NO_KEEP_FIELD_NUMBER: _ClassVar[int]
    name: str
    set_aside_id: int
    force: bool
    no_keep: bool
    def __init__(self, name: _Optional[str] = ..., set_aside_id: _Optional[int] = ..., force: _Optional[bool] = ..., no_keep: _Optional[bool] = ...) -> None: ...

class DigestVolume(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class VolumeDigest(_message.Message):
    __slots__ = ("bytes", "digest")
    BYTES_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    bytes: int
    digest: str
    def __init__(self, bytes: _Optional[int] = ..., digest: _Optional[str] = ...) -> None: ...

class HostPaths(_message.Message):
    __slots__ = ("paths", "listed", "listings")
    class ListingsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    PATHS_FIELD_NUMBER: _ClassVar[int]
    LISTED_FIELD_NUMBER: _ClassVar[int]
    LISTINGS_FIELD_NUMBER: _ClassVar[int]
    paths: _containers.RepeatedScalarFieldContainer[str]
    listed: _containers.RepeatedScalarFieldContainer[str]
    listings: _containers.ScalarMap[str, str]
    def __init__(self, paths: _Optional[_Iterable[str]] = ..., listed: _Optional[_Iterable[str]] = ..., listings: _Optional[_Mapping[str, str]] = ...) -> None: ...
