"""Refuses settings that ask for a protection or a time, and would not give it.

Only the change that begins such a mistake is refused, so a service that has one can still be scaled and updated.
"""

from collections.abc import Iterator

from covey.errors import InvalidArgument
from covey.model.backups import ONLY_SERVICES
from covey.model.specs import ServiceSpec
from covey.parse.labelled_options import (
    ALLOW_FROM,
    BACKUP_OPTIONS,
    PROTECTING_OPTIONS,
    ROUTE_DENY,
    ROUTE_LOGIN,
    ROUTE_RATE_LIMIT,
    STANDBY,
    misspelled_labels,
)

from .schedules import schedule_doubts

_FOR_CONTAINERS = {
    ALLOW_FROM: "use `covey run --allow-from`, or publish the port only on 127.0.0.1",
    **{
        each: f"only services have routes; use `covey service create --{each.name}`"
        for each in (ROUTE_LOGIN, ROUTE_DENY, ROUTE_RATE_LIMIT)
    },
    STANDBY: "only services have standbys; use `covey service create --standby`",
    **dict.fromkeys(BACKUP_OPTIONS, ONLY_SERVICES),
}


def check_effective(spec: ServiceSpec, before: ServiceSpec | None) -> None:
    """Raise `InvalidArgument` with the mistakes of a spec that the one `before` did not have."""
    known = set(_mistakes(before)) if before is not None else set[str]()
    new = [each for each in _mistakes(spec) if each not in known]
    # Taking the last route away opens nothing.
    if _has_void_login(spec) and not (before and before.endpoint.route_login and before.endpoint.ports):
        new.append(
            f"the login {spec.endpoint.route_login} protects only routes, so the published ports would be open to "
            "everybody; use --route in place of --publish, or limit the ports with --allow-from"
        )
    if new:
        raise InvalidArgument("; ".join(new))


def _has_void_login(spec: ServiceSpec) -> bool:
    endpoint = spec.endpoint
    return bool(endpoint.route_login and endpoint.ports) and not (endpoint.routes or endpoint.allow_from)


def _mistakes(spec: ServiceSpec) -> Iterator[str]:
    yield from _label_mistakes(spec)
    yield from (f"schedule: {text}" for text in schedule_doubts(spec))


def _label_mistakes(spec: ServiceSpec) -> Iterator[str]:
    """Name the misspelled and misplaced labels of the protecting options that are not set."""
    unset = {each.label: each for each in PROTECTING_OPTIONS if each.put(spec, None) == spec}
    for label, meant in misspelled_labels(spec.labels):
        if meant in unset and meant not in spec.labels:
            yield f"label {label} would have no effect; write {meant}, or remove it"
    labels = spec.task.container.labels
    corrected = dict(misspelled_labels(labels))
    for label in labels:
        if (option := unset.get(corrected.get(label, label))) is None or option.label in spec.labels:
            continue
        if spec.one_off is None:
            yield (
                f"label {label} would have no effect on containers; use --{option.name}, or make {option.label} a "
                "label of the service (deploy.labels)"
            )
        elif option in _FOR_CONTAINERS:
            yield f"label {label} would have no effect, so remove it: {_FOR_CONTAINERS[option]}"
