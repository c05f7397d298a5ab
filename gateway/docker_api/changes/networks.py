"""Creates and removes networks."""

# shell: asks the manager for changes of networks

from collections.abc import Sequence

from covey import limits
from covey.client.cluster import ClusterClient
from covey.docker_json.parse.networks import DockerNetworkCreate, network_spec
from covey.errors import AlreadyExists, FailedPrecondition, NotFound, PermissionDenied
from covey.io.waiting import Poll
from covey.model.containers.compose_client import project_of
from covey.model.networks import predefined
from covey.model.objects import Network
from covey.model.specs import NetworkSpec
from covey.parse.amounts import since_ns

from ..compose_guard import check_network, check_project, is_compose
from ..docker_request import DockerRequest
from ..filters import may_prune
from .request import ChangeRequest, DockerAnswer, Routes

GATEWAY_RETRY_S = 0.2  # between attempts


async def _create(request: ChangeRequest, _: str) -> DockerAnswer:
    wanted = request.decode(DockerNetworkCreate)
    if project := project_of(wanted.Labels):
        check_project(request.read.tables, project)
    spec = network_spec(wanted)
    if predefined.find(spec.name):
        raise AlreadyExists(f"network with name {spec.name} already exists, on every node; use another name")
    return DockerAnswer(201, {"Id": await _create_after_removal(request.cluster, spec), "Warning": ""})


async def _create_after_removal(cluster: ClusterClient, spec: NetworkSpec) -> str:
    """Create a network. If one of that name is being removed, wait until its last tasks have ended.

    `docker stack deploy` right after `docker stack rm` needs this: to the `docker` command, the network is gone.
    """
    poll = Poll(GATEWAY_RETRY_S, limits.gateway_network_removal_s)
    while True:
        try:
            return await cluster.create_network(spec)
        except AlreadyExists as error:
            exists = any(
                not each.pending_delete and each.spec.name.casefold() == spec.name.casefold()
                for each in await cluster.networks()
            )
            if exists:  # programs look for Docker's words
                raise AlreadyExists(
                    f"network with name {spec.name} already exists (names ignore case); use another name"
                ) from error
            if not await poll.again():
                raise


async def _remove(request: ChangeRequest, wanted: str) -> DockerAnswer:
    network = request.read.find_network(wanted)
    if network.id in predefined.NAMES:
        raise PermissionDenied(f"{network.id} is a pre-defined network and cannot be removed")
    if is_compose(request.headers):
        check_network(network.spec.name, network.spec.labels)
    await request.cluster.remove_network(network.id)
    return DockerAnswer(204)


async def _prune(request: ChangeRequest, _: str) -> DockerAnswer:
    """Remove the networks that nothing uses. One that a service begins to use in this moment stays."""
    removed = list[str]()
    for network in _unused(request.read):
        try:
            await request.cluster.remove_network(network.id)
        except (FailedPrecondition, NotFound):
            continue
        removed.append(network.spec.name)
    return DockerAnswer(200, {"NetworksDeleted": removed or None})


def _unused(read: DockerRequest) -> Sequence[Network]:
    """List the networks that nothing uses and that the filters let through."""
    filters, used = read.filters("label", "label!", "until"), read.used_networks
    created_before_ns = min((since_ns(text, read.now_ns) for text in filters.get("until", ())), default=None)
    return [
        network
        for network in read.present_networks.values()
        if network.id not in used
        and may_prune(filters, network.spec.labels)
        and (created_before_ns is None or network.meta.created_at_ns < created_before_ns)
    ]


ROUTES: Routes = (
    ("POST", "/networks/create", _create),
    ("POST", "/networks/prune", _prune),
    ("DELETE", "/networks/([^/]+)", _remove),
)
