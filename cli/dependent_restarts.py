"""`--no-restart`, and the end of each command by which data goes back in time. The leader restarts; this reports it."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial

import click
from msgspec.structs import replace

from covey import limits
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.rewinds import RewindClient
from covey.errors import CoveyError
from covey.io.waiting import Poll, all_of
from covey.model.names import listed
from covey.model.objects import DataRewind, Dependent
from covey.model.rewinds import RewindStatus
from covey.wording.rewinds import due_text, left_alone_text, mere_neighbours, plan_lines, restarting_text

from .app import SomeFailedError, print_error, print_notes, run

REWIND_POLL_S = 0.25

no_restart_option = click.option(
    "--no-restart",
    is_flag=True,
    help="Do not restart the services that depend on a service whose data goes back in time.",
)


class DependentRestarts:
    """Follows the services whose data a command may rewind."""

    def __init__(self, host: Host, *, spared: bool, waits: bool = True) -> None:
        self._host, self._spared, self._waits = host, spared, waits
        self._counts = dict[str, int]()  # by service: its rewinds that had ended before the command
        self._flagged = dict[
            str, DataRewind
        ]()  # those whose `--no-restart` it has changed, as they were before

    async def plan(self, services: Sequence[str]) -> list[str]:
        """Return the lines for the plan of a recovery of these services."""
        async with connect(self._host) as cluster:
            client = RewindClient(cluster.channel)
            found = await client.listed(services) if services else []
        return plan_lines(found, spared=self._spared)

    async def begin(
        self,
        cluster: ClusterClient,
        services: Sequence[str] = (),
        volumes: Sequence[str] = (),
        *,
        rewinds: bool = True,
    ) -> None:
        """Call this before any data is changed. If the command `rewinds` nothing itself, an earlier choice stays."""
        client = RewindClient(cluster.channel)
        found = await client.listed(services, volumes)
        self._counts = {each.service: each.rewind.count for each in found} | self._counts
        if rewinds or self._spared:
            other = {e.service: e.rewind for e in found if e.rewind.spares_dependents != self._spared}
            self._flagged |= other
            await client.spare(list(other), spares=self._spared)

    def begin_now(self, services: Sequence[str], *, rewinds: bool = True) -> None:
        """Call `begin` on a connection of its own."""

        async def work() -> None:
            async with connect(self._host) as cluster:
                await self.begin(cluster, services, rewinds=rewinds)

        if services:
            run(work)

    @contextmanager
    def reporting(self) -> Iterator[None]:
        """Report after the block, also if part of its work has failed. Raises if a restarted service does not come up."""
        try:
            yield
        except CoveyError:
            self._waits = False
            self._report(has_failed=True)
            raise
        if not self._report():
            raise SomeFailedError

    def _report(self, *, has_failed: bool = False) -> bool:
        try:
            return not self._counts or run(partial(self._follow, has_failed=has_failed))
        except CoveyError as error:
            print_error(
                f"cannot tell whether the dependents of {listed(list(self._counts))} are restarted: {error}"
            )
            return False

    async def _take_back_flags(self, client: RewindClient) -> None:
        """Give the services that a failed command has not rewound their earlier choice."""
        found = await client.listed(list(self._flagged)) if self._flagged else []
        now = {each.service: replace(each.rewind, spares_dependents=not self._spared) for each in found}
        untouched = [name for name, before in self._flagged.items() if now.get(name) == before]
        await client.spare(untouched, spares=not self._spared)

    async def _follow(self, *, has_failed: bool) -> bool:
        async with connect(self._host) as cluster:
            client = RewindClient(cluster.channel)
            if has_failed:
                await self._take_back_flags(client)
            found = await self._until_served(client)
            unused = [e for e in found if e.rewind.spares_dependents and e.serves and not e.rewind.slots]
            await client.spare([each.service for each in unused], spares=False)
            due = [each for each in found if each.rewind.slots]
            late = [each for each in due if self._is_awaited(each)]
            print_notes(filter(None, (due_text(each) for each in due if each not in late)))
            for each in late:
                print_error(
                    f"{each.service} does not serve after {limits.converge_timeout_s:g} s; see `covey service why "
                    f"{each.service}`. {due_text(each)}"
                )
            ended = [e for e in found if not e.rewind.slots and e.rewind.count > self._counts[e.service]]
            outcomes = {each.service: each.rewind.dependents for each in ended}
            restarted = {e: None for some in outcomes.values() for e in some if not e.obstacle}
            print_notes(filter(None, [restarting_text(outcomes)]))
            are_up = await all_of([_comes_up(cluster, each) for each in restarted if self._waits])
            print_notes(filter(None, [left_alone_text(outcomes, mere_neighbours(ended))]))
            return all(are_up) and not late

    async def _until_served(self, client: RewindClient) -> list[RewindStatus]:
        poll = Poll(REWIND_POLL_S, limits.converge_timeout_s)
        while True:
            found = [each for each in await client.listed(list(self._counts)) if each.service in self._counts]
            if not (any(map(self._is_awaited, found)) and await poll.again()):
                return found

    def _is_awaited(self, status: RewindStatus) -> bool:
        return self._waits and status.is_starting and bool(status.planned or status.neighbours)


async def _comes_up(cluster: ClusterClient, dependent: Dependent) -> bool:
    from .converge import converge
    from .show.progress_display import ProgressDisplay
    from .show.service_convergence import ConvergeGoal

    try:
        number = (await cluster.get_service(dependent.service_id)).revision.number
        quiet = ProgressDisplay(True)  # standard output has the command's own result
        await converge(
            cluster, dependent.service_id, ConvergeGoal.TASKS, quiet, limits.converge_timeout_s, number
        )
    except CoveyError as error:
        print_error(f"{dependent.service} has not come up after its restart: {error}")
        return False
    print_notes([f"{dependent.service} is restarted"])
    return True
