"""The secrets and configs of a task: what is fetched from the managers, and what its container gets. Pure.

The data passes through the agent's memory on its way into the container. It is never saved, and never printed.
"""

from collections.abc import Callable, Iterator, Sequence

from msgspec import Struct

from agent.runtime.runtime import ContainerFile, SecretVariable
from covey.model.specs import ContainerSpec, FileReference, file_target
from covey.model.templates.file_template import fill_file_template
from covey.model.templates.secret_variables import check_values, variables_of
from covey.model.templates.template import Facts


class WantedFile(Struct, frozen=True, gc=False):
    """One version of a secret or config that a task needs. `title` is for people: `secret db`."""

    title: str
    file_id: str
    version: int


class FetchedFile(Struct, frozen=True, gc=False):
    """Its data. If it is `templated`, the templates in it are not filled in yet."""

    file_id: str
    version: int
    data: bytes
    templated: bool = False

    def __repr__(self) -> str:
        """Leave out the data, because events are printed in errors and logs."""
        return f"FetchedFile({self.file_id!r}, {self.version}, {len(self.data)} bytes)"


def wanted_files(spec: ContainerSpec) -> tuple[WantedFile, ...]:
    """List what a container needs, each once."""
    wanted = {
        (each.file, each.version): WantedFile(f"{noun} {each.name}", each.file, each.version)
        for noun, each in _references(spec)
    }
    return tuple(wanted.values())


def container_files(
    spec: ContainerSpec, fetched: Sequence[FetchedFile], facts: Facts | None
) -> tuple[ContainerFile, ...]:
    """Build the container's files. `spec` has its own templates filled in; `facts` are needed for templated files.

    Raises `InvalidArgument` for a template that cannot be filled in.
    """
    data = _filler(spec, fetched, facts)
    return tuple(
        ContainerFile(file_target(noun, each), data(noun, each), each.uid, each.gid, each.mode)
        for noun, each in _references(spec)
        if not each.env
    )


def secret_variables(
    spec: ContainerSpec, fetched: Sequence[FetchedFile], facts: Facts | None
) -> tuple[SecretVariable, ...]:
    """Build the variables that are secrets, like `container_files`.

    Raises `InvalidArgument` also for data that no variable can have. Managers cannot know what a template gives.
    """
    data = _filler(spec, fetched, facts)
    values = [(each, data("secret", each)) for each in variables_of(spec)]
    check_values(values)
    return tuple(SecretVariable(each.env, value.decode()) for each, value in values)


def _filler(
    spec: ContainerSpec, fetched: Sequence[FetchedFile], facts: Facts | None
) -> Callable[[str, FileReference], bytes]:
    """Return the function that gives the data of a secret or config, with its templates filled in."""
    by_version = {(each.file_id, each.version): each for each in fetched}

    def look_up(function: str, argument: str) -> bytes | None:
        if function == "env":
            values = (each.partition("=")[2] for each in spec.env if each.partition("=")[0] == argument)
            return next(values, "").encode()
        for noun, each in _references(spec):
            if noun == function and argument in (each.name, each.target, file_target(noun, each)):
                return by_version[each.file, each.version].data
        return None

    def build(noun: str, reference: FileReference) -> bytes:
        found = by_version[reference.file, reference.version]
        data = found.data
        if found.templated:
            assert facts is not None, "they are known by now"
            data = fill_file_template(noun, reference.name, data, facts, look_up)
        return data

    return build


def _references(spec: ContainerSpec) -> Iterator[tuple[str, FileReference]]:
    yield from (("secret", each) for each in spec.secrets)
    yield from (("config", each) for each in spec.configs)
