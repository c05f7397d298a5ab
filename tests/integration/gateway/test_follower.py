"""The gateway begins to follow a manager that has just started on its host."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

import pytest

from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.io.waiting import cancel_and_wait
from covey.model.specs import NetworkSpec
from covey.v1.node_pb2 import InfoRequest, InfoResponse
from covey.wire import server as wire
from covey.wire.channel import connect_unix
from covey.wire.method import Caller, bind
from covey.wire.services import NodeDaemonService
from gateway import follower
from gateway.kept_connection import KeptConnection
from tests.support.commands.fake_cluster import NODES, FakeCluster, daemon_bindings
from tests.support.runs.leftovers import prefix


class Follower(follower.Follower):
    """Tells when it has found that the host has no manager."""

    def __init__(self, host: Host, manager: KeptConnection) -> None:
        super().__init__(host, manager)
        self.waits = asyncio.Event()

    async def _until_manager(self) -> None:
        self.waits.set()
        await super()._until_manager()


async def _in_no_cluster(_request: InfoRequest, _caller: Caller) -> InfoResponse:
    return InfoResponse()


class JustDied(KeptConnection):
    """Lends a channel to a manager whose death it has not noticed. At the next attempt there is a new manager."""

    is_connected = True

    @asynccontextmanager
    async def connect(self, host: Host) -> AsyncIterator[ClusterClient]:
        away = host.manager_socket.with_suffix(".away")
        if self.is_connected:
            self.is_connected = False
            host.manager_socket.rename(away)
        else:
            away.rename(host.manager_socket)
        async with connect_unix(host.manager_socket) as channel:
            yield ClusterClient(channel)


async def _nodes_after_init(cluster: FakeCluster, manager: KeptConnection) -> int:
    host = Host(cluster.root / "new" / "covey.sock")
    host.daemon_socket.parent.mkdir()
    others = [each for each in daemon_bindings() if each.method is not NodeDaemonService.info]
    coveyd = await wire.serve_unix(
        host.daemon_socket, [bind(NodeDaemonService.info, _in_no_cluster), *others]
    )
    gateway = Follower(host, manager)
    following = asyncio.create_task(gateway.run())
    try:
        await asyncio.wait_for(gateway.waits.wait(), 30)
        host.manager_socket.symlink_to(cluster.root / "manager.sock")
        tables, _ = await gateway.read()
        return len(tables.node)
    finally:
        await cancel_and_wait(following)
        await manager.close()
        await coveyd.stop(1)


def test_the_first_request_does_not_wait_for_the_next_check(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(follower, "GATEWAY_MANAGER_CHECK_S", 3600)
    with TemporaryDirectory(prefix=f"{prefix()}-follower-") as folder, FakeCluster(Path(folder)) as cluster:
        assert cluster.start(_nodes_after_init(cluster, KeptConnection())).result(60) == len(NODES)


def test_a_read_waits_for_the_next_manager_if_the_last_one_has_just_died() -> None:
    with TemporaryDirectory(prefix=f"{prefix()}-follower-") as folder, FakeCluster(Path(folder)) as cluster:
        assert cluster.start(_nodes_after_init(cluster, JustDied())).result(60) == len(NODES)


def test_a_read_of_an_unchanged_cluster_makes_one_call(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(follower, "GATEWAY_MANAGERS_S", 3600)

    async def story(host: Host) -> None:
        manager = KeptConnection()
        gateway = Follower(host, manager)
        following = asyncio.create_task(gateway.run())
        try:
            with patch.object(
                ClusterClient, "status", autospec=True, side_effect=ClusterClient.status
            ) as status:
                for _ in range(50):
                    await gateway.read()
                before = status.call_count
                assert before < 10  # the planners may still be writing
                async with connect(host) as cluster:
                    await cluster.create_network(NetworkSpec(name="new"))
                await gateway.read()
                assert status.call_count > before
        finally:
            await cancel_and_wait(following)
            await manager.close()

    with TemporaryDirectory(prefix=f"{prefix()}-follower-") as folder, FakeCluster(Path(folder)) as cluster:
        cluster.start(story(Host.parse(cluster.host))).result(60)
