"""What the operator does. Each command sends the requests that `covey` would, and returns False if it has no use now."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.data_waits import awaits_data
from covey.model.objects import Node, Revision, Service, Task
from covey.model.specs import ServiceSpec
from covey.model.states import Availability, MountKind
from covey.model.volumes import FOLDERS_LABEL
from covey.v1 import control_pb2 as pb
from covey.v1 import specs_pb2
from covey.wire.codec import to_message
from covey.wire.services import ControlService as Control
from manager.store.view import BY_SERVICE
from tests.sim.files import advice, stack, volume_commands
from tests.sim.operations.stack import with_constraints
from tests.sim.operations.told import inspect

if TYPE_CHECKING:
    from tests.sim.agent import Agent
    from tests.sim.files.world import FilesWorld

Command = Callable[["FilesWorld"], bool]


def _message(spec: ServiceSpec) -> specs_pb2.ServiceSpec:
    return to_message(spec, specs_pb2.ServiceSpec)


def outline(spec: ServiceSpec) -> str:
    """Describe a spec for the trace."""
    container, placement = spec.task.container, spec.task.placement
    parts = (
        f"{spec.name} {container.image} x{'global' if spec.mode.kind.everywhere else spec.mode.replicas}",
        *(f"{each.source}:{each.target}{':ro' * each.read_only}" for each in container.mounts),
        *placement.constraints,
        placement.volume_sharing,
        spec.backup_database and "declared",
        spec.labels.get(FOLDERS_LABEL) and "tied",
        placement.data_wait_ns is not None and f"wait={placement.data_wait_ns // 10**9}",
        spec.canary and "canary",
        spec.update.order.name.lower(),
    )
    return f"[{' '.join(filter(None, parts))}]"


def _choose(world: "FilesWorld", fits: Callable[[Service], object] = lambda _: True) -> Service | None:
    found = [each for each in world.tables.all(Service) if not each.pending_delete and fits(each)]
    return world.choices.choice(found) if found else None


# --- stacks ---


def deploy_again(world: "FilesWorld", *, prune: bool = False) -> bool:
    """Deploy the stack file as it is. Compose ties a single replica to the folders that it writes to."""
    specs = [_with_folders(each) if world.by_compose else each for each in world.file.values()]
    request = pb.DeployStackRequest(
        name=stack.STACK,
        services=map(_message, specs),
        resolve_images=pb.RESOLVE_IMAGES_NEVER,
        prune=prune,
        by_compose=world.by_compose,
        feature_level=FEATURE_LEVEL,
    )
    plan = Control.deploy_stack, pb.DeployStackRequest(plan=True)
    plan[1].MergeFrom(request)
    world.type(
        f"deploy{' --prune' * prune} {' '.join(map(outline, specs))}", Control.deploy_stack, request, plan
    )
    return True


def _with_folders(spec: ServiceSpec) -> ServiceSpec:
    binds = [m.target for m in spec.task.container.mounts if m.kind is MountKind.BIND and not m.read_only]
    if not binds or spec.mode.kind.everywhere or spec.mode.replicas > 1:
        return spec
    return replace(spec, labels=spec.labels | {FOLDERS_LABEL: ":".join(binds)})


def deploy(world: "FilesWorld") -> bool:
    """Edit a service in the stack file, perhaps give the others the same volume, and deploy."""
    rng, name = world.choices, world.choices.choice(list(world.file))
    edited = stack.edited(rng, world.file[name], world.hosts)
    if rng.random() < 0.7:
        world.file = {other: stack.like(spec, edited) for other, spec in world.file.items()}
    world.file[name] = edited
    return deploy_again(world, prune=rng.random() < 0.5)


def rename_service(world: "FilesWorld") -> bool:
    """Give a service another name in the stack file, or one that it had before."""
    rng = world.choices
    spec = world.file.pop(rng.choice(list(world.file)))
    spec = replace(spec, name=f"{stack.STACK}_{stack.role_of(spec)}{rng.choice(stack.SUFFIXES)}")
    world.file[spec.name] = stack.edited(rng, spec, world.hosts) if rng.random() < 0.3 else spec
    return deploy_again(world, prune=rng.random() < 0.6)


def roll_back_stack(world: "FilesWorld") -> bool:
    request, plan = (pb.RollBackStackRequest(name=stack.STACK, plan=each) for each in (False, True))
    world.type("stack rollback", Control.roll_back_stack, request, (Control.roll_back_stack, plan))
    return True


# --- services ---


def _send_update(world: "FilesWorld", service: Service, spec: ServiceSpec, **options: bool) -> bool:
    fields = {"service_id": service.id, "version": service.meta.version, "spec": _message(spec), **options}
    request = pb.UpdateServiceRequest(**fields, feature_level=FEATURE_LEVEL)
    plan = Control.plan_service, pb.PlanServiceRequest(**fields, feature_level=FEATURE_LEVEL)
    world.type(f"update {' '.join(options)} {outline(spec)}", Control.update_service, request, plan)
    return True


def update(world: "FilesWorld") -> bool:
    if (service := _choose(world)) is None:
        return False
    return _send_update(
        world, service, stack.edited(world.choices, inspect(world.tables, service).spec, world.hosts)
    )


def lift_constraints(world: "FilesWorld") -> bool:
    """Let the tasks of a service run on any node, also those of an update that is stuck."""

    def is_constrained(service: Service) -> bool:
        own = (each for each in world.wanted_tasks() if each.service_id == service.id)
        return any(world.history.revisions[e.revision_id].spec.task.placement.constraints for e in own)

    if (service := _choose(world, is_constrained)) is None:
        return False
    spec = stack.new_tag(world.choices, with_constraints(inspect(world.tables, service).spec))
    return _send_update(world, service, spec)


def run_one_replica(world: "FilesWorld") -> bool:
    """Follow the hint of a second database server, which holds up the update of its service."""
    told = {each.service_id for each in world.wanted_tasks() if "hint: run one replica" in each.status.err}
    if (service := _choose(world, lambda each: each.id in told)) is None:
        return False
    spec = inspect(world.tables, service).spec
    return _send_update(world, service, replace(spec, mode=replace(spec.mode, replicas=1)), scale=True)


def restart(world: "FilesWorld") -> bool:
    if (service := _choose(world, lambda each: not each.stopped)) is None:
        return False
    return _send_update(world, service, inspect(world.tables, service).spec, force=True)


def scale(world: "FilesWorld") -> bool:
    if (service := _choose(world)) is None:
        return False
    present = inspect(world.tables, service).spec
    spec = stack.replicas(world.choices, present)
    return (
        spec != present and stack.role_of(spec) != "tool" and _send_update(world, service, spec, scale=True)
    )


def roll_back(world: "FilesWorld") -> bool:
    """Roll back: now and then `--to` a revision, or as a command does by itself after a failed update."""
    if (service := _choose(world, lambda each: each.previous_revision_id)) is None:
        return False
    rng, numbers = (
        world.choices,
        sorted(e.number for e in world.tables.find(Revision, BY_SERVICE, service.id)),
    )
    to = rng.choice(numbers) if rng.random() < 0.2 else 0
    fields = {"service_id": service.id, "version": service.meta.version, "revision": to}
    plan = Control.plan_service, pb.PlanServiceRequest(**fields, roll_back=True)
    request = pb.RollBackServiceRequest(**fields)
    world.type(f"rollback {service.name} {to or ''}", Control.roll_back_service, request, plan)
    return True


def promote(world: "FilesWorld") -> bool:
    if service := _choose(world, lambda each: each.trial):
        request = pb.PromoteServiceRequest(service_id=service.id, force=True)
        world.type(f"promote {service.name}", Control.promote_service, request)
    return service is not None


def stop(world: "FilesWorld") -> bool:
    if service := _choose(world, lambda each: not each.stopped):
        world.type(f"stop {service.name}", Control.stop_service, pb.StopServiceRequest(service_id=service.id))
    return service is not None


def start(world: "FilesWorld") -> bool:
    if service := _choose(world, lambda each: each.stopped):
        world.type(
            f"start {service.name}", Control.start_service, pb.StartServiceRequest(service_id=service.id)
        )
    return service is not None


def start_empty(world: "FilesWorld") -> bool:
    service = _choose(world, lambda each: any(map(awaits_data, world.tables.find(Task, BY_SERVICE, each.id))))
    return service is not None and advice.start_empty(world, service.name)


def create_again(world: "FilesWorld") -> bool:
    """Remove a service, and create it again: the same, edited, or in the other mode."""
    if (service := _choose(world)) is None:
        return False
    rng, spec = world.choices, inspect(world.tables, service).spec
    world.type(f"rm {service.name}", Control.remove_service, pb.RemoveServiceRequest(service_id=service.id))
    world.pause(rng.choice((10, 1_500)))
    if (chance := rng.random()) < 0.35:
        spec = stack.edited(rng, spec, world.hosts)
    elif chance < 0.55 and stack.role_of(spec) != "tool" and "{{" not in outline(spec):
        spec = stack.other_mode(rng, spec)
    if spec.name in world.file:
        world.file[spec.name] = spec
    world.type(
        f"create {outline(spec)}", Control.create_service, pb.CreateServiceRequest(spec=_message(spec))
    )
    return True


# --- hosts ---


def _busy_agent(world: "FilesWorld") -> "Agent | None":
    """Choose a host that runs, by preference one with tasks. Another one must stay."""
    up = [each for each in world.agents if each.running]
    busy = [world.agent(each.node) for each in world.containers.running.values()]
    return world.choices.choice([*up, *(each for each in busy if each in up)]) if len(up) > 1 else None


def power_off(world: "FilesWorld") -> bool:
    if agent := _busy_agent(world):
        world.trace(f"$ power off {agent.name}")
        agent.power_off()
    return agent is not None


def power_on(world: "FilesWorld") -> bool:
    if agent := next((each for each in world.agents if not each.running), None):
        world.trace(f"$ power on {agent.name}")
        agent.boot()
    return agent is not None


def set_availability(world: "FilesWorld", node: Node | None, availability: Availability) -> bool:
    if node is not None:
        advice.set_availability(world, node, availability)
    return node is not None


def drain(world: "FilesWorld") -> bool:
    agent = _busy_agent(world)
    return set_availability(world, agent and world.tables.get(Node, agent.name), Availability.DRAIN)


def activate(world: "FilesWorld") -> bool:
    drained = (each.name for each in world.agents if world.availability(each.name) is Availability.DRAIN)
    return set_availability(world, world.tables.get(Node, next(drained, "")), Availability.ACTIVE)


def remove_node(world: "FilesWorld") -> bool:
    """Remove a node that has left; otherwise one that is down, or up, and mostly add a new host for it."""
    left = (each for each in world.lost_agents if world.tables.get(Node, each.name))
    down = (each for each in world.agents if not each.running)
    if (agent := next(left, None) or next(down, None) or _busy_agent(world)) is None:
        return False
    request = pb.RemoveNodeRequest(node_id=agent.name, force=True)
    world.type(f"node rm {agent.name}", Control.remove_node, request)
    world.await_leader()
    if not agent.is_lost and world.tables.get(Node, agent.name) is None:
        world.lose(agent)
        if len(world.agents) < 2 or world.choices.random() < 0.6:
            world.add_host()
    return True


def join_again(world: "FilesWorld") -> bool:
    """`covey leave`, and `covey join`: the host becomes a new node, and has its volumes still."""
    if agent := _busy_agent(world):
        world.lose(agent)
        world.add_host(agent)
    return agent is not None


COMMANDS: dict[Command, float] = {
    deploy: 7,
    deploy_again: 1.5,
    rename_service: 3,
    roll_back_stack: 2,
    update: 6,
    restart: 1,
    scale: 5,
    roll_back: 3,
    promote: 10,
    stop: 0.5,
    start: 8,
    start_empty: 2,
    create_again: 2,
    advice.follow_one: 4,
    volume_commands.move_volume: 7,
    volume_commands.use_copy: 2,
    volume_commands.restore_volume: 1,
    volume_commands.remove_volume: 0.5,
    volume_commands.write: 2,
    volume_commands.put_back_old_disk: 2,
    power_off: 2,
    power_on: 4,
    drain: 1,
    activate: 5,
    remove_node: 1.5,
    join_again: 0.7,
}
"""With their weights. A run leaves out some at random, so that the others meet more often."""

MENDS: tuple[Command, ...] = (power_on, activate, start)
"""They end the waits that need no choice."""
