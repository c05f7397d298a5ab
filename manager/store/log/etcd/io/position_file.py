"""`STATE/manager/position.msgpack`: how far this manager had read the log in etcd, a second ago at most."""

from pathlib import Path

import msgspec

from covey.errors import Corrupt
from covey.io import files

from .. import layout
from ..history import LogPosition


def save_position(state: Path, position: LogPosition) -> None:
    """Write the file durably."""
    files.write_atomic(_path(state), layout.encode(position))


def load_position(state: Path) -> LogPosition:
    """Read the file. Without one, as after an upgrade, nothing is known to have been read."""
    try:
        return msgspec.msgpack.decode(_path(state).read_bytes(), type=LogPosition)
    except FileNotFoundError:
        return LogPosition()
    except msgspec.DecodeError as error:
        raise Corrupt(f"{_path(state)} is damaged ({error}); remove it") from error


def _path(state: Path) -> Path:
    return state / "manager" / "position.msgpack"
