"""Turns what buildah prints about the steps that it was given into the steps that the user wrote. Pure.

Each step is shown once, as `[stage] STEP 2/5: RUN make`, with its number among the instructions of its stage. What
Covey has added for a step belongs to that step. Steps print on the same stream as buildah, so only a line with the
number that is due counts as the beginning of one.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from .dockerfile import BuildStep, Dockerfile

CACHED_LINE = "--> Using cache"
DONE_LINE = "--> Done"
"""Tells a Docker client that what follows is not the output of a step."""
_SHOWN_CHARS_MAX = 100  # of a step in an error

_BEGINS = r"(?:\[\d+/\d+\] )?STEP (?P<number>\d+)(?:/\d+)?: "
_STEP = re.compile(rf"{_BEGINS}(?P<text>.*)\n")
_CUT_STEP = re.compile(rf"{_BEGINS}(?!.*\r)")
_CACHED = re.compile(rf"{CACHED_LINE} [0-9a-f]{{64}}\n")
_COMMIT = re.compile(r"(\[\d+/\d+\] )?COMMIT( \S+)?\n")
_OF_COMMIT = re.compile(
    r"--> [0-9a-f]{11,}$|[0-9a-f]{64}$|Successfully tagged |Getting image source signatures|Copying (blob|config) "
    r"|Writing manifest |Storing signatures"
)
_UNUSED = re.compile(r"\[Warning\] one or more build args were not consumed: \[(.*)\]\n")
_NO_SOURCE = re.compile(r"""time="\S+" level=warning msg="couldn't find \\".*\\" on host to bind mount""")
# An ARG needs no value, and buildah overlooks those that it sets itself. It repeats the second as its error.
_NEEDLESS = re.compile(r'time="\S+" level=\w+ msg="(missing \\"\S+\\" build argument|\+\(UNHANDLED LOGLEVEL)')
_WHERE = re.compile(
    r"""(?s)(.*\n)?Error: (building at STEP ".*?": (?=[A-Za-z])|parsing main Dockerfile: .*?: )?"""
)
_OF_BUILDAH = re.compile(r'(?s)checking on sources under ".*?": | &imagebuilder\.Step\{.*')
_EXIT = re.compile(r"while running runtime: exit status (\d+)$")
_MISSING = re.compile(r'copier: stat: \[?"(.*)"\]?: no such file or directory')


@dataclass(frozen=True, slots=True)
class WrittenStep:
    """A step of the user's file: the `number`-th of the stage with the index `stage`, whose FROM is the first."""

    stage: int
    number: int
    step: BuildStep


class BuildahOutput:
    """The output of all runs of buildah for one Dockerfile. `current` is the step that runs, or has failed.

    `missing_mount` is the first one that buildah has run without a mount, because its source does not exist.
    """

    def __init__(self, dockerfile: Dockerfile) -> None:
        self._stages = [
            [each for each in (stage.start, *stage.steps) if each.line] for stage in dockerfile.stages
        ]
        self._names = [
            f"[{stage.name or f'stage-{at}'}] " if stage.name or len(dockerfile.stages) > 1 else ""
            for at, stage in enumerate(dockerfile.stages)
        ]
        self._by_line = {
            step.line: WrittenStep(stage, number, step)
            for stage, steps in enumerate(self._stages)
            for number, step in enumerate(steps, 1)
        }
        arguments = (*dockerfile.head, *(each for stage in dockerfile.stages for each in stage.steps))
        self._arguments = {
            word.partition("=")[0] for each in arguments if each.instruction == "ARG" for word in each.words()
        }
        self._shown_counts = [0] * len(self._stages)
        self._last_heading, self._is_line_open, self._pieces = "", False, list[str]()
        self.begin({}, {})

    def begin(self, given: Mapping[str, Sequence[BuildStep]], paths: Mapping[str, str]) -> None:
        """Begin a run. `given` are buildah's steps by their stages' names, and `paths` the names of copied folders."""
        self._given, self._paths = given, sorted(paths.items(), reverse=True)
        self._waiting, self._stage, self._number = list[BuildStep](), -1, 0
        self._heading = self._trigger = self._cut = self._commit = ""
        self._is_at_start = self._is_committed = self._is_repeated = False
        self.current: WrittenStep | None = None
        self.missing_mount: WrittenStep | None = None

    def add(self, text: str) -> str:
        """Take a piece of buildah's log, and return what is to be shown now."""
        *lines, rest = (self._cut + text).split("\n")
        for line in lines:
            self._add_line(f"{line}\n")
        self._cut = rest if _CUT_STEP.search(rest) else ""  # buildah writes shorter lines at once
        if rest and not self._cut:
            self._release_commit()
            self._print(rest)
        return self._taken()

    def end(self, *, has_failed: bool) -> str:
        """Return what is left to show after buildah has ended."""
        if has_failed:
            self._release_commit()
            self._show_heading(self._heading)
        else:
            self._show_up_to(None)
        if self._cut:
            self._print(self._cut)
        self._close_line()
        return self._taken()

    def failure(self, error: str) -> tuple[str, bool]:
        """Return the step that failed and why, from buildah's last words; and whether its command exited by itself."""
        error = error.strip()
        code, where = _EXIT.search(error), _WHERE.match(error)
        reason = self._own_paths(_OF_BUILDAH.sub("", error[where.end() :] if where else error))
        if not self._number:  # it could not read the file
            steps = (each for stage in self._given.values() for each in stage if _lacks_value(each))
            self.current = next((self._by_line.get(each.line) for each in steps), None)
        if self.current is None:
            return reason, False
        step = self.current.step
        if code:
            reason = f"exit code {code[1]}"
        elif missing := _MISSING.search(reason):
            source = "" if self._trigger else step.flag("from")
            place = f"--from={source}" if source else "the build context, or .dockerignore names it"
            reason = f"{missing[1] if source else missing[1].removeprefix('/')} is not in {place}"
        text = f"ONBUILD {self._trigger} of the base" if self._trigger else _first_line(step)
        text = text if len(text) <= _SHOWN_CHARS_MAX else f"{text[: _SHOWN_CHARS_MAX - 3]}..."
        return f"line {step.line} of the Dockerfile ({text}){f': {reason}' if reason else ''}", bool(code)

    def _add_line(self, line: str) -> None:
        if unused := _UNUSED.fullmatch(line):
            self._warn_of_unused(unused[1].split())
        if unused or ((self._commit or self._is_committed) and _OF_COMMIT.match(line)):
            self._commit, self._is_committed = "", True
            return
        self._release_commit()
        if (found := _STEP.search(line)) and self._is_due(int(found["number"]), found["text"]):
            self._print(line[: found.start()])
            self._enter(int(found["number"]), found["text"])
        elif _CACHED.fullmatch(line):
            follows = self._waiting and self.current and self._waiting[0].line == self.current.step.line
            if self._heading == self._last_heading and not (follows or self._is_repeated):
                self._say(CACHED_LINE)
        elif not self._waiting and (found := _COMMIT.search(line)):
            self._print(line[: found.start()])
            self._commit = found[0]  # a step may print this too; the next line tells whose it is
        elif _NO_SOURCE.match(line):
            self.missing_mount = self.missing_mount or self.current
        elif not _NEEDLESS.match(line):
            self._print(self._own_paths(line))

    def _is_due(self, number: int, text: str) -> bool:
        if number == 1:
            return text.startswith("FROM ") and text.split()[-1] in self._given
        return number == self._number + 1

    def _enter(self, number: int, text: str) -> None:
        self._number = number
        if number == 1:
            self._show_up_to(None)
            self._waiting = list(self._given[text.split()[-1]])
            start = self._by_line.get(self._waiting[0].line)
            self._stage = start.stage if start else -1
        words, due = text.split(), _first_line(self._waiting[0]).split() if self._waiting else []
        if number > 1 and self._is_at_start and (not due or words[: len(due)] != due):
            self._trigger, self._is_repeated = text, False
            self._heading = (
                f"{self._names[self._stage]}STEP 1/{len(self._stages[self._stage])}: ONBUILD {text}"
            )
            self._show_heading(self._heading)
        elif words[:1] == due[:1] and due:  # else an old buildah takes a here-document for steps
            self._is_at_start, self._trigger = number == 1, ""
            self._enter_given(self._waiting.pop(0))

    def _enter_given(self, given: BuildStep) -> None:
        """A step that is out of its place, or runs again, gets a heading only if it prints something or fails."""
        before, self.current = self.current, self._by_line.get(given.line)
        if self.current is None:
            self._heading, self._is_repeated = self._last_heading, True
            return
        stage, number = self.current.stage, self.current.number
        if self.current != before:
            self._is_repeated = stage != self._stage or number <= self._shown_counts[stage]
        self._heading = self._heading_of(stage, number)
        if stage == self._stage:
            self._show_up_to(number)

    def _show_up_to(self, number: int | None) -> None:
        """Show the stage's steps up to this one, or all: buildah gets some later, and some not at all."""
        if self._stage >= 0:
            last = number or len(self._stages[self._stage])
            for each in range(self._shown_counts[self._stage] + 1, last + 1):
                self._show_heading(self._heading_of(self._stage, each))
                self._shown_counts[self._stage] = each

    def _heading_of(self, stage: int, number: int) -> str:
        steps = self._stages[stage]
        return f"{self._names[stage]}STEP {number}/{len(steps)}: {_first_line(steps[number - 1])}"

    def _show_heading(self, heading: str) -> None:
        if heading and heading != self._last_heading:
            self._last_heading = heading
            self._say(heading)

    def _warn_of_unused(self, names: Sequence[str]) -> None:
        """Buildah also names those of Covey, and of the stages that were left out."""
        for name in names:
            if name not in self._arguments and not name.startswith("COVEY_"):
                self._arguments.add(name)
                self._say(f"Note: the build argument {name} has no effect, as no ARG names it")

    def _release_commit(self) -> None:
        held, self._commit = self._commit, ""
        self._print(held)

    def _own_paths(self, text: str) -> str:
        for path, name in self._paths:
            text = text.replace(path, name)
        return text

    def _print(self, text: str) -> None:
        if text:
            self._show_heading(self._heading)
            self._pieces.append(text)
            self._is_line_open = not text.endswith("\n")

    def _say(self, line: str) -> None:
        self._close_line()
        self._pieces.append(f"{line}\n")

    def _close_line(self) -> None:
        self._pieces.append("\n" if self._is_line_open else "")
        self._is_line_open = False

    def _taken(self) -> str:
        text, self._pieces = "".join(self._pieces), []
        return text


def _lacks_value(step: BuildStep) -> bool:
    """Return whether a step is neither `ENV NAME value` nor only `NAME=value` pairs; LABEL is alike."""
    first, *others = step.words() or [""]
    has_pairs = all(each.find("=") > 0 for each in (first, *others))
    return step.instruction in ("ENV", "LABEL") and not (has_pairs or (others and "=" not in first))


def _first_line(step: BuildStep) -> str:
    return " ".join(str(step).partition("\n")[0].split())
