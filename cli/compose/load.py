"""Loads a stack: reads its files with what they include and extend, merges them, and checks that they fit together."""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace as replace_field
from functools import reduce
from itertools import groupby
from posixpath import dirname, join, normpath
from typing import TypeVar

from msgspec import Struct
from msgspec.structs import replace

from covey.errors import InvalidArgument, Refused

from .bridge_options import with_bridge_options
from .check import check_stack, with_usable_settings
from .dropped_keys import refuse_dropped_keys
from .files import STANDARD_INPUT, ReadFile
from .guesses import DeployScope, Guesses
from .items import StackItem, texts
from .layers import Layer, Layers, StackSource, with_one_autoscale
from .links import with_links
from .merge import MergeRules, merge_services, replacing_paths
from .problems import Path, Problem, Problems, StackError, in_order
from .project import FILE_NAMES, Project
from .read_objects import network, stack_file, volume
from .read_service import service
from .sidecars import with_owners_by_service
from .stack import DEFAULT_NETWORK, ComposeBuild, ComposeService, Stack
from .stray_limits import report_stray_keys
from .tree import YamlNode
from .variable_sources import VariableSources

T = TypeVar("T")


class LoadedStack(Struct, frozen=True):
    """A stack, and what to tell the user about it.

    `from_dotenv` are the variables that came from a file `.env`, which Docker does not read. `file_data` has the values
    for secrets and configs that name a variable, by their paths. `left_out` are the services whose profiles are not
    chosen.
    """

    stack: Stack
    problems: Problems
    from_dotenv: tuple[str, ...] = ()
    file_data: Mapping[Path, str] = {}
    left_out: tuple[str, ...] = ()
    is_project: bool = False
    named: tuple[str, ...] = ()
    """The services of a project that the command names. It is about these and their dependencies, or else all."""
    unchosen: Mapping[str, ComposeService] = {}
    """Those of `left_out` that were read, but that a command is not about. Others may need their images."""
    variables: tuple[tuple[str, str], ...] = ()
    """The names and values of the variables that were filled in."""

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
    files: Sequence[str],
    environment: Mapping[str, str],
    read: ReadFile,
    directory: str,
    name: str = "",
    deploy: DeployScope | None = None,
) -> LoadedStack:
    """Load the stack of one or more files; later ones are laid over earlier ones. `-` is standard input.

    `environment` is the shell's, and `directory` the absolute path of the working directory. `name` is what the command
    calls the stack. Raises `StackError` with all problems, or another `InvalidArgument` if a file cannot be read as YAML
    at all. With `deploy`, values that it would have to guess are problems too.
    """
    if not files:
        raise InvalidArgument("no stack file is given; name one with --compose-file")
    home = directory if files[0] == STANDARD_INPUT else dirname(normpath(join(directory, files[0])))
    problems = Problems()
    variables, layers = VariableSources(environment, home, read, problems), Layers(read, problems)
    sources = _sources(files, directory, home, variables)
    own_name = _name_in(sources, layers)
    if own_name:  # Docker's stacks refuse such a file. In all others they leave the variable unset.
        variables.name_project(name or own_name)
    layers.add_files(sources)
    profiles = {each.strip() for each in (variables.lookup("COMPOSE_PROFILES") or "").split(",")}
    return _loaded(own_name, layers, profiles, variables, problems, (), deploy)


def project_name(project: Project, read: ReadFile) -> str:
    """Return the name of a project. Of its files only `name` is read, so that one with other errors can be taken down."""
    if project.name:
        return project.named("")
    problems = Problems()
    _, sources = _project_sources(project, read, problems)
    name = _name_in(sources, Layers(read, problems))
    problems.check()
    return project.named(name)


def load_project(
    project: Project, read: ReadFile, named: Collection[str] = (), deploy: DeployScope | None = None
) -> LoadedStack:
    """Load the files of a project as Compose reads them. The profiles of the `named` services count as chosen."""
    problems = Problems()
    problems.warnings |= dict.fromkeys(project.warnings)
    layers, (variables, sources) = Layers(read, problems), _project_sources(project, read, problems)
    name = project.named(_name_in(sources, layers))
    variables.name_project(name)
    layers.add_files(sources)
    of_named = (layer for key in named for layer in layers.sections["services"].get(key, ()))
    profiles = {*project.profiles, *(profile for layer in of_named for profile in _profiles(layer.item))}
    loaded = _loaded(name, layers, profiles, variables, problems, named, deploy)
    return replace(loaded, is_project=True, named=tuple(named))


def _project_sources(
    project: Project, read: ReadFile, problems: Problems
) -> tuple[VariableSources, list[StackSource]]:
    if not project.files:
        raise InvalidArgument(
            f"neither {project.home} nor a folder above it has {', '.join(FILE_NAMES[:-1])} or {FILE_NAMES[-1]}; "
            "go to the folder of the project, or name its file: covey compose -f FILE ..."
        )
    variables = VariableSources(project.variables, project.home, read, problems, as_compose=True)
    variables.lines.update(project.lines)
    return variables, _sources(project.files, project.working_directory, project.home, variables)


def _sources(
    files: Sequence[str], directory: str, home: str, variables: VariableSources
) -> list[StackSource]:
    paths = [file if file == STANDARD_INPUT else normpath(join(directory, file)) for file in files]
    return [StackSource(path, file, home, variables) for path, file in zip(paths, files, strict=True)]


def _name_in(sources: Sequence[StackSource], layers: Layers) -> str:
    return next(filter(None, [layers.name_in(source) for source in sources][::-1]), "")


def _loaded(
    name: str,
    layers: Layers,
    profiles: set[str],
    variables: VariableSources,
    problems: Problems,
    named: Collection[str],
    deploy: DeployScope | None,
) -> LoadedStack:
    """Read and check the definitions of all files."""
    sections = layers.sections
    services, left_out = _services(sections["services"], profiles, problems, variables.as_compose)
    read = {layer.item.path for key in services for layer in sections["services"][key]}  # also by `extends`
    problems.warn_only_where(lambda at: at[0] != "services" or at[:2] in read or at[2:3] == ("profiles",))
    joined = {
        n for each in services.values() if not each.network_mode for n in each.networks or (DEFAULT_NETWORK,)
    }
    mounted = {mount.source for each in services.values() for mount in each.volumes}
    stack = Stack(
        name=name,
        services=services,
        networks=_objects(sections["networks"], network, joined),
        volumes=_objects(sections["volumes"], volume, mounted),
        secrets=_objects(sections["secrets"], stack_file),
        configs=_objects(sections["configs"], stack_file),
    )
    _count_uses(stack, problems)
    stack = with_links(with_usable_settings(with_owners_by_service(stack, problems), problems), problems)
    stack = with_bridge_options(stack, problems)
    report_stray_keys(layers.stray_keys, problems)
    check_stack(stack, left_out, problems)
    # Before the other errors are raised, which may follow from these.
    Guesses(stack, layers, variables, problems).check(named, deploy)
    problems.check()
    data = _file_data(stack, layers)
    used = sorted(variables.from_dotenv)
    return LoadedStack(stack, problems, tuple(used), data, tuple(left_out), variables=tuple(variables.used))


def _count_uses(stack: Stack, problems: Problems) -> None:
    """Count what the spec of each service repeats of the volumes, networks, secrets and configs that it uses."""
    size = problems.size_of_stack
    for key, each in stack.services.items():
        with problems.collect(problems.place_of(("services", key)), ("services", key)):
            volumes = [stack.volumes[mount.source] for mount in each.volumes if mount.source in stack.volumes]
            for mounted in volumes:
                size.add(chars=len(mounted.name) + len(mounted.driver))
                size.add_pairs(mounted.labels)
                size.add_pairs(mounted.driver_opts)
            named = (
                *(stack.networks.get(network) for network in each.networks or (DEFAULT_NETWORK,)),
                *(stack.secrets.get(file.source) for file in each.secrets),
                *(stack.configs.get(file.source) for file in each.configs),
            )
            size.add(chars=sum(len(used.name) for used in named if used is not None))


def _objects(
    section: Mapping[str, Sequence[Layer]], read: Callable[[StackItem], T], used: Collection[str] = ()
) -> dict[str, T]:
    """Read networks, volumes, secrets or configs. The last definition replaces the others; Compose merges them."""
    found = dict[str, T]()
    for name, layers in section.items():
        item = layers[-1].item
        if item.scope.variables.as_compose:
            nodes = (each.item.node for each in layers if each.item.scope.directory == item.scope.directory)
            item = replace_field(item, node=reduce(YamlNode.under, nodes))
        with item.problems.collect(item.place, item.path):
            found[name] = read(item)
        if name in used:
            refuse_dropped_keys(item, layers)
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
    section: Mapping[str, Sequence[Layer]], chosen: set[str], problems: Problems, as_compose: bool
) -> tuple[dict[str, ComposeService], list[str]]:
    """Read the services. Those whose profiles are not chosen are left out unread, and returned by name."""
    found, left_out = dict[str, ComposeService](), list[str]()
    for name, layers in section.items():
        path = ("services", name)
        own = [profile for layer in layers for profile in _profiles(layer.item)]
        if own and chosen.isdisjoint((*own, "*")):
            left_out.append(name)
            if not as_compose:
                remedy = f"to enable it, set COMPOSE_PROFILES={own[0]}"
                problems.warn(problems.place_of(path), path, f"this is ignored; {remedy}")
            continue
        with problems.collect(layers[-1].item.place, path):
            merged = None
            for _, of_file in groupby(
                with_one_autoscale(layers), lambda layer: 0 if as_compose else layer.file_number
            ):
                new = _service_of_file(own_layers := list(of_file), name, problems)
                new = _with_compose_restart(new) if as_compose else new
                file = own_layers[-1].item.place.file
                merged = merge_services(merged, new, MergeRules.DOCKER, name, problems, file)
            assert merged is not None, "a service has a definition"
            found[name] = replace(merged, profiles=(), build=_with_context(merged.build, layers))
    return found, left_out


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


def _with_compose_restart(service: ComposeService) -> ComposeService:
    """Let a command that succeeds run once, as in Compose. One that fails is restarted, unless the file says `no`."""
    if service.deploy.restart_policy is not None:
        return service
    return replace(service, restart=service.restart or "on-failure")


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
