"""`--passphrase-file`, for the commands that write or read encrypted files."""

from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

import click

from covey.errors import InvalidArgument
from covey.io.text_files import read_text

from .options import ParsedType

F = TypeVar("F", bound=Callable[..., Any])


def _read_passphrase(path: str) -> str:
    """Return the content of a file without its last line end, which editors add."""
    passphrase = read_text(Path(path)).removesuffix("\n")
    if not passphrase:
        raise InvalidArgument(f"{path} is empty; write a passphrase into it")
    return passphrase


def passphrase_option(help_text: str) -> Callable[[F], F]:
    """Return the option. The command gets the content of the file as `passphrase`."""
    read = ParsedType("file", _read_passphrase)
    return click.option("--passphrase-file", "passphrase", type=read, help=help_text)
