from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Empty(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Data(_message.Message):
    __slots__ = ("data",)
    DATA_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    def __init__(self, data: _Optional[bytes] = ...) -> None: ...

class Name(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class Time(_message.Message):
    __slots__ = ("seconds", "nanos")
    SECONDS_FIELD_NUMBER: _ClassVar[int]
    NANOS_FIELD_NUMBER: _ClassVar[int]
    seconds: int
    nanos: int
    def __init__(self, seconds: _Optional[int] = ..., nanos: _Optional[int] = ...) -> None: ...

class Version(_message.Message):
    __slots__ = ("package", "version")
    PACKAGE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    package: str
    version: str
    def __init__(self, package: _Optional[str] = ..., version: _Optional[str] = ...) -> None: ...

class Info(_message.Message):
    __slots__ = ("version",)
    VERSION_FIELD_NUMBER: _ClassVar[int]
    version: Version
    def __init__(self, version: _Optional[_Union[Version, _Mapping]] = ...) -> None: ...

class Worker(_message.Message):
    __slots__ = ("id", "labels", "platforms", "version")
    class Platform(_message.Message):
        __slots__ = ("architecture", "os")
        ARCHITECTURE_FIELD_NUMBER: _ClassVar[int]
        OS_FIELD_NUMBER: _ClassVar[int]
        architecture: str
        os: str
        def __init__(self, architecture: _Optional[str] = ..., os: _Optional[str] = ...) -> None: ...
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ID_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    PLATFORMS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    id: str
    labels: _containers.ScalarMap[str, str]
    platforms: _containers.RepeatedCompositeFieldContainer[Worker.Platform]
    version: Version
    def __init__(self, id: _Optional[str] = ..., labels: _Optional[_Mapping[str, str]] = ..., platforms: _Optional[_Iterable[_Union[Worker.Platform, _Mapping]]] = ..., version: _Optional[_Union[Version, _Mapping]] = ...) -> None: ...

class Workers(_message.Message):
    __slots__ = ("workers",)
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    workers: _containers.RepeatedCompositeFieldContainer[Worker]
    def __init__(self, workers: _Optional[_Iterable[_Union[Worker, _Mapping]]] = ...) -> None: ...

class Capabilities(_message.Message):
    __slots__ = ("of_frontends", "of_solver", "workers")
    class Capability(_message.Message):
        __slots__ = ("id", "enabled")
        ID_FIELD_NUMBER: _ClassVar[int]
        ENABLED_FIELD_NUMBER: _ClassVar[int]
        id: str
        enabled: bool
        def __init__(self, id: _Optional[str] = ..., enabled: _Optional[bool] = ...) -> None: ...
    OF_FRONTENDS_FIELD_NUMBER: _ClassVar[int]
    OF_SOLVER_FIELD_NUMBER: _ClassVar[int]
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    of_frontends: _containers.RepeatedCompositeFieldContainer[Capabilities.Capability]
    of_solver: _containers.RepeatedCompositeFieldContainer[Capabilities.Capability]
    workers: _containers.RepeatedCompositeFieldContainer[Worker]
    def __init__(self, of_frontends: _Optional[_Iterable[_Union[Capabilities.Capability, _Mapping]]] = ..., of_solver: _Optional[_Iterable[_Union[Capabilities.Capability, _Mapping]]] = ..., workers: _Optional[_Iterable[_Union[Worker, _Mapping]]] = ...) -> None: ...

class Order(_message.Message):
    __slots__ = ("id", "definition", "output_type", "output_options", "session", "frontend", "cache", "entitlements", "policy", "outputs", "policy_session")
    class Output(_message.Message):
        __slots__ = ("type", "options")
        class OptionsEntry(_message.Message):
            __slots__ = ("key", "value")
            KEY_FIELD_NUMBER: _ClassVar[int]
            VALUE_FIELD_NUMBER: _ClassVar[int]
            key: str
            value: str
            def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
        TYPE_FIELD_NUMBER: _ClassVar[int]
        OPTIONS_FIELD_NUMBER: _ClassVar[int]
        type: str
        options: _containers.ScalarMap[str, str]
        def __init__(self, type: _Optional[str] = ..., options: _Optional[_Mapping[str, str]] = ...) -> None: ...
    class Cache(_message.Message):
        __slots__ = ("exports", "imports")
        EXPORTS_FIELD_NUMBER: _ClassVar[int]
        IMPORTS_FIELD_NUMBER: _ClassVar[int]
        exports: _containers.RepeatedCompositeFieldContainer[Order.Output]
        imports: _containers.RepeatedCompositeFieldContainer[Order.Output]
        def __init__(self, exports: _Optional[_Iterable[_Union[Order.Output, _Mapping]]] = ..., imports: _Optional[_Iterable[_Union[Order.Output, _Mapping]]] = ...) -> None: ...
    class Policy(_message.Message):
        __slots__ = ("rules",)
        RULES_FIELD_NUMBER: _ClassVar[int]
        rules: _containers.RepeatedCompositeFieldContainer[Empty]
        def __init__(self, rules: _Optional[_Iterable[_Union[Empty, _Mapping]]] = ...) -> None: ...
    class OutputOptionsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ID_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    OUTPUT_TYPE_FIELD_NUMBER: _ClassVar[int]
    OUTPUT_OPTIONS_FIELD_NUMBER: _ClassVar[int]
    SESSION_FIELD_NUMBER: _ClassVar[int]
    FRONTEND_FIELD_NUMBER: _ClassVar[int]
    CACHE_FIELD_NUMBER: _ClassVar[int]
    ENTITLEMENTS_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    OUTPUTS_FIELD_NUMBER: _ClassVar[int]
    POLICY_SESSION_FIELD_NUMBER: _ClassVar[int]
    id: str
    definition: Definition
    output_type: str
    output_options: _containers.ScalarMap[str, str]
    session: str
    frontend: str
    cache: Order.Cache
    entitlements: _containers.RepeatedScalarFieldContainer[str]
    policy: Order.Policy
    outputs: _containers.RepeatedCompositeFieldContainer[Order.Output]
    policy_session: str
    def __init__(self, id: _Optional[str] = ..., definition: _Optional[_Union[Definition, _Mapping]] = ..., output_type: _Optional[str] = ..., output_options: _Optional[_Mapping[str, str]] = ..., session: _Optional[str] = ..., frontend: _Optional[str] = ..., cache: _Optional[_Union[Order.Cache, _Mapping]] = ..., entitlements: _Optional[_Iterable[str]] = ..., policy: _Optional[_Union[Order.Policy, _Mapping]] = ..., outputs: _Optional[_Iterable[_Union[Order.Output, _Mapping]]] = ..., policy_session: _Optional[str] = ...) -> None: ...

class Exported(_message.Message):
    __slots__ = ("facts",)
    class FactsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    FACTS_FIELD_NUMBER: _ClassVar[int]
    facts: _containers.ScalarMap[str, str]
    def __init__(self, facts: _Optional[_Mapping[str, str]] = ...) -> None: ...

class Recipe(_message.Message):
    __slots__ = ("frontend", "options", "inputs")
    class OptionsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    class InputsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: Definition
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[Definition, _Mapping]] = ...) -> None: ...
    FRONTEND_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    INPUTS_FIELD_NUMBER: _ClassVar[int]
    frontend: str
    options: _containers.ScalarMap[str, str]
    inputs: _containers.MessageMap[str, Definition]
    def __init__(self, frontend: _Optional[str] = ..., options: _Optional[_Mapping[str, str]] = ..., inputs: _Optional[_Mapping[str, Definition]] = ...) -> None: ...

class Built(_message.Message):
    __slots__ = ("result",)
    class Reference(_message.Message):
        __slots__ = ("id", "definition")
        ID_FIELD_NUMBER: _ClassVar[int]
        DEFINITION_FIELD_NUMBER: _ClassVar[int]
        id: str
        definition: Definition
        def __init__(self, id: _Optional[str] = ..., definition: _Optional[_Union[Definition, _Mapping]] = ...) -> None: ...
    class Result(_message.Message):
        __slots__ = ("reference",)
        REFERENCE_FIELD_NUMBER: _ClassVar[int]
        reference: Built.Reference
        def __init__(self, reference: _Optional[_Union[Built.Reference, _Mapping]] = ...) -> None: ...
    RESULT_FIELD_NUMBER: _ClassVar[int]
    result: Built.Result
    def __init__(self, result: _Optional[_Union[Built.Result, _Mapping]] = ...) -> None: ...

class Returned(_message.Message):
    __slots__ = ("error",)
    class Error(_message.Message):
        __slots__ = ("message",)
        MESSAGE_FIELD_NUMBER: _ClassVar[int]
        message: str
        def __init__(self, message: _Optional[str] = ...) -> None: ...
    ERROR_FIELD_NUMBER: _ClassVar[int]
    error: Returned.Error
    def __init__(self, error: _Optional[_Union[Returned.Error, _Mapping]] = ...) -> None: ...

class Definition(_message.Message):
    __slots__ = ("operations", "metadata")
    class MetadataEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: Empty
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[Empty, _Mapping]] = ...) -> None: ...
    OPERATIONS_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    operations: _containers.RepeatedScalarFieldContainer[bytes]
    metadata: _containers.MessageMap[str, Empty]
    def __init__(self, operations: _Optional[_Iterable[bytes]] = ..., metadata: _Optional[_Mapping[str, Empty]] = ...) -> None: ...

class Operation(_message.Message):
    __slots__ = ("inputs", "source")
    INPUTS_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    inputs: _containers.RepeatedCompositeFieldContainer[Name]
    source: Name
    def __init__(self, inputs: _Optional[_Iterable[_Union[Name, _Mapping]]] = ..., source: _Optional[_Union[Name, _Mapping]] = ...) -> None: ...

class Progress(_message.Message):
    __slots__ = ("vertexes", "transfers", "logs", "warnings")
    class Vertex(_message.Message):
        __slots__ = ("digest", "name", "cached", "started", "completed", "error")
        DIGEST_FIELD_NUMBER: _ClassVar[int]
        NAME_FIELD_NUMBER: _ClassVar[int]
        CACHED_FIELD_NUMBER: _ClassVar[int]
        STARTED_FIELD_NUMBER: _ClassVar[int]
        COMPLETED_FIELD_NUMBER: _ClassVar[int]
        ERROR_FIELD_NUMBER: _ClassVar[int]
        digest: str
        name: str
        cached: bool
        started: Time
        completed: Time
        error: str
        def __init__(self, digest: _Optional[str] = ..., name: _Optional[str] = ..., cached: _Optional[bool] = ..., started: _Optional[_Union[Time, _Mapping]] = ..., completed: _Optional[_Union[Time, _Mapping]] = ..., error: _Optional[str] = ...) -> None: ...
    class Transfer(_message.Message):
        __slots__ = ("name", "vertex", "bytes", "time", "started", "completed")
        NAME_FIELD_NUMBER: _ClassVar[int]
        VERTEX_FIELD_NUMBER: _ClassVar[int]
        BYTES_FIELD_NUMBER: _ClassVar[int]
        TIME_FIELD_NUMBER: _ClassVar[int]
        STARTED_FIELD_NUMBER: _ClassVar[int]
        COMPLETED_FIELD_NUMBER: _ClassVar[int]
        name: str
        vertex: str
        bytes: int
        time: Time
        started: Time
        completed: Time
        def __init__(self, name: _Optional[str] = ..., vertex: _Optional[str] = ..., bytes: _Optional[int] = ..., time: _Optional[_Union[Time, _Mapping]] = ..., started: _Optional[_Union[Time, _Mapping]] = ..., completed: _Optional[_Union[Time, _Mapping]] = ...) -> None: ...
    class Log(_message.Message):
        __slots__ = ("vertex", "time", "stream", "text")
        VERTEX_FIELD_NUMBER: _ClassVar[int]
        TIME_FIELD_NUMBER: _ClassVar[int]
        STREAM_FIELD_NUMBER: _ClassVar[int]
        TEXT_FIELD_NUMBER: _ClassVar[int]
        vertex: str
        time: Time
        stream: int
        text: bytes
        def __init__(self, vertex: _Optional[str] = ..., time: _Optional[_Union[Time, _Mapping]] = ..., stream: _Optional[int] = ..., text: _Optional[bytes] = ...) -> None: ...
    class Warning(_message.Message):
        __slots__ = ("vertex", "level", "text")
        VERTEX_FIELD_NUMBER: _ClassVar[int]
        LEVEL_FIELD_NUMBER: _ClassVar[int]
        TEXT_FIELD_NUMBER: _ClassVar[int]
        vertex: str
        level: int
        text: bytes
        def __init__(self, vertex: _Optional[str] = ..., level: _Optional[int] = ..., text: _Optional[bytes] = ...) -> None: ...
    VERTEXES_FIELD_NUMBER: _ClassVar[int]
    TRANSFERS_FIELD_NUMBER: _ClassVar[int]
    LOGS_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    vertexes: _containers.RepeatedCompositeFieldContainer[Progress.Vertex]
    transfers: _containers.RepeatedCompositeFieldContainer[Progress.Transfer]
    logs: _containers.RepeatedCompositeFieldContainer[Progress.Log]
    warnings: _containers.RepeatedCompositeFieldContainer[Progress.Warning]
    def __init__(self, vertexes: _Optional[_Iterable[_Union[Progress.Vertex, _Mapping]]] = ..., transfers: _Optional[_Iterable[_Union[Progress.Transfer, _Mapping]]] = ..., logs: _Optional[_Iterable[_Union[Progress.Log, _Mapping]]] = ..., warnings: _Optional[_Iterable[_Union[Progress.Warning, _Mapping]]] = ...) -> None: ...

class CacheChoice(_message.Message):
    __slots__ = ("filters", "unused_ns", "reserved_bytes", "used_bytes_max", "free_bytes_min")
    FILTERS_FIELD_NUMBER: _ClassVar[int]
    UNUSED_NS_FIELD_NUMBER: _ClassVar[int]
    RESERVED_BYTES_FIELD_NUMBER: _ClassVar[int]
    USED_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    FREE_BYTES_MIN_FIELD_NUMBER: _ClassVar[int]
    filters: _containers.RepeatedScalarFieldContainer[str]
    unused_ns: int
    reserved_bytes: int
    used_bytes_max: int
    free_bytes_min: int
    def __init__(self, filters: _Optional[_Iterable[str]] = ..., unused_ns: _Optional[int] = ..., reserved_bytes: _Optional[int] = ..., used_bytes_max: _Optional[int] = ..., free_bytes_min: _Optional[int] = ...) -> None: ...

class CacheRecord(_message.Message):
    __slots__ = ("id", "in_use", "size_bytes", "created", "last_used", "usage_count", "description", "type")
    ID_FIELD_NUMBER: _ClassVar[int]
    IN_USE_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    CREATED_FIELD_NUMBER: _ClassVar[int]
    LAST_USED_FIELD_NUMBER: _ClassVar[int]
    USAGE_COUNT_FIELD_NUMBER: _ClassVar[int]
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    id: str
    in_use: bool
    size_bytes: int
    created: Time
    last_used: Time
    usage_count: int
    description: str
    type: str
    def __init__(self, id: _Optional[str] = ..., in_use: _Optional[bool] = ..., size_bytes: _Optional[int] = ..., created: _Optional[_Union[Time, _Mapping]] = ..., last_used: _Optional[_Union[Time, _Mapping]] = ..., usage_count: _Optional[int] = ..., description: _Optional[str] = ..., type: _Optional[str] = ...) -> None: ...

class CacheRecords(_message.Message):
    __slots__ = ("records",)
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    records: _containers.RepeatedCompositeFieldContainer[CacheRecord]
    def __init__(self, records: _Optional[_Iterable[_Union[CacheRecord, _Mapping]]] = ...) -> None: ...

class Login(_message.Message):
    __slots__ = ("user", "secret")
    USER_FIELD_NUMBER: _ClassVar[int]
    SECRET_FIELD_NUMBER: _ClassVar[int]
    user: str
    secret: str
    def __init__(self, user: _Optional[str] = ..., secret: _Optional[str] = ...) -> None: ...

class Packet(_message.Message):
    __slots__ = ("type", "file", "index", "data")
    class Type(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        TYPE_FILE: _ClassVar[Packet.Type]
        TYPE_REQUEST: _ClassVar[Packet.Type]
        TYPE_DATA: _ClassVar[Packet.Type]
        TYPE_END: _ClassVar[Packet.Type]
        TYPE_ERROR: _ClassVar[Packet.Type]
    TYPE_FILE: Packet.Type
    TYPE_REQUEST: Packet.Type
    TYPE_DATA: Packet.Type
    TYPE_END: Packet.Type
    TYPE_ERROR: Packet.Type
    class File(_message.Message):
        __slots__ = ("path", "mode", "size", "modified_ns", "target", "attributes")
        class AttributesEntry(_message.Message):
            __slots__ = ("key", "value")
            KEY_FIELD_NUMBER: _ClassVar[int]
            VALUE_FIELD_NUMBER: _ClassVar[int]
            key: str
            value: bytes
            def __init__(self, key: _Optional[str] = ..., value: _Optional[bytes] = ...) -> None: ...
        PATH_FIELD_NUMBER: _ClassVar[int]
        MODE_FIELD_NUMBER: _ClassVar[int]
        SIZE_FIELD_NUMBER: _ClassVar[int]
        MODIFIED_NS_FIELD_NUMBER: _ClassVar[int]
        TARGET_FIELD_NUMBER: _ClassVar[int]
        ATTRIBUTES_FIELD_NUMBER: _ClassVar[int]
        path: bytes
        mode: int
        size: int
        modified_ns: int
        target: bytes
        attributes: _containers.ScalarMap[str, bytes]
        def __init__(self, path: _Optional[bytes] = ..., mode: _Optional[int] = ..., size: _Optional[int] = ..., modified_ns: _Optional[int] = ..., target: _Optional[bytes] = ..., attributes: _Optional[_Mapping[str, bytes]] = ...) -> None: ...
    TYPE_FIELD_NUMBER: _ClassVar[int]
    FILE_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    type: Packet.Type
    file: Packet.File
    index: int
    data: bytes
    def __init__(self, type: _Optional[_Union[Packet.Type, str]] = ..., file: _Optional[_Union[Packet.File, _Mapping]] = ..., index: _Optional[int] = ..., data: _Optional[bytes] = ...) -> None: ...
