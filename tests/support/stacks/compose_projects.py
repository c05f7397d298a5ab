"""Folders with what Compose makes of them. Unit tests hold Covey to this, and `make clients` holds Compose to it."""

from collections.abc import Mapping
from pathlib import Path

from msgspec import Struct

from cli.compose import ProjectOptions

FOLDER = "My Shop.2"
NAME = "myshop2"


class ProjectCase(Struct, frozen=True):
    """Files, and a command in the folder `at`. It finds `services`, each with its environment, and the name `name`."""

    files: Mapping[str, str | bytes]
    services: Mapping[str, Mapping[str, str]]
    name: str = NAME
    options: ProjectOptions = ProjectOptions()
    shell: Mapping[str, str] = {}
    at: str = "."

    def write(self, parent: Path) -> Path:
        """Write the files, and return the working directory."""
        for name, content in self.files.items():
            path = parent / FOLDER / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content.encode() if isinstance(content, str) else content)
        (parent / FOLDER / self.at).mkdir(exist_ok=True)
        return (parent / FOLDER / self.at).resolve()

    def flags(self) -> list[str]:
        """Return the options as they are typed."""
        given = {
            "-f": self.options.files,
            "-p": [self.options.name],
            "--project-directory": [self.options.directory],
            "--env-file": self.options.env_files,
            "--profile": self.options.profiles,
        }
        return [word for flag, values in given.items() for value in values if value for word in (flag, value)]


def one(key: str, more: str = "") -> str:
    return f"services: {{{key}: {{image: a, {more}}}}}\n"


_A = {"a": dict[str, str]()}
_AB = {"a": dict[str, str](), "b": {}}
_USES = one("a", "environment: {V: '${V:-unset}', W: '${W:-unset}'}")
_PROFILES = "services: {a: {image: a}, b: {image: a, profiles: [x]}, c: {image: a, profiles: [y]}}"

PROJECTS = {
    "the first of the usual names": ProjectCase(
        {"compose.yaml": one("a"), "compose.yml": one("b"), "docker-compose.yml": one("c")}, _A
    ),
    "the old name": ProjectCase({"docker-compose.yml": one("a"), "docker-compose.yaml": one("b")}, _A),
    "an override file of another name": ProjectCase(
        {"compose.yaml": one("a"), "docker-compose.override.yml": one("b")}, _AB
    ),
    "an override file that is commented out": ProjectCase(
        {"compose.yaml": one("a"), "compose.override.yaml": "# services:\n"}, _A
    ),
    "a dependency that is not required, of a profile that is off": ProjectCase(
        {
            "compose.yaml": "services: {b: {image: a, profiles: [x]}, "
            "a: {image: a, depends_on: {b: {condition: service_started, required: false}}}}"
        },
        _A,
    ),
    "the first override file": ProjectCase(
        {"compose.yaml": one("a"), "compose.override.yml": one("b"), "compose.override.yaml": one("c")}, _AB
    ),
    "no override file with -f": ProjectCase(
        {"compose.yaml": one("a"), "compose.override.yml": one("b")},
        _A,
        options=ProjectOptions(["compose.yaml"]),
    ),
    "a folder above": ProjectCase(
        {
            "compose.yaml": _USES,
            ".env": "V=top\nW=top",
            "s/.env": "V=here",
            "s/compose.override.yml": one("b"),
        },
        {"a": {"V": "here", "W": "top"}},
        at="s",
    ),
    "-f in another folder": ProjectCase(
        {"s/c.yml": _USES, "s/.env": "V=s", ".env": "W=top"},
        {"a": {"V": "s", "W": "unset"}},
        "s",
        ProjectOptions(["s/c.yml"]),
    ),
    "a project directory": ProjectCase(
        {"c.yml": _USES, "s/.env": "V=s", ".env": "W=top"},
        {"a": {"V": "s", "W": "unset"}},
        "s",
        ProjectOptions(["c.yml"], directory="s"),
    ),
    "COMPOSE_FILE": ProjectCase(
        {"a.yml": one("a"), "b.yml": one("b"), "compose.yaml": one("c")},
        _AB,
        shell={"COMPOSE_FILE": "a.yml:b.yml"},
    ),
    "COMPOSE_FILE in .env": ProjectCase(
        {
            "s/a.yml": one("a"),
            "b.yml": one("b"),
            ".env": "COMPOSE_PATH_SEPARATOR=;\nCOMPOSE_FILE=s/a.yml;b.yml",
        },
        _AB,
        "s",
    ),
    "env files instead of .env": ProjectCase(
        {"compose.yaml": _USES, ".env": "W=dot", "e": "V=e", "f": "V=f$V"},
        {"a": {"V": "fe", "W": "unset"}},
        options=ProjectOptions(env_files=["e", "f"]),
    ),
    "COMPOSE_ENV_FILES": ProjectCase(
        {"compose.yaml": _USES, ".env": "W=dot", "e": "V=e"},
        {"a": {"V": "e", "W": "unset"}},
        shell={"COMPOSE_ENV_FILES": "e"},
    ),
    "COMPOSE_DISABLE_ENV_FILE": ProjectCase(
        {"compose.yaml": _USES, ".env": "W=dot"},
        {"a": {"V": "unset", "W": "unset"}},
        shell={"COMPOSE_DISABLE_ENV_FILE": "true"},
    ),
    "the shell before .env": ProjectCase(
        {"compose.yaml": _USES, ".env": "V=dot\nW=$V"},
        {"a": {"V": "shell", "W": "shell"}},
        shell={"V": "shell"},
    ),
    "a name in the file": ProjectCase(
        {"compose.yaml": "name: Old\n" + one("a"), "compose.override.yml": "name: _New.$V", ".env": "V=1"},
        _A,
        "new1",
    ),
    "a variable before the file's name": ProjectCase(
        {"compose.yaml": "name: own\n" + one("a"), ".env": "COMPOSE_PROJECT_NAME=dot"}, _A, "dot"
    ),
    "-p before all": ProjectCase(
        {"compose.yaml": one("a", "environment: {N: $COMPOSE_PROJECT_NAME}")},
        {"a": {"N": "flag"}},
        "flag",
        ProjectOptions(name="flag"),
        {"COMPOSE_PROJECT_NAME": "shell"},
    ),
    "the folder's name as a variable": ProjectCase(
        {"compose.yaml": one("a", "environment: {N: $COMPOSE_PROJECT_NAME}")}, {"a": {"N": NAME}}
    ),
    "no profile": ProjectCase({"compose.yaml": _PROFILES}, _A),
    "--profile before the variable": ProjectCase(
        {"compose.yaml": _PROFILES, ".env": "COMPOSE_PROFILES=y"}, _AB, options=ProjectOptions(profiles=["x"])
    ),
    "COMPOSE_PROFILES": ProjectCase({"compose.yaml": _PROFILES, ".env": "COMPOSE_PROFILES=z, x"}, _AB),
    "all profiles": ProjectCase(
        {"compose.yaml": _PROFILES}, {**_AB, "c": {}}, options=ProjectOptions(profiles=["*"])
    ),
    "an env_file": ProjectCase(
        {
            "compose.yaml": one("a", "env_file: [e, f], environment: {OWN: own}"),
            ".env": "DOT=dot",
            "e": "export A='a $b' # note\nB=\"1\\n2\"\nC=$DOT$OWN\nDOT\nUNSET\nOWN=e",
            "f": "B=f$B",
        },
        {"a": {"A": "a $b", "B": "f1\n2", "C": "dotown", "DOT": "dot", "OWN": "own"}},
    ),
    "a raw env_file": ProjectCase(
        {"compose.yaml": one("a", "env_file: [{path: e, format: raw}]"), "e": "A='a' # b"},
        {"a": {"A": "'a' # b"}},
    ),
    "an empty value stays empty": ProjectCase(
        {"compose.yaml": one("a", "environment: [A=, B], env_file: e"), "e": "C=", ".env": "B=dot"},
        {"a": {"A": "", "B": "dot", "C": ""}},
        shell={"A": "shell", "C": "shell"},
    ),
    "an override by Compose's rules": ProjectCase(
        {
            "compose.yaml": one("a", "environment: {A: a, B: b}"),
            "compose.override.yml": "services: {a: {environment: {A: ''}, env_file: e}}",
            "e": "B=e",
        },
        {"a": {"A": "", "B": "b"}},
    ),
    "files from Windows": ProjectCase(
        {
            "compose.yaml": b"\xef\xbb\xbfservices:\r\n  a:\r\n    image: a\r\n    env_file: e\r\n",
            ".env": b"\xef\xbb\xbfCOMPOSE_PROJECT_NAME=win\r\nV=v\r\n",
            "e": b'\xef\xbb\xbfA=$V\r\n\r\nB="b"\r\n',
        },
        {"a": {"A": "v", "B": "b"}},
        "win",
    ),
}
