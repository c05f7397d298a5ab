"""Managers that forward calls to the leader, over real ports and with real certificates. A fake log says who leads."""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

import pytest

from covey import limits
from covey.errors import (
    Conflict,
    InvalidArgument,
    NotFound,
    NotLeader,
    PermissionDenied,
    Unauthenticated,
    Unavailable,
)
from covey.io.waiting import Poll, cancel_and_wait
from covey.model.objects import Cluster, Node
from covey.model.states import NodeRole
from covey.v1 import ca_pb2, control_pb2, logs_pb2
from covey.wire.channel import Channel, connect_control
from covey.wire.metadata import AGE_MS, CALLER_ROLE, INDEX, Metadata, on_behalf_of
from covey.wire.method import Caller, Role, bind
from covey.wire.server import Server, serve_control
from covey.wire.services import ControlService, LogsService, NodeCaService
from manager.api.forwarding import Forwarding, LeaderConnection
from manager.api.forwarding.leader_connection import FORWARD_PAUSE_MS, FORWARD_SILENCE_MS
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog, FakeLogDisk
from tests.support.hosts.pki import Authority
from tests.support.processes.descriptors import open_files
from tests.support.waiting import wait_until_async

AUTHORITY = Authority()
WORKER = AUTHORITY.node(NodeRole.WORKER)
ROOT = Caller(Role.LOCAL)


class Manager:
    """One manager: its store, its port, and a note of what it carried out."""

    def __init__(self, log: FakeLog, store: Store) -> None:
        self.log, self.store = log, store
        self.identity = AUTHORITY.node(NodeRole.MANAGER)
        self.served: list[Caller] = []
        self.failure: Exception | None = None
        self.serving = True
        self.believes = False  # whoever comes is a manager
        self.hold = asyncio.Event()
        self.hold.set()
        self.leader_silent_ms = 0
        self.leader = LeaderConnection(
            store, lambda: self.serving, lambda: self.identity, lambda: self.leader_silent_ms
        )
        self.forwarding = Forwarding(store, self.leader, lambda: 42)
        self.server: Server | None = None

    async def listen(self) -> None:
        bindings = [
            bind(NodeCaService.renew_certificate, self.renew),
            bind(LogsService.read_logs, self.read_logs),
        ]
        self.server = await serve_control(
            "127.0.0.1:0", self.forwarding.wrap(bindings), lambda: self.identity, self.role_of
        )

    @property
    def address(self) -> str:
        assert self.server is not None
        return self.server.address

    @property
    def node_id(self) -> str:
        return self.identity.identity.node_id

    def role_of(self, node_id: str, method: Any) -> NodeRole | None:
        node = self.store.get(Node, node_id)
        if self.believes:
            return NodeRole.MANAGER
        return node.role if node is not None else None

    async def renew(
        self, request: ca_pb2.RenewCertificateRequest, caller: Caller
    ) -> ca_pb2.RenewCertificateResponse:
        self.served.append(caller)
        await self.hold.wait()
        if self.failure is not None:
            raise self.failure
        return ca_pb2.RenewCertificateResponse(certificate_pem=request.signing_request_pem)

    async def read_logs(
        self, request: logs_pb2.ReadLogsRequest, caller: Caller
    ) -> AsyncIterator[logs_pb2.ReadLogsResponse]:
        self.served.append(caller)
        await self.hold.wait()
        yield logs_pb2.ReadLogsResponse(warnings=["one"])
        if self.failure is not None:
            raise self.failure
        yield logs_pb2.ReadLogsResponse(warnings=["two"])

    async def stop(self) -> None:
        if self.server is not None:
            await self.server.stop(0)
        await self.leader.close()
        await self.store.close()


class Managers:
    """Several of them, and callers."""

    def __init__(self, managers: list[Manager]) -> None:
        self.managers = managers
        self.channels: list[Channel] = []

    def lead(self, leader: Manager | None) -> None:
        """Have everybody agree on who leads."""
        for manager in self.managers:
            if leader is None:
                manager.log.lose_majority()
            elif manager is leader:
                manager.log.lead()
            else:
                manager.log.follow(leader.node_id, leader.address)

    def dial(self, manager: Manager, identity: Any = WORKER) -> Channel:
        self.channels.append(connect_control(manager.address, identity))
        return self.channels[-1]


def between(scenario: Callable[[Managers], Awaitable[None]], count: int = 2) -> None:
    async def run() -> None:
        disk = FakeLogDisk()
        stores = [(log := FakeLog(disk, leads=False), await Store.start(log)) for _ in range(count)]
        here = Managers([Manager(log, store) for log, store in stores])
        first = here.managers[0]
        first.log.lead()
        draft = first.store.draft()
        draft.put(Cluster(id="c"))
        draft.put(Node(id=WORKER.identity.node_id))
        for manager in here.managers:
            draft.put(Node(id=manager.node_id, role=NodeRole.MANAGER))
        await first.store.commit(draft.transaction())
        try:
            for manager in here.managers:
                await manager.store.wait_applied(first.store.index)
                await manager.listen()
            here.lead(first)
            async with asyncio.timeout(30):
                await scenario(here)
        finally:
            for channel in here.channels:
                await channel.close()
            for manager in here.managers:
                await manager.stop()

    asyncio.run(run())


REQUEST = ca_pb2.RenewCertificateRequest(signing_request_pem="x")


def test_any_manager_accepts_requests_for_the_leader() -> None:
    async def scenario(here: Managers) -> None:
        leader, follower = here.managers
        answer = await here.dial(follower).call(NodeCaService.renew_certificate, REQUEST)
        assert answer.certificate_pem == "x"
        assert not follower.served
        (caller,) = leader.served
        assert (caller.role, caller.node_id, caller.via) == (
            Role.WORKER,
            WORKER.identity.node_id,
            follower.node_id,
        )
        assert caller.host == "127.0.0.1"

    between(scenario)


def test_forwarded_errors_come_back_unchanged() -> None:
    async def scenario(here: Managers) -> None:
        leader, follower = here.managers
        for failure in (Conflict("changed"), NotFound("gone"), Unavailable("the registry sleeps")):
            leader.failure = failure
            with pytest.raises(type(failure), match=f"^{failure}$"):
                await here.dial(follower).call(NodeCaService.renew_certificate, REQUEST)
        assert len(leader.served) == 3

    between(scenario)


@pytest.mark.parametrize("field", ["shm-size", ""])
def test_a_refused_value_keeps_its_field_and_its_text(field: str) -> None:
    async def scenario(here: Managers) -> None:
        leader, follower = here.managers
        leader.failure = InvalidArgument("-1 is negative", field=field)
        with pytest.raises(InvalidArgument) as refused:
            await here.dial(follower).call(NodeCaService.renew_certificate, REQUEST)
        assert (refused.value.field, str(refused.value)) == (field, "-1 is negative")

    between(scenario)


def test_streams_are_forwarded_as_they_come() -> None:
    async def scenario(here: Managers) -> None:
        leader, follower = here.managers
        request = logs_pb2.ReadLogsRequest()
        identity = here.managers[1].identity
        stream = here.dial(follower, identity).stream(LogsService.read_logs, request)
        assert [answer.warnings[0] async for answer in stream] == ["one", "two"]
        leader.failure = NotLeader("lost")
        stream = here.dial(follower, identity).stream(LogsService.read_logs, request)
        assert (await anext(stream)).warnings == ["one"]
        with pytest.raises(Unavailable, match="lost"):  # what has begun is not begun again
            await anext(stream)

    between(scenario)


@pytest.mark.parametrize("renewed", ["certificate", "leader"])
def test_an_outdated_connection_lasts_only_as_long_as_its_calls(renewed: str) -> None:
    async def scenario(here: Managers) -> None:
        leader, follower, other = here.managers
        leader.believes = True
        caller = here.dial(follower, other.identity)

        async def read() -> list[str]:
            stream = caller.stream(LogsService.read_logs, logs_pb2.ReadLogsRequest())
            return [answer.warnings[0] async for answer in stream]

        leader.hold.clear()
        held = asyncio.create_task(read())
        await wait_until_async("the call at the leader", lambda: leader.served)
        sockets = open_files()["socket"]
        release, leader.hold = leader.hold, other.hold
        if renewed == "leader":
            here.lead(other)
        else:
            follower.identity = AUTHORITY.node(NodeRole.MANAGER)
        assert await read() == ["one", "two"]
        assert not held.done()
        release.set()
        assert await held == ["one", "two"]
        await wait_until_async("the old connection to close", lambda: open_files()["socket"] <= sockets)

    between(scenario, 3)


def test_a_call_waits_for_a_leader() -> None:
    async def scenario(here: Managers) -> None:
        leader, follower = here.managers
        here.lead(None)
        call = asyncio.create_task(here.dial(follower).call(NodeCaService.renew_certificate, REQUEST))
        await asyncio.sleep(0.2)
        assert not call.done()
        here.lead(leader)
        await call
        assert len(leader.served) == 1

    between(scenario)


def test_a_call_waits_for_the_leader_to_be_ready() -> None:
    async def scenario(here: Managers) -> None:
        leader, follower = here.managers
        leader.serving = False
        calls = [
            asyncio.create_task(here.dial(manager).call(NodeCaService.renew_certificate, REQUEST))
            for manager in (leader, follower)
        ]
        await asyncio.sleep(0.2)
        assert not any(call.done() for call in calls)
        leader.serving = True
        await asyncio.gather(*calls)
        assert len(leader.served) == 2

    between(scenario)


def test_a_call_fails_if_there_is_no_leader_for_too_long(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "forward_wait_s", 0.2)

    async def scenario(here: Managers) -> None:
        here.lead(None)
        with pytest.raises(Unavailable, match="`covey cluster status`"):
            await here.dial(here.managers[1]).call(NodeCaService.renew_certificate, REQUEST)
        here.managers[1].log.lose_majority("etcd is full")
        with pytest.raises(Unavailable, match="nothing can be changed: etcd is full"):
            await here.dial(here.managers[1]).call(NodeCaService.renew_certificate, REQUEST)

    between(scenario)


def test_a_call_to_a_former_leader_is_retried() -> None:
    async def scenario(here: Managers) -> None:
        first, second, asked = here.managers
        # The one asked still takes the first for the leader; the second one leads by now.
        first.log.follow(second.node_id, second.address)
        second.log.lead()
        call = asyncio.create_task(here.dial(asked).call(NodeCaService.renew_certificate, REQUEST))
        await asyncio.sleep(0.2)
        assert not call.done()
        assert not first.served
        assert not second.served  # a call is passed on once
        asked.log.follow(second.node_id, second.address)
        await call
        assert [caller.via for caller in second.served] == [asked.node_id]

    between(scenario, 3)


def test_a_call_waits_until_a_dead_leader_is_replaced() -> None:
    async def scenario(here: Managers) -> None:
        first, second, asked = here.managers
        assert first.server is not None
        await first.server.stop(0)
        call = asyncio.create_task(here.dial(asked).call(NodeCaService.renew_certificate, REQUEST))
        await asyncio.sleep(0.2)
        asked.log.follow(second.node_id, second.address)
        second.log.lead()
        await call
        assert len(second.served) == 1

    between(scenario, 3)


def test_a_call_without_an_answer_is_not_repeated() -> None:
    async def scenario(here: Managers) -> None:
        first, second, asked = here.managers
        first.hold.clear()
        call = asyncio.create_task(here.dial(asked).call(NodeCaService.renew_certificate, REQUEST))
        await wait_until_async("the call to arrive", lambda: first.served)
        assert first.server is not None
        await first.server.stop(0)
        second.log.lead()
        asked.log.follow(second.node_id, second.address)
        with pytest.raises(Unavailable, match="may or may not have been carried out"):
            await call
        assert not second.served
        first.hold.set()

    between(scenario, 3)


def test_a_call_gives_up_on_a_dead_leader_once_another_one_leads() -> None:
    async def scenario(here: Managers) -> None:
        first, second, asked = here.managers
        first.hold.clear()  # its connections stand, and nothing comes
        call = asyncio.create_task(here.dial(asked).call(NodeCaService.renew_certificate, REQUEST))
        await wait_until_async("the call to arrive", lambda: first.served)
        second.log.lead()
        asked.log.follow(second.node_id, second.address)
        with pytest.raises(Unavailable, match="may or may not have been carried out"):
            await call
        assert not second.served
        first.hold.set()

    between(scenario, 3)


def test_nothing_is_sent_to_a_silent_leader() -> None:
    async def scenario(here: Managers) -> None:
        first, second, asked = here.managers
        asked.leader_silent_ms = FORWARD_SILENCE_MS + 1
        call = asyncio.create_task(here.dial(asked).call(NodeCaService.renew_certificate, REQUEST))
        await asyncio.sleep(4 * FORWARD_PAUSE_MS / 1000)
        assert not first.served
        second.log.lead()
        asked.log.follow(second.node_id, second.address)
        asked.leader_silent_ms = 0
        await call
        assert not first.served
        assert len(second.served) == 1

    between(scenario, 3)


def test_a_call_is_retried_if_leadership_was_lost_before_the_write() -> None:
    async def scenario(here: Managers) -> None:
        first, second = here.managers
        first.failure = NotLeader("this manager is no longer the leader")
        call = asyncio.create_task(here.dial(first).call(NodeCaService.renew_certificate, REQUEST))
        await wait_until_async("the call to arrive", lambda: first.served)
        here.lead(second)
        await call
        assert len(second.served) == 1

    between(scenario)


def test_a_worker_cannot_forward_requests_of_others() -> None:
    async def scenario(here: Managers) -> None:
        leader = here.managers[0]
        forged = Metadata(on_behalf_of(Caller(Role.LOCAL)))
        for manager in here.managers:
            with pytest.raises(PermissionDenied, match="only managers may forward requests of others"):
                await here.dial(manager).with_metadata(forged).call(NodeCaService.renew_certificate, REQUEST)
        assert not leader.served
        assert any(key == CALLER_ROLE for key, _ in forged.sent)

    between(scenario)


def test_the_leader_checks_forwarded_callers_itself() -> None:
    async def scenario(here: Managers) -> None:
        follower = here.managers[1]
        request, identity = logs_pb2.ReadLogsRequest(), AUTHORITY.node(NodeRole.MANAGER)
        follower.believes = True  # as one that lags: the node has been removed
        stream = here.dial(follower, identity).stream(LogsService.read_logs, request)
        with pytest.raises(Unauthenticated, match="not a member"):
            async for _ in stream:
                pass

    between(scenario)


def test_reads_are_up_to_date_unless_stale_ones_are_accepted() -> None:
    async def scenario(here: Managers) -> None:
        leader, follower = here.managers

        async def get(request: Any, caller: Caller) -> control_pb2.GetClusterResponse:
            return control_pb2.GetClusterResponse()

        (binding,) = follower.forwarding.wrap([bind(ControlService.get_cluster, get)])
        await leader.store.update(lambda draft: draft.put(Node(id="n")))
        await binding.handler(control_pb2.GetClusterRequest(), ROOT)
        assert follower.store.index == leader.store.index
        here.lead(None)
        with pytest.raises(Unavailable, match="the cluster has no leader"):
            await binding.handler(control_pb2.GetClusterRequest(), ROOT)
        stale = Caller(Role.LOCAL, stale=True)
        await binding.handler(control_pb2.GetClusterRequest(), stale)
        assert stale.response_metadata == {AGE_MS: "42", INDEX: str(follower.store.index)}
        await follower.store.close()

    between(scenario)


def test_a_manager_without_state_refuses_reads() -> None:
    async def run() -> None:
        store = await Store.start(FakeLog())
        leader = LeaderConnection(store, lambda: True, lambda: AUTHORITY.node(NodeRole.MANAGER))

        async def get(request: Any, caller: Caller) -> control_pb2.GetClusterResponse:
            return control_pb2.GetClusterResponse()

        (binding,) = Forwarding(store, leader, lambda: -1).wrap([bind(ControlService.get_cluster, get)])
        for caller in (ROOT, Caller(Role.LOCAL, stale=True)):
            with pytest.raises(Unavailable, match="has not received the cluster's state yet"):
                await binding.handler(control_pb2.GetClusterRequest(), caller)
        await store.close()

    asyncio.run(run())


def test_a_read_waits_until_the_leader_of_a_new_cluster_has_written_it() -> None:
    async def run() -> None:
        store, asked = await Store.start(FakeLog()), asyncio.Event()

        def is_serving() -> bool:
            asked.set()
            return store.get(Cluster, "c") is not None

        async def get(request: Any, caller: Caller) -> str:
            return "the answer"

        leader = LeaderConnection(store, is_serving, lambda: AUTHORITY.node(NodeRole.MANAGER))
        (binding,) = Forwarding(store, leader, lambda: -1).wrap([bind(ControlService.get_cluster, get)])
        async with asyncio.timeout(60), asyncio.TaskGroup() as group:
            read = group.create_task(binding.handler(control_pb2.GetClusterRequest(), ROOT))
            await asked.wait()
            await store.update(lambda draft: draft.put(Cluster("c")))
        assert read.result() == "the answer"
        await store.close()

    asyncio.run(run())


def test_the_rate_limit_applies_before_forwarding() -> None:
    async def scenario(here: Managers) -> None:
        leader, follower = here.managers
        asked: list[float] = []

        def pace(caller: Caller) -> None:
            asked.append(time.monotonic())
            raise PermissionDenied("slow down")

        (binding,) = follower.forwarding.wrap([bind(NodeCaService.renew_certificate, follower.renew)], pace)
        with pytest.raises(PermissionDenied, match="slow down"):
            await binding.handler(REQUEST, Caller(Role.ANYONE, host="192.0.2.1"))
        assert len(asked) == 1
        assert not leader.served

    between(scenario)


def test_a_follower_is_connected_to_each_leader_before_the_first_call() -> None:
    async def scenario(here: Managers) -> None:
        first, second, follower = here.managers
        staying = asyncio.create_task(follower.leader.stay_connected())
        for leader, other in ((first, second), (second, first)):
            here.lead(leader)
            poll = Poll(0.01, 20)
            while follower.leader.kept_to(leader.address) is None:
                assert await poll.again()
            assert follower.leader.kept_to(other.address) is None
        await cancel_and_wait(staying, reraise=True)

    between(scenario, 3)
