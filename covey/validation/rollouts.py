"""Checks a service's mode, and its settings for updates, canaries and rollbacks."""

from collections.abc import Iterator
from enum import IntEnum

from covey import limits
from covey.model.names import is_alias
from covey.model.networks import predefined
from covey.model.specs import ServiceMode, ServiceSpec, UpdateConfig
from covey.model.states import FailureAction, PublishMode, ServiceModeKind, UpdateOrder
from covey.model.updates.canaries import canary_text
from covey.model.updates.error_limits import limit_text
from covey.model.volumes import local_mounts
from covey.option import fields_of

from .errors import invalid


def check_mode(mode: ServiceMode) -> None:
    """Check how many tasks a service is to have."""
    most = limits.replicas_max
    if mode.kind is ServiceModeKind.REPLICATED:
        if not 0 <= mode.replicas <= most:
            raise invalid("replicas", mode.replicas, f"is out of range; use 0 to {most}")
    elif mode.replicas not in (0, ServiceMode().replicas):
        raise invalid(
            "replicas", mode.replicas, f"does not apply to mode {_word(mode.kind)}{_instead(mode.kind)}"
        )
    if mode.kind is ServiceModeKind.REPLICATED_JOB:
        total, at_once = mode.total_completions, mode.max_concurrent
        for field, value in (("total-completions", total), ("max-concurrent", at_once)):
            if not 0 <= value <= most:
                raise invalid(field, value, f"is out of range; use 0 to {most}")
        if total and at_once > total:
            raise invalid(
                "max-concurrent",
                at_once,
                f"is more than the {total} tasks that must complete; use {total} or less",
            )
        return
    for field, value in (
        ("total-completions", mode.total_completions),
        ("max-concurrent", mode.max_concurrent),
    ):
        if value:
            raise invalid(
                field, value, f"only applies to mode replicated-job, not to {_word(mode.kind)}; remove it"
            )


def _instead(kind: ServiceModeKind) -> str:
    if kind is ServiceModeKind.REPLICATED_JOB:
        return "; use total-completions and max-concurrent"
    return ", which runs one task on each node; remove it"


def check_rollouts(spec: ServiceSpec) -> None:
    """Check the settings for updates and rollbacks, also against the service's mode and ports."""
    for prefix, update in (("update", spec.update), ("rollback", spec.rollback)):
        if spec.mode.kind.job:
            _check_job(prefix, update, spec.mode.kind)
        elif update.order is UpdateOrder.START_FIRST:
            _check_start_first(prefix, spec)
    if spec.rollback.failure_action is FailureAction.ROLLBACK:
        problem = "is not possible, as a rollback cannot be rolled back; use pause or continue"
        raise invalid("rollback-failure-action", "rollback", problem)


def _check_job(prefix: str, update: UpdateConfig, kind: ServiceModeKind) -> None:
    """Refuse all settings for updates and rollbacks of jobs, which are never updated task by task."""
    for field, value in _differing(update):
        problem = f"does not apply to a {_word(kind)}, which an update restarts as a whole; remove it"
        raise invalid(f"{prefix}-{field}", value, problem)


def _differing(update: UpdateConfig) -> Iterator[tuple[str, object]]:
    """Return the settings that differ from their defaults, with the names and values that people use."""
    for field in fields_of(UpdateConfig):
        if (value := getattr(update, field.name)) != field.default:
            yield field.label, _word(value) if isinstance(value, IntEnum) else value


def _check_start_first(prefix: str, spec: ServiceSpec) -> None:
    """Refuse start-first for a global service with host-mode ports: two tasks on a node cannot have the same port."""
    port = next((p for p in spec.endpoint.ports if p.publish_mode is PublishMode.HOST), None)
    if port is not None and spec.mode.kind is ServiceModeKind.GLOBAL:
        number = port.published_port or port.target_port
        problem = (
            f"does not work for a global service with the host-mode port {number}, as a node's new task needs the port "
            "that the old one still uses; use stop-first, or publish with mode=ingress"
        )
        raise invalid(f"{prefix}-order", "start-first", problem)


def _word(value: IntEnum) -> str:
    """Return the name of an enumeration's member as people write it."""
    return value.name.lower().replace("_", "-")


def check_error_limit(spec: ServiceSpec) -> None:
    """Refuse a limit on errors that no proxy would count."""
    if spec.error_limit is not None and not any(not each.redirect_host for each in spec.endpoint.routes):
        problem = "counts the answers of routes, and this service serves none; set it on the service that has the route"
        raise invalid("update-max-errors", limit_text(spec.error_limit), f"{problem}, or use none")


def check_canary(spec: ServiceSpec) -> None:
    """Refuse canaries that could not run beside the old tasks, and previews that could not be kept from traffic."""
    if spec.canary is not None and (problem := _problem(spec) or _preview_problem(spec, spec.canary.preview)):
        raise invalid("update-canary", canary_text(spec.canary), problem)


def _problem(spec: ServiceSpec) -> str:
    if spec.one_off is not None or spec.mode.kind is not ServiceModeKind.REPLICATED:
        return "is only for replicated services; remove it"
    for mount in (each for each in local_mounts(spec) if not each.read_only):
        return (
            f"would have a canary and an old task write to the local volume {mount.source} at once; remove it, or use "
            "a volume that nodes share, such as NFS"
        )
    return ""


def _preview_problem(spec: ServiceSpec, name: str) -> str:
    if not name:
        return ""
    own = (spec.name, *(alias for each in spec.task.networks for alias in each.aliases))
    if not is_alias(name) or name.lower() in (each.lower() for each in own):
        return (
            f"needs a DNS name for its previews that the service does not have; use preview={spec.name}-next"
        )
    on_host = predefined.kind_of(spec.task.networks) == predefined.HOST
    if on_host or any(port.publish_mode is PublishMode.HOST for port in spec.endpoint.ports):
        return "has previews, which host-mode ports would expose; publish in ingress mode, or remove preview"
    return ""
