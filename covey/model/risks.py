"""What a change would do to data, as `manager.data_check` reports it."""

from enum import Enum, auto
from typing import NamedTuple

from .objects import Storage


class RiskKind(Enum):
    """The first three are about a path at which a slot has data, and the others about replicas and servers."""

    OTHER_FILES = auto()
    OLDER_FILES = auto()
    NO_FILES = auto()
    SECOND_COPY = auto()
    """A database gets a separate copy on another node."""
    SHARED_FILES = auto()
    """Two servers get the same files on a file server."""
    SPLIT_VOLUME = auto()
    """Another replica gets a separate copy of a volume that the service has written."""
    LEFT_COPY = auto()
    """Scaling down leaves such a copy without a slot."""


class Risk(NamedTuple):
    """One result of the check. `text` says what will happen, and the remedy.

    `path` is in the container. `slots` is empty if the risk is of the whole service. `left` is what the service no
    longer mounts at the path, if that is the cause.
    """

    kind: RiskKind
    service: str
    slots: tuple[int, ...]
    path: str
    text: str
    left: Storage | None = None
