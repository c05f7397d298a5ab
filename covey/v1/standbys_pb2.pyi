from covey.v1 import objects_pb2 as _objects_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ReadStandbys(_message.Message):
    __slots__ = ("names", "images", "durable")
    NAMES_FIELD_NUMBER: _ClassVar[int]
    IMAGES_FIELD_NUMBER: _ClassVar[int]
    DURABLE_FIELD_NUMBER: _ClassVar[int]
    names: _containers.RepeatedScalarFieldContainer[str]
    images: _containers.RepeatedScalarFieldContainer[str]
    durable: bool
    def __init__(self, names: _Optional[_Iterable[str]] = ..., images: _Optional[_Iterable[str]] = ..., durable: _Optional[bool] = ...) -> None: ...

class StandbyList(_message.Message):
    __slots__ = ("standbys", "missing_images")
    STANDBYS_FIELD_NUMBER: _ClassVar[int]
    MISSING_IMAGES_FIELD_NUMBER: _ClassVar[int]
    standbys: _containers.RepeatedCompositeFieldContainer[HeldStandby]
    missing_images: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, standbys: _Optional[_Iterable[_Union[HeldStandby, _Mapping]]] = ..., missing_images: _Optional[_Iterable[str]] = ...) -> None: ...

class HeldStandby(_message.Message):
    __slots__ = ("name", "snapshot_id", "equal_at_ns", "source_node_id", "held_ids", "has_volume", "promoted", "volume_created_ns", "stamp_ns", "mark")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_ID_FIELD_NUMBER: _ClassVar[int]
    EQUAL_AT_NS_FIELD_NUMBER: _ClassVar[int]
    SOURCE_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    HELD_IDS_FIELD_NUMBER: _ClassVar[int]
    HAS_VOLUME_FIELD_NUMBER: _ClassVar[int]
    PROMOTED_FIELD_NUMBER: _ClassVar[int]
    VOLUME_CREATED_NS_FIELD_NUMBER: _ClassVar[int]
    STAMP_NS_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    name: str
    snapshot_id: str
    equal_at_ns: int
    source_node_id: str
    held_ids: _containers.RepeatedScalarFieldContainer[str]
    has_volume: bool
    promoted: bool
    volume_created_ns: int
    stamp_ns: int
    mark: _objects_pb2.VolumeMark
    def __init__(self, name: _Optional[str] = ..., snapshot_id: _Optional[str] = ..., equal_at_ns: _Optional[int] = ..., source_node_id: _Optional[str] = ..., held_ids: _Optional[_Iterable[str]] = ..., has_volume: _Optional[bool] = ..., promoted: _Optional[bool] = ..., volume_created_ns: _Optional[int] = ..., stamp_ns: _Optional[int] = ..., mark: _Optional[_Union[_objects_pb2.VolumeMark, _Mapping]] = ...) -> None: ...

class TakeSnapshot(_message.Message):
    __slots__ = ("names", "standbys", "sent_ns", "only_check", "expected")
    class SentNsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    class ExpectedEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: _objects_pb2.VolumeMark
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[_objects_pb2.VolumeMark, _Mapping]] = ...) -> None: ...
    NAMES_FIELD_NUMBER: _ClassVar[int]
    STANDBYS_FIELD_NUMBER: _ClassVar[int]
    SENT_NS_FIELD_NUMBER: _ClassVar[int]
    ONLY_CHECK_FIELD_NUMBER: _ClassVar[int]
    EXPECTED_FIELD_NUMBER: _ClassVar[int]
    names: _containers.RepeatedScalarFieldContainer[str]
    standbys: _containers.RepeatedCompositeFieldContainer[HeldStandby]
    sent_ns: _containers.ScalarMap[str, int]
    only_check: bool
    expected: _containers.MessageMap[str, _objects_pb2.VolumeMark]
    def __init__(self, names: _Optional[_Iterable[str]] = ..., standbys: _Optional[_Iterable[_Union[HeldStandby, _Mapping]]] = ..., sent_ns: _Optional[_Mapping[str, int]] = ..., only_check: _Optional[bool] = ..., expected: _Optional[_Mapping[str, _objects_pb2.VolumeMark]] = ...) -> None: ...

class TakenSnapshot(_message.Message):
    __slots__ = ("id", "unchanged", "volumes", "needs_restart", "gone_back")
    ID_FIELD_NUMBER: _ClassVar[int]
    UNCHANGED_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    NEEDS_RESTART_FIELD_NUMBER: _ClassVar[int]
    GONE_BACK_FIELD_NUMBER: _ClassVar[int]
    id: str
    unchanged: bool
    volumes: _containers.RepeatedCompositeFieldContainer[SnapshotVolume]
    needs_restart: _containers.RepeatedScalarFieldContainer[str]
    gone_back: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, id: _Optional[str] = ..., unchanged: _Optional[bool] = ..., volumes: _Optional[_Iterable[_Union[SnapshotVolume, _Mapping]]] = ..., needs_restart: _Optional[_Iterable[str]] = ..., gone_back: _Optional[_Iterable[str]] = ...) -> None: ...

class SnapshotVolume(_message.Message):
    __slots__ = ("name", "snapshot_id", "parent_id", "data_id", "labels", "stamp_ns")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    NAME_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_ID_FIELD_NUMBER: _ClassVar[int]
    PARENT_ID_FIELD_NUMBER: _ClassVar[int]
    DATA_ID_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    STAMP_NS_FIELD_NUMBER: _ClassVar[int]
    name: str
    snapshot_id: str
    parent_id: str
    data_id: str
    labels: _containers.ScalarMap[str, str]
    stamp_ns: int
    def __init__(self, name: _Optional[str] = ..., snapshot_id: _Optional[str] = ..., parent_id: _Optional[str] = ..., data_id: _Optional[str] = ..., labels: _Optional[_Mapping[str, str]] = ..., stamp_ns: _Optional[int] = ...) -> None: ...

class SendSnapshot(_message.Message):
    __slots__ = ("volume",)
    VOLUME_FIELD_NUMBER: _ClassVar[int]
    volume: SnapshotVolume
    def __init__(self, volume: _Optional[_Union[SnapshotVolume, _Mapping]] = ...) -> None: ...

class ReceiveSnapshot(_message.Message):
    __slots__ = ("volume",)
    VOLUME_FIELD_NUMBER: _ClassVar[int]
    volume: SnapshotVolume
    def __init__(self, volume: _Optional[_Union[SnapshotVolume, _Mapping]] = ...) -> None: ...

class CommitStandbys(_message.Message):
    __slots__ = ("snapshot_id", "expected", "equal_at_ns", "source_node_id", "images", "marks")
    class ExpectedEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    class MarksEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: _objects_pb2.VolumeMark
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[_objects_pb2.VolumeMark, _Mapping]] = ...) -> None: ...
    SNAPSHOT_ID_FIELD_NUMBER: _ClassVar[int]
    EXPECTED_FIELD_NUMBER: _ClassVar[int]
    EQUAL_AT_NS_FIELD_NUMBER: _ClassVar[int]
    SOURCE_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    IMAGES_FIELD_NUMBER: _ClassVar[int]
    MARKS_FIELD_NUMBER: _ClassVar[int]
    snapshot_id: str
    expected: _containers.ScalarMap[str, str]
    equal_at_ns: int
    source_node_id: str
    images: _containers.RepeatedScalarFieldContainer[str]
    marks: _containers.MessageMap[str, _objects_pb2.VolumeMark]
    def __init__(self, snapshot_id: _Optional[str] = ..., expected: _Optional[_Mapping[str, str]] = ..., equal_at_ns: _Optional[int] = ..., source_node_id: _Optional[str] = ..., images: _Optional[_Iterable[str]] = ..., marks: _Optional[_Mapping[str, _objects_pb2.VolumeMark]] = ...) -> None: ...

class CompareSnapshots(_message.Message):
    __slots__ = ("snapshot_ids", "expected")
    class SnapshotIdsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    class ExpectedEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: _objects_pb2.VolumeMark
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[_objects_pb2.VolumeMark, _Mapping]] = ...) -> None: ...
    SNAPSHOT_IDS_FIELD_NUMBER: _ClassVar[int]
    EXPECTED_FIELD_NUMBER: _ClassVar[int]
    snapshot_ids: _containers.ScalarMap[str, str]
    expected: _containers.MessageMap[str, _objects_pb2.VolumeMark]
    def __init__(self, snapshot_ids: _Optional[_Mapping[str, str]] = ..., expected: _Optional[_Mapping[str, _objects_pb2.VolumeMark]] = ...) -> None: ...

class ConfirmStandbys(_message.Message):
    __slots__ = ("commits",)
    COMMITS_FIELD_NUMBER: _ClassVar[int]
    commits: _containers.RepeatedCompositeFieldContainer[CommitStandbys]
    def __init__(self, commits: _Optional[_Iterable[_Union[CommitStandbys, _Mapping]]] = ...) -> None: ...

class UnchangedVolumes(_message.Message):
    __slots__ = ("names", "missing_images")
    NAMES_FIELD_NUMBER: _ClassVar[int]
    MISSING_IMAGES_FIELD_NUMBER: _ClassVar[int]
    names: _containers.RepeatedScalarFieldContainer[str]
    missing_images: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, names: _Optional[_Iterable[str]] = ..., missing_images: _Optional[_Iterable[str]] = ...) -> None: ...

class ReleaseSnapshots(_message.Message):
    __slots__ = ("names", "keep_id")
    NAMES_FIELD_NUMBER: _ClassVar[int]
    KEEP_ID_FIELD_NUMBER: _ClassVar[int]
    names: _containers.RepeatedScalarFieldContainer[str]
    keep_id: str
    def __init__(self, names: _Optional[_Iterable[str]] = ..., keep_id: _Optional[str] = ...) -> None: ...

class PromoteStandbys(_message.Message):
    __slots__ = ("names", "snapshot_id", "not_before_ns", "marks")
    class MarksEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: _objects_pb2.VolumeMark
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[_objects_pb2.VolumeMark, _Mapping]] = ...) -> None: ...
    NAMES_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_ID_FIELD_NUMBER: _ClassVar[int]
    NOT_BEFORE_NS_FIELD_NUMBER: _ClassVar[int]
    MARKS_FIELD_NUMBER: _ClassVar[int]
    names: _containers.RepeatedScalarFieldContainer[str]
    snapshot_id: str
    not_before_ns: int
    marks: _containers.MessageMap[str, _objects_pb2.VolumeMark]
    def __init__(self, names: _Optional[_Iterable[str]] = ..., snapshot_id: _Optional[str] = ..., not_before_ns: _Optional[int] = ..., marks: _Optional[_Mapping[str, _objects_pb2.VolumeMark]] = ...) -> None: ...

class DemoteVolume(_message.Message):
    __slots__ = ("name", "unsent", "only_promoted", "files_ns", "pin")
    NAME_FIELD_NUMBER: _ClassVar[int]
    UNSENT_FIELD_NUMBER: _ClassVar[int]
    ONLY_PROMOTED_FIELD_NUMBER: _ClassVar[int]
    FILES_NS_FIELD_NUMBER: _ClassVar[int]
    PIN_FIELD_NUMBER: _ClassVar[int]
    name: str
    unsent: bool
    only_promoted: bool
    files_ns: int
    pin: bool
    def __init__(self, name: _Optional[str] = ..., unsent: _Optional[bool] = ..., only_promoted: _Optional[bool] = ..., files_ns: _Optional[int] = ..., pin: _Optional[bool] = ...) -> None: ...

class RemoveStandbys(_message.Message):
    __slots__ = ("names", "keep", "entry_id", "pin")
    NAMES_FIELD_NUMBER: _ClassVar[int]
    KEEP_FIELD_NUMBER: _ClassVar[int]
    ENTRY_ID_FIELD_NUMBER: _ClassVar[int]
    PIN_FIELD_NUMBER: _ClassVar[int]
    names: _containers.RepeatedScalarFieldContainer[str]
    keep: bool
    entry_id: str
    pin: bool
    def __init__(self, names: _Optional[_Iterable[str]] = ..., keep: _Optional[bool] = ..., entry_id: _Optional[str] = ..., pin: _Optional[bool] = ...) -> None: ...
