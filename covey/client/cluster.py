"""Calls a manager: the control API and logs."""

from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping, Sequence
from contextlib import aclosing, asynccontextmanager, suppress
from typing import TYPE_CHECKING

from covey import limits
from covey.errors import Unsupported
from covey.feature_level import FEATURE_LEVEL
from covey.model.diagnosis.audit import AuditReport
from covey.model.diagnosis.host_files import HostFile
from covey.model.objects import (
    Binding,
    Cluster,
    ClusterVersion,
    Network,
    Node,
    Release,
    Revision,
    StoredFile,
    Task,
    Volume,
    VolumeLocation,
)
from covey.model.specs import ClusterSpec, NetworkSpec, NodeSpec, RegistryAuth, ServiceSpec, StoredFileSpec
from covey.model.stacks import StackMaker, StackSpecs
from covey.model.standbys import StandbyStatus
from covey.model.states import ClientRole, FileKind, NodeRole
from covey.model.volume_moves import PlannedMove
from covey.v1 import control_pb2 as pb
from covey.v1 import dispatcher_pb2, logs_pb2, objects_pb2, specs_pb2, types_pb2
from covey.wire.accepted_risks import take_accepted_risks
from covey.wire.codec import from_message, to_message
from covey.wire.metadata import Metadata, operator_metadata, risk_metadata, stale_reads, user_metadata
from covey.wire.method import RequestT, ResponseT, ServerStream, Unary
from covey.wire.services import ControlService

from .host import Host
from .log_stream import log_responses
from .manager_connection import open_manager
from .older_managers import require_known_options
from .pages import joined
from .retry import change_once, retry_unavailable
from .views import (
    AuditedNode,
    ClusterAudit,
    ClusterDescription,
    ClusterStatus,
    Explanation,
    LogLine,
    LogOptions,
    NetworkDetail,
    NetworkTruth,
    Plan,
    Progress,
    ResolveImages,
    ServiceDetail,
    StackDeployment,
    StackRollback,
    StateChange,
    StoredKind,
)

if TYPE_CHECKING:
    from covey.derived.known_copies import KnownCopy
    from covey.wire.channel import Channel


class ClusterClient:
    """Typed calls to one manager. Lists are returned whole; streams are async iterators."""

    def __init__(self, channel: "Channel") -> None:
        self._channel = channel

    @property
    def channel(self) -> "Channel":
        """The connection, for the clients of other modules."""
        return self._channel

    async def _read(self, method: Unary[RequestT, ResponseT], request: RequestT) -> ResponseT:
        return await retry_unavailable(lambda: self._channel.call(method, request))

    async def _change(self, method: Unary[RequestT, ResponseT], request: RequestT) -> ResponseT:
        await require_known_options(self._channel, request)
        take_accepted_risks(response := await change_once(lambda: self._channel.call(method, request)))
        return response

    async def _pages(self, method: ServerStream[RequestT, ResponseT], request: RequestT) -> list[ResponseT]:
        async def read() -> list[ResponseT]:
            async with aclosing(self._channel.stream(method, request)) as pages:
                return [page async for page in pages]

        return await retry_unavailable(read)

    async def cluster(self) -> Cluster:
        """Return the cluster, without keys and secrets."""
        answer = await self._read(ControlService.get_cluster, pb.GetClusterRequest())
        return from_message(answer.cluster, Cluster)

    async def update_cluster(self, version: int, spec: ClusterSpec) -> None:
        """Replace the cluster's settings; raises Conflict if they changed since `version`."""
        request = pb.UpdateClusterRequest(version=version, spec=to_message(spec, specs_pb2.ClusterSpec))
        await self._change(ControlService.update_cluster, request)

    async def accept_loss(self) -> tuple[str, ...]:
        """Have the nodes that have seen lost changes follow the managers again; returns their names."""
        return tuple((await self._change(ControlService.accept_loss, pb.AcceptLossRequest())).nodes)

    async def status(self, local: bool = False, *, problems: bool = False) -> ClusterStatus:
        """Return the status of the managers, and the `problems` if asked. With `local`, no other manager is asked."""
        request = pb.GetClusterStatusRequest(local=local, problems=problems)
        answer = await self._channel.call(ControlService.get_cluster_status, request, limits.status_timeout_s)
        return from_message(answer, ClusterStatus)

    async def backup(self) -> AsyncGenerator[bytes, None]:
        """Yield a backup of the whole cluster in pieces. It holds the cluster's keys."""
        async with aclosing(self._channel.stream(ControlService.backup, pb.BackupRequest())) as pieces:
            async for piece in pieces:
                yield piece.data

    async def audit(self, nodes: Sequence[str] = (), *, repair: bool = False) -> ClusterAudit:
        """Audit the managers and the given nodes, or all nodes. With `repair`, nodes also repair what they can."""
        return (await self._audit(pb.AuditClusterRequest(nodes=nodes, repair=repair))).audit

    async def describe(self) -> ClusterDescription:
        """Audit all nodes, and return their recent logs and settings, too, for a report of a problem."""
        return await self._audit(pb.AuditClusterRequest(describe=True))

    async def _audit(self, request: pb.AuditClusterRequest) -> ClusterDescription:
        found: list[AuditedNode] = []
        managers: AuditReport | None = None
        files = dict[str, tuple[HostFile, ...]]()
        store: tuple[StoredKind, ...] = ()
        async with aclosing(self._channel.stream(ControlService.audit_cluster, request)) as answers:
            async for answer in answers:
                found += [from_message(each, AuditedNode) for each in answer.nodes]
                for node in answer.nodes:
                    files[node.node_id] = tuple(from_message(each, HostFile) for each in node.files)
                if answer.HasField("managers"):
                    managers = from_message(answer.managers, AuditReport)
                    store = tuple(from_message(each, StoredKind) for each in answer.store)
        nodes = tuple(sorted(found, key=lambda each: (each.hostname, each.node_id)))
        return ClusterDescription(ClusterAudit(nodes, managers), files, store)

    async def join_token(self, role: NodeRole, rotate: bool = False) -> str:
        """Return the token that lets a host join with `role`; `rotate` replaces it first."""
        request = pb.GetJoinTokenRequest(role=types_pb2.NodeRole.Name(role), rotate=rotate)
        return (await self._change(ControlService.get_join_token, request)).token

    async def rotate_root(
        self,
        certificate_pem: str = "",
        key_pem: str = "",
        *,
        revoke_clients: bool = False,
        version: int = 0,
        spec: ClusterSpec | None = None,
        force_rotate: int = 0,
    ) -> str:
        """Start a rotation to this root, or to a new one, and return its digest. `spec` is as for `update_cluster`."""
        request = pb.RotateRootRequest(
            certificate_pem=certificate_pem,
            key_pem=key_pem,
            revoke_clients=revoke_clients,
            version=version,
            spec=None if spec is None else to_message(spec, specs_pb2.ClusterSpec),
            force_rotate=force_rotate,
        )
        return (await self._change(ControlService.rotate_root, request)).digest

    async def unlock_key(self, rotate: bool = False) -> str:
        """Return the unlock key, or nothing without autolock; `rotate` makes a new one. See `confirm_unlock_key`."""
        if rotate:
            return (await self._change(ControlService.rotate_unlock_key, pb.RotateUnlockKeyRequest())).key
        return (await self._read(ControlService.get_unlock_key, pb.GetUnlockKeyRequest())).key

    async def confirm_unlock_key(self, key: str) -> None:
        """Say that this key has been shown or stored. Only then do the managers use a new one."""
        request = pb.ConfirmUnlockKeyRequest(key=key)
        await retry_unavailable(lambda: self._change(ControlService.confirm_unlock_key, request))

    async def issue_client_certificate(
        self,
        name: str,
        signing_request_pem: bytes,
        lifetime_ns: int = 0,
        role: ClientRole = ClientRole.OPERATOR,
    ) -> tuple[bytes, bytes]:
        """Return a certificate for a person on another machine, and the root certificate.

        An operator owns the cluster; a viewer only reads. A lifetime of 0 is the default.
        """
        request = pb.IssueClientCertificateRequest(
            name=name, signing_request_pem=signing_request_pem.decode(), lifetime_ns=lifetime_ns
        )
        if role is ClientRole.OPERATOR:
            answer = await self._change(ControlService.issue_client_certificate, request)
        else:
            for_viewer = pb.IssueViewerCertificateRequest(certificate=request)
            answer = (await self._change(ControlService.issue_viewer_certificate, for_viewer)).certificate
        return answer.certificate_pem.encode(), answer.root_certificate_pem.encode()

    async def revoke_client_certificate(self, name: str) -> None:
        """Revoke a client certificate. This counts at once, for open connections, too."""
        request = pb.RevokeClientCertificateRequest(name=name)
        await self._change(ControlService.revoke_client_certificate, request)

    async def log_in_to_registry(self, registry: str, auth: RegistryAuth) -> None:
        """Have all nodes use these credentials for a registry. Raises `Unauthenticated` if it does not accept them."""
        message = to_message(auth, specs_pb2.RegistryAuth)
        request = pb.LogInToRegistryRequest(registry=registry, auth=message)
        await self._change(ControlService.log_in_to_registry, request)

    async def log_out_of_registry(self, registry: str) -> None:
        """Forget the credentials for a registry."""
        await self._change(ControlService.log_out_of_registry, pb.LogOutOfRegistryRequest(registry=registry))

    async def issue_server_certificate(
        self, signing_request_pem: bytes, names: Sequence[str]
    ) -> tuple[bytes, bytes]:
        """Return a certificate for this host's port for Docker's clients, and the root certificate. For root only."""
        request = pb.IssueServerCertificateRequest(
            signing_request_pem=signing_request_pem.decode(), names=names
        )
        answer = await self._read(ControlService.issue_server_certificate, request)
        return answer.certificate_pem.encode(), answer.root_certificate_pem.encode()

    async def nodes(self) -> list[Node]:
        """Return all nodes."""
        found = list[Node]()
        for page in await self._pages(ControlService.list_nodes, pb.ListNodesRequest()):
            found += [from_message(node, Node) for node in page.nodes]
        return found

    async def stored_volumes(self, name: str = "") -> list[Volume | Binding] | None:
        """Return all volumes and bindings, or those with this name; None if the manager is of the last release."""

        async def read() -> list[Volume | Binding] | None:
            found, request = list[Volume | Binding](), pb.ReadVolumesRequest(name=name)
            with suppress(Unsupported):
                async with aclosing(self._channel.stream(ControlService.read_volumes, request)) as pages:
                    async for page in pages:
                        found += [from_message(each, Volume) for each in page.volumes]
                        found += [from_message(each, Binding) for each in page.bindings]
                return found
            return None

        return await retry_unavailable(read)

    async def list_volume_locations(self, name: str = "", node_id: str = "") -> list[VolumeLocation]:
        """Return what the managers know of all volumes, or of those with this name, or on this node."""
        request = pb.ListVolumeLocationsRequest(name=name, node_id=node_id)
        pages = await self._pages(ControlService.list_volume_locations, request)
        return [from_message(each, VolumeLocation) for page in pages for each in page.locations]

    async def list_standbys(self) -> list[StandbyStatus]:
        """Return the standbys of all volumes, with their lags."""
        pages = await self._pages(ControlService.list_standbys, pb.ListStandbysRequest())
        return [from_message(each, StandbyStatus) for page in pages for each in page.standbys]

    async def move_standbys(self, node_id: str) -> None:
        """Have other nodes get the standbys of a drained node now."""
        request = pb.MoveStandbysRequest(node_id=node_id)
        await retry_unavailable(lambda: self._channel.call(ControlService.move_standbys, request))

    async def list_known_copies(self, volumes: Sequence[str] = ()) -> list["KnownCopy"]:
        """Return all copies of these volumes, or of all: by name, the best first. It needs a leader."""
        from covey.derived.known_copies import KnownCopy  # here, because it brings the rules for all copies

        pages = await self._pages(
            ControlService.list_known_copies, pb.ListKnownCopiesRequest(volumes=volumes)
        )
        return [from_message(each, KnownCopy) for page in pages for each in page.copies]

    async def plan_volume_moves(
        self,
        names: Sequence[str],
        to_node_id: str,
        from_node_id: str = "",
        ruled_out: Mapping[str, str] | None = None,
    ) -> list[PlannedMove]:
        """Plan moves for `covey.client.volume_moves`; without names, of all volumes that bind tasks to `from_node_id`."""
        request = pb.PlanVolumeMovesRequest(
            names=names, from_node_id=from_node_id, to_node_id=to_node_id, ruled_out=ruled_out
        )
        answer = await self._read(ControlService.plan_volume_moves, request)
        return [from_message(each, PlannedMove) for each in answer.moves]

    async def begin_volume_move(
        self, move: PlannedMove, *, warn: Callable[[Sequence[str]], object] = lambda _warnings: None
    ) -> None:
        """Have the tasks stop that use the volumes of a move. Like the next two calls, it is safe to repeat."""
        request = pb.BeginVolumeMoveRequest(move=to_message(move, pb.PlannedMove))
        warn(list((await self._read(ControlService.begin_volume_move, request)).warnings))

    async def renew_volume_move(self, move: PlannedMove) -> str:
        """Keep a move from being called off. Returns what must happen before its files are copied."""
        request = pb.RenewVolumeMoveRequest(move=to_message(move, pb.PlannedMove))
        return (await self._read(ControlService.renew_volume_move, request)).waits_for

    async def get_node(self, node: str) -> Node:
        """Return a node by id, unambiguous prefix of an id, or hostname."""
        answer = await self._read(ControlService.get_node, pb.GetNodeRequest(node=node))
        return from_message(answer.node, Node)

    async def update_node(
        self,
        node_id: str,
        version: int,
        spec: NodeSpec,
        *,
        warn: Callable[[Sequence[str]], object] = lambda _warnings: None,
    ) -> Node:
        """Replace a node's spec; raises Conflict if the node changed since `version`."""
        request = pb.UpdateNodeRequest(
            node_id=node_id, version=version, spec=to_message(spec, specs_pb2.NodeSpec)
        )
        answer = await self._change(ControlService.update_node, request)
        warn(list(answer.warnings))
        return from_message(answer.node, Node)

    async def remove_node(
        self,
        node_id: str,
        force: bool = False,
        *,
        warn: Callable[[Sequence[str]], object] = lambda _warnings: None,
    ) -> list[VolumeLocation]:
        """Remove a node that is down, or with `force` any worker. Returns its volumes that have data."""
        answer = await self._change(
            ControlService.remove_node, pb.RemoveNodeRequest(node_id=node_id, force=force)
        )
        warn(list(answer.warnings))
        return [from_message(each, VolumeLocation) for each in answer.volumes]

    async def create_service(
        self,
        spec: ServiceSpec,
        resolve_image: bool = True,
        *,
        docker_wording: str = "",
        stopped: bool = False,
    ) -> tuple[str, Sequence[str]]:
        """Create a service; returns its id and the manager's warnings. One that is `stopped` gets no task yet."""
        request = pb.CreateServiceRequest(
            spec=to_message(spec, specs_pb2.ServiceSpec),
            resolve_image=resolve_image,
            docker_wording=docker_wording,
            stopped=stopped,
        )
        answer = await self._change(ControlService.create_service, request)
        return answer.service_id, list(answer.warnings)

    async def services(self) -> list[ServiceDetail]:
        """Return all services."""
        found = list[ServiceDetail]()
        for page in await self._pages(ControlService.list_services, pb.ListServicesRequest()):
            found += [from_message(detail, ServiceDetail) for detail in page.services]
        return found

    async def service_names(self) -> set[str]:
        """Return the names of all services."""
        return {detail.service.name for detail in await self.services()}

    async def get_service(self, service: str) -> ServiceDetail:
        """Return a service by id, unambiguous prefix of an id, or name."""
        answer = await self._read(ControlService.get_service, pb.GetServiceRequest(service=service))
        return from_message(answer.detail, ServiceDetail)

    async def update_service(
        self,
        service_id: str,
        version: int,
        spec: ServiceSpec,
        resolve_image: bool = False,
        *,
        force: bool = False,
        docker_wording: str = "",
    ) -> Sequence[str]:
        """Replace a service's spec and return warnings. Raises Conflict if the service changed since `version`.

        `force` replaces all tasks. Without `force` and without any change, a paused rollout continues.
        """
        request = pb.UpdateServiceRequest(
            service_id=service_id,
            version=version,
            spec=to_message(spec, specs_pb2.ServiceSpec),
            resolve_image=resolve_image,
            force=force,
            docker_wording=docker_wording,
            feature_level=FEATURE_LEVEL,
        )
        return list((await self._change(ControlService.update_service, request)).warnings)

    async def roll_back_service(
        self,
        service_id: str,
        version: int,
        revision: int = 0,
        *,
        with_replicas: bool = False,
        warn: Callable[[Sequence[str]], object] = lambda _warnings: None,
    ) -> int:
        """Roll a service back to a revision, or to the previous one (0). Returns the number of that revision.

        `warn` gets the warnings, such as that this removes an allow list.
        """
        request = pb.RollBackServiceRequest(
            service_id=service_id, version=version, revision=revision, with_replicas=with_replicas
        )
        answer = await self._change(ControlService.roll_back_service, request)
        warn(list(answer.warnings))
        return answer.revision

    async def stop_service(self, service_id: str) -> None:
        """Stop all tasks of a service, and keep everything else."""
        await self._change(ControlService.stop_service, pb.StopServiceRequest(service_id=service_id))

    async def start_service(
        self, service_id: str, *, warn: Callable[[Sequence[str]], object] = lambda _warnings: None
    ) -> None:
        """Start a stopped service."""
        request = pb.StartServiceRequest(service_id=service_id)
        warn(list((await self._change(ControlService.start_service, request)).warnings))

    async def start_service_empty(self, service_id: str, slot: int | None = None) -> list[Task]:
        """Let the tasks of a service, or of one slot, that wait for their data start without it, and return them."""
        request = pb.StartServiceEmptyRequest(service_id=service_id, slot=slot)
        answer = await self._change(ControlService.start_service_empty, request)
        return [from_message(task, Task) for task in answer.tasks]

    async def plan_service(
        self,
        spec: ServiceSpec,
        service_id: str = "",
        version: int = 0,
        resolve_image: bool = False,
        *,
        force: bool = False,
    ) -> Plan:
        """Return what creating a service, or updating the given one, would do. Nothing changes."""
        request = pb.PlanServiceRequest(
            service_id=service_id,
            version=version,
            spec=to_message(spec, specs_pb2.ServiceSpec),
            resolve_image=resolve_image,
            force=force,
            feature_level=FEATURE_LEVEL,
        )
        answer = await self._read(ControlService.plan_service, request)
        return from_message(answer, Plan)

    async def plan_rollback(self, service_id: str, version: int, revision: int = 0) -> Plan:
        """Return what a rollback to a revision, or to the previous one (0), would do."""
        request = pb.PlanServiceRequest(
            service_id=service_id, version=version, roll_back=True, revision=revision
        )
        answer = await self._read(ControlService.plan_service, request)
        return from_message(answer, Plan)

    async def explain(self, target: str) -> Explanation:
        """Explain why the tasks of a service, or a single task, are on their nodes, or are pending."""
        request = pb.ExplainServiceRequest(target=target)
        answer = await self._read(ControlService.explain_service, request)
        return from_message(answer, Explanation)

    async def remove_service(
        self, service_id: str, *, warn: Callable[[Sequence[str]], object] = lambda _warnings: None
    ) -> None:
        """Stop the tasks of a service and remove it. `warn` is told if one with fewer limits gets its requests."""
        request = pb.RemoveServiceRequest(service_id=service_id)
        warn(list((await self._change(ControlService.remove_service, request)).warnings))

    async def revisions(self, service_id: str) -> list[Revision]:
        """Return the stored revisions of a service, oldest first."""
        request = pb.ListRevisionsRequest(service_id=service_id)
        found = list[Revision]()
        for page in await self._pages(ControlService.list_revisions, request):
            found += [from_message(revision, Revision) for revision in page.revisions]
        return found

    async def watch_service(self, service_id: str) -> AsyncGenerator[Progress, None]:
        """Yield the service and its tasks now and after every change, until the service is removed.

        Its tasks on nodes that are down are not waited for. The last moment has them.
        """
        request = pb.WatchServiceRequest(service_id=service_id)
        async with aclosing(self._channel.stream(ControlService.watch_service, request)) as answers:
            async for answer in answers:
                yield from_message(answer, Progress)

    async def deploy_stack(
        self,
        name: str,
        specs: StackSpecs,
        resolve_images: ResolveImages = ResolveImages.ALWAYS,
        *,
        prune: bool = False,
        plan: bool = False,
        continues: bool = False,
        _rolls_back: bool = False,
        _prunes_later: Sequence[str] = (),
        _warn_first: Callable[[Sequence[str]], None] | None = None,
    ) -> StackDeployment:
        """Create and update all that belongs to a stack. `prune` removes its other services; `plan` changes nothing.

        If the call `continues` the last deploy, a rollback treats both as one.
        """
        request = pb.DeployStackRequest(
            feature_level=FEATURE_LEVEL,
            name=name,
            networks=[to_message(spec, specs_pb2.NetworkSpec) for spec in specs.networks],
            files=[to_message(file, pb.NewFile) for file in specs.files],
            services=[to_message(spec, specs_pb2.ServiceSpec) for spec in specs.services],
            resolve_images=pb.ResolveImages.Name(resolve_images),
            prune=prune,
            by_compose=specs.maker is StackMaker.COMPOSE,
            take_over=specs.takes_over,
            continues=continues,
            known_warnings=specs.known_warnings,
            rolls_back=_rolls_back,
            prunes_later=_prunes_later,
            plan=plan,
            warns_first=_warn_first is not None,
        )
        answer = await self._change(ControlService.deploy_stack, request)
        if _warn_first is not None and (said := list(answer.undoes)):  # nothing has been changed yet
            _warn_first(said)
            request.warns_first = False
            answer = await self._change(ControlService.deploy_stack, request)
            answer.warnings[:] = [each for each in answer.warnings if each not in said]
        return from_message(answer, StackDeployment)

    async def roll_back_stack(
        self, name: str, *, plan: bool = False, to: int = 0, last_release: int = 0
    ) -> StackRollback:
        """Return a stack to release `to`, or undo its last release and the failed ones directly before it.

        `plan` changes nothing. With `last_release`, it raises Conflict unless that is the number of the last one.
        """
        request = pb.RollBackStackRequest(name=name, plan=plan, to=to, last_release=last_release)
        answer = await self._change(ControlService.roll_back_stack, request)
        return from_message(answer, StackRollback)

    async def stack_history(self, name: str) -> list[Release]:
        """Return the releases of a stack and the changes of its images, oldest first."""
        pages = await self._pages(ControlService.list_releases, pb.ListReleasesRequest(name=name))
        return [from_message(each, Release) for page in pages for each in page.releases]

    async def tasks(self, service_id: str = "", node_id: str = "") -> list[Task]:
        """Return all tasks, or those of one service or node."""
        request = pb.ListTasksRequest(service_id=service_id, node_id=node_id)
        found = list[Task]()
        for page in await self._pages(ControlService.list_tasks, request):
            found += [from_message(task, Task) for task in page.tasks]
        return found

    async def create_network(self, spec: NetworkSpec) -> str:
        """Create a network; returns its id."""
        request = pb.CreateNetworkRequest(spec=to_message(spec, specs_pb2.NetworkSpec))
        return (await self._change(ControlService.create_network, request)).network_id

    async def networks(self) -> list[Network]:
        """Return all networks."""
        found = list[Network]()
        for page in await self._pages(ControlService.list_networks, pb.ListNetworksRequest()):
            found += [from_message(network, Network) for network in page.networks]
        return found

    async def get_network(self, network: str) -> NetworkDetail:
        """Return a network by id, unambiguous prefix of an id, or name."""
        found = await self._pages(ControlService.get_network, pb.GetNetworkRequest(network=network))
        pages = [from_message(page, NetworkDetail) for page in found]
        return NetworkDetail(pages[0].network, tuple(each for page in pages for each in page.endpoints))

    async def inspect_network(self, network: str) -> NetworkTruth:
        """Return the current state of a network, as its nodes reported it to the leader."""
        found = await self._pages(ControlService.inspect_network, pb.InspectNetworkRequest(network=network))
        return joined([from_message(page, NetworkTruth) for page in found])

    async def remove_network(self, network_id: str) -> None:
        """Remove an unused network."""
        await self._change(ControlService.remove_network, pb.RemoveNetworkRequest(network_id=network_id))

    async def create_file(self, spec: StoredFileSpec, data: bytes) -> str:
        """Create a secret or config; returns its id."""
        request = pb.CreateFileRequest(spec=to_message(spec, specs_pb2.StoredFileSpec), data=data)
        return (await self._change(ControlService.create_file, request)).file_id

    async def files(self, kind: FileKind) -> list[StoredFile]:
        """Return all secrets, or all configs."""
        request = pb.ListFilesRequest(kind=types_pb2.FileKind.Name(kind))
        found = list[StoredFile]()
        for page in await self._pages(ControlService.list_files, request):
            found += [from_message(file, StoredFile) for file in page.files]
        return found

    async def get_file(self, kind: FileKind, file: str, version: int = 0) -> tuple[StoredFile, bytes]:
        """Return a secret or config by id, unambiguous prefix of an id, or name. The data of a secret is empty."""
        request = pb.GetFileRequest(kind=types_pb2.FileKind.Name(kind), file=file, version=version)
        answer = await self._read(ControlService.get_file, request)
        return from_message(answer.file, StoredFile), answer.data

    async def update_file(
        self,
        file_id: str,
        version: int,
        spec: StoredFileSpec,
        data: bytes | None = None,
        *,
        roll: bool = True,
        revoke: bool = False,
        plan: bool = False,
    ) -> tuple[int, Sequence[str]]:
        """Change the labels, and with `data` add a version. Raises Conflict if it changed since `version`.

        Services that use it are updated to the new version, unless `roll` is false. `revoke` deletes the data of older
        versions. With `plan`, nothing changes. Returns the newest version, and the names of these services.
        """
        request = pb.UpdateFileRequest(
            file_id=file_id,
            version=version,
            spec=to_message(spec, specs_pb2.StoredFileSpec),
            data=data,
            no_roll=not roll,
            revoke=revoke,
            plan=plan,
        )
        answer = await self._change(ControlService.update_file, request)
        return answer.newest, list(answer.services)

    async def remove_file(self, file_id: str) -> None:
        """Remove a secret or config that no service uses."""
        await self._change(ControlService.remove_file, pb.RemoveFileRequest(file_id=file_id))

    async def watch_changes(
        self, after: ClusterVersion | None = None, since_ns: int = 0, *, objects: bool = False
    ) -> AsyncGenerator[StateChange, None]:
        """Yield the changes of the cluster's state from now on, or after a version, or since a time (UTC).

        With `objects`, all objects come first. To go on after an error, name the last version that came.
        """
        request = pb.WatchChangesRequest(since_ns=since_ns, objects=objects)
        if after is not None:
            request.after.CopyFrom(to_message(after, objects_pb2.ClusterVersion))
        async with aclosing(self._channel.stream(ControlService.watch_changes, request)) as answers:
            async for answer in answers:
                yield from_message(answer, StateChange)

    async def logs(
        self, options: LogOptions, service_id: str = "", task_id: str = ""
    ) -> AsyncGenerator[LogLine | str, None]:
        """Yield the log lines of a service or a task. A string is a warning about missing lines.

        With `follow`, they go on after restarts of agents and managers, each once.
        """
        request = logs_pb2.ReadLogsRequest(
            service_id=service_id,
            task_id=task_id,
            options=dispatcher_pb2.LogOptions(
                follow=options.follow,
                tail=options.tail,
                since_ns=options.since_ns,
                no_stdout=options.no_stdout,
                no_stderr=options.no_stderr,
            ),
        )
        async with aclosing(log_responses(self._channel, request)) as answers:
            async for answer in answers:
                for warning in answer.warnings:
                    yield warning
                for record in answer.records:
                    stderr = record.stream == logs_pb2.LOG_STREAM_STDERR
                    yield LogLine(
                        *(record.task_id, record.node_id, record.at_ns, stderr, record.data, record.partial)
                    )


def metadata_of(host: Host) -> Metadata:
    """Return what each call tells the manager: for whom it is made, and whether stale answers will do."""
    stale = stale_reads().sent if host.stale is not None else ()
    called_for = operator_metadata(host.caller.serial, host.caller.address) if host.caller else ()
    return Metadata((*user_metadata(host.user), *called_for, *stale, *risk_metadata(host.accepts_risk)))


@asynccontextmanager
async def connect(host: Host) -> AsyncIterator[ClusterClient]:
    """Connect to the manager on `host`. Raises FailedPrecondition with the remedy if there is none.

    If the manager is just starting, this waits for it.
    """
    async with open_manager(host) as channel:
        metadata = metadata_of(host)
        try:
            yield ClusterClient(channel.with_metadata(metadata))
        finally:
            if host.stale is not None:
                host.stale.age_ms = metadata.age_ms
