"""Loads a stack: reads its files with what they include and extend, merges them, and checks that they fit together."""

from collections.abc import Callable, Mapping, Sequence
from itertools import groupby
from posixpath import dirname, join, normpath
from typing import TypeVar

from msgspec import Struct
from msgspec.structs import replace

from covey.errors import InvalidArgument, Refused

from .check import check_stack, with_usable_settings
from .files import STANDARD_INPUT, ReadFile
from .items import StackItem, texts
from .layers import Layer, Layers, StackSource
from .merge import MergeRules, merge_services, replacing_paths
from .problems import Path, Problem, Problems, StackError, in_order
from .read_objects import network, stack_file, volume
from .read_service import service
from .stack import ComposeBuild, ComposeService, Stack
from .variable_sources import VariableSources

T = TypeVar("T")


class LoadedStack(Struct, frozen=True):
    """A stack, and what to tell the user about it.

    `from_dotenv` are the variables that came from a file `.env`, which Docker does not read. `corrected` are the names
    and values of those to which earlier releases gave another value. `file_data` has the values for secrets and configs
    that name a variable, by their paths.
    """

    stack: Stack
    problems: Problems
    from_dotenv: tuple[str, ...] = ()
    corrected: tuple[tuple[str, str], ...] = ()
    file_data: Mapping[Path, str] = {}

    @property
    def warnings(self) -> tuple[Problem, ...]:
        """Return what has no effect, or not the expected one."""
        return in_order(self.problems.warnings)

    @property
    def relative_binds(self) -> list[str]:
        """Return the sources of the bind mounts that the files have as relative paths."""
        mounts = (mount for each in self.stack.services.values() for mount in each.volumes)
        return sorted(self.problems.relative_binds.intersection(mount.source for mount in mounts))

    def refusal(self, path: Path, error: Refused) -> StackError:
        """Return what managers say of `("services", "web")` or `("networks", "front")` with its place in the file."""
        return StackError.at(self.problems.place_of(path), path, str(error))


def load_stack(
    files: Sequence[str], environment: Mapping[str, str], read: ReadFile, directory: str, name: str = ""
) -> LoadedStack:
    """Load the stack of one or more files; later ones are laid over earlier ones. `-` is standard input.

    `environment` is the shell's, and `directory` the absolute path of the working directory. `name` is what the command
    calls the stack. Raises `StackError` with all problems, or another `InvalidArgument` if a file cannot be read as YAML
    at all.
    """
    if not files:
        raise InvalidArgument("no stack file is given; name one with --compose-file")
    paths = [file if file == STANDARD_INPUT else normpath(join(directory, file)) for file in files]
    home = directory if paths[0] == STANDARD_INPUT else dirname(paths[0])
    problems = Problems()
    variables, layers = VariableSources(environment, home, read, problems), Layers(read, problems)
    sources = [StackSource(path, file, home, variables) for path, file in zip(paths, files, strict=True)]
    own_name = next(filter(None, [layers.name_in(source) for source in sources][::-1]), "")
    if own_name:  # Docker's stacks refuse such a file. In all others they leave the variable unset.
        variables.name_project(name or own_name)
    for source in sources:
        layers.add_file(source)
    sections = layers.sections
    stack = Stack(
        name=own_name,
        services=_services(sections["services"], variables.lookup("COMPOSE_PROFILES") or "", problems),
        networks=_objects(sections["networks"], network),
        volumes=_objects(sections["volumes"], volume),
        secrets=_objects(sections["secrets"], stack_file),
        configs=_objects(sections["configs"], stack_file),
    )
    stack = with_usable_settings(stack, problems)
    check_stack(stack, problems)
    problems.check()
    data = _file_data(stack, layers)
    used, corrected = sorted(variables.from_dotenv), sorted(variables.corrected)
    return LoadedStack(stack, problems, tuple(used), tuple(corrected), data)


def _objects(section: Mapping[str, Sequence[Layer]], read: Callable[[StackItem], T]) -> dict[str, T]:
    """Read networks, volumes, secrets or configs. The last definition replaces the others."""
    found = dict[str, T]()
    for name, (*_, last) in section.items():
        with last.item.problems.collect(last.item.place, last.item.path):
            found[name] = read(last.item)
    return found


def _file_data(stack: Stack, layers: Layers) -> dict[Path, str]:
    found = dict[Path, str]()
    for section, files in (("secrets", stack.secrets), ("configs", stack.configs)):
        for name, file in files.items():
            variables = layers.sections[section][name][-1].item.scope.variables
            if file.environment and (value := variables.lookup(file.environment)) is not None:
                found[section, name] = value
    return found


def _services(
    section: Mapping[str, Sequence[Layer]], profiles: str, problems: Problems
) -> dict[str, ComposeService]:
    """Read the services. Those whose profiles are not chosen are left out unread, with a warning."""
    chosen, found = {each.strip() for each in profiles.split(",")}, dict[str, ComposeService]()
    for name, layers in section.items():
        path = ("services", name)
        own = [profile for layer in layers for profile in _profiles(layer.item)]
        if own and chosen.isdisjoint((*own, "*")):
            remedy = f"to have it, set COMPOSE_PROFILES={own[0]}"
            problems.warn(problems.place_of(path), path, f"this is left out; {remedy}")
            continue
        with problems.collect(layers[-1].item.place, path):
            merged = None
            for _, of_file in groupby(layers, lambda layer: layer.file_number):
                new = _service_of_file(list(of_file), name, problems)
                merged = merge_services(merged, new, MergeRules.DOCKER, name, problems)
            assert merged is not None, "a service has a definition"
            found[name] = replace(merged, profiles=(), build=_with_context(merged.build, layers))
    return found


def _with_context(build: ComposeBuild | None, layers: Sequence[Layer]) -> ComposeBuild | None:
    """Fill in the context that no definition names: the folder of the first one that has `build`."""
    if build is None or build.context:
        return build
    return replace(
        build, context=next(each.item for each in layers if each.item.node.get("build")).scope.directory
    )


def _profiles(item: StackItem) -> tuple[str, ...]:
    node, path = item.node.get("profiles"), (*item.path, "profiles")
    if node and node.value is not None:
        with item.problems.collect(node.place, path):
            return texts(StackItem(node, path, item.scope))
    return ()


def _service_of_file(layers: list[Layer], name: str, problems: Problems) -> ComposeService:
    """Read a service with what it extends, and what included files say of it. Any `environment` wins over env files."""
    replaced = set[Path]()
    for at in reversed(range(len(layers) - 1)):
        replaced.update(replacing_paths(layers[at + 1].item.node))
        layers[at] = layers[at].without(replaced)
    merged, of_env_files = None, dict[str, str | None]()
    for item in (layer.item for layer in layers):
        new, variables = service(item)
        merged = merge_services(merged, new, MergeRules.COMPOSE, name, problems)
        of_env_files |= variables
        for (
            key,
            place,
        ) in item.node.keys.items():  # later checks name this service, not the one that it extends
            problems.places["services", name, key] = place
    assert merged is not None, "a service has a definition"
    return replace(merged, environment=of_env_files | merged.environment)
