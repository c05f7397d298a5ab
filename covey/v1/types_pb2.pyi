from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from typing import ClassVar as _ClassVar

DESCRIPTOR: _descriptor.FileDescriptor

class TaskState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    TASK_STATE_NEW: _ClassVar[TaskState]
    TASK_STATE_PENDING: _ClassVar[TaskState]
    TASK_STATE_ASSIGNED: _ClassVar[TaskState]
    TASK_STATE_ACCEPTED: _ClassVar[TaskState]
    TASK_STATE_PREPARING: _ClassVar[TaskState]
    TASK_STATE_READY: _ClassVar[TaskState]
    TASK_STATE_STARTING: _ClassVar[TaskState]
    TASK_STATE_RUNNING: _ClassVar[TaskState]
    TASK_STATE_COMPLETE: _ClassVar[TaskState]
    TASK_STATE_SHUTDOWN: _ClassVar[TaskState]
    TASK_STATE_FAILED: _ClassVar[TaskState]
    TASK_STATE_REJECTED: _ClassVar[TaskState]
    TASK_STATE_REMOVE: _ClassVar[TaskState]
    TASK_STATE_ORPHANED: _ClassVar[TaskState]

class NodeRole(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    NODE_ROLE_WORKER: _ClassVar[NodeRole]
    NODE_ROLE_MANAGER: _ClassVar[NodeRole]

class ClientRole(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CLIENT_ROLE_OPERATOR: _ClassVar[ClientRole]
    CLIENT_ROLE_VIEWER: _ClassVar[ClientRole]

class Availability(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    AVAILABILITY_ACTIVE: _ClassVar[Availability]
    AVAILABILITY_PAUSE: _ClassVar[Availability]
    AVAILABILITY_DRAIN: _ClassVar[Availability]

class NodeState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    NODE_STATE_UNKNOWN: _ClassVar[NodeState]
    NODE_STATE_DOWN: _ClassVar[NodeState]
    NODE_STATE_READY: _ClassVar[NodeState]
    NODE_STATE_DISCONNECTED: _ClassVar[NodeState]

class ServiceModeKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SERVICE_MODE_KIND_REPLICATED: _ClassVar[ServiceModeKind]
    SERVICE_MODE_KIND_GLOBAL: _ClassVar[ServiceModeKind]
    SERVICE_MODE_KIND_REPLICATED_JOB: _ClassVar[ServiceModeKind]
    SERVICE_MODE_KIND_GLOBAL_JOB: _ClassVar[ServiceModeKind]

class RestartCondition(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    RESTART_CONDITION_ANY: _ClassVar[RestartCondition]
    RESTART_CONDITION_ON_FAILURE: _ClassVar[RestartCondition]
    RESTART_CONDITION_NONE: _ClassVar[RestartCondition]

class UnhealthyAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    UNHEALTHY_ACTION_STOP: _ClassVar[UnhealthyAction]
    UNHEALTHY_ACTION_KEEP: _ClassVar[UnhealthyAction]

class UpdateOrder(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    UPDATE_ORDER_STOP_FIRST: _ClassVar[UpdateOrder]
    UPDATE_ORDER_START_FIRST: _ClassVar[UpdateOrder]

class FailureAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    FAILURE_ACTION_PAUSE: _ClassVar[FailureAction]
    FAILURE_ACTION_CONTINUE: _ClassVar[FailureAction]
    FAILURE_ACTION_ROLLBACK: _ClassVar[FailureAction]

class UpdateState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    UPDATE_STATE_NONE: _ClassVar[UpdateState]
    UPDATE_STATE_UPDATING: _ClassVar[UpdateState]
    UPDATE_STATE_PAUSED: _ClassVar[UpdateState]
    UPDATE_STATE_COMPLETED: _ClassVar[UpdateState]
    UPDATE_STATE_ROLLBACK_STARTED: _ClassVar[UpdateState]
    UPDATE_STATE_ROLLBACK_PAUSED: _ClassVar[UpdateState]
    UPDATE_STATE_ROLLBACK_COMPLETED: _ClassVar[UpdateState]

class EndpointMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ENDPOINT_MODE_VIP: _ClassVar[EndpointMode]
    ENDPOINT_MODE_DNSRR: _ClassVar[EndpointMode]

class Protocol(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    PROTOCOL_TCP: _ClassVar[Protocol]
    PROTOCOL_UDP: _ClassVar[Protocol]
    PROTOCOL_SCTP: _ClassVar[Protocol]

class PublishMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    PUBLISH_MODE_INGRESS: _ClassVar[PublishMode]
    PUBLISH_MODE_HOST: _ClassVar[PublishMode]

class MeshMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MESH_MODE_PRESERVE: _ClassVar[MeshMode]
    MESH_MODE_MASQUERADE: _ClassVar[MeshMode]
    MESH_MODE_LOCAL: _ClassVar[MeshMode]

class Affinity(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    AFFINITY_NONE: _ClassVar[Affinity]
    AFFINITY_CLIENT: _ClassVar[Affinity]

class DependencyCondition(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    DEPENDENCY_CONDITION_SERVICE_STARTED: _ClassVar[DependencyCondition]
    DEPENDENCY_CONDITION_SERVICE_HEALTHY: _ClassVar[DependencyCondition]
    DEPENDENCY_CONDITION_SERVICE_COMPLETED_SUCCESSFULLY: _ClassVar[DependencyCondition]

class MountKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MOUNT_KIND_BIND: _ClassVar[MountKind]
    MOUNT_KIND_VOLUME: _ClassVar[MountKind]
    MOUNT_KIND_TMPFS: _ClassVar[MountKind]

class DataState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    DATA_STATE_AWAITED: _ClassVar[DataState]
    DATA_STATE_RELEASED: _ClassVar[DataState]
    DATA_STATE_EMPTY: _ClassVar[DataState]
    DATA_STATE_OTHER_COPY: _ClassVar[DataState]

class VolumeState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    VOLUME_STATE_NEW: _ClassVar[VolumeState]
    VOLUME_STATE_READY: _ClassVar[VolumeState]
    VOLUME_STATE_BUSY: _ClassVar[VolumeState]
    VOLUME_STATE_MISSING: _ClassVar[VolumeState]
    VOLUME_STATE_IN_DOUBT: _ClassVar[VolumeState]
    VOLUME_STATE_OLD: _ClassVar[VolumeState]

class VolumeFault(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    VOLUME_FAULT_NONE: _ClassVar[VolumeFault]
    VOLUME_FAULT_VANISHED: _ClassVar[VolumeFault]
    VOLUME_FAULT_REPLACED: _ClassVar[VolumeFault]
    VOLUME_FAULT_GONE_BACK: _ClassVar[VolumeFault]
    VOLUME_FAULT_NODE_REMOVED: _ClassVar[VolumeFault]

class OperationKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    OPERATION_KIND_MOVE: _ClassVar[OperationKind]
    OPERATION_KIND_RESTORE: _ClassVar[OperationKind]

class AdviceKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ADVICE_KIND_START_NODE: _ClassVar[AdviceKind]
    ADVICE_KIND_ACTIVATE_NODE: _ClassVar[AdviceKind]
    ADVICE_KIND_MOVE: _ClassVar[AdviceKind]
    ADVICE_KIND_USE: _ClassVar[AdviceKind]
    ADVICE_KIND_RECOVER: _ClassVar[AdviceKind]
    ADVICE_KIND_RESTORE_BACKUP: _ClassVar[AdviceKind]
    ADVICE_KIND_RESTORE_ARCHIVE: _ClassVar[AdviceKind]
    ADVICE_KIND_RESTORE_TRASH: _ClassVar[AdviceKind]
    ADVICE_KIND_REVERT: _ClassVar[AdviceKind]
    ADVICE_KIND_START_EMPTY: _ClassVar[AdviceKind]
    ADVICE_KIND_REMOVE: _ClassVar[AdviceKind]
    ADVICE_KIND_DECLARE_SEPARATE: _ClassVar[AdviceKind]
    ADVICE_KIND_STORED_COMMAND: _ClassVar[AdviceKind]

class SilenceState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SILENCE_STATE_NONE: _ClassVar[SilenceState]
    SILENCE_STATE_KEPT: _ClassVar[SilenceState]
    SILENCE_STATE_REPLACEABLE: _ClassVar[SilenceState]

class PullPolicy(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    PULL_POLICY_MISSING: _ClassVar[PullPolicy]
    PULL_POLICY_ALWAYS: _ClassVar[PullPolicy]
    PULL_POLICY_NEVER: _ClassVar[PullPolicy]

class FileKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    FILE_KIND_SECRET: _ClassVar[FileKind]
    FILE_KIND_CONFIG: _ClassVar[FileKind]

class HealthState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    HEALTH_STATE_NONE: _ClassVar[HealthState]
    HEALTH_STATE_STARTING: _ClassVar[HealthState]
    HEALTH_STATE_HEALTHY: _ClassVar[HealthState]
    HEALTH_STATE_UNHEALTHY: _ClassVar[HealthState]

class EndpointState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ENDPOINT_STATE_JOINING: _ClassVar[EndpointState]
    ENDPOINT_STATE_ACTIVE: _ClassVar[EndpointState]
    ENDPOINT_STATE_DRAINING: _ClassVar[EndpointState]

class Overlap(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    OVERLAP_SKIP: _ClassVar[Overlap]
    OVERLAP_WAIT: _ClassVar[Overlap]
    OVERLAP_REPLACE: _ClassVar[Overlap]

class RunState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    RUN_STATE_RUNNING: _ClassVar[RunState]
    RUN_STATE_COMPLETE: _ClassVar[RunState]
    RUN_STATE_FAILED: _ClassVar[RunState]
    RUN_STATE_REPLACED: _ClassVar[RunState]
    RUN_STATE_STOPPED: _ClassVar[RunState]

class ReleaseKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    RELEASE_KIND_DEPLOY: _ClassVar[ReleaseKind]
    RELEASE_KIND_ROLLBACK: _ClassVar[ReleaseKind]
    RELEASE_KIND_IMAGE_CHANGE: _ClassVar[ReleaseKind]

class ReleaseOutcome(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    RELEASE_OUTCOME_IN_PROGRESS: _ClassVar[ReleaseOutcome]
    RELEASE_OUTCOME_SUCCEEDED: _ClassVar[ReleaseOutcome]
    RELEASE_OUTCOME_FAILED: _ClassVar[ReleaseOutcome]
    RELEASE_OUTCOME_REPLACED: _ClassVar[ReleaseOutcome]
    RELEASE_OUTCOME_ABANDONED: _ClassVar[ReleaseOutcome]
    RELEASE_OUTCOME_UNKNOWN: _ClassVar[ReleaseOutcome]

class CertificateIssuer(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CERTIFICATE_ISSUER_CLUSTER: _ClassVar[CertificateIssuer]
    CERTIFICATE_ISSUER_ACME: _ClassVar[CertificateIssuer]
    CERTIFICATE_ISSUER_SECRET: _ClassVar[CertificateIssuer]
TASK_STATE_NEW: TaskState
TASK_STATE_PENDING: TaskState
TASK_STATE_ASSIGNED: TaskState
TASK_STATE_ACCEPTED: TaskState
TASK_STATE_PREPARING: TaskState
TASK_STATE_READY: TaskState
TASK_STATE_STARTING: TaskState
TASK_STATE_RUNNING: TaskState
TASK_STATE_COMPLETE: TaskState
TASK_STATE_SHUTDOWN: TaskState
TASK_STATE_FAILED: TaskState
TASK_STATE_REJECTED: TaskState
TASK_STATE_REMOVE: TaskState
TASK_STATE_ORPHANED: TaskState
NODE_ROLE_WORKER: NodeRole
NODE_ROLE_MANAGER: NodeRole
CLIENT_ROLE_OPERATOR: ClientRole
CLIENT_ROLE_VIEWER: ClientRole
AVAILABILITY_ACTIVE: Availability
AVAILABILITY_PAUSE: Availability
AVAILABILITY_DRAIN: Availability
NODE_STATE_UNKNOWN: NodeState
NODE_STATE_DOWN: NodeState
NODE_STATE_READY: NodeState
NODE_STATE_DISCONNECTED: NodeState
SERVICE_MODE_KIND_REPLICATED: ServiceModeKind
SERVICE_MODE_KIND_GLOBAL: ServiceModeKind
SERVICE_MODE_KIND_REPLICATED_JOB: ServiceModeKind
SERVICE_MODE_KIND_GLOBAL_JOB: ServiceModeKind
RESTART_CONDITION_ANY: RestartCondition
RESTART_CONDITION_ON_FAILURE: RestartCondition
RESTART_CONDITION_NONE: RestartCondition
UNHEALTHY_ACTION_STOP: UnhealthyAction
UNHEALTHY_ACTION_KEEP: UnhealthyAction
UPDATE_ORDER_STOP_FIRST: UpdateOrder
UPDATE_ORDER_START_FIRST: UpdateOrder
FAILURE_ACTION_PAUSE: FailureAction
FAILURE_ACTION_CONTINUE: FailureAction
FAILURE_ACTION_ROLLBACK: FailureAction
UPDATE_STATE_NONE: UpdateState
UPDATE_STATE_UPDATING: UpdateState
UPDATE_STATE_PAUSED: UpdateState
UPDATE_STATE_COMPLETED: UpdateState
UPDATE_STATE_ROLLBACK_STARTED: UpdateState
UPDATE_STATE_ROLLBACK_PAUSED: UpdateState
UPDATE_STATE_ROLLBACK_COMPLETED: UpdateState
ENDPOINT_MODE_VIP: EndpointMode
ENDPOINT_MODE_DNSRR: EndpointMode
PROTOCOL_TCP: Protocol
PROTOCOL_UDP: Protocol
PROTOCOL_SCTP: Protocol
PUBLISH_MODE_INGRESS: PublishMode
PUBLISH_MODE_HOST: PublishMode
MESH_MODE_PRESERVE: MeshMode
MESH_MODE_MASQUERADE: MeshMode
MESH_MODE_LOCAL: MeshMode
AFFINITY_NONE: Affinity
AFFINITY_CLIENT: Affinity
DEPENDENCY_CONDITION_SERVICE_STARTED: DependencyCondition
DEPENDENCY_CONDITION_SERVICE_HEALTHY: DependencyCondition
DEPENDENCY_CONDITION_SERVICE_COMPLETED_SUCCESSFULLY: DependencyCondition
MOUNT_KIND_BIND: MountKind
MOUNT_KIND_VOLUME: MountKind
MOUNT_KIND_TMPFS: MountKind
DATA_STATE_AWAITED: DataState
DATA_STATE_RELEASED: DataState
DATA_STATE_EMPTY: DataState
DATA_STATE_OTHER_COPY: DataState
VOLUME_STATE_NEW: VolumeState
VOLUME_STATE_READY: VolumeState
VOLUME_STATE_BUSY: VolumeState
VOLUME_STATE_MISSING: VolumeState
VOLUME_STATE_IN_DOUBT: VolumeState
VOLUME_STATE_OLD: VolumeState
VOLUME_FAULT_NONE: VolumeFault
VOLUME_FAULT_VANISHED: VolumeFault
VOLUME_FAULT_REPLACED: VolumeFault
VOLUME_FAULT_GONE_BACK: VolumeFault
VOLUME_FAULT_NODE_REMOVED: VolumeFault
OPERATION_KIND_MOVE: OperationKind
OPERATION_KIND_RESTORE: OperationKind
ADVICE_KIND_START_NODE: AdviceKind
ADVICE_KIND_ACTIVATE_NODE: AdviceKind
ADVICE_KIND_MOVE: AdviceKind
ADVICE_KIND_USE: AdviceKind
ADVICE_KIND_RECOVER: AdviceKind
ADVICE_KIND_RESTORE_BACKUP: AdviceKind
ADVICE_KIND_RESTORE_ARCHIVE: AdviceKind
ADVICE_KIND_RESTORE_TRASH: AdviceKind
ADVICE_KIND_REVERT: AdviceKind
ADVICE_KIND_START_EMPTY: AdviceKind
ADVICE_KIND_REMOVE: AdviceKind
ADVICE_KIND_DECLARE_SEPARATE: AdviceKind
ADVICE_KIND_STORED_COMMAND: AdviceKind
SILENCE_STATE_NONE: SilenceState
SILENCE_STATE_KEPT: SilenceState
SILENCE_STATE_REPLACEABLE: SilenceState
PULL_POLICY_MISSING: PullPolicy
PULL_POLICY_ALWAYS: PullPolicy
PULL_POLICY_NEVER: PullPolicy
FILE_KIND_SECRET: FileKind
FILE_KIND_CONFIG: FileKind
HEALTH_STATE_NONE: HealthState
HEALTH_STATE_STARTING: HealthState
HEALTH_STATE_HEALTHY: HealthState
HEALTH_STATE_UNHEALTHY: HealthState
ENDPOINT_STATE_JOINING: EndpointState
ENDPOINT_STATE_ACTIVE: EndpointState
ENDPOINT_STATE_DRAINING: EndpointState
OVERLAP_SKIP: Overlap
OVERLAP_WAIT: Overlap
OVERLAP_REPLACE: Overlap
RUN_STATE_RUNNING: RunState
RUN_STATE_COMPLETE: RunState
RUN_STATE_FAILED: RunState
RUN_STATE_REPLACED: RunState
RUN_STATE_STOPPED: RunState
RELEASE_KIND_DEPLOY: ReleaseKind
RELEASE_KIND_ROLLBACK: ReleaseKind
RELEASE_KIND_IMAGE_CHANGE: ReleaseKind
RELEASE_OUTCOME_IN_PROGRESS: ReleaseOutcome
RELEASE_OUTCOME_SUCCEEDED: ReleaseOutcome
RELEASE_OUTCOME_FAILED: ReleaseOutcome
RELEASE_OUTCOME_REPLACED: ReleaseOutcome
RELEASE_OUTCOME_ABANDONED: ReleaseOutcome
RELEASE_OUTCOME_UNKNOWN: ReleaseOutcome
CERTIFICATE_ISSUER_CLUSTER: CertificateIssuer
CERTIFICATE_ISSUER_ACME: CertificateIssuer
CERTIFICATE_ISSUER_SECRET: CertificateIssuer
