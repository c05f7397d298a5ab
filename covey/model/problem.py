"""A problem of the cluster, as `covey.problems` finds it and the API returns it."""

from enum import StrEnum

from .objects import Part


class ProblemSeverity(StrEnum):
    """How bad a problem is, the worst first."""

    CRITICAL = "critical"
    """Something does not work."""
    WARNING = "warning"
    """Something has failed, works only in part, or is at risk."""
    ADVICE = "advice"
    """Nothing fails. It is shown, but no reason to disturb anybody."""


class ProblemKind(StrEnum):
    """The kinds of problems, as in docs/how-to/answer-alerts.md. Those of one severity are listed in this order."""

    MANAGER_NOT_JOINED = "manager-not-joined"
    LOG_UNWRITABLE = "log-unwritable"
    QUORUM = "quorum"
    LOG_LOST = "log-lost"
    MASS_SILENCE = "mass-silence"
    NODE_DOWN = "node-down"
    MANAGER_SILENT = "manager-silent"
    MANAGER_CUT_OFF = "manager-cut-off"
    HOST_TOO_OLD = "host-too-old"
    NODE_CLONED = "node-cloned"
    NODE_CERTIFICATE = "node-certificate"
    NODE_UNPROTECTED = "node-unprotected"
    VOLUME_IN_DOUBT = "volume-in-doubt"
    VOLUME_GONE_BACK = "volume-gone-back"
    SERVERS_SHARE_FILES = "servers-share-files"
    SERVICE_AWAITS_DATA = "service-awaits-data"
    DUMP_NOT_LOADED = "dump-not-loaded"
    SERVICE_BLOCKED = "service-blocked"
    SERVICE_FAILING = "service-failing"
    SERVICE_PENDING = "service-pending"
    SERVICE_ENDED = "service-ended"
    ROUTE_FAILING = "route-failing"
    ROUTE_CERTIFICATE = "route-certificate"
    LONG_MAINTENANCE = "long-maintenance"
    DNS_RECORDS = "dns-records"
    NETWORK_BLOCKED = "network-blocked"
    DATA_SPLIT = "data-split"
    DATA_LEFT = "data-left"
    NODE_CONDITION = "node-condition"
    PLAIN_NETWORKS = "plain-networks"
    TRASH_PINNED = "trash-pinned"
    UPDATE_PAUSED = "update-paused"
    SERVICE_DEGRADED = "service-degraded"
    SERVICE_RESTARTING = "service-restarting"
    OUT_OF_MEMORY = "out-of-memory"
    ROLLED_BACK = "rolled-back"
    ROLLBACK_SKIPPED = "rollback-skipped"
    RUN_FAILED = "run-failed"
    NOTIFICATIONS_FAILING = "notifications-failing"
    APPRISE_MISSING = "apprise-missing"
    PAUSED = "paused"
    BACKUP_DAMAGED = "backup-damaged"
    BACKUP_OVERDUE = "backup-overdue"
    BACKUP_UNDECIDED = "backup-undecided"
    BACKUP_SHRUNK = "backup-shrunk"
    BACKUP_NEWER = "backup-newer"
    BACKUP_INCOMPLETE = "backup-incomplete"
    BACKUP_UNCHECKED = "backup-unchecked"
    BACKUP_RETENTION = "backup-retention"
    STANDBY_MISSING = "standby-missing"
    STANDBY_LATE = "standby-late"
    STANDBY_NO_ROOM = "standby-no-room"
    STANDBY_DISK_SMALL = "standby-disk-small"
    ROOT_EXPIRING = "root-expiring"
    IMAGE_COPIES = "image-copies"
    DNS_ADDRESS = "dns-address"
    REBOOT_UNFINISHED = "reboot-unfinished"
    REBOOT_PENDING = "reboot-pending"
    AUDIT = "audit"
    MANAGER_CHANGING = "manager-changing"
    MANAGERS_EVEN = "managers-even"


class ClusterProblem(Part, frozen=True):
    """Something that is wrong. `kind` is a `ProblemKind` and `severity` a `ProblemSeverity`, or one of a later release.

    `key` stays the same while the trouble lasts, also if its kind or its texts change. `title`, `cause` and `remedy`
    may be sent to others: they hold no output of containers and no values of variables. `detail` may, so it is only for
    screens. `caused_by` is the key of the problem in the same list that explains this one; that one has no cause itself.

    `began_at_ns` is 0 if it is not known. It may be from the clock of any host, so it is only for people.
    `service` and `network` (names), `node_id` and `task_id` say where to look, if they are set.
    """

    key: str = ""
    kind: str = ""
    severity: str = ""
    title: str = ""
    cause: str = ""
    remedy: str = ""
    detail: str = ""
    began_at_ns: int = 0
    caused_by: str = ""
    service: str = ""
    network: str = ""
    node_id: str = ""
    task_id: str = ""

    @property
    def text(self) -> str:
        """Cause and remedy. A remedy that begins with a capital is a sentence of its own."""
        joint = ". " if self.remedy[:1].isupper() else "; "
        return joint.join(filter(None, (self.cause, self.remedy)))

    @property
    def is_trouble(self) -> bool:
        """Whether it is more than advice."""
        return self.severity != ProblemSeverity.ADVICE
