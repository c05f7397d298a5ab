from covey.v1 import dispatcher_pb2 as _dispatcher_pb2
from covey.v1 import logs_pb2 as _logs_pb2
from covey.v1 import objects_pb2 as _objects_pb2
from covey.v1 import specs_pb2 as _specs_pb2
from covey.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ContainerPhase(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CONTAINER_PHASE_CREATED: _ClassVar[ContainerPhase]
    CONTAINER_PHASE_RUNNING: _ClassVar[ContainerPhase]
    CONTAINER_PHASE_EXITED: _ClassVar[ContainerPhase]
CONTAINER_PHASE_CREATED: ContainerPhase
CONTAINER_PHASE_RUNNING: ContainerPhase
CONTAINER_PHASE_EXITED: ContainerPhase

class ListContainers(_message.Message):
    __slots__ = ("sizes", "names", "active_only", "states_only")
    SIZES_FIELD_NUMBER: _ClassVar[int]
    NAMES_FIELD_NUMBER: _ClassVar[int]
    ACTIVE_ONLY_FIELD_NUMBER: _ClassVar[int]
    STATES_ONLY_FIELD_NUMBER: _ClassVar[int]
    sizes: bool
    names: _containers.RepeatedScalarFieldContainer[str]
    active_only: bool
    states_only: bool
    def __init__(self, sizes: _Optional[bool] = ..., names: _Optional[_Iterable[str]] = ..., active_only: _Optional[bool] = ..., states_only: _Optional[bool] = ...) -> None: ...

class ContainerList(_message.Message):
    __slots__ = ("containers",)
    CONTAINERS_FIELD_NUMBER: _ClassVar[int]
    containers: _containers.RepeatedCompositeFieldContainer[ContainerDetails]
    def __init__(self, containers: _Optional[_Iterable[_Union[ContainerDetails, _Mapping]]] = ...) -> None: ...

class ContainerDetails(_message.Message):
    __slots__ = ("id", "task", "revision", "phase", "pid", "created_ns", "started_ns", "finished_ns", "exit_code", "oom_killed", "error", "image_id", "argv", "env", "workdir", "user", "written_bytes", "total_bytes", "endpoints", "networks", "labels", "mounts", "health", "exposed_ports", "entrypoint", "hostname", "log_path", "netns", "gateway_addresses", "paused", "restarting", "prepared", "updating", "update_error")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ID_FIELD_NUMBER: _ClassVar[int]
    TASK_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    PHASE_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    CREATED_NS_FIELD_NUMBER: _ClassVar[int]
    STARTED_NS_FIELD_NUMBER: _ClassVar[int]
    FINISHED_NS_FIELD_NUMBER: _ClassVar[int]
    EXIT_CODE_FIELD_NUMBER: _ClassVar[int]
    OOM_KILLED_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    IMAGE_ID_FIELD_NUMBER: _ClassVar[int]
    ARGV_FIELD_NUMBER: _ClassVar[int]
    ENV_FIELD_NUMBER: _ClassVar[int]
    WORKDIR_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    WRITTEN_BYTES_FIELD_NUMBER: _ClassVar[int]
    TOTAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    ENDPOINTS_FIELD_NUMBER: _ClassVar[int]
    NETWORKS_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    MOUNTS_FIELD_NUMBER: _ClassVar[int]
    HEALTH_FIELD_NUMBER: _ClassVar[int]
    EXPOSED_PORTS_FIELD_NUMBER: _ClassVar[int]
    ENTRYPOINT_FIELD_NUMBER: _ClassVar[int]
    HOSTNAME_FIELD_NUMBER: _ClassVar[int]
    LOG_PATH_FIELD_NUMBER: _ClassVar[int]
    NETNS_FIELD_NUMBER: _ClassVar[int]
    GATEWAY_ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    RESTARTING_FIELD_NUMBER: _ClassVar[int]
    PREPARED_FIELD_NUMBER: _ClassVar[int]
    UPDATING_FIELD_NUMBER: _ClassVar[int]
    UPDATE_ERROR_FIELD_NUMBER: _ClassVar[int]
    id: str
    task: _objects_pb2.Task
    revision: _objects_pb2.Revision
    phase: ContainerPhase
    pid: int
    created_ns: int
    started_ns: int
    finished_ns: int
    exit_code: int
    oom_killed: bool
    error: str
    image_id: str
    argv: _containers.RepeatedScalarFieldContainer[str]
    env: _containers.RepeatedScalarFieldContainer[str]
    workdir: str
    user: str
    written_bytes: int
    total_bytes: int
    endpoints: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Endpoint]
    networks: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Network]
    labels: _containers.ScalarMap[str, str]
    mounts: _containers.RepeatedCompositeFieldContainer[ContainerMount]
    health: ContainerHealth
    exposed_ports: _containers.RepeatedScalarFieldContainer[str]
    entrypoint: _containers.RepeatedScalarFieldContainer[str]
    hostname: str
    log_path: str
    netns: str
    gateway_addresses: _containers.RepeatedScalarFieldContainer[str]
    paused: bool
    restarting: bool
    prepared: bool
    updating: bool
    update_error: str
    def __init__(self, id: _Optional[str] = ..., task: _Optional[_Union[_objects_pb2.Task, _Mapping]] = ..., revision: _Optional[_Union[_objects_pb2.Revision, _Mapping]] = ..., phase: _Optional[_Union[ContainerPhase, str]] = ..., pid: _Optional[int] = ..., created_ns: _Optional[int] = ..., started_ns: _Optional[int] = ..., finished_ns: _Optional[int] = ..., exit_code: _Optional[int] = ..., oom_killed: _Optional[bool] = ..., error: _Optional[str] = ..., image_id: _Optional[str] = ..., argv: _Optional[_Iterable[str]] = ..., env: _Optional[_Iterable[str]] = ..., workdir: _Optional[str] = ..., user: _Optional[str] = ..., written_bytes: _Optional[int] = ..., total_bytes: _Optional[int] = ..., endpoints: _Optional[_Iterable[_Union[_objects_pb2.Endpoint, _Mapping]]] = ..., networks: _Optional[_Iterable[_Union[_objects_pb2.Network, _Mapping]]] = ..., labels: _Optional[_Mapping[str, str]] = ..., mounts: _Optional[_Iterable[_Union[ContainerMount, _Mapping]]] = ..., health: _Optional[_Union[ContainerHealth, _Mapping]] = ..., exposed_ports: _Optional[_Iterable[str]] = ..., entrypoint: _Optional[_Iterable[str]] = ..., hostname: _Optional[str] = ..., log_path: _Optional[str] = ..., netns: _Optional[str] = ..., gateway_addresses: _Optional[_Iterable[str]] = ..., paused: _Optional[bool] = ..., restarting: _Optional[bool] = ..., prepared: _Optional[bool] = ..., updating: _Optional[bool] = ..., update_error: _Optional[str] = ...) -> None: ...

class ContainerMount(_message.Message):
    __slots__ = ("kind", "name", "source", "target", "read_only", "propagation", "anonymous")
    KIND_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    READ_ONLY_FIELD_NUMBER: _ClassVar[int]
    PROPAGATION_FIELD_NUMBER: _ClassVar[int]
    ANONYMOUS_FIELD_NUMBER: _ClassVar[int]
    kind: str
    name: str
    source: str
    target: str
    read_only: bool
    propagation: str
    anonymous: bool
    def __init__(self, kind: _Optional[str] = ..., name: _Optional[str] = ..., source: _Optional[str] = ..., target: _Optional[str] = ..., read_only: _Optional[bool] = ..., propagation: _Optional[str] = ..., anonymous: _Optional[bool] = ...) -> None: ...

class ContainerHealth(_message.Message):
    __slots__ = ("state", "failures", "results", "check")
    STATE_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    CHECK_FIELD_NUMBER: _ClassVar[int]
    state: _types_pb2.HealthState
    failures: int
    results: _containers.RepeatedCompositeFieldContainer[HealthResult]
    check: _specs_pb2.HealthCheck
    def __init__(self, state: _Optional[_Union[_types_pb2.HealthState, str]] = ..., failures: _Optional[int] = ..., results: _Optional[_Iterable[_Union[HealthResult, _Mapping]]] = ..., check: _Optional[_Union[_specs_pb2.HealthCheck, _Mapping]] = ...) -> None: ...

class HealthResult(_message.Message):
    __slots__ = ("started_ns", "ended_ns", "exit_code", "output")
    STARTED_NS_FIELD_NUMBER: _ClassVar[int]
    ENDED_NS_FIELD_NUMBER: _ClassVar[int]
    EXIT_CODE_FIELD_NUMBER: _ClassVar[int]
    OUTPUT_FIELD_NUMBER: _ClassVar[int]
    started_ns: int
    ended_ns: int
    exit_code: int
    output: str
    def __init__(self, started_ns: _Optional[int] = ..., ended_ns: _Optional[int] = ..., exit_code: _Optional[int] = ..., output: _Optional[str] = ...) -> None: ...

class StopContainer(_message.Message):
    __slots__ = ("grace_ms", "signal", "awaits_managers")
    GRACE_MS_FIELD_NUMBER: _ClassVar[int]
    SIGNAL_FIELD_NUMBER: _ClassVar[int]
    AWAITS_MANAGERS_FIELD_NUMBER: _ClassVar[int]
    grace_ms: int
    signal: int
    awaits_managers: bool
    def __init__(self, grace_ms: _Optional[int] = ..., signal: _Optional[int] = ..., awaits_managers: _Optional[bool] = ...) -> None: ...

class SignalContainer(_message.Message):
    __slots__ = ("signal",)
    SIGNAL_FIELD_NUMBER: _ClassVar[int]
    signal: int
    def __init__(self, signal: _Optional[int] = ...) -> None: ...

class PauseContainer(_message.Message):
    __slots__ = ("paused",)
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    paused: bool
    def __init__(self, paused: _Optional[bool] = ...) -> None: ...

class ReportRestart(_message.Message):
    __slots__ = ("one_off_id",)
    ONE_OFF_ID_FIELD_NUMBER: _ClassVar[int]
    one_off_id: str
    def __init__(self, one_off_id: _Optional[str] = ...) -> None: ...

class ListFileChanges(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class FileChange(_message.Message):
    __slots__ = ("path", "kind")
    PATH_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    path: str
    kind: int
    def __init__(self, path: _Optional[str] = ..., kind: _Optional[int] = ...) -> None: ...

class FileChangeList(_message.Message):
    __slots__ = ("changes",)
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    changes: _containers.RepeatedCompositeFieldContainer[FileChange]
    def __init__(self, changes: _Optional[_Iterable[_Union[FileChange, _Mapping]]] = ...) -> None: ...

class WaitContainer(_message.Message):
    __slots__ = ("removed", "one_off_id")
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    ONE_OFF_ID_FIELD_NUMBER: _ClassVar[int]
    removed: bool
    one_off_id: str
    def __init__(self, removed: _Optional[bool] = ..., one_off_id: _Optional[str] = ...) -> None: ...

class RemoveContainer(_message.Message):
    __slots__ = ("force",)
    FORCE_FIELD_NUMBER: _ClassVar[int]
    force: bool
    def __init__(self, force: _Optional[bool] = ...) -> None: ...

class ReadContainerLog(_message.Message):
    __slots__ = ("options", "until_ns")
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    UNTIL_NS_FIELD_NUMBER: _ClassVar[int]
    options: _dispatcher_pb2.LogOptions
    until_ns: int
    def __init__(self, options: _Optional[_Union[_dispatcher_pb2.LogOptions, _Mapping]] = ..., until_ns: _Optional[int] = ...) -> None: ...

class LogLines(_message.Message):
    __slots__ = ("records",)
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    records: _containers.RepeatedCompositeFieldContainer[_logs_pb2.LogRecord]
    def __init__(self, records: _Optional[_Iterable[_Union[_logs_pb2.LogRecord, _Mapping]]] = ...) -> None: ...

class WatchContainers(_message.Message):
    __slots__ = ("since_ns",)
    SINCE_NS_FIELD_NUMBER: _ClassVar[int]
    since_ns: int
    def __init__(self, since_ns: _Optional[int] = ...) -> None: ...

class ContainerEvent(_message.Message):
    __slots__ = ("kind", "action", "id", "attributes", "at_ns")
    class AttributesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    KIND_FIELD_NUMBER: _ClassVar[int]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    ATTRIBUTES_FIELD_NUMBER: _ClassVar[int]
    AT_NS_FIELD_NUMBER: _ClassVar[int]
    kind: str
    action: str
    id: str
    attributes: _containers.ScalarMap[str, str]
    at_ns: int
    def __init__(self, kind: _Optional[str] = ..., action: _Optional[str] = ..., id: _Optional[str] = ..., attributes: _Optional[_Mapping[str, str]] = ..., at_ns: _Optional[int] = ...) -> None: ...

class HoldStarts(_message.Message):
    __slots__ = ("services",)
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    services: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, services: _Optional[_Iterable[str]] = ...) -> None: ...

class HeldStart(_message.Message):
    __slots__ = ("task_id", "service")
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    task_id: str
    service: str
    def __init__(self, task_id: _Optional[str] = ..., service: _Optional[str] = ...) -> None: ...
