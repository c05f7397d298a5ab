"""This machine's CPU architecture, as OCI images call it."""

import platform

from covey.model.placement import constraint


def architecture() -> str:
    """This machine's architecture, as OCI writes it: `amd64`, `arm64`, `arm`, or what the kernel calls it."""
    return constraint.architecture(platform.machine())
