"""What Docker's clients send to create, join and change a cluster, and to update a node."""

from collections.abc import Iterator
from typing import TypeVar

from msgspec.structs import asdict, replace

from covey.errors import InvalidArgument
from covey.model.names import node_name
from covey.model.objects import Node
from covey.model.specs import ClusterSpec, DockerSettings, NodeSpec
from covey.model.states import Availability, NodeRole

from ..common import DockerPart
from ..nodes import DockerNodeSpec
from ..swarm import RAFT, DockerEncryption, DockerSwarmSpec

E = TypeVar("E", Availability, NodeRole)


class DockerSwarmInit(DockerPart, frozen=True):
    """The body of `POST /swarm/init`."""

    ListenAddr: str = ""
    AdvertiseAddr: str = ""
    DataPathAddr: str = ""
    DataPathPort: int = 0
    DefaultAddrPool: tuple[str, ...] = ()
    SubnetSize: int = 0
    ForceNewCluster: bool = False
    AutoLockManagers: bool = False
    Availability: str = ""
    Spec: DockerSwarmSpec = DockerSwarmSpec()

    @property
    def settings(self) -> DockerSwarmSpec:
        """The settings of the new cluster. Locking can be asked for in two places."""
        if self.Spec.CAConfig.SigningCACert or self.Spec.CAConfig.SigningCAKey:
            raise InvalidArgument(
                "a new cluster generates its own root; set yours afterwards, with `docker swarm ca --rotate`"
            )
        locked = self.AutoLockManagers or self.Spec.EncryptionConfig.AutoLockManagers
        return replace(self.Spec, EncryptionConfig=DockerEncryption(locked))


class DockerSwarmJoin(DockerPart, frozen=True):
    """The body of `POST /swarm/join`."""

    ListenAddr: str = ""
    AdvertiseAddr: str = ""
    DataPathAddr: str = ""
    RemoteAddrs: tuple[str, ...] = ()
    JoinToken: str = ""
    Availability: str = ""


class DockerSwarmUnlock(DockerPart, frozen=True):
    """The body of `POST /swarm/unlock`."""

    UnlockKey: str = ""


def availability(text: str) -> Availability:
    """Return whether tasks may run on a node. By default, they may."""
    try:
        return Availability[text.upper()] if text else Availability.ACTIVE
    except KeyError:
        raise InvalidArgument(f"availability {text!r} is unknown; use active, pause or drain") from None


def cluster_spec(wanted: DockerSwarmSpec, present: ClusterSpec) -> ClusterSpec:
    """Merge Docker's settings into those of a cluster. What `wanted` does not have stays as it is, but for labels.

    Raises `InvalidArgument` for settings that Covey does not have.
    """
    for asked, problem in _not_offered(wanted):
        if asked:
            raise InvalidArgument(problem)
    history = wanted.Orchestration.TaskHistoryRetentionLimit
    period_ms = -(-wanted.Dispatcher.HeartbeatPeriod // 1_000_000)  # rounded up, as 0 means no value
    autolock = wanted.EncryptionConfig.AutoLockManagers
    return replace(
        present,
        autolock=present.autolock if autolock in (None, bool(present.autolock)) else autolock,
        task_history_per_slot=present.task_history_per_slot if history is None else max(history, -1),
        heartbeat_period_ms=period_ms or present.heartbeat_period_ms,
        node_certificate_ns=wanted.CAConfig.NodeCertExpiry or present.node_certificate_ns,
        docker=_without_effect(wanted, present.docker),
    )


def _without_effect(wanted: DockerSwarmSpec, present: DockerSettings | None) -> DockerSettings | None:
    """Return the labels, and the tuning of Raft where it differs from what is shown without any."""
    sent = {name: value for name, value in asdict(wanted.Raft).items() if value}
    if wanted.Raft.KeepOldSnapshots == 0:  # for the others, 0 means no value
        sent["KeepOldSnapshots"] = 0
    raft = (present.raft if present else {}) | sent
    kept = DockerSettings(
        wanted.Labels, {name: value for name, value in raft.items() if value != getattr(RAFT, name, None)}
    )
    return kept if present or kept != DockerSettings() else None


def _not_offered(wanted: DockerSwarmSpec) -> Iterator[tuple[object, str]]:
    """Yield each setting that Covey does not have, and how it is refused."""
    ca = wanted.CAConfig
    yield ca.ExternalCAs, "Covey's managers sign all certificates themselves; leave out --external-ca"
    yield not 0 <= ca.ForceRotate < 2**63, f"ForceRotate {ca.ForceRotate} is out of range; count up from 1"
    for name, value in asdict(wanted.Raft).items():
        yield not 0 <= (value or 0) < 2**63, f"{name} {value} is out of range; use 0 or more"
    yield (
        wanted.TaskDefaults.LogDriver,
        "a cluster has no log driver; set log-driver in coveyd.toml, or use --log-driver for each service",
    )
    yield wanted.Name not in ("", "default"), f"the name of a cluster is always default, not {wanted.Name!r}"


def updated_node_spec(node: Node, wanted: DockerNodeSpec) -> NodeSpec:
    """Return the spec after an update. The drain deadline stays, as Docker has none. Raises `InvalidArgument`."""
    if wanted.Name not in ("", node_name(node)):
        raise InvalidArgument(
            f"invalid Name: {wanted.Name!r}; a node has the name of its host, {node_name(node)!r}, so leave it out"
        )
    return replace(
        node.spec,
        labels=wanted.Labels,
        role=_parse("Role", wanted.Role, NodeRole),
        availability=_parse("Availability", wanted.Availability, Availability),
    )


def _parse(field: str, text: str, kind: type[E]) -> E:
    for each in kind:
        if each.name.lower() == text.lower():
            return each
    known = ", ".join(each.name.lower() for each in kind)
    raise InvalidArgument(f'invalid {field}: "{text}"; use one of {known}')
