from covey.v1 import objects_pb2 as _objects_pb2
from covey.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class AssignmentSet(_message.Message):
    __slots__ = ("tasks", "revisions", "networks", "endpoints", "nodes", "volumes")
    TASKS_FIELD_NUMBER: _ClassVar[int]
    REVISIONS_FIELD_NUMBER: _ClassVar[int]
    NETWORKS_FIELD_NUMBER: _ClassVar[int]
    ENDPOINTS_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    tasks: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Task]
    revisions: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Revision]
    networks: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Network]
    endpoints: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Endpoint]
    nodes: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Node]
    volumes: _containers.RepeatedCompositeFieldContainer[_objects_pb2.StoredVolume]
    def __init__(self, tasks: _Optional[_Iterable[_Union[_objects_pb2.Task, _Mapping]]] = ..., revisions: _Optional[_Iterable[_Union[_objects_pb2.Revision, _Mapping]]] = ..., networks: _Optional[_Iterable[_Union[_objects_pb2.Network, _Mapping]]] = ..., endpoints: _Optional[_Iterable[_Union[_objects_pb2.Endpoint, _Mapping]]] = ..., nodes: _Optional[_Iterable[_Union[_objects_pb2.Node, _Mapping]]] = ..., volumes: _Optional[_Iterable[_Union[_objects_pb2.StoredVolume, _Mapping]]] = ...) -> None: ...

class Assignments(_message.Message):
    __slots__ = ("full", "applies_to", "version", "changed", "removed_tasks", "removed_revisions", "removed_networks", "removed_endpoints", "removed_nodes", "removed_volumes", "has_volumes")
    FULL_FIELD_NUMBER: _ClassVar[int]
    APPLIES_TO_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    REMOVED_TASKS_FIELD_NUMBER: _ClassVar[int]
    REMOVED_REVISIONS_FIELD_NUMBER: _ClassVar[int]
    REMOVED_NETWORKS_FIELD_NUMBER: _ClassVar[int]
    REMOVED_ENDPOINTS_FIELD_NUMBER: _ClassVar[int]
    REMOVED_NODES_FIELD_NUMBER: _ClassVar[int]
    REMOVED_VOLUMES_FIELD_NUMBER: _ClassVar[int]
    HAS_VOLUMES_FIELD_NUMBER: _ClassVar[int]
    full: bool
    applies_to: _objects_pb2.ClusterVersion
    version: _objects_pb2.ClusterVersion
    changed: AssignmentSet
    removed_tasks: _containers.RepeatedScalarFieldContainer[str]
    removed_revisions: _containers.RepeatedScalarFieldContainer[str]
    removed_networks: _containers.RepeatedScalarFieldContainer[str]
    removed_endpoints: _containers.RepeatedScalarFieldContainer[str]
    removed_nodes: _containers.RepeatedScalarFieldContainer[str]
    removed_volumes: _containers.RepeatedScalarFieldContainer[str]
    has_volumes: bool
    def __init__(self, full: _Optional[bool] = ..., applies_to: _Optional[_Union[_objects_pb2.ClusterVersion, _Mapping]] = ..., version: _Optional[_Union[_objects_pb2.ClusterVersion, _Mapping]] = ..., changed: _Optional[_Union[AssignmentSet, _Mapping]] = ..., removed_tasks: _Optional[_Iterable[str]] = ..., removed_revisions: _Optional[_Iterable[str]] = ..., removed_networks: _Optional[_Iterable[str]] = ..., removed_endpoints: _Optional[_Iterable[str]] = ..., removed_nodes: _Optional[_Iterable[str]] = ..., removed_volumes: _Optional[_Iterable[str]] = ..., has_volumes: _Optional[bool] = ...) -> None: ...

class TaskReport(_message.Message):
    __slots__ = ("task_id", "status", "timeline")
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    TIMELINE_FIELD_NUMBER: _ClassVar[int]
    task_id: str
    status: _objects_pb2.TaskStatus
    timeline: _objects_pb2.Timeline
    def __init__(self, task_id: _Optional[str] = ..., status: _Optional[_Union[_objects_pb2.TaskStatus, _Mapping]] = ..., timeline: _Optional[_Union[_objects_pb2.Timeline, _Mapping]] = ...) -> None: ...

class ReportedVolume(_message.Message):
    __slots__ = ("name", "used", "shared", "restored_ns", "emptied_ns", "lost", "copied_from", "created_ns", "mark", "is_written", "stack", "source")
    NAME_FIELD_NUMBER: _ClassVar[int]
    USED_FIELD_NUMBER: _ClassVar[int]
    SHARED_FIELD_NUMBER: _ClassVar[int]
    RESTORED_NS_FIELD_NUMBER: _ClassVar[int]
    EMPTIED_NS_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    COPIED_FROM_FIELD_NUMBER: _ClassVar[int]
    CREATED_NS_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    IS_WRITTEN_FIELD_NUMBER: _ClassVar[int]
    STACK_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    name: str
    used: bool
    shared: bool
    restored_ns: int
    emptied_ns: int
    lost: bool
    copied_from: str
    created_ns: int
    mark: _objects_pb2.VolumeMark
    is_written: bool
    stack: str
    source: _objects_pb2.VolumeMark
    def __init__(self, name: _Optional[str] = ..., used: _Optional[bool] = ..., shared: _Optional[bool] = ..., restored_ns: _Optional[int] = ..., emptied_ns: _Optional[int] = ..., lost: _Optional[bool] = ..., copied_from: _Optional[str] = ..., created_ns: _Optional[int] = ..., mark: _Optional[_Union[_objects_pb2.VolumeMark, _Mapping]] = ..., is_written: _Optional[bool] = ..., stack: _Optional[str] = ..., source: _Optional[_Union[_objects_pb2.VolumeMark, _Mapping]] = ...) -> None: ...

class VolumeVerdict(_message.Message):
    __slots__ = ("told", "fault")
    TOLD_FIELD_NUMBER: _ClassVar[int]
    FAULT_FIELD_NUMBER: _ClassVar[int]
    told: _objects_pb2.VolumeMark
    fault: _types_pb2.VolumeFault
    def __init__(self, told: _Optional[_Union[_objects_pb2.VolumeMark, _Mapping]] = ..., fault: _Optional[_Union[_types_pb2.VolumeFault, str]] = ...) -> None: ...

class ReportedTrash(_message.Message):
    __slots__ = ("id", "name", "cause", "created_ns", "removed_ns", "files_ns", "is_pinned", "is_permanent", "volume_id", "mark")
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    CREATED_NS_FIELD_NUMBER: _ClassVar[int]
    REMOVED_NS_FIELD_NUMBER: _ClassVar[int]
    FILES_NS_FIELD_NUMBER: _ClassVar[int]
    IS_PINNED_FIELD_NUMBER: _ClassVar[int]
    IS_PERMANENT_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    id: str
    name: str
    cause: str
    created_ns: int
    removed_ns: int
    files_ns: int
    is_pinned: bool
    is_permanent: bool
    volume_id: str
    mark: _objects_pb2.VolumeMark
    def __init__(self, id: _Optional[str] = ..., name: _Optional[str] = ..., cause: _Optional[str] = ..., created_ns: _Optional[int] = ..., removed_ns: _Optional[int] = ..., files_ns: _Optional[int] = ..., is_pinned: _Optional[bool] = ..., is_permanent: _Optional[bool] = ..., volume_id: _Optional[str] = ..., mark: _Optional[_Union[_objects_pb2.VolumeMark, _Mapping]] = ...) -> None: ...

class TrashReport(_message.Message):
    __slots__ = ("entries", "removed")
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    entries: _containers.RepeatedCompositeFieldContainer[ReportedTrash]
    removed: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, entries: _Optional[_Iterable[_Union[ReportedTrash, _Mapping]]] = ..., removed: _Optional[_Iterable[str]] = ...) -> None: ...

class VolumeReport(_message.Message):
    __slots__ = ("volumes", "unreadable", "truncated", "trash", "is_compared", "faults", "removed_ids", "retired_ids")
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    UNREADABLE_FIELD_NUMBER: _ClassVar[int]
    TRUNCATED_FIELD_NUMBER: _ClassVar[int]
    TRASH_FIELD_NUMBER: _ClassVar[int]
    IS_COMPARED_FIELD_NUMBER: _ClassVar[int]
    FAULTS_FIELD_NUMBER: _ClassVar[int]
    REMOVED_IDS_FIELD_NUMBER: _ClassVar[int]
    RETIRED_IDS_FIELD_NUMBER: _ClassVar[int]
    volumes: _containers.RepeatedCompositeFieldContainer[ReportedVolume]
    unreadable: _containers.RepeatedScalarFieldContainer[str]
    truncated: bool
    trash: TrashReport
    is_compared: bool
    faults: _containers.RepeatedCompositeFieldContainer[VolumeVerdict]
    removed_ids: _containers.RepeatedScalarFieldContainer[str]
    retired_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, volumes: _Optional[_Iterable[_Union[ReportedVolume, _Mapping]]] = ..., unreadable: _Optional[_Iterable[str]] = ..., truncated: _Optional[bool] = ..., trash: _Optional[_Union[TrashReport, _Mapping]] = ..., is_compared: _Optional[bool] = ..., faults: _Optional[_Iterable[_Union[VolumeVerdict, _Mapping]]] = ..., removed_ids: _Optional[_Iterable[str]] = ..., retired_ids: _Optional[_Iterable[str]] = ...) -> None: ...

class VolumeSources(_message.Message):
    __slots__ = ("service_id", "service_name", "sources", "labels", "everywhere")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    SERVICE_NAME_FIELD_NUMBER: _ClassVar[int]
    SOURCES_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    EVERYWHERE_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    service_name: str
    sources: _containers.RepeatedScalarFieldContainer[str]
    labels: _containers.ScalarMap[str, str]
    everywhere: bool
    def __init__(self, service_id: _Optional[str] = ..., service_name: _Optional[str] = ..., sources: _Optional[_Iterable[str]] = ..., labels: _Optional[_Mapping[str, str]] = ..., everywhere: _Optional[bool] = ...) -> None: ...

class NamedVolumes(_message.Message):
    __slots__ = ("full", "services")
    FULL_FIELD_NUMBER: _ClassVar[int]
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    full: bool
    services: _containers.RepeatedCompositeFieldContainer[VolumeSources]
    def __init__(self, full: _Optional[bool] = ..., services: _Optional[_Iterable[_Union[VolumeSources, _Mapping]]] = ...) -> None: ...

class KeptVolumes(_message.Message):
    __slots__ = ("reasons",)
    class ReasonsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    REASONS_FIELD_NUMBER: _ClassVar[int]
    reasons: _containers.ScalarMap[str, str]
    def __init__(self, reasons: _Optional[_Mapping[str, str]] = ...) -> None: ...

class ProxyCertificates(_message.Message):
    __slots__ = ("full", "by_host", "removed", "thumbprint", "digest", "unordered", "denied", "logins")
    class ByHostEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: bytes
        def __init__(self, key: _Optional[str] = ..., value: _Optional[bytes] = ...) -> None: ...
    class LoginsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    FULL_FIELD_NUMBER: _ClassVar[int]
    BY_HOST_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    THUMBPRINT_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    UNORDERED_FIELD_NUMBER: _ClassVar[int]
    DENIED_FIELD_NUMBER: _ClassVar[int]
    LOGINS_FIELD_NUMBER: _ClassVar[int]
    full: bool
    by_host: _containers.ScalarMap[str, bytes]
    removed: _containers.RepeatedScalarFieldContainer[str]
    thumbprint: str
    digest: bytes
    unordered: _containers.RepeatedScalarFieldContainer[str]
    denied: bool
    logins: _containers.ScalarMap[str, str]
    def __init__(self, full: _Optional[bool] = ..., by_host: _Optional[_Mapping[str, bytes]] = ..., removed: _Optional[_Iterable[str]] = ..., thumbprint: _Optional[str] = ..., digest: _Optional[bytes] = ..., unordered: _Optional[_Iterable[str]] = ..., denied: _Optional[bool] = ..., logins: _Optional[_Mapping[str, str]] = ...) -> None: ...
