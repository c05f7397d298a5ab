"""Recognizes the services that run a database server. Pure."""

import re

from covey.model.specs import ServiceSpec

from .databases import DATABASES

_IMAGES = re.compile(
    r"(postgres(ql)?|postgis|pgvector|timescaledb|mariadb|mysql|redis|valkey|mongo(db)?)([:@].*)?"
)
_DATA_FOLDERS = re.compile(r"/var/lib/(postgresql|mysql)(/.*)?")


def is_database_server(spec: ServiceSpec) -> bool:
    """Tell by its backups, its image's name or its mounts whether a service is one. An app with SQLite is not."""
    container, kind = spec.task.container, DATABASES.get(spec.backup_database)
    return (
        (kind is not None and not kind.takes_path)
        or _IMAGES.fullmatch(container.image.rpartition("/")[2]) is not None
        or any(_DATA_FOLDERS.fullmatch(each.target) for each in container.mounts if not each.read_only)
    )
