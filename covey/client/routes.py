"""Lists the routes of a cluster, each with its service and the tasks that get its requests."""

from collections.abc import Iterable, Mapping
from types import MappingProxyType

from covey.model.objects import Maintenance, Part
from covey.model.route_certificates import CertificateStatus, status_text
from covey.model.routing.routes import option_texts, route_settings, route_url
from covey.model.specs import RouteSettings
from covey.model.states import EndpointState
from covey.v1 import control_pb2 as pb
from covey.v1 import objects_pb2
from covey.wire.codec import to_message
from covey.wire.services import ControlService

from .cluster import ClusterClient
from .route_certificates import RouteCertificates
from .views import ServiceDetail


class RouteDetail(Part, frozen=True):
    """A route. `healthy` tasks get its requests, canaries among them; its service should have `desired` tasks.

    `options` are as `--route` takes them. With a `redirect_host`, no task gets its requests.
    """

    host: str = ""
    path: str = ""
    url: str = ""
    plain_http: bool = False
    service: str = ""
    service_id: str = ""
    target_port: int = 0
    healthy: int = 0
    desired: int = 0
    certificate: CertificateStatus | None = None
    redirect_host: str = ""
    options: tuple[str, ...] = ()
    in_maintenance: bool = False

    def certificate_text(self, now_ns: int) -> str:
        """Say where its certificate is from and when it ends, or what is wrong with it."""
        return "none (plain HTTP)" if self.plain_http else status_text(self.certificate, now_ns)


def route_details(
    services: Iterable[ServiceDetail],
    settings: RouteSettings,
    healthy: Mapping[str, int],
    certificates: Mapping[str, CertificateStatus] = MappingProxyType({}),
) -> list[RouteDetail]:
    """List the routes of services by host and path. `healthy` has the numbers of tasks by service id."""
    found = (
        RouteDetail(
            host=route.host,
            path=route.path,
            url=route_url(route, settings),
            plain_http=route.plain_http,
            service=each.service.name,
            service_id=each.service.id,
            target_port=route.target_port,
            healthy=healthy.get(each.service.id, 0),
            desired=each.desired,
            certificate=None if route.plain_http else certificates.get(route.host),
            redirect_host=route.redirect_host,
            options=tuple(option_texts(route)),
            in_maintenance=each.service.maintenance is not None,
        )
        for each in services
        if not each.service.pending_delete
        for route in each.stable.spec.endpoint.routes
    )
    return sorted(found, key=lambda each: (each.host, each.path))


async def list_routes(cluster: ClusterClient) -> list[RouteDetail]:
    """Return all routes. Their healthy tasks are those that the nodes' proxies are told of."""
    services = [each for each in await cluster.services() if each.stable.spec.endpoint.routes]
    if not services:
        return []
    healthy = dict[str, int]()
    for network in await cluster.networks():
        if network.spec.ingress and not network.pending_delete:
            for row in (await cluster.inspect_network(network.id)).services:
                healthy[row.service_id] = sum(each.state is EndpointState.ACTIVE for each in row.backends)
    certificates = await RouteCertificates(cluster.channel).statuses()
    return route_details(services, route_settings([await cluster.cluster()]), healthy, certificates)


async def set_maintenance(
    cluster: ClusterClient, service_id: str, maintenance: Maintenance | None
) -> list[str]:
    """Begin or replace the maintenance of a service's routes, or with None end it. Returns warnings."""
    asked = None if maintenance is None else to_message(maintenance, objects_pb2.Maintenance)
    request = pb.SetMaintenanceRequest(service_id=service_id, maintenance=asked)
    return list((await cluster.channel.call(ControlService.set_maintenance, request)).warnings)
