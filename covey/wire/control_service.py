"""The RPCs of the control API. See `services`."""

from covey.v1 import control_pb2 as pb

from .method import DEPLOYERS, LOCAL, NODES, OPERATORS, READERS, STACK_READERS, ServedBy, ServerStream, Unary


class ControlService:
    """The control API, for people and tools."""

    name = "covey.v1.Control"
    get_cluster = Unary(pb.GetClusterRequest, pb.GetClusterResponse, STACK_READERS, ServedBy.UP_TO_DATE)
    update_cluster = Unary(pb.UpdateClusterRequest, pb.UpdateClusterResponse, OPERATORS)
    accept_loss = Unary(pb.AcceptLossRequest, pb.AcceptLossResponse, OPERATORS)
    resume_cluster = Unary(pb.ResumeClusterRequest, pb.ResumeClusterResponse, OPERATORS)
    test_notifications = Unary(pb.TestNotificationsRequest, pb.TestNotificationsResponse, OPERATORS)
    rebalance = Unary(pb.RebalanceRequest, pb.RebalanceResponse, OPERATORS)
    get_join_token = Unary(pb.GetJoinTokenRequest, pb.GetJoinTokenResponse, OPERATORS)
    rotate_root = Unary(pb.RotateRootRequest, pb.RotateRootResponse, OPERATORS)
    get_unlock_key = Unary(pb.GetUnlockKeyRequest, pb.GetUnlockKeyResponse, OPERATORS, ServedBy.UP_TO_DATE)
    rotate_unlock_key = Unary(pb.RotateUnlockKeyRequest, pb.RotateUnlockKeyResponse, OPERATORS)
    confirm_unlock_key = Unary(pb.ConfirmUnlockKeyRequest, pb.ConfirmUnlockKeyResponse, OPERATORS)
    issue_client_certificate = Unary(
        pb.IssueClientCertificateRequest, pb.IssueClientCertificateResponse, OPERATORS
    )
    issue_viewer_certificate = Unary(
        pb.IssueViewerCertificateRequest, pb.IssueViewerCertificateResponse, OPERATORS
    )
    issue_pipeline_certificate = Unary(
        pb.IssuePipelineCertificateRequest, pb.IssuePipelineCertificateResponse, OPERATORS
    )
    revoke_client_certificate = Unary(
        pb.RevokeClientCertificateRequest, pb.RevokeClientCertificateResponse, OPERATORS
    )
    log_in_to_registry = Unary(pb.LogInToRegistryRequest, pb.LogInToRegistryResponse, OPERATORS)
    log_out_of_registry = Unary(pb.LogOutOfRegistryRequest, pb.LogOutOfRegistryResponse, OPERATORS)
    issue_server_certificate = Unary(
        pb.IssueServerCertificateRequest, pb.IssueServerCertificateResponse, LOCAL, ServedBy.UP_TO_DATE
    )
    get_cluster_status = Unary(
        pb.GetClusterStatusRequest, pb.GetClusterStatusResponse, READERS | NODES, ServedBy.ANY
    )
    backup = ServerStream(pb.BackupRequest, pb.BackupResponse, OPERATORS, ServedBy.UP_TO_DATE)
    list_nodes = ServerStream(pb.ListNodesRequest, pb.ListNodesResponse, STACK_READERS, ServedBy.UP_TO_DATE)
    read_volumes = ServerStream(pb.ReadVolumesRequest, pb.ReadVolumesResponse, READERS, ServedBy.UP_TO_DATE)
    list_volume_locations = ServerStream(
        pb.ListVolumeLocationsRequest, pb.ListVolumeLocationsResponse, READERS, ServedBy.UP_TO_DATE
    )
    list_standbys = ServerStream(pb.ListStandbysRequest, pb.ListStandbysResponse, READERS)
    list_known_copies = ServerStream(pb.ListKnownCopiesRequest, pb.ListKnownCopiesResponse, READERS)
    move_standbys = Unary(pb.MoveStandbysRequest, pb.MoveStandbysResponse, OPERATORS)
    transfer_standby = ServerStream(pb.TransferStandbyRequest, pb.TransferStandbyResponse, OPERATORS)
    plan_volume_moves = Unary(pb.PlanVolumeMovesRequest, pb.PlanVolumeMovesResponse, OPERATORS)
    begin_volume_move = Unary(pb.BeginVolumeMoveRequest, pb.BeginVolumeMoveResponse, OPERATORS)
    renew_volume_move = Unary(pb.RenewVolumeMoveRequest, pb.RenewVolumeMoveResponse, OPERATORS)
    end_volume_move = Unary(pb.EndVolumeMoveRequest, pb.EndVolumeMoveResponse, OPERATORS)
    use_volume = Unary(pb.UseVolumeRequest, pb.UseVolumeResponse, OPERATORS)
    list_rewinds = ServerStream(pb.ListRewindsRequest, pb.ListRewindsResponse, OPERATORS)
    spare_dependents = Unary(pb.SpareDependentsRequest, pb.SpareDependentsResponse, OPERATORS)
    get_node = Unary(pb.GetNodeRequest, pb.GetNodeResponse, READERS, ServedBy.UP_TO_DATE)
    update_node = Unary(pb.UpdateNodeRequest, pb.UpdateNodeResponse, OPERATORS)
    plan_node_update = Unary(pb.PlanNodeUpdateRequest, pb.PlanNodeUpdateResponse, OPERATORS)
    remove_node = Unary(pb.RemoveNodeRequest, pb.RemoveNodeResponse, OPERATORS)
    create_service = Unary(pb.CreateServiceRequest, pb.CreateServiceResponse, OPERATORS)
    list_services = ServerStream(
        pb.ListServicesRequest, pb.ListServicesResponse, STACK_READERS, ServedBy.UP_TO_DATE
    )
    get_service = Unary(pb.GetServiceRequest, pb.GetServiceResponse, STACK_READERS, ServedBy.UP_TO_DATE)
    update_service = Unary(pb.UpdateServiceRequest, pb.UpdateServiceResponse, OPERATORS)
    update_service_image = Unary(pb.UpdateServiceImageRequest, pb.UpdateServiceImageResponse, DEPLOYERS)
    remove_service = Unary(pb.RemoveServiceRequest, pb.RemoveServiceResponse, OPERATORS)
    roll_back_service = Unary(pb.RollBackServiceRequest, pb.RollBackServiceResponse, DEPLOYERS)
    promote_service = Unary(pb.PromoteServiceRequest, pb.PromoteServiceResponse, DEPLOYERS)
    set_maintenance = Unary(pb.SetMaintenanceRequest, pb.SetMaintenanceResponse, OPERATORS)
    stop_service = Unary(pb.StopServiceRequest, pb.StopServiceResponse, OPERATORS)
    start_service = Unary(pb.StartServiceRequest, pb.StartServiceResponse, OPERATORS)
    start_service_empty = Unary(pb.StartServiceEmptyRequest, pb.StartServiceEmptyResponse, OPERATORS)
    create_one_off = Unary(pb.CreateOneOffRequest, pb.CreateOneOffResponse, OPERATORS)
    prepare_one_off = Unary(pb.PrepareOneOffRequest, pb.PrepareOneOffResponse, OPERATORS)
    start_one_off = Unary(pb.StartOneOffRequest, pb.StartOneOffResponse, OPERATORS)
    lease_one_off = Unary(pb.LeaseOneOffRequest, pb.LeaseOneOffResponse, OPERATORS)
    change_one_off = Unary(pb.ChangeOneOffRequest, pb.ChangeOneOffResponse, OPERATORS)
    plan_service = Unary(pb.PlanServiceRequest, pb.PlanServiceResponse, OPERATORS, ServedBy.UP_TO_DATE)
    check_image = Unary(pb.CheckImageRequest, pb.CheckImageResponse, OPERATORS, ServedBy.UP_TO_DATE)
    explain_scaling = Unary(pb.ExplainScalingRequest, pb.ExplainScalingResponse, STACK_READERS)
    explain_service = Unary(
        pb.ExplainServiceRequest, pb.ExplainServiceResponse, STACK_READERS, ServedBy.UP_TO_DATE
    )
    list_revisions = ServerStream(
        pb.ListRevisionsRequest, pb.ListRevisionsResponse, STACK_READERS, ServedBy.UP_TO_DATE
    )
    watch_service = ServerStream(
        pb.WatchServiceRequest, pb.WatchServiceResponse, STACK_READERS, ServedBy.UP_TO_DATE
    )
    deploy_stack = Unary(pb.DeployStackRequest, pb.DeployStackResponse, OPERATORS)
    roll_back_stack = Unary(pb.RollBackStackRequest, pb.RollBackStackResponse, OPERATORS)
    list_releases = ServerStream(
        pb.ListReleasesRequest, pb.ListReleasesResponse, READERS, ServedBy.UP_TO_DATE
    )
    list_tasks = ServerStream(pb.ListTasksRequest, pb.ListTasksResponse, STACK_READERS, ServedBy.UP_TO_DATE)
    create_network = Unary(pb.CreateNetworkRequest, pb.CreateNetworkResponse, OPERATORS)
    list_networks = ServerStream(
        pb.ListNetworksRequest, pb.ListNetworksResponse, STACK_READERS, ServedBy.UP_TO_DATE
    )
    get_network = ServerStream(
        pb.GetNetworkRequest, pb.GetNetworkResponse, STACK_READERS, ServedBy.UP_TO_DATE
    )
    remove_network = Unary(pb.RemoveNetworkRequest, pb.RemoveNetworkResponse, OPERATORS)
    inspect_network = ServerStream(pb.InspectNetworkRequest, pb.InspectNetworkResponse, STACK_READERS)
    create_file = Unary(pb.CreateFileRequest, pb.CreateFileResponse, OPERATORS)
    list_files = ServerStream(pb.ListFilesRequest, pb.ListFilesResponse, STACK_READERS, ServedBy.UP_TO_DATE)
    get_file = Unary(pb.GetFileRequest, pb.GetFileResponse, STACK_READERS, ServedBy.UP_TO_DATE)
    update_file = Unary(pb.UpdateFileRequest, pb.UpdateFileResponse, OPERATORS)
    remove_file = Unary(pb.RemoveFileRequest, pb.RemoveFileResponse, OPERATORS)
    watch_changes = ServerStream(
        pb.WatchChangesRequest, pb.WatchChangesResponse, READERS, ServedBy.UP_TO_DATE
    )
    audit_cluster = ServerStream(pb.AuditClusterRequest, pb.AuditClusterResponse, READERS)
