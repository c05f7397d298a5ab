"""Names the syntax of today's Dockerfiles that an older buildah lacks. Its own errors blame the Dockerfile."""

import re
from collections.abc import Iterable

from .dockerfile import BuildStep

Version = tuple[int, int]

REMEDIES = "install a newer buildah, or build with Docker: COVEY_BUILDER=docker"
REMEDIES_ON_MANAGER = "install a newer buildah on the manager, or build elsewhere and use `docker load`"
GIT_SOURCE = r"\s(git@|git://|ssh://|https?://\S+\.git[#\s])"
ADDS_GIT: Version = (1, 38)

_SYNTAX: tuple[tuple[str, str, Version], ...] = (
    ("a here-document", r".*\n", (1, 34)),
    ("RUN --network", r"RUN .*--network=", (1, 31)),
    ("RUN --security", r"RUN .*--security=", (2, 0)),
    ("a secret with env=", r"RUN .*--mount=(?=\S*type=secret)\S*\benv=", (1, 44)),
    ("--parents", r"COPY .*--parents", (1, 40)),
    ("--exclude", r"(COPY|ADD) .*--exclude=", (1, 38)),
    ("--chmod with letters", r"(COPY|ADD) .*--chmod=[ugoa+=-]", (1, 44)),
    ("ADD --checksum", r"ADD .*--checksum=", (1, 33)),
    ("ADD --keep-git-dir", r"ADD .*--keep-git-dir", (2, 0)),
    ("ADD --unpack", r"ADD .*--unpack", (2, 0)),
    ("ADD of a Git repository", rf"ADD.*{GIT_SOURCE}", ADDS_GIT),
    ("HEALTHCHECK --start-interval", r"HEALTHCHECK .*--start-interval", (1, 38)),
)
"""What it is called, how a step with it begins, and from which version on it is not blamed. It refuses no build."""


def lacking(steps: Iterable[BuildStep], version: Version) -> list[str]:
    """Return what this version of buildah lacks of these steps, each with its first line."""
    found = dict[str, int]()
    for step in steps:
        text = " ".join((step.instruction, *step.flags, "" if step.instruction == "RUN" else step.rest))
        for name, pattern, since in _SYNTAX:
            if version < since and re.match(pattern, text + ("\n" if step.body else "")):
                found.setdefault(name, step.line)
    return [f"{name} (line {line})" for name, line in found.items()]
