"""The records of a node's volumes: `STATE/volumes/NAME/volume.json`, beside the volume's files in `NAME/data`.

Volumes of earlier releases have no such file, and thus no labels and no options. A volume is created and removed
atomically, by renaming its directory. A directory whose name begins with a dot is a volume that is being created or
deleted.
"""

# shell: notes when volumes were made, and gives directories that are renamed later random names

import logging
import os
import shutil
import threading
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from uuid import uuid4

import msgspec
from msgspec.structs import replace

from agent.runtime.node_volumes import VolumeRecord, is_named
from agent.runtime.runtime import Container
from covey import limits
from covey.errors import AlreadyExists, Conflict, FailedPrecondition, InvalidArgument, NotFound, Unavailable
from covey.io.files import sync_directory, write_atomic
from covey.model.assignments import ReportedVolume, VolumeReport
from covey.model.compose_client import OWNER_LABEL, owned_volume_text
from covey.model.specs import Mount
from covey.model.stacks import stack_of
from covey.model.volumes import is_shared, is_volume_name, mounted_type

from .bundle import Bundle
from .io.volume_files import STAGE
from .mounts import file_system_of, mount_table, mounted_types
from .volumes import UNFILLED, Volumes

_FILE = "volume.json"
_MARGIN_BYTES = 256 * 1024 * 1024  # the space that `has_room` keeps free
_MARGIN_SHARE = 16  # on a small disk, it keeps only 1/16 of the disk free
_log = logging.getLogger(__name__)


class VolumeRecords:
    """The records of one node. Safe to use from several threads. `changes` rises with each write or removal."""

    def __init__(self, volumes: Volumes, directory: Path) -> None:
        self._volumes = volumes
        self._directory = directory
        self._lock = threading.Lock()
        self._uses = Counter[str]()
        self._closed = set[str]()
        self._warned = set[str]()
        self.changes = 0

    def names(self) -> Sequence[str]:
        """The names of all volumes, sorted. Other directories, such as `lost+found`, are skipped."""
        with os.scandir(self._directory) as entries:
            return sorted(each.name for each in entries if is_volume_name(each.name) and each.is_dir())

    def list(self) -> Sequence[VolumeRecord]:
        """All volumes, ordered by name."""
        return [found for name in self.names() if (found := self.read(name)) is not None]

    def report(self) -> VolumeReport:
        """All volumes, as the managers are told of them. Raises `OSError` if they cannot be listed."""
        types, most = mounted_types(), limits.volumes_reported_max
        found, unreadable = list[tuple[bool, ReportedVolume]](), dict[str, str]()
        for name in self.names():
            try:
                with self._lock:  # so that no restore begins between reading the record and the files
                    if (volume := self.read(name)) is not None:
                        volume = self._note_vanished(name, volume)
                        found.append((volume.anonymous, self._reported(name, volume, types)))
            except (Unavailable, OSError) as error:
                unreadable[name] = f"the managers keep what they knew of volume {name}: {error}"
        problems = set(unreadable.values())
        if truncated := len(found) + len(unreadable) > most:
            problems.add(
                f"the managers know only {most} of this node's volumes; remove some: covey volume prune"
            )
            # Report named volumes rather than anonymous ones, and then used volumes rather than unused ones.
            found.sort(key=lambda each: (each[0], not each[1].used))
        for problem in sorted(problems - self._warned):
            _log.warning("%s", problem)
        self._warned = problems
        volumes = [each for _, each in found[: max(0, most - len(unreadable))]]
        return VolumeReport(tuple(sorted(volumes, key=lambda v: v.name)), tuple(unreadable)[:most], truncated)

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
        return ReportedVolume(name, used, is_shared(kind), volume.restored_ns, volume.emptied_ns)

    def _note_vanished(self, name: str, volume: VolumeRecord) -> VolumeRecord:
        """If the data directory of a volume has vanished, record that it is empty now. Returns the current record.

        Each loss is recorded once. Call this before anything that creates the directory again, or the loss goes
        unnoticed. Volumes that are not `used` are checked too: a volume that was moved here has data, but is not marked
        as used.
        """
        if volume.options or not self._volumes.has_vanished(name):
            return volume
        emptied = replace(volume, used=False, emptied_ns=max(time.time_ns(), volume.emptied_ns + 1))
        self._write(self._directory_of(name), emptied)
        (self._directory_of(name) / UNFILLED).touch()
        _log.warning("volume %s is empty now: %s has vanished", name, self._volumes.named(name))
        return emptied

    def make_directory(self, name: str) -> bool:
        """Create the data directory of a volume without options, if it is missing. Returns whether it had vanished."""
        with self._lock:
            volume, data = self.read(name), self._volumes.named(name)
            vanished = volume is not None and self._note_vanished(name, volume) != volume
            data.mkdir(exist_ok=True)
            data.with_name(UNFILLED).unlink(missing_ok=True)
            return vanished

    def begin_restore(self, name: str) -> None:
        """Note that the files of a volume are about to be exchanged.

        Until `end_restore`, the files do not show whether the volume is used. So that is determined now, and recorded.
        """
        with self._lock:
            if (volume := self.read(name)) is not None:
                used = volume.used
                with suppress(Unavailable):  # the directory is mounted on demand (autofs), and not now
                    used = self._reported(name, volume, mounted_types()).used
                self._write(self._directory_of(name), replace(volume, used=used, restoring=True))

    def end_restore(self, name: str, *, completed: bool) -> None:
        """Note the end of a restore. If it was not `completed`, the volume still has its old files."""
        with self._lock:
            if (volume := self.read(name)) is not None:
                if completed:
                    volume = replace(
                        volume, used=True, restored_ns=max(time.time_ns(), volume.restored_ns + 1)
                    )
                self._write(self._directory_of(name), replace(volume, restoring=False))

    def set_labels(self, name: str, labels: Mapping[str, str]) -> None:
        """Replace the labels of a volume."""
        with self._lock:
            if (volume := self.read(name)) is not None and volume.labels != labels:
                self._write(self._directory_of(name), replace(volume, labels=dict(labels)))

    def free_bytes(self) -> int:
        """The space that is left for volumes without options."""
        return shutil.disk_usage(self._directory).free

    def used_percent(self) -> int:
        """How full the disk of the volumes is, computed as for the disk of the images."""
        disk = shutil.disk_usage(self._directory)
        return 100 - disk.free * 100 // disk.total if disk.total else 0

    def has_room(self, size: int) -> bool:
        """Whether `size` bytes fit on the disk of the volumes, with a margin for data in flight and for other writers."""
        disk = shutil.disk_usage(self._directory)
        return not disk.total or disk.free - size >= min(_MARGIN_BYTES, disk.total // _MARGIN_SHARE)

    def read(self, name: str) -> VolumeRecord | None:
        """The record of a volume; None if there is no such volume."""
        directory = self._directory_of(name)
        try:
            return msgspec.json.decode((directory / _FILE).read_bytes(), type=VolumeRecord)
        except msgspec.DecodeError as error:
            raise Unavailable(f"{directory / _FILE} is damaged ({error}); correct or delete it") from error
        except FileNotFoundError:
            with suppress(FileNotFoundError):
                return VolumeRecord(name, created_ns=directory.stat().st_mtime_ns)
        return None

    def create(self, volume: VolumeRecord) -> VolumeRecord:
        """Create a volume, unless it exists. Raises `AlreadyExists` if that has other options than those given."""
        with self._lock:
            found = self.read(volume.name)
            if found is None:
                return self._make(replace(volume, used=False), with_data=not volume.options)
        if volume.options and found.options != volume.options:
            raise AlreadyExists(
                f"volume {volume.name} exists already, with {_described(found.options)}; take another name, or remove it"
            )
        return found

    def use(self, container: Container) -> Container:
        """Create the volumes that a container needs; returns it with their options.

        Options of the container's own replace those that the volume had. Raises `Unavailable` for an error of the disk.
        """
        try:
            with self._lock:
                mounts = tuple(self._use_mount(each) if is_named(each) else each for each in container.mounts)
        except OSError as error:
            raise Unavailable(f"a volume cannot be created: {error}; check the disk of the node") from error
        return replace(container, mounts=mounts)

    def _use_mount(self, mount: Mount) -> Mount:
        """Record that a container gets a volume, and create the volume if needed. Returns the mount with its options."""
        name, options = mount.source, mount.volume_options
        if name in self._closed:
            raise Unavailable(f"volume {name} is being restored or removed")
        self._uses[name] += 1
        found = self.read(name)
        if found is None:
            # `Volumes.fill` creates `data` later, so that the files from the image appear there atomically.
            self._make(VolumeRecord(name, mount.labels, options, used=not mount.read_only), with_data=False)
            return mount
        if stack_of(mount.labels) and (
            project := found.labels.get(OWNER_LABEL)
        ):  # an external one has no labels
            raise InvalidArgument(owned_volume_text(name, project))
        found = self._note_vanished(name, found)
        now = replace(found, options=options or found.options, used=found.used if mount.read_only else True)
        if now != found:
            self._write(self._directory_of(name), now)
        return replace(mount, volume_options=now.options)

    def uses(self, name: str) -> int:
        """A number that changes whenever another container is given the volume."""
        return self._uses[name]

    @contextmanager
    def closed(self, name: str, uses: int | None) -> Iterator[None]:
        """Give the volume to no further container during the block.

        `uses` is an earlier result of the method `uses`. Raises `Conflict` if a container has got the volume since
        then; None skips that check.
        """
        with self._lock:
            if uses not in (None, self._uses[name]):
                raise Conflict(f"a task has just begun to use volume {name}; try again")
            self._closed.add(name)
        try:
            yield
        finally:
            self._closed.discard(name)

    def hide(self, name: str) -> Path:
        """Remove a volume by renaming its directory. Raises `NotFound`.

        Returns the renamed directory, which the caller has to delete.
        """
        directory = self._directory_of(name)
        volume = self.read(name)
        if volume is None:
            raise NotFound(f"there is no volume {name} on this node")
        data = directory / "data"
        if volume.options and data.exists() and any(data.iterdir()):
            raise FailedPrecondition(
                f"volume {name} has {_described(volume.options)}, but also files of its own in {data}, from before "
                "it had options; move or delete them first"
            )
        below = [point for point, _ in mount_table() if point.startswith(f"{directory.resolve()}/")]
        if below:
            raise FailedPrecondition(f"something is mounted at {below[0]}; unmount it first")
        hidden = self._directory / f".removed-{uuid4().hex}"
        with self._lock:  # or a report could take it for a volume whose directory has vanished
            directory.rename(hidden)
        self.changes += 1
        sync_directory(self._directory)
        return hidden

    def leftovers(self) -> Sequence[Path]:
        """The directories of volumes that were being made or deleted when the agent ended."""
        return [each for each in self._directory.iterdir() if each.name.startswith(".")]

    def _directory_of(self, name: str) -> Path:
        return self._volumes.named(name).parent

    def _make(self, volume: VolumeRecord, *, with_data: bool) -> VolumeRecord:
        made = replace(volume, created_ns=time.time_ns())
        fresh = self._directory / f".new-{uuid4().hex}"
        fresh.mkdir(mode=0o711)
        if with_data:
            (fresh / "data").mkdir()
            (fresh / "data").chmod(0o755)
        elif not volume.options:
            (fresh / UNFILLED).touch()
        self._write(fresh, made)
        os.rename(fresh, self._directory_of(made.name))
        sync_directory(self._directory)
        return made

    def _write(self, directory: Path, volume: VolumeRecord) -> None:
        # The file must keep the private mode that `write_atomic` gives it, because options may have passwords.
        write_atomic(directory / _FILE, msgspec.json.encode(volume))
        self.changes += 1


class _MountSource(msgspec.Struct):
    source: str = ""


class _ContainerMounts(msgspec.Struct):
    """The part of the OCI runtime specification that is needed."""

    mounts: tuple[_MountSource, ...] = ()


def volumes_of(bundle: Bundle, directory: Path) -> tuple[str, ...]:
    """The names of the volumes below `directory` that a container uses, read from its OCI configuration.

    This is for containers of earlier releases, whose records do not have the names.
    """
    try:
        found = msgspec.json.decode(bundle.config.read_bytes(), type=_ContainerMounts)
    except (FileNotFoundError, msgspec.DecodeError):
        return ()
    sources = (Path(each.source) for each in found.mounts)
    return tuple(sorted({each.parent.name for each in sources if each.parent.parent == directory}))


def _described(options: dict[str, str]) -> str:
    """Describe a volume's options for a message. Only type and device are shown, as the others may have passwords."""
    if not options:
        return "no options"
    return f"type={options.get('type', '')} and device={options.get('device', '')}"
