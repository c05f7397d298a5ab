"""A cluster for tests of the planners: a store without a log, the real leader, and a model of the agents.

Time is virtual, and advances only in `run`. Each call of `agents` moves every task one state towards its desired state.
All invariants are checked after every commit.
"""

from collections import Counter, deque
from collections.abc import Callable
from random import Random
from typing import Any

from msgspec.structs import replace

from covey import errors
from covey.feature_level import FEATURE_LEVEL
from covey.ids import new_id
from covey.model.assignments import ReportedVolume
from covey.model.objects import (
    Cluster,
    MountInspection,
    Network,
    Node,
    NodeDescription,
    NodeStatus,
    Revision,
    Service,
    Task,
    TaskStatus,
    Volume,
    VolumeMark,
)
from covey.model.reasons import with_reason
from covey.model.specs import (
    ClusterSpec,
    IpamConfig,
    Mount,
    NetworkSpec,
    NodeSpec,
    Platform,
    Resources,
    ServiceSpec,
)
from covey.model.states import Availability, MountKind, NodeState, TaskState
from covey.model.updates.lingering import desired_on_node
from covey.model.volumes import local_mounts, volume_name
from covey.statemachine import Tick
from manager.autoscaler.samples import Samples
from manager.control.stacks.follow_ups import FollowUps
from manager.leader.invariants import validate
from manager.leader.leader import PLANNER_DEBOUNCE_MS, Changed, Leader, PlanCommitted, PlanRefused
from manager.orchestrator import revisions
from manager.orchestrator.outage import BootIdOf
from manager.orchestrator.slots import is_live
from manager.releases.route_counts import RouteCounts
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Commit
from manager.store.view import BY_SERVICE
from manager.volumes import records, reports
from tests.support.planners.node_disks import NodeDisks

START_STATES = (
    TaskState.ASSIGNED,
    TaskState.ACCEPTED,
    TaskState.PREPARING,
    TaskState.READY,
    TaskState.STARTING,
    TaskState.RUNNING,
)


class PlannerCluster:
    """Nodes, services and tasks under one leader."""

    def __init__(
        self,
        seed: int = 1,
        *,
        ingress: bool = False,
        spec: ClusterSpec | None = None,
        in_turns: bool = False,
        feature_level: int = FEATURE_LEVEL,
    ) -> None:
        self.rng = Random(seed)
        self.in_turns = in_turns
        self.between: Callable[[], None] | None = None  # called between two planners' turns
        self.now_ms = 1_000
        self.tables = Tables()
        self.checked = True
        self._valid: tuple[Tables, int, bool] | None = None  # the state that was checked last
        self.fails: Callable[[Task], TaskState | None] = lambda task: None  # which tasks end, and how
        # Which tasks are held back from a state.
        self.holds: Callable[[Task, TaskState], bool] = lambda task, state: False
        self.finishes: Callable[[Task], bool] = lambda task: True  # which running tasks of jobs complete now
        self.image_volumes: Callable[[Task], bool | None] = lambda task: False  # what agents say of images
        self.databases: dict[str, str] = {}  # what agents find in the volumes of a service, by its id
        self.silent: set[str] = set()  # nodes whose agents do not report
        self.node_disks = NodeDisks()
        self.disks = self.node_disks.disks  # the volumes of each node, by name
        self.writes: Callable[[Task, Mount], bool] = lambda task, mount: True  # to which writable mounts
        self.inspections: dict[str, MountInspection] = {}  # what else agents find, by the id of a service
        self.interfere: Callable[[], None] | None = None  # called before a plan is committed
        self.undelivered: deque[Commit] = deque()  # commits not yet passed to the leader
        self.narrow = False  # the test limits the objects per pass
        self.commits = 0
        self.refusals = 0
        spec = spec or ClusterSpec()
        spec = replace(
            spec, encrypt_networks=bool(spec.encrypt_networks)
        )  # an open choice would be a problem
        cluster = Cluster(
            id=new_id(self.rng),
            spec=spec,
            feature_level=feature_level,
            volumes_migrated=feature_level == FEATURE_LEVEL,
        )
        self.write(lambda draft: draft.put(cluster))
        if ingress:
            self.network("ingress", ingress=True)
        self.new_leader()

    def now_ns(self) -> int:
        return self.now_ms * 1_000_000

    # --- writes of clients and agents ---

    def write(self, change: Callable[[Draft], object]) -> None:
        draft = Draft(self.tables)
        change(draft)
        if transaction := draft.transaction():
            commit = self.tables.commit(transaction, self.now_ns())
            self.undelivered.append(commit)

    def node(self, name: str, cpus: float = 0, memory: int = 0, **labels: str) -> Node:
        node = Node(
            id=name,
            spec=NodeSpec(labels=labels),
            description=NodeDescription(
                hostname=name,
                platform=Platform("linux", "amd64"),
                resources=Resources(nano_cpus=int(cpus * 1e9), memory_bytes=memory),
            ),
            status=NodeStatus(state=NodeState.READY, address=f"192.0.2.{len(name)}:5000"),
        )
        self.write(lambda draft: draft.put(node))
        return node

    def network(self, name: str, subnet: str = "", *, ip_range: str = "", **spec: Any) -> str:
        ipam = (IpamConfig(subnet=subnet, ip_range=ip_range),) if subnet else ()
        network = Network(id=f"net-{name}", spec=NetworkSpec(name=name, ipam=ipam, **spec))
        self.write(lambda draft: draft.put(network))
        return network.id

    def create(self, spec: ServiceSpec, service_id: str = "") -> str:
        service_id = service_id or f"svc-{spec.name}"

        def change(draft: Draft) -> None:
            revision = revisions.first_revision(service_id, spec, self.rng)
            draft.put(revision)
            draft.put(revisions.adopt(Service(id=service_id, name=spec.name), None, revision))

        self.write(change)
        return service_id

    def update(
        self, service_id: str, change_spec: Callable[[ServiceSpec], ServiceSpec], *, force: bool = False
    ) -> None:
        def change(draft: Draft) -> None:
            service = self.service(service_id)
            current = self.revision(service_id)
            after = revisions.next_revision(
                service, current, change_spec(current.spec), self.rng, force=force
            )
            draft.put(after)
            draft.put(revisions.adopt(service, current, after))

        self.write(change)

    def roll_back(self, service_id: str, number: int = 0) -> None:
        service, current = self.service(service_id), self.revision(service_id)
        to = revisions.find_rollback(current, self.tables.find(Revision, BY_SERVICE, service_id), number)
        back = revisions.rollback_revision(service, current, to, self.rng, author="somebody")
        self.write(lambda draft: draft.put(back))
        after = revisions.begin_rollback(service, current, back, self.now_ns())
        self.write(lambda draft: draft.put(after))

    def resume(self, service_id: str) -> None:
        self.write(lambda draft: draft.put(revisions.resume(self.service(service_id))))

    def scale(self, service_id: str, replicas: int) -> None:
        self.update(service_id, lambda spec: replace(spec, mode=replace(spec.mode, replicas=replicas)))

    def stop(self, service_id: str, stopped: bool = True) -> None:
        awaited = () if stopped else self.revision(service_id).spec.depends_on
        after = replace(self.service(service_id), stopped=stopped, awaited=awaited)
        self.write(lambda draft: draft.put(after))

    def remove(self, service_id: str) -> None:
        self.write(lambda draft: draft.put(replace(self.service(service_id), pending_delete=True)))

    def set_node(
        self,
        id: str,
        state: NodeState | None = None,
        availability: Availability | None = None,
        deadline_s: float | None = None,
        *,
        keeps_tasks: bool = False,
        **labels: str,
    ) -> None:
        node = self.tables.get(Node, id)
        assert node is not None
        if state is not None:
            node = replace(node, status=replace(node.status, state=state, keeps_tasks=keeps_tasks))
        if availability is not None:
            node = replace(node, spec=replace(node.spec, availability=availability))
        if deadline_s is not None:
            node = replace(node, spec=replace(node.spec, drain_deadline_ns=int(deadline_s * 1e9)))
        if labels:
            node = replace(node, spec=replace(node.spec, labels={**node.spec.labels, **labels}))

        def change(draft: Draft) -> None:
            draft.put(node)
            if state is NodeState.DOWN:
                reports.node_silent(draft, node)

        self.write(change)

    def remove_node(self, id: str) -> None:
        def change(draft: Draft) -> None:
            reports.node_removed(draft, draft.get(Node, id))
            draft.delete(Node, id)

        self.write(change)

    def describe(self, id: str, **changes: object) -> None:
        """Change fields of a node's description, or of its `Resources`."""
        node = self.tables.get(Node, id)
        assert node is not None
        description = node.description
        for name in set(description.__struct_fields__) - {"resources"}:
            if name in changes:
                description = replace(description, **{name: changes.pop(name)})
        if changes:
            description = replace(description, resources=replace(description.resources, **changes))
        self.write(lambda draft: draft.put(replace(node, description=description)))

    def report(self, task: Task, state: TaskState, err: str = "", reason: str = "") -> None:
        present = self.tables.get(Task, task.id)
        assert present is not None
        assert state > present.status.state
        status = TaskStatus(state, state.name.lower(), err, self.now_ns(), reason=reason)
        if state.terminal and present.status.inspection is not None:
            status = replace(status, inspection=present.status.inspection)
        self.write(lambda draft: self._put_status(draft, present, status))

    def _put_status(self, draft: Draft, task: Task, status: TaskStatus) -> None:
        draft.put(after := replace(task, status=with_reason(task, status)))
        reports.note_status(draft, task, after)

    # --- the leader and the agents ---

    def plan(self) -> None:
        """Run the planning passes that are due, and those that they trigger immediately."""
        for _ in range(1000):
            self.deliver_commits()
            wake_at_ms = self.leader.wake_at_ms
            if wake_at_ms is None or wake_at_ms > self.now_ms + 5:
                self.check(at_rest=True)
                return
            self.now_ms = max(self.now_ms, wake_at_ms)
            self._tick()
        raise AssertionError("the planners never become idle")

    def deliver_commits(self) -> None:
        """Pass all new commits to the leader."""
        while self.undelivered:
            self.leader.step(Changed(self.undelivered.popleft()))

    def _tick(self) -> None:
        if self.between is not None:
            self.between()
            self.deliver_commits()
        for effect in self.leader.step(Tick(self.now_ms)):
            if self.interfere is not None:
                self.interfere()
            try:
                self.undelivered.append(self.tables.commit(effect.transaction, self.now_ns()))
            except errors.Conflict as error:
                self.refusals += 1
                self.leader.step(PlanRefused(error))
            else:
                self.commits += 1
                self.leader.step(PlanCommitted())
                wake_at_ms = self.leader.wake_at_ms
                more = wake_at_ms is not None and wake_at_ms <= self.now_ms + PLANNER_DEBOUNCE_MS
                # after a conflict the batch size shrinks, so work may be left over
                small = self.narrow or self.refusals > 0
                self.check(at_rest=self.interfere is None and not (more and small))

    def check(self, *, at_rest: bool) -> None:
        state = (self.tables, self.tables.index, at_rest)
        if self.checked and state != self._valid:
            problems = validate(self.tables, at_rest=at_rest)
            assert not problems, "\n".join(problems)
            self._valid = state

    def agents(self) -> None:
        """Move each task of every reporting agent one state further."""

        def change(draft: Draft) -> None:
            for task in draft.all(Task):
                node = draft.get(Node, task.node_id) if task.node_id else None
                if node is None or node.id in self.silent or node.status.state is NodeState.DOWN:
                    continue
                state = self._next(task)
                if state is None or self.holds(task, state):
                    continue
                if state is TaskState.READY and not self._mount_volumes(draft, task, node):
                    continue
                self._put_status(draft, task, self._status(task, node, state))
            for id in sorted({*self.disks, *(each.home for each in draft.all(Volume))} - self.silent):
                if (node := draft.get(Node, id)) is not None and node.status.state is not NodeState.DOWN:
                    self.node_disks.report(draft, node, self.now_ns())

        self.write(change)

    def _status(self, task: Task, node: Node, state: TaskState) -> TaskStatus:
        """Return the next status of a task, which writes to its volumes when it starts."""
        ran = state.terminal and task.status.state >= TaskState.STARTING
        status = TaskStatus(state, state.name.lower(), "", self.now_ns(), 0 if ran else None)
        status = replace(status, image_volumes=self.image_volumes(task))
        if not (state >= TaskState.STARTING and (ran or not state.terminal)):
            return status
        spec = self.tables.get(Revision, task.revision_id).spec
        writable = [each for each in spec.task.container.mounts if each.source and not each.read_only]
        unwritten = tuple(each.target for each in writable if not self.writes(task, each))
        if state is TaskState.STARTING:
            for mount in (
                each for each in local_mounts(spec) if each in writable and each.target not in unwritten
            ):
                self.node_disks.write_to(node.id, volume_name(mount, spec, task, node))
            return status
        seen = self.inspections.get(task.service_id)
        if seen or unwritten or any(each.kind is MountKind.BIND for each in writable):
            seen = replace(seen or MountInspection(), unwritten_targets=unwritten)
        return replace(status, database=self.databases.get(task.service_id, ""), inspection=seen)

    def _mount_volumes(self, draft: Draft, task: Task, node: Node) -> bool:
        spec = draft.get(Revision, task.revision_id).spec
        names = (volume_name(mount, spec, task, node) for mount in local_mounts(spec))
        return all(self.node_disks.has(draft, node, name, self.now_ns()) for name in names)

    def volume(self, node_id: str, name: str, **fields: Any) -> None:
        """Create a volume on a node, as people do, or change what its directory says. `used` means that it is written."""
        known = self.disks[node_id].get(name) or ReportedVolume(name, created_ns=self.now_ns())
        self.disks[node_id][name] = replace(
            known, **{"is_written": fields.get("used", known.is_written), **fields}
        )
        self.report_volumes(node_id)

    def restore_volume(self, node_id: str, name: str) -> None:
        """Restore an archive on a node: the volume of that name keeps its id, and gets a higher generation."""
        known, there = records.at_place(self.tables, node_id, name), self.disks[node_id].get(name)
        stamp = max(known.stamp if known else 0, there.mark.stamp if there and there.mark else 0) + 1
        mark = VolumeMark(known.id, known.generation + 1, stamp) if known else None
        self.volume(node_id, name, used=True, lost=False, mark=mark, restored_ns=self.now_ns())

    def remove_volume(self, node_id: str, name: str) -> None:
        """Remove a volume, as `covey volume rm` does."""
        found = (each for each in self.tables.all(Volume) if (each.home, each.name) == (node_id, name))
        self.node_disks.removed_ids.update(each.id for each in found)
        self.lose_volume(node_id, name)

    def lose_volume(self, node_id: str, name: str) -> ReportedVolume | None:
        """Have the directory of a volume vanish, and return it."""
        directory = self.disks[node_id].pop(name, None)
        self.report_volumes(node_id)
        return directory

    def report_volumes(self, node_id: str) -> None:
        self.write(
            lambda draft: self.node_disks.report(draft, draft.get(Node, node_id), self.now_ns(), always=True)
        )

    def _next(self, task: Task) -> TaskState | None:
        state = task.status.state
        if state < TaskState.ASSIGNED or state.terminal:
            return None
        if desired_on_node(task) >= TaskState.SHUTDOWN:
            return TaskState.SHUTDOWN
        if task.owner_id:
            owner = self.tables.get(Task, task.owner_id)
            if owner is None or owner.status.state.terminal or not desired_on_node(owner).wants_up:
                return TaskState.SHUTDOWN
            if state is TaskState.PREPARING and owner.status.state < TaskState.RUNNING:
                return None
        if (end := self.fails(task)) is not None:
            return end
        if state < TaskState.RUNNING and state < task.desired_state:
            return START_STATES[START_STATES.index(state) + 1]
        if task.desired_state is TaskState.COMPLETE and self.finishes(task):
            return TaskState.COMPLETE
        return None

    def run(self, seconds: float = 1.0, step_ms: int = 100) -> None:
        """Advance the time, running planners and agents."""
        until_ms = self.now_ms + int(seconds * 1000)
        while True:
            self.plan()
            self.agents()
            self.plan()
            if self.now_ms >= until_ms:
                return
            self.now_ms = max(min(self.now_ms + step_ms, until_ms), self.now_ms)
            self.deliver_commits()
            self._tick()

    def new_leader(self, boot_id_of: BootIdOf | None = None) -> None:
        """Start a new leader, which knows only the store and the boot ids of registered agents."""
        self.undelivered.clear()
        self.samples, self.route_counts = Samples(), RouteCounts()
        self.leader = Leader(
            self.tables,
            self.rng,
            self.now_ms,
            self.now_ns,
            self.in_turns,
            boot_id_of,
            self.samples,
            route_counts=self.route_counts,
            follow_ups=FollowUps(self.rng),
        )
        if self.in_turns:
            for _turn in self.leader.load(self.tables.objects()):
                pass

    # --- queries ---

    def service(self, service_id: str) -> Service:
        service = self.tables.get(Service, service_id)
        assert service is not None
        return service

    def revision(self, service_id: str) -> Revision:
        revision = self.tables.get(Revision, self.service(service_id).revision_id)
        assert revision is not None
        return revision

    def generation(self, task: Task) -> int:
        revision = self.tables.get(Revision, task.revision_id)
        assert revision is not None
        return revision.restart_generation

    def tasks(self, service_id: str) -> list[Task]:
        return list(self.tables.find(Task, BY_SERVICE, service_id))

    def live(self, service_id: str) -> list[Task]:
        return sorted(filter(is_live, self.tasks(service_id)), key=lambda t: (t.slot, t.node_id))

    def running(self, service_id: str) -> list[Task]:
        return [t for t in self.live(service_id) if t.status.state is TaskState.RUNNING]

    def spread(self, service_id: str) -> dict[str, int]:
        return dict(sorted(Counter(task.node_id for task in self.live(service_id)).items()))
