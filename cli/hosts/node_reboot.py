"""The reboot of one node: check, withdraw from DNS, move services to standbys, drain, reboot, and wait for the services.

The cluster stores a `NodeReboot` before the first change, and forgets it at the very end. All that follows can be
repeated, so a second run calls `finish` for a node that has one.

Neither a colleague nor the planners could read a file on the operator's machine, and Docker's clients could remove a
label. The leader does not drive this: agents would need a call that installs packages and reboots, which any manager
could then use.
"""

import time
from collections.abc import AsyncIterator, Collection, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path

from click import echo
from msgspec.structs import replace

from cli.app import print_warnings
from covey import limits
from covey.client.cluster import ClusterClient
from covey.client.node_reboots import store_reboot
from covey.errors import FailedPrecondition
from covey.io.waiting import Poll
from covey.model.names import listed, node_name
from covey.model.objects import Node, NodeReboot, RebootMove
from covey.model.quantity import counted, duration_text
from covey.model.states import Availability
from covey.wording.nodes import end_reboot_command

from .any_manager import AnyManager
from .dns_withdrawal import DnsWithdrawal
from .moved_services import with_move
from .node_return import wait_until_back
from .reboot_rules import (
    ClusterState,
    lost_databases,
    not_serving_again,
    quorum_obstacles,
    quorum_pauses,
    tasks_left,
)
from .remote_host import RemoteHost
from .standby_moves import STEADY_S, StandbyMoves, moves_in_effect
from .system_updates import start_reboot
from .upgrade_order import is_manager, why_not_back

POLL_S = 1.0
_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


@dataclass(frozen=True, slots=True)
class Rebooter:
    """Reboots nodes. The services in `accepted_losses` may lose their databases.

    `moves` are those of this run, and of the one that it continues. They are stored with each reboot. With `moves_back`,
    they are undone before the reboot ends: so a service pauses twice, whichever host is next.
    """

    managers: AnyManager
    timeout_ns: int
    accepted_losses: Collection[str] = ()
    of_all_hosts: bool = False
    moves_back: bool = False
    moves: list[RebootMove] = field(default_factory=list[RebootMove])
    _tried_back: set[RebootMove] = field(default_factory=set[RebootMove])

    @property
    def dns(self) -> DnsWithdrawal:
        """The waits for address records."""
        return DnsWithdrawal(self.managers, self.timeout_ns)

    def refusals(self, state: ClusterState, node: Node, remote: RemoteHost) -> list[str]:
        """Say why a node must not be rebooted now, each time with the remedy."""
        found = [f"{each}; see `covey cluster status`" for each in quorum_obstacles(state, node)]
        for name, title in lost_databases(state, node).items():
            if name not in self.accepted_losses:
                found.append(
                    f"{name} would lose the files of {title}, which are in no named volume or folder; save them and "
                    f"give it one, or use --accept-loss {name}"
                )
        return [*_own_machine(node, remote), *found]

    async def check(self, node: Node, remote: RemoteHost) -> ClusterState:
        """Raise `FailedPrecondition` if `refusals` last. After an election, the new leader first has to hear from all."""
        patience = Poll(POLL_S, limits.converge_reconnect_s)
        while refusals := self.refusals(state := await self.managers.look(), state.node(node), remote):
            if not await patience.again():
                raise _refusal(node, refusals)
        return state

    async def reboot(self, node: Node, remote: RemoteHost, serving: Mapping[str, int]) -> None:
        """Reboot a node. `serving` is what has to serve afterwards."""
        await self.dns.until_published()  # the last reboot may have been given up
        state = await self.check(node, remote)
        node, name = state.node(node), node_name(node)
        print_warnings(f"while {name} reboots, {each}" for each in quorum_pauses(state, node))
        reboot = NodeReboot(node.spec.availability, remote.boot_id, dict(serving), self.of_all_hosts)
        await self._store(node, reboot.availability, reboot)
        await self.finish(node, remote, reboot)

    async def _drain(self, node: Node, remote: RemoteHost, reboot: NodeReboot) -> None:
        """Move services to their standbys, and only then drain: a move that fails needs the node.

        Other volumes and folders stay, and the stored reboot has their tasks wait. Other files end with their tasks.
        """
        moves = StandbyMoves(self.managers, node, self.timeout_ns)
        for move in await moves.plan():
            async with self._still_allowed(node, remote, reboot):
                self.moves[:] = with_move(await moves_in_effect(self.managers, self.moves), move)
                await self._store(node, reboot.availability, reboot)
            await moves.carry_out(move, reboot.serving)
        async with self._still_allowed(node, remote, reboot) as state:
            lost = lost_databases(state, node)
            print_warnings(f"{name} loses the files of {title}" for name, title in lost.items())
            echo(f"{node_name(node)}: draining")
            await self._store(node, Availability.DRAIN, reboot)

    @asynccontextmanager
    async def _still_allowed(
        self, node: Node, remote: RemoteHost, reboot: NodeReboot
    ) -> AsyncIterator[ClusterState]:
        """Check again, because moves take time. If that or the block is refused, give the reboot up."""
        try:
            state = await self.check(node, remote)
            _require_reboot(state.node(node))
            yield state
        except FailedPrecondition:
            await self._end(node, reboot)
            raise

    async def _end(self, node: Node, reboot: NodeReboot) -> None:
        if (await self.managers.look()).node(node).reboot is not None:
            await self._store(node, reboot.availability, None)

    async def finish(self, node: Node, remote: RemoteHost, reboot: NodeReboot) -> None:
        """Take the steps that are left of a stored reboot."""
        name, has_rebooted = node_name(node), remote.boot_id != reboot.boot_id
        if not has_rebooted and (own := _own_machine(node, remote)):
            raise _refusal(node, own)
        if not has_rebooted:
            await self._withdraw(node, reboot)
        if not has_rebooted and node.spec.availability is not Availability.DRAIN:
            await self._drain(node, remote, reboot)
        state = await self.managers.look() if has_rebooted else await self._until_drained(node, reboot)
        # Now, because the only manager cannot tell it while it is locked.
        key = await self.managers.call(ClusterClient.unlock_key) if is_manager(node, state.status) else ""
        await self.managers.aclose()
        if not has_rebooted:
            echo(f"{name}: rebooting")
            await start_reboot(remote, reboot.boot_id)
        await wait_until_back(self.managers.host, remote, "", self.timeout_ns, key, reboot.boot_id)
        echo(f"{name}: is back; waiting for the services")
        _require_reboot((await self.managers.look()).node(node))
        if (
            reboot.availability is not Availability.DRAIN
        ):  # a paused node would not take all of its tasks back
            await self._store(node, Availability.ACTIVE, reboot)
        await self.until_serving(node, reboot.serving)
        if self.moves_back:
            await self._move_back(node, reboot)
        await self.dns.until_published()
        await self._end(node, reboot)

    async def _withdraw(self, node: Node, reboot: NodeReboot) -> None:
        """Before the drain, so that services with data do not wait for the TTL too. If it fails, give the reboot up."""
        try:
            await self.dns.until_withdrawn(node)
        except FailedPrecondition:
            await self._end(node, reboot)
            raise

    async def _move_back(self, node: Node, reboot: NodeReboot) -> None:
        """Try each move back once. A node that was paused is still active, so it can take its services."""
        moves = [e for e in await moves_in_effect(self.managers, self.moves) if e not in self._tried_back]
        for move in moves:
            _require_reboot((await self.managers.look()).node(node))
            self._tried_back.add(move)
            await StandbyMoves(self.managers, node, self.timeout_ns).move_back(move, reboot.serving)
        if moves:
            await self.until_serving(node, reboot.serving)

    async def _until_drained(self, node: Node, reboot: NodeReboot) -> ClusterState:
        """Wait until the node has no tasks. If a quorum loses another member meanwhile, undo the drain."""
        name, timeout_ns = node_name(node), node.spec.drain_deadline_ns + self.timeout_ns
        poll, patience = Poll(POLL_S, timeout_ns / 1e9), Poll(POLL_S, limits.converge_reconnect_s)
        while True:
            state = await self.managers.look()
            _require_reboot(node := state.node(node))
            obstacles, left = quorum_obstacles(state, node), tasks_left(state, node)
            if not obstacles and not left:
                return state
            if not obstacles:
                patience.restart()
            elif patience.expired:
                await self._store(node, reboot.availability, None)
                raise _refusal(
                    node, [f"{listed(obstacles)}, so its drain was undone; see `covey cluster status`"]
                )
            if not await poll.again():
                raise FailedPrecondition(
                    f"{name} still has {counted(left, 'task')} after {duration_text(timeout_ns)}; see `covey node ps "
                    f"{name}`, then run this command again, or give the reboot up: {end_reboot_command(node)}"
                )

    async def until_serving(self, node: Node, before: Mapping[str, int]) -> None:
        """Wait until a node is ready, and all that served `before` has served again for `STEADY_S`."""
        poll, good_since_s = Poll(POLL_S, self.timeout_ns / 1e9), None
        while True:
            state = await self.managers.look()
            node, lacking = state.node(node), not_serving_again(state, before)
            why = why_not_back(node, state.status)
            if lacking or why:
                good_since_s = None
                if poll.expired:
                    raise self._not_serving(node, lacking, why)
            elif time.monotonic() - (good_since_s := good_since_s or time.monotonic()) >= STEADY_S:
                return
            await poll.pause()

    def _not_serving(self, node: Node, lacking: list[str], why: str) -> FailedPrecondition:
        what = f"is not ready: {why}" if why else f"is ready, but not all serves as before: {listed(lacking)}"
        way_out = (
            f"; to go on without that, first run: {end_reboot_command(node)}"
            if node.reboot is not None
            else ""
        )
        return FailedPrecondition(
            f"after {duration_text(self.timeout_ns)}, {node_name(node)} {what}; see `covey cluster status`, then run "
            f"this command again{way_out}"
        )

    async def _store(self, node: Node, availability: Availability, reboot: NodeReboot | None) -> None:
        stored = None if reboot is None else replace(reboot, moves=tuple(self.moves))
        print_warnings(
            await self.managers.call(lambda each: store_reboot(each, node.id, availability, stored))
        )


def _own_machine(node: Node, remote: RemoteHost) -> list[str]:
    if _BOOT_ID.exists() and _BOOT_ID.read_text().strip() == remote.boot_id:
        return [f"this command runs on it; run it on another machine, or use --skip {node_name(node)}"]
    return []


def _refusal(node: Node, reasons: list[str]) -> FailedPrecondition:
    return FailedPrecondition("\n".join(f"{node_name(node)} is not rebooted: {each}" for each in reasons))


def _require_reboot(node: Node) -> None:
    if node.reboot is None:
        raise FailedPrecondition(
            f"somebody has set the availability of {node_name(node)}, which ends its reboot; to go on, run this "
            "command again"
        )
