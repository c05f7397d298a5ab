from covey.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class TmpfsOptions(_message.Message):
    __slots__ = ("size_bytes", "mode", "executable")
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    EXECUTABLE_FIELD_NUMBER: _ClassVar[int]
    size_bytes: int
    mode: int
    executable: bool
    def __init__(self, size_bytes: _Optional[int] = ..., mode: _Optional[int] = ..., executable: _Optional[bool] = ...) -> None: ...

class Mount(_message.Message):
    __slots__ = ("kind", "source", "target", "read_only", "propagation", "no_copy", "labels", "tmpfs", "volume_driver", "volume_options", "subpath", "not_recursive")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    class VolumeOptionsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    KIND_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    READ_ONLY_FIELD_NUMBER: _ClassVar[int]
    PROPAGATION_FIELD_NUMBER: _ClassVar[int]
    NO_COPY_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    TMPFS_FIELD_NUMBER: _ClassVar[int]
    VOLUME_DRIVER_FIELD_NUMBER: _ClassVar[int]
    VOLUME_OPTIONS_FIELD_NUMBER: _ClassVar[int]
    SUBPATH_FIELD_NUMBER: _ClassVar[int]
    NOT_RECURSIVE_FIELD_NUMBER: _ClassVar[int]
    kind: _types_pb2.MountKind
    source: str
    target: str
    read_only: bool
    propagation: str
    no_copy: bool
    labels: _containers.ScalarMap[str, str]
    tmpfs: TmpfsOptions
    volume_driver: str
    volume_options: _containers.ScalarMap[str, str]
    subpath: str
    not_recursive: bool
    def __init__(self, kind: _Optional[_Union[_types_pb2.MountKind, str]] = ..., source: _Optional[str] = ..., target: _Optional[str] = ..., read_only: _Optional[bool] = ..., propagation: _Optional[str] = ..., no_copy: _Optional[bool] = ..., labels: _Optional[_Mapping[str, str]] = ..., tmpfs: _Optional[_Union[TmpfsOptions, _Mapping]] = ..., volume_driver: _Optional[str] = ..., volume_options: _Optional[_Mapping[str, str]] = ..., subpath: _Optional[str] = ..., not_recursive: _Optional[bool] = ...) -> None: ...

class Ulimit(_message.Message):
    __slots__ = ("name", "soft", "hard")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SOFT_FIELD_NUMBER: _ClassVar[int]
    HARD_FIELD_NUMBER: _ClassVar[int]
    name: str
    soft: int
    hard: int
    def __init__(self, name: _Optional[str] = ..., soft: _Optional[int] = ..., hard: _Optional[int] = ...) -> None: ...

class Device(_message.Message):
    __slots__ = ("source", "target", "permissions")
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    PERMISSIONS_FIELD_NUMBER: _ClassVar[int]
    source: str
    target: str
    permissions: str
    def __init__(self, source: _Optional[str] = ..., target: _Optional[str] = ..., permissions: _Optional[str] = ...) -> None: ...

class DeviceRate(_message.Message):
    __slots__ = ("path", "rate")
    PATH_FIELD_NUMBER: _ClassVar[int]
    RATE_FIELD_NUMBER: _ClassVar[int]
    path: str
    rate: int
    def __init__(self, path: _Optional[str] = ..., rate: _Optional[int] = ...) -> None: ...

class DnsConfig(_message.Message):
    __slots__ = ("nameservers", "search", "options")
    NAMESERVERS_FIELD_NUMBER: _ClassVar[int]
    SEARCH_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    nameservers: _containers.RepeatedScalarFieldContainer[str]
    search: _containers.RepeatedScalarFieldContainer[str]
    options: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, nameservers: _Optional[_Iterable[str]] = ..., search: _Optional[_Iterable[str]] = ..., options: _Optional[_Iterable[str]] = ...) -> None: ...

class RegistryAuth(_message.Message):
    __slots__ = ("username", "password")
    USERNAME_FIELD_NUMBER: _ClassVar[int]
    PASSWORD_FIELD_NUMBER: _ClassVar[int]
    username: str
    password: str
    def __init__(self, username: _Optional[str] = ..., password: _Optional[str] = ...) -> None: ...

class HealthCheck(_message.Message):
    __slots__ = ("test", "interval_ns", "timeout_ns", "start_period_ns", "start_interval_ns", "retries")
    TEST_FIELD_NUMBER: _ClassVar[int]
    INTERVAL_NS_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_NS_FIELD_NUMBER: _ClassVar[int]
    START_PERIOD_NS_FIELD_NUMBER: _ClassVar[int]
    START_INTERVAL_NS_FIELD_NUMBER: _ClassVar[int]
    RETRIES_FIELD_NUMBER: _ClassVar[int]
    test: _containers.RepeatedScalarFieldContainer[str]
    interval_ns: int
    timeout_ns: int
    start_period_ns: int
    start_interval_ns: int
    retries: int
    def __init__(self, test: _Optional[_Iterable[str]] = ..., interval_ns: _Optional[int] = ..., timeout_ns: _Optional[int] = ..., start_period_ns: _Optional[int] = ..., start_interval_ns: _Optional[int] = ..., retries: _Optional[int] = ...) -> None: ...

class FileReference(_message.Message):
    __slots__ = ("file", "name", "version", "target", "uid", "gid", "mode", "env")
    FILE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    UID_FIELD_NUMBER: _ClassVar[int]
    GID_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    ENV_FIELD_NUMBER: _ClassVar[int]
    file: str
    name: str
    version: int
    target: str
    uid: int
    gid: int
    mode: int
    env: str
    def __init__(self, file: _Optional[str] = ..., name: _Optional[str] = ..., version: _Optional[int] = ..., target: _Optional[str] = ..., uid: _Optional[int] = ..., gid: _Optional[int] = ..., mode: _Optional[int] = ..., env: _Optional[str] = ...) -> None: ...

class LogConfig(_message.Message):
    __slots__ = ("driver", "options")
    class OptionsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    DRIVER_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    driver: str
    options: _containers.ScalarMap[str, str]
    def __init__(self, driver: _Optional[str] = ..., options: _Optional[_Mapping[str, str]] = ...) -> None: ...

class ContainerSpec(_message.Message):
    __slots__ = ("image", "image_digest", "command", "args", "env", "labels", "user", "groups", "workdir", "hostname", "stop_signal", "stop_grace_ns", "mounts", "read_only", "init", "capability_add", "capability_drop", "seccomp_unconfined", "no_new_privileges", "sysctls", "ulimits", "oom_score_adj", "hosts", "dns", "registry_auth", "health", "secrets", "configs", "tty", "log", "shm_bytes", "seccomp_profile", "apparmor_profile", "pull", "open_stdin", "stdin_once", "image_from_cluster", "devices", "privileged", "pid_mode", "ipc_mode", "blkio_weight", "device_read_bps", "device_write_bps", "device_read_iops", "device_write_iops", "userns_mode")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    class SysctlsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    IMAGE_FIELD_NUMBER: _ClassVar[int]
    IMAGE_DIGEST_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    ARGS_FIELD_NUMBER: _ClassVar[int]
    ENV_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    WORKDIR_FIELD_NUMBER: _ClassVar[int]
    HOSTNAME_FIELD_NUMBER: _ClassVar[int]
    STOP_SIGNAL_FIELD_NUMBER: _ClassVar[int]
    STOP_GRACE_NS_FIELD_NUMBER: _ClassVar[int]
    MOUNTS_FIELD_NUMBER: _ClassVar[int]
    READ_ONLY_FIELD_NUMBER: _ClassVar[int]
    INIT_FIELD_NUMBER: _ClassVar[int]
    CAPABILITY_ADD_FIELD_NUMBER: _ClassVar[int]
    CAPABILITY_DROP_FIELD_NUMBER: _ClassVar[int]
    SECCOMP_UNCONFINED_FIELD_NUMBER: _ClassVar[int]
    NO_NEW_PRIVILEGES_FIELD_NUMBER: _ClassVar[int]
    SYSCTLS_FIELD_NUMBER: _ClassVar[int]
    ULIMITS_FIELD_NUMBER: _ClassVar[int]
    OOM_SCORE_ADJ_FIELD_NUMBER: _ClassVar[int]
    HOSTS_FIELD_NUMBER: _ClassVar[int]
    DNS_FIELD_NUMBER: _ClassVar[int]
    REGISTRY_AUTH_FIELD_NUMBER: _ClassVar[int]
    HEALTH_FIELD_NUMBER: _ClassVar[int]
    SECRETS_FIELD_NUMBER: _ClassVar[int]
    CONFIGS_FIELD_NUMBER: _ClassVar[int]
    TTY_FIELD_NUMBER: _ClassVar[int]
    LOG_FIELD_NUMBER: _ClassVar[int]
    SHM_BYTES_FIELD_NUMBER: _ClassVar[int]
    SECCOMP_PROFILE_FIELD_NUMBER: _ClassVar[int]
    APPARMOR_PROFILE_FIELD_NUMBER: _ClassVar[int]
    PULL_FIELD_NUMBER: _ClassVar[int]
    OPEN_STDIN_FIELD_NUMBER: _ClassVar[int]
    STDIN_ONCE_FIELD_NUMBER: _ClassVar[int]
    IMAGE_FROM_CLUSTER_FIELD_NUMBER: _ClassVar[int]
    DEVICES_FIELD_NUMBER: _ClassVar[int]
    PRIVILEGED_FIELD_NUMBER: _ClassVar[int]
    PID_MODE_FIELD_NUMBER: _ClassVar[int]
    IPC_MODE_FIELD_NUMBER: _ClassVar[int]
    BLKIO_WEIGHT_FIELD_NUMBER: _ClassVar[int]
    DEVICE_READ_BPS_FIELD_NUMBER: _ClassVar[int]
    DEVICE_WRITE_BPS_FIELD_NUMBER: _ClassVar[int]
    DEVICE_READ_IOPS_FIELD_NUMBER: _ClassVar[int]
    DEVICE_WRITE_IOPS_FIELD_NUMBER: _ClassVar[int]
    USERNS_MODE_FIELD_NUMBER: _ClassVar[int]
    image: str
    image_digest: str
    command: _containers.RepeatedScalarFieldContainer[str]
    args: _containers.RepeatedScalarFieldContainer[str]
    env: _containers.RepeatedScalarFieldContainer[str]
    labels: _containers.ScalarMap[str, str]
    user: str
    groups: _containers.RepeatedScalarFieldContainer[str]
    workdir: str
    hostname: str
    stop_signal: str
    stop_grace_ns: int
    mounts: _containers.RepeatedCompositeFieldContainer[Mount]
    read_only: bool
    init: bool
    capability_add: _containers.RepeatedScalarFieldContainer[str]
    capability_drop: _containers.RepeatedScalarFieldContainer[str]
    seccomp_unconfined: bool
    no_new_privileges: bool
    sysctls: _containers.ScalarMap[str, str]
    ulimits: _containers.RepeatedCompositeFieldContainer[Ulimit]
    oom_score_adj: int
    hosts: _containers.RepeatedScalarFieldContainer[str]
    dns: DnsConfig
    registry_auth: RegistryAuth
    health: HealthCheck
    secrets: _containers.RepeatedCompositeFieldContainer[FileReference]
    configs: _containers.RepeatedCompositeFieldContainer[FileReference]
    tty: bool
    log: LogConfig
    shm_bytes: int
    seccomp_profile: str
    apparmor_profile: str
    pull: _types_pb2.PullPolicy
    open_stdin: bool
    stdin_once: bool
    image_from_cluster: bool
    devices: _containers.RepeatedCompositeFieldContainer[Device]
    privileged: bool
    pid_mode: str
    ipc_mode: str
    blkio_weight: int
    device_read_bps: _containers.RepeatedCompositeFieldContainer[DeviceRate]
    device_write_bps: _containers.RepeatedCompositeFieldContainer[DeviceRate]
    device_read_iops: _containers.RepeatedCompositeFieldContainer[DeviceRate]
    device_write_iops: _containers.RepeatedCompositeFieldContainer[DeviceRate]
    userns_mode: str
    def __init__(self, image: _Optional[str] = ..., image_digest: _Optional[str] = ..., command: _Optional[_Iterable[str]] = ..., args: _Optional[_Iterable[str]] = ..., env: _Optional[_Iterable[str]] = ..., labels: _Optional[_Mapping[str, str]] = ..., user: _Optional[str] = ..., groups: _Optional[_Iterable[str]] = ..., workdir: _Optional[str] = ..., hostname: _Optional[str] = ..., stop_signal: _Optional[str] = ..., stop_grace_ns: _Optional[int] = ..., mounts: _Optional[_Iterable[_Union[Mount, _Mapping]]] = ..., read_only: _Optional[bool] = ..., init: _Optional[bool] = ..., capability_add: _Optional[_Iterable[str]] = ..., capability_drop: _Optional[_Iterable[str]] = ..., seccomp_unconfined: _Optional[bool] = ..., no_new_privileges: _Optional[bool] = ..., sysctls: _Optional[_Mapping[str, str]] = ..., ulimits: _Optional[_Iterable[_Union[Ulimit, _Mapping]]] = ..., oom_score_adj: _Optional[int] = ..., hosts: _Optional[_Iterable[str]] = ..., dns: _Optional[_Union[DnsConfig, _Mapping]] = ..., registry_auth: _Optional[_Union[RegistryAuth, _Mapping]] = ..., health: _Optional[_Union[HealthCheck, _Mapping]] = ..., secrets: _Optional[_Iterable[_Union[FileReference, _Mapping]]] = ..., configs: _Optional[_Iterable[_Union[FileReference, _Mapping]]] = ..., tty: _Optional[bool] = ..., log: _Optional[_Union[LogConfig, _Mapping]] = ..., shm_bytes: _Optional[int] = ..., seccomp_profile: _Optional[str] = ..., apparmor_profile: _Optional[str] = ..., pull: _Optional[_Union[_types_pb2.PullPolicy, str]] = ..., open_stdin: _Optional[bool] = ..., stdin_once: _Optional[bool] = ..., image_from_cluster: _Optional[bool] = ..., devices: _Optional[_Iterable[_Union[Device, _Mapping]]] = ..., privileged: _Optional[bool] = ..., pid_mode: _Optional[str] = ..., ipc_mode: _Optional[str] = ..., blkio_weight: _Optional[int] = ..., device_read_bps: _Optional[_Iterable[_Union[DeviceRate, _Mapping]]] = ..., device_write_bps: _Optional[_Iterable[_Union[DeviceRate, _Mapping]]] = ..., device_read_iops: _Optional[_Iterable[_Union[DeviceRate, _Mapping]]] = ..., device_write_iops: _Optional[_Iterable[_Union[DeviceRate, _Mapping]]] = ..., userns_mode: _Optional[str] = ...) -> None: ...

class StoredFileSpec(_message.Message):
    __slots__ = ("kind", "name", "labels", "templated")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    KIND_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    TEMPLATED_FIELD_NUMBER: _ClassVar[int]
    kind: _types_pb2.FileKind
    name: str
    labels: _containers.ScalarMap[str, str]
    templated: bool
    def __init__(self, kind: _Optional[_Union[_types_pb2.FileKind, str]] = ..., name: _Optional[str] = ..., labels: _Optional[_Mapping[str, str]] = ..., templated: _Optional[bool] = ...) -> None: ...

class GenericResource(_message.Message):
    __slots__ = ("kind", "value", "count")
    KIND_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    kind: str
    value: str
    count: int
    def __init__(self, kind: _Optional[str] = ..., value: _Optional[str] = ..., count: _Optional[int] = ...) -> None: ...

class Resources(_message.Message):
    __slots__ = ("nano_cpus", "memory_bytes", "pids", "generic", "cpu_shares", "cpuset_cpus", "swap_bytes")
    NANO_CPUS_FIELD_NUMBER: _ClassVar[int]
    MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    PIDS_FIELD_NUMBER: _ClassVar[int]
    GENERIC_FIELD_NUMBER: _ClassVar[int]
    CPU_SHARES_FIELD_NUMBER: _ClassVar[int]
    CPUSET_CPUS_FIELD_NUMBER: _ClassVar[int]
    SWAP_BYTES_FIELD_NUMBER: _ClassVar[int]
    nano_cpus: int
    memory_bytes: int
    pids: int
    generic: _containers.RepeatedCompositeFieldContainer[GenericResource]
    cpu_shares: int
    cpuset_cpus: str
    swap_bytes: int
    def __init__(self, nano_cpus: _Optional[int] = ..., memory_bytes: _Optional[int] = ..., pids: _Optional[int] = ..., generic: _Optional[_Iterable[_Union[GenericResource, _Mapping]]] = ..., cpu_shares: _Optional[int] = ..., cpuset_cpus: _Optional[str] = ..., swap_bytes: _Optional[int] = ...) -> None: ...

class ResourceRequirements(_message.Message):
    __slots__ = ("limits", "reservations")
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    RESERVATIONS_FIELD_NUMBER: _ClassVar[int]
    limits: Resources
    reservations: Resources
    def __init__(self, limits: _Optional[_Union[Resources, _Mapping]] = ..., reservations: _Optional[_Union[Resources, _Mapping]] = ...) -> None: ...

class RestartPolicy(_message.Message):
    __slots__ = ("condition", "delay_ns", "max_attempts", "window_ns")
    CONDITION_FIELD_NUMBER: _ClassVar[int]
    DELAY_NS_FIELD_NUMBER: _ClassVar[int]
    MAX_ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    WINDOW_NS_FIELD_NUMBER: _ClassVar[int]
    condition: _types_pb2.RestartCondition
    delay_ns: int
    max_attempts: int
    window_ns: int
    def __init__(self, condition: _Optional[_Union[_types_pb2.RestartCondition, str]] = ..., delay_ns: _Optional[int] = ..., max_attempts: _Optional[int] = ..., window_ns: _Optional[int] = ...) -> None: ...

class Platform(_message.Message):
    __slots__ = ("os", "architecture")
    OS_FIELD_NUMBER: _ClassVar[int]
    ARCHITECTURE_FIELD_NUMBER: _ClassVar[int]
    os: str
    architecture: str
    def __init__(self, os: _Optional[str] = ..., architecture: _Optional[str] = ...) -> None: ...

class SpreadPreference(_message.Message):
    __slots__ = ("spread",)
    SPREAD_FIELD_NUMBER: _ClassVar[int]
    spread: str
    def __init__(self, spread: _Optional[str] = ...) -> None: ...

class Placement(_message.Message):
    __slots__ = ("constraints", "preferences", "max_replicas_per_node", "platforms", "data_wait_ns", "rules", "volume_sharing")
    CONSTRAINTS_FIELD_NUMBER: _ClassVar[int]
    PREFERENCES_FIELD_NUMBER: _ClassVar[int]
    MAX_REPLICAS_PER_NODE_FIELD_NUMBER: _ClassVar[int]
    PLATFORMS_FIELD_NUMBER: _ClassVar[int]
    DATA_WAIT_NS_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    VOLUME_SHARING_FIELD_NUMBER: _ClassVar[int]
    constraints: _containers.RepeatedScalarFieldContainer[str]
    preferences: _containers.RepeatedCompositeFieldContainer[SpreadPreference]
    max_replicas_per_node: int
    platforms: _containers.RepeatedCompositeFieldContainer[Platform]
    data_wait_ns: int
    rules: PlacementRules
    volume_sharing: str
    def __init__(self, constraints: _Optional[_Iterable[str]] = ..., preferences: _Optional[_Iterable[_Union[SpreadPreference, _Mapping]]] = ..., max_replicas_per_node: _Optional[int] = ..., platforms: _Optional[_Iterable[_Union[Platform, _Mapping]]] = ..., data_wait_ns: _Optional[int] = ..., rules: _Optional[_Union[PlacementRules, _Mapping]] = ..., volume_sharing: _Optional[str] = ...) -> None: ...

class PlacementRules(_message.Message):
    __slots__ = ("pack", "near", "away")
    PACK_FIELD_NUMBER: _ClassVar[int]
    NEAR_FIELD_NUMBER: _ClassVar[int]
    AWAY_FIELD_NUMBER: _ClassVar[int]
    pack: bool
    near: _containers.RepeatedScalarFieldContainer[str]
    away: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, pack: _Optional[bool] = ..., near: _Optional[_Iterable[str]] = ..., away: _Optional[_Iterable[str]] = ...) -> None: ...

class NetworkAttachmentSpec(_message.Message):
    __slots__ = ("target", "aliases", "ipv4_address", "ipv6_address", "gw_priority")
    TARGET_FIELD_NUMBER: _ClassVar[int]
    ALIASES_FIELD_NUMBER: _ClassVar[int]
    IPV4_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    IPV6_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    GW_PRIORITY_FIELD_NUMBER: _ClassVar[int]
    target: str
    aliases: _containers.RepeatedScalarFieldContainer[str]
    ipv4_address: str
    ipv6_address: str
    gw_priority: int
    def __init__(self, target: _Optional[str] = ..., aliases: _Optional[_Iterable[str]] = ..., ipv4_address: _Optional[str] = ..., ipv6_address: _Optional[str] = ..., gw_priority: _Optional[int] = ...) -> None: ...

class TaskSpec(_message.Message):
    __slots__ = ("container", "resources", "restart", "placement", "networks", "force_update", "network_of", "unhealthy_action")
    CONTAINER_FIELD_NUMBER: _ClassVar[int]
    RESOURCES_FIELD_NUMBER: _ClassVar[int]
    RESTART_FIELD_NUMBER: _ClassVar[int]
    PLACEMENT_FIELD_NUMBER: _ClassVar[int]
    NETWORKS_FIELD_NUMBER: _ClassVar[int]
    FORCE_UPDATE_FIELD_NUMBER: _ClassVar[int]
    NETWORK_OF_FIELD_NUMBER: _ClassVar[int]
    UNHEALTHY_ACTION_FIELD_NUMBER: _ClassVar[int]
    container: ContainerSpec
    resources: ResourceRequirements
    restart: RestartPolicy
    placement: Placement
    networks: _containers.RepeatedCompositeFieldContainer[NetworkAttachmentSpec]
    force_update: int
    network_of: str
    unhealthy_action: _types_pb2.UnhealthyAction
    def __init__(self, container: _Optional[_Union[ContainerSpec, _Mapping]] = ..., resources: _Optional[_Union[ResourceRequirements, _Mapping]] = ..., restart: _Optional[_Union[RestartPolicy, _Mapping]] = ..., placement: _Optional[_Union[Placement, _Mapping]] = ..., networks: _Optional[_Iterable[_Union[NetworkAttachmentSpec, _Mapping]]] = ..., force_update: _Optional[int] = ..., network_of: _Optional[str] = ..., unhealthy_action: _Optional[_Union[_types_pb2.UnhealthyAction, str]] = ...) -> None: ...

class ServiceMode(_message.Message):
    __slots__ = ("kind", "replicas", "total_completions", "max_concurrent")
    KIND_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    TOTAL_COMPLETIONS_FIELD_NUMBER: _ClassVar[int]
    MAX_CONCURRENT_FIELD_NUMBER: _ClassVar[int]
    kind: _types_pb2.ServiceModeKind
    replicas: int
    total_completions: int
    max_concurrent: int
    def __init__(self, kind: _Optional[_Union[_types_pb2.ServiceModeKind, str]] = ..., replicas: _Optional[int] = ..., total_completions: _Optional[int] = ..., max_concurrent: _Optional[int] = ...) -> None: ...

class UpdateConfig(_message.Message):
    __slots__ = ("parallelism", "delay_ns", "failure_action", "monitor_ns", "max_failure_ratio", "order", "start_deadline_ns")
    PARALLELISM_FIELD_NUMBER: _ClassVar[int]
    DELAY_NS_FIELD_NUMBER: _ClassVar[int]
    FAILURE_ACTION_FIELD_NUMBER: _ClassVar[int]
    MONITOR_NS_FIELD_NUMBER: _ClassVar[int]
    MAX_FAILURE_RATIO_FIELD_NUMBER: _ClassVar[int]
    ORDER_FIELD_NUMBER: _ClassVar[int]
    START_DEADLINE_NS_FIELD_NUMBER: _ClassVar[int]
    parallelism: int
    delay_ns: int
    failure_action: _types_pb2.FailureAction
    monitor_ns: int
    max_failure_ratio: float
    order: _types_pb2.UpdateOrder
    start_deadline_ns: int
    def __init__(self, parallelism: _Optional[int] = ..., delay_ns: _Optional[int] = ..., failure_action: _Optional[_Union[_types_pb2.FailureAction, str]] = ..., monitor_ns: _Optional[int] = ..., max_failure_ratio: _Optional[float] = ..., order: _Optional[_Union[_types_pb2.UpdateOrder, str]] = ..., start_deadline_ns: _Optional[int] = ...) -> None: ...

class PortConfig(_message.Message):
    __slots__ = ("name", "protocol", "target_port", "published_port", "publish_mode", "published_address", "mesh", "health_port")
    NAME_FIELD_NUMBER: _ClassVar[int]
    PROTOCOL_FIELD_NUMBER: _ClassVar[int]
    TARGET_PORT_FIELD_NUMBER: _ClassVar[int]
    PUBLISHED_PORT_FIELD_NUMBER: _ClassVar[int]
    PUBLISH_MODE_FIELD_NUMBER: _ClassVar[int]
    PUBLISHED_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    MESH_FIELD_NUMBER: _ClassVar[int]
    HEALTH_PORT_FIELD_NUMBER: _ClassVar[int]
    name: str
    protocol: _types_pb2.Protocol
    target_port: int
    published_port: int
    publish_mode: _types_pb2.PublishMode
    published_address: str
    mesh: _types_pb2.MeshMode
    health_port: int
    def __init__(self, name: _Optional[str] = ..., protocol: _Optional[_Union[_types_pb2.Protocol, str]] = ..., target_port: _Optional[int] = ..., published_port: _Optional[int] = ..., publish_mode: _Optional[_Union[_types_pb2.PublishMode, str]] = ..., published_address: _Optional[str] = ..., mesh: _Optional[_Union[_types_pb2.MeshMode, str]] = ..., health_port: _Optional[int] = ...) -> None: ...

class EndpointSpec(_message.Message):
    __slots__ = ("mode", "ports", "drain_ns", "affinity", "linger_ns", "routes", "allow_from", "route_login", "route_deny", "route_rate_limit")
    MODE_FIELD_NUMBER: _ClassVar[int]
    PORTS_FIELD_NUMBER: _ClassVar[int]
    DRAIN_NS_FIELD_NUMBER: _ClassVar[int]
    AFFINITY_FIELD_NUMBER: _ClassVar[int]
    LINGER_NS_FIELD_NUMBER: _ClassVar[int]
    ROUTES_FIELD_NUMBER: _ClassVar[int]
    ALLOW_FROM_FIELD_NUMBER: _ClassVar[int]
    ROUTE_LOGIN_FIELD_NUMBER: _ClassVar[int]
    ROUTE_DENY_FIELD_NUMBER: _ClassVar[int]
    ROUTE_RATE_LIMIT_FIELD_NUMBER: _ClassVar[int]
    mode: _types_pb2.EndpointMode
    ports: _containers.RepeatedCompositeFieldContainer[PortConfig]
    drain_ns: int
    affinity: _types_pb2.Affinity
    linger_ns: int
    routes: _containers.RepeatedCompositeFieldContainer[HttpRoute]
    allow_from: _containers.RepeatedScalarFieldContainer[str]
    route_login: str
    route_deny: _containers.RepeatedScalarFieldContainer[str]
    route_rate_limit: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, mode: _Optional[_Union[_types_pb2.EndpointMode, str]] = ..., ports: _Optional[_Iterable[_Union[PortConfig, _Mapping]]] = ..., drain_ns: _Optional[int] = ..., affinity: _Optional[_Union[_types_pb2.Affinity, str]] = ..., linger_ns: _Optional[int] = ..., routes: _Optional[_Iterable[_Union[HttpRoute, _Mapping]]] = ..., allow_from: _Optional[_Iterable[str]] = ..., route_login: _Optional[str] = ..., route_deny: _Optional[_Iterable[str]] = ..., route_rate_limit: _Optional[_Iterable[str]] = ...) -> None: ...

class HttpRoute(_message.Message):
    __slots__ = ("host", "path", "target_port", "plain_http", "sticky_cookie", "redirect_host", "hsts_ns", "strip_prefix", "timeout_ns", "no_acme", "protocol")
    HOST_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    TARGET_PORT_FIELD_NUMBER: _ClassVar[int]
    PLAIN_HTTP_FIELD_NUMBER: _ClassVar[int]
    STICKY_COOKIE_FIELD_NUMBER: _ClassVar[int]
    REDIRECT_HOST_FIELD_NUMBER: _ClassVar[int]
    HSTS_NS_FIELD_NUMBER: _ClassVar[int]
    STRIP_PREFIX_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_NS_FIELD_NUMBER: _ClassVar[int]
    NO_ACME_FIELD_NUMBER: _ClassVar[int]
    PROTOCOL_FIELD_NUMBER: _ClassVar[int]
    host: str
    path: str
    target_port: int
    plain_http: bool
    sticky_cookie: str
    redirect_host: str
    hsts_ns: int
    strip_prefix: bool
    timeout_ns: int
    no_acme: bool
    protocol: str
    def __init__(self, host: _Optional[str] = ..., path: _Optional[str] = ..., target_port: _Optional[int] = ..., plain_http: _Optional[bool] = ..., sticky_cookie: _Optional[str] = ..., redirect_host: _Optional[str] = ..., hsts_ns: _Optional[int] = ..., strip_prefix: _Optional[bool] = ..., timeout_ns: _Optional[int] = ..., no_acme: _Optional[bool] = ..., protocol: _Optional[str] = ...) -> None: ...

class RouteSettings(_message.Message):
    __slots__ = ("http_port", "https_port", "trusted_proxies", "proxy_protocol")
    HTTP_PORT_FIELD_NUMBER: _ClassVar[int]
    HTTPS_PORT_FIELD_NUMBER: _ClassVar[int]
    TRUSTED_PROXIES_FIELD_NUMBER: _ClassVar[int]
    PROXY_PROTOCOL_FIELD_NUMBER: _ClassVar[int]
    http_port: int
    https_port: int
    trusted_proxies: _containers.RepeatedScalarFieldContainer[str]
    proxy_protocol: ProxyProtocol
    def __init__(self, http_port: _Optional[int] = ..., https_port: _Optional[int] = ..., trusted_proxies: _Optional[_Iterable[str]] = ..., proxy_protocol: _Optional[_Union[ProxyProtocol, _Mapping]] = ...) -> None: ...

class ProxyProtocol(_message.Message):
    __slots__ = ("subnets",)
    SUBNETS_FIELD_NUMBER: _ClassVar[int]
    subnets: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, subnets: _Optional[_Iterable[str]] = ...) -> None: ...

class Dependency(_message.Message):
    __slots__ = ("service", "condition")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    CONDITION_FIELD_NUMBER: _ClassVar[int]
    service: str
    condition: _types_pb2.DependencyCondition
    def __init__(self, service: _Optional[str] = ..., condition: _Optional[_Union[_types_pb2.DependencyCondition, str]] = ...) -> None: ...

class ServiceSpec(_message.Message):
    __slots__ = ("name", "labels", "task", "mode", "update", "rollback", "endpoint", "depends_on", "grants", "autoscale", "schedule", "canary", "time_limit_ns", "one_off", "backup", "backup_command", "backup_database", "error_limit", "standby_ns", "no_backup")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    NAME_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    TASK_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    UPDATE_FIELD_NUMBER: _ClassVar[int]
    ROLLBACK_FIELD_NUMBER: _ClassVar[int]
    ENDPOINT_FIELD_NUMBER: _ClassVar[int]
    DEPENDS_ON_FIELD_NUMBER: _ClassVar[int]
    GRANTS_FIELD_NUMBER: _ClassVar[int]
    AUTOSCALE_FIELD_NUMBER: _ClassVar[int]
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    CANARY_FIELD_NUMBER: _ClassVar[int]
    TIME_LIMIT_NS_FIELD_NUMBER: _ClassVar[int]
    ONE_OFF_FIELD_NUMBER: _ClassVar[int]
    BACKUP_FIELD_NUMBER: _ClassVar[int]
    BACKUP_COMMAND_FIELD_NUMBER: _ClassVar[int]
    BACKUP_DATABASE_FIELD_NUMBER: _ClassVar[int]
    ERROR_LIMIT_FIELD_NUMBER: _ClassVar[int]
    STANDBY_NS_FIELD_NUMBER: _ClassVar[int]
    NO_BACKUP_FIELD_NUMBER: _ClassVar[int]
    name: str
    labels: _containers.ScalarMap[str, str]
    task: TaskSpec
    mode: ServiceMode
    update: UpdateConfig
    rollback: UpdateConfig
    endpoint: EndpointSpec
    depends_on: _containers.RepeatedCompositeFieldContainer[Dependency]
    grants: _containers.RepeatedScalarFieldContainer[str]
    autoscale: Autoscale
    schedule: Schedule
    canary: Canary
    time_limit_ns: int
    one_off: OneOff
    backup: BackupPolicy
    backup_command: str
    backup_database: str
    error_limit: ErrorLimit
    standby_ns: int
    no_backup: bool
    def __init__(self, name: _Optional[str] = ..., labels: _Optional[_Mapping[str, str]] = ..., task: _Optional[_Union[TaskSpec, _Mapping]] = ..., mode: _Optional[_Union[ServiceMode, _Mapping]] = ..., update: _Optional[_Union[UpdateConfig, _Mapping]] = ..., rollback: _Optional[_Union[UpdateConfig, _Mapping]] = ..., endpoint: _Optional[_Union[EndpointSpec, _Mapping]] = ..., depends_on: _Optional[_Iterable[_Union[Dependency, _Mapping]]] = ..., grants: _Optional[_Iterable[str]] = ..., autoscale: _Optional[_Union[Autoscale, _Mapping]] = ..., schedule: _Optional[_Union[Schedule, _Mapping]] = ..., canary: _Optional[_Union[Canary, _Mapping]] = ..., time_limit_ns: _Optional[int] = ..., one_off: _Optional[_Union[OneOff, _Mapping]] = ..., backup: _Optional[_Union[BackupPolicy, _Mapping]] = ..., backup_command: _Optional[str] = ..., backup_database: _Optional[str] = ..., error_limit: _Optional[_Union[ErrorLimit, _Mapping]] = ..., standby_ns: _Optional[int] = ..., no_backup: _Optional[bool] = ...) -> None: ...

class ErrorLimit(_message.Message):
    __slots__ = ("percent", "watch_ns")
    PERCENT_FIELD_NUMBER: _ClassVar[int]
    WATCH_NS_FIELD_NUMBER: _ClassVar[int]
    percent: float
    watch_ns: int
    def __init__(self, percent: _Optional[float] = ..., watch_ns: _Optional[int] = ...) -> None: ...

class Canary(_message.Message):
    __slots__ = ("count", "preview", "promote_ns")
    COUNT_FIELD_NUMBER: _ClassVar[int]
    PREVIEW_FIELD_NUMBER: _ClassVar[int]
    PROMOTE_NS_FIELD_NUMBER: _ClassVar[int]
    count: int
    preview: str
    promote_ns: int
    def __init__(self, count: _Optional[int] = ..., preview: _Optional[str] = ..., promote_ns: _Optional[int] = ...) -> None: ...

class BackupPolicy(_message.Message):
    __slots__ = ("cron", "zone", "keep", "time_limit_ns", "external_data", "dump_covers", "no_shrink_guard", "no_data_check")
    CRON_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    KEEP_FIELD_NUMBER: _ClassVar[int]
    TIME_LIMIT_NS_FIELD_NUMBER: _ClassVar[int]
    EXTERNAL_DATA_FIELD_NUMBER: _ClassVar[int]
    DUMP_COVERS_FIELD_NUMBER: _ClassVar[int]
    NO_SHRINK_GUARD_FIELD_NUMBER: _ClassVar[int]
    NO_DATA_CHECK_FIELD_NUMBER: _ClassVar[int]
    cron: str
    zone: str
    keep: Retention
    time_limit_ns: int
    external_data: bool
    dump_covers: _containers.RepeatedScalarFieldContainer[str]
    no_shrink_guard: bool
    no_data_check: bool
    def __init__(self, cron: _Optional[str] = ..., zone: _Optional[str] = ..., keep: _Optional[_Union[Retention, _Mapping]] = ..., time_limit_ns: _Optional[int] = ..., external_data: _Optional[bool] = ..., dump_covers: _Optional[_Iterable[str]] = ..., no_shrink_guard: _Optional[bool] = ..., no_data_check: _Optional[bool] = ...) -> None: ...

class Retention(_message.Message):
    __slots__ = ("last", "hourly", "daily", "weekly", "monthly", "yearly")
    LAST_FIELD_NUMBER: _ClassVar[int]
    HOURLY_FIELD_NUMBER: _ClassVar[int]
    DAILY_FIELD_NUMBER: _ClassVar[int]
    WEEKLY_FIELD_NUMBER: _ClassVar[int]
    MONTHLY_FIELD_NUMBER: _ClassVar[int]
    YEARLY_FIELD_NUMBER: _ClassVar[int]
    last: int
    hourly: int
    daily: int
    weekly: int
    monthly: int
    yearly: int
    def __init__(self, last: _Optional[int] = ..., hourly: _Optional[int] = ..., daily: _Optional[int] = ..., weekly: _Optional[int] = ..., monthly: _Optional[int] = ..., yearly: _Optional[int] = ...) -> None: ...

class Schedule(_message.Message):
    __slots__ = ("cron", "zone", "overlap", "suspended")
    CRON_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    OVERLAP_FIELD_NUMBER: _ClassVar[int]
    SUSPENDED_FIELD_NUMBER: _ClassVar[int]
    cron: str
    zone: str
    overlap: _types_pb2.Overlap
    suspended: bool
    def __init__(self, cron: _Optional[str] = ..., zone: _Optional[str] = ..., overlap: _Optional[_Union[_types_pb2.Overlap, str]] = ..., suspended: _Optional[bool] = ...) -> None: ...

class Autoscale(_message.Message):
    __slots__ = ("min_replicas", "max_replicas", "nano_cpus", "cpu_percent", "memory_bytes", "memory_percent", "connections", "window_ns", "warmup_ns")
    MIN_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    MAX_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    NANO_CPUS_FIELD_NUMBER: _ClassVar[int]
    CPU_PERCENT_FIELD_NUMBER: _ClassVar[int]
    MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    MEMORY_PERCENT_FIELD_NUMBER: _ClassVar[int]
    CONNECTIONS_FIELD_NUMBER: _ClassVar[int]
    WINDOW_NS_FIELD_NUMBER: _ClassVar[int]
    WARMUP_NS_FIELD_NUMBER: _ClassVar[int]
    min_replicas: int
    max_replicas: int
    nano_cpus: int
    cpu_percent: int
    memory_bytes: int
    memory_percent: int
    connections: int
    window_ns: int
    warmup_ns: int
    def __init__(self, min_replicas: _Optional[int] = ..., max_replicas: _Optional[int] = ..., nano_cpus: _Optional[int] = ..., cpu_percent: _Optional[int] = ..., memory_bytes: _Optional[int] = ..., memory_percent: _Optional[int] = ..., connections: _Optional[int] = ..., window_ns: _Optional[int] = ..., warmup_ns: _Optional[int] = ...) -> None: ...

class OneOff(_message.Message):
    __slots__ = ("auto_remove", "as_docker", "made_sources", "joined")
    AUTO_REMOVE_FIELD_NUMBER: _ClassVar[int]
    AS_DOCKER_FIELD_NUMBER: _ClassVar[int]
    MADE_SOURCES_FIELD_NUMBER: _ClassVar[int]
    JOINED_FIELD_NUMBER: _ClassVar[int]
    auto_remove: bool
    as_docker: bool
    made_sources: _containers.RepeatedScalarFieldContainer[str]
    joined: JoinedTask
    def __init__(self, auto_remove: _Optional[bool] = ..., as_docker: _Optional[bool] = ..., made_sources: _Optional[_Iterable[str]] = ..., joined: _Optional[_Union[JoinedTask, _Mapping]] = ...) -> None: ...

class JoinedTask(_message.Message):
    __slots__ = ("service_id", "place", "task_id")
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    PLACE_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    service_id: str
    place: str
    task_id: str
    def __init__(self, service_id: _Optional[str] = ..., place: _Optional[str] = ..., task_id: _Optional[str] = ...) -> None: ...

class NodeSpec(_message.Message):
    __slots__ = ("labels", "role", "availability", "drain_deadline_ns", "routes_denied", "dns_address")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    LABELS_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    AVAILABILITY_FIELD_NUMBER: _ClassVar[int]
    DRAIN_DEADLINE_NS_FIELD_NUMBER: _ClassVar[int]
    ROUTES_DENIED_FIELD_NUMBER: _ClassVar[int]
    DNS_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    labels: _containers.ScalarMap[str, str]
    role: _types_pb2.NodeRole
    availability: _types_pb2.Availability
    drain_deadline_ns: int
    routes_denied: bool
    dns_address: str
    def __init__(self, labels: _Optional[_Mapping[str, str]] = ..., role: _Optional[_Union[_types_pb2.NodeRole, str]] = ..., availability: _Optional[_Union[_types_pb2.Availability, str]] = ..., drain_deadline_ns: _Optional[int] = ..., routes_denied: _Optional[bool] = ..., dns_address: _Optional[str] = ...) -> None: ...

class IpamConfig(_message.Message):
    __slots__ = ("subnet", "ip_range", "gateway", "reserved")
    class ReservedEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    SUBNET_FIELD_NUMBER: _ClassVar[int]
    IP_RANGE_FIELD_NUMBER: _ClassVar[int]
    GATEWAY_FIELD_NUMBER: _ClassVar[int]
    RESERVED_FIELD_NUMBER: _ClassVar[int]
    subnet: str
    ip_range: str
    gateway: str
    reserved: _containers.ScalarMap[str, str]
    def __init__(self, subnet: _Optional[str] = ..., ip_range: _Optional[str] = ..., gateway: _Optional[str] = ..., reserved: _Optional[_Mapping[str, str]] = ...) -> None: ...

class NetworkSpec(_message.Message):
    __slots__ = ("name", "labels", "driver", "attachable", "internal", "ingress", "ipam", "options", "ipv4", "ipv6", "config_only", "config_from")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    class OptionsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    NAME_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    DRIVER_FIELD_NUMBER: _ClassVar[int]
    ATTACHABLE_FIELD_NUMBER: _ClassVar[int]
    INTERNAL_FIELD_NUMBER: _ClassVar[int]
    INGRESS_FIELD_NUMBER: _ClassVar[int]
    IPAM_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    IPV4_FIELD_NUMBER: _ClassVar[int]
    IPV6_FIELD_NUMBER: _ClassVar[int]
    CONFIG_ONLY_FIELD_NUMBER: _ClassVar[int]
    CONFIG_FROM_FIELD_NUMBER: _ClassVar[int]
    name: str
    labels: _containers.ScalarMap[str, str]
    driver: str
    attachable: bool
    internal: bool
    ingress: bool
    ipam: _containers.RepeatedCompositeFieldContainer[IpamConfig]
    options: _containers.ScalarMap[str, str]
    ipv4: bool
    ipv6: bool
    config_only: bool
    config_from: str
    def __init__(self, name: _Optional[str] = ..., labels: _Optional[_Mapping[str, str]] = ..., driver: _Optional[str] = ..., attachable: _Optional[bool] = ..., internal: _Optional[bool] = ..., ingress: _Optional[bool] = ..., ipam: _Optional[_Iterable[_Union[IpamConfig, _Mapping]]] = ..., options: _Optional[_Mapping[str, str]] = ..., ipv4: _Optional[bool] = ..., ipv6: _Optional[bool] = ..., config_only: _Optional[bool] = ..., config_from: _Optional[str] = ...) -> None: ...

class DataWait(_message.Message):
    __slots__ = ("single_ns", "others_ns")
    SINGLE_NS_FIELD_NUMBER: _ClassVar[int]
    OTHERS_NS_FIELD_NUMBER: _ClassVar[int]
    single_ns: int
    others_ns: int
    def __init__(self, single_ns: _Optional[int] = ..., others_ns: _Optional[int] = ...) -> None: ...

class ClusterSpec(_message.Message):
    __slots__ = ("address_pools", "subnet_prefix_length", "vxlan_port", "task_history_per_slot", "heartbeat_period_ms", "node_certificate_ns", "tunnel_rotation_ns", "address_pools_ipv6", "data_wait", "autolock", "docker", "rebalance_after_ns", "routes", "closed_ingress", "new_node_routes_denied", "notify_secret", "notify_after_ns", "backup", "volume_backup", "encrypt_networks", "over_vpn", "refuse_risky_changes", "strict_confinement", "image_checks")
    ADDRESS_POOLS_FIELD_NUMBER: _ClassVar[int]
    SUBNET_PREFIX_LENGTH_FIELD_NUMBER: _ClassVar[int]
    VXLAN_PORT_FIELD_NUMBER: _ClassVar[int]
    TASK_HISTORY_PER_SLOT_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_PERIOD_MS_FIELD_NUMBER: _ClassVar[int]
    NODE_CERTIFICATE_NS_FIELD_NUMBER: _ClassVar[int]
    TUNNEL_ROTATION_NS_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_POOLS_IPV6_FIELD_NUMBER: _ClassVar[int]
    DATA_WAIT_FIELD_NUMBER: _ClassVar[int]
    AUTOLOCK_FIELD_NUMBER: _ClassVar[int]
    DOCKER_FIELD_NUMBER: _ClassVar[int]
    REBALANCE_AFTER_NS_FIELD_NUMBER: _ClassVar[int]
    ROUTES_FIELD_NUMBER: _ClassVar[int]
    CLOSED_INGRESS_FIELD_NUMBER: _ClassVar[int]
    NEW_NODE_ROUTES_DENIED_FIELD_NUMBER: _ClassVar[int]
    NOTIFY_SECRET_FIELD_NUMBER: _ClassVar[int]
    NOTIFY_AFTER_NS_FIELD_NUMBER: _ClassVar[int]
    BACKUP_FIELD_NUMBER: _ClassVar[int]
    VOLUME_BACKUP_FIELD_NUMBER: _ClassVar[int]
    ENCRYPT_NETWORKS_FIELD_NUMBER: _ClassVar[int]
    OVER_VPN_FIELD_NUMBER: _ClassVar[int]
    REFUSE_RISKY_CHANGES_FIELD_NUMBER: _ClassVar[int]
    STRICT_CONFINEMENT_FIELD_NUMBER: _ClassVar[int]
    IMAGE_CHECKS_FIELD_NUMBER: _ClassVar[int]
    address_pools: _containers.RepeatedScalarFieldContainer[str]
    subnet_prefix_length: int
    vxlan_port: int
    task_history_per_slot: int
    heartbeat_period_ms: int
    node_certificate_ns: int
    tunnel_rotation_ns: int
    address_pools_ipv6: _containers.RepeatedScalarFieldContainer[str]
    data_wait: DataWait
    autolock: bool
    docker: DockerSettings
    rebalance_after_ns: int
    routes: RouteSettings
    closed_ingress: bool
    new_node_routes_denied: bool
    notify_secret: str
    notify_after_ns: int
    backup: BackupPolicy
    volume_backup: BackupPolicy
    encrypt_networks: bool
    over_vpn: bool
    refuse_risky_changes: bool
    strict_confinement: bool
    image_checks: bool
    def __init__(self, address_pools: _Optional[_Iterable[str]] = ..., subnet_prefix_length: _Optional[int] = ..., vxlan_port: _Optional[int] = ..., task_history_per_slot: _Optional[int] = ..., heartbeat_period_ms: _Optional[int] = ..., node_certificate_ns: _Optional[int] = ..., tunnel_rotation_ns: _Optional[int] = ..., address_pools_ipv6: _Optional[_Iterable[str]] = ..., data_wait: _Optional[_Union[DataWait, _Mapping]] = ..., autolock: _Optional[bool] = ..., docker: _Optional[_Union[DockerSettings, _Mapping]] = ..., rebalance_after_ns: _Optional[int] = ..., routes: _Optional[_Union[RouteSettings, _Mapping]] = ..., closed_ingress: _Optional[bool] = ..., new_node_routes_denied: _Optional[bool] = ..., notify_secret: _Optional[str] = ..., notify_after_ns: _Optional[int] = ..., backup: _Optional[_Union[BackupPolicy, _Mapping]] = ..., volume_backup: _Optional[_Union[BackupPolicy, _Mapping]] = ..., encrypt_networks: _Optional[bool] = ..., over_vpn: _Optional[bool] = ..., refuse_risky_changes: _Optional[bool] = ..., strict_confinement: _Optional[bool] = ..., image_checks: _Optional[bool] = ...) -> None: ...

class DockerSettings(_message.Message):
    __slots__ = ("labels", "raft")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    class RaftEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    LABELS_FIELD_NUMBER: _ClassVar[int]
    RAFT_FIELD_NUMBER: _ClassVar[int]
    labels: _containers.ScalarMap[str, str]
    raft: _containers.ScalarMap[str, int]
    def __init__(self, labels: _Optional[_Mapping[str, str]] = ..., raft: _Optional[_Mapping[str, int]] = ...) -> None: ...
