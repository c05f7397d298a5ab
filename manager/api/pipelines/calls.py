"""Checks the requests of a pipeline, and leaves in the responses what concerns its stack. What is not listed fails."""

from collections.abc import Callable
from contextlib import suppress
from random import Random
from typing import Any

from google.protobuf.field_mask_pb2 import FieldMask
from google.protobuf.message import Message

from covey.errors import Bug, InvalidArgument, NotFound, PermissionDenied
from covey.model.objects import ClusterImage, Network, Service, StoredFile
from covey.model.stacks import stack_of
from covey.model.states import FileKind
from covey.model.updates.stable_revision import current_revision, stable_revision
from covey.v1 import cluster_images_pb2 as images
from covey.v1 import control_pb2 as pb
from covey.v1 import logs_pb2, node_calls_pb2, route_certificates_pb2
from covey.wire.codec import from_message
from manager.control.services import changes
from manager.images.catalog import find_listed
from manager.store.draft import Draft
from manager.store.lookup import find_file, find_network, find_node

from .stack_scope import StackScope, differ_only_in_image, only_operators

# What commands need to name the nodes of tasks, to choose a platform, and to show routes.
_OF_CLUSTER = FieldMask(paths=("id", "feature_level", "spec.routes"))
_OF_NODES = FieldMask(
    paths=("id", "description.hostname", "description.platform", "description.feature_level")
)
_ABOUT_ALL = (
    pb.ListTasksRequest,
    pb.GetClusterRequest,
    pb.ListNodesRequest,
    pb.ListServicesRequest,
    pb.ListNetworksRequest,
    pb.ListFilesRequest,
    route_certificates_pb2.ListRouteCertificatesRequest,
)
_AS_THEY_ARE = (
    *(
        pb.UpdateServiceImageResponse,
        pb.RollBackServiceResponse,
        pb.PromoteServiceResponse,
        pb.GetFileResponse,
    ),
    *(
        pb.ExplainScalingResponse,
        pb.ListRevisionsResponse,
        logs_pb2.ReadLogsResponse,
        node_calls_pb2.NodeCallResponse,
    ),
    *(images.BeginImageLoadResponse, images.TagImageResponse, images.ReadImageBlobResponse),
)


def check_request(scope: StackScope, request: Message) -> None:
    """Refuse a request that goes beyond the stack. Names are replaced by ids, so that the handler means the same."""
    match request:
        case pb.UpdateServiceImageRequest():
            scope.require_changeable(request.service_id, request.version)
            if request.image:
                scope.require_usable(request.image)
        case pb.PromoteServiceRequest():
            request.version = request.version or scope.require(request.service_id).meta.version
            scope.require_changeable(request.service_id, request.version)
        case pb.RollBackServiceRequest():
            _check_rollback(scope, scope.require_changeable(request.service_id, request.version), request)
        case pb.GetServiceRequest():
            scope.require(request.service)
        case pb.ExplainServiceRequest():
            scope.require(request.target)
        case pb.ExplainScalingRequest() | pb.ListRevisionsRequest() | pb.WatchServiceRequest():
            scope.require(request.service_id)
        case logs_pb2.ReadLogsRequest():
            for id in filter(None, (request.task_id, request.service_id)):
                scope.require(id)
        case pb.GetNetworkRequest() | pb.InspectNetworkRequest():
            request.network = _own(
                scope, "network", request.network, lambda text: find_network(scope.view, text).id
            )
        case pb.GetFileRequest():
            request.file = _own(
                scope, "config", request.file, lambda text: find_file(scope.view, FileKind.CONFIG, text).id
            )
        case node_calls_pb2.NodeCallRequest():
            for id in request.read_usage.task_ids:
                scope.require(id)
        case _ if not isinstance(request, _ABOUT_ALL):
            _check_about_images(scope, request)
        case _:
            pass


def affected_services(scope: StackScope, request: Message) -> list[Service]:
    """List the services whose image a request chooses: now, or by its name for their next deploy."""
    match request:
        case pb.UpdateServiceImageRequest() | pb.RollBackServiceRequest() | pb.PromoteServiceRequest():
            return [scope.require(request.service_id)]
        case images.FinishImageLoadRequest():
            return scope.users_of(request.names)
        case images.TagImageRequest():
            return scope.users_of([request.name])
        case _:
            return []


def _check_about_images(scope: StackScope, request: Message) -> None:
    def own(text: str) -> str:
        return _own(scope, "image", text, lambda text: find_listed(scope.view, text)[0].id)

    match request:
        case images.ListClusterImagesRequest():
            request.image = request.image and own(request.image)
            request.ids_only = request.brief = False  # only single, whole images are filtered by their owner
            del request.tags[:], request.keys[:]  # a match would reveal the names that others have given
        case images.ReadImageBlobRequest():
            request.image_digest = own(request.image_digest)
        case images.BeginImageLoadRequest():
            request.node_id = request.node_id and find_node(scope.view, request.node_id).id
        case images.FinishImageLoadRequest():
            if not request.names:
                raise PermissionDenied(
                    f"a pipeline cannot load an image without a name; add --tag {scope.stack.lower()}/NAME"
                )
            for name in request.names:
                scope.require_loadable(name)
        case images.TagImageRequest():
            request.image = own(request.image)
            scope.require_loadable(request.name)
        case _:
            raise Bug(f"nothing confines {type(request).__name__} to a stack")


def _check_rollback(scope: StackScope, service: Service, request: pb.RollBackServiceRequest) -> None:
    """Make the rollback on a draft that is dropped, and look at what it would change."""
    if request.with_replicas:
        raise only_operators("this rollback changes more than the image of one service")
    draft, rng = Draft(scope.view), Random(0)  # noqa: S311  for ids that are never stored
    to = changes.roll_back_service(draft, service.id, request.version, request.revision, rng, now_ns=0)
    after = current_revision(draft, changes.get_service(draft, service.id))
    if not differ_only_in_image(after.spec, stable_revision(scope.view, service).spec):
        raise only_operators(f"revision {to.number} of {service.name} differs in more than its image")


def _own(scope: StackScope, noun: str, text: str, find_id: Callable[[str], str]) -> str:
    with suppress(NotFound, InvalidArgument):
        if _concerns(scope, id := find_id(text)):
            return id
    raise scope.lacks(noun, text)


def _concerns(scope: StackScope, id: str) -> bool:
    """Tell whether the stack has made or uses the network, config or image with an id."""
    if network := scope.view.get(Network, id):
        used = (each.target for spec in scope.specs for each in spec.task.networks)
        return network.spec.ingress or stack_of(network.spec.labels) == scope.stack or id in used
    if file := scope.view.get(StoredFile, id):
        return stack_of(file.spec.labels) == scope.stack
    return scope.has_image(id)


def narrowed(scope: StackScope, response: Message) -> Message | None:
    """Return what a pipeline gets of a response; None for an item of a stream that is left out."""
    if isinstance(response, _AS_THEY_ARE):
        return response
    shown = type(response)()
    shown.CopyFrom(response)
    match shown:
        case pb.GetServiceResponse() | pb.WatchServiceResponse():
            _require_unless_gone(scope, shown.detail.service.id)
        case pb.ExplainServiceResponse():
            scope.require(shown.service_id)
        case pb.GetClusterResponse():
            _mask(shown.cluster, _OF_CLUSTER)
        case pb.ListNodesResponse():
            for node in shown.nodes:
                _mask(node, _OF_NODES)
        case pb.ListServicesResponse():
            _keep(shown.services, lambda each: scope.has(each.service.id))
        case pb.ListTasksResponse():
            _keep(shown.tasks, lambda each: scope.has(each.service_id))
        case pb.ListNetworksResponse():
            _keep(shown.networks, lambda each: _concerns(scope, each.id))
        case pb.GetNetworkResponse():
            _keep(shown.endpoints, lambda each: scope.has(each.service_id))
        case pb.InspectNetworkResponse():
            _mask(shown, FieldMask(paths=("version", "services")))
            _keep(shown.services, lambda each: scope.has(each.service_id))
        case pb.ListFilesResponse():
            _keep(shown.files, lambda each: _concerns(scope, each.id))
        case route_certificates_pb2.ListRouteCertificatesResponse():
            hosts = {route.host for spec in scope.specs for route in spec.endpoint.routes}
            _keep(shown.statuses, lambda each: each.host in hosts)
        case images.ListClusterImagesResponse() if not scope.has_image(shown.image.image.id):
            return None
        case images.ListClusterImagesResponse() | images.FinishImageLoadResponse():
            _keep(
                shown.image.image.names,
                scope.shown_names(from_message(shown.image.image, ClusterImage)).__contains__,
            )
            if shown.image.image.repo_digests:  # they may name repositories of others
                del shown.image.image.repo_digests[:]
            _keep(shown.image.services, {spec.name for spec in scope.specs}.__contains__)
        case _:
            raise Bug(f"nothing confines {type(response).__name__} to a stack")
    return shown


def check_stream(scope: StackScope, request: Message) -> None:
    """End the logs of a service that has left the stack since they began."""
    if isinstance(request, logs_pb2.ReadLogsRequest):
        _require_unless_gone(scope, request.service_id)


def _require_unless_gone(scope: StackScope, service_id: str) -> None:
    if scope.view.get(Service, service_id) is not None:
        scope.require(service_id)


def _mask(message: Message, mask: FieldMask) -> None:
    kept = type(message)()
    mask.MergeMessage(message, kept)
    message.CopyFrom(kept)


def _keep(items: Any, is_kept: Callable[[Any], bool]) -> None:
    for index in reversed(range(len(items))):
        if not is_kept(items[index]):
            del items[index]
