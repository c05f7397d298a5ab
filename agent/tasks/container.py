"""Builds a runtime's `Container` from a task's spec and its image's configuration.

The spec wins over the image, by Docker's rules: `command` replaces the image's entrypoint, and the image's command is
ignored then; `args` replace the image's command; an environment entry replaces the one of the same name, and one
without `=` removes it.
"""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from msgspec.structs import replace

from agent.dns.feed import Resolver
from agent.dns.resolv_conf import resolv_conf
from agent.images.images import ImageConfig, LocalImage
from agent.runtime.capabilities import ALL_CAPABILITIES, resolve_capabilities
from agent.runtime.runtime import HOST_NETNS, Container
from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.containers import node_access
from covey.model.containers.signals import signal_number
from covey.model.containers.swarm_labels import swarm_labels
from covey.model.logs.log_drivers import with_node_default
from covey.model.logs.log_limits import log_limits
from covey.model.logs.log_origin import LogOrigin, described
from covey.model.names import container_id, container_name, task_name
from covey.model.networks import predefined
from covey.model.objects import Revision, Task
from covey.model.one_offs import anonymous_volume_name, follows_docker
from covey.model.placement import generic
from covey.model.placement.sidecars import OWNERS_PROCESSES
from covey.model.specs import FORWARDING_DRIVERS, ContainerSpec, Device, LogConfig, Mount
from covey.model.states import DataState, MountKind
from covey.model.templates.secret_variables import variables_of
from covey.model.volumes import ANONYMOUS_LABEL

from .container_files import NodeFacts, around_node_hosts, hostname_of, hosts_file, static_resolv_conf
from .one_offs import owner_of

PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class JoinedContainer(NamedTuple):
    """The spec and the first process of a sidecar's owner. `holder` is the task that the network belongs to."""

    spec: ContainerSpec
    pid: int
    holder: Task
    holder_revision: Revision


def build_container(
    task: Task,
    revision: Revision,
    node: NodeFacts,
    image: LocalImage,
    own_addresses: tuple[str, ...],
    netns: str,
    resolver: Resolver | None,
    joined: JoinedContainer | None = None,
) -> Container:
    """Everything that the runtime needs to run `task`. Its host name resolves to `own_addresses`.

    Raises:
        InvalidArgument: the spec and the image together give nothing that can be run.
        FailedPrecondition: the node's settings do not allow it.
    """
    spec = revision.spec.task.container
    _check_allowed(spec, node)
    shared, hostname = uses_host_network(revision), _hostname(task, revision, node, joined)
    log = with_node_default(spec.log, node.log)
    container = Container(
        id=task.id,
        spec=spec,
        layers=image.layers,
        args=_argv(spec, image.config),
        env=_environment(task, revision, node, image.config, hostname),
        cwd=spec.workdir or image.config.workdir or "/",
        user=spec.user or image.config.user,
        hostname=hostname,
        mounts=_mounts(spec.mounts, image.config.volumes),
        resources=revision.spec.task.resources.limits,
        capabilities=_capabilities(spec),
        devices=(*spec.devices, *_reserved_devices(task, node)),
        netns=HOST_NETNS if shared else netns,
        resolv_conf=resolv_conf(resolver) if resolver else static_resolv_conf(spec, node, shared=shared),
        hosts=hosts_file(hostname, (node.address,) if shared else own_addresses, spec.hosts, node),
        labels={**image.config.labels, **spec.labels},
        stop_signal=_stop_signal(spec, image.config),
        log=log_limits(log),
        image_id=image.id,
        exposed_ports=image.config.exposed_ports,
        entrypoint=_entrypoint(spec, image.config),
        volume_ids=task.volume_ids,
        starts_empty=_gave_up_lost_data(task),
        service=revision.spec.name,
        has_standby=revision.spec.standby_ns > 0,
        strict_confinement=task.strict_confinement,
    )
    container = _with_dockers_hosts(_with_log_origin(container, log, task, revision, node), revision, node)
    return _with_owner(_joining(container, joined, node) if joined else container, revision)


def _gave_up_lost_data(task: Task) -> bool:
    """Tell whether a manager of 0.8.0 lets a task start although its files have vanished from its node."""
    missing = task.missing_data
    is_given_up = missing is not None and missing.is_lost and missing.state >= DataState.EMPTY
    return is_given_up and not task.volume_ids


def _capabilities(spec: ContainerSpec) -> tuple[str, ...]:
    if spec.privileged:
        return ALL_CAPABILITIES
    return resolve_capabilities(spec.capability_add, spec.capability_drop)


def _with_dockers_hosts(container: Container, revision: Revision, node: NodeFacts) -> Container:
    """On the node's network, Docker's containers go by the node's /etc/hosts, even for their own name."""
    if not (uses_host_network(revision) and follows_docker(revision.spec)):
        return container
    before, after = around_node_hosts(container.hostname, container.spec.hosts, node)
    return replace(container, hosts=before, fallback_hosts=after)


def _hostname(task: Task, revision: Revision, node: NodeFacts, joined: JoinedContainer | None) -> str:
    if joined is not None:
        task, revision = joined.holder, joined.holder_revision
    spec = revision.spec
    return hostname_of(
        container_id(spec, task), spec.task.container, node if uses_host_network(revision) else None
    )


def _joining(container: Container, joined: JoinedContainer, node: NodeFacts) -> Container:
    """Return the container of a sidecar. It can reach what its owner has, so the node must still allow that."""
    for spec in (joined.spec, joined.holder_revision.spec.task.container):
        _check_allowed(spec, node)
    pidns = f"/proc/{joined.pid}/ns/pid" if container.spec.pid_mode == OWNERS_PROCESSES else ""
    return replace(container, resolv_conf="", hosts="", network_files_of=joined.holder.id, pidns=pidns)


def _with_owner(container: Container, revision: Revision) -> Container:
    """Have the files of a one-off task outlive this container. For that, its anonymous volumes get names."""
    if (one_off := revision.spec.one_off) is None:
        return container
    mounts = (
        replace(
            each,
            source=anonymous_volume_name(revision.service_id, each.target),
            labels={**each.labels, ANONYMOUS_LABEL: ""},
        )
        if each.kind is MountKind.VOLUME and not each.source
        else each
        for each in container.mounts
    )
    return replace(
        container, mounts=tuple(mounts), owner=owner_of(revision), made_sources=one_off.made_sources
    )


def _with_log_origin(
    container: Container, log: LogConfig, task: Task, revision: Revision, node: NodeFacts
) -> Container:
    if log.driver not in FORWARDING_DRIVERS:
        return container
    origin = LogOrigin(
        log=log,
        container_id=container_id(revision.spec, task),
        container_name=container_name(revision.spec, task),
        image_id=container.image_id,
        image_name=container.spec.image,
        command=container.args,
        host=node.name,
    )
    labels = {**container.labels, **swarm_labels(revision.spec, task)}
    return replace(container, log_origin=described(origin, labels, container.env))


def _check_allowed(spec: ContainerSpec, node: NodeFacts) -> None:
    """Refuse what the node does not allow. The managers may not know that yet, or may be wrong."""
    if lacking := node_access.not_allowed(node_access.needs_of(spec), node.allowed):
        remedy = node_access.remedy(lacking, node.name)
        raise FailedPrecondition(
            f"node {node.name} does not allow {node_access.flags_text(lacking)}; {remedy}"
        )


def _reserved_devices(task: Task, node: NodeFacts) -> Iterator[Device]:
    """The task's generic resources that have CDI names. By offering one, a node allows it."""
    for given in task.generic:
        if node_access.is_cdi_name(given.value):
            if given not in node.generic:
                raise FailedPrecondition(
                    f"node {node.name} does not offer {generic.describe((given,))}; add it to generic-resource in its "
                    "coveyd.toml, and reload coveyd"
                )
            yield Device(given.value)


def uses_host_network(revision: Revision) -> bool:
    """Whether tasks of this revision share the node's network namespace."""
    return predefined.kind_of(revision.spec.task.networks) == predefined.HOST


def _stop_signal(spec: ContainerSpec, image: ImageConfig) -> str:
    """The signal's name or number. Raises `InvalidArgument` if the image's is none."""
    stop_signal = spec.stop_signal or image.stop_signal
    signal_number(stop_signal)
    return stop_signal


def _entrypoint(spec: ContainerSpec, image: ImageConfig) -> tuple[str, ...]:
    return () if spec.command == ("",) else spec.command or image.entrypoint


def _argv(spec: ContainerSpec, image: ImageConfig) -> tuple[str, ...]:
    if spec.command not in ((), ("",)):
        argv = spec.command + spec.args
    else:
        argv = _entrypoint(spec, image) + (spec.args or image.cmd)
    if not argv:
        raise InvalidArgument(f"image {spec.image} has no command; give the service a command")
    return argv


def _environment(
    task: Task, revision: Revision, node: NodeFacts, image: ImageConfig, hostname: str
) -> tuple[str, ...]:
    spec = revision.spec
    ours = (
        f"COVEY_TASK_NAME={task_name(spec, task)}",
        f"COVEY_NODE_NAME={node.name}",
        f"COVEY_SERVICE_NAME={spec.name}",
    )
    given = generic.variables(task.generic)
    secret = (each.env for each in variables_of(spec.task.container))  # only the runtime adds these
    return _merged(
        (PATH, f"HOSTNAME={hostname}", *image.env, *spec.task.container.env, *ours, *given, *secret)
    )


def _merged(entries: Iterable[str]) -> tuple[str, ...]:
    by_name: dict[str, str] = {}
    for entry in entries:
        name, has_value, _ = entry.partition("=")
        if has_value:
            by_name[name] = entry
        else:
            by_name.pop(name, None)
    return tuple(by_name.values())


def _mounts(mounts: tuple[Mount, ...], volumes: tuple[str, ...]) -> tuple[Mount, ...]:
    """The spec's mounts, and an anonymous volume for each volume of the image that has no mount."""
    taken = {mount.target.rstrip("/") for mount in mounts}
    anonymous = [v for v in volumes if v.rstrip("/") not in taken]
    return mounts + tuple(Mount(kind=MountKind.VOLUME, target=target) for target in anonymous)
