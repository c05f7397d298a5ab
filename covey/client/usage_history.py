"""Asks the nodes for their usage history, and adds it up: for `covey stats --since` and the dashboard.

* A service's mean is for the time in which it had tasks. Tasks that run on several nodes for only a part of a step count
  as if they took turns. So the mean of a parallel job can be too low, while its total is right.
* The peak of several nodes is the highest peak of one, or the mean of all together if that is more. So a task that
  moves counts once. The same holds for limits.
* A node that does not answer, or has a shorter history, is missing from the sums, and is named. The command fails only
  if no node answers.
* A node lists the 150 services with most CPU time and the 150 with most memory; others must be asked for by name.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import groupby
from typing import NamedTuple

from covey import limits
from covey.model.names import node_name
from covey.model.objects import Node
from covey.model.states import NodeState
from covey.usage_metrics import ANSWERS, DISK_FREE, EVENTS, RESPONSE_TIME, STEPS_S, UsageMetric
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.usage_pb2 import ReadUsageHistory, UsageSeries
from covey.wire.channel import Channel

from .all_nodes import NodeAnswer, ask_nodes


class UsagePoint(NamedTuple):
    """A metric from `at_s` on, in its unit. `total` is the increase of a counter: CPU seconds, bytes or events."""

    at_s: int
    mean: float
    peak: float
    total: float


class Usage:
    """What a node, a service or the cluster has used: the sum of `parts`, which have the same steps.

    `recorded_ms` says for how much of each step any node has recorded. Nodes do not store when in a step their peak
    was, so the peak of several is a lower bound: the highest of one node, or the mean of all, whichever is more.
    """

    def __init__(self, parts: Sequence[UsageSeries], recorded_ms: Sequence[int]) -> None:
        self._parts, self._recorded_ms = parts, recorded_ms
        self.start_s, self.step_s = parts[0].start_s, parts[0].step_s

    def has(self, metric: UsageMetric) -> bool:
        """Tell whether a metric was ever above 0. The free space of several disks is not added up."""
        name = (ANSWERS if metric is RESPONSE_TIME else metric).name
        return not (metric is DISK_FREE and self.is_sum) and any(name in each.metrics for each in self._parts)

    @property
    def is_sum(self) -> bool:
        """Whether several nodes have a part in it, so that its peaks may have been higher."""
        return len(self._parts) > 1

    def summary(self, metric: UsageMetric) -> UsagePoint | None:
        """Return the figures of the whole range, with the time of the peak; None if nothing is recorded."""
        point = self._point(metric, *self._columns(metric))
        return point and point._replace(at_s=self.start_s + point.at_s * self.step_s)

    def points(self, metric: UsageMetric, step_s: int = 0) -> Iterator[UsagePoint]:
        """Yield the steps that are recorded, or longer ones."""
        step_s, (times_ms, sums, peaks) = max(step_s, self.step_s), self._columns(metric)
        for at_s in range(self.start_s - self.start_s % step_s, self.end_s, step_s):
            first = (at_s - self.start_s) // self.step_s
            part = slice(max(first, 0), first + step_s // self.step_s)
            if point := self._point(metric, times_ms[part], sums[part], peaks[part]):
                yield UsagePoint(at_s, *point[1:])

    def gaps(self, joined_s: int = 0) -> list[tuple[int, int]]:
        """List the times without samples, but not those before a node joined, or whose samples may still come."""
        runs, at_s = list[tuple[int, int, bool]](), self.start_s
        for is_sampled, steps in groupby(self._sampled_ms, bool):
            runs.append((at_s, at_s := at_s + len(list(steps)) * self.step_s, is_sampled))
        gaps = [(begin_s, end_s) for begin_s, end_s, is_sampled in runs if not is_sampled]
        if gaps and gaps[-1][0] >= self.end_s - self.step_s:
            gaps.pop()
        if gaps and gaps[0][0] == self.start_s <= joined_s:
            _, end_s = gaps.pop(0)
            if end_s > joined_s + self.step_s:  # its first sample may be in the next step
                gaps.insert(0, (joined_s, end_s))
        return gaps

    @property
    def end_s(self) -> int:
        """The end of the last step, which is still running."""
        return self.start_s + len(self._recorded_ms) * self.step_s

    @cached_property
    def _sampled_ms(self) -> list[int]:
        """Right for tasks that run side by side, and for one that moves to another node within a step."""
        return list(map(min, _added([each.sampled_ms for each in self._parts]), self._recorded_ms))

    def _sums(self, metric: UsageMetric) -> list[int]:
        found = [each.metrics[metric.name].sums for each in self._parts if metric.name in each.metrics]
        return _added(found) if found else [0] * len(self._recorded_ms)

    def _columns(self, metric: UsageMetric) -> tuple[Sequence[int], Sequence[int], Sequence[float]]:
        if metric is RESPONSE_TIME:  # each answer takes the place of a second
            answers, sums = self._sums(ANSWERS), self._sums(metric)
            slowest = [total / count if count else 0 for total, count in zip(sums, answers, strict=True)]
            return [count * 1000 for count in answers], sums, slowest
        times_ms = self._recorded_ms if metric in EVENTS else self._sampled_ms
        values = [each.metrics[metric.name] for each in self._parts if metric.name in each.metrics]
        if not values:
            return times_ms, [0] * len(times_ms), [0] * len(times_ms)
        sums, peaks = _added([each.sums for each in values]), _added([each.peaks for each in values], max)
        if metric is DISK_FREE:
            return [ms if total else 0 for ms, total in zip(times_ms, sums, strict=True)], sums, peaks
        if len(values) == 1:
            return times_ms, sums, peaks
        period_ms = 1000 * _period_s(metric)
        means = [total * period_ms / ms if ms else 0 for total, ms in zip(sums, times_ms, strict=True)]
        return times_ms, sums, list(map(max, peaks, means))

    @staticmethod
    def _point(
        metric: UsageMetric, times_ms: Sequence[int], sums: Sequence[int], peaks: Sequence[float]
    ) -> UsagePoint | None:
        """Its `at_s` is the place of the peak in the lists."""
        if not (seconds := sum(times_ms) / 1000):
            return None
        if metric is DISK_FREE:
            peak, place = min((each, place) for place, each in enumerate(peaks) if times_ms[place])
        else:
            peak = max(peaks)
            place = peaks.index(peak) if peak else next(place for place, ms in enumerate(times_ms) if ms)
        total, period_s = sum(sums), _period_s(metric)
        shown_total = 0 if not metric.has_total else total / 1e6 if metric.unit == "percent" else total
        return UsagePoint(place, total / seconds / metric.scale, peak / period_s / metric.scale, shown_total)


def _period_s(metric: UsageMetric) -> int:
    """The time of which a stored peak is the sum."""
    return limits.usage_history_period_s if metric.has_total else 1


def _added(columns: Sequence[Sequence[int]], add: Callable[[Iterable[int]], int] = sum) -> list[int]:
    lists = [
        list(each[:]) for each in columns
    ]  # a slice of a message's field is much faster than its iterator
    return lists[0] if len(lists) == 1 else list(map(add, zip(*lists, strict=True)))


class UsageHistory(NamedTuple):
    """`total` is the sum of the nodes; None if none has answered. `problems` name those with missing figures.

    `nodes` are by id and `services` by name. `hosts` has for each service the ids of the nodes that ran its tasks.
    `unread` names the nodes that have sent no history: what the others lack may be there.
    """

    total: Usage | None
    nodes: Mapping[str, Usage]
    services: Mapping[str, Usage]
    hosts: Mapping[str, Sequence[str]]
    problems: Sequence[str]
    unread: Sequence[str] = ()


async def read_history(
    channel: Channel, nodes: Sequence[Node], since_s: int, until_s: int, services: Sequence[str] | None
) -> UsageHistory:
    """Ask for the history of some services, or with None of all, in the shortest steps that all nodes have."""
    since_s = max(since_s, until_s - limits.usage_history_range_s_max)
    points_max = limits.usage_history_points_max
    step_s = next((each for each in STEPS_S if until_s - since_s <= each * points_max), STEPS_S[-1])
    asked = ReadUsageHistory(
        since_s=since_s, until_s=until_s, step_s=step_s, services=services, all_services=services is None
    )
    reasons = {node.id: "it is down" if node.status.state is NodeState.DOWN else "" for node in nodes}
    answers, left = dict[str, NodeAnswer](), [node for node in nodes if not reasons[node.id]]
    for _ in STEPS_S:
        request = NodeCallRequest(read_usage_history=asked)
        for each in await ask_nodes(channel, left, request, most_s=limits.usage_history_answer_s):
            answers[each.node.id], reasons[each.node.id] = each, str(each.error or "")
        steps = {id: each.responses[0].usage_series.step_s for id, each in answers.items() if each.responses}
        asked.step_s = max(steps.values(), default=0)
        left = [answers[id].node for id, step_s in steps.items() if step_s < asked.step_s]
    problems = [f"no usage history from node {node_name(n)}: {reasons[n.id]}" for n in nodes if reasons[n.id]]
    history = _merged([each for each in answers.values() if each.responses], problems, until_s)
    return history._replace(unread=[node_name(node) for node in nodes if reasons[node.id]])


def _recorded_ms(nodes: Sequence[UsageSeries], first_s: int, until_s: int) -> list[int]:
    """Return for how much of each step any node has recorded, at most. None has before it joined, from `first_s` on.

    Nodes that each lack a part of a step may have taken turns, as in a round of reboots.
    """
    columns, period_s = [each.sampled_ms for each in nodes], limits.usage_history_period_s
    first_s, last_s, found = first_s - first_s % period_s, until_s - until_s % period_s, list[int]()
    for place, (longest_ms, in_turns_ms) in enumerate(
        zip(_added(columns, max), _added(columns), strict=True)
    ):
        at_s = nodes[0].start_s + place * nodes[0].step_s
        passed_s = min(at_s + nodes[0].step_s, last_s) - max(at_s, first_s)
        found.append(max(longest_ms, min(in_turns_ms, passed_s * 1000)))
    return found


def _merged(answers: Sequence[NodeAnswer], problems: list[str], until_s: int) -> UsageHistory:
    own = {each.node.id: each.responses[0].usage_series for each in answers}
    parts, hosts = dict[str, list[UsageSeries]](), dict[str, list[str]]()
    for answer in answers:
        if problem := own[answer.node.id].problem:
            problems.append(f"node {answer.name} does not record all its usage: {problem}")
        if omitted := own[answer.node.id].omitted_services:
            problems.append(f"node {answer.name} has left out the {omitted:,} services that used least")
        for series in (each.usage_series for each in answer.responses[1:]):
            parts.setdefault(series.service_name, []).append(series)
            node_ids = hosts.setdefault(series.service_name, [])
            if any(series.sampled_ms):
                node_ids.append(answer.node.id)
    first_s = min((each.node.meta.created_at_ns for each in answers), default=0) // 10**9
    recorded_ms = _recorded_ms(list(own.values()), first_s, until_s)
    return UsageHistory(
        Usage(list(own.values()), recorded_ms) if own else None,
        {id: Usage([each], each.sampled_ms[:]) for id, each in own.items()},
        {name: Usage(parts[name], recorded_ms) for name in sorted(parts)},
        hosts,
        problems,
    )
