"""A file with the data of the secret that names the destination of backups."""

from dataclasses import dataclass, field
from pathlib import Path

from covey.backups.destination import Repository, read_destination
from covey.errors import InvalidArgument

from .options import ParsedType

_BYTES_MAX = 1 << 20  # more than a secret can have


@dataclass(frozen=True, slots=True)
class DestinationFile:
    """The bytes of such a file, and what they say."""

    data: bytes = field(repr=False)
    repository: Repository


def _read(path: str) -> DestinationFile:
    try:
        with Path(path).open("rb") as file:
            data = file.read(_BYTES_MAX)
        return DestinationFile(data, read_destination(data))
    except OSError as error:
        raise InvalidArgument(f"cannot read {path} ({error.strerror}); give the file of the secret") from None
    except InvalidArgument as error:
        raise InvalidArgument(f"{path} is not a valid backup destination: {error}") from None


DESTINATION_FILE = ParsedType("file", _read)
