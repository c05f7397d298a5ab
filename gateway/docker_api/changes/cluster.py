"""Updates and removes nodes, changes the settings of the cluster, and replaces its join tokens and its unlock key."""

# shell: asks the manager for changes of nodes and of the cluster

from covey.docker_json import DockerSwarmSpec
from covey.docker_json.nodes import DockerNodeSpec
from covey.docker_json.parse.swarm import cluster_spec, updated_node_spec
from covey.errors import Conflict
from covey.model.states import NodeRole

from .request import ChangeRequest, DockerAnswer, Routes

_TOKENS = {"rotateWorkerToken": NodeRole.WORKER, "rotateManagerToken": NodeRole.MANAGER}


async def _update_node(request: ChangeRequest, wanted: str) -> DockerAnswer:
    version, node = request.version("node"), request.read.find_node(wanted)
    await request.cluster.update_node(
        node.id, version, updated_node_spec(node, request.decode(DockerNodeSpec))
    )
    return DockerAnswer()


async def _remove_node(request: ChangeRequest, wanted: str) -> DockerAnswer:
    await request.cluster.remove_node(request.read.find_node(wanted).id, request.read.wants("force"))
    return DockerAnswer()


async def _update_cluster(request: ChangeRequest, _: str) -> DockerAnswer:
    present, version = request.read.cluster, request.version("swarm")
    if version != present.meta.version:
        raise Conflict("the cluster's settings changed since they were read; repeat the command")
    wanted = request.decode(DockerSwarmSpec)
    spec, ca = cluster_spec(wanted, present.spec), wanted.CAConfig
    if ca.SigningCACert or ca.SigningCAKey or ca.ForceRotate not in (0, present.root_rotation.force_rotate):
        await request.cluster.rotate_root(
            ca.SigningCACert, ca.SigningCAKey, version=version, spec=spec, force_rotate=ca.ForceRotate
        )
    else:
        await request.cluster.update_cluster(version, spec)
    for option, role in _TOKENS.items():
        if request.read.wants(option):
            await request.cluster.join_token(role, rotate=True)
    if request.read.wants("rotateManagerUnlockKey") and spec.autolock:
        await request.cluster.unlock_key(rotate=True)
    return DockerAnswer()


ROUTES: Routes = (
    ("POST", "/nodes/([^/]+)/update", _update_node),
    ("DELETE", "/nodes/([^/]+)", _remove_node),
    ("POST", "/swarm/update", _update_cluster),
)
