"""A manager's use of etcd: what it says while it cannot open the log, and how it gets other endpoints."""

import asyncio
import tempfile
from collections.abc import Iterator

import pytest
from msgspec.structs import replace

from covey.errors import Unavailable
from covey.model.cluster import store_access
from covey.model.cluster.store_access import StoreAccess
from covey.model.nodes.node_config import NodeConfig
from covey.model.objects import Task
from covey.v1 import control_pb2
from covey.wire.channel import connect_unix
from covey.wire.services import ControlService
from manager.group.log_backend import access_follower, etcd_backend
from manager.group.log_backend.etcd_backend import open_etcd_backend
from manager.store.log.etcd.io.position_file import load_position
from manager.store.log.etcd.io.shared_access import open_shared_access
from manager.store.store import Store
from tests.support.runs.leftovers import prefix
from tests.support.store.etcd_server import Server, open_leading, run
from tests.support.store.store_contract import create
from tests.support.waiting import until

pytestmark = pytest.mark.root


@pytest.fixture
def config(monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest) -> Iterator[NodeConfig]:
    monkeypatch.setattr(access_follower, "ACCESS_CHECK_S", 0.02)
    monkeypatch.setattr(etcd_backend, "ETCD_REOPEN_S", 0.02)
    with tempfile.TemporaryDirectory(prefix=f"{prefix()}-etcd-") as folder:  # short enough for a socket
        yield NodeConfig(
            folder, folder, node_id="n2", cluster_id=request.node.name, advertise_address="192.0.2.2"
        )


async def refuses(config: NodeConfig, reason: str) -> bool:
    async with connect_unix(config.manager_socket) as channel:
        with pytest.raises(Unavailable) as refused:
            await channel.call(ControlService.get_cluster_status, control_pb2.GetClusterStatusRequest())
    return reason in str(refused.value)


def test_a_manager_that_cannot_open_the_log_says_why_until_it_is_stopped(
    server: Server, config: NodeConfig
) -> None:
    async def test() -> None:
        store_access.save(config.state, server.access())
        stop = asyncio.Event()
        opening = asyncio.create_task(open_etcd_backend(config, stop))
        await until(lambda: refuses(config, "format is missing in etcd"))
        store_access.save(config.state, replace(server.access(), endpoints=("127.0.0.1:1",)))
        await until(lambda: refuses(config, "etcd at 127.0.0.1:1 does not answer"))
        stop.set()
        assert await opening is None
        assert not config.manager_socket.exists()

    run(test())


async def answers(wanted: StoreAccess, config: NodeConfig, why_not: str) -> None:
    """Publish an access, and wait for the manager's answer."""
    async with open_shared_access(wanted, config.cluster_id) as shared:
        revision = await shared.publish()

        async def has_answered() -> bool:
            said = (await shared.answers(revision)).get(config.node_id)
            return said is not None and said.partition(" does not answer")[0] == why_not

        await until(has_answered)


def test_a_manager_follows_endpoints_that_work_and_names_those_that_do_not(
    server: Server, config: NodeConfig
) -> None:
    async def test() -> None:
        first = await Store.start(await open_leading(server.access(), config.cluster_id))
        index = await first.commit(create(first, Task(id="t")))
        await first.close()
        store_access.save(config.state, server.access())
        backend = await open_etcd_backend(config, asyncio.Event())
        assert backend is not None
        store = await Store.start(backend.log)
        await backend.start(store)
        await until(backend.live_managers)
        assert not store.leader_status.leads, "it does not serve yet"
        running = asyncio.create_task(backend.run())
        await until(lambda: store.leader_status.leads and load_position(config.state).index == index)

        alias = replace(server.access(), endpoints=(f"localhost:{server.client}",))
        await answers(alias, config, "")
        await answers(
            replace(alias, endpoints=(server.endpoint, "127.0.0.1:1")), config, "etcd at 127.0.0.1:1"
        )
        assert store_access.load(config.state) == alias
        assert backend.store_access == store_access.encode(alias)

        store_access.save(config.state, server.access())  # as coveyd does
        await until(lambda: backend.store_access == store_access.encode(server.access()))
        running.cancel()
        await asyncio.wait((running,))
        await store.close()

    run(test())
