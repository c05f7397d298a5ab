"""Autoscaling as people set it and read it: its targets, its text, and which number of replicas a change keeps. Pure.

The number of replicas of an autoscaled service is that in its current revision, which the leader changes in place
(`manager.autoscaler`). So a scaling makes no revision, and no new version of the service.

* The update that turns autoscaling on keeps the count, unless `--replicas` or a Docker client asks for more. `docker
  service scale` warns, and changes nothing.
* `replicas` in a stack file applies only when the service is created, or if it is 0. If a 0 came from the file, a
  deploy without that line resumes autoscaling.
* `docker stack deploy` leaves a service at 0 only if the file has no `replicas`, because a number in the file cannot be
  told from a `docker service scale`.
* While canaries wait for promotion, the settings of the old revision apply. Their CPU use and connections are added
  to the usage, so that the old tasks can take the whole load after a rollback.
* For scaling up, a task that is starting or has no sample counts as idle. For scaling down, the first is left out, and
  the second counts as using the target. So a busy start adds no replicas, and a missing sample only lessens a change.
* For the default data wait, an autoscaled service counts as having `min` replicas.
"""

from collections.abc import Callable
from typing import Final, NamedTuple

from msgspec.structs import replace

from covey.model.objects import Part, Revision, Scaling
from covey.model.quantity import cpus_text, duration_text, size_text
from covey.model.specs import Autoscale, ServiceSpec


class UsageSample(Part, frozen=True):
    """What a task has used in the last seconds. `running_ms` is for how long it has been running."""

    task_id: str = ""
    nano_cpus: int = 0
    memory_bytes: int = 0
    connections: int = 0
    running_ms: int = 0


class Metric(NamedTuple):
    """Something that tasks use. `field` is its name in a sample, and in the resources of a task."""

    name: str
    field: str
    text: Callable[[float], str]


CPU: Final = Metric("cpu", "nano_cpus", lambda nano_cpus: f"{nano_cpus / 1e9:.3g} CPUs")
MEMORY: Final = Metric("memory", "memory_bytes", lambda size: f"{size / 2**20:.4g} MiB")
CONNECTIONS: Final = Metric("connections", "connections", lambda count: f"{count:.4g} connections")


class UsageTarget(NamedTuple):
    """How much of a metric each task should use. If that is a percentage, `whole` is 100 % of it; 0 if there is none."""

    metric: Metric
    amount: float
    whole: float


def targets_of(spec: ServiceSpec) -> list[UsageTarget]:
    """Return the targets of a service. A percentage is one of the task's reservation, or else of its limit."""
    if (wanted := spec.autoscale) is None:
        return []
    found, resources = list[UsageTarget](), spec.task.resources
    for metric, amount, percent in (
        (CPU, wanted.nano_cpus, wanted.cpu_percent),
        (MEMORY, wanted.memory_bytes, wanted.memory_percent),
        (CONNECTIONS, wanted.connections, 0),
    ):
        if percent:
            whole = getattr(resources.reservations, metric.field) or getattr(resources.limits, metric.field)
            found.append(UsageTarget(metric, whole * percent / 100, whole))
        elif amount:
            found.append(UsageTarget(metric, amount, amount))
    return found


def with_kept_replicas(spec: ServiceSpec, current: ServiceSpec | None = None) -> ServiceSpec:
    """Return a new spec with the number of replicas that it is stored with.

    If the service goes on scaling itself, that is the present one, within the new bounds: whoever sends a spec cannot
    know it. If it begins to, no task goes before the load was measured. As in Kubernetes, 0 replicas suspend autoscaling.
    """
    if spec.autoscale is None or not spec.mode.replicas:
        return spec
    replicas = spec.mode.replicas
    if current is not None:
        replicas = current.mode.replicas if scales_itself(current) else max(current.mode.replicas, replicas)
    return with_replicas(spec, within_bounds(spec.autoscale, replicas))


def within_bounds(autoscale: Autoscale, replicas: int) -> int:
    """Return the nearest number of replicas that is allowed."""
    return max(autoscale.min_replicas, min(replicas, autoscale.max_replicas))


def with_replicas(spec: ServiceSpec, replicas: int) -> ServiceSpec:
    """Return a spec with another number of replicas."""
    return replace(spec, mode=replace(spec.mode, replicas=replicas))


def scales_itself(spec: ServiceSpec) -> bool:
    """Tell whether a service is autoscaled, and not suspended."""
    return spec.autoscale is not None and spec.mode.replicas > 0


def new_scaling(before: object, after: object) -> Scaling | None:
    """Return the scaling that a change of a stored object is, if it is one."""
    if isinstance(before, Revision) and isinstance(after, Revision) and before.scalings != after.scalings:
        return after.scalings[-1]
    return None


def requested_version(revision: Revision) -> int:
    """Return the version at which a request has last changed a revision. Scalings conflict with no client."""
    return revision.unscaled_version or revision.meta.version


def autoscale_text(autoscale: Autoscale) -> str:
    """Return the settings as `--autoscale` takes them, without defaults."""
    default = Autoscale()
    parts = {
        "min": autoscale.min_replicas,
        "max": autoscale.max_replicas,
        "cpu": _target_text(autoscale.cpu_percent, autoscale.nano_cpus, cpus_text),
        "memory": _target_text(autoscale.memory_percent, autoscale.memory_bytes, size_text),
        "connections": autoscale.connections,
        "window": autoscale.window_ns != default.window_ns and duration_text(autoscale.window_ns),
        "warmup": autoscale.warmup_ns != default.warmup_ns and duration_text(autoscale.warmup_ns),
    }
    return ",".join(f"{key}={value}" for key, value in parts.items() if value)


def _target_text(percent: int, amount: int, text: Callable[[int], str]) -> str:
    return f"{percent}%" if percent else text(amount) if amount else ""


def scaling_text(scaling: Scaling) -> str:
    """Say what a scaling did, and why."""
    return f"scaled from {scaling.before} to {scaling.after}: {scaling.reason}"
