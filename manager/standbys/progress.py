"""What the leader knows of standbys beyond the store, and when their passes are due. Pure."""

from collections.abc import Iterable
from dataclasses import dataclass

from msgspec.structs import replace

from covey.model.objects import Standby, VolumeLocation
from covey.model.standbys import StandbyStatus, late_after_ns
from covey.statemachine.backoff import doubled

RETRY_MS, RETRY_MS_MAX = 1_000, 30_000  # after failed passes
FAILURES_SHOWN = (
    3  # failed passes after which a standby without a snapshot has a fault, although it is not late
)
FAULT_KEPT_MS = 60_000  # errors may differ each time, and each new text costs a log entry


@dataclass(slots=True)
class StandbyProgress:
    """One standby on one node. `equal_at_ns` is None until this leader has read that node's disk.

    `sent_ns` is the highest stamp that this leader has seen the source send.
    """

    watched_since_ns: int
    snapshot_id: str = ""
    equal_at_ns: int | None = None
    sent_ns: int = 0
    due_ms: int = 0
    failures: int = 0
    error: str = ""
    error_since_ms: int = 0
    lacks_snapshot: bool = False  # the source has not made the last one that it was asked for
    needs_restart: bool = False
    source_has_standby: bool = False  # the source's own node holds a standby of this name
    image_error: str = ""
    no_other_node: str = ""
    lack_of_room: str | None = None  # until this leader has checked

    def note_held(self, snapshot_id: str, equal_at_ns: int) -> None:
        """The node has said what it has."""
        self.snapshot_id, self.equal_at_ns = snapshot_id, equal_at_ns

    def known_ns(self, stored: Standby, snapshot_id: str, stamp_ns: int) -> int:
        """Return until when a snapshot that the node has from the source is known to have all writes; else 0.

        The stored time holds for each snapshot from the stored stamp on.
        """
        if self.equal_at_ns is not None:
            return self.equal_at_ns if snapshot_id == self.snapshot_id else 0
        return stored.equal_at_ns if 0 < stored.sent_ns <= stamp_ns else 0

    def note_snapshot(self) -> None:
        """The source has made a snapshot. If that had failed, its error is outdated, however long the copy takes."""
        if self.lacks_snapshot:
            self.error, self.failures, self.lacks_snapshot = "", 0, False

    def note_success(self, due_ms: int) -> None:
        """A pass is complete."""
        self.due_ms, self.failures, self.error, self.needs_restart = due_ms, 0, "", False

    def note_failure(self, error: str, now_ms: int) -> None:
        """A pass has failed."""
        self.due_ms = now_ms + doubled(RETRY_MS, RETRY_MS_MAX, self.failures)
        self.failures += 1
        if self.failures <= FAILURES_SHOWN or now_ms - self.error_since_ms >= FAULT_KEPT_MS:
            self.error, self.error_since_ms = error, now_ms

    def note_pause(self) -> None:
        """No pass can be made for a known reason. The next is due as soon as that has ended."""
        self.due_ms, self.failures, self.error, self.needs_restart = 0, 0, "", False

    def state(self, stored: Standby, interval_ns: int, pause: str, now_ns: int) -> Standby:
        """Return what is to be stored. It equals `stored` for as long as all passes succeed."""
        equal_at_ns = stored.equal_at_ns if self.equal_at_ns is None else self.equal_at_ns
        is_known = self.equal_at_ns is not None and equal_at_ns > 0
        lag_ns = now_ns - (equal_at_ns if is_known else self.watched_since_ns)
        is_late = lag_ns > late_after_ns(interval_ns) or (stored.is_late and not is_known)
        is_shown = is_late or (not equal_at_ns and (bool(pause) or self.failures >= FAILURES_SHOWN))
        state = replace(stored, is_late=is_late, fault=(pause or self.error) if is_shown else "")
        if self.lack_of_room is not None:
            state = replace(state, no_room=self.lack_of_room or self.image_error)
        if equal_at_ns >= stored.replaced_ns:
            state = replace(state, replaced_ns=0)
        is_first = bool(equal_at_ns) != bool(stored.equal_at_ns) or (self.sent_ns and not stored.sent_ns)
        if state != stored or is_first or pause:  # during a pause, the list of copies needs the exact time
            state = replace(state, equal_at_ns=equal_at_ns, sent_ns=max(stored.sent_ns, self.sent_ns))
        return replace(state, has_restarted=False) if self.due_ms and not self.failures else state

    def status(
        self, copy: VolumeLocation, services: tuple[str, ...], interval_ns: int, now_ns: int
    ) -> StandbyStatus:
        """Describe the standby. It is complete only once the store says so, as only then does its slot wait for it."""
        stored = copy.standby
        assert stored is not None, "it is a standby"
        at_ns = stored.equal_at_ns and (stored.equal_at_ns if self.equal_at_ns is None else self.equal_at_ns)
        return StandbyStatus(
            volume=copy.name,
            source_node_id=stored.source_node_id,
            node_id=copy.node_id,
            services=services,
            interval_ns=interval_ns,
            snapshot_id=self.snapshot_id if at_ns else "",
            equal_at_ns=at_ns,
            lag_ns=at_ns and max(0, now_ns - at_ns),
            is_late=stored.is_late,
            fault=stored.fault or self.error,
            no_room=stored.no_room,
            no_other_node=self.no_other_node,
        )


class ProgressTable:
    """The progress of all standbys. One that gets another node begins anew."""

    def __init__(self) -> None:
        self._rows = dict[tuple[str, str], StandbyProgress]()

    def of(self, copy: VolumeLocation, now_ns: int) -> StandbyProgress:
        """Return the progress of a standby."""
        return self._rows.setdefault((copy.id, copy.node_id), StandbyProgress(now_ns))

    def keep_only(self, copies: Iterable[VolumeLocation]) -> None:
        """Forget the standbys that are not among these."""
        keys = {(each.id, each.node_id) for each in copies}
        self._rows = {key: each for key, each in self._rows.items() if key in keys}
