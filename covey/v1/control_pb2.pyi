from covey.v1 import assignments_pb2 as _assignments_pb2
from covey.v1 import audit_pb2 as _audit_pb2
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

class Reachability(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    REACHABILITY_UNKNOWN: _ClassVar[Reachability]
    REACHABILITY_UNREACHABLE: _ClassVar[Reachability]
    REACHABILITY_REACHABLE: _ClassVar[Reachability]

class PlanAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    PLAN_ACTION_CREATE: _ClassVar[PlanAction]
    PLAN_ACTION_STOP: _ClassVar[PlanAction]
    PLAN_ACTION_KEEP: _ClassVar[PlanAction]
    PLAN_ACTION_WAIT: _ClassVar[PlanAction]

class ResolveImages(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    RESOLVE_IMAGES_ALWAYS: _ClassVar[ResolveImages]
    RESOLVE_IMAGES_CHANGED: _ClassVar[ResolveImages]
    RESOLVE_IMAGES_NEVER: _ClassVar[ResolveImages]

class StackAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    STACK_ACTION_KEEP: _ClassVar[StackAction]
    STACK_ACTION_CREATE: _ClassVar[StackAction]
    STACK_ACTION_UPDATE: _ClassVar[StackAction]
    STACK_ACTION_REMOVE: _ClassVar[StackAction]
REACHABILITY_UNKNOWN: Reachability
REACHABILITY_UNREACHABLE: Reachability
REACHABILITY_REACHABLE: Reachability
PLAN_ACTION_CREATE: PlanAction
PLAN_ACTION_STOP: PlanAction
PLAN_ACTION_KEEP: PlanAction
PLAN_ACTION_WAIT: PlanAction
RESOLVE_IMAGES_ALWAYS: ResolveImages
RESOLVE_IMAGES_CHANGED: ResolveImages
RESOLVE_IMAGES_NEVER: ResolveImages
STACK_ACTION_KEEP: StackAction
STACK_ACTION_CREATE: StackAction
STACK_ACTION_UPDATE: StackAction
STACK_ACTION_REMOVE: StackAction

class GetClusterRequest(_message.Message):
    __slots__ = ("brief",)
    BRIEF_FIELD_NUMBER: _ClassVar[int]
    brief: bool
    def __init__(self, brief: _Optional[bool] = ...) -> None: ...

class GetClusterResponse(_message.Message):
    __slots__ = ("cluster", "position")
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    cluster: _objects_pb2.Cluster
    position: str
    def __init__(self, cluster: _Optional[_Union[_objects_pb2.Cluster, _Mapping]] = ..., position: _Optional[str] = ...) -> None: ...

class UpdateClusterRequest(_message.Message):
    __slots__ = ("version", "spec")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    version: int
    spec: _specs_pb2.ClusterSpec
    def __init__(self, version: _Optional[int] = ..., spec: _Optional[_Union[_specs_pb2.ClusterSpec, _Mapping]] = ...) -> None: ...

class UpdateClusterResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetUnlockKeyRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetUnlockKeyResponse(_message.Message):
    __slots__ = ("key", "applied")
    KEY_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    key: str
    applied: bool
    def __init__(self, key: _Optional[str] = ..., applied: _Optional[bool] = ...) -> None: ...

class RotateUnlockKeyRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RotateUnlockKeyResponse(_message.Message):
    __slots__ = ("key",)
    KEY_FIELD_NUMBER: _ClassVar[int]
    key: str
    def __init__(self, key: _Optional[str] = ...) -> None: ...

class ConfirmUnlockKeyRequest(_message.Message):
    __slots__ = ("key",)
    KEY_FIELD_NUMBER: _ClassVar[int]
    key: str
    def __init__(self, key: _Optional[str] = ...) -> None: ...

class ConfirmUnlockKeyResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class AcceptLossRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class AcceptLossResponse(_message.Message):
    __slots__ = ("nodes",)
    NODES_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, nodes: _Optional[_Iterable[str]] = ...) -> None: ...

class ResumeClusterRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ResumeClusterResponse(_message.Message):
    __slots__ = ("resumed",)
    RESUMED_FIELD_NUMBER: _ClassVar[int]
    resumed: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, resumed: _Optional[_Iterable[str]] = ...) -> None: ...

class TestNotificationsRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class TestNotificationsResponse(_message.Message):
    __slots__ = ("results",)
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    results: _containers.RepeatedCompositeFieldContainer[NotificationResult]
    def __init__(self, results: _Optional[_Iterable[_Union[NotificationResult, _Mapping]]] = ...) -> None: ...

class NotificationResult(_message.Message):
    __slots__ = ("receiver", "error")
    RECEIVER_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    receiver: str
    error: str
    def __init__(self, receiver: _Optional[str] = ..., error: _Optional[str] = ...) -> None: ...

class RebalanceRequest(_message.Message):
    __slots__ = ("plan",)
    PLAN_FIELD_NUMBER: _ClassVar[int]
    plan: bool
    def __init__(self, plan: _Optional[bool] = ...) -> None: ...

class RebalanceResponse(_message.Message):
    __slots__ = ("run",)
    RUN_FIELD_NUMBER: _ClassVar[int]
    run: _objects_pb2.RebalanceRun
    def __init__(self, run: _Optional[_Union[_objects_pb2.RebalanceRun, _Mapping]] = ...) -> None: ...

class GetJoinTokenRequest(_message.Message):
    __slots__ = ("role", "rotate")
    ROLE_FIELD_NUMBER: _ClassVar[int]
    ROTATE_FIELD_NUMBER: _ClassVar[int]
    role: _types_pb2.NodeRole
    rotate: bool
    def __init__(self, role: _Optional[_Union[_types_pb2.NodeRole, str]] = ..., rotate: _Optional[bool] = ...) -> None: ...

class GetJoinTokenResponse(_message.Message):
    __slots__ = ("token",)
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    token: str
    def __init__(self, token: _Optional[str] = ...) -> None: ...

class RotateRootRequest(_message.Message):
    __slots__ = ("certificate_pem", "key_pem", "revoke_clients", "version", "spec", "force_rotate")
    CERTIFICATE_PEM_FIELD_NUMBER: _ClassVar[int]
    KEY_PEM_FIELD_NUMBER: _ClassVar[int]
    REVOKE_CLIENTS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    FORCE_ROTATE_FIELD_NUMBER: _ClassVar[int]
    certificate_pem: str
    key_pem: str
    revoke_clients: bool
    version: int
    spec: _specs_pb2.ClusterSpec
    force_rotate: int
    def __init__(self, certificate_pem: _Optional[str] = ..., key_pem: _Optional[str] = ..., revoke_clients: _Optional[bool] = ..., version: _Optional[int] = ..., spec: _Optional[_Union[_specs_pb2.ClusterSpec, _Mapping]] = ..., force_rotate: _Optional[int] = ...) -> None: ...

class RotateRootResponse(_message.Message):
    __slots__ = ("digest",)
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    digest: str
    def __init__(self, digest: _Optional[str] = ...) -> None: ...

class IssueClientCertificateRequest(_message.Message):
    __slots__ = ("name", "signing_request_pem", "lifetime_ns")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SIGNING_REQUEST_PEM_FIELD_NUMBER: _ClassVar[int]
    LIFETIME_NS_FIELD_NUMBER: _ClassVar[int]
    name: str
    signing_request_pem: str
    lifetime_ns: int
    def __init__(self, name: _Optional[str] = ..., signing_request_pem: _Optional[str] = ..., lifetime_ns: _Optional[int] = ...) -> None: ...

class IssueClientCertificateResponse(_message.Message):
    __slots__ = ("certificate_pem", "root_certificate_pem")
    CERTIFICATE_PEM_FIELD_NUMBER: _ClassVar[int]
    ROOT_CERTIFICATE_PEM_FIELD_NUMBER: _ClassVar[int]
    certificate_pem: str
    root_certificate_pem: str
    def __init__(self, certificate_pem: _Optional[str] = ..., root_certificate_pem: _Optional[str] = ...) -> None: ...

class IssueViewerCertificateRequest(_message.Message):
    __slots__ = ("certificate",)
    CERTIFICATE_FIELD_NUMBER: _ClassVar[int]
    certificate: IssueClientCertificateRequest
    def __init__(self, certificate: _Optional[_Union[IssueClientCertificateRequest, _Mapping]] = ...) -> None: ...

class IssueViewerCertificateResponse(_message.Message):
    __slots__ = ("certificate",)
    CERTIFICATE_FIELD_NUMBER: _ClassVar[int]
    certificate: IssueClientCertificateResponse
    def __init__(self, certificate: _Optional[_Union[IssueClientCertificateResponse, _Mapping]] = ...) -> None: ...

class IssuePipelineCertificateRequest(_message.Message):
    __slots__ = ("certificate", "stack")
    CERTIFICATE_FIELD_NUMBER: _ClassVar[int]
    STACK_FIELD_NUMBER: _ClassVar[int]
    certificate: IssueClientCertificateRequest
    stack: str
    def __init__(self, certificate: _Optional[_Union[IssueClientCertificateRequest, _Mapping]] = ..., stack: _Optional[str] = ...) -> None: ...

class IssuePipelineCertificateResponse(_message.Message):
    __slots__ = ("certificate",)
    CERTIFICATE_FIELD_NUMBER: _ClassVar[int]
    certificate: IssueClientCertificateResponse
    def __init__(self, certificate: _Optional[_Union[IssueClientCertificateResponse, _Mapping]] = ...) -> None: ...

class RevokeClientCertificateRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class RevokeClientCertificateResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class LogInToRegistryRequest(_message.Message):
    __slots__ = ("registry", "auth")
    REGISTRY_FIELD_NUMBER: _ClassVar[int]
    AUTH_FIELD_NUMBER: _ClassVar[int]
    registry: str
    auth: _specs_pb2.RegistryAuth
    def __init__(self, registry: _Optional[str] = ..., auth: _Optional[_Union[_specs_pb2.RegistryAuth, _Mapping]] = ...) -> None: ...

class LogInToRegistryResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class LogOutOfRegistryRequest(_message.Message):
    __slots__ = ("registry",)
    REGISTRY_FIELD_NUMBER: _ClassVar[int]
    registry: str
    def __init__(self, registry: _Optional[str] = ...) -> None: ...

class LogOutOfRegistryResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class IssueServerCertificateRequest(_message.Message):
    __slots__ = ("signing_request_pem", "names")
    SIGNING_REQUEST_PEM_FIELD_NUMBER: _ClassVar[int]
    NAMES_FIELD_NUMBER: _ClassVar[int]
    signing_request_pem: str
    names: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, signing_request_pem: _Optional[str] = ..., names: _Optional[_Iterable[str]] = ...) -> None: ...

class IssueServerCertificateResponse(_message.Message):
    __slots__ = ("certificate_pem", "root_certificate_pem")
    CERTIFICATE_PEM_FIELD_NUMBER: _ClassVar[int]
    ROOT_CERTIFICATE_PEM_FIELD_NUMBER: _ClassVar[int]
    certificate_pem: str
    root_certificate_pem: str
    def __init__(self, certificate_pem: _Optional[str] = ..., root_certificate_pem: _Optional[str] = ...) -> None: ...

class GetClusterStatusRequest(_message.Message):
    __slots__ = ("local", "problems")
    LOCAL_FIELD_NUMBER: _ClassVar[int]
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    local: bool
    problems: bool
    def __init__(self, local: _Optional[bool] = ..., problems: _Optional[bool] = ...) -> None: ...

class GetClusterStatusResponse(_message.Message):
    __slots__ = ("managers", "answered_by", "has_quorum", "term", "applied_index", "leader_silent_ms", "epoch", "store", "advice", "audit", "feature_level", "notes", "warnings", "problems", "more_problems", "lacks_apprise")
    MANAGERS_FIELD_NUMBER: _ClassVar[int]
    ANSWERED_BY_FIELD_NUMBER: _ClassVar[int]
    HAS_QUORUM_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    LEADER_SILENT_MS_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    STORE_FIELD_NUMBER: _ClassVar[int]
    ADVICE_FIELD_NUMBER: _ClassVar[int]
    AUDIT_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    MORE_PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    LACKS_APPRISE_FIELD_NUMBER: _ClassVar[int]
    managers: _containers.RepeatedCompositeFieldContainer[ManagerStatus]
    answered_by: str
    has_quorum: bool
    term: int
    applied_index: int
    leader_silent_ms: int
    epoch: int
    store: str
    advice: _containers.RepeatedScalarFieldContainer[str]
    audit: _objects_pb2.AuditSummary
    feature_level: int
    notes: _containers.RepeatedScalarFieldContainer[str]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    problems: _containers.RepeatedCompositeFieldContainer[ClusterProblem]
    more_problems: int
    lacks_apprise: bool
    def __init__(self, managers: _Optional[_Iterable[_Union[ManagerStatus, _Mapping]]] = ..., answered_by: _Optional[str] = ..., has_quorum: _Optional[bool] = ..., term: _Optional[int] = ..., applied_index: _Optional[int] = ..., leader_silent_ms: _Optional[int] = ..., epoch: _Optional[int] = ..., store: _Optional[str] = ..., advice: _Optional[_Iterable[str]] = ..., audit: _Optional[_Union[_objects_pb2.AuditSummary, _Mapping]] = ..., feature_level: _Optional[int] = ..., notes: _Optional[_Iterable[str]] = ..., warnings: _Optional[_Iterable[str]] = ..., problems: _Optional[_Iterable[_Union[ClusterProblem, _Mapping]]] = ..., more_problems: _Optional[int] = ..., lacks_apprise: _Optional[bool] = ...) -> None: ...

class ClusterProblem(_message.Message):
    __slots__ = ("key", "kind", "severity", "title", "cause", "remedy", "detail", "began_at_ns", "caused_by", "service", "network", "node_id", "task_id")
    KEY_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    SEVERITY_FIELD_NUMBER: _ClassVar[int]
    TITLE_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    REMEDY_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    BEGAN_AT_NS_FIELD_NUMBER: _ClassVar[int]
    CAUSED_BY_FIELD_NUMBER: _ClassVar[int]
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    NETWORK_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    key: str
    kind: str
    severity: str
    title: str
    cause: str
    remedy: str
    detail: str
    began_at_ns: int
    caused_by: str
    service: str
    network: str
    node_id: str
    task_id: str
    def __init__(self, key: _Optional[str] = ..., kind: _Optional[str] = ..., severity: _Optional[str] = ..., title: _Optional[str] = ..., cause: _Optional[str] = ..., remedy: _Optional[str] = ..., detail: _Optional[str] = ..., began_at_ns: _Optional[int] = ..., caused_by: _Optional[str] = ..., service: _Optional[str] = ..., network: _Optional[str] = ..., node_id: _Optional[str] = ..., task_id: _Optional[str] = ...) -> None: ...

class ManagerStatus(_message.Message):
    __slots__ = ("node_id", "hostname", "address", "leader", "voter", "reachability", "behind_entries", "raft_id", "silent_ms", "departs", "round_trip_us", "election_timeout_ms")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    HOSTNAME_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    VOTER_FIELD_NUMBER: _ClassVar[int]
    REACHABILITY_FIELD_NUMBER: _ClassVar[int]
    BEHIND_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    RAFT_ID_FIELD_NUMBER: _ClassVar[int]
    SILENT_MS_FIELD_NUMBER: _ClassVar[int]
    DEPARTS_FIELD_NUMBER: _ClassVar[int]
    ROUND_TRIP_US_FIELD_NUMBER: _ClassVar[int]
    ELECTION_TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    node_id: str
    hostname: str
    address: str
    leader: bool
    voter: bool
    reachability: Reachability
    behind_entries: int
    raft_id: int
    silent_ms: int
    departs: bool
    round_trip_us: int
    election_timeout_ms: int
    def __init__(self, node_id: _Optional[str] = ..., hostname: _Optional[str] = ..., address: _Optional[str] = ..., leader: _Optional[bool] = ..., voter: _Optional[bool] = ..., reachability: _Optional[_Union[Reachability, str]] = ..., behind_entries: _Optional[int] = ..., raft_id: _Optional[int] = ..., silent_ms: _Optional[int] = ..., departs: _Optional[bool] = ..., round_trip_us: _Optional[int] = ..., election_timeout_ms: _Optional[int] = ...) -> None: ...

class BackupRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class BackupResponse(_message.Message):
    __slots__ = ("data",)
    DATA_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    def __init__(self, data: _Optional[bytes] = ...) -> None: ...

class ListNodesRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListNodesResponse(_message.Message):
    __slots__ = ("nodes",)
    NODES_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Node]
    def __init__(self, nodes: _Optional[_Iterable[_Union[_objects_pb2.Node, _Mapping]]] = ...) -> None: ...

class ReadVolumesRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class ReadVolumesResponse(_message.Message):
    __slots__ = ("volumes", "bindings")
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    BINDINGS_FIELD_NUMBER: _ClassVar[int]
    volumes: _containers.RepeatedCompositeFieldContainer[_objects_pb2.StoredVolume]
    bindings: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Binding]
    def __init__(self, volumes: _Optional[_Iterable[_Union[_objects_pb2.StoredVolume, _Mapping]]] = ..., bindings: _Optional[_Iterable[_Union[_objects_pb2.Binding, _Mapping]]] = ...) -> None: ...

class ListVolumeLocationsRequest(_message.Message):
    __slots__ = ("name", "node_id")
    NAME_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    name: str
    node_id: str
    def __init__(self, name: _Optional[str] = ..., node_id: _Optional[str] = ...) -> None: ...

class ListVolumeLocationsResponse(_message.Message):
    __slots__ = ("locations",)
    LOCATIONS_FIELD_NUMBER: _ClassVar[int]
    locations: _containers.RepeatedCompositeFieldContainer[_objects_pb2.VolumeLocation]
    def __init__(self, locations: _Optional[_Iterable[_Union[_objects_pb2.VolumeLocation, _Mapping]]] = ...) -> None: ...

class ListStandbysRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListStandbysResponse(_message.Message):
    __slots__ = ("standbys",)
    STANDBYS_FIELD_NUMBER: _ClassVar[int]
    standbys: _containers.RepeatedCompositeFieldContainer[StandbyStatus]
    def __init__(self, standbys: _Optional[_Iterable[_Union[StandbyStatus, _Mapping]]] = ...) -> None: ...

class StandbyStatus(_message.Message):
    __slots__ = ("volume", "source_node_id", "node_id", "services", "interval_ns", "snapshot_id", "equal_at_ns", "lag_ns", "is_late", "fault", "no_room", "no_other_node", "mark")
    VOLUME_FIELD_NUMBER: _ClassVar[int]
    SOURCE_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    INTERVAL_NS_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_ID_FIELD_NUMBER: _ClassVar[int]
    EQUAL_AT_NS_FIELD_NUMBER: _ClassVar[int]
    LAG_NS_FIELD_NUMBER: _ClassVar[int]
    IS_LATE_FIELD_NUMBER: _ClassVar[int]
    FAULT_FIELD_NUMBER: _ClassVar[int]
    NO_ROOM_FIELD_NUMBER: _ClassVar[int]
    NO_OTHER_NODE_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    volume: str
    source_node_id: str
    node_id: str
    services: _containers.RepeatedScalarFieldContainer[str]
    interval_ns: int
    snapshot_id: str
    equal_at_ns: int
    lag_ns: int
    is_late: bool
    fault: str
    no_room: str
    no_other_node: str
    mark: _objects_pb2.VolumeMark
    def __init__(self, volume: _Optional[str] = ..., source_node_id: _Optional[str] = ..., node_id: _Optional[str] = ..., services: _Optional[_Iterable[str]] = ..., interval_ns: _Optional[int] = ..., snapshot_id: _Optional[str] = ..., equal_at_ns: _Optional[int] = ..., lag_ns: _Optional[int] = ..., is_late: _Optional[bool] = ..., fault: _Optional[str] = ..., no_room: _Optional[str] = ..., no_other_node: _Optional[str] = ..., mark: _Optional[_Union[_objects_pb2.VolumeMark, _Mapping]] = ...) -> None: ...

class MoveStandbysRequest(_message.Message):
    __slots__ = ("node_id",)
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    node_id: str
    def __init__(self, node_id: _Optional[str] = ...) -> None: ...

class MoveStandbysResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListKnownCopiesRequest(_message.Message):
    __slots__ = ("volumes",)
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    volumes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, volumes: _Optional[_Iterable[str]] = ...) -> None: ...

class ListKnownCopiesResponse(_message.Message):
    __slots__ = ("copies",)
    COPIES_FIELD_NUMBER: _ClassVar[int]
    copies: _containers.RepeatedCompositeFieldContainer[KnownCopy]
    def __init__(self, copies: _Optional[_Iterable[_Union[KnownCopy, _Mapping]]] = ...) -> None: ...

class KnownCopy(_message.Message):
    __slots__ = ("id", "volume", "kind", "place", "node_id", "at_ns", "before_ns", "obstacle", "command", "owner_id", "is_live", "is_removed", "is_doubtful", "is_pinned", "also_takes", "advice", "mark", "history_id", "epoch", "is_covered", "has_own_writes")
    ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    PLACE_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    AT_NS_FIELD_NUMBER: _ClassVar[int]
    BEFORE_NS_FIELD_NUMBER: _ClassVar[int]
    OBSTACLE_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    OWNER_ID_FIELD_NUMBER: _ClassVar[int]
    IS_LIVE_FIELD_NUMBER: _ClassVar[int]
    IS_REMOVED_FIELD_NUMBER: _ClassVar[int]
    IS_DOUBTFUL_FIELD_NUMBER: _ClassVar[int]
    IS_PINNED_FIELD_NUMBER: _ClassVar[int]
    ALSO_TAKES_FIELD_NUMBER: _ClassVar[int]
    ADVICE_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    HISTORY_ID_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    IS_COVERED_FIELD_NUMBER: _ClassVar[int]
    HAS_OWN_WRITES_FIELD_NUMBER: _ClassVar[int]
    id: str
    volume: str
    kind: str
    place: str
    node_id: str
    at_ns: int
    before_ns: int
    obstacle: str
    command: str
    owner_id: str
    is_live: bool
    is_removed: bool
    is_doubtful: bool
    is_pinned: bool
    also_takes: _containers.RepeatedScalarFieldContainer[str]
    advice: _objects_pb2.Advice
    mark: _objects_pb2.VolumeMark
    history_id: str
    epoch: int
    is_covered: bool
    has_own_writes: bool
    def __init__(self, id: _Optional[str] = ..., volume: _Optional[str] = ..., kind: _Optional[str] = ..., place: _Optional[str] = ..., node_id: _Optional[str] = ..., at_ns: _Optional[int] = ..., before_ns: _Optional[int] = ..., obstacle: _Optional[str] = ..., command: _Optional[str] = ..., owner_id: _Optional[str] = ..., is_live: _Optional[bool] = ..., is_removed: _Optional[bool] = ..., is_doubtful: _Optional[bool] = ..., is_pinned: _Optional[bool] = ..., also_takes: _Optional[_Iterable[str]] = ..., advice: _Optional[_Union[_objects_pb2.Advice, _Mapping]] = ..., mark: _Optional[_Union[_objects_pb2.VolumeMark, _Mapping]] = ..., history_id: _Optional[str] = ..., epoch: _Optional[int] = ..., is_covered: _Optional[bool] = ..., has_own_writes: _Optional[bool] = ...) -> None: ...

class PlannedMove(_message.Message):
    __slots__ = ("id", "from_node_id", "to_node_id", "volumes", "service_ids", "standby_volumes", "leaves_node", "equal_at_ns", "marks", "is_chosen")
    ID_FIELD_NUMBER: _ClassVar[int]
    FROM_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    TO_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    SERVICE_IDS_FIELD_NUMBER: _ClassVar[int]
    STANDBY_VOLUMES_FIELD_NUMBER: _ClassVar[int]
    LEAVES_NODE_FIELD_NUMBER: _ClassVar[int]
    EQUAL_AT_NS_FIELD_NUMBER: _ClassVar[int]
    MARKS_FIELD_NUMBER: _ClassVar[int]
    IS_CHOSEN_FIELD_NUMBER: _ClassVar[int]
    id: str
    from_node_id: str
    to_node_id: str
    volumes: _containers.RepeatedScalarFieldContainer[str]
    service_ids: _containers.RepeatedScalarFieldContainer[str]
    standby_volumes: _containers.RepeatedScalarFieldContainer[str]
    leaves_node: bool
    equal_at_ns: int
    marks: _containers.RepeatedCompositeFieldContainer[_objects_pb2.VolumeMark]
    is_chosen: bool
    def __init__(self, id: _Optional[str] = ..., from_node_id: _Optional[str] = ..., to_node_id: _Optional[str] = ..., volumes: _Optional[_Iterable[str]] = ..., service_ids: _Optional[_Iterable[str]] = ..., standby_volumes: _Optional[_Iterable[str]] = ..., leaves_node: _Optional[bool] = ..., equal_at_ns: _Optional[int] = ..., marks: _Optional[_Iterable[_Union[_objects_pb2.VolumeMark, _Mapping]]] = ..., is_chosen: _Optional[bool] = ...) -> None: ...

class TransferStandbyRequest(_message.Message):
    __slots__ = ("move", "last")
    MOVE_FIELD_NUMBER: _ClassVar[int]
    LAST_FIELD_NUMBER: _ClassVar[int]
    move: PlannedMove
    last: bool
    def __init__(self, move: _Optional[_Union[PlannedMove, _Mapping]] = ..., last: _Optional[bool] = ...) -> None: ...

class TransferStandbyResponse(_message.Message):
    __slots__ = ("directories",)
    DIRECTORIES_FIELD_NUMBER: _ClassVar[int]
    directories: _containers.RepeatedCompositeFieldContainer[_assignments_pb2.ReportedVolume]
    def __init__(self, directories: _Optional[_Iterable[_Union[_assignments_pb2.ReportedVolume, _Mapping]]] = ...) -> None: ...

class PlanVolumeMovesRequest(_message.Message):
    __slots__ = ("names", "from_node_id", "to_node_id", "ruled_out", "standbys_only")
    class RuledOutEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    NAMES_FIELD_NUMBER: _ClassVar[int]
    FROM_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    TO_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    RULED_OUT_FIELD_NUMBER: _ClassVar[int]
    STANDBYS_ONLY_FIELD_NUMBER: _ClassVar[int]
    names: _containers.RepeatedScalarFieldContainer[str]
    from_node_id: str
    to_node_id: str
    ruled_out: _containers.ScalarMap[str, str]
    standbys_only: bool
    def __init__(self, names: _Optional[_Iterable[str]] = ..., from_node_id: _Optional[str] = ..., to_node_id: _Optional[str] = ..., ruled_out: _Optional[_Mapping[str, str]] = ..., standbys_only: _Optional[bool] = ...) -> None: ...

class PlanVolumeMovesResponse(_message.Message):
    __slots__ = ("moves", "notes")
    MOVES_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    moves: _containers.RepeatedCompositeFieldContainer[PlannedMove]
    notes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, moves: _Optional[_Iterable[_Union[PlannedMove, _Mapping]]] = ..., notes: _Optional[_Iterable[str]] = ...) -> None: ...

class BeginVolumeMoveRequest(_message.Message):
    __slots__ = ("move",)
    MOVE_FIELD_NUMBER: _ClassVar[int]
    move: PlannedMove
    def __init__(self, move: _Optional[_Union[PlannedMove, _Mapping]] = ...) -> None: ...

class BeginVolumeMoveResponse(_message.Message):
    __slots__ = ("warnings",)
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, warnings: _Optional[_Iterable[str]] = ...) -> None: ...

class RenewVolumeMoveRequest(_message.Message):
    __slots__ = ("move",)
    MOVE_FIELD_NUMBER: _ClassVar[int]
    move: PlannedMove
    def __init__(self, move: _Optional[_Union[PlannedMove, _Mapping]] = ...) -> None: ...

class RenewVolumeMoveResponse(_message.Message):
    __slots__ = ("waits_for",)
    WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    waits_for: str
    def __init__(self, waits_for: _Optional[str] = ...) -> None: ...

class EndVolumeMoveRequest(_message.Message):
    __slots__ = ("move", "verified", "directories")
    MOVE_FIELD_NUMBER: _ClassVar[int]
    VERIFIED_FIELD_NUMBER: _ClassVar[int]
    DIRECTORIES_FIELD_NUMBER: _ClassVar[int]
    move: PlannedMove
    verified: bool
    directories: _containers.RepeatedCompositeFieldContainer[_assignments_pb2.ReportedVolume]
    def __init__(self, move: _Optional[_Union[PlannedMove, _Mapping]] = ..., verified: _Optional[bool] = ..., directories: _Optional[_Iterable[_Union[_assignments_pb2.ReportedVolume, _Mapping]]] = ...) -> None: ...

class EndVolumeMoveResponse(_message.Message):
    __slots__ = ("complete",)
    COMPLETE_FIELD_NUMBER: _ClassVar[int]
    complete: bool
    def __init__(self, complete: _Optional[bool] = ...) -> None: ...

class UseVolumeRequest(_message.Message):
    __slots__ = ("name", "node_id", "from_node_id", "directories", "alone", "known_version")
    NAME_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    FROM_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    DIRECTORIES_FIELD_NUMBER: _ClassVar[int]
    ALONE_FIELD_NUMBER: _ClassVar[int]
    KNOWN_VERSION_FIELD_NUMBER: _ClassVar[int]
    name: str
    node_id: str
    from_node_id: str
    directories: _containers.RepeatedCompositeFieldContainer[_assignments_pb2.ReportedVolume]
    alone: bool
    known_version: int
    def __init__(self, name: _Optional[str] = ..., node_id: _Optional[str] = ..., from_node_id: _Optional[str] = ..., directories: _Optional[_Iterable[_Union[_assignments_pb2.ReportedVolume, _Mapping]]] = ..., alone: _Optional[bool] = ..., known_version: _Optional[int] = ...) -> None: ...

class UseVolumeResponse(_message.Message):
    __slots__ = ("service_ids", "left", "from_trash", "warnings")
    class FromTrashEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    SERVICE_IDS_FIELD_NUMBER: _ClassVar[int]
    LEFT_FIELD_NUMBER: _ClassVar[int]
    FROM_TRASH_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    service_ids: _containers.RepeatedScalarFieldContainer[str]
    left: _containers.RepeatedCompositeFieldContainer[_objects_pb2.VolumeLocation]
    from_trash: _containers.ScalarMap[str, str]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, service_ids: _Optional[_Iterable[str]] = ..., left: _Optional[_Iterable[_Union[_objects_pb2.VolumeLocation, _Mapping]]] = ..., from_trash: _Optional[_Mapping[str, str]] = ..., warnings: _Optional[_Iterable[str]] = ...) -> None: ...

class ListRewindsRequest(_message.Message):
    __slots__ = ("services", "volumes")
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    services: _containers.RepeatedScalarFieldContainer[str]
    volumes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, services: _Optional[_Iterable[str]] = ..., volumes: _Optional[_Iterable[str]] = ...) -> None: ...

class ListRewindsResponse(_message.Message):
    __slots__ = ("rewinds",)
    REWINDS_FIELD_NUMBER: _ClassVar[int]
    rewinds: _containers.RepeatedCompositeFieldContainer[RewindStatus]
    def __init__(self, rewinds: _Optional[_Iterable[_Union[RewindStatus, _Mapping]]] = ...) -> None: ...

class RewindStatus(_message.Message):
    __slots__ = ("service", "rewind", "planned", "neighbours", "is_starting", "serves")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    REWIND_FIELD_NUMBER: _ClassVar[int]
    PLANNED_FIELD_NUMBER: _ClassVar[int]
    NEIGHBOURS_FIELD_NUMBER: _ClassVar[int]
    IS_STARTING_FIELD_NUMBER: _ClassVar[int]
    SERVES_FIELD_NUMBER: _ClassVar[int]
    service: str
    rewind: _objects_pb2.DataRewind
    planned: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Dependent]
    neighbours: _containers.RepeatedScalarFieldContainer[str]
    is_starting: bool
    serves: bool
    def __init__(self, service: _Optional[str] = ..., rewind: _Optional[_Union[_objects_pb2.DataRewind, _Mapping]] = ..., planned: _Optional[_Iterable[_Union[_objects_pb2.Dependent, _Mapping]]] = ..., neighbours: _Optional[_Iterable[str]] = ..., is_starting: _Optional[bool] = ..., serves: _Optional[bool] = ...) -> None: ...

class SpareDependentsRequest(_message.Message):
    __slots__ = ("names", "spares")
    NAMES_FIELD_NUMBER: _ClassVar[int]
    SPARES_FIELD_NUMBER: _ClassVar[int]
    names: _containers.RepeatedScalarFieldContainer[str]
    spares: bool
    def __init__(self, names: _Optional[_Iterable[str]] = ..., spares: _Optional[bool] = ...) -> None: ...

class SpareDependentsResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetNodeRequest(_message.Message):
    __slots__ = ("node",)
    NODE_FIELD_NUMBER: _ClassVar[int]
    node: str
    def __init__(self, node: _Optional[str] = ...) -> None: ...

class GetNodeResponse(_message.Message):
    __slots__ = ("node",)
    NODE_FIELD_NUMBER: _ClassVar[int]
    node: _objects_pb2.Node
    def __init__(self, node: _Optional[_Union[_objects_pb2.Node, _Mapping]] = ...) -> None: ...

class UpdateNodeRequest(_message.Message):
    __slots__ = ("node_id", "version", "spec", "reboot", "ends_reboot")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    REBOOT_FIELD_NUMBER: _ClassVar[int]
    ENDS_REBOOT_FIELD_NUMBER: _ClassVar[int]
    node_id: str
    version: int
    spec: _specs_pb2.NodeSpec
    reboot: _objects_pb2.NodeReboot
    ends_reboot: bool
    def __init__(self, node_id: _Optional[str] = ..., version: _Optional[int] = ..., spec: _Optional[_Union[_specs_pb2.NodeSpec, _Mapping]] = ..., reboot: _Optional[_Union[_objects_pb2.NodeReboot, _Mapping]] = ..., ends_reboot: _Optional[bool] = ...) -> None: ...

class UpdateNodeResponse(_message.Message):
    __slots__ = ("node", "warnings", "risks")
    NODE_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    RISKS_FIELD_NUMBER: _ClassVar[int]
    node: _objects_pb2.Node
    warnings: _containers.RepeatedScalarFieldContainer[str]
    risks: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, node: _Optional[_Union[_objects_pb2.Node, _Mapping]] = ..., warnings: _Optional[_Iterable[str]] = ..., risks: _Optional[_Iterable[str]] = ...) -> None: ...

class PlanNodeUpdateRequest(_message.Message):
    __slots__ = ("update", "moves")
    UPDATE_FIELD_NUMBER: _ClassVar[int]
    MOVES_FIELD_NUMBER: _ClassVar[int]
    update: UpdateNodeRequest
    moves: _containers.RepeatedCompositeFieldContainer[PlannedMove]
    def __init__(self, update: _Optional[_Union[UpdateNodeRequest, _Mapping]] = ..., moves: _Optional[_Iterable[_Union[PlannedMove, _Mapping]]] = ...) -> None: ...

class PlanNodeUpdateResponse(_message.Message):
    __slots__ = ("services", "warnings", "risk_code")
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    RISK_CODE_FIELD_NUMBER: _ClassVar[int]
    services: _containers.RepeatedCompositeFieldContainer[ServicePlan]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    risk_code: str
    def __init__(self, services: _Optional[_Iterable[_Union[ServicePlan, _Mapping]]] = ..., warnings: _Optional[_Iterable[str]] = ..., risk_code: _Optional[str] = ...) -> None: ...

class ServicePlan(_message.Message):
    __slots__ = ("name", "kind", "tasks")
    NAME_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    TASKS_FIELD_NUMBER: _ClassVar[int]
    name: str
    kind: _types_pb2.ServiceModeKind
    tasks: PlanServiceResponse
    def __init__(self, name: _Optional[str] = ..., kind: _Optional[_Union[_types_pb2.ServiceModeKind, str]] = ..., tasks: _Optional[_Union[PlanServiceResponse, _Mapping]] = ...) -> None: ...

class RemoveNodeRequest(_message.Message):
    __slots__ = ("node_id", "force")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    node_id: str
    force: bool
    def __init__(self, node_id: _Optional[str] = ..., force: _Optional[bool] = ...) -> None: ...

class RemoveNodeResponse(_message.Message):
    __slots__ = ("volumes", "warnings", "risks")
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    RISKS_FIELD_NUMBER: _ClassVar[int]
    volumes: _containers.RepeatedCompositeFieldContainer[_objects_pb2.VolumeLocation]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    risks: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, volumes: _Optional[_Iterable[_Union[_objects_pb2.VolumeLocation, _Mapping]]] = ..., warnings: _Optional[_Iterable[str]] = ..., risks: _Optional[_Iterable[str]] = ...) -> None: ...

class CreateServiceRequest(_message.Message):
    __slots__ = ("spec", "resolve_image", "docker_wording", "stopped")
    SPEC_FIELD_NUMBER: _ClassVar[int]
    RESOLVE_IMAGE_FIELD_NUMBER: _ClassVar[int]
    DOCKER_WORDING_FIELD_NUMBER: _ClassVar[int]
    STOPPED_FIELD_NUMBER: _ClassVar[int]
    spec: _specs_pb2.ServiceSpec
    resolve_image: bool
    docker_wording: str
    stopped: bool
    def __init__(self, spec: _Optional[_Union[_specs_pb2.ServiceSpec, _Mapping]] = ..., resolve_image: _Optional[bool] = ..., docker_wording: _Optional[str] = ..., stopped: _Optional[bool] = ...) -> None: ...

class CreateServiceResponse(_message.Message):
    __slots__ = ("service_id", "warnings", "risks")
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    RISKS_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    warnings: _containers.RepeatedScalarFieldContainer[str]
    risks: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, service_id: _Optional[str] = ..., warnings: _Optional[_Iterable[str]] = ..., risks: _Optional[_Iterable[str]] = ...) -> None: ...

class ServiceDetail(_message.Message):
    __slots__ = ("service", "revision", "running", "desired", "completed", "awaited_data", "left_data", "stable_revision", "awaited_promotions")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    RUNNING_FIELD_NUMBER: _ClassVar[int]
    DESIRED_FIELD_NUMBER: _ClassVar[int]
    COMPLETED_FIELD_NUMBER: _ClassVar[int]
    AWAITED_DATA_FIELD_NUMBER: _ClassVar[int]
    LEFT_DATA_FIELD_NUMBER: _ClassVar[int]
    STABLE_REVISION_FIELD_NUMBER: _ClassVar[int]
    AWAITED_PROMOTIONS_FIELD_NUMBER: _ClassVar[int]
    service: _objects_pb2.Service
    revision: _objects_pb2.Revision
    running: int
    desired: int
    completed: int
    awaited_data: _containers.RepeatedScalarFieldContainer[str]
    left_data: _containers.RepeatedScalarFieldContainer[str]
    stable_revision: _objects_pb2.Revision
    awaited_promotions: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, service: _Optional[_Union[_objects_pb2.Service, _Mapping]] = ..., revision: _Optional[_Union[_objects_pb2.Revision, _Mapping]] = ..., running: _Optional[int] = ..., desired: _Optional[int] = ..., completed: _Optional[int] = ..., awaited_data: _Optional[_Iterable[str]] = ..., left_data: _Optional[_Iterable[str]] = ..., stable_revision: _Optional[_Union[_objects_pb2.Revision, _Mapping]] = ..., awaited_promotions: _Optional[_Iterable[str]] = ...) -> None: ...

class ListServicesRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListServicesResponse(_message.Message):
    __slots__ = ("services",)
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    services: _containers.RepeatedCompositeFieldContainer[ServiceDetail]
    def __init__(self, services: _Optional[_Iterable[_Union[ServiceDetail, _Mapping]]] = ...) -> None: ...

class GetServiceRequest(_message.Message):
    __slots__ = ("service",)
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    service: str
    def __init__(self, service: _Optional[str] = ...) -> None: ...

class GetServiceResponse(_message.Message):
    __slots__ = ("detail",)
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    detail: ServiceDetail
    def __init__(self, detail: _Optional[_Union[ServiceDetail, _Mapping]] = ...) -> None: ...

class UpdateServiceRequest(_message.Message):
    __slots__ = ("service_id", "version", "spec", "resolve_image", "force", "docker_wording", "scale", "feature_level")
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    RESOLVE_IMAGE_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    DOCKER_WORDING_FIELD_NUMBER: _ClassVar[int]
    SCALE_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    version: int
    spec: _specs_pb2.ServiceSpec
    resolve_image: bool
    force: bool
    docker_wording: str
    scale: bool
    feature_level: int
    def __init__(self, service_id: _Optional[str] = ..., version: _Optional[int] = ..., spec: _Optional[_Union[_specs_pb2.ServiceSpec, _Mapping]] = ..., resolve_image: _Optional[bool] = ..., force: _Optional[bool] = ..., docker_wording: _Optional[str] = ..., scale: _Optional[bool] = ..., feature_level: _Optional[int] = ...) -> None: ...

class UpdateServiceResponse(_message.Message):
    __slots__ = ("warnings", "risks")
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    RISKS_FIELD_NUMBER: _ClassVar[int]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    risks: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, warnings: _Optional[_Iterable[str]] = ..., risks: _Optional[_Iterable[str]] = ...) -> None: ...

class UpdateServiceImageRequest(_message.Message):
    __slots__ = ("service_id", "version", "image")
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    IMAGE_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    version: int
    image: str
    def __init__(self, service_id: _Optional[str] = ..., version: _Optional[int] = ..., image: _Optional[str] = ...) -> None: ...

class UpdateServiceImageResponse(_message.Message):
    __slots__ = ("warnings",)
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, warnings: _Optional[_Iterable[str]] = ...) -> None: ...

class RemoveServiceRequest(_message.Message):
    __slots__ = ("service_id", "precondition")
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    PRECONDITION_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    precondition: str
    def __init__(self, service_id: _Optional[str] = ..., precondition: _Optional[str] = ...) -> None: ...

class RemoveServiceResponse(_message.Message):
    __slots__ = ("warnings",)
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, warnings: _Optional[_Iterable[str]] = ...) -> None: ...

class RollBackServiceRequest(_message.Message):
    __slots__ = ("service_id", "version", "revision", "with_replicas")
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    WITH_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    version: int
    revision: int
    with_replicas: bool
    def __init__(self, service_id: _Optional[str] = ..., version: _Optional[int] = ..., revision: _Optional[int] = ..., with_replicas: _Optional[bool] = ...) -> None: ...

class RollBackServiceResponse(_message.Message):
    __slots__ = ("revision", "warnings", "risks")
    REVISION_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    RISKS_FIELD_NUMBER: _ClassVar[int]
    revision: int
    warnings: _containers.RepeatedScalarFieldContainer[str]
    risks: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, revision: _Optional[int] = ..., warnings: _Optional[_Iterable[str]] = ..., risks: _Optional[_Iterable[str]] = ...) -> None: ...

class StopServiceRequest(_message.Message):
    __slots__ = ("service_id", "precondition")
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    PRECONDITION_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    precondition: str
    def __init__(self, service_id: _Optional[str] = ..., precondition: _Optional[str] = ...) -> None: ...

class StopServiceResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class PromoteServiceRequest(_message.Message):
    __slots__ = ("service_id", "force", "version")
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    force: bool
    version: int
    def __init__(self, service_id: _Optional[str] = ..., force: _Optional[bool] = ..., version: _Optional[int] = ...) -> None: ...

class PromoteServiceResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class SetMaintenanceRequest(_message.Message):
    __slots__ = ("service_id", "maintenance")
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    MAINTENANCE_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    maintenance: _objects_pb2.Maintenance
    def __init__(self, service_id: _Optional[str] = ..., maintenance: _Optional[_Union[_objects_pb2.Maintenance, _Mapping]] = ...) -> None: ...

class SetMaintenanceResponse(_message.Message):
    __slots__ = ("warnings",)
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, warnings: _Optional[_Iterable[str]] = ...) -> None: ...

class StartServiceRequest(_message.Message):
    __slots__ = ("service_id",)
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    def __init__(self, service_id: _Optional[str] = ...) -> None: ...

class StartServiceResponse(_message.Message):
    __slots__ = ("warnings", "risks")
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    RISKS_FIELD_NUMBER: _ClassVar[int]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    risks: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, warnings: _Optional[_Iterable[str]] = ..., risks: _Optional[_Iterable[str]] = ...) -> None: ...

class CreateOneOffRequest(_message.Message):
    __slots__ = ("spec", "resolve_image", "leased", "like_service_id", "docker_wording")
    SPEC_FIELD_NUMBER: _ClassVar[int]
    RESOLVE_IMAGE_FIELD_NUMBER: _ClassVar[int]
    LEASED_FIELD_NUMBER: _ClassVar[int]
    LIKE_SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    DOCKER_WORDING_FIELD_NUMBER: _ClassVar[int]
    spec: _specs_pb2.ServiceSpec
    resolve_image: bool
    leased: bool
    like_service_id: str
    docker_wording: str
    def __init__(self, spec: _Optional[_Union[_specs_pb2.ServiceSpec, _Mapping]] = ..., resolve_image: _Optional[bool] = ..., leased: _Optional[bool] = ..., like_service_id: _Optional[str] = ..., docker_wording: _Optional[str] = ...) -> None: ...

class CreateOneOffResponse(_message.Message):
    __slots__ = ("service_id", "task_id", "warnings")
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    task_id: str
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, service_id: _Optional[str] = ..., task_id: _Optional[str] = ..., warnings: _Optional[_Iterable[str]] = ...) -> None: ...

class PrepareOneOffRequest(_message.Message):
    __slots__ = ("service_id", "leased")
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    LEASED_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    leased: bool
    def __init__(self, service_id: _Optional[str] = ..., leased: _Optional[bool] = ...) -> None: ...

class PrepareOneOffResponse(_message.Message):
    __slots__ = ("task_id",)
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    task_id: str
    def __init__(self, task_id: _Optional[str] = ...) -> None: ...

class StartOneOffRequest(_message.Message):
    __slots__ = ("task_id",)
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    task_id: str
    def __init__(self, task_id: _Optional[str] = ...) -> None: ...

class StartOneOffResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class LeaseOneOffRequest(_message.Message):
    __slots__ = ("service_id", "release")
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    release: bool
    def __init__(self, service_id: _Optional[str] = ..., release: _Optional[bool] = ...) -> None: ...

class LeaseOneOffResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ChangeOneOffRequest(_message.Message):
    __slots__ = ("service_id", "version", "spec", "docker_wording", "feature_level")
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    DOCKER_WORDING_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    version: int
    spec: _specs_pb2.ServiceSpec
    docker_wording: str
    feature_level: int
    def __init__(self, service_id: _Optional[str] = ..., version: _Optional[int] = ..., spec: _Optional[_Union[_specs_pb2.ServiceSpec, _Mapping]] = ..., docker_wording: _Optional[str] = ..., feature_level: _Optional[int] = ...) -> None: ...

class ChangeOneOffResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class StartServiceEmptyRequest(_message.Message):
    __slots__ = ("service_id", "slot")
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    SLOT_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    slot: int
    def __init__(self, service_id: _Optional[str] = ..., slot: _Optional[int] = ...) -> None: ...

class StartServiceEmptyResponse(_message.Message):
    __slots__ = ("tasks",)
    TASKS_FIELD_NUMBER: _ClassVar[int]
    tasks: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Task]
    def __init__(self, tasks: _Optional[_Iterable[_Union[_objects_pb2.Task, _Mapping]]] = ...) -> None: ...

class PlanServiceRequest(_message.Message):
    __slots__ = ("service_id", "version", "spec", "resolve_image", "force", "roll_back", "revision", "promote", "scale", "feature_level", "stopped")
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    RESOLVE_IMAGE_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    ROLL_BACK_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    PROMOTE_FIELD_NUMBER: _ClassVar[int]
    SCALE_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    STOPPED_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    version: int
    spec: _specs_pb2.ServiceSpec
    resolve_image: bool
    force: bool
    roll_back: bool
    revision: int
    promote: bool
    scale: bool
    feature_level: int
    stopped: bool
    def __init__(self, service_id: _Optional[str] = ..., version: _Optional[int] = ..., spec: _Optional[_Union[_specs_pb2.ServiceSpec, _Mapping]] = ..., resolve_image: _Optional[bool] = ..., force: _Optional[bool] = ..., roll_back: _Optional[bool] = ..., revision: _Optional[int] = ..., promote: _Optional[bool] = ..., scale: _Optional[bool] = ..., feature_level: _Optional[int] = ..., stopped: _Optional[bool] = ...) -> None: ...

class CheckImageRequest(_message.Message):
    __slots__ = ("spec", "service_id")
    SPEC_FIELD_NUMBER: _ClassVar[int]
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    spec: _specs_pb2.ServiceSpec
    service_id: str
    def __init__(self, spec: _Optional[_Union[_specs_pb2.ServiceSpec, _Mapping]] = ..., service_id: _Optional[str] = ...) -> None: ...

class CheckImageResponse(_message.Message):
    __slots__ = ("problem",)
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    problem: str
    def __init__(self, problem: _Optional[str] = ...) -> None: ...

class PlanStep(_message.Message):
    __slots__ = ("action", "task_id", "slot", "node_id", "node_name", "revision", "reason", "replaces")
    ACTION_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    SLOT_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_NAME_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    REPLACES_FIELD_NUMBER: _ClassVar[int]
    action: PlanAction
    task_id: str
    slot: int
    node_id: str
    node_name: str
    revision: int
    reason: str
    replaces: str
    def __init__(self, action: _Optional[_Union[PlanAction, str]] = ..., task_id: _Optional[str] = ..., slot: _Optional[int] = ..., node_id: _Optional[str] = ..., node_name: _Optional[str] = ..., revision: _Optional[int] = ..., reason: _Optional[str] = ..., replaces: _Optional[str] = ...) -> None: ...

class FieldChange(_message.Message):
    __slots__ = ("path", "before", "after")
    PATH_FIELD_NUMBER: _ClassVar[int]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    path: str
    before: str
    after: str
    def __init__(self, path: _Optional[str] = ..., before: _Optional[str] = ..., after: _Optional[str] = ...) -> None: ...

class PlanServiceResponse(_message.Message):
    __slots__ = ("steps", "changes", "warnings", "rollout", "lingering", "notes", "harms", "risk_code")
    STEPS_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    ROLLOUT_FIELD_NUMBER: _ClassVar[int]
    LINGERING_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    HARMS_FIELD_NUMBER: _ClassVar[int]
    RISK_CODE_FIELD_NUMBER: _ClassVar[int]
    steps: _containers.RepeatedCompositeFieldContainer[PlanStep]
    changes: _containers.RepeatedCompositeFieldContainer[FieldChange]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    rollout: str
    lingering: str
    notes: _containers.RepeatedScalarFieldContainer[str]
    harms: _containers.RepeatedScalarFieldContainer[str]
    risk_code: str
    def __init__(self, steps: _Optional[_Iterable[_Union[PlanStep, _Mapping]]] = ..., changes: _Optional[_Iterable[_Union[FieldChange, _Mapping]]] = ..., warnings: _Optional[_Iterable[str]] = ..., rollout: _Optional[str] = ..., lingering: _Optional[str] = ..., notes: _Optional[_Iterable[str]] = ..., harms: _Optional[_Iterable[str]] = ..., risk_code: _Optional[str] = ...) -> None: ...

class ExplainServiceRequest(_message.Message):
    __slots__ = ("target",)
    TARGET_FIELD_NUMBER: _ClassVar[int]
    target: str
    def __init__(self, target: _Optional[str] = ...) -> None: ...

class RuledOut(_message.Message):
    __slots__ = ("filter", "nodes", "detail", "remedy")
    FILTER_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    REMEDY_FIELD_NUMBER: _ClassVar[int]
    filter: str
    nodes: _containers.RepeatedScalarFieldContainer[str]
    detail: str
    remedy: str
    def __init__(self, filter: _Optional[str] = ..., nodes: _Optional[_Iterable[str]] = ..., detail: _Optional[str] = ..., remedy: _Optional[str] = ...) -> None: ...

class TaskExplanation(_message.Message):
    __slots__ = ("task", "name", "node_name", "text")
    TASK_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    NODE_NAME_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    task: _objects_pb2.Task
    name: str
    node_name: str
    text: str
    def __init__(self, task: _Optional[_Union[_objects_pb2.Task, _Mapping]] = ..., name: _Optional[str] = ..., node_name: _Optional[str] = ..., text: _Optional[str] = ...) -> None: ...

class ExplainServiceResponse(_message.Message):
    __slots__ = ("service_id", "summary", "advice", "tasks", "ruled_out", "open", "nodes", "nodes_for", "notes", "scales_itself", "failed", "deadlock")
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    SUMMARY_FIELD_NUMBER: _ClassVar[int]
    ADVICE_FIELD_NUMBER: _ClassVar[int]
    TASKS_FIELD_NUMBER: _ClassVar[int]
    RULED_OUT_FIELD_NUMBER: _ClassVar[int]
    OPEN_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    NODES_FOR_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    SCALES_ITSELF_FIELD_NUMBER: _ClassVar[int]
    FAILED_FIELD_NUMBER: _ClassVar[int]
    DEADLOCK_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    summary: str
    advice: _containers.RepeatedScalarFieldContainer[str]
    tasks: _containers.RepeatedCompositeFieldContainer[TaskExplanation]
    ruled_out: _containers.RepeatedCompositeFieldContainer[RuledOut]
    open: _containers.RepeatedScalarFieldContainer[str]
    nodes: int
    nodes_for: str
    notes: _containers.RepeatedScalarFieldContainer[str]
    scales_itself: bool
    failed: TaskExplanation
    deadlock: str
    def __init__(self, service_id: _Optional[str] = ..., summary: _Optional[str] = ..., advice: _Optional[_Iterable[str]] = ..., tasks: _Optional[_Iterable[_Union[TaskExplanation, _Mapping]]] = ..., ruled_out: _Optional[_Iterable[_Union[RuledOut, _Mapping]]] = ..., open: _Optional[_Iterable[str]] = ..., nodes: _Optional[int] = ..., nodes_for: _Optional[str] = ..., notes: _Optional[_Iterable[str]] = ..., scales_itself: _Optional[bool] = ..., failed: _Optional[_Union[TaskExplanation, _Mapping]] = ..., deadlock: _Optional[str] = ...) -> None: ...

class ExplainScalingRequest(_message.Message):
    __slots__ = ("service_id",)
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    def __init__(self, service_id: _Optional[str] = ...) -> None: ...

class ExplainScalingResponse(_message.Message):
    __slots__ = ("lines",)
    LINES_FIELD_NUMBER: _ClassVar[int]
    lines: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, lines: _Optional[_Iterable[str]] = ...) -> None: ...

class ListRevisionsRequest(_message.Message):
    __slots__ = ("service_id",)
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    def __init__(self, service_id: _Optional[str] = ...) -> None: ...

class ListRevisionsResponse(_message.Message):
    __slots__ = ("revisions",)
    REVISIONS_FIELD_NUMBER: _ClassVar[int]
    revisions: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Revision]
    def __init__(self, revisions: _Optional[_Iterable[_Union[_objects_pb2.Revision, _Mapping]]] = ...) -> None: ...

class WatchServiceRequest(_message.Message):
    __slots__ = ("service_id",)
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    def __init__(self, service_id: _Optional[str] = ...) -> None: ...

class WatchServiceResponse(_message.Message):
    __slots__ = ("detail", "tasks", "down_nodes", "unplanned")
    class DownNodesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    TASKS_FIELD_NUMBER: _ClassVar[int]
    DOWN_NODES_FIELD_NUMBER: _ClassVar[int]
    UNPLANNED_FIELD_NUMBER: _ClassVar[int]
    detail: ServiceDetail
    tasks: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Task]
    down_nodes: _containers.ScalarMap[str, str]
    unplanned: bool
    def __init__(self, detail: _Optional[_Union[ServiceDetail, _Mapping]] = ..., tasks: _Optional[_Iterable[_Union[_objects_pb2.Task, _Mapping]]] = ..., down_nodes: _Optional[_Mapping[str, str]] = ..., unplanned: _Optional[bool] = ...) -> None: ...

class DeployStackRequest(_message.Message):
    __slots__ = ("name", "networks", "files", "services", "resolve_images", "prune", "plan", "by_compose", "take_over", "continues", "known_warnings", "rolls_back", "prunes_later", "warns_first", "feature_level")
    NAME_FIELD_NUMBER: _ClassVar[int]
    NETWORKS_FIELD_NUMBER: _ClassVar[int]
    FILES_FIELD_NUMBER: _ClassVar[int]
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    RESOLVE_IMAGES_FIELD_NUMBER: _ClassVar[int]
    PRUNE_FIELD_NUMBER: _ClassVar[int]
    PLAN_FIELD_NUMBER: _ClassVar[int]
    BY_COMPOSE_FIELD_NUMBER: _ClassVar[int]
    TAKE_OVER_FIELD_NUMBER: _ClassVar[int]
    CONTINUES_FIELD_NUMBER: _ClassVar[int]
    KNOWN_WARNINGS_FIELD_NUMBER: _ClassVar[int]
    ROLLS_BACK_FIELD_NUMBER: _ClassVar[int]
    PRUNES_LATER_FIELD_NUMBER: _ClassVar[int]
    WARNS_FIRST_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    name: str
    networks: _containers.RepeatedCompositeFieldContainer[_specs_pb2.NetworkSpec]
    files: _containers.RepeatedCompositeFieldContainer[NewFile]
    services: _containers.RepeatedCompositeFieldContainer[_specs_pb2.ServiceSpec]
    resolve_images: ResolveImages
    prune: bool
    plan: bool
    by_compose: bool
    take_over: bool
    continues: bool
    known_warnings: _containers.RepeatedScalarFieldContainer[str]
    rolls_back: bool
    prunes_later: _containers.RepeatedScalarFieldContainer[str]
    warns_first: bool
    feature_level: int
    def __init__(self, name: _Optional[str] = ..., networks: _Optional[_Iterable[_Union[_specs_pb2.NetworkSpec, _Mapping]]] = ..., files: _Optional[_Iterable[_Union[NewFile, _Mapping]]] = ..., services: _Optional[_Iterable[_Union[_specs_pb2.ServiceSpec, _Mapping]]] = ..., resolve_images: _Optional[_Union[ResolveImages, str]] = ..., prune: _Optional[bool] = ..., plan: _Optional[bool] = ..., by_compose: _Optional[bool] = ..., take_over: _Optional[bool] = ..., continues: _Optional[bool] = ..., known_warnings: _Optional[_Iterable[str]] = ..., rolls_back: _Optional[bool] = ..., prunes_later: _Optional[_Iterable[str]] = ..., warns_first: _Optional[bool] = ..., feature_level: _Optional[int] = ...) -> None: ...

class NewFile(_message.Message):
    __slots__ = ("spec", "data")
    SPEC_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    spec: _specs_pb2.StoredFileSpec
    data: bytes
    def __init__(self, spec: _Optional[_Union[_specs_pb2.StoredFileSpec, _Mapping]] = ..., data: _Optional[bytes] = ...) -> None: ...

class StackStep(_message.Message):
    __slots__ = ("action", "kind", "id", "name", "changes", "replaces_tasks", "revision_before", "tasks", "restores")
    ACTION_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    REPLACES_TASKS_FIELD_NUMBER: _ClassVar[int]
    REVISION_BEFORE_FIELD_NUMBER: _ClassVar[int]
    TASKS_FIELD_NUMBER: _ClassVar[int]
    RESTORES_FIELD_NUMBER: _ClassVar[int]
    action: StackAction
    kind: str
    id: str
    name: str
    changes: _containers.RepeatedCompositeFieldContainer[FieldChange]
    replaces_tasks: bool
    revision_before: int
    tasks: PlanServiceResponse
    restores: int
    def __init__(self, action: _Optional[_Union[StackAction, str]] = ..., kind: _Optional[str] = ..., id: _Optional[str] = ..., name: _Optional[str] = ..., changes: _Optional[_Iterable[_Union[FieldChange, _Mapping]]] = ..., replaces_tasks: _Optional[bool] = ..., revision_before: _Optional[int] = ..., tasks: _Optional[_Union[PlanServiceResponse, _Mapping]] = ..., restores: _Optional[int] = ...) -> None: ...

class DeployStackResponse(_message.Message):
    __slots__ = ("steps", "warnings", "release", "notes", "risks", "undoes")
    STEPS_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    RISKS_FIELD_NUMBER: _ClassVar[int]
    UNDOES_FIELD_NUMBER: _ClassVar[int]
    steps: _containers.RepeatedCompositeFieldContainer[StackStep]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    release: int
    notes: _containers.RepeatedScalarFieldContainer[str]
    risks: _containers.RepeatedScalarFieldContainer[str]
    undoes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, steps: _Optional[_Iterable[_Union[StackStep, _Mapping]]] = ..., warnings: _Optional[_Iterable[str]] = ..., release: _Optional[int] = ..., notes: _Optional[_Iterable[str]] = ..., risks: _Optional[_Iterable[str]] = ..., undoes: _Optional[_Iterable[str]] = ...) -> None: ...

class ListReleasesRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class ListReleasesResponse(_message.Message):
    __slots__ = ("releases",)
    RELEASES_FIELD_NUMBER: _ClassVar[int]
    releases: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Release]
    def __init__(self, releases: _Optional[_Iterable[_Union[_objects_pb2.Release, _Mapping]]] = ...) -> None: ...

class RollBackStackRequest(_message.Message):
    __slots__ = ("name", "plan", "to", "last_release")
    NAME_FIELD_NUMBER: _ClassVar[int]
    PLAN_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    LAST_RELEASE_FIELD_NUMBER: _ClassVar[int]
    name: str
    plan: bool
    to: int
    last_release: int
    def __init__(self, name: _Optional[str] = ..., plan: _Optional[bool] = ..., to: _Optional[int] = ..., last_release: _Optional[int] = ...) -> None: ...

class RollBackStackResponse(_message.Message):
    __slots__ = ("steps", "warnings", "notes", "target", "risks", "skipped", "risk_code")
    STEPS_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    RISKS_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    RISK_CODE_FIELD_NUMBER: _ClassVar[int]
    steps: _containers.RepeatedCompositeFieldContainer[StackStep]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    notes: _containers.RepeatedScalarFieldContainer[str]
    target: int
    risks: _containers.RepeatedScalarFieldContainer[str]
    skipped: _containers.RepeatedScalarFieldContainer[str]
    risk_code: str
    def __init__(self, steps: _Optional[_Iterable[_Union[StackStep, _Mapping]]] = ..., warnings: _Optional[_Iterable[str]] = ..., notes: _Optional[_Iterable[str]] = ..., target: _Optional[int] = ..., risks: _Optional[_Iterable[str]] = ..., skipped: _Optional[_Iterable[str]] = ..., risk_code: _Optional[str] = ...) -> None: ...

class ListTasksRequest(_message.Message):
    __slots__ = ("service_id", "node_id")
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    node_id: str
    def __init__(self, service_id: _Optional[str] = ..., node_id: _Optional[str] = ...) -> None: ...

class ListTasksResponse(_message.Message):
    __slots__ = ("tasks",)
    TASKS_FIELD_NUMBER: _ClassVar[int]
    tasks: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Task]
    def __init__(self, tasks: _Optional[_Iterable[_Union[_objects_pb2.Task, _Mapping]]] = ...) -> None: ...

class CreateNetworkRequest(_message.Message):
    __slots__ = ("spec",)
    SPEC_FIELD_NUMBER: _ClassVar[int]
    spec: _specs_pb2.NetworkSpec
    def __init__(self, spec: _Optional[_Union[_specs_pb2.NetworkSpec, _Mapping]] = ...) -> None: ...

class CreateNetworkResponse(_message.Message):
    __slots__ = ("network_id",)
    NETWORK_ID_FIELD_NUMBER: _ClassVar[int]
    network_id: str
    def __init__(self, network_id: _Optional[str] = ...) -> None: ...

class ListNetworksRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListNetworksResponse(_message.Message):
    __slots__ = ("networks",)
    NETWORKS_FIELD_NUMBER: _ClassVar[int]
    networks: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Network]
    def __init__(self, networks: _Optional[_Iterable[_Union[_objects_pb2.Network, _Mapping]]] = ...) -> None: ...

class GetNetworkRequest(_message.Message):
    __slots__ = ("network",)
    NETWORK_FIELD_NUMBER: _ClassVar[int]
    network: str
    def __init__(self, network: _Optional[str] = ...) -> None: ...

class GetNetworkResponse(_message.Message):
    __slots__ = ("network", "endpoints")
    NETWORK_FIELD_NUMBER: _ClassVar[int]
    ENDPOINTS_FIELD_NUMBER: _ClassVar[int]
    network: _objects_pb2.Network
    endpoints: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Endpoint]
    def __init__(self, network: _Optional[_Union[_objects_pb2.Network, _Mapping]] = ..., endpoints: _Optional[_Iterable[_Union[_objects_pb2.Endpoint, _Mapping]]] = ...) -> None: ...

class RemoveNetworkRequest(_message.Message):
    __slots__ = ("network_id",)
    NETWORK_ID_FIELD_NUMBER: _ClassVar[int]
    network_id: str
    def __init__(self, network_id: _Optional[str] = ...) -> None: ...

class RemoveNetworkResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class CreateFileRequest(_message.Message):
    __slots__ = ("spec", "data")
    SPEC_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    spec: _specs_pb2.StoredFileSpec
    data: bytes
    def __init__(self, spec: _Optional[_Union[_specs_pb2.StoredFileSpec, _Mapping]] = ..., data: _Optional[bytes] = ...) -> None: ...

class CreateFileResponse(_message.Message):
    __slots__ = ("file_id",)
    FILE_ID_FIELD_NUMBER: _ClassVar[int]
    file_id: str
    def __init__(self, file_id: _Optional[str] = ...) -> None: ...

class ListFilesRequest(_message.Message):
    __slots__ = ("kind",)
    KIND_FIELD_NUMBER: _ClassVar[int]
    kind: _types_pb2.FileKind
    def __init__(self, kind: _Optional[_Union[_types_pb2.FileKind, str]] = ...) -> None: ...

class ListFilesResponse(_message.Message):
    __slots__ = ("files",)
    FILES_FIELD_NUMBER: _ClassVar[int]
    files: _containers.RepeatedCompositeFieldContainer[_objects_pb2.StoredFile]
    def __init__(self, files: _Optional[_Iterable[_Union[_objects_pb2.StoredFile, _Mapping]]] = ...) -> None: ...

class GetFileRequest(_message.Message):
    __slots__ = ("kind", "file", "version")
    KIND_FIELD_NUMBER: _ClassVar[int]
    FILE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    kind: _types_pb2.FileKind
    file: str
    version: int
    def __init__(self, kind: _Optional[_Union[_types_pb2.FileKind, str]] = ..., file: _Optional[str] = ..., version: _Optional[int] = ...) -> None: ...

class GetFileResponse(_message.Message):
    __slots__ = ("file", "data")
    FILE_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    file: _objects_pb2.StoredFile
    data: bytes
    def __init__(self, file: _Optional[_Union[_objects_pb2.StoredFile, _Mapping]] = ..., data: _Optional[bytes] = ...) -> None: ...

class UpdateFileRequest(_message.Message):
    __slots__ = ("file_id", "version", "spec", "data", "no_roll", "revoke", "plan")
    FILE_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    NO_ROLL_FIELD_NUMBER: _ClassVar[int]
    REVOKE_FIELD_NUMBER: _ClassVar[int]
    PLAN_FIELD_NUMBER: _ClassVar[int]
    file_id: str
    version: int
    spec: _specs_pb2.StoredFileSpec
    data: bytes
    no_roll: bool
    revoke: bool
    plan: bool
    def __init__(self, file_id: _Optional[str] = ..., version: _Optional[int] = ..., spec: _Optional[_Union[_specs_pb2.StoredFileSpec, _Mapping]] = ..., data: _Optional[bytes] = ..., no_roll: _Optional[bool] = ..., revoke: _Optional[bool] = ..., plan: _Optional[bool] = ...) -> None: ...

class UpdateFileResponse(_message.Message):
    __slots__ = ("newest", "services")
    NEWEST_FIELD_NUMBER: _ClassVar[int]
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    newest: int
    services: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, newest: _Optional[int] = ..., services: _Optional[_Iterable[str]] = ...) -> None: ...

class RemoveFileRequest(_message.Message):
    __slots__ = ("file_id",)
    FILE_ID_FIELD_NUMBER: _ClassVar[int]
    file_id: str
    def __init__(self, file_id: _Optional[str] = ...) -> None: ...

class RemoveFileResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class WatchChangesRequest(_message.Message):
    __slots__ = ("after", "since_ns", "objects")
    AFTER_FIELD_NUMBER: _ClassVar[int]
    SINCE_NS_FIELD_NUMBER: _ClassVar[int]
    OBJECTS_FIELD_NUMBER: _ClassVar[int]
    after: _objects_pb2.ClusterVersion
    since_ns: int
    objects: bool
    def __init__(self, after: _Optional[_Union[_objects_pb2.ClusterVersion, _Mapping]] = ..., since_ns: _Optional[int] = ..., objects: _Optional[bool] = ...) -> None: ...

class WatchChangesResponse(_message.Message):
    __slots__ = ("version", "at_ns", "changes", "missed", "complete")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    AT_NS_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    MISSED_FIELD_NUMBER: _ClassVar[int]
    COMPLETE_FIELD_NUMBER: _ClassVar[int]
    version: _objects_pb2.ClusterVersion
    at_ns: int
    changes: _containers.RepeatedCompositeFieldContainer[ObjectChange]
    missed: bool
    complete: bool
    def __init__(self, version: _Optional[_Union[_objects_pb2.ClusterVersion, _Mapping]] = ..., at_ns: _Optional[int] = ..., changes: _Optional[_Iterable[_Union[ObjectChange, _Mapping]]] = ..., missed: _Optional[bool] = ..., complete: _Optional[bool] = ...) -> None: ...

class ObjectChange(_message.Message):
    __slots__ = ("before", "after")
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    before: StoredObject
    after: StoredObject
    def __init__(self, before: _Optional[_Union[StoredObject, _Mapping]] = ..., after: _Optional[_Union[StoredObject, _Mapping]] = ...) -> None: ...

class StoredObject(_message.Message):
    __slots__ = ("cluster", "node", "service", "revision", "task", "network", "endpoint", "file")
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    TASK_FIELD_NUMBER: _ClassVar[int]
    NETWORK_FIELD_NUMBER: _ClassVar[int]
    ENDPOINT_FIELD_NUMBER: _ClassVar[int]
    FILE_FIELD_NUMBER: _ClassVar[int]
    cluster: _objects_pb2.Cluster
    node: _objects_pb2.Node
    service: _objects_pb2.Service
    revision: _objects_pb2.Revision
    task: _objects_pb2.Task
    network: _objects_pb2.Network
    endpoint: _objects_pb2.Endpoint
    file: _objects_pb2.StoredFile
    def __init__(self, cluster: _Optional[_Union[_objects_pb2.Cluster, _Mapping]] = ..., node: _Optional[_Union[_objects_pb2.Node, _Mapping]] = ..., service: _Optional[_Union[_objects_pb2.Service, _Mapping]] = ..., revision: _Optional[_Union[_objects_pb2.Revision, _Mapping]] = ..., task: _Optional[_Union[_objects_pb2.Task, _Mapping]] = ..., network: _Optional[_Union[_objects_pb2.Network, _Mapping]] = ..., endpoint: _Optional[_Union[_objects_pb2.Endpoint, _Mapping]] = ..., file: _Optional[_Union[_objects_pb2.StoredFile, _Mapping]] = ...) -> None: ...

class AuditClusterRequest(_message.Message):
    __slots__ = ("nodes", "repair", "describe")
    NODES_FIELD_NUMBER: _ClassVar[int]
    REPAIR_FIELD_NUMBER: _ClassVar[int]
    DESCRIBE_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedScalarFieldContainer[str]
    repair: bool
    describe: bool
    def __init__(self, nodes: _Optional[_Iterable[str]] = ..., repair: _Optional[bool] = ..., describe: _Optional[bool] = ...) -> None: ...

class AuditClusterResponse(_message.Message):
    __slots__ = ("nodes", "managers", "store")
    NODES_FIELD_NUMBER: _ClassVar[int]
    MANAGERS_FIELD_NUMBER: _ClassVar[int]
    STORE_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedCompositeFieldContainer[AuditedNode]
    managers: _audit_pb2.AuditReport
    store: _containers.RepeatedCompositeFieldContainer[StoredKind]
    def __init__(self, nodes: _Optional[_Iterable[_Union[AuditedNode, _Mapping]]] = ..., managers: _Optional[_Union[_audit_pb2.AuditReport, _Mapping]] = ..., store: _Optional[_Iterable[_Union[StoredKind, _Mapping]]] = ...) -> None: ...

class AuditedNode(_message.Message):
    __slots__ = ("node_id", "hostname", "report", "unanswered", "files")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    HOSTNAME_FIELD_NUMBER: _ClassVar[int]
    REPORT_FIELD_NUMBER: _ClassVar[int]
    UNANSWERED_FIELD_NUMBER: _ClassVar[int]
    FILES_FIELD_NUMBER: _ClassVar[int]
    node_id: str
    hostname: str
    report: _audit_pb2.AuditReport
    unanswered: str
    files: _containers.RepeatedCompositeFieldContainer[_audit_pb2.HostFile]
    def __init__(self, node_id: _Optional[str] = ..., hostname: _Optional[str] = ..., report: _Optional[_Union[_audit_pb2.AuditReport, _Mapping]] = ..., unanswered: _Optional[str] = ..., files: _Optional[_Iterable[_Union[_audit_pb2.HostFile, _Mapping]]] = ...) -> None: ...

class StoredKind(_message.Message):
    __slots__ = ("kind", "count", "bytes")
    KIND_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    kind: str
    count: int
    bytes: int
    def __init__(self, kind: _Optional[str] = ..., count: _Optional[int] = ..., bytes: _Optional[int] = ...) -> None: ...

class InspectNetworkRequest(_message.Message):
    __slots__ = ("network",)
    NETWORK_FIELD_NUMBER: _ClassVar[int]
    network: str
    def __init__(self, network: _Optional[str] = ...) -> None: ...

class InspectNetworkResponse(_message.Message):
    __slots__ = ("version", "nodes", "services", "removal")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    REMOVAL_FIELD_NUMBER: _ClassVar[int]
    version: _objects_pb2.ClusterVersion
    nodes: _containers.RepeatedCompositeFieldContainer[NetworkFollower]
    services: _containers.RepeatedCompositeFieldContainer[NetworkService]
    removal: str
    def __init__(self, version: _Optional[_Union[_objects_pb2.ClusterVersion, _Mapping]] = ..., nodes: _Optional[_Iterable[_Union[NetworkFollower, _Mapping]]] = ..., services: _Optional[_Iterable[_Union[NetworkService, _Mapping]]] = ..., removal: _Optional[str] = ...) -> None: ...

class NetworkFollower(_message.Message):
    __slots__ = ("node_id", "node_name", "connected", "applied", "behind_entries", "endpoints")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_NAME_FIELD_NUMBER: _ClassVar[int]
    CONNECTED_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    BEHIND_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    ENDPOINTS_FIELD_NUMBER: _ClassVar[int]
    node_id: str
    node_name: str
    connected: bool
    applied: _objects_pb2.ClusterVersion
    behind_entries: int
    endpoints: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Endpoint]
    def __init__(self, node_id: _Optional[str] = ..., node_name: _Optional[str] = ..., connected: _Optional[bool] = ..., applied: _Optional[_Union[_objects_pb2.ClusterVersion, _Mapping]] = ..., behind_entries: _Optional[int] = ..., endpoints: _Optional[_Iterable[_Union[_objects_pb2.Endpoint, _Mapping]]] = ...) -> None: ...

class NetworkService(_message.Message):
    __slots__ = ("service_id", "name", "aliases", "mode", "virtual_ips", "ports", "affinity", "backends")
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    ALIASES_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    VIRTUAL_IPS_FIELD_NUMBER: _ClassVar[int]
    PORTS_FIELD_NUMBER: _ClassVar[int]
    AFFINITY_FIELD_NUMBER: _ClassVar[int]
    BACKENDS_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    name: str
    aliases: _containers.RepeatedScalarFieldContainer[str]
    mode: _types_pb2.EndpointMode
    virtual_ips: _containers.RepeatedScalarFieldContainer[str]
    ports: _containers.RepeatedCompositeFieldContainer[_specs_pb2.PortConfig]
    affinity: _types_pb2.Affinity
    backends: _containers.RepeatedCompositeFieldContainer[NetworkBackend]
    def __init__(self, service_id: _Optional[str] = ..., name: _Optional[str] = ..., aliases: _Optional[_Iterable[str]] = ..., mode: _Optional[_Union[_types_pb2.EndpointMode, str]] = ..., virtual_ips: _Optional[_Iterable[str]] = ..., ports: _Optional[_Iterable[_Union[_specs_pb2.PortConfig, _Mapping]]] = ..., affinity: _Optional[_Union[_types_pb2.Affinity, str]] = ..., backends: _Optional[_Iterable[_Union[NetworkBackend, _Mapping]]] = ...) -> None: ...

class NetworkBackend(_message.Message):
    __slots__ = ("task_id", "task_name", "node_id", "node_name", "addresses", "state")
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    TASK_NAME_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_NAME_FIELD_NUMBER: _ClassVar[int]
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    task_id: str
    task_name: str
    node_id: str
    node_name: str
    addresses: _containers.RepeatedScalarFieldContainer[str]
    state: _types_pb2.EndpointState
    def __init__(self, task_id: _Optional[str] = ..., task_name: _Optional[str] = ..., node_id: _Optional[str] = ..., node_name: _Optional[str] = ..., addresses: _Optional[_Iterable[str]] = ..., state: _Optional[_Union[_types_pb2.EndpointState, str]] = ...) -> None: ...
