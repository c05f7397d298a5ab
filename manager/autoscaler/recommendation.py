"""How many replicas the samples of a service's tasks call for. The rules are those of Kubernetes' autoscaler."""

from collections.abc import Callable, Iterable
from math import ceil
from typing import NamedTuple

from covey.model.objects import Task
from covey.model.quantity import counted
from covey.model.services.autoscaling import MEMORY, UsageSample, UsageTarget, targets_of
from covey.model.specs import ServiceSpec
from covey.model.states import TaskState

TOLERANCE = 0.1  # usage this close to the target changes nothing


class Measured(NamedTuple):
    """The replicas of a service: those with samples, those that run without one, and those that are starting.

    `canaries` has the sample of each running canary; None if it has none that counts yet.
    """

    samples: list[UsageSample]
    missing: int
    starting: int
    canaries: tuple[UsageSample | None, ...] = ()

    @property
    def replicas(self) -> int:
        """All of them."""
        return len(self.samples) + self.missing + self.starting


class Recommendation(NamedTuple):
    """What one target calls for, with the arithmetic as text."""

    replicas: int
    arithmetic: Callable[[], str]


def measure(
    spec: ServiceSpec, tasks: Iterable[Task], sample_of: Callable[[Task], UsageSample | None]
) -> Measured:
    """Classify the replicas of a service. Each slot counts once, so the extra tasks of a rollout add no replicas."""
    assert spec.autoscale is not None, "only such services are measured"
    by_slot: dict[int, UsageSample | None] = {}
    canaries = list[UsageSample | None]()
    for task in tasks:
        if task.status.state is not TaskState.RUNNING or task.desired_state is not TaskState.RUNNING:
            continue
        sample = sample_of(task)
        is_warm = sample is not None and sample.running_ms * 1_000_000 >= spec.autoscale.warmup_ns
        if task.canary:
            canaries.append(sample if is_warm else None)
        elif sample is None:
            by_slot.setdefault(task.slot, None)
        elif is_warm:
            by_slot[task.slot] = sample
    first = [by_slot[slot] for slot in sorted(by_slot)][: spec.mode.replicas]
    samples = [each for each in first if each is not None]
    return Measured(samples, len(first) - len(samples), spec.mode.replicas - len(first), tuple(canaries))


def has_extra_tasks(tasks: Iterable[Task]) -> bool:
    """Tell whether a slot runs two tasks. `measure` then misses a part of the load, so its result allows no shrinking."""
    running = (e for e in tasks if e.status.state is e.desired_state is TaskState.RUNNING and not e.canary)
    slots = [each.slot for each in running]
    return len(set(slots)) < len(slots)


def recommend(spec: ServiceSpec, measured: Measured) -> list[Recommendation]:
    """Return the recommendation for each target, in descending order. The first one applies."""
    found = (_for_target(target, measured) for target in targets_of(spec))
    return sorted(found, key=lambda each: each.replicas, reverse=True)


def _for_target(target: UsageTarget, measured: Measured) -> Recommendation:
    """Divide the usage by the target. Tasks without a sample count as idle for scaling up, and as busy for down.

    The replicas must be enough for the load of the canaries too, which a rollback gives them. Memory is no such load:
    each task needs its own.
    """
    metric, (samples, missing, starting, canaries) = target.metric, measured
    canaries = () if metric is MEMORY else canaries
    if not samples:
        return Recommendation(measured.replicas, lambda: f"{metric.name}: no task has a sample yet")
    used = sum(getattr(each, metric.field) for each in samples)
    taken = sum(getattr(each, metric.field) for each in canaries if each is not None)
    grows = used + taken > len(samples) * target.amount
    assumed = 0.0 if grows else max(target.amount, target.whole)
    tasks = len(samples) + missing + (starting if grows else 0)
    taken += canaries.count(None) * assumed
    needed = (used + taken + missing * assumed) / target.amount
    ratio = needed / tasks
    holds = round(abs(ratio - 1), 9) <= TOLERANCE or (ratio > 1) is not grows
    replicas = measured.replicas if holds else ceil(round(needed, 9))

    def arithmetic() -> str:
        parts = [f"{counted(len(samples), 'task uses', 'tasks use')} {metric.text(used)}"]
        if canaries:
            parts.append(f"{counted(len(canaries), 'canary', 'canaries')} {metric.text(taken)}")
        if missing:
            parts.append(f"{missing} without a sample counted as {metric.text(missing * assumed)}")
        if starting:
            parts.append(f"{starting} starting {'taken as idle' if grows else 'left out'}")
        result = (
            f"{ratio:.0%} of the target, so no change"
            if holds
            else f"{needed:.1f}, so {counted(replicas, 'task')}"
        )
        return f"{metric.name}: {', '.join(parts)}; at {metric.text(target.amount)} each that is {result}"

    return Recommendation(replicas, arithmetic)
