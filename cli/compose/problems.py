"""What is wrong with a stack file, with the place of each problem.

All problems of a file are collected, so that people do not mend them one by one. Errors end in a `StackError`; warnings
name what does no harm, and come with the stack. What would leak or give a wrong result if it were ignored is a
*refusal*: an error of every command that makes specs, but not of one that only takes a project down or builds.
"""

import posixpath
from collections.abc import Callable, Iterable
from functools import cached_property

from msgspec import Struct

from covey import limits
from covey.errors import InvalidArgument, Refused

from .size import LimitExceeded, StackSize

Path = tuple[str, ...]
"""Where a value stands in the tree: `("services", "web", "ports", "0")`."""


class Place(Struct, frozen=True, gc=False):
    """A place in a file. Lines and columns begin at 1; 0 stands for the whole file."""

    file: str
    line: int = 0
    column: int = 0

    def __str__(self) -> str:
        return f"{self.file}:{self.line}:{self.column}" if self.line else self.file


class Problem(Struct, frozen=True):
    """Something to tell the user. `key` is the path of the value, and the message ends with what to do.

    A warning `is_risk` if data or security is at stake. Each deploy shows those; others only when they are news.
    """

    place: Place
    key: str
    message: str
    is_risk: bool = False

    @property
    def matter(self) -> str:
        """What it says, without what changes with the folder of the files, or with their other lines."""
        return f"{self.key or posixpath.basename(self.place.file)}: {self.message}"

    def __str__(self) -> str:
        return f"{self.place}: {self.key}: {self.message}" if self.key else f"{self.place}: {self.message}"


def in_order(problems: Iterable[Problem]) -> tuple[Problem, ...]:
    """Sort problems by their places. One in a YAML anchor is listed once, however many aliases lead to it."""
    distinct = dict[tuple[Place, str, str], Problem]()
    for each in problems:
        key = each.key.rpartition(".")[2] if each.place.line else each.key
        distinct.setdefault((each.place, key, each.message), each)
    return tuple(
        sorted(distinct.values(), key=lambda each: (each.place.file, each.place.line, each.place.column))
    )


class StackError(InvalidArgument):
    """Stack files that cannot be used. The message has one line for each of `problems`; `warnings` can explain them."""

    def __init__(self, problems: tuple[Problem, ...], warnings: tuple[Problem, ...] = ()) -> None:
        self.problems = problems
        self.warnings = warnings
        shown = [str(problem) for problem in problems[: limits.stack_problems_shown_max]]
        if len(problems) > len(shown):
            shown.append(f"and {len(problems) - len(shown)} more problems")
        super().__init__("\n".join(shown))

    @classmethod
    def at(cls, place: Place, path: Path, message: str) -> "StackError":
        """Return the error of a single problem."""
        return cls((Problem(place, ".".join(path), message),))


class Problems:
    """Collects errors and warnings, and remembers where the value at each path stands."""

    def __init__(self, *, defers_refusals: bool = True) -> None:
        self.errors = dict[Problem, None]()  # in order, and each once
        self.warnings = dict[Problem, None]()
        self.places = dict[Path, Place]()
        self.variables = dict[Path, str]()
        """What the file has at each path where variables were filled in."""
        self.unquotable = dict[Path, str]()
        """The filled-in texts that may hold a password."""
        self.relative_binds = set[str]()
        """The sources of bind mounts that were written as relative paths."""
        self.made_binds = set[str]()
        """The sources of bind mounts that Compose makes if they are missing."""
        self.valueless = set[Place]()
        """The places of keys without a value."""
        self.size_of_files = StackSize("counted at each use, the files of the stack have")
        self.size_of_stack = StackSize("with all that its services repeat, the stack has")
        self._defers_refusals = defers_refusals
        self._refusals = list[tuple[Place, Path, str]]()
        self._ignored = dict[Path, Place]()
        self._ignored_names = set[str]()
        self._of_ignored: Problem | None = None
        self._warned_once = dict[str, list[tuple[Place, Path]]]()
        self._wrong = set[Path]()
        self._around_wrong = set[Path]()

    @cached_property
    def of_builds(self) -> "Problems":
        """The problems of the key `build`, which count only when something is built."""
        return Problems(defers_refusals=False)

    @cached_property
    def of_watch(self) -> "Problems":
        """The problems of the key `develop`, which count only when files are watched."""
        return Problems(defers_refusals=False)

    def error(self, place: Place, path: Path, message: str) -> None:
        """Note an error at a known place."""
        if text := self.unquotable.get(path):
            message = message.replace(repr(text), "the value")
        if path in self.variables:
            message += f" (in the file it is {self.variables[path]})"
        most = limits.stack_problem_chars_max
        if len(message) > most:  # it quotes a long value
            message = f"{message[: most // 2]} ... {message[-most // 2 :]}"
        self.errors[Problem(place, ".".join(path), message)] = None
        self._wrong.add(path)
        self._around_wrong.update(path[:length] for length in range(len(path)))

    def refuse(self, place: Place, path: Path, message: str) -> None:
        """Note something that can be neither honoured nor ignored. It is an error once refusals are enforced."""
        self._refusals.append((place, path, message))
        if not self._defers_refusals:
            self.enforce_refusals()

    def enforce_refusals(self) -> None:
        """Let the refusals so far be errors."""
        for refusal in self._refusals:
            self.error(*refusal)
        self._refusals.clear()

    def ignore(self, place: Place, path: Path) -> None:
        """Note a key that has no effect, and needs no remedy. One warning names all of them."""
        self._ignored.setdefault(path, place)
        first, at = next(iter(self._ignored.items()))
        self._ignored_names.add(".".join(path[2:]))
        names = ", ".join(sorted(self._ignored_names))
        if self._of_ignored is not None:
            del self.warnings[self._of_ignored]
        if len(self._ignored) == 1:
            self._of_ignored = Problem(at, ".".join(first), "this has no effect")
        else:
            self._of_ignored = Problem(at, "", f"these keys have no effect: {names}")
        self.warnings[self._of_ignored] = None

    def warn(self, place: Place, path: Path, message: str, *, is_risk: bool = False) -> None:
        """Note something that has no effect, or not the expected one."""
        self.warnings[Problem(place, ".".join(path), message, is_risk)] = None

    def warn_once(self, place: Place, path: Path, message: str) -> None:
        """Warn, unless the same was said of another place."""
        if message not in self._warned_once:
            self.warn(place, path, message)
        self._warned_once.setdefault(message, []).append((place, path))

    def warn_only_where(self, counts: Callable[[Path], bool]) -> None:
        """Move each warning of `warn_once` to the first of its places that counts. Without one, take it back."""
        for message, places in self._warned_once.items():
            place, path = places[0]
            self.warnings.pop(Problem(place, ".".join(path), message), None)
            if first := next((each for each in places if counts(each[1])), None):
                self.warn(*first, message)

    def place_of(self, path: Path) -> Place:
        """Find where the value at a path stands, or the nearest value around it."""
        while path and path not in self.places:
            path = path[:-1]
        return self.places.get(path, Place("stack"))

    def has_error(self, path: Path) -> bool:
        """Return whether an error in the value at a path, or around it, was noted; more would only follow from it."""
        return path in self._around_wrong or any(
            path[:length] in self._wrong for length in range(1, len(path) + 1)
        )

    def collect(self, place: Place, path: Path) -> "_Collecting":
        """Return a context in which errors are noted as those of this value; then the code after it goes on."""
        return _Collecting(self, place, path)

    def errors_to_warnings(self, prefix: str) -> None:
        """Let the errors so far be warnings."""
        for each in self.errors:
            self.warnings[Problem(each.place, each.key, prefix + each.message)] = None
        self.errors.clear()

    def check(self) -> None:
        """Raise `StackError` if there are errors."""
        if self.errors:
            self.enforce_refusals()
            raise StackError(in_order(self.errors), in_order(self.warnings))


class _Collecting:
    def __init__(self, problems: Problems, place: Place, path: Path) -> None:
        self._problems = problems
        self._place = place
        self._path = path

    def __enter__(self) -> None:
        """Begin."""

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> bool:
        if isinstance(error, LimitExceeded):
            raise StackError.at(self._place, self._path, str(error)) from None
        if isinstance(error, StackError):  # it has its place, and ends the reading
            return False
        if isinstance(error, Refused) and not self._problems.has_error(self._path):
            self._problems.error(self._place, self._path, str(error))
        return isinstance(error, Refused)
