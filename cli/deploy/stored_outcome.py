"""Reads the stored outcome of the release that a command has made, and reports what the leader has done after it."""

from collections.abc import Callable, Sequence

from click import echo

from cli.app import print_warnings
from cli.error_watch import wait_for_rollbacks
from cli.show.release_verdict import ReleaseVerdict, differs, verdict_of
from covey import limits
from covey.client.cluster import ClusterClient
from covey.client.views import ServiceDetail, StackAction, StackStep
from covey.errors import NotFound
from covey.io.waiting import Poll
from covey.model.objects import Release, ReleasedService
from covey.model.routing.access import access_of
from covey.model.states import FileKind, ReleaseOutcome
from covey.model.updates.history import AUTOMATIC
from covey.model.updates.releases import changed_services, numbered
from covey.statemachine.backoff import Backoff

_POLL_S, _POLL_S_MAX = 0.05, 0.25


class StoredOutcome:
    """Follows release `number` of a stack. `steps` are those of the request that has made it."""

    def __init__(self, cluster: ClusterClient, stack: str, number: int, steps: Sequence[StackStep]) -> None:
        self._cluster, self._stack, self._number, self._steps = cluster, stack, number, steps
        self._history = list[Release]()

    async def read(self) -> ReleaseVerdict:
        """Return how the release stands now."""
        try:
            self._history = await self._cluster.stack_history(self._stack)
            verdict = verdict_of(self._history, self._number, ())
            outcome, entries = verdict.release.outcome, changed_services(verdict.release)
            is_replaced = any(each.outcome is ReleaseOutcome.REPLACED for each in entries)
            if outcome is ReleaseOutcome.FAILED or (
                outcome is ReleaseOutcome.IN_PROGRESS and not is_replaced
            ):
                return verdict
            differing = await self._differing(verdict.release)
            self._history = await self._cluster.stack_history(self._stack)  # it has what made them differ
            return verdict_of(self._history, self._number, differing)
        except NotFound:
            self._history = []
            return ReleaseVerdict(
                Release(outcome=ReleaseOutcome.UNKNOWN),
                False,
                f"Stack {self._stack} no longer has release {self._number}.",
            )

    async def until(
        self, holds: Callable[[ReleaseVerdict], bool], timeout_s: float = limits.converge_timeout_s
    ) -> ReleaseVerdict:
        """Wait for a state, for a limited time. Returns the last one."""
        poll = Poll(Backoff(_POLL_S, _POLL_S_MAX), timeout_s)
        while not holds(verdict := await self.read()) and await poll.again():
            pass
        return verdict

    async def report_follow_up(self, *, knows_rollback: bool, quiet: bool) -> bool:
        """Wait until the leader has pruned or rolled back, and say what it did. Returns whether it has ended.

        A caller that `knows_rollback` has printed which services went back, and which were skipped.
        """
        release = (await self.until(lambda each: each.release.follow_up is None)).release
        if release.follow_up is not None:
            history = f"`covey stack history {self._stack}`"
            echo(f"The leader has not finished with release {self._number}; see {history}.", err=True)
        elif release.outcome is ReleaseOutcome.FAILED or not release.id:
            for line in await self._undone(release, knows_rollback=knows_rollback):
                echo(line)
        else:
            print_warnings(release.notes)
            for name in () if quiet else release.pruned:
                echo(f"Removed service {name}")
        return release.follow_up is None

    async def _undone(self, release: Release, *, knows_rollback: bool) -> list[str]:
        cluster, services = self._cluster, await self._cluster.services()
        left = {each.service.id for each in services if not each.service.pending_delete}
        if any(step.kind != "service" and step.action is StackAction.CREATE for step in self._steps):
            left |= {each.id for each in await cluster.networks() if not each.pending_delete}
            left |= {each.id for kind in FileKind for each in await cluster.files(kind)}
        gone = (step for step in self._steps if step.action is StackAction.CREATE and step.id not in left)
        lines = [f"Removed {step.kind} {step.name} again" for step in reversed(list(gone))]
        later = (each for each in numbered(self._history) if each.number == self._number + 1)
        ids = {one.service_id for each in later if each.author == AUTOMATIC for one in changed_services(each)}
        if not knows_rollback:
            lines += await wait_for_rollbacks(cluster, ids)
        for detail in (each for each in services if each.service.id in ids):
            had = {each.number: each.spec for each in await cluster.revisions(detail.service.id)}
            target = had.get(detail.revision.restores, spec := detail.revision.spec)
            if spec.endpoint.ports != target.endpoint.ports:
                lines.append(
                    f"Service {spec.name} does not publish the ports again that would bypass its login"
                )
            if access_of(spec) != access_of(target):
                lines.append(f"Service {spec.name} keeps its newer access restrictions")
        return [*lines, *(each for each in release.notes if not knows_rollback or each.startswith("Kept "))]

    async def _differing(self, release: Release) -> list[str]:
        present = {each.service.id: each for each in await self._cluster.services()}
        own = {step.id for step in self._steps}
        entries = [each for each in release.services if each.service_id in own]
        return [each.name for each in entries if await self._differs(each, present.get(each.service_id))]

    async def _differs(self, entry: ReleasedService, detail: ServiceDetail | None) -> bool:
        if detail is None or detail.service.pending_delete:
            return True
        if detail.revision.number == entry.revision:
            return False
        specs = {each.number: each.spec for each in await self._cluster.revisions(entry.service_id)}
        return differs(entry, specs.get(entry.revision), specs.get(detail.revision.number))
