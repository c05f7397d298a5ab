"""What an export of a swarm has. Nodes go by their names. These fields are stored in files: add, but do not rename."""

from typing import Any

from msgspec import Struct

from covey.model.stacks import stack_of
from covey.model.states import FileKind

Json = dict[str, Any]


class SwarmNode(Struct, frozen=True):
    """A node, with the `address` of its dockerd. `data_root` is empty if the export could not ask it.

    `read_at` is the time of the first export by the node's own clock. A later one does not show what tasks did between.
    """

    id: str
    name: str
    address: str = ""
    data_root: str = ""
    labels: dict[str, str] = {}
    read_at: str = ""
    is_manager: bool = False


class SwarmVolume(Struct, frozen=True):
    """A volume of one node, and the `path` of its files there."""

    name: str
    node: str
    path: str
    driver: str = "local"
    options: dict[str, str] = {}
    labels: dict[str, str] = {}


class MountedVolume(Struct, frozen=True):
    """A volume that a service mounts, and the `nodes` on which its tasks had it; none if no task is known.

    It is `anonymous` if the next task would get another one. `by_host`: its name has that of the node in it.
    An anonymous one `is_blank` if it was seen without files.
    """

    name: str
    target: str
    nodes: tuple[str, ...] = ()
    writes: bool = True
    anonymous: bool = False
    by_host: bool = False
    is_blank: bool = False


class SwarmImage(Struct, frozen=True):
    """An image that no registry has: Docker's id of it, its name in the cluster, and a node that has it."""

    id: str
    name: str
    node: str


class LastRun(Struct, frozen=True):
    """What the last tasks of a service have shown at the swarm's `index`, which rises with each change; 0 if nothing.

    It `has_ended` if none of them is restarted, and `was_interrupted` if none has ended by itself. It `is_half_updated`
    if one's container has other settings than the spec's. `image` is Docker's id of what they run by a tag.
    """

    index: int = 0
    has_ended: bool = False
    was_interrupted: bool = False
    is_half_updated: bool = False
    image: str = ""


class SwarmService(Struct, frozen=True):
    """A service, and the `nodes` of its tasks. Its image is the saved one `image_id`, or a registry's.

    `version` is Docker's of the service, and 0 in the exports of release 0.4.0, which lack all that follows it. If it
    `is_stopped` for the move, `spec` is as it was before (`history`). `previous_replicas` is of the spec before this
    one. Earlier tasks were seen on `former_nodes`. `pulled_id` is Docker's id of the image with `image_digest`.
    """

    spec: Json
    nodes: tuple[str, ...] = ()
    volumes: tuple[MountedVolume, ...] = ()
    image_id: str = ""
    image_digest: str = ""
    version: int = 0
    last_run: LastRun = LastRun()
    is_stopped: bool = False
    previous_replicas: int = 0
    former_nodes: tuple[str, ...] = ()
    pulled_id: str = ""

    @property
    def unpinned_image(self) -> str:
        """Docker's id of the image that the export has found by its tag."""
        return "" if "@" in self.image else self.image_id or self.pulled_id

    @property
    def name(self) -> str:
        """The name of the service."""
        return str(self.spec["Name"])

    @property
    def stack(self) -> str:
        """The name of its stack, if it has one."""
        return stack_of(self.spec.get("Labels") or {})

    @property
    def replicas(self) -> int | None:
        """The number of its tasks, if it is replicated."""
        mode = self.spec.get("Mode") or {"Replicated": {}}
        return int(mode["Replicated"].get("Replicas", 1)) if "Replicated" in mode else None

    @property
    def can_end(self) -> bool:
        """Whether the swarm may leave a task of it ended."""
        policy = self.spec["TaskTemplate"].get("RestartPolicy") or {}
        return policy.get("Condition", "any") != "any" or bool(policy.get("MaxAttempts"))

    @property
    def is_global(self) -> bool:
        """Whether it has a task on each node."""
        return "Global" in (self.spec.get("Mode") or {})

    @property
    def constraints(self) -> list[str]:
        """Its constraints, as they are written."""
        return list((self.spec["TaskTemplate"].get("Placement") or {}).get("Constraints") or ())

    @property
    def image(self) -> str:
        """Its image, as it is written."""
        return str(self.spec["TaskTemplate"].get("ContainerSpec", {}).get("Image", ""))


class SwarmFile(Struct, frozen=True):
    """A secret or config. The spec of a secret has `Data` only if that was read. `created` is a time in UTC."""

    kind: FileKind
    spec: Json
    created: str = ""

    def __repr__(self) -> str:
        """Leave out the data, because it can be secret."""
        return f"SwarmFile({self.spec.get('Name')!r})"


class SwarmExport(Struct, frozen=True):
    """A swarm, as the host `machine` has read it from the manager at `address`.

    `network_names` are by id. `address_pools` and `subnet_size` say which subnets the swarm assigns by itself.
    """

    swarm_id: str
    address: str
    machine: str
    nodes: tuple[SwarmNode, ...] = ()
    services: tuple[SwarmService, ...] = ()
    networks: tuple[Json, ...] = ()
    network_names: dict[str, str] = {}
    files: tuple[SwarmFile, ...] = ()
    volumes: tuple[SwarmVolume, ...] = ()
    images: tuple[SwarmImage, ...] = ()
    address_pools: tuple[str, ...] = ("10.0.0.0/8",)
    subnet_size: int = 24

    @property
    def unread_nodes(self) -> list[str]:
        """The nodes of which it does not know the volumes."""
        return [each.name for each in self.nodes if not each.data_root]

    def copies(self, name: str) -> dict[str, SwarmVolume]:
        """Return all copies of a volume, by node."""
        return {each.node: each for each in self.volumes if each.name == name}

    def users(self, name: str) -> list[tuple[SwarmService, MountedVolume]]:
        """List the services that mount a volume."""
        return [(each, mount) for each in self.services for mount in each.volumes if mount.name == name]

    def current_nodes(self, name: str) -> list[str]:
        """Name the nodes whose copies of a volume count: those of its writers, else of its readers, else the only one."""
        mounts = [mount for _, mount in self.users(name)]
        used = [each for each in mounts if each.writes] or mounts
        nodes, copies = sorted({node for each in used for node in each.nodes}), self.copies(name)
        is_only = len(copies) == 1 and not self.unread_nodes
        return nodes or (list(copies) if is_only else [])
