"""What the leader knows of standbys beyond the store, and when their passes are due. Pure."""

from collections.abc import Iterable
from dataclasses import dataclass

from msgspec.structs import replace

from covey.model.objects import Volume, VolumeMark, VolumeStandby
from covey.model.standbys import StandbyStatus, late_after_ns, standby_node
from covey.statemachine.backoff import doubled

RETRY_MS, RETRY_MS_MAX = 1_000, 30_000  # after failed passes
FAILURES_SHOWN = (
    3  # failed passes after which a first copy has a fault, a full disk counts, and a last pass is given up
)
FAULT_KEPT_MS = 60_000  # errors may differ each time, and each new text costs a log entry


@dataclass(slots=True)
class StandbyProgress:
    """One standby on one node. `equal_at_ns` is None until this leader has read that node's disk.

    `stamp` is the highest one that this leader has seen on a snapshot from the source.
    """

    watched_since_ns: int
    snapshot_id: str = ""
    equal_at_ns: int | None = None
    mark: VolumeMark | None = None
    stamp: int = 0
    due_ms: int = 0
    failures: int = 0
    error: str = ""
    error_since_ms: int = 0
    is_disk_full: bool = False  # the last failure was for lack of space, on either node
    is_idle: bool = False  # the last pass has succeeded, and found no change
    has_last_pass: bool = False  # it has all that a removed service has written
    lacks_snapshot: bool = False  # the source has not made the last one that it was asked for
    needs_restart: bool = False
    source_has_standby: bool = False  # the source's own node holds a standby of this name
    is_examined: bool = False  # the source has lost the volume, and was asked whether it holds one
    image_error: str = ""
    no_other_node: str = ""
    lack_of_room: str | None = None  # until this leader has checked

    def note_held(self, snapshot_id: str, equal_at_ns: int, mark: VolumeMark | None = None) -> None:
        """The node has said what it has."""
        self.snapshot_id, self.equal_at_ns, self.mark = snapshot_id, equal_at_ns, mark

    def latest(self, stored: VolumeStandby) -> VolumeStandby:
        """Return a standby with the time and the mark that this leader knows."""
        if self.equal_at_ns is None:
            return stored
        return replace(stored, equal_at_ns=self.equal_at_ns, mark=self.mark)

    def note_snapshot(self) -> None:
        """The source has made a snapshot. If that had failed, its error is outdated, however long the copy takes."""
        if self.lacks_snapshot:
            self.error, self.failures, self.lacks_snapshot = "", 0, False

    def note_success(self, due_ms: int) -> None:
        """A pass is complete."""
        self.is_examined = False
        self.due_ms, self.failures, self.error, self.needs_restart = due_ms, 0, "", False

    def note_failure(self, error: str, now_ms: int, *, is_disk_full: bool = False) -> None:
        """A pass has failed."""
        self.is_disk_full = is_disk_full
        self.due_ms = now_ms + doubled(RETRY_MS, RETRY_MS_MAX, self.failures)
        self.failures += 1
        if self.failures <= FAILURES_SHOWN or now_ms - self.error_since_ms >= FAULT_KEPT_MS:
            self.error, self.error_since_ms = error, now_ms

    def note_pause(self) -> None:
        """No pass can be made for a known reason. The next is due as soon as that has ended."""
        self.due_ms, self.failures, self.error, self.needs_restart = 0, 0, "", False

    def state(self, stored: VolumeStandby, interval_ns: int, pause: str, now_ns: int) -> VolumeStandby:
        """Return what is to be stored. It equals `stored` for as long as all passes succeed."""
        equal_at_ns = stored.equal_at_ns if self.equal_at_ns is None else self.equal_at_ns
        is_known = self.equal_at_ns is not None and equal_at_ns > 0
        lag_ns = now_ns - (equal_at_ns if is_known else self.watched_since_ns)
        is_stuck = is_known and self.is_disk_full and self.failures >= FAILURES_SHOWN  # waiting will not help
        has_advanced = is_known and equal_at_ns != stored.equal_at_ns
        is_late = lag_ns > late_after_ns(interval_ns) or is_stuck or (stored.is_late and not has_advanced)
        is_shown = is_late or (not equal_at_ns and (bool(pause) or self.failures >= FAILURES_SHOWN))
        state = replace(stored, is_late=is_late, fault=(pause or self.error) if is_shown else "")
        if self.lack_of_room is not None:
            state = replace(state, no_room=self.lack_of_room or self.image_error)
        if equal_at_ns >= stored.replaced_ns or self.mark:
            state = replace(state, replaced_ns=0)
        is_first = bool(equal_at_ns) != bool(stored.equal_at_ns)
        if state != stored or is_first or pause:  # during a pause, the list of copies needs the exact time
            state = self.latest(state)
        return replace(state, has_restarted=False) if self.due_ms and not self.failures else state

    def status(
        self, volume: Volume, services: tuple[str, ...], interval_ns: int, now_ns: int
    ) -> StandbyStatus:
        """Describe the standby. It is complete only once the store says so, as only then does its slot wait for it."""
        stored = volume.standby
        assert stored is not None, "it has a standby"
        at_ns = stored.equal_at_ns and (stored.equal_at_ns if self.equal_at_ns is None else self.equal_at_ns)
        return StandbyStatus(
            volume=volume.name,
            source_node_id=volume.home,
            node_id=stored.node_id,
            services=services,
            interval_ns=interval_ns,
            snapshot_id=self.snapshot_id if at_ns else "",
            equal_at_ns=at_ns,
            lag_ns=at_ns and max(0, now_ns - at_ns),
            is_late=stored.is_late,
            fault=stored.fault or self.error,
            no_room=stored.no_room,
            no_other_node=self.no_other_node,
            mark=self.latest(stored).mark if at_ns else None,
        )


def pair_of(volume: Volume) -> tuple[str, str, str]:
    """Return what a pass is for: a volume, its home, and the node of its standby."""
    return volume.id, volume.home, standby_node(volume)


class ProgressTable:
    """The progress of all standbys. One that gets another node or source begins again."""

    def __init__(self) -> None:
        self._rows = dict[tuple[str, str, str], StandbyProgress]()

    def of(self, volume: Volume, now_ns: int) -> StandbyProgress:
        """Return the progress of a volume's standby."""
        if (found := self._rows.get(key := pair_of(volume))) is None:
            found = self._rows[key] = StandbyProgress(now_ns)
        return found

    def keep_only(self, volumes: Iterable[Volume]) -> None:
        """Forget the standbys of all other volumes."""
        keys = set(map(pair_of, volumes))
        self._rows = {key: each for key, each in self._rows.items() if key in keys}
