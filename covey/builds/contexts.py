"""Copies what a build reads of a folder, without what `.dockerignore` names. Docker's builder gets such a copy too."""

import hashlib
import os
import posixpath
import shutil
import stat
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from covey import limits
from covey.errors import FailedPrecondition
from covey.io.text_files import decode_text, read_bytes

from .patterns import IgnoreRules, has_wildcards, name_pattern, path_parts

_MAX_LINKS = 40  # in one path, as in Linux


class IncompleteContext(FailedPrecondition):
    """A build needs more than the paths that its Dockerfile names. It can be repeated with the whole context."""


@dataclass(frozen=True, slots=True)
class SourceMatch:
    """What a source calls `name` is at `path`, which has no links."""

    name: str
    path: str


def ignore_rules(context: str, dockerfile: str = "", *, only_dockers: bool = False) -> list[IgnoreRules]:
    """Read the rules of a context: those beside its Dockerfile, or else its own.

    Unless `only_dockers`, what `.containerignore` names is left out as well, as users of buildah expect.
    """
    own = Path(f"{dockerfile}.dockerignore")
    general = [Path(context, ".dockerignore"), Path(context, ".containerignore")]
    paths = [own] if dockerfile and own.is_file() else general
    paths += [Path(f"{dockerfile}.containerignore")] if dockerfile else []
    paths = paths[:1] if only_dockers else paths
    found = (path for path in paths if path.is_file())
    return [
        IgnoreRules(decode_text(read_bytes(path, limits.build_file_bytes_max), path.name, "surrogateescape"))
        for path in found
    ]


class ContextCopy:
    """A copy of the folder `original` in `path`. It has only what was taken, so large folders cost nothing.

    With `named_paths`, the original has only those. `disputed` is the first path for which BuildKit reads the rules
    in another way.
    """

    def __init__(
        self,
        original: str,
        rules: Sequence[IgnoreRules],
        path: Path,
        named_paths: Sequence[str] | None = None,
    ) -> None:
        self._named_paths, self.disputed = named_paths, ""
        self.original, self.rules, self.path = Path(original), rules, path
        self._copy = _FolderCopy(self.original, path)
        path.mkdir()
        self._own = path.parent.stat()  # with TMPDIR in the context, the copies are in it too

    def check_sent(self, source: str) -> None:
        """Raise `IncompleteContext` if the original may lack files of a source."""
        if self._named_paths is not None and "/".join(path_parts(source)) not in self._named_paths:
            raise IncompleteContext(f"the build needs {source or '.'} of its context, which was not sent")

    def take(self, source: str, *, is_literal: bool = False) -> list[str]:
        """Copy a source of COPY or of a mount, with the links on its way.

        Returns the paths that it consists of. Raises `OSError` and `IncompleteContext`.
        """
        self.check_sent(source)
        taken = list[str]()
        for match in self.find(source, taken, is_literal=is_literal):
            taken += (posixpath.join(match.path, each) for each in self.below(match.path))
        self._copy.add(taken)
        shutil.copystat(self.original, self.path)
        return taken

    def copy_to(self, target: Path, folder: str, paths: Iterable[str]) -> None:
        """Copy paths that are relative to a folder of the original, and the folders above them, into an empty folder."""
        _FolderCopy(self.original / folder, target).add(paths)

    def matches(self, source: str) -> list[SourceMatch]:
        """Return what a whole source means. Raises `IncompleteContext`."""
        self.check_sent(source)
        return self.find(source)

    def find(
        self, source: str, way: list[str] | None = None, *, is_literal: bool = False
    ) -> list[SourceMatch]:
        """Return what a path with wildcards means, and add all that leads there to `way`.

        As in BuildKit, links are followed before the first wildcard and at the end, but not in between.
        """
        parts, way = path_parts(source), [] if way is None else way
        wild = (at for at, part in enumerate(parts) if has_wildcards(part) or "\\" in part)
        first = len(parts) if is_literal else next(wild, len(parts))
        if (start := self._resolve(parts[:first], way)) is None:
            return []
        found = [("/".join(parts[:first]), start)]
        for pattern in map(name_pattern, parts[first:]):
            found = [
                (posixpath.join(name, each), posixpath.join(path, each))
                for name, path in found
                for each in self._names_in(path)
                if pattern.fullmatch(each)
            ]
        ends = (
            (name, path if path == start else self._resolve(path.split("/"), way)) for name, path in found
        )
        return [SourceMatch(name, path) for name, path in ends if path is not None]

    def below(self, folder: str, enters: Callable[[str], bool] = bool) -> Iterator[str]:
        """Yield all in a folder that is not ignored, relative to it. Links are not followed."""
        waiting = self._names_in(folder)[::-1]
        while waiting:
            path = posixpath.join(folder, inner := waiting.pop())
            if self._is_kept(path):
                yield inner
            if enters(inner):
                waiting += (f"{inner}/{each}" for each in reversed(self._names_in(path)))

    def is_folder(self, path: str) -> bool:
        """Return whether a path of the original is a folder, and no link to one."""
        return not path or stat.S_ISDIR(self.mode(path))

    def leads_out(self, source: str) -> bool:
        """Return whether this host would follow a link from a source that was taken to a file outside the copy."""
        return not Path(os.path.realpath(self.path.joinpath(*path_parts(source)))).is_relative_to(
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

    def _resolve(self, parts: Sequence[str], way: list[str]) -> str | None:
        """Follow the links of a path as if the context were the root. Returns None if it is missing or ignored."""
        path, waiting, links = "", list(reversed(parts)), 0
        while waiting:
            if (part := waiting.pop()) in ("", ".", ".."):
                path = posixpath.dirname(path) if part == ".." else path
                continue
            path = posixpath.join(path, part)
            if links > _MAX_LINKS or not (self._is_kept(path) or any(self.below(path))):
                return None
            way.append(path)
            if stat.S_ISLNK(self.mode(path)):
                target, links = os.readlink(self.original / path), links + 1
                path = "" if target.startswith("/") else posixpath.dirname(path)
                waiting += reversed(target.split("/"))
        return path

    def _names_in(self, path: str) -> list[str]:
        if not self.is_folder(path) or (path and any(each.ignores_all_in(path) for each in self.rules)):
            return []
        return sorted(os.listdir(self.original / path))

    def _is_kept(self, path: str) -> bool:
        if not self.mode(path):
            return False
        if not self.disputed and any(each.differs_in_buildkit(path) for each in self.rules):
            self.disputed = path
        return not any(each.ignores(path) for each in self.rules)

    def mode(self, path: str) -> int:
        """Return the mode of a path; 0 if it is missing, or is never copied."""
        try:
            status = os.lstat(f"{self.original}/{path}")
        except (FileNotFoundError, NotADirectoryError):
            return 0
        return 0 if stat.S_ISSOCK(status.st_mode) or os.path.samestat(status, self._own) else status.st_mode


class _FolderCopy:
    """Copies single paths of one folder into another, each once."""

    def __init__(self, source: Path, target: Path) -> None:
        self._source, self._target = source, target
        self._folders, self._files = set[str](), set[str]()

    def add(self, paths: Iterable[str]) -> None:
        for path in paths:
            missing = [path]
            while missing[-1] and missing[-1] not in self._folders and missing[-1] not in self._files:
                missing.append(posixpath.dirname(missing[-1]))
            for each in reversed(missing[:-1]):
                self._copy(each)
        for folder in self._folders:  # afterwards, as they may be read-only
            shutil.copystat(self._source / folder, self._target / folder)

    def _copy(self, path: str) -> None:
        source, target = self._source / path, self._target / path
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
