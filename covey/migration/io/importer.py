"""The steps of an import: check all names, then labels, networks, secrets, configs, images, volumes, and services."""

from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from functools import partial

from msgspec.structs import replace

from covey.client.cluster import ClusterClient
from covey.client.cluster_images import ClusterImages
from covey.client.host import Host
from covey.client.image_loads import SENDING, BlobProgress, load_images
from covey.client.views import ServiceDetail
from covey.client.volume_moves import MoveStep
from covey.errors import AlreadyExists, NotFound, Refused
from covey.io.own_thread import run_to_end
from covey.model.cluster_images import ClusterImage
from covey.model.names import node_name
from covey.model.objects import Node
from covey.model.specs import RegistryAuth, ServiceSpec
from covey.model.states import FileKind, NodeState

from ..exported import SwarmExport, SwarmService
from ..options import ImportOptions
from ..translation import IMAGE, NETWORK, SERVICE, VOLUME, Named, Translation, needs
from .export_file import ExportReader
from .record_store import RecordStore
from .service_data import ServiceData
from .source_host import SourceHost
from .source_swarm import SwarmActivity, find_activity
from .volume_copier import VolumeCopier, VolumeTransfer


@dataclass(frozen=True, slots=True)
class ImportCallbacks:
    """How an import says what it does, opens its file again, and finds the operator's login for an image."""

    say: Callable[[str], None]
    warn: Callable[[str], None]
    show: Callable[[MoveStep], None]
    open_export: Callable[[], AbstractContextManager[ExportReader]]
    login: Callable[[str], RegistryAuth | None]


@dataclass(slots=True)
class ImportOutcome:
    """What is `left` to do, and what runs where. `started` has the ids of the services that run in the cluster."""

    activity: SwarmActivity
    left: list[str] = field(default_factory=list)
    services: list[SwarmService] = field(default_factory=list)
    started: dict[str, str] = field(default_factory=dict)
    copies: list[VolumeTransfer] = field(default_factory=list)


class Importer:
    """One run of `covey migrate import`. With `options.plan` it takes the same way, and changes nothing."""

    def __init__(
        self,
        host: Host,
        cluster: ClusterClient,
        store: RecordStore,
        export: SwarmExport,
        options: ImportOptions,
        callbacks: ImportCallbacks,
    ) -> None:
        self._host, self._cluster, self._store = host, cluster, store
        self._export, self._options, self._tell = export, options, callbacks
        self._record = store.record
        self._wanted = Translation(export, options.stack, options.renamed)
        self._present = dict[Named, str]()  # with their ids
        self._services = dict[str, ServiceDetail]()
        self._digests = dict[str, str]()  # of the cluster's images, by Docker's ids
        self._left = list[str]()

    async def run(self) -> ImportOutcome:
        """Do all that can be done now. Raises an error before the first change if a name or a port is taken."""
        nodes = {
            each.id: each for each in await self._cluster.nodes() if each.status.state is not NodeState.DOWN
        }
        target_ids = await self._target_ids(nodes)
        await self._read_cluster()
        images = [each.image for each in await ClusterImages(self._cluster.channel).list()]
        if taken := [*self._taken_names(images), *await self._taken_volumes(), *self._taken_ports()]:
            raise AlreadyExists("nothing was imported:\n" + "\n".join(f"  {each}" for each in taken))
        hosts = {each.name: SourceHost(each) for each in self._export.nodes}
        outcome = ImportOutcome(await find_activity(self._export, hosts), self._left)
        await self._label_nodes(nodes, target_ids)
        await self._create_parts()
        await self._load_images(images)
        targets = {name: nodes[id] for name, id in target_ids.items()}
        data = ServiceData(
            self._cluster, self._export, self._options, hosts, list(nodes.values()), targets, outcome.activity
        )
        copier = VolumeCopier(
            self._cluster,
            self._store,
            self._tell.say,
            self._tell.show,
            plan=self._options.plan,
            live=self._options.copy_live,
        )
        await data.find_newer_copies(self._volume_names(), self._tell.warn)
        for name in self._volume_names():
            await data.bring(name, copier)
        self._left += (f"volume {name} is not copied: {why}" for name, why in data.failed.items())
        outcome.copies = [each for transfers in data.transfers.values() for each in transfers]
        await self._bring_services(data, outcome)
        return outcome

    # --- before anything changes ---

    async def _target_ids(self, nodes: Mapping[str, Node]) -> dict[str, str]:
        """Find for the nodes of the swarm those of the cluster that take their places."""
        by_name = {node_name(each).lower(): id for id, each in nodes.items()}
        for old, new in self._options.renamed.items():
            if new.lower() not in by_name:
                raise NotFound(
                    f"--to {old}={new}: no such node is up; the cluster has {', '.join(sorted(by_name))}"
                )
        wanted = {
            each.name: self._options.renamed.get(each.name, each.name).lower() for each in self._export.nodes
        }
        return {old: by_name[new] for old, new in wanted.items() if new in by_name}

    async def _read_cluster(self) -> None:
        self._services = {each.service.name: each for each in await self._cluster.services()}
        self._present = {Named(SERVICE, name): each.service.id for name, each in self._services.items()}
        self._present |= {Named(NETWORK, each.spec.name): each.id for each in await self._cluster.networks()}
        for kind in FileKind:
            files = await self._cluster.files(kind)
            self._present |= {Named(kind.name.lower(), each.spec.name): each.id for each in files}

    def _taken_names(self, images: list[ClusterImage]) -> Iterator[str]:
        wanted = (
            *self._wanted.networks,
            *self._wanted.files,
            *(Named(SERVICE, n) for n in self._wanted.services),
        )
        folded = {(each.kind, each.name.casefold()): id for each, id in self._present.items()}
        for named in wanted:
            if (id := folded.get((named.kind, named.name.casefold()))) and not self._record.has_made(
                named, id
            ):
                yield from self._taken(named)
        for image in (each for each in self._export.images if each.id in self._needed_images()):
            others = (each for each in images if image.name in each.names and each.config.digest != image.id)
            if any(not self._record.has_made(Named(IMAGE, image.id), each.id) for each in others):
                yield from self._taken(Named(IMAGE, image.name))

    async def _taken_volumes(self) -> list[str]:
        known = {each.name for each in await self._cluster.list_volume_locations() if not each.shared}

        def is_foreign(name: str) -> bool:
            copies = self._export.copies(name).values()
            is_plain = bool(copies) and all(each.driver == "local" and not each.options for each in copies)
            is_ours = any(
                str(Named(SERVICE, each.name)) in self._record.made for each, _ in self._export.users(name)
            )
            return name in known and is_plain and not is_ours and name not in self._record.copies

        return [
            why
            for name in self._volume_names()
            if is_foreign(name)
            for why in self._taken(Named(VOLUME, name))
        ]

    def _taken(self, named: Named) -> Iterator[str]:
        if named.name not in self._options.use_existing:
            yield (
                f"the cluster has a {named} from elsewhere; remove it, or use it in place of the swarm's with "
                f"--use-existing {named.name}"
            )

    def _taken_ports(self) -> Iterator[str]:
        for name, spec in self._wanted.services.items():
            for other, detail in self._services.items() if name not in self._services else ():
                for port in spec.endpoint.ports:
                    if port.published_port and any(port.excludes(each) for each in detail.service.ports):
                        yield f"service {name} publishes port {port.published_port}; take that from service {other}"

    def _volume_names(self) -> list[str]:
        mounts = (mount for name in self._wanted.services for mount in self._wanted.sources[name].volumes)
        return sorted({each.name for each in mounts if not each.anonymous})

    def _needed_images(self) -> set[str]:
        return {
            self._wanted.sources[name].image_id
            for name in self._wanted.services
            if name not in self._services
        }

    # --- all but volumes and services ---

    async def _save(self) -> None:
        if not self._options.plan:
            await self._store.save()

    async def _label_nodes(self, nodes: dict[str, Node], target_ids: Mapping[str, str]) -> None:
        """Add the labels of the swarm's nodes, once: what people change later stays. `nodes` get them, too."""
        for old in (each for each in self._export.nodes if each.labels):
            if old.name not in target_ids:
                self._tell.warn(
                    f"the labels of {old.name} wait for a node of that name, or for --to {old.name}=NODE"
                )
            elif (pair := f"{old.id} {target_ids[old.name]}") not in self._record.labelled:
                node = await self._cluster.get_node(target_ids[old.name])
                spec = replace(
                    node.spec, labels={**old.labels, **nodes[node.id].spec.labels, **node.spec.labels}
                )
                for key in (key for key, value in old.labels.items() if spec.labels[key] != value):
                    self._tell.warn(f"node {node_name(node)} keeps its own value of the label {key}")
                self._tell.say(f"label node {node_name(node)}: {', '.join(old.labels)}")
                if not self._options.plan:
                    await self._cluster.update_node(node.id, node.meta.version, spec)
                nodes[node.id] = replace(node, spec=spec)
                self._record.labelled.add(pair)

    async def _create_parts(self) -> None:
        """Create networks, secrets and configs. Chosen subnets come first, or the cluster might assign them."""
        networks = sorted(self._wanted.networks.items(), key=lambda each: not each[1].ipam)
        makers = {named: partial(self._cluster.create_network, spec) for named, spec in networks}
        for named, file in self._wanted.files.items():
            makers[named] = partial(self._cluster.create_file, file.spec, file.data)
        missing = [named for named in makers if named not in self._present]
        self._record.made |= {str(named): "" for named in missing}
        await self._save()
        for named in missing:
            self._tell.say(f"create {named}")
            try:
                self._present[named] = "" if self._options.plan else await makers[named]()
            except Refused as error:
                self._wanted.refused[named] = str(error)
                del self._record.made[str(named)]
        self._record.made |= {
            str(each): self._present[each] for each in makers if self._record.made.get(str(each)) == ""
        }
        await self._save()
        refused = self._wanted.refused.items()
        self._left += (
            f"{named} is not created: {why}" for named, why in refused if named not in self._present
        )

    async def _load_images(self, present: list[ClusterImage]) -> None:
        missing = set[str]()
        for image in (each for each in self._export.images if each.id in self._needed_images()):
            if found := next((each for each in present if image.name in each.names), None):
                self._digests[image.id] = found.id
            else:
                missing.add(image.id)
        if not missing:
            return
        with self._tell.open_export() as reader:
            for image in self._export.images:
                if image.id in missing:
                    self._tell.say(f"load image {image.name}")
                if self._options.plan:
                    continue
                if image.id not in missing:
                    await run_to_end(reader.skip_part)
                    continue
                self._record.made[str(Named(IMAGE, image.id))] = ""
                await self._store.save()
                (loaded,) = await load_images(
                    self._host,
                    _pieces(reader.part()),
                    names=[image.name],
                    progress=self._show_load,
                )
                self._digests[image.id] = self._record.made[str(Named(IMAGE, image.id))] = loaded.digest

    def _show_load(self, progress: BlobProgress) -> None:
        if progress.warning:
            self._tell.warn(progress.warning)
        elif progress.step == SENDING:
            self._tell.show(MoveStep("sending its layers", progress.done_bytes, progress.total_bytes))

    # --- services ---

    async def _bring_services(self, data: ServiceData, outcome: ImportOutcome) -> None:
        for name, spec in self._wanted.services.items():
            named, source, detail = Named(SERVICE, name), self._wanted.sources[name], self._services.get(name)
            outcome.services.append(source)
            if detail is not None and not self._record.has_made(named, detail.service.id):
                continue
            if detail is None and (
                lacking := [str(each) for each in needs(spec) if each not in self._present]
            ):
                self._left.append(f"{named} is not created: it needs {', '.join(lacking)}")
                continue
            is_done_job = spec.mode.kind.job and spec.schedule is None
            is_whole = detail is not None and self._record.made[str(named)] != ""
            if detail is not None and is_whole and not (detail.service.stopped and name in self._record.held):
                self._record.held.discard(name)  # from now on it is its owner's
                if not detail.service.stopped and not is_done_job:
                    outcome.started[name] = detail.service.id
                continue
            current = detail.revision.spec if detail is not None and is_whole else spec
            obstacles = [
                *self._runs_in_swarm(name, outcome.activity),
                *[e async for e in data.obstacles(source, current)],
            ]
            try:
                id = await self._bring_service(source, spec, detail, starts=not obstacles and not is_done_job)
            except Refused as error:
                self._left.append(f"{named} is not created: {error}")
                continue
            if obstacles:
                self._left.append(f"{named} is stopped: {'. Also, '.join(obstacles)}")
            elif is_done_job:
                self._tell.warn(
                    f"job {name} has run in the swarm, so it is stopped; `covey service start` runs it"
                )
            else:
                outcome.started[name] = id
        await self._save()

    def _runs_in_swarm(self, name: str, activity: SwarmActivity) -> Iterator[str]:
        if self._options.start_anyway:
            return
        if activity.unknown:
            yield f"it may still run in the swarm ({activity.unknown}, or use --start-anyway)"
        elif name in activity.running:
            yield "it still runs in the swarm; stop it there, or use --start-anyway"

    async def _bring_service(
        self, source: SwarmService, spec: ServiceSpec, detail: ServiceDetail | None, *, starts: bool
    ) -> str:
        """Create a service, or complete one that a killed import has begun, and start it if it may. Returns its id."""
        name, key, record = spec.name, str(Named(SERVICE, spec.name)), self._record
        if detail is None:
            self._tell.say(f"create {key}" + ("" if starts else ", stopped"))
            record.made[key] = ""
            record.held = record.held - {name} if starts else record.held | {name}
        elif starts and name in record.held:
            self._tell.say(f"start {key}")
        if self._options.plan:
            return ""
        for mount in source.volumes if starts else ():
            copies = record.copies.get(mount.name, {})
            copies |= {node: replace(each, released=True) for node, each in copies.items()}
        await self._store.save()
        id = (
            detail.service.id
            if detail
            else await self._create_service(source, spec, held=name in record.held)
        )
        record.made[key] = id
        if starts and name in record.held:
            await self._store.save()
            await self._cluster.start_service(id)
            record.held.discard(name)
        await self._store.save()
        return id

    async def _create_service(self, source: SwarmService, spec: ServiceSpec, *, held: bool) -> str:
        """Create a service with the image that it ran. One that is `held` is stopped from the start."""
        container = spec.task.container
        if source.image_id:
            name = next(each.name for each in self._export.images if each.id == source.image_id)
            container = replace(container, image=name, image_digest=self._digests[source.image_id])
        else:
            container = replace(container, registry_auth=self._tell.login(container.image))
        spec = replace(spec, task=replace(spec.task, container=container))
        resolves = not container.image_digest and "@" not in container.image
        id, warnings = await self._cluster.create_service(spec, resolves, stopped=held)
        for warning in warnings:
            self._tell.warn(f"service {spec.name}: {warning}")
        return id


async def _pieces(part: Iterator[bytes]) -> AsyncIterator[bytes]:
    while piece := await run_to_end(partial(next, part, b"")):
        yield piece
