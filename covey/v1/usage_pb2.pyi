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

class ReadUsageHistory(_message.Message):
    __slots__ = ("since_s", "until_s", "step_s", "services", "all_services")
    SINCE_S_FIELD_NUMBER: _ClassVar[int]
    UNTIL_S_FIELD_NUMBER: _ClassVar[int]
    STEP_S_FIELD_NUMBER: _ClassVar[int]
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    ALL_SERVICES_FIELD_NUMBER: _ClassVar[int]
    since_s: int
    until_s: int
    step_s: int
    services: _containers.RepeatedScalarFieldContainer[str]
    all_services: bool
    def __init__(self, since_s: _Optional[int] = ..., until_s: _Optional[int] = ..., step_s: _Optional[int] = ..., services: _Optional[_Iterable[str]] = ..., all_services: _Optional[bool] = ...) -> None: ...

class UsageSeries(_message.Message):
    __slots__ = ("service_name", "start_s", "step_s", "sampled_ms", "metrics", "problem", "omitted_services")
    class MetricsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: UsageValues
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[UsageValues, _Mapping]] = ...) -> None: ...
    SERVICE_NAME_FIELD_NUMBER: _ClassVar[int]
    START_S_FIELD_NUMBER: _ClassVar[int]
    STEP_S_FIELD_NUMBER: _ClassVar[int]
    SAMPLED_MS_FIELD_NUMBER: _ClassVar[int]
    METRICS_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    OMITTED_SERVICES_FIELD_NUMBER: _ClassVar[int]
    service_name: str
    start_s: int
    step_s: int
    sampled_ms: _containers.RepeatedScalarFieldContainer[int]
    metrics: _containers.MessageMap[str, UsageValues]
    problem: str
    omitted_services: int
    def __init__(self, service_name: _Optional[str] = ..., start_s: _Optional[int] = ..., step_s: _Optional[int] = ..., sampled_ms: _Optional[_Iterable[int]] = ..., metrics: _Optional[_Mapping[str, UsageValues]] = ..., problem: _Optional[str] = ..., omitted_services: _Optional[int] = ...) -> None: ...

class UsageValues(_message.Message):
    __slots__ = ("sums", "peaks")
    SUMS_FIELD_NUMBER: _ClassVar[int]
    PEAKS_FIELD_NUMBER: _ClassVar[int]
    sums: _containers.RepeatedScalarFieldContainer[int]
    peaks: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, sums: _Optional[_Iterable[int]] = ..., peaks: _Optional[_Iterable[int]] = ...) -> None: ...
