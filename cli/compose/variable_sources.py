"""Where variables come from: the shell, `.env` files, the name of the stack, and the env files of services.

The first that has a variable wins: the shell; `.env` beside the first file; for COMPOSE_PROJECT_NAME, the files'
`name`; in an included file, the `env_file` of its `include`, or else the `.env` of its folder. In `environment`, a name
without a value gets it from these, and a name with an empty value from the shell.
"""

from collections.abc import Container, Mapping, Sequence
from copy import copy
from posixpath import join

from covey import limits
from covey.errors import InvalidArgument
from covey.io.text_files import decode_text
from covey.model.names import listed
from covey.parse import environment

from .dotenv import VariableLine, parse_dotenv
from .files import ReadFile
from .problems import Place, Problems, StackError
from .variables import NamedValue, bounded

PROJECT_NAME = "COMPOSE_PROJECT_NAME"


def read_text(read: ReadFile, path: str, *, required: bool) -> str:
    """Return the text of a file with variables. A missing one that is not `required` is empty."""
    data = read(path, required) or b""
    if len(data) > limits.text_file_bytes_max:
        raise InvalidArgument(
            f"{path} is larger than {limits.text_file_bytes_max} bytes; is it the right file?"
        )
    return decode_text(data, path)


class VariableSources:
    """The variables of the files in `home`. The shell wins over `.env`, and that over the `.env` of an included folder.

    `used` and `from_dotenv` cover the variables that were looked up so far, also in included files.

    With `as_compose`, the files are read for `covey compose`, and `shell` has the variables of `.env` already.
    """

    def __init__(
        self,
        shell: Mapping[str, str],
        home: str,
        read: ReadFile,
        problems: Problems,
        *,
        as_compose: bool = False,
    ) -> None:
        self.shell = shell
        self.as_compose = as_compose
        self.lines = dict[NamedValue, VariableLine]()
        self.other_readings = dict[NamedValue, tuple[Place, str]]()
        """For a variable of a stack's env file: the file, and the other value that Compose reads there."""
        self.used = set[tuple[str, str]]()
        self.from_dotenv = set[str]()
        self.lookup = bounded(self._use)
        self._read = read
        self._problems = problems
        path = join(home, ".env")
        text = "" if as_compose else read_text(read, path, required=False)
        self._dotenv = parse_dotenv(text, path, shell.get, problems, lines=self.lines)
        self._project = dict[str, str]()
        self._included = dict[tuple[object, ...], VariableSources]()
        self._env_files = dict[tuple[str, bool, bool], dict[str, str]]()

    def name_project(self, name: str) -> None:
        """Let `COMPOSE_PROJECT_NAME` be this name, unless it is set; for Compose, in any case."""
        self._project[PROJECT_NAME] = name
        if self.as_compose:
            self.shell = {**self.shell, PROJECT_NAME: name}

    def for_included(self, paths: Sequence[str], *, required: bool) -> "VariableSources":
        """Return the variables of an included file, which has these `.env` files. Later ones win over earlier ones."""
        key = (required, *paths)
        if key not in self._included:
            self._included[key] = self._with_files(paths, required)
        return self._included[key]

    def _with_files(self, paths: Sequence[str], required: bool) -> "VariableSources":
        own = dict[str, str]()

        def outer(name: str) -> str | None:
            return own.get(name) if (known := self._value(name)) is None else known

        for path in paths:
            text = self._text(path, required)
            own.update(parse_dotenv(text, path, outer, self._problems, lines=self.lines))
        new = {name: value for name, value in own.items() if self._value(name) is None}
        if not new:
            return self
        inner = copy(self)
        inner._dotenv, inner._included, inner._env_files = self._dotenv | new, {}, {}
        inner.lookup = bounded(inner._use)
        return inner

    def env_file(self, path: str, *, required: bool, raw: bool) -> Mapping[str, str]:
        """Return the variables of a service's env file, as Docker's stacks read it: each value as it is written."""
        key = (path, required, raw)
        if key not in self._env_files:
            text = self._text(path, required)
            lines = (line.partition("=") for line in environment.env_file(text, path, self.shell))
            self._env_files[key] = {name: value for name, _, value in lines}
            if not raw:
                self._compare_with_compose(text, path, self._env_files[key])
        return self._env_files[key]

    def env_file_as_compose(
        self, path: str, earlier: Mapping[str, str], own: Mapping[str, str | None], *, required: bool
    ) -> Mapping[str, str]:
        """Add a service's env file to its `earlier` ones, read like `.env`. Values can use its `own` variables."""

        def outer(name: str) -> str | None:
            return own.get(name) if (known := self._value(name)) is None else known

        text, lines = self._text(path, required), dict[NamedValue, VariableLine]()
        found = parse_dotenv(text, path, outer, self._problems, earlier, lines)
        for (name, value), line in lines.items():
            if value is None:  # the service would start without it
                self._problems.error(line.place, (name,), line.fault)
        self.lines.update(lines)
        return found

    def warn_of_readings(self, given: Container[NamedValue]) -> None:
        """Warn of the variables that Compose reads otherwise, if services are `given` them as an env file has them."""
        names = dict[Place, list[str]]()
        for variable, (place, _) in self.other_readings.items():
            if variable in given:
                names.setdefault(place, []).append(variable[0])
        for place, own in names.items():
            self._warn_of_compose(place, f"reads other values for {listed(own, 20)}")

    def _text(self, path: str, required: bool) -> str:
        text = read_text(self._read, path, required=required)
        self._problems.size_of_files.add(chars=len(text))
        return text

    def _compare_with_compose(self, text: str, path: str, ours: Mapping[str, str]) -> None:
        try:
            theirs = parse_dotenv(text, path, self._value, Problems())
        except StackError as error:
            self._warn_of_compose(Place(path), f"refuses line {error.problems[0].place.line}")
            return
        for name, value in ours.items():
            if theirs.get(name, value) != value:
                self.other_readings[name, value] = (Place(path), theirs[name])
        if ours.keys() != theirs.keys():  # not named: the further lines of a quoted value can be a key
            self._warn_of_compose(Place(path), "reads other variables")

    def _warn_of_compose(self, place: Place, outcome: str) -> None:
        self._problems.warn(
            place,
            (),
            "in an env_file, quotes, comments and $ are a part of the value, as in Docker's stacks, but Compose "
            f"{outcome}; write values as the program should get them, or confirm that they are with format: raw",
            is_risk=True,
        )

    def _value(self, name: str) -> str | None:
        return next((each[name] for each in (self.shell, self._dotenv, self._project) if name in each), None)

    def _use(self, name: str) -> str | None:
        value = self._value(name)
        if value:
            self.used.add((name, value))
        if name not in self.shell and name in self._dotenv:
            self.from_dotenv.add(name)
        return value
