"""The invariants of the profile "copies". Each write has a number, and is looked for on the disks and at the destination.

a. Nothing automatic deletes or overwrites the last copy of a write, unless the user has removed or replaced that data.
b. Following Covey's advice ends on the newest copy that can be reached. `texts` has the rules for that advice.
c. No slot starts on older or no files, unreported, while a better copy exists.
d. An old disk never replaces a newer standby or pushes out newer backups. No other volume is said to have gone back in
   time. A pin ends when the data is back. At rest, the passes commit nothing (`world`).
e. Writes that a service lacks and a trash keeps are a problem. A copy that has nothing of its own is none.

A write is *expected* from the moment when the slot makes it on all its earlier data, until the user goes on without it.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING

from covey import limits
from covey.model.objects import Binding, Volume
from covey.model.specs import Retention
from covey.model.states import VolumeFault, VolumeState
from manager.dispatcher import liveness
from manager.store.transaction import Commit
from tests.fakes.fake_volume_disk import FakeVolume, Rows, TrashEntry
from tests.sim.checkers import InvariantViolation
from tests.sim.clock import EPOCH_MS
from tests.sim.copies.storage import Copy
from tests.sim.operations.destination import Snapshot
from tests.sim.operations.promise import Promise

if TYPE_CHECKING:
    from tests.sim.copies.world import CopiesWorld

# A standby's moment is taken before the call that makes its snapshot.
MARGIN_MS = limits.copy_moments_apart_ns / 1e6 + 500
HOUR_MS = 3_600_000  # clocks are off by whole hours, and a run is shorter
_NOTICE_MS = 8_000  # until a leader has marked a silent node as down, and has acted on that


class WriteChecker:
    """Takes the place of the checks of the profile "standbys"."""

    def __init__(self, world: "CopiesWorld") -> None:
        self.world = world
        self.expected: dict[str, Rows] = defaultdict(frozenset)  # by volume
        self.released = set[int]()  # what the user has removed or replaced
        # By node and volume, until the user chooses a copy: the directory that an old disk has, if any.
        self.old_directories: dict[tuple[str, str], str | None] = {}
        self.lacking: dict[str, str] = {}  # by volume: the start that has to be reported
        self.old_disk_ms: dict[str, float] = {}  # by volume: when it got older files, until it goes on
        self.returned_pins = set[str]()  # "Pins" in the manual: those that an old disk has brought back
        self.turned_down = set[
            Copy
        ]()  # the files of old disks that the user has replaced, and of removed volumes
        # By node and volume, until they are in the trash: sound files for which the user has chosen these others.
        self.discarded: dict[tuple[str, str], Rows] = {}
        self.loaded = set[tuple[str, Rows]]()  # what nodes have got from dumps
        self.lost_ms = 0.0  # when the files of a disk were last destroyed
        self._written_ms = list[float]()  # by number
        self._counted = set[int]()  # all that were ever expected
        self._current: dict[str, str] = {}  # by volume: the node on which its slots have last started
        self._resumed_ms: dict[str, list[tuple[float, float]]] = defaultdict(
            list
        )  # when, and from which write

    @property
    def on_old_disks(self) -> set[tuple[str, str]]:
        """The nodes and volumes that still have what an old disk has brought back."""
        now = {(node, name): self.world.nodes[node].volumes.get(name) for node, name in self.old_directories}
        return {key for key, each in now.items() if (each and each.data_id) == self.old_directories[key]}

    # --- writes ---

    def write(self, node: str, name: str, volume: FakeVolume) -> None:
        number = len(self._written_ms)
        self._written_ms.append(self.world.clock.now_ms)
        volume.rows |= {number}
        if self._current.get(name) == node and volume.rows >= self.expected[name]:
            self.expected[name] = volume.rows
            self._counted.add(number)

    def last_write_ms(self, rows: Rows) -> float:
        """Return the time of the last of these writes, expected or not."""
        return self._written_ms[max(rows)] if rows else 0.0

    def newest_ms(self, rows: Rows) -> float:
        """Return the time of the last of these writes that the user would want back."""
        wanted = (rows & self._counted) - self.released
        return self._written_ms[max(wanted)] if wanted else 0.0

    def copies(self, name: str, *, reachable: bool = False) -> list[Copy]:
        world = self.world
        nodes = [each.name for each in world.agents if not reachable or world.is_up(each.name)]
        found = [each for node in nodes for each in world.nodes[node].copies()]
        return [each for each in (*found, *world.destination.copies()) if each.volume == name]

    def better(self, rows: Rows, copies: Iterable[Copy]) -> Copy | None:
        """Find the copy with the newest expected write, if that is later than `rows` by more than the margin."""
        # "The list of copies" in the manual: data that the user has replaced never counts as better.
        wanted = (each for each in copies if each not in self.turned_down)
        copies = (each._replace(rows=each.rows & self.expected[each.volume]) for each in wanted)
        best = max(copies, key=lambda each: self.newest_ms(each.rows), default=None)
        return best if best and self._is_clearly_later(best.rows, rows) else None

    def _is_clearly_later(self, later: Rows, rows: Rows) -> bool:
        """After a pause of the writes, `rows` may be of any moment until the first one that it lacks."""
        at_ms = self.newest_ms(rows)
        if at_ms and later - rows:
            at_ms = max(at_ms, self._written_ms[min(later - rows)])
        return self.newest_ms(later) > at_ms + MARGIN_MS

    def go_on_from(self, name: str, rows: Rows) -> None:
        """The user goes on with these files. That releases nothing: copies that have diverged are both kept."""
        self.expected[name] = rows
        self.lacking.pop(name, None)
        from_ms = min(self.newest_ms(rows), self.old_disk_ms.pop(name, self.world.clock.now_ms))
        self.note_resumed(name, from_ms)

    def note_resumed(self, name: str, from_ms: float) -> None:
        """A volume goes on from files of that moment. "Pins" in the manual: only clearly newer ones end a pin."""
        self._resumed_ms[name].append((self.world.clock.now_ms, from_ms))

    @contextmanager
    def choosing(self) -> Iterator[None]:
        """In this block, the user may choose other files for a name. Sound ones that it no longer means are discarded."""
        world, before = self.world, self._bound()
        yield
        after = self._bound()
        for (node, name), volume in before.items():
            if (node, name) not in after and world.is_up(node) and not volume.fault:
                chosen = (world.nodes[home].rows_of(name) for home, each in after if each == name)
                self.discarded[node, name] = next(chosen, frozenset())
        for place, volume in after.items():
            if not volume.fault and (place not in before or before[place].fault):
                self.old_directories.pop(place, None)

    def _bound(self) -> dict[tuple[str, str], Volume]:
        view = self.world.leading.view
        return {(e.home, e.name): e for e in (view.get(Volume, each.volume_id) for each in view.all(Binding))}

    # --- a, d: deletions ---

    def on_deleted(self, copy: Copy, how: str) -> None:
        if copy.kind == "standby" and (now := self.world.nodes[copy.node].standbys.get(copy.volume)):
            rows = self.world.nodes[copy.node].standby_rows(copy.volume)
            if (now.source_node_id, copy.volume) in self.on_old_disks and copy.rows - rows - self.released:
                raise InvariantViolation(f"(d) an old disk overwrites {copy}, which was newer")
        if lost := (copy.rows - self.released).difference(*(each.rows for each in self.copies(copy.volume))):
            raise InvariantViolation(f"(a) {how} deletes {copy}, the last copy of {len(lost)} writes")

    def on_new_leader(self, crashed_ms: float) -> None:
        """It gives each node two attempts to connect, before a loss that the last one had not noticed counts."""
        if crashed_ms < self.lost_ms + _NOTICE_MS and self.lost_ms:
            self.lost_ms = self.world.clock.now_ms + 2 * liveness._ATTEMPT_MS

    def on_expired(self, node: str, entry: TrashEntry, how: str) -> None:
        # "Pins" in the manual: the leader can pin an entry only once it knows of the loss, and reaches the entry's node.
        was_there = entry.removed_ns / 1e6 - EPOCH_MS < self.lost_ms + _NOTICE_MS
        if (
            was_there
            and self.world.clock.now_ms < max(self.lost_ms, self.world.out_of_touch_ms[node]) + _NOTICE_MS
        ):
            excused = (entry.rows - self.released).difference(*(e.rows for e in self.copies(entry.name)))
            self.released |= excused
            self.world.seen["too late to pin"] += bool(excused)
        self.on_deleted(Copy(entry.name, "trash entry", node, entry.rows), how)

    def on_retention(self, name: str, removed: Sequence[Snapshot]) -> None:
        new = self.world.destination.made[name][-1]
        for each in removed:
            if new.origin and each.rows - new.rows - self.released:
                raise InvariantViolation(f"(d) the backup of {new.origin} pushes out a newer one of {name}")
            volume = self.world.destination.volume_of(name)
            own = each.rows.difference(*(other.rows for other in self.copies(volume)))
            if not self._is_clearly_later(own, each.rows - own):
                self.released |= (
                    own  # it was too close to the standby to outrank it, and backups expire as ever
                )
            self.on_deleted(Copy(volume, "backup", "", each.rows), "retention")

    # --- b: the end of a recovery ---

    def check_recovered(self, name: str, reachable_before: Sequence[Copy]) -> None:
        rows = self.world.served_rows(name)
        if rows is None:
            raise InvariantViolation(
                f"(b) all advice was followed, and a service of volume {name} does not run"
            )
        if best := self.better(rows, reachable_before):
            behind_s = (self.newest_ms(best.rows) - self.newest_ms(rows)) / 1000
            raise InvariantViolation(
                f"(b) the advice ends on files that are {behind_s:.0f} s older than {best}"
            )
        self.go_on_from(name, rows)

    # --- c: starts ---

    def on_start(self, task_id: str, node: str, volumes: Mapping[str, FakeVolume]) -> None:
        if not self.world.history.tasks[task_id].desired_state.wants_up:
            return  # it was told to stop, and its agent does not know yet
        for name, volume in volumes.items():
            self._current[name] = node
            if volume.rows >= self.expected[name] or self.world.is_recovering:
                continue
            if best := self.better(volume.rows & self.expected[name], self.copies(name)):
                self.lacking[name] = f"a slot starts on {node} without writes that {best} has"
            elif (node, name) not in self.on_old_disks:
                self.go_on_from(name, volume.rows)

    # --- d: false alarms ---

    def on_commit(self, commit: Commit) -> None:
        for change in commit.changes:
            volume = change.after
            is_alarm = isinstance(volume, Volume) and volume.fault is VolumeFault.GONE_BACK
            is_new = (
                is_alarm
                and not self.world.restoring
                and volume.state is not VolumeState.OLD
                and not (change.before and change.before.fault)
            )
            if is_new and (volume.home, volume.name) not in self.on_old_disks:
                raise InvariantViolation(
                    f"(d) a false alarm: {volume.name} on {volume.home} is said to have gone back"
                )

    def _kept(self) -> Iterable[tuple[str, TrashEntry]]:
        entries = (
            (each.name, entry) for each in self.world.agents for entry in self.world.nodes[each.name].trash
        )
        return [(node, each) for node, each in entries if each.is_pinned or each.is_permanent]

    def needless_pins(self) -> Iterable[str]:
        """Name the pins and alarms of entries whose writes a service has, unless it went on from about their age."""
        problems = " ".join(self.world.problems()) if self._kept() else ""
        for node, each in self._kept():
            at_ms = ((each.files_ns or each.removed_ns) / 1e6 - EPOCH_MS) % HOUR_MS
            resumed = self._resumed_ms[each.name]
            may_differ = any(when_ms > at_ms > from_ms - 2 * MARGIN_MS for when_ms, from_ms in resumed)
            if (
                may_differ
                or each.id in self.returned_pins
                or not each.rows <= self.world.served_rows(each.name)
            ):
                continue
            if each.is_pinned:
                yield f"(d) entry {each.id} on {node} stays pinned, although the data is back"
            elif (node, each.rows) in self.loaded:
                continue  # "Which copy is the best" in the manual: it has had no backup since its dump was loaded
            elif f"trash rm {each.id}" in problems and not self._has_unsent_companion(node, each):
                yield f"(e) a false alarm: entry {each.id} on {node} has nothing of its own"

    def _has_unsent_companion(self, node: str, entry: TrashEntry) -> bool:
        """The manual states that a snapshot that was not sent counts as a change of all the volumes that it has."""
        left = (each for each in self.world.nodes[node].trash if each.name != entry.name)
        return any(
            each.files_ns == entry.files_ns and not each.rows <= self.world.served_rows(each.name)
            for each in left
        )

    def unnamed_writes(self) -> Iterable[str]:
        """Name the entries with writes that their service lacks, if no problem says that it lacks any."""
        for node, each in self._kept():
            # "Which copy is the best" in the manual: replaced files raise no alarm, nor does a copy of data that is.
            is_replaced = each.rows & self.released and each.rows.isdisjoint(
                self.world.served_rows(each.name)
            )
            if is_replaced or Copy(each.name, "trash entry", node, each.rows) in self.turned_down:
                continue
            if lacking := (each.rows & self._counted) - self.released - self.world.served_rows(each.name):
                about = (text for text in self.world.problems() if self.world.is_about(text, each.name))
                if not any("writes that it lacks" in text or "without its data" in text for text in about):
                    yield f"(e) entry {each.id} on {node} has {len(lacking)} writes of its own, and nobody is told"

    # --- what only the profile "standbys" checks ---

    def on_switch(self, _: object) -> None:
        pass

    def check_reported(self, _: object) -> None:
        pass


class Retentions(Promise):
    """Tells the checks of the backups that have expired."""

    def on_retention(self, name: str, keep: Retention, removed: Sequence[Snapshot]) -> None:
        self.world.rows.on_retention(name, removed)
