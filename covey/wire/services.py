"""All RPCs of the cluster, and the roles that may call them. A test compares them with the proto files.

Those of `Control` are many, and have a file of their own.
"""

from typing import Any

from covey.v1 import (
    address_records_pb2,
    backups_pb2,
    bootstrap_pb2,
    ca_pb2,
    cluster_images_pb2,
    dispatcher_pb2,
    encryption_pb2,
    logs_pb2,
    node_calls_pb2,
    node_pb2,
    raft_pb2,
    route_certificates_pb2,
)

from .control_service import ControlService as ControlService
from .method import (
    ANYONE,
    DEPLOYERS,
    LOCAL,
    MANAGERS,
    NODES,
    OPERATORS,
    READERS,
    STACK_READERS,
    Bidirectional,
    ClientStream,
    Method,
    ServedBy,
    ServerStream,
    Unary,
)


class NodeDaemonService:
    """The API of coveyd, on its local socket."""

    name = "covey.v1.NodeDaemon"
    init = Unary(node_pb2.InitRequest, node_pb2.InitResponse, LOCAL, ServedBy.ANY)
    join = Unary(node_pb2.JoinRequest, node_pb2.JoinResponse, LOCAL, ServedBy.ANY)
    leave = Unary(node_pb2.LeaveRequest, node_pb2.LeaveResponse, LOCAL, ServedBy.ANY)
    info = Unary(node_pb2.InfoRequest, node_pb2.InfoResponse, LOCAL, ServedBy.ANY)
    force_new_cluster = Unary(
        node_pb2.ForceNewClusterRequest, node_pb2.ForceNewClusterResponse, LOCAL, ServedBy.ANY
    )
    restore = Unary(node_pb2.RestoreRequest, node_pb2.RestoreResponse, LOCAL, ServedBy.ANY)
    set_address = Unary(node_pb2.SetAddressRequest, node_pb2.SetAddressResponse, LOCAL, ServedBy.ANY)
    set_store = Unary(node_pb2.SetStoreRequest, node_pb2.SetStoreResponse, LOCAL, ServedBy.ANY)
    unlock = Unary(node_pb2.UnlockRequest, node_pb2.UnlockResponse, LOCAL, ServedBy.ANY)
    follow_unlock_key = Unary(
        node_pb2.FollowUnlockKeyRequest, node_pb2.FollowUnlockKeyResponse, LOCAL, ServedBy.ANY
    )
    follow_membership = Unary(
        node_pb2.FollowMembershipRequest, node_pb2.FollowMembershipResponse, LOCAL, ServedBy.ANY
    )


class DispatcherService:
    """The sessions between agents and managers."""

    name = "covey.v1.Dispatcher"
    session = Bidirectional(dispatcher_pb2.AgentMessage, dispatcher_pb2.ManagerMessage, NODES, ServedBy.ANY)
    check_in = Unary(dispatcher_pb2.CheckInRequest, dispatcher_pb2.CheckInResponse, NODES)
    fetch_file = Unary(
        dispatcher_pb2.FetchFileRequest, dispatcher_pb2.FetchFileResponse, NODES, ServedBy.UP_TO_DATE
    )
    fetch_registry_login = Unary(
        dispatcher_pb2.FetchRegistryLoginRequest,
        dispatcher_pb2.FetchRegistryLoginResponse,
        NODES,
        ServedBy.UP_TO_DATE,
    )
    sign_off = Unary(dispatcher_pb2.SignOffRequest, dispatcher_pb2.SignOffResponse, NODES)


class LogsService:
    """Reads the logs of tasks."""

    name = "covey.v1.Logs"
    read_logs = ServerStream(logs_pb2.ReadLogsRequest, logs_pb2.ReadLogsResponse, STACK_READERS)


class LogBrokerService:
    """Receives the logs of tasks from agents."""

    name = "covey.v1.LogBroker"
    publish_logs = ClientStream(
        logs_pb2.PublishLogsRequest, logs_pb2.PublishLogsResponse, NODES, ServedBy.ANY
    )


class NodeCallsService:
    """Passes calls on to the agents of nodes."""

    name = "covey.v1.NodeCalls"
    call_node = Bidirectional(
        node_calls_pb2.NodeCallRequest, node_calls_pb2.NodeCallResponse, STACK_READERS, ServedBy.ANY
    )


class NodeCallBrokerService:
    """Brings together calls and the agents that answer them."""

    name = "covey.v1.NodeCallBroker"
    request_answer = Unary(
        node_calls_pb2.RequestAnswerRequest, node_calls_pb2.RequestAnswerResponse, MANAGERS
    )
    answer_call = Bidirectional(
        node_calls_pb2.NodeCallResponse, node_calls_pb2.NodeCallRequest, NODES, ServedBy.ANY
    )
    watch_call = ServerStream(
        node_calls_pb2.WatchCallRequest, node_calls_pb2.WatchCallResponse, NODES, ServedBy.ANY
    )


class ClusterImagesService:
    """The images that the cluster keeps."""

    name = "covey.v1.ClusterImages"
    list_cluster_images = ServerStream(
        cluster_images_pb2.ListClusterImagesRequest,
        cluster_images_pb2.ListClusterImagesResponse,
        STACK_READERS,
        ServedBy.UP_TO_DATE,
    )
    begin_image_load = Unary(
        cluster_images_pb2.BeginImageLoadRequest, cluster_images_pb2.BeginImageLoadResponse, DEPLOYERS
    )
    finish_image_load = Unary(
        cluster_images_pb2.FinishImageLoadRequest, cluster_images_pb2.FinishImageLoadResponse, DEPLOYERS
    )
    tag_image = Unary(cluster_images_pb2.TagImageRequest, cluster_images_pb2.TagImageResponse, DEPLOYERS)
    untag_image = Unary(
        cluster_images_pb2.UntagImageRequest, cluster_images_pb2.UntagImageResponse, OPERATORS
    )
    record_image_push = Unary(
        cluster_images_pb2.RecordImagePushRequest, cluster_images_pb2.RecordImagePushResponse, OPERATORS
    )
    read_image_blob = ServerStream(
        cluster_images_pb2.ReadImageBlobRequest,
        cluster_images_pb2.ReadImageBlobResponse,
        STACK_READERS | NODES,
        ServedBy.ANY,
    )
    list_held_images = ServerStream(
        cluster_images_pb2.ListHeldImagesRequest,
        cluster_images_pb2.ListHeldImagesResponse,
        NODES,
        ServedBy.UP_TO_DATE,
    )
    report_blobs = Unary(cluster_images_pb2.ReportBlobsRequest, cluster_images_pb2.ReportBlobsResponse, NODES)


class RouteCertificatesService:
    """The certificates of routes, and what issues them. No response has a key."""

    name = "covey.v1.RouteCertificates"
    list_route_certificates = Unary(
        route_certificates_pb2.ListRouteCertificatesRequest,
        route_certificates_pb2.ListRouteCertificatesResponse,
        STACK_READERS,
        ServedBy.UP_TO_DATE,
    )
    get_route_root = Unary(
        route_certificates_pb2.GetRouteRootRequest,
        route_certificates_pb2.GetRouteRootResponse,
        READERS,
        ServedBy.UP_TO_DATE,
    )
    create_route_root = Unary(
        route_certificates_pb2.CreateRouteRootRequest,
        route_certificates_pb2.CreateRouteRootResponse,
        OPERATORS,
    )
    get_acme = Unary(
        route_certificates_pb2.GetAcmeRequest,
        route_certificates_pb2.GetAcmeResponse,
        OPERATORS,
        ServedBy.UP_TO_DATE,
    )
    enable_acme = Unary(
        route_certificates_pb2.EnableAcmeRequest, route_certificates_pb2.EnableAcmeResponse, OPERATORS
    )
    disable_acme = Unary(
        route_certificates_pb2.DisableAcmeRequest, route_certificates_pb2.DisableAcmeResponse, OPERATORS
    )
    renew_route_certificate = Unary(
        route_certificates_pb2.RenewRouteCertificateRequest,
        route_certificates_pb2.RenewRouteCertificateResponse,
        OPERATORS,
    )


class DnsRecordsService:
    """The address records that the leader keeps in DNS."""

    name = "covey.v1.DnsRecords"
    enable_dns_records = ServerStream(
        address_records_pb2.EnableDnsRecordsRequest, address_records_pb2.EnableDnsRecordsResponse, OPERATORS
    )
    disable_dns_records = Unary(
        address_records_pb2.DisableDnsRecordsRequest, address_records_pb2.DisableDnsRecordsResponse, OPERATORS
    )


class EncryptionService:
    """Whether the traffic between nodes is encrypted."""

    name = "covey.v1.Encryption"
    set_encryption = ServerStream(
        encryption_pb2.SetEncryptionRequest, encryption_pb2.SetEncryptionResponse, OPERATORS
    )
    check_tunnels = ServerStream(
        encryption_pb2.CheckTunnelsRequest, encryption_pb2.CheckTunnelsResponse, OPERATORS
    )


class BackupsService:
    """Scheduled backups. Viewers only see what the store knows: all else works with the destination's keys."""

    name = "covey.v1.Backups"
    list_backup_series = ServerStream(
        backups_pb2.ListBackupSeriesRequest,
        backups_pb2.ListBackupSeriesResponse,
        READERS,
        ServedBy.UP_TO_DATE,
    )
    list_backup_coverage = ServerStream(
        backups_pb2.ListBackupCoverageRequest,
        backups_pb2.ListBackupCoverageResponse,
        READERS,
        ServedBy.UP_TO_DATE,
    )
    set_backup_destination = ServerStream(
        backups_pb2.SetBackupDestinationRequest, backups_pb2.BackupProgress, OPERATORS
    )
    change_backup_password = ServerStream(
        backups_pb2.ChangeBackupPasswordRequest, backups_pb2.BackupProgress, OPERATORS
    )
    list_backups = ServerStream(backups_pb2.ListBackupsRequest, backups_pb2.ListBackupsResponse, OPERATORS)
    list_backup_files = ServerStream(
        backups_pb2.BackupFilesRequest, backups_pb2.ListBackupFilesResponse, OPERATORS
    )
    read_backup_files = ServerStream(
        backups_pb2.BackupFilesRequest, backups_pb2.ReadBackupFilesResponse, OPERATORS
    )
    run_backups = Unary(backups_pb2.RunBackupsRequest, backups_pb2.RunBackupsResponse, OPERATORS)
    restore_backups = ServerStream(backups_pb2.RestoreBackupsRequest, backups_pb2.BackupProgress, OPERATORS)
    restore_service = ServerStream(
        backups_pb2.RestoreServiceRequest, backups_pb2.RestoreServiceResponse, OPERATORS
    )
    plan_recovery = ServerStream(backups_pb2.PlanRecoveryRequest, backups_pb2.PlanRecoveryResponse, OPERATORS)
    request_switches = Unary(
        backups_pb2.RequestSwitchesRequest, backups_pb2.RequestSwitchesResponse, OPERATORS
    )
    list_switches = ServerStream(backups_pb2.ListSwitchesRequest, backups_pb2.ListSwitchesResponse, OPERATORS)
    cancel_switch = Unary(backups_pb2.CancelSwitchRequest, backups_pb2.CancelSwitchResponse, OPERATORS)
    remove_backups = ServerStream(backups_pb2.RemoveBackupsRequest, backups_pb2.BackupProgress, OPERATORS)


class NodeCaService:
    """Renews the certificates of nodes."""

    name = "covey.v1.NodeCa"
    renew_certificate = Unary(ca_pb2.RenewCertificateRequest, ca_pb2.RenewCertificateResponse, NODES)


class StoreKeepingService:
    """Tells managers how to access the cluster state, if it is in etcd."""

    name = "covey.v1.StoreKeeping"
    get_store_access = Unary(ca_pb2.GetStoreAccessRequest, ca_pb2.GetStoreAccessResponse, MANAGERS)


class RaftService:
    """Replicates the log between managers."""

    name = "covey.v1.Raft"
    replicate = Bidirectional(raft_pb2.RaftFrame, raft_pb2.RaftFrame, MANAGERS, ServedBy.ANY)
    send_snapshot = ClientStream(
        raft_pb2.SnapshotPiece, raft_pb2.SendSnapshotResponse, MANAGERS, ServedBy.ANY
    )
    join_raft = Unary(raft_pb2.JoinRaftRequest, raft_pb2.JoinRaftResponse, MANAGERS)


TOO_MANY_JOINS = "too many requests to join the cluster"
"""How the bootstrap port's rate limit begins its refusal, in every release. Hosts that read it ask again."""


class BootstrapService:
    """Issues certificates to hosts that join. It has its own port and a rate limit."""

    name = "covey.v1.Bootstrap"
    get_root_certificate = Unary(
        bootstrap_pb2.GetRootCertificateRequest,
        bootstrap_pb2.GetRootCertificateResponse,
        ANYONE,
        ServedBy.ANY,
    )
    issue_node_certificate = Unary(
        bootstrap_pb2.IssueNodeCertificateRequest, bootstrap_pb2.IssueNodeCertificateResponse, ANYONE
    )
    cancel_join = Unary(bootstrap_pb2.CancelJoinRequest, bootstrap_pb2.CancelJoinResponse, ANYONE)
    reissue_node_certificate = Unary(
        bootstrap_pb2.ReissueNodeCertificateRequest, bootstrap_pb2.ReissueNodeCertificateResponse, ANYONE
    )


class NodeAgentService:
    """The API of the agent, on its local socket."""

    name = "covey.v1.NodeAgent"
    audit = Unary(dispatcher_pb2.AuditQuestion, dispatcher_pb2.AuditAnswer, LOCAL, ServedBy.ANY)
    call = Bidirectional(node_calls_pb2.NodeCallRequest, node_calls_pb2.NodeCallResponse, LOCAL, ServedBy.ANY)


SERVICES = (
    ControlService,
    DispatcherService,
    LogsService,
    LogBrokerService,
    NodeCallsService,
    NodeCallBrokerService,
    ClusterImagesService,
    RouteCertificatesService,
    DnsRecordsService,
    EncryptionService,
    BackupsService,
    NodeCaService,
    StoreKeepingService,
    RaftService,
    BootstrapService,
    NodeDaemonService,
    NodeAgentService,
)


def all_methods() -> list[Method[Any, Any]]:
    """List every method of every service."""
    return [value for service in SERVICES for value in vars(service).values() if isinstance(value, Method)]
