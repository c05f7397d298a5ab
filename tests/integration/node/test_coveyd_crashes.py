"""Tests that coveyd can be killed between any two steps of init, join and leave, and then continues."""

import asyncio
from contextlib import suppress
from itertools import count

import pytest

from covey.errors import FailedPrecondition, Unavailable
from covey.model.cluster import bootstrap
from covey.v1 import node_pb2
from covey.wire.channel import connect_unix
from covey.wire.services import NodeDaemonService
from tests.support.hosts.coveyd_host import ADDRESS, Host
from tests.support.hosts.fake_managers import fake_managers
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root
INIT = node_pb2.InitRequest(advertise_address=ADDRESS)
LEAVE = node_pb2.LeaveRequest(force=True)


def restarted(host: Host) -> node_pb2.InfoResponse:
    """Restart coveyd without another crash, and return the state of the host once it no longer changes."""
    host.end()
    host.start()
    host.until(lambda: not (host.state / "leaving").exists())
    return host.info()


def test_init() -> None:
    outcomes = set()
    for kill_at in count(1):
        with Host() as host:
            host.start(kill_at=kill_at)
            error = host.attempt(NodeDaemonService.init, INIT)
            done = error is None
            assert done or isinstance(error, Unavailable), error
            info = restarted(host)
            if not info.node_id:
                host.ask(NodeDaemonService.init, INIT)
                info = host.info()
                outcomes.add("again")
            else:
                outcomes.add("done")
            first = bootstrap.load(bootstrap.path_in(host.state))
            assert isinstance(first, bootstrap.ClusterBootstrap)
            assert (first.cluster.id, first.node.id) == (info.cluster_id, info.node_id)
            host.until(lambda host=host: host.running() == {"agent", "dns", "manager"})
        if done:
            break
    assert kill_at > 4, "some step was not hit"
    assert outcomes == {"again", "done"}


@pytest.mark.campaign
def test_leave() -> None:
    outcomes = set()
    for kill_at in count(1):
        with Host() as host:
            host.start()
            host.ask(NodeDaemonService.init, INIT)
            host.until(lambda host=host: "start n1" in host.notes("agent"))
            host.end()
            host.start(kill_at=kill_at)
            error = host.attempt(NodeDaemonService.leave, LEAVE)
            done = error is None
            assert done or isinstance(error, Unavailable), error
            if restarted(host).node_id:
                assert "stop-tasks" not in host.notes("agent")
                host.ask(NodeDaemonService.leave, LEAVE)
                outcomes.add("still a member")
            else:
                outcomes.add("left")
            assert "stop-tasks" in host.notes("agent")
            left = sorted(path.relative_to(host.state).as_posix() for path in host.state.rglob("*"))
            assert left == ["coveyd.lock", "identity"]
            host.ask(NodeDaemonService.init, INIT)
        if done:
            break
    assert kill_at > 6, "some step was not hit"
    assert outcomes == {"still a member", "left"}


def test_join() -> None:
    outcomes = set()
    for kill_at in count(1):
        with fake_managers() as authority, Host(own_network=False) as host:
            request = node_pb2.JoinRequest(token=authority.token, address=authority.address)
            host.start(kill_at=kill_at)
            error = host.attempt(NodeDaemonService.join, request)
            done = error is None
            assert done or isinstance(error, Unavailable), error
            info = restarted(host)
            if not info.node_id:
                host.ask(NodeDaemonService.join, request)
                info = host.info()
                outcomes.add("again")
            else:
                outcomes.add("done")
            host.until(lambda host=host: host.running() == {"agent", "dns"})
        assert authority.workers == [info.node_id], "one host is one node, however often it had to ask"
        if done:
            break
    assert kill_at > 4, "some step was not hit"
    assert outcomes == {"again", "done"}


def test_a_join_that_cannot_be_saved_leaves_no_node() -> None:
    with fake_managers() as authority, Host(own_network=False) as host:
        host.start()
        (host.state / "identity" / "root.pem").mkdir(parents=True)
        request = node_pb2.JoinRequest(token=authority.token, address=authority.address)
        assert "root.pem" in str(host.attempt(NodeDaemonService.join, request)) + host.log()
        assert not host.info().node_id
    assert authority.workers == []


def test_leaving_can_be_forced_if_tasks_do_not_stop() -> None:
    with fake_managers() as authority, Host(own_network=False) as host:
        host.start()
        request = node_pb2.JoinRequest(token=authority.token, address=authority.address)
        host.ask(NodeDaemonService.join, request)
        host.does("agent", "fail")
        refused = host.attempt(NodeDaemonService.leave, node_pb2.LeaveRequest())
        assert isinstance(refused, Unavailable)
        assert "a task hangs" in str(refused)
        again = host.attempt(NodeDaemonService.join, request)
        assert isinstance(again, FailedPrecondition)
        assert "not finished leaving" in str(again)
        host.does("agent", "")
        host.ask(NodeDaemonService.leave, node_pb2.LeaveRequest())
        assert host.info().node_id == ""


def test_a_join_continues_when_the_client_disconnects() -> None:
    with fake_managers() as authority, Host(own_network=False) as host:
        host.start()

        request = node_pb2.JoinRequest(token=authority.token, address=authority.address)

        async def ask_and_go() -> None:
            async with connect_unix(host.run / "covey.sock") as channel:
                asked = asyncio.create_task(channel.call(NodeDaemonService.join, request))
                while not (host.state / "identity" / "key.pem").exists():  # the first step is done
                    assert not asked.done()
                    await asyncio.sleep(0)  # no pause: the next steps follow at once
                asked.cancel()
                with suppress(asyncio.CancelledError):
                    await asked

        asyncio.run(ask_and_go())
        host.until(lambda: host.info().node_id != "")


@pytest.mark.campaign
def test_a_certificate_is_renewed_in_time_despite_a_crash() -> None:
    due_at_once = (
        "node.daemon.CERTIFICATE_RENEWAL_CHECK_S=1",
        "certificate_renewal_from_part=0",
        "certificate_renewal_to_part=0",
    )
    with fake_managers() as authority, Host(own_network=False) as host:
        host.start()
        request = node_pb2.JoinRequest(token=authority.token, address=authority.address)
        joined = host.ask(NodeDaemonService.join, request)
        certificate = host.state / "identity" / "certificate.pem"
        first = certificate.read_bytes()
        for kill_at in count(1):
            host.end()
            before = certificate.read_bytes()
            host.start(*due_at_once, kill_at=kill_at, wait=False)
            wait_until(
                "a renewal or the crash",
                lambda host=host, certificate=certificate, before=before: (
                    host.died() or certificate.read_bytes() != before
                ),
            )
            is_renewed = certificate.read_bytes() != before  # the crash may hit the next renewal
            assert restarted(host).node_id == joined.node_id
            if is_renewed:
                break
        assert certificate.read_bytes() != first
        assert kill_at > 3, "some step was not hit"
