"""A request that changes the cluster, and its answer."""

import re
from collections.abc import Awaitable, Callable, Mapping
from typing import TypeVar

from msgspec import Struct

from covey.client.cluster import ClusterClient
from covey.docker_json.parse import decode
from covey.errors import InvalidArgument

from ..docker_request import DockerRequest

T = TypeVar("T")


class DockerAnswer(Struct, frozen=True):
    """What Docker's API answers: a status code, and the body if there is one."""

    status: int = 200
    body: object = None


class ChangeRequest(Struct, frozen=True):
    """A request, the state that it found (`read`), and the manager that is asked for the change.

    `read_again` returns the state with all changes that were acknowledged until then.
    """

    read: DockerRequest
    read_again: Callable[[], Awaitable[DockerRequest]]
    cluster: ClusterClient
    body: bytes = b""
    headers: Mapping[str, str] = {}

    def decode(self, kind: type[T]) -> T:
        """Return the body as a struct of `covey.docker_json`. Raises `InvalidArgument`."""
        return decode(self.body, kind)

    def version(self, noun: str) -> int:
        """Return the version of the object that an update was made from. Raises `InvalidArgument` without one."""
        text = self.read.query.get("version", "")
        if not re.fullmatch(r"[0-9]{1,18}", text):
            raise InvalidArgument(f"invalid {noun} version {text!r}")
        return int(text)


Handler = Callable[[ChangeRequest, str], Awaitable[DockerAnswer]]
"""Serves a request. Its second argument is the object that the path names, or nothing."""

Routes = tuple[tuple[str, str, Handler], ...]
"""The method, the pattern of the path, and the function."""
