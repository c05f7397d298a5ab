"""The contents of an export of a swarm. These structs are stored in files: add fields, but do not rename them.

A field that refers to a node has the node's name, not its id.
"""

from typing import Any

from msgspec import Struct

from covey.model.stacks import stack_of
from covey.model.states import FileKind

Json = dict[str, Any]


class SwarmNode(Struct, frozen=True):
    """A node of the swarm, with the `address` of its dockerd.

    `data_root` is Docker's data directory there. It is empty if no export could ask the node.

    `read_at` is the time of the first export, by the node's own clock. The import looks for volumes that were written
    since then. A later export keeps that time, because it does not show what tasks did between the two exports.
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

    * `anonymous`: the next task would get another volume. That includes a name that a template makes from an id.
    * `by_host`: a template puts the node's host name into the volume's name.
    * `is_blank`: the volume is anonymous, and an export has seen that it has no files.
    """

    name: str
    target: str
    nodes: tuple[str, ...] = ()
    writes: bool = True
    anonymous: bool = False
    by_host: bool = False
    is_blank: bool = False


class SwarmImage(Struct, frozen=True):
    """An image that is saved in the export: Docker's id of it, its name in the cluster, and a node that has it."""

    id: str
    name: str
    node: str


class LastRun(Struct, frozen=True):
    """The state of a service's last tasks: for each slot the task that runs, or else the last that has run.

    * `index`: Docker's version index of that state, which rises with each change. 0: nothing is known.
    * `has_ended`: the tasks have ended, and the swarm restarts none of them.
    * `was_interrupted`: they have ended, but none by itself; a drain, for example, has shut them down.
    * `is_half_updated`: a running task has other container settings than the service's spec.
    * `image`: Docker's id of the image that they run, if the spec has only a tag and an import has asked the nodes.
    """

    index: int = 0
    has_ended: bool = False
    was_interrupted: bool = False
    is_half_updated: bool = False
    image: str = ""


class SwarmService(Struct, frozen=True):
    """A service of the swarm, with Docker's `spec` and the `nodes` of its last tasks.

    * `image_id`: Docker's id of its image, if that is saved in the export. Otherwise the image comes from a registry.
    * `image_digest`, `pulled_id`: the registry's digest and Docker's id of the image, if the spec has only a tag.
    * `version`: Docker's version index of the service. It is 0 in the exports of release 0.4.0, which also lack all the
      fields that follow it.
    * `is_stopped`: the service is stopped for the move. `spec` is then as it was before the stop (see `history`).
    * `previous_replicas`: the number of replicas in Docker's `PreviousSpec`.
    * `former_nodes`: other nodes on which earlier tasks were seen.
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
        """Docker's id of the image that the export has found for the spec's tag; empty if the spec pins a digest."""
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
        """Whether its restart policy lets a task end without being replaced."""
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
        """The nodes that no export could ask, so that their volumes are unknown."""
        return [each.name for each in self.nodes if not each.data_root]

    def copies(self, name: str) -> dict[str, SwarmVolume]:
        """Return all copies of a volume, by node."""
        return {each.node: each for each in self.volumes if each.name == name}

    def users(self, name: str) -> list[tuple[SwarmService, MountedVolume]]:
        """List the services that mount a volume."""
        return [(each, mount) for each in self.services for mount in each.volumes if mount.name == name]

    def current_nodes(self, name: str) -> list[str]:
        """Name the nodes that have the current data of a volume; none if the export cannot tell.

        Those are the nodes of the tasks that write to it or, if no service writes, of the tasks that read it. If no
        task is known, a single copy is taken as current, provided that all nodes were read.
        """
        mounts = [mount for _, mount in self.users(name)]
        used = [each for each in mounts if each.writes] or mounts
        nodes, copies = sorted({node for each in used for node in each.nodes}), self.copies(name)
        is_only = len(copies) == 1 and not self.unread_nodes
        return nodes or (list(copies) if is_only else [])
