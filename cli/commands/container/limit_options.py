"""The options of `covey run` and `covey update` for limits that services do not have."""

import click

from cli.options import BoundedInt, ParsedType
from covey.errors import InvalidArgument
from covey.model.containers.container_limits import CPU_SHARES_MAX, CPU_SHARES_MIN, UNLIMITED_SWAP, cpu_mask
from covey.model.quantity import size_bytes

LIMITS = ("cpu_shares", "cpuset_cpus", "memory_swap")


def _cpus(text: str) -> str:
    if not cpu_mask(text):
        raise InvalidArgument("the list of CPUs is empty; use one such as 0-2,5")
    return text


cpu_shares_option = click.option(
    "--cpu-shares",
    type=BoundedInt(CPU_SHARES_MIN, CPU_SHARES_MAX),
    help="Relative weight when the CPUs are busy, such as 512.",
)
cpuset_option = click.option(
    "--cpuset-cpus",
    type=ParsedType("list", _cpus),
    help="CPUs on which the container may run, such as 0-2,5.",
)
memory_swap_option = click.option(
    "--memory-swap",
    type=ParsedType("bytes", lambda text: UNLIMITED_SWAP if text == "-1" else size_bytes(text)),
    help="Limit on memory plus swap; -1: unlimited swap. Needs a memory limit.",
)
