"""Enumerations, with the same numbers as in the protobuf messages."""

from enum import IntEnum


class TaskState(IntEnum):
    """The state of a task. The order is its life cycle: the state of a task never goes back.

    Managers set the states up to ASSIGNED, and ORPHANED. The agent sets all others. REMOVE is only used as a
    desired state: the task is stopped, and then deleted.
    """

    NEW = 0
    PENDING = 64
    ASSIGNED = 192
    ACCEPTED = 256
    PREPARING = 320
    READY = 384
    STARTING = 448
    RUNNING = 512
    COMPLETE = 576
    SHUTDOWN = 640
    FAILED = 704
    REJECTED = 768
    REMOVE = 800
    ORPHANED = 832

    @property
    def terminal(self) -> bool:
        """Return whether a task in this state has ended for good."""
        return self >= _COMPLETE

    @property
    def wants_up(self) -> bool:
        """Return whether a task with this desired state should run, now or soon. For a job, this includes completing."""
        return self < _SHUTDOWN


# Managers compare with them many thousand times a second, and to look a member up takes longer than the rest.
_COMPLETE, _SHUTDOWN = TaskState.COMPLETE, TaskState.SHUTDOWN


class NodeRole(IntEnum):
    """The role of a node, as in its certificate."""

    WORKER = 0
    MANAGER = 1


class ClientRole(IntEnum):
    """What a person with a client certificate may do: everything, or only read."""

    OPERATOR = 0
    VIEWER = 1


class Availability(IntEnum):
    """Whether the scheduler may use a node."""

    ACTIVE = 0
    PAUSE = 1
    DRAIN = 2


class NodeState(IntEnum):
    """Whether a node is alive, according to the managers."""

    UNKNOWN = 0
    DOWN = 1
    READY = 2
    DISCONNECTED = 3


class ServiceModeKind(IntEnum):
    """What determines the number of tasks of a service."""

    REPLICATED = 0
    GLOBAL = 1
    REPLICATED_JOB = 2
    GLOBAL_JOB = 3

    @property
    def everywhere(self) -> bool:
        """Return whether there is a task on every node, and not a fixed number of tasks."""
        return self in (ServiceModeKind.GLOBAL, ServiceModeKind.GLOBAL_JOB)

    @property
    def job(self) -> bool:
        """Return whether tasks should complete by themselves."""
        return self in (ServiceModeKind.REPLICATED_JOB, ServiceModeKind.GLOBAL_JOB)


class RestartCondition(IntEnum):
    """After which ends a task is restarted."""

    ANY = 0
    ON_FAILURE = 1
    NONE = 2


class UpdateOrder(IntEnum):
    """Whether the old task stops before the new one starts, or after."""

    STOP_FIRST = 0
    START_FIRST = 1


class FailureAction(IntEnum):
    """What happens when too many new tasks have failed in a rollout."""

    PAUSE = 0
    CONTINUE = 1
    ROLLBACK = 2


class UpdateState(IntEnum):
    """The state of a rollout."""

    NONE = 0
    UPDATING = 1
    PAUSED = 2
    COMPLETED = 3
    ROLLBACK_STARTED = 4
    ROLLBACK_PAUSED = 5
    ROLLBACK_COMPLETED = 6

    @property
    def in_progress(self) -> bool:
        """Return whether tasks are being replaced."""
        return self in (UpdateState.UPDATING, UpdateState.ROLLBACK_STARTED)

    @property
    def paused(self) -> bool:
        """Return whether it is paused, until the user continues it or rolls back."""
        return self in (UpdateState.PAUSED, UpdateState.ROLLBACK_PAUSED)

    @property
    def unfinished(self) -> bool:
        """Return whether there may be tasks of two revisions, because it is in progress or paused."""
        return self.in_progress or self.paused

    @property
    def rollback(self) -> bool:
        """Return whether it restores an older revision."""
        return self in (
            UpdateState.ROLLBACK_STARTED,
            UpdateState.ROLLBACK_PAUSED,
            UpdateState.ROLLBACK_COMPLETED,
        )


class EndpointMode(IntEnum):
    """What the name of a service resolves to: its virtual IP, or the IPs of its tasks."""

    VIP = 0
    DNSRR = 1


class Protocol(IntEnum):
    """The transport of a published port."""

    TCP = 0
    UDP = 1
    SCTP = 2


class PublishMode(IntEnum):
    """Whether a published port is open on all nodes, or only on those with a task."""

    INGRESS = 0
    HOST = 1


class MeshMode(IntEnum):
    """How the routing mesh handles a published port, and which client address a task sees.

    `PRESERVE`: all nodes accept connections, and the task sees the address of the client if the kernels support
    it. `MASQUERADE`: all nodes accept connections, and the task sees the address of the node. `LOCAL`: only
    nodes with a task accept connections, for load balancers outside the cluster.
    """

    PRESERVE = 0
    MASQUERADE = 1
    LOCAL = 2


class Affinity(IntEnum):
    """Whether all connections from one client to a virtual IP or published port go to the same task."""

    NONE = 0
    CLIENT = 1


class DependencyCondition(IntEnum):
    """What a service waits for in one that it depends on, in Compose's words.

    `SERVICE_STARTED`: a task of it has started. `SERVICE_HEALTHY`: a task of it runs, and its health check has passed, if
    it has one. `SERVICE_COMPLETED_SUCCESSFULLY`: the job is complete; of any other service, a task has ended with exit
    code 0.
    """

    SERVICE_STARTED = 0
    SERVICE_HEALTHY = 1
    SERVICE_COMPLETED_SUCCESSFULLY = 2


class MountKind(IntEnum):
    """The type of a mount."""

    BIND = 0
    VOLUME = 1
    TMPFS = 2


class DataState(IntEnum):
    """What has become of a task that cannot run where its data is.

    AWAITED: it waits for that node. RELEASED: it waits no longer, so it, or the task that replaces it, may go elsewhere.
    EMPTY: it got another node, with an empty volume. OTHER_COPY: it got a node that has another copy of the volume.
    """

    AWAITED = 0
    RELEASED = 1
    EMPTY = 2
    OTHER_COPY = 3


class VolumeState(IntEnum):
    """The state of a volume. `covey.model.volume_states` explains them, and has the transitions."""

    NEW = 0
    READY = 1
    BUSY = 2
    MISSING = 3
    IN_DOUBT = 4
    OLD = 5


class VolumeFault(IntEnum):
    """Why the home of a volume does not have its files.

    VANISHED: there is no directory. REPLACED: the directory is another one. GONE_BACK: it is older than it has been.
    """

    NONE = 0
    VANISHED = 1
    REPLACED = 2
    GONE_BACK = 3
    NODE_REMOVED = 4


class OperationKind(IntEnum):
    """What a busy volume is busy with. A switch to its standby is a move."""

    MOVE = 0
    RESTORE = 1


class AdviceKind(IntEnum):
    """What a person can do about a volume. `covey.wording.advice` has the command of each."""

    START_NODE = 0
    ACTIVATE_NODE = 1
    MOVE = 2
    USE = 3
    RECOVER = 4
    RESTORE_BACKUP = 5
    RESTORE_ARCHIVE = 6
    RESTORE_TRASH = 7
    REVERT = 8
    START_EMPTY = 9
    REMOVE = 10
    DECLARE_SEPARATE = 11
    STORED_COMMAND = 12


class SilenceState(IntEnum):
    """What becomes of a task while its node is down.

    NONE: nothing special. KEPT: it gets no traffic, and nothing replaces it. REPLACEABLE: it gets no traffic, and is
    stopped once another task of its slot has a node.
    """

    NONE = 0
    KEPT = 1
    REPLACEABLE = 2


class PullPolicy(IntEnum):
    """When a node asks the registry for the image of a task: if it does not have it, each time, or never."""

    MISSING = 0
    ALWAYS = 1
    NEVER = 2


class FileKind(IntEnum):
    """The type of a stored file. The data of a secret is only shown to the tasks that use it."""

    SECRET = 0
    CONFIG = 1


class HealthState(IntEnum):
    """The result of the health check. NONE: there is no check. STARTING: it has not passed yet."""

    NONE = 0
    STARTING = 1
    HEALTHY = 2
    UNHEALTHY = 3


class UnhealthyAction(IntEnum):
    """Whether an unhealthy task is stopped, or keeps running without traffic until its check passes again."""

    STOP = 0
    KEEP = 1


class EndpointState(IntEnum):
    """Whether an endpoint gets traffic.

    JOINING: the task is not healthy yet. ACTIVE: it gets new connections. DRAINING: the task will stop, so it
    gets no new connections, and open ones continue.
    """

    JOINING = 0
    ACTIVE = 1
    DRAINING = 2


class Overlap(IntEnum):
    """What happens when a run of a scheduled job is due, and the one before has not ended."""

    SKIP = 0
    WAIT = 1
    REPLACE = 2


class RunState(IntEnum):
    """How a run of a scheduled job stands. It has FAILED if a task has, and may not be restarted."""

    RUNNING = 0
    COMPLETE = 1
    FAILED = 2
    REPLACED = 3
    STOPPED = 4


class ReleaseKind(IntEnum):
    """What made an entry of a stack's history. An IMAGE_CHANGE is an update of one service, outside a deploy."""

    DEPLOY = 0
    ROLLBACK = 1
    IMAGE_CHANGE = 2


class ReleaseOutcome(IntEnum):
    """How the rollout of a release, or of one of its services, has ended.

    REPLACED: another change came before the end, and nothing had failed. ABANDONED: another change came before it had
    served, for example while it was held or at its canaries. UNKNOWN: release 0.6.0 made it, and stored no outcome.
    """

    IN_PROGRESS = 0
    SUCCEEDED = 1
    FAILED = 2
    REPLACED = 3
    ABANDONED = 4
    UNKNOWN = 5


class CertificateIssuer(IntEnum):
    """Where the certificate of a route's host is from: the cluster's root for routes, an ACME CA, or a secret."""

    CLUSTER = 0
    ACME = 1
    SECRET = 2
