"""Where the files of a container are. They are the set of the numbers of their writes."""

from typing import NamedTuple

FILE_SERVER = "the file server"

Rows = frozenset[int]


class Place(NamedTuple):
    """A volume or a folder of a host. A host keeps its name and its disk when it joins again."""

    host: str
    source: str

    def __str__(self) -> str:
        return f"{self.source} on {self.host}"

    @property
    def is_folder(self) -> bool:
        return self.source.startswith("/")

    @property
    def is_on_server(self) -> bool:
        return self.host == FILE_SERVER


class Mounted(NamedTuple):
    """The files that a container has at a path."""

    place: Place
    rows: Rows
    writes: bool
