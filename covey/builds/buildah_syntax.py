"""Names the syntax of today's Dockerfiles that an older buildah lacks. Its own errors blame the Dockerfile.

`_SYNTAX` has most of it. These fail too, each with an error that names a remedy:

* a wildcard that matches nothing in a stage or an image;
* `--exclude`, or a here-document with backslashes, in an `ONBUILD` step or with an expression like `${NAME%suffix}`;
* an `ARG` with the name of an earlier `ENV`, if a value has `$`, `"`, an escape character or several lines;
* a line of `.dockerignore` that builders read differently, such as `!certs` after `certs/*.pem`;
* with 1.28: a base image without history, and `RUN` after an `ONBUILD VOLUME` of the base;
* with 1.39: `COPY --exclude=!FOLDER/FILE` from a stage or an image.
"""

import re
from collections.abc import Iterable

from .dockerfile import BuildStep

Version = tuple[int, int]

OTHER_BUILDER = "build with Docker: COVEY_BUILDER=docker"
OTHER_BUILDER_ON_MANAGER = "build elsewhere and use `docker load`"
NEWER_BUILDAH = "use the buildah of Debian 13"
GIT_SOURCE = r"\s(git@|git://|ssh://|https?://\S+\.git[#\s])"
ADDS_GIT: Version = (1, 38)
EXCLUDES: Version = (1, 38)
KEEPS_START_INTERVAL: Version = (1, 38)
KEEPS_TARGETS: Version = (1, 29)
KEEPS_VOLUMES: Version = (1, 37)
_OF_DEBIAN_13: Version = (1, 39)
_NONE: Version = (2, 0)
_EXPRESSION = r"(?!CMD|ENTRYPOINT|HEALTHCHECK).*(?<!\\)\$\{\w+"  # those three leave it to the shell

_SYNTAX: tuple[tuple[str, str, Version, str], ...] = (
    ("a here-document", r".*\n", (1, 34), "put the text into a file"),
    ("RUN --network", r"RUN .*--network=", (1, 31), "give --network to the whole build"),
    ("RUN --security", r"RUN .*--security=", _NONE, "leave it out"),
    (
        "a secret with env=",
        r"RUN .*--mount=(?=\S*type=secret)\S*\benv=",
        (1, 44),
        "write NAME=$(cat /run/secrets/ID) in the command",
    ),
    ("--parents for this source", r"COPY .*--parents", (1, 40), "write a COPY for each folder"),
    (
        "--exclude for this source",
        r"(COPY|ADD) .*--exclude=",
        EXCLUDES,
        "remove the files in an earlier stage",
    ),
    ("--chmod with letters", r"(COPY|ADD) .*--chmod=[ugoa+=-]", (1, 44), "write a number such as 755"),
    ("ADD --checksum", r"ADD .*--checksum=", (1, 33), "run sha256sum -c"),
    ("ADD --keep-git-dir", r"ADD .*--keep-git-dir", _NONE, "run git clone"),
    ("ADD --unpack", r"(COPY|ADD) .*--unpack", _NONE, "run tar to unpack, and use COPY not to"),
    ("ADD of a Git repository", rf"ADD.*{GIT_SOURCE}", ADDS_GIT, "run git clone"),
    ("--start-interval in ONBUILD", r"HEALTHCHECK .*--start-interval", KEEPS_START_INTERVAL, "leave it out"),
    ("${NAME%pattern}, # and /", _EXPRESSION + "[#%/]", _OF_DEBIAN_13, "pass the result as a build argument"),
    ("${NAME-word} without a colon", _EXPRESSION + "[-+?]", _NONE, "write :-, :+ or :?"),
    ("${NAME:?message}", _EXPRESSION + r":\?", _OF_DEBIAN_13, "check the value in a RUN step"),
)
"""Its name, how a step with it begins, from which version on it is not blamed, and a remedy. It refuses no build."""


def lacking(steps: Iterable[BuildStep], version: Version) -> list[str]:
    """Return what this version of buildah lacks of these steps, each with its first line and a remedy."""
    found = dict[str, str]()
    for step in steps:
        text = " ".join((step.instruction, *step.flags, "" if step.instruction == "RUN" else step.rest))
        for name, pattern, since, instead in _SYNTAX:
            if version < since and re.match(pattern, text + ("\n" if step.body else "")):
                newer = f", or {NEWER_BUILDAH}" if since <= _OF_DEBIAN_13 else ""
                found.setdefault(name, f"{name} (line {step.line}: {instead}{newer})")
    return list(found.values())
