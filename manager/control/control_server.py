"""Serves the control API's requests about the cluster, its nodes and tasks."""

# shell: serves the requests about nodes, tasks and the cluster

import asyncio
import logging
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from random import Random

from covey.client.views import NodePlan
from covey.errors import InvalidArgument, Unavailable
from covey.feature_level import needed_by_managers
from covey.model.names import listed
from covey.model.objects import Node, NodeReboot, Task
from covey.model.specs import ClusterSpec, NodeSpec
from covey.model.states import NodeRole
from covey.model.volume_moves import PlannedMove
from covey.v1 import control_pb2 as pb
from covey.v1 import objects_pb2
from covey.validation import validate
from covey.version_gate import require
from covey.wire.codec import from_message, to_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService
from manager.control import clusters, nodes, rebalancing
from manager.control.dryrun.confirmations import check_confirmed
from manager.control.dryrun.node_plan import after_moves, plan_node_update
from manager.control.networks.network_server import GetAppliedVersions, NetworkServer
from manager.control.paging import split_pages
from manager.control.services.details import task_message
from manager.control.services.service_server import ServiceServer
from manager.control.services.spec_checker import FindImageVolumes, ResolveImage, SpecChecker
from manager.control.stacks.stack_server import StackServer
from manager.control.volumes.volume_server import VolumeServer
from manager.data_check.check import check_change, judge
from manager.group.roles.raft_group import RaftGroup, group_state
from manager.store.draft import Draft
from manager.store.io.store_copy_worker import StoreCopyWorker
from manager.store.lookup import find_cluster, find_node, name_of_node
from manager.store.store import Store
from manager.store.view import BY_NODE, BY_SERVICE
from manager.volumes.upgrade import as_locations

from .visible import visible
from .volume_listing import VolumeListing

log = logging.getLogger(__name__)

GetJoinToken = Callable[[NodeRole, bool], Awaitable[str]]


class ControlServer:
    """Serves `covey.v1.Control`.

    `resolve_image` asks a registry for a digest. `join_token` returns a join token, and can replace it first. `group` is
    the Raft group, which says whether a manager can be demoted; None if the state is in etcd. `node_id` is this
    manager's, for services' histories. `applied_versions` says which nodes have which version of a network's table.
    `image_volumes` says which volumes an image declares.
    """

    def __init__(
        self,
        store: Store,
        rng: Random,
        resolve_image: ResolveImage,
        join_token: GetJoinToken,
        group: RaftGroup | None = None,
        node_id: str = "",
        applied_versions: GetAppliedVersions = lambda _: None,
        image_volumes: FindImageVolumes | None = None,
    ) -> None:
        self._store = store
        self._rng = rng
        self._services = ServiceServer(store, rng, resolve_image, node_id, image_volumes)
        specs = SpecChecker(store, resolve_image)
        self._stacks = StackServer(store, rng, specs, node_id, image_volumes)
        self._networks = NetworkServer(store, rng, applied_versions)
        self._volumes = VolumeServer(store, rng)
        self._copy_worker = StoreCopyWorker(store)
        self._join_token = join_token
        self._group = group

    def bindings(self) -> list[BoundMethod]:
        """List the methods this serves."""
        return [
            *self._services.bindings(),
            *self._stacks.bindings(),
            *self._networks.bindings(),
            *self._volumes.bindings(),
            *VolumeListing(self._store).bindings(),
            bind(ControlService.get_cluster, self._get_cluster),
            bind(ControlService.update_cluster, self._update_cluster),
            bind(ControlService.accept_loss, self._accept_loss),
            bind(ControlService.resume_cluster, self._resume_cluster),
            bind(ControlService.rebalance, self._rebalance),
            bind(ControlService.get_join_token, self._get_join_token),
            bind(ControlService.list_nodes, self._list_nodes),
            bind(ControlService.get_node, self._get_node),
            bind(ControlService.update_node, self._update_node),
            bind(ControlService.plan_node_update, self._plan_node_update),
            bind(ControlService.remove_node, self._remove_node),
            bind(ControlService.list_tasks, self._list_tasks),
        ]

    async def _get_cluster(self, request: pb.GetClusterRequest, caller: Caller) -> pb.GetClusterResponse:
        cluster = find_cluster(self._store)
        if cluster is None:
            raise Unavailable("the cluster is still being created; try again in a moment")
        leader = self._store.leader_status
        return pb.GetClusterResponse(
            cluster=objects_pb2.Cluster(id=cluster.id) if request.brief else visible(cluster).cluster,
            position=f"{cluster.id} {cluster.epoch} {self._store.index} {leader.term} {leader.leader}",
        )

    async def _update_cluster(
        self, request: pb.UpdateClusterRequest, caller: Caller
    ) -> pb.UpdateClusterResponse:
        spec = from_message(request.spec, ClusterSpec)
        require(self._store, needed_by_managers(spec))
        await self._store.update(lambda draft: clusters.update_cluster(draft, request.version, spec))
        return pb.UpdateClusterResponse()

    async def _accept_loss(self, request: pb.AcceptLossRequest, caller: Caller) -> pb.AcceptLossResponse:
        names = await self._store.update(lambda draft: clusters.accept_loss(draft, time.time_ns()))
        return pb.AcceptLossResponse(nodes=names)

    async def _resume_cluster(
        self, request: pb.ResumeClusterRequest, caller: Caller
    ) -> pb.ResumeClusterResponse:
        return pb.ResumeClusterResponse(resumed=await self._store.update(clusters.resume))

    async def _rebalance(self, request: pb.RebalanceRequest, caller: Caller) -> pb.RebalanceResponse:
        if request.plan:
            rng, now_ns = Random(self._rng.getrandbits(64)), time.time_ns()  # noqa: S311  of ids that nobody keeps
            run = await self._copy_worker.run(
                lambda tables, is_cancelled: rebalancing.plan_rebalance(tables, rng, now_ns, is_cancelled)
            )
        else:
            run = await self._store.update(rebalancing.request_rebalance)
        return pb.RebalanceResponse(run=to_message(run, objects_pb2.RebalanceRun))

    async def _get_join_token(
        self, request: pb.GetJoinTokenRequest, caller: Caller
    ) -> pb.GetJoinTokenResponse:
        try:
            role = NodeRole(request.role)
        except ValueError:
            raise InvalidArgument(f"role {request.role} is unknown; use worker or manager") from None
        token = await self._join_token(role, request.rotate)
        return pb.GetJoinTokenResponse(token=token)

    # --- nodes ---

    async def _list_nodes(
        self, request: pb.ListNodesRequest, caller: Caller
    ) -> AsyncIterator[pb.ListNodesResponse]:
        for page in split_pages(list(self._store.all(Node))):
            yield pb.ListNodesResponse(nodes=[to_message(node, objects_pb2.Node) for node in page])
            await asyncio.sleep(0)  # there may be thousands, and heartbeats must not wait

    async def _get_node(self, request: pb.GetNodeRequest, caller: Caller) -> pb.GetNodeResponse:
        return pb.GetNodeResponse(node=to_message(find_node(self._store, request.node), objects_pb2.Node))

    def _node_change(self, request: pb.UpdateNodeRequest) -> Callable[[Draft], Node]:
        """Check a request, and return the change that it asks for."""
        spec = from_message(request.spec, NodeSpec)
        validate.check_node(spec)
        require(self._store, needed_by_managers(spec))
        group = group_state(self._group) if self._group is not None else None
        reboot = from_message(request.reboot, NodeReboot) if request.HasField("reboot") else None
        return lambda draft: nodes.update_node(
            draft,
            request.node_id,
            request.version,
            spec,
            group,
            reboot=reboot,
            ends_reboot=request.ends_reboot,
        )

    async def _plan_node_update(
        self, request: pb.PlanNodeUpdateRequest, caller: Caller
    ) -> pb.PlanNodeUpdateResponse:
        moves = [from_message(each, PlannedMove) for each in request.moves]
        change = after_moves(moves, self._node_change(request.update))
        rng, now_ns = Random(self._rng.getrandbits(64)), time.time_ns()  # noqa: S311  of ids that nobody keeps
        change(draft := Draft(self._store))
        risks, code = judge(draft, accepted=caller.accepts_risk, code=caller.risk_code, plan=True)
        plan = await self._copy_worker.run(
            lambda tables, is_cancelled: plan_node_update(tables, change, rng, now_ns, is_cancelled)
        )
        plan.warnings.extend(risks)
        plan.risk_code = code
        return plan

    async def _update_node(self, request: pb.UpdateNodeRequest, caller: Caller) -> pb.UpdateNodeResponse:
        await check_confirmed(
            caller, self._plan_node_update, pb.PlanNodeUpdateRequest(update=request), NodePlan
        )
        change = self._node_change(request)

        def write(draft: Draft) -> tuple[Node, list[str]]:
            if request.HasField("reboot"):
                nodes.check_one_reboot(draft, request.node_id)
            return change(draft), check_change(draft, accepted=caller.accepts_risk, code=caller.risk_code)

        node, risks = await self._store.update(write)
        return pb.UpdateNodeResponse(node=to_message(node, objects_pb2.Node), warnings=risks, risks=risks)

    async def _remove_node(self, request: pb.RemoveNodeRequest, caller: Caller) -> pb.RemoveNodeResponse:
        name = name_of_node(self._store, request.node_id)
        volumes, risks = await self._store.update(
            lambda draft: (
                as_locations(draft.base, nodes.remove_node(draft, request.node_id, request.force)),
                check_change(draft, accepted=caller.accepts_risk, code=caller.risk_code),
            )
        )
        if volumes:
            log.warning(
                "node %s was removed with the volumes %s", name, listed([each.name for each in volumes])
            )
        return pb.RemoveNodeResponse(
            volumes=[to_message(each, objects_pb2.VolumeLocation) for each in volumes],
            warnings=risks,
            risks=risks,
        )

    # --- tasks ---

    def _find_tasks(self, request: pb.ListTasksRequest) -> Sequence[Task]:
        if request.service_id:
            tasks = self._store.find(Task, BY_SERVICE, request.service_id)
            return [task for task in tasks if request.node_id in ("", task.node_id)]
        if request.node_id:
            return self._store.find(Task, BY_NODE, request.node_id)
        return list(self._store.all(Task))

    async def _list_tasks(
        self, request: pb.ListTasksRequest, caller: Caller
    ) -> AsyncIterator[pb.ListTasksResponse]:
        for page in split_pages(await self._store.read(lambda: self._find_tasks(request))):
            yield pb.ListTasksResponse(tasks=[task_message(self._store, task) for task in page])
            await asyncio.sleep(0)  # there may be thousands, and heartbeats must not wait
