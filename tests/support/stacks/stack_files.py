"""Stack files for tests: texts by name, as the loader reads them."""

from collections.abc import Mapping

from cli.compose import (
    LoadedStack,
    ProjectOptions,
    StackError,
    check_convertible,
    convert,
    find_project,
    load_project,
    load_stack,
)
from covey.errors import InvalidArgument
from covey.model.stacks import StackSpecs

FOLDER = "/stacks/shop"


def reader(files: Mapping[str, str | bytes]):
    """Return a reader for an in-memory folder."""

    def read(path: str, required: bool = True) -> bytes | None:
        name = path.removeprefix(f"{FOLDER}/")
        if name not in files:
            if required:
                raise InvalidArgument(f"{path} does not exist; check the path")
            return None
        content = files[name]
        return content.encode() if isinstance(content, str) else content

    return read


def load(*texts: str | bytes, shell: Mapping[str, str] | None = None, **others: str | bytes) -> LoadedStack:
    """Load stack files called `1.yml`, `2.yml`... with others beside them; `env` is called `.env`, `a_yml` is `a.yml`."""
    files = {f"{number}.yml": text for number, text in enumerate(texts, 1)}
    beside = {".env" if name == "env" else name.replace("_", "."): text for name, text in others.items()}
    return load_stack(list(files), shell or {}, reader({**files, **beside}), FOLDER)


def problems(*texts: str | bytes, shell: Mapping[str, str] | None = None, **others: str | bytes) -> list[str]:
    """Return what is wrong with stack files, a line each."""
    try:
        load(*texts, shell=shell, **others)
    except InvalidArgument as error:
        return str(error).split("\n")
    return []


def refusals(loaded: LoadedStack) -> list[str]:
    """Return why files that could be loaded cannot be deployed, a line each."""
    try:
        check_convertible(loaded, whole=True)
    except StackError as error:
        return [str(each) for each in error.problems]
    return []


def web_with_volumes(settings: str) -> str:
    return f"services: {{db: {{image: db}}, web: {{image: web, {settings}}}}}\nvolumes: {{data: }}\n"


def project(text: str, override: str = "", named: tuple[str, ...] = ()) -> LoadedStack:
    read = reader({"compose.yaml": text, "compose.override.yaml": override})
    return load_project(find_project(ProjectOptions(), {}, read, FOLDER), read, named)


def specs(loaded: LoadedStack, files: Mapping[str, str] = {}) -> StackSpecs:
    return convert(loaded, "shop", reader(files))


def web(settings: str, db: str = "") -> str:
    return f"services: {{web: {{image: web, {settings}}}, db: {{image: db, {db}}}}}\n"
