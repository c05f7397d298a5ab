"""What a change would do to data, as `manager.data_check` reports it, and the code that accepts it."""

import hashlib
import re
from collections.abc import Iterable
from enum import StrEnum
from typing import Final, NamedTuple

ACCEPT_RISK_LABEL: Final = "covey.accept-risk"
"""On a service: accepts the risks that have this code."""
ACCEPT_RISK_HEADER: Final = "Covey-Accept-Risk"
"""The same for a request of Docker's API."""

_CODE_CHARS = 10


class RiskKind(StrEnum):
    """The rules of the check."""

    OTHER_FILES = "other-files"
    """A path with a written volume or folder gets another source or subpath, or none, or a new volume hides a part."""
    OTHER_DIRECTORY = "other-directory"
    """A database on written files gets another data directory."""
    OTHER_MAJOR = "other-major"
    """PostgreSQL on written files gets another major version, as far as the tags of its images show."""
    EARLIER_IMAGE = "earlier-image"
    """A rollback gives the written files of a database to an earlier image."""
    ANONYMOUS_DATA = "anonymous-data"
    """A change or drain replaces a database's task whose volume has no name, or a deploy renames such a service."""
    OFF_HOME = "off-home"
    """New constraints or mounts keep a service off the home of a written volume that it gets."""
    OTHER_SCOPE = "other-scope"
    """A service with a written volume becomes global, or stops being global."""
    CANNOT_SHARE = "cannot-share"
    """More replicas write to one local name in a database, a split service, or a service with a spreading rule."""
    SECOND_SERVER = "second-server"
    """A second database server gets the same files on a file server."""
    BEGINS_EMPTY = "begins-empty"
    """A name without a written volume is newly mounted, although a copy has data that nobody removed."""
    NODE_REMOVED = "node-removed"
    """A removed node has a written volume that a service is bound to, or the best copy of a lost one."""
    FOLDER_LEFT = "folder-left"
    """A move, switch or recovery takes a task away from its written folder."""


class Risk(NamedTuple):
    """One result of the check. `text` says what will happen, and the remedy.

    `path` is in the container. `source` tells this risk from others at that path, and has nothing that changes between
    a refusal and the repeated request. Accepting the risk ends the bindings of folders that it `leaves`, by their ids.
    """

    kind: RiskKind
    service: str
    path: str
    source: str
    text: str
    leaves: tuple[str, ...] = ()

    @property
    def key(self) -> str:
        """What identifies it."""
        return "\0".join((self.kind, self.service, self.path, self.source))


def risk_code(keys: Iterable[str]) -> str:
    """Return the code that accepts exactly the risks with these keys. Its letter keeps YAML from seeing a number."""
    return "r" + hashlib.sha256("\n".join(sorted(set(keys))).encode()).hexdigest()[:_CODE_CHARS]


def is_risk_code(text: str) -> bool:
    """Tell whether a text has the form of a code."""
    return bool(re.fullmatch(f"r[0-9a-f]{{{_CODE_CHARS}}}", text))
