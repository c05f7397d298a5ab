"""Assignments: what a manager tells an agent to run.

An agent stores one set, by kind and id. The whole set is sent when a session starts, then numbered differences.
Each difference names the version that it applies to. If that is not the current one, something was missed, and
the agent starts a new session.
"""

from covey.model.objects import (
    ClusterVersion,
    Endpoint,
    Network,
    Node,
    Part,
    Revision,
    Task,
    TaskStatus,
    Timeline,
    Volume,
    VolumeMark,
)
from covey.model.states import VolumeFault


class AssignmentSet(Part, frozen=True):
    """Everything that a node needs to know to run its tasks. Tuples are ordered by id.

    `nodes` has only the node itself, with its labels and its own description, for use in templates. `volumes` are
    those whose home it is, without their standbys, and without old ones that have left it.
    """

    tasks: tuple[Task, ...] = ()
    revisions: tuple[Revision, ...] = ()
    networks: tuple[Network, ...] = ()
    endpoints: tuple[Endpoint, ...] = ()
    nodes: tuple[Node, ...] = ()
    volumes: tuple[Volume, ...] = ()


class Assignments(Part, frozen=True):
    """The whole set (`full`), or what has changed since `applies_to`.

    In a difference, objects replace those with the same id, and those in `removed_...` are deleted. With `has_volumes`,
    the set is from a cluster that stores volumes. Otherwise, the agent knows them only by name.
    """

    full: bool = False
    applies_to: ClusterVersion = ClusterVersion()
    version: ClusterVersion = ClusterVersion()
    changed: AssignmentSet = AssignmentSet()
    removed_tasks: tuple[str, ...] = ()
    removed_revisions: tuple[str, ...] = ()
    removed_networks: tuple[str, ...] = ()
    removed_endpoints: tuple[str, ...] = ()
    removed_nodes: tuple[str, ...] = ()
    removed_volumes: tuple[str, ...] = ()
    has_volumes: bool = False


class TaskReport(Part, frozen=True):
    """The status of one task, as its agent reports it.

    `timeline` begins when the agent received the task, and is on the agent's clock.
    """

    task_id: str = ""
    status: TaskStatus = TaskStatus()
    timeline: Timeline = Timeline()


class ReportedVolume(Part, frozen=True):
    """The directory of a named volume, as its node reports it. `Volume` and `VolumeLocation` explain the fields.

    It is `used` if it has files, and `is_written` unless those are known to be only the image's. `lost`: the node's own
    record of it has a fault. The `mark` has no id until a manager has told one; agents of 0.8.0 send none.
    `source` is the mark that its files had, if its last restore took them from the trash.
    """

    name: str = ""
    used: bool = False
    shared: bool = False
    restored_ns: int = 0
    emptied_ns: int = 0
    lost: bool = False
    copied_from: str = ""
    created_ns: int = 0
    mark: VolumeMark | None = None
    is_written: bool = False
    stack: str = ""
    source: VolumeMark | None = None


class VolumeVerdict(Part, frozen=True):
    """The `fault` that a node has found when it compared its directory with the volume that it was `told`."""

    told: VolumeMark = VolumeMark()
    fault: VolumeFault = VolumeFault.NONE


class ReportedTrash(Part, frozen=True):
    """An entry of a node's trash that has the files of the named volume `name`, which was created at `created_ns`.

    The managers have told the node the moment `files_ns` of what they have put there; it is 0 for all else. `is_pinned`
    is their mark, and `is_permanent` says that the entry does not expire even without it.
    """

    id: str = ""
    name: str = ""
    cause: str = ""
    created_ns: int = 0
    removed_ns: int = 0
    files_ns: int = 0
    is_pinned: bool = False
    is_permanent: bool = False
    volume_id: str = ""
    mark: VolumeMark | None = None


class TrashReport(Part, frozen=True):
    """The entries of a node's trash that have the files of named volumes, at most `limits.trash_reported_max`.

    `removed` names the volumes that this agent has removed on request since it started, also without an entry.
    """

    entries: tuple[ReportedTrash, ...] = ()
    removed: tuple[str, ...] = ()

    def since(self, earlier: "TrashReport | None") -> "TrashReport":
        """Add the entries that were there before the volumes were listed. One that is gone may be a volume by now."""
        ids = {each.id for each in self.entries}
        gone = (each for each in (earlier.entries if earlier else ()) if each.id not in ids)
        return TrashReport((*self.entries, *gone), self.removed)


class VolumeReport(Part, frozen=True):
    """All named volumes of a node, ordered by name.

    Those in `unreadable` exist, but nothing more can be said of them now. `truncated`: the node has more than
    `limits.volumes_reported_max`, and some are left out. The `trash` is listed after the volumes; it is None if that has
    failed.

    It `is_compared` with the volumes in the assignments of this session. Of those, `faults` lists the ones that the node
    lacks, `removed_ids` the ones that a user has removed, and `retired_ids` the ones that have left it as it was told.
    """

    volumes: tuple[ReportedVolume, ...] = ()
    unreadable: tuple[str, ...] = ()
    truncated: bool = False
    trash: TrashReport | None = None
    is_compared: bool = False
    faults: tuple[VolumeVerdict, ...] = ()
    removed_ids: tuple[str, ...] = ()
    retired_ids: tuple[str, ...] = ()


class VolumeSources(Part, frozen=True):
    """The names of the volumes that a service mounts, with their templates. `labels` are only there if these use them."""

    service_id: str = ""
    service_name: str = ""
    sources: tuple[str, ...] = ()
    labels: dict[str, str] = {}  # noqa: RUF012  msgspec copies it
    everywhere: bool = False


class NamedVolumes(Part, frozen=True):
    """The volumes that services name, which no prune removes: of all services (`full`), or of those that have changed.

    A service without `sources` names none any more, or is gone.
    """

    full: bool = False
    services: tuple[VolumeSources, ...] = ()


class KeptVolumes(Part, frozen=True):
    """All volumes of one node that no prune removes because of what has happened to them there, each with the reason."""

    reasons: dict[str, str] = {}  # noqa: RUF012  msgspec copies it


class ProxyCertificates(Part, frozen=True):
    """What the proxies of all nodes need for TLS: everything (`full`), or what has changed. Nodes never store it.

    `by_host` has PEM: the chain, then the key. `thumbprint` is that of the ACME account, or empty. `digest` stands for
    the state after this message. `unordered` are those hosts of `by_host` for which the cluster orders nothing: their
    ACME challenges go to their tasks. A node that is `denied` gets no keys, and serves no routes. `logins` are always
    all: by its name, the digests of each login with spaces between them (`covey.model.routing.route_logins`).
    """

    full: bool = False
    by_host: dict[str, bytes] = {}  # noqa: RUF012  msgspec copies it
    removed: tuple[str, ...] = ()
    thumbprint: str = ""
    digest: bytes = b""
    unordered: tuple[str, ...] = ()
    denied: bool = False
    logins: dict[str, str] = {}  # noqa: RUF012  msgspec copies it

    def after(self, message: "ProxyCertificates") -> "ProxyCertificates":
        """Return everything, as it is after a further message."""
        by_host = {} if message.full else dict(self.by_host)
        for host in message.removed:
            by_host.pop(host, None)
        kept = (host for host in self.unordered if host in by_host and host not in message.by_host)
        unordered = tuple(sorted((*kept, *message.unordered)))
        by_host |= message.by_host
        return ProxyCertificates(
            True, by_host, (), message.thumbprint, message.digest, unordered, message.denied, message.logins
        )

    def __repr__(self) -> str:
        """Leave out the keys."""
        return f"ProxyCertificates(full={self.full}, hosts={sorted(self.by_host)}, removed={self.removed})"
