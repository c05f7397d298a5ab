"""Compares the files that slots get with what was reported and declared. It judges by the disks alone.

* A slot gets other, older or no files at a path only after a report, a declaration or the end of its data wait.
* A database gets a second copy, or a second server on a file server's volume, only after a report.
* Nothing is reported that does not happen then.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

from covey.model.objects import Node, Revision, Task
from covey.model.risks import Risk, RiskKind
from covey.model.specs import FOREVER_NS, ServiceSpec
from covey.model.states import Availability, NodeState, TaskState
from manager.store.transaction import Commit
from manager.store.view import BY_SERVICE
from tests.sim.checkers import InvariantViolation
from tests.sim.containers import RunningContainer
from tests.sim.files import stack
from tests.sim.files.disks import FILE_SERVER, Mounted, Place, Rows, difference
from tests.sim.files.failovers import Failovers
from tests.sim.operations.told import find_service

if TYPE_CHECKING:
    from tests.sim.files.world import FilesWorld

FILES, SECOND_COPY, SHARED_FILES = "files", "second copy", "shared files"
_TOPICS = {RiskKind.SECOND_COPY: SECOND_COPY, RiskKind.SHARED_FILES: SHARED_FILES}
_ALL_SLOTS = range(4)
_ANY = "*"


class Slot(NamedTuple):
    """A slot outlasts its service, because claims do. That of a global service has the number 0, and a host."""

    service: str
    number: int
    host: str


@dataclass
class _Had:
    """What a slot had when it last ran, and which of those copies it has `lost` since, as was declared."""

    container: RunningContainer
    mounts: dict[str, Mounted]
    at_ms: float
    lost: set[Place] = field(default_factory=set[Place])


@dataclass
class _Notice:
    """A report, or a command that asks for the change. It counts for a slot until that runs as it was asked to."""

    topic: str
    service: str
    slots: set[int]
    path: str = ""


class Surprises:
    """`seen` counts the changes by what has allowed them."""

    def __init__(self, world: "FilesWorld") -> None:
        self.world = world
        self.seen = Counter[str]()
        self._chosen: dict[tuple[str, str], str] = {}  # by volume and service: the host that was asked for
        self._restored: dict[Place, tuple[float, Rows]] = {}  # when and with what it was last restored
        self._left: set[Place] = (
            set()
        )  # the copies whose writers have gone on without them, and were allowed to
        self._still_old: set[Place] = set()  # the old or rejected copies that no replica has written to since
        self._given_up: set[Place] = set()  # the copies whose writers were reported to leave them
        self._had: dict[Slot, _Had] = {}
        self._failovers = Failovers(world)
        self._wrote_ms: dict[
            tuple[str, Place], float
        ] = {}  # by service: when it last had or got files writable
        self._own_copies: dict[tuple[Slot, str], Place] = {}  # by source: the last that a slot has written to
        self._given: dict[Slot, RunningContainer] = {}  # the last task that was removed before it could start
        self._surplus: set[Slot] = set()  # those that were scaled away before the last command
        self._notices: list[_Notice] = []
        self._happened: set[tuple[str, str, str]] = set()  # since the last command: topic, service and path
        self._outages: dict[str, list[list[float]]] = defaultdict(list)  # by node: begin and end
        self._split: set[tuple[str, str]] = set()  # the topics that are true already, by volume or folder
        self._started_late: set[str] = (
            set()
        )  # the services with a task that started after it was told to stop
        self._on_file_server: set[str] = set()  # the servers that ran there before the last command
        self._heard: dict[str, float] = {}  # by task: when the managers learned of its start
        self._recognized: set[str] = set()  # the tasks whose nodes have found their database
        self._unrecognizable: set[str] = set()  # the revisions of services that had no such task

    # --- what people were told, and have asked for ---

    def before_command(self) -> None:
        """Forget what earlier commands have brought about, and note where a report cannot be shown to be false.

        That is so for a slot that was about to get its files, or had them only in a task that no client reached.
        """
        prepared = (t for t in self.world.tables.all(Task) if t.status.state <= TaskState.READY)
        waiting = {self.world.history.name_of(t.service_id) for t in prepared if t.desired_state.wants_up}
        self._happened = {(FILES, name, _ANY) for name in waiting | self._started_late}
        self._surplus = {
            slot for slot, had in self._had.items() if slot.number > self._asked(had.container).mode.replicas
        }
        served = ((id, self.world.served(each)) for id, each in self.world.containers.running.items())
        self._on_file_server = {id for id, place in served if place and place.host == FILE_SERVER}

    def on_report(self, risks: Iterable[Risk]) -> None:
        for risk in risks:
            topic, service = _TOPICS.get(risk.kind, FILES), find_service(self.world.tables, risk.service)
            spec = self.world.history.revisions[service.revision_id].spec if service else ServiceSpec()
            if topic == SECOND_COPY and spec.task.placement.volume_sharing == "separate":
                raise InvariantViolation(f"a false alarm, as separate copies were declared: {risk.text}")
            # A report need not name the slots that were scaled away.
            unwanted = {
                e.number
                for e in self._had
                if e.service == risk.service
                and (e in self._surplus or e.number > spec.mode.replicas or not self._is_wanted(e))
            }
            slots = {*risk.slots, *unwanted} if topic == FILES and risk.slots else set(_ALL_SLOTS)
            self._notices.append(_Notice(topic, risk.service, slots, risk.path if topic == FILES else ""))
            for slot, had in self._had.items() if topic == FILES and risk.left is None else ():
                old = had.mounts.get(risk.path)
                is_own = old and (old.writes or self._own_copies.get((slot, old.place.source)) == old.place)
                if old and is_own and slot.service == risk.service and slot.number in risk.slots:
                    self._given_up.add(old.place)

    def on_start_empty(self, service: str, slots: Collection[int]) -> None:
        """That also counts under the service's other names, which follow it to its new copy."""
        names = (each for each in stack.NAMES if each.startswith(service.rstrip("0123456789")))
        self._notices += (_Notice(FILES, name, set(slots)) for name in names)

    def on_choice(self, place: Place) -> None:
        """`volume use` or a restore has named a copy. That counts for a service until a slot goes to another one."""
        self._still_old = (self._still_old | set(self.world.disks.elsewhere(place))) - {place}
        self._chosen |= {(place.source, name): place.host for name in stack.NAMES}

    def on_move(self, old: Place, host: str) -> None:
        """A choice of a copy follows its files."""
        self._chosen |= {key: host for key, at in self._chosen.items() if Place(at, key[0]) == old}

    def on_restore(self, place: Place) -> None:
        """That counts for the slots that had these files, even if another copy is chosen afterwards."""
        self._restored[place] = self.world.clock.now_ms, self.world.disks.rows[place]
        self.on_choice(place)

    def on_commit(self, commit: Commit) -> None:
        now_ms = self.world.clock.now_ms
        for change in commit.changes:
            match change.after:
                case Node() as node:
                    outages = self._outages[node.id]
                    is_out = (
                        node.status.state is not NodeState.READY
                        or node.spec.availability is not Availability.ACTIVE
                    )
                    if is_out and not (outages and outages[-1][1] == float("inf")):
                        outages.append([now_ms, float("inf")])
                    elif not is_out and outages:
                        outages[-1][1] = min(outages[-1][1], now_ms)
                case Task() as task if task.status.state in (TaskState.STARTING, TaskState.RUNNING):
                    self._heard.setdefault(task.id, now_ms)
                case Task() as task if (
                    task.status.state is TaskState.ASSIGNED and task.desired_state.wants_up
                ):
                    container = self.world.container_of(task)
                    for place in (
                        each.place for each in self.world.mounted(container).values() if each.writes
                    ):
                        self._wrote_ms[container.revision.spec.name, place] = now_ms
                    if not (isinstance(change.before, Task) and change.before.node_id):
                        self._on_assignment(container)
                        self._failovers.on_assignment(container)
                case None if isinstance(task := change.before, Task) and task.node_id:
                    if task.id not in self._heard:
                        container = self.world.container_of(task)
                        self._given[self._slot(container)] = container
                case None if isinstance(node := change.before, Node):
                    self._on_removal(node)
                case Revision() as revision if change.before is None:
                    tasks = (
                        each.id for each in self.world.tables.find(Task, BY_SERVICE, revision.service_id)
                    )
                    if not stack.is_plainly_server(revision.spec) and self._recognized.isdisjoint(tasks):
                        self._unrecognizable.add(revision.id)
                case _:
                    pass

    def _on_removal(self, node: Node) -> None:
        host = self.world.host_of(node.id)
        for had in self._had.values():
            if had.container.node == node.id and self._declared(had.container):
                had.lost |= {each.place for each in had.mounts.values() if each.place.host == host}

    def _on_assignment(self, container: RunningContainer) -> None:
        """A slot loses a copy when it is sent to another one, even if it never starts there."""
        had = self._had.get(self._slot(container))
        if had is None or container.task.canary:
            return
        places = {each.place for each in self.world.mounted(container).values()}
        if self._declared(container) or self._has_waited(container, had):
            sources = {each.source for each in places}
            had.lost |= {each.place for each in had.mounts.values() if each.place.source in sources}
        had.lost -= places

    # --- what slots get ---

    def on_start(self, container: RunningContainer) -> None:
        """Check the files of a container before it writes to them."""
        had, mounts = self._had.get(self._slot(container)), self.world.mounted(container)
        before = had.mounts if had else {}
        self._check_file_server(container)
        self._note_given_files(container, mounts)
        for path, old in before.items():
            now = mounts.get(path)
            if had and old.is_data and (how := difference(old.rows, now.rows if now else frozenset())):
                text = f"has {how} files at {path}: {now.place if now else 'no mount'} after {old.place}"
                self._judge(container, FILES, path, text, self._excuse(container, had, old, now))
                if old.writes and now and now.place.source == old.place.source:
                    self._left.add(old.place)
                    if not container.task.canary:
                        self._own_copies.pop((self._slot(container), old.place.source), None)
            elif (
                had
                and _is_unseen(old.place)
                and (had.container.node != container.node or now is None or now.place != old.place)
            ):
                self._happened.add((FILES, container.revision.spec.name, path))
        for path, now in mounts.items():
            if path not in before or (before[path].place != now.place and not before[path].is_data):
                self._check_new_place(container, path, now)
            elif before[path].place != now.place and self._is_superseded(container, now.place):
                self._happened.add(
                    (FILES, container.revision.spec.name, path)
                )  # even if it has all of its rows
            elif had and self._returns_as_new(had, before[path]) and self._is_old(container, now.place):
                self._happened.add((FILES, container.revision.spec.name, path))
        if (place := self.world.served(container)) and place.host != FILE_SERVER:
            self._check_copies(container, place, had)
        self._note_writes(container, mounts)
        for host, source in (each.place for each in mounts.values()):
            if had and self._chosen.get((source, container.revision.spec.name), host) != host:
                del self._chosen[source, container.revision.spec.name]

    def _note_writes(self, container: RunningContainer, mounts: dict[str, Mounted]) -> None:
        """Only a slot that claims an old copy makes it current again."""
        written = {each.place for each in mounts.values() if each.writes}
        if container.revision.spec.mode.kind.everywhere:
            self._still_old |= written & self.world.disks.moved_away
        else:
            self._still_old -= written

    def _returns_as_new(self, had: _Had, old: Mounted) -> bool:
        """Whether nothing says that a slot had a copy: its tasks are gone, and readers and global slots claim none."""
        has_claim = old.writes and had.container.task.slot and old.place not in self._still_old
        return not has_claim and self._was_scaled_away(had)

    def _is_superseded(self, container: RunningContainer, place: Place) -> bool:
        """Whether a move has left a copy, or another one has been chosen."""
        chosen = self._chosen.get((place.source, container.revision.spec.name), place.host)
        return place in self.world.disks.moved_away or chosen != place.host

    def _is_old(self, container: RunningContainer, place: Place) -> bool:
        """Whether a copy is superseded, or its writers have gone on without it and none has returned."""
        is_left = place in self._left and place not in self._own_copies.values()
        return is_left or place in self._still_old or self._is_superseded(container, place)

    def on_late_start(self, container: RunningContainer) -> None:
        self._started_late.add(container.revision.spec.name)

    def after_start(self, container: RunningContainer) -> None:
        """Note the files of a slot. A canary is not the slot's task before it is promoted."""
        if self.world.current(container.task).canary:
            return
        mounts = self.world.mounted(container)
        self._had[self._slot(container)] = _Had(container, mounts, self.world.clock.now_ms)
        for place in (each.place for each in mounts.values() if each.writes):
            self._wrote_ms[container.revision.spec.name, place] = self.world.clock.now_ms
            self._own_copies[self._slot(container), place.source] = place

    def _note_given_files(self, container: RunningContainer, mounts: dict[str, Mounted]) -> None:
        """Once a task is deleted, nothing says whether it has run. So a report may take its files for the slot's."""
        given = self._given.pop(self._slot(container), None)
        for path, old in self.world.mounted(given).items() if given else ():
            if (old.is_data or _is_unseen(old.place)) and (
                path not in mounts or mounts[path].place != old.place
            ):
                self._happened.add((FILES, container.revision.spec.name, path))

    def _check_new_place(self, container: RunningContainer, path: str, now: Mounted) -> None:
        """A slot that comes to a volume or folder must not get an outdated copy of it, even if it had no data."""
        if now.place in self.world.disks.moved_away:
            text = f"has older files at {path}: {now.place}, which a move has left"
            excuse = (
                "reported for its writer"
                if self._is_taken_back(container, now.place)
                else self._declared(container)
            )
            if not excuse and self._joins_a_replica(container, path, now.place):
                excuse = "known before"
            self._judge(container, FILES, path, text, excuse)
        elif self.world.disks.elsewhere(now.place) or self._is_old(container, now.place):
            self._happened.add((FILES, container.revision.spec.name, path))

    def _joins_a_replica(self, container: RunningContainer, path: str, place: Place) -> bool:
        """Whether another slot of the service has these files at the path. Its coming to them was judged."""
        own = self._slot(container)
        others = (e for e in self._had if e.service == own.service and e != own and self._is_wanted(e))
        return any(at.place == place for each in others if (at := self._had[each].mounts.get(path)))

    def _is_taken_back(self, container: RunningContainer, place: Place) -> bool:
        """Whether another slot was sent to write to an old copy after a report. Which one starts first is chance."""
        tasks = (
            e for e in self.world.tables.all(Task) if e.node_id == container.node and e.desired_state.wants_up
        )
        return any(
            each.writes and each.place == place and self._is_told(other, FILES, path)
            for other in map(self.world.container_of, tasks)
            if self._slot(other) != self._slot(container)
            for path, each in self.world.mounted(other).items()
        )

    def _check_file_server(self, container: RunningContainer) -> None:
        place = self.world.served(container)
        for other in self.world.containers.running.values() if place and place.host == FILE_SERVER else ():
            if other is not container and self.world.served(other) == place and self.world.is_wanted(other):
                text = f"is a second server on {place}, beside {self.world.title(other)}"
                excuse = self._server_excuse(container, (SHARED_FILES, place.source))
                self._judge(container, SHARED_FILES, "", text, excuse, other.revision.spec.name)
                self._split.add((SHARED_FILES, place.source))

    def _check_copies(self, container: RunningContainer, place: Place, had: _Had | None) -> None:
        if self.world.disks.elsewhere(place):
            self._happened.add((SECOND_COPY, container.revision.spec.name, ""))
        is_own = had is not None and self.world.served(had.container) == place
        for slot, other in self._had.items():
            theirs = self.world.served(other.container)
            is_other_copy = theirs in self.world.disks.elsewhere(place) and slot != self._slot(container)
            if is_other_copy and self._is_wanted(slot) and not self._is_leaving(other.container, theirs):
                if self._fails_over_to(other, container.node):
                    continue  # both get the same files, and which one starts first is chance
                text = f"starts a second copy of its database: {place}, beside {theirs}"
                excuse = self._server_excuse(container, (SECOND_COPY, place.source))
                if "separate" in (self._sharing(container), self._sharing(other.container)):
                    excuse = "separate"
                if self._failovers.have_parted(container, other.container, place.source):
                    excuse = "parted by a failover"
                excuse = "known before" if is_own else excuse
                self._judge(container, SECOND_COPY, "", text, excuse, slot.service)
                self._split.add((SECOND_COPY, place.source))

    def _is_leaving(self, last: RunningContainer, place: Place) -> bool:
        """Whether a slot has been told to leave the files that it last had."""
        return self._is_superseded(last, place) or not stack.allows(self._asked(last), place.host)

    def _fails_over_to(self, had: _Had, node: str) -> bool:
        """Whether a slot that only has plain bind mounts was sent to a node, as its own could take no task."""
        last = had.container.task
        tasks = self.world.tables.find(Task, BY_SERVICE, last.service_id)
        is_sent = any(t.slot == last.slot and t.node_id == node and t.desired_state.wants_up for t in tasks)
        is_tied = any(each.is_tied for each in had.mounts.values())
        return bool(last.slot) and is_sent and not is_tied and self._may_leave_folder(had.container, had)

    def _server_excuse(self, container: RunningContainer, state: tuple[str, str]) -> str:
        if state in self._split:
            return "known before"
        if container.revision.spec.mode.kind.everywhere and self._was_out(container.node, container.revision):
            return "a node came"  # nobody has typed anything for that
        return "not recognizable" if container.revision.id in self._unrecognizable else ""

    def _judge(
        self, container: RunningContainer, topic: str, path: str, text: str, excuse: str, also: str = ""
    ) -> None:
        self._happened |= {(topic, container.revision.spec.name, path), (topic, also, path)}
        is_told = self._is_told(container, topic, path, also)
        self.world.trace(f"      {self.world.title(container)} {text} ({'told' if is_told else excuse})")
        if not (is_told or excuse):
            raise InvariantViolation(f"{self.world.title(container)} {text}, and nobody was told")
        self.seen[excuse or topic] += 1

    def _is_told(self, container: RunningContainer, topic: str, path: str, also: str = "") -> bool:
        name, number = container.revision.spec.name, container.task.slot
        # The report that a server leaves its files stands for the copy that it begins elsewhere.
        return any(
            each.topic in (topic, FILES if each.service == name and topic == SECOND_COPY else topic)
            and each.service in (name, also)
            and number in each.slots
            and (not path or each.path in ("", path))
            for each in self._notices
        )

    def _excuse(self, container: RunningContainer, had: _Had, old: Mounted, now: Mounted | None) -> str:
        """Say why a change of a slot's files needs no report; empty if it does."""
        spec = container.revision.spec
        is_same_source = now is not None and now.place.source == old.place.source
        was_removed = had.container.task.service_id != container.task.service_id
        if was_removed and not (is_same_source and old.writes and self.world.has_host(old.place.host)):
            return "created again"  # all that is kept of a service is which copies it has written to
        others = (each for each in stack.NAMES if each != spec.name)
        if was_removed and any(self._wrote_ms.get((each, old.place), -1) >= had.at_ms for each in others):
            return "created again"  # and meanwhile another service has taken its copy over
        is_destroyed = not self.world.has_host(old.place.host) and old.place.host != FILE_SERVER
        if is_destroyed and self._was_unknown(had):
            return "removed node"
        if self._came_before_report(container, had, is_same_source=is_same_source):
            return "start not yet reported"
        if old.place in had.lost and (is_destroyed or not is_same_source):
            return "lost before"  # what was declared then counts, and later changes take nothing away
        if now is None or not is_same_source:
            if is_destroyed and not old.writes and old.place in self._left:
                return (
                    "reader of a removed old copy"  # it has not run since, so other mounts take nothing away
                )
            # A declaration covers the removal of the node, after which other mounts take nothing away.
            is_covered = is_destroyed or (now and (now.place.source, spec.name) in self._chosen)
            return self._declared(container) if is_covered else ""
        restored_ms, rows = self._restored.get(old.place, (-1, Rows()))
        if restored_ms >= had.at_ms and (now.place == old.place or rows <= now.rows):
            return "restored"  # and perhaps moved since
        if not old.writes and old.place in self._given_up:
            return "reader of a reported copy"
        if not old.writes and self._was_scaled_away(had):
            return "reader that was scaled away"  # it has written nothing, and comes back like a new slot
        if not now.writes and now.place.source.startswith("/"):
            return "read-only folder"  # the docs give `:ro` as the way to let it run on any node
        is_untied = now.place.source.startswith("/") and self._asked(container).canary is not None
        if (is_untied or not (old.is_tied and now.is_tied)) and self._may_leave_folder(container, had):
            return "plain bind mount"
        if not (now.writes and old.writes) and self._has_writer(container, now.place):
            return "reader"  # it follows the service that writes, whose change was judged
        return "data wait" if self._has_waited(container, had) else self._declared(container)

    def _came_before_report(self, container: RunningContainer, had: _Had, *, is_same_source: bool) -> bool:
        """Whether a slot got other mounts, or was sent off its node, before the managers knew that it had started."""
        heard_ms, revision = self._heard.get(had.container.task.id, float("inf")), container.revision
        if not is_same_source:
            return heard_ms > self._changed_ms(revision, lambda spec: spec.task.container.mounts)
        host = self.world.host_of(had.container.node)
        had_data = any(each.is_data and len(each.rows) > each.writes for each in had.mounts.values())
        is_sent_off = not (had_data or stack.allows(revision.spec, host))
        return is_sent_off and heard_ms > self._changed_ms(revision, lambda spec: stack.allows(spec, host))

    def _changed_ms(self, revision: Revision, part: Callable[[ServiceSpec], object]) -> float:
        """Return when a service got this part of a revision. Later changes have no reason to report it."""
        own = [
            e
            for e in self.world.history.revisions.values()
            if e.service_id == revision.service_id and e.number <= revision.number
        ]
        last_other = max((e.number for e in own if part(e.spec) != part(revision.spec)), default=0)
        return min(self.world.made_ms[each.id] for each in own if each.number > last_other)

    def _was_unknown(self, had: _Had) -> bool:
        """Whether a slot had nothing to lose with its node: its start was never reported, or it was scaled away."""
        last = self.world.history.tasks[had.container.task.id]
        is_scaled_away = last.slot > 1 and last.desired_state is TaskState.REMOVE
        return is_scaled_away or last.id not in self._heard

    def _declared(self, container: RunningContainer) -> str:
        if self._sharing(container) == "separate":
            return "separate"
        if self._asked(container).task.placement.data_wait_ns not in (None, FOREVER_NS):
            return "--data-wait"
        # A slot takes all of its volumes to the node that was chosen for one of them.
        places = (each.place for each in self.world.mounted(container).values())
        if any(self._chosen.get((each.source, container.revision.spec.name)) == each.host for each in places):
            return "chosen"
        return ""

    def _has_writer(self, container: RunningContainer, place: Place) -> bool:
        """Whether this is the last copy that some slot has written to, or another service has been sent there."""
        if place in self._own_copies.values():
            return True
        tasks = (
            each
            for each in self.world.tables.all(Task)
            if each.node_id == container.node
            and each.desired_state.wants_up
            and each.service_id != container.task.service_id
        )
        mounts = [self.world.mounted(self.world.container_of(task)) for task in tasks]
        return any(each.writes and each.place == place for by_path in mounts for each in by_path.values())

    def _may_leave_folder(self, container: RunningContainer, had: _Had) -> bool:
        """A slot without a claim does not wait for the node of its folder, and only its last task remembers that node."""
        if self._was_scaled_away(had):
            return True
        was_out = any(end >= had.at_ms for _, end in self._outages[had.container.node])
        return was_out and stack.allows(container.revision.spec, self.world.host_of(had.container.node))

    def _was_scaled_away(self, had: _Had) -> bool:
        last = self.world.current(had.container.task)
        return last is None or last.desired_state is TaskState.REMOVE

    def _has_waited(self, container: RunningContainer, had: _Had) -> bool:
        """Whether the slot's last node could take no task for as long as its data wait."""
        revisions = self.world.history.revisions.values()
        since = (
            each.spec
            for each in revisions
            if each.service_id == container.task.service_id
            and (
                each.number >= had.container.revision.number
                or had.container.task.service_id != each.service_id
            )
        )
        now_ms = self.world.clock.now_ms
        return any(map(_waits_with_timeout, since)) and any(
            end >= had.at_ms and min(end, now_ms) - begin >= stack.DATA_WAIT_MS
            for begin, end in self._outages[had.container.node]
        )

    def _was_out(self, node: str, revision: Revision) -> bool:
        made_ms = self.world.made_ms[revision.id]
        return any(end >= made_ms for _, end in self._outages[node])

    # --- at rest ---

    def at_rest(self, reported: Iterable[Risk]) -> None:
        """Check what the last command has reported, and forget the notices that have had their effect."""
        running = list(filter(self.world.is_wanted, self.world.containers.running.values()))
        for container in running:
            self.after_start(container)
            if self.world.served(container) in self.world.disks.databases:
                self._recognized.add(container.task.id)
        places = [
            place
            for slot, had in self._had.items()
            if self._is_wanted(slot) and (place := self.world.served(had.container))
        ]
        self._split = {each for each in self._split if [place.source for place in places].count(each[1]) > 1}
        done = {name: self.world.running_as_asked(name) for name in {e.revision.spec.name for e in running}}
        servers = Counter(each.revision.spec.name for each in running if self.world.served(each))
        has_one_stopped = not self._on_file_server <= self.world.containers.running.keys()
        for risk in reported:
            topic, slots = _TOPICS.get(risk.kind, FILES), done.get(risk.service)
            if not slots or (topic == FILES and not slots >= set(risk.slots)):
                continue  # it may still happen
            if topic == SHARED_FILES and has_one_stopped:
                continue  # had it been slower, it would have met its successor
            if topic == SECOND_COPY and slots == {0} and servers[risk.service] > 1:
                continue  # a global database is split, and a drained node may add a copy
            paths = (risk.path, _ANY) if topic == FILES else ("",)
            if self._happened.isdisjoint((topic, risk.service, path) for path in paths):
                raise InvariantViolation(f"a false alarm: {risk.text}")
            self.seen["true report"] += 1
        self._started_late -= {name for name, slots in done.items() if slots}
        for notice in self._notices:
            if slots := done.get(notice.service):
                notice.slots -= slots if notice.topic == FILES else set(_ALL_SLOTS)
        self._notices = [each for each in self._notices if each.slots]

    # --- looking up ---

    def _slot(self, container: RunningContainer) -> Slot:
        spec = container.revision.spec
        return Slot(
            spec.name, container.task.slot, self.world.host_of(container.node) * spec.mode.kind.everywhere
        )

    def _is_wanted(self, slot: Slot) -> bool:
        """Whether a slot is meant to run, and still belongs to the service that it last ran for."""
        last = self._had[slot].container.task
        return any(
            (task.service_id, task.slot) == (last.service_id, last.slot)
            and task.desired_state.wants_up
            and (not slot.host or task.node_id == last.node_id)
            for task in self.world.tables.all(Task)
        )

    def _asked(self, container: RunningContainer) -> ServiceSpec:
        """Return the service's present spec, whose declarations count for its old tasks too."""
        service = find_service(self.world.tables, container.revision.spec.name)
        return (self.world.history.revisions[service.revision_id] if service else container.revision).spec

    def _sharing(self, container: RunningContainer) -> str:
        return self._asked(container).task.placement.volume_sharing


def _is_unseen(place: Place) -> bool:
    """No node reports whether a folder or a file server has files, so a report must assume that it has."""
    return place.host == FILE_SERVER or place.source.startswith("/")


def _waits_with_timeout(spec: ServiceSpec) -> bool:
    if (wait_ns := spec.task.placement.data_wait_ns) is not None:
        return wait_ns != FOREVER_NS
    has_members = any("{{" in each.source and not each.read_only for each in spec.task.container.mounts)
    return spec.mode.replicas > 1 and not has_members
