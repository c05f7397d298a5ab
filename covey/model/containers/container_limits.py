"""The limits that only single containers have: CPU shares, a set of CPUs, and swap. Pure."""

import re
from typing import Any

from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.specs import Resources, ServiceSpec

UNLIMITED_SWAP = -1
CPU_SHARES_MIN, CPU_SHARES_DEFAULT, CPU_SHARES_MAX = 2, 1024, 262_144  # the kernel's
_CPU_RANGE = re.compile(r"([0-9]{1,4})(?:-([0-9]{1,4}))?")


def cpu_mask(cpus: str) -> int:
    """Parse a list such as `0-2,5` into a bit for each CPU. Raises `InvalidArgument`."""
    mask = 0
    for part in cpus.split(",") if cpus else ():
        match = _CPU_RANGE.fullmatch(part)
        if match is None or (first := int(match[1])) > (last := int(match[2] or first)):
            raise InvalidArgument(f"invalid value {cpus!r} for --cpuset-cpus; use a list such as 0-2,5")
        mask |= (2 << last) - (1 << first)
    return mask


def memory_and_swap(limits: Resources) -> int:
    """Return the limit on both together, as `--memory-swap` and OCI runtimes take it."""
    return UNLIMITED_SWAP if limits.swap_bytes == UNLIMITED_SWAP else limits.memory_bytes + limits.swap_bytes


def with_limits(spec: ServiceSpec, memory_swap: int = 0, **changes: Any) -> ServiceSpec:
    """Return a spec with `changes` to the fields of its limits. Raises `InvalidArgument`.

    Without `memory_swap`, a container that has swap keeps its total, unless the new memory limit exceeds that.
    """
    resources = spec.task.resources
    limits = replace(resources.limits, **changes)
    memory = limits.memory_bytes
    if memory_swap not in (0, UNLIMITED_SWAP):
        if not memory:
            raise InvalidArgument(f"--memory-swap {memory_swap} needs a memory limit; add --memory")
        if memory_swap < memory:
            raise InvalidArgument(
                f"--memory-swap {memory_swap} is less than --memory {memory}; give the total of memory and swap, "
                "or -1 for unlimited swap"
            )
    total = memory_swap or (limits.swap_bytes and memory_and_swap(resources.limits))
    swap = total if total == UNLIMITED_SWAP else max(total - memory, 0)
    limits = replace(limits, swap_bytes=swap if memory else 0)
    return replace(spec, task=replace(spec.task, resources=replace(resources, limits=limits)))
