"""The interface for reading the store, and its indexes.

A new index is one constant here and one line per kind in `KEYS`.
"""

from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from typing import Any, Protocol

from covey.model.backups import has_dump
from covey.model.binding_owners import services_of
from covey.model.cluster_images import cluster_image_of
from covey.model.networks.fixed_addresses import fixed_numbers
from covey.model.objects import (
    Binding,
    ClusterImage,
    Endpoint,
    FileContent,
    Network,
    Node,
    Release,
    Revision,
    Service,
    SpareCopy,
    StoredFile,
    Task,
    Volume,
    VolumeLocation,
)
from covey.model.released_texts import firewall_problems
from covey.model.specs import PortConfig, files_of
from covey.model.states import FileKind, VolumeState
from covey.model.volumes import writes_files

from .kinds import ObjectKind, T


class Index:
    """A way to find objects other than by id. An object may have several values in an index, or none."""

    __slots__ = ("ignores_case", "name", "unique")

    def __init__(
        self, name: str, *, folded: bool = False, unique: frozenset[ObjectKind] = frozenset()
    ) -> None:
        self.name = name
        self.ignores_case = folded  # without regard to case
        self.unique = unique  # the kinds of which no two objects may share a value

    def value(self, asked: Hashable) -> Hashable:
        """Give a value in the form in which the index has it."""
        return asked.casefold() if self.ignores_case and isinstance(asked, str) else asked

    def __repr__(self) -> str:
        return f"BY_{self.name.upper()}"


BY_NAME = Index("name", folded=True, unique=frozenset({Service, Network, StoredFile, Volume}))
BY_SERVICE = Index("service")
BY_BOUND = Index("bound")  # the bindings that name a volume, by its id
BY_REPLACED = Index("replaced")  # the bindings whose empty start has left a volume, by its id
BY_TARGET = Index("target")  # the busy volumes that put files on a node, by its id
BY_PLACE = Index("place")  # volumes, by their home and their name
BY_UNREPORTED = Index("unreported")  # True finds the nodes that have never listed their volumes
BY_NODE = Index("node")  # "" finds the tasks that have no node yet
BY_NETWORK = Index("network")
BY_TASK = Index("task")
BY_OWNER = Index("owner", folded=True)  # the name of the service whose sidecar a service is
BY_DEPENDENCY = Index("dependency", folded=True)  # the names in `depends_on`
BY_FILE = Index("file")
BY_LOGIN = Index("login")  # the name of its secret, in lower case; True finds all revisions that have one
BY_VOLUME = Index("volume")  # unlike other names, those of volumes differ by case
BY_IMAGE = Index("image")  # a name of an image of the cluster; for revisions, its digest
BY_STACK = Index("stack")
BY_ROLE = Index("role")  # the one that a node has, and the one that it is to have
BY_STATE = Index("state")
BY_FIREWALL = Index("firewall")  # True: the nodes that report a problem with their firewall
BY_INGRESS = Index("ingress")  # True finds the ingress network, and those before it that are being removed
BY_ROUTED = Index("routed")  # True finds the revisions that have routes
BY_BACKUP = Index("backup")  # True finds the revisions that have backups
BY_DATA = Index("data")  # True finds the revisions that write files, or have a dump
BY_STANDBY = Index(
    "standby"
)  # True finds the volumes that have a standby, and the revisions that ask for one
BY_ROUTE = Index("route")  # the host names of routes
BY_ADDRESS = Index("address")  # the fixed ones: (the id of a network, a number)
BY_PORT = Index("port")  # the published numbers, with those of health ports; 0 is not among them

Keys = Callable[[Any], Collection[Hashable]]

KEYS: Mapping[ObjectKind, Mapping[Index, Keys]] = {
    Node: {
        BY_NAME: lambda node: (node.description.hostname,),  # not unique: two hosts may be called the same
        BY_ROLE: lambda node: {node.role, node.spec.role},
        BY_STATE: lambda node: (node.status.state,),
        BY_UNREPORTED: lambda node: (True,) if node.awaits_volumes else (),
        BY_FIREWALL: lambda node: (True,) if firewall_problems(node) else (),
    },
    Service: {
        BY_NAME: lambda service: () if service.pending_delete else (service.name,),
        BY_NETWORK: lambda service: service.virtual_ips and {vip.network_id for vip in service.virtual_ips},
        BY_PORT: lambda service: service.ports and _port_numbers(service.ports),
    },
    Revision: {
        BY_SERVICE: lambda revision: (revision.service_id,),
        BY_NETWORK: lambda revision: (
            revision.spec.task.networks and {network.target for network in revision.spec.task.networks}
        ),
        BY_FILE: lambda revision: {file.file for file in files_of(revision.spec)},
        BY_PORT: lambda revision: _port_numbers(revision.spec.endpoint.ports),
        BY_ADDRESS: lambda revision: tuple(fixed_numbers(revision.spec).items()),
        BY_ROUTED: lambda revision: revision.spec.endpoint.routes and (True,),
        BY_BACKUP: lambda revision: () if revision.spec.backup is None else (True,),
        BY_DATA: lambda revision: (True,) if writes_files(revision.spec) or has_dump(revision.spec) else (),
        BY_STANDBY: lambda revision: (True,) if revision.spec.standby_ns else (),
        BY_ROUTE: lambda revision: {route.host for route in revision.spec.endpoint.routes},
        BY_LOGIN: lambda revision: (
            ((name := revision.spec.endpoint.route_login) and (True, name.casefold())) or ()
        ),
        BY_VOLUME: lambda revision: {mount.source for mount in revision.spec.task.container.mounts},
        BY_DEPENDENCY: lambda revision: [each.service for each in revision.spec.depends_on],
        BY_IMAGE: lambda revision: cluster_image_of(revision.spec),
        BY_OWNER: lambda revision: (
            (name,) if (name := revision.spec.task.network_of) and not revision.spec.one_off else ()
        ),
    },
    Task: {
        BY_SERVICE: lambda task: (task.service_id,),
        BY_NODE: lambda task: (task.node_id,),
    },
    Network: {
        BY_NAME: lambda network: () if network.pending_delete else (network.spec.name,),
        BY_INGRESS: lambda network: (network.spec.ingress,),
    },
    Endpoint: {
        BY_NETWORK: lambda endpoint: (endpoint.network_id,),
        BY_NODE: lambda endpoint: (endpoint.node_id,),
        BY_TASK: lambda endpoint: (endpoint.task_id,),
        BY_SERVICE: lambda endpoint: (endpoint.service_id,),
    },
    StoredFile: {
        BY_NAME: lambda file: (file_key(file.spec.kind, file.spec.name),),
    },
    FileContent: {
        BY_FILE: lambda content: (content.file_id,),
    },
    VolumeLocation: {},
    Volume: {
        BY_NAME: lambda volume: () if volume.state is VolumeState.OLD else ((volume.home, volume.name),),
        BY_VOLUME: lambda volume: (volume.name,),
        BY_NODE: lambda volume: (volume.home,),
        BY_PLACE: lambda volume: ((volume.home, volume.name),),
        BY_STATE: lambda volume: (volume.state,),
        BY_TARGET: lambda volume: (volume.operation.to_node_id,) if volume.operation else (),
        BY_STANDBY: lambda volume: (True,) if volume.standby else (),
    },
    Binding: {
        BY_VOLUME: lambda binding: (binding.name,),
        BY_BOUND: lambda binding: (binding.volume_id,),
        BY_REPLACED: lambda binding: (binding.replaced_id,) if binding.replaced_id else (),
        BY_SERVICE: services_of,  # by name
    },
    SpareCopy: {
        BY_VOLUME: lambda spare: (spare.name,),
        BY_NODE: lambda spare: (spare.node_id,),
    },
    ClusterImage: {
        BY_IMAGE: lambda image: image.names,
        BY_NODE: lambda image: {*image.holders, *image.receivers},
    },
    Release: {
        BY_STACK: lambda release: (release.stack,),
    },
}


def file_key(kind: FileKind, name: str) -> str:
    """Return what `BY_NAME` has for a secret or config. One of each may have the same name."""
    return f"{kind.name}/{name}"


def _port_numbers(ports: Iterable[PortConfig]) -> set[int]:
    return {each.published_port for port in ports for each in port.opened()} - {0}


def keys(by: Index, values: Collection[Hashable]) -> Collection[Hashable]:
    """Give the values of an object as an index has them, each once."""
    if by.ignores_case:
        return set(map(by.value, values))
    return values if len(values) < 2 else set(values)


class View(Protocol):
    """A consistent state of the cluster, for as long as the reader does not await."""

    @property
    def index(self) -> int:
        """The log index of the last entry applied."""
        ...

    def get(self, kind: type[T], id: str) -> T | None:
        """Find one object by id."""
        ...

    def all(self, kind: type[T]) -> Iterable[T]:
        """Give all objects of a kind, ordered by id."""
        ...

    def find(self, kind: type[T], by: Index, value: Hashable) -> Sequence[T]:
        """Find the objects that the index `by` has under `value`, ordered by id. `KEYS` lists each kind's indexes."""
        ...
