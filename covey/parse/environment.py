"""Environment variables: `NAME=VALUE`, `NAME` alone, and files with one per line."""

import re
from collections.abc import Mapping

from covey.errors import InvalidArgument

_NAME = re.compile(r"[^\s=]+")


def variable(text: str, environment: Mapping[str, str]) -> str | None:
    """Parse the value of `--env`. `NAME` alone gets its value from `environment`; the result is None if it is not set."""
    name, equals, _ = text.partition("=")
    if not _NAME.fullmatch(name) or "\0" in text:
        raise InvalidArgument(f"{text!r} is not NAME=VALUE: the name is empty or has spaces")
    if equals:
        return text
    return f"{name}={environment[name]}" if name in environment else None


def env_file(content: str, name: str, environment: Mapping[str, str]) -> list[str]:
    """Parse a file with one variable per line. Empty lines and lines that begin with # are skipped."""
    found = []
    for number, line in enumerate(content.split("\n"), 1):
        stripped = line.lstrip()
        if not stripped or stripped.startswith("#"):
            continue
        try:
            read = variable(stripped, environment)
        except InvalidArgument:
            remedy = (
                "leave out export" if stripped.startswith("export ") else "the name is empty or has spaces"
            )
            # The value can be a password.
            shown = stripped.partition("=")[0] + ("=..." if "=" in stripped else "")
            raise InvalidArgument(f"{name}, line {number}: {shown!r} is not NAME=VALUE: {remedy}") from None
        if read is not None:
            found.append(read)
    return found
