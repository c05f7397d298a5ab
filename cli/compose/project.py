"""Finds the files, the variables and the name of a project as Compose does, for `covey compose`.

The first source that applies is used, as in Compose 5.5.1:

* Files: `-f`; COMPOSE_FILE; `compose.yaml` and the like in this folder or the nearest one above, with its override
  file.
* Variables: the shell; `--env-file` or COMPOSE_ENV_FILES, or else `.env`.
* The name: `-p`; COMPOSE_PROJECT_NAME; `name` in the files; the folder.
* Profiles: `--profile`; COMPOSE_PROFILES. Naming a service adds its profiles.

Unlike in a stack, `stdin_open` and `links` without an alias have an effect, only the secrets and configs that services
mount are read, and these may be empty.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from posixpath import basename, dirname, join, normpath

from msgspec import Struct

from covey.errors import InvalidArgument
from covey.model.names import name_fault

from .dotenv import VariableLine, parse_dotenv
from .files import STANDARD_INPUT, ReadFile
from .problems import Place, Problem, Problems
from .variable_sources import PROJECT_NAME, read_text
from .variables import NamedValue

FILE_NAMES = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
_OVERRIDE_NAMES = tuple(
    f"{stem}.override.{end}" for stem in ("compose", "docker-compose") for end in ("yml", "yaml")
)


class ProjectOptions(Struct, frozen=True):
    """What the flags of `covey compose` say."""

    files: Sequence[str] = ()
    name: str = ""
    directory: str = ""
    env_files: Sequence[str] = ()
    profiles: Sequence[str] = ()


class Project(Struct, frozen=True):
    """Where a project is. `files` are as messages show them, seen from `working_directory`; there may be none.

    Relative paths in them begin at `home`. `variables` are those of the shell and of the `.env` files. `name` is empty
    unless a flag or a variable gives one.
    """

    files: tuple[str, ...]
    working_directory: str
    home: str
    variables: Mapping[str, str]
    name: str = ""
    profiles: tuple[str, ...] = ()
    warnings: tuple[Problem, ...] = ()
    lines: Mapping[NamedValue, VariableLine] = {}

    def named(self, name_in_files: str) -> str:
        """Return the name of the project. Without any other, it is that of its folder."""
        source = name_in_files or basename(self.home)
        name = self.name or _normalized(source)
        if fault := name_fault(name):
            what = f"the project name {name!r}" if name else f"the project name made of {source!r}"
            raise InvalidArgument(f"{what} {fault}; give one with -p, or write `name: shop` into the file")
        return name


def find_project(
    options: ProjectOptions, shell: Mapping[str, str], read: ReadFile, directory: str
) -> Project:
    """Find the project that a command in `directory` means. Raises `InvalidArgument` for wrong names and env files."""
    problems, files, lines = Problems(), tuple(options.files), dict[NamedValue, VariableLine]()

    def home() -> str:
        first = next((dirname(file) for file in files if file != STANDARD_INPUT), "")
        return normpath(join(directory, options.directory or first))

    def with_env_files(known: Mapping[str, str]) -> dict[str, str]:
        named = options.env_files or _split(shell.get("COMPOSE_ENV_FILES", ""), ",")
        disabled = shell.get("COMPOSE_DISABLE_ENV_FILE", "").lower() in ("1", "t", "true")
        found = dict[str, str]()
        for path in named or ([] if disabled else [join(home(), ".env")]):
            text = read_text(read, join(directory, path), required=bool(named))
            found = parse_dotenv(text, path, known.get, problems, found, lines)
        return {**found, **known}

    variables, start = with_env_files(shell), home()  # they can name the files
    files = files or _split(variables.get("COMPOSE_FILE", ""), variables.get("COMPOSE_PATH_SEPARATOR") or ":")
    files = files or tuple(_seen_from(directory, path) for path in _usual_files(start, read, problems))
    if home() != start:
        variables = with_env_files(variables)
    name = options.name or variables.get(PROJECT_NAME, "")
    if name != _normalized(name):
        raise InvalidArgument(
            f"{'-p' if options.name else PROJECT_NAME}: {name!r} is not the name of a project; use lower-case "
            "letters, digits, - and _, and begin with a letter or digit"
        )
    profiles = tuple(options.profiles) or _split(variables.get("COMPOSE_PROFILES", ""), ",")
    return Project(files, directory, home(), variables, name, profiles, tuple(problems.warnings), lines)


def _split(text: str, separator: str) -> tuple[str, ...]:
    return tuple(filter(None, (each.strip() for each in text.split(separator))))


def _normalized(name: str) -> str:
    return re.sub("[^a-z0-9_-]", "", name.lower()).lstrip("_-")


def _seen_from(directory: str, path: str) -> str:
    return basename(path) if dirname(path) == directory else path


def _usual_files(folder: str, read: ReadFile, problems: Problems) -> Iterator[str]:
    """Yield the file of the nearest folder that has one, and then its override file."""

    def first_of(names: Sequence[str]) -> list[str]:
        found = [name for name in names if read(join(folder, name), False) is not None]
        for name in found[1:]:
            problems.warn(
                Place(join(folder, name)),
                (),
                f"this file is ignored, because {found[0]} takes precedence; remove one",
            )
        return [join(folder, name) for name in found[:1]]

    while not (main := first_of(FILE_NAMES)):
        if folder == dirname(folder):
            return
        folder = dirname(folder)
    yield from (*main, *first_of(_OVERRIDE_NAMES))
