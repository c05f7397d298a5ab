"""Which files of a service's volumes its dump stands for. All others are saved as files. Pure."""

import posixpath
import re
from pathlib import PurePosixPath

from covey.model.specs import Mount, ServiceSpec
from covey.model.volumes import local_mounts

from .databases import database_of, database_paths

ALL_FILES = "."


def saved_mounts(spec: ServiceSpec) -> list[Mount]:
    """List the mounts whose volumes the backups of a service are of."""
    return [mount for mount in local_mounts(spec) if not mount.read_only]


def dumped_files(spec: ServiceSpec, source: str) -> tuple[str, ...]:
    """List the paths in a volume that the dump stands for, which may be `ALL_FILES`. `source` is that of its mounts."""
    found = set[str]()
    for mount in saved_mounts(spec):
        if mount.source != source:
            continue
        target = _path(mount.target)
        is_home = spec.backup_database and re.fullmatch(
            database_of(spec.backup_database)[0].homes, str(target)
        )
        for path in [target] if is_home else map(_path, _dumped_paths(spec)):
            if target.is_relative_to(path):
                found.add(posixpath.normpath(mount.subpath))
            elif path.is_relative_to(target):
                found.add(posixpath.normpath(posixpath.join(mount.subpath, path.relative_to(target))))
    # A plain command has always stood for whole volumes.
    is_whole = ALL_FILES in found or (bool(found) and _dumped_paths(spec) == ["/"])
    return (ALL_FILES,) if is_whole else tuple(sorted(found))


def dumped_mounts(spec: ServiceSpec) -> list[Mount]:
    """List the mounts whose volumes have any of what is dumped."""
    return [mount for mount in saved_mounts(spec) if dumped_files(spec, mount.source)]


def _dumped_paths(spec: ServiceSpec) -> list[str]:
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
