"""Makes COPY and ADD give BuildKit's files.

A plain step stays as it is. For any other, the files are chosen here and put into a further context, so that all which is
left to buildah is to copy whole folders. Each match of a source has its own folder there, so no link is written through.
"""

import json
import os
import posixpath
import re
import stat
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain, groupby
from pathlib import Path

from covey.errors import InvalidArgument

from .buildah_syntax import Version
from .contexts import ContextCopy, SourceMatch
from .dockerfile import BuildStep, expand_text, is_address
from .patterns import IgnoreRules, has_wildcards, is_within, path_parts
from .stage_state import StageState

PREPARED = "covey-files"
_EXCLUDES_FROM_SOURCE: Version = (1, 44)
_SPECIAL = re.compile(r"[*?[\\]")


class PreparedFiles:
    """The context `PREPARED`, in `path`. That exists once a step needs it."""

    def __init__(self, path: Path) -> None:
        self.path, self._count = path, 0

    def working_directory(self, line: int, user: str) -> BuildStep:
        """Return a step that creates the WORKDIR for a user, unless it exists.

        buildah does that after any COPY, and like BuildKit takes an unknown name for root. But it gives a lone number
        another group.
        """
        (self.path / "empty").mkdir(parents=True, exist_ok=True)
        if user.isdecimal():
            return BuildStep(line, "COPY", (f"--from={PREPARED}", f"--chown={user}"), "empty ./")
        return BuildStep(line, "COPY", (f"--from={PREPARED}",), "empty /")

    def folder(self, line: int, path: str, user: str) -> BuildStep:
        """Return a step that creates a folder for a user, unless it exists."""
        (self.path / "empty").mkdir(parents=True, exist_ok=True)
        step = BuildStep(line, "COPY", (f"--from={PREPARED}", f"--chown={user}"))
        return _with_words(step, "empty", _quoted(f"{path}/"))

    def links(self, line: int, targets: Mapping[str, str]) -> BuildStep:
        """Return a step that creates links in the root."""
        folder = self._new_folder()
        for name, target in targets.items():
            (folder / name).symlink_to(target)
        return BuildStep(line, "COPY", (f"--from={PREPARED}",), f"{folder.name} /")

    def made_by(
        self, step: BuildStep, context: ContextCopy | None, state: StageState
    ) -> Callable[[str], bool]:
        """Return what says whether a COPY, as buildah gets it, certainly creates a path."""
        target = posixpath.join(state.has.directory, state.expand("".join(step.words()[-1:])))
        sources = list(map(state.expand, step.sources()))

        def has_made(path: str) -> bool:
            if is_within(target, path) or not is_within(path, target):
                return is_within(target, path)
            inner = posixpath.relpath(path, target)
            if step.flag("from") == PREPARED:
                return any(os.path.lexists(each / inner) for each in self.path.glob(sources[0]))
            return context is not None and any(
                context.find(f"{each.path}/{inner}", is_literal=True)
                if context.is_folder(each.path)
                else posixpath.basename(each.name) == inner
                for source in sources
                for each in context.find(source)
            )

        return has_made

    def steps(self, step: BuildStep, context: ContextCopy, state: StageState) -> list[BuildStep] | None:
        """Return what takes the place of a step that reads a folder; None if its values are not certain.

        Raises `InvalidArgument`, and what `ContextCopy.take` raises.
        """
        words, patterns = step.sources(), _exclusions(step, state)
        sources = list(map(state.expand, words))
        texts = [
            (each.name, expand_text(each.text, state.values()) if each.expands else each.text)
            for each in step.documents()
        ]
        if (
            not (words or texts)
            or "$" in "".join((*sources, *patterns))
            or any(text is None for _, text in texts)
        ):
            return None
        bare = step.without("exclude", "parents")
        # buildah would apply the ignore files of a further context again, and by its own rules.
        is_filtered = step.flag("from") and any(map(context.find, (".dockerignore", ".containerignore")))
        if not (texts or patterns or step.is_set("parents") or is_filtered) and all(
            _is_plain(context, s) for s in sources
        ):
            take_sources(step, context, state)
            return [bare]
        excluded = IgnoreRules(patterns, f"--exclude of line {step.line}")
        items = list[Path | str]()
        for word, source in zip(words, sources, strict=True):
            if is_address(source):
                items.append(word)
            elif step.is_set("parents"):
                items += self._with_parents(step, context, source, excluded)
            else:
                items += self._matches(step, context, source, excluded)
        for name, text in texts:
            items.append(file := self._new_folder() / name)
            file.write_bytes(os.fsencode(text or ""))
            file.chmod(0o644)
        return list(self._copying(replace(bare, body=()), items, state))

    def _matches(
        self, step: BuildStep, context: ContextCopy, source: str, excluded: IgnoreRules
    ) -> Iterator[Path | str]:
        """Yield a prepared file or folder for each match, or a source for ADD if it may be an archive."""
        for match in _required(step, source, context.matches(source)):
            name = posixpath.basename(match.name)
            if context.is_folder(match.path):
                kept = context.below(match.path, lambda each: not excluded.ignores_all_in(each))
                folder = self._new_folder()
                context.copy_to(folder, match.path, [each for each in kept if not excluded.ignores(each)])
                yield folder
            elif excluded.ignores(name):
                continue
            elif step.instruction == "ADD" and _may_be_archive(context.original / match.path):
                context.take(source)
                yield _quoted(_literal(match.path))
            else:
                folder, (above, own) = self._new_folder(), posixpath.split(match.path)
                context.copy_to(folder, above, [own])
                yield (folder / own).rename(folder / name)

    def _with_parents(
        self, step: BuildStep, context: ContextCopy, source: str, excluded: IgnoreRules
    ) -> Iterator[Path]:
        """Yield folders with what a source matches, and with the folders between its `/./` and those matches."""
        context.check_sent(source)
        start, pattern = source.split("/./", 1) if "/./" in source else ("", source)
        others = IgnoreRules(["**", f"!{'/'.join(path_parts(pattern)) or '**'}"], f"line {step.line}")
        is_found = False
        for root in context.find(start):
            seen = context.below(root.path, lambda each: not others.ignores_all_in(each))
            paths, folder = [each for each in seen if not others.ignores(each)], self._new_folder()
            context.copy_to(folder, root.path, [each for each in paths if not excluded.ignores(each)])
            is_found |= bool(paths)
            yield folder
        if not is_found:
            _required(step, source, context.find(source))

    def _copying(
        self, step: BuildStep, items: Sequence[Path | str], state: StageState
    ) -> Iterator[BuildStep]:
        target = step.words()[-1] if state.expand(step.words()[-1]) else "."
        if to_folder := len(items) > 1 or _names_folder(state.expand(target)):
            target = target.removesuffix("/") + "/"
        copy = replace(step, instruction="COPY", flags=(f"--from={PREPARED}", *step.without("from").flags))
        for is_prepared, group in groupby(items, lambda each: isinstance(each, Path)):
            if not is_prepared:
                yield _with_words(step, *map(str, group), target)
                continue
            paths, together = list(map(Path, group)), self._new_folder()
            is_file = not to_folder and paths[0].parent != self.path
            for at, path in enumerate(paths):
                (path if path.parent == self.path else path.parent).rename(together / f"{at:07}")
            yield _with_words(copy, f"{together.name}/*{'/*' if is_file else ''}", target)

    def _new_folder(self) -> Path:
        self._count += 1
        (folder := self.path / str(self._count)).mkdir(parents=True)
        return folder


def take_sources(step: BuildStep, context: ContextCopy, state: StageState) -> None:
    """Copy all that buildah may read for a step that it gets as it was written."""
    for source in map(state.expand, step.sources()):
        if not is_address(source):
            context.take("" if "$" in source or step.is_set("parents") else source)


def _exclusions(step: BuildStep, state: StageState) -> list[str]:
    """Return the patterns of `--exclude`."""
    return [state.expand(each) for each in step.flag_values("exclude")]


def through_stage(
    step: BuildStep, stage: str, state: StageState, version: Version
) -> tuple[BuildStep, BuildStep] | None:
    """Split a `COPY --from --exclude` into a step for an empty stage, and one that reads it; None if it is not certain.

    buildah's patterns begin at the root, not at the source. Only buildah can follow the links and wildcards of a source,
    so it first gathers the files at a known path.
    """
    sources, patterns = list(map(state.expand, step.sources())), _exclusions(step, state)
    if not sources or "$" in "".join((*sources, *patterns)) or step.is_set("parents"):
        return None
    # One source may be a file, which must keep its name.
    is_one = len(sources) == 1 and not has_wildcards(sources[0]) and bool(path_parts(sources[0]))
    path = path_parts(sources[0])[-1] if is_one else "files"
    gather = BuildStep(step.line, "COPY", (f"--from={step.flag('from')}",))
    gather = _with_words(gather, *map(_quoted, sources), _quoted(f"/{path}" if is_one else f"/{path}/"))
    start, flags = f"{path}/" if version < _EXCLUDES_FROM_SOURCE else "", list[str]()
    for each in patterns:
        if rest := "/".join(path_parts(each.removeprefix("!"))):
            rest = re.sub(r"^\*\*(?=[^/])", "**/*", rest)
            flags.append("--exclude=" + _quoted(("!" if each.startswith("!") else "") + start + rest))
    step = replace(step, flags=(f"--from={stage}", *step.without("from", "exclude").flags, *flags))
    return gather, _with_words(step, _quoted(f"/{path}"), step.words()[-1])


def _is_plain(context: ContextCopy, source: str) -> bool:
    """Return whether buildah finds the same files for a source as BuildKit, and keeps their modes."""
    if is_address(source):
        return True
    matches = context.matches(source)
    if not matches:
        return not has_wildcards(source)  # buildah says that it is missing
    if (
        "**" in source
        or "\\" in source
        or ".." in source.split("/")
        or has_wildcards(posixpath.dirname(source))
    ):
        return False
    if any(each.name != each.path or _SPECIAL.search(each.name) for each in matches):
        return False
    inside = (posixpath.join(match.path, each) for match in matches for each in context.below(match.path))
    paths = chain((each.path for each in matches), inside)
    return not any(context.mode(each) & (stat.S_ISUID | stat.S_ISGID) for each in paths)


def _required(step: BuildStep, source: str, matches: list[SourceMatch]) -> list[SourceMatch]:
    if not matches and not has_wildcards(source):
        raise InvalidArgument(
            f"line {step.line} of the Dockerfile copies {source}, which is not in the build context; "
            "check the path and .dockerignore"
        )
    return matches


def _may_be_archive(path: Path) -> bool:
    """Return whether a file is a tar archive, or compressed by gzip, bzip2, xz or zstd."""
    if not path.is_file():
        return False
    with path.open("rb") as file:
        head = file.read(512)
    return (
        head.startswith((b"\x1f\x8b", b"BZh", b"\xfd7zXZ", b"\x28\xb5\x2f\xfd")) or head[257:262] == b"ustar"
    )


def _names_folder(target: str) -> bool:
    return posixpath.basename(target) in ("", ".")


def _literal(path: str) -> str:
    return re.sub(r"[*?[]", r"[\g<0>]", path)


def _quoted(text: str) -> str:
    """Return a word that expands to a text."""
    return re.sub(r"""[\s"'$\\]""", r"\\\g<0>", text)


def _with_words(step: BuildStep, *words: str) -> BuildStep:
    return replace(step, rest=json.dumps(words, ensure_ascii=False))
