"""Services are created on the gateway's copy of the state as it is, which may be outdated, and on one connection."""

import asyncio
import json
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest

from covey import limits
from covey.client.host import Host
from covey.images.registry import ResolvedImage
from covey.io.waiting import cancel_and_wait, poll_until
from covey.model.images.reference import Reference
from covey.model.nodes.node_config import NodeConfig
from covey.model.objects import Network
from covey.model.specs import NetworkSpec, RegistryAuth
from covey.v1 import control_pb2 as pb
from covey.wire import server as wire
from covey.wire.method import BoundMethod, Caller
from covey.wire.services import ControlService, all_methods
from gateway import follower
from gateway.docker_api.docker_request import HostFacts
from gateway.docker_api.registries import Registries
from gateway.docker_api.server import DockerServer
from gateway.kept_connection import KeptConnection
from gateway.socket_file import listen
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.docker_api.unix_http import ask, get
from tests.support.runs.leftovers import prefix
from tests.support.waiting import wait_until

OLD, NEW = "a" * 25, "b" * 25


class Cluster(FakeCluster):
    """A cluster with a gateway whose feed can be stopped. It counts what its manager is asked."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self.socket = root / "docker.sock"
        self.confirmations = self.lookups = 0
        self.has_registry = asyncio.Event()
        self.has_registry.set()

    async def open_gateway(self) -> None:
        host, self._manager = Host(self.root / "covey.sock"), KeptConnection()
        self._follower = follower.Follower(host, self._manager)
        registries = Registries(NodeConfig("", "").registries)
        self._server = DockerServer(host, self._manager, self._follower, HostFacts(), registries)
        await self._server.start(listen(self.socket))
        await self.follow()

    async def close_gateway(self) -> None:
        await self.stop_following()
        await self._server.stop()
        await self._manager.close()

    async def follow(self) -> None:
        self._following = asyncio.create_task(self._follower.run())

    async def stop_following(self) -> None:
        await cancel_and_wait(self._following)

    def put_network(self, id: str, name: str = "net") -> None:
        self.change(lambda draft: draft.put(Network(id=id, spec=NetworkSpec(name=name))))

    def remove_network(self, id: str) -> None:
        self.change(lambda draft: draft.delete(Network, id))

    def create(self, name: str, network: str = "net") -> tuple[int, Any]:
        task = {"ContainerSpec": {"Image": "web:1"}, "Networks": [{"Target": network}]}
        spec = {"Name": name, "TaskTemplate": task, "Mode": {"Replicated": {"Replicas": 0}}}
        response, body = ask(self.socket, "/services/create", "POST", given=spec)
        return response.status, json.loads(body)

    def create_on_outdated_copy(self, network: str = "net") -> tuple[int, Any]:
        """Create a service, and let the feed go on only once the gateway waits for it."""
        before = self.confirmations
        with ThreadPoolExecutor(1) as pool:
            answer = pool.submit(self.create, "web", network)
            wait_until("the gateway to confirm its copy", lambda: self.confirmations > before)
            self.start(self.follow()).result(30)
            return answer.result(30)

    def network_of(self, service: str) -> str:
        (attached,) = get(self.socket, f"/services/{service}")["Spec"]["TaskTemplate"]["Networks"]
        return str(attached["Target"])

    async def _resolve(self, image: Reference, auth: RegistryAuth | None) -> ResolvedImage:
        self.lookups += 1
        await self.has_registry.wait()
        return await super()._resolve(image, auth)

    async def _status(
        self, request: pb.GetClusterStatusRequest, caller: Caller
    ) -> pb.GetClusterStatusResponse:
        self.confirmations += 1
        return await super()._status(request, caller)


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    """The gateway knows the network `net`, and gets no further changes."""
    monkeypatch.setattr(follower, "GATEWAY_SLOW_CHANGE_S", 60.0)
    # Not pytest's folder: a unix socket's path has at most 107 bytes.
    with TemporaryDirectory(prefix=f"{prefix()}-new-") as folder:
        cluster = Cluster(Path(folder))
        with cluster:
            cluster.put_network(OLD)
            cluster.start(cluster.open_gateway()).result(30)
            try:
                assert get(cluster.socket, "/networks/net")["Id"] == OLD
                cluster.start(cluster.stop_following()).result(30)
                yield cluster
            finally:
                cluster.start(cluster.close_gateway()).result(30)


def test_creating_takes_no_confirmation_and_the_client_reads_what_it_has_created(cluster: Cluster) -> None:
    before = cluster.confirmations
    assert [cluster.create(name, network)[0] for name, network in (("a", "net"), ("b", OLD))] == [201, 201]
    assert cluster.confirmations == before
    cluster.start(cluster.follow()).result(30)
    assert cluster.network_of("a") == cluster.network_of("b") == OLD


def test_a_network_that_the_copy_lacks_is_found(cluster: Cluster) -> None:
    cluster.put_network(NEW, "other")
    assert cluster.create_on_outdated_copy("other")[0] == 201
    assert cluster.network_of("web") == NEW


def test_a_name_means_the_network_that_has_it_now(cluster: Cluster) -> None:
    cluster.remove_network(OLD)
    cluster.put_network(NEW)
    assert cluster.create_on_outdated_copy()[0] == 201
    assert cluster.network_of("web") == NEW


def test_a_new_name_goes_before_the_beginning_of_an_id(cluster: Cluster) -> None:
    cluster.put_network(NEW, OLD[:12])
    assert cluster.create_on_outdated_copy(OLD[:12])[0] == 201
    assert cluster.network_of("web") == NEW


def test_a_removed_network_is_reported_by_its_name(cluster: Cluster) -> None:
    cluster.remove_network(OLD)
    assert cluster.create_on_outdated_copy() == (404, {"message": "network net not found"})


def test_another_refusal_is_not_repeated(cluster: Cluster) -> None:
    assert cluster.create("web")[0] == 201
    assert cluster.create_on_outdated_copy()[0] == 409
    assert cluster.lookups == 2


def test_a_slow_change_ends_if_the_managers_do_not_answer(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(follower, "GATEWAY_SLOW_CHANGE_S", 0.01)
    monkeypatch.setattr(limits, "gateway_read_timeout_s", 0.1)
    cluster.put_network(NEW, "other")  # which the gateway waits for in vain
    cluster.has_registry.clear()
    status, answer = cluster.create("web")
    assert status == 503
    assert "it is not known whether the change was made" in answer["message"]


async def _manager(host: Host, answer: Callable[[Any, Caller], Awaitable[Any]]) -> wire.Server:
    """Serve all of the control API with one function."""
    methods = (each for each in all_methods() if each.service == ControlService.get_cluster.service)
    return await wire.serve_unix(host.manager_socket, [BoundMethod(each, answer) for each in methods])


def test_a_connection_is_shared_until_its_manager_stops_and_calls_on_it_are_still_answered() -> None:
    async def run(host: Host) -> None:
        begun, may_answer = asyncio.Event(), asyncio.Event()

        async def old(request: pb.GetClusterRequest, caller: Caller) -> pb.GetClusterResponse:
            begun.set()
            await may_answer.wait()
            return pb.GetClusterResponse(cluster={"id": OLD})

        async def new(request: pb.GetClusterRequest, caller: Caller) -> pb.GetClusterResponse:
            return pb.GetClusterResponse(cluster={"id": NEW})

        async def cluster_id() -> str:
            async with kept.connect(host) as client:
                return (await client.cluster()).id

        async def has_noticed() -> bool:
            return not kept.is_connected

        kept = KeptConnection()
        first = await _manager(host, old)
        slow = asyncio.create_task(cluster_id())
        await begun.wait()
        stopping = asyncio.create_task(first.stop(30))
        assert await poll_until(has_noticed, 0.01, 30)
        other = Host(host.daemon_socket.parent / "next" / "covey.sock")
        other.manager_socket.parent.mkdir()
        second = await _manager(other, new)
        host = other
        assert await cluster_id() == NEW
        host.manager_socket.unlink()  # so no further connection can be made
        assert await cluster_id() == NEW
        may_answer.set()
        assert await slow == OLD
        await stopping
        await kept.close()
        await second.stop(0)

    with TemporaryDirectory(prefix=f"{prefix()}-kept-") as folder:
        asyncio.run(asyncio.wait_for(run(Host(Path(folder) / "covey.sock")), 60))
