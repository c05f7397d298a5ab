"""The steps of an import.

It first checks that no name or port is taken. Then it imports the labels of nodes, networks, secrets, configs, images,
volumes and services, in this order.
"""

from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from functools import partial

from msgspec.structs import replace

from covey.client.cluster import ClusterClient
from covey.client.cluster_images import ClusterImages
from covey.client.host import Host
from covey.client.image_loads import SENDING, BlobProgress, load_images
from covey.client.stored_volumes import read_volumes
from covey.client.views import ServiceDetail
from covey.client.volume_moves import MoveStep
from covey.errors import AlreadyExists, NotFound, Refused
from covey.io.own_thread import run_to_end
from covey.model.cluster_images import ClusterImage
from covey.model.names import listed, node_name
from covey.model.objects import Node, Volume
from covey.model.port_index import PortIndex
from covey.model.states import FileKind, NodeState
from covey.model.volume_states import has_directory

from ..exported import SwarmExport
from ..inventory import image_names
from ..next_steps import ImportOutcome
from ..options import ImportOptions
from ..recollection import with_first_times, with_histories
from ..translation import IMAGE, NETWORK, SERVICE, VOLUME, Named, Translation
from .import_run import ImportCallbacks, ImportRun
from .record_store import RecordStore
from .service_import import ServiceImport
from .source_host import SourceHost
from .source_swarm import find_activity
from .volume_import import VolumeImport


async def run_import(
    host: Host, cluster: ClusterClient, export: SwarmExport, options: ImportOptions, tell: ImportCallbacks
) -> ImportOutcome:
    """Import all that can be imported now. Raises an error before the first change if a name or a port is taken.

    With `options.plan` it goes through the same steps, and changes nothing.
    """
    store = await RecordStore.load(cluster, export.swarm_id)
    nodes = {each.id: each for each in await cluster.nodes() if each.status.state is not NodeState.DOWN}
    target_ids = _target_ids(export, options, nodes)
    export = with_first_times(export, store.record)
    hosts = {each.name: SourceHost(each) for each in export.nodes}
    export, swarm = with_histories(export, await find_activity(export, hosts, tell.warn), store.record)
    run = ImportRun(cluster, store, export, options, tell, swarm, hosts, nodes, target_ids)
    return await _Importer(host, run).run()


def _target_ids(export: SwarmExport, options: ImportOptions, nodes: Mapping[str, Node]) -> dict[str, str]:
    """Return the id of the cluster's node that replaces each node of the swarm: that of `--to`, or of the same name."""
    by_name = {node_name(each).lower(): id for id, each in nodes.items()}
    for old, new in options.renamed.items():
        if new.lower() not in by_name:
            raise NotFound(
                f"--to {old}={new}: no such node is up; the cluster has {', '.join(sorted(by_name))}"
            )
    wanted = {each.name: options.renamed.get(each.name, each.name).lower() for each in export.nodes}
    return {old: by_name[new] for old, new in wanted.items() if new in by_name}


class _Importer:
    def __init__(self, host: Host, run: ImportRun) -> None:
        self._host, self._run, self._cluster, self._record = host, run, run.cluster, run.record
        self._export, self._options, self._tell = run.export, run.options, run.tell
        self._wanted = Translation(run.export, run.options.stack, run.options.renamed)
        self._present = dict[Named, str]()  # the ids of the cluster's services, networks, secrets and configs
        self._services = dict[str, ServiceDetail]()
        self._left = list[str]()  # messages that say what is left to do

    async def run(self) -> ImportOutcome:
        run = self._run
        await self._read_cluster()
        services = ServiceImport(run, self._wanted, self._services)
        await services.read()
        images = [each.image for each in await ClusterImages(self._cluster.channel).list()]
        wanted_images = self._needed_images(services.to_create)
        foreign = [*self._foreign_objects(), *self._foreign_images(wanted_images, images)]
        kept_volumes = await self._check_names(foreign)
        self._warn_of_stale_export()
        await self._label_nodes()
        await self._create_networks_and_files()
        await self._update_recreated()
        digests = await self._load_images(wanted_images, images)
        volumes = await VolumeImport(run, kept_volumes).copy_all(self._volume_names())
        self._left += (
            f"volume {name} is not copied: {each.problem}" for name, each in volumes.items() if each.problem
        )
        await services.create_and_start(self._present, digests, volumes)
        may_be_in_place = len(run.hosts) == len(run.nodes) == 1
        return ImportOutcome(
            run.export,
            run.swarm,
            run.record,
            left=[*self._left, *services.left],
            services=[
                each for name, each in self._wanted.sources.items() if Named(SERVICE, name) not in foreign
            ],
            verdicts=services.verdicts,
            started=services.started,
            running=services.running,
            volumes=volumes,
            nodes=await self._cluster.nodes(),
            is_in_place=may_be_in_place and bool(await run.freed_hosts(run.hosts)),
            outdated=services.outdated,
            updated=services.updated,
            stored=await read_volumes(self._cluster),
        )

    # --- before anything changes ---

    async def _read_cluster(self) -> None:
        self._services = {each.service.name: each for each in await self._cluster.services()}
        self._present = {Named(SERVICE, name): each.service.id for name, each in self._services.items()}
        self._present |= {Named(NETWORK, each.spec.name): each.id for each in await self._cluster.networks()}
        for kind in FileKind:
            files = await self._cluster.files(kind)
            self._present |= {Named(kind.name.lower(), each.spec.name): each.id for each in files}

    def _foreign_objects(self) -> Iterator[Named]:
        """Yield the cluster's objects that have a name that the import needs, and that no import has created."""
        services = (Named(SERVICE, each) for each in self._wanted.services)
        folded = {(each.kind, each.name.casefold()): id for each, id in self._present.items()}
        for named in (*self._wanted.networks, *self._wanted.files, *services):
            if (id := folded.get((named.kind, named.name.casefold()))) and not self._record.has_made(
                named, id
            ):
                yield named

    def _foreign_images(
        self, wanted: Mapping[str, Sequence[str]], present: Sequence[ClusterImage]
    ) -> Iterator[Named]:
        """Yield the wanted names that the cluster has given to other images, which no import has loaded."""
        own = {id for what, id in self._record.made.items() if what.startswith(f"{IMAGE} ")}
        for id, names in wanted.items():
            for image in (each for each in present if each.id not in own and not self._is_image(id, each)):
                if not self._record.has_made(Named(IMAGE, id), image.id):
                    yield from (Named(IMAGE, name) for name in names if name in image.names)

    def _is_image(self, id: str, image: ClusterImage) -> bool:
        """Tell whether an image of the cluster is the image that has Docker's `id`.

        Usually that id is the digest of the image's config. In containerd's store it is not, so the record is asked,
        too.
        """
        return image.config.digest == id or self._record.made.get(str(Named(IMAGE, id))) == image.id

    async def _check_names(self, foreign: Sequence[Named]) -> set[str]:
        """Raise an error if names or ports are taken. Returns the volumes for which `--use-existing` is meant."""
        stored = (await read_volumes(self._cluster)).all(Volume)
        known = {each.name for each in stored if has_directory(each) and not each.is_remote}
        names, options = self._volume_names(), self._options
        volumes = [Named(VOLUME, name) for name in names if name in known and self._is_new_volume(name)]
        taken = [
            f"the cluster has a {named} that this import did not create; remove it, or use it "
            f"in place of the swarm's with --use-existing {named.kind}:{named.name}"
            for named in (*foreign, *volumes)
            if not options.keeps(named.kind, named.name)
        ]
        if taken := [*taken, *self._taken_ports()]:
            raise AlreadyExists("nothing was imported:\n" + "\n".join(f"  {each}" for each in taken))
        # `--use-existing NAME` without a kind does not keep a volume if it may be meant for another object of that
        # name, such as a secret or a network.
        others = {each.name for each in (*foreign, *self._wanted.refused)} - {each.name for each in volumes}
        return {
            name
            for name in names
            if f"{VOLUME}:{name}" in options.use_existing
            or (name in options.use_existing and name not in others)
        }

    def _is_new_volume(self, name: str) -> bool:
        """Tell whether a volume is to be copied, and no import has begun that."""
        copies = self._export.copies(name).values()
        is_plain = bool(copies) and all(each.driver == "local" and not each.options for each in copies)
        is_ours = any(
            str(Named(SERVICE, each.name)) in self._record.made for each, _ in self._export.users(name)
        )
        return is_plain and not is_ours and name not in self._record.copies

    def _taken_ports(self) -> Iterator[str]:
        for name in (each for each in self._wanted.services if each not in self._services):
            for other, detail in self._services.items():
                taken = PortIndex(detail.service.ports)
                for port in self._wanted.services[name].endpoint.ports:
                    if port.published_port and taken.excludes(port):
                        yield (
                            f"service {name} publishes port {port.published_port}; remove that "
                            f"port from service {other}"
                        )

    def _volume_names(self) -> list[str]:
        mounts = (mount for name in self._wanted.services for mount in self._wanted.sources[name].volumes)
        return sorted({each.name for each in mounts if not each.anonymous})

    def _needed_images(self, services: Sequence[str]) -> dict[str, list[str]]:
        """Return the saved images that these services need: their names in the cluster, by Docker's id."""
        needed, names = dict[str, list[str]](), image_names(self._export)
        for name in (each for each in services if each in names):
            own = needed.setdefault(self._wanted.sources[name].image_id, [])
            own += [] if names[name] in own else [names[name]]
        return needed

    def _warn_of_stale_export(self) -> None:
        live, stack = self._run.swarm.services, self._options.stack
        exported = {each.name for each in self._export.services}
        if live is None:
            self._tell.warn(
                "no manager of the swarm answers, so it is not known what has changed there since the export"
            )
        elif new := [
            name for name, each in live.items() if name not in exported and stack in ("", each.stack)
        ]:
            self._tell.warn(
                f"the export lacks {listed(sorted(new), 20)}, which the swarm now has; export again"
            )
        if any(not each.version for each in self._export.services):
            self._tell.warn(
                "the export was made by release 0.4.0, which did not record which services had "
                "ended, or were stopped for the move; export again, if you can"
            )
        if live is not None and (
            gone := sorted(self._record.held & self._services.keys() - exported - live.keys())
        ):
            self._tell.warn(
                f"the swarm no longer has {listed(gone, 20)}; remove that here with `covey service rm`"
            )

    # --- all but volumes and services ---

    async def _label_nodes(self) -> None:
        """Add the labels of the swarm's nodes to the cluster's, only once, so that later changes by people stay.

        `ImportRun.nodes` gets the labels, too, even in a plan: the start rule checks constraints against those nodes.
        """
        nodes, target_ids = self._run.nodes, self._run.target_ids
        for old in (each for each in self._export.nodes if each.labels):
            if old.name not in target_ids:
                self._tell.warn(
                    f"the labels of {old.name} will be applied once there is a node of that "
                    f"name, or with --to {old.name}=NODE"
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

    async def _create_networks_and_files(self) -> None:
        """Create the missing networks, secrets and configs.

        Networks with a chosen subnet come first, or the cluster might assign that subnet to another network.
        """
        networks = sorted(self._wanted.networks.items(), key=lambda each: not each[1].ipam)
        makers = {named: partial(self._cluster.create_network, spec) for named, spec in networks}
        for named, file in self._wanted.files.items():
            makers[named] = partial(self._cluster.create_file, file.spec, file.data)
        missing = [named for named in makers if named not in self._present]
        self._record.made |= {str(named): "" for named in missing}
        self._record.created |= {str(named): self._wanted.created[named] for named in missing}
        await self._run.save()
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
        await self._run.save()
        refused = self._wanted.refused.items()
        self._left += (
            f"{named} is not created: {why}" for named, why in refused if named not in self._present
        )

    async def _update_recreated(self) -> None:
        """Handle the objects that the swarm has removed and created again under the same name since their import.

        A secret or config is updated, but services that have started keep its old data. A network only causes a
        warning.
        """
        for named, created in self._wanted.created.items():
            id, before = self._present.get(named), self._record.created.get(str(named))
            if not (id and before and self._record.has_made(named, id)) or created <= before:
                continue
            if file := self._wanted.files.get(named):
                self._tell.say(f"update {named}")
                if not self._options.plan:
                    stored, _ = await self._cluster.get_file(file.spec.kind, id)
                    await self._cluster.update_file(id, stored.meta.version, file.spec, file.data, roll=False)
                self._record.created[str(named)] = created
            elif named.kind == NETWORK:
                self._tell.warn(
                    f"the swarm has recreated {named}; the cluster keeps it with its first settings"
                )
            elif not self._options.keeps(named.kind, named.name):
                # The cluster's secret is outdated. Treat it as missing, so that no service is created with it.
                del self._present[named]
                self._left.append(
                    f"the swarm has recreated {named}, and the export lacks its data; export again with "
                    f"--with-secrets, or give it with `covey secret update`, and add --use-existing secret:{named.name}"
                )

    async def _load_images(
        self, wanted: Mapping[str, Sequence[str]], present: Sequence[ClusterImage]
    ) -> dict[str, str]:
        """Load and tag the `wanted` images that the cluster lacks. Returns the cluster's digests by Docker's ids."""
        digests = dict[str, str]()
        for id, names in wanted.items():
            kept = (
                each
                for each in present
                if any(self._options.keeps(IMAGE, n) and n in each.names for n in names)
            )
            if found := next(kept, None) or next(
                (each for each in present if each.names and self._is_image(id, each)), None
            ):
                digests[id] = found.id
                for name in (each for each in names if each not in found.names and not self._options.plan):
                    await ClusterImages(self._cluster.channel).tag(found.id, name)
        if missing := wanted.keys() - digests.keys():
            with self._tell.open_export() as reader:
                for image in self._export.images:
                    if image.id in missing:
                        self._tell.say(f"load image {', '.join(wanted[image.id])}")
                    if image.id in missing and not self._options.plan:
                        digests[image.id] = await self._load_image(image.id, wanted[image.id], reader.part())
                    elif not self._options.plan:
                        await run_to_end(reader.skip_part)
        return digests

    async def _load_image(self, id: str, names: Sequence[str], archive: Iterator[bytes]) -> str:
        self._record.made[str(Named(IMAGE, id))] = ""
        await self._run.save()
        (loaded,) = await load_images(self._host, _pieces(archive), names=names, progress=self._show_load)
        self._record.made[str(Named(IMAGE, id))] = loaded.digest
        return loaded.digest

    def _show_load(self, progress: BlobProgress) -> None:
        if progress.warning:
            self._tell.warn(progress.warning)
        elif progress.step == SENDING:
            self._tell.show(MoveStep("sending its layers", progress.done_bytes, progress.total_bytes))


async def _pieces(part: Iterator[bytes]) -> AsyncIterator[bytes]:
    while piece := await run_to_end(partial(next, part, b"")):
        yield piece
