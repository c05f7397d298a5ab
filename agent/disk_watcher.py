"""Finds out whether the node's disks can be written, by writing to them, and reports conditions if not.

Free space alone does not tell: a quota may be used up, the disk may be read-only or failing, and some blocks are only for
root. A disk whose syncs take long is a condition without an effect: tasks work on it, and so may all other disks be.

A disk that is nearly full has a condition without an effect too. While one lacks space, what takes it is measured.

On Btrfs each sync writes some 70 kB. So the volumes' Btrfs is hardly tried while it is at rest, as with idle standbys.
"""

# shell: writes a file without a name to each directory, at intervals

import asyncio
import errno
import itertools
import logging
import os
import time
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from msgspec.structs import replace

from agent.disk_space import DiskFill, DiskSurvey, DiskUser, is_nearly_full
from agent.volumes.io.disk_room import disk_of
from agent.volumes.io.subvolumes import written_and_pending
from covey import limits
from covey.errors import CoveyError
from covey.io.clock import now_ms
from covey.io.files import free_bytes, try_writing
from covey.io.host_mounts import HostMounts
from covey.io.waiting import aligned_s
from covey.model.nodes import conditions
from covey.model.nodes.conditions import EFFECT_EXCLUDE, EFFECT_RANK_LAST
from covey.model.objects import NodeCondition
from covey.model.quantity import data_size, duration_text

DISK_CHECK_S = 2.0
DISK_CHECKS_PER_SYNC = 3  # only an fsync shows I/O errors, but it wears the disk
SLOW_SYNCS_MIN = 3  # in a row, until it is slow
QUICK_SYNCS_MIN = 5  # in a row, until it is no longer
HANGING_SYNC_MS = 15_000  # one that takes this long is enough, and counts before it has ended
REST_MS = 600_000  # a Btrfs at rest is tried so often
REST_BYTES = 2_000_000  # it is not at rest once so much was written since the last try, or less is free
IMAGE_MISFIT_S = 600.0  # how long a node is ranked last after an image did not fit, unless space is freed
SURVEY_PAUSE_S = 5.0  # at least, between two measurements of what takes the space
SURVEY_PAUSE_FACTOR = 20  # and so many times as long as the last one took
SURVEY_PAUSE_S_MAX = 600.0
SURVEY_AGE_MAX_S = (
    15.0  # volumes go to the trash, and images fall out of use, while the free space stays the same
)

log = logging.getLogger(__name__)

_FULL = {
    errno.ENOSPC: "no space left on the disk of {}",
    errno.EDQUOT: "the disk quota for {} is used up",
}
_REPAIR = "read `dmesg` on that host; repair or replace the disk, or make it writable"


class SlowSyncs:
    """The syncs of one disk. A single slow one is common, and says little."""

    def __init__(self) -> None:
        self._is_slow = False
        self._contrary = 0  # syncs in a row that speak against that
        self._begun_ms: int | None = None

    def begin(self, at_ms: int) -> None:
        """A sync begins."""
        self._begun_ms = at_ms

    def end(self, at_ms: int) -> None:
        """It has ended."""
        assert self._begun_ms is not None, "a sync begins before it ends"
        was_slow = at_ms - self._begun_ms >= limits.disk_slow_sync_ms
        self._is_slow, self._begun_ms = self.is_slow(at_ms), None
        self._contrary = self._contrary + 1 if was_slow != self._is_slow else 0
        if self._contrary >= (QUICK_SYNCS_MIN if self._is_slow else SLOW_SYNCS_MIN):
            self._is_slow, self._contrary = was_slow, 0

    def is_slow(self, at_ms: int) -> bool:
        """Tell whether the disk is slow. Another thread may be syncing meanwhile."""
        begun_ms = self._begun_ms
        return self._is_slow or (begun_ms is not None and at_ms - begun_ms >= HANGING_SYNC_MS)

    @property
    def is_quick(self) -> bool:
        """The disk is not slow, nor was its last sync."""
        return not (self._is_slow or self._contrary)


class BtrfsRest:
    """Tells whether a directory is on a Btrfs that is hardly used, and shows no sign of a fault. It blocks."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._tried: tuple[int, int] | None = None  # when, and how much had been written then

    def note_try(self, at_ms: int) -> None:
        """A sync has succeeded."""
        try:
            self._tried = at_ms, written_and_pending(self._directory)[0]
        except OSError:  # another file system, or no sysfs
            self._tried = None

    def lasts(self, at_ms: int) -> bool:
        """Tell whether another try can wait. After an I/O error, Btrfs makes itself read-only."""
        if self._tried is None or at_ms - self._tried[0] >= REST_MS:
            return False
        try:
            (written, pending), disk = written_and_pending(self._directory), os.statvfs(self._directory)
        except OSError:
            return False
        is_writable = not disk.f_flag & os.ST_RDONLY and disk.f_bavail * disk.f_frsize >= REST_BYTES
        return is_writable and not pending and 0 <= written - self._tried[1] < REST_BYTES


class DiskWatcher:
    """A `ConditionSource`. `database_error` says why the last write of the agent's database failed, if it did."""

    def __init__(
        self,
        state: Path,
        run: Path,
        database_error: Callable[[], str],
        mounts: Callable[[], HostMounts] = HostMounts,
    ) -> None:
        # Each may be a file system of its own. Without the last two, some tasks still work.
        self._effects = {
            state / "agent": EFFECT_EXCLUDE,
            state / "containers": EFFECT_EXCLUDE,
            run: EFFECT_EXCLUDE,
            state / "images": EFFECT_RANK_LAST,
            state / "volumes": EFFECT_RANK_LAST,
        }
        self.state = state
        self._images, self._log = state / "images", state / "manager" / "log.db"
        self._syncs = {directory: SlowSyncs() for directory in (*self._effects, self._log.parent)}
        self._volumes = state / "volumes"
        self._rest = BtrfsRest(self._volumes)
        self._database_error, self._mounts = database_error, mounts
        self._misfit: tuple[float, int] | None = None  # when an image did not fit, and what was free then
        self._failing: frozenset[Path] = frozenset()
        self._conditions: tuple[NodeCondition, ...] = ()
        self._short = dict[int, DiskFill]()  # the disks that lack space, by device
        self._surveys = dict[int, DiskSurvey]()  # of those; the texts change only with these

    def conditions(self) -> tuple[NodeCondition, ...]:
        """What the last check has found, and the first disk that is slow."""
        slow = [_slow(directory) for directory, syncs in self._syncs.items() if syncs.is_slow(now_ms())]
        return (*self._conditions, *slow[:1])

    async def run(self, is_connected: Callable[[], bool]) -> None:
        """Check until cancelled."""
        for number in itertools.count():
            await asyncio.to_thread(self.check, sync=number % DISK_CHECKS_PER_SYNC == 0)
            await asyncio.sleep(aligned_s(DISK_CHECK_S))

    async def survey(self, find_users: Callable[[], Awaitable[Sequence[DiskUser]]]) -> None:
        """Measure what takes the space of the disks that lack it, again and again, until cancelled."""
        measured_s = 0.0
        while True:
            await asyncio.sleep(aligned_s(DISK_CHECK_S))
            begun_s = time.monotonic()
            if self._short and (self._needs_survey() or begun_s - measured_s >= SURVEY_AGE_MAX_S):
                try:
                    await asyncio.to_thread(self.note_users, await find_users())
                except (CoveyError, OSError) as error:
                    log.warning("cannot measure what takes the space of the disk: %s", error)
                measured_s = time.monotonic()
                pause_s = (measured_s - begun_s) * SURVEY_PAUSE_FACTOR
                await asyncio.sleep(min(max(SURVEY_PAUSE_S, pause_s), SURVEY_PAUSE_S_MAX))

    def _needs_survey(self) -> bool:
        surveys = ((self._surveys.get(device), fill) for device, fill in self._short.items())
        return any(each is None or each.users is None or each.is_outdated(fill) for each, fill in surveys)

    def note_users(self, users: Sequence[DiskUser]) -> None:
        """Take what was just measured, for the next check. It blocks."""
        devices = {path: disk_of(path) for path in {each.path for each in users}}
        for device, fill in _fills(self._syncs).items():
            if device in self._short:
                self._surveys[device] = DiskSurvey(
                    fill, [each for each in users if devices[each.path] == device]
                )

    def note_image_did_not_fit(self) -> None:
        """Take note that a pull has found the disk full. It leaves nothing behind, so no check would see that."""
        self._misfit = time.monotonic(), free_bytes(self._images)

    def check(self, *, sync: bool = True) -> None:
        """Try each directory once; without `sync`, each disk. It blocks."""
        missing = self._mounts().find_missing(self._volumes)  # the agent has waited for the other directories
        directories = [each for each in self._effects if not missing or each != self._volumes]
        errors = dict(self._try_all(directories, sync))
        self._failing = frozenset(errors)
        found: dict[int, NodeCondition] = {}  # the worst of each file system
        for directory, effect in self._effects.items():
            if directory in errors:
                found.setdefault(_device(directory), _failed(directory, errors[directory], effect))
        for directory in directories:
            if (low := self._low(directory)) is not None:
                found.setdefault(_device(directory), low)
        self._add_nearly_full(found, [*directories, self._log.parent])
        listed = [self._explained(each, device) for device, each in found.items()]
        if not any(each.effect == EFFECT_EXCLUDE for each in listed) and (cause := self._database_error()):
            listed.append(NodeCondition(conditions.DISK_UNWRITABLE, cause, _REPAIR, effect=EFFECT_EXCLUDE))
        if (error := errors.get(self._log.parent)) is not None:
            listed.append(self._explained(_log_failed(self._log, error), _device(self._log.parent)))
        if missing:
            cause = "tasks with volumes wait for a disk"
            listed.append(
                NodeCondition(conditions.DISK_UNMOUNTED, cause, missing[1], effect=EFFECT_RANK_LAST)
            )
        self._conditions = tuple(listed)

    def _add_nearly_full(self, found: dict[int, NodeCondition], directories: Sequence[Path]) -> None:
        """Add the disks that are nearly full and have nothing worse, and note all that lack space."""
        short = dict[int, DiskFill]()
        places = {_device(each): each for each in reversed(directories)}
        for device, fill in _fills(directories).items():
            if is_nearly_full(fill, was=device in self._short) and device not in found:
                then = self._surveys.setdefault(device, DiskSurvey(fill)).fill
                place = places.get(device, directories[0])
                cause = f"the disk of {place} is {then.percent} % full, with {data_size(then.free)} free"
                found[device] = NodeCondition(conditions.DISK_NEARLY_FULL, cause)
            if device in found and found[device].kind in conditions.LACKING_SPACE:
                short[device] = fill
        self._short, self._surveys = short, {d: each for d, each in dict(self._surveys).items() if d in short}

    def _explained(self, condition: NodeCondition, device: int) -> NodeCondition:
        """Give a condition about space, which has no remedy yet, what was measured on its disk."""
        if condition.remedy:
            return condition
        survey = self._surveys.get(device, DiskSurvey(DiskFill()))
        cause = condition.cause
        if condition.kind != conditions.LOG_DISK_FULL:  # the other condition of that disk says it
            cause = survey.with_largest(cause)
        is_early = condition.kind == conditions.DISK_NEARLY_FULL
        end = f". This ends at {limits.disk_roomy_percent} %" if is_early else ""
        return replace(condition, cause=cause, remedy=survey.remedy() + end)

    def _try_all(self, directories: list[Path], sync: bool) -> Iterator[tuple[Path, OSError]]:
        writable = set[int]()
        if not (has_log := os.path.exists(self._log)):
            self._syncs[self._log.parent] = SlowSyncs()
        for directory in [*directories, *([self._log.parent] if has_log else [])]:
            failed, device = directory in self._failing, _device(directory)
            is_well = directory == self._volumes and not failed and self._syncs[directory].is_quick
            if is_well and self._rest.lasts(now_ms()):
                continue
            if not (sync or failed) and device in writable:  # another directory stands for this disk
                continue
            size = limits.disk_free_again_bytes if failed else limits.disk_free_bytes_min
            if failed or (sync and device not in writable):
                self._syncs[directory].begin(now_ms())
                error = try_writing(directory, size, sync=True)
                self._syncs[directory].end(now_ms())
                if directory == self._volumes and error is None:
                    self._rest.note_try(now_ms())
            else:
                error = try_writing(directory, size)
                if sync:  # another directory stands for this disk now
                    self._syncs[directory] = SlowSyncs()
            if error is None:
                writable.add(device)
            else:
                yield directory, error

    def _low(self, directory: Path) -> NodeCondition | None:
        """Describe a disk that can be written, but not by every task."""
        free = free_bytes(directory)
        if free == 0:
            cause = f"only root can still write to the disk of {directory}"
        elif directory == self._images and self._image_would_not_fit(free):
            cause = f"an image did not fit on the disk of {directory}"
        else:
            return None
        return NodeCondition(conditions.DISK_LOW, cause, effect=EFFECT_RANK_LAST)

    def _image_would_not_fit(self, free: int) -> bool:
        if (misfit := self._misfit) is None:
            return False
        since_s, free_then = misfit
        if time.monotonic() - since_s > IMAGE_MISFIT_S or free > 2 * free_then:
            self._misfit = None
        return self._misfit is not None


def _failed(directory: Path, error: OSError, effect: str) -> NodeCondition:
    if error.errno not in _FULL:
        cause = f"cannot write to {directory}: {os.strerror(error.errno or errno.EIO)}"
        return NodeCondition(conditions.DISK_UNWRITABLE, cause, _REPAIR, effect=effect)
    cause = "no inodes left on the disk of {}" if _has_no_inodes(directory) else _FULL[error.errno]
    return NodeCondition(conditions.DISK_FULL, cause.format(directory), effect=effect)


def _slow(directory: Path) -> NodeCondition:
    most = duration_text(limits.disk_slow_sync_ms * 1_000_000)
    cause = f"the disk of {directory} is slow: each sync takes more than {most}"
    remedy = "find what causes the load (`covey stats`, `iostat -x`), read `dmesg` on that host, or use a faster disk"
    return NodeCondition(conditions.DISK_SLOW, cause, remedy)


def _log_failed(path: Path, error: OSError) -> NodeCondition:
    """Describe the disk of a manager's log. Tasks do not need it."""
    if error.errno not in _FULL:
        return _failed(path.parent, error, "")
    cause = f"no space left for {path}: the manager has only the space that it has reserved"
    return NodeCondition(conditions.LOG_DISK_FULL, cause)


def _fills(directories: Iterable[Path]) -> dict[int, DiskFill]:
    fills = dict[int, DiskFill]()
    for directory in directories:
        with suppress(OSError):  # it does not exist yet, or writing to it has failed too
            disk = os.statvfs(directory)
            used = (disk.f_blocks - disk.f_bfree) * disk.f_frsize
            fills[_device(directory)] = DiskFill(used, disk.f_bavail * disk.f_frsize)
    return fills


def _device(directory: Path) -> int:
    try:
        return directory.stat().st_dev
    except OSError:
        return -1


def _has_no_inodes(directory: Path) -> bool:
    try:
        disk = os.statvfs(directory)
    except OSError:
        return False
    return disk.f_files > 0 and disk.f_ffree == 0
