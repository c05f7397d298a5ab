"""Says where the files at a path of a container are kept, so that two specs can be compared. Pure."""

import posixpath
from collections.abc import Callable
from pathlib import PurePosixPath

from .objects import MountedStorage, Storage, Task
from .specs import Mount, ServiceSpec
from .states import MountKind
from .volumes import bound_directory, is_in_memory, is_of_one_task, is_shared, mounted_type

_SYSTEM_FOLDERS = ("/dev", "/proc", "/run", "/sys", "/var/run")
_SYSTEM_PATHS = ("/", "/tmp", "/etc/localtime", "/etc/timezone")  # noqa: S108  nothing is written there

SourceOf = Callable[[Mount], str]
"""Returns the source of a mount for one task, without templates."""


def storage_of(mount: Mount, source: str) -> Storage | None:
    """Return where a mount with this source keeps its files; None if they do not outlast a task or a reboot."""
    kind, options = mounted_type(mount.volume_options), mount.volume_options
    if mount.kind is MountKind.BIND:
        return Storage(path=_joined(source))
    if mount.kind is not MountKind.VOLUME or not source or is_in_memory(kind) or is_of_one_task(mount):
        return None
    if directory := bound_directory(options):
        return Storage(path=_joined(directory, mount.subpath))
    if is_shared(kind):
        address = next((each[5:] for each in options.get("o", "").split(",") if each.startswith("addr=")), "")
        host, colon, export = options.get("device", "").partition(":/")
        server, path = (host or address, export) if colon else (address or kind, host)
        return Storage(server=server or kind, path=_joined(path, mount.subpath))
    return Storage(volume=source, path=_joined(mount.subpath))


def mounted_storage(mount: Mount) -> MountedStorage | None:
    """Describe a mount as its spec names it; None if its files do not outlast a task."""
    storage = storage_of(mount, mount.source)
    return None if storage is None else MountedStorage(_joined(mount.target), storage)


def mount_at(spec: ServiceSpec, path: str) -> Mount | None:
    """Return the innermost mount that contains a path."""
    around = (each for each in spec.task.container.mounts if _is_within(path, each.target))
    return max(around, key=lambda each: len(_joined(each.target)), default=None)


def storage_at(
    spec: ServiceSpec, path: str, source_of: SourceOf = lambda mount: mount.source
) -> Storage | None:
    """Return where the files at a path are kept; None if they end with the task."""
    mount = mount_at(spec, path)
    found = None if mount is None else storage_of(mount, source_of(mount))
    if mount is None or found is None:
        return None
    rest = PurePosixPath(_joined(path)).relative_to(_joined(mount.target))
    return Storage(found.volume, found.server, _joined(found.path, str(rest)))


def may_hold_data(mount: Mount, task: Task | None = None) -> bool:
    """Tell whether a mount is a named volume or a writable folder. The node of `task` knows what is a file."""
    if mount.kind is not MountKind.BIND:
        return storage_of(mount, mount.source) is not None
    source, seen = _joined(mount.source), task.status.inspection if task else None
    is_system = source in _SYSTEM_PATHS or any(_is_within(source, each) for each in _SYSTEM_FOLDERS)
    return not (mount.read_only or is_system or (seen is not None and mount.target in seen.file_targets))


def is_on_file_server(mount: Mount, task: Task) -> bool:
    """Tell whether the node of a task has found the folder of a bind mount on a file server."""
    return task.status.inspection is not None and mount.target in task.status.inspection.shared_targets


def storage_text(storage: Storage) -> str:
    """Name a volume, a folder or a file server's export."""
    if storage.server:
        return f"{storage.path} on file server {storage.server}"
    if not storage.volume:
        return f"folder {storage.path}"
    return f"volume {storage.volume}" if storage.path == "/" else f"{storage.path} in volume {storage.volume}"


def _is_within(path: str, folder: str) -> bool:
    return PurePosixPath(_joined(path)).is_relative_to(_joined(folder))


def _joined(*parts: str) -> str:
    return posixpath.normpath("/" + "/".join(parts).lstrip("/"))
