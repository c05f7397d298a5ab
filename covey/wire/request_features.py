"""Which feature level a request needs. A manager below it would drop the fields that it does not know."""

from collections.abc import Iterator, Mapping

from google.protobuf.message import Message

from covey.feature_level import (
    ADDRESS_RECORDS,
    CLIENT_CERTIFICATES,
    CLUSTER_IMAGES,
    CREATED_STOPPED,
    DNS_CHALLENGES,
    ENCRYPTION_SWITCH,
    FILES,
    FOLLOW_UPS,
    KNOWN_COPIES,
    NODE_RECOVERY,
    PIPELINES,
    REBOOTS,
    REGISTRY_LOGINS,
    RELEASES,
    RESTORE_INTO,
    REWINDS,
    ROOT_ROTATION,
    ROUTE_CERTIFICATES,
    SINGLE_CONTAINERS,
    STACK_ROLLBACKS,
    STACKS,
    STANDBY_MOVES,
    STANDBYS,
    STORED_SWITCHES,
    VIEWERS,
    VOLUME_LOCATIONS,
    Feature,
    needed_by_managers,
    newest,
)
from covey.model.specs import ClusterSpec, NetworkSpec, NodeSpec, ServiceSpec, StoredFileSpec
from covey.v1 import (
    address_records_pb2,
    backups_pb2,
    cluster_images_pb2,
    encryption_pb2,
    route_certificates_pb2,
)
from covey.v1 import control_pb2 as pb

from .codec import from_message

_FEATURES_OF_REQUESTS: Mapping[type[Message], Feature] = {
    pb.CreateFileRequest: FILES,
    pb.UpdateFileRequest: FILES,
    pb.IssueClientCertificateRequest: CLIENT_CERTIFICATES,
    pb.IssueViewerCertificateRequest: VIEWERS,
    pb.IssuePipelineCertificateRequest: PIPELINES,
    pb.LogInToRegistryRequest: REGISTRY_LOGINS,
    pb.RotateRootRequest: ROOT_ROTATION,
    pb.DeployStackRequest: STACKS,
    pb.RollBackStackRequest: STACK_ROLLBACKS,
    pb.ListReleasesRequest: RELEASES,
    pb.ListStandbysRequest: STANDBYS,
    pb.ListKnownCopiesRequest: KNOWN_COPIES,
    pb.MoveStandbysRequest: STANDBY_MOVES,
    pb.ChangeOneOffRequest: SINGLE_CONTAINERS,
    pb.StartServiceEmptyRequest: VOLUME_LOCATIONS,
    address_records_pb2.EnableDnsRecordsRequest: ADDRESS_RECORDS,
    backups_pb2.PlanRecoveryRequest: NODE_RECOVERY,
    backups_pb2.RequestSwitchesRequest: STORED_SWITCHES,
    pb.SpareDependentsRequest: REWINDS,
    cluster_images_pb2.BeginImageLoadRequest: CLUSTER_IMAGES,
    cluster_images_pb2.TagImageRequest: CLUSTER_IMAGES,
    cluster_images_pb2.UntagImageRequest: CLUSTER_IMAGES,
    encryption_pb2.SetEncryptionRequest: ENCRYPTION_SWITCH,
    route_certificates_pb2.CreateRouteRootRequest: ROUTE_CERTIFICATES,
    route_certificates_pb2.EnableAcmeRequest: ROUTE_CERTIFICATES,
    route_certificates_pb2.DisableAcmeRequest: ROUTE_CERTIFICATES,
    route_certificates_pb2.RenewRouteCertificateRequest: ROUTE_CERTIFICATES,
}
_SPECS = {kind.__name__: kind for kind in (ClusterSpec, NetworkSpec, NodeSpec, ServiceSpec, StoredFileSpec)}


def needed_by_request(request: Message) -> Feature:
    """Return the newest feature that a request asks for."""
    return newest(_features_in(request))


def _features_in(message: Message) -> Iterator[Feature]:
    """Yield what a request needs itself, and what each spec in it needs."""
    if type(message) in _FEATURES_OF_REQUESTS:
        yield _FEATURES_OF_REQUESTS[type(message)]
    if isinstance(message, pb.CreateServiceRequest) and message.stopped:
        yield CREATED_STOPPED
    if isinstance(message, pb.UpdateNodeRequest) and message.HasField("reboot"):
        yield REBOOTS
    if isinstance(message, pb.RollBackStackRequest) and (message.to or message.last_release):
        yield RELEASES
    if isinstance(message, pb.DeployStackRequest) and message.rolls_back:
        yield FOLLOW_UPS
    if isinstance(message, backups_pb2.RestoreBackupsRequest) and message.into:
        yield RESTORE_INTO
    if isinstance(message, route_certificates_pb2.EnableAcmeRequest) and message.dns_secret:
        yield DNS_CHALLENGES
    if (kind := _SPECS.get(message.DESCRIPTOR.name)) is not None:
        yield needed_by_managers(from_message(message, kind))
        return
    for field, value in message.ListFields():
        for part in value if field.is_repeated and field.message_type else (value,):
            if isinstance(part, Message):
                yield from _features_in(part)
