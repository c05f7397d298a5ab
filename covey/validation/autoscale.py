"""Checks the settings of autoscaling."""

from covey.model.networks import predefined
from covey.model.services.autoscaling import CPU, MEMORY, autoscale_text, targets_of
from covey.model.specs import ServiceSpec
from covey.model.states import ServiceModeKind

from .errors import invalid

_MEMORY_BYTES_LEAST = 2**16  # no process uses less
_LIKELY_PERCENT_CPUS = 10  # without a limit, so many CPUs for each task are more likely a percentage


def check_autoscale(spec: ServiceSpec) -> None:
    """Check that the settings fit each other and the service."""
    if (wanted := spec.autoscale) is None:
        return
    if problem := _problem(spec, wanted.min_replicas, wanted.max_replicas):
        raise invalid("autoscale", autoscale_text(wanted), problem)
    if wanted.connections and predefined.kind_of(spec.task.networks) == predefined.HOST:
        problem = "counts connections, which on the host's network are not the task's; use cpu or memory"
        raise invalid("autoscale", autoscale_text(wanted), problem)


def _problem(spec: ServiceSpec, least: int, most: int) -> str:
    if spec.mode.kind is not ServiceModeKind.REPLICATED:
        mode = spec.mode.kind.name.lower().replace("_", "-")
        return f"does not apply to mode {mode}, which has no replicas; remove it, or use mode replicated"
    if least > most:
        return f"has a minimum above its maximum; lower min to {most}, or raise max to {least}"
    if not (targets := targets_of(spec)):
        return "has no target; add cpu=70%, memory=512m or connections=100"
    for name in (each.metric.name for each in targets if not each.whole):
        amount = "0.5" if name == "cpu" else "512m"
        return (
            f"has a percentage of {name}, but the tasks neither reserve any nor have a limit; set --reserve-{name} "
            f"(in stack files, resources.reservations), or give an amount such as {name}={amount}"
        )
    return ""


def autoscale_doubts(spec: ServiceSpec) -> list[str]:
    """Say which settings are valid, but hardly what was meant."""
    if (wanted := spec.autoscale) is None:
        return []
    found, limit = list[str](), spec.task.resources.limits
    cpus, size = wanted.nano_cpus / 1e9, wanted.memory_bytes
    if 0 < limit.nano_cpus < wanted.nano_cpus:
        found.append(
            f"cpu={cpus:g} is {CPU.text(wanted.nano_cpus)} for each task, more than its limit of "
            f"{CPU.text(limit.nano_cpus)}, so CPU never triggers a scale-up; {_as_percentage('cpu', cpus)}"
        )
    elif not limit.nano_cpus and cpus >= _LIKELY_PERCENT_CPUS:
        found.append(
            f"cpu={cpus:g} is {CPU.text(wanted.nano_cpus)} for each task; {_as_percentage('cpu', cpus)}"
        )
    if 0 < limit.memory_bytes < size:
        found.append(
            f"memory is {MEMORY.text(size)} for each task, more than its limit of {MEMORY.text(limit.memory_bytes)}, "
            f"so memory never triggers a scale-up; {_as_percentage('memory', size)}"
        )
    elif 0 < size < _MEMORY_BYTES_LEAST:
        found.append(
            f"memory={size} is {size} bytes for each task, so the service stays at its maximum; "
            f"{_as_percentage('memory', size)}, or add a unit, as in 512m"
        )
    return found


def _as_percentage(name: str, amount: float) -> str:
    percent = int(amount) if amount in range(10, 101) else 70
    return f"for a percentage, write {name}={percent}%"
