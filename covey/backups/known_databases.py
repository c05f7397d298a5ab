"""Recognizes the services that run a database server. Pure."""

import re
from collections.abc import Iterable
from pathlib import PurePosixPath

from covey.model.objects import Task
from covey.model.specs import Mount, ServiceSpec
from covey.model.volumes import writable_volumes

from .databases import DATABASES, database_paths

OWN_VOLUMES = (
    "run one replica, or put {{.Task.Slot}} in the volume's name and copy the data to the new volumes"
)
"""The remedy for several replicas of a database with one volume name."""

_IMAGES = re.compile(
    r"(postgres(ql)?|postgis|pgvector|timescaledb|mariadb|mysql|redis|valkey|mongo(db)?)([:@].*)?"
)
_OTHER_IMAGES = re.compile(r"(etcd|rabbitmq)([:@].*)?")
_DATA_FOLDERS = re.compile(r"/var/lib/(postgresql|mysql)(/.*)?")


def is_database_server(spec: ServiceSpec) -> bool:
    """Tell by its backups, its image's name or its mounts whether a service is one. An app with SQLite is not."""
    container, kind = spec.task.container, DATABASES.get(spec.backup_database)
    return (
        (kind is not None and not kind.takes_path)
        or _IMAGES.fullmatch(container.image.rpartition("/")[2]) is not None
        or any(_DATA_FOLDERS.fullmatch(each.target) for each in container.mounts if not each.read_only)
    )


def needs_own_files(spec: ServiceSpec) -> bool:
    """Tell, before it has written any file, whether a service runs a server that cannot share its data directory."""
    image = spec.task.container.image.rpartition("/")[2]
    return is_database_server(spec) or _OTHER_IMAGES.fullmatch(image) is not None


def declared_mounts(spec: ServiceSpec) -> list[Mount]:
    """List the volumes of the server that `--backup-database` names: those at its usual paths, or else all."""
    kind = DATABASES.get(spec.backup_database)
    if kind is None or kind.takes_path:
        return []
    env = {name: value for name, _, value in (each.partition("=") for each in spec.task.container.env)}
    paths, mounts = (
        list(map(PurePosixPath, database_paths(spec.backup_database, env))),
        writable_volumes(spec),
    )
    return [
        each
        for each in mounts
        if any(
            path.is_relative_to(each.target) or path in PurePosixPath(each.target).parents for path in paths
        )
    ] or mounts


def reported_database(tasks: Iterable[Task]) -> str:
    """Name the database that nodes have found in the volumes of these tasks. Each slot's newest result counts."""
    inspected = sorted(
        (t for t in tasks if t.status.database is not None), key=lambda t: t.meta.created_at_ns
    )
    newest = {(task.slot or task.node_id): task.status.database for task in inspected}
    return next(filter(None, newest.values()), "")


def database_in(spec: ServiceSpec, tasks: Iterable[Task]) -> str:
    """Name the database in the volumes of these tasks, by `--backup-database` or by its files; empty if there is none."""
    return DATABASES[spec.backup_database].title if declared_mounts(spec) else reported_database(tasks)
