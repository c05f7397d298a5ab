from covey.v1 import dispatcher_pb2 as _dispatcher_pb2
from covey.v1 import node_calls_pb2 as _node_calls_pb2
from covey.v1 import objects_pb2 as _objects_pb2
from covey.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ForceNewClusterRequest(_message.Message):
    __slots__ = ("advertise_address",)
    ADVERTISE_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    advertise_address: str
    def __init__(self, advertise_address: _Optional[str] = ...) -> None: ...

class ForceNewClusterResponse(_message.Message):
    __slots__ = ("cluster_id", "node_id")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    node_id: str
    def __init__(self, cluster_id: _Optional[str] = ..., node_id: _Optional[str] = ...) -> None: ...

class RestoreRequest(_message.Message):
    __slots__ = ("path", "advertise_address", "data_address", "passphrase", "store")
    PATH_FIELD_NUMBER: _ClassVar[int]
    ADVERTISE_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    DATA_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PASSPHRASE_FIELD_NUMBER: _ClassVar[int]
    STORE_FIELD_NUMBER: _ClassVar[int]
    path: str
    advertise_address: str
    data_address: str
    passphrase: str
    store: StoreOptions
    def __init__(self, path: _Optional[str] = ..., advertise_address: _Optional[str] = ..., data_address: _Optional[str] = ..., passphrase: _Optional[str] = ..., store: _Optional[_Union[StoreOptions, _Mapping]] = ...) -> None: ...

class RestoreResponse(_message.Message):
    __slots__ = ("cluster_id", "node_id")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    node_id: str
    def __init__(self, cluster_id: _Optional[str] = ..., node_id: _Optional[str] = ...) -> None: ...

class SetAddressRequest(_message.Message):
    __slots__ = ("advertise_address", "data_address", "listen_address", "manager_address")
    ADVERTISE_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    DATA_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    LISTEN_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    MANAGER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    advertise_address: str
    data_address: str
    listen_address: str
    manager_address: str
    def __init__(self, advertise_address: _Optional[str] = ..., data_address: _Optional[str] = ..., listen_address: _Optional[str] = ..., manager_address: _Optional[str] = ...) -> None: ...

class SetAddressResponse(_message.Message):
    __slots__ = ("without_majority",)
    WITHOUT_MAJORITY_FIELD_NUMBER: _ClassVar[int]
    without_majority: bool
    def __init__(self, without_majority: _Optional[bool] = ...) -> None: ...

class FollowMembershipRequest(_message.Message):
    __slots__ = ("role", "managers", "trust")
    ROLE_FIELD_NUMBER: _ClassVar[int]
    MANAGERS_FIELD_NUMBER: _ClassVar[int]
    TRUST_FIELD_NUMBER: _ClassVar[int]
    role: _types_pb2.NodeRole
    managers: _containers.RepeatedScalarFieldContainer[str]
    trust: _objects_pb2.NodeTrust
    def __init__(self, role: _Optional[_Union[_types_pb2.NodeRole, str]] = ..., managers: _Optional[_Iterable[str]] = ..., trust: _Optional[_Union[_objects_pb2.NodeTrust, _Mapping]] = ...) -> None: ...

class FollowMembershipResponse(_message.Message):
    __slots__ = ("trust",)
    TRUST_FIELD_NUMBER: _ClassVar[int]
    trust: _objects_pb2.NodeTrust
    def __init__(self, trust: _Optional[_Union[_objects_pb2.NodeTrust, _Mapping]] = ...) -> None: ...

class UnlockRequest(_message.Message):
    __slots__ = ("key",)
    KEY_FIELD_NUMBER: _ClassVar[int]
    key: str
    def __init__(self, key: _Optional[str] = ...) -> None: ...

class UnlockResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class FollowUnlockKeyRequest(_message.Message):
    __slots__ = ("key",)
    KEY_FIELD_NUMBER: _ClassVar[int]
    key: str
    def __init__(self, key: _Optional[str] = ...) -> None: ...

class FollowUnlockKeyResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class InitRequest(_message.Message):
    __slots__ = ("advertise_address", "data_address", "address_pools", "subnet_prefix_length", "vxlan_port", "availability", "store", "task_history_per_slot", "heartbeat_period_ms", "node_certificate_ns", "tunnel_rotation_ns", "listen_address", "autolock", "encrypt_networks", "preferred_address", "refuse_risky_changes", "plain_networks", "warn_of_risky_changes")
    ADVERTISE_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    DATA_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_POOLS_FIELD_NUMBER: _ClassVar[int]
    SUBNET_PREFIX_LENGTH_FIELD_NUMBER: _ClassVar[int]
    VXLAN_PORT_FIELD_NUMBER: _ClassVar[int]
    AVAILABILITY_FIELD_NUMBER: _ClassVar[int]
    STORE_FIELD_NUMBER: _ClassVar[int]
    TASK_HISTORY_PER_SLOT_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_PERIOD_MS_FIELD_NUMBER: _ClassVar[int]
    NODE_CERTIFICATE_NS_FIELD_NUMBER: _ClassVar[int]
    TUNNEL_ROTATION_NS_FIELD_NUMBER: _ClassVar[int]
    LISTEN_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    AUTOLOCK_FIELD_NUMBER: _ClassVar[int]
    ENCRYPT_NETWORKS_FIELD_NUMBER: _ClassVar[int]
    PREFERRED_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    REFUSE_RISKY_CHANGES_FIELD_NUMBER: _ClassVar[int]
    PLAIN_NETWORKS_FIELD_NUMBER: _ClassVar[int]
    WARN_OF_RISKY_CHANGES_FIELD_NUMBER: _ClassVar[int]
    advertise_address: str
    data_address: str
    address_pools: _containers.RepeatedScalarFieldContainer[str]
    subnet_prefix_length: int
    vxlan_port: int
    availability: _types_pb2.Availability
    store: StoreOptions
    task_history_per_slot: int
    heartbeat_period_ms: int
    node_certificate_ns: int
    tunnel_rotation_ns: int
    listen_address: str
    autolock: bool
    encrypt_networks: bool
    preferred_address: str
    refuse_risky_changes: bool
    plain_networks: bool
    warn_of_risky_changes: bool
    def __init__(self, advertise_address: _Optional[str] = ..., data_address: _Optional[str] = ..., address_pools: _Optional[_Iterable[str]] = ..., subnet_prefix_length: _Optional[int] = ..., vxlan_port: _Optional[int] = ..., availability: _Optional[_Union[_types_pb2.Availability, str]] = ..., store: _Optional[_Union[StoreOptions, _Mapping]] = ..., task_history_per_slot: _Optional[int] = ..., heartbeat_period_ms: _Optional[int] = ..., node_certificate_ns: _Optional[int] = ..., tunnel_rotation_ns: _Optional[int] = ..., listen_address: _Optional[str] = ..., autolock: _Optional[bool] = ..., encrypt_networks: _Optional[bool] = ..., preferred_address: _Optional[str] = ..., refuse_risky_changes: _Optional[bool] = ..., plain_networks: _Optional[bool] = ..., warn_of_risky_changes: _Optional[bool] = ...) -> None: ...

class StoreOptions(_message.Message):
    __slots__ = ("url", "ca_file", "certificate_file", "key_file", "username", "password_file", "prefix")
    URL_FIELD_NUMBER: _ClassVar[int]
    CA_FILE_FIELD_NUMBER: _ClassVar[int]
    CERTIFICATE_FILE_FIELD_NUMBER: _ClassVar[int]
    KEY_FILE_FIELD_NUMBER: _ClassVar[int]
    USERNAME_FIELD_NUMBER: _ClassVar[int]
    PASSWORD_FILE_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    url: str
    ca_file: str
    certificate_file: str
    key_file: str
    username: str
    password_file: str
    prefix: str
    def __init__(self, url: _Optional[str] = ..., ca_file: _Optional[str] = ..., certificate_file: _Optional[str] = ..., key_file: _Optional[str] = ..., username: _Optional[str] = ..., password_file: _Optional[str] = ..., prefix: _Optional[str] = ...) -> None: ...

class SetStoreRequest(_message.Message):
    __slots__ = ("store", "force")
    STORE_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    store: StoreOptions
    force: bool
    def __init__(self, store: _Optional[_Union[StoreOptions, _Mapping]] = ..., force: _Optional[bool] = ...) -> None: ...

class SetStoreResponse(_message.Message):
    __slots__ = ("updated", "warnings")
    UPDATED_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    updated: _containers.RepeatedScalarFieldContainer[str]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, updated: _Optional[_Iterable[str]] = ..., warnings: _Optional[_Iterable[str]] = ...) -> None: ...

class InitResponse(_message.Message):
    __slots__ = ("cluster_id", "node_id", "worker_token", "unlock_key")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    WORKER_TOKEN_FIELD_NUMBER: _ClassVar[int]
    UNLOCK_KEY_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    node_id: str
    worker_token: str
    unlock_key: str
    def __init__(self, cluster_id: _Optional[str] = ..., node_id: _Optional[str] = ..., worker_token: _Optional[str] = ..., unlock_key: _Optional[str] = ...) -> None: ...

class JoinRequest(_message.Message):
    __slots__ = ("token", "address", "advertise_address", "data_address", "availability", "listen_address")
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ADVERTISE_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    DATA_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    AVAILABILITY_FIELD_NUMBER: _ClassVar[int]
    LISTEN_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    token: str
    address: str
    advertise_address: str
    data_address: str
    availability: _types_pb2.Availability
    listen_address: str
    def __init__(self, token: _Optional[str] = ..., address: _Optional[str] = ..., advertise_address: _Optional[str] = ..., data_address: _Optional[str] = ..., availability: _Optional[_Union[_types_pb2.Availability, str]] = ..., listen_address: _Optional[str] = ...) -> None: ...

class JoinResponse(_message.Message):
    __slots__ = ("cluster_id", "node_id", "role", "rejoined")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    REJOINED_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    node_id: str
    role: _types_pb2.NodeRole
    rejoined: bool
    def __init__(self, cluster_id: _Optional[str] = ..., node_id: _Optional[str] = ..., role: _Optional[_Union[_types_pb2.NodeRole, str]] = ..., rejoined: _Optional[bool] = ...) -> None: ...

class LeaveRequest(_message.Message):
    __slots__ = ("force",)
    FORCE_FIELD_NUMBER: _ClassVar[int]
    force: bool
    def __init__(self, force: _Optional[bool] = ...) -> None: ...

class LeaveResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class InfoRequest(_message.Message):
    __slots__ = ("brief",)
    BRIEF_FIELD_NUMBER: _ClassVar[int]
    brief: bool
    def __init__(self, brief: _Optional[bool] = ...) -> None: ...

class InfoResponse(_message.Message):
    __slots__ = ("version", "node_id", "cluster_id", "node_name", "role", "managers", "advertise_address", "processes", "under_way", "problem", "locked", "lock_notes", "data_address", "local_data_address", "address_problem", "join_refusal", "feature_level")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_NAME_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    MANAGERS_FIELD_NUMBER: _ClassVar[int]
    ADVERTISE_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PROCESSES_FIELD_NUMBER: _ClassVar[int]
    UNDER_WAY_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    LOCKED_FIELD_NUMBER: _ClassVar[int]
    LOCK_NOTES_FIELD_NUMBER: _ClassVar[int]
    DATA_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    LOCAL_DATA_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_PROBLEM_FIELD_NUMBER: _ClassVar[int]
    JOIN_REFUSAL_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    version: str
    node_id: str
    cluster_id: str
    node_name: str
    role: _types_pb2.NodeRole
    managers: _containers.RepeatedScalarFieldContainer[str]
    advertise_address: str
    processes: _containers.RepeatedCompositeFieldContainer[ProcessInfo]
    under_way: str
    problem: str
    locked: bool
    lock_notes: _containers.RepeatedScalarFieldContainer[str]
    data_address: str
    local_data_address: str
    address_problem: str
    join_refusal: str
    feature_level: int
    def __init__(self, version: _Optional[str] = ..., node_id: _Optional[str] = ..., cluster_id: _Optional[str] = ..., node_name: _Optional[str] = ..., role: _Optional[_Union[_types_pb2.NodeRole, str]] = ..., managers: _Optional[_Iterable[str]] = ..., advertise_address: _Optional[str] = ..., processes: _Optional[_Iterable[_Union[ProcessInfo, _Mapping]]] = ..., under_way: _Optional[str] = ..., problem: _Optional[str] = ..., locked: _Optional[bool] = ..., lock_notes: _Optional[_Iterable[str]] = ..., data_address: _Optional[str] = ..., local_data_address: _Optional[str] = ..., address_problem: _Optional[str] = ..., join_refusal: _Optional[str] = ..., feature_level: _Optional[int] = ...) -> None: ...

class ProcessInfo(_message.Message):
    __slots__ = ("name", "running", "pid", "restarts", "last_error")
    NAME_FIELD_NUMBER: _ClassVar[int]
    RUNNING_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    RESTARTS_FIELD_NUMBER: _ClassVar[int]
    LAST_ERROR_FIELD_NUMBER: _ClassVar[int]
    name: str
    running: bool
    pid: int
    restarts: int
    last_error: str
    def __init__(self, name: _Optional[str] = ..., running: _Optional[bool] = ..., pid: _Optional[int] = ..., restarts: _Optional[int] = ..., last_error: _Optional[str] = ...) -> None: ...
