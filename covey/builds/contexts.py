"""Copies what a build reads of a folder, without what `.dockerignore` names. Docker's builder gets such a copy too."""

import hashlib
import os
import posixpath
import re
import shutil
import stat
from collections.abc import Iterator, Sequence
from fnmatch import fnmatchcase
from pathlib import Path

from covey.errors import FailedPrecondition, InvalidArgument

_MAX_LINKS = 40  # in one path, as in Linux
_PATTERN_PIECE = re.compile(r"\*\*/?|\[(?:\\.|[^\]\\])+\]|\\.|.")


class IncompleteContext(FailedPrecondition):
    """A build needs more than the paths that its Dockerfile names. It can be repeated with the whole context."""


class IgnoreRules:
    """The patterns of a `.dockerignore`. The last one that matches a path, or a folder above it, decides."""

    def __init__(self, text: str = "", source: str = ".dockerignore") -> None:
        self._rules = list[tuple[re.Pattern[str], bool]]()
        self._exceptions = list[str]()  # of each, what comes before its first wildcard
        for line in text.removeprefix("\ufeff").splitlines():
            if line.startswith("#") or not (pattern := line.strip().removeprefix("!").strip()):
                continue
            pattern, ignores = posixpath.normpath(pattern).lstrip("/"), not line.strip().startswith("!")
            try:
                expression = re.compile("".join(_expression(pattern)) + "(/.*)?", re.DOTALL)
            except re.error as error:
                raise InvalidArgument(f"{line!r} in {source} is not a valid pattern: {error.msg}") from error
            self._rules.append((expression, ignores))
            if not ignores:
                self._exceptions.append(re.split(r"[*?[\\]", pattern)[0])

    def ignores(self, path: str) -> bool:
        """Return whether a path, relative to the context, is left out."""
        return next((ignores for rule, ignores in reversed(self._rules) if rule.fullmatch(path)), False)

    def ignores_all_in(self, folder: str) -> bool:
        """Return whether a folder need not be looked into."""
        inside = f"{folder}/"
        excepted = any(each.startswith(inside) or inside.startswith(each) for each in self._exceptions)
        return self.ignores(folder) and not excepted


def _expression(pattern: str) -> Iterator[str]:
    for match in _PATTERN_PIECE.finditer(pattern):
        piece = match[0]
        if piece.startswith("**"):
            is_suffix = match.span() == (0, 2) and not re.search(r"[*?[\\]", pattern[2:])  # as `**.pem`
            yield ".*" if is_suffix or match.end() == len(pattern) else "(.*/)?"
        elif piece.startswith("["):
            yield "[" + piece[1:].replace("[", r"\[")
        else:
            yield {"*": "[^/]*", "?": "[^/]"}.get(piece, re.escape(piece[-1]))


def ignore_rules(context: str, dockerfile: str = "", *, only_dockers: bool = False) -> list[IgnoreRules]:
    """Read the rules of a context: those beside its Dockerfile, or else its own.

    Unless `only_dockers`, what `.containerignore` names is left out as well, as users of buildah expect.
    """
    own = Path(f"{dockerfile}.dockerignore")
    general = [Path(context, ".dockerignore"), Path(context, ".containerignore")]
    paths = [own] if dockerfile and own.is_file() else general
    paths += [Path(f"{dockerfile}.containerignore")] if dockerfile else []
    paths = paths[:1] if only_dockers else paths
    return [IgnoreRules(os.fsdecode(path.read_bytes())) for path in paths if path.is_file()]


class ContextCopy:
    """A copy of the folder `original` in `path`. It has only what was taken, so large folders cost nothing.

    With `named_paths`, the original has only those.
    """

    def __init__(
        self,
        original: str,
        rules: Sequence[IgnoreRules],
        path: Path,
        named_paths: Sequence[str] | None = None,
    ) -> None:
        self._named_paths = named_paths
        self.original, self.rules, self.path = Path(original), rules, path
        self._folders, self._files = {""}, set[str]()
        path.mkdir()
        self._own = path.parent.stat()  # with TMPDIR in the context, the copies are in it too

    def take(self, source: str) -> list[str]:
        """Copy a source of COPY or of a mount, which may have wildcards, with what links on its way point at.

        Returns the paths that it consists of. Raises `OSError` and `IncompleteContext`.
        """
        if self._named_paths is not None and "/".join(_parts(source)) not in self._named_paths:
            raise IncompleteContext(f"the build needs {source or '.'} of its context, which was not sent")
        taken = list(self._find("", _parts(source), _MAX_LINKS))
        for path in taken:
            self._copy(path)
        for folder in self._folders:  # afterwards, as they may be read-only
            shutil.copystat(self.original / folder, self.path / folder)
        return taken

    def leads_out(self, source: str) -> bool:
        """Return whether this host would follow a link from a source that was taken to a file outside the copy."""
        return not Path(os.path.realpath(self.path.joinpath(*_parts(source)))).is_relative_to(
            self.path.resolve()
        )

    def digest(self, paths: Sequence[str]) -> str:
        """Return the digest of the names, modes and contents of paths that were taken."""
        digest = hashlib.sha256()
        for name in paths:
            path = self.path / name
            mode = path.lstat().st_mode
            digest.update(b"%s\0%o\0" % (os.fsencode(name), mode))
            if stat.S_ISLNK(mode):
                digest.update(os.fsencode(path.readlink()) + b"\0")
            elif stat.S_ISREG(mode):
                with path.open("rb") as file:
                    digest.update(hashlib.file_digest(file, "sha256").digest())
        return digest.hexdigest()

    def _find(self, folder: str, parts: Sequence[str], links: int) -> Iterator[str]:
        """Yield what `parts` mean in a folder. Without any, that is all in it, and links are not followed."""
        levels = [self._find_in(folder, parts, links)]
        while levels:
            found = next(levels[-1], None)
            if found is None:
                levels.pop()
            elif isinstance(found, str):
                yield found
            else:
                levels.append(self._find_in(*found))

    def _find_in(
        self, folder: str, parts: Sequence[str], links: int
    ) -> Iterator[str | tuple[str, Sequence[str], int]]:
        """Yield the matches in one folder and, instead of recursing, the arguments for further folders."""
        for name in sorted(os.listdir(self.original / folder)):
            if parts and name != parts[0] and not fnmatchcase(name, parts[0].replace("[^", "[!")):
                continue
            path = posixpath.join(folder, name)
            status = (self.original / path).lstat()
            if stat.S_ISSOCK(status.st_mode) or os.path.samestat(status, self._own):
                continue
            if is_kept := not any(each.ignores(path) for each in self.rules):
                yield path
            if stat.S_ISDIR(status.st_mode):
                if not any(each.ignores_all_in(path) for each in self.rules):
                    yield path, parts[1:], links
            elif stat.S_ISLNK(status.st_mode) and is_kept and parts and links:
                target = posixpath.join("/", folder, os.readlink(self.original / path), *parts[1:])
                yield "", _parts(target), links - 1

    def _copy(self, path: str) -> None:
        if path in self._folders or path in self._files:
            return
        self._copy(posixpath.dirname(path))
        source, target = self.original / path, self.path / path
        status = source.lstat()
        if not os.access(target.parent, os.W_OK):
            target.parent.chmod(0o700)
        if stat.S_ISDIR(status.st_mode):
            target.mkdir()
            self._folders.add(path)
            return
        if stat.S_ISREG(status.st_mode) or stat.S_ISLNK(status.st_mode):
            shutil.copy2(source, target, follow_symlinks=False)
        else:
            os.mknod(target, status.st_mode, status.st_rdev)
            shutil.copystat(source, target)
        self._files.add(path)


def _parts(source: str) -> list[str]:
    """Split a path. `..` cannot leave the context."""
    return [part for part in posixpath.normpath(f"/{source}").split("/") if part]
