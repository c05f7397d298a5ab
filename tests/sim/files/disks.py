"""The files on the hosts and on the file server, whatever managers and agents believe.

Each container that may write adds a row to its files when it starts. Files are the same as earlier ones if they have
all of their rows. The first row is their identity, so files that have it and lack later rows are older.
"""

from collections import defaultdict
from typing import NamedTuple

from covey.model.specs import Mount
from covey.model.states import MountKind
from covey.model.volumes import FOLDERS_LABEL
from tests.sim.containers import RunningContainer
from tests.sim.files.stack import ON_SERVER, is_server

FILE_SERVER = "the file server"

Rows = frozenset[int]


class Place(NamedTuple):
    """Where files are: a volume or a folder of a host. A host keeps its name and its disk when it joins again."""

    host: str
    source: str

    def __str__(self) -> str:
        return f"{self.source} on {self.host}"


class Mounted(NamedTuple):
    """The files that a container has at a path. It `is_tied` to their host, unless they are in a plain bind mount."""

    place: Place
    rows: Rows
    writes: bool
    is_tied: bool

    @property
    def is_data(self) -> bool:
        return bool(self.rows) and (self.writes or not self.place.source.startswith("/"))


class Disks:
    """The rows at each place."""

    def __init__(self) -> None:
        self.rows: dict[Place, Rows] = defaultdict(frozenset)
        self.databases: set[Place] = set()  # where the files are those of PostgreSQL
        self.moved_away: set[Place] = set()  # until somebody writes there again
        self._written = 0

    def mounted(self, container: RunningContainer, host: str) -> dict[str, Mounted]:
        """Return what a container has at each path."""
        spec = container.revision.spec
        folders = () if spec.canary else spec.labels.get(FOLDERS_LABEL, "").split(":")

        def at(mount: Mount) -> Mounted:
            source = mount.source.replace("{{.Task.Slot}}", str(container.task.slot or container.node))
            place = Place(FILE_SERVER if source.startswith(ON_SERVER) else host, source)
            is_tied = mount.kind is MountKind.VOLUME or (mount.target in folders and not mount.read_only)
            return Mounted(place, self.rows[place], not mount.read_only, is_tied)

        return {mount.target: at(mount) for mount in spec.task.container.mounts}

    def served(self, container: RunningContainer, host: str) -> Place | None:
        """Return the files on which a container runs a database server."""
        written = (each.place for each in self.mounted(container, host).values() if each.writes)
        return next(written, None) if is_server(container.revision.spec) else None

    def add_row(self, place: Place) -> None:
        self._written += 1
        self.moved_away.discard(place)
        self.rows[place] |= {self._written}

    def copy(self, rows: Rows, source: Place, target: Place) -> None:
        """Replace files, as a move or a restore does. From now on they are newer than what they were copied from."""
        self.rows[target] = rows
        self.add_row(target)
        (self.databases.add if source in self.databases else self.databases.discard)(target)

    def elsewhere(self, place: Place) -> list[Place]:
        """List the other hosts' files of the same name."""
        return [p for p, rows in self.rows.items() if rows and p.source == place.source and p != place]

    def destroy(self, host: str) -> None:
        for place in [each for each in self.rows if each.host == host]:
            del self.rows[place]


def difference(before: Rows, now: Rows) -> str:
    """Say how files differ from earlier ones: "no", "older" or "other"; empty if they are the same."""
    if before <= now:
        return ""
    return "no" if not now else "older" if min(now) == min(before) else "other"
