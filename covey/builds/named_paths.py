"""Says which files of its context a build needs, so that a client sends only those. Pure.

The Dockerfile does not show what its base images add: ONBUILD steps and variables. So a build that
got only these paths must be told (`Build.named_paths`). It raises `IncompleteContext` if it needs any other.
"""

import posixpath
import re
from collections.abc import Collection, Mapping
from contextlib import suppress

from covey.errors import InvalidArgument

from .dockerfile import BuildStep, Dockerfile, declared, doubt, expand, is_address, mount_options, parse
from .patterns import has_wildcards

_UNKNOWN = "$?"
_MISREAD_BY_CLIENTS = re.compile(r"[$\\]|^[!\s]|\s$|^$")  # or the whole context, or not worked out


def named_paths(
    text: str, arguments: Mapping[str, str], target: str = "", contexts: Collection[str] = ()
) -> tuple[str, ...] | None:
    """Return the patterns of the main context that the target's steps name; None for all of it, or if it is not certain.

    Patterns are relative and have Go's wildcards. A match stands for all that is in it, and for what links on its way
    point at, as with BuildKit's `followpaths`. An empty tuple means no file. `contexts` are the names of the others.
    """
    with suppress(InvalidArgument):  # the build says what is wrong
        dockerfile = parse(text)
        reading = _SourceReader(dockerfile, arguments, contexts)
        reading.stage(dockerfile.target(target))
        paths = sorted({posixpath.normpath(f"/{each}").lstrip("/") for each in reading.sources})
        if reading.is_certain and not any(map(_MISREAD_BY_CLIENTS.search, paths)):
            return tuple(paths)
    return None


class _SourceReader:
    """Collects the sources of a stage, and of those that it needs."""

    def __init__(self, dockerfile: Dockerfile, given: Mapping[str, str], contexts: Collection[str]) -> None:
        self._file, self._given, self._contexts = dockerfile, given, contexts
        # Builders set some arguments themselves, and base images set variables: a name that no step sets is unknown.
        steps = (*dockerfile.head, *(s for each in dockerfile.stages for s in (each.start, *each.steps)))
        self._unknown = dict.fromkeys(re.findall(r"\$\{?(\w+)", "\n".join(map(str, steps))), _UNKNOWN)
        own = {name: _UNKNOWN for name in self._unknown if name.startswith(("TARGET", "BUILD"))}
        self._globals = own | dockerfile.global_arguments(own | dict(given))
        self._values = dict[int, dict[str, str]]()
        self.sources, self.is_certain = list[str](), True

    def stage(self, index: int) -> dict[str, str]:
        """Read a stage, and return the variables at its end."""
        if index not in self._values:
            stage = self._file.stages[index]
            values = dict(self._earlier(expand("".join(stage.start.words()[:1]), self._globals), index))
            for step in stage.steps:
                self._step(step, values, index)
            self._values[index] = values
        return self._values[index]

    def _earlier(self, name: str, before: int) -> Mapping[str, str]:
        """Read the stage that a name means, if it means one, and return its variables."""
        if "$" in name:
            for each in range(before):
                self.stage(each)
        index = self._file.stage_called(name, before, self._contexts)
        return self._unknown if index is None else self.stage(index)

    def _step(self, step: BuildStep, values: dict[str, str], index: int) -> None:
        def value(word: str) -> str:
            return expand(word, values) + doubt(word, self._file.escape)

        reads = list[tuple[str, str]]()
        if step.instruction == "ARG":
            outer = {name: self._globals[name] for name in step.words() if name in self._globals}
            values |= declared(step, {**outer, **self._given}, values, self._file.escape)
        elif step.instruction == "ENV":
            values |= declared(step, {}, values, self._file.escape)
        elif step.instruction == "ONBUILD":
            self.is_certain = False
        elif step.instruction in ("COPY", "ADD"):
            sources = map(value, step.sources())
            reads += ((value(step.flag("from")), each) for each in sources if not is_address(each))
        elif step.instruction == "RUN":
            for options in (mount_options(value(each)) for each in step.flag_values("mount")):
                self.is_certain &= "$" not in "".join((*options, options["type"]))
                if options["type"].lower() == "bind" or options.get("from"):
                    self.is_certain &= not has_wildcards(options.get("source", ""))  # a mount has none
                    reads.append((options.get("from", ""), options.get("source", "")))
        for name, source in reads:
            if name:
                self._earlier(name, index)
            else:
                self.is_certain &= "$" not in source  # before `..` can remove it
                self.sources.append(source)
