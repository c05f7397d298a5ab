"""The RPCs of the control API. See `services`."""

from covey.v1 import control_pb2

from .method import LOCAL, NODES, OPERATORS, READERS, ServedBy, ServerStream, Unary


class ControlService:
    """The control API, for people and tools."""

    name = "covey.v1.Control"
    get_cluster = Unary(
        name,
        "GetCluster",
        control_pb2.GetClusterRequest,
        control_pb2.GetClusterResponse,
        READERS,
        ServedBy.UP_TO_DATE,
    )
    update_cluster = Unary(
        name, "UpdateCluster", control_pb2.UpdateClusterRequest, control_pb2.UpdateClusterResponse, OPERATORS
    )
    accept_loss = Unary(
        name, "AcceptLoss", control_pb2.AcceptLossRequest, control_pb2.AcceptLossResponse, OPERATORS
    )
    rebalance = Unary(
        name, "Rebalance", control_pb2.RebalanceRequest, control_pb2.RebalanceResponse, OPERATORS
    )
    get_join_token = Unary(
        name, "GetJoinToken", control_pb2.GetJoinTokenRequest, control_pb2.GetJoinTokenResponse, OPERATORS
    )
    rotate_root = Unary(
        name, "RotateRoot", control_pb2.RotateRootRequest, control_pb2.RotateRootResponse, OPERATORS
    )
    get_unlock_key = Unary(
        name,
        "GetUnlockKey",
        control_pb2.GetUnlockKeyRequest,
        control_pb2.GetUnlockKeyResponse,
        OPERATORS,
        ServedBy.UP_TO_DATE,
    )
    rotate_unlock_key = Unary(
        name,
        "RotateUnlockKey",
        control_pb2.RotateUnlockKeyRequest,
        control_pb2.RotateUnlockKeyResponse,
        OPERATORS,
    )
    confirm_unlock_key = Unary(
        name,
        "ConfirmUnlockKey",
        control_pb2.ConfirmUnlockKeyRequest,
        control_pb2.ConfirmUnlockKeyResponse,
        OPERATORS,
    )
    issue_client_certificate = Unary(
        name,
        "IssueClientCertificate",
        control_pb2.IssueClientCertificateRequest,
        control_pb2.IssueClientCertificateResponse,
        OPERATORS,
    )
    issue_viewer_certificate = Unary(
        name,
        "IssueViewerCertificate",
        control_pb2.IssueViewerCertificateRequest,
        control_pb2.IssueViewerCertificateResponse,
        OPERATORS,
    )
    revoke_client_certificate = Unary(
        name,
        "RevokeClientCertificate",
        control_pb2.RevokeClientCertificateRequest,
        control_pb2.RevokeClientCertificateResponse,
        OPERATORS,
    )
    log_in_to_registry = Unary(
        name,
        "LogInToRegistry",
        control_pb2.LogInToRegistryRequest,
        control_pb2.LogInToRegistryResponse,
        OPERATORS,
    )
    log_out_of_registry = Unary(
        name,
        "LogOutOfRegistry",
        control_pb2.LogOutOfRegistryRequest,
        control_pb2.LogOutOfRegistryResponse,
        OPERATORS,
    )
    issue_server_certificate = Unary(
        name,
        "IssueServerCertificate",
        control_pb2.IssueServerCertificateRequest,
        control_pb2.IssueServerCertificateResponse,
        LOCAL,
        ServedBy.UP_TO_DATE,
    )
    get_cluster_status = Unary(
        name,
        "GetClusterStatus",
        control_pb2.GetClusterStatusRequest,
        control_pb2.GetClusterStatusResponse,
        READERS | NODES,
        ServedBy.ANY,
    )
    backup = ServerStream(
        name, "Backup", control_pb2.BackupRequest, control_pb2.BackupResponse, OPERATORS, ServedBy.UP_TO_DATE
    )
    list_nodes = ServerStream(
        name,
        "ListNodes",
        control_pb2.ListNodesRequest,
        control_pb2.ListNodesResponse,
        READERS,
        ServedBy.UP_TO_DATE,
    )
    list_volume_locations = ServerStream(
        name,
        "ListVolumeLocations",
        control_pb2.ListVolumeLocationsRequest,
        control_pb2.ListVolumeLocationsResponse,
        READERS,
        ServedBy.UP_TO_DATE,
    )
    plan_volume_moves = Unary(
        name,
        "PlanVolumeMoves",
        control_pb2.PlanVolumeMovesRequest,
        control_pb2.PlanVolumeMovesResponse,
        OPERATORS,
    )
    begin_volume_move = Unary(
        name,
        "BeginVolumeMove",
        control_pb2.BeginVolumeMoveRequest,
        control_pb2.BeginVolumeMoveResponse,
        OPERATORS,
    )
    renew_volume_move = Unary(
        name,
        "RenewVolumeMove",
        control_pb2.RenewVolumeMoveRequest,
        control_pb2.RenewVolumeMoveResponse,
        OPERATORS,
    )
    end_volume_move = Unary(
        name, "EndVolumeMove", control_pb2.EndVolumeMoveRequest, control_pb2.EndVolumeMoveResponse, OPERATORS
    )
    use_volume = Unary(
        name, "UseVolume", control_pb2.UseVolumeRequest, control_pb2.UseVolumeResponse, OPERATORS
    )
    get_node = Unary(
        name,
        "GetNode",
        control_pb2.GetNodeRequest,
        control_pb2.GetNodeResponse,
        READERS,
        ServedBy.UP_TO_DATE,
    )
    update_node = Unary(
        name, "UpdateNode", control_pb2.UpdateNodeRequest, control_pb2.UpdateNodeResponse, OPERATORS
    )
    plan_node_update = Unary(
        name,
        "PlanNodeUpdate",
        control_pb2.PlanNodeUpdateRequest,
        control_pb2.PlanNodeUpdateResponse,
        OPERATORS,
    )
    remove_node = Unary(
        name, "RemoveNode", control_pb2.RemoveNodeRequest, control_pb2.RemoveNodeResponse, OPERATORS
    )
    create_service = Unary(
        name, "CreateService", control_pb2.CreateServiceRequest, control_pb2.CreateServiceResponse, OPERATORS
    )
    list_services = ServerStream(
        name,
        "ListServices",
        control_pb2.ListServicesRequest,
        control_pb2.ListServicesResponse,
        READERS,
        ServedBy.UP_TO_DATE,
    )
    get_service = Unary(
        name,
        "GetService",
        control_pb2.GetServiceRequest,
        control_pb2.GetServiceResponse,
        READERS,
        ServedBy.UP_TO_DATE,
    )
    update_service = Unary(
        name, "UpdateService", control_pb2.UpdateServiceRequest, control_pb2.UpdateServiceResponse, OPERATORS
    )
    remove_service = Unary(
        name, "RemoveService", control_pb2.RemoveServiceRequest, control_pb2.RemoveServiceResponse, OPERATORS
    )
    roll_back_service = Unary(
        name,
        "RollBackService",
        control_pb2.RollBackServiceRequest,
        control_pb2.RollBackServiceResponse,
        OPERATORS,
    )
    promote_service = Unary(
        name,
        "PromoteService",
        control_pb2.PromoteServiceRequest,
        control_pb2.PromoteServiceResponse,
        OPERATORS,
    )
    stop_service = Unary(
        name, "StopService", control_pb2.StopServiceRequest, control_pb2.StopServiceResponse, OPERATORS
    )
    start_service = Unary(
        name, "StartService", control_pb2.StartServiceRequest, control_pb2.StartServiceResponse, OPERATORS
    )
    start_service_empty = Unary(
        name,
        "StartServiceEmpty",
        control_pb2.StartServiceEmptyRequest,
        control_pb2.StartServiceEmptyResponse,
        OPERATORS,
    )
    create_one_off = Unary(
        name, "CreateOneOff", control_pb2.CreateOneOffRequest, control_pb2.CreateOneOffResponse, OPERATORS
    )
    prepare_one_off = Unary(
        name, "PrepareOneOff", control_pb2.PrepareOneOffRequest, control_pb2.PrepareOneOffResponse, OPERATORS
    )
    start_one_off = Unary(
        name, "StartOneOff", control_pb2.StartOneOffRequest, control_pb2.StartOneOffResponse, OPERATORS
    )
    lease_one_off = Unary(
        name, "LeaseOneOff", control_pb2.LeaseOneOffRequest, control_pb2.LeaseOneOffResponse, OPERATORS
    )
    plan_service = Unary(
        name,
        "PlanService",
        control_pb2.PlanServiceRequest,
        control_pb2.PlanServiceResponse,
        OPERATORS,
        ServedBy.UP_TO_DATE,
    )
    explain_scaling = Unary(
        name, "ExplainScaling", control_pb2.ExplainScalingRequest, control_pb2.ExplainScalingResponse, READERS
    )
    explain_service = Unary(
        name,
        "ExplainService",
        control_pb2.ExplainServiceRequest,
        control_pb2.ExplainServiceResponse,
        READERS,
        ServedBy.UP_TO_DATE,
    )
    list_revisions = ServerStream(
        name,
        "ListRevisions",
        control_pb2.ListRevisionsRequest,
        control_pb2.ListRevisionsResponse,
        READERS,
        ServedBy.UP_TO_DATE,
    )
    watch_service = ServerStream(
        name,
        "WatchService",
        control_pb2.WatchServiceRequest,
        control_pb2.WatchServiceResponse,
        READERS,
        ServedBy.UP_TO_DATE,
    )
    deploy_stack = Unary(
        name, "DeployStack", control_pb2.DeployStackRequest, control_pb2.DeployStackResponse, OPERATORS
    )
    list_tasks = ServerStream(
        name,
        "ListTasks",
        control_pb2.ListTasksRequest,
        control_pb2.ListTasksResponse,
        READERS,
        ServedBy.UP_TO_DATE,
    )
    create_network = Unary(
        name, "CreateNetwork", control_pb2.CreateNetworkRequest, control_pb2.CreateNetworkResponse, OPERATORS
    )
    list_networks = ServerStream(
        name,
        "ListNetworks",
        control_pb2.ListNetworksRequest,
        control_pb2.ListNetworksResponse,
        READERS,
        ServedBy.UP_TO_DATE,
    )
    get_network = ServerStream(
        name,
        "GetNetwork",
        control_pb2.GetNetworkRequest,
        control_pb2.GetNetworkResponse,
        READERS,
        ServedBy.UP_TO_DATE,
    )
    remove_network = Unary(
        name, "RemoveNetwork", control_pb2.RemoveNetworkRequest, control_pb2.RemoveNetworkResponse, OPERATORS
    )
    inspect_network = ServerStream(
        name,
        "InspectNetwork",
        control_pb2.InspectNetworkRequest,
        control_pb2.InspectNetworkResponse,
        READERS,
    )
    create_file = Unary(
        name, "CreateFile", control_pb2.CreateFileRequest, control_pb2.CreateFileResponse, OPERATORS
    )
    list_files = ServerStream(
        name,
        "ListFiles",
        control_pb2.ListFilesRequest,
        control_pb2.ListFilesResponse,
        READERS,
        ServedBy.UP_TO_DATE,
    )
    get_file = Unary(
        name,
        "GetFile",
        control_pb2.GetFileRequest,
        control_pb2.GetFileResponse,
        READERS,
        ServedBy.UP_TO_DATE,
    )
    update_file = Unary(
        name, "UpdateFile", control_pb2.UpdateFileRequest, control_pb2.UpdateFileResponse, OPERATORS
    )
    remove_file = Unary(
        name, "RemoveFile", control_pb2.RemoveFileRequest, control_pb2.RemoveFileResponse, OPERATORS
    )
    watch_changes = ServerStream(
        name,
        "WatchChanges",
        control_pb2.WatchChangesRequest,
        control_pb2.WatchChangesResponse,
        READERS,
        ServedBy.UP_TO_DATE,
    )
    audit_cluster = ServerStream(
        name, "AuditCluster", control_pb2.AuditClusterRequest, control_pb2.AuditClusterResponse, READERS
    )
