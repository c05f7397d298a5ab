"""What a socket that only reads allows. Pure.

It goes by a list, so whatever is added to the API is refused until somebody lists it. Not on it are the files and
processes of containers, which have secrets in them, the join tokens, and what has this host connect to a registry.
"""

import re

from covey.errors import PermissionDenied
from covey.wire.authorization import is_for_viewers

_NAMES_OF_SECRETS = re.compile("/secrets(/[^/]+)?")


def check_read_only(method: str, path: str) -> None:
    """Raise `PermissionDenied` unless the request reads what viewers may read, or the names and labels of secrets."""
    if method not in ("GET", "HEAD") or not (is_for_viewers(path) or _NAMES_OF_SECRETS.fullmatch(path)):
        raise PermissionDenied(
            f"this socket only reads, and gives no files of containers, processes or join tokens away; to allow "
            f"{method} {path}, bind /var/run/docker.sock instead of /var/run/docker-read-only.sock"
        )
