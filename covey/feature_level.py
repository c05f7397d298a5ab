"""Feature levels: what every manager must know before a cluster uses it.

An older manager cannot read stored objects with fields that it does not know. So each release has a level, and each
cluster has one: the lowest of its managers (`Cluster.feature_level`, raised by `manager.api.status.feature_levels`). What
needs a higher level is refused until all managers have been upgraded. A field that has its default is not stored, and
needs no level.

Fields declare their level (`covey.option.Option.since`). Raise `FEATURE_LEVEL` in the first release that stores a new
field, member of an enumeration, kind of object, or format of the log. Release 0.N.0 has level N.

Only the newest level has gates. No host or command below `OLDEST_LEVEL` is served, and no leader writes below it, so
what that level has is always there. A gate refuses a new `Feature`; it never leads to a second implementation.
"""

from collections.abc import Iterable, Sequence
from enum import Flag, auto
from typing import NamedTuple, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from covey.model.objects import (
    BackupSeries,
    ClientCertificate,
    Cluster,
    ClusterImage,
    Endpoint,
    ErrorWatch,
    FileContent,
    Network,
    Node,
    NotificationReceiver,
    Release,
    Revision,
    RouteAuthority,
    RouteCertificate,
    Service,
    SpareCopy,
    Standby,
    StoredFile,
    SwitchRecord,
    Task,
    VolumeClaim,
    VolumeLocation,
)
from covey.model.route_certificates import CERTIFICATE_LABEL, UNTIL_ACME
from covey.model.specs import ClusterSpec, EndpointSpec, Placement, Resources, ServiceSpec
from covey.option import DeclaredField, Option, fields_of, option_of

S = TypeVar("S", bound=Struct)

FEATURE_LEVEL = 9
"""The level of this release."""

OLDEST_LEVEL = FEATURE_LEVEL - 1
"""That of the release before it. Hosts and commands of a lower level are refused."""

KINDS_SINCE: dict[type[Struct], int] = {
    StoredFile: 2,
    FileContent: 2,
    VolumeLocation: 3,
    ClusterImage: 3,
    RouteAuthority: 3,
    RouteCertificate: 3,
    NotificationReceiver: 4,
    BackupSeries: 4,
    Release: 7,
    SpareCopy: 8,
    SwitchRecord: 8,
}
"""The levels of the kinds of objects that the first release did not have."""


class FeatureScope(Flag):
    """Who must be upgraded for a feature. NODE is the one that acts on it. `covey.version_gate` checks that."""

    MANAGERS = auto()
    ALL_NODES = auto()
    NODE = auto()


class Feature(NamedTuple):
    """Something that needs a feature level, its name in messages, and what users can do `instead`."""

    level: int
    name: str
    scope: FeatureScope = FeatureScope.MANAGERS
    instead: str = ""


def _feature(
    kind: type[Struct], field: str, name: str, also: FeatureScope = FeatureScope.MANAGERS
) -> Feature:
    return Feature(option_of(kind, field).since, name, FeatureScope.MANAGERS | also)


BASELINE = Feature(0, "")
"""What every supported release has."""

FILES = Feature(KINDS_SINCE[StoredFile], "secrets and configs")
STACKS = Feature(2, "covey stack")
STACK_ROLLBACKS = _feature(Service, "last_deploy", "covey stack rollback (unlike `covey service rollback`)")
RELEASES = Feature(KINDS_SINCE[Release], "the releases of stacks")
FOLLOW_UPS = _feature(Release, "follow_up", "rollbacks on failure that the leader carries out")
JUDGED_IMAGES = _feature(ErrorWatch, "other_revision_ids", "watches of the images of other services")
CLIENT_CERTIFICATES = _feature(Cluster, "client_certificates", "client certificates")
VIEWERS = _feature(ClientCertificate, "role", "client certificates with the role viewer")
PIPELINES = _feature(ClientCertificate, "stack", "--deploys")
REGISTRY_LOGINS = _feature(Cluster, "registry_logins", "logins at registries")
ROOT_ROTATION = _feature(Cluster, "root_rotation", "rotation of the root certificate", FeatureScope.ALL_NODES)
HOLDS = _feature(Service, "hold", "the order of a deploy's updates")
CERTIFICATE_ENDS = _feature(Node, "certificate_expires_at_ns", "when the certificates of nodes expire")
TIMELINES = _feature(Task, "timeline", "time lines")
SILENT_TASKS = _feature(Task, "silence", "tasks that stay on unresponsive nodes")
LINGERING = _feature(Task, "lingers", "tasks that linger")
DRAIN_TIME_LABEL = Feature(6, "x-drain-time or the label covey.drain-time")  # earlier deploys ignore it
DOCKER_SETTINGS = _feature(ClusterSpec, "docker", "settings of the cluster that have no effect")
DOCKER_WORDING = _feature(Revision, "docker_wording", "how Docker's clients wrote a spec")
ONE_OFFS = _feature(Service, "unstarted", "single containers")
SINGLE_CONTAINERS = _feature(Service, "ended", "changes of single containers", FeatureScope.NODE)
CONTAINER_LIMITS = _feature(
    Resources, "swap_bytes", "--cpu-shares, --cpuset-cpus and --memory-swap", FeatureScope.NODE
)
LOG_DETAILS = Feature(6, "a log option of json-file or local other than max-size and max-file")
CONTAINER_NAMES = Feature(5, "a name that no service can have, such as one with dots")
OWN_NAMES_FIRST = Feature(7, "the names of a task's own stack answer first", FeatureScope.NODE)
REVOKED_DATA = _feature(FileContent, "revoked", "deploys that recognize revoked data")
ERROR_LIMITS = _feature(ServiceSpec, "error_limit", "update-max-errors", FeatureScope.ALL_NODES)
REBALANCING = _feature(Cluster, "rebalance", "rebalancing")
ROUTES = _feature(EndpointSpec, "routes", "routes")
CLOSED_INGRESS = _feature(ClusterSpec, "closed_ingress", "a closed ingress network")
STRICT_CONFINEMENT = _feature(
    ClusterSpec, "strict_confinement", "--confinement strict", FeatureScope.ALL_NODES
)
STRICT_REVISIONS = _feature(Revision, "strict_confinement", "strict confinement from the next update")
COMPOSE = Feature(3, "covey compose", instead="use `covey stack deploy`")
COMPOSE_CLIENT = Feature(SINGLE_CONTAINERS.level, "docker compose", instead="use `covey compose up`")
EMPTY_ENTRYPOINT = Feature(4, "an empty entrypoint")  # earlier agents take the empty word for a program
SERVICE_INPUT = Feature(4, "open-stdin for services")  # earlier managers refuse each update of such a service
WILDCARD_HOSTS = Feature(4, "a wildcard host")
CREATED_STOPPED = Feature(4, "a service that is created stopped")
PROJECT_DATA = Feature(4, "anonymous volumes and folders that stay with the services of a project")
PROBLEMS = Feature(4, "the list of problems")
VOLUME_LOCATIONS = Feature(KINDS_SINCE[VolumeLocation], "the locations of volumes")
VOLUME_MOVES = Feature(VOLUME_LOCATIONS.level, "moves of volumes", FeatureScope.MANAGERS | FeatureScope.NODE)
RESTORED_VOLUMES = _feature(Cluster, "unheard_nodes", "the comparison of volumes with a restored backup")
BACKUPS = Feature(KINDS_SINCE[BackupSeries], "scheduled backups", FeatureScope.MANAGERS | FeatureScope.NODE)
BACKUP_CHECKS = _feature(BackupSeries, "checked_ns", "checks of backups")
DATABASES = _feature(ServiceSpec, "backup_database", "backups of databases", FeatureScope.ALL_NODES)
RESTORE_INTO = Feature(5, "a restore into another service")
GUARDED_RESTORES = _feature(Service, "unchecked", "restores that close networks and hold back tasks")
SET_ASIDE = Feature(5, "files that are set aside")
TRASH = Feature(6, "the trash", FeatureScope.NODE)
EMPTIED_VOLUMES = _feature(VolumeLocation, "emptied_ns", "volumes whose files have vanished")
LOST_VOLUMES = _feature(VolumeLocation, "lost", "the wait for volumes whose files have vanished")
VOLUME_SHARING = _feature(Placement, "volume_sharing", "--volume-sharing")
EXCLUSIVE_VOLUMES = Feature(7, "volume-sharing exclusive")  # agents act only on this mode
CHECKED_LOADS = Feature(7, "loads that wait for a first start, and check passwords", FeatureScope.NODE)
NODE_RECOVERY = Feature(7, "covey node recover", instead="restore each service: covey backup restore SERVICE")
STANDBYS = _feature(ServiceSpec, "standby_ns", "standby", FeatureScope.ALL_NODES)
KNOWN_COPIES = Feature(KINDS_SINCE[SpareCopy], "the list of a volume's copies")
REWINDS = _feature(Service, "rewind", "restarts of dependents")
STORED_SWITCHES = Feature(KINDS_SINCE[SwitchRecord], "switches that the leader carries out")
TRASH_PINS = Feature(KNOWN_COPIES.level, "pins in the trash", FeatureScope.NODE)
STANDBY_MOVES = _feature(Standby, "leaves_at_ns", "moving standbys to other nodes")
REBOOTS = _feature(Node, "reboot", "covey cluster patch")
MOVES_BACK = Feature(8, "--move-back")  # it needs `NodeReboot.moves`
VOLUME_CREATION_TIMES = _feature(VolumeLocation, "created_ns", "the creation times of volumes")
FOLDER_COPIES = _feature(VolumeLocation, "copied_from", "copies of folders", FeatureScope.NODE)
SUBFOLDER_COPIES = Feature(8, "copies of a folder in a volume", FeatureScope.NODE)
USAGE_HISTORY = Feature(8, "the usage history", FeatureScope.NODE)
ENCRYPTION_SWITCH = _feature(
    Network, "protection", "switching the encryption of networks", FeatureScope.ALL_NODES
)
RISKY_CHANGES = _feature(ClusterSpec, "refuse_risky_changes", "--risky-changes")
CLUSTER_IMAGES = Feature(
    KINDS_SINCE[ClusterImage], "images that the cluster keeps", FeatureScope.MANAGERS | FeatureScope.NODE
)
FIXED_ADDRESSES = _feature(
    Endpoint, "standby", "fixed addresses and gateway priorities", FeatureScope.ALL_NODES
)
RESERVATIONS = _feature(Node, "network_reservation", "the removal of networks while a node is down")
LAST_ADDRESSES = _feature(
    VolumeClaim, "addresses", "the last addresses of replicas", FeatureScope.MANAGERS | FeatureScope.NODE
)
DRAINS_KEEP_MEMBERS = Feature(6, "drains that wait for missing replicas")
ROUTE_CERTIFICATES = Feature(KINDS_SINCE[RouteCertificate], "certificates for routes")
DNS_CHALLENGES = _feature(Cluster, "dns_secret_id", "--dns")
ADDRESS_RECORDS = _feature(Cluster, "address_records", "covey route dns", FeatureScope.ALL_NODES)
STAND_INS = _feature(RouteCertificate, "stand_in", f"the label {CERTIFICATE_LABEL}={UNTIL_ACME}")


def cluster_level(clusters: Iterable[Cluster]) -> int:
    """Return the level of the cluster in a store; 1 while it is being created."""
    return next((cluster.feature_level for cluster in clusters), 1)


def newest(features: Iterable[Feature]) -> Feature:
    """Return the first of the features with the highest level."""
    return max(features, key=lambda feature: feature.level, default=BASELINE)


def needed_by_managers(value: Struct) -> Feature:
    """Return the newest option that is set in a spec; `BASELINE` if all supported releases know them all."""
    return _newest_option(value, fields_of(type(value), _is_new), BASELINE, for_agents=False)


def needed_by_agents(value: Struct) -> Feature:
    """Return the newest option in a spec that agents act on. An older agent would ignore it."""
    return _newest_option(value, fields_of(type(value), _is_new), BASELINE, for_agents=True)


def storable(value: S, level: int) -> S:
    """Return an object as a cluster of `level` may store it. It loses nothing that all supported releases know."""
    return _reset(value, fields_of(type(value), _is_new), max(level, OLDEST_LEVEL))


def _is_new(option: Option) -> bool:
    return option.since > OLDEST_LEVEL or any(level > OLDEST_LEVEL for _, level in option.members_since)


def _level(field: DeclaredField, value: object) -> int:
    """Return the level of a field with a value other than its default, without the fields within it."""
    values = value if isinstance(value, tuple) else (value,)
    members = (level for member, level in field.option.members_since if member in values)
    return max((field.option.since, *members))


def _newest_option(
    value: Struct, fields: Sequence[DeclaredField], found: Feature, *, for_agents: bool
) -> Feature:
    for field in fields:
        item = getattr(value, field.name)
        if item == field.default or (for_agents and field.option.managers_only):
            continue
        if _is_new(field.option) and (level := _level(field, item)) > max(found.level, OLDEST_LEVEL):
            # The label of a list is that of one entry: `secret`.
            name = field.name.replace("_", "-") if field.container else field.label
            is_new_text = field.element is str and field.option.members_since
            found = Feature(level, f"{name} {item}" if is_new_text else name)
        if field.fields:
            for part in field.values(value):
                found = _newest_option(part, field.fields, found, for_agents=for_agents)
    return found


def _reset(value: S, fields: Sequence[DeclaredField], level: int) -> S:
    changed = dict[str, object]()
    for field in fields:
        item = getattr(value, field.name)
        if item == field.default:
            continue
        if _level(field, item) > level:
            changed[field.name] = field.default
        elif field.fields and (parts := [_reset(part, field.fields, level) for part in field.values(value)]):
            entries = dict(zip(item, parts, strict=True)) if field.container is dict else tuple(parts)
            changed[field.name] = entries if field.container else parts[0]
    return replace(value, **changed) if changed else value
