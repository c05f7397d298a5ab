"""The options of a dev cluster, on disk."""

import json
import re
from dataclasses import asdict, dataclass

from covey.errors import Corrupt, InvalidArgument, NotFound
from covey.model.containers.node_access import check_allowed
from covey.model.placement.generic import offered
from covey.model.quantity import size_bytes, size_text

from .fabric import default_publish, port_range
from .paths import ClusterPaths, managers_max, workers_max

_format = 1
_btrfs_min_bytes = 256 << 20
_OF_NODE = re.compile(r"(\w+):(.*)")


@dataclass(frozen=True, slots=True)
class DevClusterConfig:
    """The options of `covey dev up`."""

    managers: int = 1
    workers: int = 2
    publish: tuple[str, ...] = default_publish
    generic: tuple[str, ...] = ()  # generic resources of nodes, as NODE:KIND=VALUE
    localhost: bool = False  # whether published ports are forwarded to this machine
    allow: tuple[str, ...] = ()  # the access that nodes allow, as [NODE:]ACCESS
    btrfs: tuple[str, ...] = ()  # the file systems for volumes, as [NODE:]SIZE

    def __post_init__(self) -> None:
        if not 1 <= self.managers <= managers_max:
            raise InvalidArgument(f"{self.managers} managers: a dev cluster has 1 to {managers_max}")
        if not 0 <= self.workers <= workers_max:
            raise InvalidArgument(f"{self.workers} workers: a dev cluster has 0 to {workers_max}")
        for ports in self.publish:
            port_range(ports)
        for offer in self.generic:
            node, colon, _ = offer.partition(":")
            if not colon:
                raise InvalidArgument(f"{offer!r} is not NODE:KIND=VALUE; write w1:gpu=UUID-1, or w1:ssd=3")
            self.require(node)
        for node in self.nodes:
            offered(self.generic_of(node), f"{node}'s generic resources")
        for entry in (*self.allow, *self.btrfs):
            if one := _OF_NODE.fullmatch(entry):
                self.require(one[1])
        for node in self.nodes:
            check_allowed(self.allowed_on(node))
            for size in _entries_for(node, self.btrfs):
                if size_bytes(size) < _btrfs_min_bytes:
                    raise InvalidArgument(
                        f"{size!r} is too small for Btrfs; give at least {size_text(_btrfs_min_bytes)}"
                    )

    @property
    def manager_nodes(self) -> list[str]:
        """The names of the managers: m1, m2, ..."""
        return [f"m{number}" for number in range(1, self.managers + 1)]

    @property
    def worker_nodes(self) -> list[str]:
        """The names of the workers: w1, w2, ..."""
        return [f"w{number}" for number in range(1, self.workers + 1)]

    @property
    def nodes(self) -> list[str]:
        """All nodes, managers first."""
        return [*self.manager_nodes, *self.worker_nodes]

    def generic_of(self, node: str) -> list[str]:
        """Return the generic resources of a node, in the format of coveyd's option."""
        pairs = (offer.partition(":") for offer in self.generic)
        return [offer for name, _, offer in pairs if name == node]

    def allowed_on(self, node: str) -> list[str]:
        """Return the access that a node allows, in the format of coveyd's option."""
        return _entries_for(node, self.allow)

    def btrfs_bytes(self, node: str) -> int:
        """Return the size of a node's Btrfs, or 0 if it has none. Of several sizes, the last counts."""
        return next(map(size_bytes, reversed(_entries_for(node, self.btrfs))), 0)

    def require(self, node: str) -> None:
        """Raise NotFound if this cluster has no such node."""
        if node not in self.nodes:
            raise NotFound(f"this cluster has no node '{node}'; its nodes are {', '.join(self.nodes)}")


def _entries_for(node: str, entries: tuple[str, ...]) -> list[str]:
    """Return the values of the `[NODE:]VALUE` entries that apply to a node."""
    matches = ((_OF_NODE.fullmatch(entry), entry) for entry in entries)
    return [one[2] if one else entry for one, entry in matches if not one or one[1] == node]


def save(paths: ClusterPaths, record: DevClusterConfig) -> None:
    """Save the configuration atomically, even if the machine crashes meanwhile."""
    paths.root.mkdir(parents=True, exist_ok=True)
    fresh = paths.config_file.with_suffix(".new")
    fresh.write_text(json.dumps({"format": _format, "name": paths.name, **asdict(record)}, indent=1))
    fresh.replace(paths.config_file)


def load(paths: ClusterPaths) -> DevClusterConfig:
    """Read the configuration of the cluster at `place`. Raises NotFound if there is no cluster with that name."""
    try:
        kept = json.loads(paths.config_file.read_text())
        if kept["format"] != _format:
            raise Corrupt(
                f"{paths.config_file} has format {kept['format']}, not {_format}; run `covey dev down`"
            )
        generic = tuple(map(str, kept.get("generic", ())))
        allow = tuple(map(str, kept.get("allow", ())))
        btrfs = tuple(map(str, kept.get("btrfs", ())))
        managers, workers = int(kept["managers"]), int(kept["workers"])
        return DevClusterConfig(
            managers, workers, tuple(kept["publish"]), generic, bool(kept.get("localhost")), allow, btrfs
        )
    except FileNotFoundError as error:
        raise NotFound(
            f"there is no dev cluster '{paths.name}' in this checkout; start one with `covey dev up --name {paths.name}`"
        ) from error
    except (ValueError, KeyError, TypeError) as error:
        raise Corrupt(f"cannot read {paths.config_file} ({error}); run `covey dev down`") from error
