"""What an agent does about its volumes in the background, as `agent/volumes/checked_volumes.py`,
`agent/session/volume_reporter.py` and `agent/tasks/io/write_watcher.py` do.
"""

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from agent.session.events import VolumesListed
from agent.tasks.events import WritesScanned
from agent.tasks.lifecycle import ContainerPhase
from agent.tasks.task_record import TaskRecord
from covey import limits
from covey.model.states import TaskState
from covey.model.volumes import is_folder

if TYPE_CHECKING:
    from tests.sim.agent import Agent

_LISTING_MS = (*(5.0,) * 7, 3_000.0)  # a node with thousands of volumes takes long


class AgentVolumes:
    """Of one process of an agent. `listed_ms` is when its last report is ready."""

    def __init__(self, agent: "Agent") -> None:
        self._agent, self._clock, self._disk = agent, agent.world.clock, agent.host.disk
        self._incarnation = agent.incarnation
        self.listed_ms = 0.0
        self._is_listing = self._has_changed = False
        self._unstamped = set[str]()
        self._last: VolumesListed | None = None

    def start(self) -> None:
        self._disk.on_agent_start(self._agent.tasks.assignments.told)
        records = self._agent.tasks.records.values()
        self._note_writers(each for each in records if each.status.state >= TaskState.STARTING)
        self._every(limits.volume_stamp_period_s, self.raise_stamps)
        self._every(limits.volume_scan_period_s, self.relist)
        self._every(limits.write_scan_period_s, self._scan_running)

    def _after(self, ms: float, work: Callable[[], None]) -> None:
        self._clock.after(ms, lambda: work() if self._agent.incarnation == self._incarnation else None)

    def _every(self, period_s: float, work: Callable[[], None]) -> None:
        def turn() -> None:
            work()
            self._every(period_s, work)

        self._after(period_s * 1000, turn)

    # --- reports ---

    def relist(self) -> None:
        """Have the volumes reported again. The answer to a call takes another way, and may overtake the report."""
        self._has_changed = True
        if not self._is_listing:
            self._is_listing, self.listed_ms = True, self._clock.now_ms + 1
            self._after(1, self._list)

    def _list(self) -> None:
        disk, round = self._disk, self._agent.session.listing_round
        if disk.told.is_current:
            for name in sorted(self._unstamped & disk.volumes.keys()):
                disk.raise_stamp(name)
            self._unstamped.clear()
        disk.follow(disk.told)
        listed, self._has_changed = VolumesListed(disk.report(), round), False
        is_news, self._last = listed != self._last, listed

        def finish() -> None:
            self._is_listing = False
            self._agent.feed(listed)
            if self._has_changed:
                self.relist()

        self.listed_ms = self._clock.now_ms + self._agent.rng.choice(
            _LISTING_MS if disk.volumes and is_news else (5.0,)
        )
        self._after(self.listed_ms - self._clock.now_ms, finish)

    # --- stamps and scans ---

    def _running(self) -> list[TaskRecord]:
        return [e for e in self._agent.tasks.records.values() if e.container is ContainerPhase.RUNNING]

    def _note_writers(self, records: Iterable[TaskRecord]) -> None:
        names = (name for each in records if each.volumes for name in each.volumes.writable)
        self._unstamped.update(filter(self._disk.told.in_use, names))
        if self._unstamped:
            self.relist()

    def raise_stamps(self) -> None:
        """Do what is due each minute."""
        self._note_writers(self._running())

    def _scan_running(self) -> None:
        for record in self._running():
            listed = record.unwritten_targets
            if listed and (found := tuple(e for e in self.scan(record.task.id) if e in listed)) != listed:
                self._agent.feed(WritesScanned(record.task.id, found))

    def scan_ended(self, task_id: str) -> tuple[str, ...]:
        self._note_writers(filter(None, [self._agent.tasks.records.get(task_id)]))
        return self.scan(task_id)

    def scan(self, task_id: str) -> tuple[str, ...]:
        """Return the targets of a task's writable mounts to which nothing is written."""
        record, disk = self._agent.tasks.records.get(task_id), self._disk

        def is_unwritten(name: str) -> bool:
            if (volume := disk.told.in_use(name)) is None or volume.is_written:
                return False
            if is_folder(name):
                return disk.folders_changed_ns.get(name, 0) < (volume.created_ns or volume.meta.created_at_ns)
            return name in disk.volumes and not disk.directory(name).is_written

        targets = record.volumes.targets if record and record.volumes else {}
        return tuple(target for target, name in targets.items() if is_unwritten(name))
