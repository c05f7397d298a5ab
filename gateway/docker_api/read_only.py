"""What a socket that only reads allows, and what its answers and those for viewers leave out. Pure.

It goes by a list, so whatever is added to the API is refused until somebody lists it. Not on it are the files and
processes of containers, which have secrets in them, the join tokens, and what has this host connect to a registry.
"""

import re
from typing import Any

import msgspec

from covey.errors import PermissionDenied
from covey.wire.authorization import is_for_viewers
from covey.wire.viewer_responses import hide_mount_options

_NAMES_OF_SECRETS = re.compile("/secrets(/[^/]+)?")


def check_read_only(method: str, path: str) -> None:
    """Raise `PermissionDenied` unless the request reads what viewers may read, or the names and labels of secrets."""
    if method not in ("GET", "HEAD") or not (is_for_viewers(path) or _NAMES_OF_SECRETS.fullmatch(path)):
        raise PermissionDenied(
            "this socket is read-only, and does not expose containers' files, processes or join tokens; to "
            f"allow {method} {path}, bind /var/run/docker.sock instead of /var/run/docker-read-only.sock"
        )


def json_for_viewer(body: bytes) -> bytes:
    """Return an answer as a viewer may see it."""
    if b'"device"' not in body:  # every volume with options has this one
        return body
    answer = msgspec.json.decode(body)
    _hide(answer)
    return msgspec.json.encode(answer) + b"\n"


def _hide(value: Any, name: str = "") -> None:
    """Hide the options of volumes, and of the `DriverConfig` of mounts."""
    match value:
        case {"device": _} if name == "Options":
            hide_mount_options(value)
        case dict():
            for key, item in value.items():
                _hide(item, key)
        case list():
            for item in value:
                _hide(item)
        case _:
            pass
