"""Watches and cancels the switches that the leader carries out for `covey node recover` and `covey service recover`."""

import asyncio
from collections.abc import Callable, Sequence

from click import echo

from cli.app import SomeFailedError, print_error, print_notes, print_warnings
from cli.dependent_restarts import DependentRestarts
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.switches import SwitchClient
from covey.errors import FailedPrecondition, NotFound, Unavailable
from covey.io.waiting import Poll
from covey.model.names import listed
from covey.model.objects import SwitchRecord, SwitchRestore
from covey.wording.node_recovery import switched_text

WATCH_POLL_S = 0.2
LEADER_WAIT_S = 60.0  # for a manager to answer again


class SwitchWatch:
    """Prints what becomes of some switches, each thing once. `records` are as they were last seen."""

    def __init__(self, host: Host, ids: Sequence[str]) -> None:
        self._host, self._ids = host, ids
        self._shown = set[tuple[str, ...]]()
        self.records = list[SwitchRecord]()

    @property
    def failed(self) -> list[str]:
        """The slots whose switch or restore has failed."""
        slots = [slot for each in self.records if each.error and not each.is_switched for slot in each.slots]
        return slots + [e.slot for each in self.records for e in each.restores if e.error]

    async def until_moved(self) -> None:
        """Watch until only restores are left."""
        await self._until(lambda each: each.is_switched or each.has_ended)

    async def until_ended(self) -> None:
        """Watch to the end. The leader bounds each step."""
        await self._until(lambda each: each.has_ended)

    async def _until(self, is_reached: Callable[[SwitchRecord], bool]) -> None:
        poll = Poll(WATCH_POLL_S, LEADER_WAIT_S)
        while len(self.records) < len(self._ids) or not all(map(is_reached, self.records)):
            try:
                async with connect(self._host) as cluster:
                    while not await self._look(SwitchClient(cluster.channel), is_reached):
                        poll.restart()
                        await asyncio.sleep(WATCH_POLL_S)
            except Unavailable as error:
                if not await poll.again():
                    raise Unavailable(
                        f"{error}\nThe leader goes on with the switches; to watch them, run the command again"
                    ) from error

    async def _look(self, client: SwitchClient, is_reached: Callable[[SwitchRecord], bool]) -> bool:
        self.records = await client.listed(self._ids)
        if len(self.records) < len(self._ids):
            raise NotFound("the managers no longer know the outcome of a switch; run the command again")
        for each in self.records:
            self._show(each)
        return all(map(is_reached, self.records))

    def _is_new(self, *event: str) -> bool:
        is_new = event not in self._shown
        self._shown.add(event)
        return is_new

    def _show(self, record: SwitchRecord) -> None:
        if record.is_begun and self._is_new(record.id, "begun"):
            print_warnings(record.warnings)
        if record.is_switched:
            if not record.is_resumed and self._is_new(record.id, "switched"):
                echo(switched_text(record))
            for each in record.restores:
                self._show_restore(each)
        elif record.has_ended and self._is_new(record.id, "failed"):
            print_error(
                f"{listed(record.slots)}: {record.error}\nVolume {listed(record.volumes)} has not switched."
            )

    def _show_restore(self, restore: SwitchRestore) -> None:
        if restore.attempts and self._is_new(restore.slot, "begun"):
            echo(f"Restoring volume {listed(restore.volumes)} of {restore.slot}")
        if restore.has_ended and self._is_new(restore.slot, "ended"):
            print_notes(restore.notes)
            print_warnings(restore.warnings)
            for each in restore.results:
                echo(f"Restored {each}")
            if restore.error:
                print_error(f"{restore.slot}: {restore.error}")


async def _under_way(host: Host, node: str, service: str) -> list[SwitchRecord]:
    async with connect(host) as cluster:
        return await SwitchClient(cluster.channel).listed(node=node, service=service)


def say_switching(slots: Sequence[str], node: str) -> None:
    """Say that a switch is asked for, or under way."""
    echo(f"Switching {listed(slots)} to the standby on node {node}")


def say_how_to_cancel(node: str, service: str) -> None:
    """Say that the end of the command ends no switch."""
    command = f"service recover --cancel {service}" if service else f"node recover --cancel {node}"
    print_notes([f"Ctrl-C only ends this command, and the switches go on; to cancel them: covey {command}"])


def services_of(slots: Sequence[str]) -> list[str]:
    """Name the services of these slots."""
    return list(dict.fromkeys(each.rpartition(".")[0] for each in slots))


async def watch_earlier(
    host: Host, restarts: DependentRestarts, node: str = "", service: str = ""
) -> list[SwitchRecord]:
    """Watch the switches that an earlier command has asked for to their end.

    Raises if one has failed: it may have been cancelled, so the command must not ask for it again.
    """
    records = await _under_way(host, node, service)
    watch = SwitchWatch(host, [each.id for each in records])
    if records:
        slots = [slot for each in records for slot in (*each.slots, *(e.slot for e in each.restores))]
        async with connect(host) as cluster:
            await restarts.begin(cluster, services_of(slots), rewinds=False)
        say_how_to_cancel(node, service)
        for each in (e for e in records if not e.is_resumed):
            say_switching(each.slots, each.to_node_name)
        await watch.until_ended()
    if watch.failed:
        raise SomeFailedError
    return watch.records


async def cancel_switches(host: Host, node: str = "", service: str = "") -> None:
    """Cancel the switches under way from a node or for a service, and say how far each has got."""
    if not (ids := [each.id for each in await _under_way(host, node, service)]):
        raise FailedPrecondition(
            f"the managers carry out no switch for {service or node}; `covey volume ls` shows where the volumes are"
        )
    async with connect(host) as cluster:
        client = SwitchClient(cluster.channel)
        for id in ids:
            await client.cancel(id)
        for each in await client.listed(ids):
            if not each.is_switched:
                echo(f"Cancelled the switch of {listed(each.slots)}.")
                continue
            if not each.is_resumed:
                echo(switched_text(each))
            for restore in (e for e in each.restores if e.error):
                echo(f"The restore of {restore.slot} has ended: {restore.error}.")
                print_warnings(restore.warnings)
