"""Turns a stack into specs: exactly what `docker stack deploy` would create, with the same names, labels and order.

So `covey stack` and `docker stack` see the same stacks, and redeploying with the other command changes nothing.
"""

from collections.abc import Collection
from enum import IntEnum
from typing import TypeVar

from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument
from covey.io.text_files import decode_text
from covey.model import specs as model
from covey.model.names import name_fault
from covey.model.networks import predefined
from covey.model.stacks import IMAGE_LABEL, NAMESPACE_LABEL, NewFile, StackSpecs
from covey.model.states import (
    DependencyCondition,
    EndpointMode,
    FailureAction,
    FileKind,
    Protocol,
    PublishMode,
    RestartCondition,
    ServiceModeKind,
    UpdateOrder,
)
from covey.model.templates.secret_variables import SECRET_ENV_LABEL, follow_secret_label
from covey.parse import amounts, security
from covey.parse.labelled_options import ACCESS_OPTIONS, BACKUP_OPTIONS, DRAIN_TIME, ROUTE_LOGIN, STANDBY

from .check import check_services, check_spec_names
from .container_specs import container_spec, full_name, number_or
from .files import ReadFile
from .fixed_addresses import keeping_free
from .grants import needed_grants, with_grants
from .literal_variables import with_literal_variables
from .load import LoadedStack
from .manager_checks import check_as_managers
from .problems import Path, Problems
from .read_build import built_image_name
from .sidecars import check_sidecars
from .stack import (
    DEFAULT_NETWORK,
    ComposeDeploy,
    ComposeFile,
    ComposeNetwork,
    ComposePort,
    ComposeResources,
    ComposeRestartPolicy,
    ComposeService,
    ComposeServiceNetwork,
    ComposeUpdateConfig,
    Stack,
)
from .ungated_access import warn_of_ungated_access

E = TypeVar("E", bound=IntEnum)


def convert(loaded: LoadedStack, name: str, read: ReadFile, grants: Collection[str] = ()) -> StackSpecs:
    """Return the specs of a stack that is called `name`. Networks that no service uses are left out, as in Docker.

    Raises `StackError` if the data of a secret or config cannot be read, or managers would refuse a service.
    """
    if fault := name_fault(name):
        raise InvalidArgument(f"the stack's name {name!r} {fault}")
    stack, problems = _in_effect(loaded, grants), loaded.problems
    needed = _needed_files(loaded)
    files = tuple(
        NewFile(_file_spec(kind, file, key, name), _data(loaded, (section, key), kind, file, read))
        for section, kind, key, file in needed
        if not file.external
    )
    services, networks = _specs(stack, name)
    services = _as_meant(services, loaded)
    check_sidecars(stack, services, problems)
    check_spec_names(services, networks, problems, is_project=loaded.is_project)
    check_services(services, problems)
    services = {key: _with_security(spec, stack, key, read, problems) for key, spec in services.items()}
    check_as_managers(services, networks, problems)
    warn_of_ungated_access(services, problems)
    problems.check()
    in_files = (*stack.services.values(), *loaded.unchosen.values())
    return StackSpecs(
        networks=tuple(keeping_free(each, key, in_files) for key, each in networks.items()),
        files=files,
        services=tuple(services.values()),
        external_networks=tuple(
            sorted(each.name for each in _used_networks(stack).values() if each.external)
        ),
        internal_networks=tuple(e.name for e in _used_networks(stack).values() if e.external and e.internal),
        external_files=tuple((kind, file.name) for _, kind, _, file in needed if file.external),
        external_volumes=_external_volumes(stack, name),
    )


def check_convertible(loaded: LoadedStack, *, whole: bool = False) -> None:
    """Check a stack that is only printed. No files are read, and nothing is granted.

    Raises `StackError` for what managers would refuse. Of wrong host names and of ports that two services publish it only
    warns, as those may be mere bases, unless the files are known to be the `whole` stack.
    """
    name, problems = "STACK" if name_fault(loaded.stack.name) else loaded.stack.name, loaded.problems
    stack = _in_effect(loaded, ())
    services, networks = _specs(stack, name)
    services = _as_meant(services, loaded)
    check_sidecars(stack, services, problems)
    check_spec_names(services, networks, problems, is_project=loaded.is_project)
    problems.check()
    check_services(services, problems)
    if not whole:
        problems.errors_to_warnings("a deploy would fail: ")
    check_as_managers(services, networks, problems)
    problems.check()


def _in_effect(loaded: LoadedStack, grants: Collection[str]) -> Stack:
    """Return the stack without the keys that are not granted. From now on, its refusals are errors."""
    loaded.problems.enforce_refusals()
    return with_grants(loaded.stack, grants, loaded.problems)


def with_image_names(stack: Stack, name: str) -> Stack:
    """Return a stack called `name` in which the services that have only `build` name their images too."""
    named = {
        key: replace(each, image=each.image or built_image_name(name, key))
        for key, each in stack.services.items()
    }
    return replace(stack, services=named)


def _specs(stack: Stack, name: str) -> tuple[dict[str, model.ServiceSpec], dict[str, model.NetworkSpec]]:
    stack = with_image_names(stack, name)
    used = _used_networks(stack)
    networks = {key: _network(each, key, name) for key, each in used.items() if not each.external}
    return {key: _service(stack, key, name) for key in sorted(stack.services)}, networks


def _used_networks(stack: Stack) -> dict[str, ComposeNetwork]:
    services = (each for each in stack.services.values() if not each.network_mode)
    used = {network for service in services for network in service.networks or (DEFAULT_NETWORK,)}
    return {key: stack.networks.get(key, ComposeNetwork()) for key in sorted(used)}


def _external_volumes(stack: Stack, name: str) -> tuple[str, ...]:
    """Return the names of the external volumes that services mount."""
    mounts = (mount for service in stack.services.values() for mount in service.volumes)
    used = {mount.source for mount in mounts if mount.type == "volume"}
    external = ((key, each) for key, each in stack.volumes.items() if each.external and key in used)
    return tuple(sorted(full_name(each.name, key, name) for key, each in external))


def _as_meant(services: dict[str, model.ServiceSpec], loaded: LoadedStack) -> dict[str, model.ServiceSpec]:
    services = {key: _with_secret_label(spec, key, loaded.problems) for key, spec in services.items()}
    if not loaded.is_project:
        return services
    return {key: with_literal_variables(spec, key, loaded.problems) for key, spec in services.items()}


def _with_secret_label(spec: model.ServiceSpec, key: str, problems: Problems) -> model.ServiceSpec:
    path = ("services", key, "deploy", "labels", SECRET_ENV_LABEL)
    with problems.collect(problems.place_of(path), path):
        return follow_secret_label(spec, {})
    return spec  # with an error


def _needed_files(loaded: LoadedStack) -> list[tuple[str, FileKind, str, ComposeFile]]:
    """Return all secrets and configs of a stack; of a project, those that the services of the command use."""
    stack, found = loaded.stack, list[tuple[str, FileKind, str, ComposeFile]]()
    services = [stack.services[key] for key in stack.with_dependencies(loaded.named)]
    for section, kind, files in (
        ("secrets", FileKind.SECRET, stack.secrets),
        ("configs", FileKind.CONFIG, stack.configs),
    ):
        used = {file.source for each in services for file in getattr(each, section)}
        if kind is FileKind.SECRET:
            used |= files.keys() & map(_login_of, services)
        found += ((section, kind, key, files[key]) for key in sorted(used if loaded.is_project else files))
    return found


def _file_spec(kind: FileKind, file: ComposeFile, key: str, stack: str) -> model.StoredFileSpec:
    return model.StoredFileSpec(
        kind=kind,
        name=full_name(file.name, key, stack),
        labels={**file.labels, NAMESPACE_LABEL: stack},
        templated=bool(file.template_driver),
    )


def _data(loaded: LoadedStack, path: Path, kind: FileKind, file: ComposeFile, read: ReadFile) -> bytes:
    """Return the data of a secret or config. Errors never quote it."""
    most = limits.secret_bytes_max if kind is FileKind.SECRET else limits.config_bytes_max
    with loaded.problems.collect(loaded.problems.place_of(path), path):
        if file.file:
            data = read(file.file) or b""
        elif file.content is not None:
            data = file.content.encode()
        elif path in loaded.file_data:
            data = loaded.file_data[path].encode()
        else:
            raise InvalidArgument(
                f"the variable {file.environment} is not set; set it in the shell or in .env"
            )
        if not (least := 0 if loaded.is_project else 1) <= len(data) <= most:
            raise InvalidArgument(f"the data has {len(data)} bytes; it can have {least} to {most}")
        loaded.problems.size_of_files.add(chars=len(data))
        return data
    return b""


def _network(network: ComposeNetwork, key: str, stack: str) -> model.NetworkSpec:
    return model.NetworkSpec(
        name=full_name(network.name, key, stack),
        labels={**network.labels, NAMESPACE_LABEL: stack},
        driver=network.driver or "overlay",
        attachable=network.attachable,
        internal=network.internal,
        ipam=tuple(
            model.IpamConfig(each.subnet, each.ip_range, each.gateway, each.aux_addresses)
            for each in network.ipam.config
        ),
        options=network.driver_opts,
        ipv4=network.enable_ipv4,
        ipv6=network.enable_ipv6,
    )


# --- services --------------------------------------------------------------------------------------


def _with_security(
    spec: model.ServiceSpec, stack: Stack, key: str, read: ReadFile, problems: Problems
) -> model.ServiceSpec:
    def read_profile(file: str) -> str:
        data = read(file) or b""
        problems.size_of_files.add(chars=len(data))
        return decode_text(data, file)

    container, path = spec.task.container, ("services", key, "security_opt")
    for option in stack.services[key].security_opt:
        with problems.collect(problems.place_of(path), path):
            fields = security.security_option(option, read_profile)
            container = replace(container, **fields)
    return replace(spec, task=replace(spec.task, container=container))


def _service(stack: Stack, key: str, name: str) -> model.ServiceSpec:
    service = stack.services[key]
    deploy = service.deploy
    spec = model.ServiceSpec(
        name=f"{name}_{key}",
        labels={**deploy.labels, NAMESPACE_LABEL: name, IMAGE_LABEL: service.image},
        task=model.TaskSpec(
            container=container_spec(stack, service, name),
            resources=_resources(deploy.resources),
            restart=_restart(service),
            placement=model.Placement(
                constraints=deploy.placement.constraints,
                preferences=tuple(
                    model.SpreadPreference(each.spread) for each in deploy.placement.preferences
                ),
                max_replicas_per_node=deploy.placement.max_replicas_per_node,
            ),
            networks=_attachments(stack, service, key, name),
            network_of=service.owner and f"{name}_{service.owner}",
        ),
        mode=_mode(deploy),
        update=_update(deploy.update_config),
        rollback=_update(deploy.rollback_config),
        endpoint=model.EndpointSpec(
            mode=_word(EndpointMode, deploy.endpoint_mode),
            ports=tuple(_port(each) for each in sorted(service.ports, key=lambda port: port.published)),
        ),
        depends_on=tuple(
            model.Dependency(f"{name}_{other}", _word(DependencyCondition, each.condition))
            for other, each in sorted(service.dependencies.items())
            if other in stack.services
        ),
        grants=needed_grants(service),
    )
    for labelled, text in service.labelled_options().items():
        spec = labelled.put(spec, labelled.parse(text) if text else labelled.labelled(deploy.labels))
        if text and labelled in (*ACCESS_OPTIONS, STANDBY, *BACKUP_OPTIONS) and not labelled.parse(text):
            spec = replace(
                spec, labels={labelled.label: text, **spec.labels}
            )  # managers end it only on this word
    if service.drain_time:  # without the label, managers keep the drain time that the service has
        spec = replace(spec, labels={DRAIN_TIME.label: service.drain_time, **spec.labels})
    if (login := _login_of(service)) in stack.secrets:  # any other is the name that the cluster has
        spec = ROUTE_LOGIN.put(spec, full_name(stack.secrets[login].name, login, name))
    return spec


def _login_of(service: ComposeService) -> str:
    return (service.route_login or service.deploy.labels.get(ROUTE_LOGIN.label, "")).strip()


def _attachments(
    stack: Stack, service: ComposeService, key: str, name: str
) -> tuple[model.NetworkAttachmentSpec, ...]:
    """Return the networks of a service. On each of them it is also found by its short name and its container name."""
    if service.owner and not service.networks:
        return ()
    if service.network_mode and not service.owner:
        return (model.NetworkAttachmentSpec(service.network_mode),)
    more = (service.container_name,) if service.container_name not in ("", key, f"{name}_{key}") else ()
    found = list[model.NetworkAttachmentSpec]()
    for network, own in (service.networks or {DEFAULT_NETWORK: ComposeServiceNetwork()}).items():
        target = full_name(stack.networks.get(network, ComposeNetwork()).name, network, name)
        names = (key, *(each for each in more if each not in own.aliases))
        aliases = own.aliases if target in predefined.NAMES else (*own.aliases, *names)
        found.append(
            model.NetworkAttachmentSpec(target, aliases, own.ipv4_address, own.ipv6_address, own.gw_priority)
        )
    return tuple(sorted(found, key=lambda attachment: attachment.target))


def _port(port: ComposePort) -> model.PortConfig:
    return model.PortConfig(
        name=port.name,
        protocol=_word(Protocol, port.protocol),
        target_port=port.target,
        published_port=port.published,
        publish_mode=_word(PublishMode, port.mode),
        published_address=port.host_ip,
    )


def _resources(resources: ComposeResources) -> model.ResourceRequirements:
    most, least = resources.limits, resources.reservations
    generic = (each.discrete_resource_spec for each in least.generic_resources)
    return model.ResourceRequirements(
        model.Resources(amounts.nano_cpus(most.cpus or "0"), int(most.memory), most.pids),
        model.Resources(
            amounts.nano_cpus(least.cpus or "0"),
            int(least.memory),
            generic=tuple(model.GenericResource(each.kind, count=each.value) for each in generic),
        ),
    )


def _restart(service: ComposeService) -> model.RestartPolicy:
    """Return the restart policy. `restart`, the key of plain Compose files, counts where `deploy` says nothing."""
    condition, attempts = service.asked_restarts
    policy = service.deploy.restart_policy or ComposeRestartPolicy()
    return model.RestartPolicy(
        condition=_word(RestartCondition, policy.condition or condition),
        delay_ns=number_or(policy.delay, model.RestartPolicy().delay_ns),
        max_attempts=number_or(policy.max_attempts, 0 if policy.condition else attempts),
        window_ns=number_or(policy.window, 0),
    )


def _mode(deploy: ComposeDeploy) -> model.ServiceMode:
    kind, replicas = _word(ServiceModeKind, deploy.mode), number_or(deploy.replicas, 1)
    if kind is ServiceModeKind.REPLICATED_JOB:
        return model.ServiceMode(kind, total_completions=replicas, max_concurrent=replicas)
    return model.ServiceMode(kind, replicas=replicas)


def _update(config: ComposeUpdateConfig | None) -> model.UpdateConfig:
    unset = model.UpdateConfig()
    if config is None:
        return unset
    return model.UpdateConfig(
        parallelism=number_or(config.parallelism, unset.parallelism),
        delay_ns=int(config.delay),
        failure_action=_word(FailureAction, config.failure_action),
        monitor_ns=int(config.monitor) or unset.monitor_ns,
        max_failure_ratio=config.max_failure_ratio,
        order=_word(UpdateOrder, config.order),
    )


def _word(kind: type[E], text: str) -> E:
    """Return the state for a word such as `on-failure`; for none, it is the first one."""
    return kind[text.upper().replace("-", "_")] if text else next(iter(kind))
