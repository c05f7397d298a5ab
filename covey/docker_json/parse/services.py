"""Services from Docker's JSON."""

from collections.abc import Mapping
from enum import IntEnum
from typing import TypeVar

from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.services.autoscaling import with_replicas
from covey.model.specs import (
    EndpointSpec,
    GenericResource,
    NetworkAttachmentSpec,
    Placement,
    Platform,
    PortConfig,
    ResourceRequirements,
    Resources,
    RestartPolicy,
    ServiceMode,
    ServiceSpec,
    SpreadPreference,
    TaskSpec,
    UpdateConfig,
)
from covey.model.states import (
    EndpointMode,
    FailureAction,
    Protocol,
    PublishMode,
    RestartCondition,
    ServiceModeKind,
    UpdateOrder,
)
from covey.model.templates.secret_variables import follow_secret_label
from covey.parse.labelled_options import follow_labels

from ..common import DockerGenericResource
from ..containers import DockerContainerSpec
from ..services import (
    DockerAttachmentSpec,
    DockerLimits,
    DockerMode,
    DockerPlacement,
    DockerPort,
    DockerRequirements,
    DockerResources,
    DockerRestartPolicy,
    DockerServiceSpec,
    DockerTaskSpec,
    DockerUpdateConfig,
    service_spec,
)
from .containers import container_spec
from .merge import three_way_merge

E = TypeVar("E", bound=IntEnum)


def new_service(spec: DockerServiceSpec, networks: Mapping[str, str]) -> ServiceSpec:
    """Translate the spec of a service. `networks` has ids by the names that the spec has for networks.

    Raises `InvalidArgument` for what Covey does not have.
    """
    return follow_secret_label(_service(spec, networks), {})


def _service(spec: DockerServiceSpec, networks: Mapping[str, str]) -> ServiceSpec:
    """Translate a spec, in which all secrets are files."""
    endpoint = spec.EndpointSpec
    task = _task(spec.TaskTemplate, spec.TaskTemplate.Networks or spec.Networks, networks)
    unlabelled = ServiceSpec(
        name=spec.Name,
        labels=spec.Labels,
        task=task,
        mode=_mode(spec.Mode),
        update=_update("UpdateConfig", spec.UpdateConfig),
        rollback=_update("RollbackConfig", spec.RollbackConfig),
        endpoint=EndpointSpec(
            mode=_word("EndpointSpec.Mode", EndpointMode, endpoint.Mode),
            ports=tuple(_port(each) for each in endpoint.Ports),
        )
        if endpoint
        else EndpointSpec(),
    )
    return follow_labels(unlabelled, {})


def updated_service(
    current: ServiceSpec,
    spec: DockerServiceSpec,
    networks: Mapping[str, str],
    shown: DockerServiceSpec | None = None,
) -> ServiceSpec:
    """Translate an update of a service. Settings that Docker's JSON cannot express are kept.

    `shown` is `current` as clients read it, if that is in their own wording.
    """
    own = {attachment.target: attachment.target for attachment in current.task.networks}
    base = _service(shown or service_spec(current), own)
    wanted = _service(spec, networks)
    result = follow_labels(three_way_merge(current, base, wanted), base.labels)
    result = follow_secret_label(result, base.labels, current.task.container.secrets)
    replicated = spec.Mode.Replicated if spec.Mode else None
    names_number = replicated is not None and replicated.Replicas is not None  # stack files need not
    if result.autoscale and not names_number and (current.autoscale or current.mode.replicas):
        result = with_replicas(result, current.mode.replicas)
    asked, before = wanted.task.container, base.task.container
    if (asked.image, asked.image_digest) == (before.image, before.image_digest):
        return result
    # An image and its digest belong together: the old digest must not stay with a new tag.
    container = replace(result.task.container, image=asked.image, image_digest=asked.image_digest)
    return replace(result, task=replace(result.task, container=container))


def is_pinned(spec: DockerServiceSpec) -> bool:
    """Return whether the client has named the digest of the image."""
    container = spec.TaskTemplate.ContainerSpec
    return container is not None and "@" in container.Image


def network_names(spec: DockerServiceSpec) -> tuple[str, ...]:
    """Return what the spec has for its networks: their ids, or their names."""
    return tuple(each.Target for each in spec.TaskTemplate.Networks or spec.Networks)


def _task(
    spec: DockerTaskSpec, attached: tuple[DockerAttachmentSpec, ...], networks: Mapping[str, str]
) -> TaskSpec:
    if spec.Runtime not in ("", "container"):
        raise InvalidArgument(f"Runtime {spec.Runtime!r} is not supported; tasks are containers")
    for attachment in attached:
        if attachment.DriverOpts:
            raise InvalidArgument(
                f"network {attachment.Target}: driver options are set for the network, not for a service; "
                "leave DriverOpts out"
            )
    return TaskSpec(
        container=container_spec(spec.ContainerSpec or DockerContainerSpec(), spec.LogDriver),
        resources=_resources(spec.Resources or DockerRequirements()),
        restart=_restart(spec.RestartPolicy),
        placement=_placement(spec.Placement or DockerPlacement()),
        networks=tuple(
            NetworkAttachmentSpec(networks.get(each.Target, each.Target), each.Aliases) for each in attached
        ),
        force_update=spec.ForceUpdate,
    )


def _resources(needs: DockerRequirements) -> ResourceRequirements:
    most, least = needs.Limits or DockerLimits(), needs.Reservations or DockerResources()
    return ResourceRequirements(
        Resources(most.NanoCPUs, most.MemoryBytes, most.Pids),
        Resources(
            least.NanoCPUs,
            least.MemoryBytes,
            generic=tuple(_generic(each) for each in least.GenericResources),
        ),
    )


def _generic(resource: DockerGenericResource) -> GenericResource:
    if counted := resource.DiscreteResourceSpec:
        return GenericResource(counted.Kind, count=counted.Value)
    named = resource.NamedResourceSpec
    raise InvalidArgument(
        f"generic resource {named.Kind if named else ''!r}: reserve a number of them (DiscreteResourceSpec)"
    )


def _restart(policy: DockerRestartPolicy | None) -> RestartPolicy:
    if policy is None:
        return RestartPolicy()
    return RestartPolicy(
        condition=_word("RestartPolicy.Condition", RestartCondition, policy.Condition),
        delay_ns=RestartPolicy().delay_ns if policy.Delay is None else policy.Delay,
        max_attempts=policy.MaxAttempts or 0,
        window_ns=policy.Window or 0,
    )


def _placement(placement: DockerPlacement) -> Placement:
    return Placement(
        constraints=placement.Constraints,
        preferences=tuple(
            SpreadPreference(each.Spread.SpreadDescriptor) for each in placement.Preferences if each.Spread
        ),
        max_replicas_per_node=placement.MaxReplicas,
        platforms=tuple(Platform(each.OS, each.Architecture) for each in placement.Platforms),
    )


def _mode(mode: DockerMode) -> ServiceMode:
    if (
        sum(each is not None for each in (mode.Replicated, mode.Global, mode.ReplicatedJob, mode.GlobalJob))
        > 1
    ):
        raise InvalidArgument("Mode has several modes; choose one")
    if mode.Global:
        return ServiceMode(ServiceModeKind.GLOBAL)
    if mode.GlobalJob:
        return ServiceMode(ServiceModeKind.GLOBAL_JOB)
    if job := mode.ReplicatedJob:
        at_once = 1 if job.MaxConcurrent is None else job.MaxConcurrent
        total = at_once if job.TotalCompletions is None else job.TotalCompletions
        return ServiceMode(
            ServiceModeKind.REPLICATED_JOB, total_completions=total, max_concurrent=min(at_once, total)
        )
    replicas = mode.Replicated.Replicas if mode.Replicated else None
    return ServiceMode(replicas=1 if replicas is None else replicas)


def _update(name: str, config: DockerUpdateConfig | None) -> UpdateConfig:
    if config is None:
        return UpdateConfig()
    return UpdateConfig(
        parallelism=config.Parallelism,
        delay_ns=config.Delay,
        failure_action=_word(f"{name}.FailureAction", FailureAction, config.FailureAction),
        monitor_ns=config.Monitor or UpdateConfig().monitor_ns,
        max_failure_ratio=float(config.MaxFailureRatio),
        order=_word(f"{name}.Order", UpdateOrder, config.Order),
    )


def _port(port: DockerPort) -> PortConfig:
    return PortConfig(
        name=port.Name,
        protocol=_word("Protocol", Protocol, port.Protocol),
        target_port=port.TargetPort,
        published_port=port.PublishedPort,
        publish_mode=_word("PublishMode", PublishMode, port.PublishMode),
    )


def _word(field: str, kind: type[E], text: str) -> E:
    """Return the state for a word such as `on-failure`; for none, it is the first one."""
    known = {each.name.lower().replace("_", "-"): each for each in kind}
    if text and text.lower() not in known:
        raise InvalidArgument(f"{field} {text!r} is not {', '.join(known)}")
    return known[text.lower()] if text else next(iter(kind))
