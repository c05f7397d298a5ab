"""Parses what a build is told, on the command line or in a stack file."""

import re

from covey.errors import InvalidArgument
from covey.model.images import reference

_PLATFORM = re.compile(r"linux/[a-z0-9_]+(/[a-z0-9.]+)?")


def is_remote(context: str) -> bool:
    """Return whether a build context is an address, which the builder fetches, and not a path."""
    return "://" in context or context.startswith("git@")


def tag(text: str) -> str:
    """Parse the name that an image gets: `web` is `web:latest`."""
    image = reference.parse(text)
    if image.digest:
        raise InvalidArgument(f"image {text!r}: the digest is determined by the build; leave it out")
    return image.familiar


def familiar_name(text: str) -> str:
    """Return the name by which an image of a Dockerfile is compared with those that are built; empty if it is none."""
    try:
        return tag(text.removeprefix("docker-image://"))
    except InvalidArgument:
        return ""


def platform(text: str) -> str:
    """Check the platform of a build."""
    if not _PLATFORM.fullmatch(text):
        raise InvalidArgument(f"{text!r} is not a single Linux platform; write it like linux/arm64")
    return text
