"""Says whether a service or task is a database server, and on which files. Managers, agents and commands all ask here.

A declaration, or a server program on that database's files, is certain, and may make other tasks wait. An image's name,
a path, or files alone are a guess, which may only change an order or cause a warning; otherwise backup tools would hold
up their server. Refusing start-first with any volume would fail files that work, such as those with uploads. A lock on
the directory would need a process that holds it across restarts of the agent.

The evidence is certain if `--backup-database` names a server, if the volumes are `exclusive`, or if the node finds a
database's files and the task runs its server program. An official image's name, a mount at or below a usual data
directory, or the files alone are a guess. Only certain evidence makes a task wait for another slot or service, also on
a file server. A guess changes the order of an update, the placement of replicas, and what commands warn of.

The node looks up to three directories below each mount point and data directory. A folder that root may not read, as on
NFS with `root_squash`, counts only together with the image's name or the path.
"""

import re
from collections.abc import Iterable, Sequence
from enum import IntEnum
from pathlib import PurePosixPath
from typing import NamedTuple

from covey.backups.databases import DATABASES
from covey.model.objects import Task, TaskStatus
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import MountKind
from covey.model.volume_sharing import EXCLUSIVE
from covey.model.volumes import member_mounts, writable_volumes

from .server_programs import data_directory, database_of_image, database_of_program

OWN_VOLUMES = (
    "run one replica, or put {{.Task.Slot}} in the volume's name and copy the data to the new volumes"
)
"""The remedy for several replicas of a database with one volume name."""

UNNAMED = "a database"
"""The title of a server that only `--volume-sharing exclusive` declares."""

_DATA_PATHS = {
    "PostgreSQL": re.compile(r"/var/lib/postgresql(/.*)?"),
    "MySQL": re.compile(r"/var/lib/mysql(/.*)?"),
}


class Evidence(IntEnum):
    """Why something counts as a database server, from the weakest reason to the strongest."""

    FILES = 1
    """Its mounts hold a database's files. A backup tool has those too, and they may be an upload."""
    PATH = 2
    """It has a mount where an official image keeps its data."""
    NAME = 3
    """Its image is called like an official one."""
    PROGRAM = 4
    """Its node has found a database's files, and that database's server program."""
    DECLARATION = 5
    """`--backup-database` names a server, or it has `--volume-sharing exclusive`."""


class DatabaseServer(NamedTuple):
    """A database server. `mounts` are the writable volumes and bind mounts that hold its files; there may be none."""

    title: str
    mounts: tuple[Mount, ...]
    evidence: Evidence

    @property
    def is_certain(self) -> bool:
        """Whether tasks may be made to wait for it. A guess may only change an order, or cause a warning."""
        return self.evidence >= Evidence.PROGRAM


def database_server(spec: ServiceSpec, tasks: Iterable[Task] = ()) -> DatabaseServer | None:
    """Weigh a spec, and what nodes have found in its `tasks`. An application with SQLite is no server."""
    container, mounts, reports = spec.task.container, writable_mounts(spec), newest_reports(tasks)
    found = [each for each in reports if each.database]
    served = [each for each in found if each.inspection and each.inspection.runs_server]
    kind = DATABASES.get(spec.backup_database)
    at_path = {title: [m for m in mounts if path.fullmatch(m.target)] for title, path in _DATA_PATHS.items()}
    titles = {
        Evidence.DECLARATION: kind.title if kind is not None and not kind.takes_path else "",
        Evidence.PROGRAM: served and served[0].database,
        Evidence.NAME: database_of_image(container.image),
        Evidence.PATH: next((title for title, held in at_path.items() if held), ""),
        Evidence.FILES: found and found[0].database,
    }
    evidence, title = next(((why, title) for why, title in titles.items() if title), (None, UNNAMED))
    if is_exclusive := spec.task.placement.volume_sharing == EXCLUSIVE:
        evidence = Evidence.DECLARATION
    if evidence is None:
        return None
    directory = data_directory(title, (*container.command, *container.args), container.env)
    usual = _mounts_of(directory, mounts) or [m for held in at_path.values() for m in held]
    targets = {target for each in found if each.inspection for target in each.inspection.database_targets}
    seen = [each for each in mounts if each.target in targets]
    held = [each for each in usual if each in seen] or seen or usual
    if is_exclusive or not (held or (evidence is Evidence.NAME and _found_nothing(reports))):
        held = list(member_mounts(spec)) or mounts
    return DatabaseServer(title, tuple(held), evidence)


def dump_kind(spec: ServiceSpec, title: str) -> str:
    """Return the `--backup-database` that Covey may choose for a server; empty if there is none.

    The dump of a standalone MongoDB would lock writes for much longer than a copy of its files does.
    """
    words = (*spec.task.container.command, *spec.task.container.args)
    kind = next((name for name, each in DATABASES.items() if each.title == title and not each.takes_path), "")
    return "" if kind == "mongodb" and not any("--replSet" in each for each in words) else kind


def is_tool(spec: ServiceSpec, tasks: Sequence[Task] = ()) -> bool:
    """Tell whether a service at most works with a database's files: its node, or else its command, shows no server."""
    if (server := database_server(spec, tasks)) is None or server.is_certain:
        return server is None
    if any(each.database and each.inspection for each in newest_reports(tasks)):
        return True
    words = " ".join((*spec.task.container.command, *spec.task.container.args)).split()
    has_own_command = bool(words) and not words[0].startswith("-")
    return has_own_command and not any(database_of_program(word.rpartition("/")[2]) for word in words)


def writable_mounts(spec: ServiceSpec) -> list[Mount]:
    """Return the volumes and bind mounts in which a task can write files that other tasks see."""
    volumes, mounts = writable_volumes(spec), spec.task.container.mounts
    return [
        each for each in mounts if each in volumes or (each.kind is MountKind.BIND and not each.read_only)
    ]


def newest_reports(tasks: Iterable[Task]) -> list[TaskStatus]:
    """Return for each slot the status of the newest task whose node has searched its mounts."""
    inspected = (task for task in tasks if task.status.database is not None)
    in_order = sorted(inspected, key=lambda task: task.meta.created_at_ns)
    return list({(task.slot or task.node_id): task.status for task in in_order}.values())


def _mounts_of(directory: str, mounts: Sequence[Mount]) -> list[Mount]:
    """Select the mounts that contain a directory, or lie in it."""
    path = PurePosixPath(directory)
    related = (m for m in mounts if path.is_relative_to(m.target) or path in PurePosixPath(m.target).parents)
    return list(related) if directory else []


def _found_nothing(reports: Sequence[TaskStatus]) -> bool:
    """Tell whether nodes could read all mounts, and saw no database. Earlier releases skip what they cannot read."""
    return bool(reports) and all(
        each.inspection is not None and not (each.database or each.inspection.unreadable_targets)
        for each in reports
    )
