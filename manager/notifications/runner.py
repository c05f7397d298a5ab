"""Notifications: the parts of a manager that wait. `manager.notifications` decides."""

# shell: looks at the problems every few seconds, runs the senders, and serves the test

import asyncio
import logging
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Any

from msgspec.structs import replace

from covey.errors import Conflict, CoveyError, FailedPrecondition, ResourceExhausted
from covey.io import call_errors
from covey.io.clock import now_ms
from covey.io.waiting import aligned_s, within
from covey.model.cluster.pause import pause_words
from covey.model.objects import Cluster
from covey.model.problem import ClusterProblem
from covey.model.specs import StoredFileSpec
from covey.problems.manager_facts import ManagerInfo
from covey.v1 import control_pb2 as pb
from covey.wire.codec import from_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService
from manager.api.status.status_server import AskStatus
from manager.notifications.io.delivery import IN_CALL_S, deliver, find_faults, lacks_apprise
from manager.notifications.messages import trial_message
from manager.notifications.notifier import Delivery, Notifier, is_notifying
from manager.notifications.receivers import Receiver, is_notify_secret, read_receivers, receivers_in, refusal
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.store import Store

LOOK_S = 3.0  # between two lists of problems
APPRISE_CHECK_MS = 60_000  # how often the leader asks the managers whether they have Apprise

_SETTING_URLS = (ControlService.update_cluster, ControlService.update_file, ControlService.deploy_stack)

log = logging.getLogger(__name__)


class Notifications:
    """Sends while this manager leads. `problems` lists them at a time; `ask` asks one of `managers` for its status."""

    def __init__(
        self,
        store: Store,
        node_id: str,
        problems: Callable[[int], Sequence[ClusterProblem]],
        managers: Callable[[], Iterable[ManagerInfo]],
        ask: AskStatus,
    ) -> None:
        self._store = store
        self._node_id = node_id
        self._problems = problems
        self._managers = managers
        self._ask = ask
        self._notifier: Notifier | None = None  # while this manager leads
        self._finished = asyncio.Event()

    def bindings(self) -> list[BoundMethod]:
        """List the methods this serves."""
        return [bind(ControlService.test_notifications, self._test)]

    def checking_urls(self, bindings: Iterable[BoundMethod]) -> list[BoundMethod]:
        """Have Apprise check the URLs before a handler stores them. Every door to the secret ends at one of these."""

        def guarded(binding: BoundMethod) -> BoundMethod:
            async def handler(request: Any, caller: Caller) -> Any:
                for spec, receivers in list(self._new_receivers(request)):
                    if faults := await find_faults(receivers):
                        raise refusal(spec, faults[0])
                return await binding.handler(request, caller)

            return BoundMethod(binding.method, handler)

        return [guarded(each) if each.method in _SETTING_URLS else each for each in bindings]

    def _new_receivers(self, request: Any) -> Iterator[tuple[StoredFileSpec, list[Receiver]]]:
        """URLs that are in use already pass, so that a deploy of the same file needs no Apprise."""
        present = next((each.spec.notify_secret for each in self._store.all(Cluster)), None)
        if isinstance(request, pb.UpdateClusterRequest):
            if request.spec.notify_secret not in ("", present):
                file, receivers = receivers_in(self._store, request.spec.notify_secret)
                yield file.spec, receivers
        elif present:
            for each in request.files if isinstance(request, pb.DeployStackRequest) else [request]:
                if each.data and is_notify_secret(
                    self._store, spec := from_message(each.spec, StoredFileSpec)
                ):
                    known = {receiver.id for receiver in receivers_in(self._store, present)[1]}
                    yield spec, [new for new in read_receivers(spec, each.data) if new.id not in known]

    async def run(self) -> None:
        """Run until cancelled, or until this manager no longer leads."""
        notifier = self._notifier = Notifier(self._store)
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self._check_managers(), name="managers without Apprise")
                while True:
                    self._finished.clear()
                    now_ns = time.time_ns()
                    if (problems := self._look(now_ns)) is not None:
                        for delivery in notifier.plan(self._store, problems, now_ms(), now_ns):
                            group.create_task(self._deliver(notifier, delivery), name="notification")
                    if not notifier.is_stored(self._store):
                        await self._commit(notifier.write)
                    await within(aligned_s(LOOK_S), self._finished.wait())
        finally:
            self._notifier = None

    def _look(self, now_ns: int) -> Sequence[ClusterProblem] | None:
        """List the problems. None if that fails: then nothing is sent, not even the heartbeat that says all is well."""
        problems: Sequence[ClusterProblem] | None = None
        with call_errors.contained("the list of problems"):
            problems = self._problems(now_ns) if is_notifying(get_cluster(self._store)) else ()
        return problems  # noqa: RET504  the block may end with an error

    async def _deliver(self, notifier: Notifier, delivery: Delivery) -> None:
        receiver, result = delivery.receiver, await deliver(delivery.receiver, delivery.message)
        if result.error:
            log.warning("cannot notify the receiver in %s: %s", receiver.name, result.error)
        elif not receiver.is_heartbeat:
            log.info("notified the receiver in %s: %s", receiver.name, delivery.message.title)
        notifier.finish(delivery, result, time.time_ns())
        self._finished.set()

    async def _commit(self, change: Callable[[Draft], None]) -> None:
        """The next look tries again."""
        try:
            await self._store.update(change)
        except (Conflict, ResourceExhausted) as error:
            log.warning("cannot store the state of notifications now: %s", error)

    async def _check_managers(self) -> None:
        due_ms = 0
        while True:
            cluster = get_cluster(self._store)
            secret, lacking = cluster.spec.notify_secret, cluster.managers_without_apprise
            if not secret or all(each.is_heartbeat for each in receivers_in(self._store, secret)[1]):
                lacking, due_ms = (), 0
            elif now_ms() >= due_ms:
                due_ms, managers = now_ms() + APPRISE_CHECK_MS, list(self._managers())
                answers = await asyncio.gather(*(self._lacks_apprise(each, lacking) for each in managers))
                lacking = tuple(
                    sorted(m.node_id for m, lacks in zip(managers, answers, strict=True) if lacks)
                )
            if lacking != cluster.managers_without_apprise:
                await self._commit(partial(_note_lacking, lacking))
            await asyncio.sleep(aligned_s(LOOK_S))

    async def _lacks_apprise(self, manager: ManagerInfo, before: Sequence[str]) -> bool:
        if manager.node_id == self._node_id:
            return lacks_apprise()
        if manager.address:
            try:
                return (await self._ask(manager.address, True)).lacks_apprise
            except CoveyError as error:
                log.debug("cannot ask %s whether it has Apprise: %s", manager, error)
        return manager.node_id in before

    async def _test(
        self, request: pb.TestNotificationsRequest, caller: Caller
    ) -> pb.TestNotificationsResponse:
        cluster = get_cluster(self._store)
        if not cluster.spec.notify_secret:
            raise FailedPrecondition(
                "notifications are off; name a secret with their URLs: covey cluster update --notify SECRET"
            )
        if words := pause_words(cluster):
            raise FailedPrecondition("; ".join(words))
        _, receivers = receivers_in(self._store, cluster.spec.notify_secret)
        got = await asyncio.gather(
            *(deliver(each, trial_message(cluster.id), total_s=IN_CALL_S) for each in receivers)
        )
        results = list(zip(receivers, got, strict=True))
        if (notifier := self._notifier) is not None:
            notifier.follow_receivers(self._store)  # they may be newer than its last look
            for receiver, result in results:
                notifier.note(receiver, result, time.time_ns())
            await self._commit(notifier.write)
        return pb.TestNotificationsResponse(
            results=[
                pb.NotificationResult(receiver=each.name, error=result.error) for each, result in results
            ]
        )


def _note_lacking(node_ids: tuple[str, ...], draft: Draft) -> None:
    draft.put(replace(get_cluster(draft), managers_without_apprise=node_ids))
