"""Finds the values that a deploy would have to guess, and refuses them where they matter.

Only what reaches the cluster counts: the services that are deployed, what they use, and of their definitions the values
that no later one replaces. Messages never quote a value.

An unset variable is refused in what runs, in ports, routes and mounts, in what protects a service or a network, and in
credentials. A credential is known by a whole word such as PASSWORD, SECRET, TOKEN or KEY in its name or in the name
that gets it, or by its place, as in a URL. Names like PASSWORD_FILE, TOKEN_TTL and PUBLIC_KEY are none. The same holds
for a line of `.env`, such as `PW=ab$cd`. A name alone in `environment` passes, and `config` only warns.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from covey.model.templates.credentials import names_credential
from covey.parse.labelled_options import LABELLED_OPTIONS, PROTECTING_OPTIONS, ROUTE, ROUTE_LOGIN

from .layers import Layer, Layers
from .problems import Path, Place, Problem, Problems, StackError, in_order
from .read_service import NO_EFFECT, UNSUPPORTED
from .stack import DEFAULT_NETWORK, ComposeService, Stack
from .tree import YamlNode
from .variable_sources import VariableSources
from .variables import BRACES_DIFFER, FilledNode, NamedValue, unset_warning

_COMMANDS = (("command",), ("entrypoint",), ("healthcheck", "test"))
_LISTS_OF_PAIRS = (("environment",), ("labels",), ("deploy", "labels"))
_OWN_KEYS = frozenset(each.key for each in LABELLED_OPTIONS)
_MATTERING: Mapping[str, Sequence[Path]] = {
    "services": (
        *((key,) for key in ("image", "env_file", "command", "entrypoint", "ports")),
        *((key,) for key in ("volumes", "tmpfs", "secrets", "configs", "volumes_from", "volume_driver")),
        *((key,) for key in ("user", "read_only", "cap_drop", "security_opt", "no_new_privileges")),
        *((key,) for key in ("userns_mode", "network_mode", "runtime")),
        *((each.key,) for each in (*PROTECTING_OPTIONS, ROUTE)),
        *(("deploy", "labels", each.label) for each in (*PROTECTING_OPTIONS, ROUTE)),
    ),
    "volumes": (("name",), ("external",), ("driver",), ("driver_opts",)),
    "networks": (
        ("internal",),
        ("driver_opts", "encrypted"),
        ("driver_opts", "com.docker.network.bridge.host_binding_ipv4"),
    ),
    "secrets": (("name",), ("external",), ("file",), ("content",)),
    "configs": (("name",), ("external",), ("file",)),
}
"""What runs, ports, routes, mounts and protections. An empty text opens these, or chooses other programs or data."""


class DeployScope(Struct, frozen=True):
    """Says that files are read for a deploy. `unused` are keys that the command replaces or leaves out."""

    has_dependencies: bool = True
    unused: tuple[Path, ...] = ()


class GuessedValues(StackError):
    """Stack files whose deploy would guess values. Unlike other problems, all are listed."""

    def __init__(self, problems: tuple[Problem, ...], warnings: tuple[Problem, ...], example: str) -> None:
        super().__init__(problems, warnings)
        remedy = (
            f"Set each variable in the shell or in .env. If it may be empty, write ${{{example}:-}}; "
            f"if it is for a shell in the container, write $${example}."
        )
        self.args = ("\n".join([*map(str, problems), *([remedy] if example else [])]),)


class Guesses:
    """The guesses of one stack."""

    def __init__(self, stack: Stack, layers: Layers, variables: VariableSources, problems: Problems) -> None:
        self._stack = stack
        self._layers = layers
        self._variables = variables
        self._problems = problems
        self._unset = dict[str, Problem]()
        self._others = dict[Problem, None]()
        self._of_builds = list[tuple[Place, Path, str]]()
        self._used = set[NamedValue]()

    def check(self, named: Iterable[str], deploy: DeployScope | None) -> None:
        """Raise `GuessedValues` if a deploy of these services, or of all, would guess. Without `deploy`, only warn."""
        self._find(tuple(named), deploy or DeployScope())
        found = in_order((*self._unset.values(), *self._others))
        needless = {*map(unset_warning, self._unset)}
        places = {each.place for each in self._others if each.place.line}
        warnings = self._problems.warnings
        for each in [each for each in warnings if each.message in needless or each.place in places]:
            del warnings[each]
        if found and deploy is not None:
            raise GuessedValues(found, in_order(warnings), next(iter(self._unset), ""))
        for place, path, message in self._of_builds if deploy else ():  # these count if the deploy builds
            self._problems.of_builds.error(place, path, message)
        for name, each in self._unset.items():
            self._others[replace(each, message=unset_warning(name))] = None
        warnings |= {replace(e, message=f"a deploy would fail: {e.message}"): None for e in self._others}

    def _find(self, named: Sequence[str], deploy: DeployScope) -> None:
        stack = self._stack
        keys = [key for key in named or stack.services if key in stack.services]
        keys = stack.with_dependencies(keys) if keys and deploy.has_dependencies else keys
        services = {key: stack.services[key] for key in keys}
        for section, name in (*(("services", key) for key in keys), *self._objects(services.values())):
            layers = self._layers.sections[section].get(name, [])
            is_merged = section == "services" or self._variables.as_compose
            for at, node in _values_in_effect(layers if is_merged else layers[-1:]):
                path = (section, name, *at)
                if not _is_within(path, deploy.unused) and _is_deployed(section, at):
                    self._check_value(path, node)
            file = {"secrets": stack.secrets, "configs": stack.configs}.get(section, {}).get(name)
            if file and file.environment:
                value = layers[-1].item.scope.variables.lookup(file.environment)
                self._check_source((file.environment, value), matters=section == "secrets")
        for variable in (each for service in services.values() for each in service.environment.items()):
            self._check_source(variable, matters=False)
        for key, service in services.items():
            self._check_env_files(key, service)
        self._variables.warn_of_readings(
            {each for one in services.values() for each in one.environment.items()}
        )

    def _objects(self, services: Iterable[ComposeService]) -> Iterator[tuple[str, str]]:
        """Yield the networks, volumes, secrets and configs that are deployed with these services."""
        for each in services:
            yield from (("networks", name) for name in each.networks or (DEFAULT_NETWORK,))
            yield from (("volumes", mount.source) for mount in each.volumes if mount.type == "volume")
            yield from (("secrets", file.source) for file in each.secrets)
            yield from (("configs", file.source) for file in each.configs)
            yield "secrets", (each.route_login or each.deploy.labels.get(ROUTE_LOGIN.label, "")).strip()

    def _check_value(self, path: Path, node: FilledNode) -> None:
        section, at, key = path[0], path[2:], ".".join(path)
        if at[:1] == ("build",):
            for name in node.filled.unset_credentials:
                self._of_builds.append((node.place, path, unset_warning(name)))
            return
        matters = _is_within(at, _MATTERING[section]) or (
            at[:-1] in (*_LISTS_OF_PAIRS, ("logging", "options")) and names_credential(at[-1])
        )
        for name in node.filled.unset:
            if matters or name in node.filled.unset_credentials:
                self._unset.setdefault(name, Problem(node.place, key, f"the variable {name} is not set"))
        if node.filled.braces_differ:
            self._others[Problem(node.place, key, BRACES_DIFFER)] = None
        for variable in node.filled.used:
            self._check_source(variable, matters=matters)

    def _check_source(self, variable: NamedValue, *, matters: bool) -> None:
        """Check the line of a file that gives a variable its value, and the lines that this one uses."""
        todo, seen = [(variable, matters)], set[tuple[NamedValue, bool]]()
        while todo:
            seen.add(entry := todo.pop())
            (name, _), matters = entry
            self._used.add(entry[0])
            if (line := self._variables.lines.get(entry[0])) is None:
                continue
            matters = matters or names_credential(name)
            if line.fault and (matters or line.lacks_credential):
                self._others[Problem(line.place, name, line.fault)] = None
            todo += {(each, matters) for each in line.used} - seen

    def _check_env_files(self, key: str, service: ComposeService) -> None:
        """Find the variables that a service gets as written, while the stack also uses them as Compose reads them."""
        for name, value in service.environment.items():
            place, other = self._variables.other_readings.get((name, value), (None, None))
            if place and other is not None and (name, other) in self._used:
                said = (
                    f"this gets two values: in an env_file, quotes, comments and $ are a part of it, but not in "
                    f"${{{name}}}; write the value without them, or list {name} without a value in environment "
                    f"of service {key}"
                )
                self._others[Problem(place, name, said)] = None


def _is_within(path: Path, others: Iterable[Path]) -> bool:
    return any(path[: len(each)] == each for each in others)


def _is_deployed(section: str, at: Path) -> bool:
    """Keys that are ignored, or are for `watch` or for other programs, are not."""
    key = at[0] if at else ""
    if key.startswith("x-"):
        return section == "services" and key in _OWN_KEYS
    is_ignored = key == "develop" or (key in (*NO_EFFECT, *UNSUPPORTED) and (key,) not in _MATTERING[section])
    return section != "services" or not is_ignored


def _values_in_effect(layers: Sequence[Layer]) -> Iterator[tuple[Path, FilledNode]]:
    """Yield the values with variables that no later definition replaces."""
    replaced = set[Path]()
    for layer in reversed(layers):
        own = list(_values(layer.item.node, (), ()))
        for path, identity, node in own:
            if isinstance(node, FilledNode) and identity not in replaced:
                yield path, node
        replaced.update(identity for _, identity, _ in own if identity)


def _values(
    node: YamlNode, path: Path, identity: Path | None
) -> Iterator[tuple[Path, Path | None, YamlNode]]:
    """Yield all values with their paths. A later value with the same `identity` replaces one; None: they add up."""
    if node.value is not None or path[:1] == ("environment",):
        yield path, identity, node
    is_plain = identity == path
    if isinstance(node.value, dict):
        for key, each in node.value.items():
            yield from _values(each, (*path, key), (*path, key) if is_plain else identity)
    elif isinstance(node.value, list):
        for number, each in enumerate(node.value):
            if path in _LISTS_OF_PAIRS:
                at = (*path, str(each.value).partition("=")[0])
                yield at, at, each
            else:
                yield from _values(each, (*path, str(number)), _entry_identity(path, each))


def _entry_identity(path: Path, entry: YamlNode) -> Path | None:
    if path == ("volumes",):
        target = entry.get("target")
        return ("mount", str(target.value) if target else str(entry.value).split(":")[:2][-1])
    return path if path in _COMMANDS else None
