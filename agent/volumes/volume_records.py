"""The records of a node's volumes: `STATE/volumes/NAME/volume.json`, beside the volume's files in `NAME/data`.

Volumes of earlier releases have no such file, and thus no labels and no options. A volume is created and removed
atomically, by renaming its directory. A directory whose name begins with a dot is a volume that is being created or
deleted.

No container gets a volume that is *lost* (`volume_losses.py`).
While a disk of fstab is missing, its volumes are not lost, and all access raises `NotMounted`.
"""

# shell: notes when volumes were made, and gives directories that are renamed later random names

import logging
import os
import threading
import time
from collections import Counter, deque
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from uuid import uuid4

import msgspec
from msgspec.structs import replace

from agent.mounts import mount_table
from covey import limits
from covey.errors import AlreadyExists, Conflict, FailedPrecondition, InvalidArgument, NotFound, Unavailable
from covey.io import files
from covey.io.files import sync_directory, write_atomic
from covey.io.host_mounts import HostMounts, NotMounted, file_system_of, mounted_types
from covey.io.logs import RepeatFilter
from covey.io.syscalls import swap_paths
from covey.model.assignments import ReportedVolume, VolumeReport
from covey.model.containers.compose_client import OWNER_LABEL, owned_volume_text
from covey.model.objects import VolumeMark
from covey.model.specs import Mount
from covey.model.stacks import stack_of
from covey.model.volume_marks import AS_RESTORED
from covey.model.volumes import (
    ANONYMOUS_LABEL,
    UNMOUNTED,
    bound_directory,
    is_shared,
    is_volume_name,
    mounted_type,
    options_text,
)

from .io.bind_sources import require_mounted
from .io.change_times import fingerprint
from .io.volume_files import STAGE
from .label_room import check_room, needs_room
from .node_trash import Disposal
from .node_volumes import User, VolumeRecord, is_named
from .used_volumes import UsedVolumes
from .volume_errors import VolumeLost
from .volume_losses import VolumeLosses
from .volume_stamps import VolumeStamps
from .volumes import DATA_ID, UNFILLED, UNWRITTEN, Volumes, make_empty

_FILE = "volume.json"
_UNMOUNTED_YET = "-"  # in place of a fingerprint, until the image has filled the volume
MarkChoice = Callable[[ReportedVolume | None], VolumeMark | None]
Admission = Callable[[str, ReportedVolume | None], VolumeMark | None]
_log = logging.getLogger(__name__)


class VolumeRecords:
    """The records of one node. Safe to use from several threads. `changes` rises whenever a report would differ.

    All methods but `adopt`, `uses` and `reopen` wait for the disk, or for a thread that does: keep them off the loop.
    """

    def __init__(self, volumes: Volumes, directory: Path) -> None:
        self._volumes = volumes
        self.directory = directory
        self._used = UsedVolumes(directory.with_name("agent") / "volumes")
        self._losses = VolumeLosses(volumes, self._used, self._raise_generation)
        self.stamps = VolumeStamps(directory.with_name("agent") / "stamps")
        self._lost = set[str]()  # as last reported
        self._lock = threading.Lock()
        self._uses = Counter[str]()
        self._closed = set[str]()
        self._warned = set[str]()
        self._failures = RepeatFilter()
        self.changes = 0
        self.events = deque[tuple[str, str, str]]()  # for `NodeVolumes.on_event`; `StoredVolumes` takes them

    def open(self) -> None:
        """Create the directory of the volumes."""
        HostMounts().require(self.directory)
        with suppress(FileExistsError):  # also a link to a disk that is gone
            self.directory.mkdir(parents=True, mode=0o711)

    def adopt(self, names: Collection[str]) -> None:
        """Note the volumes of the containers that kept running while the agent was stopped."""
        self._losses.adopt(names)

    def names(self) -> Sequence[str]:
        """The names of all volumes, also lost ones, sorted. Other directories, such as `lost+found`, are skipped."""
        HostMounts().require(self.directory)
        names = self._used.names()
        with suppress(FileNotFoundError), os.scandir(self.directory) as entries:
            names.update(each.name for each in entries if is_volume_name(each.name) and each.is_dir())
        return sorted(names)

    def list(self) -> Sequence[VolumeRecord]:
        """All volumes, ordered by name."""
        host = HostMounts()

        def read(name: str) -> VolumeRecord | None:
            try:
                return self.read(name, host)
            except NotMounted:  # it has a disk of its own
                return self._used.read(name) or VolumeRecord(name)

        return [found for name in self.names() if (found := read(name)) is not None]

    def report(self) -> VolumeReport:
        """All volumes, as the managers are told of them. Raises `OSError` if they cannot be listed."""

        def names() -> Iterator[str]:
            """Thousands take long. The managers would take a volume that a task has created meanwhile for removed."""
            yield from self.names()
            yield from {*self.names()} - {each.name for _, each in found} - {*unreadable}

        host, types, most = HostMounts(), mounted_types(), limits.volumes_reported_max
        found, unreadable = list[tuple[bool, ReportedVolume]](), dict[str, str]()
        losses = list[str]()
        for name in names():
            try:
                with self._lock:  # so that no restore begins between reading the record and the files
                    if (volume := self.read(name, host)) is not None:
                        if (reported := self._examine(name, volume, host, types)).lost:
                            losses.append(str(self._losses.error(name)))
                        found.append((volume.anonymous, reported))
            except (Unavailable, OSError) as error:
                unreadable[name] = f"cannot update the managers' record of volume {name}: {error}"
        self._lost = {each.name for _, each in found if each.lost}
        problems = {*unreadable.values(), *losses}
        if truncated := len(found) + len(unreadable) > most:
            problems.add(
                f"the managers track only {most} of this node's volumes; remove some: covey volume prune"
            )
            # Report named volumes rather than anonymous ones, and then used volumes rather than unused ones.
            found.sort(key=lambda each: (each[0], not each[1].used))
        for problem in sorted(problems - self._warned):
            _log.warning("%s", problem)
        self._warned = problems
        volumes = [each for _, each in found[: max(0, most - len(unreadable))]]
        return VolumeReport(tuple(sorted(volumes, key=lambda v: v.name)), tuple(unreadable)[:most], truncated)

    def _examine(
        self, name: str, volume: VolumeRecord, host: HostMounts, types: Mapping[str, str]
    ) -> ReportedVolume:
        """Describe a volume for the managers, and remember it if it has data."""
        if self._losses.is_lost(name, volume):
            return replace(self.describe(volume), used=True, is_written=not volume.untouched, lost=True)
        if (directory := bound_directory(volume.options)) and (missing := host.find_missing(directory)):
            raise NotMounted(missing[1])
        if self._used.read(name) is None:  # a report never gives data up
            volume = self._note_vanished(name, volume)
        reported = self._reported(name, volume, types)
        if reported.used:
            volume = self._losses.remember(name, volume, types)
        return replace(reported, is_written=reported.used and not self._is_untouched(volume, types))

    def describe(self, volume: VolumeRecord) -> ReportedVolume:
        """Describe a volume as far as its record tells."""
        stamp = 0 if volume.mark else self.stamps.read(self._directory_of(volume.name), volume)
        return ReportedVolume(
            volume.name,
            restored_ns=volume.restored_ns,
            emptied_ns=volume.emptied_ns,
            created_ns=volume.created_ns,
            mark=volume.mark or VolumeMark("", volume.restored_ns, stamp),
            stack=stack_of(volume.labels),
            source=volume.source,
        )

    def _compared(self, volume: VolumeRecord | None) -> ReportedVolume | None:
        is_lost = volume is not None and self._losses.is_lost(volume.name, volume)
        return None if volume is None else replace(self.describe(volume), lost=is_lost)

    def identify(self, name: str) -> ReportedVolume | None:
        """Describe a directory as far as comparisons need it; None if there is none."""
        with self._lock:
            return self._compared(self.read(name))

    def change_mark(self, name: str, choose: MarkChoice, host: HostMounts | None = None) -> VolumeMark:
        """Give a directory the mark that `choose` returns for it, if any and if the disk allows. Returns its mark."""
        with self._lock:
            mark = choose(self._compared(volume := self.read(name, host)))
            return (volume and self.describe(self._with_mark(volume, mark)).mark) or VolumeMark()

    def _with_mark(self, volume: VolumeRecord, mark: VolumeMark | None) -> VolumeRecord:
        if mark is None or volume.restoring:
            return volume
        if volume.mark and volume.mark.id != mark.id:  # so the trash gets the standby, which may be newer
            files.remove(self._directory_of(volume.name) / DATA_ID)
        return self._try_writing(volume, replace(volume, mark=mark))

    def _try_writing(self, before: VolumeRecord, after: VolumeRecord) -> VolumeRecord:
        """Return the record that is on the disk afterwards. A full or read-only disk must not stop its tasks."""
        try:
            self._write(self._directory_of(after.name), after)
        except OSError as error:
            if self._failures.is_new(after.name):
                _log.warning("cannot update the record of volume %s: %s", after.name, error)
            return before
        return after

    def note_saving(self, name: str, files_now: str, stamp: int) -> None:
        """Remember the fingerprint that a volume had before it got the stamp of a backup."""
        with self._lock:
            if (volume := self.read(name)) is not None and not volume.restoring and volume.saved != files_now:
                self._try_writing(volume, replace(volume, saved=files_now, saved_stamp=stamp))

    def is_unwritten(self, name: str, host: HostMounts) -> bool:
        """Tell whether a volume that a container can write to has only the files that it had before."""
        with self._lock:
            volume = self.read(name, host)
            return volume is not None and self._is_untouched(volume, host.types)

    def _is_untouched(self, volume: VolumeRecord, types: Mapping[str, str]) -> bool:
        data = self._volumes.named(volume.name)
        if volume.untouched == _UNMOUNTED_YET:
            return not self._volumes.has_own_files(volume.name, data, without=STAGE)
        if volume.untouched and volume.untouched != fingerprint(str(data), types):
            self._try_writing(volume, replace(volume, untouched=""))
            return False
        return bool(volume.untouched)

    def _raise_generation(self, name: str, volume: VolumeRecord) -> VolumeRecord:
        """Outdate the volume's earlier directories. The node's copy is written afterwards, so it is never ahead."""
        return self._try_writing(volume, replace(volume, generation_ns=self._next_generation(name, volume)))

    def _next_generation(self, name: str, volume: VolumeRecord) -> int:
        last = self._used.read(name) or volume
        return max(time.time_ns(), volume.generation_ns + 1, last.generation_ns + 1)

    def note_directory(self, name: str) -> None:
        """Remember which directory a container has got. That of a new volume is only made after `use`."""
        with self._lock:
            if (volume := self.read(name)) is None or not volume.used or self._losses.is_lost(name, volume):
                return
            data, types = self._volumes.named(name), mounted_types()
            if volume.untouched == _UNMOUNTED_YET:  # on a full disk too, or its writes would not count
                is_bare = self._is_untouched(volume, types)
                volume = replace(volume, untouched=fingerprint(str(data), types) if is_bare else "")
                self._write(data.parent, volume)
            self._losses.remember(name, volume, types)

    def faults(self, names: Collection[str]) -> Mapping[str, str]:
        """See `NodeVolumes.faults`."""
        host, found = HostMounts(), dict[str, str]()
        for name in names:
            try:
                volume = self.require_data(name, host)
                if volume and (bound := bound_directory(volume.options)) and host.find_missing(bound):
                    found[name] = UNMOUNTED
            except NotMounted:
                found[name] = UNMOUNTED
            except VolumeLost as error:
                found[name] = error.fault
            except OSError as error:  # the other volumes are still listed
                _log.warning("volume %s cannot be checked: %s", name, error)
        return found

    def note_replaced(self, name: str) -> None:
        """See `NodeVolumes.note_replaced`."""
        with self._lock:
            if (volume := self.read(name)) is not None and self._losses.is_lost(name, volume):
                self._losses.remember(name, volume, mounted_types())
                self.changes += 1

    def swap_directory(self, name: str, copy: Path) -> None:
        """Swap a volume's directory with a complete copy of it. After a crash, it counts as moved to another disk."""
        with self._lock:
            if (volume := self.read(name)) is not None:
                self._refuse_lost(name, volume)
                swap_paths(copy, self._volumes.named(name))
                sync_directory(self._directory_of(name))
                if self._used.read(name) is not None:
                    self._losses.remember(name, volume, mounted_types())

    def accept_files(self, name: str) -> None:
        """See `NodeVolumes.accept_files`."""
        with self._lock:
            if (volume := self.read(name)) is None:
                return
            if (is_lost := self._losses.is_lost(name, volume)) and not self._losses.has_files(name):
                raise FailedPrecondition(
                    f"volume {name} has no files in {self._volumes.named(name)}; copy them there first, or start "
                    "without them (covey service start --empty SERVICE)"
                )
            volume = replace(volume, mark=None, untouched="") if is_lost else volume
            self._write(self._directory_of(name), volume)
            # So the trash gets the standby, which may be newer.
            files.remove(self._directory_of(name) / DATA_ID)
            self.stamps.advance(self._directory_of(name), volume)
            if is_lost:
                self._losses.remember(name, volume, mounted_types())

    def stamp_to_send(self, name: str) -> int:
        """Give a volume without an id a new stamp after its snapshot."""
        with self.while_open(name):
            if (volume := self.read(name)) is None:
                raise NotFound(f"volume {name} has just been removed on this node")
            if not (self._directory_of(name) / _FILE).exists():  # `created_ns` would change with each stamp
                self._write(self._directory_of(name), volume)
            return self.stamps.advance_to_send(self._directory_of(name), volume)

    def require_data(self, name: str, host: HostMounts | None = None) -> VolumeRecord | None:
        """Do as `read`, but raise `VolumeLost` if the volume is lost."""
        with self._lock:
            if (volume := self.read(name, host)) is not None:
                self._refuse_lost(name, volume)
            return volume

    def _refuse_lost(self, name: str, volume: VolumeRecord) -> None:
        is_lost = self._losses.is_lost(name, volume)
        if is_lost != (name in self._lost):
            self.changes += 1  # so that the managers are told at once
        if is_lost:
            raise self._losses.error(name)

    def _reported(self, name: str, volume: VolumeRecord, types: Mapping[str, str]) -> ReportedVolume:
        """Describe a volume for the managers. `types` has the type of file system at each mount point."""
        kind = mounted_type(volume.options)
        directory = None if volume.options else self._volumes.named(name)
        if kind == "none":  # a bind mount of a directory of the host
            directory = Path(volume.options.get("device", "/"))
            kind = file_system_of(str(directory), types)
        if kind == "autofs":
            raise Unavailable(f"{directory} is mounted on demand, and is not mounted now")
        if volume.used or volume.restoring:
            used = bool(volume.used)
        elif directory is None or is_shared(kind):
            # The files cannot be looked at from here. If an earlier release made the volume (None), assume data.
            used = volume.used is None
        else:
            used = self._volumes.has_own_files(name, directory, without=STAGE)
        return replace(self.describe(volume), used=used, shared=is_shared(kind))

    def _note_vanished(self, name: str, volume: VolumeRecord) -> VolumeRecord:
        """If the data directory of a volume has vanished, record that it is empty now. Returns the current record.

        This gives up the data of a lost volume. Call this before anything that creates the directory again.
        """
        if volume.options or not (self._volumes.has_vanished(name) or self._losses.is_lost(name, volume)):
            return volume
        emptied = replace(volume, used=False, emptied_ns=max(time.time_ns(), volume.emptied_ns + 1))
        emptied = replace(emptied, generation_ns=self._next_generation(name, volume), untouched="")
        self._write(self._directory_of(name), emptied, has_new_files=True)
        (self._directory_of(name) / UNFILLED).touch()
        self._used.forget(name)
        _log.warning("volume %s is empty now: %s has vanished", name, self._volumes.named(name))
        return emptied

    def make_directory(self, name: str) -> bool:
        """Create the data directory of a volume without options, if it is missing. Returns whether it had vanished.

        A lost volume stays lost, because the restore that needs the directory may fail.
        """
        with self._lock:
            volume, data = self.read(name), self._volumes.named(name)
            if volume is not None and self._losses.is_lost(name, volume):
                self._write(data.parent, volume)
                vanished = True
            else:
                vanished = volume is not None and self._note_vanished(name, volume) != volume
            data.mkdir(exist_ok=True)
            data.with_name(UNFILLED).unlink(missing_ok=True)
            return vanished

    def begin_restore(
        self, name: str, mark: VolumeMark | None = None, source: VolumeMark | None = None
    ) -> None:
        """Note that the files of a volume are about to be exchanged for those that get this mark.

        Until `end_restore`, the files do not show whether the volume is used. So that is determined now, and recorded.
        """
        with self._lock:
            if (volume := self.read(name)) is not None:
                used = volume.used
                with suppress(Unavailable):  # the directory is mounted on demand (autofs), and not now
                    used = self._reported(name, volume, mounted_types()).used
                begun = replace(volume, used=used, restoring=True, next_mark=mark, next_source=source)
                self._write(self._directory_of(name), begun)

    def end_restore(self, name: str, *, completed: bool) -> None:
        """Note the end of a restore. If it was not `completed`, the volume still has its old files."""
        with self._lock:
            if (volume := self.read(name)) is not None:
                if completed:
                    restored_ns = max(time.time_ns(), volume.restored_ns + 1)
                    volume = replace(volume, used=True, restored_ns=restored_ns, source=volume.next_source)
                    volume = replace(volume, mark=volume.next_mark or volume.mark, untouched="")
                    volume = replace(volume, saved=self._volumes.fingerprint(name), saved_stamp=AS_RESTORED)
                    volume = self._losses.remember(name, volume, mounted_types())
                ended = replace(volume, restoring=False, next_mark=None, next_source=None)
                self._write(self._directory_of(name), ended, has_new_files=completed)

    def relabel(self, name: str, labels: Mapping[str, str]) -> None:
        """Note that a volume has received the files of another node or of the trash, and give it their labels."""
        with self._lock:
            if (volume := self.read(name)) is not None:
                moved = replace(volume, labels=dict(labels))
                if moved != volume:
                    self._write(self._directory_of(name), moved)
                self.stamps.advance(self._directory_of(name), moved)
                self._losses.remember(name, moved, mounted_types())

    def read(self, name: str, host: HostMounts | None = None) -> VolumeRecord | None:
        """The record of a volume; None if there is no such volume. Pass `host` to read many."""
        (host or HostMounts()).require(self._volumes.named(name), below=True)
        directory = self._directory_of(name)
        try:
            found = msgspec.json.decode((directory / _FILE).read_bytes(), type=VolumeRecord)
            return replace(found, name=name)  # the directory may be a copy of another volume's
        except msgspec.DecodeError as error:
            raise Unavailable(f"{directory / _FILE} is damaged ({error}); correct or delete it") from error
        except FileNotFoundError:
            last = self._used.read(name)
            if last is not None and (last.is_lost or not (directory / "data").exists()):
                return replace(last, is_mount=False, identity="", is_lost=False)
            with suppress(FileNotFoundError):
                return VolumeRecord(name, created_ns=directory.stat().st_mtime_ns)
        return None

    def create(self, volume: VolumeRecord) -> VolumeRecord:
        """Create a volume, unless it exists. Raises `AlreadyExists` if that has other options than those given."""
        with self._lock:
            found = self.read(volume.name)
            if found is None:
                return self._make(replace(volume, used=False), None if volume.options else make_empty)
        if volume.options and found.options != volume.options:
            raise AlreadyExists(
                f"volume {volume.name} already exists, with {options_text(found.options)}; "
                "choose another name, or remove it"
            )
        return found

    def create_filled(self, volume: VolumeRecord, fill: Callable[[Path], None]) -> None:
        """Create a volume whose directory `fill` makes. Raises `AlreadyExists`."""
        with self._lock:
            if self.read(volume.name) is not None:
                raise AlreadyExists(f"volume {volume.name} has just been created on this node; try again")
            made = self._make(replace(volume, used=False), fill)
            self._losses.remember(made.name, made, mounted_types())

    def use(self, container: User, admit: Admission = lambda _name, _directory: None) -> User:
        """Create the volumes that a container needs; returns it with their options.

        `admit` gets each name with its directory. It raises, or returns the mark that this is to get, if any.
        Options of the container's own replace those that the volume had. Raises `Unavailable` for an error of the disk,
        and `NotMounted`, `VolumeLost` or `ResourceExhausted` before any volume is changed.
        """
        try:
            with self._lock:
                marks = dict[str, VolumeMark | None]()
                for each in filter(is_named, container.mounts):
                    marks[each.source] = admit(each.source, self._compared(self.read(each.source)))
                    self._check_mount(each, starts_empty=container.starts_empty)
                labels = {
                    e.source: e.labels for e in container.mounts if is_named(e) and needs_room(e.labels)
                }
                if any(self.read(name) is None for name in labels):
                    check_room(labels, self.list())
                mounts = tuple(
                    self._use_mount(each, container.service, marks[each.source]) if is_named(each) else each
                    for each in container.mounts
                )
        except OSError as error:
            raise Unavailable(f"a volume cannot be created: {error}; check the disk of the node") from error
        return replace(container, mounts=mounts)

    def _check_mount(self, mount: Mount, *, starts_empty: bool) -> None:
        if (found := self.read(mount.source)) is not None and not mount.volume_options:
            require_mounted([replace(mount, volume_options=found.options)])
            if not starts_empty or self._losses.has_files(mount.source):  # half a copy is not empty
                self._refuse_lost(mount.source, found)

    def _use_mount(self, mount: Mount, service: str, mark: VolumeMark | None) -> Mount:
        """Record that a container gets a volume, and create the volume if needed. Returns the mount with its options."""
        name, options = mount.source, mount.volume_options
        if name in self._closed:
            raise Unavailable(f"volume {name} is being restored or removed")
        self._uses[name] += 1
        found, untouched = self.read(name), "" if options or mount.read_only else _UNMOUNTED_YET
        if found is None:
            # `Volumes.fill` creates `data` later, so that the files from the image appear there atomically.
            made_for = f"{service}:{mount.target}" if service and ANONYMOUS_LABEL in mount.labels else ""
            new = VolumeRecord(name, mount.labels, options, used=not mount.read_only, made_for=made_for)
            made = self._make(replace(new, mark=mark, untouched=untouched), None)
            if made.used:
                self._losses.remember(name, made, mounted_types())
            return mount
        if stack_of(mount.labels) and (
            project := found.labels.get(OWNER_LABEL)
        ):  # an external one has no labels
            raise InvalidArgument(owned_volume_text(name, project))
        if not mount.read_only and (marker := self._directory_of(name) / UNWRITTEN).exists():
            files.remove(marker)
        found = self._with_mark(self._note_vanished(name, found), mark)
        now = replace(found, options=options or found.options, used=found.used if mount.read_only else True)
        if now.options:
            now = replace(now, untouched="")
        elif found.used is False and not self._volumes.has_own_files(name, self._volumes.named(name), STAGE):
            now = replace(now, untouched=untouched)
        if now != found or not self._directory_of(name).exists():
            self._write(self._directory_of(name), now)
            if now.used:
                self._losses.remember(name, now, mounted_types())
        return replace(mount, volume_options=now.options)

    def uses(self, name: str) -> int:
        """A number that changes whenever another container is given the volume."""
        return self._uses[name]

    def close(self, name: str, uses: int | None) -> None:
        """Give the volume to no further container until `reopen`.

        `uses` is an earlier result of the method `uses`. Raises `Conflict` if a container has got the volume since
        then; None skips that check.
        """
        with self._lock:
            if uses not in (None, self._uses[name]):
                raise Conflict(f"a task has just begun to use volume {name}; try again")
            self._closed.add(name)

    @contextmanager
    def while_open(self, name: str) -> Iterator[None]:
        """Let no removal or exchange of files begin during the block. Raises `Unavailable` if one has."""
        with self._lock:
            if name in self._closed:
                raise Unavailable(f"volume {name} is being restored or removed")
            yield

    def reopen(self, name: str) -> None:
        """Undo `close`."""
        self._closed.discard(name)

    def remove(self, name: str, rename: Callable[[VolumeRecord, Path], Disposal | None]) -> Disposal | None:
        """Remove a volume by `rename`, which takes its directory away. Raises `NotFound`."""
        directory = self._directory_of(name)
        volume = self.read(name)
        if volume is None:
            raise NotFound(f"there is no volume {name} on this node")
        data = directory / "data"
        if volume.options and data.exists() and any(data.iterdir()):
            raise FailedPrecondition(
                f"volume {name} has {options_text(volume.options)}, but also files in {data}, "
                "from before it had options; move or delete them first"
            )
        below = [point for point, _ in mount_table() if point.startswith(f"{directory.resolve()}/")]
        below += [str(directory)] if os.path.ismount(directory) else []
        if below:
            raise FailedPrecondition(f"something is mounted at {below[0]}; unmount it first")
        with self._lock:  # or a report could take it for a volume whose directory has vanished
            directory.mkdir(mode=0o711, parents=True, exist_ok=True)  # that of a lost volume may be gone
            self._used.forget(name)
            self.changes += 1
            disposal = rename(volume, directory)
            self.events.append(("destroy", name, disposal.deleted_because if disposal else ""))
            return disposal

    def leftovers(self) -> Sequence[Path]:
        """The directories of volumes that were being made or deleted when the agent ended."""
        return [*self.directory.glob(".new-*"), *self.directory.glob(".removed-*")]

    def _directory_of(self, name: str) -> Path:
        return self._volumes.named(name).parent

    def _make(self, volume: VolumeRecord, fill: Callable[[Path], None] | None) -> VolumeRecord:
        made = replace(volume, created_ns=volume.created_ns or time.time_ns())
        fresh = self.directory / f".new-{uuid4().hex}"
        fresh.mkdir(mode=0o711, parents=True)
        if fill is not None:
            fill(fresh / "data")
        elif not volume.options:
            (fresh / UNFILLED).touch()
        self._write(fresh, made, has_new_files=True)
        os.rename(fresh, self._directory_of(made.name))
        self.events.append(("create", made.name, ""))
        sync_directory(self.directory)
        return made

    def _write(self, directory: Path, volume: VolumeRecord, *, has_new_files: bool = False) -> None:
        directory.mkdir(mode=0o711, parents=True, exist_ok=True)  # that of a lost volume may be gone
        if has_new_files:
            self.stamps.keep_ahead(directory, volume)
        # The file must keep the private mode that `write_atomic` gives it, because options may have passwords.
        write_atomic(directory / _FILE, msgspec.json.encode(volume))
        self.changes += 1
