from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ReadUsage(_message.Message):
    __slots__ = ("task_ids", "period_ms", "details", "host", "no_containers")
    TASK_IDS_FIELD_NUMBER: _ClassVar[int]
    PERIOD_MS_FIELD_NUMBER: _ClassVar[int]
    DETAILS_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    NO_CONTAINERS_FIELD_NUMBER: _ClassVar[int]
    task_ids: _containers.RepeatedScalarFieldContainer[str]
    period_ms: int
    details: bool
    host: bool
    no_containers: bool
    def __init__(self, task_ids: _Optional[_Iterable[str]] = ..., period_ms: _Optional[int] = ..., details: _Optional[bool] = ..., host: _Optional[bool] = ..., no_containers: _Optional[bool] = ...) -> None: ...

class UsageSamples(_message.Message):
    __slots__ = ("at_ns", "containers", "cpus", "memory_bytes", "node_cpu_ns", "host")
    AT_NS_FIELD_NUMBER: _ClassVar[int]
    CONTAINERS_FIELD_NUMBER: _ClassVar[int]
    CPUS_FIELD_NUMBER: _ClassVar[int]
    MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    NODE_CPU_NS_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    at_ns: int
    containers: _containers.RepeatedCompositeFieldContainer[ContainerUsage]
    cpus: int
    memory_bytes: int
    node_cpu_ns: int
    host: HostUsage
    def __init__(self, at_ns: _Optional[int] = ..., containers: _Optional[_Iterable[_Union[ContainerUsage, _Mapping]]] = ..., cpus: _Optional[int] = ..., memory_bytes: _Optional[int] = ..., node_cpu_ns: _Optional[int] = ..., host: _Optional[_Union[HostUsage, _Mapping]] = ...) -> None: ...

class HostUsage(_message.Message):
    __slots__ = ("busy_cpu_ns", "memory_used_bytes", "disk_bytes", "disk_free_bytes")
    BUSY_CPU_NS_FIELD_NUMBER: _ClassVar[int]
    MEMORY_USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    DISK_BYTES_FIELD_NUMBER: _ClassVar[int]
    DISK_FREE_BYTES_FIELD_NUMBER: _ClassVar[int]
    busy_cpu_ns: int
    memory_used_bytes: int
    disk_bytes: int
    disk_free_bytes: int
    def __init__(self, busy_cpu_ns: _Optional[int] = ..., memory_used_bytes: _Optional[int] = ..., disk_bytes: _Optional[int] = ..., disk_free_bytes: _Optional[int] = ...) -> None: ...

class ContainerUsage(_message.Message):
    __slots__ = ("task_id", "service_name", "slot", "cpu_ns", "cpu_user_ns", "cpu_system_ns", "memory_bytes", "memory_cache_bytes", "memory_limit_bytes", "pids", "pids_limit", "received_bytes", "sent_bytes", "read_bytes", "written_bytes", "name", "throttled_ns")
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    SERVICE_NAME_FIELD_NUMBER: _ClassVar[int]
    SLOT_FIELD_NUMBER: _ClassVar[int]
    CPU_NS_FIELD_NUMBER: _ClassVar[int]
    CPU_USER_NS_FIELD_NUMBER: _ClassVar[int]
    CPU_SYSTEM_NS_FIELD_NUMBER: _ClassVar[int]
    MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    MEMORY_CACHE_BYTES_FIELD_NUMBER: _ClassVar[int]
    MEMORY_LIMIT_BYTES_FIELD_NUMBER: _ClassVar[int]
    PIDS_FIELD_NUMBER: _ClassVar[int]
    PIDS_LIMIT_FIELD_NUMBER: _ClassVar[int]
    RECEIVED_BYTES_FIELD_NUMBER: _ClassVar[int]
    SENT_BYTES_FIELD_NUMBER: _ClassVar[int]
    READ_BYTES_FIELD_NUMBER: _ClassVar[int]
    WRITTEN_BYTES_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    THROTTLED_NS_FIELD_NUMBER: _ClassVar[int]
    task_id: str
    service_name: str
    slot: int
    cpu_ns: int
    cpu_user_ns: int
    cpu_system_ns: int
    memory_bytes: int
    memory_cache_bytes: int
    memory_limit_bytes: int
    pids: int
    pids_limit: int
    received_bytes: int
    sent_bytes: int
    read_bytes: int
    written_bytes: int
    name: str
    throttled_ns: int
    def __init__(self, task_id: _Optional[str] = ..., service_name: _Optional[str] = ..., slot: _Optional[int] = ..., cpu_ns: _Optional[int] = ..., cpu_user_ns: _Optional[int] = ..., cpu_system_ns: _Optional[int] = ..., memory_bytes: _Optional[int] = ..., memory_cache_bytes: _Optional[int] = ..., memory_limit_bytes: _Optional[int] = ..., pids: _Optional[int] = ..., pids_limit: _Optional[int] = ..., received_bytes: _Optional[int] = ..., sent_bytes: _Optional[int] = ..., read_bytes: _Optional[int] = ..., written_bytes: _Optional[int] = ..., name: _Optional[str] = ..., throttled_ns: _Optional[int] = ...) -> None: ...
