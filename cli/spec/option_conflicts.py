"""Finds options that cannot be combined. The managers check them too, but here it happens before anything is sent."""

from collections.abc import Mapping
from typing import Any

from covey import limits
from covey.errors import InvalidArgument
from covey.model.quantity import size_text
from covey.model.routing.routes import route_key
from covey.model.services.replicas import check_not_autoscaled, check_replicas
from covey.model.specs import ServiceSpec, published_twice
from covey.model.states import Affinity, EndpointMode, PublishMode, ServiceModeKind
from covey.parse.labelled_options import ROUTE
from covey.validation.errors import check_unique


def check_conflicts(spec: ServiceSpec, given: Mapping[str, Any]) -> None:
    """Raise InvalidArgument for the first conflict between the given options, or with the spec."""
    _check_mode(given.get("mode", spec.mode.kind), given)
    if "autoscale" not in given:
        check_not_autoscaled(spec, given.get("replicas") or 0)
    _check_health(given)
    _check_resources(spec, given)
    _check_ports(spec, given)
    _check_routes(given)
    both = set(_names(given, "cap_add")) & set(_names(given, "cap_drop"))
    if both:
        raise InvalidArgument(f"--cap-add and --cap-drop both contain {min(both)}; choose one")


def _check_mode(mode: ServiceModeKind, given: Mapping[str, Any]) -> None:
    name = mode.name.lower().replace("_", "-")
    replicas, at_once = given.get("replicas"), given.get("max_concurrent")
    if replicas is not None:
        check_replicas(mode, replicas)
    if at_once is not None and mode is not ServiceModeKind.REPLICATED_JOB:
        raise InvalidArgument(
            f"--max-concurrent {at_once}: this is for replicated jobs, and the service is {name}; leave it out"
        )
    rollout = next((option for option in sorted(given) if option.startswith(("update_", "rollback_"))), None)
    if mode.job and rollout:
        flag = rollout.replace("_", "-")
        raise InvalidArgument(
            f"--{flag}: an update restarts a {name} as a whole, without a rollout; leave it out"
        )


def _check_health(given: Mapping[str, Any]) -> None:
    other = next((option for option in sorted(given) if option.startswith("health_")), None)
    if given.get("no_healthcheck") and other:
        flag = other.replace("_", "-")
        raise InvalidArgument(f"--no-healthcheck and --{flag} cannot be combined; choose one")


def _names(given: Mapping[str, Any], option: str) -> list[str]:
    return [name.upper().removeprefix("CAP_") for name in given.get(option, ())]


def _check_resources(spec: ServiceSpec, given: Mapping[str, Any]) -> None:
    now = spec.task.resources
    for noun, shown, present in (
        ("cpu", _cpus, (now.reservations.nano_cpus, now.limits.nano_cpus)),
        ("memory", size_text, (now.reservations.memory_bytes, now.limits.memory_bytes)),
    ):
        reserved = given.get(f"reserve_{noun}", present[0])
        limit = given.get(f"limit_{noun}", present[1])
        if limit and reserved > limit:
            raise InvalidArgument(
                f"--reserve-{noun} {shown(reserved)} is more than --limit-{noun} {shown(limit)}; "
                "reserve at most the limit"
            )
        least = limits.nano_cpus_min if noun == "cpu" else limits.memory_bytes_min
        for flag in (f"limit_{noun}", f"reserve_{noun}"):
            value = given.get(flag, 0)
            if 0 < value < least:
                name, without = flag.replace("_", "-"), "limit" if flag.startswith("limit") else "reservation"
                raise InvalidArgument(
                    f"--{name} {shown(value)}: the minimum is {shown(least)}; 0 means no {without}"
                )


def _cpus(nano_cpus: int) -> str:
    return f"{nano_cpus / 1e9:g}"


def _check_ports(spec: ServiceSpec, given: Mapping[str, Any]) -> None:
    mode = given.get("endpoint_mode", spec.endpoint.mode)
    added = given.get("publish_add", ())
    if mode is EndpointMode.DNSRR and any(port.publish_mode is PublishMode.INGRESS for port in added):
        raise InvalidArgument(
            "--endpoint-mode dnsrr cannot publish ports on every node; use --endpoint-mode vip, or publish with mode=host"
        )
    if (port := published_twice(added)) is not None:
        name = f"{port.published_port}/{port.protocol.name.lower()}"
        raise InvalidArgument(f"--publish {name} is given twice; each port can be published once")
    if mode is EndpointMode.DNSRR and given.get("affinity", spec.endpoint.affinity) is not Affinity.NONE:
        raise InvalidArgument("--affinity client needs a virtual IP; use --endpoint-mode vip")


def _check_routes(given: Mapping[str, Any]) -> None:
    added = dict.fromkeys(given.get("route_add", ()))
    check_unique("--route", map(route_key, added), "is given twice; give each host and path once")
    if (added or given.get("route_rm")) and ROUTE.label in dict(given.get("label_add", ())):
        raise InvalidArgument(f"--route and the label {ROUTE.label} both set routes; use one of them")
