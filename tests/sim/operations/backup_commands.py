"""The operator's commands about scheduled backups, and the losses that call for them. See `commands`."""

from collections.abc import Callable, Generator
from functools import partial
from random import Random
from types import SimpleNamespace, coroutine
from typing import TYPE_CHECKING

import pytest
from msgspec.structs import replace

from cli.commands import backup as command_line
from covey import errors
from covey.backups.selection import choose_backups
from covey.model.objects import Advice, BackupSeries, Node, Service, VolumeMark
from covey.model.specs import ServiceSpec
from covey.model.states import NodeState
from covey.model.volume_marks import mark_above
from manager.backups.planner import request_backups
from manager.backups.restore_plan import plan_restore
from manager.backups.restore_progress import WrittenVolume, begin_restore, mark_to_exceed, note_written
from manager.control import clusters, nodes, services
from manager.control.volumes.choices import use_files
from manager.control.volumes.empty_start import start_empty
from manager.store.draft import Draft
from tests.sim.operations import commands
from tests.sim.operations.destination import Snapshot
from tests.sim.operations.stack import volume_of
from tests.sim.operations.told import Typed, find_service, inspect

if TYPE_CHECKING:
    from tests.sim.operations.operator import Command, Operator
    from tests.sim.operations.world import OperatorWorld

_POLL_MS = 250
_STOP_POLLS = 40


def _has_backups(_: Service, spec: ServiceSpec) -> bool:
    return spec.backup is not None


def _then(operator: "Operator", command: "Command", delay_ms: float = _POLL_MS) -> Callable[[], None]:
    """Return what types the next step, unless the time for commands is over by then."""

    def step(operator: "Operator", draft: Draft) -> Typed | None:
        return None if operator.world.faults_stopped else command(operator, draft)

    return lambda: operator.type_after(delay_ms, step)


# --- making backups ---


def run(operator: "Operator", draft: Draft, afterwards: Callable[[], None] = lambda: None) -> Typed | None:
    """`backup run`, just after a client has written. It waits for the backup."""
    if (service := operator.choose(draft, _has_backups)) is None:
        return None
    world = operator.world
    (asked,) = request_backups(draft, service, operator.now_ns)
    world.write_rows()
    rows = world.disks.committed[asked.source.volume]
    if service.name in world.disks.may_leave:  # it may have been given another copy, and not have started yet
        rows = world.disks.rows[asked.node_id, asked.source.volume]

    def succeed(printed: str) -> None:
        world.trace(f"  backup run prints {printed}")
        for promise in world.promises:
            promise.on_backup_run(*printed.split(":"), rows)

    return Typed("backup run", then=partial(_wait_for_attempt, world, asked, succeed, afterwards))


def _wait_for_attempt(
    world: "OperatorWorld", asked: BackupSeries, echo: Callable[[str], None], afterwards: Callable[[], None]
) -> None:
    """Run the command line's own loop, on virtual time. It calls `echo` for a backup that has succeeded."""
    managers = list(world.managers.values())

    async def series() -> list[BackupSeries]:
        return list(world.tables.all(BackupSeries))

    @coroutine
    def again() -> Generator[None, None, bool]:
        yield
        return True

    def step() -> None:
        if list(world.managers.values()) != managers:  # its cluster is gone
            return
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(command_line, "Poll", lambda *_: SimpleNamespace(again=again, restart=lambda: None))
            patch.setattr(command_line, "echo", echo)
            patch.setattr(command_line, "print_error", world.trace)
            patch.setattr(command_line, "print_warnings", lambda _: None)
            try:
                waiting.send(None)
                world.clock.after(_POLL_MS, step)
            except StopIteration:
                afterwards()

    waiting = command_line._wait_for_attempts(SimpleNamespace(series=series), [asked])
    step()


def turn_off_and_on(operator: "Operator", draft: Draft) -> Typed | None:
    """While an attempt runs: end the schedule and set it again, or `stack rm` and a deploy. Then ask for a backup."""
    if (
        not any(operator.world.destination.busy.values())
        or (service := operator.choose(draft, _has_backups)) is None
    ):
        return None
    spec, rng = inspect(draft, service).spec, operator.rng
    says_none = rng.random() < 0.7

    def set_policy(
        operator: "Operator", draft: Draft, policy: object, then: Callable[[], None]
    ) -> Typed | None:
        if (now := find_service(draft, spec.name)) is None:
            return None
        changed = replace(inspect(draft, now).spec, backup=policy, no_backup=says_none and not policy)
        commands.send_update(operator, draft, now, changed)
        return Typed("update", spec.name, {spec.name: changed}, then=then)

    def deploy(operator: "Operator", draft: Draft) -> Typed:
        operator.follow_up(run, chance=0.9)
        return commands.deploy_again(operator, draft)

    pause_ms = rng.uniform(300, 1_500)
    if rng.random() < 0.3:
        services.remove_service(draft, service.id)
        return Typed("rm", spec.name, then=_then(operator, deploy, pause_ms))
    back = partial(set_policy, policy=spec.backup, then=lambda: operator.follow_up(run, 0.9, within_ms=4_000))
    return set_policy(operator, draft, None, _then(operator, back, pause_ms))


def resume(operator: "Operator", draft: Draft) -> Typed | None:
    if not operator.world.is_drill:
        return None
    clusters.resume(draft)
    return Typed("resume")


# --- restores ---


def _restore(
    operator: "Operator",
    draft: Draft,
    backup: tuple[str, Snapshot],
    node_id: str = "",
    *,
    by_id: bool = True,
    force: bool = False,
    is_rehearsal: bool = False,
    then: Callable[[], None] = lambda: None,
) -> Typed | None:
    """`backup restore`. Unless it `is_rehearsal`, the operator means to go on with the rows of this backup.

    Without `by_id`, only its series is named.
    """
    world, (name, meant) = operator.world, backup
    chosen = choose_backups([world.destination.listed(name)], [f"{name}:{meant.id}" if by_id else name])
    snapshot = next(each for each in world.destination.series[name] if each.id == chosen[0].backup.id)
    plan, volume = plan_restore(draft, chosen, node_id, "", force=force), meant.source.volume
    if not (agent := world.agent(plan.node.id)).running or agent.name in _nodes_using(world, volume):
        return None  # the node does not answer, or refuses
    # All in one step. The profile `copies` has restores that are interrupted.
    (before,) = begin_restore(draft, plan, Advice(), operator.now_ns, force=force)
    least, directory = mark_to_exceed(draft, plan, before), agent.host.disk.directory(volume)
    mark = mark_above(least.id, [least, directory.mark if directory else VolumeMark()])
    note_written(draft, plan, WrittenVolume(plan.volumes[0], before, mark), operator.now_ns)
    world.destination.hold(name)

    def write() -> None:
        world.destination.hold(name)
        world.write_volume(agent, volume, snapshot.rows, origin=world.new_name("restore"), mark=least)
        if not is_rehearsal or before.home != agent.name:  # a lost volume goes on from any restore
            world.disks.choose(volume, meant.rows)
        then()

    return Typed("backup restore", f"{name}:{snapshot.id} on {agent.name}", then=write)


def _nodes_using(world: "OperatorWorld", volume: str) -> list[str]:
    running = world.containers.running.values()
    return [each.node for each in running if volume_of(each.revision.spec) == volume]


def _served_backup(operator: "Operator", draft: Draft) -> tuple[Service, str, Snapshot] | None:
    """Choose a service that runs, its present series, and any backup of that."""
    world = operator.world
    if (service := operator.choose(draft, _has_backups)) is None:
        return None
    serving = (each.node for each in world.running(world.told[service.name]) if world.is_serving(each))
    if not any(draft.get(Node, id).status.state is NodeState.READY for id in serving):
        return None
    series = (each.id for each in draft.all(BackupSeries) if each.source.service == service.name)
    found = [(service, name, each) for name in series for each in world.destination.whole(name)]
    return operator.rng.choice(found) if found else None


def go_back(operator: "Operator", draft: Draft) -> Typed | None:
    """Go back to an earlier backup: stop, restore, do what the refusal advises, restore with `--force`, start."""
    if (found := _served_backup(operator, draft)) is None:
        return None
    world, (service, name, snapshot) = operator.world, found
    start = _then(operator, commands.start, operator.rng.choice((50, 1_000)))

    def restore(operator: "Operator", draft: Draft, force: bool, polls: int = _STOP_POLLS) -> Typed | None:
        world.to_restore = None
        now = find_service(draft, service.name)
        if now is None or not now.stopped or snapshot not in world.destination.series[name] or not polls:
            return commands.start(operator, draft)
        if _nodes_using(world, snapshot.source.volume):
            return Typed(
                "wait for the stop", then=_then(operator, partial(restore, force=force, polls=polls - 1))
            )
        try:
            return _restore(operator, draft, (name, snapshot), force=force, then=start)
        except errors.FailedPrecondition as refusal:
            if force:
                raise
            with_force = _then(operator, partial(restore, force=True))
            if "covey backup run" not in str(refusal):
                return Typed("read the refusal", then=with_force)
            typed = run(operator, draft, afterwards=with_force)
            world.to_restore = snapshot
            return typed

    services.stop_service(draft, service.id)
    first = partial(restore, force=operator.rng.random() < 0.5)
    return Typed("stop", service.name, then=_then(operator, first))


def rehearse(operator: "Operator", draft: Draft) -> Typed | None:
    """Test a backup on a spare node, while the service runs. The copy stays there, and is seldom switched to."""
    if (found := _served_backup(operator, draft)) is None:
        return None
    world, (_, name, snapshot) = operator.world, found
    volume = snapshot.source.volume
    if not (spare := [each.name for each in world.agents if not world.holds_data(each.name, volume)]):
        return None
    node = operator.rng.choice(spare)

    def switch(operator: "Operator", draft: Draft) -> Typed | None:
        if not world.holds_data(node, volume):
            return None
        use_files(draft, volume, node, operator.now_ns)
        return Typed(
            "volume use", node, then=lambda: world.disks.choose(volume, world.disks.rows[node, volume])
        )

    def later() -> None:
        operator.follow_up(switch, chance=0.2)
        operator.follow_up(lose_node, chance=0.5, within_ms=12_000)

    return _restore(operator, draft, (name, snapshot), node, is_rehearsal=True, then=later)


def recover(operator: "Operator", draft: Draft) -> Typed | None:
    """Answer a task whose data is on no node: restore the last backup, or start empty if there is none."""
    world = operator.world

    def is_lost(service: Service, spec: ServiceSpec) -> bool:
        return world.waits_for_data(world.told[service.name]) and not world.disks.newest(volume_of(spec))

    if (service := operator.choose(draft, is_lost)) is None:
        return None
    volume = volume_of(world.told[service.name].asked)
    if (found := world.destination.newest(volume)) is None:
        start_empty(draft, service.id, None, operator.now_ns)
        return Typed("start --empty", service.name)
    return _restore(operator, draft, found, by_id=False)


# --- losses ---


def give_up_data(operator: "Operator", draft: Draft) -> Typed | None:
    service = operator.choose(draft, lambda service, spec: bool(volume_of(spec)) and not service.stopped)
    if service is None:
        return None
    start_empty(draft, service.id, None, operator.now_ns)
    return Typed("start --empty", service.name)


def lose_node(operator: "Operator", draft: Draft) -> Typed | None:
    """Lose the node with the data for good, and add a new one. The old one is removed at once, or after an answer."""
    world = operator.world
    if (service := operator.choose(draft, _has_backups)) is None or world.lost_agents:
        return None
    if not (found := _nodes_using(world, volume_of(inspect(draft, service).spec))):
        return None
    agent, (new_id,) = world.agent(found[0]), world.new_node_ids(1)
    draft.put(Node(id=new_id))

    def remove(operator: "Operator", draft: Draft) -> Typed | None:
        if draft.get(Node, agent.name) is None:
            return None
        operator.type_after(1_000, remove)  # in case that the leader fails
        nodes.remove_node(draft, agent.name, force=True)
        return Typed("node rm", agent.name)

    def lose() -> None:
        world.lose(agent)
        world.join(new_id)
        if restores_first := operator.rng.random() < 0.4:
            answer = give_up_data if Random(f"{world.seed} loss").random() < 0.3 else recover
            for delay_ms in range(4_000, 20_000, 2_000):
                operator.type_after(delay_ms, answer)
        operator.type_after(20_000 if restores_first else 1_000, remove)

    return Typed("lose", agent.name, then=lose)


def lose_everything(operator: "Operator", draft: Draft) -> Typed | None:
    """Lose all hosts. The last state is restored, the old nodes are removed, and new ones join."""
    world = operator.world
    if world.backup is None or any(manager.core is None for manager in world.managers.values()):
        return None
    operator.follow_up(recover, chance=0.5, within_ms=15_000)
    return Typed("restore on blank hosts", then=partial(world.restore, blank=True))
