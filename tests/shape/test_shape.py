"""The repository's shape, as tests: how long, who may wait, whose names, which words."""

import ast
import re
import tomllib
from collections import defaultdict
from collections.abc import Iterator
from functools import cache
from importlib.metadata import packages_distributions
from pathlib import Path

import pytest

from tests.support import repository
from tests.support.syntax import parse, walk

ROOT = Path(__file__).parents[2]
TOPS = ("covey", "cli", "manager", "agent", "gateway", "node", "devcluster")
GENERATED = (ROOT / "covey" / "v1", ROOT / "gateway" / "v1")
LONGEST_FILE_LINES = 600
LONGEST_FUNCTION_LINES = 50
EXCEPTIONS = tomllib.loads((Path(__file__).parent / "exceptions.toml").read_text())

# Code that decides neither waits nor reads a clock or randomness. A file that may says why in a line `# shell: WHY` below
# its docstring; `io/` folders need none, nor do interfaces (Protocols). These packages do not decide anything:
GLUE = (
    *(f"covey/{name}" for name in "archives builds client identity images io wire".split()),
    "cli",
    "devcluster",
)
DECIDING_IN_GLUE = ("cli/compose/", "cli/migration/")
MARK = re.compile(r"^# shell: \S+", re.MULTILINE)

# What a state machine takes and returns is called so in each module; `Part` is public in both of its homes.
# `ClusterImage` is the model's, and the released name of `ShownImage`.
ONCE_PER_MODULE = {"Event", "Effect", "Key", "Part", "ClusterImage"}

BANNED_CALLS = {
    "time": {"time", "time_ns", "monotonic", "monotonic_ns", "perf_counter", "thread_time", "perf_counter_ns", "sleep"},
    "datetime": {"now", "utcnow", "today"},
    "date": {"today"},
    "random": {
        "random", "randint", "randrange", "choice", "choices", "sample", "shuffle", "uniform",
        "getrandbits", "randbytes", "seed", "gauss", "expovariate", "triangular", "betavariate", "SystemRandom",
    },
    "os": {"urandom", "fork"},
    "uuid": {"uuid1", "uuid4"},
    "secrets": {"token_bytes", "token_hex", "token_urlsafe", "randbelow", "choice"},
}  # fmt: skip
# Put together from halves, so that this file does not name what it forbids.
FORBIDDEN_WORDS = (
    "/wo" + "rk/",
    "py" + "pi.org",
    "python" + "hosted.org",
    "deb.deb" + "ian.org",
    "proxy.go" + "lang.org",
)


@cache
def sources() -> tuple[Path, ...]:
    """Our own Python files, without what protoc wrote."""
    found = (path for top in TOPS for path in sorted((ROOT / top).rglob("*.py")))
    return tuple(path for path in found if path.parent not in GENERATED)


@cache
def tree(path: Path) -> ast.Module:
    return parse(path.read_text())


def name_of(path: Path) -> str:
    return path.relative_to(ROOT).as_posix()


def is_marked(path: Path) -> bool:
    """Whether the file says below its docstring why it may wait."""
    docstring = tree(path).body[0]
    below = path.read_text().splitlines()[docstring.end_lineno or 0 :]
    return MARK.match("\n".join(below).lstrip("\n")) is not None


def decides(path: Path) -> bool:
    """Whether a file is one of those that decide: all, but for glue and what is in an `io/` folder."""
    is_glue = any(name_of(path).startswith(f"{package}/") for package in GLUE)
    return "io" not in path.parts and (not is_glue or name_of(path).startswith(DECIDING_IN_GLUE))


def tracked() -> Iterator[tuple[str, str]]:
    """Every text file of the repository, with its text."""
    for name in repository.files():
        try:
            yield name, (ROOT / name).read_text()
        except UnicodeDecodeError:
            continue


def test_there_is_something_to_look_at() -> None:
    assert len(sources()) > len(TOPS)


def test_files_stay_small() -> None:
    long = {name_of(path) for path in sources() if len(path.read_text().splitlines()) > LONGEST_FILE_LINES}
    allowed = set(EXCEPTIONS["files"])
    assert not long - allowed, "split by idea, or give the reason in exceptions.toml"
    assert not allowed - long, "short again: take it out of exceptions.toml"


def test_functions_fit_a_screen() -> None:
    long = {
        f"{name_of(path)}:{node.name}"
        for path in sources()
        for node in walk(tree(path))
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef))
        and (node.end_lineno or 0) - node.lineno >= LONGEST_FUNCTION_LINES
    }
    allowed = set(EXCEPTIONS["functions"])
    assert not long - allowed, "split by idea, or give the reason in exceptions.toml"
    assert not allowed - long, "short again: take it out of exceptions.toml"


def awaits(module: ast.Module) -> Iterator[str]:
    """Where code waits; what interfaces declare does not."""
    interfaces = (
        node
        for node in walk(module)
        if isinstance(node, ast.ClassDef) and any("Protocol" in ast.unparse(base) for base in node.bases)
    )
    declared = {id(node) for interface in interfaces for node in walk(interface)}
    for node in walk(module):
        waits = isinstance(node, (ast.AsyncFunctionDef, ast.Await, ast.AsyncFor, ast.AsyncWith))
        if waits and id(node) not in declared:
            yield f"{node.lineno}: waits"


def banned_calls(module: ast.Module) -> Iterator[str]:
    """Calls that bring in a clock or dice. A parameter that happens to be named `random` is no such thing."""
    nodes = walk(module)
    imports = [node for node in nodes if isinstance(node, (ast.Import, ast.ImportFrom))]
    imported = {alias.asname or alias.name.partition(".")[0] for node in imports for alias in node.names}
    for node in imports:
        if isinstance(node, ast.ImportFrom) and node.module in BANNED_CALLS:
            banned = [alias.name for alias in node.names if alias.name in BANNED_CALLS[node.module]]
            yield from (f"{node.lineno}: from {node.module} import {name}" for name in banned)
    names = set().union(*BANNED_CALLS.values())
    for node in nodes:
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr in names:
            path = ast.unparse(node.func.value).split(".")
            if path[0] in imported and node.func.attr in BANNED_CALLS.get(path[-1], ()):
                yield f"{node.lineno}: {ast.unparse(node.func)}()"


def impurities(path: Path) -> list[str]:
    """Why a file is no deciding code."""
    return [*awaits(tree(path)), *banned_calls(tree(path))]


def test_deciding_code_neither_waits_nor_reads_a_clock() -> None:
    unmarked = (path for path in sources() if decides(path) and not is_marked(path))
    found = [f"{name_of(path)}:{what}" for path in unmarked for what in impurities(path)]
    assert not found, (
        "pass the time and randomness in, move the waiting out, or say why below the docstring: # shell: WHY"
    )


def test_files_marked_as_shell_do_wait() -> None:
    marked = [path for path in sources() if decides(path) and is_marked(path)]
    assert marked
    assert not [name_of(path) for path in marked if not impurities(path)], "take the line `# shell: ...` out"


def test_marks_stand_where_they_count() -> None:
    needless = [
        name_of(path)
        for path in sources()
        if MARK.search(path.read_text()) and not (decides(path) and is_marked(path))
    ]
    assert not needless, "`# shell: WHY` stands below the docstring, in packages that decide, outside io/"


def test_packages_that_do_not_decide_exist() -> None:
    assert not [package for package in GLUE if not (ROOT / package / "__init__.py").exists()]


def test_an_awaiting_function_is_found_but_not_in_an_interface() -> None:
    assert list(awaits(ast.parse("async def f(): ...")))
    assert not list(awaits(ast.parse("class Disk(Protocol):\n    async def read(self) -> bytes: ...")))


@pytest.mark.parametrize(
    "text",
    ["import time\ntime.time()", "from random import choice", "import datetime\ndatetime.datetime.now()"],
)
def test_a_planted_clock_is_found(text: str) -> None:
    assert list(banned_calls(ast.parse(text)))


def test_a_seeded_random_may_be_used() -> None:
    assert not list(
        banned_calls(ast.parse("def f(dice): return dice.choice([1, 2])\nrng = random.Random(1)"))
    )


def defined_types(module: ast.Module) -> Iterator[str]:
    """Classes and type aliases of a module; type variables are names of nothing."""
    for node in module.body:
        if isinstance(node, ast.ClassDef):
            yield node.name
        elif isinstance(node, ast.Assign) and isinstance(node.targets[0], ast.Name):
            name = node.targets[0].id
            is_type = name[0].isupper() and not name.isupper()
            if is_type and not ast.unparse(node.value).startswith(("TypeVar(", "ParamSpec(")):
                yield name


def test_a_type_is_defined_once() -> None:
    homes = defaultdict(list)
    for path in sources():
        for name in defined_types(tree(path)):
            homes[name].append(name_of(path))
    several = {name: paths for name, paths in homes.items() if len(paths) > 1 and name not in ONCE_PER_MODULE}
    assert not several, "one word, one meaning: give the less known one the word of its domain"


def test_nobody_else_installs_our_names() -> None:
    owners = packages_distributions()
    for name in TOPS:
        assert set(owners.get(name, [])) <= {"covey"}, f"another distribution installs a package named {name}"


def test_every_package_opens_with_prose() -> None:
    def words(path: Path) -> int:
        return len((ast.get_docstring(tree(path)) or "").split())

    thin = {
        name_of(path): words(path) for path in sources() if path.name == "__init__.py" and words(path) < 25
    }
    assert not thin, "say what the package is, how it is used, and the rules inside"


def test_folders_with_code_are_packages() -> None:
    bare = {name_of(path.parent) for path in sources() if not (path.parent / "__init__.py").exists()}
    assert not bare


def test_words_that_do_not_belong_here() -> None:
    found = [f"{name}: {word}" for name, text in tracked() for word in FORBIDDEN_WORDS if word in text]
    assert not found


@pytest.mark.parametrize("lock", sorted(path.name for path in ROOT.glob("requirements*.lock")))
def test_lock_files_have_hashes_and_name_no_index(lock: str) -> None:
    text = (ROOT / lock).read_text()
    entries = re.split(r"\n(?=[A-Za-z0-9])", text)
    assert len(entries) > 1
    for entry in entries:
        if not entry.startswith("#"):
            assert "--hash=sha256:" in entry, entry.splitlines()[0]
    assert not re.search(r"(?m)^\s*(--index-url|--extra-index-url|--find-links|-i |-f )", text)
    assert "://" not in text


def test_hosts_get_the_versions_that_are_tested() -> None:
    tested, shipped = (
        set(re.findall(r"(?m)^([\w.-]+)==(\S+)", (ROOT / lock).read_text()))
        for lock in ("requirements.lock", "requirements-host.lock")
    )
    assert shipped & tested
    assert not {(name, version) for name, version in shipped - tested if name in dict(tested)}


def test_supported_pythons_are_the_same_everywhere() -> None:
    """Tests run on one of them; one type checker checks for the oldest, the other one for the newest."""
    settings = tomllib.loads((ROOT / "pyproject.toml").read_text())
    classifiers = settings["project"]["classifiers"]
    versions = [each.rpartition(" ")[2] for each in classifiers if ":: Python :: 3." in each]
    oldest, newest = versions[0], versions[-1]
    assert settings["project"]["requires-python"] == f">={oldest}"
    assert settings["tool"]["mypy"]["python_version"] == newest
    assert settings["tool"]["basedpyright"]["pythonVersion"] == oldest
    assert f"Python {oldest} to {newest}" in (ROOT / "docs/how-to/deploy-on-hosts.md").read_text()
    setup = (ROOT / "deploy/setup.sh").read_text()
    pinned = (ROOT / ".python-version").read_text().strip()  # setup.sh tries that first
    assert pinned in versions
    assert not [version for version in versions if version != pinned and f" python{version}" not in setup]


def test_changelog_keeps_its_shape() -> None:
    lines = (ROOT / "CHANGELOG.md").read_text().splitlines()
    assert lines[0] == "# Changelog"
    versions = [line for line in lines if line.startswith("## ")]
    assert versions, "at least '## Unreleased'"
    for line in versions:
        assert line == "## Unreleased" or re.fullmatch(r"## \d+\.\d+\.\d+ \(\d{4}-\d{2}-\d{2}\)", line), line
    sections = {line for line in lines if line.startswith("### ")}
    assert sections <= {
        "### Added",
        "### Changed",
        "### Deprecated",
        "### Removed",
        "### Fixed",
        "### Security",
        "### Upgrade steps",
    }
