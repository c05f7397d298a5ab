"""The operator, who types one command after the other. `COMMANDS` lists them."""

from collections.abc import Callable
from random import Random
from typing import TYPE_CHECKING

from covey import errors
from covey.model.objects import Node, Service
from covey.model.specs import ServiceSpec
from covey.model.states import Availability
from manager.store import entry as entries
from manager.store.draft import Draft
from manager.store.transaction import Commit, Transaction
from tests.sim.operations import access, backup_commands, commands, data_commands
from tests.sim.operations.stack import draw_app, draw_fixed_stack, draw_pair, draw_stack
from tests.sim.operations.told import Typed, find_service, inspect

if TYPE_CHECKING:
    from tests.sim.operations.world import OperatorWorld

Command = Callable[["Operator", Draft], Typed | None]

COMMANDS: dict[Command, int] = {
    commands.deploy: 5,
    commands.deploy_again: 2,
    commands.update: 5,
    commands.promote: 3,
    commands.roll_back: 3,
    commands.restart: 2,
    commands.scale: 2,
    commands.stop: 1,
    commands.start: 1,
    commands.remove: 1,
    commands.suspend_or_resume: 1,
    commands.run: 2,
    commands.drain: 3,
    commands.activate: 3,
    commands.rebalance: 2,
    commands.update_secret: 2,
    access.change_password: 1,
    data_commands.move_volume: 4,
    backup_commands.give_up_data: 1,
    data_commands.use_newest_copy: 1,
    data_commands.back_up: 1,
    data_commands.restore: 1,
    backup_commands.resume: 2,
    backup_commands.lose_everything: 1,
    backup_commands.recover: 1,
    commands.deny_or_allow_routes: 1,
}
"""With their weights. A run leaves out some at random, so that the others meet more often."""

BACKUP_COMMANDS: dict[Command, int] = {
    backup_commands.run: 6,
    backup_commands.turn_off_and_on: 8,
    backup_commands.go_back: 6,
    backup_commands.rehearse: 6,
    backup_commands.lose_node: 1,
}
"""More of them, for a stack that has a service with backups."""

RELEASE_COMMANDS: dict[Command, int] = {commands.release: 20, commands.roll_back_deploy: 8}
"""More of them, for one in `RELEASES_EVERY` seeds. Half of those have an application with a migration."""
RELEASES_EVERY = 5

_MENDS: tuple[Command, ...] = (
    commands.activate,
    commands.start,
    commands.bring_back_owner,
    commands.mend,
    commands.promote,
    commands.go_on,
    commands.limit_time,
    data_commands.use_newest_copy,
    backup_commands.recover,
    backup_commands.resume,
)
_PAUSES_MS = (60, 400, 1_500, 1_500, 3_000, 3_000, 7_000)
_RETRY_MS = 150
PAIR_EVERY = 7  # so many seeds, the stack is a sidecar with its owner


class Operator:
    """Sends commands to the leader. If an answer is lost, the operator still learns whether the command took effect."""

    def __init__(self, world: "OperatorWorld") -> None:
        self.world = world
        self.rng = Random(f"{world.seed} operator")
        self.fixes_addresses = Random(f"{world.seed} addresses").random() < 0.12
        releases = (world.seed + 1) % RELEASES_EVERY == 0
        if world.seed % PAIR_EVERY == 0:
            self.file = draw_pair(self.rng, fixed=self.fixes_addresses)
        elif releases and world.seed % 2 == 0:
            self.file = draw_app(self.rng)
        else:
            self.file = (draw_fixed_stack if self.fixes_addresses else draw_stack)(self.rng)
        offered = COMMANDS | (BACKUP_COMMANDS if any(spec.backup for spec in self.file.values()) else {})
        self._commands = {each: weight for each, weight in offered.items() if self.rng.random() < 0.7}
        self._commands.setdefault(commands.deploy, 2)
        self._commands |= RELEASE_COMMANDS if releases else {}
        self._sent: list[tuple[Transaction, Typed]] = []
        self._waits = False
        self.accepted: set[Command] = set()  # those that were not refused at least once

    @property
    def now_ns(self) -> int:
        return self.world.leader().wall_ns()

    def choose(
        self, draft: Draft, fits: Callable[[Service, ServiceSpec], bool] = lambda service, spec: True
    ) -> Service | None:
        """Choose one of the stack's services."""
        found = filter(None, (find_service(draft, name) for name in self.file))
        fitting = [service for service in found if fits(service, inspect(draft, service).spec)]
        return self.rng.choice(fitting) if fitting else None

    def workers(self, draft: Draft, *availability: Availability) -> list[Node]:
        """List the workers with one of these availabilities."""
        found = (draft.get(Node, agent.name) for agent in self.world.agents)
        return [node for node in found if node.spec.availability in availability]

    # --- what is typed when ---

    def work(self) -> None:
        """Type a random command, now and until the faults stop."""
        if self.world.faults_stopped:
            return
        for command in self.rng.choices(list(self._commands), list(self._commands.values()), k=5):
            if self.type(command):
                break
        self.world.clock.after(self.rng.choice(_PAUSES_MS) * self.rng.uniform(0.7, 1.3), self.work)

    def mend(self) -> bool:
        """Type a command that removes a reason for a service to wait. Return False if there is none."""
        return not self._can_type() or any(self.type(command) for command in _MENDS)

    def follow_up(self, command: Command, chance: float, within_ms: float = 6_000) -> None:
        """Perhaps type a command in a few seconds."""
        if self.rng.random() < chance:
            delay_ms = self.rng.uniform(0.1, 1) * within_ms
            self.world.clock.after(delay_ms, lambda: self.world.faults_stopped or self.type(command))

    def type_after(self, delay_ms: float, command: Command) -> None:
        """Type a command after a delay, as soon as there is a leader."""
        self.world.clock.after(
            delay_ms, lambda: self.type(command) if self._can_type() else self.type_after(_RETRY_MS, command)
        )

    # --- sending ---

    def _can_type(self) -> bool:
        leader = self.world.leader()
        is_current = leader is not None and leader.tables.index == self.world.tables.index
        return is_current and leader.leading is not None and not self._waits and not self.world.restoring

    def type(self, command: Command) -> bool:
        """Type a command. Return whether it was sent, and not refused."""
        if not self._can_type():
            return False
        leader = self.world.leader()
        draft = Draft(leader.tables)
        try:
            typed = command(self, draft)
        except errors.Refused as error:
            self.world.trace(f"$ {getattr(command, '__name__', 'a step')} is refused: {error}")
            return False
        if typed is None:
            return False
        self.accepted.add(command)
        if transaction := draft.transaction():
            self._sent.append((transaction, typed))
            self._waits = True
            leader.commit(transaction, self._answered)
        else:
            self.world.took_effect(typed, Commit(leader.tables.index, 0, ()))
        return True

    def _answered(self, result: Commit | Exception) -> None:
        self._waits = False
        if isinstance(result, errors.Refused):
            self._sent.pop()

    def typed_in(self, commit: Commit) -> Typed | None:
        """Return the command that a commit is, if it is one."""
        if self._sent:
            transaction = entries.decode(self.world.safety.applied[commit.index].data).transaction
            for index, (sent, typed) in enumerate(self._sent):
                if (sent.expect, len(sent.put)) == (
                    transaction.expect,
                    len(transaction.put),
                ) and sent == transaction:
                    del self._sent[index]
                    return typed
        return None
