"""The initial content of a cluster's store, passed from coveyd to the first manager.

`covey init` (a new cluster) and `covey cluster restore` (all objects of a backup) write it to
`STATE/manager/bootstrap.msgpack`, readable only by root because it has the root key. A manager that finds the
file when it starts writes these objects, unless its store already has a cluster. The cluster object comes last,
and then the file is removed. So this can be interrupted at any point.
"""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TypeVar

import msgspec
from msgspec import Struct

from covey.errors import Corrupt
from covey.io import files, host_key
from covey.model.objects import (
    BackupSeries,
    Binding,
    Cluster,
    ClusterImage,
    Endpoint,
    FileContent,
    Network,
    Node,
    NotificationReceiver,
    Object,
    Part,
    Release,
    Revision,
    RouteAuthority,
    RouteCertificate,
    Service,
    SpareCopy,
    StoredFile,
    Task,
    Volume,
    VolumeLocation,
)

T = TypeVar("T", bound=Object)


class ClusterBootstrap(Part, frozen=True):
    """The objects every new cluster begins with: itself, its first manager's node, the ingress network."""

    format: int = 1
    cluster: Cluster = Cluster()
    node: Node = Node()
    ingress: Network = Network()

    def objects(self) -> Iterator[Object]:
        """Give all objects, the cluster last."""
        yield from (self.node, self.ingress, self.cluster)


class ClusterContent(Part, frozen=True):
    """Everything a cluster holds. `format` has no default, so that it always stands in the file."""

    format: int
    cluster: Cluster
    nodes: tuple[Node, ...] = ()
    services: tuple[Service, ...] = ()
    revisions: tuple[Revision, ...] = ()
    tasks: tuple[Task, ...] = ()
    networks: tuple[Network, ...] = ()
    endpoints: tuple[Endpoint, ...] = ()
    files: tuple[StoredFile, ...] = ()
    contents: tuple[FileContent, ...] = ()
    volumes: tuple[VolumeLocation, ...] = ()  # only in a file that an earlier release has left
    images: tuple[ClusterImage, ...] = ()
    route_authorities: tuple[RouteAuthority, ...] = ()
    route_certificates: tuple[RouteCertificate, ...] = ()
    backup_series: tuple[BackupSeries, ...] = ()
    receivers: tuple[NotificationReceiver, ...] = ()
    releases: tuple[Release, ...] = ()
    spare_copies: tuple[SpareCopy, ...] = ()
    stored_volumes: tuple[Volume, ...] = ()
    bindings: tuple[Binding, ...] = ()

    def objects(self) -> Iterator[Object]:
        """Give all objects, the cluster last."""
        yield from self.nodes
        yield from self.networks
        yield from self.services
        yield from self.revisions
        yield from self.tasks
        yield from self.endpoints
        yield from self.files
        yield from self.contents
        yield from self.volumes
        yield from self.images
        yield from self.route_authorities
        yield from self.route_certificates
        yield from self.backup_series
        yield from self.receivers
        yield from self.releases
        yield from self.spare_copies
        yield from self.stored_volumes
        yield from self.bindings
        yield self.cluster


Bootstrap = ClusterBootstrap | ClusterContent
CONTENT_FORMAT = 2


class _Head(Struct):
    format: int = 1


def content_of(cluster: Cluster, objects: Sequence[Object]) -> ClusterContent:
    """Sort objects by kind, and replace the cluster among them by `cluster`.

    Switches are left out: a restored cluster must not make one that was confirmed at another time.
    """

    def of(kind: type[T]) -> tuple[T, ...]:
        return tuple(item for item in objects if isinstance(item, kind))

    return ClusterContent(
        format=CONTENT_FORMAT,
        cluster=cluster,
        nodes=of(Node),
        services=of(Service),
        revisions=of(Revision),
        tasks=of(Task),
        networks=of(Network),
        endpoints=of(Endpoint),
        files=of(StoredFile),
        contents=of(FileContent),
        stored_volumes=of(Volume),
        bindings=of(Binding),
        images=of(ClusterImage),
        route_authorities=of(RouteAuthority),
        route_certificates=of(RouteCertificate),
        receivers=of(NotificationReceiver),
        backup_series=of(BackupSeries),
        releases=of(Release),
        spare_copies=of(SpareCopy),
    )


def path_in(state_dir: Path) -> Path:
    """Return the path of the file."""
    return state_dir / "manager" / "bootstrap.msgpack"


def encode(bootstrap: Bootstrap) -> bytes:
    """Encode the content of the file."""
    return msgspec.msgpack.encode(bootstrap)


def save(state_dir: Path, bootstrap: Bootstrap) -> None:
    """Write the file durably. Only root can read it."""
    path = path_in(state_dir)
    files.make_private_directory(path.parent)
    host_key.write(path, encode(bootstrap))


def load(path: Path) -> Bootstrap | None:
    """Read the file, or return None if it is missing. Raises `Corrupt` with its name if it is invalid."""
    try:
        data = host_key.read(path)
    except FileNotFoundError:
        return None
    try:
        found = msgspec.msgpack.decode(data, type=_Head).format
        if found == CONTENT_FORMAT:
            return msgspec.msgpack.decode(data, type=ClusterContent)
        if found == 1:
            return msgspec.msgpack.decode(data, type=ClusterBootstrap)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise Corrupt(
            f"{path}: cannot read the initial cluster state ({error}); run `covey leave --force`, then `covey init`"
        ) from error
    raise Corrupt(f"{path}: format {found} is not supported by this version; run the version that wrote it")
