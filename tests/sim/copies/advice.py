"""The operator after a loss: reads what Covey prints, and brings back the best copy that is offered and can be reached.

The operator knows which volumes are in trouble, but of their copies only what the texts say. Clocks may be wrong, so
the order is Covey's. Each volume is brought back once: there is no second try after a worse copy.
"""

from collections import Counter
from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

from msgspec.structs import replace

from covey import errors
from covey.derived.recovery_plan import RecoveryPlan
from covey.model.node_names import NodeNames
from covey.model.objects import Advice, BackupSeries, Node
from covey.model.states import AdviceKind
from covey.wording.advice import advice_command, advice_steps
from covey.wording.node_recovery import plan_text, switch_warnings
from manager.control.recovery_choice import later_advice
from tests.sim.copies import commands, restores
from tests.sim.copies.texts import (
    UNLISTED,
    Hint,
    check_no_false_loss,
    check_text,
    hints_about,
    mentions,
    ranks_of,
)
from tests.sim.standbys.commands import reunite

if TYPE_CHECKING:
    from tests.sim.copies.world import CopiesWorld

_ROUNDS_MAX = 14


class _Way(NamedTuple):
    """A way to get a volume back. With a `plan`, the command is that of a recovery."""

    volume: str
    hint: Hint
    plan: RecoveryPlan | None = None

    @property
    def rank(self) -> tuple[int, bool, bool]:
        advice = self.hint.advice
        return self.hint.rank, advice.kind is not AdviceKind.START_EMPTY, bool(self.plan) and not advice.force


async def follow_advice(world: "CopiesWorld") -> None:
    """Act until all services run, and each volume is brought back. Then check where that has led."""
    await world.calm()
    troubled = [name for name in world.volumes_used if world.has_old_files(name) or world.waits_for(name)]
    if not troubled:
        return
    before = {name: world.rows.copies(name, reachable=True) for name in troubled}
    recovery, world.is_recovering = _Recovery(world, troubled), True
    for _ in range(_ROUNDS_MAX):
        if not await recovery.take_step():
            break
        await world.calm()
    world.is_recovering = False
    for name in recovery.taken_along:  # "Keep data" in the manual: a task takes all its volumes from one node
        before[name] = []
        world.rows.check_recovered(name, [])
    for name in troubled:
        world.rows.check_recovered(name, before[name])
        served = world.served_rows(name)
        if any(each.kind == "backup" and each.rows - served for each in world.rows.copies(name)):
            continue  # the operator has gone on without these writes, after an earlier loss
        for text in (each for each in world.problems() if mentions(each, world.services_of(name)[:1])):
            check_no_false_loss(text)


class _Recovery:
    def __init__(self, world: "CopiesWorld", troubled: list[str]) -> None:
        self._world, self._troubled = world, troubled
        self._taken = set[str]()  # the volumes that were brought back
        self._best = dict[
            str, str
        ]()  # by volume: the source of the best way, if a command has taken it along instead
        self._tried = Counter[Advice]()
        # These have files that the operator has chosen, although a service of theirs does not run.
        self._kept = {
            each
            for each in troubled
            if (world.nodes_serving(each) or world.is_sound(each)) and not world.has_old_files(each)
        }
        self._read, self._restored_on = set[str](), dict[str, str]()
        self.taken_along = set[str]()  # the volumes that went back to an old copy, as the advice had said

    async def take_step(self) -> bool:
        """Take the best way, and tell whether there was any."""
        world = self._world
        texts, plans = [*world.shown(), *reversed(world.printed)], dict[Advice, RecoveryPlan]()
        hints = {name: hints_about(world.tables, name) for name in self._troubled}
        recoveries = [e for some in hints.values() for e in some if e.advice.kind is AdviceKind.RECOVER]
        asked = [Advice(AdviceKind.RECOVER, node_id=id) for id in world.down_nodes()]
        asked += [e.advice for e in recoveries if any(map(e.is_in, texts))]
        for advice in asked:  # it grows
            if advice not in plans and (plan := await self._plan(advice)):
                plans[advice] = plan
                texts += (said := _texts_of(plan))
                asked += [e.advice for e in recoveries if any(map(e.is_in, said))]
        ways = list[_Way]()
        for name in self._troubled:
            about = [each for each in texts if world.is_about(each, name)]
            for text in (each for each in about if each not in self._read):
                self._read.add(text)
                world.trace(f"  reads: {text}")
            if world.waits_for(name) and name not in self._taken:
                copies = [e for e in world.rows.copies(name, reachable=True) if world.rows.newest_ms(e.rows)]
                for text in (each for each in about if each not in world.printed):
                    check_text(
                        text, [e for some in hints.values() for e in some], copies, world.services_of(name)
                    )
            ways += filter(self._is_worth, self._ways(name, hints[name], about, plans))
        best = {
            name: max((e.hint.rank for e in ways if e.volume == name), default=0) for name in self._troubled
        }
        worse = [each.plan for each in ways if each.hint.advice.force and each.hint.rank < best[each.volume]]
        if ways := [each for each in ways if each.plan is None or each.plan not in worse]:
            way = max(ways, key=lambda each: each.rank)
            others = (
                each for each in ways if each.hint.rank == best[each.volume] and each.volume != way.volume
            )
            self._best |= {e.volume: e.hint.advice.source for e in others if not (way.plan or e.plan)}
            self._best = {name: e for name, e in self._best.items() if e != way.hint.advice.source}
            await self._take(way)
        return bool(ways)

    async def _plan(self, advice: Advice) -> RecoveryPlan | None:
        service, replaced = ("", [advice.service]) if advice.force else (advice.service, [])
        try:
            return await commands.plan_recovery(self._world, advice.node_id, service, replaced)
        except errors.Refused as refusal:
            self._world.trace(f"  recover {advice.service} {advice.node_id}: {refusal}")
            return None

    def _ways(
        self, name: str, hints: list[Hint], texts: list[str], plans: dict[Advice, RecoveryPlan]
    ) -> Iterator[_Way]:
        for advice, plan in plans.items():
            if id := self._copies(plan).get(name):
                rank = ranks_of(self._world.tables, name).get(id, UNLISTED)
                yield _Way(name, Hint(advice, f"recover {advice.service} {advice.node_id}", rank), plan)
        for hint in (*hints, *self._unlisted(name)):
            advice = hint.advice
            is_own = advice.kind is not AdviceKind.START_EMPTY or advice.service in self._world.services_of(
                name
            )
            is_open = advice.kind is not AdviceKind.RECOVER and not hint.is_for_later
            if is_own and is_open and any(map(hint.is_in, texts)):
                yield _Way(name, hint)

    def _unlisted(self, name: str) -> Iterator[Hint]:
        """Yield the restores of series that a recovered cluster lacks. The operator knows which volumes were kept."""
        world, destination = self._world, self._world.destination
        for series in (each for each in destination.names() if world.tables.get(BackupSeries, each) is None):
            if destination.whole(series)[-1].rows & world.rows.expected[name]:
                for service in world.services_of(name):
                    advice = later_advice(world.tables, f"{service}.1", destination.entries[series])
                    yield Hint(advice, advice_command(advice, NodeNames(())), UNLISTED + 1)

    def _copies(self, plan: RecoveryPlan) -> dict[str, str]:
        """Return the ids of the copies that a plan brings back, by volume."""
        switches, steps = (
            (e for e in plan.switches if not e.skipped),
            (e for e in plan.steps if not e.skipped),
        )
        volume_of = self._world.destination.volume_of
        series = (backup.partition(":")[0] for each in steps for backup in each.backups)
        moved = (pair for each in switches for pair in zip(each.move.volumes, each.move.marks, strict=True))
        return {name: f"{mark.id}:standby" for name, mark in moved} | {volume_of(e): e for e in series}

    def _is_worth(self, way: _Way) -> bool:
        advice = way.hint.advice
        if self._tried[advice] >= (_ROUNDS_MAX if way.plan else 1):
            return False
        if advice.kind in (AdviceKind.START_EMPTY, AdviceKind.MOVE):
            return self._world.waits_for(way.volume)
        if self._completes_restore(way):
            return True
        if way.volume in self._kept and way.hint.rank and (not way.plan or advice.force):
            return False
        return way.volume not in self._taken or (
            bool(advice.source) and self._best.get(way.volume) == advice.source
        )

    def _completes_restore(self, way: _Way) -> bool:
        """Tell whether a hint sends the services to the copy that the operator has last restored."""
        advice, node = way.hint.advice, self._restored_on.get(way.volume)
        source = {AdviceKind.USE: advice.node_id, AdviceKind.RESTORE_ARCHIVE: advice.source}.get(advice.kind)
        return node is not None and node == source and node not in self._world.nodes_serving(way.volume)

    async def _take(self, way: _Way) -> None:
        world, name, advice = self._world, way.volume, way.hint.advice
        command = advice_command(advice, NodeNames(world.tables.all(Node)))
        world.trace(f"$ {command}")
        self._tried[advice] += 1
        is_same_copy = advice.kind is AdviceKind.MOVE or self._completes_restore(way)
        entries = (e for disk in world.nodes.values() for e in disk.trash if e.id in advice.source.split())
        names = {name, *(each.name for each in entries)}
        try:
            if command.startswith("covey restore "):
                await restores.restore(world, command)
            elif way.plan:
                await commands.carry_out(world, way.plan)
            else:
                await self._run(name, advice)
        except (errors.Refused, errors.Unavailable) as error:
            world.print(str(error))
        else:
            if not is_same_copy:
                self._taken.update(self._copies(way.plan) if way.plan else names)
            self.taken_along.update(way.hint.also_takes)

    async def _run(self, name: str, advice: Advice) -> None:
        try:
            await commands.stop(self._world, advice.stop)
            for step in advice_steps(advice):
                await self._insist(name, step)
                if step.kind is AdviceKind.RESTORE_TRASH:
                    self._restored_on[name] = step.node_id
        finally:
            await commands.start(self._world, advice.stop)

    async def _insist(self, name: str, step: Advice) -> None:
        """Run a command. If it is refused, stop the services or add `--force`, as the refusal says."""
        world = self._world
        try:
            await _execute(world, step)
        except errors.FailedPrecondition as refusal:
            if not mentions(str(refusal), ["service stop", "force"]):
                raise
            world.trace(f"  {refusal}")
            try:
                await commands.stop(world, world.services_of(name))
                await _execute(world, replace(step, force=True))
            finally:
                await commands.start(world, world.services_of(name))


async def _execute(world: "CopiesWorld", step: Advice) -> None:
    match step.kind:
        case AdviceKind.RESTORE_TRASH:
            for id in step.source.split():
                await commands.restore_trash(world, id)
        case AdviceKind.RESTORE_ARCHIVE:
            await commands.copy_volume(world, step.volume, step.source, step.node_id)
        case AdviceKind.MOVE:
            await reunite(world, world.leading, step.node_id, step.volume, step.source)
        case AdviceKind.USE:
            await commands.use(world, step.volume, step.node_id, step.source)
        case AdviceKind.RESTORE_BACKUP:
            await restores.restore_backups(world, [step.source], step.node_id, force=step.force)
        case AdviceKind.START_EMPTY:
            await commands.start_without_data(world, step.service, step.slot)
            world.seen["empty start"] += 1
        case _:
            raise AssertionError(f"the operator does not know {step}")


def _texts_of(plan: RecoveryPlan) -> list[str]:
    """Return the lines that the command prints below its table, and its warnings."""
    lines = [each for each in plan_text(plan, 0).splitlines() if ": " in each]
    return [*lines, *switch_warnings(plan), *(text for each in plan.steps for text in each.warnings)]
