"""Checks that the parts of a stack fit together, and refuses with a place what managers would refuse without one.

Here or by the readers of single keys, these are refused: `network_mode: none` beside `networks` or a route; `host`
beside `networks` or a port with an address; an alias in `links` that would name two services; an entry of `extra_hosts`
with a space in place of its colon; a second YAML document; a misspelt `!reset` or `!override`, or one on an entry of a
list. `covey compose down` and `build` do not refuse such keys. If a service has an `image`, mistakes in its `build` are
refused only by commands that build.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from difflib import get_close_matches
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise

from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument
from covey.model.logs.log_drivers import check_log
from covey.model.names import is_alias, name_fault
from covey.model.networks import network_options, predefined
from covey.model.routing.routes import route_key
from covey.model.specs import LogConfig, NetworkSpec, PortConfig, ServiceSpec
from covey.model.states import Protocol, PublishMode
from covey.model.templates.expansion import check_container
from covey.model.volumes import options_fault
from covey.parse import build_options
from covey.parse.labelled_options import ROUTE, LabelledOption, misspelled_labels

from .manager_checks import blaming
from .problems import Path, Problems
from .stack import DEFAULT_NETWORK, STARTED, ComposeDependency, ComposeLogging, ComposeService, Stack

_LOG_OPTIONS = ("max-size", "max-file")


def with_usable_settings(stack: Stack, problems: Problems) -> Stack:
    """Return the merged stack without the log options, container names and platforms that have no effect, and warn."""
    names = Counter(name for key, each in stack.services.items() for name in names_of(key, each))
    services = dict[str, ComposeService]()
    for key, service in stack.services.items():
        alias, path = service.container_name, ("services", key, "container_name")
        if alias and (names[alias.lower()] > 1 or not is_alias(alias)):
            why = "another service has this name as well" if is_alias(alias) else "it is not a DNS name"
            problems.warn(
                problems.place_of(path), path, f"{alias!r} has no effect: {why}; choose another one"
            )
            alias = ""
        logging = service.logging and _usable_logging(service.logging, ("services", key, "logging"), problems)
        platform = _usable_platform(service, ("services", key, "platform"), problems)
        service = _usable_isolation(service, ("services", key), problems)
        services[key] = replace(service, container_name=alias, logging=logging, platform=platform)
    return replace(stack, services=services)


def _usable_platform(service: ComposeService, path: Path, problems: Problems) -> str:
    if not service.platform:
        return ""
    why = "use a constraint such as node.platform.arch == arm64 in deploy.placement"
    if service.build:
        try:
            return build_options.platform(service.platform)
        except InvalidArgument as error:
            why = str(error)
    problems.warn(problems.place_of(path), path, f"this has no effect; {why}")
    return ""


def _usable_isolation(service: ComposeService, path: Path, problems: Problems) -> ComposeService:
    """Check `network_mode: none`, and leave out the ports beside it."""
    if service.network_mode != predefined.NONE:
        return service
    with suppress(InvalidArgument):  # `_check_label` notes it
        if service.networks or ROUTE.parse(service.route or service.deploy.labels.get(ROUTE.label, "")):
            at, other = (*path, "network_mode"), "networks" if service.networks else "routes"
            problems.refuse(problems.place_of(at), at, f"none and {other} conflict; leave one out")
    if service.ports:
        at = (*path, "ports")
        problems.warn(problems.place_of(at), at, "this has no effect with network_mode: none; leave one out")
    return replace(service, ports=())


def names_of(key: str, service: ComposeService) -> set[str]:
    """Return the names by which others find a service."""
    aliases = (alias for network in service.networks.values() for alias in network.aliases)
    return {name.lower() for name in (key, service.container_name, *aliases)}


def _usable_logging(logging: ComposeLogging, path: Path, problems: Problems) -> ComposeLogging:
    """Check how logs are kept. Options that only decorate Docker's log files are left out."""
    if logging.driver in ("", "json-file", "local"):
        for at in ((*path, "options", option) for option in logging.options if option not in _LOG_OPTIONS):
            if get_close_matches(at[-1], _LOG_OPTIONS, 1, 0.7):
                problems.warn(problems.place_of(at), at, "this has no effect; use max-size and max-file")
            else:
                problems.ignore(problems.place_of(at), at)
        kept = {key: value for key, value in logging.options.items() if key in _LOG_OPTIONS}
        logging = replace(logging, options=kept)
    with problems.collect(problems.place_of(path), path):
        check_log(LogConfig(logging.driver, logging.options))
    return logging


def check_stack(stack: Stack, left_out: Collection[str], problems: Problems) -> None:
    """Note what services name and the stack does not have, and what cannot go together.

    `left_out` are the services whose profiles are not chosen.
    """
    for name, service in stack.services.items():
        path = ("services", name)
        is_wrong = any(problems.has_error((*path, key)) for key in ("image", "extends"))
        if not (service.image or service.build or is_wrong):
            _error(problems, path, "there is no image; write one, such as image: nginx:stable, or build: .")
        _check_build(stack, service, path, problems)
        if service.deploy.mode in ("global", "global-job") and service.deploy.replicas is not None:
            _error(
                problems,
                (*path, "deploy", "replicas"),
                f"a {service.deploy.mode} service runs on every node; leave this out",
            )
        _check_names(stack, service, path, problems)
        _check_dependencies(stack, service, left_out, (*path, "depends_on"), problems)
        _check_label_names(service, path, problems)
        _check_restart(service, (*path, "restart"), problems)
        for option in service.labelled_options():
            _check_label(option, service, path, problems)
    _check_drivers(stack, problems)
    _check_order(stack, problems)


def _check_build(stack: Stack, service: ComposeService, path: Path, problems: Problems) -> None:
    """Check a merged `build`. A service without `image` cannot do without it, so its errors count at once."""
    if service.build is None:
        if service.pull_policy == "build":
            at = (*path, "pull_policy")
            problems.warn(
                problems.place_of(at), at, "build has no effect without a build section; leave it out"
            )
        return
    own, at = problems.of_builds, (*path, "build")
    if service.build.dockerfile and service.build.dockerfile_inline:
        own.error(problems.place_of(at), at, "dockerfile and dockerfile_inline conflict; leave one out")
    for name in (secret.source for secret in service.build.secrets):
        if name not in stack.secrets or stack.secrets[name].external:
            remedy = "add it to the secrets of the stack, with file or environment"
            own.error(
                problems.place_of(at), at, f"the data of the secret {name!r} is not on this machine; {remedy}"
            )
    if not service.image:
        problems.errors |= own.errors


def _check_drivers(stack: Stack, problems: Problems) -> None:
    """Refuse drivers that nodes do not have, of the networks and volumes that services use."""
    services = stack.services.values()
    networks = {name for each in services for name in each.networks or (DEFAULT_NETWORK,)}
    volumes = {mount.source for each in services for mount in each.volumes if mount.type == "volume"}
    for name, network in stack.networks.items():
        if name in networks and network.driver not in ("", *network_options.DRIVERS):
            remedy = f"use one of {', '.join(network_options.DRIVERS)}"
            _error(problems, ("networks", name, "driver"), f"{network.driver!r} is not supported; {remedy}")
    for name, volume in stack.volumes.items():
        if name in volumes and volume.driver not in ("", "local"):
            remedy = "use local, whose driver_opts can mount NFS"
            _error(problems, ("volumes", name, "driver"), f"{volume.driver!r} is not supported; {remedy}")
        elif name in volumes and (fault := options_fault(volume.driver_opts)):
            path = ("volumes", name, "driver_opts")
            problems.error(problems.place_of((*path, fault[0])), path, f"{fault[0]!r} {fault[1]}")


def _check_restart(service: ComposeService, path: Path, problems: Problems) -> None:
    """Warn if `deploy.restart_policy` asks for something else than `restart`."""
    policy, (condition, attempts) = service.deploy.restart_policy, service.asked_restarts
    if not service.restart or policy is None or not policy.condition:
        return
    if policy.condition != condition or attempts not in (0, policy.max_attempts):
        said = f"{service.restart!r} has no effect: deploy.restart_policy takes precedence; set it there"
        problems.warn(problems.place_of(path), path, said)


def _check_label(option: LabelledOption, service: ComposeService, path: Path, problems: Problems) -> None:
    """Check the label that sets an option. It must agree with the key, which Docker does not read."""
    counting = (service.deploy.labels.get(option.label), service.labelled_options()[option])
    if option.label in service.labels and service.labels[option.label] not in counting:
        own = (*path, "labels", option.label)
        problems.refuse(
            problems.place_of(own), own, "this has no effect on containers; write it in deploy.labels"
        )
    if (text := service.deploy.labels.get(option.label)) is None:
        return
    label, by_key = (*path, "deploy", "labels", option.label), service.labelled_options()[option]
    with problems.collect(problems.place_of(label), label):
        if option.parse(text) != option.parse(by_key or text):
            _error(problems, label, f"{option.key} says {by_key}, not {text}; leave one of them out")


def _check_order(stack: Stack, problems: Problems) -> None:
    """Note services that wait for each other. Managers ignore such a dependency, and Docker ignores all."""
    try:
        TopologicalSorter({name: service.depends_on for name, service in stack.services.items()}).prepare()
    except CycleError as error:
        circle: list[str] = error.args[1]
        path = ("services", circle[0], "depends_on")
        names = " -> ".join(reversed(circle))
        asked = (stack.services[later].depends_on[earlier] for earlier, later in pairwise(circle))
        note = problems.refuse if any(map(_is_strict, asked)) else problems.warn
        said = f"these services depend on each other, so none waits: {names}; remove one dependency"
        note(problems.place_of(path), path, said)


def _is_strict(dependency: ComposeDependency) -> bool:
    """Tell whether a service must not start without a dependency, such as a migration. Docker's stacks have none."""
    return dependency.required and dependency.condition not in ("", STARTED.condition)


def check_spec_names(
    services: Mapping[str, ServiceSpec],
    networks: Mapping[str, NetworkSpec],
    problems: Problems,
    *,
    is_project: bool,
) -> None:
    """Note the names that managers would refuse. The specs are by the names in the file."""
    shorter = "give a shorter one with -p" if is_project else "choose a shorter one"
    for section, specs in (("services", services), ("networks", networks)):
        for key, spec in specs.items():
            if fault := name_fault(spec.name):
                or_name = ", or give the network a valid `name`" if section == "networks" else ""
                if len(spec.name) > limits.name_length_chars_max >= len(key) + 2 and spec.name.endswith(
                    f"_{key}"
                ):
                    or_name = f"; the stack's name is a part of it, so {shorter}{or_name}"
                _error(problems, (section, key), f"{spec.name!r} {fault}{or_name}")


def check_services(services: Mapping[str, ServiceSpec], problems: Problems) -> None:
    """Note the containers and ports that managers would refuse."""
    for key, service in services.items():
        with blaming(("services", key), problems):
            check_container(service)
    _check_ports(services, problems)
    _check_routes(services, problems)


def _check_routes(services: Mapping[str, ServiceSpec], problems: Problems) -> None:
    taken = dict[str, str]()
    for key, service in services.items():
        for route in map(route_key, service.endpoint.routes):
            if (other := taken.setdefault(route, key)) != key:
                path = ("services", key, ROUTE.key)
                _error(problems, path, f"{other} has the route {route} as well; use another host or path")


def _check_ports(services: Mapping[str, ServiceSpec], problems: Problems) -> None:
    taken = dict[tuple[Protocol, int], list[tuple[str, PortConfig]]]()
    for key, service in services.items():
        for port in service.endpoint.ports:
            if not port.published_port or port.publish_mode is PublishMode.HOST:
                continue
            others = taken.setdefault((port.protocol, port.published_port), [])
            if other := next((name for name, each in others if port.meets(each)), None):
                number = f"{port.published_port}/{port.protocol.name.lower()}"
                path = ("services", key, "ports", number)
                _error(problems, path, f"{other} publishes {number} as well; choose another port")
            others.append((key, port))


def _check_names(stack: Stack, service: ComposeService, path: Path, problems: Problems) -> None:
    for network in service.networks:
        if network not in stack.networks and network != DEFAULT_NETWORK:
            _missing(problems, (*path, "networks", network), "network", network, stack.networks)
    for volume in service.volumes:
        if volume.type == "volume" and volume.source and volume.source not in stack.volumes:
            _missing(problems, (*path, "volumes", volume.target), "volume", volume.source, stack.volumes)
    for section, noun, known in (("secrets", "secret", stack.secrets), ("configs", "config", stack.configs)):
        for file in getattr(service, section):
            if file.source not in known:
                _missing(problems, (*path, section, file.source), noun, file.source, known)


def _check_dependencies(
    stack: Stack, service: ComposeService, left_out: Collection[str], path: Path, problems: Problems
) -> None:
    for other, dependency in service.depends_on.items():
        is_required, at = dependency.required, path
        if other in stack.services:
            at = (*path, other, "required")
            said = (
                "false has no effect: tasks wait for this service as for any other; leave the dependency out"
            )
            said = "" if is_required else said
        elif other in left_out:
            said = f"no profile of {other!r} is enabled, so nothing waits for it; enable one, or write required: false"
            said = said if is_required else ""
        else:
            close = get_close_matches(other, [*stack.services, *left_out], 1)
            remedy = f"did you mean {close[0]}?" if close else "leave it out"
            said = f"the stack has no service {other!r}, so nothing waits for it; {remedy}"
        if said:
            note = problems.refuse if _is_strict(dependency) else problems.warn
            note(problems.place_of((*at, other)), at, said)


def _check_label_names(service: ComposeService, path: Path, problems: Problems) -> None:
    for key, labels, where in (
        (("deploy", "labels"), service.deploy.labels, ""),
        (("labels",), service.labels, ", in deploy.labels"),
    ):
        for label, meant in misspelled_labels(labels):
            at = (*path, *key, label)
            problems.refuse(problems.place_of(at), at, f"this has no effect; did you mean {meant}{where}?")


def _missing(problems: Problems, path: Path, noun: str, name: str, known: Iterable[str]) -> None:
    if problems.has_error((f"{noun}s", name)):
        return  # it is there, but wrong
    has = ", ".join(list(known)[:10])
    also = f", which has {has}" if has else ""
    or_path = ", or begin a path on the node with / or ./" if noun == "volume" else ""
    _error(
        problems, path, f"the {noun} {name!r} is not in the {noun}s of the stack{also}; add it there{or_path}"
    )


def _error(problems: Problems, path: Path, message: str) -> None:
    problems.error(problems.place_of(path), path, message)
