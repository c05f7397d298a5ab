from covey.v1 import specs_pb2 as _specs_pb2
from covey.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Meta(_message.Message):
    __slots__ = ("version", "created_at_ns", "updated_at_ns")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_NS_FIELD_NUMBER: _ClassVar[int]
    UPDATED_AT_NS_FIELD_NUMBER: _ClassVar[int]
    version: int
    created_at_ns: int
    updated_at_ns: int
    def __init__(self, version: _Optional[int] = ..., created_at_ns: _Optional[int] = ..., updated_at_ns: _Optional[int] = ...) -> None: ...

class ClusterVersion(_message.Message):
    __slots__ = ("epoch", "index")
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    epoch: int
    index: int
    def __init__(self, epoch: _Optional[int] = ..., index: _Optional[int] = ...) -> None: ...

class RootCa(_message.Message):
    __slots__ = ("certificate_pem", "key_pem", "digest")
    CERTIFICATE_PEM_FIELD_NUMBER: _ClassVar[int]
    KEY_PEM_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    certificate_pem: str
    key_pem: str
    digest: str
    def __init__(self, certificate_pem: _Optional[str] = ..., key_pem: _Optional[str] = ..., digest: _Optional[str] = ...) -> None: ...

class RootRotation(_message.Message):
    __slots__ = ("in_progress", "step", "next_root", "former_roots", "force_rotate")
    IN_PROGRESS_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    NEXT_ROOT_FIELD_NUMBER: _ClassVar[int]
    FORMER_ROOTS_FIELD_NUMBER: _ClassVar[int]
    FORCE_ROTATE_FIELD_NUMBER: _ClassVar[int]
    in_progress: bool
    step: str
    next_root: RootCa
    former_roots: _containers.RepeatedCompositeFieldContainer[RootCa]
    force_rotate: int
    def __init__(self, in_progress: _Optional[bool] = ..., step: _Optional[str] = ..., next_root: _Optional[_Union[RootCa, _Mapping]] = ..., former_roots: _Optional[_Iterable[_Union[RootCa, _Mapping]]] = ..., force_rotate: _Optional[int] = ...) -> None: ...

class NodeTrust(_message.Message):
    __slots__ = ("step", "roots")
    STEP_FIELD_NUMBER: _ClassVar[int]
    ROOTS_FIELD_NUMBER: _ClassVar[int]
    step: str
    roots: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, step: _Optional[str] = ..., roots: _Optional[_Iterable[str]] = ...) -> None: ...

class JoinSecrets(_message.Message):
    __slots__ = ("worker", "manager")
    WORKER_FIELD_NUMBER: _ClassVar[int]
    MANAGER_FIELD_NUMBER: _ClassVar[int]
    worker: str
    manager: str
    def __init__(self, worker: _Optional[str] = ..., manager: _Optional[str] = ...) -> None: ...

class TunnelTurn(_message.Message):
    __slots__ = ("generation", "since_ns")
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    SINCE_NS_FIELD_NUMBER: _ClassVar[int]
    generation: int
    since_ns: int
    def __init__(self, generation: _Optional[int] = ..., since_ns: _Optional[int] = ...) -> None: ...

class Cluster(_message.Message):
    __slots__ = ("id", "meta", "spec", "epoch", "feature_level", "root_ca", "join_secrets", "tunnels", "client_certificates", "registry_logins", "root_rotation", "unlock_keys", "rebalance", "unheard_nodes", "backups", "is_paused", "managers_without_apprise", "awaited_backups", "dns_secret_id", "address_records", "images_checked_ns", "volumes_migrated")
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    ROOT_CA_FIELD_NUMBER: _ClassVar[int]
    JOIN_SECRETS_FIELD_NUMBER: _ClassVar[int]
    TUNNELS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_CERTIFICATES_FIELD_NUMBER: _ClassVar[int]
    REGISTRY_LOGINS_FIELD_NUMBER: _ClassVar[int]
    ROOT_ROTATION_FIELD_NUMBER: _ClassVar[int]
    UNLOCK_KEYS_FIELD_NUMBER: _ClassVar[int]
    REBALANCE_FIELD_NUMBER: _ClassVar[int]
    UNHEARD_NODES_FIELD_NUMBER: _ClassVar[int]
    BACKUPS_FIELD_NUMBER: _ClassVar[int]
    IS_PAUSED_FIELD_NUMBER: _ClassVar[int]
    MANAGERS_WITHOUT_APPRISE_FIELD_NUMBER: _ClassVar[int]
    AWAITED_BACKUPS_FIELD_NUMBER: _ClassVar[int]
    DNS_SECRET_ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_RECORDS_FIELD_NUMBER: _ClassVar[int]
    IMAGES_CHECKED_NS_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_MIGRATED_FIELD_NUMBER: _ClassVar[int]
    id: str
    meta: Meta
    spec: _specs_pb2.ClusterSpec
    epoch: int
    feature_level: int
    root_ca: RootCa
    join_secrets: JoinSecrets
    tunnels: TunnelTurn
    client_certificates: _containers.RepeatedCompositeFieldContainer[ClientCertificate]
    registry_logins: _containers.RepeatedCompositeFieldContainer[RegistryLogin]
    root_rotation: RootRotation
    unlock_keys: UnlockKeys
    rebalance: RebalanceRun
    unheard_nodes: _containers.RepeatedScalarFieldContainer[str]
    backups: BackupSettings
    is_paused: bool
    managers_without_apprise: _containers.RepeatedScalarFieldContainer[str]
    awaited_backups: _containers.RepeatedCompositeFieldContainer[AwaitedBackup]
    dns_secret_id: str
    address_records: AddressRecords
    images_checked_ns: int
    volumes_migrated: bool
    def __init__(self, id: _Optional[str] = ..., meta: _Optional[_Union[Meta, _Mapping]] = ..., spec: _Optional[_Union[_specs_pb2.ClusterSpec, _Mapping]] = ..., epoch: _Optional[int] = ..., feature_level: _Optional[int] = ..., root_ca: _Optional[_Union[RootCa, _Mapping]] = ..., join_secrets: _Optional[_Union[JoinSecrets, _Mapping]] = ..., tunnels: _Optional[_Union[TunnelTurn, _Mapping]] = ..., client_certificates: _Optional[_Iterable[_Union[ClientCertificate, _Mapping]]] = ..., registry_logins: _Optional[_Iterable[_Union[RegistryLogin, _Mapping]]] = ..., root_rotation: _Optional[_Union[RootRotation, _Mapping]] = ..., unlock_keys: _Optional[_Union[UnlockKeys, _Mapping]] = ..., rebalance: _Optional[_Union[RebalanceRun, _Mapping]] = ..., unheard_nodes: _Optional[_Iterable[str]] = ..., backups: _Optional[_Union[BackupSettings, _Mapping]] = ..., is_paused: _Optional[bool] = ..., managers_without_apprise: _Optional[_Iterable[str]] = ..., awaited_backups: _Optional[_Iterable[_Union[AwaitedBackup, _Mapping]]] = ..., dns_secret_id: _Optional[str] = ..., address_records: _Optional[_Union[AddressRecords, _Mapping]] = ..., images_checked_ns: _Optional[int] = ..., volumes_migrated: _Optional[bool] = ...) -> None: ...

class AddressRecords(_message.Message):
    __slots__ = ("secret_id", "names", "addresses")
    SECRET_ID_FIELD_NUMBER: _ClassVar[int]
    NAMES_FIELD_NUMBER: _ClassVar[int]
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    secret_id: str
    names: _containers.RepeatedCompositeFieldContainer[PublishedName]
    addresses: _containers.RepeatedCompositeFieldContainer[NodeAddress]
    def __init__(self, secret_id: _Optional[str] = ..., names: _Optional[_Iterable[_Union[PublishedName, _Mapping]]] = ..., addresses: _Optional[_Iterable[_Union[NodeAddress, _Mapping]]] = ...) -> None: ...

class PublishedName(_message.Message):
    __slots__ = ("name", "addresses", "ttl_s", "cached_until_ns", "is_settled", "error", "detail", "failing_since_ns")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    TTL_S_FIELD_NUMBER: _ClassVar[int]
    CACHED_UNTIL_NS_FIELD_NUMBER: _ClassVar[int]
    IS_SETTLED_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    FAILING_SINCE_NS_FIELD_NUMBER: _ClassVar[int]
    name: str
    addresses: _containers.RepeatedScalarFieldContainer[str]
    ttl_s: int
    cached_until_ns: int
    is_settled: bool
    error: str
    detail: str
    failing_since_ns: int
    def __init__(self, name: _Optional[str] = ..., addresses: _Optional[_Iterable[str]] = ..., ttl_s: _Optional[int] = ..., cached_until_ns: _Optional[int] = ..., is_settled: _Optional[bool] = ..., error: _Optional[str] = ..., detail: _Optional[str] = ..., failing_since_ns: _Optional[int] = ...) -> None: ...

class NodeAddress(_message.Message):
    __slots__ = ("address", "node_id", "node_name", "state", "is_tested", "error")
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_NAME_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    IS_TESTED_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    address: str
    node_id: str
    node_name: str
    state: str
    is_tested: bool
    error: str
    def __init__(self, address: _Optional[str] = ..., node_id: _Optional[str] = ..., node_name: _Optional[str] = ..., state: _Optional[str] = ..., is_tested: _Optional[bool] = ..., error: _Optional[str] = ...) -> None: ...

class AwaitedBackup(_message.Message):
    __slots__ = ("service", "place", "source", "volume", "node_id", "node_name", "now_on", "lineage")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    PLACE_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    VOLUME_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_NAME_FIELD_NUMBER: _ClassVar[int]
    NOW_ON_FIELD_NUMBER: _ClassVar[int]
    LINEAGE_FIELD_NUMBER: _ClassVar[int]
    service: str
    place: str
    source: str
    volume: str
    node_id: str
    node_name: str
    now_on: str
    lineage: str
    def __init__(self, service: _Optional[str] = ..., place: _Optional[str] = ..., source: _Optional[str] = ..., volume: _Optional[str] = ..., node_id: _Optional[str] = ..., node_name: _Optional[str] = ..., now_on: _Optional[str] = ..., lineage: _Optional[str] = ...) -> None: ...

class RebalanceRun(_message.Message):
    __slots__ = ("number", "in_progress", "moved", "failed", "latest", "left_alone")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    IN_PROGRESS_FIELD_NUMBER: _ClassVar[int]
    MOVED_FIELD_NUMBER: _ClassVar[int]
    FAILED_FIELD_NUMBER: _ClassVar[int]
    LATEST_FIELD_NUMBER: _ClassVar[int]
    LEFT_ALONE_FIELD_NUMBER: _ClassVar[int]
    number: int
    in_progress: bool
    moved: int
    failed: int
    latest: _containers.RepeatedScalarFieldContainer[str]
    left_alone: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, number: _Optional[int] = ..., in_progress: _Optional[bool] = ..., moved: _Optional[int] = ..., failed: _Optional[int] = ..., latest: _Optional[_Iterable[str]] = ..., left_alone: _Optional[_Iterable[str]] = ...) -> None: ...

class UnlockKeys(_message.Message):
    __slots__ = ("current", "offered")
    CURRENT_FIELD_NUMBER: _ClassVar[int]
    OFFERED_FIELD_NUMBER: _ClassVar[int]
    current: str
    offered: str
    def __init__(self, current: _Optional[str] = ..., offered: _Optional[str] = ...) -> None: ...

class RegistryLogin(_message.Message):
    __slots__ = ("registry", "auth", "created_at_ns", "created_by")
    REGISTRY_FIELD_NUMBER: _ClassVar[int]
    AUTH_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_NS_FIELD_NUMBER: _ClassVar[int]
    CREATED_BY_FIELD_NUMBER: _ClassVar[int]
    registry: str
    auth: _specs_pb2.RegistryAuth
    created_at_ns: int
    created_by: str
    def __init__(self, registry: _Optional[str] = ..., auth: _Optional[_Union[_specs_pb2.RegistryAuth, _Mapping]] = ..., created_at_ns: _Optional[int] = ..., created_by: _Optional[str] = ...) -> None: ...

class ClientCertificate(_message.Message):
    __slots__ = ("name", "serial", "created_at_ns", "expires_at_ns", "issued_by", "role", "stack")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SERIAL_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_NS_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_NS_FIELD_NUMBER: _ClassVar[int]
    ISSUED_BY_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    STACK_FIELD_NUMBER: _ClassVar[int]
    name: str
    serial: str
    created_at_ns: int
    expires_at_ns: int
    issued_by: str
    role: _types_pb2.ClientRole
    stack: str
    def __init__(self, name: _Optional[str] = ..., serial: _Optional[str] = ..., created_at_ns: _Optional[int] = ..., expires_at_ns: _Optional[int] = ..., issued_by: _Optional[str] = ..., role: _Optional[_Union[_types_pb2.ClientRole, str]] = ..., stack: _Optional[str] = ...) -> None: ...

class TunnelKey(_message.Message):
    __slots__ = ("generation", "public_key", "port")
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    PUBLIC_KEY_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    generation: int
    public_key: str
    port: int
    def __init__(self, generation: _Optional[int] = ..., public_key: _Optional[str] = ..., port: _Optional[int] = ...) -> None: ...

class NodeNetworking(_message.Message):
    __slots__ = ("keeps_client_address", "encryption", "tunnel_keys", "remarks", "interfaces", "without_ipv6", "answers_probes", "serves_routes", "last_repair", "on_vpn")
    KEEPS_CLIENT_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ENCRYPTION_FIELD_NUMBER: _ClassVar[int]
    TUNNEL_KEYS_FIELD_NUMBER: _ClassVar[int]
    REMARKS_FIELD_NUMBER: _ClassVar[int]
    INTERFACES_FIELD_NUMBER: _ClassVar[int]
    WITHOUT_IPV6_FIELD_NUMBER: _ClassVar[int]
    ANSWERS_PROBES_FIELD_NUMBER: _ClassVar[int]
    SERVES_ROUTES_FIELD_NUMBER: _ClassVar[int]
    LAST_REPAIR_FIELD_NUMBER: _ClassVar[int]
    ON_VPN_FIELD_NUMBER: _ClassVar[int]
    keeps_client_address: bool
    encryption: str
    tunnel_keys: _containers.RepeatedCompositeFieldContainer[TunnelKey]
    remarks: _containers.RepeatedScalarFieldContainer[str]
    interfaces: _containers.RepeatedScalarFieldContainer[str]
    without_ipv6: bool
    answers_probes: bool
    serves_routes: bool
    last_repair: NetworkRepair
    on_vpn: bool
    def __init__(self, keeps_client_address: _Optional[bool] = ..., encryption: _Optional[str] = ..., tunnel_keys: _Optional[_Iterable[_Union[TunnelKey, _Mapping]]] = ..., remarks: _Optional[_Iterable[str]] = ..., interfaces: _Optional[_Iterable[str]] = ..., without_ipv6: _Optional[bool] = ..., answers_probes: _Optional[bool] = ..., serves_routes: _Optional[bool] = ..., last_repair: _Optional[_Union[NetworkRepair, _Mapping]] = ..., on_vpn: _Optional[bool] = ...) -> None: ...

class NetworkRepair(_message.Message):
    __slots__ = ("at_ns", "damage")
    AT_NS_FIELD_NUMBER: _ClassVar[int]
    DAMAGE_FIELD_NUMBER: _ClassVar[int]
    at_ns: int
    damage: str
    def __init__(self, at_ns: _Optional[int] = ..., damage: _Optional[str] = ...) -> None: ...

class NodeCondition(_message.Message):
    __slots__ = ("kind", "cause", "remedy", "peer_id", "effect")
    KIND_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    REMEDY_FIELD_NUMBER: _ClassVar[int]
    PEER_ID_FIELD_NUMBER: _ClassVar[int]
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    kind: str
    cause: str
    remedy: str
    peer_id: str
    effect: str
    def __init__(self, kind: _Optional[str] = ..., cause: _Optional[str] = ..., remedy: _Optional[str] = ..., peer_id: _Optional[str] = ..., effect: _Optional[str] = ...) -> None: ...

class RouteFault(_message.Message):
    __slots__ = ("route", "port", "reason")
    ROUTE_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    route: str
    port: int
    reason: str
    def __init__(self, route: _Optional[str] = ..., port: _Optional[int] = ..., reason: _Optional[str] = ...) -> None: ...

class AuditCount(_message.Message):
    __slots__ = ("kind", "number")
    KIND_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    kind: str
    number: int
    def __init__(self, kind: _Optional[str] = ..., number: _Optional[int] = ...) -> None: ...

class AuditSummary(_message.Message):
    __slots__ = ("at_ns", "compared", "counts", "unused_images", "unused_image_bytes")
    AT_NS_FIELD_NUMBER: _ClassVar[int]
    COMPARED_FIELD_NUMBER: _ClassVar[int]
    COUNTS_FIELD_NUMBER: _ClassVar[int]
    UNUSED_IMAGES_FIELD_NUMBER: _ClassVar[int]
    UNUSED_IMAGE_BYTES_FIELD_NUMBER: _ClassVar[int]
    at_ns: int
    compared: int
    counts: _containers.RepeatedCompositeFieldContainer[AuditCount]
    unused_images: int
    unused_image_bytes: int
    def __init__(self, at_ns: _Optional[int] = ..., compared: _Optional[int] = ..., counts: _Optional[_Iterable[_Union[AuditCount, _Mapping]]] = ..., unused_images: _Optional[int] = ..., unused_image_bytes: _Optional[int] = ...) -> None: ...

class NodeDescription(_message.Message):
    __slots__ = ("hostname", "platform", "resources", "engine_version", "engine_labels", "data_address", "networking", "audit", "feature_level", "boot_id", "trust", "conditions", "allowed", "route_faults", "takes_snapshots", "needs_reboot", "no_room_to_rewrite")
    class EngineLabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    HOSTNAME_FIELD_NUMBER: _ClassVar[int]
    PLATFORM_FIELD_NUMBER: _ClassVar[int]
    RESOURCES_FIELD_NUMBER: _ClassVar[int]
    ENGINE_VERSION_FIELD_NUMBER: _ClassVar[int]
    ENGINE_LABELS_FIELD_NUMBER: _ClassVar[int]
    DATA_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    NETWORKING_FIELD_NUMBER: _ClassVar[int]
    AUDIT_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    BOOT_ID_FIELD_NUMBER: _ClassVar[int]
    TRUST_FIELD_NUMBER: _ClassVar[int]
    CONDITIONS_FIELD_NUMBER: _ClassVar[int]
    ALLOWED_FIELD_NUMBER: _ClassVar[int]
    ROUTE_FAULTS_FIELD_NUMBER: _ClassVar[int]
    TAKES_SNAPSHOTS_FIELD_NUMBER: _ClassVar[int]
    NEEDS_REBOOT_FIELD_NUMBER: _ClassVar[int]
    NO_ROOM_TO_REWRITE_FIELD_NUMBER: _ClassVar[int]
    hostname: str
    platform: _specs_pb2.Platform
    resources: _specs_pb2.Resources
    engine_version: str
    engine_labels: _containers.ScalarMap[str, str]
    data_address: str
    networking: NodeNetworking
    audit: AuditSummary
    feature_level: int
    boot_id: str
    trust: NodeTrust
    conditions: _containers.RepeatedCompositeFieldContainer[NodeCondition]
    allowed: _containers.RepeatedScalarFieldContainer[str]
    route_faults: _containers.RepeatedCompositeFieldContainer[RouteFault]
    takes_snapshots: bool
    needs_reboot: bool
    no_room_to_rewrite: str
    def __init__(self, hostname: _Optional[str] = ..., platform: _Optional[_Union[_specs_pb2.Platform, _Mapping]] = ..., resources: _Optional[_Union[_specs_pb2.Resources, _Mapping]] = ..., engine_version: _Optional[str] = ..., engine_labels: _Optional[_Mapping[str, str]] = ..., data_address: _Optional[str] = ..., networking: _Optional[_Union[NodeNetworking, _Mapping]] = ..., audit: _Optional[_Union[AuditSummary, _Mapping]] = ..., feature_level: _Optional[int] = ..., boot_id: _Optional[str] = ..., trust: _Optional[_Union[NodeTrust, _Mapping]] = ..., conditions: _Optional[_Iterable[_Union[NodeCondition, _Mapping]]] = ..., allowed: _Optional[_Iterable[str]] = ..., route_faults: _Optional[_Iterable[_Union[RouteFault, _Mapping]]] = ..., takes_snapshots: _Optional[bool] = ..., needs_reboot: _Optional[bool] = ..., no_room_to_rewrite: _Optional[str] = ...) -> None: ...

class NodeStatus(_message.Message):
    __slots__ = ("state", "message", "address", "keeps_tasks", "lost_after", "clones", "reason")
    STATE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    KEEPS_TASKS_FIELD_NUMBER: _ClassVar[int]
    LOST_AFTER_FIELD_NUMBER: _ClassVar[int]
    CLONES_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    state: _types_pb2.NodeState
    message: str
    address: str
    keeps_tasks: bool
    lost_after: ClusterVersion
    clones: _containers.RepeatedCompositeFieldContainer[NodeHost]
    reason: str
    def __init__(self, state: _Optional[_Union[_types_pb2.NodeState, str]] = ..., message: _Optional[str] = ..., address: _Optional[str] = ..., keeps_tasks: _Optional[bool] = ..., lost_after: _Optional[_Union[ClusterVersion, _Mapping]] = ..., clones: _Optional[_Iterable[_Union[NodeHost, _Mapping]]] = ..., reason: _Optional[str] = ...) -> None: ...

class NodeHost(_message.Message):
    __slots__ = ("address", "boot_id")
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    BOOT_ID_FIELD_NUMBER: _ClassVar[int]
    address: str
    boot_id: str
    def __init__(self, address: _Optional[str] = ..., boot_id: _Optional[str] = ...) -> None: ...

class Node(_message.Message):
    __slots__ = ("id", "meta", "spec", "description", "status", "role", "certificate_expires_at_ns", "certificate_begins_at_ns", "troubles_began_ns", "reboot", "network_reservation", "awaits_volumes")
    class TroublesBeganNsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    CERTIFICATE_EXPIRES_AT_NS_FIELD_NUMBER: _ClassVar[int]
    CERTIFICATE_BEGINS_AT_NS_FIELD_NUMBER: _ClassVar[int]
    TROUBLES_BEGAN_NS_FIELD_NUMBER: _ClassVar[int]
    REBOOT_FIELD_NUMBER: _ClassVar[int]
    NETWORK_RESERVATION_FIELD_NUMBER: _ClassVar[int]
    AWAITS_VOLUMES_FIELD_NUMBER: _ClassVar[int]
    id: str
    meta: Meta
    spec: _specs_pb2.NodeSpec
    description: NodeDescription
    status: NodeStatus
    role: _types_pb2.NodeRole
    certificate_expires_at_ns: int
    certificate_begins_at_ns: int
    troubles_began_ns: _containers.ScalarMap[str, int]
    reboot: NodeReboot
    network_reservation: NetworkReservation
    awaits_volumes: bool
    def __init__(self, id: _Optional[str] = ..., meta: _Optional[_Union[Meta, _Mapping]] = ..., spec: _Optional[_Union[_specs_pb2.NodeSpec, _Mapping]] = ..., description: _Optional[_Union[NodeDescription, _Mapping]] = ..., status: _Optional[_Union[NodeStatus, _Mapping]] = ..., role: _Optional[_Union[_types_pb2.NodeRole, str]] = ..., certificate_expires_at_ns: _Optional[int] = ..., certificate_begins_at_ns: _Optional[int] = ..., troubles_began_ns: _Optional[_Mapping[str, int]] = ..., reboot: _Optional[_Union[NodeReboot, _Mapping]] = ..., network_reservation: _Optional[_Union[NetworkReservation, _Mapping]] = ..., awaits_volumes: _Optional[bool] = ...) -> None: ...

class NetworkReservation(_message.Message):
    __slots__ = ("vnis", "addresses", "stop_ns")
    VNIS_FIELD_NUMBER: _ClassVar[int]
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    STOP_NS_FIELD_NUMBER: _ClassVar[int]
    vnis: _containers.RepeatedScalarFieldContainer[int]
    addresses: _containers.RepeatedScalarFieldContainer[str]
    stop_ns: int
    def __init__(self, vnis: _Optional[_Iterable[int]] = ..., addresses: _Optional[_Iterable[str]] = ..., stop_ns: _Optional[int] = ...) -> None: ...

class RebootMove(_message.Message):
    __slots__ = ("first_node_id", "to_node_id", "volumes", "service_ids")
    FIRST_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    TO_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    SERVICE_IDS_FIELD_NUMBER: _ClassVar[int]
    first_node_id: str
    to_node_id: str
    volumes: _containers.RepeatedScalarFieldContainer[str]
    service_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, first_node_id: _Optional[str] = ..., to_node_id: _Optional[str] = ..., volumes: _Optional[_Iterable[str]] = ..., service_ids: _Optional[_Iterable[str]] = ...) -> None: ...

class NodeReboot(_message.Message):
    __slots__ = ("availability", "boot_id", "serving", "of_all_hosts", "moves")
    class ServingEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    AVAILABILITY_FIELD_NUMBER: _ClassVar[int]
    BOOT_ID_FIELD_NUMBER: _ClassVar[int]
    SERVING_FIELD_NUMBER: _ClassVar[int]
    OF_ALL_HOSTS_FIELD_NUMBER: _ClassVar[int]
    MOVES_FIELD_NUMBER: _ClassVar[int]
    availability: _types_pb2.Availability
    boot_id: str
    serving: _containers.ScalarMap[str, int]
    of_all_hosts: bool
    moves: _containers.RepeatedCompositeFieldContainer[RebootMove]
    def __init__(self, availability: _Optional[_Union[_types_pb2.Availability, str]] = ..., boot_id: _Optional[str] = ..., serving: _Optional[_Mapping[str, int]] = ..., of_all_hosts: _Optional[bool] = ..., moves: _Optional[_Iterable[_Union[RebootMove, _Mapping]]] = ...) -> None: ...

class VirtualIp(_message.Message):
    __slots__ = ("network_id", "address")
    NETWORK_ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    network_id: str
    address: str
    def __init__(self, network_id: _Optional[str] = ..., address: _Optional[str] = ...) -> None: ...

class UpdateStatus(_message.Message):
    __slots__ = ("state", "started_at_ns", "completed_at_ns", "message", "is_restart")
    STATE_FIELD_NUMBER: _ClassVar[int]
    STARTED_AT_NS_FIELD_NUMBER: _ClassVar[int]
    COMPLETED_AT_NS_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    IS_RESTART_FIELD_NUMBER: _ClassVar[int]
    state: _types_pb2.UpdateState
    started_at_ns: int
    completed_at_ns: int
    message: str
    is_restart: bool
    def __init__(self, state: _Optional[_Union[_types_pb2.UpdateState, str]] = ..., started_at_ns: _Optional[int] = ..., completed_at_ns: _Optional[int] = ..., message: _Optional[str] = ..., is_restart: _Optional[bool] = ...) -> None: ...

class Dependent(_message.Message):
    __slots__ = ("service", "service_id", "obstacle", "is_deferred", "is_risky")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    OBSTACLE_FIELD_NUMBER: _ClassVar[int]
    IS_DEFERRED_FIELD_NUMBER: _ClassVar[int]
    IS_RISKY_FIELD_NUMBER: _ClassVar[int]
    service: str
    service_id: str
    obstacle: str
    is_deferred: bool
    is_risky: bool
    def __init__(self, service: _Optional[str] = ..., service_id: _Optional[str] = ..., obstacle: _Optional[str] = ..., is_deferred: _Optional[bool] = ..., is_risky: _Optional[bool] = ...) -> None: ...

class DataRewind(_message.Message):
    __slots__ = ("slots", "spares_dependents", "count", "dependents")
    SLOTS_FIELD_NUMBER: _ClassVar[int]
    SPARES_DEPENDENTS_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    DEPENDENTS_FIELD_NUMBER: _ClassVar[int]
    slots: _containers.RepeatedScalarFieldContainer[int]
    spares_dependents: bool
    count: int
    dependents: _containers.RepeatedCompositeFieldContainer[Dependent]
    def __init__(self, slots: _Optional[_Iterable[int]] = ..., spares_dependents: _Optional[bool] = ..., count: _Optional[int] = ..., dependents: _Optional[_Iterable[_Union[Dependent, _Mapping]]] = ...) -> None: ...

class ChangedDependency(_message.Message):
    __slots__ = ("dependency", "restart_generation")
    DEPENDENCY_FIELD_NUMBER: _ClassVar[int]
    RESTART_GENERATION_FIELD_NUMBER: _ClassVar[int]
    dependency: _specs_pb2.Dependency
    restart_generation: int
    def __init__(self, dependency: _Optional[_Union[_specs_pb2.Dependency, _Mapping]] = ..., restart_generation: _Optional[int] = ...) -> None: ...

class Hold(_message.Message):
    __slots__ = ("dependencies", "first_revision", "serving_revision_id")
    DEPENDENCIES_FIELD_NUMBER: _ClassVar[int]
    FIRST_REVISION_FIELD_NUMBER: _ClassVar[int]
    SERVING_REVISION_ID_FIELD_NUMBER: _ClassVar[int]
    dependencies: _containers.RepeatedCompositeFieldContainer[ChangedDependency]
    first_revision: int
    serving_revision_id: str
    def __init__(self, dependencies: _Optional[_Iterable[_Union[ChangedDependency, _Mapping]]] = ..., first_revision: _Optional[int] = ..., serving_revision_id: _Optional[str] = ...) -> None: ...

class Service(_message.Message):
    __slots__ = ("id", "meta", "name", "revision_id", "previous_revision_id", "last_revision_number", "virtual_ips", "ports", "allocation_error", "update_status", "pending_delete", "stopped", "awaited", "hold", "unstarted", "leased", "schedule", "trial", "awaits_port", "job_timer", "suspended_by_deploy", "unloaded", "dumps_loaded", "ended", "last_deploy", "one_off", "unchecked", "left_files", "error_watch", "lost_data", "known_warnings", "rewind", "restart_round", "skipped_rollback", "loading_until_ns", "restart_owed_ns", "stopped_for", "restore", "maintenance", "newer_image")
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    REVISION_ID_FIELD_NUMBER: _ClassVar[int]
    PREVIOUS_REVISION_ID_FIELD_NUMBER: _ClassVar[int]
    LAST_REVISION_NUMBER_FIELD_NUMBER: _ClassVar[int]
    VIRTUAL_IPS_FIELD_NUMBER: _ClassVar[int]
    PORTS_FIELD_NUMBER: _ClassVar[int]
    ALLOCATION_ERROR_FIELD_NUMBER: _ClassVar[int]
    UPDATE_STATUS_FIELD_NUMBER: _ClassVar[int]
    PENDING_DELETE_FIELD_NUMBER: _ClassVar[int]
    STOPPED_FIELD_NUMBER: _ClassVar[int]
    AWAITED_FIELD_NUMBER: _ClassVar[int]
    HOLD_FIELD_NUMBER: _ClassVar[int]
    UNSTARTED_FIELD_NUMBER: _ClassVar[int]
    LEASED_FIELD_NUMBER: _ClassVar[int]
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    TRIAL_FIELD_NUMBER: _ClassVar[int]
    AWAITS_PORT_FIELD_NUMBER: _ClassVar[int]
    JOB_TIMER_FIELD_NUMBER: _ClassVar[int]
    SUSPENDED_BY_DEPLOY_FIELD_NUMBER: _ClassVar[int]
    UNLOADED_FIELD_NUMBER: _ClassVar[int]
    DUMPS_LOADED_FIELD_NUMBER: _ClassVar[int]
    ENDED_FIELD_NUMBER: _ClassVar[int]
    LAST_DEPLOY_FIELD_NUMBER: _ClassVar[int]
    ONE_OFF_FIELD_NUMBER: _ClassVar[int]
    UNCHECKED_FIELD_NUMBER: _ClassVar[int]
    LEFT_FILES_FIELD_NUMBER: _ClassVar[int]
    ERROR_WATCH_FIELD_NUMBER: _ClassVar[int]
    LOST_DATA_FIELD_NUMBER: _ClassVar[int]
    KNOWN_WARNINGS_FIELD_NUMBER: _ClassVar[int]
    REWIND_FIELD_NUMBER: _ClassVar[int]
    RESTART_ROUND_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_ROLLBACK_FIELD_NUMBER: _ClassVar[int]
    LOADING_UNTIL_NS_FIELD_NUMBER: _ClassVar[int]
    RESTART_OWED_NS_FIELD_NUMBER: _ClassVar[int]
    STOPPED_FOR_FIELD_NUMBER: _ClassVar[int]
    RESTORE_FIELD_NUMBER: _ClassVar[int]
    MAINTENANCE_FIELD_NUMBER: _ClassVar[int]
    NEWER_IMAGE_FIELD_NUMBER: _ClassVar[int]
    id: str
    meta: Meta
    name: str
    revision_id: str
    previous_revision_id: str
    last_revision_number: int
    virtual_ips: _containers.RepeatedCompositeFieldContainer[VirtualIp]
    ports: _containers.RepeatedCompositeFieldContainer[_specs_pb2.PortConfig]
    allocation_error: str
    update_status: UpdateStatus
    pending_delete: bool
    stopped: bool
    awaited: _containers.RepeatedCompositeFieldContainer[_specs_pb2.Dependency]
    hold: Hold
    unstarted: bool
    leased: bool
    schedule: ScheduleState
    trial: Trial
    awaits_port: bool
    job_timer: JobTimer
    suspended_by_deploy: bool
    unloaded: _containers.RepeatedScalarFieldContainer[str]
    dumps_loaded: int
    ended: bool
    last_deploy: LastDeploy
    one_off: bool
    unchecked: _containers.RepeatedScalarFieldContainer[str]
    left_files: _containers.RepeatedCompositeFieldContainer[MountedStorage]
    error_watch: ErrorWatch
    lost_data: _containers.RepeatedCompositeFieldContainer[LostData]
    known_warnings: _containers.RepeatedScalarFieldContainer[str]
    rewind: DataRewind
    restart_round: int
    skipped_rollback: SkippedRollback
    loading_until_ns: int
    restart_owed_ns: int
    stopped_for: str
    restore: ServiceRestore
    maintenance: Maintenance
    newer_image: NewerImage
    def __init__(self, id: _Optional[str] = ..., meta: _Optional[_Union[Meta, _Mapping]] = ..., name: _Optional[str] = ..., revision_id: _Optional[str] = ..., previous_revision_id: _Optional[str] = ..., last_revision_number: _Optional[int] = ..., virtual_ips: _Optional[_Iterable[_Union[VirtualIp, _Mapping]]] = ..., ports: _Optional[_Iterable[_Union[_specs_pb2.PortConfig, _Mapping]]] = ..., allocation_error: _Optional[str] = ..., update_status: _Optional[_Union[UpdateStatus, _Mapping]] = ..., pending_delete: _Optional[bool] = ..., stopped: _Optional[bool] = ..., awaited: _Optional[_Iterable[_Union[_specs_pb2.Dependency, _Mapping]]] = ..., hold: _Optional[_Union[Hold, _Mapping]] = ..., unstarted: _Optional[bool] = ..., leased: _Optional[bool] = ..., schedule: _Optional[_Union[ScheduleState, _Mapping]] = ..., trial: _Optional[_Union[Trial, _Mapping]] = ..., awaits_port: _Optional[bool] = ..., job_timer: _Optional[_Union[JobTimer, _Mapping]] = ..., suspended_by_deploy: _Optional[bool] = ..., unloaded: _Optional[_Iterable[str]] = ..., dumps_loaded: _Optional[int] = ..., ended: _Optional[bool] = ..., last_deploy: _Optional[_Union[LastDeploy, _Mapping]] = ..., one_off: _Optional[bool] = ..., unchecked: _Optional[_Iterable[str]] = ..., left_files: _Optional[_Iterable[_Union[MountedStorage, _Mapping]]] = ..., error_watch: _Optional[_Union[ErrorWatch, _Mapping]] = ..., lost_data: _Optional[_Iterable[_Union[LostData, _Mapping]]] = ..., known_warnings: _Optional[_Iterable[str]] = ..., rewind: _Optional[_Union[DataRewind, _Mapping]] = ..., restart_round: _Optional[int] = ..., skipped_rollback: _Optional[_Union[SkippedRollback, _Mapping]] = ..., loading_until_ns: _Optional[int] = ..., restart_owed_ns: _Optional[int] = ..., stopped_for: _Optional[str] = ..., restore: _Optional[_Union[ServiceRestore, _Mapping]] = ..., maintenance: _Optional[_Union[Maintenance, _Mapping]] = ..., newer_image: _Optional[_Union[NewerImage, _Mapping]] = ...) -> None: ...

class EarlierFiles(_message.Message):
    __slots__ = ("volume_id", "name", "home", "generation", "last_aside_id", "is_written", "is_kept", "may_stay", "reverted_from", "pins_copy", "is_from_trash")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    HOME_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    LAST_ASIDE_ID_FIELD_NUMBER: _ClassVar[int]
    IS_WRITTEN_FIELD_NUMBER: _ClassVar[int]
    IS_KEPT_FIELD_NUMBER: _ClassVar[int]
    MAY_STAY_FIELD_NUMBER: _ClassVar[int]
    REVERTED_FROM_FIELD_NUMBER: _ClassVar[int]
    PINS_COPY_FIELD_NUMBER: _ClassVar[int]
    IS_FROM_TRASH_FIELD_NUMBER: _ClassVar[int]
    volume_id: str
    name: str
    home: str
    generation: int
    last_aside_id: int
    is_written: bool
    is_kept: bool
    may_stay: bool
    reverted_from: int
    pins_copy: bool
    is_from_trash: bool
    def __init__(self, volume_id: _Optional[str] = ..., name: _Optional[str] = ..., home: _Optional[str] = ..., generation: _Optional[int] = ..., last_aside_id: _Optional[int] = ..., is_written: _Optional[bool] = ..., is_kept: _Optional[bool] = ..., may_stay: _Optional[bool] = ..., reverted_from: _Optional[int] = ..., pins_copy: _Optional[bool] = ..., is_from_trash: _Optional[bool] = ...) -> None: ...

class UnpackedFiles(_message.Message):
    __slots__ = ("node_id", "name", "is_pinned")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    IS_PINNED_FIELD_NUMBER: _ClassVar[int]
    node_id: str
    name: str
    is_pinned: bool
    def __init__(self, node_id: _Optional[str] = ..., name: _Optional[str] = ..., is_pinned: _Optional[bool] = ...) -> None: ...

class ServiceRestore(_message.Message):
    __slots__ = ("id", "place", "node_id", "volumes", "unpacked", "again", "dumps_loaded", "was_stopped", "was_closed", "has_overwritten", "has_ended", "is_done", "outcome")
    ID_FIELD_NUMBER: _ClassVar[int]
    PLACE_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    UNPACKED_FIELD_NUMBER: _ClassVar[int]
    AGAIN_FIELD_NUMBER: _ClassVar[int]
    DUMPS_LOADED_FIELD_NUMBER: _ClassVar[int]
    WAS_STOPPED_FIELD_NUMBER: _ClassVar[int]
    WAS_CLOSED_FIELD_NUMBER: _ClassVar[int]
    HAS_OVERWRITTEN_FIELD_NUMBER: _ClassVar[int]
    HAS_ENDED_FIELD_NUMBER: _ClassVar[int]
    IS_DONE_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    id: str
    place: str
    node_id: str
    volumes: _containers.RepeatedCompositeFieldContainer[EarlierFiles]
    unpacked: _containers.RepeatedCompositeFieldContainer[UnpackedFiles]
    again: Advice
    dumps_loaded: int
    was_stopped: bool
    was_closed: bool
    has_overwritten: bool
    has_ended: bool
    is_done: bool
    outcome: str
    def __init__(self, id: _Optional[str] = ..., place: _Optional[str] = ..., node_id: _Optional[str] = ..., volumes: _Optional[_Iterable[_Union[EarlierFiles, _Mapping]]] = ..., unpacked: _Optional[_Iterable[_Union[UnpackedFiles, _Mapping]]] = ..., again: _Optional[_Union[Advice, _Mapping]] = ..., dumps_loaded: _Optional[int] = ..., was_stopped: _Optional[bool] = ..., was_closed: _Optional[bool] = ..., has_overwritten: _Optional[bool] = ..., has_ended: _Optional[bool] = ..., is_done: _Optional[bool] = ..., outcome: _Optional[str] = ...) -> None: ...

class NewerImage(_message.Message):
    __slots__ = ("image", "instead_of", "digest", "found_at_ns")
    IMAGE_FIELD_NUMBER: _ClassVar[int]
    INSTEAD_OF_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    FOUND_AT_NS_FIELD_NUMBER: _ClassVar[int]
    image: str
    instead_of: str
    digest: str
    found_at_ns: int
    def __init__(self, image: _Optional[str] = ..., instead_of: _Optional[str] = ..., digest: _Optional[str] = ..., found_at_ns: _Optional[int] = ...) -> None: ...

class Maintenance(_message.Message):
    __slots__ = ("since_ns", "message", "page", "allow_from")
    SINCE_NS_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    PAGE_FIELD_NUMBER: _ClassVar[int]
    ALLOW_FROM_FIELD_NUMBER: _ClassVar[int]
    since_ns: int
    message: str
    page: str
    allow_from: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, since_ns: _Optional[int] = ..., message: _Optional[str] = ..., page: _Optional[str] = ..., allow_from: _Optional[_Iterable[str]] = ...) -> None: ...

class SkippedRollback(_message.Message):
    __slots__ = ("revision_id", "at_ns", "reason")
    REVISION_ID_FIELD_NUMBER: _ClassVar[int]
    AT_NS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    revision_id: str
    at_ns: int
    reason: str
    def __init__(self, revision_id: _Optional[str] = ..., at_ns: _Optional[int] = ..., reason: _Optional[str] = ...) -> None: ...

class AnswerCounts(_message.Message):
    __slots__ = ("requests", "errors")
    REQUESTS_FIELD_NUMBER: _ClassVar[int]
    ERRORS_FIELD_NUMBER: _ClassVar[int]
    requests: int
    errors: int
    def __init__(self, requests: _Optional[int] = ..., errors: _Optional[int] = ...) -> None: ...

class ErrorWatch(_message.Message):
    __slots__ = ("release", "revision_ids", "revision_before", "before", "outcome", "reason", "counted", "rolled_back", "notes", "earlier_releases", "other_revision_ids")
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    REVISION_IDS_FIELD_NUMBER: _ClassVar[int]
    REVISION_BEFORE_FIELD_NUMBER: _ClassVar[int]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    COUNTED_FIELD_NUMBER: _ClassVar[int]
    ROLLED_BACK_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    EARLIER_RELEASES_FIELD_NUMBER: _ClassVar[int]
    OTHER_REVISION_IDS_FIELD_NUMBER: _ClassVar[int]
    release: int
    revision_ids: _containers.RepeatedScalarFieldContainer[str]
    revision_before: int
    before: AnswerCounts
    outcome: str
    reason: str
    counted: AnswerCounts
    rolled_back: _containers.RepeatedScalarFieldContainer[str]
    notes: _containers.RepeatedScalarFieldContainer[str]
    earlier_releases: _containers.RepeatedScalarFieldContainer[int]
    other_revision_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, release: _Optional[int] = ..., revision_ids: _Optional[_Iterable[str]] = ..., revision_before: _Optional[int] = ..., before: _Optional[_Union[AnswerCounts, _Mapping]] = ..., outcome: _Optional[str] = ..., reason: _Optional[str] = ..., counted: _Optional[_Union[AnswerCounts, _Mapping]] = ..., rolled_back: _Optional[_Iterable[str]] = ..., notes: _Optional[_Iterable[str]] = ..., earlier_releases: _Optional[_Iterable[int]] = ..., other_revision_ids: _Optional[_Iterable[str]] = ...) -> None: ...

class LastDeploy(_message.Message):
    __slots__ = ("number", "changed", "revision_before", "rolled_back", "pruned", "failed_before")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    REVISION_BEFORE_FIELD_NUMBER: _ClassVar[int]
    ROLLED_BACK_FIELD_NUMBER: _ClassVar[int]
    PRUNED_FIELD_NUMBER: _ClassVar[int]
    FAILED_BEFORE_FIELD_NUMBER: _ClassVar[int]
    number: int
    changed: bool
    revision_before: int
    rolled_back: bool
    pruned: _containers.RepeatedScalarFieldContainer[str]
    failed_before: int
    def __init__(self, number: _Optional[int] = ..., changed: _Optional[bool] = ..., revision_before: _Optional[int] = ..., rolled_back: _Optional[bool] = ..., pruned: _Optional[_Iterable[str]] = ..., failed_before: _Optional[int] = ...) -> None: ...

class ReleasedService(_message.Message):
    __slots__ = ("name", "service_id", "revision", "image", "image_digest", "changed", "revision_before", "outcome", "changes")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    IMAGE_FIELD_NUMBER: _ClassVar[int]
    IMAGE_DIGEST_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    REVISION_BEFORE_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    name: str
    service_id: str
    revision: int
    image: str
    image_digest: str
    changed: bool
    revision_before: int
    outcome: _types_pb2.ReleaseOutcome
    changes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, name: _Optional[str] = ..., service_id: _Optional[str] = ..., revision: _Optional[int] = ..., image: _Optional[str] = ..., image_digest: _Optional[str] = ..., changed: _Optional[bool] = ..., revision_before: _Optional[int] = ..., outcome: _Optional[_Union[_types_pb2.ReleaseOutcome, str]] = ..., changes: _Optional[_Iterable[str]] = ...) -> None: ...

class Release(_message.Message):
    __slots__ = ("id", "meta", "stack", "number", "kind", "author", "started_at_ns", "ended_at_ns", "services", "outcome", "reason", "is_watched", "recovered", "pruned", "restores", "notes", "failed_before", "not_judged", "follow_up", "unrestorable", "other_changes")
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    STACK_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    AUTHOR_FIELD_NUMBER: _ClassVar[int]
    STARTED_AT_NS_FIELD_NUMBER: _ClassVar[int]
    ENDED_AT_NS_FIELD_NUMBER: _ClassVar[int]
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    IS_WATCHED_FIELD_NUMBER: _ClassVar[int]
    RECOVERED_FIELD_NUMBER: _ClassVar[int]
    PRUNED_FIELD_NUMBER: _ClassVar[int]
    RESTORES_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    FAILED_BEFORE_FIELD_NUMBER: _ClassVar[int]
    NOT_JUDGED_FIELD_NUMBER: _ClassVar[int]
    FOLLOW_UP_FIELD_NUMBER: _ClassVar[int]
    UNRESTORABLE_FIELD_NUMBER: _ClassVar[int]
    OTHER_CHANGES_FIELD_NUMBER: _ClassVar[int]
    id: str
    meta: Meta
    stack: str
    number: int
    kind: _types_pb2.ReleaseKind
    author: str
    started_at_ns: int
    ended_at_ns: int
    services: _containers.RepeatedCompositeFieldContainer[ReleasedService]
    outcome: _types_pb2.ReleaseOutcome
    reason: str
    is_watched: bool
    recovered: bool
    pruned: _containers.RepeatedScalarFieldContainer[str]
    restores: int
    notes: _containers.RepeatedScalarFieldContainer[str]
    failed_before: int
    not_judged: str
    follow_up: FollowUp
    unrestorable: bool
    other_changes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, id: _Optional[str] = ..., meta: _Optional[_Union[Meta, _Mapping]] = ..., stack: _Optional[str] = ..., number: _Optional[int] = ..., kind: _Optional[_Union[_types_pb2.ReleaseKind, str]] = ..., author: _Optional[str] = ..., started_at_ns: _Optional[int] = ..., ended_at_ns: _Optional[int] = ..., services: _Optional[_Iterable[_Union[ReleasedService, _Mapping]]] = ..., outcome: _Optional[_Union[_types_pb2.ReleaseOutcome, str]] = ..., reason: _Optional[str] = ..., is_watched: _Optional[bool] = ..., recovered: _Optional[bool] = ..., pruned: _Optional[_Iterable[str]] = ..., restores: _Optional[int] = ..., notes: _Optional[_Iterable[str]] = ..., failed_before: _Optional[int] = ..., not_judged: _Optional[str] = ..., follow_up: _Optional[_Union[FollowUp, _Mapping]] = ..., unrestorable: _Optional[bool] = ..., other_changes: _Optional[_Iterable[str]] = ...) -> None: ...

class FollowUp(_message.Message):
    __slots__ = ("created", "prunes", "is_rolled_back")
    CREATED_FIELD_NUMBER: _ClassVar[int]
    PRUNES_FIELD_NUMBER: _ClassVar[int]
    IS_ROLLED_BACK_FIELD_NUMBER: _ClassVar[int]
    created: _containers.RepeatedScalarFieldContainer[str]
    prunes: _containers.RepeatedScalarFieldContainer[str]
    is_rolled_back: bool
    def __init__(self, created: _Optional[_Iterable[str]] = ..., prunes: _Optional[_Iterable[str]] = ..., is_rolled_back: _Optional[bool] = ...) -> None: ...

class JobTimer(_message.Message):
    __slots__ = ("revision_id", "started_at_ns", "expired")
    REVISION_ID_FIELD_NUMBER: _ClassVar[int]
    STARTED_AT_NS_FIELD_NUMBER: _ClassVar[int]
    EXPIRED_FIELD_NUMBER: _ClassVar[int]
    revision_id: str
    started_at_ns: int
    expired: bool
    def __init__(self, revision_id: _Optional[str] = ..., started_at_ns: _Optional[int] = ..., expired: _Optional[bool] = ...) -> None: ...

class Trial(_message.Message):
    __slots__ = ("stable_revision_id", "ready", "settings_revision_id", "replicas", "renews", "promoted")
    STABLE_REVISION_ID_FIELD_NUMBER: _ClassVar[int]
    READY_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_REVISION_ID_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    RENEWS_FIELD_NUMBER: _ClassVar[int]
    PROMOTED_FIELD_NUMBER: _ClassVar[int]
    stable_revision_id: str
    ready: bool
    settings_revision_id: str
    replicas: int
    renews: bool
    promoted: bool
    def __init__(self, stable_revision_id: _Optional[str] = ..., ready: _Optional[bool] = ..., settings_revision_id: _Optional[str] = ..., replicas: _Optional[int] = ..., renews: _Optional[bool] = ..., promoted: _Optional[bool] = ...) -> None: ...

class ScheduleState(_message.Message):
    __slots__ = ("times", "next_ns", "last_ns", "error", "requested_by", "runs")
    TIMES_FIELD_NUMBER: _ClassVar[int]
    NEXT_NS_FIELD_NUMBER: _ClassVar[int]
    LAST_NS_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    REQUESTED_BY_FIELD_NUMBER: _ClassVar[int]
    RUNS_FIELD_NUMBER: _ClassVar[int]
    times: str
    next_ns: int
    last_ns: int
    error: str
    requested_by: str
    runs: _containers.RepeatedCompositeFieldContainer[JobRun]
    def __init__(self, times: _Optional[str] = ..., next_ns: _Optional[int] = ..., last_ns: _Optional[int] = ..., error: _Optional[str] = ..., requested_by: _Optional[str] = ..., runs: _Optional[_Iterable[_Union[JobRun, _Mapping]]] = ...) -> None: ...

class JobRun(_message.Message):
    __slots__ = ("number", "revision_id", "due_ns", "requested_by", "started_at_ns", "ended_at_ns", "state", "skipped", "reason", "error")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    REVISION_ID_FIELD_NUMBER: _ClassVar[int]
    DUE_NS_FIELD_NUMBER: _ClassVar[int]
    REQUESTED_BY_FIELD_NUMBER: _ClassVar[int]
    STARTED_AT_NS_FIELD_NUMBER: _ClassVar[int]
    ENDED_AT_NS_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    number: int
    revision_id: str
    due_ns: int
    requested_by: str
    started_at_ns: int
    ended_at_ns: int
    state: _types_pb2.RunState
    skipped: int
    reason: str
    error: str
    def __init__(self, number: _Optional[int] = ..., revision_id: _Optional[str] = ..., due_ns: _Optional[int] = ..., requested_by: _Optional[str] = ..., started_at_ns: _Optional[int] = ..., ended_at_ns: _Optional[int] = ..., state: _Optional[_Union[_types_pb2.RunState, str]] = ..., skipped: _Optional[int] = ..., reason: _Optional[str] = ..., error: _Optional[str] = ...) -> None: ...

class Revision(_message.Message):
    __slots__ = ("id", "meta", "service_id", "number", "restart_generation", "spec", "author", "restores", "docker_wording", "scalings", "unscaled_version", "unpromoted", "abandoned", "deploy", "strict_confinement", "deployed_protections")
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    RESTART_GENERATION_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    AUTHOR_FIELD_NUMBER: _ClassVar[int]
    RESTORES_FIELD_NUMBER: _ClassVar[int]
    DOCKER_WORDING_FIELD_NUMBER: _ClassVar[int]
    SCALINGS_FIELD_NUMBER: _ClassVar[int]
    UNSCALED_VERSION_FIELD_NUMBER: _ClassVar[int]
    UNPROMOTED_FIELD_NUMBER: _ClassVar[int]
    ABANDONED_FIELD_NUMBER: _ClassVar[int]
    DEPLOY_FIELD_NUMBER: _ClassVar[int]
    STRICT_CONFINEMENT_FIELD_NUMBER: _ClassVar[int]
    DEPLOYED_PROTECTIONS_FIELD_NUMBER: _ClassVar[int]
    id: str
    meta: Meta
    service_id: str
    number: int
    restart_generation: int
    spec: _specs_pb2.ServiceSpec
    author: str
    restores: int
    docker_wording: str
    scalings: _containers.RepeatedCompositeFieldContainer[Scaling]
    unscaled_version: int
    unpromoted: bool
    abandoned: bool
    deploy: int
    strict_confinement: bool
    deployed_protections: DeployedProtections
    def __init__(self, id: _Optional[str] = ..., meta: _Optional[_Union[Meta, _Mapping]] = ..., service_id: _Optional[str] = ..., number: _Optional[int] = ..., restart_generation: _Optional[int] = ..., spec: _Optional[_Union[_specs_pb2.ServiceSpec, _Mapping]] = ..., author: _Optional[str] = ..., restores: _Optional[int] = ..., docker_wording: _Optional[str] = ..., scalings: _Optional[_Iterable[_Union[Scaling, _Mapping]]] = ..., unscaled_version: _Optional[int] = ..., unpromoted: _Optional[bool] = ..., abandoned: _Optional[bool] = ..., deploy: _Optional[int] = ..., strict_confinement: _Optional[bool] = ..., deployed_protections: _Optional[_Union[DeployedProtections, _Mapping]] = ...) -> None: ...

class DeployedProtections(_message.Message):
    __slots__ = ("allow_from", "route_login", "backup", "dump", "standby", "route_deny", "route_rate_limit")
    ALLOW_FROM_FIELD_NUMBER: _ClassVar[int]
    ROUTE_LOGIN_FIELD_NUMBER: _ClassVar[int]
    BACKUP_FIELD_NUMBER: _ClassVar[int]
    DUMP_FIELD_NUMBER: _ClassVar[int]
    STANDBY_FIELD_NUMBER: _ClassVar[int]
    ROUTE_DENY_FIELD_NUMBER: _ClassVar[int]
    ROUTE_RATE_LIMIT_FIELD_NUMBER: _ClassVar[int]
    allow_from: str
    route_login: str
    backup: str
    dump: str
    standby: str
    route_deny: str
    route_rate_limit: str
    def __init__(self, allow_from: _Optional[str] = ..., route_login: _Optional[str] = ..., backup: _Optional[str] = ..., dump: _Optional[str] = ..., standby: _Optional[str] = ..., route_deny: _Optional[str] = ..., route_rate_limit: _Optional[str] = ...) -> None: ...

class Scaling(_message.Message):
    __slots__ = ("at_ns", "before", "after", "reason")
    AT_NS_FIELD_NUMBER: _ClassVar[int]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    at_ns: int
    before: int
    after: int
    reason: str
    def __init__(self, at_ns: _Optional[int] = ..., before: _Optional[int] = ..., after: _Optional[int] = ..., reason: _Optional[str] = ...) -> None: ...

class TaskStatus(_message.Message):
    __slots__ = ("state", "message", "err", "at_ns", "exit_code", "pid", "health", "reason", "image_volumes", "paused", "limits_hit", "database", "kept_unhealthy", "inspection", "ports")
    STATE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    ERR_FIELD_NUMBER: _ClassVar[int]
    AT_NS_FIELD_NUMBER: _ClassVar[int]
    EXIT_CODE_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    HEALTH_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    IMAGE_VOLUMES_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    LIMITS_HIT_FIELD_NUMBER: _ClassVar[int]
    DATABASE_FIELD_NUMBER: _ClassVar[int]
    KEPT_UNHEALTHY_FIELD_NUMBER: _ClassVar[int]
    INSPECTION_FIELD_NUMBER: _ClassVar[int]
    PORTS_FIELD_NUMBER: _ClassVar[int]
    state: _types_pb2.TaskState
    message: str
    err: str
    at_ns: int
    exit_code: int
    pid: int
    health: _types_pb2.HealthState
    reason: str
    image_volumes: bool
    paused: bool
    limits_hit: LimitsHit
    database: str
    kept_unhealthy: bool
    inspection: MountInspection
    ports: PortScan
    def __init__(self, state: _Optional[_Union[_types_pb2.TaskState, str]] = ..., message: _Optional[str] = ..., err: _Optional[str] = ..., at_ns: _Optional[int] = ..., exit_code: _Optional[int] = ..., pid: _Optional[int] = ..., health: _Optional[_Union[_types_pb2.HealthState, str]] = ..., reason: _Optional[str] = ..., image_volumes: _Optional[bool] = ..., paused: _Optional[bool] = ..., limits_hit: _Optional[_Union[LimitsHit, _Mapping]] = ..., database: _Optional[str] = ..., kept_unhealthy: _Optional[bool] = ..., inspection: _Optional[_Union[MountInspection, _Mapping]] = ..., ports: _Optional[_Union[PortScan, _Mapping]] = ...) -> None: ...

class PortScan(_message.Message):
    __slots__ = ("open", "listening")
    OPEN_FIELD_NUMBER: _ClassVar[int]
    LISTENING_FIELD_NUMBER: _ClassVar[int]
    open: _containers.RepeatedScalarFieldContainer[int]
    listening: str
    def __init__(self, open: _Optional[_Iterable[int]] = ..., listening: _Optional[str] = ...) -> None: ...

class MountInspection(_message.Message):
    __slots__ = ("database_targets", "unreadable_targets", "runs_server", "other_server", "file_targets", "shared_targets", "unwritten_targets")
    DATABASE_TARGETS_FIELD_NUMBER: _ClassVar[int]
    UNREADABLE_TARGETS_FIELD_NUMBER: _ClassVar[int]
    RUNS_SERVER_FIELD_NUMBER: _ClassVar[int]
    OTHER_SERVER_FIELD_NUMBER: _ClassVar[int]
    FILE_TARGETS_FIELD_NUMBER: _ClassVar[int]
    SHARED_TARGETS_FIELD_NUMBER: _ClassVar[int]
    UNWRITTEN_TARGETS_FIELD_NUMBER: _ClassVar[int]
    database_targets: _containers.RepeatedScalarFieldContainer[str]
    unreadable_targets: _containers.RepeatedScalarFieldContainer[str]
    runs_server: bool
    other_server: str
    file_targets: _containers.RepeatedScalarFieldContainer[str]
    shared_targets: _containers.RepeatedScalarFieldContainer[str]
    unwritten_targets: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, database_targets: _Optional[_Iterable[str]] = ..., unreadable_targets: _Optional[_Iterable[str]] = ..., runs_server: _Optional[bool] = ..., other_server: _Optional[str] = ..., file_targets: _Optional[_Iterable[str]] = ..., shared_targets: _Optional[_Iterable[str]] = ..., unwritten_targets: _Optional[_Iterable[str]] = ...) -> None: ...

class LimitsHit(_message.Message):
    __slots__ = ("oom_kills", "oom_at_ns", "throttled", "drain_ms", "grace_ms")
    OOM_KILLS_FIELD_NUMBER: _ClassVar[int]
    OOM_AT_NS_FIELD_NUMBER: _ClassVar[int]
    THROTTLED_FIELD_NUMBER: _ClassVar[int]
    DRAIN_MS_FIELD_NUMBER: _ClassVar[int]
    GRACE_MS_FIELD_NUMBER: _ClassVar[int]
    oom_kills: int
    oom_at_ns: int
    throttled: bool
    drain_ms: int
    grace_ms: int
    def __init__(self, oom_kills: _Optional[int] = ..., oom_at_ns: _Optional[int] = ..., throttled: _Optional[bool] = ..., drain_ms: _Optional[int] = ..., grace_ms: _Optional[int] = ...) -> None: ...

class Timeline(_message.Message):
    __slots__ = ("reached_ms", "begun_at_ns", "placement")
    class ReachedMsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    REACHED_MS_FIELD_NUMBER: _ClassVar[int]
    BEGUN_AT_NS_FIELD_NUMBER: _ClassVar[int]
    PLACEMENT_FIELD_NUMBER: _ClassVar[int]
    reached_ms: _containers.ScalarMap[str, int]
    begun_at_ns: int
    placement: str
    def __init__(self, reached_ms: _Optional[_Mapping[str, int]] = ..., begun_at_ns: _Optional[int] = ..., placement: _Optional[str] = ...) -> None: ...

class MissingData(_message.Message):
    __slots__ = ("volume", "node_id", "node_name", "state", "is_restored", "is_lost", "is_new_member")
    VOLUME_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_NAME_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    IS_RESTORED_FIELD_NUMBER: _ClassVar[int]
    IS_LOST_FIELD_NUMBER: _ClassVar[int]
    IS_NEW_MEMBER_FIELD_NUMBER: _ClassVar[int]
    volume: str
    node_id: str
    node_name: str
    state: _types_pb2.DataState
    is_restored: bool
    is_lost: bool
    is_new_member: bool
    def __init__(self, volume: _Optional[str] = ..., node_id: _Optional[str] = ..., node_name: _Optional[str] = ..., state: _Optional[_Union[_types_pb2.DataState, str]] = ..., is_restored: _Optional[bool] = ..., is_lost: _Optional[bool] = ..., is_new_member: _Optional[bool] = ...) -> None: ...

class Task(_message.Message):
    __slots__ = ("id", "meta", "service_id", "revision_id", "slot", "node_id", "desired_state", "status", "generic", "quick_ends", "timeline", "missing_data", "silence", "lingers", "run", "canary", "move", "awaited_move", "restarts", "files_left_on", "owner_id", "unloaded", "unchecked", "strict_confinement", "restart_round", "volume_ids")
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    REVISION_ID_FIELD_NUMBER: _ClassVar[int]
    SLOT_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    DESIRED_STATE_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    GENERIC_FIELD_NUMBER: _ClassVar[int]
    QUICK_ENDS_FIELD_NUMBER: _ClassVar[int]
    TIMELINE_FIELD_NUMBER: _ClassVar[int]
    MISSING_DATA_FIELD_NUMBER: _ClassVar[int]
    SILENCE_FIELD_NUMBER: _ClassVar[int]
    LINGERS_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    CANARY_FIELD_NUMBER: _ClassVar[int]
    MOVE_FIELD_NUMBER: _ClassVar[int]
    AWAITED_MOVE_FIELD_NUMBER: _ClassVar[int]
    RESTARTS_FIELD_NUMBER: _ClassVar[int]
    FILES_LEFT_ON_FIELD_NUMBER: _ClassVar[int]
    OWNER_ID_FIELD_NUMBER: _ClassVar[int]
    UNLOADED_FIELD_NUMBER: _ClassVar[int]
    UNCHECKED_FIELD_NUMBER: _ClassVar[int]
    STRICT_CONFINEMENT_FIELD_NUMBER: _ClassVar[int]
    RESTART_ROUND_FIELD_NUMBER: _ClassVar[int]
    VOLUME_IDS_FIELD_NUMBER: _ClassVar[int]
    id: str
    meta: Meta
    service_id: str
    revision_id: str
    slot: int
    node_id: str
    desired_state: _types_pb2.TaskState
    status: TaskStatus
    generic: _containers.RepeatedCompositeFieldContainer[_specs_pb2.GenericResource]
    quick_ends: int
    timeline: Timeline
    missing_data: MissingData
    silence: _types_pb2.SilenceState
    lingers: bool
    run: int
    canary: bool
    move: TaskMove
    awaited_move: bool
    restarts: int
    files_left_on: str
    owner_id: str
    unloaded: bool
    unchecked: bool
    strict_confinement: bool
    restart_round: int
    volume_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, id: _Optional[str] = ..., meta: _Optional[_Union[Meta, _Mapping]] = ..., service_id: _Optional[str] = ..., revision_id: _Optional[str] = ..., slot: _Optional[int] = ..., node_id: _Optional[str] = ..., desired_state: _Optional[_Union[_types_pb2.TaskState, str]] = ..., status: _Optional[_Union[TaskStatus, _Mapping]] = ..., generic: _Optional[_Iterable[_Union[_specs_pb2.GenericResource, _Mapping]]] = ..., quick_ends: _Optional[int] = ..., timeline: _Optional[_Union[Timeline, _Mapping]] = ..., missing_data: _Optional[_Union[MissingData, _Mapping]] = ..., silence: _Optional[_Union[_types_pb2.SilenceState, str]] = ..., lingers: _Optional[bool] = ..., run: _Optional[int] = ..., canary: _Optional[bool] = ..., move: _Optional[_Union[TaskMove, _Mapping]] = ..., awaited_move: _Optional[bool] = ..., restarts: _Optional[int] = ..., files_left_on: _Optional[str] = ..., owner_id: _Optional[str] = ..., unloaded: _Optional[bool] = ..., unchecked: _Optional[bool] = ..., strict_confinement: _Optional[bool] = ..., restart_round: _Optional[int] = ..., volume_ids: _Optional[_Iterable[str]] = ...) -> None: ...

class TaskMove(_message.Message):
    __slots__ = ("task_id", "from_node", "to_node", "ended", "error")
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    FROM_NODE_FIELD_NUMBER: _ClassVar[int]
    TO_NODE_FIELD_NUMBER: _ClassVar[int]
    ENDED_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    task_id: str
    from_node: str
    to_node: str
    ended: bool
    error: str
    def __init__(self, task_id: _Optional[str] = ..., from_node: _Optional[str] = ..., to_node: _Optional[str] = ..., ended: _Optional[bool] = ..., error: _Optional[str] = ...) -> None: ...

class Subnet(_message.Message):
    __slots__ = ("cidr", "gateway", "ip_range", "reserved")
    class ReservedEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    CIDR_FIELD_NUMBER: _ClassVar[int]
    GATEWAY_FIELD_NUMBER: _ClassVar[int]
    IP_RANGE_FIELD_NUMBER: _ClassVar[int]
    RESERVED_FIELD_NUMBER: _ClassVar[int]
    cidr: str
    gateway: str
    ip_range: str
    reserved: _containers.ScalarMap[str, str]
    def __init__(self, cidr: _Optional[str] = ..., gateway: _Optional[str] = ..., ip_range: _Optional[str] = ..., reserved: _Optional[_Mapping[str, str]] = ...) -> None: ...

class Network(_message.Message):
    __slots__ = ("id", "meta", "spec", "vni", "subnets", "allocation_error", "pending_delete", "protection")
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    VNI_FIELD_NUMBER: _ClassVar[int]
    SUBNETS_FIELD_NUMBER: _ClassVar[int]
    ALLOCATION_ERROR_FIELD_NUMBER: _ClassVar[int]
    PENDING_DELETE_FIELD_NUMBER: _ClassVar[int]
    PROTECTION_FIELD_NUMBER: _ClassVar[int]
    id: str
    meta: Meta
    spec: _specs_pb2.NetworkSpec
    vni: int
    subnets: _containers.RepeatedCompositeFieldContainer[Subnet]
    allocation_error: str
    pending_delete: bool
    protection: str
    def __init__(self, id: _Optional[str] = ..., meta: _Optional[_Union[Meta, _Mapping]] = ..., spec: _Optional[_Union[_specs_pb2.NetworkSpec, _Mapping]] = ..., vni: _Optional[int] = ..., subnets: _Optional[_Iterable[_Union[Subnet, _Mapping]]] = ..., allocation_error: _Optional[str] = ..., pending_delete: _Optional[bool] = ..., protection: _Optional[str] = ...) -> None: ...

class Endpoint(_message.Message):
    __slots__ = ("id", "meta", "network_id", "node_id", "task_id", "service_id", "number", "addresses", "state", "standby")
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    NETWORK_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    STANDBY_FIELD_NUMBER: _ClassVar[int]
    id: str
    meta: Meta
    network_id: str
    node_id: str
    task_id: str
    service_id: str
    number: int
    addresses: _containers.RepeatedScalarFieldContainer[str]
    state: _types_pb2.EndpointState
    standby: bool
    def __init__(self, id: _Optional[str] = ..., meta: _Optional[_Union[Meta, _Mapping]] = ..., network_id: _Optional[str] = ..., node_id: _Optional[str] = ..., task_id: _Optional[str] = ..., service_id: _Optional[str] = ..., number: _Optional[int] = ..., addresses: _Optional[_Iterable[str]] = ..., state: _Optional[_Union[_types_pb2.EndpointState, str]] = ..., standby: _Optional[bool] = ...) -> None: ...

class FileVersion(_message.Message):
    __slots__ = ("number", "size_bytes", "created_at_ns", "revokes", "by_hand")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_NS_FIELD_NUMBER: _ClassVar[int]
    REVOKES_FIELD_NUMBER: _ClassVar[int]
    BY_HAND_FIELD_NUMBER: _ClassVar[int]
    number: int
    size_bytes: int
    created_at_ns: int
    revokes: bool
    by_hand: bool
    def __init__(self, number: _Optional[int] = ..., size_bytes: _Optional[int] = ..., created_at_ns: _Optional[int] = ..., revokes: _Optional[bool] = ..., by_hand: _Optional[bool] = ...) -> None: ...

class StoredFile(_message.Message):
    __slots__ = ("id", "meta", "spec", "versions")
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    VERSIONS_FIELD_NUMBER: _ClassVar[int]
    id: str
    meta: Meta
    spec: _specs_pb2.StoredFileSpec
    versions: _containers.RepeatedCompositeFieldContainer[FileVersion]
    def __init__(self, id: _Optional[str] = ..., meta: _Optional[_Union[Meta, _Mapping]] = ..., spec: _Optional[_Union[_specs_pb2.StoredFileSpec, _Mapping]] = ..., versions: _Optional[_Iterable[_Union[FileVersion, _Mapping]]] = ...) -> None: ...

class FileContent(_message.Message):
    __slots__ = ("id", "meta", "file_id", "version", "data", "revoked")
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    FILE_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    REVOKED_FIELD_NUMBER: _ClassVar[int]
    id: str
    meta: Meta
    file_id: str
    version: int
    data: bytes
    revoked: RevokedData
    def __init__(self, id: _Optional[str] = ..., meta: _Optional[_Union[Meta, _Mapping]] = ..., file_id: _Optional[str] = ..., version: _Optional[int] = ..., data: _Optional[bytes] = ..., revoked: _Optional[_Union[RevokedData, _Mapping]] = ...) -> None: ...

class RevokedData(_message.Message):
    __slots__ = ("key", "digests", "versions")
    KEY_FIELD_NUMBER: _ClassVar[int]
    DIGESTS_FIELD_NUMBER: _ClassVar[int]
    VERSIONS_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    digests: _containers.RepeatedScalarFieldContainer[bytes]
    versions: int
    def __init__(self, key: _Optional[bytes] = ..., digests: _Optional[_Iterable[bytes]] = ..., versions: _Optional[int] = ...) -> None: ...

class VolumeClaim(_message.Message):
    __slots__ = ("service", "slot", "constraints", "addresses", "mounts")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    SLOT_FIELD_NUMBER: _ClassVar[int]
    CONSTRAINTS_FIELD_NUMBER: _ClassVar[int]
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    MOUNTS_FIELD_NUMBER: _ClassVar[int]
    service: str
    slot: int
    constraints: _containers.RepeatedScalarFieldContainer[str]
    addresses: _containers.RepeatedScalarFieldContainer[str]
    mounts: _containers.RepeatedCompositeFieldContainer[MountedStorage]
    def __init__(self, service: _Optional[str] = ..., slot: _Optional[int] = ..., constraints: _Optional[_Iterable[str]] = ..., addresses: _Optional[_Iterable[str]] = ..., mounts: _Optional[_Iterable[_Union[MountedStorage, _Mapping]]] = ...) -> None: ...

class Storage(_message.Message):
    __slots__ = ("volume", "server", "path")
    VOLUME_FIELD_NUMBER: _ClassVar[int]
    SERVER_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    volume: str
    server: str
    path: str
    def __init__(self, volume: _Optional[str] = ..., server: _Optional[str] = ..., path: _Optional[str] = ...) -> None: ...

class MountedStorage(_message.Message):
    __slots__ = ("path", "storage")
    PATH_FIELD_NUMBER: _ClassVar[int]
    STORAGE_FIELD_NUMBER: _ClassVar[int]
    path: str
    storage: Storage
    def __init__(self, path: _Optional[str] = ..., storage: _Optional[_Union[Storage, _Mapping]] = ...) -> None: ...

class LostData(_message.Message):
    __slots__ = ("slot", "node_id", "node_name", "volumes", "series", "backup_at_ns", "is_accepted")
    SLOT_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    SERIES_FIELD_NUMBER: _ClassVar[int]
    BACKUP_AT_NS_FIELD_NUMBER: _ClassVar[int]
    IS_ACCEPTED_FIELD_NUMBER: _ClassVar[int]
    slot: int
    node_id: str
    node_name: str
    volumes: _containers.RepeatedScalarFieldContainer[str]
    series: _containers.RepeatedScalarFieldContainer[str]
    backup_at_ns: int
    is_accepted: bool
    def __init__(self, slot: _Optional[int] = ..., node_id: _Optional[str] = ..., node_name: _Optional[str] = ..., volumes: _Optional[_Iterable[str]] = ..., series: _Optional[_Iterable[str]] = ..., backup_at_ns: _Optional[int] = ..., is_accepted: _Optional[bool] = ...) -> None: ...

class VolumeMove(_message.Message):
    __slots__ = ("id", "to_node_id", "renewals")
    ID_FIELD_NUMBER: _ClassVar[int]
    TO_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    RENEWALS_FIELD_NUMBER: _ClassVar[int]
    id: str
    to_node_id: str
    renewals: int
    def __init__(self, id: _Optional[str] = ..., to_node_id: _Optional[str] = ..., renewals: _Optional[int] = ...) -> None: ...

class Standby(_message.Message):
    __slots__ = ("source_node_id", "equal_at_ns", "is_late", "fault", "no_room", "has_restarted", "sent_ns", "checked_boot_id", "leaves_at_ns", "replaced_ns")
    SOURCE_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    EQUAL_AT_NS_FIELD_NUMBER: _ClassVar[int]
    IS_LATE_FIELD_NUMBER: _ClassVar[int]
    FAULT_FIELD_NUMBER: _ClassVar[int]
    NO_ROOM_FIELD_NUMBER: _ClassVar[int]
    HAS_RESTARTED_FIELD_NUMBER: _ClassVar[int]
    SENT_NS_FIELD_NUMBER: _ClassVar[int]
    CHECKED_BOOT_ID_FIELD_NUMBER: _ClassVar[int]
    LEAVES_AT_NS_FIELD_NUMBER: _ClassVar[int]
    REPLACED_NS_FIELD_NUMBER: _ClassVar[int]
    source_node_id: str
    equal_at_ns: int
    is_late: bool
    fault: str
    no_room: str
    has_restarted: bool
    sent_ns: int
    checked_boot_id: str
    leaves_at_ns: int
    replaced_ns: int
    def __init__(self, source_node_id: _Optional[str] = ..., equal_at_ns: _Optional[int] = ..., is_late: _Optional[bool] = ..., fault: _Optional[str] = ..., no_room: _Optional[str] = ..., has_restarted: _Optional[bool] = ..., sent_ns: _Optional[int] = ..., checked_boot_id: _Optional[str] = ..., leaves_at_ns: _Optional[int] = ..., replaced_ns: _Optional[int] = ...) -> None: ...

class Retirement(_message.Message):
    __slots__ = ("unsent_since_ns", "pinned_for", "is_permanent")
    UNSENT_SINCE_NS_FIELD_NUMBER: _ClassVar[int]
    PINNED_FOR_FIELD_NUMBER: _ClassVar[int]
    IS_PERMANENT_FIELD_NUMBER: _ClassVar[int]
    unsent_since_ns: int
    pinned_for: str
    is_permanent: bool
    def __init__(self, unsent_since_ns: _Optional[int] = ..., pinned_for: _Optional[str] = ..., is_permanent: _Optional[bool] = ...) -> None: ...

class Advice(_message.Message):
    __slots__ = ("kind", "service", "slot", "volume", "node_id", "source", "to_node_id", "force", "stop", "options")
    KIND_FIELD_NUMBER: _ClassVar[int]
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    SLOT_FIELD_NUMBER: _ClassVar[int]
    VOLUME_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    TO_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    STOP_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    kind: _types_pb2.AdviceKind
    service: str
    slot: str
    volume: str
    node_id: str
    source: str
    to_node_id: str
    force: bool
    stop: _containers.RepeatedScalarFieldContainer[str]
    options: str
    def __init__(self, kind: _Optional[_Union[_types_pb2.AdviceKind, str]] = ..., service: _Optional[str] = ..., slot: _Optional[str] = ..., volume: _Optional[str] = ..., node_id: _Optional[str] = ..., source: _Optional[str] = ..., to_node_id: _Optional[str] = ..., force: _Optional[bool] = ..., stop: _Optional[_Iterable[str]] = ..., options: _Optional[str] = ...) -> None: ...

class VolumeOperation(_message.Message):
    __slots__ = ("id", "kind", "to_node_id", "renewals", "before", "finish", "undo")
    ID_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    TO_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    RENEWALS_FIELD_NUMBER: _ClassVar[int]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    FINISH_FIELD_NUMBER: _ClassVar[int]
    UNDO_FIELD_NUMBER: _ClassVar[int]
    id: str
    kind: _types_pb2.OperationKind
    to_node_id: str
    renewals: int
    before: _types_pb2.VolumeState
    finish: Advice
    undo: Advice
    def __init__(self, id: _Optional[str] = ..., kind: _Optional[_Union[_types_pb2.OperationKind, str]] = ..., to_node_id: _Optional[str] = ..., renewals: _Optional[int] = ..., before: _Optional[_Union[_types_pb2.VolumeState, str]] = ..., finish: _Optional[_Union[Advice, _Mapping]] = ..., undo: _Optional[_Union[Advice, _Mapping]] = ...) -> None: ...

class VolumeStandby(_message.Message):
    __slots__ = ("node_id", "equal_at_ns", "is_late", "fault", "no_room", "has_restarted", "leaves_at_ns", "replaced_ns", "mark")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    EQUAL_AT_NS_FIELD_NUMBER: _ClassVar[int]
    IS_LATE_FIELD_NUMBER: _ClassVar[int]
    FAULT_FIELD_NUMBER: _ClassVar[int]
    NO_ROOM_FIELD_NUMBER: _ClassVar[int]
    HAS_RESTARTED_FIELD_NUMBER: _ClassVar[int]
    LEAVES_AT_NS_FIELD_NUMBER: _ClassVar[int]
    REPLACED_NS_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    node_id: str
    equal_at_ns: int
    is_late: bool
    fault: str
    no_room: str
    has_restarted: bool
    leaves_at_ns: int
    replaced_ns: int
    mark: VolumeMark
    def __init__(self, node_id: _Optional[str] = ..., equal_at_ns: _Optional[int] = ..., is_late: _Optional[bool] = ..., fault: _Optional[str] = ..., no_room: _Optional[str] = ..., has_restarted: _Optional[bool] = ..., leaves_at_ns: _Optional[int] = ..., replaced_ns: _Optional[int] = ..., mark: _Optional[_Union[VolumeMark, _Mapping]] = ...) -> None: ...

class Fork(_message.Message):
    __slots__ = ("to", "left", "parent", "parent_ns", "backups", "discards", "is_empty")
    TO_FIELD_NUMBER: _ClassVar[int]
    LEFT_FIELD_NUMBER: _ClassVar[int]
    PARENT_FIELD_NUMBER: _ClassVar[int]
    PARENT_NS_FIELD_NUMBER: _ClassVar[int]
    BACKUPS_FIELD_NUMBER: _ClassVar[int]
    DISCARDS_FIELD_NUMBER: _ClassVar[int]
    IS_EMPTY_FIELD_NUMBER: _ClassVar[int]
    to: VolumeMark
    left: VolumeMark
    parent: VolumeMark
    parent_ns: int
    backups: _containers.RepeatedScalarFieldContainer[str]
    discards: bool
    is_empty: bool
    def __init__(self, to: _Optional[_Union[VolumeMark, _Mapping]] = ..., left: _Optional[_Union[VolumeMark, _Mapping]] = ..., parent: _Optional[_Union[VolumeMark, _Mapping]] = ..., parent_ns: _Optional[int] = ..., backups: _Optional[_Iterable[str]] = ..., discards: _Optional[bool] = ..., is_empty: _Optional[bool] = ...) -> None: ...

class StoredVolume(_message.Message):
    __slots__ = ("id", "meta", "name", "home", "home_name", "state", "fault", "generation", "stamp", "is_marked", "origin", "created_ns", "is_written", "is_remote", "stack", "operation", "standby", "retirement", "left_ns", "copied_from", "awaits_dump", "forks", "files", "was_in_use", "owed_stamp")
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    HOME_FIELD_NUMBER: _ClassVar[int]
    HOME_NAME_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    FAULT_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    STAMP_FIELD_NUMBER: _ClassVar[int]
    IS_MARKED_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    CREATED_NS_FIELD_NUMBER: _ClassVar[int]
    IS_WRITTEN_FIELD_NUMBER: _ClassVar[int]
    IS_REMOTE_FIELD_NUMBER: _ClassVar[int]
    STACK_FIELD_NUMBER: _ClassVar[int]
    OPERATION_FIELD_NUMBER: _ClassVar[int]
    STANDBY_FIELD_NUMBER: _ClassVar[int]
    RETIREMENT_FIELD_NUMBER: _ClassVar[int]
    LEFT_NS_FIELD_NUMBER: _ClassVar[int]
    COPIED_FROM_FIELD_NUMBER: _ClassVar[int]
    AWAITS_DUMP_FIELD_NUMBER: _ClassVar[int]
    FORKS_FIELD_NUMBER: _ClassVar[int]
    FILES_FIELD_NUMBER: _ClassVar[int]
    WAS_IN_USE_FIELD_NUMBER: _ClassVar[int]
    OWED_STAMP_FIELD_NUMBER: _ClassVar[int]
    id: str
    meta: Meta
    name: str
    home: str
    home_name: str
    state: _types_pb2.VolumeState
    fault: _types_pb2.VolumeFault
    generation: int
    stamp: int
    is_marked: bool
    origin: str
    created_ns: int
    is_written: bool
    is_remote: bool
    stack: str
    operation: VolumeOperation
    standby: VolumeStandby
    retirement: Retirement
    left_ns: int
    copied_from: str
    awaits_dump: bool
    forks: _containers.RepeatedCompositeFieldContainer[Fork]
    files: VolumeMark
    was_in_use: bool
    owed_stamp: int
    def __init__(self, id: _Optional[str] = ..., meta: _Optional[_Union[Meta, _Mapping]] = ..., name: _Optional[str] = ..., home: _Optional[str] = ..., home_name: _Optional[str] = ..., state: _Optional[_Union[_types_pb2.VolumeState, str]] = ..., fault: _Optional[_Union[_types_pb2.VolumeFault, str]] = ..., generation: _Optional[int] = ..., stamp: _Optional[int] = ..., is_marked: _Optional[bool] = ..., origin: _Optional[str] = ..., created_ns: _Optional[int] = ..., is_written: _Optional[bool] = ..., is_remote: _Optional[bool] = ..., stack: _Optional[str] = ..., operation: _Optional[_Union[VolumeOperation, _Mapping]] = ..., standby: _Optional[_Union[VolumeStandby, _Mapping]] = ..., retirement: _Optional[_Union[Retirement, _Mapping]] = ..., left_ns: _Optional[int] = ..., copied_from: _Optional[str] = ..., awaits_dump: _Optional[bool] = ..., forks: _Optional[_Iterable[_Union[Fork, _Mapping]]] = ..., files: _Optional[_Union[VolumeMark, _Mapping]] = ..., was_in_use: _Optional[bool] = ..., owed_stamp: _Optional[int] = ...) -> None: ...

class BindingUser(_message.Message):
    __slots__ = ("service", "target", "subpath")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    SUBPATH_FIELD_NUMBER: _ClassVar[int]
    service: str
    target: str
    subpath: str
    def __init__(self, service: _Optional[str] = ..., target: _Optional[str] = ..., subpath: _Optional[str] = ...) -> None: ...

class Binding(_message.Message):
    __slots__ = ("id", "meta", "name", "owner", "volume_id", "replaced_id", "may_start_empty", "users", "addresses")
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    REPLACED_ID_FIELD_NUMBER: _ClassVar[int]
    MAY_START_EMPTY_FIELD_NUMBER: _ClassVar[int]
    USERS_FIELD_NUMBER: _ClassVar[int]
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    id: str
    meta: Meta
    name: str
    owner: str
    volume_id: str
    replaced_id: str
    may_start_empty: bool
    users: _containers.RepeatedCompositeFieldContainer[BindingUser]
    addresses: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, id: _Optional[str] = ..., meta: _Optional[_Union[Meta, _Mapping]] = ..., name: _Optional[str] = ..., owner: _Optional[str] = ..., volume_id: _Optional[str] = ..., replaced_id: _Optional[str] = ..., may_start_empty: _Optional[bool] = ..., users: _Optional[_Iterable[_Union[BindingUser, _Mapping]]] = ..., addresses: _Optional[_Iterable[str]] = ...) -> None: ...

class VolumeMark(_message.Message):
    __slots__ = ("id", "generation", "stamp")
    ID_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    STAMP_FIELD_NUMBER: _ClassVar[int]
    id: str
    generation: int
    stamp: int
    def __init__(self, id: _Optional[str] = ..., generation: _Optional[int] = ..., stamp: _Optional[int] = ...) -> None: ...

class VolumeLocation(_message.Message):
    __slots__ = ("id", "meta", "name", "node_id", "claims", "reported", "used", "shared", "restored_ns", "superseded", "restored_on", "move", "left_by", "former_claims", "leftover", "moved_by", "borrowed", "from_backup", "unconfirmed", "lineage", "generation", "emptied_ns", "lost", "awaits_dump", "unfinished_restore", "former_lineage", "copied_from", "standby", "retirement", "created_ns", "left_ns", "gone_back", "restored_to_ns")
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    CLAIMS_FIELD_NUMBER: _ClassVar[int]
    REPORTED_FIELD_NUMBER: _ClassVar[int]
    USED_FIELD_NUMBER: _ClassVar[int]
    SHARED_FIELD_NUMBER: _ClassVar[int]
    RESTORED_NS_FIELD_NUMBER: _ClassVar[int]
    SUPERSEDED_FIELD_NUMBER: _ClassVar[int]
    RESTORED_ON_FIELD_NUMBER: _ClassVar[int]
    MOVE_FIELD_NUMBER: _ClassVar[int]
    LEFT_BY_FIELD_NUMBER: _ClassVar[int]
    FORMER_CLAIMS_FIELD_NUMBER: _ClassVar[int]
    LEFTOVER_FIELD_NUMBER: _ClassVar[int]
    MOVED_BY_FIELD_NUMBER: _ClassVar[int]
    BORROWED_FIELD_NUMBER: _ClassVar[int]
    FROM_BACKUP_FIELD_NUMBER: _ClassVar[int]
    UNCONFIRMED_FIELD_NUMBER: _ClassVar[int]
    LINEAGE_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    EMPTIED_NS_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    AWAITS_DUMP_FIELD_NUMBER: _ClassVar[int]
    UNFINISHED_RESTORE_FIELD_NUMBER: _ClassVar[int]
    FORMER_LINEAGE_FIELD_NUMBER: _ClassVar[int]
    COPIED_FROM_FIELD_NUMBER: _ClassVar[int]
    STANDBY_FIELD_NUMBER: _ClassVar[int]
    RETIREMENT_FIELD_NUMBER: _ClassVar[int]
    CREATED_NS_FIELD_NUMBER: _ClassVar[int]
    LEFT_NS_FIELD_NUMBER: _ClassVar[int]
    GONE_BACK_FIELD_NUMBER: _ClassVar[int]
    RESTORED_TO_NS_FIELD_NUMBER: _ClassVar[int]
    id: str
    meta: Meta
    name: str
    node_id: str
    claims: _containers.RepeatedCompositeFieldContainer[VolumeClaim]
    reported: bool
    used: bool
    shared: bool
    restored_ns: int
    superseded: bool
    restored_on: str
    move: VolumeMove
    left_by: _containers.RepeatedScalarFieldContainer[str]
    former_claims: _containers.RepeatedCompositeFieldContainer[VolumeClaim]
    leftover: bool
    moved_by: str
    borrowed: bool
    from_backup: bool
    unconfirmed: bool
    lineage: str
    generation: int
    emptied_ns: int
    lost: bool
    awaits_dump: bool
    unfinished_restore: UnfinishedRestore
    former_lineage: str
    copied_from: str
    standby: Standby
    retirement: Retirement
    created_ns: int
    left_ns: int
    gone_back: bool
    restored_to_ns: int
    def __init__(self, id: _Optional[str] = ..., meta: _Optional[_Union[Meta, _Mapping]] = ..., name: _Optional[str] = ..., node_id: _Optional[str] = ..., claims: _Optional[_Iterable[_Union[VolumeClaim, _Mapping]]] = ..., reported: _Optional[bool] = ..., used: _Optional[bool] = ..., shared: _Optional[bool] = ..., restored_ns: _Optional[int] = ..., superseded: _Optional[bool] = ..., restored_on: _Optional[str] = ..., move: _Optional[_Union[VolumeMove, _Mapping]] = ..., left_by: _Optional[_Iterable[str]] = ..., former_claims: _Optional[_Iterable[_Union[VolumeClaim, _Mapping]]] = ..., leftover: _Optional[bool] = ..., moved_by: _Optional[str] = ..., borrowed: _Optional[bool] = ..., from_backup: _Optional[bool] = ..., unconfirmed: _Optional[bool] = ..., lineage: _Optional[str] = ..., generation: _Optional[int] = ..., emptied_ns: _Optional[int] = ..., lost: _Optional[bool] = ..., awaits_dump: _Optional[bool] = ..., unfinished_restore: _Optional[_Union[UnfinishedRestore, _Mapping]] = ..., former_lineage: _Optional[str] = ..., copied_from: _Optional[str] = ..., standby: _Optional[_Union[Standby, _Mapping]] = ..., retirement: _Optional[_Union[Retirement, _Mapping]] = ..., created_ns: _Optional[int] = ..., left_ns: _Optional[int] = ..., gone_back: _Optional[bool] = ..., restored_to_ns: _Optional[int] = ...) -> None: ...

class SpareCopy(_message.Message):
    __slots__ = ("id", "meta", "name", "node_id", "entry_id", "files_ns", "removed_ns", "is_standby", "is_removed", "source_id", "pinned_for", "is_pinned", "is_permanent", "is_leaving", "volume_id", "mark")
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    ENTRY_ID_FIELD_NUMBER: _ClassVar[int]
    FILES_NS_FIELD_NUMBER: _ClassVar[int]
    REMOVED_NS_FIELD_NUMBER: _ClassVar[int]
    IS_STANDBY_FIELD_NUMBER: _ClassVar[int]
    IS_REMOVED_FIELD_NUMBER: _ClassVar[int]
    SOURCE_ID_FIELD_NUMBER: _ClassVar[int]
    PINNED_FOR_FIELD_NUMBER: _ClassVar[int]
    IS_PINNED_FIELD_NUMBER: _ClassVar[int]
    IS_PERMANENT_FIELD_NUMBER: _ClassVar[int]
    IS_LEAVING_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    id: str
    meta: Meta
    name: str
    node_id: str
    entry_id: str
    files_ns: int
    removed_ns: int
    is_standby: bool
    is_removed: bool
    source_id: str
    pinned_for: str
    is_pinned: bool
    is_permanent: bool
    is_leaving: bool
    volume_id: str
    mark: VolumeMark
    def __init__(self, id: _Optional[str] = ..., meta: _Optional[_Union[Meta, _Mapping]] = ..., name: _Optional[str] = ..., node_id: _Optional[str] = ..., entry_id: _Optional[str] = ..., files_ns: _Optional[int] = ..., removed_ns: _Optional[int] = ..., is_standby: _Optional[bool] = ..., is_removed: _Optional[bool] = ..., source_id: _Optional[str] = ..., pinned_for: _Optional[str] = ..., is_pinned: _Optional[bool] = ..., is_permanent: _Optional[bool] = ..., is_leaving: _Optional[bool] = ..., volume_id: _Optional[str] = ..., mark: _Optional[_Union[VolumeMark, _Mapping]] = ...) -> None: ...

class SwitchRestore(_message.Message):
    __slots__ = ("service", "place", "backups", "node_id", "force", "stop", "volumes", "attempts", "stopped", "has_ended", "error", "results", "notes", "warnings")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    PLACE_FIELD_NUMBER: _ClassVar[int]
    BACKUPS_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    STOP_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    STOPPED_FIELD_NUMBER: _ClassVar[int]
    HAS_ENDED_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    service: str
    place: str
    backups: _containers.RepeatedScalarFieldContainer[str]
    node_id: str
    force: bool
    stop: _containers.RepeatedScalarFieldContainer[str]
    volumes: _containers.RepeatedScalarFieldContainer[str]
    attempts: int
    stopped: _containers.RepeatedScalarFieldContainer[str]
    has_ended: bool
    error: str
    results: _containers.RepeatedScalarFieldContainer[str]
    notes: _containers.RepeatedScalarFieldContainer[str]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, service: _Optional[str] = ..., place: _Optional[str] = ..., backups: _Optional[_Iterable[str]] = ..., node_id: _Optional[str] = ..., force: _Optional[bool] = ..., stop: _Optional[_Iterable[str]] = ..., volumes: _Optional[_Iterable[str]] = ..., attempts: _Optional[int] = ..., stopped: _Optional[_Iterable[str]] = ..., has_ended: _Optional[bool] = ..., error: _Optional[str] = ..., results: _Optional[_Iterable[str]] = ..., notes: _Optional[_Iterable[str]] = ..., warnings: _Optional[_Iterable[str]] = ...) -> None: ...

class SwitchRecord(_message.Message):
    __slots__ = ("id", "meta", "from_node_id", "to_node_id", "volumes", "service_ids", "equal_at_ns", "slots", "from_node_name", "to_node_name", "down_at_ns", "accepts_risk", "restores", "is_begun", "is_switched", "has_ended", "error", "warnings", "skipped", "is_resumed")
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    FROM_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    TO_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    SERVICE_IDS_FIELD_NUMBER: _ClassVar[int]
    EQUAL_AT_NS_FIELD_NUMBER: _ClassVar[int]
    SLOTS_FIELD_NUMBER: _ClassVar[int]
    FROM_NODE_NAME_FIELD_NUMBER: _ClassVar[int]
    TO_NODE_NAME_FIELD_NUMBER: _ClassVar[int]
    DOWN_AT_NS_FIELD_NUMBER: _ClassVar[int]
    ACCEPTS_RISK_FIELD_NUMBER: _ClassVar[int]
    RESTORES_FIELD_NUMBER: _ClassVar[int]
    IS_BEGUN_FIELD_NUMBER: _ClassVar[int]
    IS_SWITCHED_FIELD_NUMBER: _ClassVar[int]
    HAS_ENDED_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    IS_RESUMED_FIELD_NUMBER: _ClassVar[int]
    id: str
    meta: Meta
    from_node_id: str
    to_node_id: str
    volumes: _containers.RepeatedScalarFieldContainer[str]
    service_ids: _containers.RepeatedScalarFieldContainer[str]
    equal_at_ns: int
    slots: _containers.RepeatedScalarFieldContainer[str]
    from_node_name: str
    to_node_name: str
    down_at_ns: int
    accepts_risk: bool
    restores: _containers.RepeatedCompositeFieldContainer[SwitchRestore]
    is_begun: bool
    is_switched: bool
    has_ended: bool
    error: str
    warnings: _containers.RepeatedScalarFieldContainer[str]
    skipped: _containers.RepeatedCompositeFieldContainer[SwitchRestore]
    is_resumed: bool
    def __init__(self, id: _Optional[str] = ..., meta: _Optional[_Union[Meta, _Mapping]] = ..., from_node_id: _Optional[str] = ..., to_node_id: _Optional[str] = ..., volumes: _Optional[_Iterable[str]] = ..., service_ids: _Optional[_Iterable[str]] = ..., equal_at_ns: _Optional[int] = ..., slots: _Optional[_Iterable[str]] = ..., from_node_name: _Optional[str] = ..., to_node_name: _Optional[str] = ..., down_at_ns: _Optional[int] = ..., accepts_risk: _Optional[bool] = ..., restores: _Optional[_Iterable[_Union[SwitchRestore, _Mapping]]] = ..., is_begun: _Optional[bool] = ..., is_switched: _Optional[bool] = ..., has_ended: _Optional[bool] = ..., error: _Optional[str] = ..., warnings: _Optional[_Iterable[str]] = ..., skipped: _Optional[_Iterable[_Union[SwitchRestore, _Mapping]]] = ..., is_resumed: _Optional[bool] = ...) -> None: ...

class UnfinishedRestore(_message.Message):
    __slots__ = ("finish", "undo", "pending_undo")
    FINISH_FIELD_NUMBER: _ClassVar[int]
    UNDO_FIELD_NUMBER: _ClassVar[int]
    PENDING_UNDO_FIELD_NUMBER: _ClassVar[int]
    finish: str
    undo: str
    pending_undo: str
    def __init__(self, finish: _Optional[str] = ..., undo: _Optional[str] = ..., pending_undo: _Optional[str] = ...) -> None: ...

class ImageBlob(_message.Message):
    __slots__ = ("digest", "size_bytes")
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    digest: str
    size_bytes: int
    def __init__(self, digest: _Optional[str] = ..., size_bytes: _Optional[int] = ...) -> None: ...

class ClusterImage(_message.Message):
    __slots__ = ("id", "meta", "names", "media_type", "manifest", "config", "layers", "platform", "created_ns", "labels", "holders", "receivers", "nameless", "repo_digests", "untagged_ns")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    NAMES_FIELD_NUMBER: _ClassVar[int]
    MEDIA_TYPE_FIELD_NUMBER: _ClassVar[int]
    MANIFEST_FIELD_NUMBER: _ClassVar[int]
    CONFIG_FIELD_NUMBER: _ClassVar[int]
    LAYERS_FIELD_NUMBER: _ClassVar[int]
    PLATFORM_FIELD_NUMBER: _ClassVar[int]
    CREATED_NS_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    HOLDERS_FIELD_NUMBER: _ClassVar[int]
    RECEIVERS_FIELD_NUMBER: _ClassVar[int]
    NAMELESS_FIELD_NUMBER: _ClassVar[int]
    REPO_DIGESTS_FIELD_NUMBER: _ClassVar[int]
    UNTAGGED_NS_FIELD_NUMBER: _ClassVar[int]
    id: str
    meta: Meta
    names: _containers.RepeatedScalarFieldContainer[str]
    media_type: str
    manifest: ImageBlob
    config: ImageBlob
    layers: _containers.RepeatedCompositeFieldContainer[ImageBlob]
    platform: _specs_pb2.Platform
    created_ns: int
    labels: _containers.ScalarMap[str, str]
    holders: _containers.RepeatedScalarFieldContainer[str]
    receivers: _containers.RepeatedScalarFieldContainer[str]
    nameless: bool
    repo_digests: _containers.RepeatedScalarFieldContainer[str]
    untagged_ns: int
    def __init__(self, id: _Optional[str] = ..., meta: _Optional[_Union[Meta, _Mapping]] = ..., names: _Optional[_Iterable[str]] = ..., media_type: _Optional[str] = ..., manifest: _Optional[_Union[ImageBlob, _Mapping]] = ..., config: _Optional[_Union[ImageBlob, _Mapping]] = ..., layers: _Optional[_Iterable[_Union[ImageBlob, _Mapping]]] = ..., platform: _Optional[_Union[_specs_pb2.Platform, _Mapping]] = ..., created_ns: _Optional[int] = ..., labels: _Optional[_Mapping[str, str]] = ..., holders: _Optional[_Iterable[str]] = ..., receivers: _Optional[_Iterable[str]] = ..., nameless: _Optional[bool] = ..., repo_digests: _Optional[_Iterable[str]] = ..., untagged_ns: _Optional[int] = ...) -> None: ...

class AcmeSettings(_message.Message):
    __slots__ = ("directory_url", "ca_pem", "email", "terms_url", "agreed_by", "agreed_at_ns")
    DIRECTORY_URL_FIELD_NUMBER: _ClassVar[int]
    CA_PEM_FIELD_NUMBER: _ClassVar[int]
    EMAIL_FIELD_NUMBER: _ClassVar[int]
    TERMS_URL_FIELD_NUMBER: _ClassVar[int]
    AGREED_BY_FIELD_NUMBER: _ClassVar[int]
    AGREED_AT_NS_FIELD_NUMBER: _ClassVar[int]
    directory_url: str
    ca_pem: str
    email: str
    terms_url: str
    agreed_by: str
    agreed_at_ns: int
    def __init__(self, directory_url: _Optional[str] = ..., ca_pem: _Optional[str] = ..., email: _Optional[str] = ..., terms_url: _Optional[str] = ..., agreed_by: _Optional[str] = ..., agreed_at_ns: _Optional[int] = ...) -> None: ...

class CertificateProblem(_message.Message):
    __slots__ = ("kind", "cause", "remedy", "detail")
    KIND_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    REMEDY_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    kind: str
    cause: str
    remedy: str
    detail: str
    def __init__(self, kind: _Optional[str] = ..., cause: _Optional[str] = ..., remedy: _Optional[str] = ..., detail: _Optional[str] = ...) -> None: ...

class BackupSettings(_message.Message):
    __slots__ = ("secret_id", "address")
    SECRET_ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    secret_id: str
    address: str
    def __init__(self, secret_id: _Optional[str] = ..., address: _Optional[str] = ...) -> None: ...

class BackupSource(_message.Message):
    __slots__ = ("service", "place", "volume", "lineage")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    PLACE_FIELD_NUMBER: _ClassVar[int]
    VOLUME_FIELD_NUMBER: _ClassVar[int]
    LINEAGE_FIELD_NUMBER: _ClassVar[int]
    service: str
    place: str
    volume: str
    lineage: str
    def __init__(self, service: _Optional[str] = ..., place: _Optional[str] = ..., volume: _Optional[str] = ..., lineage: _Optional[str] = ...) -> None: ...

class BackupSeries(_message.Message):
    __slots__ = ("id", "meta", "source", "node_id", "address", "schedule", "owed_ns", "attempts", "finished", "wanted", "ends_by_ns", "failures", "error", "good_id", "good_at_ns", "checked_ns", "read_ns", "check_error", "damage", "shrinking", "restore_error", "warnings", "volumes", "has_ended", "is_removed", "is_partial", "is_doubtful", "chosen_at_ns", "chosen_id", "stamps", "gone_back", "basis", "skipped", "unsaved", "good_marks", "round_ns")
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    OWED_NS_FIELD_NUMBER: _ClassVar[int]
    ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    FINISHED_FIELD_NUMBER: _ClassVar[int]
    WANTED_FIELD_NUMBER: _ClassVar[int]
    ENDS_BY_NS_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    GOOD_ID_FIELD_NUMBER: _ClassVar[int]
    GOOD_AT_NS_FIELD_NUMBER: _ClassVar[int]
    CHECKED_NS_FIELD_NUMBER: _ClassVar[int]
    READ_NS_FIELD_NUMBER: _ClassVar[int]
    CHECK_ERROR_FIELD_NUMBER: _ClassVar[int]
    DAMAGE_FIELD_NUMBER: _ClassVar[int]
    SHRINKING_FIELD_NUMBER: _ClassVar[int]
    RESTORE_ERROR_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    HAS_ENDED_FIELD_NUMBER: _ClassVar[int]
    IS_REMOVED_FIELD_NUMBER: _ClassVar[int]
    IS_PARTIAL_FIELD_NUMBER: _ClassVar[int]
    IS_DOUBTFUL_FIELD_NUMBER: _ClassVar[int]
    CHOSEN_AT_NS_FIELD_NUMBER: _ClassVar[int]
    CHOSEN_ID_FIELD_NUMBER: _ClassVar[int]
    STAMPS_FIELD_NUMBER: _ClassVar[int]
    GONE_BACK_FIELD_NUMBER: _ClassVar[int]
    BASIS_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    UNSAVED_FIELD_NUMBER: _ClassVar[int]
    GOOD_MARKS_FIELD_NUMBER: _ClassVar[int]
    ROUND_NS_FIELD_NUMBER: _ClassVar[int]
    id: str
    meta: Meta
    source: BackupSource
    node_id: str
    address: str
    schedule: ScheduleState
    owed_ns: int
    attempts: int
    finished: int
    wanted: int
    ends_by_ns: int
    failures: int
    error: str
    good_id: str
    good_at_ns: int
    checked_ns: int
    read_ns: int
    check_error: str
    damage: BackupFinding
    shrinking: BackupFinding
    restore_error: str
    warnings: BackupFinding
    volumes: _containers.RepeatedScalarFieldContainer[str]
    has_ended: bool
    is_removed: bool
    is_partial: bool
    is_doubtful: bool
    chosen_at_ns: int
    chosen_id: str
    stamps: _containers.RepeatedCompositeFieldContainer[VolumeMark]
    gone_back: BackupFinding
    basis: str
    skipped: str
    unsaved: BackupFinding
    good_marks: _containers.RepeatedCompositeFieldContainer[VolumeMark]
    round_ns: int
    def __init__(self, id: _Optional[str] = ..., meta: _Optional[_Union[Meta, _Mapping]] = ..., source: _Optional[_Union[BackupSource, _Mapping]] = ..., node_id: _Optional[str] = ..., address: _Optional[str] = ..., schedule: _Optional[_Union[ScheduleState, _Mapping]] = ..., owed_ns: _Optional[int] = ..., attempts: _Optional[int] = ..., finished: _Optional[int] = ..., wanted: _Optional[int] = ..., ends_by_ns: _Optional[int] = ..., failures: _Optional[int] = ..., error: _Optional[str] = ..., good_id: _Optional[str] = ..., good_at_ns: _Optional[int] = ..., checked_ns: _Optional[int] = ..., read_ns: _Optional[int] = ..., check_error: _Optional[str] = ..., damage: _Optional[_Union[BackupFinding, _Mapping]] = ..., shrinking: _Optional[_Union[BackupFinding, _Mapping]] = ..., restore_error: _Optional[str] = ..., warnings: _Optional[_Union[BackupFinding, _Mapping]] = ..., volumes: _Optional[_Iterable[str]] = ..., has_ended: _Optional[bool] = ..., is_removed: _Optional[bool] = ..., is_partial: _Optional[bool] = ..., is_doubtful: _Optional[bool] = ..., chosen_at_ns: _Optional[int] = ..., chosen_id: _Optional[str] = ..., stamps: _Optional[_Iterable[_Union[VolumeMark, _Mapping]]] = ..., gone_back: _Optional[_Union[BackupFinding, _Mapping]] = ..., basis: _Optional[str] = ..., skipped: _Optional[str] = ..., unsaved: _Optional[_Union[BackupFinding, _Mapping]] = ..., good_marks: _Optional[_Iterable[_Union[VolumeMark, _Mapping]]] = ..., round_ns: _Optional[int] = ...) -> None: ...

class BackupFinding(_message.Message):
    __slots__ = ("at_ns", "text", "backup_id")
    AT_NS_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    BACKUP_ID_FIELD_NUMBER: _ClassVar[int]
    at_ns: int
    text: str
    backup_id: str
    def __init__(self, at_ns: _Optional[int] = ..., text: _Optional[str] = ..., backup_id: _Optional[str] = ...) -> None: ...
