"""Says where a database server keeps its files, and which of its anonymous volumes therefore need names. Pure.

Only images that are named like a server count. Redis and Valkey do not, since most of them are caches.
"""

import re
from collections.abc import Collection
from pathlib import PurePosixPath

from msgspec.structs import replace

from covey.model.project_data import anonymous_targets, can_keep_volumes
from covey.model.specs import ServiceSpec
from covey.model.storage import may_hold_data, mount_at
from covey.model.templates.expansion import mounted_at

from .server_programs import SERVER_PROGRAMS, data_directory, database_of_image

_POSTGRES = SERVER_PROGRAMS["PostgreSQL"]
_POSTGRES_HOME = "/var/lib/postgresql"
_FIRST_VERSIONED = 18  # from then on, the images of PostgreSQL have their volume at its home
_SOME_VERSION = f"{_POSTGRES_HOME}/N/docker"
_VERSIONED = re.compile(rf"{_POSTGRES_HOME}/(\d+|N)/docker")
_WITHOUT_DATA = ("/etc", "/var/log", "/docker-entrypoint-initdb.d")


def server_directory(title: str, spec: ServiceSpec, declared: Collection[str] = ()) -> str:
    """Return a server's data directory; empty if unknown. `declared` are the volumes of its image."""
    if is_directory_chosen(title, spec) or title != _POSTGRES.title:
        container = spec.task.container
        return data_directory(title, (*container.command, *container.args), container.env)
    if major := major_version(spec.task.container.image):
        return f"{_POSTGRES_HOME}/{major}/docker" if major >= _FIRST_VERSIONED else _POSTGRES.directory
    targets = {*map(mounted_at, declared), *(mounted_at(each.target) for each in spec.task.container.mounts)}
    return _POSTGRES.directory if _POSTGRES.directory in targets else _SOME_VERSION


def is_directory_chosen(title: str, spec: ServiceSpec) -> bool:
    """Tell whether a spec names the data directory of its server, by a variable or an option."""
    container, server = spec.task.container, SERVER_PROGRAMS.get(title)
    words = {each.partition("=")[0] for each in (*container.command, *container.args, *container.env)}
    return server is not None and not words.isdisjoint(filter(None, (*server.options, server.variable)))


def is_same_directory(one: str, other: str) -> bool:
    """Compare two results of `server_directory`. A tag such as `latest` may be any version."""
    if _SOME_VERSION in (one, other):
        return bool(_VERSIONED.fullmatch(one) and _VERSIONED.fullmatch(other))
    return one == other


def usual_volume(directory: str) -> str:
    """Return the path at which the official image with this data directory has its volume."""
    return _POSTGRES_HOME if _VERSIONED.fullmatch(directory) else directory


def kept_server(spec: ServiceSpec) -> str:
    """Name the server of a service whose anonymous volumes get names; empty if they get none."""
    title = database_of_image(spec.task.container.image)
    return title if title != "Redis" and spec.one_off is None and can_keep_volumes(spec) else ""


def unnamed_data(spec: ServiceSpec, declared: Collection[str] = ()) -> list[str]:
    """List the paths at which a server has its files in a volume that ends with its task.

    That is the anonymous volume around its data directory. An image that has none there keeps its files elsewhere:
    in its other volumes, or else in a mount. With no mount that could have them, they are in the usual place.
    """
    if not (title := kept_server(replace(spec, canary=None))):  # canaries prevent a name, but not the loss
        return []
    directory, anonymous = server_directory(title, spec, declared), anonymous_targets(spec, declared)
    mount = mount_at(spec, directory) if directory else None
    around = [each for each in anonymous if PurePosixPath(directory).is_relative_to(each)]
    if around or mount is not None:
        inner = max(around, key=len, default="")
        return [inner] if inner and (mount is None or len(inner) >= len(mounted_at(mount.target))) else []
    mounts = [each for each in spec.task.container.mounts if may_hold_data(each)]
    if any(not any(PurePosixPath(each.target).is_relative_to(e) for e in _WITHOUT_DATA) for each in mounts):
        return []
    others = [each for each in anonymous if not each.startswith("/docker-entrypoint")]
    return others or ([usual_volume(directory)] if directory else [])


def major_version(image: str) -> int:
    """Read the version of PostgreSQL from a tag such as `18.1-alpine`, or an extension's `2.23-pg18`; else 0."""
    name, _, tag = image.partition("@")[0].rpartition("/")[2].partition(":")
    found = re.search(r"\bpg(\d\d?)\b" if name in ("pgvector", "timescaledb") else r"^(\d\d?)(?!\d)", tag)
    return int(found[1]) if found else 0
