"""Docker's patterns: the wildcards of sources, which are Go's, and the rules of `.dockerignore`, which add `**`. Pure."""

import posixpath
import re
from collections.abc import Iterator, Sequence

from covey.errors import InvalidArgument

_PIECE = re.compile(r"\*\*/?|\[(?:\\.|[^\]\\])+\]|\\.|.", re.DOTALL)


class IgnoreRules:
    """A `.dockerignore`, or single patterns. The last one that matches a path, or a folder above it, decides."""

    def __init__(self, patterns: str | Sequence[str] = "", source: str = ".dockerignore") -> None:
        self._rules = list[tuple[re.Pattern[str], bool]]()
        self._exceptions = list[str]()  # of each, what comes before its first wildcard
        self._exact = list[tuple[re.Pattern[str], bool]]()
        self._deciding = {"": frozenset[int]()}  # by folder
        if isinstance(patterns, str):
            patterns = [each for each in patterns.splitlines() if each[:1] != "#"]
        for line in patterns:
            if not (pattern := line.strip().removeprefix("!").strip()):
                continue
            pattern, ignores = posixpath.normpath(pattern).lstrip("/"), not line.strip().startswith("!")
            self._rules.append((_compiled(pattern, "(/.*)?", f"{line!r} in {source}"), ignores))
            self._exact.append((_compiled(pattern, "", source), ignores))
            if not ignores:
                self._exceptions.append(re.split(r"[*?[\\]", pattern)[0])

    def ignores(self, path: str) -> bool:
        """Return whether a path, relative to the context, is left out."""
        return next((ignores for rule, ignores in reversed(self._rules) if rule.fullmatch(path)), False)

    def differs_in_buildkit(self, path: str) -> bool:
        """Return whether BuildKit departs from Docker's reference for a path.

        A pattern that matches a folder counts for the files in it only if it has changed the result for that folder.
        """
        if not self._exceptions:
            return False
        folder = ""
        for part in path.split("/")[:-1]:
            above, folder = self._deciding[folder], posixpath.join(folder, part)
            if folder not in self._deciding:
                self._deciding[folder] = self._applied(folder, above)[1]
        return self._applied(path, self._deciding[folder])[0] != self.ignores(path)

    def _applied(self, path: str, above: frozenset[int]) -> tuple[bool, frozenset[int]]:
        is_ignored, deciding = False, above
        for at, (rule, ignores) in enumerate(self._exact):
            if at in above or (ignores != is_ignored and rule.fullmatch(path)):
                is_ignored, deciding = ignores, deciding | {at}
        return is_ignored, deciding

    def ignores_all_in(self, folder: str) -> bool:
        """Return whether a folder need not be looked into."""
        inside = f"{folder}/"
        excepted = any(each.startswith(inside) or inside.startswith(each) for each in self._exceptions)
        return self.ignores(folder) and not excepted


def path_parts(source: str) -> list[str]:
    """Split a path. `..` cannot leave the context."""
    return [part for part in posixpath.normpath(f"/{source}").split("/") if part]


def is_within(path: str, folder: str) -> bool:
    """Return whether a path is a folder, or is in it."""
    return path_parts(path)[: len(path_parts(folder))] == path_parts(folder)


def has_wildcards(source: str) -> bool:
    """Return whether a source is a pattern, and so may match nothing."""
    return any(piece[0] in "*?[" and piece != "[" for piece in _PIECE.findall(source))


def name_pattern(part: str) -> re.Pattern[str]:
    """Return what matches the names that one part of a source means. Raises `InvalidArgument`."""
    return _compiled(re.sub(r"(\\.)|\*+", lambda each: each[1] or "*", part), "", f"{part!r} in a source")


def _compiled(pattern: str, end: str, what: str) -> re.Pattern[str]:
    try:
        return re.compile("".join(_expression(pattern)) + end, re.DOTALL)
    except re.error as error:
        raise InvalidArgument(f"{what} is not a valid pattern: {error.msg}") from error


def _expression(pattern: str) -> Iterator[str]:
    for match in _PIECE.finditer(pattern):
        piece = match[0]
        if piece.startswith("**"):
            is_suffix = match.span() == (0, 2) and not re.search(r"[*?[\\]", pattern[2:])  # as `**.pem`
            yield ".*" if is_suffix or match.end() == len(pattern) else "(.*/)?"
        elif piece.startswith("["):  # only `^` negates; `!` is a character like any other
            yield "[" + re.sub(r"\\.|[\[&|~]", lambda each: re.escape(each[0][-1]), piece[1:])
        else:
            yield {"*": "[^/]*", "?": "[^/]"}.get(piece, re.escape(piece[-1]))
