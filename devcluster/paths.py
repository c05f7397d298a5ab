"""All names and paths of a dev cluster, derived from the checkout and the name of the cluster."""

import hashlib
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from covey.errors import InvalidArgument, NotFound
from covey.io import debian_package

BASE = Path("/var/lib/covey-dev")
CHECKOUT = Path(__file__).resolve().parents[1]
default_name = "dev"
managers_max = 20
workers_max = 250

REGISTRY = "registry"
OUTSIDE = "outside"
FABRIC = "fabric"
LOCALHOST = "localhost"  # the process that forwards ports; it is in this machine's own network
registry_port = 5000
private_registry_port = 5001  # for a registry with a password, which tests start
fabric_prefix_length = 16
fabric_prefix_length_ipv6 = 64

_FIXED = {REGISTRY: "10.77.0.2", OUTSIDE: "10.77.0.3"}
_NAME = re.compile(r"[a-z]([a-z0-9-]{0,18}[a-z0-9])?")
_NODE = re.compile(r"([mw])([1-9]\d{0,2})")


@cache
def checkout_digest() -> str:
    """Return eight characters that identify this checkout in all names."""
    folder = debian_package.HOME if debian_package.is_in_use() else CHECKOUT
    return hashlib.sha256(str(folder).encode()).hexdigest()[:8]


def image_cache() -> Path:
    """Where this checkout keeps its sample images; an installed package may not be written to."""
    return BASE / f".cache-{checkout_digest()}" / "images"


def address_of(member: str) -> str:
    """Return the address of a node, the registry or `outside` on the fabric.

    Every cluster has its own fabric, so all clusters use the same addresses: m1 is always 10.77.1.1.
    """
    if member in _FIXED:
        return _FIXED[member]
    match = _NODE.fullmatch(member)
    if match is None:
        raise NotFound(f"unknown node '{member}'; nodes are called m1, m2, ... and w1, w2, ...")
    kind, number = match.group(1), int(match.group(2))
    if number > (managers_max if kind == "m" else workers_max):
        raise InvalidArgument(
            f"'{member}' does not exist: a dev cluster has at most {managers_max} managers and {workers_max} workers"
        )
    return f"10.77.{1 if kind == 'm' else 2}.{number}"


def ipv6_of(member: str) -> str:
    """Return the IPv6 address for the IPv4 address of `address_of`: fd77::1:12 for 10.77.1.12."""
    _, _, kind, number = address_of(member).split(".")
    return f"fd77::{number}" if kind == "0" else f"fd77::{kind}:{number}"


@dataclass(frozen=True, slots=True)
class ClusterPaths:
    """The paths, cgroups and sockets of one cluster."""

    name: str = default_name

    def __post_init__(self) -> None:
        if not _NAME.fullmatch(self.name):
            raise InvalidArgument(
                f"'{self.name}' is not a valid cluster name; use up to 20 of a-z, 0-9 and '-', beginning with a letter"
            )

    @property
    def tag(self) -> str:
        """A name that is unique on this machine, also for cgroups."""
        return f"{self.name}-{checkout_digest()}"

    @property
    def root(self) -> Path:
        """The directory with all files of this cluster."""
        return BASE / self.tag

    @property
    def config_file(self) -> Path:
        """The file with the configuration of the cluster."""
        return self.root / "cluster.json"

    @property
    def lock(self) -> Path:
        """The lock file. A command that changes the cluster locks it."""
        return self.root / "lock"

    def netns(self, member: str) -> Path:
        """Return the path to which a member's network namespace is bound.

        This is not in /run/netns, because the first `ip netns add` on a machine mounts that directory over itself, and
        would leave a second, hidden mount that keeps every namespace alive.
        """
        return self.root / "netns" / member

    def cgroup(self, member: str) -> str:
        """Return the cgroup of a member, relative to the root of each hierarchy."""
        return f"{self.cluster_cgroup}/{member}"

    @property
    def cluster_cgroup(self) -> str:
        """The cgroup that contains those of all members."""
        return f"covey-dev-{self.tag}"

    def home(self, member: str) -> Path:
        """Return the directory of a member."""
        return self.root / member

    def state(self, node: str) -> Path:
        """Return the state directory of a node, which survives a power loss."""
        return self.home(node) / "state"

    def volumes(self, node: str) -> Path:
        """Return the directory with the volumes of a node."""
        return self.state(node) / "volumes"

    def volume_disk(self, node: str) -> Path:
        """Return the file with the Btrfs that is mounted there, if the node has one."""
        return self.home(node) / "volumes.btrfs"

    def run(self, node: str) -> Path:
        """Return the run directory of a node, which is lost in a power loss."""
        return self.home(node) / "run"

    def log(self, member: str) -> Path:
        """Return the log file of a member."""
        return self.home(member) / "log" / "output.log"

    def socket(self, node: str) -> Path:
        """Return the unix socket of a node's coveyd."""
        return self.run(node) / "covey.sock"

    def docker_socket(self, node: str) -> Path:
        """Return the unix socket on which a manager serves Docker's clients."""
        return self.home(node) / "docker" / "docker.sock"

    @property
    def localhost_socket(self) -> Path:
        """The unix socket that tells what is forwarded to localhost. Each node's run directory has a link to it."""
        return self.home(LOCALHOST) / "localhost.sock"

    @property
    def registry(self) -> str:
        """The name of the registry in image references."""
        return f"{address_of(REGISTRY)}:{registry_port}"


def clusters_of_checkout() -> Iterator[ClusterPaths]:
    """Return the clusters of this checkout, including incomplete ones."""
    suffix = f"-{checkout_digest()}"
    for root in sorted(BASE.glob(f"*{suffix}")):
        name = root.name.removesuffix(suffix)
        if _NAME.fullmatch(name):
            yield ClusterPaths(name)
