"""Brings the volumes of services into the cluster, and says of each service what it would start without."""

from collections.abc import AsyncIterator, Callable, Mapping, Sequence

from covey.client.cluster import ClusterClient
from covey.client.volumes import ask_nodes
from covey.errors import CoveyError, FailedPrecondition
from covey.model import constraint
from covey.model.names import listed, node_name
from covey.model.objects import Node
from covey.model.specs import ServiceSpec
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import HostPaths

from ..exported import MountedVolume, SwarmExport, SwarmService, SwarmVolume
from ..options import ImportOptions
from ..translation import host_paths
from .record_store import ConcurrentImportError
from .source_host import SourceHost
from .source_swarm import SwarmActivity
from .volume_copier import VolumeCopier, VolumeTransfer

_BY_HAND = "then use `covey service start`"


class ServiceData:
    """The volumes and bind mounts of one import. `targets` are the cluster's `nodes` by the names of the swarm's.

    `failed` says why volumes have not moved, by their names.
    """

    def __init__(
        self,
        cluster: ClusterClient,
        export: SwarmExport,
        options: ImportOptions,
        hosts: Mapping[str, SourceHost],
        nodes: Sequence[Node],
        targets: Mapping[str, Node],
        activity: SwarmActivity,
    ) -> None:
        self._cluster, self._export, self._options = cluster, export, options
        self._hosts, self._nodes, self._targets = hosts, nodes, targets
        self._activity = activity
        self._written_elsewhere = dict[str, list[str]]()
        self.failed = dict[str, str]()
        self.transfers = dict[str, list[VolumeTransfer]]()

    async def find_newer_copies(self, names: Sequence[str], warn: Callable[[str], None]) -> None:
        """Look at the other nodes, too: the swarm may have moved a task since the export, to a copy of its own."""
        unchosen = [each for each in names if each not in self._options.volume_nodes]
        for node, host in self._hosts.items():
            others = [each for each in unchosen if node not in self._current_nodes(each)]
            try:
                for name in await host.written_since_export(others) if others and host.node.read_at else ():
                    self._written_elsewhere.setdefault(name, []).append(node)
            except FailedPrecondition as error:
                warn(f"it is not known whether {node} has newer copies of volumes: {error}")

    async def bring(self, name: str, copier: VolumeCopier) -> None:
        """Copy a volume, or note why that cannot be done."""
        if name in self._options.use_existing:
            return
        try:
            copies = list(self._export.copies(name).values())
            if foreign := next((each for each in copies if each.driver != "local"), None):
                raise FailedPrecondition(
                    f"Covey has no driver {foreign.driver}; create the volume yourself, and add --use-existing {name}"
                )
            if mounted := [each for each in copies if each.options]:
                await copier.create_mounted(self._same_everywhere(mounted), self._nodes)
                return
            self.transfers[name] = self._transfers(name)
            for transfer in self.transfers[name]:
                await copier.bring(transfer)
        except ConcurrentImportError:
            raise
        except CoveyError as error:
            self.failed[name] = str(error)

    def _same_everywhere(self, mounted: Sequence[SwarmVolume]) -> SwarmVolume:
        name = mounted[0].name
        current = self._current_nodes(name)
        counting = [each for each in self._export.copies(name).values() if each.node in current] or mounted
        if any(each.options != mounted[0].options for each in counting):
            raise FailedPrecondition(
                f"its options differ between nodes; create it with `covey volume create`, and add --use-existing {name}"
            )
        return mounted[0]

    def _current_nodes(self, name: str) -> list[str]:
        chosen = self._options.volume_nodes.get(name)
        return [chosen] if chosen else self._export.current_nodes(name)

    def _transfers(self, name: str) -> list[VolumeTransfer]:
        copies, current, users = (
            self._export.copies(name),
            self._current_nodes(name),
            self._export.users(name),
        )
        unread = [each.name for each in self._export.nodes if not each.data_root]
        if lacking := [each for each in (current or unread * (not copies)) if each not in copies]:
            raise FailedPrecondition(
                f"the export does not say where it is on {listed(lacking)}; export again with that node, or add "
                f"--use-existing {name} to do without"
            )
        if copies and not current:
            raise FailedPrecondition(
                f"{', '.join(copies)} have it; choose the copy with --volume {name}=NODE"
            )
        writers = sorted({each.name for each, mount in users if mount.writes} & self._activity.running)
        if newer := self._written_elsewhere.get(name):
            raise FailedPrecondition(
                f"since the export, it was written on {listed(newer)}; export again, and choose with --volume {name}=NODE"
            )
        transfers = list[VolumeTransfer]()
        for node in current:
            target = self._targets.get(node)
            if target is None:
                raise FailedPrecondition(
                    f"the cluster has no node {node}; join that host, or use --to {node}=NODE"
                )
            if any(each.target.id == target.id for each in transfers):
                raise FailedPrecondition(
                    f"two of its copies would go to node {node_name(target)}; change --to, or use --volume {name}=NODE"
                )
            transfers.append(VolumeTransfer(copies[node], self._hosts[node], target, writers))
        return transfers

    async def obstacles(self, service: SwarmService, spec: ServiceSpec) -> AsyncIterator[str]:
        """Yield the reasons why a service would start without its data."""
        for mount in service.volumes:
            if mount.anonymous:
                if await self._may_have_files(mount):
                    yield f"its volume at {mount.target} is anonymous and has files; if it can do without, {_BY_HAND}"
            elif mount.name in self.failed:
                yield f"volume {mount.name} has not moved"
            elif why := self._misplaced(mount, spec):
                yield why
        if paths := host_paths(self._export, spec):
            async for why in self._missing_paths(service, paths):
                yield why

    async def _may_have_files(self, mount: MountedVolume) -> bool:
        try:
            copies = self._export.copies(mount.name).items()
            return any([(await self._hosts[node].survey(each)).files for node, each in copies])
        except FailedPrecondition:
            return True

    def _misplaced(self, mount: MountedVolume, spec: ServiceSpec) -> str:
        """Say why a task might not get the copy that it had in the swarm."""
        rules = constraint.parse_all(spec.task.placement.constraints)
        transfers = self.transfers.get(mount.name, [])
        allowed = [each for each in transfers if all(rule.holds(each.target) for rule in rules)]
        own = [each for each in transfers if each.volume.node in mount.nodes] or transfers
        for each in own:
            target = node_name(each.target)
            if mount.by_host and target != each.volume.node:
                return f"on node {target} its volume {mount.name} would have another name; change the mount, {_BY_HAND}"
            if each not in allowed:
                return f"its constraints exclude node {target}, which has volume {mount.name}; change them, {_BY_HAND}"
        if others := [node_name(each.target) for each in allowed if each not in own]:
            return (
                f"volume {mount.name} on {listed(others)} is another service's; add a constraint, {_BY_HAND}"
            )
        return ""

    async def _missing_paths(self, service: SwarmService, paths: Sequence[str]) -> AsyncIterator[str]:
        """Ask the nodes that take the place of those on which it ran; if there are none, any node will do."""
        request = NodeCallRequest(
            find_host_paths=HostPaths(paths=[each for each in paths if "{{" not in each])
        )
        answers = (await ask_nodes(self._cluster.channel, self._nodes, request)).answers
        needed = {
            self._targets[each].id: self._targets[each] for each in service.nodes if each in self._targets
        }
        for path in paths:
            having = {node.id for node, answer in answers if path in answer.host_paths.paths}
            if "{{" in path:
                yield f"its bind mount {path} is a template; see that its nodes have the paths, {_BY_HAND}"
            elif lacking := [node_name(node) for id, node in needed.items() if id not in having]:
                yield f"{path} is missing on {listed(lacking)}; copy it there"
            elif not having:
                yield f"no node has {path}; copy it there"
