"""Takes the mount options of volumes out of the JSON that viewers get, as managers do with their responses. Pure."""

from typing import Any

import msgspec

from covey.wire.viewer_responses import hide_mount_options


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
