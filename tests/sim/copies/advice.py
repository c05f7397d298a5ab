"""The operator after a loss: reads what Covey prints, and brings back the copy that is said to be the newest.

The operator knows which volumes are in trouble, but of their copies only what the texts say.
"""

from collections import Counter
from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

from covey import errors
from covey.derived.recovery_plan import RecoveryPlan
from covey.wording.node_recovery import plan_text, switch_warnings
from tests.sim.copies import commands
from tests.sim.copies.texts import (
    EMPTY,
    MOVE,
    Hint,
    check_no_false_loss,
    check_text,
    hints_in,
    mentions,
)
from tests.sim.standbys.commands import reunite

if TYPE_CHECKING:
    from tests.sim.copies.world import CopiesWorld

_ROUNDS_MAX = 14
_CLEARLY_NEWER_NS = 10**9  # texts have whole seconds


class _Way(NamedTuple):
    """A way to get a volume back. With a `plan`, the command is that of a recovery."""

    volume: str
    hint: Hint
    plan: RecoveryPlan | None = None

    @property
    def rank(self) -> tuple[int, bool]:
        return self.hint.at_ns, not self.hint.command.startswith(EMPTY)


async def follow_advice(world: "CopiesWorld") -> None:
    """Act until all services run, and no text offers a newer copy. Then check where that has led."""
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
        self._taken_ns: dict[str, int] = {}  # by volume: the moment of the copy that was brought back
        self._tried = Counter[Hint]()
        # A service runs on files of these that the operator has chosen, while another one waits.
        self._kept = {
            each for each in troubled if world.nodes_serving(each) and not world.has_old_files(each)
        }
        self._read, self._began_ns = set[str](), next(iter(world.nodes.values())).now_ns()
        self.taken_along = set[str]()  # the volumes that went back to an old copy, as the advice had said

    async def take_step(self) -> bool:
        """Take the best way, and tell whether there was any."""
        world = self._world
        texts, plans = [*world.shown(), *reversed(world.printed)], dict[str, RecoveryPlan]()
        asked = [f"covey node recover {id}" for id in world.down_nodes()]
        asked += [e.command for text in texts for e in hints_in(text) if " recover " in e.command]
        for command in asked:  # it grows
            if command not in plans and (plan := await self._plan(command)):
                plans[command] = plan
                texts += (said := _texts_of(plan))
                asked += [e.command for text in said for e in hints_in(text) if " recover " in e.command]
        ways = list[_Way]()
        for name in self._troubled:
            about = [each for each in texts if world.is_about(each, name)]
            for text in (each for each in about if each not in self._read):
                self._read.add(text)
                world.trace(f"  reads: {text}")
            if world.waits_for(name) and name not in self._taken_ns:
                copies = [e for e in world.rows.copies(name, reachable=True) if world.rows.newest_ms(e.rows)]
                for text in (each for each in about if each not in world.printed):
                    check_text(text, copies)
            ways += filter(self._is_worth, self._ways(name, about, plans))
        if ways:
            await self._take(max(ways, key=lambda each: each.rank))
        return bool(ways)

    async def _plan(self, command: str) -> RecoveryPlan | None:
        _, noun, _, *options, name = command.split()
        try:
            return await commands.plan_recovery(self._world, **{noun: name}, replaced=options[1:])
        except errors.Refused as refusal:
            self._world.trace(f"  {command}: {refusal}")
            return None

    def _ways(self, name: str, texts: list[str], plans: dict[str, RecoveryPlan]) -> Iterator[_Way]:
        for command, plan in plans.items():
            if at_ns := self._moments(plan).get(name):
                yield _Way(name, Hint(command, at_ns), plan)
        for hint in (each for text in texts for each in hints_in(text)):
            if (
                " recover " not in hint.command
                and not hint.is_for_later
                and self._concerns(hint.command, name)
            ):
                yield _Way(name, hint)

    def _moments(self, plan: RecoveryPlan) -> dict[str, int]:
        """Return the moments of what a plan brings back, by volume."""
        switches, steps = (
            (e for e in plan.switches if not e.skipped),
            (e for e in plan.steps if not e.skipped),
        )
        volume_of = self._world.destination.volume_of
        return {name: each.move.equal_at_ns for each in switches for name in each.move.volumes} | {
            volume_of(backup.partition(":")[0]): each.backup_at_ns
            for each in steps
            for backup in each.backups
        }

    def _concerns(self, command: str, name: str) -> bool:
        world = self._world
        entries = [e.id for disk in world.nodes.values() for e in disk.trash if e.name == name]
        series = [each for each in world.destination.names() if world.destination.volume_of(each) == name]
        return mentions(command, [name, *entries, *series, *world.services_of(name)])

    def _is_worth(self, way: _Way) -> bool:
        if self._tried[way.hint] >= (_ROUNDS_MAX if way.plan else 1):
            return False
        if way.hint.command.startswith((EMPTY, MOVE)):
            return self._world.waits_for(way.volume)
        if self._completes_restore(way):
            return True
        if way.volume in self._kept and way.hint.at_ns and (not way.plan or "--replace" in way.hint.command):
            return False
        taken_ns = self._taken_ns.get(way.volume)
        return taken_ns is None or way.hint.at_ns > taken_ns + _CLEARLY_NEWER_NS

    def _completes_restore(self, way: _Way) -> bool:
        """Tell whether a hint sends running services to the copy that the operator has last restored."""
        world, name = self._world, way.volume
        restored = [(each.host.restored_ns.get(name, 0), each.name) for each in world.agents]
        at_ns, node = max(restored)
        is_elsewhere = not world.waits_for(name) and node not in world.nodes_serving(name)
        takes_it = way.hint.command == f"covey volume use {name} --node {node}" or (
            way.hint.command.startswith(f"covey volume backup --node {node} {name} |")
        )
        return at_ns >= self._began_ns and is_elsewhere and takes_it

    async def _take(self, way: _Way) -> None:
        world, name = self._world, way.volume
        world.trace(f"$ {way.hint.command}")
        self._tried[way.hint] += 1
        keeps_moment = way.hint.command.startswith(MOVE) or self._completes_restore(way)
        is_entry = " trash restore " in way.hint.command  # it may name the entries of several volumes
        names = [
            each
            for each in self._troubled
            if each == name or (is_entry and self._concerns(way.hint.command, each))
        ]
        try:
            if way.plan:
                await commands.carry_out(world, way.plan)
            else:
                for command in way.hint.command.split(" && "):
                    await self._run(name, command)
        except (errors.Refused, errors.Unavailable) as error:
            world.print(str(error))
        else:
            if not keeps_moment:
                self._taken_ns |= (
                    self._moments(way.plan) if way.plan else dict.fromkeys(names, way.hint.at_ns)
                )
            self.taken_along |= {way.hint.also_takes} - {""}

    async def _run(self, name: str, command: str) -> None:
        """Run a command. If it is refused, stop the services or add `--force`, as the refusal says."""
        world = self._world
        try:
            await _run(world, command.split(), force="--force" in command)
        except errors.FailedPrecondition as refusal:
            if not mentions(str(refusal), ["service stop", "force"]):
                raise
            world.trace(f"  {refusal}")
            try:
                await commands.stop(world, world.services_of(name))
                await _run(world, command.split(), force=True)
            finally:
                await commands.start(world, world.services_of(name))


async def _run(world: "CopiesWorld", words: list[str], *, force: bool) -> None:
    match words[1:]:
        case ["trash", "restore", *ids]:
            for id in ids:
                await commands.restore_trash(world, id)
        case ["volume", "backup", "--node", source, name, *_, target, _]:
            await commands.copy_volume(world, name, source, target)
        case ["volume", "move", name, "--to", node, *source]:
            await reunite(world, world.leading, node, name, *source[1:])
        case ["volume", "use", name, "--node", node]:
            await commands.use(world, name, node)
        case ["backup", "restore", *options, name]:
            node = options[options.index("--node") + 1] if "--node" in options else ""
            await commands.restore_backups(world, [name], node, force=force)
        case ["service", "start", "--empty", slot]:
            await commands.start_without_data(world, slot)
            world.seen["empty start"] += 1
        case _:
            raise AssertionError(f"the operator does not know {words}")


def _texts_of(plan: RecoveryPlan) -> list[str]:
    """Return the lines that the command prints below its table, and its warnings."""
    lines = [each for each in plan_text(plan, 0).splitlines() if ": " in each]
    return [*lines, *switch_warnings(plan), *(text for each in plan.steps for text in each.warnings)]
