"""Lingering: a task that is to stop goes on serving, until proxies that poll for tasks have noticed.

Such a proxy sends to the tasks' own addresses, and no node can tell it of a change. It sees the task's desired state at
its next poll. Until then only `Task.lingers` keeps the task's node from stopping it (`manager.orchestrator.lingering`).
"""

import re
from typing import NamedTuple

from covey import limits
from covey.model.objects import Task
from covey.model.quantity import duration_text
from covey.model.specs import ServiceSpec
from covey.model.states import EndpointMode, TaskState

_TRUE, _FALSE = ("true", "t", "1"), ("false", "f", "0")  # as Traefik reads labels
_BY_VIRTUAL_ADDRESS = ("traefik.swarm.lbswarm", "traefik.docker.lbswarm")
_CADDY_KEY = re.compile(r"caddy(_\d+)?(\.|$)")


class Linger(NamedTuple):
    """For how long the tasks of a service linger, and the proxy whose labels ask for that, if any do."""

    ns: int = 0
    proxy: str = ""


def linger_of(spec: ServiceSpec) -> Linger:
    """Return what `--linger` says, or else what the service's labels call for. Tasks of jobs never linger."""
    if spec.mode.kind.job:
        return Linger()
    if spec.endpoint.linger_ns is not None:
        return Linger(spec.endpoint.linger_ns)
    if any(_CADDY_KEY.match(key) and "upstreams" in value for key, value in spec.labels.items()):
        return Linger(limits.linger_caddy_ns, "caddy-docker-proxy")
    return Linger(limits.linger_traefik_ns, "Traefik") if _traefik_sends_to_tasks(spec) else Linger()


def _traefik_sends_to_tasks(spec: ServiceSpec) -> bool:
    labels = {key.lower(): value.lower() for key, value in spec.labels.items()}
    if not any(key.startswith("traefik.") for key in labels) or labels.get("traefik.enable") in _FALSE:
        return False
    has_virtual_address = spec.endpoint.mode is EndpointMode.VIP
    return not (has_virtual_address and any(labels.get(key) in _TRUE for key in _BY_VIRTUAL_ADDRESS))


def describe_linger(linger: Linger) -> str:
    """Say for how long tasks linger, and why; empty if they do not."""
    if not linger.ns:
        return ""
    why = f"the service has labels of {linger.proxy}; --linger changes that" if linger.proxy else "--linger"
    return f"tasks keep serving for another {duration_text(linger.ns)} before they stop ({why})"


def desired_on_node(task: Task) -> TaskState:
    """Return the desired state that a task's agent is told."""
    return TaskState.RUNNING if task.lingers else task.desired_state


def rollout_lingering_ns(spec: ServiceSpec, slots: int) -> int:
    """Return how much longer lingering can make a rollout over so many slots, together with its rollback."""
    rounds = sum(
        -(-slots // each.parallelism) if each.parallelism else 2 for each in (spec.update, spec.rollback)
    )
    return linger_of(spec).ns * (rounds + 1)
