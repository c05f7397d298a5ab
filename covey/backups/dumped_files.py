"""Which files of a service's volumes its dump covers. Those are left out when the volumes are saved as files. Pure.

With a database that Covey knows, `dump-covers` adds to its paths; with `--backup-command`, it replaces them.
"""

import posixpath
import re
from collections.abc import Sequence
from pathlib import PurePosixPath

from msgspec.structs import replace

from covey.model.specs import Mount, ServiceSpec
from covey.model.states import MountKind
from covey.model.volumes import local_mounts

from .databases import database_of, database_paths

ALL_FILES = "."


def saved_mounts(spec: ServiceSpec) -> list[Mount]:
    """List the mounts whose volumes the backups of a service save: the local ones that it can write to."""
    return [mount for mount in local_mounts(spec) if not mount.read_only]


def dumped_files(spec: ServiceSpec, source: str, more: Sequence[str] = ()) -> tuple[str, ...]:
    """List the paths that the dump covers in a volume, relative to the volume's top; `(ALL_FILES,)` if it covers all.

    `source` is the volume's name as the mounts have it (`Mount.source`). `more` are further paths in the container.
    """
    found = set[str]()
    for mount in saved_mounts(spec):
        if mount.source != source:
            continue
        target = _path(mount.target)
        is_all_database = spec.backup_database and re.fullmatch(
            database_of(spec.backup_database)[0].own_mount_targets, str(target)
        )
        for path in [target] if is_all_database else map(_path, (*_dumped_paths(spec), *more)):
            if target.is_relative_to(path):  # all of the mount is covered
                found.add(posixpath.normpath(mount.subpath))
            elif path.is_relative_to(target):  # a part of the mount is covered
                found.add(posixpath.normpath(posixpath.join(mount.subpath, path.relative_to(target))))
    # A `--backup-command` without `dump-covers` covers the entire volume, even if only a subpath of it is mounted.
    is_whole = ALL_FILES in found or (bool(found) and _dumped_paths(spec) == ["/"])
    return (ALL_FILES,) if is_whole else tuple(sorted(found))


def dumped_mounts(spec: ServiceSpec) -> list[Mount]:
    """List the mounts of the volumes that the dump covers, entirely or in part."""
    return [mount for mount in saved_mounts(spec) if dumped_files(spec, mount.source)]


def covers_mount(spec: ServiceSpec, mount: Mount) -> bool:
    """Tell whether the dump would cover files of a mount, if that were a named local volume."""
    container = replace(spec.task.container, mounts=(Mount(MountKind.VOLUME, "any", target=mount.target),))
    return bool(dumped_files(replace(spec, task=replace(spec.task, container=container)), "any"))


def dumps_folder(spec: ServiceSpec) -> bool:
    """Tell whether the files of the `backup_database` are in a folder of the node."""
    binds = (
        each for each in spec.task.container.mounts if each.kind is MountKind.BIND and not each.read_only
    )
    return bool(spec.backup_database) and any(covers_mount(spec, each) for each in binds)


def lacks_dump_covers(spec: ServiceSpec) -> bool:
    """Tell whether a command dumps a service with several volumes, and nobody has said which ones it covers."""
    is_open = bool(spec.backup_command) and not (spec.backup and spec.backup.dump_covers)
    return is_open and len({each.source for each in saved_mounts(spec)}) > 1


def _dumped_paths(spec: ServiceSpec) -> list[str]:
    """List the paths in the container that the dump covers. A command without `dump-covers` covers everything: `/`."""
    named = spec.backup.dump_covers if spec.backup else ()
    paths = [each for each in named if each.startswith("/")]
    if spec.backup_database:
        env = {name: value for name, _, value in (each.partition("=") for each in spec.task.container.env)}
        return [*paths, *database_paths(spec.backup_database, env)]
    if spec.backup_command:
        return paths if named else ["/"]
    return []


def _path(text: str) -> PurePosixPath:
    return PurePosixPath(posixpath.normpath("/" + text.lstrip("/")))
