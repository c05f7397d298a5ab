from covey.v1 import assignments_pb2 as _assignments_pb2
from covey.v1 import audit_pb2 as _audit_pb2
from covey.v1 import incoming_call_pb2 as _incoming_call_pb2
from covey.v1 import objects_pb2 as _objects_pb2
from covey.v1 import specs_pb2 as _specs_pb2
from covey.v1 import tables_pb2 as _tables_pb2
from covey.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class CheckInRequest(_message.Message):
    __slots__ = ("session_id",)
    SESSION_ID_FIELD_NUMBER: _ClassVar[int]
    session_id: str
    def __init__(self, session_id: _Optional[str] = ...) -> None: ...

class CheckInResponse(_message.Message):
    __slots__ = ("leader", "leader_id")
    LEADER_FIELD_NUMBER: _ClassVar[int]
    LEADER_ID_FIELD_NUMBER: _ClassVar[int]
    leader: str
    leader_id: str
    def __init__(self, leader: _Optional[str] = ..., leader_id: _Optional[str] = ...) -> None: ...

class FetchFileRequest(_message.Message):
    __slots__ = ("task_id", "file_id", "version", "offset", "length")
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    FILE_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    LENGTH_FIELD_NUMBER: _ClassVar[int]
    task_id: str
    file_id: str
    version: int
    offset: int
    length: int
    def __init__(self, task_id: _Optional[str] = ..., file_id: _Optional[str] = ..., version: _Optional[int] = ..., offset: _Optional[int] = ..., length: _Optional[int] = ...) -> None: ...

class FetchFileResponse(_message.Message):
    __slots__ = ("data", "templated", "name", "size", "digest")
    DATA_FIELD_NUMBER: _ClassVar[int]
    TEMPLATED_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SIZE_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    templated: bool
    name: str
    size: int
    digest: bytes
    def __init__(self, data: _Optional[bytes] = ..., templated: _Optional[bool] = ..., name: _Optional[str] = ..., size: _Optional[int] = ..., digest: _Optional[bytes] = ...) -> None: ...

class FetchRegistryLoginRequest(_message.Message):
    __slots__ = ("task_id",)
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    task_id: str
    def __init__(self, task_id: _Optional[str] = ...) -> None: ...

class FetchRegistryLoginResponse(_message.Message):
    __slots__ = ("auth",)
    AUTH_FIELD_NUMBER: _ClassVar[int]
    auth: _specs_pb2.RegistryAuth
    def __init__(self, auth: _Optional[_Union[_specs_pb2.RegistryAuth, _Mapping]] = ...) -> None: ...

class SignOffRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class SignOffResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class AgentMessage(_message.Message):
    __slots__ = ("register", "heartbeat", "status_report", "tables_applied", "description", "audit_answer", "volume_report")
    REGISTER_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_FIELD_NUMBER: _ClassVar[int]
    STATUS_REPORT_FIELD_NUMBER: _ClassVar[int]
    TABLES_APPLIED_FIELD_NUMBER: _ClassVar[int]
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    AUDIT_ANSWER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_REPORT_FIELD_NUMBER: _ClassVar[int]
    register: Register
    heartbeat: Heartbeat
    status_report: StatusReport
    tables_applied: TablesApplied
    description: _objects_pb2.NodeDescription
    audit_answer: AuditAnswer
    volume_report: _assignments_pb2.VolumeReport
    def __init__(self, register: _Optional[_Union[Register, _Mapping]] = ..., heartbeat: _Optional[_Union[Heartbeat, _Mapping]] = ..., status_report: _Optional[_Union[StatusReport, _Mapping]] = ..., tables_applied: _Optional[_Union[TablesApplied, _Mapping]] = ..., description: _Optional[_Union[_objects_pb2.NodeDescription, _Mapping]] = ..., audit_answer: _Optional[_Union[AuditAnswer, _Mapping]] = ..., volume_report: _Optional[_Union[_assignments_pb2.VolumeReport, _Mapping]] = ...) -> None: ...

class Register(_message.Message):
    __slots__ = ("description", "last_seen", "tables", "takes_batches", "certificates_digest", "takes_pieces")
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    LAST_SEEN_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    TAKES_BATCHES_FIELD_NUMBER: _ClassVar[int]
    CERTIFICATES_DIGEST_FIELD_NUMBER: _ClassVar[int]
    TAKES_PIECES_FIELD_NUMBER: _ClassVar[int]
    description: _objects_pb2.NodeDescription
    last_seen: _objects_pb2.ClusterVersion
    tables: _containers.RepeatedCompositeFieldContainer[TableVersion]
    takes_batches: bool
    certificates_digest: bytes
    takes_pieces: bool
    def __init__(self, description: _Optional[_Union[_objects_pb2.NodeDescription, _Mapping]] = ..., last_seen: _Optional[_Union[_objects_pb2.ClusterVersion, _Mapping]] = ..., tables: _Optional[_Iterable[_Union[TableVersion, _Mapping]]] = ..., takes_batches: _Optional[bool] = ..., certificates_digest: _Optional[bytes] = ..., takes_pieces: _Optional[bool] = ...) -> None: ...

class Heartbeat(_message.Message):
    __slots__ = ("sent_ns", "clock_offset_ns", "tables", "samples", "answers")
    SENT_NS_FIELD_NUMBER: _ClassVar[int]
    CLOCK_OFFSET_NS_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    SAMPLES_FIELD_NUMBER: _ClassVar[int]
    ANSWERS_FIELD_NUMBER: _ClassVar[int]
    sent_ns: int
    clock_offset_ns: int
    tables: _containers.RepeatedCompositeFieldContainer[TableVersion]
    samples: _containers.RepeatedCompositeFieldContainer[UsageSample]
    answers: _containers.RepeatedCompositeFieldContainer[RouteAnswers]
    def __init__(self, sent_ns: _Optional[int] = ..., clock_offset_ns: _Optional[int] = ..., tables: _Optional[_Iterable[_Union[TableVersion, _Mapping]]] = ..., samples: _Optional[_Iterable[_Union[UsageSample, _Mapping]]] = ..., answers: _Optional[_Iterable[_Union[RouteAnswers, _Mapping]]] = ...) -> None: ...

class RouteAnswers(_message.Message):
    __slots__ = ("service_name", "requests", "errors")
    SERVICE_NAME_FIELD_NUMBER: _ClassVar[int]
    REQUESTS_FIELD_NUMBER: _ClassVar[int]
    ERRORS_FIELD_NUMBER: _ClassVar[int]
    service_name: str
    requests: int
    errors: int
    def __init__(self, service_name: _Optional[str] = ..., requests: _Optional[int] = ..., errors: _Optional[int] = ...) -> None: ...

class UsageSample(_message.Message):
    __slots__ = ("task_id", "nano_cpus", "memory_bytes", "connections", "running_ms")
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    NANO_CPUS_FIELD_NUMBER: _ClassVar[int]
    MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    CONNECTIONS_FIELD_NUMBER: _ClassVar[int]
    RUNNING_MS_FIELD_NUMBER: _ClassVar[int]
    task_id: str
    nano_cpus: int
    memory_bytes: int
    connections: int
    running_ms: int
    def __init__(self, task_id: _Optional[str] = ..., nano_cpus: _Optional[int] = ..., memory_bytes: _Optional[int] = ..., connections: _Optional[int] = ..., running_ms: _Optional[int] = ...) -> None: ...

class StatusReport(_message.Message):
    __slots__ = ("sequence", "reports")
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    REPORTS_FIELD_NUMBER: _ClassVar[int]
    sequence: int
    reports: _containers.RepeatedCompositeFieldContainer[_assignments_pb2.TaskReport]
    def __init__(self, sequence: _Optional[int] = ..., reports: _Optional[_Iterable[_Union[_assignments_pb2.TaskReport, _Mapping]]] = ...) -> None: ...

class TablesApplied(_message.Message):
    __slots__ = ("tables",)
    TABLES_FIELD_NUMBER: _ClassVar[int]
    tables: _containers.RepeatedCompositeFieldContainer[TableVersion]
    def __init__(self, tables: _Optional[_Iterable[_Union[TableVersion, _Mapping]]] = ...) -> None: ...

class TableVersion(_message.Message):
    __slots__ = ("network_id", "version", "digest")
    NETWORK_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    network_id: str
    version: _objects_pb2.ClusterVersion
    digest: bytes
    def __init__(self, network_id: _Optional[str] = ..., version: _Optional[_Union[_objects_pb2.ClusterVersion, _Mapping]] = ..., digest: _Optional[bytes] = ...) -> None: ...

class ManagerMessage(_message.Message):
    __slots__ = ("session_started", "status_acknowledged", "assignments", "table", "table_delta", "log_subscription", "redirect", "alive", "membership", "withdrawn", "audit_question", "incoming_call", "named_volumes", "kept_volumes", "clone_refused", "batch", "pace", "proxy_certificates", "piece")
    SESSION_STARTED_FIELD_NUMBER: _ClassVar[int]
    STATUS_ACKNOWLEDGED_FIELD_NUMBER: _ClassVar[int]
    ASSIGNMENTS_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    TABLE_DELTA_FIELD_NUMBER: _ClassVar[int]
    LOG_SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    REDIRECT_FIELD_NUMBER: _ClassVar[int]
    ALIVE_FIELD_NUMBER: _ClassVar[int]
    MEMBERSHIP_FIELD_NUMBER: _ClassVar[int]
    WITHDRAWN_FIELD_NUMBER: _ClassVar[int]
    AUDIT_QUESTION_FIELD_NUMBER: _ClassVar[int]
    INCOMING_CALL_FIELD_NUMBER: _ClassVar[int]
    NAMED_VOLUMES_FIELD_NUMBER: _ClassVar[int]
    KEPT_VOLUMES_FIELD_NUMBER: _ClassVar[int]
    CLONE_REFUSED_FIELD_NUMBER: _ClassVar[int]
    BATCH_FIELD_NUMBER: _ClassVar[int]
    PACE_FIELD_NUMBER: _ClassVar[int]
    PROXY_CERTIFICATES_FIELD_NUMBER: _ClassVar[int]
    PIECE_FIELD_NUMBER: _ClassVar[int]
    session_started: SessionStarted
    status_acknowledged: StatusAcknowledged
    assignments: _assignments_pb2.Assignments
    table: _tables_pb2.NetworkTable
    table_delta: _tables_pb2.NetworkTableDelta
    log_subscription: LogSubscription
    redirect: Redirect
    alive: Alive
    membership: Membership
    withdrawn: Withdrawn
    audit_question: AuditQuestion
    incoming_call: _incoming_call_pb2.IncomingCall
    named_volumes: _assignments_pb2.NamedVolumes
    kept_volumes: _assignments_pb2.KeptVolumes
    clone_refused: CloneRefused
    batch: Batch
    pace: Pace
    proxy_certificates: _assignments_pb2.ProxyCertificates
    piece: Piece
    def __init__(self, session_started: _Optional[_Union[SessionStarted, _Mapping]] = ..., status_acknowledged: _Optional[_Union[StatusAcknowledged, _Mapping]] = ..., assignments: _Optional[_Union[_assignments_pb2.Assignments, _Mapping]] = ..., table: _Optional[_Union[_tables_pb2.NetworkTable, _Mapping]] = ..., table_delta: _Optional[_Union[_tables_pb2.NetworkTableDelta, _Mapping]] = ..., log_subscription: _Optional[_Union[LogSubscription, _Mapping]] = ..., redirect: _Optional[_Union[Redirect, _Mapping]] = ..., alive: _Optional[_Union[Alive, _Mapping]] = ..., membership: _Optional[_Union[Membership, _Mapping]] = ..., withdrawn: _Optional[_Union[Withdrawn, _Mapping]] = ..., audit_question: _Optional[_Union[AuditQuestion, _Mapping]] = ..., incoming_call: _Optional[_Union[_incoming_call_pb2.IncomingCall, _Mapping]] = ..., named_volumes: _Optional[_Union[_assignments_pb2.NamedVolumes, _Mapping]] = ..., kept_volumes: _Optional[_Union[_assignments_pb2.KeptVolumes, _Mapping]] = ..., clone_refused: _Optional[_Union[CloneRefused, _Mapping]] = ..., batch: _Optional[_Union[Batch, _Mapping]] = ..., pace: _Optional[_Union[Pace, _Mapping]] = ..., proxy_certificates: _Optional[_Union[_assignments_pb2.ProxyCertificates, _Mapping]] = ..., piece: _Optional[_Union[Piece, _Mapping]] = ...) -> None: ...

class Batch(_message.Message):
    __slots__ = ("messages",)
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    messages: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, messages: _Optional[_Iterable[bytes]] = ...) -> None: ...

class Piece(_message.Message):
    __slots__ = ("data", "last")
    DATA_FIELD_NUMBER: _ClassVar[int]
    LAST_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    last: bool
    def __init__(self, data: _Optional[bytes] = ..., last: _Optional[bool] = ...) -> None: ...

class Pace(_message.Message):
    __slots__ = ("heartbeat_period_ms", "reconnect_spread_ms")
    HEARTBEAT_PERIOD_MS_FIELD_NUMBER: _ClassVar[int]
    RECONNECT_SPREAD_MS_FIELD_NUMBER: _ClassVar[int]
    heartbeat_period_ms: int
    reconnect_spread_ms: int
    def __init__(self, heartbeat_period_ms: _Optional[int] = ..., reconnect_spread_ms: _Optional[int] = ...) -> None: ...

class CloneRefused(_message.Message):
    __slots__ = ("reason",)
    REASON_FIELD_NUMBER: _ClassVar[int]
    reason: str
    def __init__(self, reason: _Optional[str] = ...) -> None: ...

class Redirect(_message.Message):
    __slots__ = ("leader", "managers")
    LEADER_FIELD_NUMBER: _ClassVar[int]
    MANAGERS_FIELD_NUMBER: _ClassVar[int]
    leader: str
    managers: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, leader: _Optional[str] = ..., managers: _Optional[_Iterable[str]] = ...) -> None: ...

class Alive(_message.Message):
    __slots__ = ("heartbeat_sent_ns", "now_ns", "common_offset_ns")
    HEARTBEAT_SENT_NS_FIELD_NUMBER: _ClassVar[int]
    NOW_NS_FIELD_NUMBER: _ClassVar[int]
    COMMON_OFFSET_NS_FIELD_NUMBER: _ClassVar[int]
    heartbeat_sent_ns: int
    now_ns: int
    common_offset_ns: int
    def __init__(self, heartbeat_sent_ns: _Optional[int] = ..., now_ns: _Optional[int] = ..., common_offset_ns: _Optional[int] = ...) -> None: ...

class Membership(_message.Message):
    __slots__ = ("role", "managers", "trust")
    ROLE_FIELD_NUMBER: _ClassVar[int]
    MANAGERS_FIELD_NUMBER: _ClassVar[int]
    TRUST_FIELD_NUMBER: _ClassVar[int]
    role: _types_pb2.NodeRole
    managers: _containers.RepeatedScalarFieldContainer[str]
    trust: _objects_pb2.NodeTrust
    def __init__(self, role: _Optional[_Union[_types_pb2.NodeRole, str]] = ..., managers: _Optional[_Iterable[str]] = ..., trust: _Optional[_Union[_objects_pb2.NodeTrust, _Mapping]] = ...) -> None: ...

class Withdrawn(_message.Message):
    __slots__ = ("task_ids",)
    TASK_IDS_FIELD_NUMBER: _ClassVar[int]
    task_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, task_ids: _Optional[_Iterable[str]] = ...) -> None: ...

class SessionStarted(_message.Message):
    __slots__ = ("session_id", "heartbeat_period_ms", "version", "managers", "vxlan_port", "takes_volumes", "feature_level")
    SESSION_ID_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_PERIOD_MS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    MANAGERS_FIELD_NUMBER: _ClassVar[int]
    VXLAN_PORT_FIELD_NUMBER: _ClassVar[int]
    TAKES_VOLUMES_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    session_id: str
    heartbeat_period_ms: int
    version: _objects_pb2.ClusterVersion
    managers: _containers.RepeatedScalarFieldContainer[str]
    vxlan_port: int
    takes_volumes: bool
    feature_level: int
    def __init__(self, session_id: _Optional[str] = ..., heartbeat_period_ms: _Optional[int] = ..., version: _Optional[_Union[_objects_pb2.ClusterVersion, _Mapping]] = ..., managers: _Optional[_Iterable[str]] = ..., vxlan_port: _Optional[int] = ..., takes_volumes: _Optional[bool] = ..., feature_level: _Optional[int] = ...) -> None: ...

class StatusAcknowledged(_message.Message):
    __slots__ = ("sequence",)
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    sequence: int
    def __init__(self, sequence: _Optional[int] = ...) -> None: ...

class LogSubscription(_message.Message):
    __slots__ = ("subscription_id", "task_ids", "options", "cancel", "cursors")
    class CursorsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: bytes
        def __init__(self, key: _Optional[str] = ..., value: _Optional[bytes] = ...) -> None: ...
    SUBSCRIPTION_ID_FIELD_NUMBER: _ClassVar[int]
    TASK_IDS_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    CANCEL_FIELD_NUMBER: _ClassVar[int]
    CURSORS_FIELD_NUMBER: _ClassVar[int]
    subscription_id: str
    task_ids: _containers.RepeatedScalarFieldContainer[str]
    options: LogOptions
    cancel: bool
    cursors: _containers.ScalarMap[str, bytes]
    def __init__(self, subscription_id: _Optional[str] = ..., task_ids: _Optional[_Iterable[str]] = ..., options: _Optional[_Union[LogOptions, _Mapping]] = ..., cancel: _Optional[bool] = ..., cursors: _Optional[_Mapping[str, bytes]] = ...) -> None: ...

class LogOptions(_message.Message):
    __slots__ = ("follow", "tail", "since_ns", "no_stdout", "no_stderr")
    FOLLOW_FIELD_NUMBER: _ClassVar[int]
    TAIL_FIELD_NUMBER: _ClassVar[int]
    SINCE_NS_FIELD_NUMBER: _ClassVar[int]
    NO_STDOUT_FIELD_NUMBER: _ClassVar[int]
    NO_STDERR_FIELD_NUMBER: _ClassVar[int]
    follow: bool
    tail: int
    since_ns: int
    no_stdout: bool
    no_stderr: bool
    def __init__(self, follow: _Optional[bool] = ..., tail: _Optional[int] = ..., since_ns: _Optional[int] = ..., no_stdout: _Optional[bool] = ..., no_stderr: _Optional[bool] = ...) -> None: ...

class AuditQuestion(_message.Message):
    __slots__ = ("audit_id", "repair", "file_bytes")
    AUDIT_ID_FIELD_NUMBER: _ClassVar[int]
    REPAIR_FIELD_NUMBER: _ClassVar[int]
    FILE_BYTES_FIELD_NUMBER: _ClassVar[int]
    audit_id: str
    repair: bool
    file_bytes: int
    def __init__(self, audit_id: _Optional[str] = ..., repair: _Optional[bool] = ..., file_bytes: _Optional[int] = ...) -> None: ...

class AuditAnswer(_message.Message):
    __slots__ = ("audit_id", "report", "refusal", "files")
    AUDIT_ID_FIELD_NUMBER: _ClassVar[int]
    REPORT_FIELD_NUMBER: _ClassVar[int]
    REFUSAL_FIELD_NUMBER: _ClassVar[int]
    FILES_FIELD_NUMBER: _ClassVar[int]
    audit_id: str
    report: _audit_pb2.AuditReport
    refusal: str
    files: _containers.RepeatedCompositeFieldContainer[_audit_pb2.HostFile]
    def __init__(self, audit_id: _Optional[str] = ..., report: _Optional[_Union[_audit_pb2.AuditReport, _Mapping]] = ..., refusal: _Optional[str] = ..., files: _Optional[_Iterable[_Union[_audit_pb2.HostFile, _Mapping]]] = ...) -> None: ...
