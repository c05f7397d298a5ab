"""Objects: what managers store, in one table per type.

Every object has an `id` and a `meta`. `meta.version` is the store index of the last change, and an update must
name it. Times are UTC nanoseconds since 1970, and only for people: no decision depends on comparing the clocks
of two hosts.
"""

from typing import Annotated

from msgspec import Struct

from covey.model.specs import (
    ClusterSpec,
    Dependency,
    GenericResource,
    NetworkSpec,
    NodeSpec,
    Platform,
    PortConfig,
    RegistryAuth,
    Resources,
    ServiceSpec,
    StoredFileSpec,
)
from covey.model.states import (
    AdviceKind,
    Availability,
    CertificateIssuer,
    ClientRole,
    DataState,
    EndpointState,
    HealthState,
    NodeRole,
    NodeState,
    OperationKind,
    ReleaseKind,
    ReleaseOutcome,
    RunState,
    SilenceState,
    TaskState,
    UpdateState,
    VolumeFault,
    VolumeState,
)
from covey.option import Option


class Part(Struct, frozen=True, gc=False, omit_defaults=True, forbid_unknown_fields=True):
    """The base class of everything that objects consist of."""


class Meta(Part, frozen=True):
    """Information that the store adds to an object."""

    version: int = 0
    created_at_ns: int = 0
    updated_at_ns: int = 0


class ClusterVersion(Part, frozen=True, order=True):
    """A point in the cluster's history. Restoring a backup or forcing a new cluster increases `epoch`."""

    epoch: int = 0
    index: int = 0


class RootCa(Part, frozen=True):
    """The cluster's certificate authority. `key_pem` never leaves the managers."""

    certificate_pem: str = ""
    key_pem: str = ""
    digest: str = ""


class RootRotation(Part, frozen=True):
    """The last rotation of the root certificate. See `covey.model.cluster.root_rotation`.

    `step` is a random name of what nodes must trust now. `next_root` is trusted, but signs nothing yet. `former_roots`
    sign no more, but nodes may still have their certificates. `force_rotate` is the counter of Docker's clients.
    """

    in_progress: bool = False
    step: str = ""
    next_root: RootCa | None = None
    former_roots: tuple[RootCa, ...] = ()
    force_rotate: int = 0


class NodeTrust(Part, frozen=True):
    """The digests of the `roots` that a node trusts in a `step` of a rotation. The first signs its certificate."""

    step: str = ""
    roots: tuple[str, ...] = ()


class JoinSecrets(Part, frozen=True):
    """The secrets in the join tokens."""

    worker: str = ""
    manager: str = ""


class UnlockKeys(Part, frozen=True):
    """The keys of autolock. Managers use `current`. An `offered` one replaces it once somebody has been shown it."""

    current: str = ""
    offered: str = ""


class TunnelTurn(Part, frozen=True):
    """The current generation of encryption keys, and since when it is the current one."""

    generation: int = 0
    since_ns: int = 0


class ClientCertificate(Part, frozen=True):
    """A certificate with which a person operates the cluster from another machine. Deleting this revokes it.

    `serial` is the serial number in hexadecimal, and `issued_by` says who had it issued, as in histories.
    With a `stack`, it is that of a pipeline: it reads only this stack, and changes its images. Its `role` stays that
    of a viewer, since released clients fail at one that they do not know.
    """

    name: str = ""
    serial: str = ""
    created_at_ns: int = 0
    expires_at_ns: int = 0
    issued_by: str = ""
    role: Annotated[ClientRole, Option(since=3)] = ClientRole.OPERATOR
    stack: Annotated[str, Option(since=5)] = ""

    @property
    def arguments(self) -> str:
        """What to give `covey cluster client-certificate` for another one like this."""
        if self.stack:
            return f"{self.name} --deploys {self.stack}"
        return (
            self.name if self.role is ClientRole.OPERATOR else f"{self.name} --role {self.role.name.lower()}"
        )


class RegistryLogin(Part, frozen=True):
    """The credentials for a registry (`HOST` or `HOST:PORT`), for all services that have none of their own.

    `created_by` says who logged in, as in histories.
    """

    registry: str = ""
    auth: RegistryAuth = RegistryAuth()
    created_at_ns: int = 0
    created_by: str = ""


class RebalanceRun(Part, frozen=True):
    """The last rebalancing that somebody asked for.

    `latest` are the last moves that ended, and `left_alone` the services that could not move, as lines for people.
    """

    number: int = 0
    in_progress: bool = False
    moved: int = 0
    failed: int = 0
    latest: tuple[str, ...] = ()
    left_alone: tuple[str, ...] = ()


class BackupSettings(Part, frozen=True):
    """The secret that names the destination of backups, and the address in it, without a login. Empty: there is none."""

    secret_id: str = ""
    address: str = ""


class AwaitedBackup(Part, frozen=True):
    """Data that a restored cluster waits for: the `volume` of a slot, which was on a node when the backup was made.

    `place` is as in `BackupSource`. `source` is the mount's, with its templates; both it and `volume` are empty for a
    task that is dumped and has no local volume. Only global services keep entries whose data is `now_on` a node.
    """

    service: str = ""
    place: str = ""
    source: str = ""
    volume: str = ""
    node_id: str = ""
    node_name: str = ""
    now_on: str = ""
    lineage: Annotated[str, Option(since=5)] = ""


class NodeAddress(Part, frozen=True):
    """An address that Covey may add to the records of names, or remove. `state` is an `AddressState`.

    It `is_tested` once another node has reached it, or if it needs no test. Until then, `error` says why that fails.
    """

    address: str = ""
    node_id: str = ""
    node_name: str = ""
    state: str = ""
    is_tested: bool = False
    error: str = ""


class PublishedName(Part, frozen=True):
    """A name whose address records the leader keeps, with the `addresses` and the TTL that its name servers last gave.

    Answers with an earlier, longer TTL may be cached until `cached_until_ns`. It `is_settled` if nothing was left to
    change. `error` is in Covey's words; `detail` is in the provider's, without credentials.
    """

    name: str = ""
    addresses: tuple[str, ...] = ()
    ttl_s: int = 0
    cached_until_ns: int = 0
    is_settled: bool = False
    error: str = ""
    detail: str = ""
    failing_since_ns: int = 0


class AddressRecords(Part, frozen=True):
    """The records that point names at the nodes (`covey.model.routing.address_records`). The secret has their zones."""

    secret_id: str = ""
    names: tuple[PublishedName, ...] = ()
    addresses: tuple[NodeAddress, ...] = ()


class Cluster(Part, frozen=True):
    """The cluster itself. There is one such object, and its id is the id of the cluster."""

    id: str = ""
    meta: Meta = Meta()
    spec: ClusterSpec = ClusterSpec()
    epoch: int = 1
    feature_level: int = 1
    root_ca: RootCa = RootCa()
    join_secrets: JoinSecrets = JoinSecrets()
    tunnels: TunnelTurn = TunnelTurn()
    client_certificates: Annotated[tuple[ClientCertificate, ...], Option(since=2)] = ()
    registry_logins: Annotated[tuple[RegistryLogin, ...], Option(since=2)] = ()
    root_rotation: Annotated[RootRotation, Option(since=3)] = RootRotation()
    unlock_keys: Annotated[UnlockKeys, Option(since=3)] = UnlockKeys()
    rebalance: Annotated[RebalanceRun, Option(since=3)] = RebalanceRun()
    unheard_nodes: Annotated[tuple[str, ...], Option(since=4)] = ()
    """The ids of the nodes that have not reported their volumes since the cluster was restored."""
    backups: Annotated[BackupSettings, Option(since=4)] = BackupSettings()
    is_paused: Annotated[bool, Option(since=4)] = False
    """Whether it was restored, and nobody has resumed it yet (`covey.model.cluster.pause`)."""
    managers_without_apprise: Annotated[tuple[str, ...], Option(since=4)] = ()
    """The ids of the managers that could send no notifications if they led. Empty while notifications are off."""
    awaited_backups: Annotated[tuple[AwaitedBackup, ...], Option(since=4)] = ()
    dns_secret_id: Annotated[str, Option(since=5)] = ""  # has the zones whose hosts ACME proves by DNS
    address_records: Annotated[AddressRecords | None, Option(since=8)] = None
    volumes_migrated: Annotated[bool, Option(since=9)] = False
    """The store has `Volume` and `Binding` objects. Until then, they are computed from older records."""
    images_checked_ns: Annotated[int, Option(since=9)] = 0
    """When the leader last asked registries for newer images."""


class TunnelKey(Part, frozen=True):
    """A public key (base64) for a node's tunnels, and the UDP port on which the node uses it.

    Only keys of the same `generation` work with each other.
    """

    generation: int = 0
    public_key: str = ""
    port: int = 0


class NetworkRepair(Part, frozen=True):
    """When a node restored parts of its network that another program had removed, and what it had found."""

    at_ns: int = 0
    damage: str = ""


class NodeNetworking(Part, frozen=True):
    """Network features of a node's kernel, as determined by trying them.

    `encryption` is what encrypts (`kernel` or `wireguard-go`), empty if nothing can. `tunnel_keys` are the
    node's public keys, the newest last. `remarks` say why something is not possible. `interfaces` can be used
    for macvlan networks; an empty list means that they are not known yet. `without_ipv6`: the host has only
    IPv4. `answers_probes`: other nodes may probe their paths to it. `serves_routes`: it runs a proxy while the
    cluster has routes, and gets their keys.
    """

    keeps_client_address: bool = False
    encryption: str = ""
    tunnel_keys: tuple[TunnelKey, ...] = ()
    remarks: tuple[str, ...] = ()
    interfaces: tuple[str, ...] = ()
    without_ipv6: bool = False
    answers_probes: Annotated[bool, Option(since=3)] = False
    serves_routes: Annotated[bool, Option(since=3)] = False
    last_repair: Annotated[NetworkRepair | None, Option(since=6)] = None
    on_vpn: Annotated[bool, Option(since=9)] = False
    """Whether its data address is on an interface of WireGuard or Tailscale."""


class NodeCondition(Part, frozen=True):
    """Something that is wrong with a node; `covey.model.nodes.conditions` has the kinds, and says which conditions count.

    `peer_id` is the other node, if the condition is about the path to one. `effect` is what managers do about it:
    one of the `EFFECT_` names there, or empty if they only show it.
    """

    kind: str = ""
    cause: str = ""
    remedy: str = ""
    peer_id: str = ""
    effect: str = ""


class RouteFault(Part, frozen=True):
    """A route (host and path) whose requests to this `port` of its tasks fail. See `covey.model.routing.route_faults`."""

    route: str = ""
    port: int = 0
    reason: str = ""


class AuditCount(Part, frozen=True):
    """The number of problems of one kind."""

    kind: str = ""
    number: int = 0


class AuditSummary(Part, frozen=True):
    """The result of the last audit of a node, or of the managers. `compared` is the number of things checked, 0
    before the first audit.
    """

    at_ns: int = 0
    compared: int = 0
    counts: tuple[AuditCount, ...] = ()
    unused_images: int = 0
    unused_image_bytes: int = 0


class NodeDescription(Part, frozen=True):
    """What an agent reports about its node. `data_address` is the source address of its VXLAN packets.

    `boot_id` changes when the host boots: then all its containers have ended. `allowed` is the access to the node
    that tasks may have (`covey.model.containers.node_access`). `takes_snapshots`: its volumes are on Btrfs, and
    btrfs-progs is installed. `no_room_to_rewrite` names a volume with a standby that is larger than the free space of its
    disk.
    """

    hostname: str = ""
    platform: Platform = Platform()
    resources: Resources = Resources()
    engine_version: str = ""
    engine_labels: dict[str, str] = {}
    data_address: str = ""
    networking: NodeNetworking = NodeNetworking()
    audit: AuditSummary = AuditSummary()
    feature_level: Annotated[int, Option(since=2)] = 1
    boot_id: Annotated[str, Option(since=2)] = ""
    trust: Annotated[NodeTrust, Option(since=3)] = NodeTrust()
    conditions: Annotated[tuple[NodeCondition, ...], Option(since=3)] = ()
    allowed: Annotated[tuple[str, ...], Option(since=3)] = ()
    route_faults: Annotated[tuple[RouteFault, ...], Option(since=4)] = ()
    takes_snapshots: Annotated[bool, Option(since=7)] = False
    needs_reboot: Annotated[bool, Option(since=7)] = False
    no_room_to_rewrite: Annotated[str, Option(since=8)] = ""


class NodeHost(Part, frozen=True):
    """A host that claims to be a node: the source address of its session, and the boot id of its description."""

    address: str = ""
    boot_id: str = ""


class NodeStatus(Part, frozen=True):
    """Whether a node is alive, according to the managers. `address` is the source address of its session.

    `keeps_tasks`: it is down, but so are most others, and its tasks are not replaced for now. `lost_after`: its agent
    has seen entries after this version that the log has lost. `clones` are other hosts with its identity, which are
    refused. `reason` is the code of `message` (`covey.model.reasons`).
    """

    state: NodeState = NodeState.UNKNOWN
    message: str = ""
    address: str = ""
    keeps_tasks: Annotated[bool, Option(since=3)] = False
    lost_after: Annotated[ClusterVersion | None, Option(since=3)] = None
    clones: Annotated[tuple[NodeHost, ...], Option(since=3)] = ()
    reason: Annotated[str, Option(since=4)] = ""


class RebootMove(Part, frozen=True):
    """Volumes that `covey cluster patch` moves to their standby, and the node that had them before its first move."""

    first_node_id: str = ""
    to_node_id: str = ""
    volumes: tuple[str, ...] = ()
    service_ids: tuple[str, ...] = ()


class NodeReboot(Part, frozen=True):
    """A reboot that `covey cluster patch` has begun. Until it ends, all tasks with data on the node wait for it.

    The rest is what a second run must know: the node's `availability` and the kernel's `boot_id` from before, how many
    tasks were `serving`, by the ids of their services, whether a reboot `of_all_hosts` was asked for, and the `moves`
    that the run has begun, also for earlier hosts.
    """

    availability: Availability = Availability.ACTIVE
    boot_id: str = ""
    serving: dict[str, int] = {}
    of_all_hosts: bool = False
    moves: Annotated[tuple[RebootMove, ...], Option(since=8)] = ()


class NetworkReservation(Part, frozen=True):
    """The VNIs and addresses that a node may still use, although it has no endpoints for them any more.

    They were taken from it while it was down. `stop_ns` is the longest time that one of its orphaned tasks takes to stop.
    """

    vnis: tuple[int, ...] = ()
    addresses: tuple[str, ...] = ()
    stop_ns: int = 0


class Node(Part, frozen=True):
    """A node. `role` is the one in its certificate, `spec.role` the one that people want.

    `certificate_begins_at_ns` and `certificate_expires_at_ns` are of the last certificate that the leader signed for
    it; 0: unknown.
    """

    id: str = ""
    meta: Meta = Meta()
    spec: NodeSpec = NodeSpec()
    description: NodeDescription = NodeDescription()
    status: NodeStatus = NodeStatus()
    role: NodeRole = NodeRole.WORKER
    certificate_expires_at_ns: Annotated[int, Option(since=3)] = 0
    certificate_begins_at_ns: Annotated[int, Option(since=3)] = 0
    troubles_began_ns: Annotated[dict[str, int], Option(since=4)] = {}
    """By the leader's clock; see `covey.model.nodes.node_troubles`."""
    reboot: Annotated[NodeReboot | None, Option(since=7)] = None
    network_reservation: Annotated[NetworkReservation | None, Option(since=8)] = None
    awaits_volumes: Annotated[bool, Option(since=9)] = False
    """It has joined, and not yet reported which volumes it brings along."""


class VirtualIp(Part, frozen=True):
    """The address of a service in one network. With both IPv4 and IPv6, it has one of each."""

    network_id: str = ""
    address: str = ""


class UpdateStatus(Part, frozen=True):
    """The status of the last rollout of a service."""

    state: UpdateState = UpdateState.NONE
    started_at_ns: int = 0
    completed_at_ns: int = 0
    message: str = ""
    is_restart: Annotated[bool, Option(since=8)] = False
    """It only restarts the tasks, after a `DataRewind`. If it fails, the revision is not to blame."""


class ChangedDependency(Part, frozen=True):
    """A dependency that a deploy has changed, and the restart generation that it got: an older one does not count."""

    dependency: Dependency = Dependency()
    restart_generation: int = 0


class Hold(Part, frozen=True):
    """Keeps back what a deploy brought to a service, until the `dependencies` have reached their conditions.

    No task starts whose revision has the number `first_revision` or a higher one. Tasks that are added meanwhile get the
    revision that ran before, `serving_revision_id`; it is empty if none did.
    """

    dependencies: tuple[ChangedDependency, ...] = ()
    first_revision: int = 0
    serving_revision_id: str = ""


class Trial(Part, frozen=True):
    """An update that waits at its canaries. Read it through `covey.model.updates.stable_revision`.

    Other tasks keep the stable revision. Ports, routes and the like are those of `settings_revision_id`, and there are
    `replicas` such tasks; where these are not set, the current revision says. `ready`: all canaries serve, or are
    healthy previews. `renews`: the stable tasks are being replaced, after a revocation or a restart. `promoted`: the
    orchestrator's next pass ends it.
    """

    stable_revision_id: str = ""
    ready: bool = False
    settings_revision_id: Annotated[str, Option(since=4)] = ""
    replicas: Annotated[int, Option(since=4)] = 0
    renews: Annotated[bool, Option(since=4)] = False
    promoted: Annotated[bool, Option(since=4)] = False


class JobRun(Part, frozen=True):
    """A run of a scheduled job: for the instant `due_ns`, or `requested_by` somebody, or both.

    `skipped` counts the instants that passed because it had not ended. If it has failed other than by its tasks, `error`
    says why, and `reason` is a `RunReason`.
    """

    number: int = 0
    revision_id: str = ""
    due_ns: int = 0
    requested_by: str = ""
    started_at_ns: int = 0
    ended_at_ns: int = 0
    state: RunState = RunState.RUNNING
    skipped: int = 0
    reason: Annotated[str, Option(since=4)] = ""
    error: Annotated[str, Option(since=4)] = ""


class JobTimer(Part, frozen=True):
    """Since when a job with a time limit and no schedule runs this revision. If it has `expired`, the job has failed."""

    revision_id: str = ""
    started_at_ns: int = 0
    expired: bool = False


class ScheduleState(Part, frozen=True):
    """Where the schedule of a job stands. `runs` are the latest ones, oldest first.

    `next_ns` is the next instant by the settings `times`, or 0; `error` says why the leader cannot find it. No instant
    up to `last_ns` is due again. `requested_by` has asked for a run that has not begun.
    """

    times: str = ""
    next_ns: int = 0
    last_ns: int = 0
    error: str = ""
    requested_by: str = ""
    runs: tuple[JobRun, ...] = ()


class LastDeploy(Part, frozen=True):
    """The last deploy that changed anything in the stack of a service. `number` is that of its `Release`.

    If it has `changed` this service, `revision_before` is the number of the revision that it found, or 0 if it created
    the service. `rolled_back`: `stack rollback` has undone that. `pruned` names the services that the deploy removed.
    The record includes the failed deploys directly before it; `failed_before` counts them.
    """

    number: int = 0
    changed: bool = False
    revision_before: int = 0
    rolled_back: bool = False
    pruned: tuple[str, ...] = ()
    failed_before: int = 0


class Storage(Part, frozen=True):
    """Where files are kept: at a `path` in a node's `volume`, on a file `server`, or else on the node itself."""

    volume: str = ""
    server: str = ""
    path: str = ""


class MountedStorage(Part, frozen=True):
    """A `path` in a container, and what a spec mounts there. The names in `storage` may have templates."""

    path: str = ""
    storage: Storage = Storage()


class AnswerCounts(Part, frozen=True):
    """Requests for the routes of a service, and how many of them got a status of 500 or more."""

    requests: int = 0
    errors: int = 0


class ErrorWatch(Part, frozen=True):
    """Watches a service's routes after a `release` of its stack, or with 0 after its own update from `revision_before`.

    `revision_ids` are the revisions that this change has made. The leader stores the answers from `before` it, and at the
    end the `outcome` (`covey.model.updates.error_limits`), its `reason` and what was `counted`. After a failure,
    `rolled_back` has the ids of services, and `notes` say which were skipped. `earlier_releases` were followed by this
    one before they had shown that they work, so they are judged with it. So are the updates that made
    `other_revision_ids`. If the update is a new image of another service of the stack, `revision_before` is 0.
    """

    release: int = 0
    revision_ids: tuple[str, ...] = ()
    revision_before: int = 0
    before: AnswerCounts | None = None
    outcome: str = ""
    reason: str = ""
    counted: AnswerCounts | None = None
    rolled_back: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    earlier_releases: tuple[int, ...] = ()
    other_revision_ids: Annotated[tuple[str, ...], Option(since=8)] = ()


class SkippedRollback(Part, frozen=True):
    """An automatic rollback has left a service at a revision, because it would have taken data away."""

    revision_id: str = ""
    at_ns: int = 0
    reason: str = ""


class LostData(Part, frozen=True):
    """Data with backups that a slot has left on a lost node. `node_name` outlives the node.

    `volumes` are those that are not restored yet. Of the newest backups of the `series`, the oldest is from
    `backup_at_ns`; 0 if none is known. `is_accepted`: somebody has chosen to go on without the data.
    """

    slot: int = 0
    node_id: str = ""
    node_name: str = ""
    volumes: tuple[str, ...] = ()
    series: tuple[str, ...] = ()
    backup_at_ns: int = 0
    is_accepted: bool = False


class Dependent(Part, frozen=True):
    """A service that depends on one whose data goes back in time. It is restarted, unless there is an `obstacle`.

    `is_deferred`: the obstacle will pass, and the restart follows then. `is_risky`: a restart could do harm.
    """

    service: str = ""
    service_id: str = ""
    obstacle: str = ""
    is_deferred: bool = False
    is_risky: bool = False


class DataRewind(Part, frozen=True):
    """The data of these `slots` has gone back in time. Once they serve, the dependents of their service are restarted.

    That empties `slots`, raises `count`, and stores the `dependents`. With `spares_dependents`, they are only listed.
    """

    slots: tuple[int, ...] = ()
    spares_dependents: bool = False
    count: int = 0
    dependents: tuple[Dependent, ...] = ()


class NewerImage(Part, frozen=True):
    """The tag `image` had the new image `digest` for some node. It counts while the service has `instead_of`."""

    image: str = ""
    instead_of: str = ""
    digest: str = ""
    found_at_ns: int = 0


class Maintenance(Part, frozen=True):
    """The routes of a service answer 503, except to the clients in the subnets `allow_from`.

    They send the HTML in `page`, or else a plain page with the text in `message`.
    """

    since_ns: int = 0
    message: str = ""
    page: str = ""
    allow_from: tuple[str, ...] = ()


class Advice(Part, frozen=True):
    """Something that a person can do about a volume. `covey.wording.advice` words it, and explains the fields."""

    kind: AdviceKind = AdviceKind.START_NODE
    service: str = ""
    slot: str = ""
    volume: str = ""
    node_id: str = ""
    source: str = ""
    to_node_id: str = ""
    force: bool = False
    stop: tuple[str, ...] = ()
    options: str = ""


class EarlierFiles(Part, frozen=True):
    """What a volume had when a restore began. `generation` and `last_aside_id` are those of its directory at `home`.

    `is_kept`: the node sets these files aside. `may_stay`: it had none, and is usable with the new ones alone.
    If the new ones are an entry of that node's trash (`is_from_trash`), an undo puts them back, and may have to pin them
    (`pins_copy`). `reverted_from` is the generation that it had when the node was asked for the earlier files.
    """

    volume_id: str = ""
    name: str = ""
    home: str = ""
    generation: int = 0
    last_aside_id: int = 0
    is_written: bool = False
    is_kept: bool = False
    may_stay: bool = False
    reverted_from: int = 0
    pins_copy: bool = False
    is_from_trash: bool = False


class UnpackedFiles(Part, frozen=True):
    """A directory that a restore makes on a node, and that goes to the trash unless the service gets it."""

    node_id: str = ""
    name: str = ""
    is_pinned: bool = False


class ServiceRestore(Part, frozen=True):
    """What the leader needs to undo a `covey restore` of the slot at `place`, and once it `has_ended`, its outcome.

    Its present part writes the `volumes` on the node `node_id`. `again` repeats it. `dumps_loaded` is the service's
    count before. `was_closed`: an earlier restore had left the slot so. `has_overwritten`: its dump is being loaded
    over data that is not set aside. Unless it `is_done`, `outcome` says what the service has instead.
    """

    id: str = ""
    place: str = ""
    node_id: str = ""
    volumes: tuple[EarlierFiles, ...] = ()
    unpacked: tuple[UnpackedFiles, ...] = ()
    again: Advice | None = None
    dumps_loaded: int = 0
    was_stopped: bool = False
    was_closed: bool = False
    has_overwritten: bool = False
    has_ended: bool = False
    is_done: bool = False
    outcome: str = ""


class Service(Part, frozen=True):
    """A service. What was last asked for is in its current revision; during a `trial`, the stable one serves.

    `ports` are the published ports as allocated (every `published_port` is set). With `pending_delete`, the
    service is removed once its tasks have ended. A `stopped` service keeps everything, but has no tasks until
    it is started again.

    `awaited` are the dependencies for which its tasks wait before they start. It is empty once they may start, and stays
    so: a service that has started once does not wait again when it is updated, scaled or restarted.

    With a `hold`, `update_status` says what the service waits for, and is paused while one of those has failed.
    `unstarted` and `leased` are of one-off tasks: see `covey.model.one_offs`. `awaits_port`: the `allocation_error`
    passes by itself, because the service that has the port is being removed.
    """

    id: str = ""
    meta: Meta = Meta()
    name: str = ""
    revision_id: str = ""
    previous_revision_id: str = ""
    last_revision_number: int = 0
    virtual_ips: tuple[VirtualIp, ...] = ()
    ports: tuple[PortConfig, ...] = ()
    allocation_error: str = ""
    update_status: UpdateStatus = UpdateStatus()
    pending_delete: bool = False
    stopped: bool = False
    awaited: Annotated[tuple[Dependency, ...], Option(since=2)] = ()
    hold: Annotated[Hold | None, Option(since=3)] = None
    unstarted: Annotated[bool, Option(since=3)] = False
    leased: Annotated[bool, Option(since=3)] = False
    schedule: Annotated[ScheduleState | None, Option(since=3)] = None
    trial: Annotated[Trial | None, Option(since=3)] = None
    awaits_port: Annotated[bool, Option(since=4)] = False
    job_timer: Annotated[JobTimer | None, Option(since=4)] = None
    suspended_by_deploy: Annotated[bool, Option(since=4)] = False
    """Its stack's files have suspended its autoscaling, by 0 replicas. So other files may resume it."""
    unloaded: Annotated[tuple[str, ...], Option(since=4)] = ()
    """The slots (of a global service: the nodes) that a dump is yet to be loaded into. Their tasks get no traffic."""
    dumps_loaded: Annotated[int, Option(since=5)] = 0
    """Counts the loads of dumps, also those that have failed."""
    ended: Annotated[bool, Option(since=5)] = False
    """It is a one-off task whose command has ended, and runs again only if somebody starts it."""
    last_deploy: Annotated[LastDeploy | None, Option(since=6)] = None
    unchecked: Annotated[tuple[str, ...], Option(since=6)] = ()
    """The `unloaded` slots whose health checks begin only after the load."""
    one_off: Annotated[bool, Option(since=6)] = False
    """Repeats what its spec says, for readers of changes, which come without revisions. Older ones lack it."""
    left_files: Annotated[tuple[MountedStorage, ...], Option(since=7)] = ()
    """The data that changes of its mounts have taken from it, until somebody accepts that."""
    error_watch: Annotated[ErrorWatch | None, Option(since=7)] = None
    lost_data: Annotated[tuple[LostData, ...], Option(since=7)] = ()
    known_warnings: Annotated[tuple[str, ...], Option(since=8)] = ()
    """Digests of the harmless warnings of its stack's last deploy. One service of a stack has them."""
    rewind: Annotated[DataRewind | None, Option(since=8)] = None
    restart_round: Annotated[int, Option(since=8)] = 0
    """Rises to replace all its tasks without a new revision."""
    skipped_rollback: Annotated[SkippedRollback | None, Option(since=8)] = None
    loading_until_ns: Annotated[int, Option(since=8)] = 0
    """Until this time, the load of a dump counts as under way. The leader renews it."""
    restart_owed_ns: Annotated[int, Option(since=8)] = 0
    """A restart for a dependency's older data waits for an obstacle to pass. It is for tasks from before this time."""
    stopped_for: Annotated[str, Option(since=9)] = ""
    """The id of the restore that has stopped it, and after which it starts again."""
    restore: Annotated[ServiceRestore | None, Option(since=9)] = None
    newer_image: Annotated[NewerImage | None, Option(since=9)] = None
    maintenance: Annotated[Maintenance | None, Option(since=9)] = None
    """It is in no revision, so no deploy or rollback changes it."""


class Scaling(Part, frozen=True):
    """One change of the number of replicas by the autoscaler. `reason` has its arithmetic."""

    at_ns: int = 0
    before: int = 0
    after: int = 0
    reason: str = ""


class DeployedProtections(Part, frozen=True):
    """What stack files have said of each protection: its entries or a digest, `none` if they end it, or else nothing."""

    allow_from: str = ""
    route_login: str = ""
    backup: str = ""
    dump: str = ""
    standby: str = ""
    route_deny: str = ""
    route_rate_limit: str = ""


class Revision(Part, frozen=True):
    """One version of a service's spec. Nothing changes but its wording and, with the latest `scalings`, its replicas.

    Only the revisions of a one-off task are changed in place, so that its task goes on.

    `number` starts at 1. If two revisions have the same `restart_generation`, they differ only in what needs no
    new tasks (the number of replicas, labels, a constraint that tasks still satisfy). Every revision of a job
    has its own, because the job runs again.

    `author` is who made the change: the caller as authenticated, with the user name from the client in
    brackets. `restores` is the number of the revision that a rollback restored, 0 if this is not a rollback.
    `docker_wording` is how a client of Docker's API wrote the spec (`covey.docker_json.wording`).
    """

    id: str = ""
    meta: Meta = Meta()
    service_id: str = ""
    number: int = 0
    restart_generation: int = 0
    spec: ServiceSpec = ServiceSpec()
    author: str = ""
    restores: int = 0
    docker_wording: Annotated[str, Option(since=3, managers_only=True)] = ""
    scalings: Annotated[tuple[Scaling, ...], Option(since=3)] = ()
    unscaled_version: Annotated[int, Option(since=3)] = 0
    """The version that it had before the autoscaler changed it; 0 if somebody else has changed it last."""
    unpromoted: Annotated[bool, Option(since=4, managers_only=True)] = False
    """It was a candidate, and its trial ended without a promotion. Only a rollback that names it restores it."""
    abandoned: Annotated[bool, Option(since=6, managers_only=True)] = False
    """It was replaced while it was held, or after its update had failed. Only a rollback that names it restores it."""
    deploy: Annotated[int, Option(since=6, managers_only=True)] = 0
    """The number of the release whose deploy made it, or kept it after a failure; 0 if none did."""
    strict_confinement: Annotated[bool, Option(since=9, managers_only=True)] = False
    """Its tasks are confined strictly, unless the cluster has chosen a confinement. It changes only with new tasks."""
    deployed_protections: Annotated[DeployedProtections | None, Option(since=9, managers_only=True)] = None
    """Of the files that last deployed its service. A value that differs from them was set by hand."""


class LimitsHit(Part, frozen=True):
    """The limits that a task has run into without failing.

    The kernel has killed `oom_kills` of its processes for lack of memory, the last one at about `oom_at_ns`. It is
    `throttled` if its CPU limit has slowed it down lately. When it was stopped, connections were still open after a drain
    time of `drain_ms`, and it was killed after a grace period of `grace_ms`; each is 0 if that did not happen.
    """

    oom_kills: int = 0
    oom_at_ns: int = 0
    throttled: bool = False
    drain_ms: int = 0
    grace_ms: int = 0


class MountInspection(Part, frozen=True):
    """What a node has seen in the writable mounts of a task, besides `TaskStatus.database`.

    `database_targets` are the targets of the mounts that hold that database's files, and `unreadable_targets` those of
    the mounts that the node may not read. The task `runs_server` if it runs that database's server program.
    `other_server` is the name of a task that runs a server on the same files. The mounts at `file_targets` are no
    directories, and those at `shared_targets` are on a file server or in memory. Nothing has been written to those at
    `unwritten_targets`.
    """

    database_targets: tuple[str, ...] = ()
    unreadable_targets: tuple[str, ...] = ()
    runs_server: bool = False
    other_server: str = ""
    file_targets: tuple[str, ...] = ()
    shared_targets: tuple[str, ...] = ()
    unwritten_targets: Annotated[tuple[str, ...], Option(since=9)] = ()


class PortScan(Part, frozen=True):
    """What a node has seen of the sockets of a task that routes can reach.

    `open` are the routed ports on which it has listened; without routes, the published ones. `listening` names all its
    ports, for people.
    """

    open: tuple[int, ...] = ()
    listening: str = ""


class TaskStatus(Part, frozen=True):
    """The state of a task. `err` explains it, and `reason` is the code of that (`covey.model.reasons`).

    A task with a health check is STARTING until the check passes. If it becomes UNHEALTHY, it gets no more
    traffic, is stopped, and fails. Without a check, it is STARTING until it listens; if that takes a while, so is its
    `health`. `exit_code` is None while it is unknown.
    """

    state: TaskState = TaskState.NEW
    message: str = ""
    err: str = ""
    at_ns: int = 0
    exit_code: int | None = None
    pid: int = 0
    health: HealthState = HealthState.NONE
    reason: Annotated[str, Option(since=4)] = ""
    image_volumes: Annotated[bool | None, Option(since=4)] = None
    """Whether the container has a volume that its image declares; None if the agent has not said."""
    paused: Annotated[bool, Option(since=5)] = False
    limits_hit: Annotated[LimitsHit | None, Option(since=6)] = None
    kept_unhealthy: Annotated[bool, Option(since=6)] = False
    """It is unhealthy, but is not being stopped for that: `--unhealthy-action keep`."""
    database: Annotated[str | None, Option(since=6)] = None
    """The server whose files are in its writable mounts; empty if there is none, None until its node has looked."""
    inspection: Annotated[MountInspection | None, Option(since=7)] = None
    ports: Annotated[PortScan | None, Option(since=9)] = None
    """None if its node does not tell."""


class Timeline(Part, frozen=True):
    """When a task reached which stage, for `covey service timeline`.

    `reached_ms` has milliseconds by `covey.model.services.timeline.Stage`. They count from the task's creation, by the
    leader's clock. In what an agent reports, they count from `begun_at_ns`, when it received the task, by its own clock.
    `placement` says why the task got its node.
    """

    reached_ms: dict[str, int] = {}
    begun_at_ns: int = 0
    placement: str = ""


class MissingData(Part, frozen=True):
    """A volume that a task cannot have, and the node that has it. `node_name` outlives the node."""

    volume: str = ""
    node_id: str = ""
    node_name: str = ""
    state: DataState = DataState.AWAITED
    is_restored: Annotated[bool, Option(since=5)] = False
    """The task has a backup of it, which somebody has restored for it."""
    is_lost: Annotated[bool, Option(since=6)] = False
    """The node is the task's own, and the files have vanished from it."""
    is_new_member: Annotated[bool, Option(since=7)] = False
    """Somebody has started a member empty while another one ran. A return to its old copy could harm the others."""


class TaskMove(Part, frozen=True):
    """A move of the task `task_id` by rebalancing. The nodes are names. With an `error`, it has failed."""

    task_id: str = ""
    from_node: str = ""
    to_node: str = ""
    ended: bool = False
    error: str = ""


class Task(Part, frozen=True):
    """One run of a service's container on one node. It runs at most once.

    `slot` starts at 1 for replicated services and at 0 for replicated jobs. For global services it is 0, and
    each node has one task. `desired_state` never goes back; it is COMPLETE for tasks of a job. A restart
    creates a new task in the same slot. `generic` are the generic resources assigned to the task. `quick_ends`
    is the number of previous tasks in the slot that failed in a row soon after they had started.
    `missing_data` tells readers which volume it waits for, or has started without; no decision depends on it. `silence`
    is set while its node is down and it is still meant to run. A task that `lingers` is to stop, but its node is not
    told yet (`covey.model.updates.lingering`). The tasks of a scheduled job have the number of their `run`. A `canary`
    runs beside the task of its slot (`covey.model.updates.canaries`). One with a `move` was made by rebalancing.
    `awaited_move`: it has no node yet, and had to wait while its volume was moved. The node of its data takes it even if
    that is paused.
    """

    id: str = ""
    meta: Meta = Meta()
    service_id: str = ""
    revision_id: str = ""
    slot: int = 0
    node_id: str = ""
    desired_state: TaskState = TaskState.RUNNING
    status: TaskStatus = TaskStatus()
    generic: tuple[GenericResource, ...] = ()
    quick_ends: int = 0
    timeline: Annotated[Timeline, Option(since=2)] = Timeline()
    missing_data: Annotated[MissingData | None, Option(since=3)] = None
    silence: Annotated[SilenceState, Option(since=3)] = SilenceState.NONE
    lingers: Annotated[bool, Option(since=3)] = False
    run: Annotated[int, Option(since=3)] = 0
    canary: Annotated[bool, Option(since=3)] = False
    move: Annotated[TaskMove | None, Option(since=3)] = None
    awaited_move: Annotated[bool, Option(since=4)] = False
    restarts: Annotated[int, Option(since=5)] = 0
    """Of a one-off task: how often its policy has restarted it since somebody started it, this task included."""
    files_left_on: Annotated[str, Option(since=5)] = ""
    """Of a one-off task that has moved: the name of the node that has the files of its last run."""
    owner_id: Annotated[str, Option(since=5)] = ""
    """Of a sidecar that has a node: the task in whose network it runs (`covey.model.placement.sidecars`)."""
    unloaded: Annotated[bool, Option(since=6)] = False
    """Only in assignments: its slot awaits a dump. Its network is closed, and its checks pause once it is healthy."""
    unchecked: Annotated[bool, Option(since=6)] = False
    """Only in assignments: it is `unloaded`, and gets no health checks at all."""
    strict_confinement: Annotated[bool, Option(since=7)] = False
    """The cluster's setting when the task was created."""
    restart_round: Annotated[int, Option(since=8, managers_only=True)] = 0
    """That of its service when the task was created."""
    volume_ids: Annotated[tuple[str, ...], Option(since=9)] = ()
    """The volumes and folders that it was assigned with. For any other name, it gets its node's directory."""


class Subnet(Part, frozen=True):
    """One subnet of a network, as allocated. The addresses of the gateway and the reserved ones are not assigned."""

    cidr: str = ""
    gateway: str = ""
    ip_range: str = ""
    reserved: dict[str, str] = {}


class Network(Part, frozen=True):
    """A network. `vni` is its VXLAN id, 0 until it is allocated."""

    id: str = ""
    meta: Meta = Meta()
    spec: NetworkSpec = NetworkSpec()
    vni: int = 0
    subnets: tuple[Subnet, ...] = ()
    allocation_error: str = ""
    pending_delete: bool = False
    protection: Annotated[str, Option(since=9)] = ""
    """What the cluster's setting gives it beyond what its creator asked for: see `covey.model.networks.encryption`."""


class Endpoint(Part, frozen=True):
    """The connection of a task to a network. Without a `task_id`, it is that of a node to the ingress network.

    `number` is unique in the network and determines the MAC address 02:42:number. If the endpoint has an IPv4
    address, that is the same number (big-endian). `addresses` have no prefix length.
    """

    id: str = ""
    meta: Meta = Meta()
    network_id: str = ""
    node_id: str = ""
    task_id: str = ""
    service_id: str = ""
    number: int = 0
    addresses: tuple[str, ...] = ()
    state: EndpointState = EndpointState.JOINING
    standby: Annotated[bool, Option(since=5)] = False
    """Its task must not use these fixed addresses now, and another endpoint may have them."""


class FileVersion(Part, frozen=True):
    """One version of a secret or config."""

    number: int = 0
    size_bytes: int = 0
    created_at_ns: int = 0
    revokes: Annotated[bool, Option(since=6, managers_only=True)] = False
    """The versions before it were revoked."""
    by_hand: Annotated[bool, Option(since=8, managers_only=True)] = False
    """It belongs to a stack, but no deploy has had its data."""


class StoredFile(Part, frozen=True):
    """A secret or config. `versions` are those whose data is still there, the newest last."""

    id: str = ""
    meta: Meta = Meta()
    spec: StoredFileSpec = StoredFileSpec()
    versions: tuple[FileVersion, ...] = ()


class RevokedData(Part, frozen=True):
    """HMACs of the revoked data of a secret or config. `versions` is how many of its versions they account for."""

    key: bytes = b""
    digests: tuple[bytes, ...] = ()
    versions: int = 0

    def __repr__(self) -> str:
        """Leave out the key, with which a weak password could be guessed."""
        return f"RevokedData({self.versions} versions)"


class FileContent(Part, frozen=True):
    """The data of one version of a secret or config. Its id is `content_id(file_id, version)`."""

    id: str = ""
    meta: Meta = Meta()
    file_id: str = ""
    version: int = 0
    data: bytes = b""
    revoked: Annotated[RevokedData | None, Option(since=7, managers_only=True)] = None

    def __repr__(self) -> str:
        """Leave out the data, because objects are printed in errors and logs."""
        return f"FileContent(id={self.id!r}, {len(self.data)} bytes)"


def content_id(file_id: str, version: int) -> str:
    """Return the id of the data of one version of a secret or config."""
    return f"{file_id}.{version}"


class VolumeClaim(Part, frozen=True):
    """A slot whose tasks return to a volume. `service` is a name, so that the claim outlives the service.

    `constraints` are those of the service that the node has satisfied. If one of them fails later, the node has changed,
    and the slot waits. Any other that fails is new: people have sent the service elsewhere.
    """

    service: str = ""
    slot: int = 0
    constraints: tuple[str, ...] = ()
    addresses: Annotated[tuple[str, ...], Option(since=6)] = ()
    """Of a volume with the slot in its name: the addresses that the slot's last task had on overlay networks."""
    mounts: Annotated[tuple[MountedStorage, ...], Option(since=7)] = ()
    """Where the slot's last task had the copy, unless as an anonymous volume. It outlasts the service's specs."""


class VolumeMove(Part, frozen=True):
    """A move of volumes that is under way. It is called off unless `renewals` keeps rising."""

    id: str = ""
    to_node_id: str = ""
    renewals: int = 0


class UnfinishedRestore(Part, frozen=True):
    """Marks a copy that a restore of several volumes has begun to replace. No task starts on it.

    `finish` is the command that repeats the restore. `undo` brings back the earlier files; it is empty if they are in
    place, or were not kept. `pending_undo` becomes `undo` when the node next reports that the files were replaced.
    """

    finish: str = ""
    undo: str = ""
    pending_undo: str = ""


class Standby(Part, frozen=True):
    """Makes a location the standby of the volume on the node `source_node_id`. It is not written for each snapshot.

    It has at least what was written before `equal_at_ns`; 0 means that it has no complete snapshot yet. `fault` says why
    it is missing or late, and `no_room` why its node could not run the tasks now. `has_restarted`: the leader has
    stopped the tasks so that the volume can have snapshots, and none was sent since.

    `sent_ns` is the stamp of a snapshot that the source has sent, by the source's clock. Files with an earlier stamp have
    gone back in time. `checked_boot_id`: they were compared with it in this boot of the source, since it was last down.
    """

    source_node_id: str = ""
    equal_at_ns: int = 0
    is_late: bool = False
    fault: str = ""
    no_room: str = ""
    has_restarted: bool = False
    sent_ns: Annotated[int, Option(since=8)] = 0
    checked_boot_id: Annotated[str, Option(since=8)] = ""
    leaves_at_ns: Annotated[int, Option(since=8)] = 0
    """While its node has an obstacle: from when another node is to get it."""
    replaced_ns: Annotated[int, Option(since=8)] = 0
    """When a user replaced the files of the source, until it has the new ones."""


class Retirement(Part, frozen=True):
    """Tells the home of an old volume to put its directory into the trash.

    After a loss, the files have what was written since `unsent_since_ns`. With `is_permanent`, they stay in the trash
    until a user deletes them. The entry will have the pin `pinned_for`: the volume that took their place was lost too.
    """

    unsent_since_ns: int = 0
    pinned_for: Annotated[str, Option(since=8)] = ""
    is_permanent: Annotated[bool, Option(since=9)] = False


class VolumeOperation(Part, frozen=True):
    """What a volume is busy with. It puts files on the node `to_node_id`, which may be the home.

    A move is cancelled unless `renewals` keeps rising. Cancelling returns the volume to the state `before`. A person
    has to `finish` or `undo` a restore that was interrupted, unless the leader can undo it (`ServiceRestore`).
    """

    id: str = ""
    kind: OperationKind = OperationKind.MOVE
    to_node_id: str = ""
    renewals: int = 0
    before: VolumeState = VolumeState.NEW
    finish: Advice | None = None
    undo: Advice | None = None


class VolumeMark(Part, frozen=True):
    """What a node stores beside the files of a volume, and what calls and backups say of one: see `Volume`."""

    id: str = ""
    generation: int = 0
    stamp: int = 0


class Fork(Part, frozen=True):
    """Tasks have gone from the id and generation `left` to those of `to`: see `covey.model.volume_history`.

    The new files were those of the copy `parent`, whose moment is `parent_ns`. It is None if their origin is not known,
    or if the fork `is_empty`: an empty start. `backups` are those that were restored, as `SERIES:BACKUP`.
    `discards`: a person has replaced files that could be reached.
    """

    to: VolumeMark = VolumeMark()
    left: VolumeMark = VolumeMark()
    parent: VolumeMark | None = None
    parent_ns: int = 0
    backups: tuple[str, ...] = ()
    discards: bool = False
    is_empty: bool = False


class VolumeStandby(Part, frozen=True):
    """The standby of a volume. `node_id` is empty while no node can keep it. It is not written for each snapshot.

    It has at least what was written before `equal_at_ns`; 0 means that it has no complete snapshot yet. `fault` says why
    it is missing or late, and `no_room` why its node could not run the tasks now. `has_restarted`: the leader has
    stopped the tasks so that the volume can have snapshots, and none was sent since.
    """

    node_id: str = ""
    equal_at_ns: int = 0
    is_late: bool = False
    fault: str = ""
    no_room: str = ""
    has_restarted: bool = False
    leaves_at_ns: int = 0
    """While its node has an obstacle: from when another node is to get it."""
    replaced_ns: int = 0
    """When a user replaced the volume's files under release 0.8.0, until it has the new ones."""
    mark: VolumeMark | None = None
    """That of its files at `equal_at_ns`."""


class Volume(Part, frozen=True):
    """One directory of one node, its `home`: a named volume, or a folder. Only `manager.volumes.records` changes it.

    `name` has no templates any more; a folder's is its path. `home_name` outlives the node. The id is also the lineage of
    its backups. A restore, a revert or a switch after a loss raises `generation`. `stamp` is a counter that the home
    raises while tasks write, and that never falls.

    The directory `is_marked` once it has the id. Until then, it is the one that has the id `origin`, or none, and that
    was created at `created_ns`; 0 means at any time.
    """

    id: str = ""
    meta: Meta = Meta()
    name: str = ""
    home: str = ""
    home_name: str = ""
    state: VolumeState = VolumeState.NEW
    fault: VolumeFault = VolumeFault.NONE
    generation: int = 0
    stamp: int = 0
    is_marked: bool = False
    origin: str = ""
    created_ns: int = 0
    is_written: bool = False
    """It is known to have data. `covey.derived.bindings.counts_as_written` adds those that may have some."""
    is_remote: bool = False
    """Its files are on a file server, or in memory."""
    stack: str = ""
    """The stack that has made it."""
    operation: VolumeOperation | None = None
    standby: VolumeStandby | None = None
    retirement: Retirement | None = None
    left_ns: int = 0
    """The moment of an old volume's files: when its tasks left it, or its node went down before that. 0: unknown."""
    copied_from: str = ""
    """The folder of its node, or `VOLUME:/PATH`, whose files it has. No task could write to either since the copy."""
    awaits_dump: bool = False
    """A restore has written it for a dump that is not loaded yet, and nothing has replaced its files since."""
    forks: tuple[Fork, ...] = ()
    """How it has come by its files, the oldest first. They include those of the volumes whose place it has taken."""
    files: VolumeMark | None = None
    """How far the files of a directory go that was left behind, has turned up, or has gone back in time."""
    was_in_use: bool = False
    """A task had it when its node fell silent, so it may have writes from after its last stamp."""
    owed_stamp: int = 0
    """The last stamp that a backup carries although a full disk has kept the directory from getting it."""


class BindingUser(Part, frozen=True):
    """A mount by which a task of `service` (a name) was assigned a binding. Dropping the mount empties `target`."""

    service: str = ""
    target: str = ""
    subpath: str = ""


class Binding(Part, frozen=True):
    """Says which volume a `name` means for an `owner`. Its id is `binding_id(owner, name)`.

    The owner is empty for the cluster, or `SERVICE`, `SERVICE/SLOT` or `@NODE`. Services are named, so that their
    bindings outlive them.
    """

    id: str = ""
    meta: Meta = Meta()
    name: str = ""
    owner: str = ""
    volume_id: str = ""
    replaced_id: str = ""
    """The volume that an empty start has left, until that is restored, used, removed or accepted as lost."""
    may_start_empty: bool = False
    """Set by `start --empty` or the end of a limited wait. It is cleared when no task waits, or an operation begins."""
    users: tuple[BindingUser, ...] = ()
    addresses: tuple[str, ...] = ()
    """Of a member's volume: the addresses that its last task had on overlay networks."""


class VolumeLocation(Part, frozen=True):
    """What releases up to 0.8.0 stored in place of a `Volume` and its bindings. `ListVolumeLocations` still answers so.

    It is a *copy*: a named volume on one node. Its id is `location_id(node_id, name)`; `name` has no templates any more.

    The node's agent says that the volume exists (`reported`), whether it has files (`used`), whether those are on a file
    server or in memory (`shared`), and when a backup was last restored to it (`restored_ns`, only compared with itself).

    The marks `superseded`, `leftover`, `borrowed` and `unconfirmed` make up its state.
    `from_backup`: all that is known of it is from a restored backup of the cluster.

    `restored_on` is the node on which a backup was restored since this copy was last in use. While there is a `move`, no
    task may use the volume; `moved_by` is the id of the move that has made this copy. `former_claims` are of the slots
    that left it. `left_by` names the services that went on without this data, empty or with another copy.
    """

    id: str = ""
    meta: Meta = Meta()
    name: str = ""
    node_id: str = ""
    claims: tuple[VolumeClaim, ...] = ()
    reported: bool = False
    used: bool = False
    shared: bool = False
    restored_ns: int = 0
    superseded: bool = False
    restored_on: str = ""
    move: VolumeMove | None = None
    left_by: tuple[str, ...] = ()
    former_claims: tuple[VolumeClaim, ...] = ()
    leftover: bool = False
    moved_by: str = ""
    borrowed: Annotated[bool, Option(since=4)] = False
    from_backup: Annotated[bool, Option(since=4)] = False
    unconfirmed: Annotated[bool, Option(since=4)] = False
    lineage: Annotated[str, Option(since=4)] = ""
    """Marks the data, once it has backups. It follows a move or a restored backup, and so do the series."""
    generation: Annotated[int, Option(since=5)] = 0
    """Rises with each restore, even before the node has reported it, and follows a move."""
    awaits_dump: Annotated[bool, Option(since=5)] = False
    """A restore has written it for a dump that is not loaded yet, and nothing has replaced its files since."""
    emptied_ns: Annotated[int, Option(since=5)] = 0
    """When its files were last found to have vanished."""
    lost: Annotated[bool, Option(since=6)] = False
    """Its files have vanished from the node, and nobody has given them up yet. Its tasks wait."""
    unfinished_restore: Annotated[UnfinishedRestore | None, Option(since=6)] = None
    former_lineage: Annotated[str, Option(since=6)] = ""
    """While `awaits_dump`: the lineage of the replaced files, which returns with them."""
    copied_from: Annotated[str, Option(since=7)] = ""
    """The folder of its node, or `VOLUME:/PATH`, whose files it has. No task could write to either since the copy."""
    standby: Annotated[Standby | None, Option(since=7)] = None
    """It is a standby, and its id is `covey.model.standbys.standby_id`. `node_id` is empty while no node can keep it."""
    retirement: Annotated[Retirement | None, Option(since=7)] = None
    created_ns: Annotated[int, Option(since=7)] = 0
    """Tells the reported volume from earlier ones of its name on the node. 0 if an earlier release has reported it."""
    left_ns: Annotated[int, Option(since=8)] = 0
    """The moment of an old copy's files: when its slots left it, or its node went down before that. 0: unknown."""
    gone_back: Annotated[bool, Option(since=8)] = False
    """Its files are older than those that it has had, as after the return of an old disk. A person has to choose."""
    restored_to_ns: Annotated[int, Option(since=8)] = 0
    """The moment of the backup or entry of the trash that was restored in its place, on the node `restored_on`."""


class SpareCopy(Part, frozen=True):
    """The files of a named volume in a node's trash, or a former standby that is yet to go there (`is_standby`).

    The id is `location_id(node_id, entry_id)`. The files are of the moment `files_ns`; 0 if that is unknown. They came
    into the trash at `removed_ns`. `is_removed`: the user has removed or replaced that data.

    They are of the volume `volume_id`, if that is known. `source_id` is the volume whose standby it may become again, and
    `pinned_for` the one, lost or out of reach, of which it may be the best surviving copy. `is_pinned`: its node has
    that mark. `is_permanent`: it does not expire even without the mark. `is_leaving`: its node may have been told to put
    this former standby into the trash, so it never becomes the standby again.
    """

    id: str = ""
    meta: Meta = Meta()
    name: str = ""
    node_id: str = ""
    entry_id: str = ""
    files_ns: int = 0
    removed_ns: int = 0
    is_standby: bool = False
    is_removed: bool = False
    source_id: str = ""
    pinned_for: str = ""
    is_pinned: bool = False
    is_permanent: bool = False
    is_leaving: bool = False
    volume_id: Annotated[str, Option(since=9)] = ""
    mark: Annotated[VolumeMark | None, Option(since=9)] = None
    """That of its files. What releases up to 0.8.0 have left has none."""


class SwitchRestore(Part, frozen=True):
    """A restore that belongs to a switch, with the arguments of its `RecoveryStep`. It brings back the `volumes`.

    It was begun `attempts` times. The services `stopped` (ids) are started again at its end. Once it `has_ended`, it has
    an `error`, or else the `results` and `notes` that `covey backup restore` would have printed.
    """

    service: str = ""
    place: str = ""
    backups: tuple[str, ...] = ()
    node_id: str = ""
    force: bool = False
    stop: tuple[str, ...] = ()
    volumes: tuple[str, ...] = ()
    attempts: int = 0
    stopped: tuple[str, ...] = ()
    has_ended: bool = False
    error: str = ""
    results: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()

    @property
    def slot(self) -> str:
        """The name of the slot."""
        return f"{self.service}.{self.place}"


class SwitchRecord(Part, frozen=True):
    """A switch after a loss that the leader carries out, and then its outcome. Its id is that of its move.

    The fields up to `equal_at_ns` are as in `PlannedMove`. The names of the nodes and `down_at_ns` are as the plan showed
    them. Once it `is_begun`, its volumes have the marks of the move. Once it `is_switched`, the move is complete, and the
    `restores` follow. If it `has_ended` before its last step, `error` says why.

    A restore that has failed, or that the plan has `skipped`, is taken up by a later record, which `is_resumed`.
    """

    id: str = ""
    meta: Meta = Meta()
    from_node_id: str = ""
    to_node_id: str = ""
    volumes: tuple[str, ...] = ()
    service_ids: tuple[str, ...] = ()
    equal_at_ns: int = 0
    slots: tuple[str, ...] = ()
    from_node_name: str = ""
    to_node_name: str = ""
    down_at_ns: int = 0
    accepts_risk: bool = False
    restores: tuple[SwitchRestore, ...] = ()
    is_begun: bool = False
    is_switched: bool = False
    has_ended: bool = False
    error: str = ""
    warnings: tuple[str, ...] = ()
    skipped: tuple[SwitchRestore, ...] = ()
    is_resumed: bool = False


def binding_id(owner: str, name: str) -> str:
    """Return the id of a binding."""
    return f"{owner}:{name}"


def location_id(node_id: str, name: str) -> str:
    """Return the id of a volume's location."""
    return f"{node_id}.{name}"


class ImageBlob(Part, frozen=True):
    """A manifest, configuration or layer, as a registry would store it."""

    digest: str = ""
    size_bytes: int = 0


class ClusterImage(Part, frozen=True):
    """An image of one platform that the cluster keeps. Its id is the digest of its manifest.

    `holders` are the nodes that have all of its blobs, and `receivers` those that are getting them.
    A `nameless` one was loaded without a name, and stays until it gets one or is removed. One whose last name went to
    another image stays for a day from `untagged_ns`, which is then reset.
    """

    id: str = ""
    meta: Meta = Meta()
    names: tuple[str, ...] = ()
    media_type: str = ""
    manifest: ImageBlob = ImageBlob()
    config: ImageBlob = ImageBlob()
    layers: tuple[ImageBlob, ...] = ()
    platform: Platform = Platform()
    created_ns: int = 0
    labels: dict[str, str] = {}
    holders: tuple[str, ...] = ()
    receivers: tuple[str, ...] = ()
    nameless: bool = False
    repo_digests: Annotated[tuple[str, ...], Option(since=6)] = ()  # REPOSITORY@DIGEST, of its pushes
    untagged_ns: Annotated[int, Option(since=6)] = 0

    @property
    def blobs(self) -> tuple[ImageBlob, ...]:
        """The manifest, the configuration and the layers, each once."""
        return tuple(dict.fromkeys((self.manifest, self.config, *self.layers)))

    @property
    def size_bytes(self) -> int:
        """The size of all blobs."""
        return sum(blob.size_bytes for blob in self.blobs)

    @property
    def title(self) -> str:
        """What messages call it: its first name, or else the beginning of its digest."""
        return self.names[0] if self.names else self.id[: len("sha256:") + 12]


class AcmeSettings(Part, frozen=True):
    """Which ACME CA is used, and who has agreed to its terms. With `ca_pem`, only that is trusted for its TLS."""

    directory_url: str = ""
    ca_pem: str = ""
    email: str = ""
    terms_url: str = ""
    agreed_by: str = ""
    agreed_at_ns: int = 0


class AcmeAccount(Part, frozen=True):
    """The cluster's account at an ACME CA. Nodes answer challenges with the `thumbprint` of its key (RFC 7638)."""

    settings: AcmeSettings = AcmeSettings()
    url: str = ""
    key_pem: str = ""
    thumbprint: str = ""

    def __repr__(self) -> str:
        """Leave out the key."""
        return f"AcmeAccount(url={self.url!r})"


class ChallengeRecord(Part, frozen=True):
    """A TXT record that may be in DNS, for the order of `host` that began at `ordered_at_ns`.

    Once it `was_seen` on all name servers, the CA is asked at `due_at_ns`. After `failures` to remove it, that is the
    time of the next attempt. `detail` says what it waits for.
    """

    host: str = ""
    ordered_at_ns: int = 0
    secret_id: str = ""
    zone: str = ""
    name: str = ""
    value: str = ""
    added_at_ns: int = 0
    was_seen: bool = False
    due_at_ns: int = 0
    failures: int = 0
    detail: str = ""


class RouteAuthority(Part, frozen=True):
    """What issues the certificates of routes. There is one, from when it is first needed.

    `root` is not the root of nodes. Each order moves `orders_paced_ns` ahead, which limits their rate.
    """

    id: str = ""
    meta: Meta = Meta()
    root: RootCa = RootCa()
    account: AcmeAccount | None = None
    orders_paced_ns: int = 0
    records: Annotated[tuple[ChallengeRecord, ...], Option(since=5)] = ()

    def __repr__(self) -> str:
        """Leave out the keys."""
        return f"RouteAuthority(root={self.root.digest!r}, account={self.account!r})"


class KeyedCertificate(Part, frozen=True):
    """A certificate with its intermediates, and its key. The times are those of the certificate."""

    chain_pem: str = ""
    key_pem: str = ""
    begins_at_ns: int = 0
    expires_at_ns: int = 0

    def __repr__(self) -> str:
        """Leave out the key."""
        return f"KeyedCertificate(begins_at_ns={self.begins_at_ns}, expires_at_ns={self.expires_at_ns})"


class AcmeOrder(Part, frozen=True):
    """An order for a certificate with this key. It has a `url` once the CA has accepted it."""

    key_pem: str = ""
    url: str = ""
    begun_at_ns: int = 0

    def __repr__(self) -> str:
        """Leave out the key."""
        return f"AcmeOrder(url={self.url!r})"


class CertificateProblem(Part, frozen=True):
    """Why a host lacks the certificate that it should have, or soon will. `detail` has the CA's own words."""

    kind: str = ""
    cause: str = ""
    remedy: str = ""
    detail: str = ""


class RouteCertificate(Part, frozen=True):
    """The certificate that nodes serve for a host, and the order for the next one. Its id is the host.

    `source` is the name of the secret, or the directory of the ACME CA. Without a route it is `unused`, and only kept
    to spare the CA another order. The CA is asked at `hint_at_ns` when to renew it. Nothing is ordered before
    `retry_at_ns`; `failures` counts the attempts that have failed in a row. A secret's certificate that is a `stand_in`
    serves only until one from the ACME CA has come. With `no_acme`, a route of the host forbids orders.
    A host is proved `by_dns`, or else by HTTP. With a `wildcard`, it has or awaits the certificate of that host.
    """

    id: str = ""
    meta: Meta = Meta()
    served: KeyedCertificate = KeyedCertificate()
    issuer: CertificateIssuer = CertificateIssuer.CLUSTER
    source: str = ""
    unused: bool = False
    renew_at_ns: int = 0
    hint_at_ns: int = 0
    order: AcmeOrder | None = None
    failures: int = 0
    retry_at_ns: int = 0
    problem: CertificateProblem | None = None
    stand_in: Annotated[bool, Option(since=4)] = False
    no_acme: Annotated[bool, Option(since=4)] = False
    by_dns: Annotated[bool, Option(since=5)] = False
    wildcard: Annotated[str, Option(since=5)] = ""


class BackupSource(Part, frozen=True):
    """What a series of backups is of: a volume of a slot or, without `volume`, the dumps of its task.

    `place` is the slot's number or, in a global service, the node's id. `lineage` is the volume's; for dumps, those
    of all volumes with `+` between them. Without volumes it is the task's id or, for external data, the node's or none.
    """

    service: str = ""
    place: str = ""
    volume: str = ""
    lineage: str = ""

    @property
    def lineages(self) -> list[str]:
        """The lineage of each of its volumes."""
        return self.lineage.split("+")


class BackupFinding(Part, frozen=True):
    """Something that was found in a series, and that people are told of for a while. `backup_id` was the last before."""

    at_ns: int = 0
    text: str = ""
    backup_id: str = ""


class BackupSeries(Part, frozen=True):
    """A series of backups. Its id is its name, and its repository is ready at the destination `address`.

    `owed_ns` is the first due time since the last good backup, or 0. Attempts are numbered: `attempts` have begun, the
    last that came to an end is `finished`, and somebody has asked for number `wanted`. While one runs, it `ends_by_ns`.
    `error` is that of the last one, which may also be about the removal of old backups after a good one.

    Its structure was last checked at `checked_ns`, and some of its data read at `read_ns`. `check_error` says why the
    last check could not be made. `damage` and `shrinking` are the last that were found.
    """

    id: str = ""
    meta: Meta = Meta()
    source: BackupSource = BackupSource()
    node_id: str = ""
    address: str = ""
    schedule: ScheduleState = ScheduleState()
    owed_ns: int = 0
    attempts: int = 0
    finished: int = 0
    wanted: int = 0
    ends_by_ns: int = 0
    failures: int = 0
    error: str = ""
    good_id: str = ""
    good_at_ns: int = 0
    checked_ns: Annotated[int, Option(since=5)] = 0
    read_ns: Annotated[int, Option(since=5)] = 0
    check_error: Annotated[str, Option(since=5)] = ""
    damage: Annotated[BackupFinding | None, Option(since=5)] = None
    shrinking: Annotated[BackupFinding | None, Option(since=5)] = None
    restore_error: Annotated[str, Option(since=5)] = ""
    """Damage that a restore has met in its present repository, which it has yet to leave."""
    warnings: Annotated[BackupFinding | None, Option(since=6)] = None
    """The warnings of the last good backup, one a line, and since when they have been the same."""
    volumes: Annotated[tuple[str, ...], Option(since=8)] = ()
    """The volumes that its dumps stand for."""
    has_ended: Annotated[bool, Option(since=8)] = False
    """It gets no new backups. It stays so that its newest one is known."""
    is_removed: Annotated[bool, Option(since=8)] = False
    """The user has removed its volume since."""
    is_partial: Annotated[bool, Option(since=8)] = False
    """Its last good backup lacks the files that a dump stands for."""
    is_doubtful: Annotated[bool, Option(since=8)] = False
    """Its last good backup has the files of a database that was running, or of a copy that had gone back in time."""
    chosen_at_ns: Annotated[int, Option(since=8)] = 0
    """Until its next good backup: the moment to which a restore of release 0.8.0 has taken its data back."""
    chosen_id: Annotated[str, Option(since=8)] = ""
    """The backup of that restore, if it is of this series."""
    stamps: Annotated[tuple[VolumeMark, ...], Option(since=9)] = ()
    """For each of its volumes, the highest stamp that one of its backups may have."""
    gone_back: Annotated[BackupFinding | None, Option(since=9)] = None
    """It has had backups with higher ones: the store and the disk have gone back in time. It names the last of them."""
    basis: Annotated[str, Option(since=9)] = ""
    """Of the cluster's own series: a digest of what a recovery needs, from when its last attempt began."""
    skipped: Annotated[str, Option(since=9)] = ""
    """Why it does not stand for its data now: the files are saved in place of the dump, or the dump in place of them."""
    unsaved: Annotated[BackupFinding | None, Option(since=9)] = None
    """Why its last backup lacks a database, with the remedy, and since when its backups do."""
    good_marks: Annotated[tuple[VolumeMark, ...], Option(since=9)] = ()
    """Those of its last good backup."""
    round_ns: Annotated[int, Option(since=9)] = 0
    """While a backup of a service is due: names its run (`covey.backups.rounds`)."""


class SentProblem(Part, frozen=True):
    """A problem that a receiver was last told of at `sent_at_ns`: that it lasts, or that it `has_ended`.

    `returns` is how often it has come back soon after its end.
    """

    key: str = ""
    title: str = ""
    is_critical: bool = False
    sent_at_ns: int = 0
    has_ended: bool = False
    returns: int = 0


class NotificationReceiver(Part, frozen=True):
    """What was sent to one URL of the secret of notifications. The id is a digest of the URL, which is a credential.

    `error` says why deliveries fail since `failing_since_ns`. That is 0 if the last message has reached some of the
    URL's recipients, and so is not tried again. Neither `error` nor `name` quotes the URL.
    """

    id: str = ""
    meta: Meta = Meta()
    name: str = ""
    sent: tuple[SentProblem, ...] = ()
    error: str = ""
    failing_since_ns: int = 0


class ReleasedService(Part, frozen=True):
    """A service as a release left it: the number of its `revision`, and the image of that.

    If the release has `changed` it, it has an `outcome`, and `revision_before` is the number of the revision that the
    release found, or 0 if it created the service.
    """

    name: str = ""
    service_id: str = ""
    revision: int = 0
    image: str = ""
    image_digest: str = ""
    changed: bool = False
    revision_before: int = 0
    outcome: ReleaseOutcome = ReleaseOutcome.IN_PROGRESS
    changes: Annotated[tuple[str, ...], Option(since=8)] = ()
    """The names of the first settings that the release has changed, without their values."""


class FollowUp(Part, frozen=True):
    """What the leader has yet to do for a release with `--rollback-on-failure`. A later release cancels it.

    After a success it removes the services that are named in `prunes`. After a failure the release `is_rolled_back`, and
    then the networks, secrets and configs with the ids `created` are removed.
    """

    created: tuple[str, ...] = ()
    prunes: tuple[str, ...] = ()
    is_rolled_back: bool = False


class Release(Part, frozen=True):
    """An entry of a stack's history. Deploys and rollbacks are numbered, and list all `services` of the stack.

    An image change is not a release: it has only its service, and the `number` of the release that it follows, or 0.

    The leader records the `outcome` once, and for a failure its `reason`. While a release `is_watched`, its success is
    not recorded yet. It has `recovered` if all that failed was rolled out after all, or fixed, before the next release.

    `pruned` names the services that a deploy removed. A rollback `restores` the release with that number, and `notes`
    say what it skipped. `failed_before` counts the failed deploys that release 0.6.0 has merged into this one.
    """

    id: str = ""
    meta: Meta = Meta()
    stack: str = ""
    number: int = 0
    kind: ReleaseKind = ReleaseKind.DEPLOY
    author: str = ""
    started_at_ns: int = 0
    ended_at_ns: int = 0
    services: tuple[ReleasedService, ...] = ()
    outcome: ReleaseOutcome = ReleaseOutcome.IN_PROGRESS
    reason: str = ""
    is_watched: bool = False
    recovered: bool = False
    pruned: tuple[str, ...] = ()
    restores: int = 0
    notes: tuple[str, ...] = ()
    failed_before: int = 0
    not_judged: Annotated[str, Option(since=8)] = ""
    """Why its errors could not be judged, although its stack has a limit on them."""
    follow_up: Annotated[FollowUp | None, Option(since=8)] = None
    unrestorable: Annotated[bool, Option(since=8)] = False
    """Only in lists: a revision that a return to it needs is no longer kept."""
    other_changes: Annotated[tuple[str, ...], Option(since=8)] = ()
    """The first networks, secrets and configs that a deploy has created or updated."""


Object = (
    Cluster
    | Node
    | Service
    | Revision
    | Task
    | Network
    | Endpoint
    | StoredFile
    | FileContent
    | VolumeLocation
    | ClusterImage
    | RouteAuthority
    | RouteCertificate
    | BackupSeries
    | NotificationReceiver
    | Release
    | SpareCopy
    | SwitchRecord
    | Volume
    | Binding
)

KINDS: tuple[type[Object], ...] = (
    Cluster,
    Node,
    Service,
    Revision,
    Task,
    Network,
    Endpoint,
    StoredFile,
    FileContent,
    VolumeLocation,
    ClusterImage,
    RouteAuthority,
    RouteCertificate,
    BackupSeries,
    NotificationReceiver,
    Release,
    SpareCopy,
    SwitchRecord,
    Volume,
    Binding,
)
