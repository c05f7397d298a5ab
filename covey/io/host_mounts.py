"""Compares the mounts of this host with /etc/fstab and the enabled mount units, to find the disks that are missing.

Until a disk is mounted, its mount point is an ordinary directory on the disk below it. What is written there is hidden by
the mount later, and a container that has bound the directory stays on it. No systemd target waits for `nofail` entries.

A look at a file server or an automount point may block without end. So links on them are not followed, and automounts are
triggered by threads that can be left behind.

Units with a `Condition...=` setting do not count. Symbolic links and the bind mounts of fstab are followed. A bind
mount of a task also waits for the disks below its source, unless that is `/`, or the mount is not recursive, or has a
slave or shared propagation.
"""

import os
import re
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from threading import Lock, Thread
from typing import NamedTuple

from covey.errors import Unavailable
from covey.model.volumes import is_shared

FSTAB = Path("/etc/fstab")
UNITS = Path("/etc/systemd/system")
MOUNT_POLL_S = 0.5
_AUTOMOUNT_WAIT_S = 1.0
_AUTOMOUNT_RETRY_S = 5.0  # systemd gives an automount up after five attempts in ten seconds
_LINKS_MAX = 40  # in one path, as in the kernel
_ESCAPED = re.compile(rb"\\([0-3][0-7]{2})")
_SETTING = re.compile(r"^[ \t]*(\w+)[ \t]*=[ \t]*(.*?)[ \t\r]*$", re.MULTILINE)
_ROOT = Path("/")

_triggers = dict[Path, tuple[Thread, float]]()  # the last one of each automount point, and when it began
_triggers_lock = Lock()


class NotMounted(Unavailable):
    """A path needs a mount of fstab or of a unit that is not there."""


class MountEntry(NamedTuple):
    """A line of fstab(5), or a mount `unit`. Its source and options are never shown, because they may have passwords."""

    line: int
    source: str
    point: Path
    options: tuple[str, ...]
    unit: str = ""

    @property
    def is_expected(self) -> bool:
        """Whether the host mounts it by itself. `noauto` has no effect on an automount (systemd.mount(5))."""
        last = next((each for each in reversed(self.options) if each in ("auto", "noauto")), "auto")
        return last == "auto" or not {"x-systemd.automount", "comment=systemd.automount"}.isdisjoint(
            self.options
        )

    @property
    def is_bind(self) -> bool:
        """Whether its source is another path of this host."""
        return self.source.startswith("/") and not {"bind", "rbind"}.isdisjoint(self.options)

    def __str__(self) -> str:
        point = os.fsencode(self.point).decode(errors="replace")
        return f"{point} (unit {self.unit})" if self.unit else f"{point} ({FSTAB}, line {self.line})"


def parse_fstab(text: bytes) -> Iterator[MountEntry]:
    """Yield the entries that mount something. Malformed lines are skipped, as by mount(8)."""
    for number, line in enumerate(text.split(b"\n"), 1):
        fields = [_unescaped(each) for each in line.split()]
        if len(fields) < 2 or fields[0].startswith("#") or "\0" in "".join(fields):
            continue
        source, point, kind, options, *_ = *fields, "", ""
        if (path := _disk_point(point)) and kind not in ("swap", "ignore"):
            yield MountEntry(number, source, path, tuple(options.split(",")))


def _disk_point(point: str) -> Path | None:
    """Normalize a mount point; None if no late disk can be there."""
    path = Path(os.path.normpath("/" + point.lstrip("/")))
    is_disk = point.startswith("/") and path != _ROOT and path.parts[1] not in ("proc", "sys", "dev")
    return path if is_disk else None


def _enabled_units() -> Iterator[MountEntry]:
    """Yield the enabled mount and automount units, except those with a condition, which may rightly never start."""
    links = (link for kind in ("wants", "requires") for link in UNITS.glob(f"*.{kind}/*mount"))
    for name, link in {each.name: each for each in links}.items():
        settings = dict[str, str]()
        unit = UNITS / name if (UNITS / name).exists() else link  # a masked one links to /dev/null
        for file in (unit, *sorted((UNITS / f"{name}.d").glob("*.conf"))):
            with suppress(FileNotFoundError, PermissionError):  # the unit was deleted, or this is not root
                settings.update(_SETTING.findall(os.fsdecode(file.read_bytes())))
        is_conditional = any(value for key, value in settings.items() if key.startswith("Condition"))
        # The name is the escaped mount point (systemd.unit(5)); `Where=` may be missing, or have specifiers.
        escaped = os.fsencode("/" + link.stem.replace("-", "/"))
        point = re.sub(rb"\\x([0-9a-f]{2})", lambda match: bytes([int(match[1], 16)]), escaped)
        if unit.is_file() and settings and not is_conditional and (path := _disk_point(os.fsdecode(point))):
            options = tuple(each for each in settings.get("Options", "").split(",") if each != "noauto")
            yield MountEntry(0, settings.get("What", ""), path, options, name)


def _unescaped(field: bytes) -> str:
    return os.fsdecode(_ESCAPED.sub(lambda match: bytes([int(match[1], 8)]), field))


def _mountinfo(field: int) -> Mapping[str, str]:
    """Return one field of /proc/self/mountinfo (proc(5)) for the topmost mount at each mount point."""
    rows = (line.split(b" ") for line in Path("/proc/self/mountinfo").read_bytes().split(b"\n")[:-1])
    return {_unescaped(row[4]): os.fsdecode(row[field]) for row in rows}


def mounted_types() -> Mapping[str, str]:
    """Return the type of the file system at each mount point."""
    return _mountinfo(-3)


def file_system_of(path: str, types: Mapping[str, str]) -> str:
    """Return the type of the file system that a path is on, by `mounted_types`."""
    return _of_mount(_walk(path, types)[-1], types)


def _of_mount(place: Path | str, by_point: Mapping[str, str]) -> str:
    point = os.fspath(place)
    while point not in by_point and point != "/":
        point = point.rpartition("/")[0] or "/"
    return by_point.get(point, "")


def _walk(path: Path | str, types: Mapping[str, str]) -> list[Path]:
    """List the places that the kernel passes to resolve a path, which need not exist. The last is the result."""
    places, rest, links = ["/"], os.fspath(path).split("/"), 0  # as texts: this runs for each volume
    while rest:
        place = os.path.normpath(os.path.join(places[-1], rest.pop(0)))
        kind = _of_mount(place, types)
        answers = kind == "tmpfs" or not (is_shared(kind) or kind == "autofs")
        if answers and place not in types and links < _LINKS_MAX and os.path.islink(place):
            target = os.readlink(place)
            place = "/" if target.startswith("/") else os.path.dirname(place)
            rest, links = [*target.split("/"), *rest], links + 1
        places.append(place)
    return list(map(Path, places))


class HostMounts:
    """The mounts and fstab as they are when they are first needed. Make a new one for each check."""

    @cached_property
    def types(self) -> Mapping[str, str]:
        """See `mounted_types`."""
        return mounted_types()

    @cached_property
    def entries(self) -> list[tuple[Path, MountEntry]]:
        """The entries of fstab and the enabled units, each after its mount point without links."""
        try:
            text = FSTAB.read_bytes()
        except FileNotFoundError:
            text = b""
        return [(self.resolved(each.point), each) for each in (*parse_fstab(text), *_enabled_units())]

    def resolved(self, path: Path | str) -> Path:
        """Return a path without links, as far as they can be read without waiting."""
        return _walk(path, self.types)[-1]

    def is_mounted(self, point: Path) -> bool:
        """Tell whether a file system is at a mount point, and not just the trigger of an automount."""
        return self.types.get(str(point), "autofs") != "autofs"

    def require(self, path: Path | str, *, below: bool = False, wait_s: float = _AUTOMOUNT_WAIT_S) -> None:
        """Raise `NotMounted` unless the disks that a path is on are mounted; with `below`, also those within it.

        An automount is triggered, and gets `wait_s` from then on.
        """
        if (missing := self.find_missing(path, below=below)) is None:
            return
        point, text = missing
        if self.types.get(str(point)) == "autofs":
            _trigger(point, wait_s)
            if (now := HostMounts()).is_mounted(point):
                now.require(path, below=below, wait_s=wait_s)
                return
        raise NotMounted(text)

    def find_missing(
        self, path: Path | str, *, below: bool = False, seen: tuple[MountEntry, ...] = ()
    ) -> tuple[Path, str] | None:
        """Find a mount point that a path needs and lacks, and say what is wrong. Triggers no automount."""
        for point, entry in self._needed(path, below):
            if entry in seen:
                continue
            if entry.is_bind and (missing := self.find_missing(entry.source, seen=(*seen, entry))):
                return missing
            if not self.is_mounted(point):
                remedy = "disable that unit" if entry.unit else "remove that line"
                return point, f"{entry} is not mounted; mount it, or {remedy}"
            if entry.is_bind and self._was_bound_early(point, entry):
                return (
                    point,
                    f"{entry} was mounted before the disk of its source; unmount it, and mount it again",
                )
        return None

    def _needed(self, path: Path | str, below: bool) -> list[tuple[Path, MountEntry]]:
        """List the expected entries that a path depends on, outer ones first."""
        if not self.entries:
            return []
        places = _walk(Path(path).absolute(), self.types)
        # Who binds the whole host, as monitoring does, needs no disk in particular.
        top = places[-1] if below and places[-1] != _ROOT else None
        return sorted(
            (point, entry)
            for point, entry in self.entries
            if entry.is_expected and (point in places or top in point.parents)
        )

    def _was_bound_early(self, point: Path, entry: MountEntry) -> bool:
        """Tell whether a bind mount shows the directory that the disk of its source now hides."""
        disks = [each for each, other in self._needed(entry.source, False) if other != entry]
        if not disks:
            return False
        devices, source = self._devices, self.resolved(entry.source)
        hidden = {_of_mount(each.parent, devices) for each in disks} - {_of_mount(source, devices)}
        return devices.get(str(point)) in hidden

    @cached_property
    def _devices(self) -> Mapping[str, str]:
        return _mountinfo(2)


def _trigger(point: Path, wait_s: float) -> None:
    def look() -> None:
        with suppress(OSError):  # the caller sees that it is still not mounted
            os.statvfs(point)  # unlike stat(2), it triggers the mount

    with _triggers_lock:
        last = _triggers.get(point)
        if last is None or not (last[0].is_alive() or time.monotonic() - last[1] < _AUTOMOUNT_RETRY_S):
            last = _triggers[point] = Thread(target=look, name="automount", daemon=True), time.monotonic()
            last[0].start()
    last[0].join(max(0.0, last[1] + wait_s - time.monotonic()))
