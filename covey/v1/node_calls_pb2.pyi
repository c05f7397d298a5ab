from covey.v1 import archives_pb2 as _archives_pb2
from covey.v1 import backups_pb2 as _backups_pb2
from covey.v1 import containers_pb2 as _containers_pb2
from covey.v1 import encryption_pb2 as _encryption_pb2
from covey.v1 import exec_pb2 as _exec_pb2
from covey.v1 import images_pb2 as _images_pb2
from covey.v1 import incoming_call_pb2 as _incoming_call_pb2
from covey.v1 import port_forwarding_pb2 as _port_forwarding_pb2
from covey.v1 import route_traffic_pb2 as _route_traffic_pb2
from covey.v1 import standbys_pb2 as _standbys_pb2
from covey.v1 import trash_pb2 as _trash_pb2
from covey.v1 import usage_pb2 as _usage_pb2
from covey.v1 import volumes_pb2 as _volumes_pb2
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class WatchCallRequest(_message.Message):
    __slots__ = ("call_id",)
    CALL_ID_FIELD_NUMBER: _ClassVar[int]
    call_id: str
    def __init__(self, call_id: _Optional[str] = ...) -> None: ...

class WatchCallResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RequestAnswerRequest(_message.Message):
    __slots__ = ("node_id", "call")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    CALL_FIELD_NUMBER: _ClassVar[int]
    node_id: str
    call: _incoming_call_pb2.IncomingCall
    def __init__(self, node_id: _Optional[str] = ..., call: _Optional[_Union[_incoming_call_pb2.IncomingCall, _Mapping]] = ...) -> None: ...

class RequestAnswerResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class NodeCallRequest(_message.Message):
    __slots__ = ("node_id", "task_id", "caller", "viewer", "data", "end_of_input", "resize", "signal", "release_start", "exec", "attach", "list_processes", "forward_port", "attach_streams", "read_archive", "write_archive", "read_path_status", "list_file_changes", "read_container_layer", "list_containers", "stop_container", "signal_container", "read_container_log", "watch_containers", "read_usage", "wait_container", "remove_container", "hold_starts", "pause_container", "report_restart", "read_usage_history", "list_volumes", "create_volume", "remove_volumes", "back_up_volume", "restore_volume", "digest_volume", "find_host_paths", "save_backup", "load_backup", "check_backup", "revert_volume", "copy_folder", "list_images", "pull_image", "remove_images", "read_disk_usage", "find_blobs", "write_blob", "read_blob", "push_image", "read_image_layer", "hold_image", "read_route_traffic", "read_route_log", "probe_route_health", "try_tunnels", "await_switch", "list_trash", "restore_trash", "remove_trash", "preview_trash", "pin_trash", "read_standbys", "take_snapshot", "send_snapshot", "receive_snapshot", "commit_standbys", "release_snapshots", "promote_standbys", "demote_volume", "remove_standbys", "compare_snapshots", "confirm_standbys")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    TASK_ID_FIELD_NUMBER: _ClassVar[int]
    CALLER_FIELD_NUMBER: _ClassVar[int]
    VIEWER_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    END_OF_INPUT_FIELD_NUMBER: _ClassVar[int]
    RESIZE_FIELD_NUMBER: _ClassVar[int]
    SIGNAL_FIELD_NUMBER: _ClassVar[int]
    RELEASE_START_FIELD_NUMBER: _ClassVar[int]
    EXEC_FIELD_NUMBER: _ClassVar[int]
    ATTACH_FIELD_NUMBER: _ClassVar[int]
    LIST_PROCESSES_FIELD_NUMBER: _ClassVar[int]
    FORWARD_PORT_FIELD_NUMBER: _ClassVar[int]
    ATTACH_STREAMS_FIELD_NUMBER: _ClassVar[int]
    READ_ARCHIVE_FIELD_NUMBER: _ClassVar[int]
    WRITE_ARCHIVE_FIELD_NUMBER: _ClassVar[int]
    READ_PATH_STATUS_FIELD_NUMBER: _ClassVar[int]
    LIST_FILE_CHANGES_FIELD_NUMBER: _ClassVar[int]
    READ_CONTAINER_LAYER_FIELD_NUMBER: _ClassVar[int]
    LIST_CONTAINERS_FIELD_NUMBER: _ClassVar[int]
    STOP_CONTAINER_FIELD_NUMBER: _ClassVar[int]
    SIGNAL_CONTAINER_FIELD_NUMBER: _ClassVar[int]
    READ_CONTAINER_LOG_FIELD_NUMBER: _ClassVar[int]
    WATCH_CONTAINERS_FIELD_NUMBER: _ClassVar[int]
    READ_USAGE_FIELD_NUMBER: _ClassVar[int]
    WAIT_CONTAINER_FIELD_NUMBER: _ClassVar[int]
    REMOVE_CONTAINER_FIELD_NUMBER: _ClassVar[int]
    HOLD_STARTS_FIELD_NUMBER: _ClassVar[int]
    PAUSE_CONTAINER_FIELD_NUMBER: _ClassVar[int]
    REPORT_RESTART_FIELD_NUMBER: _ClassVar[int]
    READ_USAGE_HISTORY_FIELD_NUMBER: _ClassVar[int]
    LIST_VOLUMES_FIELD_NUMBER: _ClassVar[int]
    CREATE_VOLUME_FIELD_NUMBER: _ClassVar[int]
    REMOVE_VOLUMES_FIELD_NUMBER: _ClassVar[int]
    BACK_UP_VOLUME_FIELD_NUMBER: _ClassVar[int]
    RESTORE_VOLUME_FIELD_NUMBER: _ClassVar[int]
    DIGEST_VOLUME_FIELD_NUMBER: _ClassVar[int]
    FIND_HOST_PATHS_FIELD_NUMBER: _ClassVar[int]
    SAVE_BACKUP_FIELD_NUMBER: _ClassVar[int]
    LOAD_BACKUP_FIELD_NUMBER: _ClassVar[int]
    CHECK_BACKUP_FIELD_NUMBER: _ClassVar[int]
    REVERT_VOLUME_FIELD_NUMBER: _ClassVar[int]
    COPY_FOLDER_FIELD_NUMBER: _ClassVar[int]
    LIST_IMAGES_FIELD_NUMBER: _ClassVar[int]
    PULL_IMAGE_FIELD_NUMBER: _ClassVar[int]
    REMOVE_IMAGES_FIELD_NUMBER: _ClassVar[int]
    READ_DISK_USAGE_FIELD_NUMBER: _ClassVar[int]
    FIND_BLOBS_FIELD_NUMBER: _ClassVar[int]
    WRITE_BLOB_FIELD_NUMBER: _ClassVar[int]
    READ_BLOB_FIELD_NUMBER: _ClassVar[int]
    PUSH_IMAGE_FIELD_NUMBER: _ClassVar[int]
    READ_IMAGE_LAYER_FIELD_NUMBER: _ClassVar[int]
    HOLD_IMAGE_FIELD_NUMBER: _ClassVar[int]
    READ_ROUTE_TRAFFIC_FIELD_NUMBER: _ClassVar[int]
    READ_ROUTE_LOG_FIELD_NUMBER: _ClassVar[int]
    PROBE_ROUTE_HEALTH_FIELD_NUMBER: _ClassVar[int]
    TRY_TUNNELS_FIELD_NUMBER: _ClassVar[int]
    AWAIT_SWITCH_FIELD_NUMBER: _ClassVar[int]
    LIST_TRASH_FIELD_NUMBER: _ClassVar[int]
    RESTORE_TRASH_FIELD_NUMBER: _ClassVar[int]
    REMOVE_TRASH_FIELD_NUMBER: _ClassVar[int]
    PREVIEW_TRASH_FIELD_NUMBER: _ClassVar[int]
    PIN_TRASH_FIELD_NUMBER: _ClassVar[int]
    READ_STANDBYS_FIELD_NUMBER: _ClassVar[int]
    TAKE_SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    SEND_SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    RECEIVE_SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    COMMIT_STANDBYS_FIELD_NUMBER: _ClassVar[int]
    RELEASE_SNAPSHOTS_FIELD_NUMBER: _ClassVar[int]
    PROMOTE_STANDBYS_FIELD_NUMBER: _ClassVar[int]
    DEMOTE_VOLUME_FIELD_NUMBER: _ClassVar[int]
    REMOVE_STANDBYS_FIELD_NUMBER: _ClassVar[int]
    COMPARE_SNAPSHOTS_FIELD_NUMBER: _ClassVar[int]
    CONFIRM_STANDBYS_FIELD_NUMBER: _ClassVar[int]
    node_id: str
    task_id: str
    caller: str
    viewer: str
    data: bytes
    end_of_input: EndOfInput
    resize: _exec_pb2.TerminalSize
    signal: int
    release_start: str
    exec: _exec_pb2.Exec
    attach: _exec_pb2.Attach
    list_processes: _exec_pb2.ListProcesses
    forward_port: _port_forwarding_pb2.ForwardPort
    attach_streams: _exec_pb2.AttachStreams
    read_archive: _archives_pb2.ReadArchive
    write_archive: _archives_pb2.WriteArchive
    read_path_status: _archives_pb2.ReadPathStatus
    list_file_changes: _containers_pb2.ListFileChanges
    read_container_layer: _images_pb2.ReadContainerLayer
    list_containers: _containers_pb2.ListContainers
    stop_container: _containers_pb2.StopContainer
    signal_container: _containers_pb2.SignalContainer
    read_container_log: _containers_pb2.ReadContainerLog
    watch_containers: _containers_pb2.WatchContainers
    read_usage: _usage_pb2.ReadUsage
    wait_container: _containers_pb2.WaitContainer
    remove_container: _containers_pb2.RemoveContainer
    hold_starts: _containers_pb2.HoldStarts
    pause_container: _containers_pb2.PauseContainer
    report_restart: _containers_pb2.ReportRestart
    read_usage_history: _usage_pb2.ReadUsageHistory
    list_volumes: _volumes_pb2.ListVolumes
    create_volume: _volumes_pb2.CreateVolume
    remove_volumes: _volumes_pb2.RemoveVolumes
    back_up_volume: _volumes_pb2.BackUpVolume
    restore_volume: _volumes_pb2.RestoreVolume
    digest_volume: _volumes_pb2.DigestVolume
    find_host_paths: _volumes_pb2.HostPaths
    save_backup: _backups_pb2.SaveBackup
    load_backup: _backups_pb2.LoadBackup
    check_backup: _backups_pb2.LoadBackup
    revert_volume: _volumes_pb2.RevertVolume
    copy_folder: _volumes_pb2.CopyFolder
    list_images: _images_pb2.ListImages
    pull_image: _images_pb2.PullImage
    remove_images: _images_pb2.RemoveImages
    read_disk_usage: _images_pb2.ReadDiskUsage
    find_blobs: _images_pb2.FindBlobs
    write_blob: _images_pb2.Blob
    read_blob: _images_pb2.ReadBlob
    push_image: _images_pb2.PushImage
    read_image_layer: _images_pb2.ReadImageLayer
    hold_image: _images_pb2.HoldImage
    read_route_traffic: _route_traffic_pb2.ReadRouteTraffic
    read_route_log: _route_traffic_pb2.ReadRouteLog
    probe_route_health: _route_traffic_pb2.ProbeRouteHealth
    try_tunnels: _encryption_pb2.TryTunnels
    await_switch: _encryption_pb2.AwaitSwitch
    list_trash: _trash_pb2.ListTrash
    restore_trash: _trash_pb2.RestoreTrash
    remove_trash: _trash_pb2.RemoveTrash
    preview_trash: _trash_pb2.PreviewTrash
    pin_trash: _trash_pb2.PinTrash
    read_standbys: _standbys_pb2.ReadStandbys
    take_snapshot: _standbys_pb2.TakeSnapshot
    send_snapshot: _standbys_pb2.SendSnapshot
    receive_snapshot: _standbys_pb2.ReceiveSnapshot
    commit_standbys: _standbys_pb2.CommitStandbys
    release_snapshots: _standbys_pb2.ReleaseSnapshots
    promote_standbys: _standbys_pb2.PromoteStandbys
    demote_volume: _standbys_pb2.DemoteVolume
    remove_standbys: _standbys_pb2.RemoveStandbys
    compare_snapshots: _standbys_pb2.CompareSnapshots
    confirm_standbys: _standbys_pb2.ConfirmStandbys
    def __init__(self, node_id: _Optional[str] = ..., task_id: _Optional[str] = ..., caller: _Optional[str] = ..., viewer: _Optional[str] = ..., data: _Optional[bytes] = ..., end_of_input: _Optional[_Union[EndOfInput, _Mapping]] = ..., resize: _Optional[_Union[_exec_pb2.TerminalSize, _Mapping]] = ..., signal: _Optional[int] = ..., release_start: _Optional[str] = ..., exec: _Optional[_Union[_exec_pb2.Exec, _Mapping]] = ..., attach: _Optional[_Union[_exec_pb2.Attach, _Mapping]] = ..., list_processes: _Optional[_Union[_exec_pb2.ListProcesses, _Mapping]] = ..., forward_port: _Optional[_Union[_port_forwarding_pb2.ForwardPort, _Mapping]] = ..., attach_streams: _Optional[_Union[_exec_pb2.AttachStreams, _Mapping]] = ..., read_archive: _Optional[_Union[_archives_pb2.ReadArchive, _Mapping]] = ..., write_archive: _Optional[_Union[_archives_pb2.WriteArchive, _Mapping]] = ..., read_path_status: _Optional[_Union[_archives_pb2.ReadPathStatus, _Mapping]] = ..., list_file_changes: _Optional[_Union[_containers_pb2.ListFileChanges, _Mapping]] = ..., read_container_layer: _Optional[_Union[_images_pb2.ReadContainerLayer, _Mapping]] = ..., list_containers: _Optional[_Union[_containers_pb2.ListContainers, _Mapping]] = ..., stop_container: _Optional[_Union[_containers_pb2.StopContainer, _Mapping]] = ..., signal_container: _Optional[_Union[_containers_pb2.SignalContainer, _Mapping]] = ..., read_container_log: _Optional[_Union[_containers_pb2.ReadContainerLog, _Mapping]] = ..., watch_containers: _Optional[_Union[_containers_pb2.WatchContainers, _Mapping]] = ..., read_usage: _Optional[_Union[_usage_pb2.ReadUsage, _Mapping]] = ..., wait_container: _Optional[_Union[_containers_pb2.WaitContainer, _Mapping]] = ..., remove_container: _Optional[_Union[_containers_pb2.RemoveContainer, _Mapping]] = ..., hold_starts: _Optional[_Union[_containers_pb2.HoldStarts, _Mapping]] = ..., pause_container: _Optional[_Union[_containers_pb2.PauseContainer, _Mapping]] = ..., report_restart: _Optional[_Union[_containers_pb2.ReportRestart, _Mapping]] = ..., read_usage_history: _Optional[_Union[_usage_pb2.ReadUsageHistory, _Mapping]] = ..., list_volumes: _Optional[_Union[_volumes_pb2.ListVolumes, _Mapping]] = ..., create_volume: _Optional[_Union[_volumes_pb2.CreateVolume, _Mapping]] = ..., remove_volumes: _Optional[_Union[_volumes_pb2.RemoveVolumes, _Mapping]] = ..., back_up_volume: _Optional[_Union[_volumes_pb2.BackUpVolume, _Mapping]] = ..., restore_volume: _Optional[_Union[_volumes_pb2.RestoreVolume, _Mapping]] = ..., digest_volume: _Optional[_Union[_volumes_pb2.DigestVolume, _Mapping]] = ..., find_host_paths: _Optional[_Union[_volumes_pb2.HostPaths, _Mapping]] = ..., save_backup: _Optional[_Union[_backups_pb2.SaveBackup, _Mapping]] = ..., load_backup: _Optional[_Union[_backups_pb2.LoadBackup, _Mapping]] = ..., check_backup: _Optional[_Union[_backups_pb2.LoadBackup, _Mapping]] = ..., revert_volume: _Optional[_Union[_volumes_pb2.RevertVolume, _Mapping]] = ..., copy_folder: _Optional[_Union[_volumes_pb2.CopyFolder, _Mapping]] = ..., list_images: _Optional[_Union[_images_pb2.ListImages, _Mapping]] = ..., pull_image: _Optional[_Union[_images_pb2.PullImage, _Mapping]] = ..., remove_images: _Optional[_Union[_images_pb2.RemoveImages, _Mapping]] = ..., read_disk_usage: _Optional[_Union[_images_pb2.ReadDiskUsage, _Mapping]] = ..., find_blobs: _Optional[_Union[_images_pb2.FindBlobs, _Mapping]] = ..., write_blob: _Optional[_Union[_images_pb2.Blob, _Mapping]] = ..., read_blob: _Optional[_Union[_images_pb2.ReadBlob, _Mapping]] = ..., push_image: _Optional[_Union[_images_pb2.PushImage, _Mapping]] = ..., read_image_layer: _Optional[_Union[_images_pb2.ReadImageLayer, _Mapping]] = ..., hold_image: _Optional[_Union[_images_pb2.HoldImage, _Mapping]] = ..., read_route_traffic: _Optional[_Union[_route_traffic_pb2.ReadRouteTraffic, _Mapping]] = ..., read_route_log: _Optional[_Union[_route_traffic_pb2.ReadRouteLog, _Mapping]] = ..., probe_route_health: _Optional[_Union[_route_traffic_pb2.ProbeRouteHealth, _Mapping]] = ..., try_tunnels: _Optional[_Union[_encryption_pb2.TryTunnels, _Mapping]] = ..., await_switch: _Optional[_Union[_encryption_pb2.AwaitSwitch, _Mapping]] = ..., list_trash: _Optional[_Union[_trash_pb2.ListTrash, _Mapping]] = ..., restore_trash: _Optional[_Union[_trash_pb2.RestoreTrash, _Mapping]] = ..., remove_trash: _Optional[_Union[_trash_pb2.RemoveTrash, _Mapping]] = ..., preview_trash: _Optional[_Union[_trash_pb2.PreviewTrash, _Mapping]] = ..., pin_trash: _Optional[_Union[_trash_pb2.PinTrash, _Mapping]] = ..., read_standbys: _Optional[_Union[_standbys_pb2.ReadStandbys, _Mapping]] = ..., take_snapshot: _Optional[_Union[_standbys_pb2.TakeSnapshot, _Mapping]] = ..., send_snapshot: _Optional[_Union[_standbys_pb2.SendSnapshot, _Mapping]] = ..., receive_snapshot: _Optional[_Union[_standbys_pb2.ReceiveSnapshot, _Mapping]] = ..., commit_standbys: _Optional[_Union[_standbys_pb2.CommitStandbys, _Mapping]] = ..., release_snapshots: _Optional[_Union[_standbys_pb2.ReleaseSnapshots, _Mapping]] = ..., promote_standbys: _Optional[_Union[_standbys_pb2.PromoteStandbys, _Mapping]] = ..., demote_volume: _Optional[_Union[_standbys_pb2.DemoteVolume, _Mapping]] = ..., remove_standbys: _Optional[_Union[_standbys_pb2.RemoveStandbys, _Mapping]] = ..., compare_snapshots: _Optional[_Union[_standbys_pb2.CompareSnapshots, _Mapping]] = ..., confirm_standbys: _Optional[_Union[_standbys_pb2.ConfirmStandbys, _Mapping]] = ...) -> None: ...

class EndOfInput(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class NodeCallResponse(_message.Message):
    __slots__ = ("call_id", "data", "error_data", "end", "exec_started", "exited", "processes", "port_status", "path_status", "archive_written", "file_changes", "containers", "log_lines", "container_event", "usage", "held_start", "usage_series", "volumes", "removed", "volume_digest", "host_paths", "saved_backup", "loaded_dump", "images", "pull_progress", "disk_usage", "missing_blobs", "push_progress", "route_traffic", "route_log", "tried_tunnels", "trash", "standbys", "taken_snapshot", "unchanged_volumes")
    CALL_ID_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    ERROR_DATA_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    EXEC_STARTED_FIELD_NUMBER: _ClassVar[int]
    EXITED_FIELD_NUMBER: _ClassVar[int]
    PROCESSES_FIELD_NUMBER: _ClassVar[int]
    PORT_STATUS_FIELD_NUMBER: _ClassVar[int]
    PATH_STATUS_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_WRITTEN_FIELD_NUMBER: _ClassVar[int]
    FILE_CHANGES_FIELD_NUMBER: _ClassVar[int]
    CONTAINERS_FIELD_NUMBER: _ClassVar[int]
    LOG_LINES_FIELD_NUMBER: _ClassVar[int]
    CONTAINER_EVENT_FIELD_NUMBER: _ClassVar[int]
    USAGE_FIELD_NUMBER: _ClassVar[int]
    HELD_START_FIELD_NUMBER: _ClassVar[int]
    USAGE_SERIES_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    VOLUME_DIGEST_FIELD_NUMBER: _ClassVar[int]
    HOST_PATHS_FIELD_NUMBER: _ClassVar[int]
    SAVED_BACKUP_FIELD_NUMBER: _ClassVar[int]
    LOADED_DUMP_FIELD_NUMBER: _ClassVar[int]
    IMAGES_FIELD_NUMBER: _ClassVar[int]
    PULL_PROGRESS_FIELD_NUMBER: _ClassVar[int]
    DISK_USAGE_FIELD_NUMBER: _ClassVar[int]
    MISSING_BLOBS_FIELD_NUMBER: _ClassVar[int]
    PUSH_PROGRESS_FIELD_NUMBER: _ClassVar[int]
    ROUTE_TRAFFIC_FIELD_NUMBER: _ClassVar[int]
    ROUTE_LOG_FIELD_NUMBER: _ClassVar[int]
    TRIED_TUNNELS_FIELD_NUMBER: _ClassVar[int]
    TRASH_FIELD_NUMBER: _ClassVar[int]
    STANDBYS_FIELD_NUMBER: _ClassVar[int]
    TAKEN_SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    UNCHANGED_VOLUMES_FIELD_NUMBER: _ClassVar[int]
    call_id: str
    data: bytes
    error_data: bytes
    end: CallEnd
    exec_started: _exec_pb2.ExecStarted
    exited: _exec_pb2.Exited
    processes: _exec_pb2.ProcessList
    port_status: _port_forwarding_pb2.PortStatus
    path_status: _archives_pb2.PathStatus
    archive_written: _archives_pb2.ArchiveWritten
    file_changes: _containers_pb2.FileChangeList
    containers: _containers_pb2.ContainerList
    log_lines: _containers_pb2.LogLines
    container_event: _containers_pb2.ContainerEvent
    usage: _usage_pb2.UsageSamples
    held_start: _containers_pb2.HeldStart
    usage_series: _usage_pb2.UsageSeries
    volumes: _volumes_pb2.VolumeList
    removed: _volumes_pb2.Removed
    volume_digest: _volumes_pb2.VolumeDigest
    host_paths: _volumes_pb2.HostPaths
    saved_backup: _backups_pb2.SavedBackup
    loaded_dump: _backups_pb2.LoadedDump
    images: _images_pb2.ImageList
    pull_progress: _images_pb2.PullProgress
    disk_usage: _images_pb2.DiskUsage
    missing_blobs: _images_pb2.BlobList
    push_progress: _images_pb2.PushProgress
    route_traffic: _route_traffic_pb2.RouteTrafficList
    route_log: _route_traffic_pb2.RouteLog
    tried_tunnels: _encryption_pb2.TriedTunnels
    trash: _trash_pb2.TrashList
    standbys: _standbys_pb2.StandbyList
    taken_snapshot: _standbys_pb2.TakenSnapshot
    unchanged_volumes: _standbys_pb2.UnchangedVolumes
    def __init__(self, call_id: _Optional[str] = ..., data: _Optional[bytes] = ..., error_data: _Optional[bytes] = ..., end: _Optional[_Union[CallEnd, _Mapping]] = ..., exec_started: _Optional[_Union[_exec_pb2.ExecStarted, _Mapping]] = ..., exited: _Optional[_Union[_exec_pb2.Exited, _Mapping]] = ..., processes: _Optional[_Union[_exec_pb2.ProcessList, _Mapping]] = ..., port_status: _Optional[_Union[_port_forwarding_pb2.PortStatus, _Mapping]] = ..., path_status: _Optional[_Union[_archives_pb2.PathStatus, _Mapping]] = ..., archive_written: _Optional[_Union[_archives_pb2.ArchiveWritten, _Mapping]] = ..., file_changes: _Optional[_Union[_containers_pb2.FileChangeList, _Mapping]] = ..., containers: _Optional[_Union[_containers_pb2.ContainerList, _Mapping]] = ..., log_lines: _Optional[_Union[_containers_pb2.LogLines, _Mapping]] = ..., container_event: _Optional[_Union[_containers_pb2.ContainerEvent, _Mapping]] = ..., usage: _Optional[_Union[_usage_pb2.UsageSamples, _Mapping]] = ..., held_start: _Optional[_Union[_containers_pb2.HeldStart, _Mapping]] = ..., usage_series: _Optional[_Union[_usage_pb2.UsageSeries, _Mapping]] = ..., volumes: _Optional[_Union[_volumes_pb2.VolumeList, _Mapping]] = ..., removed: _Optional[_Union[_volumes_pb2.Removed, _Mapping]] = ..., volume_digest: _Optional[_Union[_volumes_pb2.VolumeDigest, _Mapping]] = ..., host_paths: _Optional[_Union[_volumes_pb2.HostPaths, _Mapping]] = ..., saved_backup: _Optional[_Union[_backups_pb2.SavedBackup, _Mapping]] = ..., loaded_dump: _Optional[_Union[_backups_pb2.LoadedDump, _Mapping]] = ..., images: _Optional[_Union[_images_pb2.ImageList, _Mapping]] = ..., pull_progress: _Optional[_Union[_images_pb2.PullProgress, _Mapping]] = ..., disk_usage: _Optional[_Union[_images_pb2.DiskUsage, _Mapping]] = ..., missing_blobs: _Optional[_Union[_images_pb2.BlobList, _Mapping]] = ..., push_progress: _Optional[_Union[_images_pb2.PushProgress, _Mapping]] = ..., route_traffic: _Optional[_Union[_route_traffic_pb2.RouteTrafficList, _Mapping]] = ..., route_log: _Optional[_Union[_route_traffic_pb2.RouteLog, _Mapping]] = ..., tried_tunnels: _Optional[_Union[_encryption_pb2.TriedTunnels, _Mapping]] = ..., trash: _Optional[_Union[_trash_pb2.TrashList, _Mapping]] = ..., standbys: _Optional[_Union[_standbys_pb2.StandbyList, _Mapping]] = ..., taken_snapshot: _Optional[_Union[_standbys_pb2.TakenSnapshot, _Mapping]] = ..., unchanged_volumes: _Optional[_Union[_standbys_pb2.UnchangedVolumes, _Mapping]] = ...) -> None: ...

class CallEnd(_message.Message):
    __slots__ = ("error", "message")
    ERROR_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    error: str
    message: str
    def __init__(self, error: _Optional[str] = ..., message: _Optional[str] = ...) -> None: ...
