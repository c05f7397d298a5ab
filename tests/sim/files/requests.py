"""Has the leader's own handlers answer the operator's requests, and checks how they refuse."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from random import Random
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest

from covey import errors
from covey.model.risks import Risk
from covey.wire.method import Caller, Method, Role
from manager.control.control_server import ControlServer
from manager.data_check import check
from manager.store.log.log import LeaderStatus
from manager.store.store import Store
from manager.store.transaction import Commit, Transaction
from tests.sim.checkers import InvariantViolation
from tests.sim.manager import Manager

if TYPE_CHECKING:
    from tests.sim.files.world import FilesWorld


class Answer(NamedTuple):
    """A response or an error, and the risks that it has told the operator of."""

    response: Any
    error: errors.CoveyError | None
    risks: list[Risk]

    @property
    def is_refused(self) -> bool:
        return isinstance(self.error, errors.Refused)

    @property
    def is_unknown(self) -> bool:
        return self.error is not None and not self.is_refused


class _LeaderStore(Store):
    """The tables of a simulated leader. Virtual time passes while a transaction is committed."""

    def __init__(self, leader: Manager, found: list[Risk]) -> None:
        super().__init__(None, leader.tables)
        self._leader, self._found = leader, found
        self.commits = 0

    @property
    def leader_status(self) -> LeaderStatus:
        return LeaderStatus()

    async def commit(self, transaction: Transaction) -> int:
        if not transaction:
            return self.index
        clock, outcomes = self._leader.world.clock, list[Commit | Exception]()
        self._leader.world.on_accepted(self._found)
        self._leader.commit(transaction, outcomes.append)
        while not outcomes:
            if self._leader.core is None:
                raise errors.Unavailable("the manager has crashed")
            clock.run(clock.now_ms + 1)
        if isinstance(outcomes[0], Exception):
            raise outcomes[0]
        self.commits += 1
        return outcomes[0].index


def call(world: "FilesWorld", method: Method, request: object, *, accepts_risk: bool = False) -> Answer:
    """Send a request to the leader, and wait for its answer."""
    leader = world.await_leader()

    async def handle() -> Answer:
        with _noting_risks() as found:
            store = _LeaderStore(leader, found)
            server = ControlServer(store, Random(world.new_name(f"{world.seed} request")), None, None)
            handler = next(each.handler for each in server.bindings() if each.method is method)
            try:
                response = await handler(request, _caller(accepts_risk))
            except errors.Refused as error:
                if store.commits:
                    raise InvariantViolation(f"a refused request has changed the cluster: {error}") from error
                return Answer(None, error, _told(found, str(error).splitlines()))
            except errors.Unavailable as error:  # the change may have been made, and nobody can know
                return Answer(None, error, found)
        return Answer(response, None, _told(found, getattr(response, "warnings", ())))

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("time.time_ns", leader.wall_ns)
        return asyncio.run(handle())


def _caller(accepts_risk: bool) -> Caller:
    return Caller(Role.LOCAL, accepts_risk=accepts_risk)


def _told(found: list[Risk], texts: Any) -> list[Risk]:
    """Select the risks that the operator can read."""
    return [risk for risk in dict.fromkeys(found) if any(risk.text in text for text in texts)]


@contextmanager
def _noting_risks() -> Iterator[list[Risk]]:
    """Collect the results of the managers' check. An answer has only their texts."""
    found, find_risks = list[Risk](), check.find_risks

    def find_and_note(*arguments: Any) -> list[Risk]:
        found[:] = find_risks(*arguments)  # after a conflict, the last try counts
        return list(found)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(check, "find_risks", find_and_note)
        yield found
