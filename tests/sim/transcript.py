"""The trace of a run, for debugging: what was committed, and what happened on the hosts."""

from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from covey.model.nodes.conditions import is_unreachable
from covey.model.objects import Binding, Node, Object, Revision, Service, SpareCopy, Task, Volume
from covey.model.services.schedules import schedule_text
from covey.model.specs import ServiceSpec
from covey.model.updates.canaries import canary_text
from manager.store.tables import Tables
from manager.store.transaction import Commit

if TYPE_CHECKING:
    from tests.sim.world import World

_LINES_MAX = 300


@contextmanager
def transcript(world: "World", name: str = "") -> Iterator[None]:
    """Print the last lines of the trace on exit. With a service's `name`, leave out the other services."""
    lines: deque[tuple[str, str]] = deque(maxlen=100_000)

    def note(service_id: str, text: str) -> None:
        lines.append((service_id, f"{world.clock.now_ms:9.0f} {text}"))

    def listen(commit: Commit, tables: Tables) -> None:
        if tables.index > world.history.index:
            for change in commit.changes:
                for text in _describe_change(world, change.before, change.after):
                    note(_service_of(change.after or change.before), text)
        on_commit(commit, tables)

    def trace_container(what: str, node: str, id: str, how: str) -> None:
        task = world.history.tasks.get(id, Task())
        note(task.service_id, f"      {node}: {task.slot}/{id[:6]} {what} {how}".rstrip())

    on_commit, world.on_commit = world.on_commit, listen  # type: ignore[method-assign]
    world.containers.trace = trace_container
    world.trace = lambda text: note("", text)
    try:
        yield
    finally:
        ids = {service.id for service in world.history.services.values() if service.name == name}
        chosen = [text for id, text in lines if not name or not id or id in ids]
        print("\n".join(chosen[-_LINES_MAX:]), flush=True)


def _service_of(item: Object | None) -> str:
    match item:
        case Task() | Revision():
            return item.service_id
        case Service():
            return item.id
        case _:
            return ""


def _describe_change(world: "World", before: Object | None, after: Object | None) -> Iterator[str]:
    match after or before:
        case Task() as task:
            yield f"  {task.slot}/{task.id[:6]} {_describe_task(world, before, after)}"
        case Service() as service:
            how = " is being removed" if service.pending_delete else " is stopped" if service.stopped else ""
            status = service.update_status
            gone = "is gone" if after is None else f"{status.state.name} {status.message}"
            yield f"SERVICE {service.name}{how}{' holds' * bool(service.trial)}: {gone}"
        case Revision() as revision if before is None:
            spec = revision.spec
            yield f"REVISION {revision.number} of generation {revision.restart_generation}: {_outline(spec)}"
            yield f"    {spec.task.container.image} {spec.update} {spec.task.placement} {spec.task.restart}"
        case Node() as node if not isinstance(before, Node) or _describe_node(node) != _describe_node(before):
            yield f"NODE {node.id}: {_describe_node(node)}"
        case SpareCopy() as spare:
            yield f"SPARE {spare.id}: {'is gone' if after is None else _true_fields(spare)}"
        case Volume() as volume:
            facts = _true_fields(volume, "name", "home", "home_name", "state", "created_ns", "stack")
            what = "is gone" if after is None else f"{volume.state.name} {facts}"
            yield f"VOLUME {volume.name} {volume.id[:6]} on {volume.home}: {what}"
        case Binding() as binding:
            facts = _true_fields(binding, "name", "owner", "volume_id", "users")
            yield f"BINDING {binding.id}: {'is gone' if after is None else f'{binding.volume_id[:6]} {facts}'}"
        case _:
            pass


def _true_fields(item: Object, *without: str) -> str:
    names = (name for name in item.__struct_fields__ if name not in ("id", "meta", *without))
    return " ".join(
        f"{name}={getattr(value, 'name', value)}" for name in names if (value := getattr(item, name))
    )


def _outline(spec: ServiceSpec) -> str:
    mode, ports = spec.mode, [f"{port.published_port}:{port.target_port}" for port in spec.endpoint.ports]
    parts = (
        f"{spec.task.container.image} {mode.kind.name} {mode.total_completions or mode.replicas}",
        mode.max_concurrent and f"at most {mode.max_concurrent}",
        f"{spec.update.order.name}/{spec.update.parallelism}",
        spec.canary and f"canary={canary_text(spec.canary)}",
        spec.autoscale and "autoscaled",
        spec.schedule and schedule_text(spec.schedule),
        *ports,
        *spec.task.placement.constraints,
    )
    return " ".join(part for part in parts if part)


def _describe_node(node: Node) -> str:
    state = node.status.state.name + " unreachable" * is_unreachable(node)
    return f"{state} {node.spec.availability.name} {node.spec.labels or ''}"


def _describe_task(world: "World", before: Object | None, after: Object | None) -> str:
    if not isinstance(after, Task):
        return "deleted"
    was = before if isinstance(before, Task) else Task()
    new = before is None
    revision = world.history.revisions.get(after.revision_id, Revision())
    words = [f"new{' canary' * after.canary}, of revision {revision.number}"] if new else []
    if was.canary and not after.canary:
        words.append("promoted")
    if new or after.desired_state is not was.desired_state:
        words.append(f"desired {after.desired_state.name}")
    if after.node_id != was.node_id:
        words.append(f"on {after.node_id}")
    if new or after.status.state is not was.status.state:
        words.append(after.status.state.name)
    if after.status.health is not was.status.health:
        words.append(after.status.health.name)
    if after.status.err and after.status.err != was.status.err:
        words.append(f"({after.status.err})")
    if after.missing_data is not None and after.missing_data != was.missing_data:
        words.append(f"data on {after.missing_data.node_id}: {after.missing_data.state.name}")
    return ", ".join(words)
