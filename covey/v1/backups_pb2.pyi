from covey.v1 import control_pb2 as _control_pb2
from covey.v1 import objects_pb2 as _objects_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class BackupProgress(_message.Message):
    __slots__ = ("result", "note", "warning")
    RESULT_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    WARNING_FIELD_NUMBER: _ClassVar[int]
    result: str
    note: str
    warning: str
    def __init__(self, result: _Optional[str] = ..., note: _Optional[str] = ..., warning: _Optional[str] = ...) -> None: ...

class ListBackupSeriesRequest(_message.Message):
    __slots__ = ("ended",)
    ENDED_FIELD_NUMBER: _ClassVar[int]
    ended: bool
    def __init__(self, ended: _Optional[bool] = ...) -> None: ...

class ListBackupSeriesResponse(_message.Message):
    __slots__ = ("series",)
    SERIES_FIELD_NUMBER: _ClassVar[int]
    series: _containers.RepeatedCompositeFieldContainer[_objects_pb2.BackupSeries]
    def __init__(self, series: _Optional[_Iterable[_Union[_objects_pb2.BackupSeries, _Mapping]]] = ...) -> None: ...

class ListBackupCoverageRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListBackupCoverageResponse(_message.Message):
    __slots__ = ("data",)
    DATA_FIELD_NUMBER: _ClassVar[int]
    data: _containers.RepeatedCompositeFieldContainer[CoveredData]
    def __init__(self, data: _Optional[_Iterable[_Union[CoveredData, _Mapping]]] = ...) -> None: ...

class CoveredData(_message.Message):
    __slots__ = ("name", "service", "node_id", "schedule", "reason", "is_dumped", "bytes")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    IS_DUMPED_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    name: str
    service: str
    node_id: str
    schedule: str
    reason: str
    is_dumped: bool
    bytes: int
    def __init__(self, name: _Optional[str] = ..., service: _Optional[str] = ..., node_id: _Optional[str] = ..., schedule: _Optional[str] = ..., reason: _Optional[str] = ..., is_dumped: _Optional[bool] = ..., bytes: _Optional[int] = ...) -> None: ...

class SetBackupDestinationRequest(_message.Message):
    __slots__ = ("secret",)
    SECRET_FIELD_NUMBER: _ClassVar[int]
    secret: str
    def __init__(self, secret: _Optional[str] = ...) -> None: ...

class ChangeBackupPasswordRequest(_message.Message):
    __slots__ = ("password",)
    PASSWORD_FIELD_NUMBER: _ClassVar[int]
    password: str
    def __init__(self, password: _Optional[str] = ...) -> None: ...

class ListBackupsRequest(_message.Message):
    __slots__ = ("names",)
    NAMES_FIELD_NUMBER: _ClassVar[int]
    names: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, names: _Optional[_Iterable[str]] = ...) -> None: ...

class ListBackupsResponse(_message.Message):
    __slots__ = ("series",)
    SERIES_FIELD_NUMBER: _ClassVar[int]
    series: SeriesEntry
    def __init__(self, series: _Optional[_Union[SeriesEntry, _Mapping]] = ...) -> None: ...

class SeriesEntry(_message.Message):
    __slots__ = ("name", "source", "node", "backups", "damaged_repositories", "unreadable")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    BACKUPS_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_REPOSITORIES_FIELD_NUMBER: _ClassVar[int]
    UNREADABLE_FIELD_NUMBER: _ClassVar[int]
    name: str
    source: _objects_pb2.BackupSource
    node: str
    backups: _containers.RepeatedCompositeFieldContainer[Backup]
    damaged_repositories: int
    unreadable: str
    def __init__(self, name: _Optional[str] = ..., source: _Optional[_Union[_objects_pb2.BackupSource, _Mapping]] = ..., node: _Optional[str] = ..., backups: _Optional[_Iterable[_Union[Backup, _Mapping]]] = ..., damaged_repositories: _Optional[int] = ..., unreadable: _Optional[str] = ...) -> None: ...

class Backup(_message.Message):
    __slots__ = ("id", "at_ns", "size_bytes", "by_hand", "order", "generation", "protects", "database", "path", "partial", "beside", "repository", "covers", "warnings", "task_id", "marks", "keeps_through", "is_tree", "round_ns", "consistent", "lacks_database")
    ID_FIELD_NUMBER: _ClassVar[int]
    AT_NS_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    BY_HAND_FIELD_NUMBER: _ClassVar[int]
    ORDER_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    PROTECTS_FIELD_NUMBER: _ClassVar[int]
    DATABASE_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    PARTIAL_FIELD_NUMBER: _ClassVar[int]
    BESIDE_FIELD_NUMBER: _ClassVar[int]
    REPOSITORY_FIELD_NUMBER: _ClassVar[int]
    COVERS_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    MARKS_FIELD_NUMBER: _ClassVar[int]
    KEEPS_THROUGH_FIELD_NUMBER: _ClassVar[int]
    IS_TREE_FIELD_NUMBER: _ClassVar[int]
    ROUND_NS_FIELD_NUMBER: _ClassVar[int]
    CONSISTENT_FIELD_NUMBER: _ClassVar[int]
    LACKS_DATABASE_FIELD_NUMBER: _ClassVar[int]
    id: str
    at_ns: int
    size_bytes: int
    by_hand: bool
    order: int
    generation: str
    protects: _containers.RepeatedCompositeFieldContainer[Protection]
    database: str
    path: str
    partial: bool
    beside: _containers.RepeatedScalarFieldContainer[str]
    repository: int
    covers: _containers.RepeatedScalarFieldContainer[str]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    task_id: str
    marks: _containers.RepeatedCompositeFieldContainer[_objects_pb2.VolumeMark]
    keeps_through: int
    is_tree: bool
    round_ns: int
    consistent: bool
    lacks_database: bool
    def __init__(self, id: _Optional[str] = ..., at_ns: _Optional[int] = ..., size_bytes: _Optional[int] = ..., by_hand: _Optional[bool] = ..., order: _Optional[int] = ..., generation: _Optional[str] = ..., protects: _Optional[_Iterable[_Union[Protection, _Mapping]]] = ..., database: _Optional[str] = ..., path: _Optional[str] = ..., partial: _Optional[bool] = ..., beside: _Optional[_Iterable[str]] = ..., repository: _Optional[int] = ..., covers: _Optional[_Iterable[str]] = ..., warnings: _Optional[_Iterable[str]] = ..., task_id: _Optional[str] = ..., marks: _Optional[_Iterable[_Union[_objects_pb2.VolumeMark, _Mapping]]] = ..., keeps_through: _Optional[int] = ..., is_tree: _Optional[bool] = ..., round_ns: _Optional[int] = ..., consistent: _Optional[bool] = ..., lacks_database: _Optional[bool] = ...) -> None: ...

class Protection(_message.Message):
    __slots__ = ("id", "until_ns", "cause")
    ID_FIELD_NUMBER: _ClassVar[int]
    UNTIL_NS_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    id: str
    until_ns: int
    cause: str
    def __init__(self, id: _Optional[str] = ..., until_ns: _Optional[int] = ..., cause: _Optional[str] = ...) -> None: ...

class BackupFilesRequest(_message.Message):
    __slots__ = ("name", "path")
    NAME_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    name: str
    path: bytes
    def __init__(self, name: _Optional[str] = ..., path: _Optional[bytes] = ...) -> None: ...

class BackupFile(_message.Message):
    __slots__ = ("path", "mode", "size_bytes", "modified_ns")
    PATH_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    MODIFIED_NS_FIELD_NUMBER: _ClassVar[int]
    path: bytes
    mode: int
    size_bytes: int
    modified_ns: int
    def __init__(self, path: _Optional[bytes] = ..., mode: _Optional[int] = ..., size_bytes: _Optional[int] = ..., modified_ns: _Optional[int] = ...) -> None: ...

class ListBackupFilesResponse(_message.Message):
    __slots__ = ("progress", "files")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    FILES_FIELD_NUMBER: _ClassVar[int]
    progress: BackupProgress
    files: _containers.RepeatedCompositeFieldContainer[BackupFile]
    def __init__(self, progress: _Optional[_Union[BackupProgress, _Mapping]] = ..., files: _Optional[_Iterable[_Union[BackupFile, _Mapping]]] = ...) -> None: ...

class ReadBackupFilesResponse(_message.Message):
    __slots__ = ("progress", "data")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    progress: BackupProgress
    data: bytes
    def __init__(self, progress: _Optional[_Union[BackupProgress, _Mapping]] = ..., data: _Optional[bytes] = ...) -> None: ...

class RunBackupsRequest(_message.Message):
    __slots__ = ("service", "cluster")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    service: str
    cluster: bool
    def __init__(self, service: _Optional[str] = ..., cluster: _Optional[bool] = ...) -> None: ...

class RunBackupsResponse(_message.Message):
    __slots__ = ("series",)
    SERIES_FIELD_NUMBER: _ClassVar[int]
    series: _containers.RepeatedCompositeFieldContainer[_objects_pb2.BackupSeries]
    def __init__(self, series: _Optional[_Iterable[_Union[_objects_pb2.BackupSeries, _Mapping]]] = ...) -> None: ...

class RestoreBackupsRequest(_message.Message):
    __slots__ = ("names", "node", "force", "command", "into", "no_keep")
    NAMES_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    INTO_FIELD_NUMBER: _ClassVar[int]
    NO_KEEP_FIELD_NUMBER: _ClassVar[int]
    names: _containers.RepeatedScalarFieldContainer[str]
    node: str
    force: bool
    command: str
    into: str
    no_keep: bool
    def __init__(self, names: _Optional[_Iterable[str]] = ..., node: _Optional[str] = ..., force: _Optional[bool] = ..., command: _Optional[str] = ..., into: _Optional[str] = ..., no_keep: _Optional[bool] = ...) -> None: ...

class RestoreServiceRequest(_message.Message):
    __slots__ = ("name", "copies", "node", "command", "into", "only_plan", "digest")
    NAME_FIELD_NUMBER: _ClassVar[int]
    COPIES_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    INTO_FIELD_NUMBER: _ClassVar[int]
    ONLY_PLAN_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    name: str
    copies: _containers.RepeatedScalarFieldContainer[str]
    node: str
    command: str
    into: str
    only_plan: bool
    digest: str
    def __init__(self, name: _Optional[str] = ..., copies: _Optional[_Iterable[str]] = ..., node: _Optional[str] = ..., command: _Optional[str] = ..., into: _Optional[str] = ..., only_plan: _Optional[bool] = ..., digest: _Optional[str] = ...) -> None: ...

class RestoreServiceResponse(_message.Message):
    __slots__ = ("plan", "progress")
    PLAN_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    plan: ServiceRestorePlan
    progress: BackupProgress
    def __init__(self, plan: _Optional[_Union[ServiceRestorePlan, _Mapping]] = ..., progress: _Optional[_Union[BackupProgress, _Mapping]] = ...) -> None: ...

class ServiceRestorePlan(_message.Message):
    __slots__ = ("id", "service_id", "slot", "copies", "refusal", "steps", "warnings", "digest", "is_list")
    ID_FIELD_NUMBER: _ClassVar[int]
    SERVICE_ID_FIELD_NUMBER: _ClassVar[int]
    SLOT_FIELD_NUMBER: _ClassVar[int]
    COPIES_FIELD_NUMBER: _ClassVar[int]
    REFUSAL_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    IS_LIST_FIELD_NUMBER: _ClassVar[int]
    id: str
    service_id: str
    slot: str
    copies: _containers.RepeatedCompositeFieldContainer[ListedCopy]
    refusal: str
    steps: _containers.RepeatedScalarFieldContainer[str]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    digest: str
    is_list: bool
    def __init__(self, id: _Optional[str] = ..., service_id: _Optional[str] = ..., slot: _Optional[str] = ..., copies: _Optional[_Iterable[_Union[ListedCopy, _Mapping]]] = ..., refusal: _Optional[str] = ..., steps: _Optional[_Iterable[str]] = ..., warnings: _Optional[_Iterable[str]] = ..., digest: _Optional[str] = ..., is_list: _Optional[bool] = ...) -> None: ...

class ListedCopy(_message.Message):
    __slots__ = ("name", "what", "volumes", "moment", "notes")
    NAME_FIELD_NUMBER: _ClassVar[int]
    WHAT_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    MOMENT_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    name: str
    what: str
    volumes: _containers.RepeatedScalarFieldContainer[str]
    moment: str
    notes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, name: _Optional[str] = ..., what: _Optional[str] = ..., volumes: _Optional[_Iterable[str]] = ..., moment: _Optional[str] = ..., notes: _Optional[_Iterable[str]] = ...) -> None: ...

class PlanRecoveryRequest(_message.Message):
    __slots__ = ("node", "replace", "service")
    NODE_FIELD_NUMBER: _ClassVar[int]
    REPLACE_FIELD_NUMBER: _ClassVar[int]
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    node: str
    replace: _containers.RepeatedScalarFieldContainer[str]
    service: str
    def __init__(self, node: _Optional[str] = ..., replace: _Optional[_Iterable[str]] = ..., service: _Optional[str] = ...) -> None: ...

class PlanRecoveryResponse(_message.Message):
    __slots__ = ("plan",)
    PLAN_FIELD_NUMBER: _ClassVar[int]
    plan: RecoveryPlan
    def __init__(self, plan: _Optional[_Union[RecoveryPlan, _Mapping]] = ...) -> None: ...

class RecoveryPlan(_message.Message):
    __slots__ = ("node", "is_removed", "is_manager", "steps", "switches", "down_at_ns")
    NODE_FIELD_NUMBER: _ClassVar[int]
    IS_REMOVED_FIELD_NUMBER: _ClassVar[int]
    IS_MANAGER_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    SWITCHES_FIELD_NUMBER: _ClassVar[int]
    DOWN_AT_NS_FIELD_NUMBER: _ClassVar[int]
    node: str
    is_removed: bool
    is_manager: bool
    steps: _containers.RepeatedCompositeFieldContainer[RecoveryStep]
    switches: _containers.RepeatedCompositeFieldContainer[RecoverySwitch]
    down_at_ns: int
    def __init__(self, node: _Optional[str] = ..., is_removed: _Optional[bool] = ..., is_manager: _Optional[bool] = ..., steps: _Optional[_Iterable[_Union[RecoveryStep, _Mapping]]] = ..., switches: _Optional[_Iterable[_Union[RecoverySwitch, _Mapping]]] = ..., down_at_ns: _Optional[int] = ...) -> None: ...

class RecoverySwitch(_message.Message):
    __slots__ = ("move", "slots", "node_name", "skipped", "warnings", "late_ns")
    MOVE_FIELD_NUMBER: _ClassVar[int]
    SLOTS_FIELD_NUMBER: _ClassVar[int]
    NODE_NAME_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    LATE_NS_FIELD_NUMBER: _ClassVar[int]
    move: _control_pb2.PlannedMove
    slots: _containers.RepeatedScalarFieldContainer[str]
    node_name: str
    skipped: str
    warnings: _containers.RepeatedScalarFieldContainer[str]
    late_ns: int
    def __init__(self, move: _Optional[_Union[_control_pb2.PlannedMove, _Mapping]] = ..., slots: _Optional[_Iterable[str]] = ..., node_name: _Optional[str] = ..., skipped: _Optional[str] = ..., warnings: _Optional[_Iterable[str]] = ..., late_ns: _Optional[int] = ...) -> None: ...

class RecoveryStep(_message.Message):
    __slots__ = ("service", "place", "backups", "backup_at_ns", "node_id", "node_name", "force", "stop", "skipped", "is_note", "warnings", "switch_id")
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    PLACE_FIELD_NUMBER: _ClassVar[int]
    BACKUPS_FIELD_NUMBER: _ClassVar[int]
    BACKUP_AT_NS_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_NAME_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    STOP_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    IS_NOTE_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    SWITCH_ID_FIELD_NUMBER: _ClassVar[int]
    service: str
    place: str
    backups: _containers.RepeatedScalarFieldContainer[str]
    backup_at_ns: int
    node_id: str
    node_name: str
    force: bool
    stop: _containers.RepeatedScalarFieldContainer[str]
    skipped: str
    is_note: bool
    warnings: _containers.RepeatedScalarFieldContainer[str]
    switch_id: str
    def __init__(self, service: _Optional[str] = ..., place: _Optional[str] = ..., backups: _Optional[_Iterable[str]] = ..., backup_at_ns: _Optional[int] = ..., node_id: _Optional[str] = ..., node_name: _Optional[str] = ..., force: _Optional[bool] = ..., stop: _Optional[_Iterable[str]] = ..., skipped: _Optional[str] = ..., is_note: _Optional[bool] = ..., warnings: _Optional[_Iterable[str]] = ..., switch_id: _Optional[str] = ...) -> None: ...

class RequestSwitchesRequest(_message.Message):
    __slots__ = ("plan",)
    PLAN_FIELD_NUMBER: _ClassVar[int]
    plan: RecoveryPlan
    def __init__(self, plan: _Optional[_Union[RecoveryPlan, _Mapping]] = ...) -> None: ...

class RequestSwitchesResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListSwitchesRequest(_message.Message):
    __slots__ = ("ids", "node", "service")
    IDS_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    SERVICE_FIELD_NUMBER: _ClassVar[int]
    ids: _containers.RepeatedScalarFieldContainer[str]
    node: str
    service: str
    def __init__(self, ids: _Optional[_Iterable[str]] = ..., node: _Optional[str] = ..., service: _Optional[str] = ...) -> None: ...

class ListSwitchesResponse(_message.Message):
    __slots__ = ("switches",)
    SWITCHES_FIELD_NUMBER: _ClassVar[int]
    switches: _containers.RepeatedCompositeFieldContainer[_objects_pb2.SwitchRecord]
    def __init__(self, switches: _Optional[_Iterable[_Union[_objects_pb2.SwitchRecord, _Mapping]]] = ...) -> None: ...

class CancelSwitchRequest(_message.Message):
    __slots__ = ("switch_id",)
    SWITCH_ID_FIELD_NUMBER: _ClassVar[int]
    switch_id: str
    def __init__(self, switch_id: _Optional[str] = ...) -> None: ...

class CancelSwitchResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RemoveBackupsRequest(_message.Message):
    __slots__ = ("names",)
    NAMES_FIELD_NUMBER: _ClassVar[int]
    names: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, names: _Optional[_Iterable[str]] = ...) -> None: ...

class Repository(_message.Message):
    __slots__ = ("address", "password", "env", "ca_pem", "ssh_key", "known_hosts")
    class EnvEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PASSWORD_FIELD_NUMBER: _ClassVar[int]
    ENV_FIELD_NUMBER: _ClassVar[int]
    CA_PEM_FIELD_NUMBER: _ClassVar[int]
    SSH_KEY_FIELD_NUMBER: _ClassVar[int]
    KNOWN_HOSTS_FIELD_NUMBER: _ClassVar[int]
    address: str
    password: str
    env: _containers.ScalarMap[str, str]
    ca_pem: str
    ssh_key: str
    known_hosts: str
    def __init__(self, address: _Optional[str] = ..., password: _Optional[str] = ..., env: _Optional[_Mapping[str, str]] = ..., ca_pem: _Optional[str] = ..., ssh_key: _Optional[str] = ..., known_hosts: _Optional[str] = ...) -> None: ...

class SaveBackup(_message.Message):
    __slots__ = ("repository", "volume", "command", "at_ns", "database", "without", "expected", "stamp", "is_chosen", "next_ns")
    class ExpectedEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: _objects_pb2.VolumeMark
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[_objects_pb2.VolumeMark, _Mapping]] = ...) -> None: ...
    REPOSITORY_FIELD_NUMBER: _ClassVar[int]
    VOLUME_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    AT_NS_FIELD_NUMBER: _ClassVar[int]
    DATABASE_FIELD_NUMBER: _ClassVar[int]
    WITHOUT_FIELD_NUMBER: _ClassVar[int]
    EXPECTED_FIELD_NUMBER: _ClassVar[int]
    STAMP_FIELD_NUMBER: _ClassVar[int]
    IS_CHOSEN_FIELD_NUMBER: _ClassVar[int]
    NEXT_NS_FIELD_NUMBER: _ClassVar[int]
    repository: Repository
    volume: str
    command: str
    at_ns: int
    database: str
    without: _containers.RepeatedScalarFieldContainer[str]
    expected: _containers.MessageMap[str, _objects_pb2.VolumeMark]
    stamp: int
    is_chosen: bool
    next_ns: int
    def __init__(self, repository: _Optional[_Union[Repository, _Mapping]] = ..., volume: _Optional[str] = ..., command: _Optional[str] = ..., at_ns: _Optional[int] = ..., database: _Optional[str] = ..., without: _Optional[_Iterable[str]] = ..., expected: _Optional[_Mapping[str, _objects_pb2.VolumeMark]] = ..., stamp: _Optional[int] = ..., is_chosen: _Optional[bool] = ..., next_ns: _Optional[int] = ...) -> None: ...

class SavedBackup(_message.Message):
    __slots__ = ("snapshot_id", "size_bytes", "warnings", "ephemeral_paths", "covered_paths", "marks", "consistent", "unsaved")
    SNAPSHOT_ID_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    EPHEMERAL_PATHS_FIELD_NUMBER: _ClassVar[int]
    COVERED_PATHS_FIELD_NUMBER: _ClassVar[int]
    MARKS_FIELD_NUMBER: _ClassVar[int]
    CONSISTENT_FIELD_NUMBER: _ClassVar[int]
    UNSAVED_FIELD_NUMBER: _ClassVar[int]
    snapshot_id: str
    size_bytes: int
    warnings: _containers.RepeatedScalarFieldContainer[str]
    ephemeral_paths: _containers.RepeatedScalarFieldContainer[str]
    covered_paths: _containers.RepeatedScalarFieldContainer[str]
    marks: _containers.RepeatedCompositeFieldContainer[_objects_pb2.VolumeMark]
    consistent: bool
    unsaved: str
    def __init__(self, snapshot_id: _Optional[str] = ..., size_bytes: _Optional[int] = ..., warnings: _Optional[_Iterable[str]] = ..., ephemeral_paths: _Optional[_Iterable[str]] = ..., covered_paths: _Optional[_Iterable[str]] = ..., marks: _Optional[_Iterable[_Union[_objects_pb2.VolumeMark, _Mapping]]] = ..., consistent: _Optional[bool] = ..., unsaved: _Optional[str] = ...) -> None: ...

class LoadBackup(_message.Message):
    __slots__ = ("repository", "snapshot_id", "volume", "overwrite", "command", "only_empty", "database", "no_keep", "restored_paths", "keep_passwords", "detailed", "dump_file", "bytes", "mark", "is_tree")
    REPOSITORY_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_FIELD_NUMBER: _ClassVar[int]
    OVERWRITE_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    ONLY_EMPTY_FIELD_NUMBER: _ClassVar[int]
    DATABASE_FIELD_NUMBER: _ClassVar[int]
    NO_KEEP_FIELD_NUMBER: _ClassVar[int]
    RESTORED_PATHS_FIELD_NUMBER: _ClassVar[int]
    KEEP_PASSWORDS_FIELD_NUMBER: _ClassVar[int]
    DETAILED_FIELD_NUMBER: _ClassVar[int]
    DUMP_FILE_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    IS_TREE_FIELD_NUMBER: _ClassVar[int]
    repository: Repository
    snapshot_id: str
    volume: str
    overwrite: bool
    command: str
    only_empty: bool
    database: str
    no_keep: bool
    restored_paths: _containers.RepeatedScalarFieldContainer[str]
    keep_passwords: bool
    detailed: bool
    dump_file: DumpFile
    bytes: int
    mark: _objects_pb2.VolumeMark
    is_tree: bool
    def __init__(self, repository: _Optional[_Union[Repository, _Mapping]] = ..., snapshot_id: _Optional[str] = ..., volume: _Optional[str] = ..., overwrite: _Optional[bool] = ..., command: _Optional[str] = ..., only_empty: _Optional[bool] = ..., database: _Optional[str] = ..., no_keep: _Optional[bool] = ..., restored_paths: _Optional[_Iterable[str]] = ..., keep_passwords: _Optional[bool] = ..., detailed: _Optional[bool] = ..., dump_file: _Optional[_Union[DumpFile, _Mapping]] = ..., bytes: _Optional[int] = ..., mark: _Optional[_Union[_objects_pb2.VolumeMark, _Mapping]] = ..., is_tree: _Optional[bool] = ...) -> None: ...

class DumpFile(_message.Message):
    __slots__ = ("repository", "snapshot_id", "database")
    REPOSITORY_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_ID_FIELD_NUMBER: _ClassVar[int]
    DATABASE_FIELD_NUMBER: _ClassVar[int]
    repository: Repository
    snapshot_id: str
    database: str
    def __init__(self, repository: _Optional[_Union[Repository, _Mapping]] = ..., snapshot_id: _Optional[str] = ..., database: _Optional[str] = ...) -> None: ...

class LoadedDump(_message.Message):
    __slots__ = ("warnings", "notes", "failures", "failure_count", "damage")
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    FAILURE_COUNT_FIELD_NUMBER: _ClassVar[int]
    DAMAGE_FIELD_NUMBER: _ClassVar[int]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    notes: _containers.RepeatedScalarFieldContainer[str]
    failures: _containers.RepeatedScalarFieldContainer[str]
    failure_count: int
    damage: str
    def __init__(self, warnings: _Optional[_Iterable[str]] = ..., notes: _Optional[_Iterable[str]] = ..., failures: _Optional[_Iterable[str]] = ..., failure_count: _Optional[int] = ..., damage: _Optional[str] = ...) -> None: ...
