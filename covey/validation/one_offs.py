"""Checks what is special about the spec of a one-off task."""

from covey.errors import InvalidArgument
from covey.model.containers.container_limits import (
    CPU_SHARES_MAX,
    CPU_SHARES_MIN,
    UNLIMITED_SWAP,
    cpu_mask,
    memory_and_swap,
)
from covey.model.one_offs import mode_for, starts_once
from covey.model.specs import ServiceSpec

from .errors import invalid


def check_one_off(spec: ServiceSpec) -> None:
    """Refuse what only a one-off task can have, and what it cannot have."""
    container = spec.task.container
    _check_limits(spec)
    if spec.one_off is None:
        if container.stdin_once:
            raise InvalidArgument(
                "stdin-once: the input of a service is never closed; use `covey run -i`", field="stdin-once"
            )
        return
    if spec.mode != mode_for(spec.task.restart) or spec.autoscale is not None:
        raise InvalidArgument(
            "mode: a single container cannot have replicas; for those, use `covey service create`",
            field="mode",
        )
    if unknown := set(spec.one_off.made_sources) - {each.source for each in container.mounts}:
        raise InvalidArgument(
            f"made-sources: {min(unknown)!r} is not the source of any mount; leave it out", field="mount"
        )
    if spec.depends_on:
        raise InvalidArgument(
            "depends-on: a single container cannot wait for services; start those first", field="depends-on"
        )
    if spec.one_off.auto_remove and not starts_once(spec):
        raise InvalidArgument(
            "--rm and --restart: a container cannot be both removed and restarted; leave out one of them",
            field="restart",
        )


def _check_limits(spec: ServiceSpec) -> None:
    limits, reserved = spec.task.resources.limits, spec.task.resources.reservations
    for each in (reserved,) if spec.one_off else (reserved, limits):
        given = {"cpu-shares": each.cpu_shares, "cpuset-cpus": each.cpuset_cpus, "swap": each.swap_bytes}
        for label, value in given.items():
            if value:
                raise invalid(label, value, "is supported only for single containers; leave it out")
    if limits.cpu_shares and not CPU_SHARES_MIN <= limits.cpu_shares <= CPU_SHARES_MAX:
        raise invalid(
            "cpu-shares", limits.cpu_shares, f"is out of range; use {CPU_SHARES_MIN} to {CPU_SHARES_MAX}"
        )
    cpu_mask(limits.cpuset_cpus)
    if limits.swap_bytes < UNLIMITED_SWAP or memory_and_swap(limits) >= 1 << 63:
        raise invalid(
            "swap", limits.swap_bytes, "is out of range; use a number of bytes, or -1 for unlimited"
        )
    if limits.swap_bytes and not limits.memory_bytes:
        raise invalid("swap", limits.swap_bytes, "needs a memory limit; add --memory")
