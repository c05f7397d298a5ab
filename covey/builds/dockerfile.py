"""Reads a Dockerfile as far as is needed to know what its steps read. Most mistakes are left to the builder."""

import json
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from difflib import get_close_matches
from itertools import takewhile

from covey import limits
from covey.errors import InvalidArgument
from covey.model.names import listed

_DIRECTIVE = re.compile(r"\s*#\s*(\w+)\s*=\s*(\S+)\s*")
_WORD = r"""(?:"(?:\\.|[^"\\])*"|'[^']*'|\\.|\S)+"""
_FLAG = re.compile(rf"(--{_WORD})\s*")
_HERE_DOCUMENT = re.compile(r"""<<(-?)[ \t]*(["'\\]?)([^\s"'<>|;&()]+)["']?|"(?:\\.|[^"\\])*"|'[^']*'""")
_VARIABLE = r"\$(?P<bare>\w+)|\$\{(?P<name>\w+)(?P<modifier>(?:[^{}]|\{[^{}]*\})*)\}"
_PIECE = re.compile(rf"""\\(?P<escaped>.)|'(?P<single>[^']*)'|"(?P<double>(?:\\.|[^"\\])*)"|{_VARIABLE}""")
_QUOTED_PIECE = re.compile(rf"""\\(?P<escaped>["$\\])|{_VARIABLE}""")
_TEXT_PIECE = re.compile(rf"\\(?P<escaped>.)|(?P<special>\$(?:\d+|[-@*#?$!]))|{_VARIABLE}|\$\{{", re.DOTALL)
_INSTRUCTIONS = (
    "ADD", "ARG", "CMD", "COPY", "ENTRYPOINT", "ENV", "EXPOSE", "FROM", "HEALTHCHECK", "LABEL", "MAINTAINER", "ONBUILD",
    "RUN", "SHELL", "STOPSIGNAL", "USER", "VOLUME", "WORKDIR",
)  # fmt: skip
_MOUNT_OPTIONS = {
    "src": "source",
    "dst": "target",
    "destination": "target",
    "readwrite": "rw",
    "readonly": "ro",
}


@dataclass(frozen=True, slots=True)
class HereDocument:
    """The text after a `<<NAME`. It `expands` variables unless the name is quoted."""

    name: str
    text: str
    expands: bool


@dataclass(frozen=True, slots=True)
class BuildStep:
    """One instruction, with its lines joined. `body` has the lines of its here-documents."""

    line: int
    instruction: str
    flags: tuple[str, ...] = ()
    rest: str = ""
    body: tuple[str, ...] = ()

    def __str__(self) -> str:
        return "\n".join((" ".join((self.instruction, *self.flags, self.rest)), *self.body))

    def flag(self, name: str) -> str:
        """Return the value of `--name=`; empty without it."""
        return next(iter(self.flag_values(name)), "")

    def flag_values(self, name: str) -> list[str]:
        """Return the values of a flag that may be repeated."""
        return [each.partition("=")[2] for each in self.flags if each.startswith(f"--{name}=")]

    def is_set(self, name: str) -> bool:
        """Return whether a flag that needs no value is on."""
        return f"--{name}" in self.flags or self.flag(name).lower() == "true"

    def without(self, *names: str) -> "BuildStep":
        """Return the step without these flags."""
        return replace(self, flags=tuple(f for f in self.flags if f[2:].partition("=")[0] not in names))

    def sources(self) -> list[str]:
        """Return the sources of a COPY or an ADD, except its here-documents."""
        if not self.body:
            return self.words()[:-1]
        return re.findall(_WORD, _HERE_DOCUMENT.sub(lambda each: "" if each[3] else each[0], self.rest))[:-1]

    def documents(self) -> Iterator[HereDocument]:
        """Yield the here-documents."""
        start = 0
        for dash, quote, name in _HERE_DOCUMENT.findall(self.rest):
            lines = [line.lstrip("\t") if dash else line for line in self.body[start:]]
            if name and name in lines:
                yield HereDocument(
                    name, "".join(f"{each}\n" for each in lines[: lines.index(name)]), not quote
                )
                start += lines.index(name) + 1

    def words(self) -> list[str]:
        """Return what follows the flags, be it a JSON list or words. Words keep their quotes."""
        items = self.json_form()
        return re.findall(_WORD, self.rest) if items is None else items

    def json_form(self) -> list[str] | None:
        """Return the JSON list that follows the flags; None if the step has the shell form."""
        with suppress(ValueError):
            if self.rest.startswith("["):
                return [str(each) for each in json.loads(self.rest)]
        return None


@dataclass(frozen=True, slots=True)
class BuildStage:
    """A FROM, and the steps up to the next one."""

    start: BuildStep
    steps: tuple[BuildStep, ...] = ()

    @property
    def name(self) -> str:
        """What follows AS, in lower case; empty without it."""
        words = self.start.words()
        return words[2].lower() if len(words) == len(("image", "AS", "name")) else ""


@dataclass(frozen=True, slots=True)
class Dockerfile:
    """`head` are the steps before the first FROM. `escape` is the character that joins lines."""

    escape: str
    head: tuple[BuildStep, ...]
    stages: tuple[BuildStage, ...]

    def global_arguments(self, given: Mapping[str, str]) -> dict[str, str]:
        """Return the values of the ARGs before the first FROM."""
        values = dict[str, str]()
        for step in self.head:
            values |= declared(step, given, {**given, **values}, self.escape)
        return values

    def target(self, name: str) -> int:
        """Return the index of the stage that `--target` means. Raises `InvalidArgument`."""
        names = [stage.name for stage in self.stages]
        if not names:
            raise InvalidArgument("the Dockerfile has no FROM; begin it with one, such as FROM debian:12")
        if not name:
            return len(names) - 1
        if name.isdecimal() and int(name) < len(names):
            return int(name)
        if name.lower() not in names:
            known = listed([each for each in names if each], 20) or "none with a name"
            raise InvalidArgument(f"the Dockerfile has no stage {name!r}; it has {known}")
        return names.index(name.lower())

    def stage_called(self, name: str, before: int, contexts: Collection[str]) -> int | None:
        """Return the index of an earlier stage. A context of the same name takes its place."""
        if name.isdecimal():
            return int(name) if int(name) < before else None
        found = [at for at, each in enumerate(self.stages[:before]) if each.name == name.lower()]
        return found[-1] if found and name and name not in contexts else None

    def sources(self, given: Mapping[str, str]) -> set[str]:
        """Return the names after FROM and `from=` that are no stages: images, or other contexts."""
        values = self.global_arguments(given)
        steps = [step for stage in self.stages for step in stage.steps]
        names = [word for stage in self.stages for word in stage.start.words()[:1]]
        names += re.findall(r"\bfrom=([^,\s]+)", " ".join(flag for step in steps for flag in step.flags))
        return {expand(name, values) for name in names} - {stage.name for stage in self.stages}


def parse(text: str) -> Dockerfile:
    """Read the text of a Dockerfile."""
    lines = re.split(r"\r?\n", text)
    directives = (each for each in takewhile(bool, map(_DIRECTIVE.fullmatch, lines)) if each)
    escape = next((each[2] for each in directives if each[1].lower() == "escape"), "\\")
    head, stages = list[BuildStep](), list[BuildStage]()
    for step in read_steps(lines, escape):
        if step.instruction == "FROM":
            stages.append(BuildStage(step))
        elif stages:
            stages[-1] = replace(stages[-1], steps=(*stages[-1].steps, step))
        else:
            head.append(step)
    return Dockerfile(escape, tuple(head), tuple(stages))


def read_steps(lines: Sequence[str], escape: str = "\\") -> Iterator[BuildStep]:
    """Yield the instructions of these lines."""
    at, first, joined = 0, 0, ""
    while at < len(lines):
        line, at = lines[at], at + 1
        if not line.strip() or line.lstrip().startswith("#"):
            continue
        first = first if joined else at
        if line.rstrip().endswith(escape):
            joined += line.rstrip().removesuffix(escape)
            continue
        step, joined = _step(first, joined + line), ""
        body = _here_documents(step, lines[at:]) if "<<" in step.rest else ()
        at += len(body)
        yield replace(step, body=body)
    if joined.strip():
        yield _step(first, joined)


def _step(line: int, text: str) -> BuildStep:
    instruction, *others = text.split(maxsplit=1)
    flags, rest = list[str](), "".join(others).strip()
    while flag := _FLAG.match(rest):
        flags.append(flag[1])
        rest = rest[flag.end() :]
    return BuildStep(line, instruction.upper(), tuple(flags), rest)


def _here_documents(step: BuildStep, following: Sequence[str]) -> tuple[str, ...]:
    end = 0
    if step.instruction in ("RUN", "COPY", "ADD", "ONBUILD"):
        for dash, _, name in _HERE_DOCUMENT.findall(step.rest):
            lines = [line.lstrip("\t") if dash else line for line in following] if name else []
            if name in lines[end:]:  # else it is the shell's `<<`, as in $((1<<2))
                end = lines.index(name, end) + 1
    return tuple(following[:end])


def unknown_instructions(steps: Iterable[BuildStep], escape: str) -> Iterator[str]:
    """Yield a message with a remedy for each step that is not an instruction."""
    for step in steps:
        if step.instruction not in _INSTRUCTIONS:
            word = step.instruction.partition("=")[0]  # the value may be a password
            close = get_close_matches(word, _INSTRUCTIONS, 1, 0.65)
            remedy = (
                f"did you mean {close[0]}?"
                if close
                else f"if it continues a step, end the line before with {escape}"
            )
            yield f"line {step.line}: unknown instruction {word}; {remedy}"


def is_address(source: str) -> bool:
    """Return whether a source of ADD is a URL or a Git repository."""
    return source.startswith(("http://", "https://", "git://", "ssh://", "git@"))


def mount_options(text: str) -> dict[str, str]:
    """Return the options of a `--mount`, each by one of its names. One without `=` is true."""
    pairs = (each.partition("=") for each in text.split(","))
    # `U` and `Z` are buildah's own.
    named = ((key if len(key) == 1 else key.lower(), value if sign else "true") for key, sign, value in pairs)
    return {"type": "bind"} | {_MOUNT_OPTIONS.get(key, key): value for key, value in named}


def expand(word: str, values: Mapping[str, str], pieces: re.Pattern[str] = _PIECE) -> str:
    """Put in the variables of a word, and take away its quotes.

    Forms like `${A%b}` are not worked out. They leave a `$`, and a text that changes with their variables.
    Raises `InvalidArgument` if they fill in too much.
    """
    filled = 0

    def counted(match: re.Match[str]) -> str:
        nonlocal filled
        text = piece(match)
        filled += len(text) - len(match[0])
        _check_filled(filled, word)
        return text

    def piece(match: re.Match[str]) -> str:
        found = match.groupdict()
        if found.get("double") is not None:
            return expand(found["double"], values, _QUOTED_PIECE)
        if not (name := found["bare"] or found["name"]):
            return found["escaped"] or found.get("single") or ""
        value, modifier = values.get(name, ""), found["modifier"] or ""
        is_set = bool(value) if modifier.startswith(":") else name in values
        sign, other = modifier.removeprefix(":")[:1], expand(modifier.removeprefix(":")[1:], values)
        known = {"": value, "?": value, "-": value if is_set else other, "+": other if is_set else ""}
        is_certain = sign in known and not (modifier and "$" in value)  # such a value may really be empty
        return known[sign] if is_certain else f"{match[0]}({value},{other})"

    return pieces.sub(counted, word)


def _check_filled(chars: int, word: str) -> None:
    """Each step `ENV A=$A$A` doubles a value."""
    if chars > (most := limits.build_variables_chars_max):
        name = re.search(r"\$\{?(\w+)", word)  # the rest may be a password
        raise InvalidArgument(
            f"{f'with ${name[1][:40]}, ' if name else ''}the variables of the build have more than {most} characters; "
            "check for variables that contain themselves, and put long texts into files"
        )


def expand_text(text: str, values: Mapping[str, str]) -> str | None:
    """Put in the variables of a here-document, in which quotes mean nothing; None if one of them is not certain."""
    is_certain, filled = True, 0

    def piece(match: re.Match[str]) -> str:
        nonlocal is_certain, filled
        if match["escaped"] or match["special"]:
            return match["escaped"] or ""
        value = expand(re.sub(r"""(\\.)|["']""", lambda each: each[1] or f"\\{each[0]}", match[0]), values)
        filled += len(value)
        _check_filled(filled, match[0])
        is_required = (match["modifier"] or "").startswith(("?", ":?"))
        is_certain &= "$" not in value and (bool(value) or not is_required)
        return value

    expanded = _TEXT_PIECE.sub(piece, text)
    return expanded if is_certain else None


def doubt(word: str, escape: str) -> str:
    """Return a mark with `$` for a word that `expand` may misread, as it only knows the backslash as an escape."""
    return "$?" if escape != "\\" and (escape in word or "\\" in word) else ""


def declared(
    step: BuildStep, given: Mapping[str, str], values: Mapping[str, str], escape: str
) -> dict[str, str]:
    """Return what an ARG or an ENV sets. `given` values take the place of those that it has.

    As in Docker, an ENV sees only the values from before its line, and an ARG also those to its left.
    """
    words, is_env = step.words(), step.instruction == "ENV"
    if is_env and words and "=" not in words[0]:  # ENV NAME some value
        words = [f"{words[0]}={step.rest.removeprefix(words[0]).lstrip()}"]
    found, chars = dict[str, str](), sum(map(len, values.values()))
    for written, has_value, value in (word.partition("=") for word in words):
        name = expand(written, values)
        if name in given:
            found[name] = given[name]
        elif has_value:
            found[name] = expand(value, values if is_env else {**values, **found}) + doubt(step.rest, escape)
            chars += len(found[name])
            _check_filled(chars, value)
    return found
